//! Whether a type holds a number or a time without rounding it.

use datafusion::arrow::datatypes::DataType;

use super::parse;

/// DOUBLE rounds larger powers of ten.
const EXACT_POWER_OF_TEN_MAX: f64 = 1e22;

/// Whether a cast between these types can round a value.
pub fn may_round(from: &DataType, to: &DataType) -> bool {
    use DataType::{Date32, Float32, Float64, Timestamp};
    match (from, to) {
        _ if from == to => false,
        _ if from.is_string() => to.is_decimal() || matches!(to, Date32 | Float32),
        (Timestamp(..), Date32) => true,
        (Timestamp(source, _), Timestamp(unit, _)) => source > unit,
        (_, Float32 | Float64) => from.is_numeric(),
        _ => scale_of(to).is_some_and(|scale| {
            from.is_floating() || scale_of(from).is_some_and(|source| source > scale)
        }),
    }
}

/// Whether this is a DECIMAL with more digits than survive a conversion to or from DOUBLE.
pub fn exceeds_double(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Decimal128(precision, _) if u32::from(*precision) > f64::DIGITS)
}

/// The number of digits after the decimal point of an integer or DECIMAL type.
fn scale_of(data_type: &DataType) -> Option<i8> {
    match data_type {
        DataType::Decimal128(_, scale) | DataType::Decimal256(_, scale) => Some(*scale),
        _ => data_type.is_integer().then_some(0),
    }
}

/// A number in any decimal form as the unscaled value of an integer or DECIMAL type, unless it has
/// more decimal places than that. The range of the type is not checked.
pub fn parse_exact_number(text: &[u8], decimal: u8, to: &DataType) -> Option<i128> {
    let (is_negative, unsigned) = match text {
        [sign @ (b'-' | b'+'), rest @ ..] => (*sign == b'-', rest),
        _ => (false, text),
    };
    let mut parts = unsigned.splitn(2, |byte| matches!(byte, b'e' | b'E'));
    let mut mantissa = parts.next()?.splitn(2, |byte| *byte == decimal);
    let (whole, fraction) = (mantissa.next()?, mantissa.next().unwrap_or_default());
    let exponent = parts.next().map_or(Some(0), |it| parse::parse_integer(it, false))?;
    let digits = || whole.iter().chain(fraction);
    if digits().next().is_none() || !digits().all(u8::is_ascii_digit) {
        return None;
    }
    let kept_count = exponent.checked_add(whole.len() as i64 + i64::from(scale_of(to)?))?;
    let mut number = 0_i128;
    for (position, digit) in (0_i64..).zip(digits().map(|byte| byte - b'0')) {
        if position < kept_count {
            number = number.checked_mul(10)?.checked_add(digit.into())?;
        } else if digit != 0 {
            return None;
        }
    }
    let zero_count = kept_count.saturating_sub(digits().count() as i64).max(0);
    number = number.checked_mul(10_i128.checked_pow(zero_count.try_into().ok()?)?)?;
    Some(if is_negative { -number } else { number })
}

/// Whether REAL changes a digit of a number, up to its last decimal place. It keeps those of 0.1,
/// but not those of 1234567.89.
pub fn is_rounded_as_real(number: f64) -> bool {
    let real = f64::from(number as f32);
    if real == number || number.is_nan() {
        return false;
    }
    // The first decimal place at which the two differ must come after the last one of `number`.
    let mut scale = 1.0;
    while (real - number).abs() * scale <= 0.5 {
        if (number * scale).round() / scale == number {
            return false;
        }
        if scale == EXACT_POWER_OF_TEN_MAX {
            let written = format!("{number:e}");
            let places = written.trim_start_matches('-').find('e').unwrap_or(0).saturating_sub(2);
            return format!("{real:.places$e}") != written;
        }
        scale *= 10.0;
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn real_rounds_a_number_if_it_changes_a_digit() {
        let single = f64::from(0.1_f32);
        for kept in [0.0, 0.1, -19.99, 123_456.78, 0.100_000_001, single, 1.5e-30, f64::NAN] {
            assert!(!is_rounded_as_real(kept), "{kept}");
        }
        let tiny = 1.234_567_891_2e-30;
        for rounded in [16_777_217.0, 16_777_217.5, -1_234_567.89, 52.520_006_6, tiny, 1e-60] {
            assert!(is_rounded_as_real(rounded), "{rounded}");
        }
    }

    #[test]
    fn numbers_are_parsed_exactly_or_not_at_all() {
        let (integer, cents) = (&DataType::Int64, &DataType::Decimal128(10, 2));
        let cases = [
            ("19.99", integer, None),
            ("-3.0", integer, Some(-3)),
            ("7.000", integer, Some(7)),
            ("1.5e3", integer, Some(1500)),
            ("9e-2", integer, None),
            ("-0.125", cents, None),
            (".5", cents, Some(50)),
            ("1e99", integer, None),
            ("1e", integer, None),
            (".", integer, None),
            ("NaN", cents, None),
        ];
        for (text, to, expected) in cases {
            assert_eq!(parse_exact_number(text.as_bytes(), b'.', to), expected, "{text}");
        }
    }
}
