//! `range` and `generate_series` of instants in a named zone, with a step of days or months, and of
//! timestamps in microseconds, which DataFusion would cast to nanoseconds.
//!
//! Each value is the one before plus the step, as `+` computes it. DataFusion 55 ends a series at a
//! local time that a daylight saving transition skips or repeats, and knows none after 2099.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, Int64Builder, ListBuilder};
use datafusion::arrow::compute::{CastOptions, cast, cast_with_options};
use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::Result;
use datafusion::common::cast::{as_int64_array, as_interval_mdn_array};
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs};
use swath_common::time_zone::UTC;
use swath_common::zone::{Zone, is_named};

use super::arithmetic::add_interval;

/// The lists for a start, a stop and a step that is not zero. `None` for other kinds of series.
pub(crate) fn zoned_series(
    args: &ScalarFunctionArgs,
    includes_stop: bool,
) -> Result<Option<ArrayRef>> {
    let DataType::Timestamp(unit, name) = args.args[0].data_type() else { return Ok(None) };
    let arrays = ColumnarValue::values_to_arrays(&args.args)?;
    let steps = as_interval_mdn_array(&arrays[2])?;
    let is_local = name.as_deref().is_some_and(is_named)
        && steps.iter().flatten().any(|step| step.months != 0 || step.days != 0);
    if unit == TimeUnit::Nanosecond && !is_local {
        return Ok(None);
    }
    let zone: Zone = name.as_deref().unwrap_or(UTC).parse()?;
    let instants = DataType::Timestamp(unit, name);
    let strict = CastOptions { safe: false, ..CastOptions::default() };
    let ticks =
        |times: &ArrayRef| cast(&cast_with_options(times, &instants, &strict)?, &DataType::Int64);
    let (starts, stops) = (ticks(&arrays[0])?, ticks(&arrays[1])?);
    let bounds = as_int64_array(&starts)?.iter().zip(as_int64_array(&stops)?);
    let mut lists = ListBuilder::with_capacity(Int64Builder::new(), steps.len());
    for ((start, stop), step) in bounds.zip(steps) {
        let (Some(start), Some(stop), Some(step)) = (start, stop, step) else {
            lists.append_null();
            continue;
        };
        let add = |time: i64| add_interval(time, unit, step, &zone);
        let is_ascending = add(start)? >= start;
        let precedes = |one: i64, other: i64| if is_ascending { one < other } else { one > other };
        // A step with parts of both signs can stop advancing.
        let next = |time: &i64| add(*time).ok().filter(|next| precedes(*time, *next));
        let times = std::iter::successors(Some(start), next)
            .take_while(|time| precedes(*time, stop) || includes_stop && *time == stop);
        lists.append_value(times.map(Some));
    }
    let lists: ArrayRef = Arc::new(lists.finish());
    Ok(Some(cast(&lists, args.return_type())?))
}
