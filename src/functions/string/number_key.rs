//! Sort keys for numbers that are kept as strings, such as `9%` or the `"47"` of JSON.
//!
//! A key is a string whose order is that of the values, exactly and for any number of digits. A
//! word such as `NA` has the key NULL, and any other string is an error.

use std::fmt::Write;

use datafusion::arrow::array::{ArrayRef, AsArray, StringViewBuilder};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::logical_expr::{Expr, ScalarUDF};
use swath_common::error::{Error, ErrorCode};
use swath_common::values::json_number::Number;
use swath_common::values::parse::{SignedNumber, is_null_word};

use crate::errors::quote_value;
use crate::polymorphic_function::polymorphic_udf;

/// Equal values have equal keys.
pub const TO_KEY: &str = "swath_number_key";
/// The key and then the string, so that `max` can return the string.
pub const TO_KEY_AND_TEXT: &str = "swath_number_key_and_text";
/// The inverse of [`TO_KEY_AND_TEXT`].
pub const TO_TEXT: &str = "swath_number_text";

/// Precedes the string in a key, and occurs nowhere before that.
const SEPARATOR: char = '|';
/// Makes every exponent a number of ten digits.
const EXPONENT_BIAS: i64 = 5_000_000_000;

/// Applies one of the functions to a string.
pub fn call(name: &str, value: Expr) -> Expr {
    function(name).call(vec![value])
}

/// Whether a function returns a key. `None` if it is not one of these.
pub fn returns_key(name: &str) -> Option<bool> {
    [TO_KEY, TO_KEY_AND_TEXT, TO_TEXT].contains(&name).then_some(name != TO_TEXT)
}

pub(super) fn functions() -> [ScalarUDF; 3] {
    [TO_KEY, TO_KEY_AND_TEXT, TO_TEXT].map(function)
}

fn function(name: &str) -> ScalarUDF {
    polymorphic_udf(
        &[name],
        &[1],
        |_, types| Ok(types[0].clone()),
        |call| convert_all(&call.array(0)?, call.name),
    )
}

fn convert_all(values: &ArrayRef, function: &str) -> Result<ArrayRef> {
    let strings = cast(values, &DataType::Utf8View)?;
    let mut converted = StringViewBuilder::with_capacity(values.len());
    let mut key = String::new();
    for text in strings.as_string_view() {
        if function == TO_TEXT {
            converted.append_option(text.and_then(|it| Some(it.split_once(SEPARATOR)?.1)));
        } else if let Some(text) = text.filter(|text| !is_null_word(text)) {
            key.clear();
            write_key(text, function == TO_KEY_AND_TEXT, &mut key)?;
            converted.append_value(&key);
        } else {
            converted.append_null();
        }
    }
    Ok(cast(&converted.finish(), values.data_type())?)
}

fn write_key(text: &str, has_text: bool, key: &mut String) -> Result<()> {
    let Some(number) = SignedNumber::parse(text) else {
        let message = format!("cannot order {} among strings that are numbers", quote_value(text));
        return Err(Error::data(message)
            .with_code(ErrorCode::AmbiguousInput)
            .hint("to order the strings as they are written, cast the column to VARCHAR")
            .into());
    };
    write_number(&number, key);
    if has_text {
        key.push(SEPARATOR);
        key.push_str(text);
    }
    Ok(())
}

/// Writes the sign, the exponent, the digits and an end mark. The last three are inverted in a
/// negative number.
fn write_number(number: &SignedNumber<'_>, key: &mut String) {
    let Number { digits, exponent, .. } = Number::parse(number.magnitude);
    if digits.is_empty() {
        key.push('B');
    } else if number.is_negative {
        let _ = write!(key, "A{:010}", EXPONENT_BIAS - exponent);
        key.extend(digits.bytes().map(|digit| char::from(b'9' - (digit - b'0'))));
        key.push('~');
    } else {
        let _ = write!(key, "C{:010}{digits}!", EXPONENT_BIAS + exponent);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_have_the_order_of_the_values() {
        let sorted = "-1e3 −102 -12.5 -12 -9 -0.05 0 .05 0.5 9% +12 12.5 100 \
                      9007199254740992 9007199254740993 1E20";
        for has_text in [false, true] {
            let keys = Vec::from_iter(sorted.split_whitespace().map(|text| {
                let mut key = String::new();
                write_key(text, has_text, &mut key).expect("a number");
                key
            }));
            assert!(keys.is_sorted_by(|one, other| one < other), "{keys:?}");
        }
        assert!(write_key("word", false, &mut String::new()).is_err());
    }
}
