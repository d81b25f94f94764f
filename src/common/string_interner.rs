//! String interning: stores each distinct string once, and identifies it by an integer. Aggregates,
//! joins, memoized expressions and the dictionaries of Parquet files number their strings with it.

use std::cell::Cell;
use std::hash::BuildHasher;
use std::hint::select_unpredictable;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, StringViewArray, UInt32Array};
use datafusion::arrow::buffer::Buffer;
use datafusion::arrow::compute::take;
use datafusion::common::{Result, exec_err};
use datafusion::physical_plan::repartition::REPARTITION_RANDOM_STATE;

use crate::cpu::prefetch_ahead;
use crate::hash_index::{
    Entries, HASH_FACTOR, HASH_START, HashIndex, STRIDE, UNKNOWN, mix, positions,
};
use crate::string_store::{NULL_VIEW, StringStore, prefetch_string};
use crate::string_view::INLINE_LEN_MAX;
use crate::values::dictionary_codes::Codes;

const INLINE_MAX: u32 = INLINE_LEN_MAX as u32;

/// Markers instead of the number of a dictionary value: no row has had it yet, or it is being
/// looked up.
const UNUSED: u32 = UNKNOWN - 1;
const PENDING: u32 = UNKNOWN - 2;

/// The size of the two-way cache from views to numbers.
const RECENT_COUNT: usize = 1024;
/// Its size when several hundred strings evict each other.
const RECENT_COUNT_MAX: usize = 4096;
/// The hit rate of the cache is checked after this many rows.
const RECENT_SAMPLE_ROWS: usize = 1 << 14;
/// If hardly any row is found, this many suffice.
const RECENT_SAMPLE_ROWS_MIN: usize = 1 << 12;
/// If the hit rate is low, the cache is bypassed for this many rows.
const RECENT_PAUSE: usize = 1 << 19;

/// A data buffer up to this length is retained, because the next rows may share it.
const SHARED_LEN_MAX: usize = 64 * 1024;

/// How many rows ahead long strings are prefetched.
const PREFETCH_ROWS: usize = 12;

/// A table of distinct strings, including NULL.
#[derive(Debug)]
pub struct StringInterner {
    slots: HashIndex,
    strings: StringStore,
    finished: ArrayRef,
    null: Option<u32>,
    recent: Recent,
    /// The dictionary of the last rows that had codes, and the number of each of its values.
    dictionary: Option<(ArrayRef, Vec<u32>)>,
    /// The numbers of the last rows.
    numbers: Vec<u32>,
    is_frozen: bool,
}

/// A cache from the views of recent strings to their numbers.
#[derive(Debug)]
struct Recent {
    views: Vec<u128>,
    numbers: Vec<u32>,
    /// The data buffer of long strings, if there is only one and it is short.
    block: Option<Buffer>,
    /// Rows that were looked up since the last decision, and those of them that were not found.
    looked_up: usize,
    missed: usize,
    /// The remaining rows for which the cache is bypassed.
    pause: usize,
}

impl Recent {
    fn new(count: usize) -> Self {
        Recent {
            views: vec![NULL_VIEW; count],
            numbers: vec![0; count],
            block: None,
            looked_up: 0,
            missed: 0,
            pause: 0,
        }
    }

    #[inline(always)]
    fn slot_of(view: u128, count: usize) -> usize {
        let folded = (view as u64).wrapping_add(((view >> u64::BITS) as u64).rotate_left(29));
        (folded.wrapping_mul(HASH_FACTOR) >> (u64::BITS - count.trailing_zeros())) as usize
    }

    /// The numbers of the cached strings, and the rows of the others.
    #[inline]
    fn look_up(&mut self, views: &[u128], numbers: &mut [u32; STRIDE], missed: &mut Vec<usize>) {
        match self.views.len() {
            RECENT_COUNT => self.find::<RECENT_COUNT>(views, numbers, missed),
            _ => self.find::<RECENT_COUNT_MAX>(views, numbers, missed),
        }
        self.looked_up += views.len();
        self.missed += missed.len();
        let is_useless =
            self.looked_up >= RECENT_SAMPLE_ROWS_MIN && self.missed > self.looked_up / 8 * 7;
        if is_useless || self.looked_up >= RECENT_SAMPLE_ROWS {
            if self.missed > self.looked_up / 2 {
                self.pause = RECENT_PAUSE;
            } else if self.missed > self.looked_up / 64 && self.views.len() < RECENT_COUNT_MAX {
                *self = Recent::new(RECENT_COUNT_MAX);
            }
            (self.looked_up, self.missed) = (0, 0);
        }
    }

    fn find<const COUNT: usize>(
        &self,
        views: &[u128],
        numbers: &mut [u32; STRIDE],
        missed: &mut Vec<usize>,
    ) {
        let (known, known_numbers) = (&self.views[..COUNT], &self.numbers[..COUNT]);
        for (row, (view, number)) in views.iter().zip(numbers).enumerate() {
            let slot = Recent::slot_of(*view, COUNT) % COUNT;
            // A branch on the matching way would be unpredictable.
            let slot = slot ^ usize::from(known[slot] != *view);
            *number = known_numbers[slot];
            if known[slot] != *view {
                missed.push(row);
            }
        }
    }

    fn put(&mut self, view: u128, number: u32) {
        let slot = Recent::slot_of(view, self.views.len());
        if self.views[slot] == view {
            return;
        }
        // The previous entry moves to the other way, and evicts that one.
        self.views[slot ^ 1] = self.views[slot];
        self.numbers[slot ^ 1] = self.numbers[slot];
        self.views[slot] = view;
        self.numbers[slot] = number;
    }

    /// The view of a long string is relative to its buffers, so it is evicted when those change.
    fn switch_buffers(&mut self, blocks: &[Buffer]) {
        self.block = match blocks {
            [] => return,
            [block] if self.block.as_ref().is_some_and(|known| known.ptr_eq(block)) => return,
            [block] if (1..=SHARED_LEN_MAX).contains(&block.capacity()) => Some(block.clone()),
            _ => None,
        };
        for view in &mut self.views {
            *view = if *view as u32 <= INLINE_MAX { *view } else { NULL_VIEW };
        }
    }
}

impl Default for StringInterner {
    fn default() -> Self {
        StringInterner {
            slots: HashIndex::default(),
            strings: StringStore::default(),
            finished: Arc::new(StringViewArray::new_null(0)),
            null: None,
            recent: Recent::new(RECENT_COUNT),
            dictionary: None,
            numbers: Vec::new(),
            is_frozen: false,
        }
    }
}

#[inline(always)]
fn is_long(view: &u128) -> bool {
    *view as u32 > INLINE_MAX
}

#[inline(always)]
fn long_string(buffers: &[Buffer], view: u128) -> &[u8] {
    &buffers[(view >> 64) as u32 as usize][(view >> 96) as usize..][..view as u32 as usize]
}

/// Whether two views agree in their length and inline bytes.
#[inline]
fn views_may_be_equal(one: u128, other: u128) -> bool {
    (one as u64 == other as u64) & ((one as u32 > INLINE_MAX) | (one == other))
}

/// Calls `visit` for each row, and `load` some rows earlier.
#[inline(always)]
fn for_each_prefetched(rows: &[u8], load: impl Fn(usize), mut visit: impl FnMut(usize)) {
    let mut ahead = rows.iter().map(|row| usize::from(*row));
    ahead.by_ref().take(PREFETCH_ROWS).for_each(&load);
    for row in rows {
        ahead.next().into_iter().for_each(&load);
        visit(usize::from(*row));
    }
}

/// Appends the number of each code; false if some have none yet.
#[inline]
fn translate(codes: &[u32], known: &[u32], numbers: &mut Vec<u32>) -> bool {
    numbers.extend(codes.iter().map(move |code| known[*code as usize]));
    !numbers.iter().fold(false, |any, number| any | (*number == UNUSED))
}

/// Whether a stored string is that of a row, which has this view.
#[inline(always)]
fn is_stored_as(
    strings: &StringStore,
    number: usize,
    view: u128,
    rows: &StringViewArray,
    row: impl FnOnce() -> usize,
) -> bool {
    let stored = strings.views()[number];
    views_may_be_equal(view, stored)
        && (view as u32 <= INLINE_MAX
            || strings.long_string(stored) == rows.value(row()).as_bytes())
}

/// The stored strings, and some views of an array; `row_of` gives the row of each.
struct StringEntries<'a, F> {
    strings: &'a mut StringStore,
    rows: &'a StringViewArray,
    views: &'a [u128],
    row_of: F,
    is_frozen: bool,
}

impl<F: Fn(usize) -> usize> Entries for StringEntries<'_, F> {
    #[inline(always)]
    fn matches(&self, number: usize, idx: usize) -> bool {
        is_stored_as(self.strings, number, self.views[idx], self.rows, || (self.row_of)(idx))
    }

    #[inline(always)]
    fn add(&mut self, idx: usize) -> u32 {
        if self.is_frozen {
            return UNKNOWN;
        }
        let number = self.strings.views().len() as u32;
        self.strings.push(self.rows, (self.row_of)(idx));
        number
    }
}

impl StringInterner {
    /// The allocated bytes.
    pub fn size(&self) -> usize {
        let codes = self.dictionary.as_ref().map_or(0, |(_, numbers)| numbers.len());
        self.slots.size()
            + self.strings.size()
            + self.finished.get_buffer_memory_size()
            + codes * size_of::<u32>()
    }

    /// The number of distinct strings.
    #[expect(clippy::len_without_is_empty, reason = "no caller needs it")]
    pub fn len(&self) -> usize {
        self.strings.views().len().max(self.finished.len())
    }

    /// The bytes of the string with a number, which must not be that of NULL.
    #[inline]
    pub fn bytes(&self, number: usize) -> &[u8] {
        self.strings.bytes(number)
    }

    /// Reserves room for this many strings, if the table is empty.
    pub fn reserve(&mut self, len: usize) {
        self.slots.reserve(len);
        self.strings.reserve(len);
    }

    /// Stops adding strings: a new one gets the number [`UNKNOWN`].
    pub fn freeze(&mut self) {
        self.is_frozen = true;
    }

    /// The number of each row's string; those that are new are added.
    pub fn intern(&mut self, rows: &StringViewArray) -> Result<&[u32]> {
        self.intern_hashed(rows, &[])
    }

    /// Like [`Self::intern`], but does not hash long strings again. `hashes` is empty, or has the
    /// upper half of the hash by which `RepartitionExec` partitions each row.
    pub fn intern_hashed(&mut self, rows: &StringViewArray, hashes: &[u32]) -> Result<&[u32]> {
        let mut numbers = std::mem::take(&mut self.numbers);
        numbers.clear();
        match Codes::find(rows) {
            Some(codes) => self.intern_codes(codes, &mut numbers)?,
            None => self.intern_values(rows, hashes, &mut numbers)?,
        }
        self.numbers = numbers;
        Ok(&self.numbers)
    }

    /// Looks up each value of a dictionary once, when the first row has it.
    fn intern_codes(&mut self, codes: Codes, numbers: &mut Vec<u32>) -> Result<()> {
        let mut known = match self.dictionary.take() {
            Some((dictionary, known)) if Arc::ptr_eq(&dictionary, &codes.dictionary) => known,
            _ => vec![UNUSED; codes.dictionary.len()],
        };
        if !translate(&codes.rows, &known, numbers) {
            let (mut new, mut count) = (vec![0; numbers.len()], 0_usize);
            for code in codes.rows.iter() {
                let number = &mut known[*code as usize];
                let is_new = *number == UNUSED;
                (new[count], *number) = (*code, select_unpredictable(is_new, PENDING, *number));
                count = count.wrapping_add(usize::from(is_new));
            }
            new.truncate(count);
            let new = UInt32Array::from(new);
            numbers.clear();
            self.intern_values(
                take(&codes.dictionary, &new, None)?.as_string_view(),
                &[],
                numbers,
            )?;
            for (code, number) in new.values().iter().zip(numbers.drain(..)) {
                known[*code as usize] = number;
            }
            translate(&codes.rows, &known, numbers);
        }
        self.dictionary = Some((codes.dictionary, known));
        Ok(())
    }

    fn intern_values(
        &mut self,
        rows: &StringViewArray,
        hashes: &[u32],
        all: &mut Vec<u32>,
    ) -> Result<()> {
        self.slots.prepare();
        let nulls = rows.nulls().filter(|nulls| nulls.null_count() > 0);
        // A pause ends only between arrays, because `Recent` does not see the blocks of these rows.
        let is_paused = self.recent.pause > 0;
        match is_paused {
            true => self.recent.pause = self.recent.pause.saturating_sub(rows.len()),
            false => self.recent.switch_buffers(rows.data_buffers()),
        }
        let (mut numbers, mut found) = ([0; STRIDE], [0; STRIDE]);
        let mut missed = Vec::with_capacity(STRIDE);
        for (stride, views) in rows.views().chunks(STRIDE).enumerate() {
            let start = stride * STRIDE;
            if is_paused && nulls.is_none() {
                self.find_all(rows, hashes, views, |idx| start.wrapping_add(idx), &mut numbers)?;
                all.extend_from_slice(&numbers[..views.len()]);
                continue;
            }
            missed.clear();
            match is_paused {
                true => missed.extend(0..views.len()),
                false => self.recent.look_up(views, &mut numbers, &mut missed),
            }
            if let Some(nulls) = nulls {
                missed.retain(|row| nulls.is_valid(start + row));
            }
            if !missed.is_empty() {
                let views: Vec<u128> = missed.iter().map(|row| views[*row]).collect();
                self.find_all(
                    rows,
                    hashes,
                    &views,
                    |idx| start.wrapping_add(missed[idx]),
                    &mut found,
                )?;
                missed.iter().zip(found).for_each(|(row, number)| numbers[*row] = number);
                if !is_paused {
                    views
                        .iter()
                        .zip(found)
                        .for_each(|(view, number)| self.recent.put(*view, number));
                }
            }
            all.extend_from_slice(&numbers[..views.len()]);
        }
        if let Some(nulls) = nulls {
            let null = self.null()?;
            (!nulls.inner()).set_indices().for_each(|row| all[row] = null);
        }
        Ok(())
    }

    /// Finds or adds the strings of at most [`STRIDE`] views; `row_of` gives the row of each.
    fn find_all(
        &mut self,
        rows: &StringViewArray,
        row_hashes: &[u32],
        views: &[u128],
        row_of: impl Fn(usize) -> usize,
        numbers: &mut [u32; STRIDE],
    ) -> Result<()> {
        let mut hashes = [0; STRIDE];
        let are_short = self.hash_views(views, &mut hashes);
        let is_frozen = self.is_frozen;
        if are_short && !self.slots.prefers_candidates() {
            let entries =
                StringEntries { strings: &mut self.strings, rows, views, row_of, is_frozen };
            let found = |idx: usize, number: u32| numbers[idx] = number;
            return self.slots.find_or_add(&hashes[..views.len()], 0..views.len(), entries, found);
        }
        if !are_short {
            self.hash_long_strings(rows, row_hashes, views, &row_of, &mut hashes);
        }
        self.find_candidates(rows, views, are_short, &hashes, numbers);
        let mut selected = [0; STRIDE];
        let is_missed = numbers[..views.len()].iter().map(|number| *number == UNKNOWN);
        let missed = positions(is_missed, &mut selected).iter().copied().map(usize::from);
        let entries = StringEntries { strings: &mut self.strings, rows, views, row_of, is_frozen };
        let found = |idx: usize, number: u32| numbers[idx] = number;
        self.slots.find_or_add(&hashes[..views.len()], missed, entries, found)
    }

    /// The number of each row's string, without adding any. It is [`UNKNOWN`] for NULL, and for a
    /// string that the table lacks.
    pub fn find(&self, rows: &StringViewArray) -> Vec<u32> {
        if self.strings.views().is_empty() {
            return vec![UNKNOWN; rows.len()];
        }
        let mut all = Vec::with_capacity(rows.len());
        let mut hashes = [0; STRIDE];
        let mut numbers = [0; STRIDE];
        for views in rows.views().chunks(STRIDE) {
            let start = all.len();
            let row_of = |idx: usize| start.wrapping_add(idx);
            let are_short = self.hash_views(views, &mut hashes);
            if !are_short {
                self.hash_long_strings(rows, &[], views, &row_of, &mut hashes);
            }
            if self.slots.exceeds_cache() {
                self.find_candidates(rows, views, are_short, &hashes, &mut numbers);
            } else {
                numbers.fill(UNKNOWN);
            }
            all.extend(views.iter().zip(numbers).enumerate().map(|(idx, (view, number))| {
                if number != UNKNOWN {
                    return number;
                }
                let is_equal =
                    |it: usize| is_stored_as(&self.strings, it, *view, rows, || row_of(idx));
                self.slots.find(hashes[idx], is_equal).unwrap_or(UNKNOWN)
            }));
        }
        if let Some(nulls) = rows.nulls() {
            (!nulls.inner()).set_indices().for_each(|row| all[row] = UNKNOWN);
        }
        all
    }

    /// Hashes views, which suits short strings. Returns whether all are short.
    #[inline(always)]
    fn hash_views(&self, views: &[u128], hashes: &mut [u64; STRIDE]) -> bool {
        let mut are_short = true;
        for (hash, view) in hashes.iter_mut().zip(views) {
            *hash = mix(mix(HASH_START, *view as u64), (*view >> u64::BITS) as u64);
            are_short &= !is_long(view);
            self.slots.prefetch(if are_short { *hash } else { 0 });
        }
        are_short
    }

    /// Replaces the hashes of the views of long strings by those of their bytes.
    #[inline(always)]
    fn hash_long_strings(
        &self,
        rows: &StringViewArray,
        row_hashes: &[u32],
        views: &[u128],
        row_of: &impl Fn(usize) -> usize,
        hashes: &mut [u64; STRIDE],
    ) {
        let buffers = rows.data_buffers();
        let mut selected = [0; STRIDE];
        let hash_long = |view: u128| {
            REPARTITION_RANDOM_STATE.random_state().hash_one(long_string(buffers, view))
        };
        if !row_hashes.is_empty() {
            for &idx in positions(views.iter().map(is_long), &mut selected) {
                let idx = usize::from(idx);
                hashes[idx] = u64::from(row_hashes[row_of(idx)]) << u32::BITS;
                debug_assert_eq!(hashes[idx] >> u32::BITS, hash_long(views[idx]) >> u32::BITS);
                self.slots.prefetch(hashes[idx]);
                prefetch_string(buffers, views[idx]);
            }
        } else {
            for_each_prefetched(
                positions(views.iter().map(is_long), &mut selected),
                |row| prefetch_string(buffers, views[row]),
                |row| {
                    hashes[row] = hash_long(views[row]);
                    self.slots.prefetch(hashes[row]);
                },
            );
        }
    }

    /// The number of each view whose string is in the first slots of its hash, or else [`UNKNOWN`].
    #[inline(always)]
    fn find_candidates(
        &self,
        rows: &StringViewArray,
        views: &[u128],
        are_short: bool,
        hashes: &[u64; STRIDE],
        numbers: &mut [u32; STRIDE],
    ) {
        let buffers = rows.data_buffers();
        let mut selected = [0; STRIDE];
        self.slots.candidates(&hashes[..views.len()], numbers);
        let (numbers, known) = (&mut numbers[..views.len()], self.strings.views());
        let index_of = |candidate: u32| (candidate as usize).saturating_sub(1);
        // A candidate becomes its number if it is the string, and UNKNOWN if not.
        for (row, view) in views.iter().enumerate() {
            prefetch_ahead(known, numbers, row, index_of);
            let stored = known.get(index_of(numbers[row]));
            let is_alike = stored.is_some_and(|stored| views_may_be_equal(*view, *stored));
            numbers[row] = select_unpredictable(is_alike, numbers[row].wrapping_sub(1), UNKNOWN);
        }
        if !are_short {
            let unverified = views
                .iter()
                .zip(&*numbers)
                .map(|(view, number)| is_long(view) & (*number != UNKNOWN));
            let unverified = positions(unverified, &mut selected);
            let numbers = Cell::from_mut(&mut *numbers).as_slice_of_cells();
            for_each_prefetched(
                unverified,
                |row| self.strings.prefetch(numbers[row].get() as usize),
                |row| {
                    if self.strings.long_string(known[numbers[row].get() as usize])
                        != long_string(buffers, views[row])
                    {
                        numbers[row].set(UNKNOWN);
                    }
                },
            );
        }
    }

    fn null(&mut self) -> Result<u32> {
        if let Some(number) = self.null {
            return Ok(number);
        }
        if self.is_frozen {
            return Ok(UNKNOWN);
        }
        // It has no slot, so no string can match it.
        let number = self.strings.views().len() as u32;
        if number == UNKNOWN {
            return exec_err!(
                "an aggregation has more than four billion distinct strings in one task"
            );
        }
        self.strings.push_null();
        self.null = Some(number);
        Ok(number)
    }

    /// Ends the growth of the table.
    pub fn finish(&mut self) {
        (self.dictionary, self.slots) = Default::default();
        self.finished = Arc::new(std::mem::take(&mut self.strings).into_array());
    }

    /// All strings by number, once the table is complete.
    pub fn finished(&self) -> &ArrayRef {
        &self.finished
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use super::*;

    #[test]
    fn find_agrees_with_a_hash_map_in_small_and_large_tables() -> Result<()> {
        let string =
            |row: usize| (row % 11 != 3).then(|| format!("{}{row}", "long".repeat(row % 5)));
        let wanted: StringViewArray = (0..60_000).map(string).collect();
        for count in [0, 1, 500, 25_000] {
            let stored: StringViewArray = (0..count).map(|row| string(row * 2)).collect();
            let mut table = StringInterner::default();
            let numbers = table.intern(&stored)?.to_vec();
            let known: HashMap<_, _> = stored.iter().zip(numbers).collect();
            let expected = wanted.iter().map(|string| known.get(&Some(string?)).copied());
            let expected = Vec::from_iter(expected.map(|number| number.unwrap_or(UNKNOWN)));
            assert_eq!(table.find(&wanted), expected, "{count}");
        }
        Ok(())
    }
}
