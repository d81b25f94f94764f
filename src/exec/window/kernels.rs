//! The window functions that depend only on positions: ranks, `count`, and the row of a value.

use std::convert::Infallible;
use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, Float64Array, Int64Array, UInt32Array, UInt64Array};
use datafusion::arrow::buffer::BooleanBuffer;
use swath_common::parallel::fill_in_parallel;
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
    pub(super) fn evaluate(self, chunk: &Chunk, thread_count: usize) -> ArrayRef {
        let rows = Rows { chunk, thread_count };
        let integers = match self {
            Ranking::RowNumber => rows.by_row(|index, _| index + 1),
            Ranking::Ntile(count) => rows.by_row(|index, len| tile(index, len, count)),
            Ranking::Rank => rows.by_peer_group(|_, rows, _| u64::from(rows.start) + 1),
            Ranking::DenseRank => rows.by_peer_group(|index, _, _| index as u64 + 1),
            Ranking::PercentRank => {
                return Arc::new(Float64Array::from(rows.by_peer_group(|_, rows, len| {
                    f64::from(rows.start) / f64::from(len.max(2) - 1)
                })));
            }
            Ranking::CumeDist => {
                return Arc::new(Float64Array::from(
                    rows.by_peer_group(|_, rows, len| f64::from(rows.end) / f64::from(len)),
                ));
            }
        };
        Arc::new(UInt64Array::from(integers))
    }
}

/// The positions of a chunk. Several threads share those of a long partition.
struct Rows<'a> {
    chunk: &'a Chunk,
    thread_count: usize,
}

impl Rows<'_> {
    /// `fill` gets a partition, the position of one of its rows, and the values from there on.
    fn compute<T: Clone + Default + Send>(
        &self,
        fill: impl Fn(&Partition<'_>, u32, &mut [T]) + Sync,
    ) -> Vec<T> {
        let mut values = vec![T::default(); self.chunk.len()];
        for partition in self.chunk.partitions() {
            let values = &mut values[partition.start as usize..partition.end as usize];
            if self.thread_count == 1 {
                fill(&partition, partition.start, values);
                continue;
            }
            let Ok(()) = fill_in_parallel(values, self.thread_count, |rows, values| {
                fill(&partition, partition.start + rows.start as u32, values);
                Ok::<_, Infallible>(())
            });
        }
        values
    }

    /// `value` gets the index of a row in its partition, and the length of the partition.
    fn by_row(&self, value: impl Fn(u64, u64) -> u64 + Sync) -> Vec<u64> {
        self.compute(|&Partition { start, end, .. }, first, values| {
            for (index, slot) in (u64::from(first - start)..).zip(values) {
                *slot = value(index, u64::from(end - start));
            }
        })
    }

    /// `value` gets the index of a peer group, its rows in the partition, and the partition's length.
    fn by_peer_group<T: Clone + Default + Send>(
        &self,
        value: impl Fn(usize, Range<u32>, u32) -> T + Sync,
    ) -> Vec<T> {
        self.compute(|&Partition { start, end, peers }, first, mut values| {
            let mut index = peers.partition_point(|peer| *peer <= first) - 1;
            while !values.is_empty() {
                let (from, to) = (peers[index], peers[index + 1]);
                let len = values.len().min((to - from.max(first)) as usize);
                let (group, rest) = std::mem::take(&mut values).split_at_mut(len);
                group.fill(value(index, from - start..to - start, end - start));
                values = rest;
                index += 1;
            }
        })
    }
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

#[cfg(test)]
mod tests {
    use datafusion::arrow::compute::SortOptions;

    use super::super::sort::{KeyPart, group_by_range};
    use super::*;

    #[test]
    fn several_threads_give_the_ranks_of_one() {
        const ROW_COUNT: u32 = 140_000;
        // One peer group is longer than the share of a thread.
        let value =
            |row: u32| (!row.is_multiple_of(13)).then_some(i64::from(row * 31 % 9_001).max(4_000));
        let values: ArrayRef = Arc::new((0..ROW_COUNT).map(value).collect::<Int64Array>());
        let key =
            |threads| KeyPart::from_array_in_parallel(&values, SortOptions::default(), threads);
        let whole =
            Chunk::sort((0..ROW_COUNT).collect(), vec![0, ROW_COUNT], &key(1).expect("a key"));
        let key = key(4).expect("a key");
        let (rows, starts) = group_by_range(&key[0], values.len(), 1_000, 4);
        let sort = |ends: &[u32]| {
            let rows = rows[ends[0] as usize..ends[1] as usize].to_vec();
            Chunk::sort(rows, vec![0, ends[1] - ends[0]], &key)
        };
        let joined = Chunk::join(starts.windows(2).map(sort).collect(), 4);
        assert_eq!(joined.rows, whole.rows);
        for ranking in [
            Ranking::RowNumber,
            Ranking::Rank,
            Ranking::DenseRank,
            Ranking::PercentRank,
            Ranking::CumeDist,
            Ranking::Ntile(7),
        ] {
            assert_eq!(&ranking.evaluate(&joined, 4), &ranking.evaluate(&whole, 1), "{ranking:?}");
        }
    }
}
