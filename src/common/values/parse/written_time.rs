//! Dates and times as a cast reads them, with the parser of the readers.
//!
//! A reader must not mistake other values for times. A cast is told that a string is one, so it also
//! takes `2024 1 5 9:3`, `T093000`, `24:00`, a leap second, any number of decimals, `epoch` and the
//! name of a time zone.

use chrono::NaiveDate;
use datafusion::arrow::datatypes::TimeUnit;

use super::datetime::{
    Clock, DateOrder, NANOS_PER_SECOND, clock_prefix, date_prefix, days_of, number_prefix,
    parse_offset,
};
use crate::calendar::SECONDS_PER_DAY;
use crate::time_zone::local_to_utc;
use crate::zone::Zone;

const NANOS_PER_DAY: i64 = SECONDS_PER_DAY * NANOS_PER_SECOND;

/// A local date and time, and the zone that it was written with.
#[derive(Clone, Copy)]
pub struct WrittenTime {
    /// Since 1970-01-01.
    pub days: i32,
    /// `24:00` is the end of that day.
    clock: Clock,
    pub zone: WrittenZone,
}

#[derive(Debug, Clone, Copy)]
pub enum WrittenZone {
    None,
    /// In seconds east of Greenwich.
    Offset(i32),
    Named(Zone),
}

impl WrittenTime {
    /// Parses a date, or a date with a time.
    #[inline(always)]
    pub fn parse(text: &str) -> Option<Self> {
        let text = text.trim().as_bytes();
        let midnight = Clock::new(0, 0, 0);
        let Some((days, rest)) = date_prefix(text, DateOrder::Iso).or_else(|| spaced_date(text))
        else {
            let epoch = WrittenTime { days: 0, clock: midnight, zone: WrittenZone::Offset(0) };
            return text.eq_ignore_ascii_case(b"epoch").then_some(epoch);
        };
        let (clock, rest) = match rest {
            [b'T' | b't' | b' ', time @ ..] => time_of_day(time.trim_ascii_start())?,
            _ => {
                return Some(WrittenTime { days, clock: midnight, zone: parse_offset_only(rest)? });
            }
        };
        Some(WrittenTime { days, clock, zone: parse_zone(rest)? })
    }

    /// The local time in whole seconds since 1970, and the nanoseconds after that.
    #[inline]
    pub fn local_time(self) -> (i64, i64) {
        let seconds = i64::from(self.days) * SECONDS_PER_DAY + self.clock.seconds();
        (seconds, self.clock.fraction_nanos.into())
    }
}

impl WrittenZone {
    /// The instant of a local time in this zone, in seconds. `or_else` converts it if there is none.
    #[inline]
    pub fn to_utc(self, local: i64, or_else: impl FnOnce(i64) -> Option<i64>) -> Option<i64> {
        match self {
            WrittenZone::None => or_else(local),
            WrittenZone::Offset(offset) => Some(local - i64::from(offset)),
            WrittenZone::Named(zone) => local_to_utc(local, TimeUnit::Second, &zone),
        }
    }
}

/// The local date of a string in days since 1970. It may also be written as `20240105`, or with a
/// sign and any year, as in `+10000-01-05`.
#[inline]
pub fn parse_written_date(text: &str) -> Option<i32> {
    if let Some(time) = WrittenTime::parse(text) {
        return Some(time.days);
    }
    let text = text.trim();
    let is_signed = text.starts_with(['+', '-']);
    let is_compact = text.len() == "20240105".len() && text.bytes().all(|it| it.is_ascii_digit());
    let format = if is_signed { "%Y-%m-%d" } else { is_compact.then_some("%Y%m%d")? };
    Some(NaiveDate::parse_from_str(text, format).ok()?.to_epoch_days())
}

/// The local time of day of a string in nanoseconds. A date and a zone are ignored.
pub fn parse_written_time_of_day(text: &str) -> Option<i64> {
    let text = text.trim();
    let nanos = match clock_prefix(text.as_bytes()) {
        Some((clock, rest)) => parse_zone(rest).and(check_range(clock))?.nanos(),
        None if text.contains(':') => WrittenTime::parse(text)?.clock.nanos(),
        None => return None,
    };
    (nanos < NANOS_PER_DAY).then_some(nanos)
}

/// `2024 1 5`, and the rest.
fn spaced_date(text: &[u8]) -> Option<(i32, &[u8])> {
    let ((year, 4), rest) = number_prefix(text, 4)? else { return None };
    let ((month, _), rest) = number_prefix(rest.strip_prefix(b" ")?, 2)?;
    let ((day, _), rest) = number_prefix(rest.strip_prefix(b" ")?, 2)?;
    Some((days_of(year, month, day)?, rest))
}

#[inline(always)]
fn time_of_day(text: &[u8]) -> Option<(Clock, &[u8])> {
    let (clock, rest) = clock_prefix(text).or_else(|| compact_clock(text))?;
    Some((check_range(clock)?, rest))
}

/// `093000`, and the rest.
fn compact_clock(text: &[u8]) -> Option<(Clock, &[u8])> {
    let ((digits, 6), rest) = number_prefix(text, 6)? else { return None };
    let clock = Clock::new(digits / 10_000, digits / 100 % 100, digits % 100);
    Some((clock, rest))
}

#[inline(always)]
fn check_range(clock: Clock) -> Option<Clock> {
    let is_valid = clock.hour < 24 && clock.minute < 60 && clock.second <= 60;
    (is_valid || clock.hour == 24 && clock.nanos() == NANOS_PER_DAY).then_some(clock)
}

#[inline(always)]
fn parse_offset_only(text: &[u8]) -> Option<WrittenZone> {
    if text.is_empty() {
        Some(WrittenZone::None)
    } else {
        parse_offset(text).map(WrittenZone::Offset)
    }
}

#[inline(always)]
fn parse_zone(text: &[u8]) -> Option<WrittenZone> {
    let text = text.trim_ascii_start();
    parse_offset_only(text)
        .or_else(|| str::from_utf8(text).ok()?.parse().ok().map(WrittenZone::Named))
}

#[cfg(test)]
mod tests {
    use chrono::Utc;
    use datafusion::arrow::compute::kernels::cast_utils::{
        Parser, string_to_datetime, string_to_time_nanoseconds,
    };
    use datafusion::arrow::datatypes::Date32Type;

    use super::*;

    /// A string, and the same with each of its characters removed or replaced.
    fn variants(text: &str) -> Vec<String> {
        let replacements = ["", "0", "1", "2", "6", "9", "11", " ", ".", "-", ":", "t", "ü"];
        let replace =
            |at: usize| replacements.map(|new| format!("{}{new}{}", &text[..at], &text[at + 1..]));
        (0..text.len()).flat_map(replace).chain([text.to_string()]).collect()
    }

    fn instant_nanos(text: &str) -> Option<i128> {
        let time = WrittenTime::parse(text)?;
        let (local, nanos) = time.local_time();
        let seconds = time.zone.to_utc(local, Some)?;
        Some(i128::from(seconds) * i128::from(NANOS_PER_SECOND) + i128::from(nanos))
    }

    #[test]
    fn what_arrow_accepts_has_the_same_value() {
        for sample in [
            "2024-02-29",
            "1969-12-31 23:50:50",
            "1000-01-01T00:00:00.1234567891Z",
            "2024-07-01T102030+0530",
            "2024-07-01 10:20:30 Asia/Tokyo",
        ] {
            for text in variants(sample) {
                let Ok(time) = string_to_datetime(&Utc, &text) else { continue };
                let seconds = i128::from(time.timestamp()) * i128::from(NANOS_PER_SECOND);
                let expected = seconds + i128::from(time.timestamp_subsec_nanos());
                assert_eq!(instant_nanos(&text), Some(expected), "{text}");
            }
        }
        for text in ["2024-2-9", "20240229", "+10999-12-31"].into_iter().flat_map(variants) {
            let expected = Date32Type::parse(&text);
            assert!(expected.is_none() || parse_written_date(&text) == expected, "{text}");
        }
        for text in ["9:05", "12:30:01.5 AM", "22:58:50.123456789"].into_iter().flat_map(variants) {
            let expected = string_to_time_nanoseconds(&text).ok();
            assert!(expected.is_none() || parse_written_time_of_day(&text) == expected, "{text}");
        }
    }

    #[test]
    fn short_and_unusual_forms() {
        for (text, same) in [
            (" 2024/1/5 9:3 ", "2024-01-05 09:03:00"),
            ("2024 1 5  3:04 PM", "2024-01-05 15:04:00"),
            ("2024-01-05 24:00+02", "2024-01-05 22:00:00"),
            ("Epoch", "1970-01-01"),
        ] {
            assert_eq!(instant_nanos(text).expect(text), instant_nanos(same).expect(same));
        }
        for text in
            ["5.1.2024", "2024-01-01 x", "2024-01-05 24:01", "2024-02-30", "9:30", "äöüäöü 1"]
        {
            assert_eq!(instant_nanos(text), None, "{text}");
        }
        assert_eq!(parse_written_date("1970-01-02 24:00+05"), Some(1));
        assert_eq!(parse_written_time_of_day("1970-01-02 0:0:1+05"), Some(NANOS_PER_SECOND));
        assert_eq!(["1230", "24:00", "2024-01-05"].map(parse_written_time_of_day), [None; 3]);
    }
}
