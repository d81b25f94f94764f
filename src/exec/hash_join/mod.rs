//! Hash join with one build side for all tasks, so that neither input is repartitioned.
//!
//! ```text
//! build rows -> key codes -> index, and a filter for the scans of the probe side
//! probe rows -> key codes -> key ids -> pairs -> output
//! ```
//!
//! The operator takes the place of DataFusion's hash join in a finished plan, and keeps the inputs,
//! partitioning, row order and dynamic filter of that join. If the build side does not fit in
//! memory, it continues on disk (`spill`), and then keeps only an order that the plan declares. On
//! a cluster, a join may also be partitioned, so that each task has its own build side.

mod alternatives;
mod build;
mod early_builds;
mod index;
mod key_filter;
mod keys;
mod probe;
mod secondary;
mod spill;
mod task;
#[cfg(test)]
mod tests;

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch};
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::utils::normalize_float_zero;
use datafusion::common::{DataFusionError, JoinSide, JoinType, NullEquality, Result, internal_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr_common::utils::evaluate_expressions_to_arrays;
use datafusion::physical_plan::coop::cooperative;
use datafusion::physical_plan::joins::utils::{ColumnIndex, build_join_schema};
use datafusion::physical_plan::joins::{HashJoinExec, PartitionMode};
use datafusion::physical_plan::limit::LocalLimitExec;
use datafusion::physical_plan::metrics::{
    BaselineMetrics, ExecutionPlanMetricsSet, MetricBuilder, MetricsSet, SpillMetrics, Time,
};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    ChildStats, DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties,
    PlanProperties, Statistics, StatisticsArgs,
};
use futures::future::{BoxFuture, Shared};
use futures::{FutureExt, StreamExt, TryFutureExt, TryStreamExt};
use parking_lot::Mutex;

use self::alternatives::find_further_keys;
pub use self::alternatives::{Alternative, find_alternatives};
use self::build::Build;
pub(crate) use self::key_filter::KeyFilterExpr;
use self::keys::KeyEncoder;
use self::task::{ProbePass, Task};
use super::Expr;
use super::expr::{accelerate_all, accelerate_predicate};
use super::spill::{Batches, sort_stream};

type Plan = Arc<dyn ExecutionPlan>;
type SharedBuild = Shared<BoxFuture<'static, Result<Build, Arc<DataFusionError>>>>;

/// What a join computes.
#[derive(Debug)]
struct Spec {
    /// The join that it replaces, which holds the inputs and the plan properties.
    join: HashJoinExec,
    /// Those of `join`, and then the equalities of its filter.
    build_keys: Vec<Expr>,
    probe_keys: Vec<Expr>,
    /// The rule of each key.
    nulls: Vec<NullEquality>,
    /// The expression of the join filter.
    predicate: Option<Expr>,
    alternatives: Option<Vec<Alternative>>,
    outputs: Vec<ColumnIndex>,
    /// False on a cluster, where other processes compute some partitions of the output.
    runs_all_partitions: bool,
}

impl Spec {
    fn new(join: HashJoinExec, runs_all_partitions: bool) -> Result<Self> {
        let (_, mut outputs) =
            build_join_schema(&join.left().schema(), &join.right().schema(), &join.join_type);
        if let Some(projection) = &join.projection {
            outputs = projection.iter().map(|idx| outputs[*idx].clone()).collect();
        }
        let predicate = join.filter().map(|it| accelerate_predicate(it.expression(), it.schema()));
        let predicate = predicate.transpose()?;
        let own =
            join.on().iter().cloned().map(|(build, probe)| (build, probe, join.null_equality()));
        let (build_keys, probe_keys, nulls): (Vec<_>, Vec<_>, _) =
            own.chain(join.filter().into_iter().flat_map(find_further_keys)).collect();
        let alternatives = join.filter().and_then(find_alternatives);
        Ok(Spec {
            build_keys: accelerate_all(&build_keys, &join.left().schema())?,
            probe_keys: accelerate_all(&probe_keys, &join.right().schema())?,
            join,
            nulls,
            predicate,
            alternatives,
            outputs,
            runs_all_partitions,
        })
    }

    fn is_partitioned(&self) -> bool {
        *self.join.partition_mode() == PartitionMode::Partitioned
    }

    /// How many tasks use one build side.
    fn task_count(&self) -> usize {
        if self.is_partitioned() {
            1
        } else {
            self.join.right().output_partitioning().partition_count()
        }
    }

    fn evaluate_keys(&self, side: JoinSide, batch: &RecordBatch) -> Result<Vec<ArrayRef>> {
        let keys = if side == JoinSide::Left { &self.build_keys } else { &self.probe_keys };
        Ok(evaluate_expressions_to_arrays(keys, batch)?.iter().map(normalize_float_zero).collect())
    }

    fn outputs_pairs(&self) -> bool {
        self.join.join_type == JoinType::Inner || self.join.join_type.is_outer()
    }

    /// Whether the key id of a row alone determines if it has a match, and nothing else is needed.
    fn marks_by_key(&self, encoder: &KeyEncoder) -> bool {
        !self.outputs_pairs() && encoder.is_exact() && self.predicate.is_none()
    }

    fn keeps_unmatched_probe_rows(&self) -> bool {
        use JoinType::{Full, Right, RightAnti, RightMark};
        matches!(self.join.join_type, Right | Full | RightAnti | RightMark)
    }

    fn uses_build_column(&self, idx: usize) -> bool {
        let filtered = self.join.filter().into_iter().flat_map(|filter| filter.column_indices());
        self.outputs
            .iter()
            .chain(filtered)
            .any(|column| (column.side, column.index) == (JoinSide::Left, idx))
    }

    /// Whether rows of a side are output, apart from pairs, by whether they have a match.
    fn outputs_by_match(&self, side: JoinSide) -> bool {
        use JoinType::{Full, Left, LeftAnti, LeftMark, LeftSemi, RightAnti, RightMark, RightSemi};
        match side {
            JoinSide::Left => {
                matches!(self.join.join_type, Left | Full | LeftSemi | LeftAnti | LeftMark)
            }
            _ => matches!(self.join.join_type, RightSemi | RightAnti | RightMark),
        }
    }
}

/// A join as one task runs it.
#[derive(Clone)]
struct JoinContext {
    spec: Arc<Spec>,
    task: Arc<TaskContext>,
    time: Time,
    spills: SpillMetrics,
}

impl JoinContext {
    fn batch_rows(&self) -> usize {
        self.task.session_config().batch_size()
    }

    fn probe_input(&self, partition: usize) -> Result<Batches> {
        Ok(self.spec.join.right().execute(partition, Arc::clone(&self.task))?.boxed())
    }

    /// The probe side starts only after the build side, so that its scans have the dynamic filter.
    async fn run(self, build: SharedBuild, partition: usize) -> Result<Batches> {
        match build.await.map_err(DataFusionError::Shared)? {
            Build::InMemory(build)
                if build.row_count == 0 && !self.spec.keeps_unmatched_probe_rows() =>
            {
                early_builds::cancel(&self.spec);
                Ok(futures::stream::empty().boxed())
            }
            Build::InMemory(build) => {
                let pass = ProbePass::new(build, self.probe_input(partition)?, None);
                Ok(Task::InMemory(Box::new(pass)).into_stream(self))
            }
            Build::Spilled(build) => {
                let task = Task::Spilled(Box::new(build.start(partition, &self).await?));
                let order = self.spec.join.properties().output_ordering().cloned();
                sort_stream(
                    task.into_stream(self.clone()),
                    &self.spec.join.schema(),
                    order,
                    &self.task,
                )
            }
        }
    }
}

/// The operator.
pub(crate) struct SharedHashJoinExec {
    spec: Arc<Spec>,
    build: Mutex<BuildSlot>,
    metrics: ExecutionPlanMetricsSet,
}

/// The build side, and how many tasks have it. The last one takes it, so that it is freed when the
/// tasks end.
#[derive(Default)]
struct BuildSlot {
    build: Option<SharedBuild>,
    task_count: usize,
}

/// Our operator for one of DataFusion's hash joins, if it supports that join.
///
/// # Errors
/// When the join cannot be rebuilt.
pub fn replacement(plan: &Plan, runs_all_partitions: bool) -> Result<Option<Plan>> {
    let Some(join) = plan.downcast_ref::<HashJoinExec>() else { return Ok(None) };
    let (build, probe) = (join.left().schema(), join.right().schema());
    let is_supported = |(left, right): &(Expr, Expr)| {
        let types = left.data_type(&build).ok().zip(right.data_type(&probe).ok());
        types.is_some_and(|(left, right)| left == right && !left.is_null())
    };
    let has_supported_mode = match join.partition_mode() {
        PartitionMode::CollectLeft => {
            join.left().output_partitioning().partition_count() == 1
                && !(join.null_aware && join.filter().is_some())
        }
        PartitionMode::Partitioned => !join.null_aware,
        PartitionMode::Auto => false,
    };
    if !has_supported_mode || !join.on().iter().all(is_supported) {
        return Ok(None);
    }
    let ours =
        SharedHashJoinExec::plan(join.builder().with_fetch(None).build()?, runs_all_partitions)?;
    Ok(Some(match join.fetch() {
        Some(count) => Arc::new(LocalLimitExec::new(ours, count)),
        None => ours,
    }))
}

impl SharedHashJoinExec {
    pub(super) fn plan(join: HashJoinExec, runs_all_partitions: bool) -> Result<Plan> {
        let (spec, metrics) =
            (Arc::new(Spec::new(join, runs_all_partitions)?), ExecutionPlanMetricsSet::new());
        Ok(Arc::new(SharedHashJoinExec { spec, build: Mutex::default(), metrics }))
    }

    fn context(&self, partition: usize, task: Arc<TaskContext>) -> JoinContext {
        JoinContext {
            spec: Arc::clone(&self.spec),
            task,
            time: MetricBuilder::new(&self.metrics).elapsed_compute(partition),
            spills: SpillMetrics::new(&self.metrics, partition),
        }
    }

    /// The hash join that a plan is, or that it replaces.
    pub(crate) fn original(plan: &Plan) -> Option<&HashJoinExec> {
        plan.downcast_ref::<Self>().map(|ours| &ours.spec.join).or_else(|| plan.downcast_ref())
    }
}

impl fmt::Debug for SharedHashJoinExec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.spec.fmt(f)
    }
}

impl DisplayAs for SharedHashJoinExec {
    fn fmt_as(&self, kind: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.spec.join.fmt_as(kind, f)
    }
}

impl ExecutionPlan for SharedHashJoinExec {
    fn name(&self) -> &'static str {
        "SharedHashJoinExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.spec.join.properties()
    }

    fn children(&self) -> Vec<&Plan> {
        self.spec.join.children()
    }

    fn maintains_input_order(&self) -> Vec<bool> {
        self.spec.join.maintains_input_order()
    }

    fn apply_expressions(
        &self,
        visit: &mut dyn FnMut(&Expr) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        self.spec.join.apply_expressions(visit)
    }

    fn with_new_children(self: Arc<Self>, children: Vec<Plan>) -> Result<Plan> {
        if children.len() != 2 {
            return internal_err!("a hash join requires two inputs");
        }
        SharedHashJoinExec::plan(
            self.spec.join.builder().with_new_children(children)?.build()?,
            self.spec.runs_all_partitions,
        )
    }

    fn child_stats_requests(&self, partition: Option<usize>) -> Vec<ChildStats> {
        self.spec.join.child_stats_requests(partition)
    }

    fn statistics_from_inputs(
        &self,
        inputs: &[Arc<Statistics>],
        args: &StatisticsArgs,
    ) -> Result<Arc<Statistics>> {
        self.spec.join.statistics_from_inputs(inputs, args)
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let metrics = BaselineMetrics::new(&self.metrics, partition);
        let join = self.context(partition, context);
        let start = || {
            let join = join.clone();
            let build = async move {
                early_builds::start(&join.spec, &join.task)?;
                build::build(join, partition).await
            };
            build.map_err(Arc::new).boxed().shared()
        };
        let mut slot = self.build.lock();
        let build = slot.build.take().unwrap_or_else(start);
        slot.task_count = (slot.task_count + 1) % self.spec.task_count();
        slot.build = (slot.task_count > 0).then(|| build.clone());
        let batches = join.run(build, partition).try_flatten_stream();
        let batches = batches.inspect_ok(move |batch| metrics.record_output(batch.num_rows()));
        // One probe batch can give any number of output batches.
        Ok(Box::pin(cooperative(RecordBatchStreamAdapter::new(self.schema(), batches.boxed()))))
    }

    fn metrics(&self) -> Option<MetricsSet> {
        Some(self.metrics.clone_inner())
    }
}
