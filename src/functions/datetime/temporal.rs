//! `at_time_zone`, `try_strptime` and `age`, and times that nanoseconds do not reach.

use std::borrow::Cow;
use std::str::FromStr;
use std::sync::Arc;

use chrono::format::Parsed;
use chrono::{
    DateTime, Datelike, LocalResult, Months, NaiveDate, Offset, TimeDelta, TimeZone, Utc,
};
use datafusion::arrow::array::timezone::Tz;
use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, IntervalMonthDayNanoArray, StringViewArray,
    TimestampMicrosecondArray, TimestampNanosecondArray,
};
use datafusion::arrow::compute::cast;
use datafusion::arrow::compute::kernels::cast_utils::string_to_datetime;
use datafusion::arrow::datatypes::{
    DataType, Field, FieldRef, IntervalMonthDayNano, IntervalUnit, TimeUnit,
};
use datafusion::common::cast::{
    as_float64_array, as_int64_array, as_interval_mdn_array, as_string_view_array,
    as_timestamp_microsecond_array, as_timestamp_nanosecond_array,
};
use datafusion::common::{Result, ScalarValue, internal_err};
use datafusion::functions::datetime::{self, to_local_time};
use datafusion::logical_expr::sort_properties::{ExprProperties, SortProperties};
use datafusion::logical_expr::{
    ColumnarValue, Documentation, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl,
    Signature, SimpleScalarUDF, Volatility,
};

use crate::common::error::Error;
use crate::formats::text::parse::{names_offset, parts_by, with_all_parts};
use crate::functions::of_arrays;

/// What TIMESTAMP means.
const TIMESTAMP: DataType = DataType::Timestamp(TimeUnit::Microsecond, None);

/// `x AT TIME ZONE zone`: of a time without a zone the instant at which clocks there show it, of an
/// instant what they show.
pub(crate) fn at_time_zone() -> ScalarUDF {
    ScalarUDF::new_from_impl(AtTimeZone { signature: Signature::any(2, Volatility::Immutable) })
}

/// `strptime(text, format)`: the time that a text is, or an error.
pub(crate) fn strptime() -> ScalarUDF {
    ScalarUDF::new_from_impl(ReadByFormat::new("strptime", false))
}

/// `try_strptime(text, format)`: the time that a text is, or NULL.
pub(crate) fn try_strptime() -> ScalarUDF {
    ScalarUDF::new_from_impl(ReadByFormat::new("try_strptime", true))
}

/// Reads times in one format or in the first of a list that fits. An instant if formats ask for an offset.
#[derive(Debug, PartialEq, Eq, Hash)]
struct ReadByFormat {
    name: &'static str,
    /// What cannot be read is NULL.
    tries: bool,
    signature: Signature,
}

impl ReadByFormat {
    fn new(name: &'static str, tries: bool) -> Self {
        ReadByFormat { name, tries, signature: Signature::any(2, Volatility::Immutable) }
    }

    fn read(&self, text: Option<&str>, formats: &[String]) -> Result<Option<i64>> {
        let Some(text) = text else { return Ok(None) };
        let time = formats.iter().find_map(|format| parsed(text, format));
        if time.is_some() || self.tries || formats.is_empty() {
            return Ok(time);
        }
        let formats: Vec<String> = formats.iter().map(|format| format!("{format:?}")).collect();
        let error = format!("{text:?} is no time in the format {}", formats.join(" or "));
        Err(Error::data(error).hint("try_strptime makes NULL of what cannot be read").into())
    }
}

/// The format, or the list of them, in a row; none if it is NULL.
fn formats_in(formats: &ArrayRef, row: usize) -> Result<Vec<String>> {
    let texts = match formats.as_list_opt::<i32>() {
        Some(lists) => lists.value(row),
        None => formats.slice(row, 1),
    };
    let texts = cast(&texts, &DataType::Utf8View)?;
    Ok(as_string_view_array(&texts)?.iter().flatten().map(str::to_string).collect())
}

impl ScalarUDFImpl for ReadByFormat {
    fn name(&self) -> &str {
        self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(TIMESTAMP)
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> Result<FieldRef> {
        let formats = match args.scalar_arguments[1] {
            Some(formats) => formats_in(&formats.to_array()?, 0)?,
            None => Vec::new(),
        };
        if formats.iter().any(|format| format.contains("%Z")) {
            return Err(Error::sql(format!("{} reads no names of zones", self.name))
                .hint("%z reads offsets such as +02:00; of a known zone: strptime(..) AT TIME ZONE 'Asia/Tokyo'")
                .into());
        }
        let is_zoned = formats.iter().any(|format| names_offset(format));
        let returned = DataType::Timestamp(TimeUnit::Microsecond, is_zoned.then(|| "UTC".into()));
        Ok(Arc::new(Field::new(self.name, returned, true)))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let texts = args.args[0].cast_to(&DataType::Utf8View, None)?.to_array(args.number_rows)?;
        let texts = as_string_view_array(&texts)?.iter();
        let times: TimestampMicrosecondArray = match &args.args[1] {
            ColumnarValue::Scalar(formats) => {
                let formats = formats_in(&formats.to_array()?, 0)?;
                texts.map(|text| self.read(text, &formats)).collect::<Result<_>>()?
            }
            ColumnarValue::Array(formats) => {
                let read = |(row, text)| self.read(text, &formats_in(formats, row)?);
                texts.enumerate().map(read).collect::<Result<_>>()?
            }
        };
        let zone = match args.return_field.data_type() {
            DataType::Timestamp(_, zone) => zone.clone(),
            _ => None,
        };
        Ok(ColumnarValue::Array(Arc::new(times.with_timezone_opt(zone))))
    }
}

/// `age(to, from)`: years, months, days and a time of day from one time to another.
pub(crate) fn age() -> ScalarUDF {
    let returned = DataType::Interval(IntervalUnit::MonthDayNano);
    let ages = |args: &[ColumnarValue]| {
        // Dates, texts and times of any unit.
        let times: Vec<_> =
            args.iter().map(|time| time.cast_to(&TIMESTAMP, None)).collect::<Result<_>>()?;
        let arrays = ColumnarValue::values_to_arrays(&times)?;
        let (to, from) = (
            as_timestamp_microsecond_array(&arrays[0])?,
            as_timestamp_microsecond_array(&arrays[1])?,
        );
        let ages: IntervalMonthDayNanoArray =
            to.iter().zip(from.iter()).map(|(to, from)| Some(elapsed(to?, from?))).collect();
        Ok(ColumnarValue::Array(Arc::new(ages)))
    };
    let signature = Signature::any(2, Volatility::Immutable);
    SimpleScalarUDF::new_with_signature("age", signature, returned, Arc::new(ages)).into()
}

/// `make_timestamp(year, month, day, hour, minute, second)`: the time of these parts, or an error.
pub(crate) fn make_timestamp() -> ScalarUDF {
    let mut arguments = vec![DataType::Int64; 5];
    arguments.push(DataType::Float64);
    of_arrays("make_timestamp", arguments, TIMESTAMP, |arrays| {
        let wholes = arrays[..5].iter().map(|array| as_int64_array(array));
        let wholes: Vec<_> = wholes.collect::<Result<_>>()?;
        let seconds = as_float64_array(&arrays[5])?;
        let time_of = |row: usize| -> Result<Option<i64>> {
            if arrays.iter().any(|array| array.is_null(row)) {
                return Ok(None);
            }
            let parts: Vec<i64> = wholes.iter().map(|part| part.value(row)).collect();
            made_of(&parts, seconds.value(row)).map(Some).ok_or_else(|| {
                let parts: Vec<String> = parts.iter().map(ToString::to_string).collect();
                let error = format!("no time: {}, {}", parts.join(", "), seconds.value(row));
                Error::data(error).hint("hours go to 23, minutes and seconds to 59").into()
            })
        };
        let times =
            (0..seconds.len()).map(time_of).collect::<Result<TimestampMicrosecondArray>>()?;
        Ok(Arc::new(times))
    })
}

/// Microseconds since 1970 of year, month, day, hour and minute, and of seconds to the microsecond.
fn made_of(parts: &[i64], seconds: f64) -> Option<i64> {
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

/// The name of [`date_text`]; no statement calls it.
pub(crate) const DATE_TEXT: &str = "swath_date_text";

/// A text without the time behind its date: of `2024-01-01 02:00+05` the date there, not the one in UTC.
pub(crate) fn date_text() -> ScalarUDF {
    spelled(DATE_TEXT, date_of)
}

/// The name of [`clock_text`]; no statement calls it.
pub(crate) const CLOCK_TEXT: &str = "swath_clock_text";

/// A text without the zone behind its time: what a clock there shows.
pub(crate) fn clock_text() -> ScalarUDF {
    spelled(CLOCK_TEXT, clock_of)
}

/// The name of [`time_text`]; no statement calls it.
pub(crate) const TIME_TEXT: &str = "swath_time_text";

/// A text as the time of a day: of whole numbers Arrow would take nanoseconds.
pub(crate) fn time_text() -> ScalarUDF {
    spelled(TIME_TEXT, time_of)
}

/// `9:5` as `09:05`; a number alone is no time, and gets a blank so that Arrow finds none in it.
pub(crate) fn time_of(text: &str) -> Cow<'_, str> {
    if text.parse::<i64>().is_ok() {
        return Cow::Owned(format!("{text} "));
    }
    let is_short = |part: &str| part.split('.').next().is_some_and(|digits| digits.len() == 1);
    let is_plain = text.bytes().all(|byte| byte.is_ascii_digit() || matches!(byte, b':' | b'.'));
    if !is_plain || !text.contains(':') || !text.split(':').any(is_short) {
        return Cow::Borrowed(text);
    }
    let padded = text.split(':').map(|part| match is_short(part) {
        true => format!("0{part}"),
        false => part.to_string(),
    });
    Cow::Owned(padded.collect::<Vec<_>>().join(":"))
}

/// A function that spells texts as Arrow reads them.
fn spelled(name: &str, spell: fn(&str) -> Cow<'_, str>) -> ScalarUDF {
    let text = DataType::Utf8View;
    of_arrays(name, vec![text.clone()], text, move |arrays| {
        let texts = as_string_view_array(&arrays[0])?;
        let texts: StringViewArray = texts.iter().map(|text| text.map(spell)).collect();
        Ok(Arc::new(texts))
    })
}

/// `2024/1/5 9:30+02` as `2024-01-05 09:30:00`; texts that are no times stay as they are.
pub(crate) fn clock_of(text: &str) -> Cow<'_, str> {
    const WHOLE_LEN: usize = "2024-01-01 10:00:00".len();
    let clock = without_zone(text);
    let is_whole = |text: &[u8]| text.len() >= WHOLE_LEN && text[4] == b'-' && text[16] == b':';
    match is_whole(clock.as_bytes()) {
        true => Cow::Borrowed(clock),
        false => with_all_parts(text.trim()).map_or(Cow::Borrowed(clock), Cow::Owned),
    }
}

/// `2024/1/5 9:30` as `2024-01-05`; texts that are no times stay as they are.
pub(crate) fn date_of(text: &str) -> Cow<'_, str> {
    const DATE_LEN: usize = "2024-01-01".len();
    let date = without_time(text);
    if date.len() == DATE_LEN && date.as_bytes()[4] == b'-' {
        return Cow::Borrowed(date);
    }
    match with_all_parts(text.trim()) {
        Some(mut whole) => {
            whole.truncate(DATE_LEN);
            Cow::Owned(whole)
        }
        None => Cow::Borrowed(date),
    }
}

/// Texts that are no times stay as they are.
fn without_zone(text: &str) -> &str {
    const TIME_START: usize = "2024-01-01 ".len();
    let Some(time) = text.get(TIME_START..) else { return text };
    let trimmed = time.trim_end();
    let at = match trimmed.rfind(['+', '-']) {
        Some(at) => at,
        None if trimmed.ends_with(['Z', 'z']) => trimmed.len() - 1,
        None => return text,
    };
    match string_to_datetime(&Utc, text.trim_end()).is_ok() {
        true => text[..TIME_START + at].trim_end(),
        false => text,
    }
}

/// What makes no time of the whole stays, so that the error shows it.
fn without_time(text: &str) -> &str {
    const DATE_LEN: usize = "2024-01-01".len();
    match text.as_bytes().get(DATE_LEN) {
        Some(b' ' | b'T') if string_to_datetime(&Utc, text).is_ok() => &text[..DATE_LEN],
        _ => text,
    }
}

/// As PostgreSQL counts: each part by itself; days that are missing come from the month of the earlier time.
fn elapsed(to: i64, from: i64) -> IntervalMonthDayNano {
    let (early, late, sign) = if to < from { (to, from, -1) } else { (from, to, 1) };
    let time = |micros| DateTime::from_timestamp_micros(micros).unwrap_or_default();
    let (early, late) = (time(early), time(late));
    let years = late.year() - early.year();
    let mut months = years * 12 + late.month() as i32 - early.month() as i32;
    let mut days = late.day() as i32 - early.day() as i32;
    let mut clock = late.time() - early.time();
    if clock < TimeDelta::zero() {
        clock += TimeDelta::days(1);
        days -= 1;
    }
    if days < 0 {
        days += i32::from(early.num_days_in_month());
        months -= 1;
    }
    let nanos = clock.num_nanoseconds().unwrap_or(0);
    IntervalMonthDayNano::new(sign * months, sign * days, i64::from(sign) * nanos)
}

/// Microseconds since 1970.
fn parsed(text: &str, format: &str) -> Option<i64> {
    // Elsewhere %f is a fraction of a second, here it would be nanoseconds.
    let format = &format.replace(".%f", "%.f").replace(".%g", "%.3f");
    let mut parts = parts_by(text, format)?;
    if parts.timestamp().is_none() {
        with_defaults(&mut parts)?;
    }
    let offset = if names_offset(format) { parts.offset()? } else { 0 };
    let clock = parts.to_naive_datetime_with_offset(offset).ok()?;
    Some((clock - TimeDelta::seconds(offset.into())).and_utc().timestamp_micros())
}

/// What a format leaves out is that of the beginning of 1900.
fn with_defaults(parts: &mut Parsed) -> Option<()> {
    let years = [parts.year(), parts.year_mod_100(), parts.isoyear(), parts.isoyear_mod_100()];
    if years.iter().all(Option::is_none) {
        parts.set_year(1900).ok()?;
    }
    let week = parts.week_from_mon().or(parts.week_from_sun()).or(parts.isoweek());
    if parts.ordinal().is_none() && week.is_none() {
        parts.set_month(parts.month().unwrap_or(1).into()).ok()?;
        parts.set_day(parts.day().unwrap_or(1).into()).ok()?;
    }
    match (parts.hour_mod_12(), parts.hour_div_12()) {
        (None, _) => parts.set_hour(0).ok()?,
        (Some(_), None) => parts.set_ampm(false).ok()?,
        _ => {}
    }
    parts.set_minute(parts.minute().unwrap_or(0).into()).ok()?;
    Some(())
}

/// `date_bin(width, time)`: DataFusion's, with an error where that gives NULL for a time that it does not reach.
pub(crate) fn date_bin() -> ScalarUDF {
    ScalarUDF::new_from_impl(DateBin { inner: datetime::date_bin() })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct DateBin {
    inner: Arc<ScalarUDF>,
}

impl ScalarUDFImpl for DateBin {
    as_inner! {
        fn name(&self) -> &str;
        fn signature(&self) -> &Signature;
        fn return_type(&self, arguments: &[DataType]) -> Result<DataType>;
        fn documentation(&self) -> Option<&Documentation>;
        fn output_ordering(&self, input: &[ExprProperties]) -> Result<SortProperties>;
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let null_count = |values: &ColumnarValue| match values {
            ColumnarValue::Array(array) => array.null_count(),
            ColumnarValue::Scalar(value) if value.is_null() => usize::MAX,
            ColumnarValue::Scalar(_) => 0,
        };
        let given_count = args.args.iter().map(null_count).max();
        let bins = self.inner.invoke_with_args(args)?;
        if Some(null_count(&bins)) > given_count {
            let error = Error::data("date_bin reaches from the year 1678 to 2261");
            return Err(error.hint("date_trunc('day', x) takes all years").into());
        }
        Ok(bins)
    }
}

/// `date_trunc(part, time)`: DataFusion's, and where that does not reach, one by the calendar.
pub(crate) fn date_trunc() -> ScalarUDF {
    let signature = Signature::any(2, Volatility::Immutable);
    ScalarUDF::new_from_impl(DateTrunc { inner: datetime::date_trunc(), signature })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct DateTrunc {
    inner: Arc<ScalarUDF>,
    signature: Signature,
}

impl ScalarUDFImpl for DateTrunc {
    fn name(&self) -> &str {
        "date_trunc"
    }

    as_inner! {
        fn aliases(&self) -> &[String];
        fn documentation(&self) -> Option<&Documentation>;
        fn output_ordering(&self, input: &[ExprProperties]) -> Result<SortProperties>;
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, arguments: &[DataType]) -> Result<DataType> {
        match &arguments[1] {
            time @ DataType::Timestamp(..) => Ok(time.clone()),
            DataType::Time32(_) | DataType::Time64(_) => self.inner.return_type(arguments),
            other if other.is_string() || other.is_null() => Ok(TIMESTAMP),
            DataType::Date32 | DataType::Date64 => Ok(TIMESTAMP),
            other => {
                let name = crate::common::sql_type::sql_type_name(other);
                let error = format!("date_trunc takes a date or a time, not a {name}");
                Err(Error::sql(error).hint("date_trunc('month', x::DATE) reads a text").into())
            }
        }
    }

    fn invoke_with_args(&self, mut args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let wanted = args.return_field.data_type().clone();
        args.args[1] = args.args[1].cast_to(&wanted, None)?;
        args.arg_fields[1] = Arc::new(Field::new("", wanted.clone(), true));
        let part = match &args.args[0] {
            ColumnarValue::Scalar(part) => part.try_as_str().flatten().map(str::to_lowercase),
            ColumnarValue::Array(_) => None,
        };
        let times = args.args[1].clone();
        let near = self.inner.invoke_with_args(args);
        match (near, part, times) {
            (Err(_), Some(part), times) if wanted == TIMESTAMP && cut(0, &part).is_some() => {
                let rows = match &times {
                    ColumnarValue::Array(array) => array.len(),
                    ColumnarValue::Scalar(_) => 1,
                };
                let array = times.to_array(rows)?;
                let cut: TimestampMicrosecondArray =
                    as_timestamp_microsecond_array(&array)?.unary_opt(|time| cut(time, &part));
                Ok(match times {
                    ColumnarValue::Array(_) => ColumnarValue::Array(Arc::new(cut)),
                    ColumnarValue::Scalar(_) => {
                        ColumnarValue::Scalar(ScalarValue::try_from_array(&cut, 0)?)
                    }
                })
            }
            (near, ..) => near,
        }
    }
}

/// The beginning of the part of time that a moment lies in, in microseconds.
fn cut(time: i64, part: &str) -> Option<i64> {
    let moment = DateTime::from_timestamp_micros(time)?;
    let date = moment.date_naive();
    let first = match part {
        "year" => date.with_day(1)?.with_month(1)?,
        "decade" => NaiveDate::from_ymd_opt(date.year().div_euclid(10) * 10, 1, 1)?,
        "century" => NaiveDate::from_ymd_opt((date.year() - 1).div_euclid(100) * 100 + 1, 1, 1)?,
        "quarter" => date.with_day(1)?.with_month0(date.month0() / 3 * 3)?,
        "month" | "mon" => date.with_day(1)?,
        "week" => date - TimeDelta::days(i64::from(date.weekday().num_days_from_monday())),
        "day" => date,
        "hour" => return Some(time - time.rem_euclid(3_600_000_000)),
        "minute" => return Some(time - time.rem_euclid(60_000_000)),
        "second" => return Some(time - time.rem_euclid(1_000_000)),
        "millisecond" => return Some(time - time.rem_euclid(1_000)),
        "microsecond" => return Some(time),
        _ => return None,
    };
    Some(first.and_time(Default::default()).and_utc().timestamp_micros())
}

/// The name of [`within_reach`]; no statement calls it.
pub(crate) const WITHIN_REACH: &str = "swath_within_reach";

/// Microseconds as nanoseconds; times beyond those are the last one, or the first.
pub(crate) fn within_reach() -> ScalarUDF {
    ScalarUDF::new_from_impl(WithinReach { signature: Signature::any(1, Volatility::Immutable) })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct WithinReach {
    signature: Signature,
}

impl ScalarUDFImpl for WithinReach {
    fn name(&self) -> &str {
        WITHIN_REACH
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, arguments: &[DataType]) -> Result<DataType> {
        match &arguments[0] {
            DataType::Timestamp(_, zone) => {
                Ok(DataType::Timestamp(TimeUnit::Nanosecond, zone.clone()))
            }
            other => internal_err!("{WITHIN_REACH} takes no {other}"),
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

/// The name of [`later`]; no statement calls it.
pub(crate) const LATER: &str = "swath_later";

/// An instant with a zone, so much later: months and days by what clocks there show, the rest by what passes.
pub(crate) fn later() -> ScalarUDF {
    ScalarUDF::new_from_impl(Later { signature: Signature::any(2, Volatility::Immutable) })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Later {
    signature: Signature,
}

impl ScalarUDFImpl for Later {
    fn name(&self) -> &str {
        LATER
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, arguments: &[DataType]) -> Result<DataType> {
        Ok(arguments[0].clone())
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let DataType::Timestamp(_, Some(zone)) = args.args[0].data_type() else {
            return internal_err!("{LATER} takes an instant with a zone");
        };
        let fine = DataType::Timestamp(TimeUnit::Nanosecond, Some(Arc::clone(&zone)));
        let interval = DataType::Interval(IntervalUnit::MonthDayNano);
        let times = args.args[0].cast_to(&fine, None)?.to_array(args.number_rows)?;
        let spans = args.args[1].cast_to(&interval, None)?.to_array(args.number_rows)?;
        let (times, spans) =
            (as_timestamp_nanosecond_array(&times)?, as_interval_mdn_array(&spans)?);
        let own = Tz::from_str(&zone)?;
        let later = times.iter().zip(spans.iter()).map(|(time, span)| match (time, span) {
            (Some(time), Some(span)) => {
                instant_later(time, span, &own).map(Some).ok_or_else(|| {
                    Error::data("a time plus an interval is beyond all times")
                        .hint("times go from 1677 to 2262 where they have a zone")
                        .into()
                })
            }
            _ => Ok(None),
        });
        let later = later.collect::<Result<TimestampNanosecondArray>>()?.with_timezone(zone);
        Ok(ColumnarValue::Array(cast(&later, args.return_field.data_type())?))
    }
}

/// Nanoseconds since 1970.
fn instant_later(time: i64, span: IntervalMonthDayNano, zone: &Tz) -> Option<i64> {
    let mut time = time;
    if span.months != 0 || span.days != 0 {
        let utc = DateTime::from_timestamp_nanos(time).naive_utc();
        let clock = utc + zone.offset_from_utc_datetime(&utc).fix();
        let months = Months::new(span.months.unsigned_abs());
        let clock = match span.months < 0 {
            true => clock.checked_sub_months(months)?,
            false => clock.checked_add_months(months)?,
        };
        let clock = clock.checked_add_signed(TimeDelta::days(span.days.into()))?;
        time = instant(clock.and_utc().timestamp_nanos_opt()?, zone)?;
    }
    time.checked_add(span.nanoseconds)
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct AtTimeZone {
    signature: Signature,
}

impl ScalarUDFImpl for AtTimeZone {
    fn name(&self) -> &str {
        "at_time_zone"
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        internal_err!("the type of AT TIME ZONE depends on the zone")
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> Result<FieldRef> {
        let zone = args.scalar_arguments[1].and_then(|zone| zone.try_as_str().flatten());
        let hint = "such as 'Europe/Berlin', 'UTC' or '+02:00'";
        let Some(zone) = zone else {
            return Err(Error::sql("AT TIME ZONE takes the name of a zone").hint(hint).into());
        };
        if Tz::from_str(zone).is_err() {
            return Err(Error::sql(format!("no time zone named {zone:?}")).hint(hint).into());
        }
        let has_zone = matches!(args.arg_fields[0].data_type(), DataType::Timestamp(_, Some(_)));
        let returned = (!has_zone).then(|| zone.into());
        let returned = DataType::Timestamp(TimeUnit::Nanosecond, returned);
        Ok(Arc::new(Field::new(self.name(), returned, true)))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let ColumnarValue::Scalar(zone) = &args.args[1] else {
            return internal_err!("AT TIME ZONE has a zone for each row");
        };
        let zone = zone.try_as_str().flatten().unwrap_or_default();
        let there = DataType::Timestamp(TimeUnit::Nanosecond, Some(zone.into()));
        let has_zone = matches!(args.args[0].data_type(), DataType::Timestamp(_, Some(_)));
        if !has_zone {
            let clock = DataType::Timestamp(TimeUnit::Nanosecond, None);
            let times = args.args[0].cast_to(&clock, None)?.to_array(args.number_rows)?;
            let times = as_timestamp_nanosecond_array(&times)?;
            let zone_of_clock = Tz::from_str(zone)?;
            let instants: TimestampNanosecondArray =
                times.unary_opt(|time| instant(time, &zone_of_clock));
            return Ok(ColumnarValue::Array(Arc::new(instants.with_timezone(zone))));
        }
        let shown_there = args.args[0].cast_to(&there, None)?;
        to_local_time().invoke_with_args(ScalarFunctionArgs {
            arg_fields: vec![Arc::new(Field::new("", there, true))],
            args: vec![shown_there],
            ..args
        })
    }
}

/// The instant at which clocks in a zone show a time: of two the one after they were set back. A time that they leave out is shown
/// as if they had not been moved yet.
fn instant(time: i64, zone: &Tz) -> Option<i64> {
    let time = DateTime::from_timestamp_nanos(time).naive_utc();
    let offset = match zone.offset_from_local_datetime(&time) {
        LocalResult::Single(offset) | LocalResult::Ambiguous(_, offset) => offset,
        LocalResult::None => {
            zone.offset_from_local_datetime(&(time - TimeDelta::days(1))).earliest()?
        }
    };
    (time - offset.fix()).and_utc().timestamp_nanos_opt()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_times_or_nothing() {
        assert_eq!(parsed("01/02/1970", "%d/%m/%Y"), Some(31 * 86_400_000_000));
        assert_eq!(parsed("1970-01-01 00:00:01", "%Y-%m-%d %H:%M:%S"), Some(1_000_000));
        assert_eq!(parsed("1970-01-01 00:00:00.5", "%Y-%m-%d %H:%M:%S.%f"), Some(500_000));
        assert_eq!(parsed("1970-02", "%Y-%m"), Some(31 * 86_400_000_000));
        assert_eq!(parsed("1970", "%Y"), Some(0));
        assert_eq!(parsed("12:30 AM", "%I:%M %p"), parsed("1900-01-01 00:30", "%Y-%m-%d %H:%M"));
        assert_eq!(parsed("1700000000", "%s"), Some(1_700_000_000_000_000));
        assert_eq!(parsed("1970-01-01 -0100", "%Y-%m-%d %z"), Some(3_600_000_000));
        assert_eq!(parsed("1970-01-01 10", "%Y-%m-%d %I"), Some(36_000_000_000));
        assert_eq!(parsed("70-032", "%y-%j"), Some(31 * 86_400_000_000));
        assert_eq!(parsed("x", "%Y"), None);
        assert_eq!(parsed("1970-01-01", "%Q"), None);
    }

    #[test]
    fn clocks_that_are_moved_leave_out_times_and_show_others_twice() {
        let zone = Tz::from_str("Europe/Berlin").expect("a zone");
        let check = |text: &str, expected: &str| {
            let time = |text| parsed(text, "%Y-%m-%d %H:%M").expect("a time") * 1_000;
            assert_eq!(instant(time(text), &zone), Some(time(expected)), "{text}");
        };
        check("2024-03-31 01:59", "2024-03-31 00:59");
        check("2024-03-31 02:30", "2024-03-31 01:30");
        check("2024-03-31 03:30", "2024-03-31 01:30");
        check("2024-10-27 02:30", "2024-10-27 01:30");
    }

    #[test]
    fn days_are_those_of_clocks_and_hours_those_that_pass() {
        let zone = Tz::from_str("America/New_York").expect("a zone");
        let check = |text: &str, span: (i32, i32, i64), expected: &str| {
            let time = |text| parsed(text, "%Y-%m-%d %H:%M").expect("a time") * 1_000;
            let span = IntervalMonthDayNano::new(span.0, span.1, span.2 * 3_600_000_000_000);
            assert_eq!(instant_later(time(text), span, &zone), Some(time(expected)), "{text}");
        };
        check("2024-03-09 17:00", (0, 1, 0), "2024-03-10 16:00");
        check("2024-03-09 17:00", (0, 0, 24), "2024-03-10 17:00");
        // Half past two, which no clock shows on that day.
        check("2024-03-09 07:30", (0, 1, 0), "2024-03-10 07:30");
        check("2024-03-31 16:00", (-1, 0, 0), "2024-02-29 17:00");
    }

    #[test]
    fn parts_make_a_time_or_none() {
        assert_eq!(made_of(&[1970, 1, 1, 0, 0], 1.5), Some(1_500_000));
        assert_eq!(made_of(&[1970, 1, 1, 24, 0], 0.0), None);
        assert_eq!(made_of(&[1970, 13, 1, 0, 0], 0.0), None);
        assert_eq!(made_of(&[1970, 1, 1, 0, 0], 60.0), None);
        assert_eq!(made_of(&[1970, 1, 1, 0, 0], f64::NAN), None);
    }

    #[test]
    fn dates_are_those_of_the_text() {
        assert_eq!(without_time("2024-01-01 02:00:00+05"), "2024-01-01");
        assert_eq!(without_time("2024-01-01T23:00:00Z"), "2024-01-01");
        assert_eq!(without_time("2024-01-01"), "2024-01-01");
        assert_eq!(without_time("2024-01-01 x"), "2024-01-01 x");
        assert_eq!(without_time("äöüäöü 1"), "äöüäöü 1");
        assert_eq!(without_zone("2024-01-01 10:00:00+02"), "2024-01-01 10:00:00");
        assert_eq!(without_zone("2024-01-01T10:00:00.5Z"), "2024-01-01T10:00:00.5");
        assert_eq!(without_zone("2024-01-01 10:00:00 -03:30"), "2024-01-01 10:00:00");
        assert_eq!(without_zone("2024-01-01 10:00:00"), "2024-01-01 10:00:00");
        assert_eq!(without_zone("äöüäöüäöü-Z"), "äöüäöüäöü-Z");
        assert_eq!(clock_of("2024-01-01 10:00:00.5+02"), "2024-01-01 10:00:00.5");
        for (text, time) in [("1230", "1230 "), ("9:5:1.25", "09:05:01.25"), ("9:05 PM", "9:05 PM")]
        {
            assert_eq!(time_of(text), time);
        }
        assert_eq!(clock_of("2024/1/5 9:30"), "2024-01-05 09:30:00");
        assert_eq!(clock_of("2024-01-05T09:30Z"), "2024-01-05 09:30:00");
        assert_eq!(clock_of("9:30"), "9:30");
        assert_eq!(date_of(" 2024/1/5"), "2024-01-05");
        assert_eq!(date_of("2024-01-05 10:00"), "2024-01-05");
        assert_eq!(date_of("5.1.2024"), "5.1.2024");
    }

    #[test]
    fn parts_begin_where_the_calendar_says() {
        let check = |part: &str, expected: &str| {
            let time = |text| parsed(text, "%Y-%m-%d %H:%M:%S").expect("a time");
            assert_eq!(cut(time("9999-12-31 23:59:58"), part), Some(time(expected)), "{part}");
        };
        check("year", "9999-01-01 00:00:00");
        check("quarter", "9999-10-01 00:00:00");
        check("month", "9999-12-01 00:00:00");
        check("week", "9999-12-27 00:00:00");
        check("day", "9999-12-31 00:00:00");
        check("minute", "9999-12-31 23:59:00");
    }

    #[test]
    fn ages_are_counted_in_months_first() {
        let check = |to: &str, from: &str, expected: (i32, i32, i64)| {
            let time = |text| parsed(text, "%Y-%m-%d").expect("a date");
            let found = elapsed(time(to), time(from));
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
