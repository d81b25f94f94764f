//! Conversions between values and their digits: `hex`, `bin` and `to_base`, and the inverses
//! `unhex` and `unbin`.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, BinaryArray, StringViewArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Decimal128Type};
use datafusion::common::Result;
use datafusion::common::cast::{as_int64_array, as_string_view_array};
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use swath_common::error::{Error, ErrorCode};
use swath_common::values::display::write_strings;

use super::TEXT;
use crate::array_function::{array_udf, overloaded_udf};
use crate::errors::{quote_value, wrong_argument_type};

const DIGITS: &[u8; 36] = b"0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ";

/// The functions of this module.
pub(super) fn functions() -> Vec<ScalarUDF> {
    let encoder = |name, base| {
        let signature = Signature::any(1, Volatility::Immutable);
        ScalarUDF::new_from_impl(Encode { name, base, signature })
    };
    vec![
        encoder("hex", Base::Hexadecimal),
        encoder("bin", Base::Binary),
        encoder("to_binary", Base::Binary),
        decoder("unhex", Base::Hexadecimal),
        decoder("unbin", Base::Binary),
        overloaded_udf("to_base", [2, 3].map(|count| vec![DataType::Int64; count]), TEXT, to_base),
    ]
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Base {
    Binary,
    Hexadecimal,
}

impl Base {
    fn bits_per_digit(self) -> usize {
        match self {
            Base::Binary => 1,
            Base::Hexadecimal => 4,
        }
    }

    /// Appends the last `count` digits of a number.
    #[inline]
    fn write_digits(self, number: u128, count: usize, out: &mut Vec<u8>) {
        let bits = self.bits_per_digit();
        let digit = |position: usize| DIGITS[(number >> (position * bits)) as usize % (1 << bits)];
        out.extend((0..count).rev().map(digit));
    }

    fn write_number(self, number: u128, out: &mut Vec<u8>) {
        let bit_count = (u128::BITS - number.leading_zeros()).max(1) as usize;
        self.write_digits(number, bit_count.div_ceil(self.bits_per_digit()), out);
    }

    fn write_bytes(self, bytes: &[u8], out: &mut Vec<u8>) {
        for byte in bytes {
            self.write_digits((*byte).into(), 8 / self.bits_per_digit(), out);
        }
    }

    /// If the digits do not fill whole bytes, the first byte has leading zeros.
    fn decode(self, digits: &str) -> Option<Vec<u8>> {
        let bits = self.bits_per_digit();
        let byte_of = |digits: &[u8]| {
            digits.iter().try_fold(0_u8, |byte, &digit| {
                Some((byte << bits) | char::from(digit).to_digit(1 << bits)? as u8)
            })
        };
        digits.as_bytes().rchunks(8 / bits).rev().map(byte_of).collect()
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Encode {
    name: &'static str,
    base: Base,
    signature: Signature,
}

impl ScalarUDFImpl for Encode {
    fn name(&self) -> &str {
        self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        match value_type(&types[0]) {
            given if given.is_integer() || given.is_string() || given.is_binary() => Ok(TEXT),
            DataType::Null | DataType::Decimal128(_, 0) => Ok(TEXT),
            given => Err(wrong_argument_type(self.name, "an integer, a string or a BLOB", given)
                .hint("add a cast: x::BIGINT")
                .into()),
        }
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let values = args.args[0].to_array(args.number_rows)?;
        let given = value_type(values.data_type());
        let digits = if given.is_numeric() {
            // A negative number shows its two's complement, in 128 bits for a HUGEINT.
            let mask = if given.is_integer() { u128::from(u64::MAX) } else { u128::MAX };
            let numbers = cast(&values, &DataType::Decimal128(38, 0))?;
            let numbers = numbers.as_primitive::<Decimal128Type>();
            write_strings(numbers.len(), |row, out| {
                if numbers.is_valid(row) {
                    self.base.write_number(numbers.value(row) as u128 & mask, out);
                }
                Ok(numbers.is_valid(row))
            })?
        } else {
            let bytes = cast(&values, &DataType::Binary)?;
            let bytes = bytes.as_binary::<i32>();
            write_strings(bytes.len(), |row, out| {
                if bytes.is_valid(row) {
                    self.base.write_bytes(bytes.value(row), out);
                }
                Ok(bytes.is_valid(row))
            })?
        };
        Ok(ColumnarValue::Array(Arc::new(digits)))
    }
}

fn value_type(given: &DataType) -> &DataType {
    match given {
        DataType::Dictionary(_, values) => values,
        other => other,
    }
}

fn decoder(name: &'static str, base: Base) -> ScalarUDF {
    array_udf(name, vec![TEXT], DataType::Binary, move |arrays| {
        let decode = |digits: &str| {
            base.decode(digits).ok_or_else(|| {
                let (radix, digits) = (1 << base.bits_per_digit(), quote_value(digits));
                Error::data(format!("`{name}` requires base-{radix} digits, got {digits}"))
                    .with_code(ErrorCode::InvalidTextRepresentation)
                    .hint(format!("to get NULL for such values: try({name}(x))"))
            })
        };
        let bytes = as_string_view_array(&arrays[0])?.iter();
        let bytes = bytes.map(|digits| digits.map(decode).transpose());
        Ok(Arc::new(bytes.collect::<Result<BinaryArray, Error>>()?))
    })
}

fn to_base(arrays: &[ArrayRef]) -> Result<ArrayRef> {
    let (numbers, radixes) = (as_int64_array(&arrays[0])?, as_int64_array(&arrays[1])?);
    let lengths = arrays.get(2).map(|lengths| as_int64_array(lengths)).transpose()?;
    let digits = (0..numbers.len()).map(|row| {
        if arrays.iter().any(|array| array.is_null(row)) {
            return Ok(None);
        }
        let length = lengths.map_or(0, |lengths| lengths.value(row));
        format_in_base(numbers.value(row), radixes.value(row), length).map(Some)
    });
    Ok(Arc::new(digits.collect::<Result<StringViewArray, Error>>()?))
}

fn format_in_base(mut number: i64, radix: i64, min_length: i64) -> Result<String, Error> {
    let requirements = [
        (number >= 0, "a number that is not negative", number),
        ((2..=36).contains(&radix), "a radix from 2 to 36", radix),
        ((0..=64).contains(&min_length), "a length from 0 to 64", min_length),
    ];
    if let Some((_, expected, given)) = requirements.iter().find(|(is_met, ..)| !is_met) {
        return Err(Error::data(format!("`to_base` requires {expected}, got {given}"))
            .with_code(ErrorCode::InvalidParameterValue));
    }
    let mut digits = Vec::new();
    while number > 0 || digits.len() < min_length.max(1) as usize {
        digits.push(char::from(DIGITS[(number % radix) as usize]));
        number /= radix;
    }
    Ok(digits.iter().rev().collect())
}
