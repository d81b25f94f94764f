//! Zone maps for CSV: the row count and min/max statistics of each range of a file, collected
//! during a full scan.
//!
//! A zone map lets later scans skip ranges and count rows without reading them. A range contains
//! the records that start within one span of [`RANGE_LEN_BYTES`]. Its boundaries depend only on the
//! file, so scans with any number of tasks describe the same ranges.
//!
//! Invariant: only ranges that were read without a note are recorded, so counting or skipping by
//! the zone map never hides a note that reading would have produced.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, ArrowPrimitiveType, AsArray, MAX_INLINE_VIEW_LEN, StringViewArray,
};
use datafusion::arrow::compute::{max, min};
use datafusion::arrow::datatypes::{
    DataType, Date32Type, Decimal128Type, Float64Type, Int64Type, TimeUnit,
    TimestampMicrosecondType, TimestampNanosecondType,
};
use datafusion::scalar::ScalarValue;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::decode::ColumnSpec;
use crate::Wanted;

/// The length of a range.
pub const RANGE_LEN_BYTES: u64 = 4 * 1024 * 1024;
/// Longer strings are not stored as a minimum or maximum.
const BOUND_LEN_MAX_BYTES: usize = 64;

/// The statistics of a file that has been read to its end.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct ZoneMap {
    /// One zone for each [`RANGE_LEN_BYTES`] of the file, or a single one if it is not splittable.
    pub ranges: Vec<Zone>,
}

/// The statistics of one range.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Zone {
    /// The offset of its first record or, if it has none, of the next record.
    pub start: u64,
    /// How many rows begin in it.
    pub row_count: u64,
    /// The columns that were decoded in all its rows, by [`ColumnSpec::zone_map_key`].
    pub columns: BTreeMap<String, ColumnBounds>,
}

/// The min/max statistics of a column.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ColumnBounds {
    /// The type as which it was read. The statistics do not apply to another type.
    pub data_type: String,
    /// The number of NULLs.
    pub null_count: u64,
    /// The minimum and maximum.
    pub extent: Extent,
}

/// The minimum and maximum of a column.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Extent {
    /// All values are NULL.
    Empty,
    /// The smallest and the largest value.
    Between(Bound, Bound),
    /// They cannot be stored: the column has long strings, NaN, or an unsupported type.
    Unknown,
}

/// A value that JSON represents exactly.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Bound {
    /// An integer, a date or a timestamp in its unit.
    Integer(i64),
    /// The bits of a DOUBLE.
    Double(u64),
    /// The unscaled number of a DECIMAL.
    Decimal(String),
    /// A string.
    Text(String),
}

impl ZoneMap {
    /// The number of rows in the whole file.
    pub fn row_count(&self) -> u64 {
        self.ranges.iter().map(|range| range.row_count).sum()
    }

    /// Selects the zones for which `ranges` is true.
    #[must_use]
    pub fn only(&self, ranges: &[bool]) -> Self {
        let kept = self.ranges.iter().zip(ranges).filter(|(_, keep)| **keep);
        ZoneMap { ranges: kept.map(|(range, _)| range.clone()).collect() }
    }
}

/// The number of zones in a splittable file.
pub fn range_count(file_len_bytes: u64) -> usize {
    usize::try_from(file_len_bytes.div_ceil(RANGE_LEN_BYTES)).unwrap_or(usize::MAX)
}

impl ColumnBounds {
    fn from_array(array: &ArrayRef) -> Self {
        let extent = if array.null_count() == array.len() {
            Extent::Empty
        } else {
            min_max(array).map_or(Extent::Unknown, |(low, high)| Extent::Between(low, high))
        };
        let null_count = array.null_count() as u64;
        ColumnBounds { data_type: array.data_type().to_string(), null_count, extent }
    }

    /// Combines the statistics of two parts of one column.
    #[must_use]
    pub fn merge(self, other: Self) -> Self {
        let extent = match (self.extent, other.extent) {
            (Extent::Empty, extent) | (extent, Extent::Empty) => extent,
            (Extent::Between(low, high), Extent::Between(other_low, other_high)) => {
                union_bounds((low, high), (other_low, other_high)).unwrap_or(Extent::Unknown)
            }
            _ => Extent::Unknown,
        };
        let null_count = self.null_count + other.null_count;
        ColumnBounds { data_type: self.data_type, null_count, extent }
    }

    /// The minimum and maximum as scalars, if they have this type. They are NULL if all values are.
    pub fn scalars(&self, data_type: &DataType) -> Option<(ScalarValue, ScalarValue)> {
        if self.data_type != data_type.to_string() {
            return None;
        }
        match &self.extent {
            Extent::Between(low, high) => Some((low.scalar(data_type)?, high.scalar(data_type)?)),
            Extent::Empty => {
                let null = ScalarValue::try_from(data_type).ok()?;
                Some((null.clone(), null))
            }
            Extent::Unknown => None,
        }
    }
}

/// The minimum and maximum of an array that has a value, or `None` if they cannot be stored.
fn min_max(array: &ArrayRef) -> Option<(Bound, Bound)> {
    match array.data_type() {
        DataType::Int64 => integer_min_max::<Int64Type>(array),
        DataType::Date32 => integer_min_max::<Date32Type>(array),
        DataType::Timestamp(TimeUnit::Microsecond, _) => {
            integer_min_max::<TimestampMicrosecondType>(array)
        }
        DataType::Timestamp(TimeUnit::Nanosecond, _) => {
            integer_min_max::<TimestampNanosecondType>(array)
        }
        DataType::Float64 => {
            let doubles = array.as_primitive::<Float64Type>();
            let (low, high) = (min(doubles)?, max(doubles)?);
            // NaN cannot be a bound.
            (!low.is_nan() && !high.is_nan())
                .then(|| (Bound::Double(low.to_bits()), Bound::Double(high.to_bits())))
        }
        DataType::Decimal128(..) => {
            let decimals = array.as_primitive::<Decimal128Type>();
            let bound = |number: i128| Bound::Decimal(number.to_string());
            Some((bound(min(decimals)?), bound(max(decimals)?)))
        }
        DataType::Utf8View => {
            let (low, high) = string_min_max(array.as_string_view())?;
            (low.len().max(high.len()) <= BOUND_LEN_MAX_BYTES)
                .then(|| (Bound::Text(low.into()), Bound::Text(high.into())))
        }
        _ => None,
    }
}

/// The union of two intervals, or `None` if their types differ.
fn union_bounds(one: (Bound, Bound), other: (Bound, Bound)) -> Option<Extent> {
    Some(Extent::Between(
        if other.0.is_below(&one.0)? { other.0 } else { one.0 },
        if one.1.is_below(&other.1)? { other.1 } else { one.1 },
    ))
}

fn integer_min_max<T>(array: &ArrayRef) -> Option<(Bound, Bound)>
where
    T: ArrowPrimitiveType<Native: Into<i64> + datafusion::arrow::array::ArrowNativeTypeOp>,
{
    let numbers = array.as_primitive::<T>();
    Some((Bound::Integer(min(numbers)?.into()), Bound::Integer(max(numbers)?.into())))
}

/// The minimum and maximum string, in one pass. It is very cheap if all strings are inline.
fn string_min_max(strings: &StringViewArray) -> Option<(&str, &str)> {
    let views = strings.views();
    let is_inline = |view: &u128| *view as u32 <= MAX_INLINE_VIEW_LEN;
    let mut rows = (0..strings.len()).filter(|row| strings.is_valid(*row));
    let first = rows.next()?;
    let (mut low, mut high) = (first, first);
    if views.iter().all(is_inline) {
        // These strings are inline, so their views can be compared as integer keys.
        let key = |row: usize| StringViewArray::inline_key_fast(views[row]);
        let (mut low_key, mut high_key) = (key(first), key(first));
        let mut take = |row: usize| {
            let key = key(row);
            if key < low_key {
                (low, low_key) = (row, key);
            } else if key > high_key {
                (high, high_key) = (row, key);
            }
        };
        if strings.null_count() == 0 {
            (0..strings.len()).for_each(&mut take);
        } else {
            rows.for_each(take);
        }
    } else {
        // Repeated strings share a view, and the offsets of long strings are over 8 bytes apart.
        let mut seen = vec![u128::MAX; 1024];
        for row in rows {
            let slot = (views[row] >> 99) as usize % 1024;
            if std::mem::replace(&mut seen[slot], views[row]) == views[row] {
                continue;
            }
            let text = strings.value(row);
            if text < strings.value(low) {
                low = row;
            } else if text > strings.value(high) {
                high = row;
            }
        }
    }
    Some((strings.value(low), strings.value(high)))
}

impl Bound {
    fn is_below(&self, other: &Self) -> Option<bool> {
        Some(match (self, other) {
            (Bound::Integer(a), Bound::Integer(b)) => a < b,
            (Bound::Double(a), Bound::Double(b)) => {
                f64::from_bits(*a).total_cmp(&f64::from_bits(*b)).is_lt()
            }
            (Bound::Decimal(a), Bound::Decimal(b)) => {
                a.parse::<i128>().ok()? < b.parse::<i128>().ok()?
            }
            (Bound::Text(a), Bound::Text(b)) => a < b,
            _ => return None,
        })
    }

    fn scalar(&self, data_type: &DataType) -> Option<ScalarValue> {
        Some(match (self, data_type) {
            (Bound::Integer(number), DataType::Int64) => ScalarValue::Int64(Some(*number)),
            (Bound::Integer(number), DataType::Date32) => {
                ScalarValue::Date32(Some(i32::try_from(*number).ok()?))
            }
            (Bound::Integer(number), DataType::Timestamp(TimeUnit::Microsecond, zone)) => {
                ScalarValue::TimestampMicrosecond(Some(*number), zone.clone())
            }
            (Bound::Integer(number), DataType::Timestamp(TimeUnit::Nanosecond, zone)) => {
                ScalarValue::TimestampNanosecond(Some(*number), zone.clone())
            }
            (Bound::Double(bits), DataType::Float64) => {
                ScalarValue::Float64(Some(f64::from_bits(*bits)))
            }
            (Bound::Decimal(text), DataType::Decimal128(precision, scale)) => {
                ScalarValue::Decimal128(Some(text.parse().ok()?), *precision, *scale)
            }
            (Bound::Text(text), DataType::Utf8View) => ScalarValue::Utf8View(Some(text.clone())),
            _ => return None,
        })
    }
}

/// Merges the statistics that the tasks of one statement collect for one file.
pub struct ZoneMapBuilder {
    /// The zone map of an earlier scan.
    known: Option<Arc<ZoneMap>>,
    range_len_bytes: u64,
    file_len_bytes: u64,
    progress: Mutex<ScanProgress>,
    /// Called once all zones of the scan are complete, if they add any statistics.
    on_complete: Box<dyn Fn(&ZoneMap) + Send + Sync>,
}

struct ScanProgress {
    ranges: BTreeMap<u64, Zone>,
    /// The number of zones still to be read. It never reaches 0 if one was read with a note.
    missing_count: usize,
}

impl std::fmt::Debug for ZoneMapBuilder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Learner")
    }
}

impl ZoneMapBuilder {
    /// Expects `range_count` zones. `file_len_bytes` is given only if the file is splittable.
    pub fn new(
        known: Option<Arc<ZoneMap>>,
        file_len_bytes: Option<u64>,
        range_count: usize,
        on_complete: Box<dyn Fn(&ZoneMap) + Send + Sync>,
    ) -> Self {
        let progress = ScanProgress { ranges: BTreeMap::new(), missing_count: range_count };
        ZoneMapBuilder {
            known,
            range_len_bytes: if file_len_bytes.is_some() { RANGE_LEN_BYTES } else { u64::MAX },
            file_len_bytes: file_len_bytes.unwrap_or(u64::MAX),
            progress: Mutex::new(progress),
            on_complete,
        }
    }

    /// Whether the existing zone map lacks statistics for a column.
    pub fn wants(&self, column: &ColumnSpec) -> bool {
        let (name, data_type) = (column.zone_map_key(), column.data_type.to_string());
        self.known.as_ref().is_none_or(|known| {
            known.ranges.iter().filter(|range| range.row_count > 0).any(|range| {
                range.columns.get(&name).is_none_or(|bounds| bounds.data_type != data_type)
            })
        })
    }

    /// Adds a zone that has been read, which is `None` if it produced a note.
    fn add_zone(&self, range_idx: u64, range: Option<Zone>) {
        let mut progress = self.progress.lock();
        let Some(range) = range else { return };
        progress.ranges.insert(range_idx, range);
        progress.missing_count = progress.missing_count.saturating_sub(1);
        if progress.missing_count > 0 {
            return;
        }
        let ranges = std::mem::take(&mut progress.ranges);
        drop(progress);
        if let Some(zone_map) = self.merged(ranges) {
            (self.on_complete)(&zone_map);
        }
    }

    /// The updated zone map, or `None` if nothing is new or it would not cover the whole file.
    fn merged(&self, ranges: BTreeMap<u64, Zone>) -> Option<ZoneMap> {
        let Some(known) = &self.known else {
            let is_whole = ranges.keys().copied().eq(0..ranges.len() as u64);
            return is_whole.then(|| ZoneMap { ranges: ranges.into_values().collect() });
        };
        let mut merged = known.as_ref().clone();
        for (idx, range) in ranges {
            let old = merged.ranges.get_mut(usize::try_from(idx).ok()?)?;
            old.columns.extend(range.columns);
        }
        (merged != **known).then_some(merged)
    }
}

/// Collects the statistics of the zones in one split.
pub(crate) struct ZoneCollector {
    zone_map_builder: Arc<ZoneMapBuilder>,
    range_idx: u64,
    start: u64,
    /// `row_number` of the reader when the range began.
    first_row: i64,
    /// The statistics so far for each column of the reader. The outer `None` means that they are
    /// not collected.
    columns: Vec<Option<Option<ColumnBounds>>>,
    names: Vec<Option<String>>,
    is_clean: bool,
}

impl ZoneCollector {
    /// Starts with the record at `start`, which must be the first of its zone.
    pub(crate) fn new(
        zone_map_builder: Arc<ZoneMapBuilder>,
        start: u64,
        columns: &[Wanted],
    ) -> Self {
        let names: Vec<_> = columns
            .iter()
            .map(|wanted| match wanted {
                Wanted::Column(spec) if zone_map_builder.wants(spec) => Some(spec.zone_map_key()),
                _ => None,
            })
            .collect();
        ZoneCollector {
            range_idx: start / zone_map_builder.range_len_bytes,
            zone_map_builder,
            start,
            first_row: 0,
            columns: names.iter().map(|name| name.as_ref().map(|_| None)).collect(),
            names,
            is_clean: true,
        }
    }

    /// Records that start at or after this offset belong to a later zone.
    pub(crate) fn end(&self) -> u64 {
        (self.range_idx + 1).saturating_mul(self.zone_map_builder.range_len_bytes)
    }

    /// Discards the current zone, because it produced a note.
    pub(crate) fn discard_zone(&mut self) {
        self.is_clean = false;
    }

    /// Discards a column's statistics in this zone, because not all values were decoded as usual.
    pub(crate) fn discard_column(&mut self, column_idx: usize) {
        self.columns[column_idx] = None;
    }

    /// Adds values of a column to its statistics.
    pub(crate) fn observe(&mut self, column_idx: usize, array: &ArrayRef) {
        let Some(bounds) = &mut self.columns[column_idx] else { return };
        let found = ColumnBounds::from_array(array);
        *bounds = Some(match bounds.take() {
            None => found,
            Some(before) => before.merge(found),
        });
    }

    /// Ends the ranges before the one that holds `offset`, where the next record begins.
    pub(crate) fn advance(&mut self, offset: u64, row_number: i64) {
        while offset >= self.end() {
            self.end_range(row_number);
            self.range_idx += 1;
            self.start = offset;
            self.first_row = row_number;
            self.is_clean = true;
        }
    }

    /// Ends the last zone of a split. `offset` is the end of the file or the start of a zone.
    pub(crate) fn finish(mut self, offset: u64, is_end_of_file: bool, row_number: i64) {
        self.advance(offset, row_number);
        let first_byte = self.range_idx.saturating_mul(self.zone_map_builder.range_len_bytes);
        if is_end_of_file
            && (first_byte < self.zone_map_builder.file_len_bytes || self.range_idx == 0)
        {
            self.end_range(row_number);
        }
    }

    /// Whether the offset is the end of the file.
    pub(crate) fn ends_at(&self, offset: u64) -> bool {
        offset >= self.zone_map_builder.file_len_bytes
    }

    fn end_range(&mut self, row_number: i64) {
        let columns = self
            .names
            .iter()
            .zip(&mut self.columns)
            .filter_map(|(name, bounds)| Some((name.clone()?, bounds.take()??)))
            .collect();
        let row_count = (row_number - self.first_row) as u64;
        let range = Zone { start: self.start, row_count, columns };
        self.zone_map_builder.add_zone(self.range_idx, self.is_clean.then_some(range));
        for (name, bounds) in self.names.iter().zip(&mut self.columns) {
            *bounds = name.as_ref().map(|_| None);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn string_min_max_agrees_with_sorting() {
        let sets: [&[Option<&str>]; 6] = [
            &[Some("b"), None, Some("a\0"), Some("a"), Some("ä"), Some("")],
            &[Some("shop10"), Some("shop9"), Some("shop"), Some("shop\u{ff}")],
            &[Some("a longer text than fits"), Some("a"), None, Some("a longer text that fits")],
            &[Some("zz"), Some("a longer text than fits"), Some("abcdefghijkl")],
            &[None, None, Some("only")],
            &[None],
        ];
        for set in sets {
            let mut sorted: Vec<&str> = set.iter().flatten().copied().collect();
            sorted.sort_unstable();
            let expected = sorted.first().copied().zip(sorted.last().copied());
            let array: StringViewArray = set.iter().copied().collect();
            assert_eq!(string_min_max(&array), expected, "{set:?}");
        }
    }
}
