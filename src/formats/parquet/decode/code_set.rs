//! The dictionary codes that pass a predicate, and the kernels that test codes against them.
//!
//! A test gives a flag of one byte for each code, and flags are packed into bits afterwards. No
//! kernel uses gather instructions, which are slower than scalar loads on many processors.

use std::ops::Range;

use datafusion::arrow::buffer::BooleanBuffer;
use swath_common::cpu::{equal_bytes, with_best_instructions};
use wide::u8x16;

/// The flag of a code that is in the set. That of any other is zero.
const MEMBER: u8 = u8::MAX;
/// The number of flags that are packed at a time.
const FLAG_BLOCK_LEN: usize = 4096;

/// A set of the codes of one dictionary.
pub struct CodeSet {
    /// The flag of each code. The last code represents NULL.
    flags: Vec<u8>,
    /// The codes other than NULL whose flag differs from that of code 0, if they are adjacent.
    range: Option<Range<u32>>,
    /// A bit for each of the first 256 codes, indexed by bit 7, bits 0 to 3 and bits 4 to 6.
    #[cfg(target_arch = "x86_64")]
    bitmap: [[u8; 16]; 2],
}

impl CodeSet {
    /// The set with a bit for each value of a dictionary, including its NULL.
    pub fn new(members: &BooleanBuffer) -> Self {
        let mut flags = vec![0; members.len()];
        members.set_indices().for_each(|code| flags[code] = MEMBER);
        let values = &flags[..flags.len() - 1];
        let start = values.iter().take_while(|flag| **flag == flags[0]).count();
        let end = start + values[start..].iter().take_while(|flag| **flag != flags[0]).count();
        CodeSet {
            range: (!values[end..].contains(&!flags[0])).then_some(start as u32..end as u32),
            #[cfg(target_arch = "x86_64")]
            bitmap: avx2::bitmap(&flags),
            flags,
        }
    }

    /// For each decoded code of the dictionary, whether it is in the set.
    pub fn test(&self, codes: &[u32]) -> BooleanBuffer {
        let mut words = Vec::with_capacity(codes.len().div_ceil(64));
        let mut flags = [0; FLAG_BLOCK_LEN];
        with_best_instructions(
            #[inline(always)]
            || {
                for block in codes.chunks(FLAG_BLOCK_LEN) {
                    let greatest = self.write_flags(block, &mut flags);
                    assert!(greatest < self.flags.len(), "the decoder checks the range of codes");
                    pack_flags(&flags, block.len(), &mut words);
                }
            },
        );
        BooleanBuffer::new(words.into(), 0, codes.len())
    }

    /// Returns the greatest code, and writes the flag of each code unless that one is out of range.
    #[inline(always)]
    fn write_flags(&self, mut codes: &[u32], flags: &mut [u8]) -> usize {
        let (table, mut flags) = (self.flags.as_slice(), &mut flags[..codes.len()]);
        let greatest = greatest_code(codes) as usize;
        if greatest >= table.len() {
            return greatest;
        }
        if greatest < 256 {
            let done = self.write_flags_of_bytes(codes, flags);
            (codes, flags) = (&codes[done..], &mut flags[done..]);
        }
        if let Some(range) = self.range.as_ref().filter(|_| greatest + 1 < table.len()) {
            let (start, len, outside) = (range.start, range.end - range.start, table[0]);
            for (flag, code) in flags.iter_mut().zip(codes) {
                *flag = outside ^ u8::from(code.wrapping_sub(start) < len).wrapping_neg();
            }
            return greatest;
        }
        for (flag, code) in flags.iter_mut().zip(codes) {
            #[expect(unsafe_code, reason = "a branch for each code costs as much as the lookup")]
            // SAFETY: no code exceeds `greatest`, which is an index of the table.
            let found = unsafe { table.get_unchecked(*code as usize) };
            *flag = *found;
        }
        greatest
    }

    /// Tests codes below 256 with vector instructions, and returns how many flags it wrote.
    #[inline(always)]
    #[cfg_attr(not(target_arch = "x86_64"), expect(unused_variables))]
    fn write_flags_of_bytes(&self, codes: &[u32], flags: &mut [u8]) -> usize {
        #[cfg(target_arch = "x86_64")]
        if swath_common::cpu::has_avx2() {
            #[expect(unsafe_code, reason = "the compiler does not know the processor")]
            // SAFETY: the processor has AVX2.
            return unsafe { avx2::write_flags(&self.bitmap, codes, flags) };
        }
        0
    }
}

/// Zero if there are no codes.
#[inline(always)]
pub(super) fn greatest_code(codes: &[u32]) -> u32 {
    let mut greatest = 0;
    for code in codes {
        greatest = u32::max(greatest, *code);
    }
    greatest
}

/// Appends a bit for each of the first `count` flags. Further flags fill the last word.
#[inline(always)]
fn pack_flags(flags: &[u8], count: usize, words: &mut Vec<u64>) {
    for block in &flags.as_chunks::<64>().0[..count.div_ceil(64)] {
        words.push(equal_bytes(block, u8x16::splat(MEMBER)).to_le());
    }
}

#[cfg(target_arch = "x86_64")]
mod avx2 {
    use std::arch::x86_64::{
        __m256i, _mm256_and_si256, _mm256_cmpeq_epi8, _mm256_or_si256, _mm256_packus_epi16,
        _mm256_packus_epi32, _mm256_permutevar8x32_epi32, _mm256_set1_epi8, _mm256_setr_epi32,
        _mm256_shuffle_epi8, _mm256_srli_epi16, _mm256_xor_si256,
    };

    use wide::bytemuck::cast;

    pub(super) fn bitmap(flags: &[u8]) -> [[u8; 16]; 2] {
        let mut bitmap = [[0_u8; 16]; 2];
        for (code, flag) in flags.iter().take(256).enumerate() {
            bitmap[code / 128][code % 16] |= (*flag & 1) << (code / 16 % 8);
        }
        bitmap
    }

    /// Narrows 32 codes to bytes, with which shuffles look up a byte of the bitmap and a bit in it.
    /// A shuffle gives zero for an index whose highest bit is set.
    #[target_feature(enable = "avx2")]
    #[inline]
    pub(super) fn write_flags(bitmap: &[[u8; 16]; 2], codes: &[u32], flags: &mut [u8]) -> usize {
        let (lower, upper): (__m256i, __m256i) = (cast([bitmap[0]; 2]), cast([bitmap[1]; 2]));
        let bits: __m256i = cast([0x8040_2010_0804_0201_u64; 4]);
        let order = _mm256_setr_epi32(0, 4, 1, 5, 2, 6, 3, 7);
        for (flags, group) in flags.as_chunks_mut::<32>().0.iter_mut().zip(codes.as_chunks().0) {
            let parts = cast::<[u32; 32], [__m256i; 4]>(*group);
            let bytes = _mm256_packus_epi16(
                _mm256_packus_epi32(parts[0], parts[1]),
                _mm256_packus_epi32(parts[2], parts[3]),
            );
            let found = _mm256_or_si256(
                _mm256_shuffle_epi8(lower, bytes),
                _mm256_shuffle_epi8(upper, _mm256_xor_si256(bytes, _mm256_set1_epi8(i8::MIN))),
            );
            let shifts = _mm256_and_si256(_mm256_srli_epi16::<4>(bytes), _mm256_set1_epi8(7));
            let bit = _mm256_shuffle_epi8(bits, shifts);
            let is_member = _mm256_cmpeq_epi8(_mm256_and_si256(found, bit), bit);
            *flags = cast(_mm256_permutevar8x32_epi32(is_member, order));
        }
        codes.len() / 32 * 32
    }
}

#[cfg(test)]
mod tests {
    use super::super::fuzzing::sample::Random;
    use super::*;

    #[test]
    fn every_kernel_agrees_with_a_lookup_of_each_code() {
        let mut random = Random::new(1);
        let shapes: [fn(usize) -> bool; 6] = [
            |_| false,
            |_| true,
            |code| code != 1,
            |code| (100..280).contains(&code),
            |code| code == 1 || code == 3,
            |code| code * code % 37 < 18,
        ];
        for (null_code, has_null) in
            [1, 5, 255, 256, 257, 700].into_iter().flat_map(|code| [(code, false), (code, true)])
        {
            for shape in shapes {
                let is_member = |code| if code == null_code { has_null } else { shape(code) };
                let set = CodeSet::new(&BooleanBuffer::collect_bool(null_code + 1, is_member));
                for len in [0, 1, 31, 32, 65, FLAG_BLOCK_LEN + 33] {
                    for end in [null_code, null_code + 1] {
                        let codes: Vec<u32> = (0..len).map(|_| random.below(end) as u32).collect();
                        let expected = codes.iter().map(|code| is_member(*code as usize));
                        assert!(set.test(&codes).iter().eq(expected), "{len} codes below {end}");
                    }
                }
            }
        }
    }
}
