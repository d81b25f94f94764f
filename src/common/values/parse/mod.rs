//! Value parsing: converts one string to a number, date, time or boolean, exactly or not at all.
//!
//! Invariant: the result represents the whole string; nothing is rounded to fit, truncated or
//! guessed. Only DOUBLE rounds, to the nearest value, as IEEE 754 requires.
//!
//! These parsers define which values each type accepts, so the cautions in
//! `formats/text/type_inference` apply to any change here.

mod currency;
mod date_formats;
mod datetime;
pub mod digits;
mod formatted_number;
mod interval;
mod month_names;
mod null_words;
mod number;
mod signed_number;
mod spelling;
mod written_time;

use std::borrow::Cow;
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use serde::{Deserialize, Serialize};

pub use self::date_formats::{format_option, format_options};
pub use self::datetime::{
    DateOrder, Moment, fits_short_year_first, format_has_offset, parse_date, parse_fields,
    parse_time,
};
use self::datetime::{formatted_date, formatted_moment, parse_timestamp};
pub use self::formatted_number::{Features, FormattedNumber, NumberFormat};
pub use self::interval::parse_interval;
pub use self::month_names::NamedDate;
pub use self::null_words::{DUMP_NULL, is_null_word, is_ordinary_word};
use self::number::ungroup;
pub use self::number::{
    DecimalShape, decimal_within, double_within, has_leading_zero, loses_digits, number_shape,
    parse_decimal, parse_double, parse_integer,
};
pub use self::signed_number::SignedNumber;
pub use self::spelling::{Spelling, SpellingRule};
pub use self::written_time::{
    WrittenTime, WrittenZone, parse_written_date, parse_written_time_of_day,
};
use crate::logical_type::LogicalType;

/// A DOUBLE never preserves more significant digits than this.
pub const DOUBLE_DIGITS_MAX: u32 = 17;

/// The largest number of fifteen digits. A DOUBLE preserves any fifteen digits.
pub const EXACT_MAX: u64 = 999_999_999_999_999;

/// The notation of one column as type inference detected it, beyond the user's [`Notation`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Conversion {
    /// The format of numbers with separators, a currency or an unusual sign.
    pub number: Option<Box<NumberFormat>>,
    /// Booleans may be written as `t` and `f`.
    pub boolean_letters: bool,
    /// Timestamps without a zone, among others that have one, are in the session time zone.
    pub mixes_zones: bool,
    /// Timestamps lose their digits beyond microseconds, because nanoseconds cannot hold them all.
    pub truncates_nanos: bool,
    /// How the quoted numbers of the sample are spelled.
    pub spelling: Option<SpellingRule>,
    /// The logical type that the user has declared.
    pub logical_type: Option<Box<LogicalType>>,
    pub leading_zeros: LeadingZeros,
    /// A number that REAL would change does not fit it, nor an integer that DOUBLE would change.
    pub is_exact: bool,
    /// A field such as `="007"` stands for the string in it.
    #[serde(default)]
    pub text_formulas: bool,
}

/// The string in a field such as `="007"`, which exports write so that a spreadsheet keeps it.
pub fn strip_text_formula(text: &[u8]) -> Option<&[u8]> {
    let inner = text.strip_prefix(b"=\"")?.strip_suffix(b"\"")?;
    (!inner.contains(&b'"')).then_some(inner)
}

/// How `01234` is read in a column whose numeric type is not inferred from its file.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum LeadingZeros {
    #[default]
    Accept,
    /// As a number if it has two digits, as a month or an hour has, and otherwise as for `Reject`.
    TwoDigits,
    /// As an identifier that does not fit the type, like `12E4` or a telephone number.
    Reject,
}

/// How numbers, dates and timestamps are written in a file. A field that is `None` is inferred or
/// not used.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notation {
    /// The decimal separator.
    pub decimal: u8,
    /// The thousands separator.
    pub thousands: Option<u8>,
    /// The prefixes and suffixes that a number may have, such as `$` or `%`.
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
    /// The date order of a column whose type the user specified.
    pub fn order_of(&self, data_type: &DataType) -> DateOrder {
        let (date, timestamp) = (self.date_format.is_some(), self.timestamp_format.is_some());
        match data_type {
            DataType::Date32 if date => DateOrder::Given,
            DataType::Timestamp(..) if date || timestamp => DateOrder::Given,
            _ => DateOrder::Iso,
        }
    }

    /// A date as days since 1970-01-01.
    pub fn date(&self, text: &[u8], order: DateOrder) -> Option<i32> {
        match order {
            DateOrder::Given => formatted_date(text, self.date_format.as_deref()?),
            _ => parse_date(text, order),
        }
    }

    /// A date, or a date with a time.
    pub fn moment(&self, text: &[u8], order: DateOrder) -> Option<Moment> {
        if order != DateOrder::Given {
            return parse_timestamp(text, order);
        }
        let formats = [&self.timestamp_format, &self.date_format];
        formats.into_iter().flatten().find_map(|format| formatted_moment(text, format))
    }

    /// The decimal separator, if the user's options determine it.
    pub fn given_decimal(&self) -> Option<u8> {
        match (self.decimal, self.thousands) {
            (b',', _) | (_, Some(b'.')) => Some(b','),
            (_, Some(b',')) => Some(b'.'),
            _ => None,
        }
    }

    /// Whether numbers may have thousands separators or units.
    pub fn has_number_formatting(&self) -> bool {
        self.thousands.is_some() || !self.units.is_empty()
    }

    /// Removes the unit and the thousands separators: `-$1,200` becomes -1200, and `5 %` becomes 5.
    pub fn strip_formatting<'a>(&self, text: &'a [u8]) -> Option<Cow<'a, [u8]>> {
        let (sign, rest) = text.split_at(usize::from(text.starts_with(b"-")));
        let mut units = self.units.iter().map(String::as_bytes);
        match units.find_map(|unit| rest.strip_prefix(unit).or_else(|| rest.strip_suffix(unit))) {
            Some(number) => Some([sign, &self.ungrouped(number.trim_ascii())?].concat().into()),
            None => self.ungrouped(text),
        }
    }

    /// Removes the thousands separators; `None` if they do not separate groups of three digits.
    #[inline]
    pub(crate) fn ungrouped<'a>(&self, text: &'a [u8]) -> Option<Cow<'a, [u8]>> {
        match self.thousands {
            Some(mark) if text.contains(&mark) => ungroup(text, mark, self.decimal).map(Cow::Owned),
            // Spreadsheets write no-break spaces.
            Some(b' ') if !text.is_ascii() => {
                let text = std::str::from_utf8(text).ok()?.replace(['\u{a0}', '\u{202f}'], " ");
                ungroup(text.as_bytes(), b' ', self.decimal).map(Cow::Owned)
            }
            _ => Some(Cow::Borrowed(text)),
        }
    }
}

/// Whether a value starts with a word that no number, date or boolean starts with. This rules out
/// most strings without trying each parser.
pub fn starts_with_plain_word(text: &str) -> bool {
    let Some(start) = text.as_bytes().first_chunk::<3>() else { return false };
    if !start.iter().all(u8::is_ascii_alphabetic) {
        return false;
    }
    let lower = [start[0] | 0x20, start[1] | 0x20, start[2] | 0x20];
    !matches!(&lower, b"tru" | b"fal" | b"nan" | b"inf")
        && !month_names::may_start_date(lower)
        && !currency::may_start_currency(*start)
}

/// Parses `true` or `false` in lower, title or upper case. If the user specified the type, it
/// accepts every word that CAST does.
#[inline]
pub fn parse_boolean(text: &[u8], guessed: bool) -> Option<bool> {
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

/// `t` and `f`, as PostgreSQL writes booleans, or `T` and `F`, as R does.
pub fn parse_boolean_letter(text: &[u8]) -> Option<bool> {
    match text {
        b"t" | b"T" => Some(true),
        b"f" | b"F" => Some(false),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typed_values_do_not_start_with_a_plain_word() {
        for text in [
            "true",
            "FALSE",
            "NaN",
            "Infinity",
            "USD 5",
            "USD -",
            "lei 3",
            "Rs. 4",
            "kr 2",
            "US$5",
            "Jan 15 2024",
            "März 15 2024",
            "mrz 1 2024",
            "Mon, 15 Jan 2024",
            "miércoles 3 enero 2024",
        ] {
            assert!(!starts_with_plain_word(text), "{text}");
        }
        for text in ["row 1", "Berlin", "user7@mail.example", "https://example.org"] {
            assert!(starts_with_plain_word(text), "{text}");
        }
    }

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
}
