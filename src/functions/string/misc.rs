//! Functions of texts and bits that DuckDB has and DataFusion has not.

use std::sync::Arc;

use datafusion::arrow::array::{Array, Float64Array, Int64Array, StringViewArray};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::common::cast::{as_float64_array, as_int64_array, as_string_view_array};
use datafusion::logical_expr::ScalarUDF;
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use crate::common::error::Error;
use crate::functions::of_arrays;

const TEXT: DataType = DataType::Utf8View;

/// All of them.
pub(crate) fn functions() -> Vec<ScalarUDF> {
    vec![
        of_text("url_encode", |text| Ok(utf8_percent_encode(text, UNRESERVED).to_string())),
        of_text("url_decode", |text| Ok(percent_decode_str(text).decode_utf8_lossy().into_owned())),
        of_text("regexp_escape", |text| Ok(regex::escape(text))),
        of_text("json_type", kind_of_json),
        of_text("json_pretty", pretty_json),
        of_texts("jaro_similarity", |one, other| Ok(strsim::jaro(one, other))),
        of_texts("jaro_winkler_similarity", |one, other| Ok(strsim::jaro_winkler(one, other))),
        counted("damerau_levenshtein", |one, other| Ok(strsim::damerau_levenshtein(one, other))),
        counted("hamming", hamming),
        counted("mismatches", hamming),
        split_text(),
        of_number("format_bytes", |count| readable(count, 1024, BINARY)),
        of_number("formatreadablesize", |count| readable(count, 1024, BINARY)),
        of_number("formatreadabledecimalsize", |count| readable(count, 1000, DECIMAL)),
        of_number("to_binary", |number| format!("{number:b}")),
        of_number("bin", |number| format!("{number:b}")),
        shift_left(),
        bar(),
    ]
}

const BINARY: [&str; 6] = ["KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
const DECIMAL: [&str; 6] = ["kB", "MB", "GB", "TB", "PB", "EB"];

/// A count of bytes with one digit behind the point, the others cut.
fn readable(count: i64, base: u64, units: [&str; 6]) -> String {
    let sign = if count < 0 { "-" } else { "" };
    let size = count.unsigned_abs();
    let (mut unit, mut unit_name) = (1_u64, None);
    for name in units {
        if size / unit < base {
            break;
        }
        (unit, unit_name) = (unit * base, Some(name));
    }
    match unit_name {
        None => format!("{sign}{size} {}", if size == 1 { "byte" } else { "bytes" }),
        Some(name) => format!("{sign}{}.{} {name}", size / unit, size % unit * 10 / unit),
    }
}

/// What stays as it is in a URL (RFC 3986, 2.3).
const UNRESERVED: &percent_encoding::AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

fn of_text(name: &str, work: fn(&str) -> Result<String, Error>) -> ScalarUDF {
    of_arrays(name, vec![TEXT], TEXT, move |arrays| {
        let texts = as_string_view_array(&arrays[0])?.iter();
        let texts = texts.map(|text| text.map(work).transpose());
        Ok(Arc::new(texts.collect::<Result<StringViewArray, Error>>()?))
    })
}

fn of_texts(name: &str, work: fn(&str, &str) -> Result<f64, Error>) -> ScalarUDF {
    of_arrays(name, vec![TEXT, TEXT], DataType::Float64, move |arrays| {
        let pairs = as_string_view_array(&arrays[0])?.iter().zip(as_string_view_array(&arrays[1])?);
        let values = pairs.map(|(one, other)| one.zip(other).map(|(a, b)| work(a, b)).transpose());
        Ok(Arc::new(values.collect::<Result<Float64Array, Error>>()?))
    })
}

fn counted(name: &str, work: fn(&str, &str) -> Result<usize, Error>) -> ScalarUDF {
    of_arrays(name, vec![TEXT, TEXT], DataType::Int64, move |arrays| {
        let pairs = as_string_view_array(&arrays[0])?.iter().zip(as_string_view_array(&arrays[1])?);
        let values = pairs.map(|(one, other)| {
            one.zip(other).map(|(a, b)| work(a, b).map(|count| count as i64)).transpose()
        });
        Ok(Arc::new(values.collect::<Result<Int64Array, Error>>()?))
    })
}

fn of_number(name: &str, work: fn(i64) -> String) -> ScalarUDF {
    of_arrays(name, vec![DataType::Int64], TEXT, move |arrays| {
        let texts = as_int64_array(&arrays[0])?.iter().map(|number| number.map(work));
        Ok(Arc::new(texts.collect::<StringViewArray>()))
    })
}

fn hamming(one: &str, other: &str) -> Result<usize, Error> {
    strsim::hamming(one, other).map_err(|_| {
        Error::sql(format!("hamming takes texts of one length, not {one:?} and {other:?}"))
            .hint("levenshtein compares texts of any length")
    })
}

/// `split_text(text, separator)`: its parts; without a separator its characters.
fn split_text() -> ScalarUDF {
    use datafusion::arrow::array::{ListBuilder, StringViewBuilder};
    use datafusion::arrow::datatypes::Field;
    let returned = DataType::List(Arc::new(Field::new_list_field(TEXT, true)));
    of_arrays("split_text", vec![TEXT, TEXT], returned, |arrays| {
        let pairs = as_string_view_array(&arrays[0])?.iter().zip(as_string_view_array(&arrays[1])?);
        let mut lists = ListBuilder::new(StringViewBuilder::new());
        for pair in pairs {
            let Some((text, separator)) = pair.0.zip(pair.1) else {
                lists.append_null();
                continue;
            };
            if separator.is_empty() && !text.is_empty() {
                let ends = text.char_indices().map(|(at, char)| &text[at..at + char.len_utf8()]);
                ends.for_each(|char| lists.values().append_value(char));
            } else if separator.is_empty() {
                lists.values().append_value("");
            } else {
                text.split(separator).for_each(|part| lists.values().append_value(part));
            }
            lists.append(true);
        }
        Ok(Arc::new(lists.finish()))
    })
}

/// `x << n`, or an error where bits would be lost.
pub(crate) fn shift_left() -> ScalarUDF {
    of_arrays("shift_left", vec![DataType::Int64; 2], DataType::Int64, |arrays| {
        let pairs = as_int64_array(&arrays[0])?.iter().zip(as_int64_array(&arrays[1])?);
        let shifted = pairs.map(|pair| {
            let Some((number, count)) = pair.0.zip(pair.1) else { return Ok(None) };
            let wide = u32::try_from(count).ok().and_then(|count| match count {
                0..64 => i64::try_from(i128::from(number) << count).ok(),
                _ => (number == 0).then_some(0),
            });
            let error = || Error::data(format!("{number} << {count} does not fit into 64 bits"));
            wide.map(Some).ok_or_else(error)
        });
        Ok(Arc::new(shifted.collect::<Result<Int64Array, Error>>()?))
    })
}

/// `bar(x, low, high, width)`: a bar whose length is where x lies between low and high.
fn bar() -> ScalarUDF {
    /// A character, from an eighth to seven of it.
    const PARTS: [&str; 8] = ["", "▏", "▎", "▍", "▌", "▋", "▊", "▉"];
    /// Longer bars are no pictures.
    const WIDTH_MAX: f64 = 1_000.0;
    let bar_of = |value: f64, low: f64, high: f64, width: f64| {
        let width = width.clamp(0.0, WIDTH_MAX).floor();
        let share = ((value - low) / (high - low)).clamp(0.0, 1.0);
        let eighths = if share.is_nan() { 0 } else { (share * width * 8.0).round() as usize };
        let (whole, part) = (eighths / 8, PARTS[eighths % 8]);
        let len = whole + usize::from(!part.is_empty());
        format!("{}{part}{}", "█".repeat(whole), " ".repeat((width as usize).saturating_sub(len)))
    };
    of_arrays("bar", vec![DataType::Float64; 4], TEXT, move |arrays| {
        let numbers = arrays.iter().map(|array| as_float64_array(array));
        let numbers: Vec<_> = numbers.collect::<Result<_>>()?;
        let bars = (0..numbers[0].len()).map(|row| {
            let [value, low, high, width] =
                [0, 1, 2, 3].map(|at| numbers[at].is_valid(row).then(|| numbers[at].value(row)));
            Some(bar_of(value?, low?, high?, width?))
        });
        Ok(Arc::new(bars.collect::<StringViewArray>()))
    })
}

fn json(text: &str) -> Result<serde_json::Value, Error> {
    serde_json::from_str(text).map_err(|error| Error::data(format!("not JSON: {text:?}: {error}")))
}

/// As DuckDB calls them.
fn kind_of_json(text: &str) -> Result<String, Error> {
    use serde_json::Value;
    let kind = match json(text)? {
        Value::Null => "NULL",
        Value::Bool(_) => "BOOLEAN",
        Value::Number(number) if number.is_u64() => "UBIGINT",
        Value::Number(number) if number.is_i64() => "BIGINT",
        Value::Number(_) => "DOUBLE",
        Value::String(_) => "VARCHAR",
        Value::Array(_) => "ARRAY",
        Value::Object(_) => "OBJECT",
    };
    Ok(kind.to_string())
}

fn pretty_json(text: &str) -> Result<String, Error> {
    serde_json::to_string_pretty(&json(text)?).map_err(|error| Error::data(error.to_string()))
}
