//! `error(message)`: fails the statement for the first row that reaches it with a message.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::cast::as_string_view_array;
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use swath_common::error::{Error, ErrorCode};

/// The function. It is volatile so that the optimizer neither evaluates it ahead of time nor moves
/// it to where it would see other rows.
pub(super) fn function() -> ScalarUDF {
    let signature = Signature::exact(vec![DataType::Utf8View], Volatility::Volatile);
    ScalarUDF::new_from_impl(RaiseError { signature })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct RaiseError {
    signature: Signature,
}

impl ScalarUDFImpl for RaiseError {
    fn name(&self) -> &str {
        "error"
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Null)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let messages = args.args[0].to_array(args.number_rows)?;
        let Some(message) = as_string_view_array(&messages)?.iter().flatten().next() else {
            return Ok(ColumnarValue::Scalar(ScalarValue::Null));
        };
        // The message may hold data, which must not send commands to a terminal.
        let mut printable = String::new();
        for character in message.chars() {
            match character.is_control() {
                true => printable.extend(character.escape_debug()),
                false => printable.push(character),
            }
        }
        Err(Error::data(printable).with_code(ErrorCode::DataException).into())
    }
}
