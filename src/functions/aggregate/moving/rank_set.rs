//! A set of ranks that finds its nth member: a bitmap with a Fenwick tree over its words.

use super::Contents;

pub(super) struct RankSet {
    /// Their number is a power of two.
    words: Vec<u64>,
    /// Entry `i` counts the members in the words before `i`, as many words as its lowest set bit.
    counts: Vec<u32>,
}

impl RankSet {
    pub(super) fn new(rank_count: usize) -> Self {
        let word_count = rank_count.div_ceil(64).next_power_of_two();
        RankSet { words: vec![0; word_count], counts: vec![0; word_count + 1] }
    }

    pub(super) fn len(&self) -> usize {
        self.counts[self.words.len()] as usize
    }

    /// The nth smallest member, from 0, of a set that has more than `n`.
    pub(super) fn nth(&self, n: usize) -> usize {
        let mut rest = n as u32;
        // Masks take the place of branches, which would be mispredicted.
        let mut skip = |count: u32, step: usize| {
            let mask = usize::from(count <= rest).wrapping_neg();
            rest = rest.wrapping_sub(count & mask as u32);
            step & mask
        };
        let (mut word, mut bit) = (0_usize, 0_usize);
        for step in (0..self.words.len().ilog2()).rev().map(|level| 1_usize << level) {
            word |= skip(self.counts[word | step], step);
        }
        for step in [32_usize, 16, 8, 4, 2, 1] {
            let bits: u64 = (self.words[word] >> bit) & ((1_u64 << step) - 1);
            bit |= skip(bits.count_ones(), step);
        }
        word * 64 + bit
    }
}

impl Contents for RankSet {
    #[inline]
    fn change(&mut self, rank: usize, is_entering: bool) {
        self.words[rank / 64] ^= 1_u64 << (rank % 64);
        let mut entry = rank / 64 + 1;
        while let Some(count) = self.counts.get_mut(entry) {
            *count = count.wrapping_add_signed(if is_entering { 1 } else { -1 });
            entry += 1_usize << entry.trailing_zeros();
        }
    }
}
