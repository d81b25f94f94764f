//! The numbers in a VARIANT, which have one spelling for each value: `2.0` and `2e0` are `2`.

use std::fmt::Write;

/// Larger exponents are written out, so a DECIMAL never has one.
const PLAIN_EXPONENT_MAX: i64 = 40;

/// The number `0.digits × 10^exponent`. Its first and last digits are not 0, and zero has none.
#[derive(Debug)]
pub struct Number {
    pub is_negative: bool,
    pub digits: String,
    pub exponent: i64,
}

impl Number {
    pub fn parse(text: &str) -> Self {
        let unsigned = text.trim_start_matches('-');
        let (mantissa, power) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let all = [whole, fraction].concat();
        let significant = all.trim_start_matches('0');
        let extreme = if power.starts_with('-') { i32::MIN } else { i32::MAX };
        let power = i64::from(power.parse::<i32>().unwrap_or(extreme));
        Number {
            is_negative: text.starts_with('-'),
            digits: significant.trim_end_matches('0').to_string(),
            exponent: power + significant.len() as i64 - fraction.len() as i64,
        }
    }

    pub fn write(&self, out: &mut String) {
        let (digits, places) = (self.digits.as_str(), self.exponent.unsigned_abs() as usize);
        if digits.is_empty() {
            return out.push('0');
        }
        out.extend(self.is_negative.then_some('-'));
        let _ = if self.exponent.abs() > PLAIN_EXPONENT_MAX {
            let point = if digits.len() > 1 { "." } else { "" };
            write!(out, "{}{point}{}e{}", &digits[..1], &digits[1..], self.exponent - 1)
        } else if self.exponent <= 0 {
            write!(out, "0.{}{digits}", "0".repeat(places))
        } else if places < digits.len() {
            write!(out, "{}.{}", &digits[..places], &digits[places..])
        } else {
            write!(out, "{digits:0<places$}")
        };
    }
}
