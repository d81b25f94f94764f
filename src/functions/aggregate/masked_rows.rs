//! The row loop of grouped accumulators, which reads the mask of NULLs and filters word by word.

use datafusion::arrow::buffer::BooleanBuffer;
use swath_common::cpu::{prefetch_ahead, with_best_instructions};

const WORD_BITS: usize = 64;
/// Larger states leave the CPU cache from one batch to the next.
const CACHED_BYTES_MAX: usize = 128 << 10;

/// Starts to load the state that a somewhat later row will update, if there are many states.
#[inline(always)]
pub(super) fn prefetch_state<S>(states: &[S], groups: &[usize], row: usize) {
    if size_of_val(states) > CACHED_BYTES_MAX {
        prefetch_ahead(states, groups, row, |group| group);
    }
}

/// Calls `take` with the state, the group and the value of some rows, or of all, in order.
#[inline(always)]
pub(super) fn for_each<S, T: Copy>(
    states: &mut [S],
    values: &[T],
    groups: &[usize],
    rows: Option<&BooleanBuffer>,
    mut take: impl FnMut(&mut S, usize, T),
) {
    with_best_instructions(
        #[inline(always)]
        move || {
            let Some(rows) = rows else {
                // The overflow check of `enumerate` would keep the iterator out of registers.
                let values = &values[..groups.len()];
                for row in 0..groups.len() {
                    prefetch_state(states, groups, row);
                    take(&mut states[groups[row]], groups[row], values[row]);
                }
                return;
            };
            // Chunks of a fixed length need no bounds checks.
            let (values, last_values) = values.as_chunks::<WORD_BITS>();
            let (chunks, last_groups) = groups.as_chunks::<WORD_BITS>();
            let (words, mut first) = (rows.bit_chunks(), 0_usize);
            for ((chunk, values), mut word) in chunks.iter().zip(values).zip(words.iter()) {
                while word != 0 {
                    let at = word.trailing_zeros() as usize % WORD_BITS;
                    prefetch_state(states, groups, first | at);
                    take(&mut states[chunk[at]], chunk[at], values[at]);
                    word &= word.wrapping_sub(1);
                }
                first = first.wrapping_add(WORD_BITS);
            }
            let word = words.remainder_bits();
            for (at, (group, value)) in last_groups.iter().zip(last_values).enumerate() {
                if (word >> at) & 1 == 1 {
                    take(&mut states[*group], *group, *value);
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
            for state_count in [len, CACHED_BYTES_MAX] {
                let (mut states, mut seen) = (Vec::from_iter(0..state_count), Vec::new());
                for_each(&mut states, &numbers, &numbers, Some(&rows), |state, group, value| {
                    seen.push([*state, group, value]);
                });
                assert_eq!(seen, Vec::from_iter(rows.set_indices().map(|row| [row; 3])));
            }
        }
    }
}
