//! `lpad` and `rpad` with negative lengths in a column. DataFusion adds them up as unsigned numbers
//! to size its buffer, and panics.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Int64Type};
use datafusion::common::Result;
use datafusion::common::cast::as_int64_array;
use datafusion::functions::unicode;
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
};
use datafusion::scalar::ScalarValue;

/// The functions, under the names of those that they replace.
pub(super) fn functions() -> [ScalarUDF; 2] {
    [unicode::lpad(), unicode::rpad()].map(|inner| ScalarUDF::new_from_impl(Pad { inner }))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Pad {
    inner: Arc<ScalarUDF>,
}

impl ScalarUDFImpl for Pad {
    as_inner! {
        fn name(&self) -> &str;
        fn signature(&self) -> &Signature;
        fn return_type(&self, types: &[DataType]) -> Result<DataType>;
    }

    fn invoke_with_args(&self, mut args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        match args.args.get_mut(1) {
            Some(ColumnarValue::Array(lengths)) => {
                let raised =
                    as_int64_array(&**lengths)?.unary::<_, Int64Type>(|length| length.max(0));
                *lengths = Arc::new(raised);
            }
            Some(ColumnarValue::Scalar(ScalarValue::Int64(Some(length)))) => {
                *length = (*length).max(0);
            }
            _ => {}
        }
        self.inner.invoke_with_args(args)
    }
}
