//! Determines whether a string literal next to a converted column is a SQL value, such as
//! `'2024-01-15'`, or a string from the file, such as `'15 Jan 2024'`.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::ScalarValue;
use swath_formats::csv::decode::{ColumnBuilder, ColumnSpec};
use swath_functions::datetime;

/// Whether SQL reads a literal as a value of this type, and the file would not mean another by it.
pub(super) fn is_standard(text: &str, data_type: &DataType, spec: Option<&ColumnSpec>) -> bool {
    let is_valid = |text: &str| ScalarValue::from(text).cast_to(data_type).is_ok();
    match data_type {
        DataType::Boolean => ["true", "false"].iter().any(|word| word.eq_ignore_ascii_case(text)),
        DataType::Date32 => is_valid(&datetime::date_of(text)),
        DataType::Timestamp(..) => is_valid(&datetime::timestamp_of(text)),
        DataType::Time64(_) => is_valid(&datetime::time_of(text)),
        // In a file with decimal commas, '1.200' is 1200.
        _ if data_type.is_numeric() => text.trim().parse::<f64>().is_ok_and(|number| {
            let in_file = spec.and_then(|spec| decode_number(text, spec));
            in_file.is_none_or(|in_file| (in_file - number).abs() <= number.abs() * 1e-9)
        }),
        _ => is_valid(text),
    }
}

fn decode_number(text: &str, spec: &ColumnSpec) -> Option<f64> {
    let mut builder = ColumnBuilder::new(spec.clone());
    builder.push(text.as_bytes(), true).ok()?;
    let value = ScalarValue::try_from_array(&builder.finish().ok()?, 0).ok()?;
    match value.cast_to(&DataType::Float64).ok()? {
        ScalarValue::Float64(number) => number,
        _ => None,
    }
}
