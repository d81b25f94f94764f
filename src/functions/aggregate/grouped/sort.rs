//! Sorting rows within their groups: a counting sort by group, then a sort of each group.
//!
//! Rows are compared by a normalized 64-bit prefix of their first key. The keys themselves are only
//! read where prefixes are equal and do not hold the whole key.

use std::cmp::Ordering;
use std::ops::Range;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, DynComparator, make_comparator};
use datafusion::arrow::buffer::ScalarBuffer;
use datafusion::arrow::compute::SortOptions;
use datafusion::arrow::datatypes::{ArrowNativeType, DataType};
use datafusion::common::Result;

const SIGN_BIT: u64 = 1 << 63;

/// The order of the rows of a group. Rows with equal keys stay in the order of their arrival.
#[derive(Debug, Clone)]
pub(super) enum RowOrder {
    Arrival,
    ReverseArrival,
    /// By one or more key columns.
    Keys(Vec<SortOptions>),
}

impl RowOrder {
    /// A number for each row that is never greater than that of a row that sorts after it, and
    /// whether the numbers fully represent the first key. `arrivals` numbers the rows.
    pub(super) fn prefixes(&self, keys: &[ArrayRef], arrivals: Range<u64>) -> (Vec<u64>, bool) {
        match self {
            RowOrder::Arrival => (arrivals.collect(), true),
            RowOrder::ReverseArrival => (arrivals.map(|arrival| !arrival).collect(), true),
            RowOrder::Keys(options) => key_prefixes(&keys[0], options[0]),
        }
    }
}

fn key_prefixes(key: &ArrayRef, options: SortOptions) -> (Vec<u64>, bool) {
    let (mut prefixes, mut is_exact) = ascending_prefixes(key);
    if options.descending {
        prefixes.iter_mut().for_each(|prefix| *prefix = !*prefix);
    }
    if let Some(nulls) = key.logical_nulls().filter(|nulls| nulls.null_count() > 0) {
        let of_null = if options.nulls_first { 0 } else { u64::MAX };
        for (prefix, is_valid) in prefixes.iter_mut().zip(nulls.iter()) {
            if !is_valid {
                *prefix = of_null;
            }
        }
        // An extreme value has the same prefix.
        is_exact = false;
    }
    (prefixes, is_exact)
}

fn ascending_prefixes(key: &ArrayRef) -> (Vec<u64>, bool) {
    use DataType as T;
    let signed = |value: i64| value as u64 ^ SIGN_BIT;
    // The total order of IEEE 754, in which Arrow sorts.
    let float = |bits: u64| if bits & SIGN_BIT == 0 { bits | SIGN_BIT } else { !bits };
    match key.data_type() {
        T::Int8 => (map_values::<i8>(key, |value| signed(value.into())), true),
        T::Int16 => (map_values::<i16>(key, |value| signed(value.into())), true),
        T::Int32 | T::Date32 | T::Time32(_) => {
            (map_values::<i32>(key, |value| signed(value.into())), true)
        }
        T::Int64 | T::Date64 | T::Time64(_) | T::Timestamp(..) | T::Duration(_) => {
            (map_values::<i64>(key, signed), true)
        }
        T::UInt8 => (map_values::<u8>(key, u64::from), true),
        T::UInt16 => (map_values::<u16>(key, u64::from), true),
        T::UInt32 => (map_values::<u32>(key, u64::from), true),
        T::UInt64 => (map_values::<u64>(key, |value| value), true),
        T::Float32 => (map_values::<u32>(key, |bits| float(u64::from(bits) << 32)), true),
        T::Float64 => (map_values::<u64>(key, float), true),
        T::Decimal128(..) => {
            let clamped = |value: i128| value.clamp(i64::MIN.into(), i64::MAX.into()) as i64;
            let prefixes = map_values::<i128>(key, |value| signed(clamped(value)));
            let is_exact = !prefixes.iter().any(|prefix| matches!(*prefix, 0 | u64::MAX));
            (prefixes, is_exact)
        }
        T::Boolean => (key.as_boolean().values().iter().map(u64::from).collect(), true),
        T::Utf8View => (string_prefixes(key.as_string_view().iter()), false),
        T::Utf8 => (string_prefixes(key.as_string::<i32>().iter()), false),
        T::LargeUtf8 => (string_prefixes(key.as_string::<i64>().iter()), false),
        _ => (vec![0; key.len()], false),
    }
}

/// Maps the values of a primitive array, read as a native type of the same width.
fn map_values<T: ArrowNativeType>(array: &ArrayRef, map: impl Fn(T) -> u64) -> Vec<u64> {
    let data = array.to_data();
    let values = ScalarBuffer::<T>::new(data.buffers()[0].clone(), data.offset(), data.len());
    values.iter().map(|value| map(*value)).collect()
}

fn string_prefixes<'a>(strings: impl Iterator<Item = Option<&'a str>>) -> Vec<u64> {
    let prefix = |bytes: &[u8]| match bytes.first_chunk::<8>() {
        Some(chunk) => u64::from_be_bytes(*chunk),
        None => bytes.iter().enumerate().map(|(at, byte)| u64::from(*byte) << (56 - 8 * at)).sum(),
    };
    strings.map(|string| prefix(string.unwrap_or_default().as_bytes())).collect()
}

/// Row numbers, group after group.
#[derive(Debug)]
pub(super) struct GroupedRows {
    pub(super) rows: Vec<u32>,
    /// Where each group starts in `rows`, followed by the end of the last one.
    pub(super) offsets: Vec<usize>,
}

impl GroupedRows {
    /// Arranges rows by their groups, within which they keep their order.
    pub(super) fn new(groups: &[u32], group_count: usize) -> Self {
        // Shifted by one, so that the cursor of a group ends as the start of the next one.
        let mut offsets = vec![0; group_count + 2];
        for group in groups {
            offsets[*group as usize + 2] += 1;
        }
        for at in 2..offsets.len() {
            offsets[at] += offsets[at - 1];
        }
        let mut rows = vec![0; groups.len()];
        for (row, group) in groups.iter().enumerate() {
            let cursor = &mut offsets[*group as usize + 1];
            rows[*cursor] = row as u32;
            *cursor += 1;
        }
        offsets.pop();
        GroupedRows { rows, offsets }
    }

    /// The rows of each group.
    pub(super) fn groups(&self) -> impl Iterator<Item = &[u32]> {
        self.offsets.windows(2).map(|ends| &self.rows[ends[0]..ends[1]])
    }

    /// The group of each element of `rows`.
    pub(super) fn group_of_rows(&self) -> Vec<u32> {
        let mut groups = Vec::with_capacity(self.rows.len());
        for (group, end) in self.offsets[1..].iter().enumerate() {
            groups.resize(*end, group as u32);
        }
        groups
    }

    /// Removes and returns all groups but the first `count`.
    pub(super) fn split_off(&mut self, count: usize) -> GroupedRows {
        let start = self.offsets[count];
        let offsets = self.offsets[count..].iter().map(|offset| offset - start).collect();
        self.offsets.truncate(count + 1);
        GroupedRows { rows: self.rows.split_off(start), offsets }
    }

    /// Sorts each group and keeps at most `limit` of its rows.
    pub(super) fn sort(&mut self, order: &RowOrder, keys: &[ArrayRef], limit: usize) -> Result<()> {
        let (prefixes, is_exact) = order.prefixes(keys, 0..self.rows.len() as u64);
        let mut comparators: Vec<DynComparator> = Vec::new();
        if let RowOrder::Keys(options) = order {
            for (key, options) in keys.iter().zip(options).skip(usize::from(is_exact)) {
                comparators.push(make_comparator(key, key, *options)?);
            }
        }
        let break_tie = |left: u32, right: u32| {
            let mut orders = comparators.iter().map(|by| by(left as usize, right as usize));
            orders.find(|order| order.is_ne()).unwrap_or_else(|| left.cmp(&right))
        };
        let compare = |left: &(u64, u32), right: &(u64, u32)| -> Ordering {
            left.0.cmp(&right.0).then_with(|| break_tie(left.1, right.1))
        };
        let (mut entries, mut start, mut kept) = (Vec::new(), 0, 0);
        for end in &mut self.offsets[1..] {
            entries.clear();
            entries
                .extend(self.rows[start..*end].iter().map(|row| (prefixes[*row as usize], *row)));
            if entries.len() > limit {
                entries.select_nth_unstable_by(limit - 1, compare);
                entries.truncate(limit);
            }
            entries.sort_unstable_by(compare);
            for (slot, (_, row)) in self.rows[kept..].iter_mut().zip(&entries) {
                *slot = *row;
            }
            kept += entries.len();
            start = std::mem::replace(end, kept);
        }
        self.rows.truncate(kept);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use datafusion::arrow::array::{Float64Array, Int64Array, StringArray};
    use datafusion::arrow::compute::cast;

    use super::*;

    #[test]
    fn prefixes_agree_with_the_comparator() {
        let integers = [Some(i64::MAX), None, Some(-1), Some(i64::MIN), Some(0), Some(100)];
        let integers: ArrayRef = Arc::new(Int64Array::from(integers.to_vec()));
        let doubles = vec![f64::NAN, -0.0, f64::NEG_INFINITY, 0.0, -1.5, -2.5, 1e300];
        let doubles: ArrayRef = Arc::new(Float64Array::from(doubles));
        let strings = vec!["", "é", "abcdefgh2", "abcdefgh1", "a\0", "a", "abcdefg"];
        let strings: ArrayRef = Arc::new(StringArray::from(strings));
        let casts = [
            (&integers, DataType::Int64),
            (&integers, DataType::Int8),
            (&integers, DataType::UInt32),
            (&integers, DataType::Boolean),
            (&integers, DataType::Decimal128(38, 2)),
            (&doubles, DataType::Float64),
            (&doubles, DataType::Float32),
            (&strings, DataType::Utf8),
            (&strings, DataType::Utf8View),
        ];
        for (values, data_type) in casts {
            let whole = cast(values, &data_type).expect("a cast");
            for key in [whole.slice(2, 4), whole] {
                for flags in 0..4 {
                    let options = SortOptions::new(flags & 1 > 0, flags & 2 > 0);
                    let compare = make_comparator(&key, &key, options).expect("comparable");
                    let (prefixes, is_exact) = key_prefixes(&key, options);
                    for (left, right) in
                        (0..key.len().pow(2)).map(|n| (n / key.len(), n % key.len()))
                    {
                        let order = prefixes[left].cmp(&prefixes[right]);
                        let agrees = order == compare(left, right) || order.is_eq() && !is_exact;
                        assert!(agrees, "{key:?} {options:?} {left} {right}");
                    }
                }
            }
        }
    }
}
