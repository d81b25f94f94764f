//! Hash window: evaluates window functions over whole columns, so that many small partitions cost
//! no more than a few large ones.
//!
//! It replaces a sort and DataFusion's window operator, which keeps a state for each partition and
//! builds a scalar for each row. Each task buffers its input, and then:
//!
//! 1. numbers the partitions by hashing, and computes whole-partition aggregates (`evaluate`);
//! 2. groups row numbers by partition and sorts each group by normalized keys (`sort`);
//! 3. computes frames (`frame`) and functions (`kernels`, `aggregate`) for runs of partitions;
//! 4. appends the results to the input batches, or sorts the rows if their order is needed
//!    (`output`).
//!
//! A window without partitions skips step 2 if its batches are already in order (`presorted`).
//! Steps 2 and 3 use all cores. Rows that tie keep their input order. A task whose input does not
//! fit in memory continues with an external sort and DataFusion's operator (`spill`).

mod aggregate;
pub(crate) mod calls;
mod evaluate;
mod frame;
mod function;
mod input;
mod kernels;
mod output;
mod presorted;
mod sort;
mod spill;

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::{Schema, SchemaRef};
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::utils::memory::RecordBatchMemoryCounter;
use datafusion::common::{DataFusionError, Result, internal_err};
use datafusion::execution::memory_pool::MemoryConsumer;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::window::WindowExpr;
use datafusion::physical_expr::{PhysicalExpr, PhysicalSortExpr};
use datafusion::physical_plan::common::spawn_buffered;
use datafusion::physical_plan::coop::cooperative;
use datafusion::physical_plan::execution_plan::EmissionType;
use datafusion::physical_plan::metrics::{
    BaselineMetrics, ExecutionPlanMetricsSet, MetricsSet, Time,
};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::windows::{BoundedWindowAggExec, WindowAggExec};
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties, InputOrderMode,
    PlanProperties, apply_expression_roots,
};
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryFutureExt, TryStreamExt};

use function::Function;
use input::Input;

/// An estimate of the working memory for each row: its partition id, row number and position, ...
const BYTES_PER_ROW: usize = 24;
/// ... and each sort key, and the argument and result of each function.
const BYTES_PER_COLUMN: usize = 24;
/// Row numbers have 32 bits.
const ROWS_MAX: usize = 1 << 31;

type Batches = BoxStream<'static, Result<RecordBatch>>;
/// Batches with the number of the input partition that they come from.
type NumberedBatches = BoxStream<'static, Result<(usize, RecordBatch)>>;

/// The order of the output rows.
#[derive(Debug, Clone)]
pub(crate) enum OutputOrder {
    /// Nothing above depends on it.
    Unspecified,
    /// The input is sorted for the window, and stays in its order.
    Input,
    /// By these partition keys, then by the `ORDER BY` of the window.
    Sorted(Vec<PhysicalSortExpr>),
}

/// Functions that share their partitions and order.
#[derive(Debug)]
pub(crate) struct Window {
    exprs: Vec<Arc<dyn WindowExpr>>,
    functions: Vec<Function>,
    /// The order within a partition, without literals.
    order_by: Vec<PhysicalSortExpr>,
    /// Whether DataFusion evaluates the functions without buffering a partition.
    is_streamable: bool,
    /// The properties of DataFusion's operator.
    properties: Arc<PlanProperties>,
}

impl Window {
    /// The window that one of DataFusion's operators computes, if [`HashWindowExec`] supports it.
    pub(crate) fn from_plan(plan: &Arc<dyn ExecutionPlan>) -> Option<Window> {
        let (exprs, input, is_streamable) = match plan.downcast_ref::<BoundedWindowAggExec>() {
            Some(window) if window.input_order_mode != InputOrderMode::Sorted => return None,
            Some(window) => (window.window_expr(), window.input(), true),
            None => {
                let window = plan.downcast_ref::<WindowAggExec>()?;
                (window.window_expr(), window.input(), false)
            }
        };
        // Input that arrives in order without a sort is better streamed than buffered.
        if is_streamable && input.pipeline_behavior() != EmissionType::Final {
            return None;
        }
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
        let is_supported = !(first.partition_by().is_empty() && order_by.is_empty())
            && exprs.iter().all(has_same_keys)
            && first.partition_by().iter().all(is_flat)
            && order_by.iter().all(|key| is_sortable(&key.expr, &schema));
        if !is_supported {
            return None;
        }
        let functions = exprs.iter().map(|expr| Function::new(expr, &schema, is_streamable));
        Some(Window {
            functions: functions.collect::<Option<_>>()?,
            exprs: exprs.to_vec(),
            order_by,
            is_streamable,
            properties: Arc::clone(plan.properties()),
        })
    }

    /// The partition keys.
    pub(crate) fn partition_by(&self) -> &[Arc<dyn PhysicalExpr>] {
        self.exprs[0].partition_by()
    }

    /// The order within a partition.
    pub(crate) fn order_by(&self) -> &[PhysicalSortExpr] {
        &self.order_by
    }

    /// Whether a function takes the rows in their input order, for lack of an `ORDER BY`.
    pub(crate) fn depends_on_input_order(&self) -> bool {
        self.order_by.is_empty() && self.needs_sort()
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
pub(crate) struct HashWindowExec {
    input: Arc<dyn ExecutionPlan>,
    window: Arc<Window>,
    order: OutputOrder,
    properties: Arc<PlanProperties>,
    metrics: ExecutionPlanMetricsSet,
}

impl HashWindowExec {
    pub(crate) fn new(window: Window, input: Arc<dyn ExecutionPlan>, order: OutputOrder) -> Self {
        let mut equivalences = window.properties.eq_properties.clone();
        if matches!(order, OutputOrder::Unspecified) {
            equivalences.clear_orderings();
        }
        let properties = PlanProperties::new(
            equivalences,
            window.properties.partitioning.clone(),
            EmissionType::Final,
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

    /// Buffers the input of one task and evaluates the window.
    async fn run(
        self,
        mut unread: NumberedBatches,
        context: Arc<TaskContext>,
        compute_time: Time,
    ) -> Result<Batches> {
        let consumer = MemoryConsumer::new("HashWindowExec").with_can_spill(true);
        let reservation = consumer.register(context.memory_pool());
        let column_count = self.window.order_by.len() + self.window.functions.len();
        let row_bytes = BYTES_PER_ROW + BYTES_PER_COLUMN * column_count;
        let mut counter = RecordBatchMemoryCounter::new();
        let mut buffered: Vec<(usize, RecordBatch)> = Vec::new();
        let (mut row_count, mut fits) = (0, true);
        while fits && let Some((number, batch)) = unread.try_next().await? {
            if batch.num_rows() > 0 {
                row_count += batch.num_rows();
                let bytes = counter.count_batch(&batch) + batch.num_rows() * row_bytes;
                fits = row_count < ROWS_MAX && reservation.try_grow(bytes).is_ok();
                buffered.push((number, batch));
            }
        }
        if buffered.is_empty() {
            return Ok(stream::empty().boxed());
        }
        // The order of ties must not depend on which input partition was faster.
        buffered.sort_by_key(|(number, _)| *number);
        let mut batches: Vec<RecordBatch> = buffered.into_iter().map(|(_, batch)| batch).collect();
        if !fits {
            drop(reservation);
            let unread = unread.map_ok(|(_, batch)| batch);
            let all = stream::iter(batches.into_iter().map(Ok)).chain(unread).boxed();
            return spill::evaluate(&self, all, context);
        }
        drop(unread);
        let timer = compute_time.timer();
        let peers = presorted::arrange(&self.window, &mut batches).await?;
        let input = Arc::new(Input::new(batches, reservation));
        let output = evaluate::evaluate(&self.window, &self.order, &input, peers).await;
        timer.done();
        let output = match output {
            Err(error) if matches!(error.find_root(), DataFusionError::ResourcesExhausted(_)) => {
                None
            }
            other => other?,
        };
        let Some(output) = output else {
            let all = stream::iter(input.batches().to_vec().into_iter().map(Ok)).boxed();
            return spill::evaluate(&self, all, context);
        };
        let batch_size = context.session_config().batch_size().max(1);
        let batches = (0..output.batch_count(batch_size)).map(move |index| {
            let _timer = compute_time.timer();
            output.batch(index, batch_size)
        });
        Ok(stream::iter(batches).boxed())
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
        let batches = self.clone().run(input, context, metrics.elapsed_compute().clone());
        let batches = batches
            .try_flatten_stream()
            .inspect_ok(move |batch| metrics.record_output(batch.num_rows()));
        Ok(Box::pin(cooperative(RecordBatchStreamAdapter::new(self.schema(), batches.boxed()))))
    }

    fn metrics(&self) -> Option<MetricsSet> {
        Some(self.metrics.clone_inner())
    }
}
