//! Divides the input of a task that does not fit in memory.
//!
//! If the output order is free, rows are hash-partitioned into buckets on disk, and each bucket is
//! evaluated in memory. Otherwise, and where hashing cannot divide a bucket, they are sorted
//! externally. Both ways keep ties in their order.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::physical_expr::{LexOrdering, PhysicalSortExpr};
use datafusion::physical_expr_common::utils::evaluate_expressions_to_arrays;
use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt, stream};

use super::boundaries::Boundaries;
use super::task::{Footprint, Task};
use super::{Batches, OutputOrder, single_partition, sorted_runs};
use crate::YieldTimer;
use crate::external_sort::ExternalSortExec;
use crate::spill::stream_source;
use crate::spill::{Partitioner, SpilledRows};

/// Buckets are evaluated together up to this size.
const SMALL_BUCKET_BYTES: usize = 128 << 10;

pub(super) async fn evaluate(task: &Task, rows: Batches) -> Result<Batches> {
    match task.plan.order {
        OutputOrder::Unspecified if !task.plan.window.partition_by().is_empty() => {
            evaluate_by_hashing(task.clone(), rows, 0).await
        }
        _ => evaluate_by_sorting(task, rows).await,
    }
}

fn evaluate_by_hashing(
    task: Task,
    rows: Batches,
    level: u32,
) -> BoxFuture<'static, Result<Batches>> {
    Box::pin(async move {
        let buckets = write_buckets(&task, rows, level).await?;
        let row_count: usize = buckets.iter().map(SpilledRows::row_count).sum();
        let outputs = stream::iter(buckets).then(move |bucket| {
            // A bucket with most of the rows has a frequent key, which no hash function divides.
            let next_level = (bucket.row_count() <= row_count / 2).then_some(level + 1);
            evaluate_bucket(task.clone(), bucket, next_level)
        });
        Ok(outputs.try_flatten().boxed())
    })
}

/// Returns the buckets that have rows.
async fn write_buckets(task: &Task, mut rows: Batches, level: u32) -> Result<Vec<SpilledRows>> {
    let mut partitioner = Partitioner::new(level, &task.context, task.spill_metrics.clone());
    let mut timer = YieldTimer::new();
    while let Some(batch) = rows.try_next().await? {
        timer.rest().await;
        let _timer = task.compute_time.timer();
        let keys = evaluate_expressions_to_arrays(task.plan.window.partition_by(), &batch)?;
        partitioner.push(batch, &keys)?;
    }
    let mut buckets: Vec<SpilledRows> = Vec::new();
    for bucket in partitioner.finish()?.into_iter().filter(|bucket| !bucket.is_empty()) {
        match buckets.last_mut() {
            Some(last) if last.len_bytes() + bucket.len_bytes() <= SMALL_BUCKET_BYTES => {
                last.append(bucket);
            }
            _ => buckets.push(bucket),
        }
    }
    Ok(buckets)
}

async fn evaluate_bucket(
    task: Task,
    bucket: SpilledRows,
    next_level: Option<u32>,
) -> Result<Batches> {
    let mut footprint = Footprint::new(&task);
    footprint.add_rows(bucket.row_count(), bucket.len_bytes());
    if footprint.fits {
        let (mut batches, mut timer) = (Vec::new(), YieldTimer::new());
        for batch in bucket.read() {
            batches.push(batch?);
            timer.rest().await;
        }
        return task.evaluate_buffered(batches, footprint).await;
    }
    drop(footprint);
    let is_single = is_single_partition(&task, bucket.clone()).await?;
    let mut rows: Batches = stream::iter(bucket.read()).boxed();
    if is_single {
        if !task.plan.window.order_by().is_empty() {
            rows = sort(&task, rows)?;
        }
        return single_partition::evaluate(&task, rows).await;
    }
    match next_level {
        Some(level) => evaluate_by_hashing(task, rows, level).await,
        None => evaluate_by_sorting(&task, rows).await,
    }
}

async fn is_single_partition(task: &Task, bucket: SpilledRows) -> Result<bool> {
    let (mut boundaries, mut timer) = (Boundaries::new(&task.plan.window), YieldTimer::new());
    let mut count = 0;
    for batch in bucket.read() {
        count += boundaries.find_starts(&batch?)?.len();
        if count > 1 {
            return Ok(false);
        }
        timer.rest().await;
    }
    Ok(true)
}

pub(super) async fn evaluate_by_sorting(task: &Task, rows: Batches) -> Result<Batches> {
    let sorted = sort(task, rows)?;
    if task.plan.window.partition_by().is_empty() {
        return single_partition::evaluate(task, sorted).await;
    }
    Ok(sorted_runs::evaluate(task, sorted))
}

/// Sorts by partition and within each, in the order that the output must have.
pub(super) fn sort(task: &Task, batches: Batches) -> Result<Batches> {
    let plan = &task.plan;
    let (window, schema) = (&plan.window, plan.input.schema());
    let required = match &plan.order {
        OutputOrder::Sorted(keys) => keys.clone(),
        OutputOrder::Unspecified => Vec::new(),
        OutputOrder::Input => return Ok(batches),
    };
    // An ordering drops repeated expressions.
    let partition_keys = window.partition_by().iter().cloned().map(PhysicalSortExpr::new_default);
    let keys = required.into_iter().chain(partition_keys).chain(window.order_by().iter().cloned());
    let Some(ordering) = LexOrdering::new(keys) else { return Ok(batches) };
    let sorted = ExternalSortExec::plan(ordering, stream_source(&schema, vec![batches], None)?);
    let output = sorted.execute(0, Arc::clone(&task.context))?;
    for metric in sorted.metrics().unwrap_or_default().iter() {
        if metric.value().name().starts_with("spill") {
            plan.metrics.register(Arc::clone(metric));
        }
    }
    Ok(output.boxed())
}
