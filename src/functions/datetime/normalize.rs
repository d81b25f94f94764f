//! Normalization of date and time strings before a cast.
//!
//! The optimizer inserts these functions so that Arrow accepts forms such as `2024/1/5 9:30`, and
//! so that a cast to DATE or TIMESTAMP keeps the local time of a string with an offset instead of
//! converting it to UTC. A string that is not a date or time reaches the cast, which reports it.

use std::borrow::Cow;
use std::sync::Arc;

use chrono::Utc;
use datafusion::arrow::array::StringViewArray;
use datafusion::arrow::compute::kernels::cast_utils::string_to_datetime;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::cast::as_string_view_array;
use datafusion::logical_expr::ScalarUDF;

use crate::formats::text::parse::with_all_parts;
use crate::functions::array_udf;

/// The name of [`date_text`]; no statement calls it.
pub(crate) const DATE_TEXT: &str = "swath_date_text";

/// A text without the time behind its date: of `2024-01-01 02:00+05` the date there, not the one in UTC.
pub(crate) fn date_text() -> ScalarUDF {
    normalizing_function(DATE_TEXT, date_of)
}

/// The name of [`clock_text`]; no statement calls it.
pub(crate) const CLOCK_TEXT: &str = "swath_clock_text";

/// A text without the zone behind its time: what a clock there shows.
pub(crate) fn clock_text() -> ScalarUDF {
    normalizing_function(CLOCK_TEXT, clock_of)
}

/// The name of [`time_text`]; no statement calls it.
pub(crate) const TIME_TEXT: &str = "swath_time_text";

/// A text as the time of a day: of whole numbers Arrow would take nanoseconds.
pub(crate) fn time_text() -> ScalarUDF {
    normalizing_function(TIME_TEXT, time_of)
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
fn normalizing_function(name: &str, normalize: fn(&str) -> Cow<'_, str>) -> ScalarUDF {
    let text = DataType::Utf8View;
    array_udf(name, vec![text.clone()], text, move |arrays| {
        let texts = as_string_view_array(&arrays[0])?;
        let texts: StringViewArray = texts.iter().map(|text| text.map(normalize)).collect();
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
