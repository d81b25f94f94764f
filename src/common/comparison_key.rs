//! Comparison keys: the one definition of when two values are equal, and which of them is first.
//!
//! - `-0.0` equals `0.0`. All NaNs are equal, and greater than any number.
//! - Intervals compare by their length: a day has 24 hours, and a month 30 days.
//! - Lists, structs and maps compare element by element. A NULL inside one equals another NULL and
//!   is greater than any value, whatever the direction of a sort and its `NULLS FIRST`.
//!
//! Arrow compares and hashes bit patterns, and orders nested NULLs by the options of a sort. Given
//! keys instead of values, it follows the rules above. The key of NULL is NULL.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, BinaryArray, DynComparator, FixedSizeListArray, GenericListArray,
    MapArray, OffsetSizeTrait, StructArray, make_comparator,
};
use datafusion::arrow::compute::{SortOptions, cast};
use datafusion::arrow::datatypes::{
    DataType, Decimal128Type, FieldRef, Float32Type, Float64Type, IntervalMonthDayNano,
    IntervalMonthDayNanoType, IntervalUnit,
};
use datafusion::arrow::row::{RowConverter, Rows, SortField};
use datafusion::common::Result;

use super::nested_types::{contains_type, map_scalar_types, trim_elements};

/// The options with which Arrow orders equality keys as SQL orders their values.
pub const ASCENDING: SortOptions = SortOptions { descending: false, nulls_first: false };

const LENGTH_TYPE: DataType = DataType::Decimal128(38, 0);

/// Whether equal values of a type can have different bits.
pub fn needs_equality_key(data_type: &DataType) -> bool {
    contains_type(data_type, |scalar| {
        matches!(scalar, DataType::Float32 | DataType::Float64 | DataType::Interval(_))
    })
}

/// Whether a type contains intervals. The equality key of any other value has the type of the value
/// and equals it, so it can take its place in a result.
pub fn has_intervals(data_type: &DataType) -> bool {
    contains_type(data_type, |scalar| matches!(scalar, DataType::Interval(_)))
}

/// The nanoseconds of an interval.
#[inline]
pub fn interval_length(interval: IntervalMonthDayNano) -> i128 {
    const NANOS_PER_DAY: i128 = 86_400_000_000_000;
    let days = i128::from(interval.months) * 30 + i128::from(interval.days);
    days * NANOS_PER_DAY + i128::from(interval.nanoseconds)
}

pub fn equality_key_type(data_type: &DataType) -> DataType {
    map_scalar_types(data_type, &|scalar| match scalar {
        DataType::Interval(_) => LENGTH_TYPE,
        other => other.clone(),
    })
}

/// Keys that have the same bits exactly if the values are equal. They have the shape of the values,
/// with one zero, one NaN, and lengths instead of intervals.
pub fn equality_key(values: &ArrayRef) -> Result<ArrayRef> {
    if !needs_equality_key(values.data_type()) {
        return Ok(Arc::clone(values));
    }
    let nulls = values.nulls().cloned();
    Ok(match equality_key_type(values.data_type()) {
        // Adding zero changes only -0.0.
        DataType::Float32 => {
            let key = |value: f32| if value.is_nan() { f32::NAN } else { value + 0.0 };
            Arc::new(values.as_primitive::<Float32Type>().unary::<_, Float32Type>(key))
        }
        DataType::Float64 => {
            let key = |value: f64| if value.is_nan() { f64::NAN } else { value + 0.0 };
            Arc::new(values.as_primitive::<Float64Type>().unary::<_, Float64Type>(key))
        }
        DataType::List(element) => list_key(values.as_list::<i32>(), element)?,
        DataType::LargeList(element) => list_key(values.as_list::<i64>(), element)?,
        DataType::FixedSizeList(element, len) => {
            let elements = equality_key(values.as_fixed_size_list().values())?;
            Arc::new(FixedSizeListArray::try_new(element, len, elements, nulls)?)
        }
        DataType::Map(entry, is_sorted) => {
            let maps = values.as_map();
            let (offsets, entries) = trim_elements(maps.offsets(), maps.entries());
            let entries = equality_key(&entries)?.as_struct().clone();
            Arc::new(MapArray::try_new(entry, offsets, entries, nulls, is_sorted)?)
        }
        DataType::Struct(fields) => {
            let columns = values.as_struct().columns().iter().map(equality_key);
            Arc::new(StructArray::try_new(fields, columns.collect::<Result<_>>()?, nulls)?)
        }
        DataType::Dictionary(..) => {
            let dictionary = values.as_any_dictionary();
            dictionary.with_values(equality_key(dictionary.values())?)
        }
        _ => {
            let intervals = cast(values, &DataType::Interval(IntervalUnit::MonthDayNano))?;
            let intervals = intervals.as_primitive::<IntervalMonthDayNanoType>();
            let lengths = intervals.unary::<_, Decimal128Type>(interval_length);
            Arc::new(lengths.with_data_type(LENGTH_TYPE))
        }
    })
}

fn list_key<O: OffsetSizeTrait>(
    lists: &GenericListArray<O>,
    element: FieldRef,
) -> Result<ArrayRef> {
    let (offsets, elements) = trim_elements(lists.offsets(), lists.values().as_ref());
    let (elements, nulls) = (equality_key(&elements)?, lists.nulls().cloned());
    Ok(Arc::new(GenericListArray::try_new(element, offsets, elements, nulls)?))
}

pub fn sort_key_type(data_type: &DataType) -> DataType {
    if data_type.is_nested() { DataType::Binary } else { equality_key_type(data_type) }
}

/// Equality keys that are also ordered as the values are, under any sort options. That of a nested
/// value is a byte string.
pub fn sort_key(values: &ArrayRef) -> Result<ArrayRef> {
    match values.data_type().is_nested() {
        true => rows_as_binary(key_rows(values)?, values),
        false => equality_key(values),
    }
}

/// The keys as bytes in ascending order, with NULL last. Those of different arrays of one type can
/// be compared by their bytes.
pub fn key_rows(values: &ArrayRef) -> Result<Rows> {
    let keys = equality_key(values)?;
    let field = SortField::new_with_options(keys.data_type().clone(), ASCENDING);
    Ok(RowConverter::new(vec![field])?.convert_columns(&[keys])?)
}

/// The bytes of each row, or NULL where `values` is NULL.
pub fn rows_as_binary(rows: Rows, values: &ArrayRef) -> Result<ArrayRef> {
    let (offsets, bytes, _) = rows.try_into_binary()?.into_parts();
    Ok(Arc::new(BinaryArray::try_new(offsets, bytes, values.logical_nulls())?))
}

/// Compares two rows of an array in ascending order, with NULL last.
pub fn comparator(values: &ArrayRef) -> Result<DynComparator> {
    let keys = equality_key(values)?;
    Ok(make_comparator(&keys, &keys, ASCENDING)?)
}
