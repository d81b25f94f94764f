//! The validity bits of a page with a rank index. A page stores no values for NULLs, so this maps
//! selected rows to values.

use std::ops::Range;

use datafusion::arrow::buffer::{BooleanBuffer, NullBuffer, ScalarBuffer};
use swath_common::cpu::with_best_instructions;

/// Its methods count rows from the start of the row group.
pub(super) struct Validity {
    first_row: usize,
    /// Little-endian. The row after the last one has a word too.
    words: ScalarBuffer<u64>,
    /// For each word, the number of set bits before it.
    ranks: Vec<u32>,
}

impl Validity {
    pub(super) fn new(bits: &BooleanBuffer, first_row: usize) -> Self {
        let mut words = vec![0_u64; bits.len() / 64 + 1];
        let (mut ranks, len) = (vec![0_u32; words.len()], bits.len().div_ceil(8));
        wide::bytemuck::cast_slice_mut::<u64, u8>(&mut words)[..len]
            .copy_from_slice(&bits.sliced().as_slice()[..len]);
        with_best_instructions(
            #[inline(always)]
            || {
                let mut count = 0_u32;
                for (rank, word) in ranks.iter_mut().zip(&words) {
                    (*rank, count) = (count, count.wrapping_add(word.count_ones()));
                }
            },
        );
        Validity { first_row, words: words.into(), ranks }
    }

    /// The number of values before a row.
    fn rank(&self, row: usize) -> u32 {
        let at = row - self.first_row;
        self.ranks[at / 64] + count_below(u64::from_le(self.words[at / 64]), at)
    }

    pub(super) fn count_values(&self, rows: &Range<usize>) -> usize {
        (self.rank(rows.end) - self.rank(rows.start)) as usize
    }

    pub(super) fn slice(&self, rows: &Range<usize>) -> BooleanBuffer {
        BooleanBuffer::new(self.words.inner().clone(), rows.start - self.first_row, rows.len())
    }

    /// The validity of the rows at some offsets from `start`, and the indices of their values among
    /// those from `start` on.
    pub(super) fn select(&self, start: usize, offsets: &[u32]) -> (NullBuffer, Vec<u32>) {
        with_best_instructions(
            #[inline(always)]
            || {
                let (skipped, start) = (self.rank(start), start - self.first_row);
                let words: &[u64] = &self.words;
                let ranks = &self.ranks[..words.len()];
                let (mut values, mut count) = (vec![0_u32; offsets.len()], 0_usize);
                let mut bits = Vec::with_capacity(offsets.len().div_ceil(64));
                for chunk in offsets.chunks(64) {
                    let mut valid = 0_u64;
                    for offset in chunk {
                        let at = start.wrapping_add(*offset as usize);
                        let word = u64::from_le(words[at / 64]);
                        let is_valid = (word >> (at % 64)) & 1;
                        let rank = ranks[at / 64].wrapping_add(count_below(word, at));
                        values[count] = rank.wrapping_sub(skipped);
                        count = count.wrapping_add(is_valid as usize);
                        valid = (valid | is_valid).rotate_right(1);
                    }
                    bits.push(valid.rotate_left(chunk.len() as u32).to_le());
                }
                values.truncate(count);
                (NullBuffer::new(BooleanBuffer::new(bits.into(), 0, offsets.len())), values)
            },
        )
    }
}

/// The number of set bits below the one that has the index `at` in a sequence of words.
#[inline(always)]
fn count_below(word: u64, at: usize) -> u32 {
    (word & !(u64::MAX << (at % 64))).count_ones()
}

#[cfg(test)]
mod tests {
    use super::super::fuzzing::sample::Random;
    use super::*;

    #[test]
    fn rows_map_to_values() {
        let mut random = Random::new(1);
        for percent in [0, 3, 50, 97, 100] {
            let all = BooleanBuffer::collect_bool(320, |_| random.below(100) < percent);
            let validity = Validity::new(&all, 1000);
            for (start, len) in [(0, 320), (0, 64), (1, 0), (7, 200), (63, 2), (129, 191)] {
                let (rows, valid) = (1000 + start..1000 + start + len, all.slice(start, len));
                let rank = |row: usize| valid.slice(0, row).count_set_bits();
                assert_eq!(validity.count_values(&rows), rank(len));

                let offsets: Vec<u32> = (0..len as u32).filter(|_| random.below(3) > 0).collect();
                let (nulls, values) = validity.select(rows.start, &offsets);
                let selected = offsets.iter().map(|row| *row as usize);
                assert!(nulls.iter().eq(selected.clone().map(|row| valid.value(row))));
                let ranks = selected.filter(|row| valid.value(*row)).map(|row| rank(row) as u32);
                assert_eq!(values, Vec::from_iter(ranks));
            }
        }
    }
}
