//! The `numeric` type. Its binary format holds digits in base 10,000, and keeps any precision.

use std::fmt::Write;

use arrow::datatypes::i256;
use bytes::{Buf, BufMut, BytesMut};

const NEGATIVE: u16 = 0x4000;

pub(super) fn format(unscaled: i256, scale: i8) -> String {
    let digits = unscaled.to_i128().map_or_else(|| unscaled.to_string(), |small| small.to_string());
    let (sign, digits) = digits.split_at(usize::from(unscaled.is_negative()));
    let places = usize::from(scale.unsigned_abs());
    if scale <= 0 {
        return format!("{sign}{digits}{}", "0".repeat(if digits == "0" { 0 } else { places }));
    }
    let digits = format!("{digits:0>width$}", width = places + 1);
    let (whole, fraction) = digits.split_at(digits.len() - places);
    format!("{sign}{whole}.{fraction}")
}

/// Writes a number that [`format`] has made.
pub(super) fn write_binary(text: &str, output: &mut BytesMut) {
    let digits = text.trim_start_matches('-');
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let (before, after) = (whole.len().next_multiple_of(4), fraction.len().next_multiple_of(4));
    let padded = format!("{whole:0>before$}{fraction:0<after$}");
    let group =
        |digits: &[u8]| digits.iter().fold(0, |sum, digit| sum * 10 + u16::from(digit - b'0'));
    let groups: Vec<u16> = padded.as_bytes().chunks(4).map(group).collect();
    let end = groups.iter().rposition(|group| *group != 0).map_or(0, |last| last + 1);
    let start = groups[..end].iter().take_while(|group| **group == 0).count();
    output.put_u16((end - start) as u16);
    output.put_i16(if end == 0 { 0 } else { (before / 4) as i16 - 1 - start as i16 });
    output.put_u16(if text.starts_with('-') { NEGATIVE } else { 0 });
    output.put_u16(fraction.len() as u16);
    groups[start..end].iter().for_each(|group| output.put_u16(*group));
}

/// The text of a number in the binary format.
pub(super) fn read_binary(mut bytes: &[u8]) -> Option<String> {
    let (count, weight) = (bytes.try_get_u16().ok()?, bytes.try_get_i16().ok()?);
    let (sign, scale) = (bytes.try_get_u16().ok()?, usize::from(bytes.try_get_u16().ok()?));
    let groups: Vec<u16> = std::iter::from_fn(|| bytes.try_get_u16().ok()).collect();
    // No SQL type holds a longer number, and ten bytes could describe one of 131,072 digits.
    let is_valid = groups.len() == usize::from(count) && weight < 100 && scale <= 400;
    if !is_valid || groups.iter().any(|group| *group > 9999) {
        return None;
    }
    let sign = match sign {
        0 => "",
        NEGATIVE => "-",
        0xC000 => return Some("NaN".to_string()),
        0xD000 => return Some("Infinity".to_string()),
        0xF000 => return Some("-Infinity".to_string()),
        _ => return None,
    };
    let digits = |powers: std::ops::RangeInclusive<i32>| {
        powers.rev().fold(String::new(), |mut text, power| {
            let idx = usize::try_from(i32::from(weight) - power).ok();
            let _ = write!(text, "{:04}", idx.and_then(|idx| groups.get(idx)).unwrap_or(&0));
            text
        })
    };
    let whole = digits(0..=weight.into());
    let whole =
        Some(whole.trim_start_matches('0')).filter(|whole| !whole.is_empty()).unwrap_or("0");
    let fraction = digits(-(scale.div_ceil(4) as i32)..=-1);
    Some(format!("{sign}{whole}{}{}", if scale > 0 { "." } else { "" }, &fraction[..scale]))
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};

    use super::*;

    #[test]
    fn decimals_are_formatted_exactly() {
        let cases = [(0, 2, "0.00"), (-5, 3, "-0.005"), (12345, 2, "123.45"), (7, -2, "700")];
        for (unscaled, scale, expected) in cases {
            assert_eq!(format(i256::from_i128(unscaled), scale), expected);
        }
    }

    #[test]
    fn the_binary_format_round_trips() {
        let mut random = rand::rngs::StdRng::seed_from_u64(1);
        for _ in 0..10_000 {
            let digits = random.random::<i128>() >> random.random_range(0..128);
            let zeros = 10_i128.pow(random.random_range(0..30));
            let unscaled = i256::from_i128(digits) * i256::from_i128(zeros);
            let text = format(unscaled, random.random_range(-5..77));
            let mut binary = BytesMut::new();
            write_binary(&text, &mut binary);
            assert_eq!(read_binary(&binary), Some(text));
        }
    }
}
