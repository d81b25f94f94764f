//! Formatted numbers: thousands separators, decimal commas, currency signs and the ways to write a
//! negative amount, as spreadsheets and accounting systems export them.
//!
//! ```text
//! ($1,200.50) -> FormattedNumber (sign, unit, digits) -> for each decimal separator: -1200.50
//! ```
//!
//! One value may have two readings (`1,234`) or only look like a number (`(1)`), so this module
//! decides nothing. It reports [`Features`], from which type inference chooses a [`NumberFormat`]
//! for the whole column.

use std::borrow::Cow;
use std::ops::{BitOr, BitOrAssign};

use serde::{Deserialize, Serialize};

use super::Notation;
use super::currency::{is_currency, uses_decimal_point};

/// Longer values are not examined. It leaves room for the padding of accounting formats.
const LEN_MAX_BYTES: usize = 96;

/// A set of facts about how numbers are written.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Features(u32);

impl Features {
    pub const NONE: Self = Self(0);
    /// Digits after the decimal separator.
    pub const FRACTION: Self = Self(1);
    /// A fraction that does not look like the second item of a list, as that of `1,2` does.
    pub const CLEAR_FRACTION: Self = Self(1 << 1);
    /// A thousands separator that could be a decimal separator: `1,234`.
    pub const LONE_GROUP: Self = Self(1 << 2);
    /// Commas or periods that can only be thousands separators: `1,234.5`, `1.234.567`.
    pub const CLEAR_GROUPS: Self = Self(1 << 3);
    /// Spaces or apostrophes as thousands separators.
    pub const SPACED_GROUPS: Self = Self(1 << 4);
    /// A value that is not just groups of three digits, as phone numbers and lists of codes are.
    pub const QUANTITY: Self = Self(1 << 5);
    /// A value that could be an IPv4 address.
    pub const ADDRESS: Self = Self(1 << 6);
    pub const UNSIGNED: Self = Self(1 << 7);
    pub const LEADING_MINUS: Self = Self(1 << 8);
    pub const PLUS: Self = Self(1 << 9);
    pub const PARENTHESES: Self = Self(1 << 10);
    pub const TRAILING_MINUS: Self = Self(1 << 11);
    /// Parentheses or a trailing minus on more than a bare integer: `(2.25)`, `$5-`.
    pub const NEGATIVE_AMOUNT: Self = Self(1 << 12);
    /// The same on a bare integer: `(25)`, `12-`.
    pub const NEGATIVE_INTEGER: Self = Self(1 << 13);
    /// The same on what is more likely a footnote, a grade or a year: `(1)`, `2-`, `2010-`.
    pub const FOOTNOTE: Self = Self(1 << 14);
    /// A currency sign or another unit.
    pub const UNIT: Self = Self(1 << 15);
    /// A currency whose amounts are not written with a decimal comma.
    pub const POINT_CURRENCY: Self = Self(1 << 16);
    /// Exactly two digits after the decimal separator.
    pub const CENTS: Self = Self(1 << 17);
    /// A currency of letters before the digits, which is also how codes look: `CAD 101`.
    pub const LETTER_PREFIX: Self = Self(1 << 18);
    /// Thousands separators of any kind.
    pub const GROUPS: Self =
        Self(Self::LONE_GROUP.0 | Self::CLEAR_GROUPS.0 | Self::SPACED_GROUPS.0);

    pub fn has_any(self, others: Self) -> bool {
        self.0 & others.0 != 0
    }

    pub fn when(self, condition: bool) -> Self {
        if condition { self } else { Self::NONE }
    }
}

impl BitOr for Features {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

impl BitOrAssign for Features {
    fn bitor_assign(&mut self, other: Self) {
        self.0 |= other.0;
    }
}

/// How the numbers of one column are written.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NumberFormat {
    /// The decimal separator.
    pub decimal: u8,
    /// The one currency that values may carry.
    pub currency: Option<String>,
    /// Ambiguous forms that the sample gave no reason to accept. A later value in such a form is a
    /// type mismatch, so that the column is inferred again.
    pub rejected: Features,
}

impl NumberFormat {
    /// The value with only a leading minus, digits, the decimal separator and an exponent.
    pub fn to_plain(&self, text: &[u8], notation: &Notation) -> Option<Vec<u8>> {
        let number = FormattedNumber::parse(std::str::from_utf8(text).ok()?, notation)?;
        if number.unit.is_some() && number.unit != self.currency.as_deref() {
            return None;
        }
        let (plain, features) = number.read(self.decimal, notation)?;
        (!features.has_any(self.rejected)).then_some(plain)
    }
}

/// A value split into its sign, its unit and its digits.
#[derive(Debug)]
pub struct FormattedNumber<'a> {
    /// A currency or `%`, unless the user listed it in `units`.
    pub unit: Option<&'a str>,
    /// From the first digit to the last, in ASCII.
    body: Cow<'a, str>,
    features: Features,
}

impl<'a> FormattedNumber<'a> {
    /// Splits a value; `None` if anything but a sign and a known unit surrounds its digits.
    pub fn parse(text: &'a str, notation: &Notation) -> Option<Self> {
        if text.len() > LEN_MAX_BYTES {
            return None;
        }
        let Some(mut start) = text.find(is_digit) else { return Self::accounting_zero(text) };
        let end = text.trim_end_matches(|c| !is_digit(c)).len();
        let is_listed = |unit: &str| notation.units.iter().any(|listed| listed == unit);
        // The period of `$.50` is part of the number, and that of `Rs.50` is not.
        if text[..start].ends_with('.') && !text[..start - 1].ends_with(char::is_alphabetic) {
            start -= 1;
        }
        let (prefix, body, suffix) = (&text[..start], &text[start..end], &text[end..]);
        let (before, after) = (Affix::parse(prefix)?, Affix::parse(suffix)?);
        let mut features = match (before.sign, after.sign) {
            (None, None) => Features::UNSIGNED,
            (Some('-' | '−' | '–' | '－' | '‐' | '‑'), None) => Features::LEADING_MINUS,
            (Some('+'), None) => Features::PLUS,
            (Some('('), Some(')')) => Features::PARENTHESES,
            (None, Some('-' | '−')) => Features::TRAILING_MINUS,
            _ => return None,
        };
        let unit = match (before.unit, after.unit) {
            ("", "") => None,
            (unit, "") | ("", unit) if is_listed(unit) => Some(unit),
            ("", unit) if unit == "%" || is_currency(unit) => Some(unit),
            (unit, "") if is_currency(unit) => {
                // `USD123` and `CAD-101` are identifiers.
                let is_code = unit.ends_with(|c: char| c.is_ascii_alphabetic())
                    && !prefix.trim_start().contains(char::is_whitespace)
                    && !body.contains(['.', ',']);
                if is_code {
                    return None;
                }
                let is_letters =
                    unit.bytes().all(|byte| byte.is_ascii_alphabetic() || byte == b'.');
                features |= Features::POINT_CURRENCY.when(uses_decimal_point(unit))
                    | Features::LETTER_PREFIX.when(is_letters);
                Some(unit)
            }
            _ => return None,
        };
        features |= Features::UNIT.when(unit.is_some());
        let body = if body.is_ascii() { body.into() } else { body.chars().map(to_ascii).collect() };
        Some(FormattedNumber { unit: unit.filter(|unit| !is_listed(unit)), body, features })
    }

    /// The accounting format of spreadsheets writes zero as `$ -`.
    fn accounting_zero(text: &'a str) -> Option<Self> {
        let Affix { unit, sign: Some('-') } = Affix::parse(text)? else { return None };
        let features = Features::UNIT | Features::UNSIGNED;
        is_currency(unit).then(|| FormattedNumber { unit: Some(unit), body: "0".into(), features })
    }

    /// The plain number and its features, if `decimal` is the decimal separator.
    pub fn read(&self, decimal: u8, notation: &Notation) -> Option<(Vec<u8>, Features)> {
        let body = self.body.as_bytes();
        let exponent_start = body.iter().position(|byte| matches!(byte, b'e' | b'E'));
        let (mantissa, exponent) = body.split_at(exponent_start.unwrap_or(body.len()));
        let point = mantissa.iter().position(|byte| *byte == decimal);
        let (integer, tail) = mantissa.split_at(point.unwrap_or(mantissa.len()));
        let fraction = tail.get(1..).unwrap_or_default();
        // Without a fraction, `12E4` is the code of something.
        if !fraction.iter().all(u8::is_ascii_digit) || !exponent.is_empty() && fraction.is_empty() {
            return None;
        }
        let mut features = self.features | Features::FRACTION.when(!fraction.is_empty());
        if let Some(&separator) = integer.iter().find(|byte| !byte.is_ascii_digit()) {
            features |= group_features(integer, separator, !fraction.is_empty(), notation)?;
        }
        let digits = integer.iter().filter(|byte| byte.is_ascii_digit());
        features |= classify(features, integer, digits.clone().count(), fraction);
        let negative = Features::LEADING_MINUS | Features::PARENTHESES | Features::TRAILING_MINUS;
        let mut plain = Vec::with_capacity(body.len() + 1);
        plain.extend(features.has_any(negative).then_some(b'-'));
        plain.extend(digits.chain(tail).chain(exponent));
        Some((plain, features))
    }
}

/// The text on one side of the digits: a unit and a sign, in any order and with any padding.
struct Affix<'a> {
    unit: &'a str,
    sign: Option<char>,
}

impl<'a> Affix<'a> {
    fn parse(text: &'a str) -> Option<Self> {
        let is_sign = |c: char| matches!(c, '-' | '−' | '–' | '－' | '‐' | '‑' | '+' | '(' | ')');
        let mut signs = text.chars().filter(|c| is_sign(*c));
        let (sign, second) = (signs.next(), signs.next());
        let unit = text.trim_matches(|c: char| c.is_whitespace() || is_sign(c));
        second.is_none().then_some(Affix { unit, sign })
    }
}

fn is_digit(c: char) -> bool {
    matches!(c, '0'..='9' | '０'..='９')
}

/// Maps full-width digits and typographic separators to ASCII.
fn to_ascii(c: char) -> char {
    match c {
        '０'..='９' => char::from_digit(u32::from(c) - u32::from('０'), 10).unwrap_or(c),
        '．' => '.',
        '，' => ',',
        '’' | 'ʼ' => '\'',
        '\u{a0}' | '\u{2007}' | '\u{2009}' | '\u{202f}' => ' ',
        _ => c,
    }
}

/// Checks the groups of an integer part: three digits each, or two in the Indian `12,34,567`.
fn group_features(
    integer: &[u8],
    separator: u8,
    has_fraction: bool,
    notation: &Notation,
) -> Option<Features> {
    let groups = || integer.split(|byte| *byte == separator);
    let (first, last, count) = (groups().next()?, groups().next_back()?, groups().count());
    let inner_are = |len: usize| groups().take(count - 1).skip(1).all(|group| group.len() == len);
    let is_indian = separator == b',' && first.len() <= 2 && inner_are(2);
    let is_grouped = matches!(first, [b'1'..=b'9', ..])
        && first.len() <= 3
        && last.len() == 3
        && (inner_are(3) || is_indian)
        && groups().flatten().all(u8::is_ascii_digit);
    if !is_grouped {
        return None;
    }
    let is_octet = |group: &[u8]| group.len() < 3 || group <= b"255".as_slice();
    match separator {
        b'.' if count == 4 && !has_fraction && groups().all(is_octet) => {
            Some(Features::CLEAR_GROUPS | Features::ADDRESS)
        }
        b',' | b'.' if count == 2 && !has_fraction => Some(Features::LONE_GROUP),
        b',' | b'.' => Some(Features::CLEAR_GROUPS),
        b' ' | b'\'' => Some(Features::SPACED_GROUPS),
        _ => (notation.thousands == Some(separator)).then_some(Features::SPACED_GROUPS),
    }
}

/// The features that distinguish a quantity from an identifier, a list or a footnote.
fn classify(features: Features, integer: &[u8], digit_count: usize, fraction: &[u8]) -> Features {
    let is_bare = features.has_any(Features::UNSIGNED) && !features.has_any(Features::UNIT);
    let is_grouped = integer.len() > digit_count;
    let is_code = is_bare
        && fraction.is_empty()
        && (digit_count.is_multiple_of(3) || features.has_any(Features::ADDRESS));
    let is_list = is_bare && !is_grouped && is_pair(integer, fraction);
    let found = Features::QUANTITY.when(!is_code)
        | Features::CENTS.when(fraction.len() == 2)
        | Features::CLEAR_FRACTION.when(!fraction.is_empty() && !is_list);
    if !features.has_any(Features::PARENTHESES | Features::TRAILING_MINUS) {
        return found;
    }
    let is_year = matches!(integer, [b'1', b'8' | b'9', _, _] | [b'2', b'0', _, _]);
    if is_grouped || features.has_any(Features::FRACTION | Features::UNIT) {
        found | Features::NEGATIVE_AMOUNT
    } else if is_year || digit_count == 1 {
        found | Features::FOOTNOTE
    } else {
        found | Features::NEGATIVE_INTEGER
    }
}

/// Whether two runs of digits look like a list: ascending choices (`1,3`) or two long identifiers.
fn is_pair(first: &[u8], second: &[u8]) -> bool {
    const CHOICE_MAX: i64 = 20;
    let value = |digits| super::parse_integer(digits, true);
    let (Some(a @ 1..), Some(b)) = (value(first), value(second)) else { return false };
    a < b && (b <= CHOICE_MAX || first.len() >= 4 && first.len() == second.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks the readings with a decimal point and with a decimal comma; empty if there is none.
    fn check(text: &str, point: &str, comma: &str) {
        let notation = Notation::default();
        let number = FormattedNumber::parse(text, &notation);
        let found = (*b".,").map(|decimal| {
            let read = number.as_ref().and_then(|number| number.read(decimal, &notation));
            String::from_utf8(read.unwrap_or_default().0).expect("ASCII")
        });
        assert_eq!(found, [point, comma], "{text}");
    }

    #[test]
    fn separators() {
        check("1,234", "1234", "1,234");
        check("0,234", "", "0,234");
        check("1,234.50", "1234.50", "");
        check("1.234.567,5", "", "1234567,5");
        check("1\u{202f}250,50", "", "1250,50");
        check("1’250.50", "1250.50", "");
        check("12,34,567.5", "1234567.5", "");
        check("1,5E-03", "", "1,5E-03");
        check("１２．５", "12.5", "");
    }

    #[test]
    fn signs_and_currencies() {
        for text in ["-$2.25", "$-2.25", "($2.25)", " $ (2.25)", "2.25-", "−2.25", "USD -2.25"] {
            check(text, "-2.25", "");
        }
        check("(2,25 €)", "", "-2,25");
        check("$.50", ".50", "");
        check("Rs.50", "50", "50");
        check(" $-   ", "0", "0");
    }

    #[test]
    fn lookalikes() {
        let strings = [
            "1,2,3",
            "1.2.3",
            "555 1234",
            "(555) 123",
            "12.-",
            "(5",
            "--5",
            "65+",
            "2010–",
            "5,",
            "USD123",
            "CAD-101",
            "$5€",
            "5 kg",
            "12E4",
            "1,23,4",
            "$",
            "-",
            "1 234,567.5",
            "$5-$9",
        ];
        strings.iter().for_each(|text| check(text, "", ""));
    }
}
