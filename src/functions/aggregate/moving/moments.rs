//! Moving correlation, regression and moments, with two stacks for each range of the frame.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, Float64Array};
use datafusion::arrow::datatypes::Float64Type;
use datafusion::common::Result;
use swath_common::window::two_stacks::TwoStacks;

use super::Frame;
use crate::aggregate::higher_moments::PowerSums;
use crate::aggregate::statistical::{BivariateSums, Statistic, Sums, UnivariateSums, value_of};

pub(super) fn evaluate<const N: usize>(
    statistic: Statistic,
    args: &[ArrayRef],
    frames: impl Iterator<Item = Frame<N>>,
) -> Result<ArrayRef> {
    match args {
        [_] if statistic.is_higher_moment() => slide::<PowerSums, N>(statistic, args, frames),
        [_] => slide::<UnivariateSums, N>(statistic, args, frames),
        _ => slide::<BivariateSums, N>(statistic, args, frames),
    }
}

fn slide<S: Sums, const N: usize>(
    statistic: Statistic,
    args: &[ArrayRef],
    frames: impl Iterator<Item = Frame<N>>,
) -> Result<ArrayRef> {
    let [y, x] = [0, args.len() - 1].map(|index| args[index].as_primitive::<Float64Type>());
    let add = |sums: &mut S, row: usize| {
        if y.is_valid(row) && x.is_valid(row) {
            sums.add::<false>(y.value(row), x.value(row));
        }
    };
    let mut stacks: [TwoStacks<S>; N] = std::array::from_fn(|_| TwoStacks::default());
    let results = frames.map(|frame| {
        let mut total = S::default();
        for (stacks, rows) in stacks.iter_mut().zip(frame) {
            let (older, newer) = stacks.move_to(rows, add);
            for part in older.into_iter().chain([newer]).filter(|part| part.count() > 0) {
                if total.count() == 0 { total = *part } else { total.merge(part) }
            }
        }
        value_of(&total, statistic)
    });
    Ok(Arc::new(results.collect::<Result<Float64Array>>()?))
}
