//! Converts a bitmask to a selection vector.

use datafusion::arrow::buffer::BooleanBuffer;

/// The indices of the set bits.
pub fn set_indices(bits: &BooleanBuffer) -> Vec<u32> {
    /// For each byte, the indices of its set bits.
    static BYTES: [[u8; 8]; 256] = {
        let (mut bytes, mut at) = ([[0; 8]; 256], 0_usize);
        while at < 256 * 8 {
            let (byte, bit) = (at / 8, at % 8);
            bytes[byte][(byte & ((1 << bit) - 1)).count_ones() as usize] =
                (byte >> bit & 1) as u8 * bit as u8;
            at += 1;
        }
        bytes
    };
    crate::cpu::with_best_instructions(
        #[inline(always)]
        || {
            let (mut indices, mut count) = (vec![0; bits.count_set_bits() + 8], 0_usize);
            for (idx, word) in
                bits.bit_chunks().iter_padded().enumerate().filter(|(_, word)| *word != 0)
            {
                for (at, byte) in word.to_le_bytes().into_iter().enumerate() {
                    let first = (idx << 6 | at << 3) as u32;
                    let Some(slots) = indices[count..].first_chunk_mut::<8>() else { break };
                    for (slot, bit) in slots.iter_mut().zip(BYTES[usize::from(byte)]) {
                        *slot = first | u32::from(bit);
                    }
                    count = count.wrapping_add(byte.count_ones() as usize);
                }
            }
            indices.truncate(count);
            indices
        },
    )
}
