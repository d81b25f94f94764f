//! Workaround: `eliminate_cross_join` loses a join key that is computed from several tables.
//!
//! DataFusion 55 takes adjacent inner joins apart and joins their tables in a new order. A key such
//! as `a.x + b.y = c.z` fits no join if `a` is joined with `c` first, and is dropped. Such a join
//! is separated from its neighbours, so the rule keeps its inputs.

use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::{Expr, JoinType, LogicalPlan};
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};
use swath_common::traverse::TraverseSubqueries;
use swath_plan::inspect::any_node;

use super::null_equality::{self, isolate_join};
use crate::trace;

/// Applies the rule, with its other guard, to a whole plan.
pub(crate) fn rewrite(
    rule: &dyn OptimizerRule,
    mut plan: LogicalPlan,
    config: &dyn OptimizerConfig,
) -> Result<Transformed<LogicalPlan>> {
    if any_node(&plan, |node| Ok(has_spanning_key(node)))? {
        trace::record_rule("spanning_join_keys");
        let isolated = plan.transform_up_deep(|node| match has_spanning_key(&node) {
            true => isolate_join(node),
            false => Ok(Transformed::no(node)),
        });
        plan = isolated?.data;
    }
    null_equality::rewrite(rule, plan, config)
}

fn has_spanning_key(plan: &LogicalPlan) -> bool {
    matches!(plan, LogicalPlan::Join(join) if join.join_type == JoinType::Inner
        && join.on.iter().any(|(left, right)| spans(left, &join.left) || spans(right, &join.right)))
}

/// Whether a key needs both sides of one of the inner joins at the top of its input.
fn spans(key: &Expr, mut input: &LogicalPlan) -> bool {
    let columns = key.column_refs();
    while let LogicalPlan::Join(join) = input
        && join.join_type == JoinType::Inner
        && columns.len() > 1
    {
        let mut sides = [&join.left, &join.right].into_iter();
        match sides.find(|side| columns.iter().all(|column| side.schema().has_column(column))) {
            Some(side) => input = side,
            None => return true,
        }
    }
    false
}
