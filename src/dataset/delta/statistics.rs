//! The statistics of a Delta Lake log, as bounds for skipping files.
//!
//! Writers truncate and round these values, so they are widened until they are safe. They only
//! prune and estimate; results that come from statistics use the footers.

use std::collections::HashMap;

use datafusion::arrow::array::StringArray;
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::stats::Precision;
use datafusion::common::{ColumnStatistics, Statistics};
use datafusion::scalar::ScalarValue;
use serde::Deserialize;
use serde_json::value::RawValue;
use swath_storage::delta::{DataFile, TableColumn};

/// Some writers pass decimals through a double, which is exact up to this many digits.
const EXACT_DECIMAL_DIGITS: u8 = 15;
/// Timestamps are truncated to milliseconds.
const TIMESTAMP_ERROR_US: i64 = 1000;
/// What writers append to a truncated maximum.
const TIE_BREAKERS: [char; 3] = ['\u{7f}', '\u{fffd}', char::MAX];

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct LoggedStatistics<'a> {
    #[serde(borrow)]
    min_values: HashMap<String, &'a RawValue>,
    #[serde(borrow)]
    max_values: HashMap<String, &'a RawValue>,
    #[serde(borrow)]
    null_count: HashMap<String, &'a RawValue>,
}

/// The statistics of each file over `columns`. Only the columns at `wanted` have any.
pub(super) fn file_statistics(
    files: &[&DataFile],
    columns: &[TableColumn],
    wanted: &[usize],
) -> Vec<Statistics> {
    let logged: Vec<LoggedStatistics<'_>> = files
        .iter()
        .map(|file| serde_json::from_str(file.statistics.as_deref()?).ok())
        .map(Option::unwrap_or_default)
        .collect();
    let row_count = |file: &DataFile| file.stored_row_count.and_then(|n| usize::try_from(n).ok());
    let mut all: Vec<Statistics> = files
        .iter()
        .map(|file| Statistics {
            num_rows: row_count(file).map_or(Precision::Absent, Precision::Exact),
            total_byte_size: Precision::Absent,
            column_statistics: vec![ColumnStatistics::new_unknown(); columns.len()],
        })
        .collect();
    // The statistics of a VARIANT are not those of its JSON.
    for &idx in wanted.iter().filter(|idx| columns[**idx].logical_type.is_none()) {
        let (name, data_type) = (&columns[idx].physical_name, &columns[idx].data_type);
        let mins =
            parse_bounds(logged.iter().map(|it| it.min_values.get(name).copied()), data_type);
        let maxes =
            parse_bounds(logged.iter().map(|it| it.max_values.get(name).copied()), data_type);
        for (row, statistics) in all.iter_mut().enumerate() {
            let column = &mut statistics.column_statistics[idx];
            column.min_value =
                mins(row).and_then(lower).map_or(Precision::Absent, Precision::Exact);
            column.max_value =
                maxes(row).and_then(upper).map_or(Precision::Absent, Precision::Exact);
            // With a deletion vector, only "none" and "all" are reliable.
            let null_count = logged[row].null_count.get(name).and_then(|it| it.get().parse().ok());
            column.null_count = null_count
                .filter(|_| !data_type.is_nested())
                .filter(|count| *count == 0 || Some(*count) == row_count(files[row]))
                .map_or(Precision::Absent, Precision::Exact);
        }
    }
    all
}

/// Parses the bounds of one column, and returns a lookup by the position of the file.
fn parse_bounds<'a, I: Iterator<Item = Option<&'a RawValue>>>(
    values: I,
    data_type: &DataType,
) -> impl Fn(usize) -> Option<ScalarValue> + use<I> {
    // Floating-point bounds omit NaN, and are not exact once FLOAT is widened to DOUBLE.
    let is_usable = match data_type {
        DataType::Decimal128(precision, _) => *precision <= EXACT_DECIMAL_DIGITS,
        DataType::Utf8View | DataType::Date32 | DataType::Timestamp(..) => true,
        other => other.is_integer(),
    };
    let text = |value: Option<&RawValue>| match value?.get() {
        "null" => None,
        json if json.starts_with('"') => serde_json::from_str::<String>(json).ok(),
        number => Some(number.to_string()),
    };
    let parse = || {
        let strings: StringArray = values.map(text).collect();
        // A timestamp without an offset is in UTC, whichever zone the column displays.
        let in_utc = match data_type {
            DataType::Timestamp(unit, _) => cast(&strings, &DataType::Timestamp(*unit, None))
                .and_then(|parsed| cast(&parsed, &DataType::Int64)),
            _ => cast(&strings, data_type),
        };
        in_utc.and_then(|parsed| cast(&parsed, data_type)).ok()
    };
    let bounds = is_usable.then(parse).flatten();
    move |row| ScalarValue::try_from_array(bounds.as_ref()?, row).ok().filter(|it| !it.is_null())
}

fn lower(bound: ScalarValue) -> Option<ScalarValue> {
    Some(match bound {
        ScalarValue::TimestampMicrosecond(value, zone) => {
            ScalarValue::TimestampMicrosecond(Some(value?.checked_sub(TIMESTAMP_ERROR_US)?), zone)
        }
        other => other,
    })
}

fn upper(bound: ScalarValue) -> Option<ScalarValue> {
    Some(match bound {
        ScalarValue::TimestampMicrosecond(value, zone) => {
            ScalarValue::TimestampMicrosecond(Some(value?.checked_add(TIMESTAMP_ERROR_US)?), zone)
        }
        // The value may be a prefix, with or without a character that is meant to sort last.
        ScalarValue::Utf8View(value) => {
            let (prefix, last) = (value?, char::MAX);
            let prefix = prefix.trim_end_matches(TIE_BREAKERS);
            ScalarValue::Utf8View(Some(format!("{prefix}{last}{last}")))
        }
        other => other,
    })
}
