//! VARIANT values, which are JSON documents that compare by value.
//!
//! Equal values have the same canonical form: no spaces, sorted distinct keys, one spelling of each
//! number, and NULL for `null`. A sort key is a string whose order is that of the values:
//! booleans, numbers, strings, arrays, objects. The canonical form follows it, so that `max` can
//! return it.

use std::borrow::Cow;
use std::fmt::Write;
use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use datafusion::arrow::array::{Array, ArrayRef, AsArray, StringViewArray, StringViewBuilder};
use datafusion::arrow::compute::{cast, is_null, nullif};
use datafusion::arrow::datatypes::{DataType, Float64Type};
use datafusion::common::Result;
use datafusion::logical_expr::{Expr, ScalarUDF, lit};
use swath_common::nested_values::map_values_at;
use swath_common::values::json_number::Number;
use swath_common::values::parse::parse_boolean;

use super::arguments::with_stack;
use super::unquote::{field_names, unquote};
use super::value::Json;
use crate::polymorphic_function::polymorphic_udf;

/// Converts JSON to its canonical form.
pub const NORMALIZE: &str = "swath_variant";
/// The same for JSON that is compared with a number. It may be any string, and one that spells a
/// number is that number.
pub const BESIDE_NUMBER: &str = "swath_variant_beside_number";
/// Likewise beside a boolean.
pub const BESIDE_BOOLEAN: &str = "swath_variant_beside_boolean";
pub const TO_KEY: &str = "swath_variant_key";
pub const FROM_KEY: &str = "swath_variant_value";

/// Separates a key from the canonical form.
const SEPARATOR: char = '\0';
/// Ends a string, an array or an object in a key, and sorts before their content.
const END: char = '\u{1}';
const ESCAPE: char = '\u{2}';
/// Makes every exponent a number of ten digits.
const EXPONENT_BIAS: i64 = 5_000_000_000;

/// Applies one of the functions to the values at a path, as for [`map_values_at`].
pub fn call(name: &str, value: Expr, path: &[&str]) -> Expr {
    function(name).call([value].into_iter().chain(path.iter().map(|name| lit(*name))).collect())
}

pub(super) fn functions() -> impl Iterator<Item = ScalarUDF> {
    [NORMALIZE, BESIDE_NUMBER, BESIDE_BOOLEAN, TO_KEY, FROM_KEY].into_iter().map(function)
}

fn function(name: &str) -> ScalarUDF {
    polymorphic_udf(
        &[name],
        &[],
        |_, types| Ok(types[0].clone()),
        |call| {
            let convert = |values: &ArrayRef| with_stack(|| convert_all(values, call.name));
            map_values_at(&call.array(0)?, &field_names(&call.args[1..]), &convert)
        },
    )
}

/// Converts values to VARIANT, given their JSON. Those that JSON lacks become the same strings as
/// in a scan.
pub(super) fn from_values(values: &ArrayRef, documents: &ArrayRef) -> Result<ArrayRef> {
    let mut documents = nullif(&cast(documents, &DataType::Utf8View)?, &is_null(values)?)?;
    if values.data_type().is_binary() {
        let blobs = cast(values, &DataType::LargeBinary)?;
        let encode = |bytes: &[u8]| format!("\"{}\"", STANDARD.encode(bytes));
        let strings = blobs.as_binary::<i64>().iter().map(|bytes| bytes.map(encode));
        documents = Arc::new(strings.collect::<StringViewArray>());
    } else if values.data_type().is_floating() {
        let numbers = cast(values, &DataType::Float64)?;
        let pairs = numbers.as_primitive::<Float64Type>().iter().zip(documents.as_string_view());
        let strings = pairs.map(|(number, document)| match number? {
            f64::INFINITY => Some("\"Infinity\""),
            f64::NEG_INFINITY => Some("\"-Infinity\""),
            number if number.is_nan() => Some("\"NaN\""),
            _ => document,
        });
        let strings: StringViewArray = strings.collect();
        documents = Arc::new(strings);
    }
    with_stack(|| convert_all(&documents, NORMALIZE))
}

fn convert_all(values: &ArrayRef, function: &str) -> Result<ArrayRef> {
    let strings = cast(values, &DataType::Utf8View)?;
    let (mut converted, mut out) = (StringViewBuilder::with_capacity(values.len()), String::new());
    for text in strings.as_string_view() {
        if function == FROM_KEY {
            converted.append_option(text.and_then(|key| key.rsplit(SEPARATOR).next()));
            continue;
        }
        let spelled = match function {
            BESIDE_NUMBER => text.and_then(spelled_number),
            BESIDE_BOOLEAN => text.and_then(spelled_boolean),
            _ => None,
        };
        let parse = |text| match Json::parse(text) {
            Err(_) if [BESIDE_NUMBER, BESIDE_BOOLEAN].contains(&function) => {
                Ok(Json::String(Cow::Borrowed(text)))
            }
            parsed => parsed,
        };
        let json = spelled.as_deref().or(text).map(parse).transpose()?;
        let Some(mut json) = json.filter(|it| !it.is_null()) else {
            converted.append_null();
            continue;
        };
        json.sort_distinct_keys();
        out.clear();
        if function == TO_KEY {
            write_key(&json, &mut out);
            out.push(SEPARATOR);
        }
        write_canonical(&json, &mut out);
        converted.append_value(&out);
    }
    Ok(cast(&converted.finish(), values.data_type())?)
}

/// The JSON number that a document spells in another way, such as `"007"`.
fn spelled_number(document: &str) -> Option<String> {
    let content = unquote(document)?;
    let content = content.trim_ascii();
    let number = content.parse::<f64>().ok().filter(|number| number.is_finite())?;
    Some(match content.parse::<i128>() {
        Ok(integer) => integer.to_string(),
        Err(_) if Json::parse(content).is_ok() => content.to_string(),
        Err(_) => number.to_string(),
    })
}

/// The boolean that a cast reads in a document, such as `1` or `"yes"`.
fn spelled_boolean(document: &str) -> Option<String> {
    parse_boolean(unquote(document)?.trim_ascii().as_bytes(), false).map(|it| it.to_string())
}

fn write_number_key(number: &Number, out: &mut String) {
    let _ = if number.digits.is_empty() {
        out.write_char('e')
    } else if number.is_negative {
        let inverted = number.digits.bytes().map(|digit| char::from(b'9' - digit + b'0'));
        write!(out, "d{}{}~", EXPONENT_BIAS - number.exponent, inverted.collect::<String>())
    } else {
        write!(out, "f{}{}{END}", EXPONENT_BIAS + number.exponent, number.digits)
    };
}

fn write_canonical(json: &Json<'_>, out: &mut String) {
    let (open, close) = match json {
        Json::Number(text) => return Number::parse(text).write(out),
        Json::Array(_) => ('[', ']'),
        Json::Object(_) => ('{', '}'),
        scalar => {
            let _ = write!(out, "{scalar}");
            return;
        }
    };
    out.push(open);
    for (position, (key, value)) in json.children().enumerate() {
        out.extend((position > 0).then_some(','));
        if let Some(key) = key {
            let _ = write!(out, "{}:", Json::String(key.into()));
        }
        write_canonical(value, out);
    }
    out.push(close);
}

fn write_key(json: &Json<'_>, out: &mut String) {
    match json {
        Json::Bool(value) => out.push(if *value { 'b' } else { 'a' }),
        // Infinity and NaN, as strings, are already greater than all numbers.
        Json::String(text) if text == "-Infinity" => out.push('c'),
        Json::Number(text) => write_number_key(&Number::parse(text), out),
        Json::String(text) => write_string_key(text, out),
        Json::Array(_) | Json::Object(_) => {
            out.push(if matches!(json, Json::Array(_)) { 't' } else { 'u' });
            for (key, value) in json.children() {
                if let Some(key) = key {
                    write_string_key(key, out);
                }
                write_key(value, out);
            }
            out.push(END);
        }
        Json::Null => out.push('z'),
    }
}

fn write_string_key(text: &str, out: &mut String) {
    out.push('s');
    for character in text.chars() {
        out.extend((character <= ESCAPE).then_some(ESCAPE));
        out.push(character);
    }
    out.push(END);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn convert(text: &str, function: &str) -> String {
        let values: ArrayRef = Arc::new(StringViewArray::from(vec![text]));
        convert_all(&values, function).expect("valid").as_string_view().value(0).to_string()
    }

    #[test]
    fn keys_have_the_order_of_their_values_and_convert_back() {
        let sorted = r#"false true "-Infinity" -1e300 -10 -9.55 -9.5 -9 -0.01 0 1.5e-300 0.001 0.1 9
            9.5 10 9007199254740992 9007199254740993 1e300 "" "10" "9" "a" "a\u0000" "a\u0002" "a!"
            "é" [] [-1] [1] [1,2] [1,null] [1.5] [10] {} {"a":2} {"a":2,"b":1} {"a":10} {"b":1}"#;
        let keys = Vec::from_iter(sorted.split_whitespace().map(|text| convert(text, TO_KEY)));
        assert!(keys.is_sorted_by(|one, other| one < other), "{keys:?}");
        for (text, key) in sorted.split_whitespace().zip(&keys) {
            assert_eq!(convert(key, FROM_KEY), text);
        }
    }

    #[test]
    fn equal_values_have_one_form() {
        let written = r#"{"b": [-0.0, 1E+2, 1.50, 25e-3], "a": "\u0041"}"#;
        assert_eq!(convert(written, NORMALIZE), r#"{"a":"A","b":[0,100,1.5,0.025]}"#);
    }
}
