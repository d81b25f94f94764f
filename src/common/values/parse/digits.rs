//! SWAR number parsing: reads a number of up to sixteen characters in one or two 64-bit words.
//!
//! ```text
//! ...|x|1|2|.|5|  -> the eight bytes that end with the number, with earlier bytes set to zero
//!                 -> remove the decimal separator -> eight digits (twice for long numbers)
//! ```
//!
//! There is no loop over characters, so nothing depends on the length of the number. When lengths
//! vary, such a loop spends most of its time on branch mispredictions. (Eight digits in three
//! multiplications: Lemire, "Quickly parsing eight digits", 2018.)

/// The longest number that is parsed, not counting its sign.
pub const LEN_MAX: usize = 16;
/// The number of characters in one word.
const HALF: usize = LEN_MAX / 2;

/// 0x30 in each byte. XOR with it turns an ASCII digit into its value.
pub const ZEROS: u64 = u64::from_ne_bytes([b'0'; HALF]);
/// Adding this sets the highest bit of each byte that is above 9.
pub const ABOVE_NINE: u64 = u64::from_ne_bytes([0x7f - 9; HALF]);
pub const HIGHEST_BITS: u64 = u64::from_ne_bytes([0x80; HALF]);

/// The digits and the notation of a parsed number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Digits {
    /// All digits as one integer, without the decimal separator.
    pub number: u64,
    /// The number of digits after the decimal separator.
    pub fraction_len: u32,
    /// Whether there is a decimal separator.
    pub has_mark: bool,
    pub negative: bool,
    /// Whether it has a leading zero before another digit, as identifiers do.
    pub zero_first: bool,
}

impl Digits {
    /// Parses `text[start..end]`: digits with an optional minus sign and decimal separator. Returns
    /// `None` for anything else, even if it is a valid number.
    #[inline(always)]
    pub fn read(text: &[u8], start: usize, end: usize, mark: u8) -> Option<Self> {
        let field = text.get(start..end)?;
        let negative = *field.first()? == b'-';
        let len = field.len().wrapping_sub(usize::from(negative));
        if len == 0 || len > LEN_MAX {
            return None;
        }
        let last = match end.checked_sub(HALF) {
            Some(before) => u64::from_le_bytes(*text[before..end].first_chunk::<HALF>()?),
            None => load_padded(&text[..end]),
        };
        let (number, point) = if len <= HALF {
            parse_word(last, len, mark)?
        } else {
            parse_two_words(text, end, len, last, mark)?
        };
        let first = &field[usize::from(negative)..];
        let zero_first = first[0] == b'0' && first.get(1).is_some_and(u8::is_ascii_digit);
        let has_mark = point != NO_MARK;
        if has_mark && len == 1 {
            return None;
        }
        let fraction_len = if has_mark { point } else { 0 };
        Some(Digits { number, fraction_len, has_mark, negative, zero_first })
    }
}

/// Parses eight digits as four two-digit numbers.
#[inline(always)]
pub(crate) fn pairs(characters: [u8; HALF]) -> Option<[u32; 4]> {
    let digits = u64::from_le_bytes(characters) ^ ZEROS;
    let [first, _, second, _, third, _, fourth, _] =
        digits.wrapping_mul(10).wrapping_add(digits >> 8).to_le_bytes();
    let are_digits = (digits.wrapping_add(ABOVE_NINE) | digits) & HIGHEST_BITS == 0;
    are_digits.then_some([first.into(), second.into(), third.into(), fourth.into()])
}

/// The length of the fraction if there is no decimal separator.
const NO_MARK: u32 = u32::MAX;

/// Parses the last `len` of eight characters. Returns the digits as one integer, and the length of
/// the fraction.
#[inline(always)]
fn parse_word(characters: u64, len: usize, mark: u8) -> Option<(u64, u32)> {
    // The first character is the lowest byte. The bytes before the number are cleared.
    let before_bits = (HALF as u32).wrapping_sub(len as u32).wrapping_mul(u8::BITS);
    let mut digits = ((characters ^ ZEROS) >> before_bits) << before_bits;
    // A byte that is not a digit may carry into the next one, which is then rejected as well.
    let others = (digits.wrapping_add(ABOVE_NINE) | digits) & HIGHEST_BITS;
    let mut point = NO_MARK;
    if others != 0 {
        let mark_bits = others.trailing_zeros() & !7;
        if others & others.wrapping_sub(1) != 0 || (digits >> mark_bits) as u8 != mark ^ b'0' {
            return None;
        }
        // Shifting the integer digits up by one byte removes the separator.
        let integer_part = digits & !(u64::MAX << mark_bits);
        let fraction_part = digits & (u64::MAX << mark_bits << (u8::BITS - 1) << 1);
        digits = fraction_part | (integer_part << u8::BITS);
        point = (HALF as u32 - 1).wrapping_sub(mark_bits / u8::BITS);
    }
    Some((combine_digits(digits), point))
}

/// Like [`parse_word`] for nine to sixteen characters. `last` holds the last eight.
#[inline]
fn parse_two_words(text: &[u8], end: usize, len: usize, last: u64, mark: u8) -> Option<(u64, u32)> {
    const POWERS: [u64; HALF + 1] =
        [1, 10, 100, 1_000, 10_000, 100_000, 1_000_000, 10_000_000, 100_000_000];
    let before = match end.checked_sub(LEN_MAX) {
        Some(before) => u64::from_le_bytes(*text[before..end].first_chunk::<HALF>()?),
        None => load_padded(&text[..end - HALF]),
    };
    let (high, high_point) = parse_word(before, len - HALF, mark)?;
    let (low, low_point) = parse_word(last, HALF, mark)?;
    // A separator in the second word leaves it with one digit less.
    let low_len = HALF - usize::from(low_point != NO_MARK);
    let point = match (high_point, low_point) {
        (NO_MARK, point) => point,
        (point, NO_MARK) => point.wrapping_add(HALF as u32),
        _ => return None,
    };
    Some((high.wrapping_mul(POWERS[low_len]).wrapping_add(low), point))
}

/// Loads the last eight characters of a string, left-padded with zeros if it is shorter.
#[inline]
fn load_padded(text: &[u8]) -> u64 {
    text.iter().fold(ZEROS, |characters, byte| (characters >> 8) | (u64::from(*byte) << 56))
}

/// Combines eight digits, the first in the lowest byte, into an integer.
#[inline(always)]
fn combine_digits(digits: u64) -> u64 {
    const PAIRS: u64 = 0x0000_00ff_0000_00ff;
    // Combines the digits into pairs, and then all four pairs with two multiplications.
    let pairs = digits.wrapping_mul(10).wrapping_add(digits >> 8);
    let first = (pairs & PAIRS).wrapping_mul(100 + (1_000_000 << 32));
    let second = ((pairs >> 16) & PAIRS).wrapping_mul(1 + (10_000 << 32));
    first.wrapping_add(second) >> 32
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The reference implementation.
    fn parse_reference(text: &str, mark: char) -> Option<Digits> {
        let unsigned = text.strip_prefix('-').unwrap_or(text);
        let (whole, fraction) = unsigned.split_once(mark).unwrap_or((unsigned, ""));
        let digits = format!("{whole}{fraction}");
        let is_number = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
        (is_number && unsigned.len() <= LEN_MAX).then(|| Digits {
            number: digits.parse().expect("sixteen digits"),
            fraction_len: fraction.len() as u32,
            has_mark: unsigned.contains(mark),
            negative: text.starts_with('-'),
            zero_first: whole.len() > 1 && whole.starts_with('0'),
        })
    }

    #[test]
    fn swar_parsing_agrees_with_the_reference() {
        let mut state = 5_u64;
        let mut random = |below: u64| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (state >> 33) % below
        };
        let mut number_count = 0;
        for round in 0..200_000 {
            let mark = if round % 2 == 0 { '.' } else { ',' };
            let characters = ['-', mark, '/', ':', 'e', ' ', 'ä', '\0'];
            let text: String = (0..random(19))
                .map(|at| match random(24) {
                    0 if at == 0 => '-',
                    1 => mark,
                    2 if round % 5 == 0 => characters[random(8) as usize],
                    3..6 => '0',
                    digit => char::from(b'0' + (digit % 10) as u8),
                })
                .collect();
            let expected = parse_reference(&text, mark);
            number_count += u32::from(expected.is_some());
            // The surrounding bytes must not affect the result.
            for before in ["", "7", "-99,a\"b;0.1,", "123456789012345678"] {
                let line = format!("{before}{text}55.5");
                let (start, end) = (before.len(), before.len() + text.len());
                let found = Digits::read(line.as_bytes(), start, end, mark as u8);
                assert_eq!(found, expected, "{text:?} behind {before:?}");
            }
        }
        assert!(number_count > 50_000, "{number_count} were numbers");
    }
}
