//! The index of a build side: from the code of a key to the rows that have it, in their order.
//!
//! Codes in a small or dense range are a bitmap, in which the rank of a bit identifies its key.
//! That takes a fraction of the memory of a hash table, and keeps neighboring keys together.

use std::hint::select_unpredictable;
use std::ops::Range;

use datafusion::common::Result;
use swath_common::cpu::{AHEAD_ROWS, prefetch, prefetch_ahead, with_best_instructions};
use swath_common::parallel::{fill_in_parallel, map_in_parallel, split_rows};

use super::keys::{NO_CODE, scramble};

/// The id of a key that the build side does not have.
pub(super) const NO_KEY: u32 = u32::MAX;
/// A bitmap may have this many bits for each row, or else this many in all.
const BITS_PER_ROW_MAX: u64 = 128;
const SMALL_BITMAP_BITS: u64 = 1 << 22;
/// A hash table is built in parts of about this many rows, each by one thread.
const SHARD_ROWS: usize = 1 << 16;
/// The memory of this many slots is requested at once.
const STRIDE: usize = 128;
/// Up to this many rows with one key are cheaper to pair than to index again.
const RARE_KEY_ROWS_MAX: u64 = 12;
const TAG_BITS: u64 = !(u32::MAX as u64);

/// A set of codes below some bound.
#[derive(Debug)]
pub(super) struct Bitmap(Vec<u64>);

impl Bitmap {
    /// The set of these codes, if their range is small enough.
    pub(super) fn new(codes: &[u64], code_count: Option<u64>) -> Option<Self> {
        let bits = code_count.filter(|count| {
            *count <= SMALL_BITMAP_BITS.max(codes.len() as u64 * BITS_PER_ROW_MAX)
        })?;
        // The last word is empty and represents all codes after it.
        let mut words = vec![0; bits.div_ceil(64) as usize + 1];
        for code in codes.iter().filter(|code| **code != NO_CODE) {
            words[(code / 64) as usize] |= 1 << (code % 64);
        }
        Some(Bitmap(words))
    }

    #[inline(always)]
    fn word_index(&self, code: u64) -> usize {
        (code / 64).min(self.0.len().wrapping_sub(1) as u64) as usize
    }

    #[inline(always)]
    pub(super) fn contains(&self, code: u64) -> bool {
        self.0[self.word_index(code)] >> (code % 64) & 1 == 1
    }
}

/// Maps codes to key ids.
enum KeyIds {
    /// The id is the number of smaller codes. `ranks` counts those before each word.
    Ranked { bitmap: Bitmap, ranks: Vec<u32> },
    /// The id is the first row with the code. A slot has half of a hash, and that row plus one.
    Hashed { shards: Vec<Vec<u64>>, codes: Vec<u64> },
}

pub(super) struct JoinIndex {
    ids: KeyIds,
    /// Where the rows of each key id start in `rows`; empty if no key has two rows.
    starts: Vec<u32>,
    /// Empty if the id of each key is its row.
    rows: Vec<u32>,
}

impl JoinIndex {
    pub(super) fn new(
        codes: Vec<u64>,
        code_count: Option<u64>,
        thread_count: usize,
    ) -> Result<Self> {
        let keyed_count = codes.iter().filter(|code| **code != NO_CODE).count();
        let Some(bitmap) = Bitmap::new(&codes, code_count) else {
            let (shards, repeats) = build_shards(&codes, thread_count);
            let (mut starts, mut rows) = (Vec::new(), Vec::new());
            if !repeats.is_empty() {
                let initial_ids = (0..)
                    .zip(&codes)
                    .map(|(row, code)| if *code == NO_CODE { NO_KEY } else { row });
                let mut ids: Vec<u32> = initial_ids.collect();
                repeats.into_iter().for_each(|(row, first)| ids[row as usize] = first);
                (starts, rows) = group_rows(&ids, codes.len());
            }
            return Ok(JoinIndex { ids: KeyIds::Hashed { shards, codes }, starts, rows });
        };
        let mut key_count = 0_u32;
        let ranks = bitmap.0.iter().map(|word| {
            let before = key_count;
            key_count += word.count_ones();
            before
        });
        let ids = KeyIds::Ranked { ranks: ranks.collect(), bitmap };
        let mut index = JoinIndex { ids, starts: Vec::new(), rows: Vec::new() };
        let (mut row_ids, key_count) = (vec![NO_KEY; codes.len()], key_count as usize);
        fill_in_parallel(&mut row_ids, thread_count, |rows, ids| -> Result<()> {
            index.find_into(&codes[rows], ids);
            Ok(())
        })?;
        drop(codes);
        if key_count < keyed_count {
            (index.starts, index.rows) = group_rows(&row_ids, key_count);
        } else if !row_ids.iter().copied().eq(0..row_ids.len() as u32) {
            index.rows = vec![0; key_count];
            for (row, id) in row_ids.iter().enumerate().filter(|(_, id)| **id != NO_KEY) {
                index.rows[*id as usize] = row as u32;
            }
        }
        Ok(index)
    }

    /// The key id of each code, or [`NO_KEY`].
    pub(super) fn find(&self, wanted: &[u64]) -> Vec<u32> {
        let mut ids = vec![NO_KEY; wanted.len()];
        self.find_into(wanted, &mut ids);
        ids
    }

    /// `ids` must all be [`NO_KEY`].
    fn find_into(&self, wanted: &[u64], ids: &mut [u32]) {
        match &self.ids {
            KeyIds::Ranked { bitmap, ranks } => with_best_instructions(
                #[inline(always)]
                || {
                    for (id, code) in ids.iter_mut().zip(wanted) {
                        let at = bitmap.word_index(*code);
                        let from_bit = bitmap.0[at] << (!code % 64);
                        let rank = ranks[at].wrapping_add(from_bit.count_ones()).wrapping_sub(1);
                        *id = select_unpredictable(from_bit >> 63 == 1, rank, NO_KEY);
                    }
                },
            ),
            KeyIds::Hashed { shards, codes } => {
                for (ids, wanted) in ids.chunks_mut(STRIDE).zip(wanted.chunks(STRIDE)) {
                    find_hashed(shards, codes, wanted, ids);
                }
            }
        }
    }

    pub(super) fn has_unique_keys(&self) -> bool {
        self.starts.is_empty()
    }

    /// Whether the average row shares its key with many others.
    pub(super) fn has_frequent_keys(&self) -> bool {
        let pair_counts = self.starts.windows(2).map(|ends| u64::from(ends[1] - ends[0]).pow(2));
        pair_counts.sum::<u64>() > self.rows.len() as u64 * RARE_KEY_ROWS_MAX
    }

    /// The rows that have a key, grouped by it. May be empty if the keys are unique.
    pub(super) fn rows_by_key(&self) -> &[u32] {
        &self.rows
    }

    /// The positions of the rows of a key, for [`JoinIndex::row_at`].
    #[inline(always)]
    pub(super) fn positions(&self, id: u32) -> Range<u32> {
        match self.has_unique_keys() {
            true => id..id.wrapping_add(1),
            false => self.starts[id as usize]..self.starts[id as usize + 1],
        }
    }

    #[inline(always)]
    pub(super) fn row_at(&self, position: u32) -> u32 {
        self.rows.get(position as usize).copied().unwrap_or(position)
    }

    pub(super) fn size(&self) -> usize {
        let ids = match &self.ids {
            KeyIds::Ranked { ranks, .. } => ranks.len() * 12,
            KeyIds::Hashed { shards, codes } => {
                (shards.iter().map(Vec::len).sum::<usize>() + codes.len()) * 8
            }
        };
        ids + (self.starts.len() + self.rows.len()) * 4
    }
}

/// A counting sort of the rows by their key ids.
fn group_rows(ids: &[u32], id_count: usize) -> (Vec<u32>, Vec<u32>) {
    let keyed = || ids.iter().enumerate().filter(|(_, id)| **id != NO_KEY);
    let (mut starts, mut end) = (vec![0_u32; id_count + 1], 0_u32);
    keyed().for_each(|(_, id)| starts[*id as usize] += 1);
    for start in &mut starts {
        end += *start;
        *start = end;
    }
    let mut rows = vec![0; end as usize];
    for (row, id) in keyed().rev() {
        let start = &mut starts[*id as usize];
        *start -= 1;
        rows[*start as usize] = row as u32;
    }
    (starts, rows)
}

/// The lower half of a hash selects a shard, and the upper half a slot in it.
#[inline(always)]
fn scale(half: u64, count: usize) -> usize {
    (u64::from(half as u32).wrapping_mul(count as u64) >> 32) as usize
}

/// A row whose code an earlier row has, and the first such row.
type Repeat = (u32, u32);

/// Builds hash tables that each fit in the processor's cache.
fn build_shards(codes: &[u64], thread_count: usize) -> (Vec<Vec<u64>>, Vec<Repeat>) {
    let shard_count = codes.len().div_ceil(SHARD_ROWS).clamp(1, 512);
    // For each range of rows, the entries of each shard.
    let parts = map_in_parallel(split_rows(codes.len(), thread_count), thread_count, |rows| {
        let capacity = rows.len() / shard_count * 17 / 16;
        let mut entries = Vec::from_iter((0..shard_count).map(|_| Vec::with_capacity(capacity)));
        for (row, code) in rows.clone().zip(&codes[rows]).filter(|(_, code)| **code != NO_CODE) {
            let hash = scramble(*code);
            entries[scale(hash, shard_count)].push(hash & TAG_BITS | (row as u64).wrapping_add(1));
        }
        entries
    });
    let build = |shard: usize| {
        let entry_count: usize = parts.iter().map(|entries| entries[shard].len()).sum();
        let spare = if shard_count == 1 { 4 } else { 2 };
        let (mut slots, mut repeats) = (vec![0; entry_count * spare + 1], Vec::new());
        for entry in parts.iter().flat_map(|entries| &entries[shard]) {
            let row = (*entry as u32).wrapping_sub(1);
            match search(&slots, *entry, |known| codes[known] == codes[row as usize]) {
                Ok(first) => repeats.push((row, first)),
                Err(empty) => slots[empty] = *entry,
            }
        }
        (slots, repeats)
    };
    let built = map_in_parallel((0..shard_count).collect(), thread_count, build);
    let (shards, repeats): (Vec<_>, Vec<_>) = built.into_iter().unzip();
    (shards, repeats.concat())
}

/// The row of a hash that `is_it` accepts, or else the empty slot where it belongs.
#[inline(always)]
fn search(slots: &[u64], hash: u64, is_it: impl Fn(usize) -> bool) -> Result<u32, usize> {
    let mut at = scale(hash >> 32, slots.len());
    loop {
        let (slot, next) = (slots[at], at.wrapping_add(1));
        let row = (slot as u32).wrapping_sub(1);
        if slot == 0 {
            return Err(at);
        } else if (slot ^ hash) & TAG_BITS == 0 && is_it(row as usize) {
            return Ok(row);
        }
        at = if next == slots.len() { 0 } else { next };
    }
}

/// Each pass requests the memory that the next one reads, so that the cache misses overlap.
fn find_hashed(shards: &[Vec<u64>], codes: &[u64], wanted: &[u64], ids: &mut [u32]) {
    let slots_of = |hash: u64| &shards[scale(hash, shards.len())][..];
    let prefetch_slot = |code: &u64| {
        let hash = scramble(*code);
        let slots = slots_of(hash);
        prefetch(slots, scale(hash >> 32, slots.len()));
    };
    // A single table fits in the processor's cache.
    let prefetched = if shards.len() > 1 { wanted } else { &[] };
    prefetched.iter().take(AHEAD_ROWS).for_each(prefetch_slot);
    // Only the rows whose first slot is taken need a search.
    let (mut candidates, mut count) = ([(0, 0); STRIDE], 0_usize);
    for (row, code) in wanted.iter().enumerate() {
        prefetched.get(row.wrapping_add(AHEAD_ROWS)).into_iter().for_each(prefetch_slot);
        let hash = scramble(*code);
        let slots = slots_of(hash);
        let slot = slots[scale(hash >> 32, slots.len())];
        candidates[count % STRIDE] = (row, hash);
        count = count.wrapping_add(usize::from((slot != 0) & (*code != NO_CODE)));
    }
    for &(row, hash) in &candidates[..count] {
        if let Ok(id) = search(slots_of(hash), hash, |_| true) {
            prefetch(codes, id as usize);
            ids[row] = id;
        }
    }
    // Two codes rarely share the half of a hash that a slot has.
    for (position, &(row, hash)) in candidates[..count].iter().enumerate() {
        prefetch_ahead(codes, &candidates[..count], position, |(row, _)| ids[row] as usize);
        if codes.get(ids[row] as usize).is_some_and(|code| *code != wanted[row]) {
            let is_it = |known: usize| codes[known] == wanted[row];
            ids[row] = search(slots_of(hash), hash, is_it).unwrap_or(NO_KEY);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use super::*;

    #[test]
    fn codes_that_share_the_tag_of_a_slot_are_told_apart() -> Result<()> {
        let mut seen = HashMap::new();
        let (one, other) = (0..)
            .map(|number: u64| number * number)
            .find_map(|code| Some((seen.insert(scramble(code) & TAG_BITS, code)?, code)))
            .expect("a collision");
        let find = |codes| JoinIndex::new(codes, None, 1).map(|index| index.find(&[one, other]));
        assert_eq!(find(vec![one, other])?, [0, 1]);
        assert_eq!(find(vec![other, one])?, [1, 0]);
        assert_eq!(find(vec![one])?, [0, NO_KEY]);
        Ok(())
    }
}
