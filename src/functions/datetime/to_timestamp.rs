//! Corrections to `to_timestamp(seconds)`, which has microseconds here. DataFusion 55 returns the
//! year 2262 for every DOUBLE that is too large and 1970 for NaN, and counts integer seconds from
//! 1970 in local time.
//!
//! In this function and its variants for other units, a valid timestamp that the unit cannot
//! hold is an error that TRY does not turn into NULL, daylight saving time continues after
//! 2099, a string without a format is read as in a cast to TIMESTAMPTZ, and a time is
//! truncated toward the past.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use chrono::format::{Fixed, Item, Numeric, Parsed, StrftimeItems, parse};
use chrono::{NaiveDate, NaiveDateTime};
use datafusion::arrow::array::{Array, ArrayRef, AsArray, StringArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::compute::kernels::cmp::eq;
use datafusion::arrow::compute::kernels::zip::zip;
use datafusion::arrow::datatypes::{DataType, Decimal128Type, Float64Type, Int64Type, TimeUnit};
use datafusion::common::config::ConfigOptions;
use datafusion::common::{Result, internal_err};
use datafusion::execution::FunctionRegistry;
use datafusion::functions::datetime::to_timestamp_nanos;
use datafusion::logical_expr::{
    ColumnarValue, Documentation, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
};
use datafusion::prelude::SessionContext;
use swath_common::error::{Detail, Error, ErrorCode};
use swath_common::time_zone::UTC;
use swath_common::zone::{TABLES_END, has_time_outside};

use super::units::{has_nanos, in_micros};
use crate::cast::from_string::cast_array;
use crate::cast::timestamp_range::find_far_timestamp;
use crate::errors::quote_value;

/// The most seconds that fit in 64-bit nanoseconds.
const SECONDS_MAX: f64 = 9_223_372_036.0;
/// The seconds of the years 1 to 9999.
const CALENDAR_SECONDS: Range<f64> = -62_135_596_800.0..253_402_300_800.0;

/// Replaces the functions in a context.
pub(crate) fn register(context: &SessionContext) {
    let names =
        ["", "_seconds", "_millis", "_micros", "_nanos"].map(|it| format!("to_timestamp{it}"));
    for name in names.iter().map(String::as_str).chain(["to_unixtime"]) {
        let Ok(inner) = context.udf(name) else { continue };
        context.register_udf(ToTimestamp { inner: inner.as_ref().clone() }.into());
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct ToTimestamp {
    inner: ScalarUDF,
}

impl ScalarUDFImpl for ToTimestamp {
    as_inner! {
        fn name(&self) -> &str;
        fn signature(&self) -> &Signature;
        fn documentation(&self) -> Option<&Documentation>;
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        let returned = self.inner.return_type(types)?;
        let is_coarse = |seconds: &DataType| match seconds {
            DataType::Decimal128(_, scale) => *scale <= 6,
            other => other.is_numeric(),
        };
        let has_micros = self.name() == "to_timestamp" && types.first().is_some_and(is_coarse);
        Ok(if has_micros { in_micros(&returned) } else { returned })
    }

    fn with_updated_config(&self, config: &ConfigOptions) -> Option<ScalarUDF> {
        self.inner.inner().with_updated_config(config).map(|inner| ToTimestamp { inner }.into())
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let Some(count) = args.args.first().filter(|given| given.data_type().is_numeric()) else {
            check_partial_times(&args.args)?;
            return self.convert_times(args);
        };
        if self.name() == "to_timestamp" {
            let is_fine = has_nanos(args.return_type());
            check_range(count, is_fine)?;
            if !is_fine {
                let micros = to_micros(&count.to_array(args.number_rows)?)?;
                return Ok(ColumnarValue::Array(cast(&micros, args.return_type())?));
            }
        }
        self.inner.invoke_with_args(args)
    }
}

impl ToTimestamp {
    /// Converts strings, dates or timestamps.
    fn convert_times(&self, mut args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let unit = match args.return_type() {
            DataType::Timestamp(unit, _) => *unit,
            _ => TimeUnit::Second,
        };
        if let [strings] = &args.args[..]
            && strings.data_type().is_string()
        {
            return cast_strings(&strings.to_array(args.number_rows)?, &args, unit)
                .map(ColumnarValue::Array);
        }
        if unit < TimeUnit::Nanosecond
            && args.args.first().is_some_and(|times| times.data_type().is_string())
        {
            let times = parse_and_truncate(args.clone(), unit);
            let times = times.or_else(|error| parse_far(&args, unit).unwrap_or(Err(error)));
            return times.map(ColumnarValue::Array);
        }
        if let Some(times) = args.args.first_mut()
            && let DataType::Timestamp(from, zone) = times.data_type()
            && unit < from
        {
            let (given, target) =
                (times.to_array(args.number_rows)?, DataType::Timestamp(unit, zone));
            *times = ColumnarValue::Array(cast_array(&given, &target, false)?);
        }
        let Ok(times) = self.inner.inner().invoke_with_args(args.clone()) else {
            return self.convert_rejected(args).map(ColumnarValue::Array);
        };
        if has_time_outside(&as_instants(&times.to_array(1)?)?, ..TABLES_END) {
            return self.convert_through_utc(args).map(ColumnarValue::Array);
        }
        match times.data_type() == *args.return_type() {
            true => Ok(times),
            // An array that was parsed from strings lacks the zone in its type.
            false => times.cast_to(&DataType::Int64, None)?.cast_to(args.return_type(), None),
        }
    }

    /// Converts values of which DataFusion has rejected one, which its zone may skip or repeat.
    fn convert_rejected(&self, args: ScalarFunctionArgs) -> Result<ArrayRef> {
        self.convert_through_utc(args.clone()).map_err(|error| {
            match find_far_value(&args.args).ok().flatten() {
                Some(far) => Error::far_timestamp(&far)
                    .hint("for other years, cast to TIMESTAMPTZ or use strptime")
                    .into(),
                None => error,
            }
        })
    }

    /// Converts values for which DataFusion has no correct offset: times after 2099, and local times
    /// that a zone skips or repeats. Those whose instant depends on the session time zone are read
    /// as local times in UTC, and then get the offset of that zone.
    fn convert_through_utc(&self, args: ScalarFunctionArgs) -> Result<ArrayRef> {
        let zone = session_zone(&args.config_options);
        let ticks_at = |offset: &str| -> Result<(ArrayRef, DataType)> {
            let mut args = args.clone();
            Arc::make_mut(&mut args.config_options).execution.time_zone = Some(offset.into());
            let function = self.inner.inner().with_updated_config(&args.config_options);
            let row_count = args.number_rows;
            let times = function.as_ref().unwrap_or(&self.inner).inner().invoke_with_args(args)?;
            let times = as_instants(&times.into_array(row_count)?)?;
            Ok((cast(&times, &DataType::Int64)?, times.data_type().clone()))
        };
        let (in_utc, DataType::Timestamp(unit, _)) = ticks_at(UTC)? else {
            return internal_err!("{} must return timestamps", self.name());
        };
        let local = cast(&in_utc, &DataType::Timestamp(unit, None))?;
        let in_zone = cast_array(&local, &DataType::Timestamp(unit, Some(zone.into())), false)?;
        let has_offset = eq(&in_utc, &ticks_at("+01:00")?.0)?;
        let ticks = zip(&has_offset, &in_utc, &cast(&in_zone, &DataType::Int64)?)?;
        Ok(cast(&ticks, args.return_type())?)
    }
}

/// DataFusion also parses strings as nanoseconds, but then truncates them toward 1970.
fn parse_and_truncate(mut args: ScalarFunctionArgs, unit: TimeUnit) -> Result<ArrayRef> {
    let (return_type, row_count) = (args.return_type().clone(), args.number_rows);
    let inner = Arc::unwrap_or_clone(to_timestamp_nanos(&args.config_options));
    let nanos_type = inner.return_type(&[DataType::Utf8])?;
    args.return_field = Arc::new(args.return_field.as_ref().clone().with_data_type(nanos_type));
    let nanos = ToTimestamp { inner }.convert_times(args)?.into_array(row_count)?;
    let in_utc =
        cast(&cast(&nanos, &DataType::Int64)?, &DataType::Timestamp(TimeUnit::Nanosecond, None))?;
    let truncated = cast_array(&in_utc, &DataType::Timestamp(unit, None), false)?;
    Ok(cast(&cast(&truncated, &DataType::Int64)?, &return_type)?)
}

/// Parses strings of which some are outside the range of nanoseconds. `None` if one has no format.
fn parse_far(args: &ScalarFunctionArgs, unit: TimeUnit) -> Option<Result<ArrayRef>> {
    let strings = args.args[0].to_array(args.number_rows).ok()?;
    let given = [&[ColumnarValue::Array(strings)], &args.args[1..]].concat();
    let given = as_string_arrays(&given).ok()?;
    let as_iso = |row: usize, text: &str| {
        let mut formats = given[1..].iter().map(|formats| formats.as_string_view().value(row));
        let (format, parsed) = formats.find_map(|it| Some((it, parse_fields(text, it)?)))?;
        match parsed.to_datetime() {
            Ok(instant) => Some(instant.to_rfc3339()),
            // The fields lack the name of the zone.
            Err(_) if format.contains("%Z") => None,
            Err(_) => {
                let time = parsed.to_naive_time().unwrap_or_default();
                Some(parsed.to_naive_date().ok()?.and_time(time).to_string())
            }
        }
    };
    let rows = given[0].as_string_view().iter().enumerate();
    let iso: ArrayRef =
        Arc::new(StringArray::from_iter(rows.map(|(row, text)| as_iso(row, text?))));
    (iso.null_count() == given[0].null_count()).then(|| cast_strings(&iso, args, unit))
}

/// The result of a call for strings without a format.
fn cast_strings(strings: &ArrayRef, args: &ScalarFunctionArgs, unit: TimeUnit) -> Result<ArrayRef> {
    let instants = DataType::Timestamp(unit, Some(session_zone(&args.config_options).into()));
    let times = cast_array(strings, &instants, false)?;
    Ok(cast(&cast(&times, &DataType::Int64)?, args.return_type())?)
}

/// Seconds that are in range as a count of microseconds, to the nearest one.
fn to_micros(seconds: &ArrayRef) -> Result<ArrayRef> {
    let micros = if seconds.data_type().is_floating() {
        let seconds = cast(seconds, &DataType::Float64)?;
        seconds.as_primitive::<Float64Type>().unary::<_, Int64Type>(|it| (it * 1e6).round() as i64)
    } else {
        let seconds = cast(seconds, &DataType::Decimal128(38, 6))?;
        seconds.as_primitive::<Decimal128Type>().unary(|digits| digits as i64)
    };
    Ok(Arc::new(micros))
}

fn session_zone(config: &ConfigOptions) -> &str {
    config.execution.time_zone.as_deref().unwrap_or(UTC)
}

/// The result of one of the functions as timestamps; `to_unixtime` returns seconds.
fn as_instants(results: &ArrayRef) -> Result<ArrayRef> {
    Ok(match results.data_type() {
        DataType::Int64 => cast(results, &DataType::Timestamp(TimeUnit::Second, None))?,
        _ => Arc::clone(results),
    })
}

/// The first value that is a valid timestamp outside the range of nanoseconds, in quotes. The
/// arguments are the values and then their formats.
fn find_far_value(args: &[ColumnarValue]) -> Result<Option<String>> {
    if let [values] = args {
        return find_far_timestamp(&values.to_array(1)?, "+00:00");
    }
    let strings = as_string_arrays(args)?;
    let Some((strings, formats)) = strings.split_first() else { return Ok(None) };
    Ok(strings.as_string_view().iter().enumerate().find_map(|(row, text)| {
        let text = text?;
        let time = formats.iter().find_map(|formats| {
            let format = formats.as_string_view().value(row);
            let midnight = |_| NaiveDate::parse_from_str(text, format).map(NaiveDateTime::from);
            NaiveDateTime::parse_from_str(text, format).or_else(midnight).ok()
        })?;
        time.and_utc().timestamp_nanos_opt().is_none().then(|| quote_value(text))
    }))
}

/// Rejects a string whose format has only a part of a time of day, which DataFusion would read as
/// midnight. The arguments are the values and then their formats, of which the first to match counts.
fn check_partial_times(args: &[ColumnarValue]) -> Result<()> {
    let mut may_be_partial = false;
    for formats in args.iter().skip(1) {
        let formats = formats.cast_to(&DataType::Utf8View, None)?.into_array(1)?;
        let distinct: BTreeSet<&str> = formats.as_string_view().iter().flatten().collect();
        may_be_partial |= distinct.into_iter().any(has_partial_time);
    }
    if !may_be_partial {
        return Ok(());
    }
    let strings = as_string_arrays(args)?;
    let (values, formats) = (strings[0].as_string_view(), &strings[1..]);
    let lossy_format = values.iter().enumerate().find_map(|(row, text)| {
        let formats = formats.iter().filter(|formats| formats.is_valid(row));
        let (format, parsed) = formats
            .map(|formats| formats.as_string_view().value(row))
            .find_map(|format| Some((format, parse_fields(text?, format)?)))?;
        // DataFusion also drops the zone.
        let is_local = parsed.offset().is_none() && !format.contains("%Z");
        (has_partial_time(format) && !(is_local && is_midnight(&parsed))).then_some(format)
    });
    let Some(format) = lossy_format else { return Ok(()) };
    Err(Error::sql(format!("the format {} has an incomplete time of day", quote_value(format)))
        .with_code(ErrorCode::InvalidParameterValue)
        .hint("use strptime(x, format), or give the minutes and either %H or %I with %p")
        .into())
}

fn is_midnight(parsed: &Parsed) -> bool {
    let time = [parsed.hour_mod_12(), parsed.minute(), parsed.second(), parsed.nanosecond()];
    parsed.hour_div_12() == Some(0) && time.into_iter().flatten().all(|field| field == 0)
}

/// The fields of a string, if a format reads a date from it.
fn parse_fields(text: &str, format: &str) -> Option<Parsed> {
    let mut parsed = Parsed::new();
    parse(&mut parsed, text, StrftimeItems::new(format)).ok()?;
    (parsed.timestamp().is_some() || parsed.to_naive_date().is_ok()).then_some(parsed)
}

fn as_string_arrays(args: &[ColumnarValue]) -> Result<Vec<ArrayRef>> {
    let strings = args.iter().map(|arg| arg.cast_to(&DataType::Utf8View, None));
    ColumnarValue::values_to_arrays(&strings.collect::<Result<Vec<_>>>()?)
}

fn has_partial_time(format: &str) -> bool {
    use Numeric::{Hour, Hour12, Minute, Second};
    let items = Vec::from_iter(StrftimeItems::new_lenient(format));
    let has =
        |field| items.iter().any(|it| matches!(it, Item::Numeric(found, _) if *found == field));
    let has_half_day =
        items.iter().any(|it| matches!(it, Item::Fixed(Fixed::LowerAmPm | Fixed::UpperAmPm)));
    let is_complete = has(Minute) && (has(Hour) || has(Hour12) && has_half_day);
    !is_complete && (has_half_day || [Hour, Hour12, Minute, Second].into_iter().any(has))
}

fn check_range(seconds: &ColumnarValue, has_nanos: bool) -> Result<()> {
    let range = if has_nanos { -SECONDS_MAX..SECONDS_MAX } else { CALENDAR_SECONDS };
    let seconds = seconds.cast_to(&DataType::Float64, None)?.into_array(1)?;
    let mut values = seconds.as_primitive::<Float64Type>().iter().flatten();
    let Some(far) = values.find(|value| !range.contains(value)) else { return Ok(()) };
    let years = if has_nanos { "1678 to 2262" } else { "1 to 9999" };
    let message = format!("epoch value {far:?} is out of range for to_timestamp (years {years})");
    let mut error = Error::data(message).with_code(ErrorCode::DatetimeOverflow);
    if CALENDAR_SECONDS.contains(&far) {
        error = error
            .with_detail(Detail::FarTimestamp)
            .hint("for other years, give at most six decimals: to_timestamp(x::DECIMAL(18,6))");
    }
    Err(error.hint("if the value is in milliseconds: to_timestamp_millis(x)").into())
}
