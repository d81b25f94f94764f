//! Types that the `parquet` crate reads as plain bytes, and that swath decodes: intervals with
//! months, days and milliseconds, the exact intervals of catalog tables, and the 128-bit integers
//! of Polars. [`super::variant`] and [`super::field_defaults`] decode structs in the same way,
//! and [`super::periods`] and [`super::legacy_calendar`] dates and timestamps.
//!
//! The fields that hold them are marked in the Arrow schema of the footer that the crate gets,
//! so the mark reaches the expression adapter of a scan with the schema of the file.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayData, ArrayRef, Decimal256Array, FixedSizeBinaryArray, IntervalMonthDayNanoArray,
    UInt32Array, make_array,
};
use datafusion::arrow::compute::take;
use datafusion::arrow::datatypes::{
    DataType, Field, FieldRef, IntervalMonthDayNano, IntervalUnit, i256,
};
use datafusion::arrow::error::ArrowError;

use super::periods::{self, Frequency};
use super::{field_defaults, legacy_calendar, variant};

const MARK: &str = "swath:raw_type";
/// DECIMAL(38, 0) would not hold the largest values.
const INT128_TYPE: DataType = DataType::Decimal256(39, 0);
const NANOS_PER_MILLI: i64 = 1_000_000;

/// What the bytes of a leaf column mean. All numbers in them are little-endian.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RawType {
    Interval,
    /// Signed months, days and nanoseconds. The stored Arrow schema has its mark.
    ExactInterval,
    Int128,
    UInt128,
}

impl RawType {
    fn name(self) -> &'static str {
        match self {
            RawType::Interval => "interval",
            RawType::ExactInterval => "exact_interval",
            RawType::Int128 => "int128",
            RawType::UInt128 => "uint128",
        }
    }

    pub(super) fn len_bytes(self) -> i32 {
        match self {
            RawType::Interval => 12,
            RawType::ExactInterval | RawType::Int128 | RawType::UInt128 => 16,
        }
    }

    fn data_type(self) -> DataType {
        match self {
            RawType::Interval | RawType::ExactInterval => {
                DataType::Interval(IntervalUnit::MonthDayNano)
            }
            RawType::Int128 | RawType::UInt128 => INT128_TYPE,
        }
    }

    pub(super) fn mark(self, leaf: &Field) -> FieldRef {
        let metadata = [(MARK.to_string(), self.name().to_string())];
        Arc::new(leaf.clone().with_metadata(metadata.into()))
    }

    fn from_mark(field: &Field) -> Option<Self> {
        let name = field.metadata().get(MARK)?;
        let all = [Self::Interval, Self::ExactInterval, Self::Int128, Self::UInt128];
        all.into_iter().find(|raw| {
            raw.name() == name.as_str()
                && *field.data_type() == DataType::FixedSizeBinary(raw.len_bytes())
        })
    }

    fn decode(self, values: &FixedSizeBinaryArray) -> ArrayData {
        let integers = |decode: fn([u8; 16]) -> i256| {
            let integers: Decimal256Array =
                values.iter().map(|bytes| Some(decode(*bytes?.first_chunk()?))).collect();
            integers.with_data_type(INT128_TYPE).into_data()
        };
        match self {
            RawType::Interval | RawType::ExactInterval => {
                let intervals = values.iter().map(|bytes| decode_interval(bytes?));
                intervals.collect::<IntervalMonthDayNanoArray>().into_data()
            }
            RawType::Int128 => integers(|bytes| i256::from_i128(i128::from_le_bytes(bytes))),
            RawType::UInt128 => integers(|bytes| i256::from_parts(u128::from_le_bytes(bytes), 0)),
        }
    }
}

fn decode_interval(bytes: &[u8]) -> Option<IntervalMonthDayNano> {
    let (months, rest) = bytes.split_first_chunk::<4>()?;
    let (days, rest) = rest.split_first_chunk::<4>()?;
    let nanos = match rest.first_chunk::<8>() {
        Some(nanos) => i64::from_le_bytes(*nanos),
        None => i64::from(u32::from_le_bytes(*rest.first_chunk()?)) * NANOS_PER_MILLI,
    };
    let (months, days) = (i32::from_le_bytes(*months), i32::from_le_bytes(*days));
    Some(IntervalMonthDayNano::new(months, days, nanos))
}

/// The field under which a column is stored with exact intervals.
pub fn with_exact_intervals(field: &FieldRef) -> FieldRef {
    let raw = RawType::ExactInterval;
    let bytes = DataType::FixedSizeBinary(raw.len_bytes());
    map_leaves(field, &mut |leaf| match *leaf.data_type() == raw.data_type() {
        true => raw.mark(&leaf.as_ref().clone().with_data_type(bytes.clone())),
        false => Arc::clone(leaf),
    })
}

/// Gives a column the type of its field from [`with_exact_intervals`]. An interval has the same
/// bytes in memory as in the file.
pub fn encode_exact_intervals(data: ArrayData, stored: &FieldRef) -> Result<ArrayData, ArrowError> {
    if !has_raw_values(stored) {
        return Ok(data);
    }
    let parts = data.child_data().iter().zip(children(stored.data_type()));
    let parts = parts.map(|(part, field)| encode_exact_intervals(part.clone(), field));
    let parts = parts.collect::<Result<Vec<_>, _>>()?;
    data.into_builder().data_type(stored.data_type().clone()).child_data(parts).build()
}

/// The same field with another entry in its metadata.
pub(super) fn with_mark(field: &Field, key: &str, value: &str) -> FieldRef {
    let mut metadata = field.metadata().clone();
    metadata.insert(key.to_string(), value.to_string());
    Arc::new(field.clone().with_metadata(metadata))
}

/// A column without the marks of periods and of the legacy calendar. They follow from the metadata
/// of one file, so no other file may get them.
pub fn without_time_marks(field: &FieldRef) -> FieldRef {
    map_leaves(field, &mut |leaf| {
        let mut metadata = leaf.metadata().clone();
        metadata.remove(periods::MARK);
        metadata.remove(legacy_calendar::MARK);
        Arc::new(leaf.as_ref().clone().with_metadata(metadata))
    })
}

/// Whether a column of a file has values that must go through [`decode_column`].
pub fn needs_decoding(field: &FieldRef) -> bool {
    has_raw_values(field) || legacy_calendar::is_used_in(field)
}

/// Whether [`decode_column`] gives a column of a file another type.
pub fn has_raw_values(field: &FieldRef) -> bool {
    RawType::from_mark(field).is_some()
        || Frequency::from_mark(field).is_some()
        || variant::is_marked(field)
        || field_defaults::is_marked(field)
        || children(field.data_type()).iter().any(has_raw_values)
}

/// The type of a column of a file after [`decode_column`].
pub(super) fn decoded_type(field: &FieldRef) -> DataType {
    if let Some(raw) = RawType::from_mark(field) {
        return raw.data_type();
    }
    if let Some(frequency) = Frequency::from_mark(field) {
        return frequency.data_type();
    }
    if variant::is_marked(field) {
        return DataType::Utf8View;
    }
    let decoded = map_children(field, &mut |child| match needs_decoding(child) {
        true => Arc::new(Field::new(child.name(), decoded_type(child), child.is_nullable())),
        false => Arc::clone(child),
    });
    match decoded.data_type() {
        DataType::Struct(stored) if field_defaults::is_marked(field) => {
            let defaults = field_defaults::find_defaults(field);
            let added = defaults.iter().flat_map(|default| default.schema_ref().fields());
            DataType::Struct(stored.iter().chain(added).cloned().collect())
        }
        other => other.clone(),
    }
}

/// Decodes the marked values of a column, which the file describes with `field`.
pub fn decode_column(array: &ArrayRef, field: &FieldRef) -> Result<ArrayRef, ArrowError> {
    if needs_decoding(field) {
        decode_data(array.to_data(), field).map(make_array)
    } else {
        Ok(Arc::clone(array))
    }
}

fn decode_data(data: ArrayData, field: &FieldRef) -> Result<ArrayData, ArrowError> {
    if let Some(raw) = RawType::from_mark(field) {
        return Ok(raw.decode(&FixedSizeBinaryArray::from(data)));
    }
    if variant::is_marked(field) {
        return variant::decode(&make_array(data), field);
    }
    if let Some(frequency) = Frequency::from_mark(field) {
        return frequency.decode(data);
    }
    if let Some(zone) = field.metadata().get(legacy_calendar::MARK) {
        return legacy_calendar::rebase(data, zone);
    }
    if !needs_decoding(field) {
        return Ok(data);
    }
    let parts = data.child_data().iter().zip(children(field.data_type()));
    let parts = parts.map(|(part, field)| decode_data(part.clone(), field));
    let mut parts = parts.collect::<Result<Vec<_>, _>>()?;
    for default in field_defaults::find_defaults(field) {
        let first_row = UInt32Array::from(vec![0; data.offset() + data.len()]);
        parts.push(take(default.column(0), &first_row, None)?.to_data());
    }
    data.into_builder().data_type(decoded_type(field)).child_data(parts).build()
}

/// Replaces the leaves of a column, which `map` gets in the order of the file's leaf columns.
pub(super) fn map_leaves(field: &FieldRef, map: &mut dyn FnMut(&FieldRef) -> FieldRef) -> FieldRef {
    match children(field.data_type()) {
        [] => map(field),
        _ => map_children(field, &mut |child| map_leaves(child, map)),
    }
}

/// Replaces the fields of a struct, the item of a list or the entries of a map.
pub(super) fn map_children(
    field: &FieldRef,
    map: &mut dyn FnMut(&FieldRef) -> FieldRef,
) -> FieldRef {
    let data_type = match field.data_type() {
        DataType::Struct(fields) => DataType::Struct(fields.iter().map(map).collect()),
        DataType::List(item) => DataType::List(map(item)),
        DataType::LargeList(item) => DataType::LargeList(map(item)),
        DataType::ListView(item) => DataType::ListView(map(item)),
        DataType::LargeListView(item) => DataType::LargeListView(map(item)),
        DataType::FixedSizeList(item, len) => DataType::FixedSizeList(map(item), *len),
        DataType::Map(entries, is_sorted) => DataType::Map(map(entries), *is_sorted),
        _ => return Arc::clone(field),
    };
    Arc::new(field.as_ref().clone().with_data_type(data_type))
}

pub(super) fn children(data_type: &DataType) -> &[FieldRef] {
    match data_type {
        DataType::Struct(fields) => &fields[..],
        DataType::List(child)
        | DataType::LargeList(child)
        | DataType::ListView(child)
        | DataType::LargeListView(child)
        | DataType::FixedSizeList(child, _)
        | DataType::Map(child, _) => std::slice::from_ref(child),
        _ => &[],
    }
}
