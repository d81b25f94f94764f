//! Column conversion: casts a column of a typed file to the type that it has in the dataset.
//!
//! It differs from Arrow's cast in these ways. Struct fields match by name, case-insensitively, and
//! missing ones are NULL. Dates and timestamps without a time zone are local times in a column with
//! the mark [`LOCAL_TIMES`], and UTC in others, as table formats store them. Timestamps become the
//! strings that a SQL cast gives. A column of NULLs converts to any type, and a NULL stays NULL
//! where single values become lists. Structs and maps convert to strings. A value that would
//! overflow in another unit of time is an error.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, FixedSizeListArray, ListArray, MapArray, StringArray, StructArray,
    new_null_array,
};
use datafusion::arrow::compute::{CastOptions, can_cast_types, cast_with_options, is_null, nullif};
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Fields, Int64Type, TimeUnit};
use datafusion::arrow::error::ArrowError;
use datafusion::arrow::util::display::FormatOptions;
use swath_common::error::{Detail, Error, ErrorCode};
use swath_common::nested_types::{find_counterpart, list_item, map_scalar_types};
use swath_common::sql_type::sql_type_name;
use swath_common::units::quote_literal;
use swath_common::values::display::Values;
use swath_common::zone_offsets::ZoneOffsets;

use super::csv::decode::strict_cast;

/// The metadata key of a column with [`Drift::LocalTimes`].
pub const LOCAL_TIMES: &str = "swath:local_times";

/// How the type of a column of a dataset can fail the values of a file that declares another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Drift {
    None,
    /// The column has a DOUBLE where some files have 64-bit integers.
    LargeIntegers,
    /// The files have no common type.
    Conflict,
    /// The column has instants in a zone other than UTC, and some files have local times.
    LocalTimes,
}

/// [`convert_to_field`] for a scan. The error for a timestamp that nanoseconds cannot hold has the
/// name of the column as its subject.
pub fn convert_named(name: &str, array: &ArrayRef, to: &Field) -> Result<ArrayRef, ArrowError> {
    convert_to_field(array, to).map_err(|error| {
        let coarser = with_time_unit(to.data_type(), TimeUnit::Microsecond);
        if convert_column(array, &coarser).is_err() {
            return error;
        }
        let coarser = sql_type_name(&coarser);
        let error = Error::data(format!(
            "cannot read `{name}` in nanoseconds: a value is outside the years 1677 to 2262"
        ))
        .with_code(ErrorCode::NumericOutOfRange)
        .with_detail(Detail::FarTimestamp)
        .subject(name)
        .hint(format!(
            "to truncate all values to microseconds, add the read option types => {{{}: {}}}",
            quote_literal(name),
            quote_literal(&coarser)
        ));
        ArrowError::ExternalError(Box::new(error))
    })
}

/// The type with this unit for all its timestamps.
pub(crate) fn with_time_unit(data_type: &DataType, unit: TimeUnit) -> DataType {
    map_scalar_types(data_type, &|scalar| match scalar {
        DataType::Timestamp(_, zone) => DataType::Timestamp(unit, zone.clone()),
        other => other.clone(),
    })
}

/// Converts a column. A value that does not fit is an error.
pub fn convert_column(array: &ArrayRef, to: &DataType) -> Result<ArrayRef, ArrowError> {
    convert(false, array, to)
}

/// [`convert_column`] for a field that may have the mark [`LOCAL_TIMES`].
pub fn convert_to_field(array: &ArrayRef, field: &Field) -> Result<ArrayRef, ArrowError> {
    convert(field.metadata().contains_key(LOCAL_TIMES), array, field.data_type())
}

/// With `is_local`, values without a time zone are in the zone of `to`.
fn convert(is_local: bool, array: &ArrayRef, to: &DataType) -> Result<ArrayRef, ArrowError> {
    if array.data_type() == to {
        return Ok(Arc::clone(array));
    }
    if array.logical_null_count() == array.len() {
        return Ok(new_null_array(to, array.len()));
    }
    match (array.data_type(), to) {
        (DataType::Dictionary(_, values), _) => convert(is_local, &strict_cast(array, values)?, to),
        (DataType::Struct(_), DataType::Struct(fields)) => {
            convert_struct(is_local, array.as_struct(), fields)
        }
        (DataType::Map(..), DataType::Map(entries, is_sorted)) => {
            convert_map(is_local, array.as_map(), entries, *is_sorted)
        }
        (DataType::FixedSizeList(_, from_len), DataType::FixedSizeList(item, len))
            if from_len == len =>
        {
            let values = convert(is_local, array.as_fixed_size_list().values(), item.data_type())?;
            let nulls = array.nulls().cloned();
            Ok(Arc::new(FixedSizeListArray::try_new(Arc::clone(item), *len, values, nulls)?))
        }
        (DataType::Timestamp(..), _) if to.is_string() => {
            strict_cast(&format_timestamps(array)?, to)
        }
        // Arrow checks for overflow only between timestamps and between durations.
        (DataType::Date64, DataType::Timestamp(..)) => {
            let millis = strict_cast(array, &DataType::Timestamp(TimeUnit::Millisecond, None))?;
            convert(is_local, &millis, to)
        }
        (DataType::Time64(from_unit), DataType::Time64(unit)) => {
            let ticks = strict_cast(array, &DataType::Int64)?;
            let durations = strict_cast(&ticks, &DataType::Duration(*from_unit))?;
            let scaled = strict_cast(&durations, &DataType::Duration(*unit)).map_err(|_| {
                let error = Error::data("a time of day is out of range");
                ArrowError::ExternalError(Box::new(error.with_code(ErrorCode::DatetimeOverflow)))
            })?;
            strict_cast(&strict_cast(&scaled, &DataType::Int64)?, to)
        }
        (
            DataType::Date32 | DataType::Timestamp(_, None),
            DataType::Timestamp(unit, Some(zone)),
        ) => {
            let local = strict_cast(array, &DataType::Timestamp(*unit, None))?;
            let ticks = strict_cast(&local, &DataType::Int64)?;
            if !is_local {
                return strict_cast(&ticks, to);
            }
            let zone = ZoneOffsets::shared(zone, zone.parse()?);
            let overflow = || ArrowError::CastError("a local time is out of range".into());
            let shift = |time| zone.local_to_utc(time, *unit).ok_or_else(overflow);
            strict_cast(&ticks.as_primitive::<Int64Type>().try_unary::<_, Int64Type, _>(shift)?, to)
        }
        (from, _) if from.is_nested() && to.is_string() && !can_cast_types(from, to) => {
            let values = Values::new(array)?;
            let strings: Result<StringArray, _> =
                (0..array.len()).map(|row| values.get(row)).collect();
            strict_cast(&strings?, to)
        }
        (from, DataType::List(item)) if !from.is_nested() => {
            let lists = strict_cast(&convert(is_local, array, item.data_type())?, to)?;
            nullif(&lists, &is_null(array)?)
        }
        (from, _) => match list_item(from).zip(list_item(to)) {
            Some((from_item, item)) => {
                let lists =
                    strict_cast(array, &DataType::new_list(from_item.data_type().clone(), true))?;
                let (_, offsets, values, nulls) = lists.as_list::<i32>().clone().into_parts();
                let values = convert(is_local, &values, item.data_type())?;
                strict_cast(&ListArray::try_new(Arc::clone(item), offsets, values, nulls)?, to)
            }
            None => strict_cast(array, to),
        },
    }
}

/// Whether DataFusion's cast may stand in for [`convert_column`]. Unlike a function call, a cast
/// lets it prune by statistics and read single fields of a struct.
pub fn is_plain_cast(from: &DataType, to: &DataType) -> bool {
    match (from, to) {
        _ if from == to => true,
        (DataType::Dictionary(_, values), _) => !to.is_nested() && is_plain_cast(values, to),
        (DataType::Struct(from), DataType::Struct(to)) => {
            let pairs = to.iter().filter_map(|field| {
                Some((&from[find_counterpart(from, field.name(), to)?], field))
            });
            let is_plain = |(from, to): (&FieldRef, &FieldRef)| {
                from.name() == to.name() && is_plain_cast(from.data_type(), to.data_type())
            };
            pairs.clone().next().is_some() && pairs.clone().all(is_plain)
        }
        (DataType::List(from), DataType::List(to)) => {
            is_plain_cast(from.data_type(), to.data_type())
        }
        _ if from.is_nested() || to.is_nested() => false,
        // DataFusion moves a cast from a column to the literal that it is compared with, which
        // ignores the zone and truncates the literal to the unit of the column.
        (DataType::Timestamp(from_unit, from_zone), DataType::Timestamp(unit, zone)) => {
            from_unit == unit && from_zone.is_some() == zone.is_some()
        }
        (DataType::Date32, DataType::Timestamp(unit, zone)) => {
            zone.is_none() && *unit != TimeUnit::Nanosecond
        }
        // Arrow would not check for overflow.
        (DataType::Date64, DataType::Timestamp(..))
        | (DataType::Time64(_), DataType::Time64(_)) => false,
        (DataType::Timestamp(..), _) if to.is_string() => false,
        _ => can_cast_types(from, to),
    }
}

fn convert_struct(
    is_local: bool,
    array: &StructArray,
    fields: &Fields,
) -> Result<ArrayRef, ArrowError> {
    let columns =
        fields.iter().map(|field| match find_counterpart(array.fields(), field.name(), fields) {
            Some(idx) => convert(is_local, array.column(idx), field.data_type()),
            None => Ok(new_null_array(field.data_type(), array.len())),
        });
    let (columns, nulls) = (columns.collect::<Result<_, _>>()?, array.nulls().cloned());
    Ok(Arc::new(StructArray::try_new_with_length(fields.clone(), columns, nulls, array.len())?))
}

/// Keys and values match by position, because writers give them different names.
fn convert_map(
    is_local: bool,
    array: &MapArray,
    entries: &FieldRef,
    is_sorted: bool,
) -> Result<ArrayRef, ArrowError> {
    let DataType::Struct(fields) = entries.data_type() else {
        return Err(ArrowError::CastError("the entries of a map must be structs".into()));
    };
    let columns = array.entries().columns().iter().zip(fields);
    let columns = columns.map(|(column, field)| convert(is_local, column, field.data_type()));
    let pairs = StructArray::try_new(fields.clone(), columns.collect::<Result<_, _>>()?, None)?;
    let (offsets, nulls) = (array.offsets().clone(), array.nulls().cloned());
    Ok(Arc::new(MapArray::try_new(Arc::clone(entries), offsets, pairs, nulls, is_sorted)?))
}

/// `2024-01-31 10:00:00.5`, with the offset if there is a time zone.
fn format_timestamps(array: &ArrayRef) -> Result<StringArray, ArrowError> {
    let format_options = FormatOptions::default()
        .with_timestamp_format(Some("%Y-%m-%d %H:%M:%S%.9f"))
        .with_timestamp_tz_format(Some("%Y-%m-%d %H:%M:%S%.9f%:z"));
    let options = CastOptions { safe: false, format_options };
    let padded = cast_with_options(array, &DataType::Utf8, &options)?;
    let trim = |padded: &str| {
        let end = padded.find('.').map_or(padded.len(), |point| point + ".123456789".len());
        let (clock, offset) = padded.split_at_checked(end).unwrap_or((padded, ""));
        format!("{}{offset}", clock.trim_end_matches('0').trim_end_matches('.'))
    };
    Ok(padded.as_string::<i32>().iter().map(|padded| padded.map(trim)).collect())
}
