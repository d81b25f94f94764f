//! Record shredding: turns Arrow values into the levels and physical values of a stored column.
//!
//! The Arrow writer of the `parquet` crate cannot write INT96, or decimals in every width.
//! Invariant: a value that would not be read back exactly is an error.

use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, FixedSizeBinaryBuilder};
use datafusion::arrow::buffer::OffsetBuffer;
use datafusion::arrow::datatypes::{DataType, Field, IntervalUnit, TimeUnit};
use parquet::basic::{ConvertedType, Type as PhysicalType};
use parquet::errors::{ParquetError, Result};
use parquet::schema::types::ColumnDescriptor;
use serde::de::IgnoredAny;
use swath_common::nested_types::list_item;
use swath_common::sql_type::sql_type_name;
use swath_common::values::uuid_text::parse_uuid;
use swath_formats::convert::{LOCAL_TIMES, convert_column, convert_to_field};
use swath_formats::parquet::original::value_field;

use super::plan::{Column, Origin};
use super::splice::Rows;

const JULIAN_DAY_OF_EPOCH: i64 = 2_440_588;
const NANOS_PER_DAY: i64 = 86_400_000_000_000;
const NANOS_PER_MILLI: i64 = 1_000_000;

/// Rows of a leaf column. Each value is the range of `bytes` that has its physical form.
pub(super) struct Shredded {
    pub(super) rows: Rows<Range<usize>>,
    pub(super) bytes: Vec<u8>,
}

pub(super) struct Shredder<'a> {
    column: &'a Column,
    pub(super) leaves: Vec<Shredded>,
    next_leaf: usize,
}

/// A pair of levels on its way down to a leaf.
#[derive(Clone, Copy)]
struct Slot {
    /// The position in the current array; `None` below a NULL or an empty list.
    index: Option<usize>,
    definition: i16,
    repetition: i16,
}

impl<'a> Shredder<'a> {
    pub(super) fn new(column: &'a Column) -> Self {
        let leaves = column.leaves.iter();
        let leaves = leaves.map(|leaf| Shredded { rows: Rows::new(leaf), bytes: Vec::new() });
        Shredder { column, leaves: leaves.collect(), next_leaf: 0 }
    }

    /// Appends rows of any type that converts to that of the column.
    pub(super) fn push(&mut self, values: &ArrayRef) -> Result<()> {
        let column = self.column;
        let to = column.field.data_type();
        let values = match column.is_uuid() && values.data_type().is_string() {
            true => parse_uuids(values)?,
            false
                if matches!(column.origin, Origin::Converted { .. })
                    && column.field.metadata().contains_key(LOCAL_TIMES) =>
            {
                convert_to_field(values, &column.field)?
            }
            false => convert_exactly(values, to).ok_or_else(|| type_mismatch(to))?,
        };
        let slot = |row| Slot { index: Some(row), definition: 0, repetition: 0 };
        self.next_leaf = 0;
        self.visit(&column.field, &values, (0..values.len()).map(slot).collect(), (0, 0))?;
        if self.next_leaf == self.leaves.len() { Ok(()) } else { Err(unknown_layout()) }
    }

    /// `levels` has the highest definition and repetition level of the parent.
    fn visit(
        &mut self,
        field: &Field,
        array: &ArrayRef,
        mut slots: Vec<Slot>,
        levels: (i16, i16),
    ) -> Result<()> {
        let levels = (levels.0 + i16::from(field.is_nullable()), levels.1);
        let nulls = array.logical_nulls();
        for slot in &mut slots {
            let Some(index) = slot.index else { continue };
            match nulls.as_ref().is_some_and(|nulls| nulls.is_null(index)) {
                false => slot.definition = levels.0,
                true if field.is_nullable() => slot.index = None,
                true => {
                    return Err(ParquetError::NYI(format!("`{}` cannot be NULL", field.name())));
                }
            }
        }
        let inner = (levels.0 + 1, levels.1 + 1);
        match (field.data_type(), list_item(field.data_type())) {
            (DataType::Struct(fields), _) => (fields.iter().zip(array.as_struct().columns()))
                .try_for_each(|(field, child)| self.visit(field, child, slots.clone(), levels)),
            (DataType::Map(entry, _), _) => {
                let entries: ArrayRef = Arc::new(array.as_map().entries().clone());
                self.visit(entry, &entries, expand(&slots, array.as_map().offsets(), inner), inner)
            }
            (_, Some(item)) => {
                let lists =
                    convert_column(array, &DataType::new_list(item.data_type().clone(), true))?;
                let lists = lists.as_list::<i32>();
                self.visit(item, lists.values(), expand(&slots, lists.offsets(), inner), inner)
            }
            _ => self.push_leaf(array, &slots, levels),
        }
    }

    fn push_leaf(&mut self, array: &ArrayRef, slots: &[Slot], levels: (i16, i16)) -> Result<()> {
        let leaf = (self.column.leaves.get(self.next_leaf))
            .filter(|leaf| (leaf.max_def_level(), leaf.max_rep_level()) == levels)
            .ok_or_else(unknown_layout)?;
        let Shredded { rows, bytes } = &mut self.leaves[self.next_leaf];
        self.next_leaf += 1;
        if levels.0 > 0 {
            rows.definitions.extend(slots.iter().map(|slot| slot.definition));
        }
        if levels.1 > 0 {
            rows.repetitions.extend(slots.iter().map(|slot| slot.repetition));
        }
        let (data, data_type) = (array.to_data(), array.data_type());
        let width = data_type.primitive_width();
        for index in slots.iter().filter_map(|slot| slot.index) {
            let start = bytes.len();
            match (data_type, width) {
                (_, Some(width)) => {
                    let value = &data.buffers()[0][(data.offset() + index) * width..][..width];
                    encode_primitive(value, data_type, leaf, bytes)
                        .ok_or_else(|| type_mismatch(data_type))?;
                }
                (DataType::Boolean, _) => bytes.push(u8::from(array.as_boolean().value(index))),
                (DataType::Utf8View, _) => {
                    bytes.extend(array.as_string_view().value(index).as_bytes())
                }
                (DataType::BinaryView, _) => bytes.extend(array.as_binary_view().value(index)),
                (DataType::FixedSizeBinary(_), _) => {
                    bytes.extend(array.as_fixed_size_binary().value(index))
                }
                _ => return Err(type_mismatch(data_type)),
            }
            if physical_len(leaf).is_some_and(|len| len != bytes.len() - start) {
                return Err(type_mismatch(data_type));
            }
            // Other readers reject a whole file for one such value.
            if leaf.converted_type() == ConvertedType::JSON
                && let Err(error) = serde_json::from_slice::<IgnoredAny>(&bytes[start..])
            {
                return Err(ParquetError::NYI(format!("a value is not valid JSON: {error}")));
            }
            rows.values.push(start..bytes.len());
        }
        Ok(())
    }
}

/// Replaces the slot of each list that has items with a slot for each item.
fn expand(slots: &[Slot], offsets: &OffsetBuffer<i32>, levels: (i16, i16)) -> Vec<Slot> {
    let mut expanded = Vec::with_capacity(slots.len());
    for slot in slots {
        let (start, end) = slot.index.map_or((0, 0), |index| (offsets[index], offsets[index + 1]));
        if start == end {
            expanded.push(Slot { index: None, ..*slot });
        }
        expanded.extend((start..end).map(|item| Slot {
            index: Some(item as usize),
            definition: levels.0,
            repetition: if item == start { slot.repetition } else { levels.1 },
        }));
    }
    expanded
}

fn physical_len(leaf: &ColumnDescriptor) -> Option<usize> {
    match leaf.physical_type() {
        PhysicalType::BOOLEAN => Some(1),
        PhysicalType::INT32 | PhysicalType::FLOAT => Some(4),
        PhysicalType::INT64 | PhysicalType::DOUBLE => Some(8),
        PhysicalType::INT96 => Some(12),
        PhysicalType::FIXED_LEN_BYTE_ARRAY => Some(leaf.type_length() as usize),
        PhysicalType::BYTE_ARRAY => None,
    }
}

/// Appends the physical form of a little-endian Arrow value; `None` if it has none.
fn encode_primitive(
    value: &[u8],
    data_type: &DataType,
    leaf: &ColumnDescriptor,
    out: &mut Vec<u8>,
) -> Option<()> {
    let long = || value.last_chunk().map(|bytes| i64::from_le_bytes(*bytes));
    let divided = |unit: i64| long().filter(|count| count % unit == 0).map(|count| count / unit);
    match (data_type, leaf.physical_type()) {
        (DataType::Timestamp(unit, _), PhysicalType::INT96) => {
            let nanos = match unit {
                TimeUnit::Second => 1_000 * NANOS_PER_MILLI,
                TimeUnit::Millisecond => NANOS_PER_MILLI,
                TimeUnit::Microsecond => 1_000,
                TimeUnit::Nanosecond => 1,
            };
            let day = long()?.div_euclid(NANOS_PER_DAY / nanos) + JULIAN_DAY_OF_EPOCH;
            out.extend((long()?.rem_euclid(NANOS_PER_DAY / nanos) * nanos).to_le_bytes());
            out.extend(i32::try_from(day).ok()?.to_le_bytes());
        }
        (DataType::Date64, PhysicalType::INT32) => {
            out.extend(
                i32::try_from(divided(NANOS_PER_DAY / NANOS_PER_MILLI)?).ok()?.to_le_bytes(),
            );
        }
        (DataType::Interval(IntervalUnit::YearMonth), _) => out.extend(value.iter().chain(&[0; 8])),
        (DataType::Interval(IntervalUnit::DayTime), _) => out.extend([0_u8; 4].iter().chain(value)),
        // The exact intervals of a catalog table.
        (DataType::Interval(_), _) if physical_len(leaf) == Some(value.len()) => out.extend(value),
        (DataType::Interval(IntervalUnit::MonthDayNano), _) => {
            out.extend(&value[..8]);
            out.extend(u32::try_from(divided(NANOS_PER_MILLI)?).ok()?.to_le_bytes());
        }
        (DataType::Float16 | DataType::Float32 | DataType::Float64, _) => out.extend(value),
        (_, PhysicalType::INT32 | PhysicalType::INT64) => {
            resize_integer(value, !data_type.is_unsigned_integer(), physical_len(leaf), out)?;
        }
        _ if leaf.converted_type() == ConvertedType::DECIMAL => {
            let start = out.len();
            resize_integer(value, true, physical_len(leaf), out)?;
            out[start..].reverse();
        }
        _ => return None,
    }
    Some(())
}

/// Appends a little-endian integer in `len` bytes, or in as few as possible; `None` on overflow.
fn resize_integer(
    value: &[u8],
    is_signed: bool,
    len: Option<usize>,
    out: &mut Vec<u8>,
) -> Option<()> {
    let sign = |byte: u8| if is_signed && byte >= 0x80 { 0xff_u8 } else { 0 };
    let mut kept = value.len();
    while kept > len.unwrap_or(0).max(1) && value[kept - 1] == sign(value[kept - 2]) {
        kept -= 1;
    }
    out.extend(&value[..kept]);
    out.resize(out.len() + len.unwrap_or(kept).checked_sub(kept)?, sign(value[kept - 1]));
    Some(())
}

/// Converts values if converting them back, as a scan does, gives the same.
fn convert_exactly(values: &ArrayRef, to: &DataType) -> Option<ArrayRef> {
    let from = value_field(&Arc::new(Field::new("", values.data_type().clone(), true)));
    let values = convert_column(values, from.data_type()).ok()?;
    let converted = convert_column(&values, to).ok()?;
    let is_exact = from.data_type() == to
        || convert_column(&converted, from.data_type()).ok()?.to_data() == values.to_data();
    is_exact.then_some(converted)
}

/// A table has UUIDs as strings, so a non-canonical one would be read back as another value.
fn parse_uuids(strings: &ArrayRef) -> Result<ArrayRef> {
    let mut uuids = FixedSizeBinaryBuilder::new(16);
    for text in convert_column(strings, &DataType::Utf8View)?.as_string_view() {
        let Some(text) = text else {
            uuids.append_null();
            continue;
        };
        let uuid = parse_uuid(text).filter(|uuid| uuid.to_string() == text);
        let fail = || ParquetError::NYI(format!("'{text}' is not a lowercase UUID with hyphens"));
        uuids.append_value(uuid.ok_or_else(fail)?.as_bytes())?;
    }
    Ok(Arc::new(uuids.finish()))
}

fn type_mismatch(data_type: &DataType) -> ParquetError {
    ParquetError::NYI(format!("a value cannot be stored exactly as {}", sql_type_name(data_type)))
}

fn unknown_layout() -> ParquetError {
    ParquetError::NYI("its nested layout does not follow the Parquet format".into())
}
