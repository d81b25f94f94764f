//! `date_trunc` of an interval or a timestamp difference, which rounds towards zero.
//!
//! As in DuckDB, the months, the days and the time of an interval are not converted into each
//! other. A difference is days and a time of day.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{
    DataType, Int64Type, IntervalMonthDayNano, IntervalMonthDayNanoType,
};
use datafusion::common::Result;
use swath_common::error::{Error, ErrorCode};

use super::nanos_per;
use crate::errors::quote_value;
use crate::operators::NANOS_PER_DAY;

/// The length of a unit.
#[derive(Clone, Copy)]
enum Step {
    Months(i32),
    Days(i32),
    Nanos(i64),
}

/// Truncates durations, or intervals of months, days and nanoseconds, to a canonical unit.
pub(super) fn truncate_intervals(values: &ArrayRef, unit: &str) -> Result<ArrayRef> {
    let step = parse_step(unit)?;
    if let DataType::Duration(tick) = values.data_type() {
        let nanos = match step {
            Step::Months(_) => None,
            Step::Days(days) => Some(i64::from(days) * NANOS_PER_DAY),
            Step::Nanos(nanos) => Some(nanos),
        };
        let step = nanos.map(|nanos| (nanos / nanos_per(*tick) as i64).max(1));
        let ticks = cast(values, &DataType::Int64)?;
        let truncate = |ticks: i64| step.map_or(0, |step| ticks / step * step);
        let ticks = ticks.as_primitive::<Int64Type>().unary::<_, Int64Type>(truncate);
        return Ok(cast(&ticks, values.data_type())?);
    }
    let truncate = |IntervalMonthDayNano { months, days, nanoseconds }| match step {
        Step::Months(step) => IntervalMonthDayNano::new(months / step * step, 0, 0),
        Step::Days(step) => IntervalMonthDayNano::new(months, days / step * step, 0),
        Step::Nanos(step) => IntervalMonthDayNano::new(months, days, nanoseconds / step * step),
    };
    let intervals = values.as_primitive::<IntervalMonthDayNanoType>();
    Ok(Arc::new(intervals.unary::<_, IntervalMonthDayNanoType>(truncate)))
}

fn parse_step(unit: &str) -> Result<Step> {
    Ok(match unit {
        "millennium" => Step::Months(12_000),
        "century" => Step::Months(1200),
        "decade" => Step::Months(120),
        "year" | "isoyear" => Step::Months(12),
        "quarter" => Step::Months(3),
        "month" => Step::Months(1),
        "week" => Step::Days(7),
        "day" => Step::Days(1),
        "hour" => Step::Nanos(3_600_000_000_000),
        "minute" => Step::Nanos(60_000_000_000),
        "second" => Step::Nanos(1_000_000_000),
        "millisecond" => Step::Nanos(1_000_000),
        "microsecond" => Step::Nanos(1000),
        _ => {
            return Err(Error::sql(format!(
                "cannot truncate an interval to {}",
                quote_value(unit)
            ))
            .with_code(ErrorCode::InvalidParameterValue)
            .hint("use a unit such as 'year', 'day', 'hour' or 'second'")
            .into());
        }
    })
}
