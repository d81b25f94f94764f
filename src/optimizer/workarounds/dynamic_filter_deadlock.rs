//! Workaround: a hash join with a dynamic filter deadlocks if one of its partitions is never read.
//!
//! A `CollectLeft` hash join publishes its dynamic filter once all its partitions have started. A
//! partitioned join above it never reads a partition for which its own build side is empty, and
//! DataFusion 55 then waits forever. The rule removes the dynamic filter from such a join.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::execution_plan::replace_children_if_necessary;
use datafusion::physical_plan::joins::{HashJoinExec, PartitionMode};
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::sorts::sort_preserving_merge::SortPreservingMergeExec;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties};

use crate::optimizer::OperatorRule;

/// The rule; it comes after filters were pushed down.
pub(crate) const RULE: OperatorRule = OperatorRule { name: "dynamic_filter_deadlock", replacement };

fn replacement(
    plan: &Arc<dyn ExecutionPlan>,
    _: &ConfigOptions,
) -> Result<Option<Arc<dyn ExecutionPlan>>> {
    let hash_join = plan.downcast_ref::<HashJoinExec>();
    let is_partitioned =
        hash_join.is_some_and(|join| *join.partition_mode() == PartitionMode::Partitioned);
    if !is_partitioned || plan.output_partitioning().partition_count() < 2 {
        return Ok(None);
    }
    let inputs =
        plan.children().into_iter().map(remove_dynamic_filters).collect::<Result<Vec<_>>>()?;
    replace_children_if_necessary(Arc::clone(plan), inputs).map(Some)
}

/// Removes the dynamic filters of joins, down to an operator that reads all partitions anyway.
fn remove_dynamic_filters(plan: &Arc<dyn ExecutionPlan>) -> Result<Arc<dyn ExecutionPlan>> {
    let reads_all = plan.is::<RepartitionExec>()
        || plan.is::<CoalescePartitionsExec>()
        || plan.is::<SortPreservingMergeExec>();
    if reads_all || plan.children().is_empty() {
        return Ok(Arc::clone(plan));
    }
    let inputs =
        plan.children().into_iter().map(remove_dynamic_filters).collect::<Result<Vec<_>>>()?;
    let plan = replace_children_if_necessary(Arc::clone(plan), inputs)?;
    match plan.downcast_ref::<HashJoinExec>() {
        Some(join) if *join.partition_mode() == PartitionMode::CollectLeft => {
            join.builder().reset_state().build_exec()
        }
        _ => Ok(plan),
    }
}
