//! The equality keys of a range join, as dense group numbers.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, DynComparator, RecordBatch, UInt32Array, make_comparator,
};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::compute::{SortOptions, take_arrays};
use datafusion::arrow::datatypes::{Int64Type, StringViewType};
use datafusion::common::hash_utils::{RandomState, create_hashes};
use datafusion::common::{JoinSide, NullEquality, Result};
use swath_common::hash_index::HashIndex;
use swath_common::parallel::{map_in_parallel, split_rows};
use swath_common::values::dictionary_codes::Codes;

use super::condition::JoinSpec;

/// The group of a row that cannot match.
pub(super) const NO_GROUP: u32 = u32::MAX;
/// How many rows [`estimate_rows_per_key`] samples.
const SAMPLE_ROWS: usize = 1 << 14;
/// Strings up to this length lie within their view.
const INLINE_LEN_BYTES: u32 = 12;

/// The distinct keys of the build side. Without keys, all rows are in group 0.
#[derive(Default)]
pub(super) struct KeyGroups {
    /// For each shard, its table and the number of its first group.
    tables: Vec<(HashIndex, u32)>,
    distinct: Vec<ArrayRef>,
}

/// The rows whose keys have some of the hashes. Its groups follow those of the previous shard.
pub(super) struct Shard {
    /// Each row and its group, counted from the first of the shard.
    pub(super) rows: Vec<(u32, u32)>,
    pub(super) group_count: usize,
}

/// The tables use the bits of a hash as they are, so the shard depends on a mix of them.
#[inline]
fn shard_of(hash: u64, count: usize) -> usize {
    ((hash.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32).wrapping_mul(count as u64) >> 32) as usize
}

impl KeyGroups {
    /// Numbers the keys of the `valid` rows, in a shard for each thread.
    pub(super) fn new(
        keys: &[ArrayRef],
        mut valid: BooleanBuffer,
        null_equality: NullEquality,
        thread_count: usize,
    ) -> Result<(Self, Vec<Shard>)> {
        if keys.is_empty() {
            let rows = valid.set_indices_u32().map(|row| (row, 0)).collect();
            return Ok((KeyGroups::default(), vec![Shard { rows, group_count: 1 }]));
        }
        if null_equality == NullEquality::NullEqualsNothing {
            for nulls in keys.iter().filter_map(|key| key.logical_nulls()) {
                valid = &valid & nulls.inner();
            }
        }
        let ranges = split_rows(valid.len(), thread_count);
        let (count, columns) = (ranges.len(), KeyEquality::all(keys, keys)?);
        // For each range of rows, the rows of each shard with their hashes.
        let parts = map_in_parallel(ranges, count, |rows| {
            let sliced_keys =
                Vec::from_iter(keys.iter().map(|key| key.slice(rows.start, rows.len())));
            let (hashes, mut shards) =
                (hash_keys(&sliced_keys, rows.len())?, vec![Vec::new(); count]);
            for idx in valid.slice(rows.start, rows.len()).set_indices() {
                shards[shard_of(hashes[idx], count)].push(((rows.start + idx) as u32, hashes[idx]));
            }
            Ok(shards)
        });
        let parts = parts.into_iter().collect::<Result<Vec<_>>>()?;
        let numbered = map_in_parallel((0..count).collect(), count, |shard| {
            number_keys(parts.iter().flat_map(|part| &part[shard]), &columns)
        });
        let (mut tables, mut shards, mut first_rows) = (Vec::new(), Vec::new(), Vec::new());
        for shard_result in numbered {
            let (table, rows, firsts) = shard_result?;
            tables.push((table, first_rows.len() as u32));
            shards.push(Shard { rows, group_count: firsts.len() });
            first_rows.extend(firsts);
        }
        let distinct = take_arrays(keys, &UInt32Array::from(first_rows), None)?;
        Ok((KeyGroups { tables, distinct }, shards))
    }

    fn count(&self) -> usize {
        self.distinct.first().map_or(1, |key| key.len())
    }

    /// The group of each `valid` row of the probe side. A short dictionary is looked up instead of
    /// its rows.
    pub(super) fn find(&self, keys: &[ArrayRef], valid: &BooleanBuffer) -> Result<Vec<u32>> {
        if keys.is_empty() {
            return Ok(single_group(valid));
        }
        if let [key] = keys
            && let Some(Codes { dictionary, rows }) = Codes::find(key)
            && dictionary.len() < rows.len()
            && dictionary.data_type() == key.data_type()
        {
            let all = BooleanBuffer::new_set(dictionary.len());
            let of_values = self.find(&[dictionary], &all)?;
            let mut groups = Vec::from_iter(rows.iter().map(|code| of_values[*code as usize]));
            (!valid).set_indices().for_each(|row| groups[row] = NO_GROUP);
            return Ok(groups);
        }
        let hashes = hash_keys(keys, valid.len())?;
        let columns = KeyEquality::all(&self.distinct, keys)?;
        let mut groups = vec![NO_GROUP; valid.len()];
        for row in valid.set_indices() {
            let (table, first) = &self.tables[shard_of(hashes[row], self.tables.len())];
            let is_equal = |local_group: usize| {
                columns.iter().all(|column| column.holds(*first as usize + local_group, row))
            };
            groups[row] = table
                .find(hashes[row], is_equal)
                .map_or(NO_GROUP, |local_group| first + local_group);
        }
        Ok(groups)
    }

    /// Bytes that are held, apart from string data, which is shared with the build side.
    pub(super) fn size(&self) -> usize {
        self.tables.iter().map(|(table, _)| table.size()).sum::<usize>()
            + self.count() * self.distinct.len() * size_of::<u128>()
    }
}

/// A table of the keys of some rows, each row with its group, and the first row of each group.
type Numbered = (HashIndex, Vec<(u32, u32)>, Vec<u32>);

fn number_keys<'a>(
    rows: impl Iterator<Item = &'a (u32, u64)>,
    columns: &[KeyEquality<'_>],
) -> Result<Numbered> {
    let (mut table, mut groups, mut first_rows) =
        (HashIndex::default(), Vec::new(), Vec::<u32>::new());
    table.prepare();
    for &(row, hash) in rows {
        let is_equal = |group: usize| {
            columns.iter().all(|column| column.holds(first_rows[group] as usize, row as usize))
        };
        let group = match table.find(hash, is_equal) {
            Some(group) => group,
            None => {
                table.add(hash, first_rows.len())?;
                first_rows.push(row);
                first_rows.len() as u32 - 1
            }
        };
        groups.push((row, group));
    }
    Ok((table, groups, first_rows))
}

fn single_group(valid: &BooleanBuffer) -> Vec<u32> {
    match valid.count_set_bits() == valid.len() {
        true => vec![0; valid.len()],
        false => valid.iter().map(|is_valid| if is_valid { 0 } else { NO_GROUP }).collect(),
    }
}

fn hash_keys(keys: &[ArrayRef], row_count: usize) -> Result<Vec<u64>> {
    let mut hashes = vec![0; row_count];
    create_hashes(keys, &RandomState::default(), &mut hashes)?;
    Ok(hashes)
}

/// Compares rows of two key columns. NULL equals NULL.
enum KeyEquality<'a> {
    Integers(&'a [i64], &'a [i64]),
    Views(&'a [u128], &'a [u128], DynComparator),
    Other(DynComparator),
}

impl<'a> KeyEquality<'a> {
    fn all(left: &'a [ArrayRef], right: &'a [ArrayRef]) -> Result<Vec<Self>> {
        left.iter().zip(right).map(|(left, right)| Self::new(left, right)).collect()
    }

    fn new(left: &'a ArrayRef, right: &'a ArrayRef) -> Result<Self> {
        let compare = make_comparator(left.as_ref(), right.as_ref(), SortOptions::default())?;
        let integers = |array: &'a ArrayRef| array.as_primitive_opt::<Int64Type>();
        let views = |array: &'a ArrayRef| array.as_byte_view_opt::<StringViewType>();
        Ok(if left.null_count() + right.null_count() > 0 {
            KeyEquality::Other(compare)
        } else if let Some((left, right)) = integers(left).zip(integers(right)) {
            KeyEquality::Integers(left.values(), right.values())
        } else if let Some((left, right)) = views(left).zip(views(right)) {
            KeyEquality::Views(left.views(), right.views(), compare)
        } else {
            KeyEquality::Other(compare)
        })
    }

    #[inline]
    fn holds(&self, left_row: usize, right_row: usize) -> bool {
        match self {
            KeyEquality::Integers(left, right) => left[left_row] == right[right_row],
            KeyEquality::Views(left, right, _) if left[left_row] as u32 <= INLINE_LEN_BYTES => {
                left[left_row] == right[right_row]
            }
            KeyEquality::Views(_, _, compare) | KeyEquality::Other(compare) => {
                compare(left_row, right_row).is_eq()
            }
        }
    }
}

/// Estimates how many build rows share the key of a random one, from the pairs of equal keys in a
/// sample. That is how many pairs a hash join would filter for each probe row.
pub(super) fn estimate_rows_per_key(spec: &JoinSpec, batches: &[RecordBatch]) -> Result<f64> {
    let row_count: usize = batches.iter().map(RecordBatch::num_rows).sum();
    if spec.on.is_empty() || row_count < 2 {
        return Ok(row_count as f64);
    }
    // Random gaps, because equal keys may be adjacent or recur at a fixed distance.
    let gap_max = 2 * row_count.div_ceil(SAMPLE_ROWS) - 1;
    let (mut hashes, mut next, mut random) = (Vec::new(), 0, 1_u64);
    for batch in batches {
        let mut rows = Vec::new();
        while next < batch.num_rows() {
            rows.push(next as u32);
            random = random.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(1);
            next += 1 + (random >> 33) as usize % gap_max;
        }
        next -= batch.num_rows();
        let rows: ArrayRef = Arc::new(UInt32Array::from(rows));
        let keys = take_arrays(&spec.keys(JoinSide::Left, batch)?, rows.as_ref(), None)?;
        hashes.extend(hash_keys(&keys, rows.len())?);
    }
    hashes.sort_unstable();
    let pairs: usize = hashes.chunk_by(|a, b| a == b).map(|run| run.len() * (run.len() - 1)).sum();
    let sampled = hashes.len() as f64;
    Ok(1.0 + pairs as f64 * row_count as f64 / (sampled * sampled))
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::StringViewArray;

    use super::*;

    #[test]
    fn codes_find_the_groups_of_their_strings() -> Result<()> {
        let strings = |count: usize| -> ArrayRef {
            let string = |row: usize| (row % 11 != 3).then(|| "abc".repeat(row % count));
            Arc::new((0..300).map(string).collect::<StringViewArray>())
        };
        let valid = BooleanBuffer::collect_bool(300, |row| row % 5 > 0);
        let plain = strings(12);
        let coded = Codes::compute(&plain, 13).expect("few values").into_array()?;
        for nulls in [NullEquality::NullEqualsNothing, NullEquality::NullEqualsNull] {
            let (groups, _) = KeyGroups::new(&[strings(7)], valid.clone(), nulls, 1)?;
            let expected = groups.find(std::slice::from_ref(&plain), &valid)?;
            assert!(expected.contains(&NO_GROUP) && expected.contains(&6));
            assert_eq!(groups.find(std::slice::from_ref(&coded), &valid)?, expected);
        }
        Ok(())
    }
}
