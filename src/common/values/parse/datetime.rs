//! Date and time parsing: dates in each [`DateOrder`], times of day, timestamps, UTC offsets and
//! `strftime` formats.
//!
//! A timestamp with an offset is converted to UTC. A value that would lose its time of day or
//! fractional digits in the target type is rejected.

use chrono::NaiveDate;
use chrono::format::{Parsed, StrftimeItems};
use datafusion::arrow::datatypes::TimeUnit;
use serde::{Deserialize, Serialize};

use super::digits;
use super::month_names::NamedDate;

pub(super) const NANOS_PER_SECOND: i64 = 1_000_000_000;
const FRACTION_DIGITS_MAX: usize = 9;

/// The order of day, month and year in a date.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Hash, Serialize, Deserialize)]
pub enum DateOrder {
    /// `2024-12-31` or `2024/12/31`.
    #[default]
    Iso,
    /// `31/12/2024`, `31.12.2024` or `31-12-2024`.
    DayFirst,
    /// `12/31/2024` or `12-31-2024`.
    MonthFirst,
    /// In the format that the user specified.
    Given,
    /// `31/12/99`, of the years 1970 to 2039.
    DayFirstShort,
    /// `12/31/99`, of the years 1970 to 2039.
    MonthFirstShort,
    /// `31 Dec 2024` or `December 31, 2024`, and also `2024-12-31`.
    MonthName,
    /// The same, and also `31-Dec-99`, of the years 1970 to 2039.
    MonthNameShort,
}

impl DateOrder {
    /// The name of the first field, if the order had to be inferred.
    pub fn first(self) -> Option<&'static str> {
        match self {
            DateOrder::DayFirst | DateOrder::DayFirstShort => Some("day"),
            DateOrder::MonthFirst | DateOrder::MonthFirstShort => Some("month"),
            _ => None,
        }
    }

    /// All orders.
    pub const ALL: [DateOrder; 8] = [
        DateOrder::Iso,
        DateOrder::DayFirst,
        DateOrder::MonthFirst,
        DateOrder::Given,
        DateOrder::DayFirstShort,
        DateOrder::MonthFirstShort,
        DateOrder::MonthName,
        DateOrder::MonthNameShort,
    ];

    pub fn has_month_names(self) -> bool {
        matches!(self, DateOrder::MonthName | DateOrder::MonthNameShort)
    }

    /// Whether years have two digits, so that their century is a guess.
    pub fn has_two_digit_year(self) -> bool {
        matches!(
            self,
            DateOrder::DayFirstShort | DateOrder::MonthFirstShort | DateOrder::MonthNameShort
        )
    }
}

/// A date as days since 1970-01-01.
#[inline]
pub fn parse_date(text: &[u8], order: DateOrder) -> Option<i32> {
    match date_prefix(text, order) {
        Some((days, rest)) => rest.is_empty().then_some(days),
        None => named_date(text, order).filter(|date| !date.has_time()).map(|date| date.days),
    }
}

fn named_date(text: &[u8], order: DateOrder) -> Option<NamedDate> {
    let date = order.has_month_names().then(|| NamedDate::parse(text))??;
    (order.has_two_digit_year() || !date.has_short_year).then_some(date)
}

#[inline(always)]
pub(super) fn date_prefix(text: &[u8], order: DateOrder) -> Option<(i32, &[u8])> {
    if order == DateOrder::Iso
        && let Some(found) = iso_prefix(text)
    {
        return Some(found);
    }
    any_date_prefix(text, order)
}

fn any_date_prefix(text: &[u8], order: DateOrder) -> Option<(i32, &[u8])> {
    let (first, separator, second, third, rest) = three_numbers(text)?;
    let (year, month, day) = match order {
        DateOrder::Iso | DateOrder::MonthName | DateOrder::MonthNameShort => (first, second, third),
        DateOrder::DayFirst | DateOrder::DayFirstShort => (third, second, first),
        DateOrder::MonthFirst | DateOrder::MonthFirstShort => (third, first, second),
        DateOrder::Given => return None,
    };
    let (separators, digits): (&[u8], _) = match order {
        DateOrder::DayFirst | DateOrder::Given => (b"-/.", 4),
        // With other separators it may be a version or a score.
        DateOrder::DayFirstShort | DateOrder::MonthFirstShort => (b"/", 2),
        _ => (b"-/", 4),
    };
    if !separators.contains(&separator) || year.1 != digits || month.1 > 2 || day.1 > 2 {
        return None;
    }
    Some((days_of(full_year(year)?, month.0, day.0)?, rest))
}

/// Whether a value starts with a date such as `24/12/31`.
pub fn fits_short_year_first(text: &[u8]) -> bool {
    match three_numbers(text) {
        Some(((year, 2), _, (month, _), (day, ..=2), _)) => {
            days_of(2000 + year, month, day).is_some()
        }
        _ => false,
    }
}

/// A year of four digits, or of two if its century is clear enough.
pub(super) fn full_year(year: Counted) -> Option<u32> {
    match year {
        (year, 4) => Some(year),
        (year @ 70.., 2) => Some(1900 + year),
        (year @ 0..40, 2) => Some(2000 + year),
        // 45 may be a year of birth or the end of a lease.
        _ => None,
    }
}

/// A number, and the count of digits that it was written with.
pub(super) type Counted = (u32, usize);

/// Parses three numbers with the same separator between them. Also returns the rest.
fn three_numbers(text: &[u8]) -> Option<(Counted, u8, Counted, Counted, &[u8])> {
    let (first, rest) = number_prefix(text, 4)?;
    let (&separator, rest) = rest.split_first()?;
    let (second, rest) = number_prefix(rest, 2)?;
    let rest = rest.strip_prefix(&[separator])?;
    let (third, rest) = number_prefix(rest, 4)?;
    Some((first, separator, second, third, rest))
}

/// The fast path for `2024-12-31`, the most common form. Also returns the rest.
#[inline(always)]
fn iso_prefix(text: &[u8]) -> Option<(i32, &[u8])> {
    let (&[y1, y2, y3, y4, b'-', m1, m2, b'-', d1, d2], rest) = text.split_first_chunk()? else {
        return None;
    };
    let [century, year, month, day] = digits::pairs([y1, y2, y3, y4, m1, m2, d1, d2])?;
    let is_complete = !rest.first().is_some_and(u8::is_ascii_digit);
    is_complete.then_some((days_of(century * 100 + year, month, day)?, rest))
}

#[inline(always)]
pub(super) fn days_of(year: u32, month: u32, day: u32) -> Option<i32> {
    Some(NaiveDate::from_ymd_opt(i32::try_from(year).ok()?, month, day)?.to_epoch_days())
}

/// Parses one to `len_max` digits. Returns their value and count, and the rest.
pub(super) fn number_prefix(text: &[u8], len_max: usize) -> Option<(Counted, &[u8])> {
    let len = text.iter().take_while(|byte| byte.is_ascii_digit()).count();
    if len == 0 || len > len_max {
        return None;
    }
    let number = text[..len].iter().fold(0, |sum, byte| sum * 10 + u32::from(byte - b'0'));
    Some(((number, len), &text[len..]))
}

/// A point in time, in nanoseconds; see [`Moment::in_unit`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Moment {
    nanos: i128,
    pub fraction_digits: u32,
    /// Whether the string had a zone or an offset. The value is then in UTC.
    pub zoned: bool,
}

impl Moment {
    /// From days since 1970-01-01 and a time of day in nanoseconds.
    pub(super) fn new(
        days: i32,
        time_of_day: i64,
        fraction_digits: u32,
        offset_seconds: Option<i32>,
    ) -> Self {
        let seconds = i128::from(days) * 86_400 - i128::from(offset_seconds.unwrap_or(0));
        let nanos = seconds * 1_000_000_000 + i128::from(time_of_day);
        Moment { nanos, fraction_digits, zoned: offset_seconds.is_some() }
    }

    #[inline]
    pub fn truncate_to_micros(self) -> Self {
        Moment { nanos: self.nanos - self.nanos.rem_euclid(1000), ..self }
    }

    /// The time since 1970 in a unit, if it is exact in that unit and fits in 64 bits.
    #[inline]
    pub fn in_unit(self, unit: TimeUnit) -> Option<i64> {
        let divisor = match unit {
            TimeUnit::Second => 1_000_000_000,
            TimeUnit::Millisecond => 1_000_000,
            TimeUnit::Microsecond => 1_000,
            TimeUnit::Nanosecond => 1,
        };
        let ticks = self.nanos / divisor;
        i64::try_from(ticks).ok().filter(|_| ticks.wrapping_mul(divisor) == self.nanos)
    }
}

/// A date, or a date with a time: `2024-12-31 23:59[:59[.999999999]][Z|+01:00]`, also with `T`.
pub(super) fn parse_timestamp(text: &[u8], order: DateOrder) -> Option<Moment> {
    let Some((days, rest)) = date_prefix(text, order) else {
        return named_date(text, order).map(|date| date.moment());
    };
    if rest.is_empty() {
        return Some(Moment::new(days, 0, 0, None));
    }
    let rest = rest.strip_prefix(b"T").or_else(|| rest.strip_prefix(b" "))?;
    let (time_of_day, fraction_digits, rest) = time_prefix(rest)?;
    let offset_seconds = if rest.is_empty() { None } else { Some(parse_offset(rest)?) };
    Some(Moment::new(days, time_of_day, fraction_digits, offset_seconds))
}

/// A time of day in nanoseconds: `9:30`, `23:59:59.999`, `3:04 PM`.
pub fn parse_time(text: &[u8]) -> Option<i64> {
    let (time_of_day, _, rest) = time_prefix(text)?;
    rest.is_empty().then_some(time_of_day)
}

/// Parses a time of day. Returns its nanoseconds, the number of fractional digits, and the rest.
#[inline]
pub(super) fn time_prefix(text: &[u8]) -> Option<(i64, u32, &[u8])> {
    let (clock, rest) = clock_prefix(text)?;
    let is_valid = clock.hour < 24 && clock.minute < 60 && clock.second < 60;
    (is_valid && clock.is_padded && clock.fraction_digits <= FRACTION_DIGITS_MAX)
        .then(|| (clock.nanos(), clock.fraction_digits as u32, rest))
}

/// The fields of a time of day, whose ranges are not checked yet.
#[derive(Clone, Copy)]
pub(super) struct Clock {
    pub(super) hour: u32,
    pub(super) minute: u32,
    pub(super) second: u32,
    pub(super) fraction_nanos: u32,
    fraction_digits: usize,
    /// Whether its minutes and seconds have two digits.
    is_padded: bool,
}

impl Clock {
    #[inline(always)]
    pub(super) fn new(hour: u32, minute: u32, second: u32) -> Self {
        Clock { hour, minute, second, fraction_nanos: 0, fraction_digits: 0, is_padded: true }
    }

    #[inline(always)]
    pub(super) fn seconds(self) -> i64 {
        i64::from(self.hour * 3600 + self.minute * 60 + self.second)
    }

    #[inline(always)]
    pub(super) fn nanos(self) -> i64 {
        self.seconds() * NANOS_PER_SECOND + i64::from(self.fraction_nanos)
    }
}

#[inline(always)]
pub(super) fn clock_prefix(text: &[u8]) -> Option<(Clock, &[u8])> {
    let (mut clock, mut rest) = padded_clock_prefix(text).or_else(|| any_clock_prefix(text))?;
    if let [b'.', fraction @ ..] = rest {
        (clock.fraction_nanos, clock.fraction_digits) = fraction_prefix(fraction)?;
        rest = &fraction[clock.fraction_digits..];
    }
    if rest.is_empty() {
        return Some((clock, rest));
    }
    match parse_am_pm(rest) {
        Some((half, rest)) if (1..=12).contains(&clock.hour) => {
            Some((Clock { hour: clock.hour % 12 + 12 * half, ..clock }, rest))
        }
        Some(_) => None,
        None => Some((clock, rest)),
    }
}

/// The fast path for `HH:MM:SS`. Also returns the rest.
#[inline(always)]
fn padded_clock_prefix(text: &[u8]) -> Option<(Clock, &[u8])> {
    let (&[h1, h2, b':', m1, m2, b':', s1, s2], rest) = text.split_first_chunk()? else {
        return None;
    };
    let [_, hour, minute, second] = digits::pairs([b'0', b'0', h1, h2, m1, m2, s1, s2])?;
    let is_complete = !rest.first().is_some_and(u8::is_ascii_digit);
    is_complete.then_some((Clock::new(hour, minute, second), rest))
}

fn any_clock_prefix(text: &[u8]) -> Option<(Clock, &[u8])> {
    let ((hour, _), rest) = number_prefix(text, 2)?;
    let (minutes, rest) = number_prefix(rest.strip_prefix(b":")?, 2)?;
    let (seconds, rest) = match rest.strip_prefix(b":") {
        Some(rest) => number_prefix(rest, 2)?,
        // `1:23.456` is a lap time, not a time of day.
        None if rest.starts_with(b".") => return None,
        None => ((0, 2), rest),
    };
    let is_padded = minutes.1 == 2 && seconds.1 == 2;
    Some((Clock { is_padded, ..Clock::new(hour, minutes.0, seconds.0) }, rest))
}

/// The nanoseconds that the digits after a decimal point stand for, and the count of those digits.
#[inline(always)]
fn fraction_prefix(text: &[u8]) -> Option<(u32, usize)> {
    const PLACE_VALUES: [u32; FRACTION_DIGITS_MAX] =
        [100_000_000, 10_000_000, 1_000_000, 100_000, 10_000, 1_000, 100, 10, 1];
    let mut nanos = 0;
    let mut count = 0;
    while let Some(digit @ b'0'..=b'9') = text.get(count) {
        nanos += u32::from(digit - b'0') * PLACE_VALUES.get(count).unwrap_or(&0);
        count += 1;
    }
    (count > 0).then_some((nanos, count))
}

/// Parses ` AM` as 0 and ` PM` as 1. Also returns the rest.
fn parse_am_pm(text: &[u8]) -> Option<(u32, &[u8])> {
    let [half, b'M' | b'm', rest @ ..] = text.strip_prefix(b" ").unwrap_or(text) else {
        return None;
    };
    match half {
        // This is the start of a zone such as `America/Denver`.
        _ if rest.first() == Some(&b'e') => None,
        b'A' | b'a' => Some((0, rest)),
        b'P' | b'p' => Some((1, rest)),
        _ => None,
    }
}

/// `Z`, `+01:00`, `-0530` or `+01`, in seconds east of Greenwich.
pub(super) fn parse_offset(text: &[u8]) -> Option<i32> {
    let text = text.strip_prefix(b" ").unwrap_or(text);
    let (sign, rest) = match text {
        b"Z" | b"z" | b"UTC" => return Some(0),
        [b'+', rest @ ..] => (1, rest),
        [b'-', rest @ ..] => (-1, rest),
        _ => return None,
    };
    let (hours, minutes) = match rest {
        [a, b] => ([*a, *b], *b"00"),
        [a, b, c, d] | [a, b, b':', c, d] => ([*a, *b], [*c, *d]),
        _ => return None,
    };
    let two = |digits: [u8; 2]| {
        number_prefix(&digits, 2).filter(|((_, len), _)| *len == 2).map(|((number, _), _)| number)
    };
    let (hours, minutes) = (two(hours)?, two(minutes)?);
    (hours <= 18 && minutes <= 59).then_some(sign * (hours * 3600 + minutes * 60) as i32)
}

/// A date in the user's format, as days since 1970-01-01.
pub(super) fn formatted_date(text: &[u8], format: &str) -> Option<i32> {
    let parts = parts_with_full_year(std::str::from_utf8(text).ok()?, format)?;
    // A time of day would be lost.
    let time = [
        parts.hour_div_12(),
        parts.hour_mod_12(),
        parts.minute(),
        parts.second(),
        parts.nanosecond(),
    ];
    let date =
        parts.to_naive_date().ok().filter(|_| time.iter().flatten().all(|part| *part == 0))?;
    i32::try_from(date.signed_duration_since(NaiveDate::default()).num_days()).ok()
}

/// Parses the fields of a date or time in a format. Two-digit years are 1969 to 2068, as in POSIX.
pub fn parse_fields(text: &str, format: &str) -> Option<Parsed> {
    let mut parts = Parsed::new();
    chrono::format::parse(&mut parts, text, StrftimeItems::new(format)).ok()?;
    if let (None, None, Some(69)) = (parts.year(), parts.year_div_100(), parts.year_mod_100()) {
        parts.set_year_div_100(19).ok()?;
    }
    Some(parts)
}

/// Like [`parse_fields`], but `%Y` does not read `24` as a year of the first century.
fn parts_with_full_year(text: &str, format: &str) -> Option<Parsed> {
    parse_fields(text, format).filter(|parts| match parts.year() {
        Some(year @ 0..1000) => text.contains(&format!("{year:04}")),
        _ => true,
    })
}

/// Whether a format has a UTC offset.
pub fn format_has_offset(format: &str) -> bool {
    ["%z", "%:z", "%::z", "%#z", "%+"].iter().any(|code| format.contains(code))
}

/// Parses a timestamp in the user's format, which may also be a date format.
pub(super) fn formatted_moment(text: &[u8], format: &str) -> Option<Moment> {
    let text = std::str::from_utf8(text).ok()?;
    let zoned = format_has_offset(format);
    let parts = parts_with_full_year(text, format)?;
    let moment = if zoned {
        parts.to_datetime().ok()?.to_utc()
    } else {
        let midnight = |date: NaiveDate| date.and_time(chrono::NaiveTime::MIN);
        parts
            .to_naive_datetime_with_offset(0)
            .or_else(|_| parts.to_naive_date().map(midnight))
            .ok()?
            .and_utc()
    };
    let fraction = moment.timestamp_subsec_nanos();
    // A leap second cannot be represented.
    if fraction >= 1_000_000_000 {
        return None;
    }
    let mut fraction_digits = 9;
    while fraction_digits > 0 && fraction.is_multiple_of(10_u32.pow(10 - fraction_digits)) {
        fraction_digits -= 1;
    }
    let nanos = i128::from(moment.timestamp()) * 1_000_000_000 + i128::from(fraction);
    Some(Moment { nanos, fraction_digits, zoned })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_iso_fast_path_agrees_with_the_general_parser() {
        for year in ["0000", "1900", "1969", "2000", "2024", "9999", "20:4"] {
            for (month, day) in (0..14).flat_map(|month| (0..33).map(move |day| (month, day))) {
                for rest in ["", "1", " 1"] {
                    let text = format!("{year}-{month:02}-{day:02}{rest}").into_bytes();
                    assert_eq!(iso_prefix(&text), any_date_prefix(&text, DateOrder::Iso));
                }
            }
        }
    }

    #[test]
    fn moments_in_utc() {
        let micros = |text: &str| {
            parse_timestamp(text.as_bytes(), DateOrder::Iso)?.in_unit(TimeUnit::Microsecond)
        };
        assert_eq!(micros("1970-01-01T00:00:01Z"), Some(1_000_000));
        assert_eq!(micros("1970-01-01 01:00:00+01:00"), Some(0));
        assert_eq!(micros("1970-01-01 00:00:00.0000001"), None);
        assert_eq!(micros("1970-01-01 24:00:00"), None);
        assert_eq!(parse_time(b"9:30"), Some(34_200_000_000_000));
        assert_eq!(parse_time(b"00:00:01.5"), Some(1_500_000_000));
        assert_eq!([b"24:00", b"12:5 ", b"12:60"].map(|text| parse_time(text)), [None; 3]);
        assert_eq!(parse_time(b"3:04:05 PM"), parse_time(b"15:04:05"));
        assert_eq!(
            [b"12:00 AM", b"12:00 pm"].map(|text| parse_time(text)),
            [Some(0), parse_time(b"12:00")]
        );
        assert_eq!([b"13:00 PM", b"00:30 AM", b"10:00 XM"].map(|text| parse_time(text)), [None; 3]);
        assert_eq!(parse_date(b"31.12.1969", DateOrder::DayFirst), Some(-1));
        let short = |text: &str| parse_date(text.as_bytes(), DateOrder::MonthFirstShort);
        assert_eq!(
            ["1/2/70", "1/2/45", "1-2-70", "1/2/1970"].map(short),
            [Some(1), None, None, None]
        );
        let formatted = |text: &str, format: &str| {
            formatted_moment(text.as_bytes(), format)?.in_unit(TimeUnit::Microsecond)
        };
        assert_eq!(formatted("1.1.1970 0:01", "%d.%m.%Y %H:%M"), Some(60_000_000));
        assert_eq!(formatted("1970-01-01 01:00 +0100", "%Y-%m-%d %H:%M %z"), Some(0));
        assert_eq!(formatted("1970-01-01 0:0:0.0000001", "%Y-%m-%d %H:%M:%S%.f"), None);
    }
}
