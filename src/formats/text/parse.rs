//! One value: text into number, date or boolean, exactly or not at all.
//!
//! Invariant: what is returned stands for the whole text; nothing is rounded to fit, cut or
//! guessed. Only DOUBLE rounds, to the nearest, as IEEE 754 asks.

use std::borrow::Cow;
use std::sync::Arc;

use chrono::format::{Parsed, StrftimeItems};
use chrono::{DateTime, NaiveDate};
use datafusion::arrow::datatypes::{DataType, TimeUnit};
use serde::{Deserialize, Serialize};

use crate::formats::csv::simd::digits::{self, Digits};
use crate::formats::csv::simd::numbers::EXACT_MAX;

/// How numbers, dates and timestamps are written in a file; what is `None` is found or not used.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Notation {
    /// The decimal mark.
    pub decimal: u8,
    /// The byte between groups of three digits.
    pub thousands: Option<u8>,
    /// What may stand before or behind a number, such as `$` or `%`.
    pub units: Vec<String>,
    /// The format of dates, with `%d`, `%m`, `%Y` and the like.
    pub date_format: Option<Arc<str>>,
    /// The format of timestamps, with `%H`, `%M`, `%S` and the like.
    pub timestamp_format: Option<Arc<str>>,
}

impl Default for Notation {
    fn default() -> Self {
        Notation {
            decimal: b'.',
            thousands: None,
            units: Vec::new(),
            date_format: None,
            timestamp_format: None,
        }
    }
}

impl Notation {
    /// The order for a column whose type the user named.
    pub fn order_of(&self, data_type: &DataType) -> DateOrder {
        let (date, timestamp) = (self.date_format.is_some(), self.timestamp_format.is_some());
        match data_type {
            DataType::Date32 if date => DateOrder::Given,
            DataType::Timestamp(..) if date || timestamp => DateOrder::Given,
            _ => DateOrder::Iso,
        }
    }

    /// A date as days since 1970-01-01.
    pub(crate) fn date(&self, text: &[u8], order: DateOrder) -> Option<i32> {
        match order {
            DateOrder::Given => formatted_date(text, self.date_format.as_deref()?),
            _ => parse_date(text, order),
        }
    }

    /// A date, or a date with a time.
    pub(crate) fn moment(&self, text: &[u8], order: DateOrder) -> Option<Moment> {
        if order != DateOrder::Given {
            return parse_timestamp(text, order);
        }
        let formats = [&self.timestamp_format, &self.date_format];
        formats.into_iter().flatten().find_map(|format| formatted_moment(text, format))
    }

    /// Whether numbers may hold more than their sign, digits and decimal mark.
    pub(crate) fn adorns_numbers(&self) -> bool {
        self.thousands.is_some() || !self.units.is_empty()
    }

    /// A number without its unit and the bytes between its groups: `-$1,200` is -1200, `5 %` is 5.
    pub(crate) fn bare<'a>(&self, text: &'a [u8]) -> Option<Cow<'a, [u8]>> {
        let (sign, rest) = text.split_at(usize::from(text.starts_with(b"-")));
        let mut units = self.units.iter().map(String::as_bytes);
        match units.find_map(|unit| rest.strip_prefix(unit).or_else(|| rest.strip_suffix(unit))) {
            Some(number) => Some([sign, &self.ungrouped(number.trim_ascii())?].concat().into()),
            None => self.ungrouped(text),
        }
    }

    /// A number without the bytes between its groups; `None` if they do not part groups of three.
    #[inline]
    pub(crate) fn ungrouped<'a>(&self, text: &'a [u8]) -> Option<Cow<'a, [u8]>> {
        match self.thousands {
            Some(mark) if text.contains(&mark) => ungroup(text, mark, self.decimal).map(Cow::Owned),
            // Spreadsheets write blanks at which no line breaks.
            Some(b' ') if !text.is_ascii() => {
                let text = std::str::from_utf8(text).ok()?.replace(['\u{a0}', '\u{202f}'], " ");
                ungroup(text.as_bytes(), b' ', self.decimal).map(Cow::Owned)
            }
            _ => Some(Cow::Borrowed(text)),
        }
    }
}

fn ungroup(text: &[u8], mark: u8, decimal: u8) -> Option<Vec<u8>> {
    let end = text.iter().position(|byte| *byte == decimal).unwrap_or(text.len());
    let (whole, fraction) = text.split_at(end);
    let (sign, digits) = match whole {
        [sign @ (b'-' | b'+'), digits @ ..] => (Some(*sign), digits),
        digits => (None, digits),
    };
    let mut groups = digits.split(|byte| *byte == mark);
    let first = groups.next()?;
    let is_grouped = (1..=3).contains(&first.len())
        && groups.all(|group| group.len() == 3 && group.iter().all(u8::is_ascii_digit))
        && !fraction.contains(&mark);
    let plain = digits.iter().copied().filter(|byte| *byte != mark);
    is_grouped.then(|| sign.into_iter().chain(plain).chain(fraction.iter().copied()).collect())
}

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
    /// As the user's format says.
    Given,
    /// `31/12/99`, of the years 1970 to 2039.
    DayFirstShort,
    /// `12/31/99`, of the years 1970 to 2039.
    MonthFirstShort,
}

impl DateOrder {
    /// What comes first, where that had to be found out.
    pub(crate) fn first(self) -> Option<&'static str> {
        match self {
            DateOrder::DayFirst | DateOrder::DayFirstShort => Some("day"),
            DateOrder::MonthFirst | DateOrder::MonthFirstShort => Some("month"),
            DateOrder::Iso | DateOrder::Given => None,
        }
    }

    /// All orders.
    pub const ALL: [DateOrder; 6] = [
        DateOrder::Iso,
        DateOrder::DayFirst,
        DateOrder::MonthFirst,
        DateOrder::Given,
        DateOrder::DayFirstShort,
        DateOrder::MonthFirstShort,
    ];
    pub(crate) const ALL_MASK: u8 = 0b11_1111;

    pub(crate) fn mask(self) -> u8 {
        1 << self as u8
    }

    /// Whether years have two digits, so that their century is a guess.
    pub(crate) fn is_short(self) -> bool {
        matches!(self, DateOrder::DayFirstShort | DateOrder::MonthFirstShort)
    }
}

/// What a number looks like, in digits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct NumberShape {
    pub(crate) significant: u32,
    pub(crate) integer_digits: u32,
    pub(crate) scale: u32,
    pub(crate) exponent: bool,
    /// NaN or an infinity.
    pub(crate) special: bool,
}

/// `true` and `false` in three spellings; where the user named the type, all words that SQL casts.
pub(crate) fn parse_boolean(text: &[u8], guessed: bool) -> Option<bool> {
    match text {
        b"true" | b"True" | b"TRUE" => Some(true),
        b"false" | b"False" | b"FALSE" => Some(false),
        _ if guessed => None,
        _ => match text.to_ascii_lowercase().as_slice() {
            b"true" | b"t" | b"yes" | b"y" | b"on" | b"1" => Some(true),
            b"false" | b"f" | b"no" | b"n" | b"off" | b"0" => Some(false),
            _ => None,
        },
    }
}

/// A whole number of 64 bits. A guessed one (`guessed`) has neither `+` nor leading zeros, which
/// mark identifiers and telephone numbers.
#[inline]
pub(crate) fn parse_integer(text: &[u8], guessed: bool) -> Option<i64> {
    let (negative, digits) = match text {
        [b'-', rest @ ..] => (true, rest),
        [b'+', rest @ ..] if !guessed => (false, rest),
        _ => (false, text),
    };
    if digits.is_empty() || (guessed && digits.len() > 1 && digits[0] == b'0') {
        return None;
    }
    let mut number: u64 = 0;
    if digits.len() < 19 {
        // Cannot overflow: the common case does without checks.
        for &byte in digits {
            let digit = byte.wrapping_sub(b'0');
            if digit > 9 {
                return None;
            }
            number = number * 10 + u64::from(digit);
        }
    } else {
        for &byte in digits {
            let digit = byte.wrapping_sub(b'0');
            if digit > 9 {
                return None;
            }
            number = number.checked_mul(10)?.checked_add(u64::from(digit))?;
        }
    }
    if negative { 0_i64.checked_sub_unsigned(number) } else { i64::try_from(number).ok() }
}

/// A DOUBLE of at most sixteen characters in `text[start..end]`: both it and the power of ten are exact
/// in a DOUBLE, so that one division rounds correctly (Clinger, "How to Read Floating Point Numbers
/// Accurately", PLDI 1990).
#[inline(always)]
pub(crate) fn double_within(
    text: &[u8],
    start: usize,
    end: usize,
    decimal: u8,
    guessed: bool,
) -> Option<f64> {
    const POWERS: [f64; digits::LEN_MAX] =
        [1e0, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15];
    let digits = Digits::read(text, start, end, decimal)?;
    if digits.number > EXACT_MAX || (guessed && digits.zero_first) {
        return None;
    }
    let number = digits.number as f64 / POWERS[digits.fraction_len as usize % POWERS.len()];
    // Without a branch: signs come as they like.
    Some(f64::from_bits(number.to_bits() ^ (u64::from(digits.negative) << 63)))
}

/// What a DECIMAL holds.
#[derive(Debug, Clone, Copy)]
pub(crate) struct DecimalShape {
    /// Unscaled numbers are less than this.
    pub(crate) limit: i128,
    /// Digits behind the decimal mark.
    pub(crate) scale: u32,
}

/// [`parse_decimal`] of `text[start..end]` where that is short, else None.
#[inline(always)]
pub(crate) fn decimal_within(
    text: &[u8],
    start: usize,
    end: usize,
    decimal: u8,
    guessed: bool,
    shape: DecimalShape,
) -> Option<i128> {
    const POWERS: [i128; digits::LEN_MAX] = {
        let mut powers = [1; digits::LEN_MAX];
        let mut exponent = 1;
        while exponent < powers.len() {
            powers[exponent] = powers[exponent - 1] * 10;
            exponent += 1;
        }
        powers
    };
    let digits = Digits::read(text, start, end, decimal)?;
    // Both are less than ten to the 16th.
    let power = POWERS.get(shape.scale.checked_sub(digits.fraction_len)? as usize)?;
    let number = i128::from(digits.number).wrapping_mul(*power);
    if number >= shape.limit || (guessed && digits.zero_first) {
        return None;
    }
    Some(if digits.negative { number.wrapping_neg() } else { number })
}

/// Looks at a number without reading it; `None` if it is none.
pub(crate) fn number_shape(text: &[u8], decimal: u8) -> Option<NumberShape> {
    let mut shape = NumberShape::default();
    let unsigned = text.strip_prefix(b"-").unwrap_or(text);
    if matches!(unsigned, b"NaN" | b"nan" | b"inf" | b"Inf" | b"Infinity" | b"infinity") {
        shape.special = true;
        return Some(shape);
    }
    let digits_end = |from: usize| {
        let rest = &unsigned[from..];
        from + rest.iter().position(|byte| !byte.is_ascii_digit()).unwrap_or(rest.len())
    };
    let integer_end = digits_end(0);
    shape.integer_digits = integer_end as u32;
    if integer_end > 1 && unsigned[0] == b'0' {
        return None;
    }
    let mut position = integer_end;
    if unsigned.get(position) == Some(&decimal) {
        let fraction_end = digits_end(position + 1);
        shape.scale = (fraction_end - position - 1) as u32;
        position = fraction_end;
    }
    if shape.integer_digits + shape.scale == 0 {
        return None;
    }
    shape.significant = significant_digits(&unsigned[..position], decimal);
    if let Some(b'e' | b'E') = unsigned.get(position) {
        shape.exponent = true;
        position += 1;
        if let Some(b'+' | b'-') = unsigned.get(position) {
            position += 1;
        }
        let exponent_end = digits_end(position);
        if exponent_end == position {
            return None;
        }
        position = exponent_end;
    }
    (position == unsigned.len()).then_some(shape)
}

/// Digits between the first and the last that are not zero.
fn significant_digits(mantissa: &[u8], decimal: u8) -> u32 {
    let digits = mantissa.iter().filter(|byte| **byte != decimal);
    let leading = digits.clone().take_while(|byte| **byte == b'0').count();
    let trailing = digits.clone().rev().take_while(|byte| **byte == b'0').count();
    digits.count().saturating_sub(leading + trailing) as u32
}

/// A DOUBLE, and whether it has more digits than a DOUBLE holds.
#[inline]
pub(crate) fn parse_double(text: &[u8], decimal: u8, guessed: bool) -> Option<(f64, bool)> {
    let first = *text.first()?;
    if guessed && (first == b'+' || has_leading_zero(text)) {
        return None;
    }
    if let Some(number) = double_within(text, 0, text.len(), decimal, guessed) {
        return Some((number, false));
    }
    let mut buffer = [0; 64];
    let text = if decimal == b'.' {
        text
    } else {
        let copy = buffer.get_mut(..text.len())?;
        for (to, &from) in copy.iter_mut().zip(text) {
            if from == b'.' {
                return None;
            }
            *to = if from == decimal { b'.' } else { from };
        }
        copy
    };
    let number = std::str::from_utf8(text).ok()?.parse::<f64>().ok()?;
    if !number.is_finite() && text.iter().any(u8::is_ascii_digit) {
        return None;
    }
    let rounded =
        !gives_back(number, text) && loses_digits(text, b'.') || number == 0.0 && is_not_zero(text);
    // There is one NaN, whatever sign a text gives it.
    Some((if number.is_nan() { f64::NAN } else { number }, rounded))
}

/// Whether a digit before the exponent is not zero.
fn is_not_zero(text: &[u8]) -> bool {
    let mantissa = text.iter().take_while(|byte| !matches!(byte, b'e' | b'E'));
    mantissa.into_iter().any(|byte| matches!(byte, b'1'..=b'9'))
}

/// Whether a number has digits that are gone once it is a DOUBLE: those of 0.8414709848078965 come back,
/// those of 9007199254740993.5 do not.
pub(crate) fn loses_digits(text: &[u8], decimal: u8) -> bool {
    /// So many survive whatever they are.
    const SAFE: usize = f64::DIGITS as usize;
    if text.len() <= SAFE {
        return false;
    }
    let Some(shape) = number_shape(text, decimal) else { return false };
    if shape.significant as usize <= SAFE || shape.special {
        return false;
    }
    if shape.significant > super::type_inference::DOUBLE_DIGITS_MAX {
        return true;
    }
    // Written with as many digits, the DOUBLE has the same ones, if they survived.
    let plain: String =
        text.iter().map(|byte| if *byte == decimal { '.' } else { char::from(*byte) }).collect();
    let Ok(number) = plain.parse::<f64>() else { return false };
    let digits = |text: &str| {
        let mantissa = text.split(['e', 'E']).next().unwrap_or_default();
        let digits: String = mantissa.chars().filter(char::is_ascii_digit).collect();
        digits.trim_matches('0').to_string()
    };
    let last = shape.significant as usize - 1;
    !gives_back(number, plain.as_bytes()) && digits(&format!("{number:.last$e}")) != digits(&plain)
}

/// Whether whole numbers show that a DOUBLE is less than half of the last digit away from a text, as with all that
/// programs write of one. Printing it to find that out takes ten times as long as reading it.
fn gives_back(number: f64, text: &[u8]) -> bool {
    const MANTISSA_BITS: u32 = f64::MANTISSA_DIGITS - 1;
    const WRITTEN_LIMIT: u64 = 10_u64.pow(super::type_inference::DOUBLE_DIGITS_MAX);
    let unsigned = text.strip_prefix(b"-").unwrap_or(text);
    let Some(point) = unsigned.iter().position(|byte| *byte == b'.') else { return false };
    let (whole, fraction) = (&unsigned[..point], &unsigned[point + 1..]);
    let mut written = 0_u64;
    for part in [whole, fraction] {
        for byte in part {
            let digit = byte.wrapping_sub(b'0');
            written = written.wrapping_mul(10).wrapping_add(digit.into());
            if digit > 9 || written >= WRITTEN_LIMIT {
                return false;
            }
        }
    }
    // In units of the last digit the DOUBLE is mantissa * 5^scale / 2^shift.
    let (bits, scale) = (number.abs().to_bits(), fraction.len() as u32);
    let mantissa = (bits & ((1 << MANTISSA_BITS) - 1)) | (1 << MANTISSA_BITS);
    let shift =
        1023 + i64::from(MANTISSA_BITS) - (bits >> MANTISSA_BITS).cast_signed() - i64::from(scale);
    let (Some(fives), 1..=64) = (5_u64.checked_pow(scale), shift) else { return false };
    (u128::from(mantissa) * u128::from(fives)).abs_diff(u128::from(written) << shift)
        < 1 << (shift - 1)
}

/// Whether a number has a zero before its first digit, as identifiers have.
#[inline]
pub(crate) fn has_leading_zero(text: &[u8]) -> bool {
    match text {
        [b'0', next, ..] | [b'-', b'0', next, ..] => next.is_ascii_digit(),
        _ => false,
    }
}

/// A DECIMAL as its unscaled number; digits beyond `scale` must be zeros.
pub(crate) fn parse_decimal(
    text: &[u8],
    precision: u8,
    scale: i8,
    decimal: u8,
    guessed: bool,
) -> Option<i128> {
    let text = match text {
        [b'+', rest @ ..] if !guessed => rest,
        _ => text,
    };
    let shape = match number_shape(text, decimal) {
        Some(shape) => shape,
        // Leading zeros are fine where the user asked for a number.
        None if !guessed => number_shape(strip_zeros(text), decimal)?,
        None => return None,
    };
    let scale = u32::try_from(scale).ok()?;
    if shape.exponent || shape.special {
        return None;
    }
    let (negative, unsigned) = match text.strip_prefix(b"-") {
        Some(rest) => (true, rest),
        None => (false, text),
    };
    let mut number: i128 = 0;
    let mut fraction: Option<u32> = None;
    for &byte in unsigned {
        if byte == decimal {
            fraction = Some(0);
            continue;
        }
        if let Some(count) = fraction.as_mut() {
            if *count == scale {
                if byte != b'0' {
                    return None;
                }
                continue;
            }
            *count += 1;
        }
        number = number.checked_mul(10)?.checked_add(i128::from(byte - b'0'))?;
    }
    let missing = scale - fraction.unwrap_or(0);
    number = number.checked_mul(10_i128.checked_pow(missing)?)?;
    let limit = 10_i128.checked_pow(u32::from(precision))?;
    (number < limit).then_some(if negative { -number } else { number })
}

fn strip_zeros(text: &[u8]) -> &[u8] {
    let digits = text.strip_prefix(b"-").unwrap_or(text);
    let zeros = digits.iter().take_while(|byte| **byte == b'0').count();
    &digits[zeros.min(digits.len().saturating_sub(1))..]
}

/// A date as days since 1970-01-01.
#[inline]
pub(crate) fn parse_date(text: &[u8], order: DateOrder) -> Option<i32> {
    let (days, rest) = date_prefix(text, order)?;
    rest.is_empty().then_some(days)
}

#[inline(always)]
fn date_prefix(text: &[u8], order: DateOrder) -> Option<(i32, &[u8])> {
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
        DateOrder::Iso => (first, second, third),
        DateOrder::DayFirst | DateOrder::DayFirstShort => (third, second, first),
        DateOrder::MonthFirst | DateOrder::MonthFirstShort => (third, first, second),
        DateOrder::Given => return None,
    };
    let (separators, digits): (&[u8], _) = match order {
        DateOrder::Iso | DateOrder::MonthFirst => (b"-/", 4),
        DateOrder::DayFirst | DateOrder::Given => (b"-/.", 4),
        // With other marks it may be a version or a score.
        DateOrder::DayFirstShort | DateOrder::MonthFirstShort => (b"/", 2),
    };
    if !separators.contains(&separator) || year.1 != digits || month.1 > 2 || day.1 > 2 {
        return None;
    }
    let century = match year.0 {
        _ if digits == 4 => 0,
        70.. => 1900,
        0..40 => 2000,
        // Who was born in 45, and which lease ends then?
        _ => return None,
    };
    Some((days_of(century + year.0, month.0, day.0)?, rest))
}

/// A number and how many digits it was written in.
type Counted = (u32, usize);

/// Three numbers with one separator twice, and what follows.
fn three_numbers(text: &[u8]) -> Option<(Counted, u8, Counted, Counted, &[u8])> {
    let (first, rest) = number_prefix(text, 4)?;
    let (&separator, rest) = rest.split_first()?;
    let (second, rest) = number_prefix(rest, 2)?;
    let rest = rest.strip_prefix(&[separator])?;
    let (third, rest) = number_prefix(rest, 4)?;
    Some((first, separator, second, third, rest))
}

/// `2024-12-31`, as nearly all dates are written, and what follows.
#[inline(always)]
fn iso_prefix(text: &[u8]) -> Option<(i32, &[u8])> {
    let (&[y1, y2, y3, y4, b'-', m1, m2, b'-', d1, d2], rest) = text.split_first_chunk()? else {
        return None;
    };
    let [century, year, month, day] = digits::pairs([y1, y2, y3, y4, m1, m2, d1, d2])?;
    let is_whole = !rest.first().is_some_and(u8::is_ascii_digit);
    is_whole.then_some((days_of(century * 100 + year, month, day)?, rest))
}

#[inline(always)]
fn days_of(year: u32, month: u32, day: u32) -> Option<i32> {
    Some(NaiveDate::from_ymd_opt(i32::try_from(year).ok()?, month, day)?.to_epoch_days())
}

/// One to `len_max` digits, their number and count, and what follows.
fn number_prefix(text: &[u8], len_max: usize) -> Option<(Counted, &[u8])> {
    let len = text.iter().take_while(|byte| byte.is_ascii_digit()).count();
    if len == 0 || len > len_max {
        return None;
    }
    let number = text[..len].iter().fold(0, |sum, byte| sum * 10 + u32::from(byte - b'0'));
    Some(((number, len), &text[len..]))
}

/// A point in time, in nanoseconds; see [`Moment::in_unit`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Moment {
    nanos: i128,
    pub(crate) fraction_digits: u32,
    /// The text named a zone or offset; the moment is in UTC then.
    pub(crate) zoned: bool,
}

impl Moment {
    /// The moment in a unit since 1970, if it is whole in that unit and fits 64 bits.
    pub(crate) fn in_unit(self, unit: TimeUnit) -> Option<i64> {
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
fn parse_timestamp(text: &[u8], order: DateOrder) -> Option<Moment> {
    const SECOND: i128 = 1_000_000_000;
    let (days, rest) = date_prefix(text, order)?;
    let midnight = i128::from(days) * 86_400 * SECOND;
    if rest.is_empty() {
        return Some(Moment { nanos: midnight, fraction_digits: 0, zoned: false });
    }
    let rest = rest.strip_prefix(b"T").or_else(|| rest.strip_prefix(b" "))?;
    let (clock, fraction_digits, rest) = clock_prefix(rest)?;
    let offset_seconds = if rest.is_empty() { None } else { Some(parse_offset(rest)?) };
    let nanos = midnight + i128::from(clock) - i128::from(offset_seconds.unwrap_or(0)) * SECOND;
    Some(Moment { nanos, fraction_digits, zoned: offset_seconds.is_some() })
}

/// `2024/1/5 9:30+02` as `2024-01-05 09:30:00`: what a clock there shows; `None` if it is no such text.
pub(crate) fn with_all_parts(text: &str) -> Option<String> {
    let (days, rest) = date_prefix(text.as_bytes(), DateOrder::Iso)?;
    let (clock, rest) = match rest.strip_prefix(b"T").or_else(|| rest.strip_prefix(b" ")) {
        Some(rest) => clock_prefix(rest).map(|(clock, _, rest)| (clock, rest))?,
        None => (0, rest),
    };
    if !rest.is_empty() {
        parse_offset(rest)?;
    }
    let midnight = DateTime::from_timestamp(i64::from(days) * 86_400, 0)?;
    let time = midnight + chrono::TimeDelta::nanoseconds(clock);
    Some(time.format("%Y-%m-%d %H:%M:%S%.f").to_string())
}

/// A time of day in nanoseconds: `9:30`, `23:59:59.999`, `3:04 PM`.
pub(crate) fn parse_time(text: &[u8]) -> Option<i64> {
    let (clock, _, rest) = clock_prefix(text)?;
    rest.is_empty().then_some(clock)
}

/// A time of day in nanoseconds, the digits of its fraction of a second, and what follows.
fn clock_prefix(text: &[u8]) -> Option<(i64, u32, &[u8])> {
    // As nearly all are written.
    if let &[h1, h2, b':', m1, m2, b':', s1, s2] = text
        && let Some([_, hour @ ..24, minute @ ..60, second @ ..60]) =
            digits::pairs([b'0', b'0', h1, h2, m1, m2, s1, s2])
    {
        return Some((i64::from(hour * 3600 + minute * 60 + second) * 1_000_000_000, 0, &[]));
    }
    let (hours, rest) = number_prefix(text, 2)?;
    let (minutes, rest) = number_prefix(rest.strip_prefix(b":")?, 2)?;
    let (seconds, rest) = match rest.strip_prefix(b":") {
        Some(rest) => number_prefix(rest, 2)?,
        // `1:23.456` is a lap, and no time of day.
        None if rest.starts_with(b".") => return None,
        None => ((0, 2), rest),
    };
    let (fraction, fraction_digits, rest) = match rest.strip_prefix(b".") {
        Some(rest) => {
            let ((number, digits), rest) = number_prefix(rest, 9)?;
            (i64::from(number) * 10_i64.pow(9 - digits as u32), digits as u32, rest)
        }
        None => (0, 0, rest),
    };
    let (hour, rest) = match half_day(rest) {
        Some((half, rest)) if (1..=12).contains(&hours.0) => (hours.0 % 12 + 12 * half, rest),
        Some(_) => return None,
        None => (hours.0, rest),
    };
    if hour > 23 || minutes.0 > 59 || seconds.0 > 59 || minutes.1 != 2 || seconds.1 != 2 {
        return None;
    }
    let clock = i64::from(hour * 3600 + minutes.0 * 60 + seconds.0);
    Some((clock * 1_000_000_000 + fraction, fraction_digits, rest))
}

/// ` AM` as 0, ` PM` as 1, and what follows.
fn half_day(text: &[u8]) -> Option<(u32, &[u8])> {
    let [half, b'M' | b'm', rest @ ..] = text.strip_prefix(b" ").unwrap_or(text) else {
        return None;
    };
    match half {
        b'A' | b'a' => Some((0, rest)),
        b'P' | b'p' => Some((1, rest)),
        _ => None,
    }
}

/// `Z`, `+01:00`, `-0530` or `+01`, in seconds east of Greenwich.
fn parse_offset(text: &[u8]) -> Option<i32> {
    let text = text.strip_prefix(b" ").unwrap_or(text);
    let (sign, rest) = match text {
        b"Z" | b"z" | b"UTC" => return Some(0),
        [b'+', rest @ ..] => (1, rest),
        [b'-', rest @ ..] => (-1, rest),
        _ => return None,
    };
    let (hours, minutes) = match rest {
        [a, b] => ([*a, *b], [b'0', b'0']),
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
fn formatted_date(text: &[u8], format: &str) -> Option<i32> {
    let parts = parts_by(std::str::from_utf8(text).ok()?, format)?;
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

/// The parts of a date or time in a format. Years of two digits are those from 1969 to 2068, as in POSIX.
pub(crate) fn parts_by(text: &str, format: &str) -> Option<Parsed> {
    let mut parts = Parsed::new();
    chrono::format::parse(&mut parts, text, StrftimeItems::new(format)).ok()?;
    if let (None, None, Some(69)) = (parts.year(), parts.year_div_100(), parts.year_mod_100()) {
        parts.set_year_div_100(19).ok()?;
    }
    Some(parts)
}

/// Whether times in a format have an offset from UTC.
pub(crate) fn names_offset(format: &str) -> bool {
    ["%z", "%:z", "%::z", "%#z", "%+"].iter().any(|code| format.contains(code))
}

/// A moment in the user's format, which may also be one of dates.
fn formatted_moment(text: &[u8], format: &str) -> Option<Moment> {
    let text = std::str::from_utf8(text).ok()?;
    let zoned = names_offset(format);
    let parts = parts_by(text, format)?;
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
    // A leap second has no place on this scale.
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
    fn groups_have_three_digits() {
        let notation = Notation { thousands: Some(b','), ..Notation::default() };
        let check = |text: &str, expected: Option<&str>| {
            let found = notation.ungrouped(text.as_bytes());
            assert_eq!(found.as_deref(), expected.map(str::as_bytes), "{text}");
        };
        check("1,234,567.89", Some("1234567.89"));
        check("-12,345", Some("-12345"));
        check("1234", Some("1234"));
        check("1,23", None);
        check("1234,567", None);
        check(",123", None);
        check("1.234,567", None);
        let notation = Notation { thousands: Some(b' '), ..Notation::default() };
        for text in ["1 234.5", "1\u{a0}234.5", "1\u{202f}234.5"] {
            assert_eq!(notation.ungrouped(text.as_bytes()).as_deref(), Some(&b"1234.5"[..]));
        }
    }

    #[test]
    fn integers_are_whole_or_not_at_all() {
        let parse = |text: &str| parse_integer(text.as_bytes(), true);
        assert_eq!(parse("-9223372036854775808"), Some(i64::MIN));
        assert_eq!(parse("9223372036854775807"), Some(i64::MAX));
        assert_eq!(parse("9223372036854775808"), None);
        assert_eq!(parse("3.75"), None);
        assert_eq!(parse("007"), None);
        assert_eq!(parse_integer(b"007", false), Some(7));
        assert_eq!(parse("-"), None);
    }

    #[test]
    fn decimals_keep_every_digit() {
        let parse = |text: &str| parse_decimal(text.as_bytes(), 10, 2, b'.', true);
        assert_eq!(parse("12.5"), Some(1250));
        assert_eq!(parse("-0.05"), Some(-5));
        assert_eq!(parse("1.230"), Some(123));
        assert_eq!(parse("1.234"), None);
        assert_eq!(parse("123456789"), None);
        assert_eq!(parse_decimal(b"0012,50", 10, 2, b',', false), Some(1250));
    }

    /// Whatever is read within a line is what it is by itself.
    #[test]
    fn short_numbers_are_what_long_ones_are() {
        let texts = [
            "0",
            "-0",
            "007",
            "-07",
            "12",
            "-12.5",
            "0.05",
            "00.5",
            ".5",
            "5.",
            "1.230",
            "1.234",
            "99999999.99",
            "123456789",
            "1234567890123456",
            "12345678901234567",
            "+1",
            "1e3",
            "",
            "-",
            ".",
            " 1",
            "1,5",
        ];
        for (text, guessed) in texts.iter().flat_map(|text| [(text, true), (text, false)]) {
            let line = format!("x,{text},y");
            let (line, start, end) = (line.as_bytes(), 2, 2 + text.len());
            let shape = DecimalShape { limit: 10_i128.pow(10), scale: 2 };
            if let Some(number) = decimal_within(line, start, end, b'.', guessed, shape) {
                let expected = parse_decimal(text.as_bytes(), 10, 2, b'.', guessed);
                assert_eq!(Some(number), expected, "{text}");
            }
        }
    }

    #[test]
    fn doubles_report_lost_digits() {
        assert_eq!(parse_double(b"0.1", b'.', true), Some((0.1, false)));
        assert_eq!(parse_double(b"1,5", b',', true), Some((1.5, false)));
        assert_eq!(parse_double(b"0.12345678901234567890", b'.', true).map(|d| d.1), Some(true));
        assert_eq!(parse_double(b"0.8414709848078965", b'.', true).map(|d| d.1), Some(false));
        assert_eq!(parse_double(b"0.10000000000000001", b'.', true).map(|d| d.1), Some(false));
        assert_eq!(parse_double(b"-99999999999999.995", b'.', true).map(|d| d.1), Some(true));
        assert_eq!(parse_double(b"9007199254740993.0", b'.', true).map(|d| d.1), Some(true));
        assert_eq!(parse_double(b"1e-400", b'.', true), Some((0.0, true)));
        assert_eq!(parse_double(b"0e5", b'.', true), Some((0.0, false)));
        assert_eq!(parse_double(b"1e999", b'.', true), None);
        assert_eq!(parse_double(b"00.5", b'.', true), None);
        assert!(parse_double(b"-0.0", b'.', true).is_some_and(|d| d.0.is_sign_negative()));
        let short = |text: &str| double_within(text.as_bytes(), 0, text.len(), b'.', false);
        for text in ["0.1", "999999999999999", "12345678.9012345", "-.5", "5.", "0.00000000000001"]
        {
            let expected: f64 = text.parse().expect("a number");
            assert_eq!(short(text), Some(expected), "{text}");
        }
        assert_eq!(short("1234567890123456"), None);
        assert_eq!(short("12345678901234567"), None);
        assert_eq!(short("1.2.3"), None);
        assert_eq!(short("-"), None);
    }

    #[test]
    fn digits_that_are_said_to_come_back_do() {
        let (mut state, mut back_count) = (1_u64, 0);
        for round in 0..50_000 {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            let digits = format!("{:024}", (state >> 7) / [1, 10, 100][round % 3]);
            let (whole, fraction) = digits.split_at(1 + round % 23);
            let text = format!("{}.{fraction}", whole.parse::<u64>().expect("digits"));
            let number = text.parse().expect("a number");
            if gives_back(number, text.as_bytes()) {
                assert_eq!(format!("{number:.0$}", fraction.len()), text);
                back_count += 1;
            }
        }
        assert!((20_000..45_000).contains(&back_count), "{back_count}");
    }

    #[test]
    fn dates_are_the_same_at_once_and_in_parts() {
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
