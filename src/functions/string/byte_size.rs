//! Human-readable byte sizes: `format_bytes` and its variants, and `parse_formatted_bytes`.

use std::sync::Arc;

use datafusion::arrow::array::UInt64Array;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::cast::as_string_view_array;
use datafusion::logical_expr::ScalarUDF;
use swath_common::error::{Error, ErrorCode};

use super::{TEXT, integer_to_string};
use crate::array_udf;
use crate::errors::quote_value;

/// The byte size functions.
pub(super) fn functions() -> Vec<ScalarUDF> {
    vec![
        integer_to_string("format_bytes", |count| format_size(count, 1024, BINARY)),
        integer_to_string("formatreadablesize", |count| format_size(count, 1024, BINARY)),
        integer_to_string("formatreadabledecimalsize", |count| format_size(count, 1000, DECIMAL)),
        array_udf("parse_formatted_bytes", vec![TEXT], DataType::UInt64, |arrays| {
            let strings = as_string_view_array(&arrays[0])?.iter();
            let sizes = strings.map(|text| text.map(parse_size).transpose());
            Ok(Arc::new(sizes.collect::<Result<UInt64Array, Error>>()?))
        }),
    ]
}

const BINARY: [&str; 6] = ["KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
const DECIMAL: [&str; 6] = ["kB", "MB", "GB", "TB", "PB", "EB"];

/// Formats a byte count with one decimal place, truncating the rest.
fn format_size(count: i64, base: u64, units: [&str; 6]) -> String {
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

/// Reads a number and a unit; a fraction of a byte is dropped.
fn parse_size(text: &str) -> Result<u64, Error> {
    let lower = text.trim().to_ascii_lowercase();
    let number = lower.trim_end_matches(|letter: char| letter.is_ascii_alphabetic());
    let factor: Option<u64> = match &lower[number.len()..] {
        "b" | "byte" | "bytes" => Some(1),
        "k" | "kb" | "kilobyte" | "kilobytes" => Some(1_000),
        "m" | "mb" | "megabyte" | "megabytes" => Some(1_000_000),
        "g" | "gb" | "gigabyte" | "gigabytes" => Some(1_000_000_000),
        "t" | "tb" | "terabyte" | "terabytes" => Some(1_000_000_000_000),
        "kib" => Some(1 << 10),
        "mib" => Some(1 << 20),
        "gib" => Some(1 << 30),
        "tib" => Some(1 << 40),
        _ => None,
    };
    let size = factor.zip(number.trim_end().parse::<f64>().ok());
    let size = size.map(|(factor, number)| factor as f64 * number);
    size.filter(|size| (0.0..u64::MAX as f64).contains(size)).map(|size| size as u64).ok_or_else(
        || {
            Error::data(format!("invalid size {}", quote_value(text)))
                .with_code(ErrorCode::InvalidTextRepresentation)
                .hint("write a number and one of B, KB, MB, GB, TB, KiB, MiB, GiB and TiB")
        },
    )
}
