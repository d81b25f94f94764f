//! The units in which timestamps and times are written to Parquet.
//!
//! Parquet has no logical type for seconds, so readers that ignore the Arrow schema in the footer
//! would see integers; they are written as milliseconds. Nanoseconds, which DataFusion uses by
//! default and Spark rejects, are written as microseconds where that loses no digits.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayData, ArrayRef};
use datafusion::arrow::compute::{CastOptions, cast_with_options};
use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::arrow::error::ArrowError;
use swath_common::nested_types::map_scalar_types;

/// The type in which a column is written, with `finest` in place of nanoseconds.
pub(crate) fn storable_type(data_type: &DataType, finest: TimeUnit) -> DataType {
    map_scalar_types(data_type, &|scalar| match scalar {
        DataType::Timestamp(unit, zone) => {
            DataType::Timestamp((*unit).clamp(TimeUnit::Millisecond, finest), zone.clone())
        }
        DataType::Time32(_) => DataType::Time32(TimeUnit::Millisecond),
        DataType::Time64(unit) => DataType::Time64((*unit).min(finest)),
        other => other.clone(),
    })
}

/// Converts a column to its [`storable_type`]. An overflow is an error, but digits beyond `finest`
/// are dropped, so the caller checks [`has_nanosecond_digits`] first.
pub(super) fn storable_column(column: &ArrayRef, finest: TimeUnit) -> Result<ArrayRef, ArrowError> {
    let data_type = storable_type(column.data_type(), finest);
    if data_type == *column.data_type() {
        return Ok(Arc::clone(column));
    }
    cast_with_options(column, &data_type, &CastOptions { safe: false, ..CastOptions::default() })
}

/// Whether a type is or contains a timestamp or time in nanoseconds.
pub fn has_nanoseconds(data_type: &DataType) -> bool {
    storable_type(data_type, TimeUnit::Microsecond)
        != storable_type(data_type, TimeUnit::Nanosecond)
}

/// Whether a timestamp or time in a column has digits that microseconds do not hold.
pub(super) fn has_nanosecond_digits(column: &ArrayData) -> bool {
    match column.data_type() {
        DataType::Timestamp(TimeUnit::Nanosecond, _) | DataType::Time64(TimeUnit::Nanosecond) => {
            let mut values = column.buffer::<i64>(0)[..column.len()].iter().enumerate();
            values.any(|(row, nanos)| nanos % 1_000 != 0 && column.is_valid(row))
        }
        _ => column.child_data().iter().any(has_nanosecond_digits),
    }
}

/// Whether a type is a duration or contains one.
pub(crate) fn has_duration(data_type: &DataType) -> bool {
    match data_type {
        DataType::Duration(_) => true,
        DataType::List(field)
        | DataType::LargeList(field)
        | DataType::FixedSizeList(field, _)
        | DataType::Map(field, _) => has_duration(field.data_type()),
        DataType::Struct(fields) => fields.iter().any(|field| has_duration(field.data_type())),
        DataType::Dictionary(_, values) => has_duration(values),
        _ => false,
    }
}
