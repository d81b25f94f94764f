//! Normalization of date and time strings before a cast.
//!
//! Strings are rewritten so that Arrow accepts forms such as `2024/1/5 9:30`, and so that a cast to
//! DATE or TIMESTAMP keeps the local time of a string with a time zone instead of converting it to
//! UTC. A string that is not a date or time reaches the cast unchanged, which reports it.

use std::borrow::Cow;
use std::sync::{Arc, LazyLock};

use chrono::{DateTime, Datelike, FixedOffset, NaiveDate, Utc};
use datafusion::arrow::array::{ArrayRef, AsArray, StringViewBuilder};
use datafusion::arrow::compute::cast;
use datafusion::arrow::compute::kernels::cast_utils::string_to_datetime;
use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::Result;
use regex::Regex;
use swath_common::time_zone::local_to_utc;
use swath_common::values::parse::normalize_local_time;
use swath_common::zone::{TABLES_END, Zone, is_named};

const DATE_LEN: usize = "2024-01-01".len();

/// A string that Arrow casts to the right TIMESTAMPTZ in `zone`. Arrow rejects the local times that
/// a daylight saving transition skips or repeats, and knows none after 2099, so these get an
/// offset.
pub fn instant_in_zone(text: &str, zone: &str) -> Option<String> {
    let padded = instant_of(text).or_else(|| next_midnight(text))?;
    let clock = without_zone(&padded);
    let zone: Zone = match padded[clock.len()..].trim() {
        "" => zone.parse().ok()?,
        "Z" | "z" => return Some(padded),
        written => written.parse().ok()?,
    };
    let local = string_to_datetime(&Utc, clock).ok()?;
    let seconds = local_to_utc(local.timestamp(), TimeUnit::Second, &zone)?;
    if local.timestamp() >= TABLES_END {
        // In UTC, the year could have five digits.
        let offset = FixedOffset::east_opt((local.timestamp() - seconds).try_into().ok()?)?;
        return Some(format!("{clock}{offset}"));
    }
    if string_to_datetime(&zone, &padded).is_ok() {
        return Some(padded);
    }
    Some(DateTime::from_timestamp(seconds, local.timestamp_subsec_nanos())?.to_rfc3339())
}

/// Adds the offset to those strings that are after 2099 in a named zone: their own, or else `zone`.
pub(crate) fn with_late_offsets(strings: &ArrayRef, zone: &str) -> Result<ArrayRef> {
    let is_name = |letter: char| letter.is_ascii_alphabetic() && !matches!(letter, 'T' | 'Z');
    normalize_instants(strings, zone, &|text| {
        text.trim_start() >= "2100" && (is_named(zone) || text.contains(is_name))
    })
}

/// Applies [`instant_in_zone`] to the selected strings, and keeps those that are not timestamps.
pub(super) fn normalize_instants(
    strings: &ArrayRef,
    zone: &str,
    is_selected: &dyn Fn(&str) -> bool,
) -> Result<ArrayRef> {
    let strings = cast(strings, &DataType::Utf8View)?;
    let mut rewritten = StringViewBuilder::with_capacity(strings.len());
    for text in strings.as_string_view() {
        let with_offset =
            text.filter(|text| is_selected(text)).and_then(|it| instant_in_zone(it, zone));
        rewritten.append_option(with_offset.as_deref().or(text));
    }
    Ok(Arc::new(rewritten.finish()))
}

/// `2024-01-05 24:00+02` as `2024-01-05 00:00:00+02`. `None` for any other time of day.
fn start_of_ending_day(text: &str) -> Option<String> {
    let (date, time) = text.split_once("24:0")?;
    let start = instant_of(&format!("{date}00:0{time}")).filter(|_| date.ends_with([' ', 'T']))?;
    let time = &without_zone(&start)[DATE_LEN + 1..];
    time.bytes().all(|byte| matches!(byte, b'0' | b':' | b'.')).then_some(start)
}

/// `2024-01-05 24:00+02` as `2024-01-06 00:00:00+02`. `None` for any other time of day.
fn next_midnight(text: &str) -> Option<String> {
    let start = start_of_ending_day(text)?;
    let (date, time) = start.split_at(DATE_LEN);
    let next = date.parse::<NaiveDate>().ok()?.succ_opt().filter(|next| next.year() <= 9999)?;
    Some(format!("{next}{time}"))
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
    is_timestamp(&padded).then_some(padded)
}

/// Whether Arrow accepts a string, or rejects it only because its zone skips or repeats its time.
fn is_timestamp(text: &str) -> bool {
    let is_local = |local: &str| {
        local.get(DATE_LEN + 1..).is_some_and(|time| time.chars().all(is_in_time))
            && string_to_datetime(&Utc, local).is_ok()
    };
    string_to_datetime(&Utc, text).is_ok()
        || text
            .rsplit_once(' ')
            .is_some_and(|(local, zone)| is_local(local.trim_end()) && zone.parse::<Zone>().is_ok())
}

fn is_in_time(character: char) -> bool {
    character.is_ascii_digit() || matches!(character, ':' | '.')
}

/// `9:5` as `09:05`, without a date or an offset. A number alone gets a trailing space, because
/// Arrow would take it for nanoseconds.
pub fn time_of(text: &str) -> Cow<'_, str> {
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
    normalize_local_time(text.trim()).or_else(|| Some(without_zone(&instant_of(text)?).to_string()))
}

/// `2024/1/5 9:30+02` as `2024-01-05 09:30:00`.
pub fn timestamp_of(text: &str) -> Cow<'_, str> {
    const FULL_LEN: usize = "2024-01-01 10:00:00".len();
    let local = without_zone(text);
    let bytes = local.as_bytes();
    if bytes.len() >= FULL_LEN && bytes[4] == b'-' && bytes[16] == b':' && bytes[11..13] != *b"24" {
        return Cow::Borrowed(local);
    }
    local_time_of(text)
        .or_else(|| Some(without_zone(&next_midnight(text)?).to_string()))
        .map_or(Cow::Borrowed(local), Cow::Owned)
}

/// `2024/1/5 9:30` as `2024-01-05`.
pub fn date_of(text: &str) -> Cow<'_, str> {
    let date = without_time(text);
    if date.len() == DATE_LEN && date.as_bytes()[4] == b'-' {
        return Cow::Borrowed(date);
    }
    match local_time_of(text).or_else(|| start_of_ending_day(text)) {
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
    match time.find(|character| !is_in_time(character)) {
        Some(end) if is_timestamp(text.trim_end()) => text[..TIME_START + end].trim_end(),
        _ => text,
    }
}

/// Removes the time from a valid timestamp. An invalid one is kept, so that the error shows it.
fn without_time(text: &str) -> &str {
    match text.as_bytes().get(DATE_LEN) {
        Some(b' ' | b'T') if is_timestamp(text) => &text[..DATE_LEN],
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
        assert_eq!(timestamp_of("2024-01-01 10:00:00.5+02"), "2024-01-01 10:00:00.5");
        for (text, time) in [("1230", "1230 "), ("9:5:1.25", "09:05:01.25"), ("9:05 PM", "9:05 PM")]
        {
            assert_eq!(time_of(text), time);
        }
        assert_eq!(timestamp_of("2024/1/5 9:30"), "2024-01-05 09:30:00");
        assert_eq!(timestamp_of("2024-01-05T09:30Z"), "2024-01-05 09:30:00");
        assert_eq!(timestamp_of("9:30"), "9:30");
        assert_eq!(date_of(" 2024/1/5"), "2024-01-05");
        assert_eq!(date_of("2024-01-05 10:00"), "2024-01-05");
        assert_eq!(date_of("5.1.2024"), "5.1.2024");
    }
}
