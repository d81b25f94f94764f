//! Quantile selection for values of any orderable type, in the order of ORDER BY.
//!
//! Times and intervals are interpolated in integer arithmetic, so the result keeps the unit and the
//! time zone of its input. Types without values in between give the lower neighbor.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, Float64Array, Int64Array, IntervalMonthDayNanoArray, UInt64Array,
    make_array,
};
use datafusion::arrow::compute::{cast, take};
use datafusion::arrow::datatypes::{
    DataType, Float64Type, Int64Type, IntervalMonthDayNano, IntervalMonthDayNanoType, IntervalUnit,
    TimeUnit,
};
use datafusion::common::Result;
use swath_common::comparison_key::{comparator, interval_length};
use swath_common::error::{Error, ErrorCode};

use crate::operators::NANOS_PER_DAY;

/// The error for a fraction that is NULL, not constant where it must be, or out of range.
pub(super) fn invalid_fraction(found: &str) -> Error {
    Error::sql(format!("the fraction of a quantile must be a number from 0 to 1, got {found}"))
        .with_code(ErrorCode::InvalidParameterValue)
        .hint("for the 75th percentile, use 0.75")
}

/// The interpolated quantile of each group of rows of `values`; NULL for an empty group.
pub(super) fn continuous_quantiles(
    values: &ArrayRef,
    groups: Vec<Vec<usize>>,
    fraction: f64,
    is_distinct: bool,
) -> Result<ArrayRef> {
    let compare = comparator(values)?;
    let (mut lows, mut highs, mut weights) = (Vec::new(), Vec::new(), Vec::new());
    for mut rows in groups {
        if is_distinct {
            rows.sort_unstable_by(|a, b| compare(*a, *b));
            rows.dedup_by(|a, b| compare(*a, *b).is_eq());
        }
        let rank = fraction * rows.len().saturating_sub(1) as f64;
        let neighbors = (!rows.is_empty()).then(|| {
            let (_, low, above) =
                rows.select_nth_unstable_by(rank as usize, |a, b| compare(*a, *b));
            (*low, above.iter().copied().min_by(|a, b| compare(*a, *b)).unwrap_or(*low))
        });
        lows.push(neighbors.map(|(low, _)| low as u64));
        highs.push(neighbors.map(|(_, high)| high as u64));
        weights.push(rank.fract());
    }
    let lows = take(values, &UInt64Array::from(lows), None)?;
    let highs = take(values, &UInt64Array::from(highs), None)?;
    interpolate(lows, &highs, &weights)
}

pub(super) fn interpolate(lows: ArrayRef, highs: &ArrayRef, weights: &[f64]) -> Result<ArrayRef> {
    match lows.data_type() {
        DataType::Timestamp(unit, _) | DataType::Duration(unit) | DataType::Time64(unit) => {
            let is_nanos = *unit == TimeUnit::Nanosecond;
            let (from, to) = (cast(&lows, &DataType::Int64)?, cast(highs, &DataType::Int64)?);
            let pairs = from.as_primitive::<Int64Type>().iter().zip(to.as_primitive::<Int64Type>());
            let ticks: Int64Array = pairs
                .zip(weights)
                .map(|((low, high), weight)| {
                    i64::try_from(between(low?.into(), high?.into(), *weight, is_nanos)).ok()
                })
                .collect();
            // Unlike a cast, this cannot shift the ticks by the offset of the time zone.
            let data = ticks.into_data().into_builder().data_type(lows.data_type().clone());
            Ok(make_array(data.build()?))
        }
        DataType::Interval(IntervalUnit::MonthDayNano) => {
            let from = lows.as_primitive::<IntervalMonthDayNanoType>();
            let pairs = from.iter().zip(highs.as_primitive::<IntervalMonthDayNanoType>());
            let intervals: IntervalMonthDayNanoArray = pairs
                .zip(weights)
                .map(|((low, high), weight)| Some(interval_between(low?, high?, *weight)))
                .collect();
            Ok(Arc::new(intervals))
        }
        float @ (DataType::Float32 | DataType::Float64) => {
            let (from, to) = (cast(&lows, &DataType::Float64)?, cast(highs, &DataType::Float64)?);
            let pairs =
                from.as_primitive::<Float64Type>().iter().zip(to.as_primitive::<Float64Type>());
            let doubles: Float64Array = pairs
                .zip(weights)
                .map(|((low, high), weight)| Some(double_between(low?, high?, *weight)))
                .collect();
            Ok(cast(&doubles, float)?)
        }
        _ => Ok(lows),
    }
}

/// Interpolates between two doubles, which may be infinite or too far apart to subtract.
pub(super) fn double_between(low: f64, high: f64, weight: f64) -> f64 {
    match high - low {
        _ if weight == 0.0 => low,
        _ if weight == 0.5 => low.midpoint(high),
        distance if distance.is_finite() => low + distance * weight,
        _ => low * (1.0 - weight) + high * weight,
    }
}

/// Interpolates between two integers. Nanoseconds that differ by whole microseconds give whole
/// microseconds, because further digits would only show the rounding error of the weight.
fn between(low: i128, high: i128, weight: f64, is_nanos: bool) -> i128 {
    let step = if is_nanos && (high - low) % 1_000 == 0 { 1_000 } else { 1 };
    let steps = (((high - low) / step) as f64 * weight).round() as i128;
    (low + steps * step).min(high)
}

fn interval_between(
    low: IntervalMonthDayNano,
    high: IntervalMonthDayNano,
    weight: f64,
) -> IntervalMonthDayNano {
    let nanos = between(interval_length(low), interval_length(high), weight, true);
    if nanos == interval_length(low) {
        return low;
    }
    let day = i128::from(NANOS_PER_DAY);
    let (days, time) = (nanos / day, (nanos % day) as i64);
    match i32::try_from(days) {
        Ok(days) => IntervalMonthDayNano::new(0, days, time),
        Err(_) => IntervalMonthDayNano::new((days / 30) as i32, (days % 30) as i32, time),
    }
}
