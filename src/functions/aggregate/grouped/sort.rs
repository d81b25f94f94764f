//! Sorting rows within their groups: a counting sort by group, then a sort of each group.
//!
//! Rows are compared by a normalized 64-bit prefix of their first key. The keys themselves are only
//! read where prefixes are equal and do not hold the whole key.

use std::cmp::Ordering;
use std::ops::Range;

use datafusion::arrow::array::{ArrayRef, DynComparator, make_comparator};
use datafusion::arrow::compute::SortOptions;
use datafusion::common::Result;
use swath_common::normalized_key::prefix_words;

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
            RowOrder::Keys(options) => prefix_words(keys[0].as_ref(), options[0]),
        }
    }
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
        if group_count == 1 {
            let rows = (0..groups.len() as u32).collect();
            return GroupedRows { rows, offsets: vec![0, groups.len()] };
        }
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
