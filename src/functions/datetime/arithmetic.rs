//! Timestamp arithmetic: `age`, `make_timestamp`, adding an interval in a time zone, and
//! clamping to the nanosecond range.
//!
//! Months and days are added on the local calendar; the rest of an interval is elapsed time.

use std::str::FromStr;
use std::sync::Arc;

use chrono::{DateTime, Datelike, Months, NaiveDate, TimeDelta};
use datafusion::arrow::array::{
    Array, ArrayRef, Int64Array, IntervalMonthDayNanoArray, TimestampMicrosecondArray,
    TimestampNanosecondArray,
};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, IntervalMonthDayNano, IntervalUnit, TimeUnit};
use datafusion::common::cast::{
    as_float64_array, as_int64_array, as_interval_mdn_array, as_timestamp_microsecond_array,
};
use datafusion::common::{Result, internal_err};
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, SimpleScalarUDF,
    Volatility,
};
use swath_common::error::{Error, ErrorCode};
use swath_common::time_zone::{local_to_utc, utc_to_local};
use swath_common::zone::Zone;

use super::{TIMESTAMP, nanos_per};
use crate::array_udf;

/// `age(to, from)`: the difference of two timestamps in years, months, days and a time.
pub(crate) fn age() -> ScalarUDF {
    let returned = DataType::Interval(IntervalUnit::MonthDayNano);
    let ages = |args: &[ColumnarValue]| {
        // The arguments may be dates, strings, or timestamps of any unit.
        let times: Vec<_> =
            args.iter().map(|time| time.cast_to(&TIMESTAMP, None)).collect::<Result<_>>()?;
        let arrays = ColumnarValue::values_to_arrays(&times)?;
        let (to, from) = (
            as_timestamp_microsecond_array(&arrays[0])?,
            as_timestamp_microsecond_array(&arrays[1])?,
        );
        let ages: IntervalMonthDayNanoArray = to
            .iter()
            .zip(from.iter())
            .map(|(to, from)| Some(calendar_difference(to?, from?)))
            .collect();
        Ok(ColumnarValue::Array(Arc::new(ages)))
    };
    let signature = Signature::any(2, Volatility::Immutable);
    SimpleScalarUDF::new_with_signature("age", signature, returned, Arc::new(ages)).into()
}

/// `make_timestamp(year, month, day, hour, minute, second)`. Invalid fields are an error.
pub(crate) fn make_timestamp() -> ScalarUDF {
    let mut arguments = vec![DataType::Int64; 5];
    arguments.push(DataType::Float64);
    array_udf("make_timestamp", arguments, TIMESTAMP, |arrays| {
        let integers = arrays[..5].iter().map(|array| as_int64_array(array));
        let integers: Vec<_> = integers.collect::<Result<_>>()?;
        let seconds = as_float64_array(&arrays[5])?;
        let time_of = |row: usize| -> Result<Option<i64>> {
            if arrays.iter().any(|array| array.is_null(row)) {
                return Ok(None);
            }
            let parts: Vec<i64> = integers.iter().map(|part| part.value(row)).collect();
            timestamp_from_parts(&parts, seconds.value(row)).map(Some).ok_or_else(|| {
                let parts: Vec<String> = parts.iter().map(ToString::to_string).collect();
                let error = format!(
                    "invalid timestamp fields: {}, {}",
                    parts.join(", "),
                    seconds.value(row)
                );
                Error::data(error)
                    .with_code(ErrorCode::DatetimeOverflow)
                    .hint("the date must exist; hours range from 0 to 23, minutes and seconds from 0 to 59")
                    .into()
            })
        };
        let times =
            (0..seconds.len()).map(time_of).collect::<Result<TimestampMicrosecondArray>>()?;
        Ok(Arc::new(times))
    })
}

/// Microseconds since 1970. `parts` are the year, month, day, hour and minute.
fn timestamp_from_parts(parts: &[i64], seconds: f64) -> Option<i64> {
    let part = |at: usize| u32::try_from(parts[at]).ok();
    let date = NaiveDate::from_ymd_opt(i32::try_from(parts[0]).ok()?, part(1)?, part(2)?)?;
    let micros = (seconds * 1e6).round();
    if !(0.0..60e6).contains(&micros) {
        return None;
    }
    let (whole, rest) = (micros as u32 / 1_000_000, micros as u32 % 1_000_000);
    let time = date.and_hms_micro_opt(part(3)?, part(4)?, whole, rest)?;
    Some(time.and_utc().timestamp_micros())
}

/// Subtracts field by field, as PostgreSQL does. Days are borrowed from the month of the earlier
/// timestamp.
fn calendar_difference(to: i64, from: i64) -> IntervalMonthDayNano {
    let (early, late, sign) = if to < from { (to, from, -1) } else { (from, to, 1) };
    let time = |micros| DateTime::from_timestamp_micros(micros).unwrap_or_default();
    let (early, late) = (time(early), time(late));
    let years = late.year() - early.year();
    let mut months = years * 12 + late.month() as i32 - early.month() as i32;
    let mut days = late.day() as i32 - early.day() as i32;
    let mut time_of_day = late.time() - early.time();
    if time_of_day < TimeDelta::zero() {
        time_of_day += TimeDelta::days(1);
        days -= 1;
    }
    if days < 0 {
        days += i32::from(early.num_days_in_month());
        months -= 1;
    }
    let nanos = time_of_day.num_nanoseconds().unwrap_or(0);
    IntervalMonthDayNano::new(sign * months, sign * days, i64::from(sign) * nanos)
}

/// The internal name of [`clamp_to_nanos`].
pub(crate) const CLAMP_TO_NANOS: &str = "swath_within_reach";

/// Converts microsecond timestamps to nanoseconds, saturating at both ends of the range.
pub fn clamp_to_nanos() -> ScalarUDF {
    ScalarUDF::new_from_impl(ClampToNanoseconds {
        signature: Signature::any(1, Volatility::Immutable),
    })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct ClampToNanoseconds {
    signature: Signature,
}

impl ScalarUDFImpl for ClampToNanoseconds {
    fn name(&self) -> &str {
        CLAMP_TO_NANOS
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, arguments: &[DataType]) -> Result<DataType> {
        match &arguments[0] {
            DataType::Timestamp(_, zone) => {
                Ok(DataType::Timestamp(TimeUnit::Nanosecond, zone.clone()))
            }
            other => internal_err!("{CLAMP_TO_NANOS} requires a timestamp, got {other}"),
        }
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let arrays = ColumnarValue::values_to_arrays(&args.args)?;
        let times = as_timestamp_microsecond_array(&arrays[0])?;
        let times: TimestampNanosecondArray = times.unary(|time| time.saturating_mul(1_000));
        let times = times.with_timezone_opt(match args.return_field.data_type() {
            DataType::Timestamp(_, zone) => zone.clone(),
            _ => None,
        });
        Ok(ColumnarValue::Array(Arc::new(times)))
    }
}

/// The internal name of [`add_zoned_interval`].
pub const ADD_ZONED_INTERVAL: &str = "swath_later";

/// Adds an interval to a TIMESTAMPTZ: months and days in local time, and the rest as elapsed time.
pub fn add_zoned_interval() -> ScalarUDF {
    ScalarUDF::new_from_impl(AddInterval { signature: Signature::any(2, Volatility::Immutable) })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct AddInterval {
    signature: Signature,
}

impl ScalarUDFImpl for AddInterval {
    fn name(&self) -> &str {
        ADD_ZONED_INTERVAL
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, arguments: &[DataType]) -> Result<DataType> {
        Ok(arguments[0].clone())
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let DataType::Timestamp(unit, Some(zone)) = args.args[0].data_type() else {
            return internal_err!("{ADD_ZONED_INTERVAL} requires a timestamp with a time zone");
        };
        let interval = DataType::Interval(IntervalUnit::MonthDayNano);
        let times = cast(&args.args[0].to_array(args.number_rows)?, &DataType::Int64)?;
        let spans = args.args[1].cast_to(&interval, None)?.to_array(args.number_rows)?;
        let (times, spans) = (as_int64_array(&times)?, as_interval_mdn_array(&spans)?);
        let parsed_zone = Zone::from_str(&zone)?;
        let shifted = times.iter().zip(spans.iter()).map(|(time, span)| match (time, span) {
            (Some(time), Some(span)) => add_interval(time, unit, span, &parsed_zone).map(Some),
            _ => Ok(None),
        });
        let shifted = shifted.collect::<Result<Int64Array>>()?;
        Ok(ColumnarValue::Array(cast(&shifted, args.return_field.data_type())?))
    }
}

/// Moves timestamps forwards or backwards by an interval. A result that is out of range becomes the
/// largest or smallest value.
pub fn shift_saturating(
    times: &ArrayRef,
    by: IntervalMonthDayNano,
    is_later: bool,
) -> Result<ArrayRef> {
    let DataType::Timestamp(unit, zone) = times.data_type() else {
        return internal_err!("cannot add an interval to {}", times.data_type());
    };
    let zone = Zone::from_str(zone.as_deref().unwrap_or("+00:00"))?;
    let (by, limit) = if is_later { (Some(by), i64::MAX) } else { (by.checked_neg(), i64::MIN) };
    let unit = nanos_per(*unit);
    let shift = |time: i64| {
        i64::try_from(add_interval_wide(i128::from(time) * unit, by?, &zone)? / unit).ok()
    };
    let integers = cast(times, &DataType::Int64)?;
    let shifted: Int64Array = as_int64_array(&integers)?.unary(|time| shift(time).unwrap_or(limit));
    Ok(cast(&shifted, times.data_type())?)
}

pub(super) fn add_interval(
    time: i64,
    unit: TimeUnit,
    span: IntervalMonthDayNano,
    zone: &Zone,
) -> Result<i64> {
    let sum = add_interval_wide(i128::from(time) * nanos_per(unit), span, zone);
    sum.and_then(|sum| i64::try_from(sum / nanos_per(unit)).ok()).ok_or_else(|| {
        let error = match sum.is_some() && unit == TimeUnit::Nanosecond {
            true => Error::far_timestamp("timestamp plus interval")
                .hint("cast the timestamp to TIMESTAMPTZ(6), which reaches the year 9999"),
            false => Error::data("timestamp plus interval is out of range")
                .with_code(ErrorCode::DatetimeOverflow),
        };
        error.into()
    })
}

/// Both `time` and the result are in nanoseconds since 1970.
fn add_interval_wide(mut time: i128, span: IntervalMonthDayNano, zone: &Zone) -> Option<i128> {
    const SECOND: i128 = 1_000_000_000;
    if span.months != 0 || span.days != 0 {
        let seconds = i64::try_from(time.div_euclid(SECOND)).ok()?;
        let local = DateTime::from_timestamp(utc_to_local(seconds, TimeUnit::Second, zone)?, 0)?;
        let months = Months::new(span.months.unsigned_abs());
        let local = match span.months < 0 {
            true => local.checked_sub_months(months)?,
            false => local.checked_add_months(months)?,
        };
        let local = local.checked_add_signed(TimeDelta::days(span.days.into()))?;
        let shifted = local_to_utc(local.timestamp(), TimeUnit::Second, zone)?;
        time += i128::from(shifted - seconds) * SECOND;
    }
    Some(time + i128::from(span.nanoseconds))
}

#[cfg(test)]
mod tests {
    use super::super::parse::parse_timestamp;
    use super::*;

    #[test]
    fn days_are_local_and_hours_are_elapsed_time() {
        let zone = Zone::from_str("America/New_York").expect("a zone");
        let check = |text: &str, span: (i32, i32, i64), expected: &str| {
            let time = |text| parse_timestamp(text, "%Y-%m-%d %H:%M").expect("a time") * 1_000;
            let span = IntervalMonthDayNano::new(span.0, span.1, span.2 * 3_600_000_000_000);
            let sum = add_interval(time(text), TimeUnit::Nanosecond, span, &zone);
            assert_eq!(sum.ok(), Some(time(expected)), "{text}");
        };
        check("2024-03-09 17:00", (0, 1, 0), "2024-03-10 16:00");
        check("2024-03-09 17:00", (0, 0, 24), "2024-03-10 17:00");
        // 2:30 local time, which the transition skips on that day.
        check("2024-03-09 07:30", (0, 1, 0), "2024-03-10 07:30");
        check("2024-03-31 16:00", (-1, 0, 0), "2024-02-29 17:00");
    }

    #[test]
    fn invalid_fields_make_no_timestamp() {
        assert_eq!(timestamp_from_parts(&[1970, 1, 1, 0, 0], 1.5), Some(1_500_000));
        assert_eq!(timestamp_from_parts(&[1970, 1, 1, 24, 0], 0.0), None);
        assert_eq!(timestamp_from_parts(&[1970, 13, 1, 0, 0], 0.0), None);
        assert_eq!(timestamp_from_parts(&[1970, 1, 1, 0, 0], 60.0), None);
        assert_eq!(timestamp_from_parts(&[1970, 1, 1, 0, 0], f64::NAN), None);
    }

    #[test]
    fn ages_are_counted_in_months_first() {
        let check = |to: &str, from: &str, expected: (i32, i32, i64)| {
            let time = |text| parse_timestamp(text, "%Y-%m-%d").expect("a date");
            let found = calendar_difference(time(to), time(from));
            assert_eq!((found.months, found.days, found.nanoseconds), expected, "{to} {from}");
        };
        check("2024-03-01", "2024-01-31", (1, 1, 0));
        check("2024-01-31", "2024-03-01", (-1, -1, 0));
        check("2024-12-31", "2000-01-01", (299, 30, 0));
        check("2024-01-01", "2024-01-01", (0, 0, 0));
        check("2023-01-01", "2022-12-31", (0, 1, 0));
        check("2001-04-10", "1957-06-13", (525, 27, 0));
    }
}
