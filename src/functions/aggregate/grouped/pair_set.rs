//! A set of pairs of a group and a fixed-width key, with lazy deduplication.
//!
//! One large hash table would miss the cache for each row. Here pairs are appended to hash
//! partitions, which are deduplicated one at a time with a small table. The shortest partition is
//! the sample that shows when this frees enough memory to be worth the time.
//!
//! Without counts, the key alone selects the partition. The sets of all tasks can then be merged
//! partition by partition, although they number their groups differently.

use std::any::Any;

use datafusion::arrow::buffer::{Buffer, ScalarBuffer};
use datafusion::arrow::datatypes::ArrowNativeType;
use swath_common::hash_index::mix;

use super::dense_pairs::{Bitmap, DensePairs};

/// Fewer pairs are not deduplicated before they are needed.
const BUFFERED_MIN: usize = 2048;
/// Partitions with more distinct pairs are split.
const PARTITION_LEN_MAX: usize = 8192;
const SPLIT_FACTOR: usize = 16;
const PARTITIONS_MAX: usize = 256;
/// So many pairs are sorted by partition within the processor's cache.
const SCATTERED_PAIRS: usize = 8192;

/// Pairs as columns.
pub(super) struct Pairs {
    pub(super) groups: Vec<u32>,
    pub(super) keys: Buffer,
    /// How often each pair occurs; empty means once.
    pub(super) counts: Vec<u64>,
}

/// The set, for any width of keys.
pub(super) trait PairSet: Send + Sync {
    fn add(&mut self, pairs: Pairs);
    fn deduplicate(&mut self);
    /// Deduplicates if that is estimated to remove at least half of the pairs.
    fn compact(&mut self);
    /// The number of pairs, including remaining duplicates.
    fn pair_count(&self) -> usize;
    /// The number of pairs of each group, including remaining duplicates.
    fn count_by_group(&self, group_count: usize) -> Vec<i64>;
    fn into_pairs(self: Box<Self>) -> Pairs;
    /// The [`Partitions`] of the set, and the pairs that are in none.
    fn into_partitions(self: Box<Self>) -> (Box<dyn Any + Send>, Bitmap);
    fn size(&self) -> usize;
}

/// An empty set for keys of 4, 8 or 16 bytes.
pub(super) fn new_pair_set(key_bytes: usize, has_counts: bool) -> Box<dyn PairSet> {
    match (key_bytes, has_counts) {
        (4, false) => Box::new(DensePairs::<u32>::new(|| Box::new(Partitioned::<u32, 0>::new()))),
        (4, true) => Box::new(Partitioned::<u32, 1>::new()),
        (8, false) => Box::new(DensePairs::<u64>::new(|| Box::new(Partitioned::<u64, 0>::new()))),
        (8, true) => Box::new(Partitioned::<u64, 1>::new()),
        (_, false) => Box::new(Partitioned::<u128, 0>::new()),
        (_, true) => Box::new(Partitioned::<u128, 1>::new()),
    }
}

/// `COUNTS` is 1 if occurrences are counted, otherwise 0.
#[derive(Clone, Copy)]
#[repr(C, packed(4))]
pub(super) struct Pair<K: Copy, const COUNTS: usize> {
    pub(super) key: K,
    pub(super) group: u32,
    count: [u64; COUNTS],
}

impl<K: Copy> Pair<K, 0> {
    pub(super) fn new(key: K, group: u32) -> Self {
        Pair { key, group, count: [] }
    }
}

impl<K: Copy + Into<u128>, const COUNTS: usize> Pair<K, COUNTS> {
    #[inline(always)]
    fn key_hash(self) -> u64 {
        let key: u128 = K::into(self.key);
        mix(mix(0, (key >> 64) as u64), key as u64)
    }

    #[inline(always)]
    fn hash(self) -> usize {
        mix(self.key_hash(), u64::from(self.group)) as usize
    }

    /// Its lowest bits select the partition.
    #[inline(always)]
    pub(super) fn partition_hash(self) -> usize {
        if COUNTS == 0 { mix(self.key_hash(), 0) as usize } else { self.hash() }
    }
}

/// Lists of pairs, whose number is a power of two.
pub(super) type Partitions<K, const COUNTS: usize> = Vec<Vec<Pair<K, COUNTS>>>;

/// The number of partitions that a set of so many distinct pairs would have.
pub(super) fn count_partitions(pair_count: usize) -> usize {
    let mut count = 1;
    while pair_count / count > PARTITION_LEN_MAX && count < PARTITIONS_MAX {
        count *= SPLIT_FACTOR;
    }
    count
}

/// Appends each item to the list that the lowest bits of its hash select.
pub(super) fn scatter<T: Copy>(lists: &mut [Vec<T>], mut items: impl Iterator<Item = (usize, T)>) {
    let mask = lists.len() - 1;
    if lists.len() < PARTITIONS_MAX {
        return items.for_each(|(hash, item)| lists[hash & mask].push(item));
    }
    // With this many lists, appending single items would wait for one cache miss after another.
    let mut unsorted: Vec<(u8, T)> = Vec::new();
    let mut sorted = Vec::new();
    loop {
        unsorted.clear();
        unsorted.extend(items.by_ref().take(SCATTERED_PAIRS).map(|(hash, it)| (hash as u8, it)));
        let Some((_, filler)) = unsorted.first() else { return };
        sorted.resize(unsorted.len(), *filler);
        let mut next = [0_usize; PARTITIONS_MAX];
        unsorted.iter().for_each(|(list, _)| next[usize::from(*list)] += 1);
        let mut position = 0;
        for slot in &mut next {
            let count = std::mem::replace(slot, position);
            position += count;
        }
        for (list, item) in &unsorted {
            let slot = &mut next[usize::from(*list)];
            sorted[*slot] = *item;
            *slot = slot.wrapping_add(1);
        }
        let mut start = 0;
        for (list, end) in lists.iter_mut().zip(next) {
            list.extend_from_slice(&sorted[start..end]);
            start = end;
        }
    }
}

struct Partitioned<K: Copy, const COUNTS: usize> {
    partitions: Partitions<K, COUNTS>,
    /// The number of pairs that may be added before the next compaction.
    room: usize,
}

impl<K: ArrowNativeType + Into<u128>, const COUNTS: usize> Partitioned<K, COUNTS> {
    fn new() -> Self {
        Partitioned { partitions: vec![Vec::new()], room: BUFFERED_MIN }
    }

    fn append(&mut self, pairs: impl Iterator<Item = Pair<K, COUNTS>>) {
        match self.partitions.as_mut_slice() {
            [only] => only.extend(pairs),
            partitions => scatter(partitions, pairs.map(|pair| (pair.partition_hash(), pair))),
        }
    }

    /// The index of the sample. A key that many groups have must not be in it.
    fn find_shortest(&self) -> usize {
        (0..self.partitions.len()).min_by_key(|idx| self.partitions[*idx].len()).unwrap_or(0)
    }

    fn make_room(&mut self) {
        self.compact();
        let sample_len = self.partitions[self.find_shortest()].len();
        let count = self.partitions.len();
        self.room = (2 * sample_len * count).max(self.pair_count()).max(BUFFERED_MIN);
        if sample_len > PARTITION_LEN_MAX && count < PARTITIONS_MAX {
            let finer = vec![Vec::new(); count * SPLIT_FACTOR];
            for pairs in std::mem::replace(&mut self.partitions, finer) {
                self.append(pairs.into_iter());
            }
        }
    }
}

/// Merges equal pairs, with linear probing in `slots`.
pub(super) fn merge_duplicates<K: ArrowNativeType + Into<u128>, const COUNTS: usize>(
    partition: &mut Vec<Pair<K, COUNTS>>,
    slots: &mut Vec<u32>,
) {
    const EMPTY: u32 = u32::MAX;
    slots.clear();
    slots.resize((3 * partition.len()).next_power_of_two(), EMPTY);
    let (pairs, mask, mut kept) = (partition.as_mut_slice(), slots.len() - 1, 0);
    for at in 0..pairs.len() {
        let pair = pairs[at];
        let mut position = pair.hash() / PARTITIONS_MAX;
        loop {
            let slot = &mut slots[position & mask];
            if *slot == EMPTY {
                *slot = kept as u32;
                pairs[kept] = pair;
                kept += 1;
                break;
            }
            let known = &mut pairs[*slot as usize];
            if (known.key, known.group) == (pair.key, pair.group) {
                let (mut count, added) = (known.count, pair.count);
                count.iter_mut().zip(added).for_each(|(count, added)| *count += added);
                known.count = count;
                break;
            }
            position = position.wrapping_add(1);
        }
    }
    partition.truncate(kept);
}

impl<K: ArrowNativeType + Into<u128>, const COUNTS: usize> PairSet for Partitioned<K, COUNTS> {
    fn add(&mut self, Pairs { groups, keys, counts }: Pairs) {
        let keys = ScalarBuffer::<K>::new(keys, 0, groups.len());
        let mut start = 0;
        while start < groups.len() {
            if self.room == 0 {
                self.make_room();
            }
            let end = groups.len().min(start + self.room);
            let rows = keys[start..end].iter().zip(&groups[start..end]).zip(start..end);
            let mut previous = None;
            let mut added_count = 0_usize;
            self.append(rows.filter_map(|((&key, &group), at)| {
                // The rows of a user or an order are often adjacent.
                if COUNTS == 0 && previous.replace((key, group)) == Some((key, group)) {
                    return None;
                }
                added_count = added_count.wrapping_add(1);
                let count = counts.get(at).copied().unwrap_or(1);
                Some(Pair { key, group, count: [count; COUNTS] })
            }));
            self.room -= added_count;
            start = end;
        }
    }

    fn deduplicate(&mut self) {
        let mut slots = Vec::new();
        self.partitions.iter_mut().for_each(|partition| merge_duplicates(partition, &mut slots));
    }

    fn compact(&mut self) {
        let sample = self.find_shortest();
        merge_duplicates(&mut self.partitions[sample], &mut Vec::new());
        let count = self.partitions.len();
        if count > 1 && self.pair_count() >= 2 * self.partitions[sample].len() * count {
            self.deduplicate();
        }
    }

    fn pair_count(&self) -> usize {
        self.partitions.iter().map(Vec::len).sum()
    }

    fn count_by_group(&self, group_count: usize) -> Vec<i64> {
        let mut counts = vec![0; group_count];
        self.partitions.iter().flatten().for_each(|pair| counts[pair.group as usize] += 1);
        counts
    }

    fn into_pairs(self: Box<Self>) -> Pairs {
        let len = self.pair_count();
        let mut groups = Vec::with_capacity(len);
        let mut keys = Vec::<K>::with_capacity(len);
        let mut counts = Vec::with_capacity(len * COUNTS);
        for pairs in self.partitions {
            groups.extend(pairs.iter().map(|pair| pair.group));
            keys.extend(pairs.iter().map(|pair| pair.key));
            counts.extend(pairs.iter().flat_map(|pair| pair.count));
        }
        Pairs { groups, keys: Buffer::from_vec(keys), counts }
    }

    fn into_partitions(self: Box<Self>) -> (Box<dyn Any + Send>, Bitmap) {
        (Box::new(self.partitions), Bitmap::default())
    }

    fn size(&self) -> usize {
        self.partitions.iter().map(Vec::capacity).sum::<usize>() * size_of::<Pair<K, COUNTS>>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Adds each of `distinct` pairs `repeats` times.
    fn check(distinct: u32, repeats: u32, partition_count: usize) {
        let mut set = Box::new(Partitioned::<u64, 1>::new());
        let (groups, keys): (Vec<u32>, Vec<u64>) = (0..distinct * repeats)
            .map(|row| (row % 2, u64::from(row % distinct / 2) << 40))
            .unzip();
        set.add(Pairs { groups, keys: Buffer::from_vec(keys), counts: Vec::new() });
        assert_eq!(set.partitions.len(), partition_count);
        assert!(set.pair_count() <= BUFFERED_MIN + 5 * distinct as usize);
        set.deduplicate();
        assert_eq!(set.count_by_group(2), [i64::from(distinct / 2); 2]);
        assert!(set.into_pairs().counts.iter().all(|count| *count == u64::from(repeats)));
    }

    #[test]
    fn a_key_of_many_groups_does_not_delay_deduplication() {
        for key in 0..16_u64 {
            let mut set = Partitioned::<u64, 0>::new();
            let groups = Vec::from_iter((0..300_000).map(|row| row % 20_000));
            let keys = Buffer::from_vec(vec![key; groups.len()]);
            set.add(Pairs { groups, keys, counts: Vec::new() });
            assert!(set.pair_count() <= 5 * 20_000, "{key}");
        }
    }

    #[test]
    fn adjacent_duplicates_are_not_stored() {
        let mut set = Partitioned::<u64, 0>::new();
        let (groups, keys): (Vec<u32>, Vec<u64>) =
            (0..900_u32).map(|row| (row / 3 % 2, u64::from(row / 9))).unzip();
        set.add(Pairs { groups, keys: Buffer::from_vec(keys), counts: Vec::new() });
        assert_eq!(set.pair_count(), 300);
        set.deduplicate();
        assert_eq!(set.count_by_group(2), [100, 100]);
    }

    #[test]
    fn partitions_and_memory_follow_the_distinct_pairs() {
        check(0, 0, 1);
        check(10, 5_000, 1);
        check(20_000, 12, 16);
        check(200_000, 2, 256);
    }
}
