//! Normalization of date and time strings before a cast.
//!
//! Strings are rewritten so that Arrow accepts forms such as `2024/1/5 9:30`, and so that a cast to
//! DATE or TIMESTAMP keeps the local time of a string with a time zone instead of converting it to
//! UTC. A string that is not a date or time reaches the cast unchanged, which reports it.

use std::borrow::Cow;
use std::sync::LazyLock;

use chrono::{DateTime, Utc};
use datafusion::arrow::array::timezone::Tz;
use datafusion::arrow::compute::kernels::cast_utils::string_to_datetime;
use datafusion::arrow::datatypes::TimeUnit;
use regex::Regex;

use crate::common::time_zone::local_to_utc;
use crate::formats::text::parse::with_all_parts;

const DATE_LEN: usize = "2024-01-01".len();

/// A string that Arrow can cast to a TIMESTAMPTZ in `zone`. Arrow rejects the local times that a
/// daylight saving transition skips or repeats, so these get an offset.
pub(crate) fn instant_in_zone(text: &str, zone: &str) -> Option<String> {
    let (padded, zone) = (instant_of(text)?, zone.parse::<Tz>().ok()?);
    if string_to_datetime(&zone, &padded).is_ok() {
        return Some(padded);
    }
    let local = string_to_datetime(&Utc, &padded).ok()?;
    let seconds = local_to_utc(local.timestamp(), TimeUnit::Second, &zone)?;
    Some(DateTime::from_timestamp(seconds, local.timestamp_subsec_nanos())?.to_rfc3339())
}

/// `2024/1/5 9:3+02` as `2024-01-05 09:03:00+02`, with its time zone if it has one.
fn instant_of(text: &str) -> Option<String> {
    static PARTS: LazyLock<Regex> = LazyLock::new(|| {
        let date = "([0-9]{4})[-/ ]([0-9]{1,2})[-/ ]([0-9]{1,2})";
        let time = r"([0-9]{1,2}):([0-9]{1,2})(?::([0-9]{1,2})(\.[0-9]+)?)?";
        Regex::new(&format!("^{date}(?:(?:T| +){time}([-+ Zz].*)?)?$")).expect("a valid pattern")
    });
    let text = text.trim();
    if text.eq_ignore_ascii_case("epoch") {
        return Some("1970-01-01 00:00:00Z".to_string());
    }
    let found = PARTS.captures(text)?;
    let [year, month, day, hour, minute, second, fraction, zone] =
        [1, 2, 3, 4, 5, 6, 7, 8].map(|group| found.get(group).map_or("", |part| part.as_str()));
    let padded = format!(
        "{year}-{month:0>2}-{day:0>2} {hour:0>2}:{minute:0>2}:{second:0>2}{fraction}{zone}"
    );
    string_to_datetime(&Utc, &padded).is_ok().then_some(padded)
}

/// `9:5` as `09:05`, without a date or an offset. A number alone gets a trailing space, because
/// Arrow would take it for nanoseconds.
pub(crate) fn time_of(text: &str) -> Cow<'_, str> {
    let text = text.trim();
    if text.parse::<i64>().is_ok() {
        return Cow::Owned(format!("{text} "));
    }
    if text.contains(['-', '+', '/', 'Z']) && text.contains(':') {
        let instant = instant_of(text).or_else(|| instant_of(&format!("1970-01-01 {text}")));
        return instant.map_or(Cow::Borrowed(text), |instant| {
            Cow::Owned(without_zone(&instant)[DATE_LEN + 1..].to_string())
        });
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

/// The local date and time of a string in any accepted form, with all of their fields.
fn local_time_of(text: &str) -> Option<String> {
    with_all_parts(text.trim()).or_else(|| Some(without_zone(&instant_of(text)?).to_string()))
}

/// `2024/1/5 9:30+02` as `2024-01-05 09:30:00`.
pub(crate) fn clock_of(text: &str) -> Cow<'_, str> {
    const WHOLE_LEN: usize = "2024-01-01 10:00:00".len();
    let clock = without_zone(text);
    let is_whole = |text: &[u8]| text.len() >= WHOLE_LEN && text[4] == b'-' && text[16] == b':';
    match is_whole(clock.as_bytes()) {
        true => Cow::Borrowed(clock),
        false => local_time_of(text).map_or(Cow::Borrowed(clock), Cow::Owned),
    }
}

/// `2024/1/5 9:30` as `2024-01-05`.
pub(crate) fn date_of(text: &str) -> Cow<'_, str> {
    let date = without_time(text);
    if date.len() == DATE_LEN && date.as_bytes()[4] == b'-' {
        return Cow::Borrowed(date);
    }
    match local_time_of(text) {
        Some(mut whole) => {
            whole.truncate(DATE_LEN);
            Cow::Owned(whole)
        }
        None => Cow::Borrowed(date),
    }
}

/// Removes the offset or the name of a time zone, and trailing spaces, from a valid timestamp.
fn without_zone(text: &str) -> &str {
    const TIME_START: usize = DATE_LEN + 1;
    let Some(time) = text.get(TIME_START..) else { return text };
    match time.find(|c: char| !c.is_ascii_digit() && c != ':' && c != '.') {
        Some(end) if string_to_datetime(&Utc, text.trim_end()).is_ok() => {
            text[..TIME_START + end].trim_end()
        }
        _ => text,
    }
}

/// Removes the time from a valid timestamp. An invalid one is kept, so that the error shows it.
fn without_time(text: &str) -> &str {
    match text.as_bytes().get(DATE_LEN) {
        Some(b' ' | b'T') if string_to_datetime(&Utc, text).is_ok() => &text[..DATE_LEN],
        _ => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
}
