//! Workaround: join rewrites mix keys compared by `=` with keys compared by IS NOT DISTINCT FROM.
//!
//! DataFusion 55 has one `NullEquality` for all keys of a join. `eliminate_cross_join` gives the
//! keys of adjacent joins, and of the filter above them, the setting of the first join, and
//! `extract_equijoin_predicate` adds keys to joins with the other setting. So `ON t.x = u.x`
//! matches NULL with NULL next to an IS NOT DISTINCT FROM, or next to a correlated subquery that we
//! decorrelate with one. This wrapper keeps the two kinds of join separate.

use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::common::{NullEquality, Result};
use datafusion::logical_expr::{JoinType, LogicalPlan, Projection};
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};
use swath_common::traverse::{Traverse, TraverseSubqueries};

/// Applies a rule that would otherwise mix the two kinds of key.
pub(crate) fn rewrite(
    rule: &dyn OptimizerRule,
    plan: LogicalPlan,
    config: &dyn OptimizerConfig,
) -> Result<Transformed<LogicalPlan>> {
    if rule.apply_order().is_some() {
        // This rule rewrites one join at a time.
        return match equates_nulls(&plan) {
            true => Ok(Transformed::no(plan)),
            false => rule.rewrite(plan, config),
        };
    }
    if !swath_plan::inspect::any_node(&plan, |node| Ok(equates_nulls(node)))? {
        return rule.rewrite(plan, config);
    }
    crate::trace::record_rule("null_equality");
    let isolated = plan.transform_up_deep(|node| match equates_nulls(&node) {
        true => isolate_join(node),
        false => Ok(Transformed::no(node)),
    });
    rule.rewrite(isolated?.data, config)
}

fn equates_nulls(plan: &LogicalPlan) -> bool {
    matches!(plan, LogicalPlan::Join(join) if join.null_equality == NullEquality::NullEqualsNull)
}

/// Puts identity projections between a join and its neighbours, because the rule combines only
/// adjacent joins and filters. Later rules remove them.
pub(super) fn isolate_join(plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    let is_inner = |plan: &LogicalPlan| matches!(plan, LogicalPlan::Join(join) if join.join_type == JoinType::Inner);
    let joined = plan.map_children(|input| {
        Ok(if is_inner(&input) {
            Transformed::yes(identity_projection(input))
        } else {
            Transformed::no(input)
        })
    })?;
    Ok(Transformed::yes(identity_projection(joined.data)))
}

fn identity_projection(plan: LogicalPlan) -> LogicalPlan {
    let schema = Arc::clone(plan.schema());
    LogicalPlan::Projection(Projection::new_from_schema(Arc::new(plan), schema))
}
