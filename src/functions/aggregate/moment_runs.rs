//! Vectorized compensated sums for the statistical aggregates, over runs of rows of one group.
//!
//! A row takes up to a hundred floating-point operations. In a run, the terms of all rows are
//! independent, and they are added pairwise, so both steps use SIMD instructions.

use swath_common::cpu::with_best_instructions;

use super::compensated_sum::Sum;
use super::statistical::Sums;

pub(super) const RUN_LEN: usize = 64;
/// The buffers of more groups would not stay in the cache.
const GROUPS_MAX: usize = 2048;
/// Fewer rows for each group do not repay the buffers.
const GROUP_ROWS_MIN: usize = 2 * RUN_LEN;

pub(super) type Run = [f64; RUN_LEN];

const PAIRS: usize = RUN_LEN / 2;

/// Adds the `terms` of each row of a run to `sums`.
#[inline(always)]
pub(super) fn add_terms<const N: usize>(sums: [&mut Sum; N], terms: impl Fn(usize) -> [Sum; N]) {
    with_best_instructions(
        #[inline(always)]
        move || {
            let mut columns = [([0.0; PAIRS], [0.0; PAIRS]); N];
            for row in 0..PAIRS {
                let (first, second) = (terms(row), terms(row.wrapping_add(PAIRS)));
                for at in 0..N {
                    let mut pair = first[at];
                    pair.merge(second[at]);
                    columns[at].0[row] = pair.total;
                    columns[at].1[row] = pair.rest;
                }
            }
            for (sum, (totals, rests)) in sums.into_iter().zip(&mut columns) {
                fold::<16>(totals, rests);
                fold::<8>(totals, rests);
                fold::<4>(totals, rests);
                fold::<2>(totals, rests);
                fold::<1>(totals, rests);
                sum.merge(Sum { total: totals[0], rest: rests[0] });
            }
        },
    );
}

/// Adds the second `HALF` sums to the first.
#[inline(always)]
fn fold<const HALF: usize>(totals: &mut [f64; PAIRS], rests: &mut [f64; PAIRS]) {
    for at in 0..HALF {
        let mut sum = Sum { total: totals[at], rest: rests[at] };
        sum.merge(Sum { total: totals[at + HALF], rest: rests[at + HALF] });
        (totals[at], rests[at]) = (sum.total, sum.rest);
    }
}

/// Adds rows of one group.
pub(super) fn add_rows<S: Sums>(sums: &mut S, y: &[f64], x: &[f64]) {
    let ((y, last_y), (x, last_x)) = (y.as_chunks::<RUN_LEN>(), x.as_chunks::<RUN_LEN>());
    y.iter().zip(x).for_each(|(y, x)| sums.add_run(y, x));
    last_y.iter().zip(last_x).for_each(|(y, x)| sums.add::<false>(*y, *x));
}

/// The rows of each group that do not fill a run yet.
#[derive(Debug, Default)]
pub(super) struct PendingRuns {
    lens: Vec<u8>,
    /// For each group, one for each argument.
    runs: Vec<Run>,
    row_count: usize,
}

impl PendingRuns {
    /// Prepares for a batch. Returns false if its rows are better added one at a time.
    pub(super) fn prepare<S: Sums>(&mut self, sums: &[S], row_count: usize) -> bool {
        self.row_count += row_count;
        let pays = sums.len() <= GROUPS_MAX.min(self.row_count / GROUP_ROWS_MIN);
        if pays {
            self.lens.resize(sums.len(), 0);
            self.runs.resize(sums.len() * S::ARGUMENTS, [0.0; RUN_LEN]);
        }
        pays
    }

    #[inline(always)]
    pub(super) fn push<S: Sums>(&mut self, sums: &mut [S], group: usize, y: f64, x: f64) {
        let len = &mut self.lens[group];
        let runs = &mut self.runs[group.wrapping_mul(S::ARGUMENTS)..][..S::ARGUMENTS];
        let at = usize::from(*len) % RUN_LEN;
        runs[S::ARGUMENTS - 1][at] = x;
        runs[0][at] = y;
        *len = ((at + 1) % RUN_LEN) as u8;
        if *len == 0 {
            sums[group].add_run(&runs[0], &runs[S::ARGUMENTS - 1]);
        }
    }

    /// Adds all pending rows.
    pub(super) fn flush<S: Sums>(&mut self, sums: &mut [S]) {
        let PendingRuns { lens, runs, .. } = std::mem::take(self);
        for ((sums, len), runs) in sums.iter_mut().zip(lens).zip(runs.chunks(S::ARGUMENTS)) {
            let len = usize::from(len);
            add_rows(sums, &runs[0][..len], &runs[S::ARGUMENTS - 1][..len]);
        }
    }

    pub(super) fn size(&self) -> usize {
        self.lens.capacity() + self.runs.capacity() * size_of::<Run>()
    }
}
