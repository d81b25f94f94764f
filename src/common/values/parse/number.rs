//! Number parsing: integers, DOUBLE, DECIMAL and thousands separators.
//!
//! The `guessed` argument is true when the column type was inferred. A leading `+` or leading zeros
//! are then rejected, because they indicate identifiers and phone numbers. The fast paths
//! (`*_within`) may decline a value, but must never return a different result than the general
//! ones.

use super::DOUBLE_DIGITS_MAX;
use super::EXACT_MAX;
use super::digits;
use super::digits::Digits;

/// The digit counts and the notation of a number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct NumberShape {
    pub significant: u32,
    pub integer_digits: u32,
    pub scale: u32,
    pub exponent: bool,
    /// NaN or an infinity.
    pub special: bool,
}

/// Parses a BIGINT. If the type was inferred (`guessed`), a `+` or a leading zero is rejected,
/// because they indicate identifiers and telephone numbers.
#[inline]
pub fn parse_integer(text: &[u8], guessed: bool) -> Option<i64> {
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
        // The common case cannot overflow, so it needs no checks.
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

/// The fast path for a DOUBLE of at most sixteen characters in `text[start..end]`. Both its digits
/// and the power of ten are exact in a DOUBLE, so one division rounds correctly (Clinger, "How to
/// Read Floating Point Numbers Accurately", PLDI 1990).
#[inline(always)]
pub fn double_within(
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
    // Branchless, because signs are unpredictable.
    Some(f64::from_bits(number.to_bits() ^ (u64::from(digits.negative) << 63)))
}

/// The range and the scale of a DECIMAL type.
#[derive(Debug, Clone, Copy)]
pub struct DecimalShape {
    /// Unscaled numbers are less than this.
    pub limit: i128,
    /// The number of digits after the decimal separator.
    pub scale: u32,
}

/// The fast path of [`parse_decimal`] for `text[start..end]`; `None` unless that is short.
#[inline(always)]
pub fn decimal_within(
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
    // Both factors are less than 10^16, so the product cannot overflow.
    let power = POWERS.get(shape.scale.checked_sub(digits.fraction_len)? as usize)?;
    let number = i128::from(digits.number).wrapping_mul(*power);
    if number >= shape.limit || (guessed && digits.zero_first) {
        return None;
    }
    Some(if digits.negative { number.wrapping_neg() } else { number })
}

/// Counts the digits of a number without computing its value; `None` if it is not a number.
pub fn number_shape(text: &[u8], decimal: u8) -> Option<NumberShape> {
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

/// The number of digits from the first to the last one that is not zero.
fn significant_digits(mantissa: &[u8], decimal: u8) -> u32 {
    let digits = mantissa.iter().filter(|byte| **byte != decimal);
    let leading = digits.clone().take_while(|byte| **byte == b'0').count();
    let trailing = digits.clone().rev().take_while(|byte| **byte == b'0').count();
    digits.count().saturating_sub(leading + trailing) as u32
}

/// Parses a DOUBLE. Also returns whether it has more digits than a DOUBLE holds.
#[inline]
pub fn parse_double(text: &[u8], decimal: u8, guessed: bool) -> Option<(f64, bool)> {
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
    let rounded = !round_trips(number, text) && loses_digits(text, b'.')
        || number == 0.0 && is_not_zero(text);
    // NaN is canonicalized, whatever its sign.
    Some((if number.is_nan() { f64::NAN } else { number }, rounded))
}

/// Whether a digit before the exponent is not zero.
fn is_not_zero(text: &[u8]) -> bool {
    let mantissa = text.iter().take_while(|byte| !matches!(byte, b'e' | b'E'));
    mantissa.into_iter().any(|byte| matches!(byte, b'1'..=b'9'))
}

/// Whether a number loses digits as a DOUBLE: 0.8414709848078965 round-trips, but
/// 9007199254740993.5 does not.
pub fn loses_digits(text: &[u8], decimal: u8) -> bool {
    /// A DOUBLE always preserves this many digits.
    const SAFE: usize = f64::DIGITS as usize;
    if text.len() <= SAFE {
        return false;
    }
    let Some(shape) = number_shape(text, decimal) else { return false };
    if shape.significant as usize <= SAFE || shape.special {
        return false;
    }
    if shape.significant > DOUBLE_DIGITS_MAX {
        return true;
    }
    // If no digit was lost, printing the DOUBLE with as many digits reproduces them.
    let plain: String =
        text.iter().map(|byte| if *byte == decimal { '.' } else { char::from(*byte) }).collect();
    let Ok(number) = plain.parse::<f64>() else { return false };
    let digits = |text: &str| {
        let mantissa = text.split(['e', 'E']).next().unwrap_or_default();
        let digits: String = mantissa.chars().filter(char::is_ascii_digit).collect();
        digits.trim_matches('0').to_string()
    };
    let last = shape.significant as usize - 1;
    !round_trips(number, plain.as_bytes()) && digits(&format!("{number:.last$e}")) != digits(&plain)
}

/// Whether integer arithmetic proves that a DOUBLE differs from a string by less than half a unit
/// of its last digit. That holds for every DOUBLE that a program has printed. Checking it by
/// printing would take ten times as long as parsing.
fn round_trips(number: f64, text: &[u8]) -> bool {
    const MANTISSA_BITS: u32 = f64::MANTISSA_DIGITS - 1;
    const WRITTEN_LIMIT: u64 = 10_u64.pow(DOUBLE_DIGITS_MAX);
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

/// Whether a number has a leading zero before another digit, as identifiers do.
#[inline]
pub fn has_leading_zero(text: &[u8]) -> bool {
    match text {
        [b'0', next, ..] | [b'-', b'0', next, ..] => next.is_ascii_digit(),
        _ => false,
    }
}

/// Parses a DECIMAL as its unscaled value. Digits beyond `scale` must be zeros.
pub fn parse_decimal(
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

pub(super) fn ungroup(text: &[u8], mark: u8, decimal: u8) -> Option<Vec<u8>> {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn integers_parse_exactly_or_fail() {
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

    /// A field inside a line must have the same value as on its own.
    #[test]
    fn the_decimal_fast_path_agrees_with_the_general_parser() {
        let strings = [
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
        for (text, guessed) in strings.iter().flat_map(|text| [(text, true), (text, false)]) {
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
    fn the_round_trip_check_has_no_false_positives() {
        let (mut state, mut back_count) = (1_u64, 0);
        for round in 0..50_000 {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            let digits = format!("{:024}", (state >> 7) / [1, 10, 100][round % 3]);
            let (whole, fraction) = digits.split_at(1 + round % 23);
            let text = format!("{}.{fraction}", whole.parse::<u64>().expect("digits"));
            let number = text.parse().expect("a number");
            if round_trips(number, text.as_bytes()) {
                assert_eq!(format!("{number:.0$}", fraction.len()), text);
                back_count += 1;
            }
        }
        assert!((20_000..45_000).contains(&back_count), "{back_count}");
    }
}
