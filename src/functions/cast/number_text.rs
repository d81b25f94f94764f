//! Number notations that a cast accepts and Arrow does not: `2.5` as an integer, exponents, `0x1F`,
//! `0b11` and `1_000`. Each is rewritten as plain digits, which Arrow then checks against the type.

use std::borrow::Cow;

use datafusion::arrow::array::StringViewArray;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use swath_common::error::{Error, ErrorCode};
use swath_common::sql_type::sql_type_name;

use crate::errors::quote_value;

/// More digits than any integer or DECIMAL type holds.
const DIGITS_MAX: i64 = 80;

/// The nearest integer; a half is rounded away from zero.
pub(super) fn as_integer(text: &str) -> Option<String> {
    let decimal = if is_plain_decimal(text) { Cow::from(text) } else { as_decimal(text)?.into() };
    let (whole, fraction) = decimal.split_once('.').unwrap_or((&decimal, ""));
    let rounds_up = fraction.bytes().next().is_some_and(|digit| digit >= b'5');
    let step = if whole.starts_with('-') { -1 } else { 1 };
    Some(whole.parse::<i128>().ok()?.checked_add(step * i128::from(rounds_up))?.to_string())
}

/// Whether a string has only digits on both sides of a point, after an optional minus.
fn is_plain_decimal(text: &str) -> bool {
    let are_digits = |part: &str| !part.is_empty() && part.bytes().all(|it| it.is_ascii_digit());
    let parts = text.strip_prefix('-').unwrap_or(text).split_once('.');
    parts.is_some_and(|(whole, fraction)| are_digits(whole) && are_digits(fraction))
}

/// A number without an exponent, separators or a radix prefix.
pub fn as_decimal(text: &str) -> Option<String> {
    let text = text.trim();
    // Most strings that fail a cast are not numbers at all, and need no allocation.
    if !text.starts_with(|c: char| c.is_ascii_digit() || "+-.".contains(c)) {
        return None;
    }
    let text = text.to_ascii_lowercase();
    for (prefix, radix) in [("0x", 16), ("0b", 2)] {
        if let Some(digits) = text.strip_prefix(prefix) {
            return Some(
                u128::from_str_radix(&plain_digits(digits, radix)?, radix).ok()?.to_string(),
            );
        }
    }
    let sign = if text.starts_with('-') { "-" } else { "" };
    let text = text.strip_prefix(['-', '+']).unwrap_or(&text);
    let (mantissa, exponent) = text.split_once('e').unwrap_or((text, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let (whole, fraction) = (plain_digits(whole, 10)?, plain_digits(fraction, 10)?);
    let exponent = i64::from(exponent.parse::<i32>().ok()?);
    if whole.is_empty() && fraction.is_empty() {
        return None;
    }
    let all = whole + &fraction;
    let digits = all.trim_start_matches('0');
    // The number of digits before the decimal point.
    let point = digits.len() as i64 - fraction.len() as i64 + exponent;
    if digits.is_empty() || point < -DIGITS_MAX {
        return Some("0".to_string());
    }
    let count = point.unsigned_abs() as usize;
    match point {
        _ if point > DIGITS_MAX => None,
        ..=0 => Some(format!("{sign}0.{}{digits}", "0".repeat(count))),
        _ if count >= digits.len() => Some(format!("{sign}{digits:0<count$}")),
        _ => Some(format!("{sign}{}.{}", &digits[..count], &digits[count..])),
    }
}

/// A floating-point number without the underscores between its digits.
pub(super) fn as_float(text: &str) -> Option<String> {
    if !text.contains('_') {
        return None;
    }
    let is_digit = |c: char| c.is_ascii_digit();
    let is_separator = |(at, _): (usize, &str)| {
        text[..at].ends_with(is_digit) && text[at + 1..].starts_with(is_digit)
    };
    text.match_indices('_').all(is_separator).then(|| text.replace('_', ""))
}

/// Possibly no digits, with single underscores between them removed.
fn plain_digits(text: &str, radix: u32) -> Option<String> {
    let is_group = |group: &str| !group.is_empty() && group.chars().all(|c| c.is_digit(radix));
    (text.is_empty() || text.split('_').all(is_group)).then(|| text.replace('_', ""))
}

/// Fails if a string has more decimal places than an integer or decimal type.
pub(super) fn check_not_rounded(strings: &StringViewArray, target: &DataType) -> Result<()> {
    let scale = match target {
        DataType::Decimal128(_, scale) | DataType::Decimal256(_, scale) => i64::from(*scale),
        _ => 0,
    };
    let is_rounded = |text: &&str| {
        let (number, exponent) = text.trim().split_once(['e', 'E']).unwrap_or((text.trim(), "0"));
        let (integer, fraction) = number.split_once('.').unwrap_or((number, ""));
        let digits = || integer.bytes().chain(fraction.bytes()).filter(u8::is_ascii_digit);
        let zero_count = digits().rev().take_while(|digit| *digit == b'0').count();
        let places = fraction.len() as i64 - zero_count as i64;
        zero_count < digits().count()
            && exponent.parse().is_ok_and(|exponent| places.saturating_sub(exponent) > scale)
    };
    let Some(text) = strings.iter().flatten().find(is_rounded) else { return Ok(()) };
    let message = format!(
        "cannot convert {} to {} without rounding",
        quote_value(text),
        sql_type_name(target)
    );
    Err(Error::data(message)
        .with_code(ErrorCode::InvalidTextRepresentation)
        .hint("cast the string to the type that it needs, such as x::DOUBLE")
        .into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notations_become_plain_digits() {
        for (text, integer, decimal) in [
            (" -2.5 ", "-3", "-2.5"),
            ("-0.5", "-1", "-0.5"),
            ("012.49", "12", "12.49"),
            ("-.4", "0", "-0.4"),
            ("15e-1", "2", "1.5"),
            ("1.5E+3", "1500", "1500"),
            ("5e-3", "0", "0.005"),
            ("0e999", "0", "0"),
            ("0x1F", "31", "31"),
            ("1_000", "1000", "1000"),
        ] {
            assert_eq!(as_integer(text).as_deref(), Some(integer), "{text}");
            assert_eq!(as_decimal(text).as_deref(), Some(decimal), "{text}");
        }
        for text in ["", ".", "-", "1e", "1__0", "1_", "0x", "-0x1", "1,5", "1e999", "1.2.3", "1ä"]
        {
            assert_eq!(as_decimal(text), None, "{text}");
        }
    }
}
