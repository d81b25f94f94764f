//! An open-addressing hash index over entries that are stored elsewhere and identified by number.
//!
//! A slot holds half of a hash and an entry number, so that a probe rarely touches the wrong entry
//! and the index can grow without reading any. Lookups are vectorized: each step runs over many
//! rows, so that their cache misses overlap.

use std::hint::{black_box, select_unpredictable};

use datafusion::common::{Result, exec_err};

use crate::cpu::{prefetch, prefetch_ahead};

/// The entry number of a key that is absent from a table that no longer grows.
pub const UNKNOWN: u32 = u32::MAX;
/// The number of rows that are looked up at once.
pub const STRIDE: usize = 256;
const COUNT_MIN: usize = 4 * STRIDE;
/// Larger tables do not fit in the processor's cache.
const SLOTS_IN_CACHE_MAX: usize = 1 << 15;
/// The minimum number of slots per entry.
const SLOTS_PER_ENTRY: usize = 2;
/// The same for a table that fits in the cache.
const SLOTS_PER_ENTRY_IN_CACHE: usize = 4;
/// The most slots that the upper half of a hash can address.
const COUNT_MAX: usize = 1 << 32;
const UPPER: u64 = !(u32::MAX as u64);
/// Odd numbers without a pattern: digits of pi, and of the golden ratio.
pub const HASH_START: u64 = 0x243f_6a88_85a3_08d3;
pub const HASH_FACTOR: u64 = 0x9e37_79b9_7f4a_7c15;

/// Mixes a value into a hash with a folded multiplication, as wyhash does.
#[inline]
pub fn mix(hash: u64, value: u64) -> u64 {
    let product = u128::from(hash ^ value) * u128::from(HASH_FACTOR);
    (product as u64) ^ ((product >> u64::BITS) as u64)
}

/// A hash table with open addressing. The load factor is at most 1/2, or 1/4 while it is small.
#[derive(Debug, Default)]
pub struct HashIndex {
    /// The upper half of a hash, followed by the entry number plus one. Zero marks an empty
    /// slot.
    slots: Vec<u64>,
    entry_count: usize,
    is_filling: bool,
}

/// The entries of an index, together with the rows whose keys are looked up.
pub trait Entries {
    /// Whether an entry has the key of a row.
    fn matches(&self, number: usize, row: usize) -> bool;

    /// Adds the key of a row and returns its number, or [`UNKNOWN`] if no more are accepted.
    fn add(&mut self, row: usize) -> u32;
}

/// Entry numbers plus one; 0 for no entry.
pub(crate) type Candidates = [u32; STRIDE];

/// The positions at which `selected` is true, of at most [`STRIDE`], found without branches.
#[inline(always)]
pub fn positions(selected: impl Iterator<Item = bool>, buffer: &mut [u8; STRIDE]) -> &[u8] {
    let mut count = 0_usize;
    for (position, is_selected) in selected.enumerate() {
        buffer[count % STRIDE] = position as u8;
        count = count.wrapping_add(usize::from(is_selected));
    }
    &buffer[..count]
}

/// The matching entry with this hash, or else the free slot for it.
#[inline(always)]
fn probe(
    slots: &[u64],
    shift: u32,
    hash: u64,
    is_match: impl Fn(usize) -> bool,
) -> Result<u32, usize> {
    let (mut at, mask) = (hash.wrapping_shr(shift) as usize, slots.len().wrapping_sub(1));
    loop {
        let slot = slots[at];
        if slot == 0 {
            return Err(at);
        }
        let number = (slot as u32).wrapping_sub(1);
        if (slot ^ hash) >> u32::BITS == 0 && is_match(number as usize) {
            return Ok(number);
        }
        at = at.wrapping_add(1) & mask;
    }
}

#[inline(always)]
fn new_slot(hash: u64, number: u32) -> u64 {
    (hash & UPPER) | u64::from(number.wrapping_add(1))
}

impl HashIndex {
    /// The allocated bytes.
    pub fn size(&self) -> usize {
        self.slots.capacity() * size_of::<u64>()
    }

    /// Whether the table exceeds the cache, so that batched lookups pay off.
    #[inline]
    pub fn exceeds_cache(&self) -> bool {
        self.slots.len() > SLOTS_IN_CACHE_MAX
    }

    /// Whether to verify [`HashIndex::candidates`] before probing. That only costs time in a table
    /// that fits in the cache, or if most of the last rows were new.
    #[inline]
    pub fn prefers_candidates(&self) -> bool {
        self.exceeds_cache() && !self.is_filling
    }

    /// Makes sure that there is a slot.
    pub fn prepare(&mut self) {
        if self.slots.is_empty() {
            self.slots = vec![0; COUNT_MIN];
        }
    }

    /// Reserves room for this many entries.
    pub fn reserve(&mut self, count: usize) {
        let len = (count * SLOTS_PER_ENTRY).next_power_of_two();
        let len = if len <= SLOTS_IN_CACHE_MAX {
            (count * SLOTS_PER_ENTRY_IN_CACHE).next_power_of_two()
        } else {
            len
        };
        if len.max(COUNT_MIN) > self.slots.len() {
            self.resize(len.max(COUNT_MIN));
        }
    }

    /// The leading bits of a hash select its slot.
    #[inline]
    fn shift(&self) -> u32 {
        u64::BITS.wrapping_sub(self.slots.len().trailing_zeros())
    }

    #[inline(always)]
    pub fn prefetch(&self, hash: u64) {
        prefetch(&self.slots, hash.wrapping_shr(self.shift()) as usize);
    }

    /// A candidate entry for each of at most [`STRIDE`] hashes.
    #[inline]
    pub fn candidates(&self, hashes: &[u64], candidates: &mut Candidates) {
        let (shift, mask) = (self.shift(), self.slots.len() - 1);
        let slots = self.slots.as_slice();
        for (row, (candidate, hash)) in candidates.iter_mut().zip(hashes).enumerate() {
            prefetch_ahead(slots, hashes, row, |hash| hash.wrapping_shr(shift) as usize);
            let home = hash.wrapping_shr(shift) as usize & mask;
            let (first, second) = (slots[home], slots[home.wrapping_add(1) & mask]);
            // With branches the processor would wait for one slot after the other.
            let is_match = |slot: u64| (slot ^ hash) & UPPER == 0;
            let second = select_unpredictable(is_match(second), second as u32, 0);
            *candidate = select_unpredictable(is_match(first), first as u32, second);
        }
    }

    /// The matching entry with this hash.
    #[inline]
    pub fn find(&self, hash: u64, is_match: impl Fn(usize) -> bool) -> Option<u32> {
        probe(&self.slots, self.shift(), hash, is_match).ok()
    }

    /// Finds or adds the keys of `rows`, in order, and passes each row and its entry to `found`.
    /// There are at most [`STRIDE`] hashes, so that the slots suffice until the end.
    ///
    /// # Errors
    /// If there are too many entries.
    #[inline(never)]
    pub fn find_or_add(
        &mut self,
        hashes: &[u64],
        rows: impl Iterator<Item = usize>,
        mut entries: impl Entries,
        mut found: impl FnMut(usize, u32),
    ) -> Result<()> {
        let (shift, mut added) = (self.shift(), 0_usize);
        let misses_cache = self.is_filling && self.exceeds_cache();
        let slots = self.slots.as_mut_slice();
        for row in rows {
            if misses_cache {
                prefetch_ahead(slots, hashes, row, |hash| hash.wrapping_shr(shift) as usize);
            }
            let hash = hashes[row];
            let number = match probe(slots, shift, hash, |number| entries.matches(number, row)) {
                Ok(number) => number,
                Err(at) => {
                    let number = entries.add(row);
                    if number != UNKNOWN {
                        slots[at] = new_slot(hash, number);
                        added = added.wrapping_add(1);
                    }
                    number
                }
            };
            found(row, number);
        }
        self.is_filling = added * 2 > hashes.len();
        self.count_entries(added)
    }

    /// Adds an entry.
    ///
    /// # Errors
    /// If there are too many.
    #[inline]
    pub fn add(&mut self, hash: u64, number: usize) -> Result<()> {
        let at = self.free_slot(hash);
        self.slots[at] = new_slot(hash, number as u32);
        self.count_entries(1)
    }

    /// Counts new entries, and grows if they exceed the load factor.
    #[inline(always)]
    fn count_entries(&mut self, added: usize) -> Result<()> {
        self.entry_count = self.entry_count.wrapping_add(added);
        let slots_per_entry =
            if self.exceeds_cache() { SLOTS_PER_ENTRY } else { SLOTS_PER_ENTRY_IN_CACHE };
        if self.entry_count.wrapping_mul(slots_per_entry) > self.slots.len() {
            self.grow()
        } else {
            Ok(())
        }
    }

    #[cold]
    fn grow(&mut self) -> Result<()> {
        // Only 32 bits of a hash are available to select a slot.
        if self.slots.len() >= COUNT_MAX {
            return exec_err!("an aggregation has more than two billion groups in one task");
        }
        self.resize(self.slots.len() * 2);
        Ok(())
    }

    fn resize(&mut self, len: usize) {
        // Pages that the kernel zeroes would fault twice: when they are probed, and when they are
        // written.
        let empty = std::iter::repeat_n(black_box(0), len).collect();
        let mut old = std::mem::replace(&mut self.slots, empty);
        // Whether a slot is taken cannot be predicted, so the entries are gathered without a
        // branch.
        let mut count = 0_usize;
        for at in 0..old.len() {
            let slot = old[at];
            old[count] = slot;
            count = count.wrapping_add(usize::from(slot != 0));
        }
        for entry in &old[..count] {
            let at = self.free_slot(*entry);
            self.slots[at] = *entry;
        }
    }

    /// The slot for a new entry; the upper half of a hash is enough to find it.
    #[inline]
    fn free_slot(&self, hash: u64) -> usize {
        let mut at = (hash >> self.shift()) as usize;
        while self.slots[at] != 0 {
            at = (at + 1) & (self.slots.len() - 1);
        }
        at
    }
}
