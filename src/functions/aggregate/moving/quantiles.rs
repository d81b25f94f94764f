//! Moving order statistics. The values are sorted once, and a frame is a set of their ranks.

use std::cmp::max_by;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, ArrowPrimitiveType, AsArray, Float64Array, PrimitiveArray, UInt32Array,
    UInt32Builder,
};
use datafusion::arrow::compute::{SortOptions, sort_to_indices, take};
use datafusion::arrow::datatypes::{DataType, Decimal128Type, Float32Type, Float64Type};
use datafusion::common::Result;
use swath_common::values::canonical_nan::one_nan;

use super::rank_set::RankSet;
use super::{Frame, NO_VALUE, map_frames};
use crate::aggregate::frame_quantile;
use crate::aggregate::order_statistics::{double_between, interpolate};

/// The sorted values without NULLs, and the position of each row among them.
fn rank(values: &dyn Array) -> Result<(ArrayRef, Vec<u32>)> {
    let rows = sort_to_indices(values, Some(SortOptions::new(false, false)), None)?;
    let rows = rows.slice(0, values.len() - values.null_count());
    let mut ranks = vec![NO_VALUE; values.len()];
    for (rank, row) in rows.values().iter().enumerate() {
        ranks[*row as usize] = rank as u32;
    }
    Ok((take(values, &rows, None)?, ranks))
}

/// The ranks between which a quantile lies, and the weight of the second.
fn find_neighbors(set: &RankSet, fraction: f64) -> Option<(usize, usize, f64)> {
    let position = fraction * set.len().checked_sub(1)? as f64;
    let below = position as usize;
    let (low, weight) = (set.nth(below), position - below as f64);
    Some((low, if weight == 0.0 { low } else { set.nth(below + 1) }, weight))
}

pub(super) fn median<const N: usize>(
    values: &ArrayRef,
    frames: impl Iterator<Item = Frame<N>>,
) -> Result<ArrayRef> {
    match values.data_type() {
        DataType::Float32 => select::<Float32Type, N>(values, 0.5, frames, |a, b, _| a.midpoint(b)),
        DataType::Decimal128(..) => {
            select::<Decimal128Type, N>(values, 0.5, frames, |a, b, _| i128::midpoint(a, b))
        }
        _ => quantile(values, 0.5, frames),
    }
}

pub(super) fn quantile<const N: usize>(
    values: &ArrayRef,
    fraction: f64,
    frames: impl Iterator<Item = Frame<N>>,
) -> Result<ArrayRef> {
    if *values.data_type() == DataType::Float64 {
        return select::<Float64Type, N>(values, fraction, frames, double_between);
    }
    let (sorted, ranks) = rank(values.as_ref())?;
    let (mut lows, mut highs) = (UInt32Builder::new(), UInt32Builder::new());
    let weights = map_frames(RankSet::new(sorted.len()), &ranks, frames, |set| {
        let found = find_neighbors(set, fraction);
        lows.append_option(found.map(|(low, ..)| low as u32));
        highs.append_option(found.map(|(_, high, _)| high as u32));
        found.map_or(0.0, |(.., weight)| weight)
    })
    .collect::<Vec<f64>>();
    let lows = take(&sorted, &lows.finish(), None)?;
    interpolate(lows, &take(&sorted, &highs.finish(), None)?, &weights)
}

/// The quantiles of numbers. `between` gets two neighbors and the weight of the second.
fn select<T: ArrowPrimitiveType, const N: usize>(
    values: &ArrayRef,
    fraction: f64,
    frames: impl Iterator<Item = Frame<N>>,
    between: impl Fn(T::Native, T::Native, f64) -> T::Native,
) -> Result<ArrayRef> {
    let (sorted, ranks) = rank(values.as_ref())?;
    let sorted: &[T::Native] = sorted.as_primitive::<T>().values();
    let results = map_frames(RankSet::new(sorted.len()), &ranks, frames, |set| {
        let (low, high, weight) = find_neighbors(set, fraction)?;
        Some(if low == high { sorted[low] } else { between(sorted[low], sorted[high], weight) })
    });
    Ok(Arc::new(results.collect::<PrimitiveArray<T>>().with_data_type(values.data_type().clone())))
}

pub(super) fn discrete<const N: usize>(
    values: &ArrayRef,
    fraction: f64,
    frames: impl Iterator<Item = Frame<N>>,
) -> Result<ArrayRef> {
    let (sorted, ranks) = rank(one_nan(values).as_ref())?;
    let chosen = map_frames(RankSet::new(sorted.len()), &ranks, frames, |set| {
        frame_quantile::position(fraction, set.len()).map(|n| set.nth(n) as u32)
    });
    Ok(take(&sorted, &chosen.collect::<UInt32Array>(), None)?)
}

pub(super) fn mad<const N: usize>(
    values: &ArrayRef,
    frames: impl Iterator<Item = Frame<N>>,
) -> Result<ArrayRef> {
    let (sorted, ranks) = rank(one_nan(values).as_ref())?;
    let sorted: &[f64] = sorted.as_primitive::<Float64Type>().values();
    let results = map_frames(RankSet::new(sorted.len()), &ranks, frames, |set| {
        median_deviation(set.len(), |n| sorted[set.nth(n)])
    });
    Ok(Arc::new(results.collect::<Float64Array>()))
}

/// The half of the sorted values that is closest to the median is a run, found by binary search.
fn median_deviation(len: usize, nth: impl Fn(usize) -> f64) -> Option<f64> {
    let half = len.div_ceil(2);
    let median = f64::midpoint(nth(half.checked_sub(1)?), nth(len / 2));
    if !median.is_finite() {
        return Some(f64::NAN);
    }
    let (mut start, mut start_max) = (0, len - half);
    while start < start_max {
        let middle = usize::midpoint(start, start_max);
        match median - nth(middle) > nth(middle + half) - median {
            true => start = middle + 1,
            false => start_max = middle,
        }
    }
    let distance = |n: usize| (nth(n) - median).abs();
    let farthest = max_by(distance(start), distance(start + half - 1), f64::total_cmp);
    if len % 2 == 1 {
        return Some(farthest);
    }
    let outside = [start.wrapping_sub(1), start + half].into_iter().filter(|n| *n < len);
    Some(f64::midpoint(farthest, outside.map(distance).min_by(f64::total_cmp)?))
}
