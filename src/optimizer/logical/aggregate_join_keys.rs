//! Join key reduction: a join with grouped rows is keyed by the group keys alone.
//!
//! ```text
//! JOIN (SELECT part, min(cost) AS least FROM offers GROUP BY part) USING (part) AND cost = least
//! ```
//!
//! The group keys already identify one row, so the other equalities can be a join filter. The
//! dynamic filter of a join refers to all of its keys, and passes through an aggregate only if
//! these are group keys. Then only the groups that the join needs are computed.

use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Column, NullEquality, Result};
use datafusion::logical_expr::utils::conjunction;
use datafusion::logical_expr::{Expr, ExprSchemable, Join, JoinType, LogicalPlan};
use swath_common::traverse::TraverseSubqueries;

use crate::cardinality::estimate;

/// Moves the equalities with aggregate results from the keys of joins to their filters.
///
/// # Errors
/// When traversing the plan fails.
pub(crate) fn move_to_filters(plan: LogicalPlan) -> Result<LogicalPlan> {
    plan.transform_up_deep(|mut node| {
        let LogicalPlan::Join(join) = &mut node else { return Ok(Transformed::no(node)) };
        let Some(is_key) = group_key_mask(join) else { return Ok(Transformed::no(node)) };
        let mut conditions: Vec<Expr> = join.filter.take().into_iter().collect();
        for ((left, right), is_key) in std::mem::take(&mut join.on).into_iter().zip(is_key) {
            match is_key {
                true => join.on.push((left, right)),
                false => conditions.push(left.eq(right)),
            }
        }
        join.filter = conjunction(conditions);
        Ok(Transformed::yes(node))
    })
    .data()
}

/// For each key of a join, whether it is a group key of the larger input; `None` if nothing moves.
fn group_key_mask(join: &Join) -> Option<Vec<bool>> {
    let is_eligible = matches!(join.join_type, JoinType::Inner | JoinType::LeftSemi)
        && join.null_equality == NullEquality::NullEqualsNothing;
    if !is_eligible || join.on.len() < 2 {
        return None;
    }
    let (left, right) = (estimate(&join.left)?, estimate(&join.right)?);
    let is_right = right.row_count > left.row_count;
    let key = if is_right { right.key? } else { left.key? };
    let columns: Vec<Option<&Column>> =
        join.on.iter().map(|on| if is_right { &on.1 } else { &on.0 }.try_as_col()).collect();
    let mask: Vec<bool> =
        columns.iter().map(|column| column.is_some_and(|column| key.contains(column))).collect();
    // For these types, `=` agrees with the comparison of join keys.
    let is_exact = |(left, right): &(Expr, Expr)| {
        let (left, right) =
            (left.get_type(join.left.schema()), right.get_type(join.right.schema()));
        matches!((left, right), (Ok(left), Ok(right))
            if left == right && !left.is_floating() && (left.is_numeric() || left.is_temporal()))
    };
    let is_covered = key.iter().all(|column| columns.contains(&Some(column)));
    let may_move = join.on.iter().zip(&mask).all(|(on, is_key)| *is_key || is_exact(on));
    (is_covered && may_move && mask.contains(&true) && mask.contains(&false)).then_some(mask)
}
