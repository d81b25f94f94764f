//! Instructions that differ between processors. AVX2 is selected at run time, because builds target
//! the x86-64 baseline. NEON is part of the AArch64 baseline.

use wide::u8x16;

/// The number of bytes that one `u64` bitmask covers.
pub const BLOCK_LEN: usize = 64;

/// Runs `work` compiled for AVX2 and the bit manipulation instructions, if the processor has them.
/// This applies only to code that is inlined into the closure.
#[inline(always)]
pub fn with_best_instructions<T>(work: impl FnOnce() -> T) -> T {
    #[cfg(target_arch = "x86_64")]
    if has_avx2() {
        #[target_feature(enable = "avx2,bmi1,bmi2,popcnt")]
        fn with_avx2<T>(work: impl FnOnce() -> T) -> T {
            work()
        }
        #[expect(unsafe_code, reason = "the compiler does not know the processor")]
        // SAFETY: the processor has these instructions.
        return unsafe { with_avx2(work) };
    }
    work()
}

/// Starts to load an item into the processor's cache. An index out of bounds is harmless.
#[inline(always)]
pub fn prefetch<T>(items: &[T], index: usize) {
    let first = items.as_ptr().wrapping_add(index).cast::<u8>();
    prefetch_line(first);
    // Such an item often ends in the next cache line.
    if !size_of::<T>().is_power_of_two() {
        prefetch_line(first.wrapping_add(size_of::<T>()).wrapping_sub(1));
    }
}

/// How many rows ahead a loop prefetches.
pub const AHEAD_ROWS: usize = 24;

/// For a loop over `rows` that is at `position`: starts to load the item of a later row. Many
/// prefetches in a loop of their own achieve less, because the processor drops some of them.
#[inline(always)]
pub fn prefetch_ahead<T, R: Copy>(
    items: &[T],
    rows: &[R],
    position: usize,
    index_of: impl FnOnce(R) -> usize,
) {
    if let Some(later) = rows.get(position.wrapping_add(AHEAD_ROWS)) {
        prefetch(items, index_of(*later));
    }
}

#[inline(always)]
fn prefetch_line(address: *const u8) {
    #[cfg(target_arch = "x86_64")]
    #[expect(unsafe_code, reason = "an intrinsic")]
    // SAFETY: every x86-64 processor has this instruction, and it accepts any address.
    unsafe {
        use std::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};
        _mm_prefetch::<_MM_HINT_T0>(address.cast());
    }
    #[cfg(target_arch = "aarch64")]
    #[expect(unsafe_code, reason = "the intrinsic is not stable")]
    // SAFETY: every AArch64 processor has this instruction, and it accepts any address.
    unsafe {
        std::arch::asm!(
            "prfm pldl1keep, [{address}]",
            address = in(reg) address,
            options(nostack, preserves_flags, readonly),
        );
    }
    #[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
    let _ = address;
}

/// [`MASK_BITS`] equal bits for each of 16 bytes, those of the first byte lowest.
#[cfg(not(target_arch = "aarch64"))]
pub type ByteMask = u32;
#[cfg(target_arch = "aarch64")]
pub type ByteMask = u64;

/// NEON needs a sum across the vector for one bit per byte, but only a narrowing shift for four.
pub const MASK_BITS: u32 = if cfg!(target_arch = "aarch64") { 4 } else { 1 };

/// Marks the bytes whose highest bit is set.
#[inline(always)]
pub fn byte_mask(bytes: u8x16) -> ByteMask {
    #[cfg(target_arch = "aarch64")]
    #[expect(unsafe_code, reason = "intrinsics")]
    // SAFETY: every AArch64 processor has NEON.
    unsafe {
        use std::arch::aarch64::{
            vcltzq_s8, vget_lane_u64, vreinterpret_u64_u8, vreinterpretq_s8_u8,
            vreinterpretq_u16_u8, vshrn_n_u16,
        };
        let pairs = vreinterpretq_u16_u8(vcltzq_s8(vreinterpretq_s8_u8(bytes.into())));
        vget_lane_u64::<0>(vreinterpret_u64_u8(vshrn_n_u16::<4>(pairs)))
    }
    #[cfg(not(target_arch = "aarch64"))]
    bytes.to_bitmask()
}

/// One bit for each byte of the block that equals those of `wanted`.
#[cfg(not(target_arch = "aarch64"))]
#[inline(always)]
pub fn equal_bytes(block: &[u8; BLOCK_LEN], wanted: u8x16) -> u64 {
    block.as_chunks::<16>().0.iter().rev().fold(0, |bits, part| {
        (bits << 16) | u64::from(u8x16::from_array(*part).simd_eq(wanted).to_bitmask())
    })
}

/// NEON has no instruction for a bitmask, and `to_bitmask` would sum across each of four vectors.
/// Here each byte keeps only its own bit, and pairwise additions merge the whole block.
#[cfg(target_arch = "aarch64")]
#[inline(always)]
pub fn equal_bytes(block: &[u8; BLOCK_LEN], wanted: u8x16) -> u64 {
    use std::arch::aarch64::{uint8x16_t, vgetq_lane_u64, vpaddq_u8, vreinterpretq_u64_u8};

    let own_bits = u8x16::from_array([1, 2, 4, 8, 16, 32, 64, 128, 1, 2, 4, 8, 16, 32, 64, 128]);
    let (parts, _) = block.as_chunks::<16>();
    let bits =
        |part: usize| uint8x16_t::from(u8x16::from_array(parts[part]).simd_eq(wanted) & own_bits);
    #[expect(unsafe_code, reason = "intrinsics")]
    // SAFETY: every AArch64 processor has NEON.
    unsafe {
        let nibbles = vpaddq_u8(vpaddq_u8(bits(0), bits(1)), vpaddq_u8(bits(2), bits(3)));
        vgetq_lane_u64::<0>(vreinterpretq_u64_u8(vpaddq_u8(nibbles, nibbles)))
    }
}

/// [`equal_bytes`] for each of several bytes, with AVX2 if the processor has it.
#[inline(always)]
pub fn find_bytes<const N: usize>(block: &[u8; BLOCK_LEN], wanted: [u8; N]) -> [u64; N] {
    #[cfg(target_arch = "x86_64")]
    if std::arch::is_x86_feature_detected!("avx2") {
        #[expect(unsafe_code, reason = "the compiler does not know the processor")]
        // SAFETY: the processor has these instructions.
        return unsafe { find_bytes_with_avx2(block, wanted) };
    }
    wanted.map(|byte| equal_bytes(block, u8x16::splat(byte)))
}

#[cfg(target_arch = "x86_64")]
#[target_feature(enable = "avx2")]
#[inline]
fn find_bytes_with_avx2<const N: usize>(block: &[u8; BLOCK_LEN], wanted: [u8; N]) -> [u64; N] {
    use std::arch::x86_64::{__m256i, _mm256_cmpeq_epi8, _mm256_movemask_epi8, _mm256_set1_epi8};

    let [low, high]: [__m256i; 2] = wide::bytemuck::cast(*block);
    let mut masks = [0; N];
    for (mask, byte) in masks.iter_mut().zip(&wanted) {
        let byte = _mm256_set1_epi8(byte.cast_signed());
        let low = _mm256_movemask_epi8(_mm256_cmpeq_epi8(low, byte)).cast_unsigned();
        let high = _mm256_movemask_epi8(_mm256_cmpeq_epi8(high, byte)).cast_unsigned();
        *mask = u64::from(low) | (u64::from(high) << 32);
    }
    masks
}

/// Bit `i` becomes the XOR of bits 0 to `i`, inclusive.
#[inline(always)]
pub fn prefix_xor_by_steps(mut bits: u64) -> u64 {
    for shift in [1, 2, 4, 8, 16, 32] {
        bits ^= bits << shift;
    }
    bits
}

/// Whether the processor has AVX2 and the instructions that were introduced with it.
#[cfg(target_arch = "x86_64")]
#[inline]
pub fn has_avx2() -> bool {
    use std::arch::is_x86_feature_detected as has;
    has!("avx2") && has!("bmi1") && has!("bmi2") && has!("popcnt")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mask_has_the_highest_bit_of_each_byte() {
        for bits in 0..=u16::MAX {
            let bytes =
                std::array::from_fn(|at| (bits.rotate_right(at as u32) as u8).reverse_bits());
            let expected =
                (0..16 * MASK_BITS).map(|at| ByteMask::from((bits >> (at / MASK_BITS)) & 1) << at);
            assert_eq!(byte_mask(u8x16::from_array(bytes)), expected.sum::<ByteMask>());
        }
    }

    #[test]
    fn every_byte_is_found_at_every_position() {
        for shift in 0..=u8::MAX {
            let block = std::array::from_fn(|at| shift.wrapping_add(at as u8));
            for (at, byte) in block.iter().enumerate() {
                assert_eq!(find_bytes(&block, [*byte, byte ^ 0x80]), [1 << at, 0]);
                assert_eq!(equal_bytes(&block, u8x16::splat(*byte)), 1 << at);
            }
        }
    }

    #[test]
    fn a_prefetch_accepts_any_index() {
        for index in [0, 1, usize::MAX / 16, usize::MAX] {
            prefetch(&[0_u64], index);
            prefetch(&[[0_u64; 3]], index);
        }
    }
}
