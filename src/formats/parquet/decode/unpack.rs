//! Bit unpacking: reads integers of up to 32 bits that are packed from the lowest bit on.

/// The widest values that vectors unpack: a value and its offset within a byte fit in 32 bits.
pub(super) const VECTOR_WIDTH_MAX: u32 = 25;

/// The value that starts at a bit offset. Bits after the end are zero.
#[inline(always)]
pub(super) fn value_at(bytes: &[u8], bit: usize, width: u32) -> u32 {
    let rest = bytes.get(bit / 8..).unwrap_or_default();
    let word = match rest.first_chunk() {
        Some(word) => u64::from_le_bytes(*word),
        None => rest.iter().rev().fold(0, |word, byte| word << 8 | u64::from(*byte)),
    };
    (word >> (bit % 8) & !(u64::MAX << width)) as u32
}

/// The 64 bits from a bit offset on. Bits after the end are zero.
#[inline(always)]
pub(super) fn word_at(bytes: &[u8], bit: usize) -> u64 {
    let rest = bytes.get(bit / 8..).unwrap_or_default();
    let words = match rest.first_chunk() {
        Some(words) => u128::from_le_bytes(*words),
        None => rest.iter().rev().fold(0, |words, byte| (words << 8) | u128::from(*byte)),
    };
    (words >> (bit % 8)) as u64
}

/// Fills `values` from the packed ones, starting with the one at index `first`.
pub(super) fn unpack(bytes: &[u8], width: u32, first: usize, values: &mut [u32]) {
    let unaligned = (first.next_multiple_of(8) - first).min(values.len());
    let (head, rest) = values.split_at_mut(unaligned);
    unpack_scalar(bytes, width, first, head);
    let first = first + unaligned;
    let done =
        unpack_groups(bytes.get(first / 8 * width as usize..).unwrap_or_default(), width, rest);
    unpack_scalar(bytes, width, first + done, &mut rest[done..]);
}

fn unpack_scalar(bytes: &[u8], width: u32, first: usize, values: &mut [u32]) {
    let mut bit = first * width as usize;
    for value in values {
        *value = value_at(bytes, bit, width);
        bit = bit.wrapping_add(width as usize);
    }
}

/// Unpacks groups of eight values with vector instructions, and returns how many values it wrote.
fn unpack_groups(bytes: &[u8], width: u32, values: &mut [u32]) -> usize {
    #[cfg(target_arch = "x86_64")]
    if width <= VECTOR_WIDTH_MAX && swath_common::cpu::has_avx2() {
        #[expect(unsafe_code, reason = "the compiler does not know the processor")]
        // SAFETY: the processor has AVX2.
        return unsafe { avx2::unpack_groups(bytes, width, values) };
    }
    if cfg!(target_arch = "aarch64") && width <= VECTOR_WIDTH_MAX {
        return neon::unpack_groups(bytes, width, values);
    }
    0
}

/// `wide` emulates these instructions on other processors, where only the tests use them.
mod neon {
    use wide::bytemuck::cast;
    use wide::{u8x16, u32x4};

    /// As with AVX2, but each half of a group has its own vector.
    pub(super) fn unpack_groups(bytes: &[u8], width: u32, values: &mut [u32]) -> usize {
        let (step, half) = (width as usize, width as usize / 2);
        let mask = u32x4::splat((1 << width) - 1);
        let unpacker = |first_bit: u32| {
            let bits = [0_u32, 1, 2, 3].map(|lane| first_bit + lane * width);
            let sources: u8x16 = cast(bits.map(|bit| bit / 8 * 0x0101_0101 + 0x0302_0100));
            let shifts = u32x4::from_array(bits.map(|bit| bit % 8));
            move |packed: [u8; 16]| {
                let words: u32x4 = cast(u8x16::from_array(packed).shuffle(sources));
                (words >> shifts) & mask
            }
        };
        let (unpack_low, unpack_high) = (unpacker(0), unpacker(4 * width % 8));
        let (mut rest, mut done) = (bytes, 0_usize);
        for group in values.as_chunks_mut::<8>().0 {
            let Some(window) = rest.first_chunk::<32>() else { break };
            let (Some(low), Some(high)) =
                (window.first_chunk::<16>(), window[half..].first_chunk::<16>())
            else {
                break;
            };
            *group = cast([unpack_low(*low), unpack_high(*high)]);
            (rest, done) = (&rest[step..], done.wrapping_add(8));
        }
        done
    }
}

#[cfg(target_arch = "x86_64")]
mod avx2 {
    use std::arch::x86_64::{
        _mm256_add_epi32, _mm256_and_si256, _mm256_loadu2_m128i, _mm256_mullo_epi32,
        _mm256_set1_epi32, _mm256_setr_epi32, _mm256_shuffle_epi8, _mm256_srli_epi32,
        _mm256_srlv_epi32, _mm256_sub_epi32,
    };

    use wide::bytemuck::cast;

    /// Each half of a vector holds the bytes of four values. A shuffle moves the four bytes that
    /// contain a value into its lane, where it is shifted and masked.
    #[target_feature(enable = "avx2")]
    pub(super) fn unpack_groups(bytes: &[u8], width: u32, values: &mut [u32]) -> usize {
        let (step, half) = (width as usize, width as usize / 2);
        let skipped = half as i32 * 8;
        let bits = _mm256_sub_epi32(
            _mm256_mullo_epi32(
                _mm256_setr_epi32(0, 1, 2, 3, 4, 5, 6, 7),
                _mm256_set1_epi32(width.cast_signed()),
            ),
            _mm256_setr_epi32(0, 0, 0, 0, skipped, skipped, skipped, skipped),
        );
        let sources = _mm256_add_epi32(
            _mm256_mullo_epi32(_mm256_srli_epi32::<3>(bits), _mm256_set1_epi32(0x0101_0101)),
            _mm256_set1_epi32(0x0302_0100),
        );
        let shifts = _mm256_and_si256(bits, _mm256_set1_epi32(7));
        let mask = _mm256_set1_epi32((1 << width) - 1);
        let (groups, _) = values.as_chunks_mut::<8>();
        let Some(start_max) = bytes.len().checked_sub(half + 16) else { return 0 };
        // Only the last run of a page needs the division.
        let count = if groups.len() * step <= start_max { groups.len() } else { start_max / step };
        let mut start = bytes.as_ptr();
        for group in &mut groups[..count] {
            #[expect(unsafe_code, reason = "a check for each group prevents unrolling")]
            // SAFETY: no group starts after `start_max`, which `half + 16` bytes follow.
            let both = unsafe { _mm256_loadu2_m128i(start.add(half).cast(), start.cast()) };
            let shifted = _mm256_srlv_epi32(_mm256_shuffle_epi8(both, sources), shifts);
            *group = cast(_mm256_and_si256(shifted, mask));
            start = start.wrapping_add(step);
        }
        count * 8
    }
}

#[cfg(test)]
mod tests {
    use super::super::fuzzing::sample::Random;
    use super::*;

    #[test]
    fn every_width_and_start_gives_the_packed_bits() {
        let mut random = Random::new(1);
        let bytes: Vec<u8> = (0..500).map(|_| random.below(256) as u8).collect();
        let bit = |at: usize| u32::from(bytes[at / 8] >> (at % 8) & 1);
        for (width, first) in (0..=32).flat_map(|width| [0, 3, 8, 25].map(|first| (width, first))) {
            let mut values = [0; 100];
            unpack(&bytes, width as u32, first, &mut values);
            for (idx, value) in (first..).zip(values) {
                let expected = (0..width).fold(0, |sum, at| sum | bit(idx * width + at) << at);
                assert_eq!(value, expected, "value {idx} of width {width}");
            }
        }
    }

    #[test]
    fn vectors_agree_with_the_scalar_loop_at_every_length_and_alignment() {
        let mut random = Random::new(2);
        let bytes: Vec<u8> = (0..400).map(|_| random.below(256) as u8).collect();
        for (width, len) in (0..=32_u32).flat_map(|width| (0..70).map(move |len| (width, len))) {
            let (mut found, mut expected) = (vec![u32::MAX; len], vec![0; len]);
            for first in 0..16_usize {
                let packed_len = ((first + len) * width as usize).div_ceil(8);
                for byte_count in [packed_len / 2, packed_len, packed_len + 32] {
                    let bytes = &bytes[first..first + byte_count];
                    unpack(bytes, width, first, &mut found);
                    unpack_scalar(bytes, width, first, &mut expected);
                    assert_eq!(found, expected, "width {width}, from value {first}");
                }
            }
            if width <= VECTOR_WIDTH_MAX {
                let done = neon::unpack_groups(&bytes, width, &mut found);
                unpack_scalar(&bytes, width, 0, &mut expected);
                assert_eq!(found[..done], expected[..len / 8 * 8], "width {width}");
            }
        }
    }
}
