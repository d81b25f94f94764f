//! Dynamic filters within a task: its joins and top-N sorts filter its own scans.
//!
//! The client plans without them, because a filter cannot cross an exchange or be serialized
//! together with the operator that updates it.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::Transformed;
use datafusion::datasource::source::DataSourceExec;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::filter_pushdown::FilterPushdown;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::joins::{HashJoinExec, PartitionMode};
use datafusion::physical_plan::sorts::sort::SortExec;
use swath_common::traverse::Traverse;
use swath_optimizer::workarounds::filter_barriers::GuardedFilterPushdown;

type Plan = Arc<dyn ExecutionPlan>;

/// Connects the operators of a task to its opened scans.
pub(crate) fn push_down(plan: Plan) -> Result<Plan> {
    if !plan.exists(|node| Ok(node.is::<DataSourceExec>()))? {
        return Ok(plan);
    }
    let mut options = ConfigOptions::default();
    options.execution.parquet.pushdown_filters = false;
    options.optimizer.enable_aggregate_dynamic_filter_pushdown = false;
    options.optimizer.enable_join_dynamic_filter_pushdown = !plan
        .exists(|node| Ok(node.downcast_ref::<HashJoinExec>().is_some_and(has_unsafe_filter)))?;
    // The filter of a decoded top-N has an ID from the client, which may be in use in this process.
    let plan = plan.transform_up(|node| {
        Ok(match node.downcast_ref::<SortExec>().filter(|sort| sort.fetch().is_some()) {
            Some(sort) => {
                Transformed::yes(Arc::new(sort.with_fetch(None).with_fetch(sort.fetch())) as Plan)
            }
            None => Transformed::no(node),
        })
    })?;
    GuardedFilterPushdown(Arc::new(FilterPushdown::new_post_optimization()))
        .optimize(plan.data, &options)
}

/// Whether the dynamic filter of a join could drop matching rows. That of a partitioned join routes
/// rows by a partition count that a task does not have, and min/max bounds on floating-point keys
/// distinguish -0.0 from 0.0.
fn has_unsafe_filter(join: &HashJoinExec) -> bool {
    let schema = join.left().schema();
    *join.partition_mode() != PartitionMode::CollectLeft
        || join
            .on()
            .iter()
            .any(|(key, _)| key.data_type(&schema).is_ok_and(|key| key.is_floating()))
}
