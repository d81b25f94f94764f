//! Group key encoding and lookup: maps each row to the index of its group.
//!
//! A key is packed into one to six 64-bit words. Numbers, dates and other fixed-width values are
//! stored directly, and a string as its id in the string interner.
//!
//! Equality is the same as for GROUP BY elsewhere: all NULLs are equal, -0.0 equals 0.0, and each
//! NaN bit pattern equals only itself.

use std::hint::select_unpredictable;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayData, ArrayRef, AsArray, UInt32Array, make_array};
use datafusion::arrow::buffer::{BooleanBuffer, Buffer, NullBuffer};
use datafusion::arrow::compute::{cast, take};
use datafusion::arrow::datatypes::{DataType, IntervalUnit};
use datafusion::common::{Result, internal_err};

use super::partitioning::Exchange;
use super::perfect_hash::{Bits, PerfectHash};
use crate::common::cpu::{prefetch, with_best_instructions};
use crate::common::hash_index::{
    HASH_FACTOR, HASH_START, HashIndex, STRIDE, UNKNOWN, mix, positions,
};
use crate::functions::aggregate::string_interner::StringInterner;
use crate::values::dictionary_codes::{Codes, cast_to_views};

const WORD_BITS: u32 = u64::BITS;
/// So many groups are made columns of at once to be hashed.
const HASHED_AT_ONCE: usize = 8192;
/// After so many rows it is seen whether groups have positions, and with so many times as many again.
const DIRECT_FIRST: usize = 1 << 14;
const DIRECT_FACTOR: usize = 2;
/// With fewer rows for a group most of them are new.
const DIRECT_ROWS_PER_GROUP_MIN: usize = 4;
/// More than this share of a batch outside, and positions are of no use.
const DIRECT_OUTSIDE_MAX: usize = 8;
/// The rows of a batch that show whether equal keys follow each other.
const RUN_SAMPLE: usize = 128;
/// Output strings carry dictionary codes if there are this many rows for each distinct one.
const CODED_ROWS_MIN: usize = 4;
/// The bits of NULLs of a key fit into a word.
const COLUMNS_MAX: usize = 64;

/// Numbers the groups of rows by their keys, from 0 and about in the order in which they come.
#[derive(Debug)]
pub(super) struct GroupKeys {
    columns: Vec<Column>,
    table: Table,
    /// Of each row that is looked up, a bit for each fixed-width column of its key that is NULL; empty
    /// if there is no such NULL.
    row_nulls: Vec<u64>,
}

/// A column of a key.
#[derive(Debug)]
struct Column {
    data_type: DataType,
    place: Place,
}

/// Where the values of a column stand in the words of a key.
#[derive(Debug)]
enum Place {
    Bits {
        width: u32,
        word: usize,
        shift: u32,
    },
    /// The lower half in this word, the upper one in the next.
    TwoWords {
        word: usize,
    },
    Text {
        strings: Box<StringInterner>,
        word: usize,
        shift: u32,
    },
}

#[derive(Debug)]
enum Table {
    /// A single column of strings: its table says it all.
    StringInterner(Box<StringInterner>),
    One(Packed<1>),
    Two(Packed<2>),
    Three(Packed<3>),
    Four(Packed<4>),
    /// Also for five.
    Six(Packed<6>),
}

/// Does the same with whichever table it is.
macro_rules! of_table {
    ($table:expr, $packed:ident => $then:expr, $strings:ident => $other:expr) => {
        match $table {
            Table::StringInterner($strings) => $other,
            Table::One($packed) => $then,
            Table::Two($packed) => $then,
            Table::Three($packed) => $then,
            Table::Four($packed) => $then,
            Table::Six($packed) => $then,
        }
    };
}

/// How many bits a value takes, if its bits are all there is to it.
fn width_of(data_type: &DataType) -> Option<u32> {
    match data_type {
        DataType::Boolean => Some(1),
        DataType::Decimal128(..) => Some(2 * WORD_BITS),
        DataType::Float16 | DataType::Decimal32(..) | DataType::Decimal64(..) => None,
        DataType::Interval(unit) => (*unit == IntervalUnit::YearMonth).then_some(32),
        other => {
            let width = u32::try_from(other.primitive_width()?).ok()? * 8;
            (width <= WORD_BITS).then_some(width)
        }
    }
}

/// The places of columns, and how many words a key has; the widest first, so that none is split.
fn layout(types: &[DataType]) -> Option<(Vec<Column>, usize)> {
    if types.is_empty() || types.len() > COLUMNS_MAX {
        return None;
    }
    let is_text = |data_type: &DataType| {
        matches!(data_type, DataType::Utf8View | DataType::Utf8 | DataType::LargeUtf8)
    };
    let mut widths = Vec::with_capacity(types.len());
    for (idx, data_type) in types.iter().enumerate() {
        let width = if is_text(data_type) { u32::BITS } else { width_of(data_type)? };
        widths.push((width, idx));
    }
    widths.sort_by_key(|(width, idx)| (std::cmp::Reverse(*width), *idx));
    // How many bits of each word are taken.
    let mut taken: Vec<u32> = Vec::new();
    let mut places: Vec<Option<Place>> = types.iter().map(|_| None).collect();
    for (width, idx) in widths {
        let place = if width > WORD_BITS {
            taken.extend([WORD_BITS; 2]);
            Place::TwoWords { word: taken.len() - 2 }
        } else {
            let word = taken.iter().position(|bits| bits + width <= WORD_BITS);
            let word = word.unwrap_or(taken.len());
            if word == taken.len() {
                taken.push(0);
            }
            let shift = taken[word];
            taken[word] += width;
            match is_text(&types[idx]) {
                true => Place::Text { strings: Box::default(), word, shift },
                false => Place::Bits { width, word, shift },
            }
        };
        places[idx] = Some(place);
    }
    let columns = types.iter().cloned().zip(places);
    let columns: Option<Vec<Column>> =
        columns.map(|(data_type, place)| Some(Column { data_type, place: place? })).collect();
    (taken.len() <= 6).then_some((columns?, taken.len()))
}

/// Texts as views, whatever they are kept as; other columns as they are.
fn as_views(column: &ArrayRef) -> Result<ArrayRef> {
    Ok(match column.data_type() {
        DataType::Utf8 | DataType::LargeUtf8 => cast_to_views(column)?,
        _ => Arc::clone(column),
    })
}

impl GroupKeys {
    /// Whether keys of these types can be packed.
    pub(super) fn can_hold(types: &[DataType]) -> bool {
        layout(types).is_some()
    }

    /// An empty table.
    ///
    /// # Errors
    /// If the types cannot be packed.
    pub(super) fn new(types: &[DataType]) -> Result<Self> {
        let Some((columns, word_count)) = layout(types) else {
            return internal_err!("cannot pack group keys of types {types:?}");
        };
        let table = match (columns.as_slice(), word_count) {
            ([Column { place: Place::Text { .. }, .. }], _) => {
                Table::StringInterner(Box::default())
            }
            (_, 1) => Table::One(Packed::default()),
            (_, 2) => Table::Two(Packed::default()),
            (_, 3) => Table::Three(Packed::default()),
            (_, 4) => Table::Four(Packed::default()),
            _ => Table::Six(Packed::default()),
        };
        Ok(GroupKeys { columns, table, row_nulls: Vec::new() })
    }

    /// How many groups there are.
    pub(super) fn len(&self) -> usize {
        of_table!(&self.table, packed => packed.keys.len(), strings => strings.len())
    }

    /// How many strings there are in each column of strings, and how many groups.
    pub(super) fn lens(&self) -> Vec<usize> {
        let strings = self.columns.iter().filter_map(|column| match &column.place {
            Place::Text { strings, .. } => Some(strings.len()),
            _ => None,
        });
        strings.chain([self.len()]).collect()
    }

    /// Makes room for so many, if the table is new.
    pub(super) fn reserve(&mut self, lens: &[usize]) {
        let mut lens = lens.iter();
        for column in &mut self.columns {
            if let Place::Text { strings, .. } = &mut column.place
                && let Some(len) = lens.next()
            {
                strings.reserve(*len);
            }
        }
        let Some(len) = lens.next() else { return };
        of_table!(
            &mut self.table,
            packed => {
                packed.slots.reserve(*len);
                packed.keys.reserve(*len);
            },
            strings => strings.reserve(*len)
        );
    }

    /// Bytes that are held.
    pub(super) fn size(&self) -> usize {
        let strings = self.columns.iter().map(|column| match &column.place {
            Place::Text { strings, .. } => strings.size(),
            _ => 0,
        });
        strings.sum::<usize>()
            + of_table!(&self.table, packed => packed.size(), strings => strings.size())
    }

    /// The group of each row, by its number.
    pub(super) fn intern(&mut self, columns: &[ArrayRef], groups: &mut Vec<usize>) -> Result<()> {
        groups.clear();
        let columns = columns.iter().map(as_views).collect::<Result<Vec<_>>>()?;
        let nulls = &mut self.row_nulls;
        of_table!(
            &mut self.table,
            packed => {
                packed.fill(&mut self.columns, &columns, nulls)?;
                packed.intern(&self.columns, nulls, groups)
            },
            strings => {
                let numbers = strings.intern(columns[0].as_string_view())?;
                groups.extend(numbers.iter().map(|number| *number as usize));
                Ok(())
            }
        )
    }

    /// From now on no group is added: the rows of one that is new have the number [`UNKNOWN`].
    pub(super) fn freeze(&mut self) {
        self.columns.iter_mut().for_each(|column| {
            if let Place::Text { strings, .. } = &mut column.place {
                strings.freeze();
            }
        });
        of_table!(&mut self.table, packed => packed.is_frozen = true, strings => strings.freeze());
    }

    /// Ends the growth of the table: its groups can now be picked, and no other looked up.
    pub(super) fn finish(&mut self) {
        for column in &mut self.columns {
            if let Place::Text { strings, .. } = &mut column.place {
                strings.finish();
            }
        }
        of_table!(
            &mut self.table,
            packed => (packed.slots, packed.direct, packed.row_keys) = Default::default(),
            strings => strings.finish()
        );
    }

    /// The keys of some groups as columns, once the table has grown to its end.
    pub(super) fn pick(&self, groups: &UInt32Array) -> Result<Vec<ArrayRef>> {
        of_table!(
            &self.table,
            packed => packed.pick(&self.columns, groups),
            strings => Ok(vec![cast(&take(strings.finished(), groups, None)?, &self.columns[0].data_type)?])
        )
    }

    /// The hash of each group's key, once the table has grown to its end.
    pub(super) fn hashes(&self, exchange: &Exchange) -> Result<Vec<u64>> {
        let mut hashes = Vec::with_capacity(self.len());
        for start in (0..self.len()).step_by(HASHED_AT_ONCE) {
            let end = self.len().min(start + HASHED_AT_ONCE);
            let groups = UInt32Array::from_iter_values(start as u32..end as u32);
            hashes.extend(exchange.hash(&self.pick(&groups)?)?);
        }
        Ok(hashes)
    }
}

/// Sets the bits of each row's value in a word of its key.
#[inline]
fn add_bits<T: Copy, const N: usize>(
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
fn add_values<const N: usize>(
    keys: &mut [[u64; N]],
    column: &ArrayRef,
    half: u32,
    word: usize,
    shift: u32,
) -> Result<()> {
    let data = column.to_data();
    macro_rules! add {
        ($type:ty, $bits:expr) => {
            add_bits(
                keys,
                &data.buffers()[0].typed_data::<$type>()[data.offset()..],
                $bits,
                word,
                shift,
            )
        };
    }
    let width = width_of(column.data_type()).unwrap_or(0).min(WORD_BITS);
    match (column.data_type(), width) {
        (DataType::Boolean, _) => {
            column
                .as_boolean()
                .values()
                .set_indices()
                .for_each(|row| keys[row][word] |= 1 << shift);
        }
        // Both zeros are one.
        (DataType::Float32, _) => {
            add!(f32, |value: f32| if value == 0.0 { 0 } else { u64::from(value.to_bits()) });
        }
        (DataType::Float64, _) => {
            add!(f64, |value: f64| if value == 0.0 { 0 } else { value.to_bits() });
        }
        (DataType::Decimal128(..), _) if half == 0 => add!(i128, |value: i128| value as u64),
        (DataType::Decimal128(..), _) => add!(i128, |value: i128| (value >> WORD_BITS) as u64),
        (_, 8) => add!(u8, u64::from),
        (_, 16) => add!(u16, u64::from),
        (_, 32) => add!(u32, u64::from),
        (_, 64) => add!(u64, |value: u64| value),
        (other, _) => return internal_err!("cannot pack a group key of type {other}"),
    }
    if let Some(valid) = column.nulls().filter(|nulls| nulls.null_count() > 0) {
        let others = !(u64::MAX >> (WORD_BITS - width) << shift);
        (!valid.inner()).set_indices().for_each(|row| keys[row][word] &= others);
    }
    Ok(())
}

/// Keys, their NULLs if there are any, and places for their groups, [`STRIDE`] rows at a time.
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

/// A hash table of keys of N words.
#[derive(Debug, Default)]
struct Packed<const N: usize> {
    slots: HashIndex,
    /// Of each group.
    keys: Vec<[u64; N]>,
    /// Which columns of a group's key are NULL; empty until there is a NULL.
    nulls: Vec<u64>,
    row_keys: Vec<[u64; N]>,
    direct: PerfectHash,
    /// Rows that were looked up, and with how many of them it is seen whether positions would do.
    row_count: usize,
    direct_due: usize,
    is_frozen: bool,
}

impl<const N: usize> Packed<N> {
    fn size(&self) -> usize {
        self.slots.size()
            + (self.keys.capacity() + self.row_keys.capacity()) * size_of::<[u64; N]>()
            + self.nulls.capacity() * size_of::<u64>()
            + self.direct.size()
    }

    /// Packs the keys of rows, and marks which of them are NULL.
    fn fill(
        &mut self,
        places: &mut [Column],
        columns: &[ArrayRef],
        nulls: &mut Vec<u64>,
    ) -> Result<()> {
        let row_count = columns.first().map_or(0, |column| column.len());
        let keys = &mut self.row_keys;
        keys.clear();
        keys.resize(row_count, [0; N]);
        nulls.clear();
        for (idx, (column, array)) in places.iter_mut().zip(columns).enumerate() {
            match &mut column.place {
                Place::Bits { word, shift, .. } => {
                    add_values(keys, array, 0, *word, *shift)?;
                }
                Place::TwoWords { word } => {
                    add_values(keys, array, 0, *word, 0)?;
                    add_values(keys, array, 1, *word + 1, 0)?;
                }
                Place::Text { strings, word, shift } => {
                    let numbers = strings.intern(array.as_string_view())?;
                    add_bits(keys, numbers, u64::from, *word, *shift);
                    // NULL has a number of its own.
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

    /// Looks up the keys of rows and adds those that are new.
    fn intern(
        &mut self,
        columns: &[Column],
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
        if !self.direct.is_on() && self.row_count >= self.direct_due.max(DIRECT_FIRST) {
            self.direct_due = self.row_count * DIRECT_FACTOR;
            if self.keys.len() * DIRECT_ROWS_PER_GROUP_MIN <= self.row_count {
                let columns: Vec<Bits> = columns.iter().flat_map(Column::bits).collect();
                let is_plain = |group: usize| self.nulls.get(group).is_none_or(|nulls| *nulls == 0);
                self.direct = PerfectHash::new(&columns, &self.keys, is_plain).unwrap_or_default();
            }
        }
        match self.direct.is_on() {
            true => self.by_position(&row_keys, row_nulls, groups)?,
            false if row_nulls.is_empty() && has_runs(&row_keys) => {
                self.by_runs(&mut row_keys, groups)?
            }
            false => self.by_hash(&row_keys, row_nulls, groups)?,
        }
        self.row_keys = row_keys;
        Ok(())
    }

    /// Looks up only the first key of each run of equal ones.
    fn by_runs(&mut self, keys: &mut [[u64; N]], groups: &mut [usize]) -> Result<()> {
        // The lengths of runs cannot be predicted, so there is no branch on them.
        let (mut run, mut previous) = (0_usize, keys[0]);
        for (row, group) in groups.iter_mut().enumerate() {
            let key = keys[row];
            run = run.wrapping_add(usize::from(!same(&key, &previous)));
            (keys[run], *group, previous) = (key, run, key);
        }
        let mut run_groups = vec![0; run + 1];
        self.by_hash(&keys[..=run], &[], &mut run_groups)?;
        groups.iter_mut().for_each(|group| *group = run_groups[*group]);
        Ok(())
    }

    fn by_position(
        &mut self,
        row_keys: &[[u64; N]],
        row_nulls: &[u64],
        groups: &mut [usize],
    ) -> Result<()> {
        let mut outside = 0;
        for (keys, nulls, groups) in strides(row_keys, row_nulls, groups) {
            let is_complete = self.direct.look_up(keys, groups);
            if is_complete && nulls.is_empty() {
                continue;
            }
            for (idx, (group, key)) in groups.iter_mut().zip(keys).enumerate() {
                let nulls = nulls.get(idx).copied().unwrap_or(0);
                if *group == usize::MAX || nulls != 0 {
                    outside += 1;
                    *group = self.find_or_add(key, nulls, hash_of(key, nulls))?;
                    if nulls == 0 {
                        self.direct.put(self.direct.position(key), *group);
                    }
                }
            }
        }
        if outside > row_keys.len() / DIRECT_OUTSIDE_MAX {
            self.direct = PerfectHash::default();
        }
        Ok(())
    }

    fn by_hash(
        &mut self,
        row_keys: &[[u64; N]],
        row_nulls: &[u64],
        groups: &mut [usize],
    ) -> Result<()> {
        let mut candidates = [0; STRIDE];
        let mut hashes = [0; STRIDE];
        for (keys, nulls, groups) in strides(row_keys, row_nulls, groups) {
            for (hash, key) in hashes.iter_mut().zip(keys) {
                *hash = hash_of(key, 0);
                self.slots.prefetch(*hash);
            }
            for (hash, nulls) in hashes.iter_mut().zip(nulls) {
                *hash ^= hash_of_nulls(*nulls);
            }
            self.slots.candidates(&hashes[..keys.len()], &mut candidates);
            if self.slots.are_far() {
                for candidate in &candidates[..keys.len()] {
                    prefetch(&self.keys, (*candidate as usize).saturating_sub(1));
                }
            }
            let candidates = &mut candidates[..keys.len()];
            if self.nulls.is_empty() && nulls.is_empty() {
                let known = self.keys.as_slice();
                for (candidate, key) in candidates.iter_mut().zip(keys) {
                    // Where there is none, the first key is as good as any.
                    let found = (*candidate as usize).saturating_sub(1);
                    let is_it = known.get(found).is_some_and(|known| same(known, key));
                    *candidate = select_unpredictable(is_it, *candidate, 0);
                }
            } else {
                for (idx, candidate) in candidates.iter_mut().enumerate() {
                    let (found, nulls) = (*candidate as usize, nulls.get(idx).copied());
                    let is_it = found != 0 && self.is_it(found - 1, &keys[idx], nulls.unwrap_or(0));
                    *candidate = if is_it { *candidate } else { 0 };
                }
            }
            for (group, candidate) in groups.iter_mut().zip(&*candidates) {
                *group = candidate.wrapping_sub(1) as usize;
            }
            if !candidates.contains(&0) {
                continue;
            }
            for &row in
                positions(candidates.iter().map(|candidate| *candidate == 0), &mut [0; STRIDE])
            {
                let row = usize::from(row);
                groups[row] = self.find_or_add(
                    &keys[row],
                    nulls.get(row).copied().unwrap_or(0),
                    hashes[row],
                )?;
            }
        }
        Ok(())
    }

    #[inline]
    fn is_it(&self, group: usize, key: &[u64; N], nulls: u64) -> bool {
        same(&self.keys[group], key)
            && nulls == if self.nulls.is_empty() { 0 } else { self.nulls[group] }
    }

    #[inline(always)]
    fn find_or_add(&mut self, key: &[u64; N], nulls: u64, hash: u64) -> Result<usize> {
        let slot = match self.slots.probe(hash, |group| self.is_it(group, key, nulls)) {
            Ok(group) => return Ok(group as usize),
            Err(_) if self.is_frozen => return Ok(UNKNOWN as usize),
            Err(slot) => slot,
        };
        let group = self.keys.len();
        self.slots.add_at(slot, hash, group)?;
        self.keys.push(*key);
        if nulls != 0 || !self.nulls.is_empty() {
            self.nulls.resize(group, 0);
            self.nulls.push(nulls);
        }
        Ok(group)
    }

    /// The keys of some groups as columns.
    fn pick(&self, columns: &[Column], groups: &UInt32Array) -> Result<Vec<ArrayRef>> {
        let groups = groups.values();
        let keys: Vec<[u64; N]> = groups.iter().map(|group| self.keys[*group as usize]).collect();
        let is_null = |idx: usize, group: u32| (self.nulls[group as usize] >> idx) & 1 == 1;
        let each = |(idx, column): (usize, &Column)| {
            let has_nulls =
                !self.nulls.is_empty() && groups.iter().any(|group| is_null(idx, *group));
            let nulls = has_nulls.then(|| {
                let is_valid = |row: usize| !is_null(idx, groups[row]);
                NullBuffer::new(BooleanBuffer::collect_bool(groups.len(), is_valid))
            });
            column.unpacked(&keys, nulls)
        };
        columns.iter().enumerate().map(each).collect()
    }
}

/// Equality without branches or a call of `memcmp`.
#[inline(always)]
fn same<const N: usize>(one: &[u64; N], other: &[u64; N]) -> bool {
    (0..N).fold(0, |differing, word| differing | (one[word] ^ other[word])) == 0
}

/// Whether at least half of the first keys repeat the one before.
fn has_runs<const N: usize>(keys: &[[u64; N]]) -> bool {
    let Some(first) = keys.get(..RUN_SAMPLE) else { return false };
    first.windows(2).filter(|pair| same(&pair[0], &pair[1])).count() * 2 >= RUN_SAMPLE
}

#[inline]
fn hash_of<const N: usize>(key: &[u64; N], nulls: u64) -> u64 {
    key.iter().fold(HASH_START, |hash, word| mix(hash, *word)) ^ hash_of_nulls(nulls)
}

#[inline]
fn hash_of_nulls(nulls: u64) -> u64 {
    nulls.wrapping_mul(HASH_FACTOR)
}

impl Column {
    /// Where its bits stand.
    fn bits(&self) -> Vec<Bits> {
        match self.place {
            Place::Bits { width, word, shift } => vec![Bits { word, shift, width }],
            Place::Text { word, shift, .. } => vec![Bits { word, shift, width: u32::BITS }],
            Place::TwoWords { word } => {
                [word, word + 1].map(|word| Bits { word, shift: 0, width: WORD_BITS }).to_vec()
            }
        }
    }

    /// The values of this column in packed keys.
    fn unpacked<const N: usize>(
        &self,
        keys: &[[u64; N]],
        nulls: Option<NullBuffer>,
    ) -> Result<ArrayRef> {
        let buffer = match &self.place {
            Place::Text { strings, word, shift } => {
                let numbers = keys.iter().map(|key| (key[*word] >> *shift) as u32);
                let (numbers, dictionary) =
                    (UInt32Array::from_iter_values(numbers), strings.finished());
                let strings = cast(&take(dictionary, &numbers, None)?, &self.data_type)?;
                if dictionary.len() * CODED_ROWS_MIN > numbers.len() {
                    return Ok(strings);
                }
                let rows = numbers.values().clone();
                return Ok(Codes { dictionary: Arc::clone(dictionary), rows }.attach(strings));
            }
            Place::TwoWords { word } => Buffer::from_iter(keys.iter().map(|key| {
                (i128::from(key[*word + 1] as i64) << WORD_BITS) | i128::from(key[*word])
            })),
            Place::Bits { width, word, shift } => {
                let values = keys.iter().map(|key| key[*word] >> *shift);
                match width {
                    1 => values.map(|value| value & 1 == 1).collect::<BooleanBuffer>().into_inner(),
                    8 => values.map(|value| value as u8).collect(),
                    16 => values.map(|value| value as u16).collect(),
                    32 => values.map(|value| value as u32).collect(),
                    _ => values.collect(),
                }
            }
        };
        let data = ArrayData::builder(self.data_type.clone()).len(keys.len()).add_buffer(buffer);
        Ok(make_array(data.nulls(nulls).build()?))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeSet, HashMap};

    use datafusion::arrow::array::{
        BooleanArray, Decimal128Array, Float64Array, Int64Array, StringViewArray,
    };
    use datafusion::arrow::util::display::array_value_to_string;

    use super::*;

    /// Columns of every kind of place, with NULL in most.
    fn columns(start: u64, count: u64) -> Vec<ArrayRef> {
        let rows = || start..start + count;
        let some = |row: u64, share: u64| !row.is_multiple_of(share);
        let text = |row: u64| match row % 4 {
            0 => "short".to_string(),
            1 => format!("text {}", row % 97),
            _ => format!("a text that is longer than a view, {} times", row % 1013),
        };
        let double = |row: u64| [0.0, -0.0, f64::NAN, 1.5][row as usize % 4];
        vec![
            Arc::new(
                rows().map(|row| some(row, 7).then_some(row as i64 % 503)).collect::<Int64Array>(),
            ),
            Arc::new(
                rows().map(|row| some(row, 5).then(|| text(row))).collect::<StringViewArray>(),
            ),
            Arc::new(
                rows().map(|row| some(row, 3).then_some(row % 2 == 0)).collect::<BooleanArray>(),
            ),
            Arc::new(rows().map(|row| Some(double(row))).collect::<Float64Array>()),
            Arc::new(
                rows()
                    .map(|row| some(row, 11).then_some((i128::from(row) % 13 - 6) << 70))
                    .collect::<Decimal128Array>(),
            ),
        ]
    }

    fn written(columns: &[ArrayRef], row: usize) -> String {
        let value = |column: &ArrayRef| array_value_to_string(column, row).expect("a value");
        let values = columns.iter().map(|column| match column.is_null(row) {
            true => "NULL".to_string(),
            false => value(column).replace("-0.0", "0.0"),
        });
        values.collect::<Vec<_>>().join("|")
    }

    #[test]
    fn groups_are_those_of_a_map() {
        // Which columns make the key: from one text to four words of everything.
        for picked in
            [&[0][..], &[1], &[2], &[3], &[4], &[0, 1], &[1, 2, 3], &[0, 2, 3], &[1, 4], &[0, 3, 4]]
        {
            let pick = |start| {
                let all = columns(start, 9_000);
                picked.iter().map(|idx| Arc::clone(&all[*idx])).collect::<Vec<_>>()
            };
            let types: Vec<DataType> =
                pick(0).iter().map(|column| column.data_type().clone()).collect();
            let mut keys = GroupKeys::new(&types).expect("these can be packed");
            let exchange = Exchange::new(None, types.len()).expect("by all of them");
            let (mut known, mut groups) = (HashMap::new(), Vec::new());
            let mut hash_of = HashMap::new();
            for start in [0, 5_000, 100_000, 0, 0, 3_000, 200_000] {
                let rows = pick(start);
                keys.intern(&rows, &mut groups).expect("groups");
                for (row, group) in groups.iter().enumerate() {
                    let expected = *known.entry(written(&rows, row)).or_insert(*group);
                    assert_eq!(*group, expected, "{picked:?}, row {row}");
                }
                let hashes = exchange.hash(&rows).expect("hashes");
                for (group, hash) in groups.iter().zip(hashes) {
                    assert_eq!(*hash_of.entry(*group).or_insert(hash), hash);
                }
            }
            assert_eq!(keys.len(), known.len());
            keys.freeze();
            let rows = pick(204_000);
            keys.intern(&rows, &mut groups).expect("groups");
            for (row, group) in groups.iter().enumerate() {
                let expected = known.get(&written(&rows, row)).copied();
                assert_eq!(*group, expected.unwrap_or(UNKNOWN as usize), "{picked:?}, row {row}");
            }
            assert_eq!(keys.len(), known.len());
            let numbers: BTreeSet<usize> = known.values().copied().collect();
            assert!(numbers.into_iter().eq(0..keys.len()), "each group has its own number");
            keys.finish();
            let all = UInt32Array::from_iter_values(0..keys.len() as u32);
            let given = keys.pick(&all).expect("columns");
            for (group, hash) in keys.hashes(&exchange).expect("hashes").into_iter().enumerate() {
                assert_eq!(hash_of[&group], hash);
            }
            assert_eq!(
                given.iter().map(|column| column.data_type().clone()).collect::<Vec<_>>(),
                types
            );
            for (key, group) in known {
                assert_eq!(written(&given, group), key, "{picked:?}");
            }
        }
    }

    #[test]
    fn strings_with_codes_have_the_groups_of_those_without() {
        let text =
            |row: u64| (!row.is_multiple_of(7)).then(|| format!("a long text: {}", row % 90));
        let strings: ArrayRef = Arc::new((0..5_000).map(text).collect::<StringViewArray>());
        let numbers: ArrayRef = Arc::new((0..5_000).map(|row| row % 13).collect::<Int64Array>());
        let flag = |row: u64| Some(["yes", "no"][usize::from(row.is_multiple_of(3))]);
        let flags: ArrayRef = Arc::new((0..5_000).map(flag).collect::<StringViewArray>());
        let others: ArrayRef =
            Arc::new((0..5_000).map(|row| flag(row / 2)).collect::<StringViewArray>());
        for columns in [vec![Arc::clone(&strings)], vec![numbers, strings], vec![flags, others]] {
            let types: Vec<_> = columns.iter().map(|column| column.data_type().clone()).collect();
            let coded = |one: &ArrayRef| match Codes::compute(one, 256) {
                Some(codes) => codes.into_array().expect("takes"),
                None => Arc::clone(one),
            };
            let coded: Vec<ArrayRef> = columns.iter().map(coded).collect();
            assert!(coded.iter().any(|one| Codes::find(one).is_some()));
            let [with, without] = [&coded, &columns].map(|columns| {
                let (mut keys, mut groups) = (GroupKeys::new(&types).expect("keys"), Vec::new());
                // Often enough for groups to have positions.
                for _ in 0..12 {
                    keys.intern(columns, &mut groups).expect("groups");
                }
                groups
            });
            assert_eq!(with, without);
        }
    }

    #[test]
    fn numbers_of_a_dense_range_keep_their_groups() {
        let mut keys = GroupKeys::new(&[DataType::Int64]).expect("keys");
        let (mut known, mut groups) = (HashMap::new(), Vec::new());
        for start in (0..800_000).step_by(8_000) {
            let numbers = start..start + 8_000;
            let numbers: Int64Array = numbers.map(|number| number * 7_919 % 100_003).collect();
            keys.intern(&[Arc::new(numbers.clone())], &mut groups).expect("groups");
            for (number, group) in numbers.values().iter().zip(&groups) {
                assert_eq!(*known.entry(*number).or_insert(*group), *group, "{number}");
            }
        }
        assert_eq!(keys.len(), known.len());
        assert!(matches!(&keys.table, Table::One(packed) if packed.direct.is_on()));
    }

    #[test]
    fn runs_of_equal_keys_keep_their_groups() {
        let mut keys = GroupKeys::new(&[DataType::Int64]).expect("keys");
        let numbers: Int64Array = (0..3_000).map(|row| (row / 3 % 700) << 40).collect();
        let mut groups = Vec::new();
        keys.intern(&[Arc::new(numbers)], &mut groups).expect("groups");
        assert!(groups.into_iter().eq((0..3_000).map(|row| row / 3 % 700)));
    }

    #[test]
    fn what_cannot_be_packed_is_refused() {
        let wide = DataType::Decimal128(38, 0);
        assert!(!GroupKeys::can_hold(&[]));
        assert!(!GroupKeys::can_hold(&[wide.clone(), wide.clone(), wide, DataType::Int8]));
        assert!(!GroupKeys::can_hold(&[DataType::Binary]));
        assert!(GroupKeys::can_hold(&vec![DataType::Boolean; 64]));
        assert!(!GroupKeys::can_hold(&vec![DataType::Boolean; 65]));
    }
}
