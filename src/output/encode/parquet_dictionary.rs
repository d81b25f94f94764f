//! Predicts whether dictionary encoding suits a column of a Parquet row group.
//!
//! The encoder gives up a dictionary only once it is full, and filling it takes longer than
//! writing the values. The prediction affects the size of a file, never its values.

use datafusion::arrow::array::{Array, ArrayRef};
use datafusion::common::hash_utils::{RandomState, create_hashes};

use crate::partition::buffer::unshared_len_bytes;

/// A smaller sample is not representative.
const SAMPLE_MIN: usize = 1024;
const SAMPLE_MAX: usize = 4096;

/// Whether the first values of a column suggest that its distinct values exceed `limit_bytes`.
pub(super) fn would_overflow(column: &ArrayRef, limit_bytes: usize) -> bool {
    if column.data_type().is_nested() || column.len() < SAMPLE_MIN {
        return false;
    }
    let sample = column.slice(0, column.len().min(SAMPLE_MAX));
    let mut hashes = vec![0; sample.len()];
    if create_hashes([&sample], &RandomState::default(), &mut hashes).is_err() {
        return false;
    }
    if let Some(nulls) = sample.logical_nulls() {
        hashes = nulls.valid_indices().map(|row| hashes[row]).collect();
    }
    let count = hashes.len();
    // The birthday problem: n draws from d values repeat about n² / 2d times.
    let distinct = count * count / (2 * (count_repeats(&hashes) + 1));
    count >= SAMPLE_MIN && distinct * unshared_len_bytes(&sample) / sample.len() > limit_bytes
}

/// How many of at most [`SAMPLE_MAX`] hashes equal an earlier one.
fn count_repeats(hashes: &[u64]) -> usize {
    // Open addressing. A slot has the index of a hash, or a greater number while it is empty.
    let mut slots = vec![u16::MAX; (hashes.len() * 8).next_power_of_two()];
    let (mask, mut count) = (slots.len() - 1, 0);
    for (idx, hash) in hashes.iter().enumerate() {
        let mut slot = *hash as usize & mask;
        while let Some(earlier) = hashes.get(usize::from(slots[slot])) {
            if earlier == hash {
                count += 1;
                break;
            }
            slot = (slot + 1) & mask;
        }
        slots[slot] = idx as u16;
    }
    count
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use datafusion::arrow::array::Int64Array;

    use super::*;

    #[test]
    fn hashes_that_share_a_slot_are_not_repeats() {
        assert_eq!(count_repeats(&[u64::MAX, 1023, 0, 1023, 0, 1023]), 3);
    }

    #[test]
    fn only_columns_with_hardly_any_repeats_overflow() {
        let check = |value: fn(i64) -> Option<i64>| {
            let column: ArrayRef = Arc::new((0..8192).map(value).collect::<Int64Array>());
            would_overflow(&column, 1 << 20)
        };
        assert!(check(Some));
        assert!(check(|row| (row % 2 == 0).then_some(row)));
        assert!(!check(|row| Some(row % 1000)));
        assert!(!check(|_| None));
    }
}
