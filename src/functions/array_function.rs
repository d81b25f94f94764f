//! Scalar UDFs with fixed types, made from a function of arrays.
//!
//! They compare by name. DataFusion's `create_udf` compares closures by identity, so two copies of
//! one expression would differ, and an aggregate over them would have duplicate column names.

use std::fmt;
use std::hash::{Hash, Hasher};

use datafusion::arrow::array::ArrayRef;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, TypeSignature,
    Volatility,
};

use crate::bounds::Bounds;

type Kernel = dyn Fn(&[ArrayRef], &Bounds) -> Result<ArrayRef> + Send + Sync;

/// Creates an immutable scalar UDF. Each name must be used for one kernel only.
pub(super) fn array_udf(
    name: &str,
    arguments: Vec<DataType>,
    returned: DataType,
    kernel: impl Fn(&[ArrayRef]) -> Result<ArrayRef> + Send + Sync + 'static,
) -> ScalarUDF {
    udf_with_signature(name, Signature::exact(arguments, Volatility::Immutable), returned, kernel)
}

/// Like [`array_udf`], with several lists of argument types. A call takes the first that it fits.
pub(super) fn overloaded_udf(
    name: &str,
    forms: impl IntoIterator<Item = Vec<DataType>>,
    returned: DataType,
    kernel: impl Fn(&[ArrayRef]) -> Result<ArrayRef> + Send + Sync + 'static,
) -> ScalarUDF {
    let forms = forms.into_iter().map(TypeSignature::Exact).collect();
    udf_with_signature(name, Signature::one_of(forms, Volatility::Immutable), returned, kernel)
}

/// Like [`array_udf`], with any immutable signature that has arguments.
pub(super) fn udf_with_signature(
    name: &str,
    signature: Signature,
    returned: DataType,
    kernel: impl Fn(&[ArrayRef]) -> Result<ArrayRef> + Send + Sync + 'static,
) -> ScalarUDF {
    udf_with_bounds(name, signature, returned, move |arrays, _| kernel(arrays))
}

/// Like [`udf_with_signature`], for a kernel that checks the bounds of its statement.
pub(super) fn udf_with_bounds(
    name: &str,
    signature: Signature,
    returned: DataType,
    kernel: impl Fn(&[ArrayRef], &Bounds) -> Result<ArrayRef> + Send + Sync + 'static,
) -> ScalarUDF {
    ScalarUDF::new_from_impl(ArrayFunction {
        name: name.to_string(),
        signature,
        returned,
        kernel: Box::new(kernel),
    })
}

struct ArrayFunction {
    name: String,
    signature: Signature,
    returned: DataType,
    kernel: Box<Kernel>,
}

impl fmt::Debug for ArrayFunction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

impl PartialEq for ArrayFunction {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Eq for ArrayFunction {}

impl Hash for ArrayFunction {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.name.hash(state);
    }
}

impl ScalarUDFImpl for ArrayFunction {
    fn name(&self) -> &str {
        &self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(self.returned.clone())
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let arrays = ColumnarValue::values_to_arrays(&args.args)?;
        (self.kernel)(&arrays, Bounds::from_options(&args.config_options)).map(ColumnarValue::Array)
    }
}
