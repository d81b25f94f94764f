//! Both phases of an aggregate without GROUP BY that has `count(DISTINCT x)`.
//!
//! The final phase runs the partial one itself, and takes over the sets of its tasks. As states,
//! their values would be copied to a list, and then be partitioned again.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch};
use datafusion::common::Result;
use datafusion::common::runtime::SpawnedTask;
use datafusion::physical_plan::ExecutionPlanProperties;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use futures::future::try_join_all;
use futures::{StreamExt, stream};
use swath_functions::aggregate::grouped::{distinct_count_type, one_group};

use super::single_phase::AggregatePhaseExec;
use super::spill::SpillContext;
use super::ungrouped::{self, Accumulated};
use crate::shared_subplan::finished;

/// The partial phase below a final one, if they have a distinct count.
pub(super) fn find_partial(phase: &AggregateExec) -> Option<&AggregatePhaseExec> {
    let has_count = phase.aggr_expr().iter().any(|call| distinct_count_type(call).is_some());
    if !has_count || *phase.mode() != AggregateMode::Final || !phase.group_expr().is_empty() {
        return None;
    }
    let exchange = phase.input().downcast_ref::<CoalescePartitionsExec>()?;
    let partial = exchange.input().downcast_ref::<AggregatePhaseExec>()?;
    (*partial.aggregate().mode() == AggregateMode::Partial).then_some(partial)
}

/// Starts a task for each partition of the partial phase, and returns the result row to come.
pub(super) fn start(
    phase: Arc<AggregateExec>,
    partial: &AggregatePhaseExec,
    context: Arc<SpillContext>,
) -> Result<impl Future<Output = Result<RecordBatch>> + use<>> {
    let partial_phase = partial.aggregate().clone();
    let mut tasks = Vec::new();
    for partition in 0..partial_phase.input().output_partitioning().partition_count() {
        let task = partial.accumulate(partition, &context.task_context)?;
        tasks.push(finished(SpawnedTask::spawn(task)));
    }
    Ok(async move {
        let mut partials = try_join_all(tasks).await?;
        let counts = count_sets(&partial_phase, &mut partials, &context)?;
        let state_context = Arc::clone(&context);
        let states = stream::iter(partials).flat_map(move |it| it.into_states(&state_context));
        let accumulated = ungrouped::accumulate(&phase, states.boxed(), &context).await?;
        let row = ungrouped::evaluate(&phase, accumulated, &context).await?;
        let mut columns = row.columns().to_vec();
        for (column, count) in counts {
            columns[column] = count;
        }
        Ok(RecordBatch::try_new(row.schema(), columns)?)
    })
}

/// The position and the result of each distinct count, whose sets are empty afterwards. After a
/// spill there are none, because the sets then lack values.
fn count_sets(
    partial: &AggregateExec,
    partials: &mut [Accumulated],
    context: &SpillContext,
) -> Result<Vec<(usize, ArrayRef)>> {
    let mut counts = Vec::new();
    if partials.iter().any(|task| !task.spilled.is_empty()) {
        return Ok(counts);
    }
    let thread_count = context.task_context.session_config().target_partitions();
    for (position, call) in partial.aggr_expr().iter().enumerate() {
        if distinct_count_type(call).is_none() {
            continue;
        }
        let mut sets = Vec::new();
        for task in partials.iter_mut() {
            let empty = one_group::create_accumulator(call, &partial.input_schema())?;
            sets.push(std::mem::replace(&mut task.accumulators[position], empty));
        }
        counts.push((position, one_group::count_distinct(sets, thread_count)?));
    }
    Ok(counts)
}
