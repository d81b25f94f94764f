//! A set of pairs of a group and a fixed-width key, with lazy deduplication.
//!
//! One large hash table would miss the cache for each row. Here pairs are appended to hash
//! partitions, which are deduplicated one at a time with a small table. The first partition is the
//! sample that shows when this frees enough memory to be worth the time.

use datafusion::arrow::buffer::{Buffer, ScalarBuffer};
use datafusion::arrow::datatypes::ArrowNativeType;
use swath_common::hash_index::mix;

use super::dense_pairs::DensePairs;

/// Fewer pairs are not deduplicated before they are needed.
const BUFFERED_MIN: usize = 2048;
/// Partitions with more distinct pairs are split.
const PARTITION_LEN_MAX: usize = 8192;
const SPLIT_FACTOR: usize = 16;
const PARTITIONS_MAX: usize = 256;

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
    /// The same pairs in parts, whose memory is freed one by one.
    fn into_chunks(self: Box<Self>) -> Box<dyn Iterator<Item = Pairs> + Send>;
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
    /// The lowest bits select the partition, and the others the slot.
    #[inline(always)]
    pub(super) fn hash(self) -> usize {
        let key: u128 = K::into(self.key);
        let hash = mix(mix(0, (key >> 64) as u64), key as u64);
        mix(hash, u64::from(self.group)) as usize
    }
}

struct Partitioned<K: Copy, const COUNTS: usize> {
    /// Their number is a power of two.
    partitions: Vec<Vec<Pair<K, COUNTS>>>,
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
            partitions => {
                let mask = partitions.len() - 1;
                for pair in pairs {
                    partitions[pair.hash() & mask].push(pair);
                }
            }
        }
    }

    fn make_room(&mut self) {
        self.compact();
        let (sample_len, count) = (self.partitions[0].len(), self.partitions.len());
        self.room = (2 * sample_len * count).max(self.pair_count()).max(BUFFERED_MIN);
        if sample_len > PARTITION_LEN_MAX && count < PARTITIONS_MAX {
            let finer = vec![Vec::new(); count * SPLIT_FACTOR];
            for pairs in std::mem::replace(&mut self.partitions, finer) {
                self.append(pairs.into_iter());
            }
        }
    }

    fn merge_duplicates(partitions: &mut [Vec<Pair<K, COUNTS>>]) {
        let mut slots = Vec::new();
        partitions.iter_mut().for_each(|partition| merge_duplicates(partition, &mut slots));
    }

    fn to_columns(partitions: Vec<Vec<Pair<K, COUNTS>>>) -> Pairs {
        let len = partitions.iter().map(Vec::len).sum();
        let (mut groups, mut keys) = (Vec::with_capacity(len), Vec::<K>::with_capacity(len));
        let mut counts = Vec::with_capacity(len * COUNTS);
        for pairs in partitions {
            groups.extend(pairs.iter().map(|pair| pair.group));
            keys.extend(pairs.iter().map(|pair| pair.key));
            counts.extend(pairs.iter().flat_map(|pair| pair.count));
        }
        Pairs { groups, keys: Buffer::from_vec(keys), counts }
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
            self.append(rows.map(|((&key, &group), at)| {
                let count = counts.get(at).copied().unwrap_or(1);
                Pair { key, group, count: [count; COUNTS] }
            }));
            self.room -= end - start;
            start = end;
        }
    }

    fn deduplicate(&mut self) {
        Self::merge_duplicates(&mut self.partitions);
    }

    fn compact(&mut self) {
        Self::merge_duplicates(&mut self.partitions[..1]);
        if self.pair_count() >= 2 * self.partitions[0].len() * self.partitions.len() {
            Self::merge_duplicates(&mut self.partitions[1..]);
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
        Self::to_columns(self.partitions)
    }

    fn into_chunks(self: Box<Self>) -> Box<dyn Iterator<Item = Pairs> + Send> {
        Box::new(self.partitions.into_iter().map(|pairs| Self::to_columns(vec![pairs])))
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
    fn partitions_and_memory_follow_the_distinct_pairs() {
        check(0, 0, 1);
        check(10, 5_000, 1);
        check(20_000, 12, 16);
        check(200_000, 2, 256);
    }
}
