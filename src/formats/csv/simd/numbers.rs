//! Vectorized number parsing: reads several numbers of up to sixteen characters at once.
//!
//! ```text
//! spans -> the first eight bytes of each, and the last eight of long ones
//!       -> remove the sign, the decimal separator and neighboring bytes -> digits -> values
//! ```
//!
//! The second step has no branches and no lookup tables, so the compiler can vectorize it. It
//! accepts the same inputs as [`super::digits`], which is its test oracle, and leaves all others to
//! the slower general parsers.

use swath_common::cpu::with_best_instructions;
use swath_common::values::parse::EXACT_MAX;
use swath_common::values::parse::digits::{ABOVE_NINE, HIGHEST_BITS, LEN_MAX, ZEROS};

use super::fields::{Lanes, STRIDE, Span};

const WORD_LEN: u64 = size_of::<u64>() as u64;
/// A parsed number, which is valid if `invalid` is 0.
#[derive(Clone, Copy)]
struct Number {
    digits: u64,
    /// The power of ten that divides the digits, or 0 without a decimal mark.
    divisor: u64,
    /// All ones if it is negative, else 0.
    sign: u64,
    last_digit: u64,
    invalid: u64,
}

/// Parses integers, and returns the lanes that it could not parse. With `guessed`, these include
/// numbers with leading zeros.
pub(crate) fn integers(
    text: &[u8],
    spans: &[Span],
    guessed: bool,
    values: &mut [i64; STRIDE],
) -> Lanes {
    let value = |Number { digits, sign, .. }| (digits ^ sign).wrapping_sub(sign).cast_signed();
    with_best_instructions(
        #[inline(always)]
        || read(text, spans, None, guessed, values, value, |_| false),
    )
}

/// The same for DOUBLE. The digits and the divisor are both exact as doubles, so their quotient is
/// correctly rounded (Clinger, "How to Read Floating Point Numbers Accurately", PLDI 1990).
///
/// With `scale_min`, a positive number is also rejected if its fraction has fewer digits, or has
/// more and ends with a zero.
pub(crate) fn doubles(
    text: &[u8],
    spans: &[Span],
    mark: u8,
    guessed: bool,
    scale_min: Option<usize>,
    values: &mut [f64; STRIDE],
) -> Lanes {
    let value = |Number { digits, divisor, sign, .. }| {
        let size = as_double(digits) / as_double(divisor | u64::from(divisor == 0));
        f64::from_bits(size.to_bits() ^ (sign << 63))
    };
    let Some(scale_min) = scale_min else {
        return with_best_instructions(
            #[inline(always)]
            || read(text, spans, Some(mark), guessed, values, value, |_| false),
        );
    };
    let least = if scale_min == 0 { 0 } else { 10_u64.pow(scale_min.min(LEN_MAX) as u32) };
    let is_respelled = |Number { digits, divisor, sign, last_digit, .. }| {
        (sign == 0) & (digits != 0) & ((divisor < least) | ((divisor > least) & (last_digit == 0)))
    };
    with_best_instructions(
        #[inline(always)]
        || read(text, spans, Some(mark), guessed, values, value, is_respelled),
    )
}

/// Converts a number below 2^52 through the mantissa of 2^52, because AVX2 has no such conversion.
#[inline(always)]
fn as_double(number: u64) -> f64 {
    const POWER: f64 = (1_u64 << 52) as f64;
    f64::from_bits(POWER.to_bits() | number) - POWER
}

#[inline(always)]
fn read<T>(
    text: &[u8],
    spans: &[Span],
    mark: Option<u8>,
    guessed: bool,
    values: &mut [T; STRIDE],
    value: impl Fn(Number) -> T,
    is_rejected: impl Fn(Number) -> bool,
) -> Lanes {
    let count = spans.len().min(STRIDE);
    // Zero bytes are not digits, so a field too close to either end of the text is rejected.
    let word = |bytes: Option<&[u8; 8]>| bytes.map_or(0, |bytes| u64::from_le_bytes(*bytes));
    let mut fronts = [0; STRIDE];
    for lane in 0..count {
        fronts[lane] = word(spans[lane].front(text));
    }
    let (mut lens, mut longest) = ([0; STRIDE], 0);
    for lane in 0..count {
        lens[lane] = spans[lane].len();
        longest = longest.max(lens[lane]);
    }
    let mut rejected = 0;
    if u64::from(longest) <= WORD_LEN {
        for lane in 0..count {
            let number = number(fronts[lane], None, lens[lane].into(), mark, guessed);
            values[lane] = value(number);
            rejected |= Lanes::from((number.invalid != 0) | is_rejected(number)) << lane;
        }
        return rejected;
    }
    let mut backs = [0; STRIDE];
    for lane in 0..count {
        backs[lane] = word(text.get(..spans[lane].end as usize).and_then(<[u8]>::last_chunk));
    }
    for lane in 0..count {
        let number = number(fronts[lane], Some(backs[lane]), lens[lane].into(), mark, guessed);
        values[lane] = value(number);
        rejected |= Lanes::from((number.invalid != 0) | is_rejected(number)) << lane;
    }
    rejected
}

/// All ones if the condition holds, and otherwise 0.
#[inline(always)]
fn mask_if(holds: bool) -> u64 {
    u64::from(holds).wrapping_neg()
}

/// Shifts the first `len` bytes of a word to its end. Returns 0 if `len` exceeds the word.
#[inline(always)]
fn shift_to_end(word: u64, len: u64) -> u64 {
    let bits = WORD_LEN.wrapping_sub(len) << 3;
    if bits < 64 { word << bits } else { 0 }
}

/// Parses one number from its first eight bytes and, if it may be longer, its last eight.
#[inline(always)]
fn number(
    front: u64,
    back: Option<u64>,
    signed_len: u64,
    mark: Option<u8>,
    guessed: bool,
) -> Number {
    let sign = mask_if(front & 0xff == u64::from(b'-'));
    let (front, len) = ((front ^ ZEROS) >> (sign & 8), signed_len.wrapping_add(sign));
    let mut number = match back {
        None => parse_word(shift_to_end(front, len), mark),
        Some(back) => {
            let high = parse_word(shift_to_end(front, len.wrapping_sub(WORD_LEN)), mark);
            let field_mask = shift_to_end(u64::MAX, len) | mask_if(len.cast_signed() > 8);
            let mut both = join_words(high, parse_word((back ^ ZEROS) & field_mask, mark));
            both.invalid |= mask_if(signed_len > LEN_MAX as u64) | mask_if(front == ZEROS);
            both.invalid |= mask_if(mark.is_some() & (both.digits > EXACT_MAX));
            both
        }
    };
    let has_no_digit = len.cast_signed() <= i64::from(number.divisor != 0);
    // A leading zero that is followed by a digit.
    let is_padded = (front & 0xf0ff == 0) & (len != 1);
    number.invalid |= mask_if(has_no_digit) | (mask_if(is_padded) & mask_if(guessed));
    Number { sign, ..number }
}

/// Parses eight characters from which `0` was subtracted, with the first in the lowest byte.
#[inline(always)]
fn parse_word(word: u64, mark: Option<u8>) -> Number {
    // A non-digit may carry into the next byte, which is then marked as invalid too.
    let others = (word.wrapping_add(ABOVE_NINE) | word) & HIGHEST_BITS;
    let last_digit = word >> 56;
    let Some(mark) = mark else {
        return Number {
            digits: eight_digits(word),
            divisor: 0,
            sign: 0,
            last_digit,
            invalid: others,
        };
    };
    // The digit 1 at the position of the mark has exactly the value of the divisor.
    let one = others >> 7;
    let mark_mask = (one << 8).wrapping_sub(one);
    let ahead = one.wrapping_sub(1) & mask_if(one != 0);
    let invalid = (one & ahead) | ((word ^ u64::from_ne_bytes([mark ^ b'0'; 8])) & mark_mask);
    let digits = (word & !(ahead | mark_mask)) | ((word & ahead) << 8);
    Number {
        digits: eight_digits(digits),
        divisor: eight_digits(one),
        sign: 0,
        last_digit,
        invalid,
    }
}

/// Combines the last eight characters with those before them.
#[inline(always)]
fn join_words(high: Number, low: Number) -> Number {
    const EIGHT_DIGITS: u64 = 100_000_000;
    let scale = if low.divisor == 0 { EIGHT_DIGITS } else { EIGHT_DIGITS / 10 };
    let digits = multiply_low(high.digits, scale).wrapping_add(low.digits);
    let second_mark = high.divisor & mask_if(low.divisor != 0);
    Number {
        digits,
        divisor: multiply_low(high.divisor, EIGHT_DIGITS) | low.divisor,
        sign: 0,
        last_digit: low.last_digit,
        invalid: high.invalid | low.invalid | second_mark,
    }
}

/// Multiplies the low 32 bits, which is the widest multiplication that the vectors have.
#[inline(always)]
fn multiply_low(one: u64, other: u64) -> u64 {
    u64::from(one as u32).wrapping_mul(u64::from(other as u32))
}

/// Converts eight digits to a number by combining pairs, then groups of four, then both halves.
#[inline(always)]
fn eight_digits(digits: u64) -> u64 {
    let four = |digits: u64| {
        let pairs = (multiply_low(digits, 1 + (10 << 8)) >> 8) & 0x00ff_00ff;
        (multiply_low(pairs, 1 + (100 << 16)) >> 16) & 0xffff
    };
    multiply_low(four(digits), 10_000).wrapping_add(four(digits >> 32))
}

#[cfg(test)]
mod tests {
    use swath_common::values::parse::digits::Digits;

    use super::*;

    #[test]
    fn simd_parsing_agrees_with_scalar() {
        let mut state = 5_u64;
        let mut random = |below: usize| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (state >> 33) as usize % below
        };
        for round in 0..if cfg!(miri) { 8 } else { 8000 } {
            let (mark, guessed, len_max) =
                (b".,"[round % 2], round % 4 < 2, [8, 19][round / 4 % 2]);
            let field = |_| -> Vec<u8> {
                let character = |at| match random(24) {
                    0..6 if at == 0 => b'-',
                    6 | 7 => mark,
                    8 if round % 5 == 0 => random(256) as u8,
                    9..13 => b'0',
                    _ => b'0' + random(10) as u8,
                };
                let all: Vec<u8> = (0..len_max).map(character).collect();
                all[..random(len_max + 1)].to_vec()
            };
            let (text, spans) =
                Span::joined(&(0..=round * 9 % STRIDE).map(field).collect::<Vec<_>>());
            let (mut int_values, mut double_values) = ([0; STRIDE], [0.0; STRIDE]);
            let int_rejected = integers(&text, &spans, guessed, &mut int_values);
            let double_rejected = doubles(&text, &spans, mark, guessed, None, &mut double_values);
            for (lane, at) in spans.iter().map(|span| span.range()).enumerate() {
                let shown = String::from_utf8_lossy(&text[at.clone()]).replace(',', ".");
                let digits = Digits::read(&text, at.start, at.end, mark)
                    .filter(|digits| !(guessed && digits.zero_first));
                let integer =
                    digits.filter(|digits| !digits.has_mark).and(shown.parse::<i64>().ok());
                let fraction = digits
                    .filter(|digits| digits.number <= EXACT_MAX)
                    .and(shown.parse().ok().map(f64::to_bits));
                let may_reject = at.end < 8 || at.start + 8 > text.len() || at.len() > LEN_MAX;
                let found = (int_rejected >> lane & 1 == 0).then_some(int_values[lane]);
                assert!(found == integer || may_reject && found.is_none(), "{shown}: {found:?}");
                let found =
                    (double_rejected >> lane & 1 == 0).then_some(double_values[lane].to_bits());
                assert!(found == fraction || may_reject && found.is_none(), "{shown}: {found:?}");
            }
        }
    }
}
