//! Arrow types that Parquet has no logical type for. Written as they are, they become plain
//! integers for every reader that ignores the Arrow schema in the footer.
//!
//! Invariant: no conversion changes a value. Nanoseconds therefore stay nanoseconds, although some
//! readers refuse them: a file's types are fixed before its values are known.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef};
use datafusion::arrow::compute::{CastOptions, cast_with_options};
use datafusion::arrow::datatypes::{DataType, FieldRef, Schema, SchemaRef, TimeUnit};
use datafusion::arrow::error::ArrowError;

/// The schema with milliseconds in place of seconds in timestamps.
pub(super) fn storable_schema(schema: &Schema) -> SchemaRef {
    let fields: Vec<FieldRef> = schema.fields().iter().map(storable_field).collect();
    Arc::new(Schema::new_with_metadata(fields, schema.metadata().clone()))
}

/// Converts a column to its type in [`storable_schema`]. An overflow is an error.
pub(super) fn storable_column(column: &ArrayRef) -> Result<ArrayRef, ArrowError> {
    let data_type = storable_type(column.data_type());
    if data_type == *column.data_type() {
        return Ok(Arc::clone(column));
    }
    cast_with_options(column, &data_type, &CastOptions { safe: false, ..CastOptions::default() })
}

fn storable_field(field: &FieldRef) -> FieldRef {
    Arc::new(field.as_ref().clone().with_data_type(storable_type(field.data_type())))
}

/// Maps, fixed-size lists and times stay as they are. Schema merging cannot widen their units, so
/// an append would make a dataset unreadable whose older files have seconds.
fn storable_type(data_type: &DataType) -> DataType {
    match data_type {
        DataType::Timestamp(TimeUnit::Second, zone) => {
            DataType::Timestamp(TimeUnit::Millisecond, zone.clone())
        }
        DataType::List(item) => DataType::List(storable_field(item)),
        DataType::LargeList(item) => DataType::LargeList(storable_field(item)),
        DataType::Struct(fields) => DataType::Struct(fields.iter().map(storable_field).collect()),
        DataType::Dictionary(keys, values) => {
            DataType::Dictionary(keys.clone(), Box::new(storable_type(values)))
        }
        other => other.clone(),
    }
}

/// Whether a type is a duration or contains one.
pub(super) fn has_duration(data_type: &DataType) -> bool {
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
