//! The loops that add one input column to the words of each row's group.

use std::ops::Range;

use datafusion::arrow::buffer::{BooleanBuffer, ScalarBuffer};
use swath_common::cpu::prefetch;

use crate::aggregate::compensated_sum::Sum;
use crate::aggregate::{few_groups, masked_rows, sum};

/// How many input rows ahead a state is prefetched.
const PREFETCH_ROWS: usize = 24;

/// An operation on the first words of a [`Pass`], with the values of all input rows.
pub(super) enum Step {
    Count,
    AddCounts(ScalarBuffer<u64>),
    AddIntegers(ScalarBuffer<i64>),
    AddDecimals(ScalarBuffer<i128>),
    /// Updates a total and its rounding error.
    AddFloats(ScalarBuffer<f64>),
    /// Also updates a count after those.
    AddAndCountFloats(ScalarBuffer<f64>),
    AddRoundingErrors(ScalarBuffer<f64>),
    MinInteger(ScalarBuffer<i64>),
    MaxInteger(ScalarBuffer<i64>),
    MinFloat(ScalarBuffer<f64>),
    MaxFloat(ScalarBuffer<f64>),
}

/// One loop over a range of input rows.
pub(super) struct Pass<'a> {
    /// The rows of all groups, from the first word that is updated in group 0.
    pub(super) words: &'a mut [u64],
    pub(super) width: usize,
    pub(super) group_count: usize,
    /// The group of each input row, including those outside `rows`.
    pub(super) groups: &'a [usize],
    pub(super) rows: Range<usize>,
    /// One bit for each of `rows`.
    pub(super) selected: Option<&'a BooleanBuffer>,
    pub(super) prefetches: bool,
}

/// The compensated sum in the first two words.
#[inline(always)]
pub(super) fn float_sum(words: &[u64]) -> Sum {
    Sum { total: f64::from_bits(words[0]), rest: f64::from_bits(words[1]) }
}

#[inline(always)]
fn add_float(words: &mut [u64], value: f64) {
    let mut sum = float_sum(words);
    sum.add(value);
    (words[0], words[1]) = (sum.total.to_bits(), sum.rest.to_bits());
}

/// Adds to the lower half of an exact sum, unless that needs the upper half.
#[inline(always)]
fn try_add_low(low: &mut u64, value: i128) -> bool {
    let (sum, carries) = (*low as i64).overflowing_add(value as i64);
    let fits = !carries && value == i128::from(value as i64);
    if fits {
        *low = sum as u64;
    }
    fits
}

/// Adds to both halves of an exact sum, unless it overflows.
#[inline(always)]
fn try_add_wide(low: &mut u64, high: &mut i64, value: i128) -> bool {
    let Some(halves) = sum::add_to_halves(*low as i64, *high, value) else { return false };
    (*low, *high) = (halves.0 as u64, halves.1);
    true
}

impl Pass<'_> {
    /// Returns false if a sum overflows. `highs` has the upper halves of exact sums, and is empty
    /// while all are zero.
    pub(super) fn run(mut self, step: &Step, highs: &mut Vec<i64>) -> bool {
        match step {
            Step::Count => self.count(),
            Step::AddCounts(counts) => self.update::<1, u64>(counts, |words, _, count| {
                words[0] = words[0].wrapping_add(count);
            }),
            Step::AddIntegers(values) => return self.add_exactly::<i64>(values, highs),
            Step::AddDecimals(values) => return self.add_exactly::<i128>(values, highs),
            Step::AddFloats(values) => {
                self.update::<2, f64>(values, |words, _, value| add_float(words, value));
            }
            Step::AddAndCountFloats(values) => self.update::<3, f64>(values, |words, _, value| {
                add_float(words, value);
                words[2] = words[2].wrapping_add(1);
            }),
            Step::AddRoundingErrors(errors) => self.update::<1, f64>(errors, |words, _, error| {
                words[0] = (f64::from_bits(words[0]) + error).to_bits();
            }),
            Step::MinInteger(values) => self.update::<1, i64>(values, |words, _, value| {
                words[0] = value.min(words[0] as i64) as u64;
            }),
            Step::MaxInteger(values) => self.update::<1, i64>(values, |words, _, value| {
                words[0] = value.max(words[0] as i64) as u64;
            }),
            Step::MinFloat(values) => self.update::<1, f64>(values, |words, _, value| {
                let least = f64::from_bits(words[0]);
                if value < least || least.is_nan() {
                    words[0] = value.to_bits();
                }
            }),
            Step::MaxFloat(values) => self.update::<1, f64>(values, |words, _, value| {
                if value > f64::from_bits(words[0]) || value.is_nan() {
                    words[0] = value.to_bits();
                }
            }),
        }
        true
    }

    /// Calls `apply` with `WORDS` words of its group, the group and the value of each selected row.
    #[inline(never)]
    fn update<const WORDS: usize, T: Copy>(
        &mut self,
        values: &[T],
        mut apply: impl FnMut(&mut [u64], usize, T),
    ) {
        let (words, width) = (&mut *self.words, self.width as u8 as usize);
        // A group index has 32 bits. With narrow factors, the compiler omits overflow checks.
        let start_of = move |group: usize| group as u32 as usize * width;
        let (values, groups) = (&values[self.rows.clone()], &self.groups[self.rows.clone()]);
        let mut done = 0;
        if self.prefetches
            && self.selected.is_none()
            && let Some(later) = self.groups.get(self.rows.start + PREFETCH_ROWS..)
        {
            for ((group, value), later) in groups.iter().zip(values).zip(later) {
                prefetch(words, start_of(*later) + (WORDS - 1));
                let start = start_of(*group);
                apply(&mut words[start..start + WORDS], *group, *value);
            }
            done = groups.len().min(later.len());
        }
        masked_rows::for_each(
            &values[done..],
            &groups[done..],
            self.selected,
            #[inline(always)]
            move |group, value| {
                let start = start_of(group);
                apply(&mut words[start..start + WORDS], group, value);
            },
        );
    }

    fn count(&mut self) {
        let groups = self.groups;
        if self.selected.is_some() || self.group_count > few_groups::GROUPS_MAX {
            return self
                .update::<1, usize>(groups, |words, _, _| words[0] = words[0].wrapping_add(1));
        }
        let mut counts = [0; few_groups::GROUPS_MAX];
        few_groups::count(&groups[self.rows.clone()], &mut counts[..self.group_count]);
        for (word, count) in self.words.iter_mut().step_by(self.width).zip(counts) {
            *word += count;
        }
    }

    fn add_exactly<T: Copy + Into<i128>>(&mut self, values: &[T], highs: &mut Vec<i64>) -> bool {
        if size_of::<T>() > size_of::<i64>() && !highs.is_empty() {
            // With a large scale, most decimals need both halves.
            highs.resize(self.group_count, 0);
            let mut fits = true;
            let (highs, flag) = (&mut highs[..], &mut fits);
            self.update::<1, T>(values, move |words, group, value| {
                if !try_add_wide(&mut words[0], &mut highs[group], value.into()) {
                    *flag = false;
                }
            });
            return fits;
        }
        let (mut deferred, rows) = (Vec::new(), self.rows.clone());
        let groups = &self.groups[rows.clone()];
        if let Some(sums) = few_groups::sums(&values[rows], groups, self.selected, self.group_count)
        {
            for (group, sum) in sums.enumerate() {
                if !try_add_low(&mut self.words[group * self.width], sum.into()) {
                    deferred.push((group, i128::from(sum)));
                }
            }
        } else {
            self.update::<1, T>(values, |words, group, value| {
                if !try_add_low(&mut words[0], value.into()) {
                    sum::defer(&mut deferred, group, value.into());
                }
            });
        }
        if !deferred.is_empty() {
            highs.resize(self.group_count, 0);
        }
        deferred.into_iter().all(|(group, value)| {
            try_add_wide(&mut self.words[group * self.width], &mut highs[group], value)
        })
    }
}
