//! Parquet's INTERVAL: months, days and milliseconds, as three unsigned integers of 32 bits.
//!
//! The `parquet` crate writes only intervals that lack one of the parts. So it is given the twelve
//! bytes of each value, and a Parquet schema that declares them as intervals.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayData, ArrayRef, FixedSizeBinaryArray, IntervalMonthDayNanoArray, make_array,
};
use datafusion::arrow::datatypes::{
    DataType, FieldRef, IntervalMonthDayNano, IntervalUnit, Schema,
};
use parquet::arrow::ArrowSchemaConverter;
use parquet::errors::Result;
use parquet::schema::types::SchemaDescriptor;
use swath_common::error::{Detail, Error, ErrorCode};
use swath_common::nested_types::map_scalar_types;
use swath_formats::parquet::raw_types::{encode_exact_intervals, has_raw_values};

const INTERVAL: DataType = DataType::Interval(IntervalUnit::MonthDayNano);
const LEN_BYTES: i32 = 12;
const BYTES: DataType = DataType::FixedSizeBinary(LEN_BYTES);
const NANOS_PER_MILLI: i64 = 1_000_000;

fn replace_in_type(data_type: &DataType, new: &DataType) -> DataType {
    map_scalar_types(data_type, &|scalar| if *scalar == INTERVAL { new } else { scalar }.clone())
}

fn replace_in_schema(schema: &Schema, new: &DataType) -> Schema {
    let replace = |field: &FieldRef| {
        field.as_ref().clone().with_data_type(replace_in_type(field.data_type(), new))
    };
    Schema::new_with_metadata(
        Vec::from_iter(schema.fields().iter().map(replace)),
        schema.metadata().clone(),
    )
}

/// The schema of the columns after [`encode_intervals`], and that of their file.
pub(super) fn schemas(schema: &Schema) -> Result<(Arc<Schema>, SchemaDescriptor)> {
    let declared = replace_in_schema(schema, &DataType::Interval(IntervalUnit::DayTime));
    Ok((
        Arc::new(replace_in_schema(schema, &BYTES)),
        ArrowSchemaConverter::new().convert(&declared)?,
    ))
}

/// Replaces the intervals in a column by their bytes. It is an error if Parquet cannot hold one.
pub(super) fn encode_intervals(column: ArrayRef, field: &FieldRef) -> Result<ArrayRef, Error> {
    if replace_in_type(column.data_type(), &BYTES) == *column.data_type() {
        return Ok(column);
    }
    if has_raw_values(field) {
        return Ok(make_array(encode_exact_intervals(column.to_data(), field)?));
    }
    encode_data(column.to_data(), field.name()).map(make_array)
}

fn encode_data(data: ArrayData, name: &str) -> Result<ArrayData, Error> {
    if *data.data_type() == INTERVAL {
        let encode = |value| encode_value(value).ok_or_else(|| unwritable(name));
        let values = IntervalMonthDayNanoArray::from(data);
        let values = values.iter().map(|value| value.map(encode).transpose());
        let values = values.collect::<Result<Vec<_>, Error>>()?.into_iter();
        return Ok(
            FixedSizeBinaryArray::try_from_sparse_iter_with_size(values, LEN_BYTES)?.into_data()
        );
    }
    let parts = data.child_data().iter().map(|part| encode_data(part.clone(), name));
    let (parts, data_type) =
        (parts.collect::<Result<_, Error>>()?, replace_in_type(data.data_type(), &BYTES));
    Ok(data.into_builder().data_type(data_type).child_data(parts).build()?)
}

fn encode_value(value: IntervalMonthDayNano) -> Option<[u8; LEN_BYTES as usize]> {
    let millis = (value.nanoseconds % NANOS_PER_MILLI == 0)
        .then_some(value.nanoseconds / NANOS_PER_MILLI)?;
    let mut bytes = [0; _];
    for (part, place) in
        [value.months.into(), value.days.into(), millis].into_iter().zip(bytes.chunks_mut(4))
    {
        place.copy_from_slice(&u32::try_from(part).ok()?.to_le_bytes());
    }
    Some(bytes)
}

/// The error for an interval that cannot be written.
pub(super) fn unwritable(name: &str) -> Error {
    Error::data(format!("cannot write INTERVAL column `{name}` to Parquet"))
        .with_code(ErrorCode::FeatureNotSupported)
        .with_detail(Detail::UnwritableColumn(name.to_string()))
        .hint("an interval in Parquet has no negative parts, no fraction of a millisecond, and at most 1193 hours")
        .hint("to write it as a string: x::VARCHAR; to write it as seconds: date_part('epoch', x)")
}
