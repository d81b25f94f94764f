//! Joins in which NULL is equal to NULL stay apart from others.
//!
//! DataFusion (55) has one meaning of NULL for all keys of a join. Its `eliminate_cross_join` gives those of neighbours,
//! and of the filter above them, the meaning of the first join, and `extract_equijoin_predicate` adds keys to joins that
//! have the other one: `ON t.x = u.x` beside a condition with IS NOT DISTINCT FROM, or beside a correlated subquery
//! that we write with one, matched NULL with NULL.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNode};
use datafusion::common::{NullEquality, Result};
use datafusion::logical_expr::{JoinType, LogicalPlan, Projection};
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};

/// Rewrites by a rule that would mix the two.
pub(crate) fn rewrite(
    rule: &dyn OptimizerRule,
    plan: LogicalPlan,
    config: &dyn OptimizerConfig,
) -> Result<Transformed<LogicalPlan>> {
    if rule.apply_order().is_some() {
        // It looks at one join at a time.
        return match equates_nulls(&plan) {
            true => Ok(Transformed::no(plan)),
            false => rule.rewrite(plan, config),
        };
    }
    match crate::optimizer::any_node(&plan, |node| Ok(equates_nulls(node)))? {
        true => rule.rewrite(plan.transform_up_with_subqueries(set_apart)?.data, config),
        false => rule.rewrite(plan, config),
    }
}

fn equates_nulls(plan: &LogicalPlan) -> bool {
    matches!(plan, LogicalPlan::Join(join) if join.null_equality == NullEquality::NullEqualsNull)
}

/// Puts projections that change nothing between such a join and its neighbours: the rule looks at joins and filters that
/// touch. Later ones take them away.
fn set_apart(plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    if !equates_nulls(&plan) {
        return Ok(Transformed::no(plan));
    }
    let is_inner = |plan: &LogicalPlan| matches!(plan, LogicalPlan::Join(join) if join.join_type == JoinType::Inner);
    let joined = plan.map_children(|input| {
        Ok(if is_inner(&input) {
            Transformed::yes(unchanged(input))
        } else {
            Transformed::no(input)
        })
    })?;
    Ok(Transformed::yes(unchanged(joined.data)))
}

fn unchanged(plan: LogicalPlan) -> LogicalPlan {
    let schema = Arc::clone(plan.schema());
    LogicalPlan::Projection(Projection::new_from_schema(Arc::new(plan), schema))
}
