//! External merge sort, with or without a limit (Knuth, The Art of Computer Programming, volume 3,
//! section 5.4). It is stable, and stays in memory while its rows fit.
//!
//! DataFusion's sort (55) needs more memory in order to spill, and its top-N and its merge fail
//! when memory is refused. Here a refused allocation only moves the sorted runs to disk.

mod blocking;
mod keys;
mod merge;
mod merge_exec;
pub(crate) mod permutation;
mod run;
mod sorter;
#[cfg(test)]
mod tests;
mod top_n;

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{DataFusionError, Result, Statistics, internal_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::LexOrdering;
use datafusion::physical_plan::metrics::{
    BaselineMetrics, ExecutionPlanMetricsSet, MetricsSet, SpillMetrics,
};
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::sorts::sort_preserving_merge::SortPreservingMergeExec;
use datafusion::physical_plan::statistics::{ChildStats, StatisticsArgs};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties, PlanProperties,
    replace_children_if_necessary,
};
use futures::stream;
use futures::{StreamExt, TryFutureExt, TryStreamExt};
use swath_common::string_view::compact_batch;

pub use self::blocking::BlockingSortFactory;
use self::keys::SortKeys;
pub(crate) use self::merge_exec::SortedMergeExec;
use self::sorter::Sorter;
use self::top_n::{SharedBound, TopN};
use super::spill::Batches;
use super::{Expr, YieldTimer};

type Plan = Arc<dyn ExecutionPlan>;

/// Our operator for a sort, a top-N or a sort-preserving merge of DataFusion.
///
/// # Errors
/// When the orderings cannot be compared.
pub fn replacement(plan: &Plan) -> Result<Option<Plan>> {
    if let Some(merge) = plan.downcast_ref::<SortPreservingMergeExec>() {
        return Ok(Some(SortedMergeExec::plan(merge.clone())));
    }
    let Some(sort) = plan.downcast_ref::<SortExec>() else { return Ok(None) };
    // DataFusion's operator passes sorted input through, and holds nothing.
    let is_sorted = sort.input().equivalence_properties().ordering_satisfy(sort.expr().clone())?;
    Ok((!is_sorted).then(|| ExternalSortExec::replacing(sort.clone())))
}

/// Sorts each partition.
#[derive(Debug)]
pub(crate) struct ExternalSortExec {
    /// Supplies the properties and the dynamic filter. It is never executed.
    sort: SortExec,
    bound: Arc<SharedBound>,
    metrics: ExecutionPlanMetricsSet,
}

impl ExternalSortExec {
    pub(crate) fn plan(order: LexOrdering, input: Plan) -> Plan {
        Self::replacing(SortExec::new(order, input).with_preserve_partitioning(true))
    }

    fn replacing(sort: SortExec) -> Plan {
        let metrics = ExecutionPlanMetricsSet::new();
        Arc::new(ExternalSortExec { sort, bound: Arc::default(), metrics })
    }

    pub(crate) fn order(&self) -> &LexOrdering {
        self.sort.expr()
    }
}

impl DisplayAs for ExternalSortExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ExternalSortExec: {}", self.order())?;
        self.sort.fetch().map_or(Ok(()), |count| write!(f, ", fetch={count}"))
    }
}

impl ExecutionPlan for ExternalSortExec {
    fn name(&self) -> &'static str {
        "ExternalSortExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.sort.properties()
    }

    fn children(&self) -> Vec<&Plan> {
        vec![self.sort.input()]
    }

    fn apply_expressions(
        &self,
        visit: &mut dyn FnMut(&Expr) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        self.sort.apply_expressions(visit)
    }

    fn dynamic_expressions_produced(&self) -> Vec<Expr> {
        self.sort.dynamic_expressions_produced()
    }

    fn with_new_children(self: Arc<Self>, children: Vec<Plan>) -> Result<Plan> {
        let sort = replace_children_if_necessary(Arc::new(self.sort.clone()), children)?;
        Ok(Self::replacing(downcast(&sort)?))
    }

    fn reset_state(self: Arc<Self>) -> Result<Plan> {
        let sort = Arc::new(self.sort.clone()).reset_state()?;
        Ok(Self::replacing(downcast(&sort)?))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let metrics = BaselineMetrics::new(&self.metrics, partition);
        let keys = SortKeys::new(self.order(), self.schema(), metrics.elapsed_compute().clone())?;
        let top_n = TopN::for_sort(&self.sort, &self.bound)?;
        let spilled = SpillMetrics::new(&self.metrics, partition);
        let sorter = Sorter::new(Arc::new(keys), top_n, Arc::clone(&context), spilled);
        let input = self.sort.input().execute(partition, Arc::clone(&context))?;
        let batches = sorter.sort(input).try_flatten_stream();
        // The operators above would account for all strings that a batch points into.
        let batches = batches.map(|batch| -> Result<RecordBatch> { Ok(compact_batch(&batch?)?) });
        Ok(output_stream(batches.boxed(), self.schema(), &context, metrics))
    }

    fn metrics(&self) -> Option<MetricsSet> {
        Some(self.metrics.clone_inner())
    }

    fn fetch(&self) -> Option<usize> {
        self.sort.fetch()
    }

    fn child_stats_requests(&self, partition: Option<usize>) -> Vec<ChildStats> {
        self.sort.child_stats_requests(partition)
    }

    fn statistics_from_inputs(
        &self,
        inputs: &[Arc<Statistics>],
        args: &StatisticsArgs,
    ) -> Result<Arc<Statistics>> {
        self.sort.statistics_from_inputs(inputs, args)
    }
}

fn downcast<T: ExecutionPlan + Clone>(plan: &Plan) -> Result<T> {
    match plan.downcast_ref::<T>() {
        Some(operator) => Ok(operator.clone()),
        None => internal_err!("a sort was rebuilt as {}", plan.name()),
    }
}

/// Removes the computed keys, and cuts batches to the batch size of the session.
fn output_stream(
    batches: Batches,
    schema: SchemaRef,
    context: &TaskContext,
    metrics: BaselineMetrics,
) -> SendableRecordBatchStream {
    let (column_count, batch_rows) = (schema.fields().len(), context.session_config().batch_size());
    let state = (batches, YieldTimer::new(), metrics);
    let slices = stream::try_unfold(state, move |(mut batches, mut timer, metrics)| async move {
        timer.rest().await;
        let Some(mut batch) = batches.try_next().await? else { return Ok(None) };
        if batch.num_columns() > column_count {
            batch = batch.project(&Vec::from_iter(0..column_count))?;
        }
        let row_count = batch.num_rows();
        metrics.record_output(row_count);
        let slices: Vec<Result<RecordBatch>> = (0..row_count)
            .step_by(batch_rows)
            .map(|start| Ok(batch.slice(start, batch_rows.min(row_count - start))))
            .collect();
        Ok::<_, DataFusionError>(Some((stream::iter(slices), (batches, timer, metrics))))
    });
    Box::pin(RecordBatchStreamAdapter::new(schema, slices.try_flatten()))
}
