//! Sort-preserving merge of partitions. It holds a few batches of each, which are never refused.

use std::fmt;
use std::sync::Arc;

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Result, Statistics};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::common::spawn_buffered;
use datafusion::physical_plan::metrics::{BaselineMetrics, ExecutionPlanMetricsSet, MetricsSet};
use datafusion::physical_plan::sorts::sort_preserving_merge::SortPreservingMergeExec;
use datafusion::physical_plan::statistics::{ChildStats, StatisticsArgs};
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties, PlanProperties,
    replace_children_if_necessary,
};
use futures::StreamExt;

use super::keys::SortKeys;
use super::merge::{merge, merge_in_parallel};
use super::run::BATCH_BYTES_MAX;
use super::{Batches, Plan, downcast, output_stream};
use crate::Expr;
use crate::spill::MemoryBudget;

/// A round has rows of every partition, so its size grows with their number.
const MERGE_TASKS_MAX: usize = 8;

/// Merges sorted partitions into one. Ties go to the earlier partition.
#[derive(Debug)]
pub(crate) struct SortedMergeExec {
    merge: SortPreservingMergeExec,
    metrics: ExecutionPlanMetricsSet,
}

impl SortedMergeExec {
    pub(super) fn plan(merge: SortPreservingMergeExec) -> Plan {
        Arc::new(SortedMergeExec { merge, metrics: ExecutionPlanMetricsSet::new() })
    }

    /// DataFusion's merge, if an operator is one or has replaced one.
    pub(crate) fn original(plan: &Plan) -> Option<&SortPreservingMergeExec> {
        plan.downcast_ref::<Self>().map(|exec| &exec.merge).or_else(|| plan.downcast_ref())
    }
}

impl DisplayAs for SortedMergeExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SortedMergeExec: {}", self.merge.expr())?;
        self.merge.fetch().map_or(Ok(()), |count| write!(f, ", fetch={count}"))
    }
}

impl ExecutionPlan for SortedMergeExec {
    fn name(&self) -> &'static str {
        "SortedMergeExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.merge.properties()
    }

    fn children(&self) -> Vec<&Plan> {
        vec![self.merge.input()]
    }

    fn maintains_input_order(&self) -> Vec<bool> {
        vec![true]
    }

    fn apply_expressions(
        &self,
        visit: &mut dyn FnMut(&Expr) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        self.merge.apply_expressions(visit)
    }

    fn with_new_children(self: Arc<Self>, children: Vec<Plan>) -> Result<Plan> {
        let rebuilt = replace_children_if_necessary(Arc::new(self.merge.clone()), children)?;
        Ok(Self::plan(downcast(&rebuilt)?))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let input = self.merge.input();
        let partition_count = input.output_partitioning().partition_count();
        if partition_count == 1 {
            // DataFusion's operator only applies the limit.
            return self.merge.execute(partition, context);
        }
        let metrics = BaselineMetrics::new(&self.metrics, partition);
        let time = metrics.elapsed_compute().clone();
        let keys = Arc::new(SortKeys::new(self.merge.expr(), self.schema(), time)?);
        let mut inputs: Vec<Batches> = Vec::with_capacity(partition_count);
        for index in 0..partition_count {
            let batches = spawn_buffered(input.execute(index, Arc::clone(&context))?, 1);
            let keys = Arc::clone(&keys);
            inputs.push(batches.map(move |batch| keys.append_to(batch?)).boxed());
        }
        let memory = || MemoryBudget::shared(self.name(), &context);
        let batches = match self.merge.fetch() {
            Some(limit) => merge(inputs, keys, limit, BATCH_BYTES_MAX, memory()),
            None => {
                let task_count = partition_count.min(MERGE_TASKS_MAX);
                merge_in_parallel(inputs, keys, task_count, [memory(), memory()])
            }
        };
        Ok(output_stream(batches, self.schema(), &context, metrics))
    }

    fn metrics(&self) -> Option<MetricsSet> {
        Some(self.metrics.clone_inner())
    }

    fn fetch(&self) -> Option<usize> {
        self.merge.fetch()
    }

    fn child_stats_requests(&self, partition: Option<usize>) -> Vec<ChildStats> {
        self.merge.child_stats_requests(partition)
    }

    fn statistics_from_inputs(
        &self,
        inputs: &[Arc<Statistics>],
        args: &StatisticsArgs,
    ) -> Result<Arc<Statistics>> {
        self.merge.statistics_from_inputs(inputs, args)
    }
}
