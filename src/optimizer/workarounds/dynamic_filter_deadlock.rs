//! A join does not wait for partitions of it that nobody reads.
//!
//! A hash join whose build side is one table for all (`CollectLeft`) tells its scans what it looks for as soon as
//! each of its partitions has begun. Another join above it that has nothing in a partition never reads that partition of
//! it, and DataFusion (55) then waits for ever. Such a join tells its scans nothing.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::execution_plan::replace_children_if_necessary;
use datafusion::physical_plan::joins::{HashJoinExec, PartitionMode, SortMergeJoinExec};
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::sorts::sort_preserving_merge::SortPreservingMergeExec;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties};

use crate::optimizer::OperatorRule;

/// The rule; it comes after filters were pushed down.
pub(crate) const RULE: OperatorRule = OperatorRule { name: "joins_begin", replacement };

fn replacement(
    plan: &Arc<dyn ExecutionPlan>,
    _: &ConfigOptions,
) -> Result<Option<Arc<dyn ExecutionPlan>>> {
    let hash_join = plan.downcast_ref::<HashJoinExec>();
    let is_apart = hash_join
        .is_some_and(|join| *join.partition_mode() == PartitionMode::Partitioned)
        || plan.is::<SortMergeJoinExec>();
    if !is_apart || plan.output_partitioning().partition_count() < 2 {
        return Ok(None);
    }
    let inputs = plan.children().into_iter().map(untold).collect::<Result<Vec<_>>>()?;
    replace_children_if_necessary(Arc::clone(plan), inputs).map(Some)
}

/// The same rows, without joins that tell their scans something, up to where all partitions are read anyway.
fn untold(plan: &Arc<dyn ExecutionPlan>) -> Result<Arc<dyn ExecutionPlan>> {
    let reads_all = plan.is::<RepartitionExec>()
        || plan.is::<CoalescePartitionsExec>()
        || plan.is::<SortPreservingMergeExec>();
    if reads_all || plan.children().is_empty() {
        return Ok(Arc::clone(plan));
    }
    let inputs = plan.children().into_iter().map(untold).collect::<Result<Vec<_>>>()?;
    let plan = replace_children_if_necessary(Arc::clone(plan), inputs)?;
    match plan.downcast_ref::<HashJoinExec>() {
        Some(join) if *join.partition_mode() == PartitionMode::CollectLeft => {
            join.builder().reset_state().build_exec()
        }
        _ => Ok(plan),
    }
}
