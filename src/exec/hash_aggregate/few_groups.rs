//! The final phase for few groups whose states grow with the input, as those of DISTINCT and of
//! quantiles do.
//!
//! The hash of a few keys would leave most output partitions idle, and each hash partition would
//! number the same strings again. So the local tables stay whole, and all threads merge them: each
//! takes the next range of groups, or for a distinct count the next shard of the values.

use std::ops::Range;

use datafusion::arrow::array::{Array, ArrayRef, UInt32Array};
use datafusion::arrow::compute::{concat, take_arrays};
use datafusion::common::Result;
use datafusion::logical_expr::{EmitTo, GroupsAccumulator};
use datafusion::physical_expr::aggregate::AggregateFunctionExpr;
use swath_common::parallel::map_in_parallel;
use swath_functions::aggregate::grouped::{self, merged_counts};
use swath_functions::registry::{Property, has_property};

use super::spec::GroupingSpec;
use super::table::{FinishedGroups, Table};
use super::table_keys::TableKeys;

/// One thread merges the keys, so the tables of all tasks may have this many groups.
const GROUPS_MAX: usize = 1 << 18;
/// Each thread gets at least this much of the states.
const THREAD_BYTES_MIN: usize = 512 << 10;

/// The accumulators of one aggregate, each with the final group of each of its own groups.
type Parts<'a> = Vec<(Box<dyn GroupsAccumulator>, &'a [usize])>;

/// Whether the table of one of `task_count` tasks should stay whole.
pub(super) fn suits(spec: &GroupingSpec, table: &Table, task_count: usize) -> bool {
    let has_large_state = |call: &AggregateFunctionExpr| {
        call.is_distinct() || has_property(call.fun().name(), Property::Holistic)
    };
    table.groups.len() * task_count <= GROUPS_MAX
        && spec.aggregates.iter().any(|call| has_large_state(call))
}

/// The results of the groups of some tables, none of which is empty.
pub(super) fn merge(
    spec: &GroupingSpec,
    tables: Vec<Table>,
    thread_count: usize,
) -> Result<FinishedGroups> {
    let size: usize = tables.iter().map(|table| table.groups.size()).sum();
    let thread_count = thread_count.min(size / THREAD_BYTES_MIN).max(1);
    let mut keys = TableKeys::new(&spec.key_types())?;
    let mut final_groups = Vec::new();
    let mut accumulators = Vec::new();
    let mut reservations = Vec::new();
    for table in tables {
        let (own_keys, own_accumulators, reservation) = table.into_parts()?;
        let all = UInt32Array::from_iter_values(0..own_keys.len() as u32);
        let mut groups = Vec::new();
        keys.intern(&own_keys.gather(&all)?, &mut groups)?;
        final_groups.push(groups);
        accumulators.push(own_accumulators.into_iter());
        reservations.push(reservation);
    }
    let mut results = Vec::new();
    for call in &spec.aggregates {
        let next = accumulators.iter_mut().filter_map(Iterator::next);
        let parts: Parts = next.zip(final_groups.iter().map(Vec::as_slice)).collect();
        results.push(if merged_counts::is_distinct_count(parts[0].0.as_ref()) {
            merged_counts::count_distinct(parts, keys.len(), thread_count)?
        } else {
            merge_by_ranges(spec, call, parts, keys.len(), thread_count)?
        });
    }
    Ok(FinishedGroups::new(keys.finish()?, results, reservations.swap_remove(0)))
}

fn merge_by_ranges(
    spec: &GroupingSpec,
    call: &AggregateFunctionExpr,
    parts: Parts,
    group_count: usize,
    thread_count: usize,
) -> Result<ArrayRef> {
    let size: usize = parts.iter().map(|(accumulator, _)| accumulator.size()).sum();
    let thread_count = thread_count.min(size / THREAD_BYTES_MIN).max(1);
    let states = map_in_parallel(parts, thread_count, |(mut accumulator, groups)| {
        Ok((accumulator.state(EmitTo::All)?, groups))
    });
    let states = states.into_iter().collect::<Result<Vec<_>>>()?;
    let range_len =
        if thread_count == 1 { group_count } else { group_count.div_ceil(8 * thread_count) };
    let starts = (0..group_count).step_by(range_len);
    let ranges = starts.map(|start| start..group_count.min(start + range_len)).collect();
    let results = map_in_parallel(ranges, thread_count, |range| {
        let mut accumulator = grouped::create_accumulator(call, &spec.input)?;
        merge_range(accumulator.as_mut(), &states, &range)?;
        accumulator.evaluate(EmitTo::All)
    });
    let results = results.into_iter().collect::<Result<Vec<_>>>()?;
    Ok(concat(&Vec::from_iter(results.iter().map(AsRef::as_ref)))?)
}

/// Merges the states of a range of the final groups.
fn merge_range(
    accumulator: &mut dyn GroupsAccumulator,
    states: &[(Vec<ArrayRef>, &[usize])],
    range: &Range<usize>,
) -> Result<()> {
    // Accumulators assume that each new group has a row. The new groups of a table follow those of
    // the tables before it.
    let mut group_count = 0;
    for (columns, final_groups) in states {
        let in_range = (0_u32..).zip(*final_groups).filter(|(_, group)| range.contains(group));
        let (rows, groups): (Vec<u32>, Vec<usize>) =
            in_range.map(|(row, group)| (row, group - range.start)).unzip();
        let Some(last) = groups.iter().max() else { continue };
        group_count = group_count.max(last + 1);
        let columns = match rows[..] {
            [row] => columns.iter().map(|column| column.slice(row as usize, 1)).collect(),
            _ if rows.len() == final_groups.len() => columns.clone(),
            _ => take_arrays(columns, &UInt32Array::from(rows), None)?,
        };
        accumulator.merge_batch(&columns, &groups, group_count)?;
    }
    Ok(())
}
