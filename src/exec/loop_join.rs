//! Cross joins and nested loop joins that spill.
//!
//! If the left input fits in memory, our cross join or DataFusion's nested loop join joins it.
//! Otherwise our hash join does, on a constant key, which makes it a block nested loop join.
//!
//! DataFusion's nested loop join must never run out of memory itself. It would then execute its
//! left input a second time, which loses rows, and output the unmatched left rows once for each
//! task.

use std::fmt;
use std::sync::{Arc, OnceLock};

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::compute::concat_batches;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::utils::memory::RecordBatchMemoryCounter;
use datafusion::common::{DataFusionError, JoinType, NullEquality, Result};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::lit;
use datafusion::physical_plan::coop::cooperative;
use datafusion::physical_plan::joins::{
    CrossJoinExec, HashJoinExec, NestedLoopJoinExec, PartitionMode,
};
use datafusion::physical_plan::metrics::{BaselineMetrics, ExecutionPlanMetricsSet, MetricsSet};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    ChildStats, DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties,
    InputDistributionRequirements, PlanProperties, Statistics, StatisticsArgs, execute_stream,
    replace_children_if_necessary,
};
use futures::future::{BoxFuture, Shared, ready};
use futures::{FutureExt, StreamExt, TryFutureExt, TryStreamExt, stream};
use swath_functions::bounds::Bounds;
use swath_functions::bounds::size::{Views, array_bytes, largest_value_bytes};

use super::cross_join::{COPIED_BYTES_MAX, CrossJoin};
use super::hash_join::{SharedHashJoinExec, find_alternatives};
use super::nested_loop::join_with_rows;
use super::spill::{Batches, LowMemoryMode, MemoryBudget, stream_source};

type Plan = Arc<dyn ExecutionPlan>;
type SharedJoin = Shared<BoxFuture<'static, Result<Arc<ChosenJoin>, Arc<DataFusionError>>>>;

/// Our operator for a cross join or a nested loop join of DataFusion.
pub fn replacement(plan: &Plan) -> Option<Plan> {
    (plan.is::<NestedLoopJoinExec>() || plan.is::<CrossJoinExec>())
        .then(|| LoopJoinExec::plan(Arc::clone(plan)))
}

/// Our hash join for a nested loop join on a condition such as `a = b OR c = d`, which it can
/// index.
///
/// # Errors
/// When the join cannot be built.
pub fn indexed_replacement(plan: &Plan) -> Result<Option<Plan>> {
    let Some(join) = plan.downcast_ref::<NestedLoopJoinExec>() else { return Ok(None) };
    if join.left().output_partitioning().partition_count() != 1
        || join.filter().and_then(find_alternatives).is_none()
    {
        return Ok(None);
    }
    on_constant_key(plan, Arc::clone(join.left()), Arc::clone(join.right())).map(Some)
}

pub(crate) struct LoopJoinExec {
    /// The join that it replaces, which holds the inputs and the plan properties.
    original: Plan,
    chosen: OnceLock<SharedJoin>,
}

/// The operator that runs, once the size of the left input is known.
struct ChosenJoin {
    join: Join,
    context: Arc<TaskContext>,
    _memory: MemoryBudget,
}

enum Join {
    Operator(Plan),
    Cross { join: Arc<CrossJoin>, right: Plan, metrics: ExecutionPlanMetricsSet },
}

impl ChosenJoin {
    fn execute(&self, partition: usize) -> Result<Batches> {
        let context = Arc::clone(&self.context);
        Ok(match &self.join {
            Join::Operator(join) => join.execute(partition, context)?.boxed(),
            Join::Cross { join, right, metrics } => {
                let right = right.execute(partition, context)?.boxed();
                Arc::clone(join).run(right, BaselineMetrics::new(metrics, partition))
            }
        })
    }
}

impl LoopJoinExec {
    fn plan(original: Plan) -> Plan {
        Arc::new(LoopJoinExec { original, chosen: OnceLock::new() })
    }

    pub(crate) fn original(&self) -> &Plan {
        &self.original
    }
}

async fn choose(original: Plan, context: Arc<TaskContext>) -> Result<ChosenJoin> {
    let (left, right) = (Arc::clone(original.children()[0]), Arc::clone(original.children()[1]));

    let (schema, memory) = (left.schema(), MemoryBudget::shared("LoopJoinInput", &context));
    let mut input = execute_stream(left, Arc::clone(&context))?;
    let (mut batches, mut counter) = (Vec::new(), RecordBatchMemoryCounter::new());
    let (mut left_bytes, mut left_count, mut row_max_bytes) = (0_usize, 0_usize, 1);
    while let Some(batch) = input.try_next().await? {
        let sizes =
            batch.columns().iter().map(|column| array_bytes(column.as_ref(), Views::Shared));
        left_bytes += sizes.sum::<usize>();
        left_count += batch.num_rows();
        row_max_bytes = row_max_bytes.max(batch.columns().iter().map(largest_value_bytes).sum());
        // A nested loop join concatenates the batches.
        let len_bytes = memory.size() + 2 * counter.count_batch(&batch);
        batches.push(batch);
        if LowMemoryMode::is_on(&context) || !memory.try_resize(len_bytes) {
            memory.resize(0);
            let left = stream::iter(batches).map(Ok).chain(input).boxed();
            let left = stream_source(&schema, vec![left], None)?;
            let join = on_constant_key(&original, left, bind(&right, &context, 0, usize::MAX)?)?;
            return Ok(ChosenJoin { join: Join::Operator(join), context, _memory: memory });
        }
    }
    let config = context.session_config().clone();
    let rows_max = (COPIED_BYTES_MAX / row_max_bytes).max(1);
    let batch_rows = config.batch_size().min(rows_max);
    let unlimited = TaskContext::default().with_session_config(config.with_batch_size(batch_rows));
    let join = match original.downcast_ref::<NestedLoopJoinExec>() {
        Some(nested) => {
            let left = concat_batches(&schema, &batches)?;
            let right = bind(&right, &context, 0, rows_max)?;
            let bounds = Bounds::from_options(context.session_config().options());
            Join::Operator(join_with_rows(nested, &left, right, bounds)?)
        }
        None => Join::Cross {
            join: Arc::new(CrossJoin { schema: original.schema(), left: batches, batch_rows }),
            right: bind(&right, &context, left_bytes / left_count.max(1), usize::MAX)?,
            metrics: ExecutionPlanMetricsSet::new(),
        },
    };
    Ok(ChosenJoin { join, context: Arc::new(unlimited), _memory: memory })
}

/// A plan that runs `input` in this context, whichever it is executed in. The join adds
/// `copied_bytes` to each of its rows. Its batches have at most `rows_max`.
fn bind(
    input: &Plan,
    context: &Arc<TaskContext>,
    copied_bytes: usize,
    rows_max: usize,
) -> Result<Plan> {
    let streams = (0..input.output_partitioning().partition_count()).map(|partition| {
        let (input, context) = (Arc::clone(input), Arc::clone(context));
        let bounds = Bounds::from_options(context.session_config().options()).clone();
        let check = move |batch: RecordBatch| {
            ready(
                bounds.check_size("a cross join", copied_bytes * batch.num_rows()).map(|()| batch),
            )
        };
        let split =
            move |batch: RecordBatch| {
                let count = batch.num_rows();
                let starts = (0..count).step_by(rows_max);
                stream::iter(starts.map(move |at| {
                    Ok::<_, DataFusionError>(batch.slice(at, rows_max.min(count - at)))
                }))
            };
        async move { input.execute(partition, context) }
            .try_flatten_stream()
            .map_ok(split)
            .try_flatten()
            .and_then(check)
            .boxed()
    });
    stream_source(&input.schema(), streams.collect(), None)
}

fn on_constant_key(original: &Plan, left: Plan, right: Plan) -> Result<Plan> {
    let nested = original.downcast_ref::<NestedLoopJoinExec>();
    let join = HashJoinExec::try_new(
        left,
        right,
        vec![(lit(0_i8), lit(0_i8))],
        nested.and_then(NestedLoopJoinExec::filter).cloned(),
        nested.map_or(&JoinType::Inner, NestedLoopJoinExec::join_type),
        nested.and_then(|join| join.projection().as_deref().map(<[usize]>::to_vec)),
        PartitionMode::CollectLeft,
        NullEquality::NullEqualsNothing,
        false,
    )?;
    SharedHashJoinExec::plan(join, false)
}

impl fmt::Debug for LoopJoinExec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("LoopJoinExec").field(&self.original).finish()
    }
}

impl DisplayAs for LoopJoinExec {
    fn fmt_as(&self, format: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.original.fmt_as(format, f)
    }
}

impl ExecutionPlan for LoopJoinExec {
    fn name(&self) -> &'static str {
        "LoopJoinExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.original.properties()
    }

    fn children(&self) -> Vec<&Plan> {
        self.original.children()
    }

    fn input_distribution_requirements(&self) -> InputDistributionRequirements {
        self.original.input_distribution_requirements()
    }

    fn apply_expressions(
        &self,
        visit: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        self.original.apply_expressions(visit)
    }

    fn with_new_children(self: Arc<Self>, children: Vec<Plan>) -> Result<Plan> {
        replace_children_if_necessary(Arc::clone(&self.original), children).map(LoopJoinExec::plan)
    }

    fn child_stats_requests(&self, partition: Option<usize>) -> Vec<ChildStats> {
        self.original.child_stats_requests(partition)
    }

    fn statistics_from_inputs(
        &self,
        inputs: &[Arc<Statistics>],
        args: &StatisticsArgs,
    ) -> Result<Arc<Statistics>> {
        self.original.statistics_from_inputs(inputs, args)
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let start = || {
            choose(Arc::clone(&self.original), context)
                .map_ok(Arc::new)
                .map_err(Arc::new)
                .boxed()
                .shared()
        };
        let chosen = self.chosen.get_or_init(start).clone();
        let batches = async move {
            let chosen = chosen.await.map_err(DataFusionError::Shared)?;
            let batches = chosen.execute(partition)?;
            // The stream may outlive the plan, and needs the reservation.
            Ok::<_, DataFusionError>(batches.inspect(move |_| {
                let _reserved = &chosen;
            }))
        };
        let batches = batches.try_flatten_stream().boxed();
        Ok(Box::pin(cooperative(RecordBatchStreamAdapter::new(self.schema(), batches))))
    }

    fn metrics(&self) -> Option<MetricsSet> {
        match &self.chosen.get()?.peek()?.as_ref().ok()?.join {
            Join::Operator(join) => join.metrics(),
            Join::Cross { metrics, .. } => Some(metrics.clone_inner()),
        }
    }
}
