//! Group key lookup: maps each row to the index of its group, for keys that can be packed.
//!
//! Equality is the same as for GROUP BY elsewhere: all NULLs are equal, -0.0 equals 0.0, and each
//! NaN bit pattern equals only itself.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, UInt32Array};
use datafusion::arrow::compute::{cast, take};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Result, internal_err};
use swath_common::string_interner::StringInterner;
use swath_common::values::dictionary_codes::cast_to_views;

use super::key_layout::{KeyColumn, Placement, compute_layout};
use super::packed_table::PackedTable;
use super::partitioning::KeyHasher;

/// The number of groups whose keys are unpacked and hashed at once.
const HASH_BATCH_GROUPS: usize = 8192;

/// Assigns each distinct key a group index, from 0 and roughly in order of first appearance.
#[derive(Debug)]
pub(super) struct GroupKeys {
    columns: Vec<KeyColumn>,
    table: KeyTable,
    /// The NULL mask of each row of the current batch, with a bit for each fixed-width column. It
    /// is empty if those columns have no NULL.
    row_nulls: Vec<u64>,
}

#[derive(Debug)]
enum KeyTable {
    /// A single string column, whose string ids are the group indices.
    StringInterner(Box<StringInterner>),
    One(PackedTable<1>),
    Two(PackedTable<2>),
    Three(PackedTable<3>),
    Four(PackedTable<4>),
    /// Also used for keys of five words.
    Six(PackedTable<6>),
}

/// Evaluates the first expression for a packed table of any width, or the second for an interner.
macro_rules! match_table {
    ($table:expr, $packed:ident => $then:expr, $strings:ident => $other:expr) => {
        match $table {
            KeyTable::StringInterner($strings) => $other,
            KeyTable::One($packed) => $then,
            KeyTable::Two($packed) => $then,
            KeyTable::Three($packed) => $then,
            KeyTable::Four($packed) => $then,
            KeyTable::Six($packed) => $then,
        }
    };
}

/// Converts strings to string views, and returns other columns unchanged.
fn as_views(column: &ArrayRef) -> Result<ArrayRef> {
    Ok(match column.data_type() {
        DataType::Utf8 | DataType::LargeUtf8 => cast_to_views(column)?,
        _ => Arc::clone(column),
    })
}

impl GroupKeys {
    /// Whether keys of these types can be packed.
    pub(super) fn can_pack(types: &[DataType]) -> bool {
        compute_layout(types).is_some()
    }

    /// An empty table.
    ///
    /// # Errors
    /// If the types cannot be packed.
    pub(super) fn new(types: &[DataType]) -> Result<Self> {
        let Some((columns, word_count)) = compute_layout(types) else {
            return internal_err!("cannot pack group keys of types {types:?}");
        };
        let table = match (columns.as_slice(), word_count) {
            ([KeyColumn { placement: Placement::StringId { .. }, .. }], _) => {
                KeyTable::StringInterner(Box::default())
            }
            (_, 1) => KeyTable::One(PackedTable::default()),
            (_, 2) => KeyTable::Two(PackedTable::default()),
            (_, 3) => KeyTable::Three(PackedTable::default()),
            (_, 4) => KeyTable::Four(PackedTable::default()),
            _ => KeyTable::Six(PackedTable::default()),
        };
        Ok(GroupKeys { columns, table, row_nulls: Vec::new() })
    }

    /// The number of groups.
    pub(super) fn len(&self) -> usize {
        match_table!(&self.table, packed => packed.keys.len(), strings => strings.len())
    }

    /// The number of distinct strings in each string column, followed by the number of groups.
    pub(super) fn entry_counts(&self) -> Vec<usize> {
        let strings = self.columns.iter().filter_map(|column| match &column.placement {
            Placement::StringId { strings, .. } => Some(strings.len()),
            _ => None,
        });
        strings.chain([self.len()]).collect()
    }

    /// Preallocates for counts in the form of [`Self::entry_counts`]. String interners do so only
    /// while they are empty.
    pub(super) fn preallocate(&mut self, entry_counts: &[usize]) {
        let mut entry_counts = entry_counts.iter();
        for column in &mut self.columns {
            if let Placement::StringId { strings, .. } = &mut column.placement
                && let Some(len) = entry_counts.next()
            {
                strings.reserve(*len);
            }
        }
        let Some(len) = entry_counts.next() else { return };
        match_table!(
            &mut self.table,
            packed => {
                packed.slots.reserve(*len);
                packed.keys.reserve(*len);
            },
            strings => strings.reserve(*len)
        );
    }

    /// The allocated bytes.
    pub(super) fn size(&self) -> usize {
        let strings = self.columns.iter().map(|column| match &column.placement {
            Placement::StringId { strings, .. } => strings.size(),
            _ => 0,
        });
        strings.sum::<usize>()
            + match_table!(&self.table, packed => packed.size(), strings => strings.size())
    }

    /// Sets `groups` to the group index of each row, adding the keys that are new.
    pub(super) fn intern(&mut self, columns: &[ArrayRef], groups: &mut Vec<usize>) -> Result<()> {
        self.intern_hashed(columns, &[], groups)
    }

    /// Like [`Self::intern`]. A single string key may bring the `string_hashes` of its chunk.
    pub(super) fn intern_hashed(
        &mut self,
        columns: &[ArrayRef],
        string_hashes: &[u32],
        groups: &mut Vec<usize>,
    ) -> Result<()> {
        groups.clear();
        let columns = columns.iter().map(as_views).collect::<Result<Vec<_>>>()?;
        let nulls = &mut self.row_nulls;
        match_table!(
            &mut self.table,
            packed => {
                packed.pack_rows(&mut self.columns, &columns, nulls)?;
                packed.intern(&self.columns, nulls, groups)
            },
            strings => {
                let ids = strings.intern_hashed(columns[0].as_string_view(), string_hashes)?;
                groups.extend(ids.iter().map(|id| *id as usize));
                Ok(())
            }
        )
    }

    /// Stops adding groups: a row with a new key gets the index
    /// [`UNKNOWN`](swath_common::hash_index::UNKNOWN).
    pub(super) fn freeze(&mut self) {
        self.columns.iter_mut().for_each(|column| {
            if let Placement::StringId { strings, .. } = &mut column.placement {
                strings.freeze();
            }
        });
        match_table!(
            &mut self.table,
            packed => packed.is_frozen = true,
            strings => strings.freeze()
        );
    }

    /// Frees the lookup structures. Keys can be gathered afterwards, but no longer interned.
    pub(super) fn finish(&mut self) {
        for column in &mut self.columns {
            if let Placement::StringId { strings, .. } = &mut column.placement {
                strings.finish();
            }
        }
        match_table!(
            &mut self.table,
            packed => (packed.slots, packed.perfect_hash, packed.row_keys) = Default::default(),
            strings => strings.finish()
        );
    }

    /// The key columns of the groups at these indices. The table must be finished.
    pub(super) fn gather(&self, groups: &UInt32Array) -> Result<Vec<ArrayRef>> {
        match_table!(
            &self.table,
            packed => packed.gather(&self.columns, groups),
            strings => Ok(vec![cast(
                &take(strings.finished(), groups, None)?,
                &self.columns[0].data_type
            )?])
        )
    }

    /// The partitioning hash of each group's key. The table must be finished.
    pub(super) fn hashes(&self, hasher: &KeyHasher) -> Result<Vec<u64>> {
        let mut hashes = Vec::with_capacity(self.len());
        for start in (0..self.len()).step_by(HASH_BATCH_GROUPS) {
            let end = self.len().min(start + HASH_BATCH_GROUPS);
            let groups = UInt32Array::from_iter_values(start as u32..end as u32);
            hashes.extend(hasher.hash(&self.gather(&groups)?)?);
        }
        Ok(hashes)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeSet, HashMap};

    use datafusion::arrow::array::{
        BooleanArray, Decimal128Array, Float64Array, Int64Array, StringViewArray,
    };
    use datafusion::arrow::util::display::array_value_to_string;
    use swath_common::hash_index::{HASH_START, UNKNOWN, mix};
    use swath_common::values::dictionary_codes::Codes;

    use super::*;

    /// Columns with every kind of placement, most of them with NULLs.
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

    fn format_key(columns: &[ArrayRef], row: usize) -> String {
        let value = |column: &ArrayRef| array_value_to_string(column, row).expect("a value");
        let values = columns.iter().map(|column| match column.is_null(row) {
            true => "NULL".to_string(),
            false => value(column).replace("-0.0", "0.0"),
        });
        values.collect::<Vec<_>>().join("|")
    }

    #[test]
    fn groups_match_a_hash_map() {
        // The columns of the key, from a single one to four words of mixed types.
        for key_columns in
            [&[0][..], &[1], &[2], &[3], &[4], &[0, 1], &[1, 2, 3], &[0, 2, 3], &[1, 4], &[0, 3, 4]]
        {
            let key_rows = |start| {
                let all = columns(start, 9_000);
                key_columns.iter().map(|idx| Arc::clone(&all[*idx])).collect::<Vec<_>>()
            };
            let types: Vec<DataType> =
                key_rows(0).iter().map(|column| column.data_type().clone()).collect();
            let mut keys = GroupKeys::new(&types).expect("these can be packed");
            let hasher = KeyHasher::new(None, types.len()).expect("hashes all keys");
            let (mut known, mut groups) = (HashMap::new(), Vec::new());
            let mut group_hashes = HashMap::new();
            for start in [0, 5_000, 100_000, 0, 0, 3_000, 200_000] {
                let rows = key_rows(start);
                keys.intern(&rows, &mut groups).expect("groups");
                for (row, group) in groups.iter().enumerate() {
                    let expected = *known.entry(format_key(&rows, row)).or_insert(*group);
                    assert_eq!(*group, expected, "{key_columns:?}, row {row}");
                }
                let hashes = hasher.hash(&rows).expect("hashes");
                for (group, hash) in groups.iter().zip(hashes) {
                    assert_eq!(*group_hashes.entry(*group).or_insert(hash), hash);
                }
            }
            assert_eq!(keys.len(), known.len());
            keys.freeze();
            let rows = key_rows(204_000);
            keys.intern(&rows, &mut groups).expect("groups");
            for (row, group) in groups.iter().enumerate() {
                let expected = known.get(&format_key(&rows, row)).copied();
                assert_eq!(
                    *group,
                    expected.unwrap_or(UNKNOWN as usize),
                    "{key_columns:?}, row {row}"
                );
            }
            assert_eq!(keys.len(), known.len());
            let indices: BTreeSet<usize> = known.values().copied().collect();
            assert!(indices.into_iter().eq(0..keys.len()), "each group has its own index");
            keys.finish();
            let all = UInt32Array::from_iter_values(0..keys.len() as u32);
            let unpacked = keys.gather(&all).expect("columns");
            for (group, hash) in keys.hashes(&hasher).expect("hashes").into_iter().enumerate() {
                assert_eq!(group_hashes[&group], hash);
            }
            assert_eq!(
                unpacked.iter().map(|column| column.data_type().clone()).collect::<Vec<_>>(),
                types
            );
            for (key, group) in known {
                assert_eq!(format_key(&unpacked, group), key, "{key_columns:?}");
            }
        }
    }

    #[test]
    fn dictionary_codes_do_not_change_groups() {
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
            let encoded = |array: &ArrayRef| match Codes::compute(array, 256) {
                Some(codes) => codes.into_array().expect("an array"),
                None => Arc::clone(array),
            };
            let encoded: Vec<ArrayRef> = columns.iter().map(encoded).collect();
            assert!(encoded.iter().any(|array| Codes::find(array).is_some()));
            let [with, without] = [&encoded, &columns].map(|columns| {
                let (mut keys, mut groups) = (GroupKeys::new(&types).expect("keys"), Vec::new());
                // Enough rows for perfect hashing to start.
                for _ in 0..12 {
                    keys.intern(columns, &mut groups).expect("groups");
                }
                groups
            });
            assert_eq!(with, without);
        }
    }

    #[test]
    fn perfect_hashing_keeps_the_groups_of_dense_integers() {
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
        assert!(matches!(&keys.table, KeyTable::One(packed) if packed.perfect_hash.is_enabled()));
    }

    #[test]
    fn large_tables_number_groups_in_order_of_appearance() {
        let mut keys = GroupKeys::new(&[DataType::Int64, DataType::Utf8View]).expect("keys");
        let (mut known, mut groups) = (HashMap::new(), Vec::new());
        // Most keys are new at first, and known later. NULLs appear in some batches.
        for seed in 0..16 {
            let draw = |row: u64| {
                let rank = mix(mix(HASH_START, seed), row) % 20_000;
                let is_valid = seed % 6 < 5 || !row.is_multiple_of(9);
                (is_valid.then_some((rank as i64 % 3) << 40), rank.to_string())
            };
            let (numbers, strings): (Vec<_>, Vec<_>) = (0..4_000).map(draw).unzip();
            let columns: [ArrayRef; 2] =
                [Arc::new(Int64Array::from(numbers)), Arc::new(StringViewArray::from(strings))];
            keys.intern(&columns, &mut groups).expect("groups");
            for (key, group) in (0..4_000).map(draw).zip(&groups) {
                let next = known.len();
                assert_eq!(*group, *known.entry(key).or_insert(next));
            }
        }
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
    fn keys_that_cannot_be_packed_are_rejected() {
        let wide = DataType::Decimal128(38, 0);
        assert!(!GroupKeys::can_pack(&[]));
        assert!(!GroupKeys::can_pack(&[wide.clone(), wide.clone(), wide, DataType::Int8]));
        assert!(!GroupKeys::can_pack(&[DataType::Binary]));
        assert!(GroupKeys::can_pack(&vec![DataType::Boolean; 64]));
        assert!(!GroupKeys::can_pack(&vec![DataType::Boolean; 65]));
    }
}
