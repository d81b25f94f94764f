//! The window functions that depend only on positions: ranks, `count`, and the row of a value.

use std::iter::repeat_n;
use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, Float64Array, Int64Array, UInt32Array, UInt64Array};
use datafusion::arrow::buffer::BooleanBuffer;
use swath_common::window::frames::{Frames, Partition};

use super::sort::Chunk;

#[derive(Debug, Clone, Copy)]
pub(super) enum Ranking {
    RowNumber,
    Rank,
    DenseRank,
    PercentRank,
    CumeDist,
    Ntile(u32),
}

impl Ranking {
    pub(super) fn evaluate(self, chunk: &Chunk) -> ArrayRef {
        let integers = match self {
            Ranking::RowNumber => by_row(chunk, |index, _| index + 1),
            Ranking::Ntile(count) => by_row(chunk, |index, len| tile(index, len, count)),
            Ranking::Rank => by_peer_group(chunk, |_, rows, _| u64::from(rows.start) + 1),
            Ranking::DenseRank => by_peer_group(chunk, |index, _, _| index as u64 + 1),
            Ranking::PercentRank => {
                return Arc::new(Float64Array::from(by_peer_group(chunk, |_, rows, len| {
                    f64::from(rows.start) / f64::from(len.max(2) - 1)
                })));
            }
            Ranking::CumeDist => {
                return Arc::new(Float64Array::from(by_peer_group(chunk, |_, rows, len| {
                    f64::from(rows.end) / f64::from(len)
                })));
            }
        };
        Arc::new(UInt64Array::from(integers))
    }
}

/// `value` gets the index of a row in its partition, and the length of the partition.
fn by_row(chunk: &Chunk, value: impl Fn(u64, u64) -> u64) -> Vec<u64> {
    let mut values = Vec::with_capacity(chunk.len());
    for Partition { start, end, .. } in chunk.partitions() {
        let len = u64::from(end - start);
        values.extend((0..len).map(|index| value(index, len)));
    }
    values
}

/// `value` gets the index of a peer group, its rows in the partition, and the partition's length.
fn by_peer_group<T: Clone>(chunk: &Chunk, value: impl Fn(usize, Range<u32>, u32) -> T) -> Vec<T> {
    let mut values = Vec::with_capacity(chunk.len());
    for partition in chunk.partitions() {
        let Partition { start, end, .. } = partition;
        for (index, group) in partition.peer_groups().enumerate() {
            let rows = group.start - start..group.end - start;
            values.extend(repeat_n(value(index, rows, end - start), group.len()));
        }
    }
    values
}

/// The first `len % count` tiles have one row more than the others.
pub(super) fn tile(index: u64, len: u64, count: u32) -> u64 {
    let count = u64::from(count);
    let (size, large_count) = (len / count, len % count);
    match index.checked_sub(large_count * (size + 1)) {
        None => index / (size + 1) + 1,
        Some(rest) => large_count + rest / size + 1,
    }
}

/// The number of valid values before each position, and before the end.
fn valid_before(validity: &BooleanBuffer) -> Vec<u32> {
    let mut counts = Vec::with_capacity(validity.len() + 1);
    let mut count = 0;
    counts.push(count);
    counts.extend(validity.iter().map(|is_valid| {
        count += u32::from(is_valid);
        count
    }));
    counts
}

/// The number of valid values in each frame. Without a `validity`, all values are valid.
pub(super) fn count(frames: &Frames, validity: Option<&BooleanBuffer>) -> ArrayRef {
    let counts: Vec<i64> = match validity.map(valid_before) {
        Some(before) => {
            frames.iter().map(|(start, end)| i64::from(before[end] - before[start])).collect()
        }
        None => frames.iter().map(|(start, end)| (end - start) as i64).collect(),
    };
    Arc::new(Int64Array::from(counts))
}

/// The input row of the nth valid value in each frame, or `missing` if there is none. A negative
/// `n` counts from the end of the frame.
pub(super) fn nth_row(
    chunk: &Chunk,
    frames: &Frames,
    n: i64,
    validity: Option<&BooleanBuffer>,
    missing: u32,
) -> ArrayRef {
    let distance = usize::try_from(n.unsigned_abs()).unwrap_or(usize::MAX);
    let pick = |rows: &[u32], start: usize, end: usize| {
        if end - start < distance {
            missing
        } else if n > 0 {
            rows[start + distance - 1]
        } else {
            rows[end - distance]
        }
    };
    let rows: &[u32] = chunk.rows.values();
    let picked: Vec<u32> = match validity {
        Some(validity) => {
            let before = valid_before(validity);
            let valid_rows: Vec<u32> = validity.set_indices().map(|at| rows[at]).collect();
            let frames = frames.iter().map(|(start, end)| (before[start], before[end]));
            frames.map(|(start, end)| pick(&valid_rows, start as usize, end as usize)).collect()
        }
        None => frames.iter().map(|(start, end)| pick(rows, start, end)).collect(),
    };
    Arc::new(UInt32Array::from(picked))
}
