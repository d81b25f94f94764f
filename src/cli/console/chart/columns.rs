//! The columns of a result as a chart uses them: numbers, printable strings and groups of rows.

use std::collections::HashMap;
use std::hash::Hash;

use chrono::DateTime;
use datafusion::arrow::array::{Array, ArrayRef, AsArray, RecordBatch};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Float64Type, TimeUnit};
use datafusion::arrow::error::ArrowError;
use datafusion::arrow::util::display::{ArrayFormatter, FormatOptions};
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::terminal::{escape_control, is_control};
use swath_common::zone::{Zone, array_formatter};

/// The range of an axis with larger values could overflow.
const MAGNITUDE_MAX: f64 = 1e300;

/// What a column can be used for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Number,
    Time,
    Label,
}

pub(super) fn role(data_type: &DataType) -> Role {
    match data_type {
        data_type if data_type.is_numeric() => Role::Number,
        DataType::Date32 | DataType::Date64 | DataType::Timestamp(..) => Role::Time,
        _ => Role::Label,
    }
}

fn failed(error: ArrowError) -> Error {
    Error::usage(format!("cannot plot a column: {error}"))
}

/// The finite values of a column. Temporal values are in seconds, in the local time of their zone.
pub(super) fn numbers(column: &ArrayRef) -> Result<Vec<Option<f64>>> {
    let zone = match column.data_type() {
        DataType::Timestamp(_, zone) => zone.clone(),
        _ => None,
    };
    let (column, divisor) = if role(column.data_type()) == Role::Time {
        let micros = DataType::Timestamp(TimeUnit::Microsecond, zone.clone());
        (cast(&cast(column, &micros).map_err(failed)?, &DataType::Int64).map_err(failed)?, 1e6)
    } else {
        (std::sync::Arc::clone(column), 1.0)
    };
    let zone = zone.and_then(|zone| zone.parse::<Zone>().ok());
    let offset = |seconds: f64| {
        let zone = zone.as_ref()?;
        let time = DateTime::from_timestamp(seconds as i64, 0)?.with_timezone(zone);
        Some(f64::from(time.fixed_offset().offset().local_minus_utc()))
    };
    let floats = cast(&column, &DataType::Float64).map_err(failed)?;
    let convert = |value: Option<f64>| match value.filter(|value| value.is_finite()) {
        Some(value) if value.abs() > MAGNITUDE_MAX => {
            Err(Error::usage(format!("cannot plot {value:e}: the limit is {MAGNITUDE_MAX:e}"))
                .with_code(ErrorCode::LimitExceeded))
        }
        Some(value) => Ok(Some(value / divisor + offset(value / divisor).unwrap_or(0.0))),
        None => Ok(None),
    };
    floats.as_primitive::<Float64Type>().iter().map(convert).collect()
}

/// The names of columns, separated by commas.
pub(super) fn names(rows: &RecordBatch, columns: &[usize]) -> String {
    let name = |idx: &usize| printable(&escape_control(rows.schema_ref().field(*idx).name(), &[]));
    columns.iter().map(name).collect::<Vec<_>>().join(", ")
}

/// The values of some columns in one row, separated by spaces.
pub(super) fn row_label(rows: &RecordBatch, columns: &[usize], row: usize) -> Result<String> {
    let value = |idx: &usize| Ok(printable(&formatter(rows.column(*idx))?.value(row).to_string()));
    Ok(columns.iter().map(value).collect::<Result<Vec<_>>>()?.join(" "))
}

fn formatter(column: &ArrayRef) -> Result<ArrayFormatter<'_>> {
    const OPTIONS: &FormatOptions<'static> = &FormatOptions::new().with_null("NULL");
    array_formatter(column, OPTIONS).map_err(failed)
}

/// Replaces the characters that control a terminal or are invalid in XML.
fn printable(text: &str) -> String {
    text.replace(|c| is_control(c) || matches!(c, '\u{fffe}' | '\u{ffff}'), " ")
}

/// A grouping of rows by equal values. Groups are numbered in the order in which they appear.
#[derive(Debug, Clone)]
pub(super) struct Groups {
    /// The group of each row.
    pub(super) of_row: Vec<usize>,
    /// The first row of each group.
    pub(super) first_rows: Vec<usize>,
}

impl Groups {
    /// Groups by the values of some columns; without columns, all rows are one group.
    pub(super) fn by(rows: &RecordBatch, columns: &[usize]) -> Result<Self> {
        let all = Groups { of_row: vec![0; rows.num_rows()], first_rows: vec![0] };
        columns.iter().try_fold(all, |groups, idx| {
            let column = rows.column(*idx);
            let values = formatter(column)?;
            let key = |(row, group)| (group, column.is_null(row), values.value(row).to_string());
            Ok(Groups::from_keys(groups.of_row.into_iter().enumerate().map(key)))
        })
    }

    /// Groups by both groupings.
    pub(super) fn and(&self, other: &Groups) -> Self {
        Groups::from_keys(self.of_row.iter().zip(&other.of_row))
    }

    fn from_keys<K: Hash + Eq>(keys: impl Iterator<Item = K>) -> Self {
        let (mut known, mut first_rows) = (HashMap::new(), Vec::new());
        let group = |(row, key): (usize, K)| {
            *known.entry(key).or_insert_with(|| {
                first_rows.push(row);
                first_rows.len() - 1
            })
        };
        let of_row = keys.enumerate().map(group).collect();
        Groups { of_row, first_rows }
    }

    pub(super) fn count(&self) -> usize {
        self.first_rows.len()
    }

    /// Whether each row is a group of its own.
    pub(super) fn is_unique(&self) -> bool {
        self.count() == self.of_row.len()
    }
}
