//! Date parts: their alternative names, and the parts that neither DataFusion nor a macro can
//! extract.

use std::str::FromStr;
use std::sync::Arc;

use chrono::{DateTime, Offset, TimeZone};
use datafusion::arrow::array::{
    Array, ArrayRef, Int64Array, IntervalMonthDayNanoArray, StringViewBuilder, new_empty_array,
};
use datafusion::arrow::datatypes::{
    DataType, Float64Type, IntervalMonthDayNano, IntervalUnit, TimeUnit,
};
use datafusion::common::Result;
use datafusion::common::cast::{
    as_int64_array, as_string_view_array, as_timestamp_microsecond_array,
};
use datafusion::logical_expr::{ColumnarValue, ScalarUDF};
use swath_common::error::{Error, ErrorCode};
use swath_common::zone::Zone;

use super::{MICROS_PER_DAY, TIMESTAMP};
use crate::array_function::array_udf;
use crate::errors::{quote_value, wrong_argument_type};
use crate::polymorphic_function::polymorphic_udf;

/// The parts that the kernel of `date_part` extracts.
pub const KERNEL_PARTS: [&str; 16] = [
    "year",
    "quarter",
    "month",
    "week",
    "day",
    "hour",
    "minute",
    "second",
    "millisecond",
    "microsecond",
    "nanosecond",
    "dow",
    "isodow",
    "doy",
    "isoyear",
    "epoch",
];

/// `swath_date_part_name(part, valid)` returns the canonical name of a date part, or an error if it
/// is not in `valid`, a comma-separated list.
pub const PART_NAME: &str = "swath_date_part_name";

/// The Julian day number of 1970-01-01.
const JULIAN_EPOCH: i64 = 2_440_588;

/// The canonical name of a date part: `d`, `days` and `dayofmonth` become `day`.
pub fn canonical_date_part(text: &str) -> String {
    let lower = text.to_lowercase();
    let one = match lower.strip_suffix('s') {
        Some(one) if one.len() > 2 => one,
        _ => &lower,
    };
    let known = match one {
        "y" | "yr" | "yrs" => "year",
        "qtr" => "quarter",
        "mon" => "month",
        "w" | "weekofyear" => "week",
        "d" | "dayofmonth" => "day",
        "dayofweek" | "weekday" => "dow",
        "dayofyear" => "doy",
        "h" | "hr" | "hrs" => "hour",
        "m" | "min" => "minute",
        "s" | "sec" => "second",
        "ms" | "msec" | "msecond" => "millisecond",
        "us" | "usec" | "usecond" => "microsecond",
        "c" | "centurie" | "cent" => "century",
        "dec" => "decade",
        "mil" | "millennia" | "millenium" => "millennium",
        "jd" => "julian",
        other => other,
    };
    known.to_string()
}

/// The unit in which a date part advances, for truncation and differences: that of `dow` is `day`.
pub fn unit_of_date_part(text: &str) -> String {
    match canonical_date_part(text).as_str() {
        "dow" | "isodow" | "doy" | "julian" => "day",
        "yearweek" => "week",
        "epoch" => "second",
        other => other,
    }
    .to_string()
}

/// The functions of this module. Which temporal types they accept is checked only when they are
/// evaluated, because `date_part` with a computed part plans a call for every part.
pub(crate) fn functions() -> Vec<ScalarUDF> {
    let interval = DataType::Interval(IntervalUnit::MonthDayNano);
    vec![
        polymorphic_udf(
            &["swath_timezone"],
            &[1],
            |_, types| check_temporal(&types[0], utc_offsets).map(|()| DataType::Int64),
            |call| utc_offsets(&call.array(0)?),
        ),
        polymorphic_udf(
            &["swath_julian"],
            &[1],
            |_, types| check_temporal(&types[0], julian_days).map(|()| DataType::Float64),
            |call| julian_days(&call.array(0)?),
        ),
        array_udf("to_microseconds", vec![DataType::Int64], interval, to_microseconds),
        array_udf(PART_NAME, vec![DataType::Utf8View; 2], DataType::Utf8View, part_names),
    ]
}

/// Gives the error of a function for a type that `date_part` does not accept with any part.
fn check_temporal(given: &DataType, function: fn(&ArrayRef) -> Result<ArrayRef>) -> Result<()> {
    if given.is_temporal() || given.is_string() {
        return Ok(());
    }
    function(&new_empty_array(given)).map(drop)
}

/// The seconds by which the zone of each value is ahead of UTC.
fn utc_offsets(times: &ArrayRef) -> Result<ArrayRef> {
    let offsets: Int64Array = match times.data_type() {
        DataType::Timestamp(_, Some(zone)) => {
            let zone = Zone::from_str(zone)?;
            as_timestamp_microsecond_array(&to_utc_micros(times)?)?
                .unary_opt(|time| offset_seconds(time, &zone))
        }
        DataType::Timestamp(..) | DataType::Time32(_) | DataType::Time64(_) | DataType::Null => {
            Int64Array::new(vec![0; times.len()].into(), times.logical_nulls())
        }
        other => {
            let given = swath_common::sql_type::sql_type_name(other);
            let error = Error::sql(format!(
                "`timezone`, `timezone_hour` and `timezone_minute` require a time or timestamp, got {given}"
            ));
            let error = error.subject("timezone_hour").subject("timezone_minute");
            return Err(error
                .with_code(ErrorCode::DatatypeMismatch)
                .hint("add a cast: x::TIMESTAMPTZ")
                .into());
        }
    };
    Ok(Arc::new(offsets))
}

/// Days and their fraction, by the local date and time.
fn julian_days(times: &ArrayRef) -> Result<ArrayRef> {
    let zone = match times.data_type() {
        DataType::Timestamp(_, zone) => zone.as_deref().map(Zone::from_str).transpose()?,
        DataType::Date32 | DataType::Date64 | DataType::Null => None,
        other => {
            let error = wrong_argument_type("julian", "a date or timestamp", other);
            return Err(error.hint("add a cast: x::TIMESTAMP").into());
        }
    };
    let times = to_utc_micros(times)?;
    let days = as_timestamp_microsecond_array(&times)?.unary_opt::<_, Float64Type>(|time| {
        let offset = zone.as_ref().map_or(Some(0), |zone| offset_seconds(time, zone))?;
        let local = time.checked_add(offset * 1_000_000)?;
        let fraction = local.rem_euclid(MICROS_PER_DAY) as f64 / MICROS_PER_DAY as f64;
        Some((local.div_euclid(MICROS_PER_DAY) + JULIAN_EPOCH) as f64 + fraction)
    });
    Ok(Arc::new(days))
}

fn to_utc_micros(times: &ArrayRef) -> Result<ArrayRef> {
    let wanted = match times.data_type() {
        DataType::Timestamp(_, zone) => DataType::Timestamp(TimeUnit::Microsecond, zone.clone()),
        _ => TIMESTAMP,
    };
    ColumnarValue::Array(Arc::clone(times)).cast_to(&wanted, None)?.into_array(times.len())
}

fn offset_seconds(micros: i64, zone: &Zone) -> Option<i64> {
    let utc = DateTime::from_timestamp_micros(micros)?.naive_utc();
    Some(zone.offset_from_utc_datetime(&utc).fix().local_minus_utc().into())
}

/// Multiplying an interval would go through DOUBLE, which cannot hold every count.
fn to_microseconds(arrays: &[ArrayRef]) -> Result<ArrayRef> {
    let spans: IntervalMonthDayNanoArray = as_int64_array(&arrays[0])?.try_unary(|micros| {
        let span = micros.checked_mul(1_000).map(|nanos| IntervalMonthDayNano::new(0, 0, nanos));
        span.ok_or_else(|| {
            Error::data(format!("an interval of {micros} microseconds is out of range"))
                .with_code(ErrorCode::DatetimeOverflow)
                .hint("for more than 292 years, use to_days")
        })
    })?;
    Ok(Arc::new(spans))
}

fn part_names(arrays: &[ArrayRef]) -> Result<ArrayRef> {
    let pairs = as_string_view_array(&arrays[0])?.iter().zip(as_string_view_array(&arrays[1])?);
    let mut names = StringViewBuilder::new();
    for (part, valid) in pairs {
        let Some((part, valid)) = part.zip(valid) else {
            names.append_null();
            continue;
        };
        let name = canonical_date_part(part);
        if !valid.split(',').any(|known| known == name) {
            return Err(Error::data(format!("invalid date part {}", quote_value(part)))
                .with_code(ErrorCode::InvalidParameterValue)
                .hint(format!("valid parts: {}", valid.replace(',', ", ")))
                .into());
        }
        names.append_value(name);
    }
    Ok(Arc::new(names.finish()))
}
