//! Numbers that have one value although a column keeps them as strings: `+15`, `−2.5`, `9%`.

/// A number with a decimal point, and perhaps with a sign, an exponent or a percent sign.
#[derive(Debug, Clone, Copy)]
pub struct SignedNumber<'a> {
    pub has_sign: bool,
    pub is_negative: bool,
    /// The digits before the decimal point.
    pub integer: &'a str,
    /// The number without its sign and its percent sign.
    pub magnitude: &'a str,
    pub is_percent: bool,
}

impl<'a> SignedNumber<'a> {
    /// Parses a whole value, which may have spaces around its parts.
    pub fn parse(text: &'a str) -> Option<Self> {
        let text = text.trim();
        let negative = text.strip_prefix(['-', '−', '–', '－', '‐', '‑']);
        let signed = negative.or_else(|| text.strip_prefix('+'));
        let unsigned = signed.unwrap_or(text);
        let percent = unsigned.strip_suffix('%');
        let magnitude = percent.unwrap_or(unsigned).trim();
        if !magnitude.starts_with(|c: char| c.is_ascii_digit() || c == '.') {
            return None;
        }
        let (mantissa, exponent) = magnitude.split_once(['e', 'E']).unwrap_or((magnitude, "0"));
        let (integer, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let is_valid = integer.bytes().chain(fraction.bytes()).all(|byte| byte.is_ascii_digit())
            && mantissa != "."
            && exponent.parse::<i16>().is_ok();
        is_valid.then_some(SignedNumber {
            has_sign: signed.is_some(),
            is_negative: negative.is_some(),
            integer,
            magnitude,
            is_percent: percent.is_some(),
        })
    }
}
