//! The statistics of a data file in the log, by which readers skip files.
//!
//! Invariant: every value lies within the bounds. A bound that JSON cannot hold exactly is widened,
//! or else omitted.

use std::collections::BTreeMap;

use chrono::{DateTime, Datelike};
use datafusion::arrow::array::{Array, RecordBatch};
use datafusion::arrow::datatypes::{DataType, Decimal128Type, DecimalType};
use datafusion::common::ScalarValue;
use datafusion_functions_aggregate_common::min_max::{max_batch, min_batch};
use serde::Serialize;
use serde_json::json;
use serde_json::value::RawValue;
use swath_common::error::Result;

/// Longer strings are truncated.
const STRING_CHARS_MAX: usize = 32;

/// The statistics of each indexed column.
#[derive(Debug, Default)]
pub(super) struct Statistics(pub(super) Vec<ColumnStatistics>);

#[derive(Debug)]
pub(super) struct ColumnStatistics {
    pub(super) null_count: u64,
    /// `None` if all values are NULL, or the type has no bounds in the log.
    pub(super) bounds: Option<(ScalarValue, ScalarValue)>,
}

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct Json<'a> {
    num_records: u64,
    min_values: BTreeMap<&'a str, Box<RawValue>>,
    max_values: BTreeMap<&'a str, Box<RawValue>>,
    null_count: BTreeMap<&'a str, u64>,
}

impl Statistics {
    pub(super) fn compute(rows: &RecordBatch, names: &[String]) -> Result<Self> {
        let mut columns = Vec::with_capacity(names.len());
        for column in names.iter().filter_map(|name| rows.column_by_name(name)) {
            let has_bounds = column.null_count() < column.len()
                && !matches!(column.data_type(), DataType::Binary | DataType::Boolean);
            let bounds =
                if has_bounds { Some((min_batch(column)?, max_batch(column)?)) } else { None };
            columns.push(ColumnStatistics { null_count: column.null_count() as u64, bounds });
        }
        Ok(Statistics(columns))
    }

    pub(super) fn merge(&mut self, other: Statistics) {
        if self.0.is_empty() {
            *self = other;
            return;
        }
        for (own, other) in self.0.iter_mut().zip(other.0) {
            own.null_count += other.null_count;
            own.bounds = match (own.bounds.take(), other.bounds) {
                (Some((min, max)), Some((low, high))) => {
                    Some((if low < min { low } else { min }, if high > max { high } else { max }))
                }
                (one, other) => one.or(other),
            };
        }
    }

    pub(super) fn to_json(&self, row_count: u64, names: &[String]) -> String {
        let mut json = Json { num_records: row_count, ..Json::default() };
        for (name, column) in names.iter().zip(&self.0) {
            json.null_count.insert(name, column.null_count);
            let Some((min, max)) = &column.bounds else { continue };
            // NaN sorts to either end, and readers disagree on which. So both bounds are omitted.
            let raw = |text: Option<String>| RawValue::from_string(text?).ok();
            if let Some((min, max)) = raw(bound(min, false)).zip(raw(bound(max, true))) {
                json.min_values.insert(name, min);
                json.max_values.insert(name, max);
            }
        }
        serde_json::to_string(&json).expect("maps with string keys are valid JSON")
    }
}

/// A lower or upper bound for a value, as JSON.
fn bound(value: &ScalarValue, is_upper: bool) -> Option<String> {
    let float = |number: f64| number.is_finite().then(|| json!(number).to_string());
    let time = |millis: i64, format: &str| {
        let time = DateTime::from_timestamp_millis(millis)?;
        (1..=9999).contains(&time.year()).then(|| format!("\"{}\"", time.format(format)))
    };
    match value {
        ScalarValue::Float32(number) => float(f64::from((*number)?)),
        ScalarValue::Float64(number) => float((*number)?),
        ScalarValue::Decimal128(number, precision, scale) => {
            Some(Decimal128Type::format_decimal((*number)?, *precision, *scale))
        }
        ScalarValue::Utf8(text) => Some(json!(truncate(text.as_ref()?, is_upper)?).to_string()),
        ScalarValue::Date32(days) => time(i64::from((*days)?) * 86_400_000, "%Y-%m-%d"),
        ScalarValue::TimestampMicrosecond(micros, zone) => {
            // The log has milliseconds.
            let millis = (*micros)?.checked_add(if is_upper { 999 } else { 0 })?.div_euclid(1000);
            let suffix = if zone.is_some() { "Z" } else { "" };
            time(millis, &format!("%Y-%m-%dT%H:%M:%S%.3f{suffix}"))
        }
        _ => value.data_type().is_integer().then(|| value.to_string()),
    }
}

fn truncate(text: &str, is_upper: bool) -> Option<String> {
    match text.char_indices().nth(STRING_CHARS_MAX) {
        None => Some(text.to_string()),
        Some((end, _)) if !is_upper => Some(text[..end].to_string()),
        Some((end, next)) => (next < char::MAX).then(|| format!("{}{}", &text[..end], char::MAX)),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use datafusion::arrow::array::{
        ArrayRef, Decimal128Array, Float64Array, StringArray, TimestampMicrosecondArray,
    };

    use super::*;

    /// Each row is a batch of its own, so that merging is covered too.
    fn check(column: impl Array + 'static, expected: Option<(&str, &str)>) {
        let batch =
            RecordBatch::try_from_iter([("c", Arc::new(column) as ArrayRef)]).expect("rows");
        let names = ["c".to_string()];
        let compute = |rows: &RecordBatch| Statistics::compute(rows, &names).expect("computed");
        let mut merged = Statistics::default();
        (0..batch.num_rows()).for_each(|row| merged.merge(compute(&batch.slice(row, 1))));
        let expected = match expected {
            Some((min, max)) => format!(r#""minValues":{{"c":{min}}},"maxValues":{{"c":{max}}}"#),
            None => r#""minValues":{},"maxValues":{}"#.to_string(),
        };
        for statistics in [merged, compute(&batch)] {
            let json = statistics.to_json(0, &names);
            assert!(json.contains(&expected), "{json}");
        }
    }

    #[test]
    fn bounds_contain_every_value() {
        check(Float64Array::from(vec![None, Some(2.5), Some(-1.0)]), Some(("-1.0", "2.5")));
        for odd in [f64::NAN, -f64::NAN, f64::INFINITY] {
            check(Float64Array::from(vec![1.0, odd, 2.0]), None);
        }
        let decimals = Decimal128Array::from(vec![-5, 10_i128.pow(37) + 1]);
        check(
            decimals.with_precision_and_scale(38, 2).expect("a type"),
            Some(("-0.05", "100000000000000000000000000000000000.01")),
        );
        check(
            TimestampMicrosecondArray::from(vec![-1, 1001]),
            Some((r#""1969-12-31T23:59:59.999""#, r#""1970-01-01T00:00:00.002""#)),
        );
        check(TimestampMicrosecondArray::from(vec![0, i64::MAX]), None);
        let prefix = "é".repeat(STRING_CHARS_MAX);
        check(
            StringArray::from(vec![format!("{prefix}z")]),
            Some((&format!("\"{prefix}\""), &format!("\"{prefix}{}\"", char::MAX))),
        );
        check(StringArray::from(vec![format!("{prefix}{}z", char::MAX)]), None);
    }
}
