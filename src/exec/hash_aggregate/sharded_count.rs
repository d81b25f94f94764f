//! The final phase of `count(DISTINCT x)` without GROUP BY, on several threads.
//!
//! The values of each partial state are divided by their hash. No value is in two shards, so the
//! count is the sum of theirs.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, ListArray, UInt32Array};
use datafusion::arrow::buffer::OffsetBuffer;
use datafusion::arrow::compute::{concat, take};
use datafusion::arrow::datatypes::FieldRef;
use datafusion::common::hash_utils::{RandomState, create_hashes};
use datafusion::common::{Result, ScalarValue, internal_err};
use datafusion::logical_expr::Accumulator;
use datafusion::physical_expr::aggregate::AggregateFunctionExpr;
use swath_common::parallel::{map_in_parallel, split_rows};

#[derive(Debug)]
pub(super) struct ShardedCount {
    shards: Vec<Box<dyn Accumulator>>,
}

impl ShardedCount {
    pub(super) fn new(call: &AggregateFunctionExpr, thread_count: usize) -> Result<Self> {
        let shards = (0..thread_count).map(|_| call.create_accumulator());
        Ok(ShardedCount { shards: shards.collect::<Result<_>>()? })
    }
}

/// The values of each shard.
fn split_by_hash(values: &ArrayRef, shard_count: usize) -> Result<Vec<ArrayRef>> {
    // The seed differs from that of the sets, which would otherwise use few of their slots.
    let mut hashes = vec![0; values.len()];
    create_hashes([values], &RandomState::with_seed(0x5eed), &mut hashes)?;
    let mut rows = vec![Vec::new(); shard_count];
    for (row, hash) in (0_u32..).zip(hashes) {
        rows[(((hash >> 32) * shard_count as u64) >> 32) as usize].push(row);
    }
    rows.into_iter().map(|rows| Ok(take(values, &UInt32Array::from(rows), None)?)).collect()
}

fn as_state(item: &FieldRef, values: ArrayRef) -> Result<ListArray> {
    let offsets = OffsetBuffer::from_lengths([values.len()]);
    Ok(ListArray::try_new(Arc::clone(item), offsets, values, None)?)
}

fn item_field(lists: &ListArray) -> FieldRef {
    lists.clone().into_parts().0
}

impl Accumulator for ShardedCount {
    fn update_batch(&mut self, _: &[ArrayRef]) -> Result<()> {
        internal_err!("a final aggregate got rows in place of states")
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        let (lists, shard_count) = (states[0].as_list::<i32>(), self.shards.len());
        let item = item_field(lists);
        for values in lists.iter().flatten() {
            let ranges = split_rows(values.len(), shard_count);
            let thread_count = ranges.len();
            let parts = map_in_parallel(ranges, thread_count, |rows| {
                split_by_hash(&values.slice(rows.start, rows.len()), shard_count)
            });
            let parts = parts.into_iter().collect::<Result<Vec<_>>>()?;
            let shards = self.shards.iter_mut().enumerate().collect();
            let merged = map_in_parallel(shards, thread_count, |(idx, shard)| {
                parts.iter().try_for_each(|part| {
                    shard.merge_batch(&[Arc::new(as_state(&item, Arc::clone(&part[idx]))?)])
                })
            });
            merged.into_iter().collect::<Result<()>>()?;
        }
        Ok(())
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        let states = self.shards.iter_mut().map(|shard| shard.state()?[0].to_array());
        let states = states.collect::<Result<Vec<_>>>()?;
        let values = Vec::from_iter(states.iter().map(|state| state.as_list::<i32>().value(0)));
        let values = concat(&Vec::from_iter(values.iter().map(AsRef::as_ref)))?;
        let state = as_state(&item_field(states[0].as_list()), values)?;
        Ok(vec![ScalarValue::List(Arc::new(state))])
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        let add = |sum: ScalarValue, shard: &mut Box<dyn Accumulator>| sum.add(shard.evaluate()?);
        self.shards.iter_mut().try_fold(ScalarValue::Int64(Some(0)), add)
    }

    fn size(&self) -> usize {
        self.shards.iter().map(|shard| shard.size()).sum()
    }
}
