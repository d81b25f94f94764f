//! DISTINCT aggregates, `median` and `percentile_cont` of one group whose values exceed memory.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, RecordBatch};
use datafusion::arrow::datatypes::{DataType, SchemaRef};
use datafusion::common::{Result, ScalarValue};
use datafusion::execution::TaskContext;
use datafusion::physical_expr::aggregate::AggregateFunctionExpr;
use datafusion::physical_plan::metrics::SpillMetrics;
use swath_common::comparison_key::equality_key;
use swath_functions::aggregate::grouped::distinct::PlainCall;
use swath_functions::aggregate::{percentile_external, quantiles};
use swath_functions::registry::{Property, has_property};

use crate::YieldTimer;
use crate::spill::{Partitioner, SpilledRows};

/// Whether [`evaluate`] supports a call. Its state must be a list of its input values.
pub(super) fn supports(call: &AggregateFunctionExpr, input: &SchemaRef) -> bool {
    let arguments = call.expressions();
    let has_plain_call = || PlainCall::find(call, input).is_some();
    let is_known = match call.fun().name() {
        "count" => call.is_distinct() && arguments.len() == 1,
        "median" | "percentile_cont" => !call.is_distinct() || has_plain_call(),
        quantiles::NAME => !call.is_distinct(),
        name => !has_property(name, Property::Holistic) && has_plain_call(),
    };
    let states = call.state_fields().unwrap_or_default();
    let [state] = &states[..] else { return false };
    let DataType::List(item) = state.data_type() else { return false };
    is_known && arguments[0].data_type(input).is_ok_and(|found| found == *item.data_type())
}

/// The result of a call whose states are in one column of spilled rows.
pub(super) async fn evaluate(
    call: &Arc<AggregateFunctionExpr>,
    input: &SchemaRef,
    states: SpilledRows,
    column: usize,
    context: &TaskContext,
    metrics: &SpillMetrics,
) -> Result<ScalarValue> {
    let (mut yield_timer, batch_rows) = (YieldTimer::new(), context.session_config().batch_size());
    if call.fun().name() == quantiles::NAME {
        let mut columns = Vec::new();
        for single in quantiles::separate_calls(call, input)? {
            let value = evaluate(&single, input, states.clone(), column, context, metrics);
            columns.push(Box::pin(value).await?.to_array()?);
        }
        return Ok(ScalarValue::Struct(Arc::new(quantiles::combine(columns)?)));
    }
    let disk = Arc::clone(&context.runtime_env().disk_manager);
    let create_accumulator =
        |call: &_| percentile_external::with_spilling(call, input, &disk)?.create_accumulator();
    if !call.is_distinct() {
        let mut accumulator = create_accumulator(call)?;
        for batch in states.read() {
            for values in items(&batch?, column, batch_rows) {
                accumulator.update_batch(&[values])?;
                yield_timer.rest().await;
            }
        }
        return accumulator.evaluate();
    }
    // Equal values are in one partition, so each is deduplicated alone.
    let mut partitioner = Partitioner::new(0, context, metrics.clone());
    for batch in states.read() {
        for values in items(&batch?, column, PARTITIONED_ROWS) {
            let column = ("value", Arc::clone(&values), true);
            let batch = RecordBatch::try_from_iter_with_nullable([column])?;
            partitioner.push(batch, &[equality_key(&values)?])?;
            yield_timer.rest().await;
        }
    }
    if let Some(plain) = PlainCall::find(call, input) {
        let value_type = call.expressions()[0].data_type(input)?;
        let mut accumulator = create_accumulator(&plain.call)?;
        for partition in partitioner.finish()? {
            let parts = partition.read().map(|batch| Ok(Arc::clone(batch?.column(0))));
            accumulator.update_batch(&plain.distinct_arguments(parts, &value_type)?)?;
            yield_timer.rest().await;
        }
        return accumulator.evaluate();
    }
    let mut count = ScalarValue::Int64(Some(0));
    for partition in partitioner.finish()? {
        let mut accumulator = call.create_accumulator()?;
        for batch in partition.read() {
            accumulator.update_batch(batch?.columns())?;
            yield_timer.rest().await;
        }
        count = count.add(accumulator.evaluate()?)?;
    }
    Ok(count)
}

/// Values that are partitioned at once.
const PARTITIONED_ROWS: usize = 1 << 18;

/// The items of a list column, in slices of at most `len`.
fn items(batch: &RecordBatch, column: usize, len: usize) -> Vec<ArrayRef> {
    let mut slices = Vec::new();
    for list in batch.column(column).as_list::<i32>().iter().flatten() {
        let starts = (0..list.len()).step_by(len);
        slices.extend(starts.map(|start| list.slice(start, len.min(list.len() - start))));
    }
    slices
}
