//! The row loop of grouped accumulators, which reads the mask of NULLs and filters word by word.

use datafusion::arrow::buffer::BooleanBuffer;
use swath_common::cpu::with_best_instructions;

const WORD_BITS: usize = 64;

/// Calls `take` with the group and the value of some rows, or of all, in order.
#[inline(always)]
pub(super) fn for_each<T: Copy>(
    values: &[T],
    groups: &[usize],
    rows: Option<&BooleanBuffer>,
    mut take: impl FnMut(usize, T),
) {
    with_best_instructions(
        #[inline(always)]
        move || {
            let Some(rows) = rows else {
                for (group, value) in groups.iter().zip(values) {
                    take(*group, *value);
                }
                return;
            };
            // Chunks of a fixed length need no bounds checks.
            let (values, last_values) = values.as_chunks::<WORD_BITS>();
            let (groups, last_groups) = groups.as_chunks::<WORD_BITS>();
            let words = rows.bit_chunks();
            for ((groups, values), mut word) in groups.iter().zip(values).zip(words.iter()) {
                while word != 0 {
                    let at = word.trailing_zeros() as usize % WORD_BITS;
                    take(groups[at], values[at]);
                    word &= word.wrapping_sub(1);
                }
            }
            let word = words.remainder_bits();
            for (at, (group, value)) in last_groups.iter().zip(last_values).enumerate() {
                if (word >> at) & 1 == 1 {
                    take(*group, *value);
                }
            }
        },
    );
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sliced_masks_select_their_rows_in_order() {
        let mask = BooleanBuffer::collect_bool(300, |row| row % 7 < 5);
        for (offset, len) in [(0, 0), (3, 63), (5, 64), (0, 128), (67, 201)] {
            let (rows, numbers) = (mask.slice(offset, len), Vec::from_iter(0..len));
            let mut seen = Vec::new();
            for_each(&numbers, &numbers, Some(&rows), |group, value| seen.push((group, value)));
            assert_eq!(seen, Vec::from_iter(rows.set_indices().map(|row| (row, row))));
        }
    }
}
