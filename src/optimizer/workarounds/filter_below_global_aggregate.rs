//! Conditions without columns stay above aggregates that have a row whatever comes in.
//!
//! DataFusion's `push_down_filter` (55) takes a condition that names no column for one on group keys only. Below
//! `count(*)` it left out the rows, and not the count of none: `HAVING (SELECT max(x) FROM u) > 5` gave a 0.

use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{Expr, LogicalPlan};
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};

/// Rewrites by that rule what is no such aggregate.
pub(crate) fn rewrite(
    rule: &dyn OptimizerRule,
    plan: LogicalPlan,
    config: &dyn OptimizerConfig,
) -> Result<Transformed<LogicalPlan>> {
    match stays(&plan) {
        true => Ok(Transformed::no(plan)),
        false => rule.rewrite(plan, config),
    }
}

fn stays(plan: &LogicalPlan) -> bool {
    let LogicalPlan::Filter(filter) = plan else { return false };
    let LogicalPlan::Aggregate(aggregate) = filter.input.as_ref() else { return false };
    let is_keyless = aggregate.group_expr.is_empty()
        || aggregate.group_expr.iter().any(|key| matches!(key, Expr::GroupingSet(_)));
    let conditions = split_conjunction(&filter.predicate);
    is_keyless && conditions.iter().any(|condition| condition.column_refs().is_empty())
}
