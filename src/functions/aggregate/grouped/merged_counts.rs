//! `count(DISTINCT x)` from the sets of several tasks, on several threads.
//!
//! The pairs are divided into shards by the hash of their values, so that even one group keeps all
//! threads busy, and a string is numbered again only once for each task that has it. No value is in
//! two shards, so the count of a group is the sum of theirs. The partitions of a large set of
//! numbers are its shards already, and are not copied. Bitmaps of numbers are united as they are.

use std::any::Any;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, Int64Array, ListArray, UInt32Array, new_empty_array,
};
use datafusion::arrow::buffer::{Buffer, OffsetBuffer};
use datafusion::arrow::compute::{concat, filter, is_not_null};
use datafusion::arrow::datatypes::{ArrowNativeType, DataType, Field};
use datafusion::common::hash_utils::{RandomState, create_hashes};
use datafusion::common::{Result, ScalarValue, internal_err};
use datafusion::logical_expr::{Accumulator, GroupsAccumulator};
use swath_common::comparison_key::equality_key;
use swath_common::gather::take;
use swath_common::parallel::{map_in_parallel, split_rows};
use swath_common::string_view::prefetch_strings;

use super::dense_pairs::Bitmap;
use super::pair_set::{Pair, Partitions, count_partitions, merge_duplicates, scatter};
use super::value_counts::ValueCounts;
use super::value_keys::ValueKeys;

/// The pairs of one task, which may repeat.
pub(super) struct Part {
    pub(super) pair_count: usize,
    pub(super) pairs: PartPairs,
    /// The values, if the keys are their positions here.
    pub(super) dictionary: Option<ArrayRef>,
}

pub(super) enum PartPairs {
    /// The [`Partitions`] of a set, for the width of its keys, and its other pairs.
    Set(Box<dyn Any + Send>, Bitmap),
    /// The keys of the only group.
    Keys(Buffer),
}

/// Whether [`count_distinct`] accepts an accumulator.
pub fn is_distinct_count(accumulator: &dyn GroupsAccumulator) -> bool {
    (accumulator as &dyn Any).downcast_ref::<ValueCounts>().is_some_and(ValueCounts::is_count)
}

/// The result of accumulators of one call, each with the final group of each of its own groups.
///
/// # Errors
/// If they are not accumulators of `count(DISTINCT x)`.
pub fn count_distinct(
    accumulators: Vec<(Box<dyn GroupsAccumulator>, &[usize])>,
    group_count: usize,
    thread_count: usize,
) -> Result<ArrayRef> {
    let mut parts = Vec::new();
    let mut value_type = DataType::Null;
    for (accumulator, groups) in accumulators {
        let Ok(set) = (accumulator as Box<dyn Any>).downcast::<ValueCounts>() else {
            return internal_err!("an accumulator of a distinct count has no set");
        };
        value_type = set.value_type().clone();
        parts.push((set.into_part()?, groups));
    }
    Ok(Arc::new(Int64Array::from(count(parts, &value_type, group_count, thread_count)?)))
}

/// Moves the pairs of the bitmaps of numbers to one bitmap, if that is small enough.
fn unite_bitmaps(
    parts: &mut [(Part, &[usize])],
    group_count: usize,
    thread_count: usize,
) -> Bitmap {
    let bitmaps = Vec::from_iter(parts.iter().filter_map(|(part, groups)| match &part.pairs {
        PartPairs::Set(_, bitmap) if part.dictionary.is_none() => Some((bitmap, *groups)),
        _ => None,
    }));
    let Some(united) = Bitmap::unite(&bitmaps, group_count, thread_count) else {
        return Bitmap::default();
    };
    for (part, _) in parts {
        if let PartPairs::Set(_, bitmap) = &mut part.pairs {
            part.pair_count -= std::mem::take(bitmap).pair_count();
        }
    }
    united
}

fn count(
    mut parts: Vec<(Part, &[usize])>,
    value_type: &DataType,
    group_count: usize,
    thread_count: usize,
) -> Result<Vec<i64>> {
    let pair_count: usize = parts.iter().map(|(part, _)| part.pair_count).sum();
    let thread_count = split_rows(pair_count, thread_count).len();
    let united = unite_bitmaps(&mut parts, group_count, thread_count);
    let pair_count: usize = parts.iter().map(|(part, _)| part.pair_count).sum();
    let job = Job {
        value_type,
        group_count,
        united,
        shard_count: count_partitions(pair_count),
        thread_count: split_rows(pair_count, thread_count).len(),
    };
    match ValueKeys::new(value_type).key_bytes() {
        4 => job.run::<u32>(parts),
        8 => job.run::<u64>(parts),
        _ => job.run::<u128>(parts),
    }
}

struct Job<'a> {
    value_type: &'a DataType,
    group_count: usize,
    /// Pairs that are counted without the shards, which may have them too.
    united: Bitmap,
    shard_count: usize,
    thread_count: usize,
}

/// The pairs of one task in one shard.
struct Shard<'a, K: Copy> {
    pairs: Vec<Pair<K, 0>>,
    /// The final group of each group of the task.
    groups: &'a [usize],
    /// The dictionary of the task, and the position in it of each key.
    values: Option<(ArrayRef, Vec<u32>)>,
}

impl Job<'_> {
    fn run<K: ArrowNativeType + Into<u128>>(
        &self,
        parts: Vec<(Part, &[usize])>,
    ) -> Result<Vec<i64>> {
        let divided = map_in_parallel(parts, self.thread_count, |(part, groups)| {
            self.divide::<K>(part, groups)
        });
        let mut shards = Vec::from_iter((0..self.shard_count).map(|_| Vec::new()));
        for part in divided {
            shards.iter_mut().zip(part?).for_each(|(shard, pairs)| shard.push(pairs));
        }
        // Each run of shards has its own counts of all groups.
        let runs = shards.chunks_mut(self.shard_count.div_ceil(4 * self.thread_count)).collect();
        let counted = map_in_parallel(runs, self.thread_count, |run| self.count_shards(run));
        let mut totals = vec![0; self.group_count];
        self.united.add_counts(&mut totals);
        for counts in counted {
            totals.iter_mut().zip(counts?).for_each(|(total, count)| *total += count);
        }
        Ok(totals)
    }

    fn divide<'a, K: ArrowNativeType + Into<u128>>(
        &self,
        part: Part,
        groups: &'a [usize],
    ) -> Result<Vec<Shard<'a, K>>> {
        let (mut partitions, other_groups, other_keys) = match part.pairs {
            PartPairs::Set(partitions, bitmap) => {
                let Ok(partitions) = partitions.downcast::<Partitions<K, 0>>() else {
                    return internal_err!("the keys of a distinct count differ in width");
                };
                let mut groups = Vec::new();
                let mut keys = Vec::<K>::new();
                bitmap.list_pairs(&mut groups, &mut keys);
                (*partitions, groups, Buffer::from_vec(keys))
            }
            PartPairs::Keys(keys) => (Vec::new(), vec![0; part.pair_count], keys),
        };
        let mut lists = if part.dictionary.is_none() && partitions.len() == self.shard_count {
            std::mem::take(&mut partitions)
        } else {
            let capacity = part.pair_count / self.shard_count * 9 / 8;
            Vec::from_iter((0..self.shard_count).map(|_| Vec::with_capacity(capacity)))
        };
        let others = other_keys.typed_data::<K>().iter().zip(&other_groups);
        let others = others.map(|(key, group)| Pair::new(*key, *group));
        let pairs = partitions.into_iter().flatten().chain(others);
        let Some(dictionary) = part.dictionary else {
            scatter(&mut lists, pairs.map(|pair| (pair.partition_hash(), pair)));
            return Ok(lists
                .into_iter()
                .map(|pairs| Shard { pairs, groups, values: None })
                .collect());
        };
        let mut hashes = vec![0; dictionary.len()];
        // The seed differs from that of the tables, which would otherwise use few of their slots.
        create_hashes([equality_key(&dictionary)?], &RandomState::with_seed(0x5eed), &mut hashes)?;
        let mut positions = vec![Vec::new(); self.shard_count];
        // For each value of the dictionary, its shard and its key there.
        let mut places: Vec<(u32, u32)> = Vec::with_capacity(hashes.len());
        for (position, hash) in (0_u32..).zip(hashes) {
            let shard = (hash >> u32::BITS) as usize & (self.shard_count - 1);
            places.push((shard as u32, positions[shard].len() as u32));
            positions[shard].push(position);
        }
        let place = |pair: Pair<K, 0>| {
            let (shard, key) = places[{ pair.key }.as_usize()];
            (shard as usize, Pair::new(K::usize_as(key as usize), pair.group))
        };
        scatter(&mut lists, pairs.map(place));
        let shard = |(pairs, positions)| Shard {
            pairs,
            groups,
            values: Some((Arc::clone(&dictionary), positions)),
        };
        Ok(lists.into_iter().zip(positions).map(shard).collect())
    }

    fn count_shards<K: ArrowNativeType + Into<u128>>(
        &self,
        shards: &mut [Vec<Shard<'_, K>>],
    ) -> Result<Vec<i64>> {
        let mut counts = vec![0; self.group_count];
        let mut all = Vec::new();
        let mut slots = Vec::new();
        for parts in shards {
            let mut numbering = ValueKeys::new(self.value_type);
            all.clear();
            for Shard { pairs, groups, values } in std::mem::take(parts) {
                let pairs =
                    pairs.into_iter().map(|pair| (pair.key, groups[pair.group as usize] as u32));
                let Some((dictionary, positions)) = values else {
                    all.extend(pairs.map(|(key, group)| Pair::new(key, group)));
                    continue;
                };
                let values = take(&dictionary, &UInt32Array::from(positions))?;
                prefetch_strings(&values);
                let keys = numbering.encode(&values)?;
                let keys = keys.typed_data::<K>();
                all.extend(pairs.map(|(key, group)| Pair::new(keys[key.as_usize()], group)));
            }
            if self.united.pair_count() > 0 {
                all.retain(|pair| !self.united.contains(pair.group, K::into(pair.key) as u64));
            }
            merge_duplicates(&mut all, &mut slots);
            all.iter().for_each(|pair| counts[pair.group as usize] += 1);
        }
        Ok(counts)
    }
}

/// The final phase of `count(DISTINCT x)` without GROUP BY, for sets that arrive as states.
#[derive(Debug)]
pub struct MergedCount {
    value_type: DataType,
    thread_count: usize,
    /// The values of the states so far.
    values: Vec<ArrayRef>,
}

impl MergedCount {
    pub fn new(value_type: DataType, thread_count: usize) -> Self {
        MergedCount { value_type, thread_count, values: Vec::new() }
    }

    fn to_part(&self, values: &ArrayRef) -> Result<Part> {
        let mut numbering = ValueKeys::new(&self.value_type);
        let pair_count = values.len();
        let dictionary = numbering.has_dictionary().then(|| Arc::clone(values));
        let keys = match dictionary {
            Some(_) => Buffer::from_iter(0..pair_count as u32),
            None => numbering.encode(values)?,
        };
        Ok(Part { pair_count, pairs: PartPairs::Keys(keys), dictionary })
    }
}

impl Accumulator for MergedCount {
    fn update_batch(&mut self, _: &[ArrayRef]) -> Result<()> {
        internal_err!("a final aggregate got rows in place of states")
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        for values in states[0].as_list::<i32>().iter().flatten() {
            // DataFusion's state of a distinct count of strings lists NULL too.
            self.values.push(filter(&values, &is_not_null(&values)?)?);
        }
        Ok(())
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        let empty = new_empty_array(&self.value_type);
        let values =
            concat(&Vec::from_iter(self.values.iter().chain([&empty]).map(AsRef::as_ref)))?;
        let item = Arc::new(Field::new_list_field(self.value_type.clone(), true));
        let list =
            ListArray::try_new(item, OffsetBuffer::from_lengths([values.len()]), values, None)?;
        Ok(vec![ScalarValue::List(Arc::new(list))])
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        let parts = self.values.iter().map(|values| Ok((self.to_part(values)?, &[0][..])));
        let counts = count(parts.collect::<Result<_>>()?, &self.value_type, 1, self.thread_count)?;
        Ok(ScalarValue::from(counts[0]))
    }

    fn size(&self) -> usize {
        self.values.iter().map(|values| values.get_array_memory_size()).sum()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use datafusion::arrow::compute::cast;
    use datafusion::arrow::datatypes::Int64Type;
    use datafusion::logical_expr::EmitTo;
    use swath_common::hash_index::{HASH_START, mix};

    use super::super::value_counts::Summary;
    use super::*;

    const GROUPS: [&[usize]; 3] = [&[0, 1], &[2, 0, 1], &[]];

    #[test]
    fn counts_agree_with_a_set_for_each_kind_of_key() -> Result<()> {
        use DataType::{Decimal128, Float32, Int32, Int64, Utf8, Utf8View};
        for value_type in [Int32, Int64, Decimal128(20, 0), Float32, Utf8, Utf8View] {
            for (row_count, value_count, step) in [
                (9, 5, 1),
                (30_000, 900, 1),
                (1_500, 900, 1),
                (6_000, 60_000, 1),
                (30_000, 20_000, 801),
                (400_000, 1 << 17, 127),
            ] {
                // One type suffices for sets that are large enough to be shards already.
                if row_count > 30_000 && value_type != Int64 {
                    continue;
                }
                let mut expected = BTreeSet::new();
                let mut accumulators = Vec::new();
                let mut ungrouped = MergedCount::new(value_type.clone(), 2);
                for (task, groups) in (0..).zip(GROUPS) {
                    let rows = 0..if groups.is_empty() { 0 } else { row_count };
                    let random = |row: u64| mix(mix(HASH_START, task), row) >> 8;
                    let numbers = rows.clone().map(|row| {
                        (row % 7 > 0).then(|| (random(row) % value_count * step) as i64)
                    });
                    let numbers = Int64Array::from_iter(numbers);
                    let own_groups = Vec::from_iter(rows.map(|row| row as usize % groups.len()));
                    let pairs = own_groups.iter().zip(&numbers);
                    expected.extend(
                        pairs.filter_map(|(group, number)| Some((groups[*group], number?))),
                    );
                    let values = [cast(&numbers, &value_type)?];
                    let mut set = Box::new(ValueCounts::new(Summary::Count, &value_type));
                    set.update_batch(&values, &own_groups, None, groups.len())?;
                    ungrouped.merge_batch(&set.state(EmitTo::All)?)?;
                    set.update_batch(&values, &own_groups, None, groups.len())?;
                    accumulators.push((set as Box<dyn GroupsAccumulator>, groups));
                }
                let found = count_distinct(accumulators, 3, 2)?;
                let count_in =
                    |wanted| expected.iter().filter(|(group, _)| *group == wanted).count() as i64;
                assert_eq!(
                    found.as_primitive::<Int64Type>().values(),
                    &[0, 1, 2].map(count_in),
                    "{value_type}"
                );
                let mut restored = MergedCount::new(value_type.clone(), 2);
                restored.merge_batch(&[ungrouped.state()?[0].to_array()?])?;
                let values = BTreeSet::from_iter(expected.iter().map(|(_, value)| value));
                assert_eq!(
                    restored.evaluate()?,
                    ScalarValue::from(values.len() as i64),
                    "{value_type}"
                );
            }
        }
        Ok(())
    }
}
