//! Window frames: the range of positions that each row of a sorted partition sees.
//!
//! Callers supply the offsets and compare the keys. Negative offsets precede the current row, and
//! the end of a frame is exclusive.

use std::iter::repeat_n;
use std::ops::Range;

use datafusion::arrow::buffer::NullBuffer;

/// The frames of consecutive positions from 0.
pub struct Frames {
    pub starts: Positions,
    pub ends: Positions,
    pub len: usize,
}

impl Frames {
    /// The start and the end of a frame.
    #[inline]
    pub fn get(&self, at: usize) -> (usize, usize) {
        let start = self.starts.get(at, self.len);
        (start, start.max(self.ends.get(at, self.len)))
    }

    #[inline]
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (usize, usize)> {
        (0..self.len).map(|at| self.get(at))
    }
}

/// The position of a bound for each row.
pub enum Positions {
    Listed(Vec<u32>),
    /// At this distance from the row, if all rows are one partition.
    Shifted(i64),
}

impl Positions {
    #[inline]
    fn get(&self, at: usize, len: usize) -> usize {
        match self {
            Positions::Listed(positions) => positions[at] as usize,
            Positions::Shifted(offset) => {
                ((at as i64).wrapping_add(*offset).max(0) as usize).min(len)
            }
        }
    }
}

/// The positions of a partition that is not empty.
pub struct Partition<'a> {
    pub start: u32,
    pub end: u32,
    /// The first position of each peer group, then `end`.
    pub peers: &'a [u32],
}

impl<'a> Partition<'a> {
    /// The partitions that start at `starts`, which ends with the number of rows. So does `peers`,
    /// which has the first position of each peer group.
    #[inline]
    pub fn list(starts: &'a [u32], peers: &'a [u32]) -> impl Iterator<Item = Partition<'a>> {
        let mut first = 0;
        starts.windows(2).map(move |pair| {
            // The last partition, which may be large, needs no search.
            let mut last = if peers.last() == Some(&pair[1]) { peers.len() - 1 } else { first };
            while peers[last] < pair[1] {
                last += 1;
            }
            let own_peers = &peers[first..=last];
            first = last;
            Partition { start: pair[0], end: pair[1], peers: own_peers }
        })
    }

    #[inline]
    pub fn peer_groups(&self) -> impl Iterator<Item = Range<u32>> {
        self.peers.windows(2).map(|pair| pair[0]..pair[1])
    }
}

/// Lists the starts or the ends of the frames, one partition after the other.
pub struct BoundBuilder {
    is_end: bool,
    positions: Vec<u32>,
}

impl BoundBuilder {
    pub fn new(is_end: bool, row_count: usize) -> Self {
        BoundBuilder { is_end, positions: Vec::with_capacity(row_count) }
    }

    pub fn finish(self) -> Vec<u32> {
        self.positions
    }

    #[inline]
    pub fn add_unbounded(&mut self, partition: &Partition<'_>) {
        let Partition { start, end, .. } = *partition;
        let position = if self.is_end { end } else { start };
        self.positions.extend(repeat_n(position, (end - start) as usize));
    }

    /// `offset` gives the number of rows from each position to its bound.
    #[inline]
    pub fn add_rows(&mut self, partition: &Partition<'_>, offset: impl Fn(usize) -> i64) {
        let (Partition { start, end, .. }, is_end) = (partition, self.is_end);
        self.positions.extend((*start..*end).map(|at| {
            let moved = i64::from(at) + distance(offset(at as usize), is_end);
            moved.clamp(i64::from(*start), i64::from(*end)) as u32
        }));
    }

    /// `offset` gives the number of peer groups from each position to its bound.
    #[inline]
    pub fn add_groups(&mut self, partition: &Partition<'_>, offset: impl Fn(usize) -> i64) {
        let (peers, is_end) = (partition.peers, self.is_end);
        let last = peers.len() as i64 - 1;
        for (index, group) in partition.peer_groups().enumerate() {
            self.positions.extend(group.map(|at| {
                let moved = index as i64 + distance(offset(at as usize), is_end);
                peers[moved.clamp(0, last) as usize]
            }));
        }
    }

    /// `is_before(other, at)` tells whether the key at `other` precedes the bound of `at`. With a
    /// constant offset, peers share one search. The bound of a NULL key is that of its peers.
    #[inline]
    pub fn add_range(
        &mut self,
        partition: &Partition<'_>,
        nulls: Option<&NullBuffer>,
        is_constant: bool,
        is_before: impl Fn(usize, usize) -> bool,
    ) {
        let Partition { start, end, peers } = *partition;
        let is_null = |at: u32| nulls.is_some_and(|nulls| nulls.is_null(at as usize));
        let first = if is_null(start) { peers[1] } else { start };
        let limit = if is_null(end - 1) { peers[peers.len() - 2] } else { end };
        let mut cursor = first as usize;
        let mut search = |at: u32| {
            let keys = first as usize..limit as usize;
            cursor = gallop(keys, cursor, |other| is_before(other, at as usize));
            cursor as u32
        };
        for group in partition.peer_groups() {
            if is_null(group.start) {
                let position = if self.is_end { group.end } else { group.start };
                self.positions.extend(repeat_n(position, group.len()));
            } else if is_constant {
                self.positions.extend(repeat_n(search(group.start), group.len()));
            } else {
                self.positions.extend(group.map(&mut search));
            }
        }
    }
}

/// An offset that can be added to a position without overflow.
#[inline]
fn distance(offset: i64, is_end: bool) -> i64 {
    offset.min(i64::from(u32::MAX)) + i64::from(is_end)
}

/// Exponential search for the first position that is not `is_before`, which is likely near `hint`.
#[inline]
fn gallop(within: Range<usize>, hint: usize, is_before: impl Fn(usize) -> bool) -> usize {
    let (mut low, mut high, mut step) = (hint, hint, 1_usize);
    while high < within.end && is_before(high) {
        (low, high, step) = (high + 1, within.end.min(high + step), step * 2);
    }
    while low <= hint && low > within.start && !is_before(low - 1) {
        (low, high, step) = (within.start.max(low.saturating_sub(step)), low - 1, step * 2);
    }
    while low < high {
        let middle = low + (high - low) / 2;
        if is_before(middle) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    low
}

#[cfg(test)]
mod tests {
    use super::gallop;

    #[test]
    fn the_search_finds_every_position_from_every_hint() {
        for hint in 3..=40 {
            for target in 0..45 {
                assert_eq!(gallop(3..40, hint, |at| at < target), usize::clamp(target, 3, 40));
            }
        }
    }
}
