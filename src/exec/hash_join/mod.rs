//! Hash join with one build side for all tasks, so that neither input is repartitioned.
//!
//! ```text
//! build rows -> key codes -> index, and a filter for the scans of the probe side
//! probe rows -> key codes -> key ids -> pairs -> output
//! ```
//!
//! The operator takes the place of DataFusion's hash join in a finished plan, and keeps the inputs,
//! partitioning, row order and dynamic filter of that join. It does not spill: a statement whose
//! build side exceeds the memory limit runs again with sort-merge joins.

mod build;
mod index;
mod key_filter;
mod keys;
mod probe;

use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::compute::BatchCoalescer;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{DataFusionError, JoinSide, JoinType, Result, internal_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::joins::utils::{ColumnIndex, build_join_schema};
use datafusion::physical_plan::joins::{HashJoinExec, PartitionMode};
use datafusion::physical_plan::limit::LocalLimitExec;
use datafusion::physical_plan::metrics::{BaselineMetrics, ExecutionPlanMetricsSet, MetricsSet};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    ChildStats, DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties,
    PlanProperties, Statistics, StatisticsArgs,
};
use futures::future::{BoxFuture, Shared};
use futures::{FutureExt, TryFutureExt, TryStreamExt};
use parking_lot::Mutex;

use self::build::BuildSide;
pub(crate) use self::key_filter::KeyFilterExpr;
use self::probe::Probe;
use super::expr::conjunction::ConjunctionExpr;
use super::{Expr, YieldTimer};

type Plan = Arc<dyn ExecutionPlan>;
type SharedBuild = Shared<BoxFuture<'static, Result<Arc<BuildSide>, Arc<DataFusionError>>>>;

/// Outputs with less than this part of a batch are merged.
const SMALL_BATCH_RATIO: usize = 8;

/// What a join computes.
#[derive(Debug)]
struct Spec {
    /// The join that it replaces, which holds the inputs and the plan properties.
    join: HashJoinExec,
    build_keys: Vec<Expr>,
    probe_keys: Vec<Expr>,
    /// The expression of the join filter.
    predicate: Option<Expr>,
    outputs: Vec<ColumnIndex>,
}

impl Spec {
    fn new(join: HashJoinExec) -> Result<Self> {
        let (_, mut outputs) =
            build_join_schema(&join.left().schema(), &join.right().schema(), &join.join_type);
        if let Some(projection) = &join.projection {
            outputs = projection.iter().map(|idx| outputs[*idx].clone()).collect();
        }
        let predicate = join.filter().map(|filter| -> Result<Expr> {
            let ordered = ConjunctionExpr::new(filter.expression(), filter.schema())?;
            Ok(ordered.map_or_else(|| Arc::clone(filter.expression()), |it| Arc::new(it) as Expr))
        });
        let (predicate, (build_keys, probe_keys)) =
            (predicate.transpose()?, join.on().iter().cloned().unzip());
        Ok(Spec { join, build_keys, probe_keys, predicate, outputs })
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

/// The operator.
pub(crate) struct SharedHashJoinExec {
    spec: Arc<Spec>,
    /// The build side, and how many tasks have it. The last one takes it, so that it is freed when
    /// the tasks end.
    build: Mutex<(Option<SharedBuild>, usize)>,
    metrics: ExecutionPlanMetricsSet,
}

/// Our operator for one of DataFusion's hash joins, if it supports that join.
///
/// # Errors
/// Those of rebuilding the join.
pub(crate) fn replacement(plan: &Plan) -> Result<Option<Plan>> {
    let Some(join) = plan.downcast_ref::<HashJoinExec>() else { return Ok(None) };
    let (build, probe) = (join.left().schema(), join.right().schema());
    let is_supported = |(left, right): &(Expr, Expr)| {
        let types = left.data_type(&build).ok().zip(right.data_type(&probe).ok());
        types.is_some_and(|(left, right)| {
            left == right && !left.is_nested() && !left.is_floating() && !left.is_null()
        })
    };
    if *join.partition_mode() != PartitionMode::CollectLeft
        || join.left().output_partitioning().partition_count() != 1
        || join.null_aware
        || !join.on().iter().all(is_supported)
    {
        return Ok(None);
    }
    let ours = SharedHashJoinExec::plan(join.builder().with_fetch(None).build()?)?;
    Ok(Some(match join.fetch() {
        Some(count) => Arc::new(LocalLimitExec::new(ours, count)),
        None => ours,
    }))
}

impl SharedHashJoinExec {
    fn plan(join: HashJoinExec) -> Result<Plan> {
        let (spec, metrics) = (Arc::new(Spec::new(join)?), ExecutionPlanMetricsSet::new());
        Ok(Arc::new(SharedHashJoinExec { spec, build: Mutex::default(), metrics }))
    }

    /// The hash join that a plan is, or that it replaces.
    pub(crate) fn original(plan: &Plan) -> Option<&HashJoinExec> {
        plan.downcast_ref::<Self>().map(|ours| &ours.spec.join).or_else(|| plan.downcast_ref())
    }
}

/// One partition of the output.
struct Task {
    spec: Arc<Spec>,
    build: Arc<BuildSide>,
    /// `None` once it has ended.
    input: Option<SendableRecordBatchStream>,
    probe: Option<Probe>,
    /// The build rows that are left to output after the input.
    build_rows: Range<usize>,
    output: BatchCoalescer,
    batch_rows: usize,
    metrics: BaselineMetrics,
}

impl Task {
    async fn next_batch(&mut self) -> Result<Option<RecordBatch>> {
        let mut timer = YieldTimer::new();
        loop {
            if let Some(batch) = self.output.next_completed_batch() {
                self.metrics.record_output(batch.num_rows());
                return Ok(Some(batch));
            }
            timer.rest().await;
            self.probe.take_if(|probe| probe.is_finished());
            if let (None, Some(input)) = (&self.probe, &mut self.input) {
                let next = input.try_next().await?;
                self.start_batch(next)?;
                continue;
            }
            let _timer = self.metrics.elapsed_compute().timer();
            let batch = if let Some(probe) = &mut self.probe {
                probe.advance(&self.spec, &self.build, self.batch_rows)?
            } else if !self.build_rows.is_empty() {
                let rows = self.build_rows.start
                    ..self.build_rows.end.min(self.build_rows.start + self.batch_rows);
                self.build_rows.start = rows.end;
                probe::output_build_rows(&self.spec, &self.build, rows)?
            } else if self.output.is_empty() {
                return Ok(None);
            } else {
                self.output.finish_buffered_batch()?;
                None
            };
            batch.into_iter().try_for_each(|batch| self.output.push_batch(batch))?;
        }
    }

    /// Starts probing with the next batch of the input, or notes its end.
    fn start_batch(&mut self, batch: Option<RecordBatch>) -> Result<()> {
        let _timer = self.metrics.elapsed_compute().timer();
        self.probe = batch.map(|batch| Probe::new(&self.spec, &self.build, batch)).transpose()?;
        if self.probe.is_none() {
            self.input = None;
            if self.build.running.fetch_sub(1, Ordering::AcqRel) == 1 {
                self.build_rows = 0..self.build.matched.len();
            }
        }
        Ok(())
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
        SharedHashJoinExec::plan(self.spec.join.builder().with_new_children(children)?.build()?)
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
        let (spec, metrics) =
            (Arc::clone(&self.spec), BaselineMetrics::new(&self.metrics, partition));
        let mut shared = self.build.lock();
        let build = shared.0.take().unwrap_or_else(|| {
            let build = build::build(
                Arc::clone(&spec),
                Arc::clone(&context),
                metrics.elapsed_compute().clone(),
            );
            build.map_ok(Arc::new).map_err(Arc::new).boxed().shared()
        });
        let count = (shared.1 + 1) % spec.join.right().output_partitioning().partition_count();
        *shared = ((count > 0).then(|| build.clone()), count);
        let batches = async move {
            let build = build.await.map_err(DataFusionError::Shared)?;
            let keeps_unmatched = matches!(
                spec.join.join_type,
                JoinType::Right | JoinType::Full | JoinType::RightAnti | JoinType::RightMark
            );
            let batch_rows = context.session_config().batch_size();
            // The probe side starts only now, so that its scans have the dynamic filter.
            let input = (build.row_count > 0 || keeps_unmatched)
                .then(|| spec.join.right().execute(partition, context));
            let output = BatchCoalescer::new(spec.join.schema(), batch_rows)
                .with_biggest_coalesce_batch_size(Some(batch_rows / SMALL_BATCH_RATIO));
            let input = input.transpose()?;
            let task = Task {
                spec,
                build,
                input,
                probe: None,
                build_rows: 0..0,
                output,
                batch_rows,
                metrics,
            };
            Ok::<_, DataFusionError>(futures::stream::try_unfold(
                Box::new(task),
                |mut task| async move { Ok(task.next_batch().await?.map(|batch| (batch, task))) },
            ))
        };
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), batches.try_flatten_stream())))
    }

    fn metrics(&self) -> Option<MetricsSet> {
        Some(self.metrics.clone_inner())
    }
}
