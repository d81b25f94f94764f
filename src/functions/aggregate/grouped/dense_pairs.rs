//! A set of pairs of a group and a key that becomes a bitmap when the pairs fill enough of one.
//!
//! IDs, dates and the dictionary codes of strings have small ranges. In few groups, a bit for each
//! possible pair then takes a fraction of the memory of the pairs, and needs no deduplication.

use std::any::Any;
use std::marker::PhantomData;

use datafusion::arrow::buffer::{Buffer, ScalarBuffer};
use datafusion::arrow::datatypes::ArrowNativeType;
use swath_common::cpu::with_best_instructions;
use swath_common::parallel::map_in_parallel;

use super::pair_set::{PairSet, Pairs};

/// A bitmap may have this many words for each pair that it replaces, which takes about as much.
const WORDS_PER_PAIR_MAX: usize = 1;
/// A bitmap grows only for at least this many pairs, ...
const OUTSIDE_PAIRS_MIN: usize = 1024;
/// ... and for one in this many of its words, which are all copied.
const WORDS_PER_OUTSIDE_PAIR: usize = 8;
/// A bitmap is saturated if fewer than one in this many pairs are new.
const SATURATED_RATIO: usize = 32;

/// For each group from 0, the same consecutive words of all possible keys.
#[derive(Default)]
pub(super) struct Bitmap {
    first_word: u64,
    words_per_group: usize,
    group_count: usize,
    words: Vec<u64>,
    pair_count: usize,
}

impl Bitmap {
    /// The word that has the bit of a pair.
    #[inline(always)]
    fn locate(&self, group: u32, key: u64) -> Option<usize> {
        let offset = (key / 64).wrapping_sub(self.first_word);
        if offset >= self.words_per_group as u64 || group as usize >= self.group_count {
            return None;
        }
        Some((group as usize).wrapping_mul(self.words_per_group).wrapping_add(offset as usize))
    }

    #[inline(always)]
    pub(super) fn contains(&self, group: u32, key: u64) -> bool {
        self.locate(group, key).is_some_and(|at| self.words[at] >> (key % 64) & 1 == 1)
    }

    /// Returns false if the pair has no bit.
    #[inline(always)]
    fn insert(&mut self, group: u32, key: u64) -> bool {
        let Some(at) = self.locate(group, key) else { return false };
        let (word, bit) = (&mut self.words[at], 1 << (key % 64));
        self.pair_count = self.pair_count.wrapping_add(usize::from(*word & bit == 0));
        *word |= bit;
        true
    }

    fn groups(&self) -> impl Iterator<Item = &[u64]> {
        self.words.chunks(self.words_per_group.max(1))
    }

    pub(super) fn pair_count(&self) -> usize {
        self.pair_count
    }

    /// Adds the number of pairs of each group to its count.
    pub(super) fn add_counts(&self, counts: &mut [i64]) {
        for (count, words) in counts.iter_mut().zip(self.groups()) {
            *count += count_bits(words) as i64;
        }
    }

    /// Appends all pairs to these columns.
    pub(super) fn list_pairs<K: ArrowNativeType>(&self, groups: &mut Vec<u32>, keys: &mut Vec<K>) {
        groups.reserve(self.pair_count);
        keys.reserve(self.pair_count);
        for (group, words) in (0..).zip(self.groups()) {
            for (position, mut word) in (self.first_word..).zip(words.iter().copied()) {
                while word != 0 {
                    let key = position * 64 + u64::from(word.trailing_zeros());
                    keys.push(K::usize_as(key as usize));
                    word &= word - 1;
                }
            }
            groups.resize(keys.len(), group);
        }
    }

    /// The pairs of several bitmaps, each with the final group of each of its own groups. `None` if
    /// they are too far apart for one bitmap.
    pub(super) fn unite(
        parts: &[(&Bitmap, &[usize])],
        group_count: usize,
        thread_count: usize,
    ) -> Option<Bitmap> {
        let parts = Vec::from_iter(parts.iter().filter(|(bitmap, _)| bitmap.pair_count > 0));
        let first_word = parts.iter().map(|(bitmap, _)| bitmap.first_word).min()?;
        let ends = parts.iter().map(|(it, _)| it.first_word + it.words_per_group as u64);
        let words_per_group = usize::try_from(ends.max()? - first_word).ok()?;
        let pair_count: usize = parts.iter().map(|(bitmap, _)| bitmap.pair_count).sum();
        let len = words_per_group.checked_mul(group_count)?;
        if len > 2 * pair_count * WORDS_PER_PAIR_MAX {
            return None;
        }
        let mut words = vec![0; len];
        let run_groups = group_count.div_ceil(thread_count);
        let runs = words.chunks_mut(run_groups * words_per_group).enumerate().collect();
        let counts = map_in_parallel(runs, thread_count, |(run, words): (usize, &mut [u64])| {
            let groups = parts.iter().flat_map(|(bitmap, groups)| {
                let offset = (bitmap.first_word - first_word) as usize;
                bitmap.groups().zip(*groups).map(move |(own, group)| (own, *group, offset))
            });
            for (own, group, offset) in groups.filter(|(_, group, _)| group / run_groups == run) {
                let start = group % run_groups * words_per_group + offset;
                words[start..].iter_mut().zip(own).for_each(|(word, own)| *word |= own);
            }
            count_bits(words)
        });
        let pair_count = counts.into_iter().sum();
        Some(Bitmap { first_word, words_per_group, group_count, words, pair_count })
    }

    /// The same pairs with bits for all that are within these bounds, if that takes few words.
    fn widened(&self, bounds: Bounds, words_max: usize) -> Option<Bitmap> {
        let first_word = bounds.key_min / 64;
        let needed = usize::try_from(bounds.key_max / 64 - first_word + 1).ok()?;
        // New keys are often the next larger ones. The same padding of wider bounds ends no earlier.
        let words_per_group = needed.checked_add(needed / 4)?;
        let group_count = bounds.group_max as usize + 1;
        let len = words_per_group.checked_mul(group_count).filter(|len| *len <= words_max)?;
        let mut words = vec![0; len];
        for (new, old) in words.chunks_mut(words_per_group).zip(self.groups()) {
            let start = (self.first_word - first_word) as usize;
            new[start..start + old.len()].copy_from_slice(old);
        }
        Some(Bitmap {
            first_word,
            words_per_group,
            group_count,
            words,
            pair_count: self.pair_count,
        })
    }
}

fn count_bits(words: &[u64]) -> usize {
    with_best_instructions(
        #[inline(always)]
        || words.iter().fold(0_usize, |count, word| count.wrapping_add(word.count_ones() as usize)),
    )
}

/// The extremes of all pairs that had no bit. They only widen, so each bitmap covers the one before.
#[derive(Clone, Copy)]
struct Bounds {
    key_min: u64,
    key_max: u64,
    group_max: u32,
}

pub(super) struct DensePairs<K> {
    bitmap: Bitmap,
    /// The pairs for which the bitmap has no bit.
    outside: Box<dyn PairSet>,
    new_outside: fn() -> Box<dyn PairSet>,
    bounds: Bounds,
    /// Whether few of the last pairs were new. Testing a bit is then faster than setting it again.
    is_saturated: bool,
    key_type: PhantomData<K>,
}

impl<K: ArrowNativeType + Into<u64>> DensePairs<K> {
    /// `new_outside` makes an empty set for the same keys, without counts.
    pub(super) fn new(new_outside: fn() -> Box<dyn PairSet>) -> Self {
        DensePairs {
            bitmap: Bitmap::default(),
            outside: new_outside(),
            new_outside,
            bounds: Bounds { key_min: u64::MAX, key_max: 0, group_max: 0 },
            is_saturated: false,
            key_type: PhantomData,
        }
    }

    /// Sets the bits of pairs, and returns those that have none.
    fn insert(&mut self, pairs: Pairs) -> Pairs {
        if self.bitmap.words.is_empty() {
            return pairs;
        }
        let keys = ScalarBuffer::<K>::new(pairs.keys, 0, pairs.groups.len());
        let (mut outside_groups, mut outside_keys) = (Vec::new(), Vec::<K>::new());
        let count_before = self.bitmap.pair_count;
        let is_saturated = self.is_saturated;
        for (group, key) in pairs.groups.iter().zip(keys.iter()) {
            if is_saturated && self.bitmap.contains(*group, K::into(*key)) {
                continue;
            }
            if !self.bitmap.insert(*group, K::into(*key)) {
                outside_groups.push(*group);
                outside_keys.push(*key);
            }
        }
        self.is_saturated = (self.bitmap.pair_count - count_before) * SATURATED_RATIO < keys.len();
        Pairs { groups: outside_groups, keys: Buffer::from_vec(outside_keys), counts: Vec::new() }
    }

    fn widen_if_dense(&mut self) {
        let outside_count = self.outside.pair_count();
        if outside_count < OUTSIDE_PAIRS_MIN.max(self.bitmap.words.len() / WORDS_PER_OUTSIDE_PAIR) {
            return;
        }
        let words_max = (self.bitmap.pair_count + outside_count) * WORDS_PER_PAIR_MAX;
        let Some(wider) = self.bitmap.widened(self.bounds, words_max) else { return };
        self.bitmap = wider;
        let outside = std::mem::replace(&mut self.outside, (self.new_outside)());
        let rest = self.insert(outside.into_pairs());
        self.outside.add(rest);
    }
}

impl<K: ArrowNativeType + Into<u64>> PairSet for DensePairs<K> {
    fn add(&mut self, pairs: Pairs) {
        let outside = self.insert(pairs);
        let Bounds { key_min, key_max, group_max } = &mut self.bounds;
        let keys = ScalarBuffer::<K>::new(outside.keys.clone(), 0, outside.groups.len());
        for key in keys.iter().copied().map(K::into) {
            *key_min = u64::min(*key_min, key);
            *key_max = u64::max(*key_max, key);
        }
        *group_max = outside.groups.iter().copied().fold(*group_max, u32::max);
        self.outside.add(outside);
        self.widen_if_dense();
    }

    fn deduplicate(&mut self) {
        self.outside.deduplicate();
    }

    fn compact(&mut self) {
        self.outside.compact();
    }

    fn pair_count(&self) -> usize {
        self.bitmap.pair_count + self.outside.pair_count()
    }

    fn count_by_group(&self, group_count: usize) -> Vec<i64> {
        let mut counts = self.outside.count_by_group(group_count);
        self.bitmap.add_counts(&mut counts);
        counts
    }

    fn into_pairs(self: Box<Self>) -> Pairs {
        let len = self.pair_count();
        let outside = self.outside.into_pairs();
        if self.bitmap.pair_count == 0 {
            return outside;
        }
        let (mut groups, mut keys) = (Vec::with_capacity(len), Vec::<K>::with_capacity(len));
        self.bitmap.list_pairs(&mut groups, &mut keys);
        keys.extend_from_slice(&ScalarBuffer::<K>::new(outside.keys, 0, outside.groups.len()));
        groups.extend(outside.groups);
        Pairs { groups, keys: Buffer::from_vec(keys), counts: Vec::new() }
    }

    fn into_partitions(self: Box<Self>) -> (Box<dyn Any + Send>, Bitmap) {
        (self.outside.into_partitions().0, self.bitmap)
    }

    fn size(&self) -> usize {
        size_of_val(&self.bitmap.words[..]) + self.outside.size()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use swath_common::hash_index::{HASH_START, mix};

    use super::super::pair_set::new_pair_set;
    use super::*;

    /// Compares the set with a B-tree, and returns its size in bytes.
    fn check(pair_of: impl Fn(u64, u64) -> (u32, u64)) -> usize {
        let (mut set, mut expected) = (new_pair_set(8, false), BTreeSet::new());
        for batch in 0..100 {
            let rows = batch * 1_000..(batch + 1) * 1_000;
            let pairs = rows.map(|row| pair_of(row, mix(HASH_START, row) >> 8));
            expected.extend(pairs.clone());
            let (groups, keys): (Vec<u32>, Vec<u64>) = pairs.unzip();
            set.add(Pairs { groups, keys: Buffer::from_vec(keys), counts: Vec::new() });
        }
        set.deduplicate();
        let mut counts = vec![0; 200];
        expected.iter().for_each(|(group, _)| counts[*group as usize] += 1);
        assert_eq!(set.count_by_group(200), counts);
        let size = set.size();
        let Pairs { groups, keys, .. } = set.into_pairs();
        let mut found =
            Vec::from_iter(groups.into_iter().zip(keys.typed_data::<u64>().iter().copied()));
        found.sort_unstable();
        assert_eq!(found, Vec::from_iter(expected));
        size
    }

    #[test]
    fn dense_pairs_take_a_bit_each() {
        const SMALL_BYTES: usize = 150_000;
        let sizes = [
            check(|_, random| ((random % 7) as u32, random / 7 % 30_000)),
            // Keys that rise or fall, and groups that appear late.
            check(|row, random| ((random % 3) as u32, row + random % 500)),
            check(|row, random| ((random % 3) as u32, (1 << 40) - row - random % 500)),
            check(|row, random| ((row / 1_000) as u32, random % 3_000)),
            check(|_, random| (0, u64::MAX - random % 50_000)),
        ];
        assert!(sizes.iter().all(|size| *size < SMALL_BYTES), "{sizes:?}");
    }

    #[test]
    fn keys_beyond_a_bitmap_are_kept_as_pairs() {
        check(|_, random| ((random % 7) as u32, random));
        check(|row, random| ((random % 7) as u32, if row % 999 == 0 { row << 40 } else { row }));
        check(|row, random| ((random % 7) as u32, if row > 50_000 { random } else { row % 900 }));
    }
}
