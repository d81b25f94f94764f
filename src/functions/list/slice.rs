//! `array_slice` with a negative step, which selects from the elements between its bounds as a
//! positive one does. DataFusion clamps the bounds to the list as if the first were the lower one.

use std::sync::Arc;

use datafusion::arrow::array::{Array, Int64Array};
use datafusion::arrow::compute::cast;
use datafusion::arrow::compute::kernels::length::length;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::common::cast::as_int64_array;
use datafusion::functions_nested::extract::array_slice_udf;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
};

/// `array_slice`, under the name of the one it replaces.
pub(crate) fn function() -> ScalarUDF {
    ScalarUDF::new_from_impl(Slice { inner: array_slice_udf() })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Slice {
    inner: Arc<ScalarUDF>,
}

impl ScalarUDFImpl for Slice {
    as_inner! {
        fn name(&self) -> &str;
        fn aliases(&self) -> &[String];
        fn schema_name(&self, args: &[Expr]) -> Result<String>;
        fn signature(&self) -> &Signature;
        fn return_type(&self, types: &[DataType]) -> Result<DataType>;
    }

    fn invoke_with_args(&self, mut args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let Some(steps) = args.args.get(3).filter(|_| args.args[0].data_type().is_list()) else {
            return self.inner.invoke_with_args(args);
        };
        if as_int64_array(&steps.to_array(1)?)?.iter().flatten().all(|step| step > 0) {
            return self.inner.invoke_with_args(args);
        }
        let arrays = args.args.iter().map(|arg| arg.to_array(args.number_rows));
        let arrays = arrays.collect::<Result<Vec<_>>>()?;
        let lens = cast(&length(&arrays[0])?, &DataType::Int64)?;
        let (lens, steps) = (as_int64_array(&lens)?, as_int64_array(&arrays[3])?);
        let (firsts, lasts) = (as_int64_array(&arrays[1])?, as_int64_array(&arrays[2])?);
        let (new_firsts, new_lasts): (Vec<i64>, Vec<i64>) = (0..lens.len())
            .map(|row| match (firsts.value(row), lasts.value(row)) {
                (high, low) if steps.value(row) < 0 => clamp_descending(high, low, lens.value(row)),
                bounds => bounds,
            })
            .unzip();
        for (position, bounds) in [(1, new_firsts), (2, new_lasts)] {
            let bounds = Int64Array::new(bounds.into(), arrays[position].nulls().cloned());
            args.args[position] = ColumnarValue::Array(Arc::new(bounds));
        }
        self.inner.invoke_with_args(args)
    }
}

/// The bounds as positions within a list of `len` elements, or those of an empty slice.
fn clamp_descending(high: i64, low: i64, len: i64) -> (i64, i64) {
    let position = |bound: i64| if bound < 0 { bound + len + 1 } else { bound };
    let (high, low) = (position(high).min(len), position(low).max(1));
    if high < low { (1, 0) } else { (high, low) }
}
