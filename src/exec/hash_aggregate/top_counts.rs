//! Aggregation below a top-N by `count`: groups that cannot reach the Nth count are not built.
//!
//! The rows that local tables do not take are deferred and counted by hash bucket. The count of a
//! bucket bounds that of each of its groups. The fullest buckets are grouped first, and their Nth
//! count is a threshold for the others. (Compare Siddiqui et al., "Cache-Efficient Top-k Aggregation
//! over High Cardinality Large Datasets", VLDB 2024.)
//!
//! Invariant: at least N groups reach the threshold, and every group that does has all its rows.

use std::sync::{Arc, OnceLock};

use datafusion::arrow::array::{Int64Array, RecordBatch, UInt32Array};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::compute::filter_record_batch;
use datafusion::arrow::compute::kernels::cmp::gt_eq;
use datafusion::common::Result;
use datafusion::common::cast::as_int64_array;
use datafusion::common::runtime::SpawnedTask;
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::metrics::{BaselineMetrics, ExecutionPlanMetricsSet, Time};
use futures::StreamExt;

use super::deferred_rows::{DeferredBatch, DeferredRows, nth_largest, select_buckets};
use super::driver::Aggregation;
use super::table_keys::TableKeys;
use crate::own_time::timed;
use crate::shared_subplan;

/// With a larger N, too many buckets reach the threshold.
const LIMIT_MAX: usize = 2000;
/// The buckets that are grouped first, for each wanted group. Some are full of small groups.
const FIRST_BUCKETS_PER_GROUP: usize = 4;

/// The groups that a top-N needs.
#[derive(Debug, Clone, Copy)]
pub(super) struct TopCounts {
    pub(super) limit: usize,
    /// The index of the count in the results.
    column: usize,
    /// Its index in the partial states, without their keys.
    state_column: usize,
}

impl TopCounts {
    /// `None` unless this column of the results counts rows, and their order does not matter.
    pub(super) fn new(partial: &AggregateExec, column: usize, limit: usize) -> Option<Self> {
        let calls = partial.aggr_expr();
        let idx = column.checked_sub(partial.group_expr().num_group_exprs())?;
        let is_supported = calls[idx].fun().name() == "count"
            && !calls[idx].is_distinct()
            && calls.iter().all(|call| call.order_bys().is_empty())
            && limit <= LIMIT_MAX;
        let widths = calls[..idx].iter().map(|call| call.state_fields().ok().map(|it| it.len()));
        let state_column = widths.sum::<Option<usize>>()?;
        is_supported.then_some(TopCounts { limit, column, state_column })
    }
}

/// The bound of one execution, which all its partitions share.
pub(super) struct CountBound {
    top: TopCounts,
    pub(super) deferred: DeferredRows,
    /// The threshold, and the buckets that reach it.
    threshold: OnceLock<(u32, BooleanBuffer)>,
}

impl CountBound {
    pub(super) fn new(top: TopCounts) -> Self {
        CountBound { top, deferred: DeferredRows::new(top.limit), threshold: OnceLock::new() }
    }

    /// Those of some groups of a table that may reach the threshold; `None` if there is none.
    pub(super) fn filter_states(
        &self,
        groups: &UInt32Array,
        buckets: &[u32],
    ) -> Option<UInt32Array> {
        let (_, reaching) = self.threshold.get()?;
        let may_reach = |group: &u32| reaching.value(buckets[*group as usize] as usize);
        Some(UInt32Array::from_iter_values(groups.values().iter().copied().filter(may_reach)))
    }

    /// Removes the groups that may lack rows.
    pub(super) fn filter_groups(&self, groups: RecordBatch) -> Result<RecordBatch> {
        let Some((threshold, _)) = self.threshold.get() else { return Ok(groups) };
        let threshold = Int64Array::new_scalar(i64::from(*threshold));
        Ok(filter_record_batch(&groups, &gt_eq(groups.column(self.top.column), &threshold)?)?)
    }
}

/// A bucket that saturates reaches every threshold.
fn add_saturating(sum: &mut u32, count: i64) {
    *sum = sum.saturating_add(u32::try_from(count).unwrap_or(u32::MAX));
}

fn find_reaching(counts: &[u32], threshold: u32) -> BooleanBuffer {
    BooleanBuffer::collect_bool(counts.len(), |bucket| counts[bucket] >= threshold)
}

impl Aggregation {
    /// Aggregates the deferred rows that are needed. All local tables must have been handed over.
    pub(super) async fn aggregate_deferred(self: &Arc<Self>, time: &Time) -> Result<()> {
        let Some(bound) = &self.count_bound else { return Ok(()) };
        let was_open = bound.deferred.close();
        let (batches, mut counts) = bound.deferred.take_all();
        if batches.is_empty() {
            return Ok(());
        }
        if !was_open {
            return self
                .aggregate_buckets(batches, BooleanBuffer::new_set(counts.len()), time)
                .await;
        }
        self.add_state_counts(bound.top, &mut counts)?;
        let cutoff = nth_largest(&counts, FIRST_BUCKETS_PER_GROUP * bound.top.limit);
        let fullest = find_reaching(&counts, cutoff);
        self.aggregate_buckets(batches.clone(), fullest.clone(), time).await?;
        let threshold = self.find_threshold(bound.top, &fullest)?;
        let reaching = find_reaching(&counts, threshold);
        let remaining = &reaching & &!&fullest;
        bound.threshold.get_or_init(|| (threshold, reaching));
        if threshold < cutoff {
            self.aggregate_buckets(batches, remaining, time).await?;
        }
        Ok(())
    }

    /// Adds the counts of the partial states to those of their buckets.
    fn add_state_counts(&self, top: TopCounts, sums: &mut [u32]) -> Result<()> {
        for states in self.partial_states.lock().iter() {
            let counts = as_int64_array(&states.groups.columns[top.state_column])?;
            for (bucket, count) in states.buckets.iter().zip(counts.values()) {
                add_saturating(&mut sums[*bucket as usize], *count);
            }
        }
        Ok(())
    }

    /// The Nth count of the groups in some buckets. Rows that are not in the partial states, as
    /// after a spill, only make it lower.
    fn find_threshold(&self, top: TopCounts, buckets: &BooleanBuffer) -> Result<u32> {
        let types = self.context.spec.key_types();
        let (mut table, mut groups) = (TableKeys::new(&types)?, Vec::<usize>::new());
        let mut sums = Vec::<u32>::new();
        for states in self.partial_states.lock().iter() {
            let indices = select_buckets(&states.buckets, buckets);
            if indices.is_empty() {
                continue;
            }
            let columns = states.groups.gather(&indices)?;
            let (keys, columns) = columns.split_at(types.len());
            table.intern(keys, &mut groups)?;
            sums.resize(table.len(), 0);
            let counts = as_int64_array(&columns[top.state_column])?;
            for (group, count) in groups.iter().zip(counts.values()) {
                add_saturating(&mut sums[*group], *count);
            }
        }
        Ok(nth_largest(&sums, top.limit))
    }

    /// Aggregates the rows in some buckets like further input.
    async fn aggregate_buckets(
        self: &Arc<Self>,
        mut batches: Vec<Arc<DeferredBatch>>,
        buckets: BooleanBuffer,
        time: &Time,
    ) -> Result<()> {
        let (share, mut tasks) = (batches.len().div_ceil(self.output_count), Vec::new());
        while !batches.is_empty() {
            let own = batches.split_off(batches.len().saturating_sub(share));
            tasks.push(self.spawn_input(tasks.len(), own, buckets.clone(), time));
        }
        for task in tasks {
            shared_subplan::finished(task).await?;
        }
        Ok(())
    }

    fn spawn_input(
        self: &Arc<Self>,
        partition: usize,
        batches: Vec<Arc<DeferredBatch>>,
        buckets: BooleanBuffer,
        time: &Time,
    ) -> SpawnedTask<Result<()>> {
        let rows = batches.into_iter().filter_map(move |batch| batch.select(&buckets));
        let (aggregation, rows) = (Arc::clone(self), futures::stream::iter(rows).boxed());
        // In the metrics of the plan, the input partitions have already ended.
        let metrics = BaselineMetrics::new(&ExecutionPlanMetricsSet::new(), partition);
        let run = async move {
            let table = aggregation.aggregate_input(partition, rows, &metrics).await?;
            aggregation.hand_over(table).map(drop)
        };
        SpawnedTask::spawn(timed(run, time))
    }
}
