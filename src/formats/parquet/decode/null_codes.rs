//! Converts between validity bits and the dictionary code that represents NULL.

use datafusion::arrow::buffer::{BooleanBuffer, NullBuffer};
use swath_common::cpu::with_best_instructions;

use super::plain::insert_nulls;

/// [`insert_nulls`] with vector instructions.
pub(super) fn insert_null_codes(
    codes: Vec<u32>,
    nulls: Option<&NullBuffer>,
    null_code: u32,
) -> Vec<u32> {
    #[cfg(target_arch = "x86_64")]
    if let Some(nulls) = nulls.filter(|_| swath_common::cpu::has_avx2()) {
        #[expect(unsafe_code, reason = "the compiler does not know the processor")]
        // SAFETY: the processor has AVX2 and POPCNT.
        return unsafe { avx2::spread(&codes, nulls, null_code) };
    }
    match nulls {
        Some(nulls) if cfg!(target_arch = "aarch64") => neon::spread(&codes, nulls, null_code),
        _ => insert_nulls(codes, nulls, null_code),
    }
}

/// For each code, whether it is `null_code`.
pub(super) fn find_null_codes(codes: &[u32], null_code: u32) -> BooleanBuffer {
    #[inline(always)]
    fn word_of(codes: &[u32], null_code: u32) -> u32 {
        let mut word = 0_u32;
        for (bit, code) in codes.iter().enumerate() {
            word |= u32::from(*code == null_code) << (bit % 32);
        }
        word.to_le()
    }
    let (groups, rest) = codes.as_chunks::<32>();
    let mut words = vec![word_of(rest, null_code); groups.len() + 1];
    with_best_instructions(
        #[inline(always)]
        || {
            for (word, group) in words.iter_mut().zip(groups) {
                *word = word_of(group, null_code);
            }
        },
    );
    BooleanBuffer::new(words.into(), 0, codes.len())
}

/// For the validity of eight rows, the index of each row among the valid ones; -1 for NULL.
static SOURCES: [[i32; 8]; 256] = {
    let (mut sources, mut idx) = ([[-1; 8]; 256], 0_usize);
    while idx < 256 * 8 {
        let (byte, row) = (idx / 8, idx % 8);
        if (byte >> row) & 1 == 1 {
            sources[byte][row] = (byte & ((1 << row) - 1)).count_ones().cast_signed();
        }
        idx += 1;
    }
    sources
};

#[cold]
fn padded(codes: &[u32]) -> [u32; 8] {
    std::array::from_fn(|at| codes.get(at).copied().unwrap_or(0))
}

/// `wide` emulates these instructions on other processors, where only the tests use them.
mod neon {
    use datafusion::arrow::buffer::NullBuffer;
    use wide::bytemuck::cast;
    use wide::{ShuffleExt, u8x16, u32x8};

    use super::{SOURCES, padded};

    /// A table lookup moves bytes, and gives zero for those of a NULL, whose indices are out of
    /// range. An XOR before and after it turns that zero into `null_code`.
    pub(super) fn spread(mut codes: &[u32], nulls: &NullBuffer, null_code: u32) -> Vec<u32> {
        let (validity, len) = (nulls.inner().sliced(), nulls.len().div_ceil(8));
        let mut groups = vec![[0_u32; 8]; len];
        let filler = u32x8::splat(null_code);
        for (group, byte) in groups.iter_mut().zip(validity.as_slice()) {
            let window = match codes.first_chunk::<8>() {
                Some(window) => u32x8::from_array(*window),
                None => u32x8::from_array(padded(codes)),
            };
            let table: [u8x16; 2] = cast(window ^ filler);
            let sources: u32x8 = cast(SOURCES[usize::from(*byte)]);
            let [low, high]: [u8x16; 2] =
                cast(sources * u32x8::splat(0x0404_0404) + u32x8::splat(0x0302_0100));
            let moved: u32x8 = cast([table.shuffle_zeroing(low), table.shuffle_zeroing(high)]);
            *group = (moved ^ filler).to_array();
            // The bits after the last row may be set.
            let Some(rest) = codes.get(byte.count_ones() as usize..) else { break };
            codes = rest;
        }
        let mut rows = groups.into_flattened();
        rows.truncate(nulls.len());
        rows
    }
}

#[cfg(target_arch = "x86_64")]
mod avx2 {
    use std::arch::x86_64::{__m256i, _mm256_blendv_epi8, _mm256_permutevar8x32_epi32};

    use datafusion::arrow::buffer::NullBuffer;
    use wide::bytemuck::cast;

    use super::{SOURCES, padded};

    #[target_feature(enable = "avx2,popcnt")]
    pub(super) fn spread(mut codes: &[u32], nulls: &NullBuffer, null_code: u32) -> Vec<u32> {
        let (validity, len) = (nulls.inner().sliced(), nulls.len().div_ceil(8));
        let mut groups = vec![[0_u32; 8]; len];
        let filler: __m256i = cast([null_code; 8]);
        for (group, byte) in groups.iter_mut().zip(validity.as_slice()) {
            let window: __m256i = match codes.first_chunk::<8>() {
                Some(window) => cast(*window),
                None => cast(padded(codes)),
            };
            let sources: __m256i = cast(SOURCES[usize::from(*byte)]);
            let moved = _mm256_permutevar8x32_epi32(window, sources);
            *group = cast(_mm256_blendv_epi8(moved, filler, sources));
            // The bits after the last row may be set.
            let Some(rest) = codes.get(byte.count_ones() as usize..) else { break };
            codes = rest;
        }
        let mut rows = groups.into_flattened();
        rows.truncate(nulls.len());
        rows
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nulls_become_codes_and_are_found_again() {
        let bytes: Vec<u8> = (0..=255_u8).rev().chain([0; 9]).collect();
        let all = NullBuffer::new(BooleanBuffer::new(bytes.into(), 0, 2120));
        let starts = (0..9).chain(700..709).chain(2000..2009);
        let short = starts.flat_map(|start| (0..70).map(move |len| (start, len)));
        for (start, len) in short.chain([(0, 2120), (3, 999), (2050, 70)]) {
            let nulls = all.slice(start, len);
            let codes: Vec<u32> =
                (0..(len - nulls.null_count()) as u32).map(|at| at * 0x0012_3457).collect();
            let spread = insert_null_codes(codes.clone(), Some(&nulls), 70_000);
            assert_eq!(spread, neon::spread(&codes, &nulls, 70_000));
            assert_eq!(spread, insert_nulls(codes, Some(&nulls), 70_000));
            assert_eq!(find_null_codes(&spread, 70_000), !nulls.inner());
        }
    }
}
