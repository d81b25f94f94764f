//! The DELTA encodings: integers as bit-packed differences, and byte arrays with such lengths.

use swath_common::cpu::with_best_instructions;

use super::page::ByteSource;
use super::unpack::{VECTOR_WIDTH_MAX, unpack};
use super::{Decoding, Failure, Storage, TRUNCATED, read_varint};

const MALFORMED: Failure = Failure::Malformed("malformed delta encoding");
/// The number of differences that are unpacked at once.
const RUN_LEN: usize = 256;
/// Shorter parts of byte arrays are copied with one move of exactly this length.
const COPY_LEN: usize = 32;

/// Decodes the `count` values of DELTA_BINARY_PACKED, of which there is at least one, and advances
/// `position` past them.
pub(super) fn read_deltas<T: Copy>(
    bytes: &[u8],
    position: &mut usize,
    count: usize,
    convert: impl Fn(u64) -> T,
) -> Decoding<Vec<T>> {
    let zigzag = |value: u64| value >> 1 ^ (value & 1).wrapping_neg();
    let mut size = || u32::try_from(read_varint(bytes, position)?).map_err(|_| MALFORMED);
    let (block_len, miniblock_count, total) = (size()?, size()?, size()?);
    let miniblock_len = block_len.checked_div(miniblock_count).ok_or(MALFORMED)? as usize;
    if miniblock_len == 0 || !miniblock_len.is_multiple_of(8) || total as usize != count {
        return Err(MALFORMED);
    }
    let mut value = zigzag(read_varint(bytes, position)?);
    let (mut values, mut deltas) = (vec![convert(0); count], [0; RUN_LEN]);
    values[0] = convert(value);
    for block in values[1..].chunks_mut(miniblock_len * miniblock_count as usize) {
        let delta_min = zigzag(read_varint(bytes, position)?);
        let widths = bytes.get(*position..*position + miniblock_count as usize).ok_or(TRUNCATED)?;
        *position += widths.len();
        for (miniblock, width) in block.chunks_mut(miniblock_len).zip(widths) {
            let (packed, width) = (bytes.get(*position..).ok_or(TRUNCATED)?, u32::from(*width));
            if width > 64 || packed.len() < (miniblock.len() * width as usize).div_ceil(8) {
                return Err(MALFORMED);
            }
            *position += miniblock_len / 8 * width as usize;
            if width > VECTOR_WIDTH_MAX {
                value = add_wide_deltas(packed, width, (value, delta_min), miniblock, &convert);
                continue;
            }
            for (idx, run) in miniblock.chunks_mut(RUN_LEN).enumerate() {
                unpack(packed, width, idx * RUN_LEN, &mut deltas[..run.len()]);
                for (slot, delta) in run.iter_mut().zip(&deltas) {
                    value = value.wrapping_add(delta_min.wrapping_add(u64::from(*delta)));
                    *slot = convert(value);
                }
            }
        }
    }
    Ok(values)
}

/// Decodes a miniblock that is too wide for vectors, and returns its last value.
fn add_wide_deltas<T>(
    packed: &[u8],
    width: u32,
    (previous, delta_min): (u64, u64),
    values: &mut [T],
    convert: &impl Fn(u64) -> T,
) -> u64 {
    with_best_instructions(
        #[inline(always)]
        move || {
            let (mut value, mut bit, mask) = (previous, 0_usize, u64::MAX >> (64 - width));
            for slot in values {
                let word = match packed.get(bit / 8..bit / 8 + 16).and_then(<[u8]>::first_chunk) {
                    Some(word) => u128::from_le_bytes(*word),
                    None => u128::from_le_bytes(super::plain::padded(&packed[bit / 8..])),
                };
                let delta = (word >> (bit % 8)) as u64 & mask;
                value = value.wrapping_add(delta_min.wrapping_add(delta));
                (*slot, bit) = (convert(value), bit.wrapping_add(width as usize));
            }
            value
        },
    )
}

/// Converts lengths and bytes to PLAIN. With `has_prefixes`, a value starts with a part of the one
/// before it.
pub(super) fn read_byte_arrays(
    bytes: &[u8],
    count: usize,
    has_prefixes: bool,
    storage: Storage,
    source: &dyn ByteSource,
) -> Decoding<Vec<u8>> {
    let mut position = 0;
    let mut read_lens = || read_deltas(bytes, &mut position, count, |len| len as u32);
    let prefixes = if has_prefixes { read_lens()? } else { Vec::new() };
    let suffixes = read_lens()?;
    let sum = |lens: &[u32]| lens.iter().fold(0_u64, |sum, len| sum.wrapping_add(u64::from(*len)));
    let total = sum(&prefixes).saturating_add(sum(&suffixes)).saturating_add(4 * count as u64);
    source.check_page_size(total)?;
    let mut rest = bytes.get(position..).filter(|_| total <= u32::MAX.into()).ok_or(MALFORMED)?;
    if sum(&suffixes) > rest.len() as u64 {
        return Err(TRUNCATED);
    }
    let (mut plain, mut previous) = (vec![0_u8; total as usize + COPY_LEN], 0..0_usize);
    for (idx, suffix_len) in suffixes.iter().map(|len| *len as usize).enumerate() {
        let prefix_len = prefixes.get(idx).map_or(0, |len| *len as usize);
        let (len, mut start) = (prefix_len + suffix_len, previous.end);
        match storage {
            _ if prefix_len > previous.len() => return Err(MALFORMED),
            Storage::BigEndian(fixed) if fixed == len => {}
            Storage::ByteArray => {
                plain[start..][..4].copy_from_slice(&(len as u32).to_le_bytes());
                start += 4;
            }
            _ => return Err(MALFORMED),
        }
        if prefix_len > 0 {
            plain.copy_within(previous.start..previous.start + prefix_len, start);
        }
        let free = &mut plain[start + prefix_len..];
        // In an `else` branch, the compiler would merge this move into the call of `memcpy`.
        if let Some(head) = rest.first_chunk::<COPY_LEN>() {
            free[..COPY_LEN].copy_from_slice(head);
        }
        if suffix_len > COPY_LEN || rest.len() < COPY_LEN {
            free[..suffix_len].copy_from_slice(&rest[..suffix_len]);
        }
        (previous, rest) = (start..start + len, &rest[suffix_len..]);
    }
    plain.truncate(previous.end);
    Ok(plain)
}

#[cfg(test)]
mod tests {
    use super::super::fuzzing::sample::Random;
    use super::*;

    #[test]
    fn every_width_gives_the_sums_of_the_packed_bits() {
        let mut random = Random::new(1);
        for width in 0..=64_usize {
            // One miniblock of 384, for 300 values from 5 on, with differences of at least -1.
            let mut bytes = vec![0x80, 3, 1, 0xac, 2, 10, 1, width as u8];
            bytes.extend((0..(299 * width).div_ceil(8)).map(|_| random.below(256) as u8));
            let bit = |at: usize| u64::from(bytes[8 + at / 8] >> (at % 8) & 1);
            let mut expected = vec![5_u64];
            for idx in 0..299 {
                let delta = (0..width).fold(0, |sum, at| sum | bit(idx * width + at) << at);
                expected.push(expected[idx].wrapping_add(delta).wrapping_sub(1));
            }
            let found = read_deltas(&bytes, &mut 0, 300, |value| value).expect("valid");
            assert_eq!(found, expected, "width {width}");
        }
    }
}
