//! Triggers of logical rules: the nodes without which a rule cannot change a plan.
//!
//! A trigger may match a node that its rule leaves alone, but never the reverse.

use std::collections::HashSet;
use std::hash::BuildHasher;
use std::mem::discriminant;

use datafusion::common::hash_utils::RandomState;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::logical_expr::{Expr, ExpressionPlacement, JoinType, LogicalPlan};
use swath_common::traverse::Traverse;
use swath_plan::inspect::any_expr;

use crate::workarounds::stale_schemas::EXTRACTED_PREFIX;

fn has_expr(node: &LogicalPlan, mut is_it: impl FnMut(&Expr) -> bool) -> bool {
    any_expr(node, |expr| Ok(is_it(expr))).unwrap_or(true)
}

fn has_dependencies(node: &LogicalPlan) -> bool {
    !node.schema().functional_dependencies().is_empty()
}

fn is_literal(expr: &Expr) -> bool {
    matches!(expr, Expr::Literal(..))
}

pub(crate) fn literal_filter(node: &LogicalPlan) -> bool {
    match node {
        LogicalPlan::Filter(filter) => is_literal(&filter.predicate),
        LogicalPlan::TableScan(scan) => scan.filters.iter().any(is_literal),
        _ => false,
    }
}

pub(crate) fn join_filter(node: &LogicalPlan) -> bool {
    matches!(node, LogicalPlan::Join(join) if join.filter.is_some())
}

pub(crate) fn any_filter(node: &LogicalPlan) -> bool {
    matches!(node, LogicalPlan::Filter(_)) || join_filter(node)
}

pub(crate) fn outer_join(node: &LogicalPlan) -> bool {
    matches!(node, LogicalPlan::Join(join) if join.join_type.is_outer())
}

/// A join with a constant condition or a unique key, or a node that ignores the duplicates that a
/// join below it makes.
pub(crate) fn removable_join(node: &LogicalPlan) -> bool {
    match node {
        LogicalPlan::Join(join) => {
            !(join.join_type == JoinType::Inner || join.join_type.is_outer())
                || join.filter.as_ref().is_some_and(is_literal)
                || has_dependencies(&join.left)
                || has_dependencies(&join.right)
        }
        LogicalPlan::Aggregate(aggregate) => aggregate.aggr_expr.is_empty(),
        other => matches!(other, LogicalPlan::Distinct(_)),
    }
}

pub(crate) fn several_keys(node: &LogicalPlan) -> bool {
    match node {
        LogicalPlan::Sort(sort) => sort.expr.len() > 1,
        LogicalPlan::Aggregate(aggregate) => aggregate.group_expr.len() > 1,
        _ => false,
    }
}

pub(crate) fn computed_group_key(node: &LogicalPlan) -> bool {
    matches!(node, LogicalPlan::Aggregate(aggregate)
        if aggregate.group_expr.iter().any(|key| key.try_as_col().is_none()))
}

pub(crate) fn ordered_call(node: &LogicalPlan) -> bool {
    let is_ordered =
        |it: &Expr| matches!(it, Expr::AggregateFunction(call) if !call.params.order_by.is_empty());
    matches!(node, LogicalPlan::Aggregate(_)) && has_expr(node, is_ordered)
}

pub(crate) fn window_or_ordered_call(node: &LogicalPlan) -> bool {
    matches!(node, LogicalPlan::Window(_)) || ordered_call(node)
}

pub(crate) fn aggregated_case(node: &LogicalPlan) -> bool {
    matches!(node, LogicalPlan::Aggregate(_)) && has_expr(node, |it| matches!(it, Expr::Case(_)))
}

/// A field access, or the column that an earlier pass has made of one.
pub(crate) fn field_access(node: &LogicalPlan) -> bool {
    has_expr(node, |expr| match expr {
        Expr::Alias(alias) => alias.name.starts_with(EXTRACTED_PREFIX),
        other => other.placement() == ExpressionPlacement::MoveTowardsLeafNodes,
    })
}

/// If an expression is repeated, so is one within it whose operands are all columns or literals.
pub(crate) fn repeated_expr(node: &LogicalPlan) -> bool {
    match node {
        LogicalPlan::Join(_) | LogicalPlan::TableScan(_) | LogicalPlan::Values(_) => false,
        // Adjacent windows share their expressions.
        LogicalPlan::Window(_) => true,
        _ => {
            let mut seen = HashSet::with_hasher(RandomState::default());
            has_expr(node, |expr| match expr {
                Expr::Column(_) | Expr::Literal(..) => false,
                // The rule also removes the aliases within a predicate.
                Expr::Alias(_) if matches!(node, LogicalPlan::Filter(_)) => true,
                _ => hash_operands(expr).is_some_and(|it| !seen.insert((discriminant(expr), it))),
            })
        }
    }
}

/// A hash that ignores the order of the operands, as the rule may. `None` if one is computed.
fn hash_operands(expr: &Expr) -> Option<u64> {
    let mut sum = 0_u64;
    let visited = expr.apply_children(|operand| {
        if !matches!(operand, Expr::Column(_) | Expr::Literal(..)) {
            return Ok(TreeNodeRecursion::Stop);
        }
        sum = sum.wrapping_add(RandomState::default().hash_one(operand));
        Ok(TreeNodeRecursion::Continue)
    });
    matches!(visited, Ok(TreeNodeRecursion::Continue)).then_some(sum)
}

/// `optimize_projections` merges projections and drops dependent group keys before it prunes their
/// inputs, so it may find more of them in its own result.
pub(crate) fn prunable_again(node: &LogicalPlan) -> bool {
    match node {
        LogicalPlan::Projection(it) => matches!(*it.input, LogicalPlan::Projection(_)),
        LogicalPlan::Aggregate(aggregate) => has_dependencies(&aggregate.input),
        other => matches!(other, LogicalPlan::Unnest(_)),
    }
}
