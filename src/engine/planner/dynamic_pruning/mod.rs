//! Dynamic partition pruning: a subquery, or the small input of a join, runs during planning, and
//! its rows become a filter on the partition keys of a scan.
//!
//! ```text
//! FROM t WHERE day = (SELECT max(day) FROM t)      scan of t: day = '2024-12-31'
//! FROM t JOIN days USING (day) WHERE is_holiday    scan of t: day IN ('2024-01-01', ...)
//! ```
//!
//! Filters that appear during execution come too late: by then all files are listed and inspected.
//!
//! Invariant: the filter or the join stays in the plan, and implies what is added to the scan.

mod extremes;
mod joins;
mod keys;
#[cfg(feature = "delta")]
pub(super) mod new_keys;
mod subplans;
mod subqueries;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::execution::SessionState;
use datafusion::logical_expr::{LogicalPlan, LogicalPlanBuilder};
use swath_common::traverse::{TraverseSubqueries, contains_subquery};
use swath_optimizer::passes::Passes;
use swath_plan::inspect::any_node;

use self::keys::partitioned_table;
pub(super) use self::keys::{input_value, replace_columns};
pub(super) use self::subplans::SharedPlans;
use self::subqueries::inline_subqueries;
use super::needs::Planning;
use crate::runtime::executor::Executor;

pub(super) struct Pruner<'a> {
    pub(super) executor: &'a Executor,
    pub(super) passes: &'a Passes,
    pub(super) state: &'a SessionState,
    pub(super) shared: &'a mut SharedPlans,
}

impl Pruner<'_> {
    /// Rewrites an optimized plan from its leaves up.
    pub(super) async fn prune(&mut self, mut plan: LogicalPlan) -> Planning<LogicalPlan> {
        // A position in pre-order stays valid when later nodes change.
        for position in find_candidates(&plan)?.into_iter().rev() {
            self.executor.timer.check()?;
            let mut replacement = match node_at(&plan, position)? {
                Some(LogicalPlan::Filter(filter)) => self.prune_by_subqueries(filter).await?,
                Some(LogicalPlan::Join(join)) => self.prune_by_join(join).await?,
                Some(node) => self.find_extreme(&node).await?,
                None => None,
            };
            if replacement.is_some() {
                let mut positions = 0..;
                let replace =
                    |node| match replacement.take_if(|_| positions.next() == Some(position)) {
                        Some(new) => Ok(Transformed::new(new, true, TreeNodeRecursion::Jump)),
                        None => Ok(Transformed::no(node)),
                    };
                plan = plan.transform_down_deep(replace).data()?;
            }
        }
        Ok(plan)
    }
}

/// Whether a plan has a scan that could be pruned.
pub(super) fn reads_partitions(plan: &LogicalPlan) -> Result<bool> {
    any_node(plan, |node| {
        Ok(matches!(node, LogicalPlan::TableScan(scan) if partitioned_table(scan).is_some()))
    })
}

/// The positions in pre-order of the nodes that may be rewritten.
fn find_candidates(plan: &LogicalPlan) -> Result<Vec<usize>> {
    let (mut found, mut positions) = (Vec::new(), 0..);
    plan.apply_deep(|node| {
        let is_candidate = match node {
            LogicalPlan::Filter(filter) => contains_subquery(&inline_subqueries(filter)),
            LogicalPlan::Aggregate(aggregate) => aggregate.group_expr.is_empty(),
            LogicalPlan::Sort(sort) => sort.fetch.is_some(),
            _ => matches!(node, LogicalPlan::Join(_)),
        };
        found.extend(positions.next().filter(|_| is_candidate));
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(found)
}

fn node_at(plan: &LogicalPlan, position: usize) -> Result<Option<LogicalPlan>> {
    let (mut found, mut positions) = (None, 0..);
    plan.apply_deep(|node| {
        if positions.next() != Some(position) {
            return Ok(TreeNodeRecursion::Continue);
        }
        found = Some(node.clone());
        Ok(TreeNodeRecursion::Stop)
    })?;
    Ok(found)
}

/// Whether all operators agree on the equality and the order of values, without comparison keys.
fn compares_exactly(data_type: &DataType) -> bool {
    !data_type.is_floating()
        && !data_type.is_nested()
        && !matches!(data_type, DataType::Interval(_))
}

fn limit_rows(plan: LogicalPlan, count: usize) -> Result<LogicalPlan> {
    LogicalPlanBuilder::from(plan).limit(0, Some(count))?.build()
}
