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

use super::fields::{Lanes, STRIDE, Span};
use crate::common::cpu::with_best_instructions;
use crate::values::parse::EXACT_MAX;
use crate::values::parse::digits::{ABOVE_NINE, HIGHEST_BITS, LEN_MAX, ZEROS};

const WORD_LEN: u64 = size_of::<u64>() as u64;
/// A number as it was written, if `flaws` is 0.
#[derive(Clone, Copy)]
struct Number {
    digits: u64,
    /// What the digits are to be divided by; 0 without a decimal mark.
    divisor: u64,
    /// All ones if it is negative, else 0.
    sign: u64,
    flaws: u64,
}

/// Reads whole numbers, and returns those that it did not. Of `guessed` ones none has a zero before another digit.
pub(crate) fn integers(
    text: &[u8],
    spans: &[Span],
    guessed: bool,
    values: &mut [i64; STRIDE],
) -> Lanes {
    let value = |Number { digits, sign, .. }| (digits ^ sign).wrapping_sub(sign).cast_signed();
    with_best_instructions(
        #[inline(always)]
        || read(text, spans, None, guessed, values, value),
    )
}

/// The same for DOUBLE. Digits and divisor are exact in one, so that a division rounds correctly (Clinger,
/// "How to Read Floating Point Numbers Accurately", PLDI 1990).
pub(crate) fn doubles(
    text: &[u8],
    spans: &[Span],
    mark: u8,
    guessed: bool,
    values: &mut [f64; STRIDE],
) -> Lanes {
    let value = |Number { digits, divisor, sign, .. }| {
        let size = as_double(digits) / as_double(divisor | u64::from(divisor == 0));
        f64::from_bits(size.to_bits() ^ (sign << 63))
    };
    with_best_instructions(
        #[inline(always)]
        || read(text, spans, Some(mark), guessed, values, value),
    )
}

/// A number below 2^52, put into the mantissa of that power: AVX2 has no conversion.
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
) -> Lanes {
    let count = spans.len().min(STRIDE);
    // Zero bytes are no digits: what lies too near an end of the text is refused.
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
    let mut refused = 0;
    if u64::from(longest) <= WORD_LEN {
        for lane in 0..count {
            let number = number(fronts[lane], None, lens[lane].into(), mark, guessed);
            values[lane] = value(number);
            refused |= Lanes::from(number.flaws != 0) << lane;
        }
        return refused;
    }
    let mut backs = [0; STRIDE];
    for lane in 0..count {
        backs[lane] = word(text.get(..spans[lane].end as usize).and_then(<[u8]>::last_chunk));
    }
    for lane in 0..count {
        let number = number(fronts[lane], Some(backs[lane]), lens[lane].into(), mark, guessed);
        values[lane] = value(number);
        refused |= Lanes::from(number.flaws != 0) << lane;
    }
    refused
}

/// All ones if it holds, else 0.
#[inline(always)]
fn all_if(holds: bool) -> u64 {
    u64::from(holds).wrapping_neg()
}

/// The first `len` bytes of a word moved to its end; none if that is more than it has.
#[inline(always)]
fn to_end(word: u64, len: u64) -> u64 {
    let bits = WORD_LEN.wrapping_sub(len) << 3;
    if bits < 64 { word << bits } else { 0 }
}

/// One number, by the bytes that it begins with and, unless it fits into those, ends with.
#[inline(always)]
fn number(
    front: u64,
    back: Option<u64>,
    signed_len: u64,
    mark: Option<u8>,
    guessed: bool,
) -> Number {
    let sign = all_if(front & 0xff == u64::from(b'-'));
    let (front, len) = ((front ^ ZEROS) >> (sign & 8), signed_len.wrapping_add(sign));
    let mut number = match back {
        None => part(to_end(front, len), mark),
        Some(back) => {
            let high = part(to_end(front, len.wrapping_sub(WORD_LEN)), mark);
            let own = to_end(u64::MAX, len) | all_if(len.cast_signed() > 8);
            let mut both = joined(high, part((back ^ ZEROS) & own, mark));
            both.flaws |= all_if(signed_len > LEN_MAX as u64) | all_if(front == ZEROS);
            both.flaws |= all_if(mark.is_some() & (both.digits > EXACT_MAX));
            both
        }
    };
    let has_no_digit = len.cast_signed() <= i64::from(number.divisor != 0);
    // A zero, and a digit behind it.
    let is_padded = (front & 0xf0ff == 0) & (len != 1);
    number.flaws |= all_if(has_no_digit) | (all_if(is_padded) & all_if(guessed));
    Number { sign, ..number }
}

/// Eight characters, less `0` each, the first in the lowest byte.
#[inline(always)]
fn part(word: u64, mark: Option<u8>) -> Number {
    // A byte that is no digit may carry into the next: then that one is a flaw as well.
    let others = (word.wrapping_add(ABOVE_NINE) | word) & HIGHEST_BITS;
    let Some(mark) = mark else {
        return Number { digits: eight(word), divisor: 0, sign: 0, flaws: others };
    };
    // In the place of the mark, the digit 1 is worth just what the number has to be divided by.
    let one = others >> 7;
    let place = (one << 8).wrapping_sub(one);
    let ahead = one.wrapping_sub(1) & all_if(one != 0);
    let flaws = (one & ahead) | ((word ^ u64::from_ne_bytes([mark ^ b'0'; 8])) & place);
    let digits = (word & !(ahead | place)) | ((word & ahead) << 8);
    Number { digits: eight(digits), divisor: eight(one), sign: 0, flaws }
}

/// The characters before the last eight, and those.
#[inline(always)]
fn joined(high: Number, low: Number) -> Number {
    const EIGHT_DIGITS: u64 = 100_000_000;
    let worth = if low.divisor == 0 { EIGHT_DIGITS } else { EIGHT_DIGITS / 10 };
    let digits = times(high.digits, worth).wrapping_add(low.digits);
    let second_mark = high.divisor & all_if(low.divisor != 0);
    Number {
        digits,
        divisor: times(high.divisor, EIGHT_DIGITS) | low.divisor,
        sign: 0,
        flaws: high.flaws | low.flaws | second_mark,
    }
}

/// The product of the lower halves: vectors multiply no more.
#[inline(always)]
fn times(one: u64, other: u64) -> u64 {
    u64::from(one as u32).wrapping_mul(u64::from(other as u32))
}

/// Eight digits as a number: pairs, fours, all.
#[inline(always)]
fn eight(digits: u64) -> u64 {
    let four = |digits: u64| {
        let pairs = (times(digits, 1 + (10 << 8)) >> 8) & 0x00ff_00ff;
        (times(pairs, 1 + (100 << 16)) >> 16) & 0xffff
    };
    times(four(digits), 10_000).wrapping_add(four(digits >> 32))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::values::parse::digits::Digits;

    #[test]
    fn in_vectors_or_alone_a_number_is_the_same() {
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
            let (mut wholes, mut fractions) = ([0; STRIDE], [0.0; STRIDE]);
            let no_wholes = integers(&text, &spans, guessed, &mut wholes);
            let no_fractions = doubles(&text, &spans, mark, guessed, &mut fractions);
            for (lane, at) in spans.iter().map(|span| span.range()).enumerate() {
                let shown = String::from_utf8_lossy(&text[at.clone()]).replace(',', ".");
                let digits = Digits::read(&text, at.start, at.end, mark)
                    .filter(|digits| !(guessed && digits.zero_first));
                let whole = digits.filter(|digits| !digits.has_mark).and(shown.parse::<i64>().ok());
                let fraction = digits
                    .filter(|digits| digits.number <= EXACT_MAX)
                    .and(shown.parse().ok().map(f64::to_bits));
                let may_refuse = at.end < 8 || at.start + 8 > text.len() || at.len() > LEN_MAX;
                let found = (no_wholes >> lane & 1 == 0).then_some(wholes[lane]);
                assert!(found == whole || may_refuse && found.is_none(), "{shown}: {found:?}");
                let found = (no_fractions >> lane & 1 == 0).then_some(fractions[lane].to_bits());
                assert!(found == fraction || may_refuse && found.is_none(), "{shown}: {found:?}");
            }
        }
    }
}
