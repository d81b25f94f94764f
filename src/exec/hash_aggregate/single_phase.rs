//! One phase of an aggregate whose partitions run independently. Order-sensitive functions get
//! their rows and states in input order, also after spilling. States have DataFusion's schema.

use std::fmt;
use std::sync::Arc;

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Result, internal_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};
use datafusion::physical_plan::coop::cooperative;
use datafusion::physical_plan::metrics::{
    BaselineMetrics, ExecutionPlanMetricsSet, MetricsSet, SpillMetrics,
};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use futures::{FutureExt, StreamExt, TryFutureExt, TryStreamExt};

use super::driver::Aggregation;
use super::partial::execute_partial;
use super::partitioning::KeyHasher;
use super::spec::GroupingSpec;
use super::spill::{self, SpillContext};
use super::ungrouped::{self, Accumulated};
use super::{Plan, merges_states, planning, ungrouped_counts, with_new_input};
use crate::own_time::{excluded, timed};
use crate::phase;

/// Runs one `AggregateExec` with our tables and spill files.
#[derive(Debug)]
pub(crate) struct AggregatePhaseExec {
    aggregate: Arc<AggregateExec>,
    metrics: ExecutionPlanMetricsSet,
}

impl AggregatePhaseExec {
    pub(super) fn new_plan(aggregate: AggregateExec) -> Plan {
        Arc::new(Self { aggregate: Arc::new(aggregate), metrics: ExecutionPlanMetricsSet::new() })
    }

    /// The aggregate that it replaces.
    pub(crate) fn aggregate(&self) -> &AggregateExec {
        &self.aggregate
    }

    fn spill_context(
        &self,
        partition: usize,
        task_context: &Arc<TaskContext>,
    ) -> Result<Arc<SpillContext>> {
        let metrics = SpillMetrics::new(&self.metrics, partition);
        Ok(Arc::new(SpillContext::new(Arc::new(self.spec()?), task_context, metrics)))
    }

    /// Runs a partition of a partial phase without keys, for a final phase that takes over its
    /// accumulators.
    pub(super) fn accumulate(
        &self,
        partition: usize,
        task_context: &Arc<TaskContext>,
    ) -> Result<impl Future<Output = Result<Accumulated>> + use<>> {
        let phase = Arc::clone(&self.aggregate);
        let context = self.spill_context(partition, task_context)?;
        let input = excluded(phase.input().execute(partition, Arc::clone(task_context))?);
        let metrics = BaselineMetrics::new(&self.metrics, partition);
        let time = metrics.elapsed_compute().clone();
        let run = async move {
            let accumulated = ungrouped::accumulate(&phase, input, &context).await?;
            metrics.record_output(1);
            Ok(accumulated)
        };
        Ok(timed(run, &time))
    }

    fn spec(&self) -> Result<GroupingSpec> {
        let aggregate = self.aggregate();
        let Some(hasher) = KeyHasher::new(None, aggregate.group_expr().num_group_exprs()) else {
            return internal_err!("cannot partition by the group keys");
        };
        if merges_states(aggregate) {
            return GroupingSpec::for_merging(aggregate, hasher);
        }
        let partial = phase(aggregate, AggregateMode::Partial, Arc::clone(aggregate.input()))?;
        Ok(GroupingSpec::new(&partial, hasher))
    }
}

impl DisplayAs for AggregatePhaseExec {
    fn fmt_as(&self, kind: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AggregatePhaseExec: ")?;
        self.aggregate.fmt_as(kind, f)
    }
}

impl ExecutionPlan for AggregatePhaseExec {
    fn name(&self) -> &'static str {
        "AggregatePhaseExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.aggregate.properties()
    }

    fn children(&self) -> Vec<&Plan> {
        vec![self.aggregate.input()]
    }

    fn apply_expressions(
        &self,
        f: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        self.aggregate.apply_expressions(f)
    }

    fn with_new_children(self: Arc<Self>, mut children: Vec<Plan>) -> Result<Plan> {
        let Some(input) = children.pop() else {
            return internal_err!("a hash aggregation requires one input");
        };
        Ok(Self::new_plan(with_new_input(&self.aggregate, input)?))
    }

    fn execute(
        &self,
        partition: usize,
        task_context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let aggregate = Arc::clone(&self.aggregate);
        let has_keys = !aggregate.group_expr().expr().is_empty();
        let batches = if has_keys && *aggregate.mode() == AggregateMode::Partial {
            let plan: Plan = aggregate;
            execute_partial(&plan, partition, true, task_context)?.boxed()
        } else if let Some(partial) = ungrouped_counts::find_partial(&self.aggregate) {
            let context = self.spill_context(partition, &task_context)?;
            ungrouped_counts::start(aggregate, partial, context)?.into_stream().boxed()
        } else {
            let context = self.spill_context(partition, &task_context)?;
            let input = excluded(aggregate.input().execute(partition, task_context)?);
            match has_keys {
                true if planning::supports_shared_tables(&aggregate) => {
                    let metrics = BaselineMetrics::new(&self.metrics, partition).intermediate();
                    Arc::new(Aggregation::new(context, 1, None, None))
                        .run_single_partition(input, metrics, self.schema())
                        .try_flatten_stream()
                        .boxed()
                }
                true => spill::aggregate_in_order(aggregate, input, context)
                    .try_flatten_stream()
                    .boxed(),
                false => {
                    ungrouped::aggregate(aggregate, input, context).try_flatten_stream().boxed()
                }
            }
        };
        let metrics = BaselineMetrics::new(&self.metrics, partition);
        let batches = timed(batches, metrics.elapsed_compute())
            .inspect_ok(move |batch| metrics.record_output(batch.num_rows()));
        Ok(Box::pin(cooperative(RecordBatchStreamAdapter::new(self.schema(), batches.boxed()))))
    }

    fn metrics(&self) -> Option<MetricsSet> {
        Some(self.metrics.clone_inner())
    }
}
