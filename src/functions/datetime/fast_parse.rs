//! A parser for the common formats of `strptime`, which reads bytes directly into fields.
//!
//! It accepts a subset of what chrono does, with the same values. `None` never means that a string
//! is invalid, only that the general parser must decide.

use chrono::format::{Fixed, Item, Numeric};
use swath_common::calendar::seconds_from_fields;

use super::to_char::MONTHS;

const MICROS_PER_SECOND: i64 = 1_000_000;
// The positions of the fields.
const YEAR: usize = 0;
const MONTH: usize = 1;
const DAY: usize = 2;
const HOUR: usize = 3;
const MINUTE: usize = 4;
const SECOND: usize = 5;
const MICROSECOND: usize = 6;
const IS_PM: usize = 7;

#[derive(Clone, Copy, PartialEq)]
enum Notation {
    OneOrTwoDigits,
    FourDigits,
    ShortYear,
    Hour12,
    MonthName,
    AmPm,
    Fraction,
}

/// A field, and the literal bytes after it.
struct Step {
    field: usize,
    notation: Notation,
    separator: Vec<u8>,
}

/// A `strptime` format that starts with a field and has no field twice.
pub(super) struct SimpleFormat {
    steps: Vec<Step>,
}

impl SimpleFormat {
    pub(super) fn new(items: &[Item<'_>]) -> Option<Self> {
        let mut steps: Vec<Step> = Vec::new();
        for item in items {
            let (field, notation) = match item {
                Item::OwnedLiteral(text) | Item::OwnedSpace(text) => {
                    steps.last_mut()?.separator.extend_from_slice(text.as_bytes());
                    continue;
                }
                Item::Numeric(Numeric::Year, _) => (YEAR, Notation::FourDigits),
                Item::Numeric(Numeric::YearMod100, _) => (YEAR, Notation::ShortYear),
                Item::Numeric(Numeric::Month, _) => (MONTH, Notation::OneOrTwoDigits),
                Item::Numeric(Numeric::Day, _) => (DAY, Notation::OneOrTwoDigits),
                Item::Numeric(Numeric::Hour, _) => (HOUR, Notation::OneOrTwoDigits),
                Item::Numeric(Numeric::Hour12, _) => (HOUR, Notation::Hour12),
                Item::Numeric(Numeric::Minute, _) => (MINUTE, Notation::OneOrTwoDigits),
                Item::Numeric(Numeric::Second, _) => (SECOND, Notation::OneOrTwoDigits),
                Item::Fixed(Fixed::LongMonthName) => (MONTH, Notation::MonthName),
                Item::Fixed(Fixed::Nanosecond) if steps.last()?.field == SECOND => {
                    (MICROSECOND, Notation::Fraction)
                }
                Item::Fixed(Fixed::UpperAmPm)
                    if steps.iter().any(|step| step.notation == Notation::Hour12) =>
                {
                    (IS_PM, Notation::AmPm)
                }
                _ => return None,
            };
            if steps.iter().any(|step| step.field == field) {
                return None;
            }
            steps.push(Step { field, notation, separator: Vec::new() });
        }
        Some(SimpleFormat { steps })
    }

    /// Microseconds since 1970.
    pub(super) fn parse(&self, mut text: &[u8]) -> Option<i64> {
        let mut fields: [u32; 8] = [1900, 1, 1, 0, 0, 0, 0, 0];
        for step in &self.steps {
            let (value, len) = read_field(text, step.notation)?;
            fields[step.field] = value;
            text = text.get(len..)?;
            for expected in &step.separator {
                text = text.split_first().filter(|(byte, _)| *byte == expected)?.1;
            }
        }
        let [year, month, day, hour, minute, second, micros, is_pm] = fields;
        let seconds = seconds_from_fields([year, month, day, hour + 12 * is_pm, minute, second])?;
        text.is_empty().then_some(seconds * MICROS_PER_SECOND + i64::from(micros))
    }
}

/// The value and the length of the field at the start of a string.
#[inline(always)]
fn read_field(text: &[u8], notation: Notation) -> Option<(u32, usize)> {
    let starts_with = |word: &str| {
        text.get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word.as_bytes()))
    };
    match notation {
        Notation::OneOrTwoDigits => read_short_number(text),
        Notation::FourDigits => Some((read_digits(text.get(..4)?)?, 4)),
        Notation::ShortYear => read_short_number(text)
            .map(|(year, len)| (year + if year < 69 { 2000 } else { 1900 }, len)),
        Notation::Hour12 => {
            let (hour, len) = read_short_number(text)?;
            (1..=12).contains(&hour).then_some((hour % 12, len))
        }
        Notation::MonthName => {
            let index = MONTHS.iter().position(|name| starts_with(&name[..3]))?;
            Some((
                index as u32 + 1,
                if starts_with(MONTHS[index]) { MONTHS[index].len() } else { 3 },
            ))
        }
        Notation::AmPm => Some((["AM", "PM"].into_iter().position(starts_with)? as u32, 2)),
        Notation::Fraction => {
            let [b'.', digits @ ..] = text else { return Some((0, 0)) };
            let len = digits.iter().take_while(|byte| byte.is_ascii_digit()).count();
            let factor =
                [100_000_u32, 10_000, 1_000, 100, 10, 1].get(len.checked_sub(1)?).copied()?;
            Some((read_digits(&digits[..len])? * factor, len + 1))
        }
    }
}

#[inline(always)]
fn read_short_number(text: &[u8]) -> Option<(u32, usize)> {
    match text.get(..2).and_then(read_digits) {
        Some(number) => Some((number, 2)),
        None => Some((read_digits(text.get(..1)?)?, 1)),
    }
}

#[inline(always)]
fn read_digits(digits: &[u8]) -> Option<u32> {
    let mut number = 0;
    for digit in digits {
        number = number * 10 + char::from(*digit).to_digit(10)?;
    }
    Some(number)
}

#[cfg(test)]
mod tests {
    use super::super::format::Format;

    /// A string with each of its characters removed or replaced.
    fn variants(text: &str) -> Vec<String> {
        let replacements = ["", "0", "1", "3", "6", "9", "11", " ", ".", "-", "ü"];
        let replace =
            |at: usize| replacements.map(|new| format!("{}{new}{}", &text[..at], &text[at + 1..]));
        (0..text.len()).flat_map(replace).collect()
    }

    #[test]
    fn simple_formats_agree_with_chrono() {
        for (format, text) in [
            ("%d/%m/%Y %H:%M:%S", "29/02/2024 23:50:50"),
            ("%FT%T.%fZ", "1969-12-31T00:00:01.123456Z"),
            ("%b %d, %y %I:%M %p", "march 5, 68 12:30 pm"),
            ("%d-%B %I", "30-Sep 12"),
            ("%Y%m%d", "19000228"),
        ] {
            let mut general = Format::new(format).expect("a format");
            let simple = general.simple.take().expect("a simple format");
            assert!(simple.parse(text.as_bytes()).is_some(), "{text}");
            for text in variants(text) {
                let time = simple.parse(text.as_bytes());
                assert!(time.is_none() || time == general.parse(&text), "{text}");
            }
        }
    }
}
