//! The rows that a window function reads, and the order in which it reads them: the effect of
//! FILTER, IGNORE NULLS and an ORDER BY among the arguments.
//!
//! Selected rows are numbered from 0 without gaps. [`Selection::narrow`] translates a frame to
//! these numbers, and the other methods take such frames.

use std::cell::OnceCell;
use std::ops::Range;

use datafusion::arrow::array::{ArrayRef, UInt64Array};
use datafusion::arrow::compute::take;
use datafusion::arrow::row::Rows;
use datafusion::common::Result;

use super::frames::{self, Frame};
use super::keys;
use super::spec::Direction;
use super::wavelet::Wavelet;

/// Frames of up to this many rows are searched without the index.
const SCANNED_ROWS_MAX: usize = 16;

pub(super) struct Selection {
    /// The first row of each partition, then the number of rows.
    partition_starts: Vec<u32>,
    /// The selected rows.
    rows: Vec<usize>,
    /// How many rows are selected before each row, and then in all.
    before: Vec<usize>,
    /// The rows of each partition in the order of the function; ties keep the order of the window.
    sorted: Vec<usize>,
    /// The position of each row in `sorted`.
    ranks: Vec<usize>,
    keys: Option<Rows>,
    /// The ranks of the selected rows, from the start of their partitions.
    index: OnceCell<Wavelet>,
}

impl Selection {
    pub(super) fn try_new(
        partition_starts: &[u32],
        is_selected: impl Fn(usize) -> bool,
        keys: &[ArrayRef],
        directions: &[Direction],
    ) -> Result<Selection> {
        let row_count = partition_starts.last().map_or(0, |end| *end as usize);
        let mut rows = Vec::new();
        let mut before = vec![0];
        for row in 0..row_count {
            if is_selected(row) {
                rows.push(row);
            }
            before.push(rows.len());
        }
        let keys = (!keys.is_empty()).then(|| keys::encode(keys, directions)).transpose()?;
        let mut sorted: Vec<usize> = (0..row_count).collect();
        if let Some(keys) = &keys {
            for ends in partition_starts.windows(2) {
                sorted[ends[0] as usize..ends[1] as usize].sort_by_key(|row| keys.row(*row));
            }
        }
        let mut ranks = vec![0; row_count];
        for (rank, row) in sorted.iter().enumerate() {
            ranks[*row] = rank;
        }
        let partition_starts = partition_starts.to_vec();
        Ok(Selection {
            partition_starts,
            rows,
            before,
            sorted,
            ranks,
            keys,
            index: OnceCell::new(),
        })
    }

    /// The number of rows in all partitions.
    pub(super) fn row_count(&self) -> usize {
        self.ranks.len()
    }

    pub(super) fn contains(&self, row: usize) -> bool {
        self.before[row] < self.before[row + 1]
    }

    pub(super) fn partition_starts(&self) -> &[u32] {
        &self.partition_starts
    }

    /// All rows of each partition, in the order of the function.
    pub(super) fn sorted_partitions(&self) -> impl Iterator<Item = &[usize]> {
        self.partition_starts
            .windows(2)
            .map(|ends| &self.sorted[ends[0] as usize..ends[1] as usize])
    }

    pub(super) fn rank(&self, row: usize) -> usize {
        self.ranks[row]
    }

    /// The rows of the partition of a row, which are also their ranks.
    fn partition_of(&self, row: usize) -> Range<usize> {
        let next = self.partition_starts.partition_point(|start| *start as usize <= row);
        self.partition_starts[next - 1] as usize..self.partition_starts[next] as usize
    }

    /// The ranks of the rows that tie with a row.
    pub(super) fn ties(&self, row: usize) -> Range<usize> {
        let ranks = self.partition_of(row);
        let Some(keys) = &self.keys else { return ranks };
        let sorted = &self.sorted[ranks.clone()];
        let start = sorted.partition_point(|other| keys.row(*other) < keys.row(row));
        let end = sorted.partition_point(|other| keys.row(*other) <= keys.row(row));
        ranks.start + start..ranks.start + end
    }

    /// The values of the selected rows.
    pub(super) fn filter(&self, columns: &[ArrayRef]) -> Result<Vec<ArrayRef>> {
        take_rows(columns, &self.rows)
    }

    pub(super) fn narrow(&self, frame: Frame) -> Frame {
        frame.map(|rows| self.before[rows.start]..self.before[rows.end])
    }

    /// The rows of a frame, in the order of the function.
    pub(super) fn rows_of(&self, frame: &Frame) -> Vec<usize> {
        let mut rows = frame.clone().map(|range| &self.rows[range]).concat();
        rows.sort_unstable_by_key(|row| self.ranks[*row]);
        rows
    }

    /// The nth row of a frame in the order of the function, from 0.
    pub(super) fn nth(&self, frame: &Frame, mut n: usize) -> Option<usize> {
        if self.keys.is_some() {
            let len = frames::len(frame);
            if n >= len {
                return None;
            }
            if len > SCANNED_ROWS_MAX {
                return Some(
                    self.sorted[self.first_rank(frame) + self.index().nth(frame.clone(), n)],
                );
            }
            let mut ranks = [0; SCANNED_ROWS_MAX];
            ranks.iter_mut().zip(self.ranks_in(frame)).for_each(|(slot, rank)| *slot = rank);
            return Some(self.sorted[*ranks[..len].select_nth_unstable(n).1]);
        }
        for range in frame {
            match n.checked_sub(range.len()) {
                Some(rest) => n = rest,
                None => return Some(self.rows[range.start + n]),
            }
        }
        None
    }

    /// How many rows of a frame have a rank less than `rank`.
    pub(super) fn count_before(&self, frame: &Frame, rank: usize) -> usize {
        if self.keys.is_some() {
            if frames::len(frame) > SCANNED_ROWS_MAX {
                return self.index().count_less(frame.clone(), rank - self.first_rank(frame));
            }
            return self.ranks_in(frame).filter(|other| *other < rank).count();
        }
        frame
            .iter()
            .map(|range| self.before[rank].clamp(range.start, range.end) - range.start)
            .sum()
    }

    fn ranks_in(&self, frame: &Frame) -> impl Iterator<Item = usize> {
        frame.iter().flat_map(|range| &self.rows[range.clone()]).map(|row| self.ranks[*row])
    }

    /// The first rank of the partition of a frame, or 0 if the frame is empty.
    fn first_rank(&self, frame: &Frame) -> usize {
        self.ranks_in(frame).next().map_or(0, |rank| self.partition_of(rank).start)
    }

    fn index(&self) -> &Wavelet {
        self.index.get_or_init(|| {
            let mut ranks = Vec::with_capacity(self.rows.len());
            let mut len_max = 0;
            for ends in self.partition_starts.windows(2) {
                let start = ends[0] as usize;
                let end = ends[1] as usize;
                let selected = &self.rows[self.before[start]..self.before[end]];
                ranks.extend(selected.iter().map(|row| self.ranks[*row] - start));
                len_max = len_max.max(end - start);
            }
            Wavelet::new(ranks, len_max)
        })
    }
}

/// The given rows of each column.
pub(super) fn take_rows(columns: &[ArrayRef], rows: &[usize]) -> Result<Vec<ArrayRef>> {
    let indices = UInt64Array::from_iter_values(rows.iter().map(|row| *row as u64));
    columns.iter().map(|column| Ok(take(column, &indices, None)?)).collect()
}
