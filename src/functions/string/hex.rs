//! `hex`: the digits of an integer, or the bytes of a string or BLOB, in upper-case hexadecimal.

use std::sync::Arc;

use datafusion::arrow::array::{Array, AsArray, StringViewArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Decimal128Type};
use datafusion::common::Result;
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};

use crate::functions::ANY_INTEGER;
use crate::functions::errors::wrong_argument_type;

/// `hex(value)`.
pub(super) fn hex() -> ScalarUDF {
    ScalarUDF::new_from_impl(Hex { signature: Signature::any(1, Volatility::Immutable) })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Hex {
    signature: Signature,
}

impl ScalarUDFImpl for Hex {
    fn name(&self) -> &str {
        "hex"
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        match &types[0] {
            DataType::Dictionary(_, values) => self.return_type(&[values.as_ref().clone()]),
            given if given.is_integer() || given.is_string() || given.is_binary() => {
                Ok(super::TEXT)
            }
            DataType::Null => Ok(super::TEXT),
            given => Err(wrong_argument_type("hex", "an integer, a string or a BLOB", given)
                .hint("add a cast: x::BIGINT")
                .into()),
        }
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let values = args.args[0].to_array(args.number_rows)?;
        let digits: StringViewArray = if values.data_type().is_integer() {
            // A negative number shows its 64 bits in two's complement.
            let numbers = cast(&values, &ANY_INTEGER)?;
            let numbers = numbers.as_primitive::<Decimal128Type>().iter();
            numbers.map(|number| Some(format!("{:X}", number? as u64))).collect()
        } else {
            let bytes = cast(&values, &DataType::Binary)?;
            bytes.as_binary::<i32>().iter().map(|bytes| bytes.map(encode)).collect()
        };
        Ok(ColumnarValue::Array(Arc::new(digits)))
    }
}

fn encode(bytes: &[u8]) -> String {
    let digit = |nibble: u8| char::from(b"0123456789ABCDEF"[usize::from(nibble)]);
    bytes.iter().flat_map(|byte| [digit(byte >> 4), digit(byte & 0xF)]).collect()
}
