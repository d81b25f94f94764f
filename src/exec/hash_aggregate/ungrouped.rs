//! One phase of an aggregate without GROUP BY whose states grow with the input, or that has the
//! filters of a pivot.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch};
use datafusion::arrow::compute::filter_record_batch;
use datafusion::common::Result;
use datafusion::logical_expr::Accumulator;
use datafusion::physical_expr::aggregate::AggregateFunctionExpr;
use datafusion::physical_expr_common::utils::evaluate_expressions_to_arrays;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};
use futures::{StreamExt, TryStreamExt, stream};
use swath_functions::aggregate::grouped::merged_counts::MergedCount;
use swath_functions::aggregate::grouped::{distinct_count_type, one_group};

use super::filters::Filters;
use super::spill::SpillContext;
use super::{large_group, merges_states};
use crate::YieldTimer;
use crate::spill::{Batches, LowMemoryMode, MemoryBudget, SpilledRows};

type Accumulators = Vec<Box<dyn Accumulator>>;

/// The accumulators of a phase whose input has ended, and the states that it has spilled.
pub(super) struct Accumulated {
    pub(super) accumulators: Accumulators,
    pub(super) spilled: SpilledRows,
    memory: MemoryBudget,
}

impl Accumulated {
    /// A row of states for each spill, and a last one.
    pub(super) fn into_states(self, context: &SpillContext) -> Batches {
        stream::iter(self.spilled.read().chain([into_states(self.accumulators, context)])).boxed()
    }
}

/// Returns the result row, or the states of a partial phase.
pub(super) async fn aggregate(
    phase: Arc<AggregateExec>,
    input: Batches,
    context: Arc<SpillContext>,
) -> Result<Batches> {
    let accumulated = accumulate(&phase, input, &context).await?;
    if *phase.mode() == AggregateMode::Partial {
        return Ok(accumulated.into_states(&context));
    }
    let row = evaluate(&phase, accumulated, &context).await?;
    Ok(stream::iter([Ok(row)]).boxed())
}

pub(super) async fn accumulate(
    phase: &AggregateExec,
    mut input: Batches,
    context: &SpillContext,
) -> Result<Accumulated> {
    let memory = MemoryBudget::for_task("HashAggregateExec", &context.task_context);
    let (mut writer, mut spilled) = (context.writer(), SpilledRows::default());
    let create = || create_accumulators(phase, context);
    let (mut accumulators, mut yield_timer) = (create()?, YieldTimer::new());
    while let Some(batch) = input.try_next().await? {
        yield_timer.rest().await;
        if merges_states(phase) && !spilled.is_empty() {
            writer.write(&batch, &mut spilled)?;
            continue;
        }
        update(phase, &context.spec.filters, &mut accumulators, &batch)?;
        let size: usize = accumulators.iter().map(|one| one.size()).sum();
        if !memory.try_resize(2 * size)
            || spilled.is_empty() && LowMemoryMode::is_on(&context.task_context)
        {
            let full = std::mem::replace(&mut accumulators, create()?);
            writer.write(&into_states(full, context)?, &mut spilled)?;
            memory.resize(0);
        }
    }
    Ok(Accumulated { accumulators, spilled, memory })
}

/// The result row of a final or single phase.
pub(super) async fn evaluate(
    phase: &AggregateExec,
    Accumulated { mut accumulators, mut spilled, memory }: Accumulated,
    context: &SpillContext,
) -> Result<RecordBatch> {
    let mut yield_timer = YieldTimer::new();
    if !spilled.is_empty() {
        let last = std::mem::replace(&mut accumulators, create_accumulators(phase, context)?);
        context.writer().write(&into_states(last, context)?, &mut spilled)?;
        memory.resize(0);
    }
    let (schema, mut start, mut columns) = (phase.input_schema(), 0, Vec::new());
    for (call, mut accumulator) in phase.aggr_expr().iter().zip(accumulators) {
        let (rows, end) = (spilled.clone(), start + call.state_fields()?.len());
        let value = if !rows.is_empty() && large_group::supports(call, &schema) {
            large_group::evaluate(
                call,
                &schema,
                rows,
                start,
                &context.task_context,
                &context.metrics,
            )
            .await?
        } else {
            for batch in rows.read() {
                accumulator.merge_batch(&batch?.columns()[start..end])?;
                context.memory.try_resize(accumulator.size())?;
                yield_timer.rest().await;
            }
            accumulator.evaluate()?
        };
        columns.push(value.to_array()?);
        start = end;
    }
    Ok(RecordBatch::try_new(phase.schema(), columns)?)
}

fn create_accumulators(phase: &AggregateExec, context: &SpillContext) -> Result<Accumulators> {
    let thread_count = context.task_context.session_config().target_partitions();
    let is_parallel = *phase.mode() == AggregateMode::Final && thread_count > 1;
    let create = |call: &Arc<AggregateFunctionExpr>| match distinct_count_type(call) {
        Some(value_type) if is_parallel => {
            Ok(Box::new(MergedCount::new(value_type, thread_count)) as _)
        }
        _ => one_group::create_accumulator(call, &phase.input_schema()),
    };
    phase.aggr_expr().iter().map(create).collect()
}

fn update(
    phase: &AggregateExec,
    filters: &Filters,
    accumulators: &mut [Box<dyn Accumulator>],
    batch: &RecordBatch,
) -> Result<()> {
    let mut start = 0;
    for ((call, filter), accumulator) in
        phase.aggr_expr().iter().zip(filters.evaluate(batch)?).zip(accumulators)
    {
        if merges_states(phase) {
            let end = start + call.state_fields()?.len();
            accumulator.merge_batch(&batch.columns()[start..end])?;
            start = end;
            continue;
        }
        let rows = match filter {
            Some(mask) => filter_record_batch(batch, &mask)?,
            None => batch.clone(),
        };
        let mut arguments = call.expressions();
        arguments.extend(call.order_bys().iter().map(|key| Arc::clone(&key.expr)));
        accumulator.update_batch(&evaluate_expressions_to_arrays(&arguments, &rows)?)?;
    }
    Ok(())
}

fn into_states(accumulators: Accumulators, context: &SpillContext) -> Result<RecordBatch> {
    let mut columns: Vec<ArrayRef> = Vec::new();
    for mut accumulator in accumulators {
        for state in accumulator.state()? {
            columns.push(state.to_array()?);
        }
    }
    Ok(RecordBatch::try_new(Arc::clone(context.spec.state_schema()), columns)?)
}
