//! Decimal digits of integers, eight at a time in one 64-bit word.
//!
//! Text is appended in pieces of a fixed size and then truncated, which needs no call to `memcpy`.

const ZEROS: u64 = u64::from_le_bytes([b'0'; 8]);
const EIGHT_DIGITS: u64 = 100_000_000;

/// The eight digits of a value below 10^8 as numbers from 0 to 9, the first in the lowest byte.
#[inline]
fn eight_digits(value: u64) -> u64 {
    // Each step divides all lanes of the word at once, and splits each into two.
    let fours = (value / 10_000) | ((value % 10_000) << 32);
    let high = (fours.wrapping_mul(10_486) >> 20) & 0x0000_007f_0000_007f;
    let twos = high | (fours.wrapping_sub(high.wrapping_mul(100)) << 16);
    let high = (twos.wrapping_mul(103) >> 10) & 0x000f_000f_000f_000f;
    high | (twos.wrapping_sub(high.wrapping_mul(10)) << 8)
}

/// Appends the first `len` of some bytes.
#[inline]
pub fn append_prefix<const N: usize>(bytes: [u8; N], len: usize, out: &mut Vec<u8>) {
    let end = out.len().wrapping_add(len);
    out.extend_from_slice(&bytes);
    out.truncate(end);
}

/// Appends an integer without leading zeros.
#[inline]
pub(crate) fn write_unsigned(value: u64, out: &mut Vec<u8>) {
    if value >= EIGHT_DIGITS {
        return write_long(value, out);
    }
    let digits = eight_digits(value);
    let skipped = (digits.trailing_zeros() / 8).min(7);
    append_prefix(((digits | ZEROS) >> (8 * skipped)).to_le_bytes(), 8 - skipped as usize, out);
}

#[inline(never)]
fn write_long(value: u64, out: &mut Vec<u8>) {
    write_unsigned(value / EIGHT_DIGITS, out);
    out.extend_from_slice(&(eight_digits(value % EIGHT_DIGITS) | ZEROS).to_le_bytes());
}

/// Appends a value in units of 10^-`scale`. Returns false, without writing, unless it has a
/// fraction and at most eight digits.
#[inline]
pub(crate) fn write_short_decimal(value: u128, scale: usize, out: &mut Vec<u8>) -> bool {
    if value >= u128::from(EIGHT_DIGITS) || !(1..8).contains(&scale) {
        return false;
    }
    let (digits, point) = (eight_digits(value as u64), 8 - scale);
    let skipped = (digits.trailing_zeros() as usize / 8).min(point - 1);
    append_prefix(((digits | ZEROS) >> (8 * skipped)).to_le_bytes(), point - skipped, out);
    let fraction = ((digits | ZEROS) >> (8 * point) << 8) | u64::from(b'.');
    append_prefix(fraction.to_le_bytes(), scale + 1, out);
    true
}

/// The eight digits of a fraction in units of 10^-8, and how many remain without trailing zeros.
#[inline]
pub(crate) fn fraction_digits(value: u64) -> ([u8; 8], usize) {
    let digits = eight_digits(value);
    ((digits | ZEROS).to_le_bytes(), 8 - digits.leading_zeros() as usize / 8)
}
