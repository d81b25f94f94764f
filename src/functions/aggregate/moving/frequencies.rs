//! Moving `count(DISTINCT)`, `mode` and `entropy`, from the count of each value in the frame.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, Float64Array, Int64Array, UInt32Array};
use datafusion::arrow::compute::{sort_to_indices, take};
use datafusion::common::{HashMap, Result};
use swath_common::comparison_key::equality_key;

use super::{Contents, Frame, NO_VALUE, map_frames};
use crate::aggregate::compensated_sum::Sum;
use crate::window::general::keys;

/// Numbers the distinct values. Returns the number of each row, and the first row of each number.
fn number_values(values: &ArrayRef) -> Result<(Vec<u32>, Vec<u32>)> {
    let (keys, nulls) = (keys::encode(std::slice::from_ref(values), &[])?, values.logical_nulls());
    let mut known: HashMap<_, u32> = HashMap::default();
    let (mut numbers, mut first_rows) = (vec![NO_VALUE; values.len()], Vec::new());
    for (row, key) in keys.iter().enumerate() {
        if nulls.as_ref().is_none_or(|nulls| nulls.is_valid(row)) {
            numbers[row] = *known.entry(key).or_insert_with(|| {
                first_rows.push(row as u32);
                first_rows.len() as u32 - 1
            });
        }
    }
    Ok((numbers, first_rows))
}

struct DistinctCounter {
    counts: Vec<u32>,
    distinct_count: i64,
}

impl Contents for DistinctCounter {
    #[inline]
    fn change(&mut self, number: usize, is_entering: bool) {
        let old = self.counts[number];
        let new = if is_entering { old + 1 } else { old - 1 };
        self.counts[number] = new;
        self.distinct_count += i64::from(old == 0) - i64::from(new == 0);
    }
}

pub(super) fn count_distinct<const N: usize>(
    values: &ArrayRef,
    frames: impl Iterator<Item = Frame<N>>,
) -> Result<ArrayRef> {
    let (numbers, first_rows) = number_values(values)?;
    let counter = DistinctCounter { counts: vec![0; first_rows.len()], distinct_count: 0 };
    let counts = map_frames(counter, &numbers, frames, |counter| counter.distinct_count);
    Ok(Arc::new(Int64Array::from_iter_values(counts)))
}

/// A tournament tree: node `i` is the greater of `2i` and `2i + 1`. The second half has a leaf for
/// each value, with its count in the high bits and its rank from the top in the low bits.
struct Tournament(Vec<u64>);

const COUNT_UNIT: u64 = 1 << 32;

impl Contents for Tournament {
    #[inline]
    fn change(&mut self, number: usize, is_entering: bool) {
        let nodes = &mut self.0;
        let mut at = nodes.len() / 2 + number;
        let mut best = if is_entering { nodes[at] + COUNT_UNIT } else { nodes[at] - COUNT_UNIT };
        while at > 0 && nodes[at] != best {
            nodes[at] = best;
            best = best.max(nodes[at ^ 1]);
            at /= 2;
        }
    }
}

pub(super) fn mode<const N: usize>(
    values: &ArrayRef,
    frames: impl Iterator<Item = Frame<N>>,
) -> Result<ArrayRef> {
    let (numbers, first_rows) = number_values(values)?;
    let distinct = equality_key(&take(values, &UInt32Array::from(first_rows), None)?)?;
    let sorted = sort_to_indices(&distinct, None, None)?;
    let mut nodes = vec![0_u64; 2 * sorted.len()];
    for (rank, number) in sorted.values().iter().enumerate() {
        nodes[sorted.len() + *number as usize] = u64::from(!(rank as u32));
    }
    let modes = map_frames(Tournament(nodes), &numbers, frames, |tree| {
        let best = tree.0.get(1).filter(|best| **best >= COUNT_UNIT)?;
        Some(sorted.value(!(*best as u32) as usize))
    });
    Ok(take(&distinct, &modes.collect::<UInt32Array>(), None)?)
}

/// How many values have each count. A frame of n rows has fewer than sqrt(2n) different counts.
struct CountHistogram {
    counts: Vec<u32>,
    histogram: BTreeMap<u32, u32>,
    total: f64,
}

impl Contents for CountHistogram {
    fn change(&mut self, number: usize, is_entering: bool) {
        let old = self.counts[number];
        let new = if is_entering { old + 1 } else { old - 1 };
        self.counts[number] = new;
        self.total += f64::from(new) - f64::from(old);
        if let Some(value_count) = self.histogram.get_mut(&old) {
            *value_count -= 1;
            if *value_count == 0 {
                self.histogram.remove(&old);
            }
        }
        if new > 0 {
            *self.histogram.entry(new).or_default() += 1;
        }
    }
}

pub(super) fn entropy<const N: usize>(
    values: &ArrayRef,
    frames: impl Iterator<Item = Frame<N>>,
) -> Result<ArrayRef> {
    let (numbers, first_rows) = number_values(values)?;
    let counts = vec![0; first_rows.len()];
    let empty = CountHistogram { counts, histogram: BTreeMap::new(), total: 0.0 };
    let results = map_frames(empty, &numbers, frames, |frame| {
        let mut bits = Sum::default();
        for (count, value_count) in &frame.histogram {
            let (count, times) = (f64::from(*count), f64::from(*value_count));
            let term = count / frame.total * (frame.total / count).log2();
            // With its rounding error, the product equals the compensated sum of the terms.
            bits.add(term * times);
            bits.add(term.mul_add(times, -(term * times)));
        }
        bits.value()
    });
    Ok(Arc::new(Float64Array::from_iter_values(results)))
}
