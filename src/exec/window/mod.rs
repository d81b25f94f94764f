//! Hash window: evaluates window functions over whole columns, so that many small partitions cost
//! no more than a few large ones.
//!
//! It replaces a sort and DataFusion's window operator, which keeps a state for each partition and
//! builds a scalar for each row. Each task buffers its input, and then:
//!
//! 1. numbers the partitions by hashing, and computes whole-partition aggregates (`evaluate`);
//! 2. groups row numbers by partition and sorts each group by normalized keys (`sort`);
//! 3. computes frames (`frame`) and functions (`kernels`, `aggregate`, `collected`) for runs of
//!    partitions;
//! 4. appends the results to the input batches, or sorts the rows if their order is needed
//!    (`output`).
//!
//! A window without partitions skips step 2 if its batches are already in order (`presorted`).
//! Steps 2 and 3 use all cores. Rows that tie keep their input order. A task whose input does not
//! fit in memory divides it on disk (`spill`, `sorted_runs`) and takes these steps for each part.
//! A partition that is too large by itself uses no kernels (`single_partition`, `streaming`).
//! Tasks share no state and never wait for each other.

mod aggregate;
mod boundaries;
pub mod calls;
mod collected;
mod distribution;
mod evaluate;
mod frame;
mod function;
mod input;
mod kernels;
mod output;
mod presorted;
mod single_partition;
pub(super) mod sort;
mod sorted_runs;
mod spill;
mod streaming;
mod task;
#[cfg(test)]
mod tests;

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::{DataType, Schema, SchemaRef};
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Result, internal_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::window::WindowExpr;
use datafusion::physical_expr::{PhysicalExpr, PhysicalSortExpr};
use datafusion::physical_plan::common::spawn_buffered;
use datafusion::physical_plan::coop::cooperative;
use datafusion::physical_plan::execution_plan::EmissionType;
use datafusion::physical_plan::metrics::{
    BaselineMetrics, ExecutionPlanMetricsSet, MetricsSet, SpillMetrics,
};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::windows::{BoundedWindowAggExec, WindowAggExec};
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties, InputOrderMode,
    PlanProperties, apply_expression_roots,
};
use function::{Function, counts_all_rows, grows_with_frame};
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryFutureExt, TryStreamExt, future};
use task::Task;

use super::spill::Batches;

/// Batches with the number of the input partition that they come from.
type NumberedBatches = BoxStream<'static, Result<(usize, RecordBatch)>>;

/// The order of the output rows.
#[derive(Debug, Clone)]
pub enum OutputOrder {
    /// Nothing above depends on it.
    Unspecified,
    /// The input is sorted for the window, and stays in its order.
    Input,
    /// By these partition keys, then by the `ORDER BY` of the window.
    Sorted(Vec<PhysicalSortExpr>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Strategy {
    /// Rows in any order are partitioned and sorted for the kernels.
    Hash,
    /// Sorted rows pass through DataFusion's incremental evaluators.
    Streaming,
    /// Sorted rows are all one partition, which is buffered.
    SinglePartition,
}

/// Functions that share their partitions and order.
#[derive(Debug)]
pub struct Window {
    exprs: Vec<Arc<dyn WindowExpr>>,
    strategy: Strategy,
    /// Empty unless the strategy uses kernels.
    functions: Vec<Function>,
    /// The order within a partition, without literals.
    order_by: Vec<PhysicalSortExpr>,
    /// Whether DataFusion evaluates the functions without buffering a partition.
    is_streamable: bool,
    /// The properties of DataFusion's operator.
    properties: Arc<PlanProperties>,
}

impl Window {
    /// The window that one of DataFusion's operators computes, if it can use the kernels.
    pub fn from_plan(plan: &Arc<dyn ExecutionPlan>) -> Option<Window> {
        let (exprs, input, is_streamable) = match plan.downcast_ref::<BoundedWindowAggExec>() {
            Some(window) if window.input_order_mode != InputOrderMode::Sorted => return None,
            Some(window) => (window.window_expr(), window.input(), true),
            None => {
                let window = plan.downcast_ref::<WindowAggExec>()?;
                (window.window_expr(), window.input(), false)
            }
        };
        let (first, schema) = (exprs.first()?, input.schema());
        let has_same_keys = |expr: &Arc<dyn WindowExpr>| {
            expr.partition_by() == first.partition_by() && expr.order_by() == first.order_by()
        };
        let is_flat = |key: &Arc<dyn PhysicalExpr>| {
            key.data_type(&schema).is_ok_and(|data_type| !data_type.is_nested())
        };
        let order_by: Vec<PhysicalSortExpr> = first
            .order_by()
            .iter()
            .filter(|key| !function::is_literal(&key.expr))
            .cloned()
            .collect();
        let is_supported = exprs.iter().all(has_same_keys)
            && first.partition_by().iter().all(is_flat)
            && order_by.iter().all(|key| is_sortable(&key.expr, &schema));
        if !is_supported {
            return None;
        }
        let functions = exprs.iter().map(|expr| Function::new(expr, &schema, is_streamable));
        let functions: Vec<Function> = functions.collect::<Option<_>>()?;
        let has_keys = !first.partition_by().is_empty() || !order_by.is_empty();
        let gains_from_kernels = if is_streamable {
            // Input that arrives in order without a sort is usually better streamed than buffered.
            let replaces_sort = has_keys && input.pipeline_behavior() == EmissionType::Final;
            replaces_sort || functions.iter().any(Function::is_slow_to_stream)
        } else {
            // The totals of all rows, and ranks among them, need no row numbers.
            has_keys || functions.iter().any(|function| function.frame().is_some())
        };
        if !gains_from_kernels {
            return None;
        }
        Some(Window {
            functions,
            exprs: exprs.to_vec(),
            strategy: Strategy::Hash,
            order_by,
            is_streamable,
            properties: Arc::clone(plan.properties()),
        })
    }

    /// A window that keeps the input of DataFusion's operator, if that operator would hold all rows
    /// of a single partition, or all string views, in memory, or would build results of unchecked
    /// size, or row numbers one by one. It requires [`OutputOrder::Input`].
    pub fn without_kernels(plan: &Arc<dyn ExecutionPlan>) -> Option<Window> {
        let exprs = calls::window_calls(plan.as_ref());
        let is_partitioned = !exprs.first()?.partition_by().is_empty();
        let strategy = match plan.downcast_ref::<BoundedWindowAggExec>() {
            Some(window) => {
                let schema = window.input().schema();
                let has_views = schema.fields().iter().any(|field| {
                    matches!(field.data_type(), DataType::Utf8View | DataType::BinaryView)
                });
                let is_sorted = window.input_order_mode == InputOrderMode::Sorted;
                let gains = has_views
                    || exprs.iter().any(|expr| grows_with_frame(expr) || counts_all_rows(expr));
                (gains && is_sorted).then_some(Strategy::Streaming)?
            }
            None if is_partitioned => return None,
            None => Strategy::SinglePartition,
        };
        Some(Window {
            exprs: exprs.to_vec(),
            strategy,
            functions: Vec::new(),
            order_by: exprs[0].order_by().to_vec(),
            is_streamable: strategy == Strategy::Streaming,
            properties: Arc::clone(plan.properties()),
        })
    }

    /// The threads that one task may use. A window without partitions has only one task.
    fn thread_count(&self) -> usize {
        if self.partition_by().is_empty() { swath_common::parallel::thread_count() } else { 1 }
    }

    /// The partition keys.
    pub fn partition_by(&self) -> &[Arc<dyn PhysicalExpr>] {
        self.exprs[0].partition_by()
    }

    /// The order within a partition.
    pub fn order_by(&self) -> &[PhysicalSortExpr] {
        &self.order_by
    }

    /// Whether a function takes the rows in their input order, for lack of an `ORDER BY`.
    pub fn depends_on_input_order(&self) -> bool {
        self.order_by.is_empty() && self.needs_sort()
    }

    fn has_keys(&self) -> bool {
        !self.partition_by().is_empty() || !self.order_by.is_empty()
    }

    fn needs_sort(&self) -> bool {
        !self.functions.iter().all(|function| matches!(function, Function::WholePartition(_)))
    }

    fn schema(&self) -> SchemaRef {
        Arc::clone(self.properties.eq_properties.schema())
    }
}

fn is_sortable(key: &Arc<dyn PhysicalExpr>, schema: &Schema) -> bool {
    key.data_type(schema).is_ok_and(|data_type| sort::is_supported(&data_type))
}

/// The operator. If it has one output partition, it reads all partitions of its input.
#[derive(Debug, Clone)]
pub struct HashWindowExec {
    input: Arc<dyn ExecutionPlan>,
    window: Arc<Window>,
    order: OutputOrder,
    properties: Arc<PlanProperties>,
    metrics: ExecutionPlanMetricsSet,
}

impl HashWindowExec {
    pub fn new(window: Window, input: Arc<dyn ExecutionPlan>, order: OutputOrder) -> Self {
        let mut equivalences = window.properties.eq_properties.clone();
        if matches!(order, OutputOrder::Unspecified) {
            equivalences.clear_orderings();
        }
        let emission = match window.strategy {
            Strategy::Streaming => input.pipeline_behavior(),
            Strategy::Hash | Strategy::SinglePartition => EmissionType::Final,
        };
        let properties = PlanProperties::new(
            equivalences,
            window.properties.partitioning.clone(),
            emission,
            input.boundedness(),
        );
        HashWindowExec {
            input,
            window: Arc::new(window),
            order,
            properties: Arc::new(properties),
            metrics: ExecutionPlanMetricsSet::new(),
        }
    }

    /// The window functions.
    pub(crate) fn window_expr(&self) -> &[Arc<dyn WindowExpr>] {
        &self.window.exprs
    }

    /// Whether it keeps only the rows that a frame still needs.
    pub(crate) fn is_streaming(&self) -> bool {
        self.window.strategy == Strategy::Streaming
    }

    /// Whether all rows go through DataFusion's incremental evaluators.
    pub(crate) fn is_fallback(&self) -> bool {
        self.is_streaming() && !self.window.exprs.iter().all(counts_all_rows)
    }

    fn read_input(&self, partition: usize, context: &Arc<TaskContext>) -> Result<NumberedBatches> {
        let input_count = self.input.output_partitioning().partition_count();
        if input_count == self.properties.partitioning.partition_count() {
            let batches = self.input.execute(partition, Arc::clone(context))?;
            return Ok(batches.map_ok(|batch| (0, batch)).boxed());
        }
        let mut inputs: Vec<NumberedBatches> = Vec::with_capacity(input_count);
        for number in 0..input_count {
            let batches = spawn_buffered(self.input.execute(number, Arc::clone(context))?, 4);
            inputs.push(batches.map_ok(move |batch| (number, batch)).boxed());
        }
        Ok(stream::select_all(inputs).boxed())
    }
}

impl DisplayAs for HashWindowExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<&str> = self.window.exprs.iter().map(|expr| expr.name()).collect();
        write!(f, "HashWindowExec: {}", names.join(", "))
    }
}

impl ExecutionPlan for HashWindowExec {
    fn name(&self) -> &'static str {
        "HashWindowExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        vec![&self.input]
    }

    fn maintains_input_order(&self) -> Vec<bool> {
        vec![self.window.strategy != Strategy::Hash || !self.window.has_keys()]
    }

    fn apply_expressions(
        &self,
        f: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        let expressions = self.window.exprs.iter().flat_map(|expr| {
            let all = expr.all_expressions();
            all.args.into_iter().chain(all.partition_by_exprs).chain(all.order_by_exprs)
        });
        apply_expression_roots(expressions, f)
    }

    fn with_new_children(
        self: Arc<Self>,
        mut children: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let Some(input) = children.pop() else {
            return internal_err!("HashWindowExec requires one input");
        };
        let metrics = ExecutionPlanMetricsSet::new();
        Ok(Arc::new(HashWindowExec { input, metrics, ..Self::clone(&self) }))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let metrics = BaselineMetrics::new(&self.metrics, partition);
        let input = self.read_input(partition, &context)?;
        let input = input.try_filter(|(_, batch)| future::ready(batch.num_rows() > 0)).boxed();
        let task = Task {
            plan: self.clone(),
            context,
            compute_time: metrics.elapsed_compute().clone(),
            spill_metrics: SpillMetrics::new(&self.metrics, partition),
        };
        let batches = task
            .run(input)
            .try_flatten_stream()
            .inspect_ok(move |batch| metrics.record_output(batch.num_rows()));
        Ok(Box::pin(cooperative(RecordBatchStreamAdapter::new(self.schema(), batches.boxed()))))
    }

    fn metrics(&self) -> Option<MetricsSet> {
        Some(self.metrics.clone_inner())
    }
}
