//! The hash table of packed keys, with the kernels that pack, hash and compare them.
//!
//! Each batch is looked up in one of three ways: by perfect hashing if the keys have small ranges,
//! once per run if equal keys are adjacent, and otherwise by hash.

use datafusion::arrow::array::{Array, ArrayRef, AsArray, UInt32Array};
use datafusion::arrow::buffer::{BooleanBuffer, NullBuffer};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Result, internal_err};
use swath_common::cpu::{prefetch_ahead, with_best_instructions};
use swath_common::hash_index::{
    Entries, HASH_FACTOR, HASH_START, HashIndex, STRIDE, UNKNOWN, mix, positions,
};

use super::key_layout::{KeyColumn, Placement, WORD_BITS, bit_width};
use super::perfect_hash::{BitField, PerfectHash};

/// Perfect hashing is first tried after this many rows.
const PERFECT_HASH_FIRST_ROWS: usize = 1 << 14;
/// It is tried again each time that the row count has grown by this factor.
const PERFECT_HASH_BACKOFF: usize = 2;
/// With fewer rows per group most keys are new, and perfect hashing is not tried.
const PERFECT_HASH_ROWS_PER_GROUP_MIN: usize = 4;
/// Perfect hashing is dropped if more than one in this many rows of a batch miss the array.
const PERFECT_HASH_ROWS_PER_MISS_MIN: usize = 8;
/// The number of rows of a batch that are sampled for runs of equal keys.
const RUN_SAMPLE: usize = 128;

/// A hash table of keys of N words.
#[derive(Debug, Default)]
pub(super) struct PackedTable<const N: usize> {
    pub(super) slots: HashIndex,
    /// The key of each group.
    pub(super) keys: Vec<[u64; N]>,
    /// The NULL mask of each group; empty until there is a NULL.
    nulls: Vec<u64>,
    /// The packed keys of the current batch.
    pub(super) row_keys: Vec<[u64; N]>,
    pub(super) perfect_hash: PerfectHash,
    /// The number of rows that were looked up.
    row_count: usize,
    /// The row count at which perfect hashing is tried again.
    next_perfect_hash_attempt: usize,
    pub(super) is_frozen: bool,
}

/// The groups of a table, and the rows of a stride. Without `HAS_NULLS`, neither has NULL masks.
struct PackedEntries<'a, const N: usize, const HAS_NULLS: bool> {
    keys: &'a mut Vec<[u64; N]>,
    nulls: &'a mut Vec<u64>,
    row_keys: &'a [[u64; N]],
    row_nulls: &'a [u64],
    is_frozen: bool,
}

impl<const N: usize, const HAS_NULLS: bool> Entries for PackedEntries<'_, N, HAS_NULLS> {
    #[inline(always)]
    fn matches(&self, group: usize, row: usize) -> bool {
        keys_equal(&self.keys[group], &self.row_keys[row])
            && (!HAS_NULLS || self.nulls[group] == mask_at(self.row_nulls, row))
    }

    #[inline(always)]
    fn add(&mut self, row: usize) -> u32 {
        if self.is_frozen {
            return UNKNOWN;
        }
        let group = self.keys.len() as u32;
        self.keys.push(self.row_keys[row]);
        if HAS_NULLS {
            self.nulls.push(mask_at(self.row_nulls, row));
        }
        group
    }
}

impl<const N: usize> PackedTable<N> {
    pub(super) fn size(&self) -> usize {
        self.slots.size()
            + (self.keys.capacity() + self.row_keys.capacity()) * size_of::<[u64; N]>()
            + self.nulls.capacity() * size_of::<u64>()
            + self.perfect_hash.size()
    }

    /// Packs the keys of a batch into `row_keys`, and their NULL masks into `nulls`.
    pub(super) fn pack_rows(
        &mut self,
        key_columns: &mut [KeyColumn],
        columns: &[ArrayRef],
        nulls: &mut Vec<u64>,
    ) -> Result<()> {
        let row_count = columns.first().map_or(0, |column| column.len());
        let keys = &mut self.row_keys;
        keys.clear();
        keys.resize(row_count, [0; N]);
        nulls.clear();
        for (idx, (column, array)) in key_columns.iter_mut().zip(columns).enumerate() {
            match &mut column.placement {
                Placement::Bits { word, shift, .. } => {
                    pack_column(keys, array, 0, *word, *shift)?;
                }
                Placement::TwoWords { word } => {
                    pack_column(keys, array, 0, *word, 0)?;
                    pack_column(keys, array, 1, *word + 1, 0)?;
                }
                Placement::StringId { strings, word, shift } => {
                    let ids = strings.intern(array.as_string_view())?;
                    pack_bits(keys, ids, u64::from, *word, *shift);
                    // The interner gives NULL an id, so it needs no mask.
                    continue;
                }
            }
            if let Some(valid) = array.nulls().filter(|nulls| nulls.null_count() > 0) {
                nulls.resize(row_count, 0);
                (!valid.inner()).set_indices().for_each(|row| nulls[row] |= 1 << idx);
            }
        }
        Ok(())
    }

    /// Looks up the keys in `row_keys`, and adds those that are new.
    pub(super) fn intern(
        &mut self,
        columns: &[KeyColumn],
        row_nulls: &[u64],
        groups: &mut Vec<usize>,
    ) -> Result<()> {
        if !row_nulls.is_empty() {
            self.nulls.resize(self.keys.len(), 0);
        }
        self.slots.prepare();
        let mut row_keys = std::mem::take(&mut self.row_keys);
        groups.resize(row_keys.len(), 0);
        self.row_count += row_keys.len();
        if !self.perfect_hash.is_enabled()
            && self.row_count >= self.next_perfect_hash_attempt.max(PERFECT_HASH_FIRST_ROWS)
        {
            self.next_perfect_hash_attempt = self.row_count * PERFECT_HASH_BACKOFF;
            if self.keys.len() * PERFECT_HASH_ROWS_PER_GROUP_MIN <= self.row_count {
                let columns: Vec<BitField> =
                    columns.iter().flat_map(KeyColumn::bit_fields).collect();
                let has_no_nulls =
                    |group: usize| self.nulls.get(group).is_none_or(|nulls| *nulls == 0);
                self.perfect_hash =
                    PerfectHash::new(&columns, &self.keys, has_no_nulls).unwrap_or_default();
            }
        }
        match self.perfect_hash.is_enabled() {
            true => self.intern_by_position(&row_keys, row_nulls, groups)?,
            false if row_nulls.is_empty() && has_runs(&row_keys) => {
                self.intern_by_runs(&mut row_keys, groups)?
            }
            false => self.intern_by_hash(&row_keys, row_nulls, groups)?,
        }
        self.row_keys = row_keys;
        Ok(())
    }

    /// Looks up only the first key of each run of equal ones.
    fn intern_by_runs(&mut self, keys: &mut [[u64; N]], groups: &mut [usize]) -> Result<()> {
        // The lengths of runs cannot be predicted, so there is no branch on them.
        let (mut run, mut previous) = (0_usize, keys[0]);
        for (row, group) in groups.iter_mut().enumerate() {
            let key = keys[row];
            run = run.wrapping_add(usize::from(!keys_equal(&key, &previous)));
            (keys[run], *group, previous) = (key, run, key);
        }
        let mut run_groups = vec![0; run + 1];
        self.intern_by_hash(&keys[..=run], &[], &mut run_groups)?;
        groups.iter_mut().for_each(|group| *group = run_groups[*group]);
        Ok(())
    }

    /// Looks up keys by perfect hashing. Misses and keys with NULLs fall back to the hash table.
    fn intern_by_position(
        &mut self,
        row_keys: &[[u64; N]],
        row_nulls: &[u64],
        groups: &mut [usize],
    ) -> Result<()> {
        let (mut misses, mut hashes, mut buffer) = (0, [0; STRIDE], [0; STRIDE]);
        for (keys, nulls, groups) in strides(row_keys, row_nulls, groups) {
            let is_complete = self.perfect_hash.look_up(keys, groups);
            if is_complete && nulls.is_empty() {
                continue;
            }
            let is_miss = |row: usize| (groups[row] == usize::MAX) | (mask_at(nulls, row) != 0);
            let rows = positions((0..keys.len()).map(is_miss), &mut buffer);
            misses += rows.len();
            for row in indices(rows) {
                hashes[row] = hash_key(&keys[row], mask_at(nulls, row));
                self.slots.prefetch(hashes[row]);
            }
            self.find_or_add(keys, nulls, &hashes[..keys.len()], indices(rows), groups)?;
            for row in indices(rows).filter(|row| mask_at(nulls, *row) == 0) {
                self.perfect_hash.insert(self.perfect_hash.position(&keys[row]), groups[row]);
            }
        }
        if misses > row_keys.len() / PERFECT_HASH_ROWS_PER_MISS_MIN {
            self.perfect_hash = PerfectHash::default();
        }
        Ok(())
    }

    /// In a large table, one candidate group is found and verified for each row of a stride, in
    /// separate passes so that cache misses overlap. The remaining rows are probed one by one.
    fn intern_by_hash(
        &mut self,
        row_keys: &[[u64; N]],
        row_nulls: &[u64],
        groups: &mut [usize],
    ) -> Result<()> {
        let (mut candidates, mut hashes, mut buffer) = ([0; STRIDE], [0; STRIDE], [0; STRIDE]);
        for (keys, nulls, groups) in strides(row_keys, row_nulls, groups) {
            for (hash, key) in hashes.iter_mut().zip(keys) {
                *hash = hash_key(key, 0);
                self.slots.prefetch(*hash);
            }
            for (hash, nulls) in hashes.iter_mut().zip(nulls) {
                *hash ^= hash_nulls(*nulls);
            }
            let hashes = &hashes[..keys.len()];
            if !self.slots.prefers_candidates() {
                self.find_or_add(keys, nulls, hashes, 0..keys.len(), groups)?;
                continue;
            }
            self.slots.candidates(hashes, &mut candidates);
            let (stored, stored_nulls) = (self.keys.as_slice(), self.nulls.as_slice());
            for (group, candidate) in groups.iter_mut().zip(&candidates) {
                // A row without a candidate is compared with group 0, to avoid a branch.
                *group = (*candidate as usize).saturating_sub(1);
            }
            let differs = groups.iter().zip(keys).enumerate().map(|(row, (group, key))| {
                prefetch_ahead(stored, groups, row, |group| group);
                !stored.get(*group).is_some_and(|stored| keys_equal(stored, key))
            });
            let rows = if stored_nulls.is_empty() && nulls.is_empty() {
                positions(differs, &mut buffer)
            } else {
                let differs = differs.enumerate().map(|(row, differs)| {
                    differs | (mask_at(stored_nulls, groups[row]) != mask_at(nulls, row))
                });
                positions(differs, &mut buffer)
            };
            self.find_or_add(keys, nulls, hashes, indices(rows), groups)?;
        }
        Ok(())
    }

    /// Probes for some rows of a stride, and sets their groups.
    fn find_or_add(
        &mut self,
        row_keys: &[[u64; N]],
        row_nulls: &[u64],
        hashes: &[u64],
        rows: impl Iterator<Item = usize>,
        groups: &mut [usize],
    ) -> Result<()> {
        let (keys, nulls, is_frozen) = (&mut self.keys, &mut self.nulls, self.is_frozen);
        let found = move |row: usize, group: u32| groups[row] = group as usize;
        if nulls.is_empty() && row_nulls.is_empty() {
            let entries = PackedEntries::<N, false> { keys, nulls, row_keys, row_nulls, is_frozen };
            self.slots.find_or_add(hashes, rows, entries, found)
        } else {
            let entries = PackedEntries::<N, true> { keys, nulls, row_keys, row_nulls, is_frozen };
            self.slots.find_or_add(hashes, rows, entries, found)
        }
    }

    /// The key columns of the groups at these indices.
    pub(super) fn gather(
        &self,
        columns: &[KeyColumn],
        groups: &UInt32Array,
    ) -> Result<Vec<ArrayRef>> {
        let groups = groups.values();
        let keys: Vec<[u64; N]> = groups.iter().map(|group| self.keys[*group as usize]).collect();
        let is_null = |idx: usize, group: u32| (self.nulls[group as usize] >> idx) & 1 == 1;
        let unpack_column = |(idx, column): (usize, &KeyColumn)| {
            let has_nulls =
                !self.nulls.is_empty() && groups.iter().any(|group| is_null(idx, *group));
            let nulls = has_nulls.then(|| {
                let is_valid = |row: usize| !is_null(idx, groups[row]);
                NullBuffer::new(BooleanBuffer::collect_bool(groups.len(), is_valid))
            });
            column.unpack(&keys, nulls)
        };
        columns.iter().enumerate().map(unpack_column).collect()
    }
}

/// Sets the bits of each row's value in a word of its key.
#[inline]
fn pack_bits<T: Copy, const N: usize>(
    keys: &mut [[u64; N]],
    values: &[T],
    bits: impl Fn(T) -> u64,
    word: usize,
    shift: u32,
) {
    with_best_instructions(
        #[inline(always)]
        move || {
            let word = word.min(N - 1);
            for (key, value) in keys.iter_mut().zip(values) {
                key[word] |= bits(*value).wrapping_shl(shift);
            }
        },
    );
}

/// Packs a column, or one `half` of a 128-bit column, into a word of the keys; NULL is packed as 0.
fn pack_column<const N: usize>(
    keys: &mut [[u64; N]],
    column: &ArrayRef,
    half: u32,
    word: usize,
    shift: u32,
) -> Result<()> {
    let data = column.to_data();
    macro_rules! pack {
        ($type:ty, $bits:expr) => {
            pack_bits(
                keys,
                &data.buffers()[0].typed_data::<$type>()[data.offset()..],
                $bits,
                word,
                shift,
            )
        };
    }
    let width = bit_width(column.data_type()).unwrap_or(0).min(WORD_BITS);
    match (column.data_type(), width) {
        (DataType::Boolean, _) => {
            column
                .as_boolean()
                .values()
                .set_indices()
                .for_each(|row| keys[row][word] |= 1 << shift);
        }
        // 0.0 and -0.0 are the same key.
        (DataType::Float32, _) => {
            pack!(f32, |value: f32| if value == 0.0 { 0 } else { u64::from(value.to_bits()) });
        }
        (DataType::Float64, _) => {
            pack!(f64, |value: f64| if value == 0.0 { 0 } else { value.to_bits() });
        }
        (DataType::Decimal128(..), _) if half == 0 => pack!(i128, |value: i128| value as u64),
        (DataType::Decimal128(..), _) => pack!(i128, |value: i128| (value >> WORD_BITS) as u64),
        (_, 8) => pack!(u8, u64::from),
        (_, 16) => pack!(u16, u64::from),
        (_, 32) => pack!(u32, u64::from),
        (_, 64) => pack!(u64, |value: u64| value),
        (other, _) => return internal_err!("cannot pack a group key of type {other}"),
    }
    if let Some(valid) = column.nulls().filter(|nulls| nulls.null_count() > 0) {
        let other_bits = !(u64::MAX >> (WORD_BITS - width) << shift);
        (!valid.inner()).set_indices().for_each(|row| keys[row][word] &= other_bits);
    }
    Ok(())
}

/// Splits keys, NULL masks and output group indices into chunks of [`STRIDE`] rows.
fn strides<'a, const N: usize>(
    keys: &'a [[u64; N]],
    nulls: &'a [u64],
    groups: &'a mut [usize],
) -> impl Iterator<Item = (&'a [[u64; N]], &'a [u64], &'a mut [usize])> {
    let rows = keys.chunks(STRIDE).zip(groups.chunks_mut(STRIDE)).enumerate();
    rows.map(move |(stride, (keys, groups))| {
        (keys, nulls.get(stride * STRIDE..).unwrap_or(&[]), groups)
    })
}

/// One of the NULL masks, which are absent if all are zero.
#[inline(always)]
fn mask_at(masks: &[u64], idx: usize) -> u64 {
    masks.get(idx).copied().unwrap_or(0)
}

fn indices(positions: &[u8]) -> impl Iterator<Item = usize> {
    positions.iter().copied().map(usize::from)
}

/// Equality without branches or a call of `memcmp`.
#[inline(always)]
fn keys_equal<const N: usize>(left: &[u64; N], right: &[u64; N]) -> bool {
    (0..N).fold(0, |differing, word| differing | (left[word] ^ right[word])) == 0
}

/// Whether at least half of the first keys repeat the one before.
fn has_runs<const N: usize>(keys: &[[u64; N]]) -> bool {
    let Some(first) = keys.get(..RUN_SAMPLE) else { return false };
    first.windows(2).filter(|pair| keys_equal(&pair[0], &pair[1])).count() * 2 >= RUN_SAMPLE
}

#[inline]
fn hash_key<const N: usize>(key: &[u64; N], nulls: u64) -> u64 {
    key.iter().fold(HASH_START, |hash, word| mix(hash, *word)) ^ hash_nulls(nulls)
}

#[inline]
fn hash_nulls(nulls: u64) -> u64 {
    nulls.wrapping_mul(HASH_FACTOR)
}
