//! `date_diff` and `date_sub`: the distance of two times in units of a date part.
//!
//! Both compute with whole microseconds, so they are exact over any distance.

use std::ops::Range;
use std::str::FromStr;
use std::sync::Arc;

use chrono::{Datelike, NaiveDate};
use datafusion::arrow::array::{Array, ArrayRef, AsArray, Int64Array, new_null_array};
use datafusion::arrow::compute::{cast, try_binary};
use datafusion::arrow::datatypes::{DataType, Int64Type, TimeUnit};
use datafusion::common::{DataFusionError, Result, internal_err};
use datafusion::logical_expr::{ColumnarValue, ScalarUDF};
use swath_common::calendar::civil_from_days;
use swath_common::error::{Error, ErrorCode};
use swath_common::sql_type::sql_type_name;
use swath_common::time_zone::{is_utc, ticks_per_second, utc_to_local};
use swath_common::zone::Zone;

use super::parts::unit_of_date_part;
use super::{MICROS_PER_DAY, not_a_time};
use crate::errors::{quote_value, wrong_argument_type};
use crate::polymorphic_function::{Call, polymorphic_udf};

/// The days of the years 1 to 9999 since 1970, in which `civil_from_days` is right.
const CALENDAR_DAYS: Range<i64> = -719_162..2_932_897;

/// The internal name of `date_diff(part, start, end)`.
pub const DATE_DIFF: &str = "swath_date_diff";
/// The internal name of `date_sub(part, start, end)`.
pub const DATE_SUB: &str = "swath_date_sub";

pub(crate) fn functions() -> [ScalarUDF; 2] {
    [
        polymorphic_udf(&[DATE_DIFF], &[3], check_types, |call| measure(call, count_boundaries)),
        polymorphic_udf(&[DATE_SUB], &[3], check_types, |call| measure(call, count_complete)),
    ]
}

/// Checks a part that is known before the function with the internal name `function` runs.
///
/// # Errors
/// If no distance can be measured in it.
pub fn check_part(function: &str, part: &str) -> Result<(), Error> {
    Unit::parse(function, part).map(drop)
}

#[derive(Debug, Clone, Copy)]
enum Unit {
    Micros(i64),
    Days(i64),
    Months(i64),
    Years(i64),
    IsoYear,
}

impl Unit {
    fn parse(function: &str, part: &str) -> Result<Unit, Error> {
        Ok(match unit_of_date_part(part).as_str() {
            "microsecond" => Unit::Micros(1),
            "millisecond" => Unit::Micros(1_000),
            "second" => Unit::Micros(1_000_000),
            "minute" => Unit::Micros(60_000_000),
            "hour" => Unit::Micros(3_600_000_000),
            "day" => Unit::Days(1),
            "week" => Unit::Days(7),
            "month" => Unit::Months(1),
            "quarter" => Unit::Months(3),
            "year" => Unit::Years(1),
            "decade" => Unit::Years(10),
            "century" => Unit::Years(100),
            "millennium" => Unit::Years(1_000),
            "isoyear" => Unit::IsoYear,
            _ => {
                let hint = "valid parts: 'year', 'quarter', 'month', 'week', 'day', 'hour', \
                            'minute', 'second'";
                return Err(invalid_part(function, part).hint(hint));
            }
        })
    }
}

fn invalid_part(function: &str, part: &str) -> Error {
    Error::sql(format!("invalid date part {} for {}", quote_value(part), public_name(function)))
        .with_code(ErrorCode::InvalidParameterValue)
}

fn public_name(function: &str) -> &str {
    function.trim_start_matches("swath_")
}

fn is_time_of_day(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Time32(_) | DataType::Time64(_))
}

fn has_date(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Date32 | DataType::Date64 | DataType::Timestamp(..))
}

fn check_types(function: &str, types: &[DataType]) -> Result<DataType> {
    let function = public_name(function);
    let [part, times @ ..] = types else { return internal_err!("{function} requires arguments") };
    if !part.is_string() && !part.is_null() {
        return Err(wrong_argument_type(function, "a date part such as 'day' first", part).into());
    }
    let is_invalid = |it: &&DataType| !has_date(it) && !is_time_of_day(it) && !it.is_null();
    if let Some(invalid) = times.iter().find(is_invalid) {
        return Err(not_a_time(function, invalid).into());
    }
    if let Some(dated) = times.iter().find(|it| has_date(it))
        && times.iter().any(is_time_of_day)
    {
        let given = sql_type_name(dated);
        return Err(Error::sql(format!("`{function}` cannot compare a TIME with a {given}"))
            .with_code(ErrorCode::DatatypeMismatch)
            .hint("add a date to the time: DATE '2024-03-15' + t")
            .into());
    }
    Ok(DataType::Int64)
}

/// One value of an argument, in microseconds.
#[derive(Clone, Copy)]
struct Moment<'a> {
    micros: i64,
    /// `None` if `micros` is the local time already.
    zone: Option<&'a Zone>,
}

impl Moment<'_> {
    fn local_micros(self) -> Option<i64> {
        match self.zone {
            Some(zone) => utc_to_local(self.micros, TimeUnit::Microsecond, zone),
            None => Some(self.micros),
        }
    }

    fn epoch_day(self) -> Option<i64> {
        Some(self.local_micros()?.div_euclid(MICROS_PER_DAY))
    }

    fn date(self) -> Option<NaiveDate> {
        NaiveDate::from_epoch_days(self.epoch_day()?.try_into().ok()?)
    }

    /// The months since the start of the year 0.
    #[inline(always)]
    fn month_number(self) -> Option<i64> {
        let day = self.epoch_day()?;
        if !CALENDAR_DAYS.contains(&day) {
            return self.date().map(month_number);
        }
        let (year, month, _) = civil_from_days(day as i32);
        Some(i64::from(year * 12 + month - 1))
    }

    /// The instant at which its local hour, or another unit of this length, starts.
    fn truncated(self, length: i64) -> Option<i64> {
        self.micros.checked_sub(self.local_micros()?.rem_euclid(length))
    }
}

/// What `date_diff` counts. `None` if a value is out of range.
#[inline(always)]
fn count_boundaries(unit: Unit, start: Moment<'_>, end: Moment<'_>) -> Option<i64> {
    let month = Moment::month_number;
    let year = |moment| Some(month(moment)?.div_euclid(12));
    let iso_year = |moment: Moment<'_>| Some(i64::from(moment.date()?.iso_week().year()));
    match unit {
        Unit::Micros(length) => {
            Some(end.truncated(length)?.checked_sub(start.truncated(length)?)? / length)
        }
        Unit::Days(length) => Some((end.epoch_day()? - start.epoch_day()?) / length),
        // A division by a variable takes longer than all the rest.
        Unit::Months(1) => Some(month(end)? - month(start)?),
        Unit::Years(1) => Some(year(end)? - year(start)?),
        Unit::Months(length) => {
            Some(month(end)?.div_euclid(length) - month(start)?.div_euclid(length))
        }
        Unit::Years(length) => Some(year(end)? / length - year(start)? / length),
        Unit::IsoYear => Some(iso_year(end)? - iso_year(start)?),
    }
}

/// What `date_sub` counts. Days and shorter units are elapsed time.
fn count_complete(unit: Unit, start: Moment<'_>, end: Moment<'_>) -> Option<i64> {
    let elapsed = || end.micros.checked_sub(start.micros);
    let months = || {
        if start.micros <= end.micros {
            return complete_months(start, end);
        }
        complete_months(end, start).map(|months| -months)
    };
    Some(match unit {
        Unit::Micros(length) => elapsed()? / length,
        Unit::Days(length) => elapsed()? / (length * MICROS_PER_DAY),
        Unit::Months(length) => months()? / length,
        Unit::Years(length) => months()? / (length * 12),
        Unit::IsoYear => months()? / 12,
    })
}

fn month_number(date: NaiveDate) -> i64 {
    i64::from(date.year()) * 12 + i64::from(date.month0())
}

/// The last day of a month completes the months that start on a later day of a longer one.
fn complete_months(early: Moment<'_>, late: Moment<'_>) -> Option<i64> {
    let time_of_day = |moment: Moment<'_>| Some(moment.local_micros()?.rem_euclid(MICROS_PER_DAY));
    let from = early.date()?;
    let to = late.date()?;
    let start = (from.day().min(to.num_days_in_month().into()), time_of_day(early)?);
    let is_incomplete = (to.day(), time_of_day(late)?) < start;
    // When the clocks go back, the later instant may have the earlier local time.
    Some((month_number(to) - month_number(from) - i64::from(is_incomplete)).max(0))
}

/// The values of an argument, in microseconds since 1970 or since midnight.
struct Times {
    micros: Int64Array,
    zone: Option<Zone>,
}

impl Times {
    fn new(function: &str, times: &ArrayRef) -> Result<Self> {
        let ticks = cast(times, &DataType::Int64)?;
        let ticks = ticks.as_primitive::<Int64Type>();
        let multiplied = |factor: i64| {
            ticks.try_unary(|tick| tick.checked_mul(factor).ok_or_else(|| out_of_range(function)))
        };
        let micros = match times.data_type() {
            DataType::Date32 => multiplied(MICROS_PER_DAY)?,
            DataType::Date64 => multiplied(1_000)?,
            DataType::Timestamp(unit, _) | DataType::Time32(unit) | DataType::Time64(unit) => {
                match unit {
                    TimeUnit::Nanosecond => ticks.unary(|nanos| nanos.div_euclid(1_000)),
                    TimeUnit::Microsecond => ticks.clone(),
                    coarse => multiplied(1_000_000 / ticks_per_second(*coarse))?,
                }
            }
            _ => Int64Array::new_null(times.len()),
        };
        let zone = match times.data_type() {
            DataType::Timestamp(_, Some(zone)) if !is_utc(zone) => Some(Zone::from_str(zone)?),
            _ => None,
        };
        Ok(Times { micros, zone })
    }

    fn moment(&self, micros: i64) -> Moment<'_> {
        Moment { micros, zone: self.zone.as_ref() }
    }
}

fn out_of_range(function: &str) -> Error {
    Error::data(format!("the arguments of `{}` are out of range", public_name(function)))
        .with_code(ErrorCode::DatetimeOverflow)
}

fn measure(
    call: &Call<'_>,
    count: impl Fn(Unit, Moment<'_>, Moment<'_>) -> Option<i64>,
) -> Result<ArrayRef> {
    let starts = Times::new(call.name, &call.array(1)?)?;
    let ends = Times::new(call.name, &call.array(2)?)?;
    let are_times_of_day = call.args.iter().any(|arg| is_time_of_day(&arg.data_type()));
    let unit_of = |part: &str| match Unit::parse(call.name, part)? {
        unit if !are_times_of_day || matches!(unit, Unit::Micros(_)) => Ok(unit),
        _ => Err(invalid_part(call.name, part)
            .hint("valid parts of a TIME: 'hour', 'minute', 'second', 'millisecond'")),
    };
    let distance = |unit: Unit, start: i64, end: i64| {
        let distance = count(unit, starts.moment(start), ends.moment(end));
        distance.ok_or_else(|| DataFusionError::from(out_of_range(call.name)))
    };
    let distances: Int64Array = match &call.args[0] {
        ColumnarValue::Scalar(part) => {
            let Some(part) = part.try_as_str().flatten() else {
                return Ok(new_null_array(&DataType::Int64, call.row_count));
            };
            let unit = unit_of(part)?;
            try_binary(&starts.micros, &ends.micros, |start, end| Ok(distance(unit, start, end)?))?
        }
        ColumnarValue::Array(parts) => {
            let parts = cast(parts, &DataType::Utf8View)?;
            let rows = parts.as_string_view().iter().zip(starts.micros.iter().zip(&ends.micros));
            let distances = rows.map(|row| match row {
                (Some(part), (Some(start), Some(end))) => {
                    distance(unit_of(part)?, start, end).map(Some)
                }
                _ => Ok(None),
            });
            distances.collect::<Result<_>>()?
        }
    };
    Ok(Arc::new(distances))
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST_DAY: i64 = -719_162;

    fn moment(day: i64, time_of_day: i64) -> Moment<'static> {
        Moment { micros: day * MICROS_PER_DAY + time_of_day, zone: None }
    }

    fn days_in_month(year: i64, month: i64) -> i64 {
        let is_leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);
        match month {
            2 => 28 + i64::from(is_leap),
            4 | 6 | 9 | 11 => 30,
            _ => 31,
        }
    }

    /// Walks from 0001-01-01 to the year 9999, and counts what it passes.
    #[test]
    fn distances_agree_with_counting_over_ten_thousand_years() {
        let tenth = 100_000;
        let start = moment(FIRST_DAY, tenth);
        let mut days = 0;
        for months in 0..9_999 * 12 {
            let year = 1 + months / 12;
            // The boundaries and the complete units up to the first day of this month.
            let expected = [
                (Unit::Micros(1), days * MICROS_PER_DAY, days * MICROS_PER_DAY),
                (Unit::Micros(1_000_000), days * 86_400, days * 86_400),
                (Unit::Days(1), days, days),
                (Unit::Days(7), days / 7, days / 7),
                (Unit::Months(1), months, months),
                (Unit::Months(3), months / 3, months / 3),
                (Unit::Years(1), year - 1, year - 1),
                (Unit::Years(100), year / 100, (year - 1) / 100),
            ];
            let end = moment(FIRST_DAY + days, tenth);
            for (unit, boundaries, complete) in expected {
                assert_eq!(count_boundaries(unit, start, end), Some(boundaries), "{unit:?} {days}");
                assert_eq!(
                    count_boundaries(unit, end, start),
                    Some(-boundaries),
                    "{unit:?} {days}"
                );
                assert_eq!(count_complete(unit, start, end), Some(complete), "{unit:?} {days}");
                assert_eq!(count_complete(unit, end, start), Some(-complete), "{unit:?} {days}");
            }
            let just_before = moment(FIRST_DAY + days, tenth - 1);
            for (unit, count) in [(Unit::Days(1), days), (Unit::Months(1), months)] {
                assert_eq!(count_complete(unit, start, just_before), Some((count - 1).max(0)));
            }
            days += days_in_month(year, 1 + months % 12);
        }
    }

    #[test]
    fn days_and_weeks_are_those_of_the_local_calendar() {
        let zone = Zone::from_str("America/New_York").expect("a zone");
        let hour = 3_600_000_000;
        // Midnight of 2024-03-09 and of 2024-03-16, with a clock change between them.
        let start = Moment { zone: Some(&zone), ..moment(19_791, 5 * hour) };
        let end = Moment { zone: Some(&zone), ..moment(19_798, 4 * hour) };
        assert_eq!(count_boundaries(Unit::Days(1), start, end), Some(7));
        assert_eq!(count_boundaries(Unit::Days(7), start, end), Some(1));
        assert_eq!(count_boundaries(Unit::Micros(hour), start, end), Some(7 * 24 - 1));
    }

    #[test]
    fn a_distance_that_no_integer_holds_has_no_result() {
        let first = moment(0, i64::MIN);
        let last = moment(0, i64::MAX);
        assert_eq!(count_complete(Unit::Micros(1), first, last), None);
        assert_eq!(count_boundaries(Unit::Months(1), first, last), None);
    }
}
