//! Keyed functions: versions of the scalar functions that compare values and return some of them.
//!
//! Such a function cannot simply be given keys, because it would return keys. The versions here
//! compare the keys and return the values. They have the signatures and result types of the
//! functions that they replace.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use datafusion::arrow::array::ArrayRef;
use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::common::Result;
use datafusion::functions::core as conditional;
use datafusion::functions_nested::{except, min_max, remove, replace, set_ops, sort};
use datafusion::logical_expr::{
    ColumnarValue, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
};

use super::kernels::{self, Occurrences, SetOperation};
use crate::bounds::Bounds;
use crate::polymorphic_function::{Call, cast_strictly};

/// The name of a keyed function is that of the original with this prefix.
pub const PREFIX: &str = "swath_keyed_";

/// What a function asks about its values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Comparison {
    Equality,
    Order,
}

type Kernel = fn(&Call<'_>) -> Result<ArrayRef>;

/// A function that has a keyed version.
#[derive(Clone, Copy)]
pub struct Definition {
    pub comparison: Comparison,
    /// Whether it compares the elements of its first argument, rather than its arguments.
    pub compares_elements: bool,
    original: fn() -> Arc<ScalarUDF>,
    kernel: Kernel,
}

/// The definition of the function with this name, if it has a keyed version.
pub fn find(name: &str) -> Option<Definition> {
    use std::cmp::Ordering::{Greater, Less};

    use Comparison::{Equality, Order};
    use Occurrences::{All, Counted, First};
    use SetOperation::{Except, Intersect, Union};
    let of_values = |comparison, original: fn() -> Arc<ScalarUDF>, kernel: Kernel| {
        Some(Definition { comparison, compares_elements: false, original, kernel })
    };
    let of_list = |comparison, original: fn() -> Arc<ScalarUDF>, kernel: Kernel| {
        Some(Definition { comparison, compares_elements: true, original, kernel })
    };
    match name {
        "nullif" => of_values(Equality, conditional::nullif, kernels::null_if_equal),
        "greatest" => {
            of_values(Order, conditional::greatest, |call| kernels::pick_argument(call, Greater))
        }
        "least" => of_values(Order, conditional::least, |call| kernels::pick_argument(call, Less)),
        "array_max" => {
            of_list(Order, min_max::array_max_udf, |call| kernels::pick_element(call, Greater))
        }
        "array_min" => {
            of_list(Order, min_max::array_min_udf, |call| kernels::pick_element(call, Less))
        }
        "array_sort" => of_list(Order, sort::array_sort_udf, kernels::sort),
        "array_union" => {
            of_list(Equality, set_ops::array_union_udf, |call| kernels::combine(call, Union))
        }
        "array_intersect" => of_list(Equality, set_ops::array_intersect_udf, |call| {
            kernels::combine(call, Intersect)
        }),
        "array_except" => {
            of_list(Equality, except::array_except_udf, |call| kernels::combine(call, Except))
        }
        "array_remove" => {
            of_list(Equality, remove::array_remove_udf, |call| kernels::remove(call, First))
        }
        "array_remove_n" => {
            of_list(Equality, remove::array_remove_n_udf, |call| kernels::remove(call, Counted))
        }
        "array_remove_all" => {
            of_list(Equality, remove::array_remove_all_udf, |call| kernels::remove(call, All))
        }
        "array_replace" => {
            of_list(Equality, replace::array_replace_udf, |call| kernels::replace(call, First))
        }
        "array_replace_n" => {
            of_list(Equality, replace::array_replace_n_udf, |call| kernels::replace(call, Counted))
        }
        "array_replace_all" => {
            of_list(Equality, replace::array_replace_all_udf, |call| kernels::replace(call, All))
        }
        _ => None,
    }
}

impl Definition {
    /// The keyed version.
    pub fn function(self) -> ScalarUDF {
        let inner = (self.original)();
        let name = format!("{PREFIX}{}", inner.name());
        ScalarUDF::new_from_impl(Keyed { name, inner, kernel: self.kernel })
    }
}

#[derive(Debug)]
struct Keyed {
    name: String,
    inner: Arc<ScalarUDF>,
    kernel: Kernel,
}

impl PartialEq for Keyed {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Eq for Keyed {}

impl Hash for Keyed {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.name.hash(state);
    }
}

impl ScalarUDFImpl for Keyed {
    as_inner! {
        fn signature(&self) -> &Signature;
        fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>>;
        fn return_type(&self, types: &[DataType]) -> Result<DataType>;
        fn return_field_from_args(&self, args: ReturnFieldArgs<'_>) -> Result<FieldRef>;
    }

    fn name(&self) -> &str {
        &self.name
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let (row_count, return_type) = (args.number_rows, args.return_type());
        let bounds = Bounds::from_options(&args.config_options);
        let call =
            Call { name: self.inner.name(), args: &args.args, row_count, return_type, bounds };
        cast_strictly(&(self.kernel)(&call)?, return_type).map(ColumnarValue::Array)
    }
}
