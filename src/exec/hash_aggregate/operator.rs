//! The pair of operators that replaces a partial aggregate, its exchange and the final aggregate.

use std::fmt;
use std::sync::Arc;

use datafusion::common::runtime::SpawnedTask;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{DataFusionError, Result, internal_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::{Partitioning, PhysicalExpr};
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::coop::cooperative;
use datafusion::physical_plan::metrics::{
    BaselineMetrics, ExecutionPlanMetricsSet, MetricBuilder, MetricsSet, SpillMetrics,
};
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    ChildStats, DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties,
    PlanProperties, Statistics, StatisticsArgs,
};
use futures::future::{BoxFuture, Shared};
use futures::{FutureExt, StreamExt, TryFutureExt, TryStreamExt};
use parking_lot::Mutex;

use super::driver::{Aggregation, FinalInput};
use super::partitioning::KeyHasher;
use super::spec::GroupingSpec;
use super::spill::SpillContext;
use super::top_counts::TopCounts;
use super::top_keys::{KeyBound, TopKeys};
use super::{Plan, with_new_input};
use crate::own_time::{excluded, timed};
use crate::shared_subplan;

/// The DataFusion operators that a [`HashAggregateExec`] replaces. They still supply its
/// properties, statistics and display.
#[derive(Debug)]
pub(super) struct Phases {
    final_phase: Arc<AggregateExec>,
    pub(super) partial: Arc<AggregateExec>,
    /// The partitioning between the phases; `None` if each partition is aggregated independently.
    exchange: Option<Partitioning>,
    spec: Arc<GroupingSpec>,
}

/// The partial phase. The [`HashAggregateExec`] above it runs its input, and records metrics here.
#[derive(Debug)]
pub(crate) struct PartialHashAggregateExec {
    phases: Arc<Phases>,
    input: Plan,
    metrics: ExecutionPlanMetricsSet,
}

/// The final phase. Without an exchange, each partition runs both phases.
#[derive(Debug)]
pub(crate) struct HashAggregateExec {
    pub(super) phases: Arc<Phases>,
    /// A [`PartialHashAggregateExec`] if there is an exchange.
    input: Plan,
    top_keys: Option<Arc<TopKeys>>,
    top_counts: Option<TopCounts>,
    state: Arc<Mutex<State>>,
    metrics: ExecutionPlanMetricsSet,
}

/// What the output partitions share.
#[derive(Default)]
struct State {
    execution: Option<Execution>,
    /// How many output partitions have joined the execution. The last one removes it from here, so
    /// that dropping their streams cancels it.
    joined_count: usize,
}

#[derive(Clone)]
struct Execution {
    aggregation: Arc<Aggregation>,
    /// Resolves when all input partitions have ended.
    input_result: Shared<BoxFuture<'static, InputResult>>,
}

type InputResult = Result<Arc<FinalInput>, Arc<DataFusionError>>;

impl fmt::Debug for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("State")
    }
}

impl Phases {
    /// `None` unless the exchange hashes exactly the group keys.
    pub(super) fn new(
        final_phase: AggregateExec,
        partial: AggregateExec,
        exchange: Option<Partitioning>,
    ) -> Option<Self> {
        let hasher = KeyHasher::new(exchange.as_ref(), partial.group_expr().num_group_exprs())?;
        let spec = Arc::new(GroupingSpec::new(&partial, hasher));
        Some(Phases {
            final_phase: Arc::new(final_phase),
            partial: Arc::new(partial),
            exchange,
            spec,
        })
    }

    fn with_new_input(&self, input: Plan) -> Result<Phases> {
        let partial = with_new_input(&self.partial, input)?;
        let partial_plan: Plan = Arc::new(partial.clone());
        let final_phase = with_new_input(&self.final_phase, self.add_exchange(partial_plan)?)?;
        match Phases::new(final_phase, partial, self.exchange.clone()) {
            Some(phases) => Ok(phases),
            None => internal_err!("the new input of a hash aggregation has different group keys"),
        }
    }

    fn add_exchange(&self, input: Plan) -> Result<Plan> {
        match &self.exchange {
            Some(exchange) => Ok(Arc::new(RepartitionExec::try_new(input, exchange.clone())?)),
            None => Ok(input),
        }
    }
}

impl PartialHashAggregateExec {
    /// The aggregate that it replaces.
    pub(crate) fn aggregate(&self) -> &AggregateExec {
        &self.phases.partial
    }
}

impl HashAggregateExec {
    pub(super) fn new_plan(phases: Phases) -> Plan {
        let phases = Arc::new(phases);
        let input = Arc::clone(phases.partial.input());
        let input = match phases.exchange {
            Some(_) => {
                let (phases, metrics) = (Arc::clone(&phases), ExecutionPlanMetricsSet::new());
                Arc::new(PartialHashAggregateExec { phases, input, metrics })
            }
            None => input,
        };
        let metrics = ExecutionPlanMetricsSet::new();
        Arc::new(HashAggregateExec {
            phases,
            input,
            top_keys: None,
            top_counts: None,
            state: Arc::default(),
            metrics,
        })
    }

    pub(super) fn with_top(
        &self,
        top_keys: Option<TopKeys>,
        top_counts: Option<TopCounts>,
    ) -> Plan {
        Arc::new(HashAggregateExec {
            phases: Arc::clone(&self.phases),
            input: Arc::clone(&self.input),
            top_keys: top_keys.map(Arc::new),
            top_counts,
            state: Arc::default(),
            metrics: ExecutionPlanMetricsSet::new(),
        })
    }

    fn new_aggregation(
        &self,
        partition: usize,
        output_count: usize,
        context: &Arc<TaskContext>,
    ) -> Result<Arc<Aggregation>> {
        let bound = self.top_keys.as_ref().map(|top| KeyBound::new(top, &self.phases.partial));
        Ok(Arc::new(Aggregation::new(
            self.spill_context(partition, context),
            output_count,
            bound.transpose()?,
            self.top_counts,
        )))
    }

    /// The aggregate that it replaces.
    pub(crate) fn aggregate(&self) -> &AggregateExec {
        &self.phases.final_phase
    }

    /// The partitioning between the phases; `None` if this operator runs both in each partition.
    pub(crate) fn exchange(&self) -> Option<&Partitioning> {
        self.phases.exchange.as_ref()
    }

    /// The number of groups with the highest counts, if it may skip all others.
    pub(crate) fn top_count_limit(&self) -> Option<usize> {
        self.top_counts.map(|top| top.limit)
    }

    fn spill_context(&self, partition: usize, context: &Arc<TaskContext>) -> Arc<SpillContext> {
        let metrics = SpillMetrics::new(&self.metrics, partition);
        Arc::new(SpillContext::new(Arc::clone(&self.phases.spec), context, metrics))
    }

    /// The execution that all output partitions share. The first of them starts it.
    fn join_execution(
        &self,
        partial_exec: &PartialHashAggregateExec,
        context: &Arc<TaskContext>,
    ) -> Result<Execution> {
        let output_count = self.properties().output_partitioning().partition_count();
        let mut state = self.state.lock();
        let execution = match state.execution.take() {
            Some(execution) => execution,
            None => self.start_execution(partial_exec, output_count, context)?,
        };
        state.joined_count = (state.joined_count + 1) % output_count;
        state.execution = (state.joined_count > 0).then(|| execution.clone());
        Ok(execution)
    }

    /// Spawns a task for each input partition.
    fn start_execution(
        &self,
        partial_exec: &PartialHashAggregateExec,
        output_count: usize,
        context: &Arc<TaskContext>,
    ) -> Result<Execution> {
        let aggregation = self.new_aggregation(0, output_count, context)?;
        let spawn_input = |partition: usize| {
            let input = excluded(partial_exec.input.execute(partition, Arc::clone(context))?);
            let metrics = BaselineMetrics::new(&partial_exec.metrics, partition);
            let aggregation = Arc::clone(&aggregation);
            let time = metrics.elapsed_compute().clone();
            let run =
                async move { aggregation.run_input_partition(partition, input, metrics).await };
            Ok(SpawnedTask::spawn(timed(run, &time)))
        };
        let input_count = partial_exec.input.output_partitioning().partition_count();
        let tasks = (0..input_count).map(spawn_input).collect::<Result<Vec<_>>>()?;
        let shared_aggregation = Arc::clone(&aggregation);
        let time = MetricBuilder::new(&self.metrics).elapsed_compute(0);
        let input_result = async move {
            for task in tasks {
                shared_subplan::finished(task).await?;
            }
            shared_aggregation.finish_input(&time).await.map(Arc::new)
        };
        let input_result = input_result.map_err(Arc::new).boxed().shared();
        Ok(Execution { aggregation, input_result })
    }
}

impl DisplayAs for PartialHashAggregateExec {
    fn fmt_as(&self, kind: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PartialHashAggregateExec: ")?;
        self.phases.partial.fmt_as(kind, f)
    }
}

impl DisplayAs for HashAggregateExec {
    fn fmt_as(&self, kind: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("HashAggregateExec: ")?;
        self.phases.final_phase.fmt_as(kind, f)
    }
}

impl ExecutionPlan for PartialHashAggregateExec {
    fn name(&self) -> &'static str {
        "PartialHashAggregateExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.phases.partial.properties()
    }

    fn children(&self) -> Vec<&Plan> {
        vec![&self.input]
    }

    fn apply_expressions(
        &self,
        f: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        self.phases.partial.apply_expressions(f)
    }

    fn with_new_children(self: Arc<Self>, mut children: Vec<Plan>) -> Result<Plan> {
        let Some(input) = children.pop() else {
            return internal_err!("a hash aggregation requires one input");
        };
        let phases = Arc::new(self.phases.with_new_input(Arc::clone(&input))?);
        let metrics = ExecutionPlanMetricsSet::new();
        Ok(Arc::new(PartialHashAggregateExec { phases, input, metrics }))
    }

    fn child_stats_requests(&self, partition: Option<usize>) -> Vec<ChildStats> {
        vec![ChildStats::At(partition)]
    }

    fn statistics_from_inputs(
        &self,
        inputs: &[Arc<Statistics>],
        args: &StatisticsArgs,
    ) -> Result<Arc<Statistics>> {
        self.phases.partial.statistics_from_inputs(inputs, args)
    }

    /// If it is executed directly, DataFusion's partial aggregate runs.
    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        self.phases.partial.execute(partition, context)
    }

    fn metrics(&self) -> Option<MetricsSet> {
        Some(self.metrics.clone_inner())
    }
}

impl ExecutionPlan for HashAggregateExec {
    fn name(&self) -> &'static str {
        "HashAggregateExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.phases.final_phase.properties()
    }

    fn children(&self) -> Vec<&Plan> {
        vec![&self.input]
    }

    fn apply_expressions(
        &self,
        f: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        self.phases.final_phase.apply_expressions(f)
    }

    fn with_new_children(self: Arc<Self>, mut children: Vec<Plan>) -> Result<Plan> {
        let Some(input) = children.pop() else {
            return internal_err!("a hash aggregation requires one input");
        };
        let phases = match input.downcast_ref::<PartialHashAggregateExec>() {
            Some(partial_exec) if self.phases.exchange.is_some() => {
                Arc::clone(&partial_exec.phases)
            }
            None if self.phases.exchange.is_none() => {
                Arc::new(self.phases.with_new_input(Arc::clone(&input))?)
            }
            _ => return internal_err!("HashAggregateExec is separated from its partial phase"),
        };
        let metrics = ExecutionPlanMetricsSet::new();
        let (top_keys, top_counts, state) =
            (self.top_keys.clone(), self.top_counts, Arc::default());
        Ok(Arc::new(HashAggregateExec { phases, input, top_keys, top_counts, state, metrics }))
    }

    fn child_stats_requests(&self, partition: Option<usize>) -> Vec<ChildStats> {
        // After an exchange, output partitions do not correspond to input partitions.
        let is_known = self.phases.exchange.is_none() || partition.is_none();
        vec![if is_known { ChildStats::At(partition) } else { ChildStats::Skip }]
    }

    fn statistics_from_inputs(
        &self,
        inputs: &[Arc<Statistics>],
        args: &StatisticsArgs,
    ) -> Result<Arc<Statistics>> {
        if self.phases.exchange.is_some() {
            return self.phases.final_phase.statistics_from_inputs(inputs, args);
        }
        // The final phase refers to the output columns of the partial phase.
        let partial = self.phases.partial.statistics_from_inputs(inputs, args)?;
        self.phases.final_phase.statistics_from_inputs(&[partial], args)
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let schema = self.schema();
        let output_schema = Arc::clone(&schema);
        let metrics = BaselineMetrics::new(&self.metrics, partition);
        let time = metrics.elapsed_compute().clone();
        let Some(partial_exec) = self.input.downcast_ref::<PartialHashAggregateExec>() else {
            let input = excluded(self.input.execute(partition, Arc::clone(&context))?);
            let aggregation = self.new_aggregation(partition, 1, &context)?;
            let batches = aggregation.run_single_partition(input, metrics, output_schema);
            let batches = timed(batches.try_flatten_stream(), &time).boxed();
            return Ok(Box::pin(cooperative(RecordBatchStreamAdapter::new(schema, batches))));
        };
        let Execution { aggregation, input_result } =
            self.join_execution(partial_exec, &context)?;
        let batches = async move {
            let final_input = input_result.await.map_err(DataFusionError::Shared)?;
            let batches = aggregation.drop_incomplete_groups(aggregation.finalize_output(
                &final_input,
                partition,
                &output_schema,
            )?);
            Ok(batches.inspect_ok(move |batch| metrics.record_output(batch.num_rows())))
        };
        let batches = timed(batches.try_flatten_stream(), &time).boxed();
        Ok(Box::pin(cooperative(RecordBatchStreamAdapter::new(schema, batches))))
    }

    fn metrics(&self) -> Option<MetricsSet> {
        Some(self.metrics.clone_inner())
    }
}
