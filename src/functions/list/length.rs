//! `array_length` of the first dimension, computed from the offsets of the lists.
//!
//! DataFusion builds an array for each list in order to ask for its length.

use std::sync::Arc;

use datafusion::arrow::array::{Array, AsArray, UInt64Array};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::functions_nested::length::array_length_udf;
use datafusion::logical_expr::{
    ColumnarValue, Documentation, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
};

/// The function, under the name of the one it replaces.
pub(crate) fn array_length() -> ScalarUDF {
    ScalarUDF::new_from_impl(ArrayLength { inner: array_length_udf() })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct ArrayLength {
    inner: Arc<ScalarUDF>,
}

impl ScalarUDFImpl for ArrayLength {
    as_inner! {
        fn name(&self) -> &str;
        fn aliases(&self) -> &[String];
        fn signature(&self) -> &Signature;
        fn return_type(&self, types: &[DataType]) -> Result<DataType>;
        fn documentation(&self) -> Option<&Documentation>;
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        if let [ColumnarValue::Array(lists)] = &args.args[..]
            && let Some(lists) = lists.as_list_opt::<i32>()
        {
            let lengths = lists.offsets().lengths().map(|len| len as u64).collect();
            let lengths = UInt64Array::new(lengths, lists.nulls().cloned());
            return Ok(ColumnarValue::Array(Arc::new(lengths)));
        }
        self.inner.invoke_with_args(args)
    }
}
