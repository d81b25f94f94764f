//! The units in which timestamps and times are written to Parquet.
//!
//! Parquet has no logical type for seconds, so readers that ignore the Arrow schema in the footer
//! would see integers; they are written as milliseconds.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef};
use datafusion::arrow::compute::{CastOptions, cast_with_options};
use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::arrow::error::ArrowError;
use swath_common::nested_types::map_scalar_types;

/// The type in which a column is written.
pub(crate) fn storable_type(data_type: &DataType) -> DataType {
    map_scalar_types(data_type, &|scalar| match scalar {
        DataType::Timestamp(unit, zone) => {
            DataType::Timestamp((*unit).max(TimeUnit::Millisecond), zone.clone())
        }
        DataType::Time32(_) => DataType::Time32(TimeUnit::Millisecond),
        other => other.clone(),
    })
}

/// Converts a column to its [`storable_type`]. An overflow is an error.
pub(super) fn storable_column(column: &ArrayRef) -> Result<ArrayRef, ArrowError> {
    let data_type = storable_type(column.data_type());
    if data_type == *column.data_type() {
        return Ok(Arc::clone(column));
    }
    cast_with_options(column, &data_type, &CastOptions { safe: false, ..CastOptions::default() })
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
