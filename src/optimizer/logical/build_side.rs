//! Build side selection: the smaller input of each join goes on the left.
//!
//! DataFusion decides this from the statistics of physical operators, which assume a fixed
//! selectivity for most filters and so undo the choices of [`super::join_reorder`]. The planner
//! turns that off if [`crate::cardinality`] can estimate every join.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::{Expr, Join, JoinType, LogicalPlan, Projection};
use swath_common::traverse::TraverseSubqueries;

use crate::cardinality::estimate;

/// The plan with its build sides chosen; `None` if it has no join, or one without an estimate.
///
/// # Errors
/// When the plan cannot be rebuilt.
pub(crate) fn choose_build_sides(plan: &LogicalPlan) -> Result<Option<LogicalPlan>> {
    let (mut has_joins, mut is_complete) = (false, true);
    let chosen = plan.clone().transform_up_deep(|node| {
        let LogicalPlan::Join(join) = &node else { return Ok(Transformed::no(node)) };
        has_joins = true;
        match (build_cost(&join.left), build_cost(&join.right)) {
            (Some(left), Some(right)) if left > right && !join.null_aware => {
                return swap(join).map(Transformed::yes);
            }
            (Some(_), Some(_)) => {}
            _ => is_complete = false,
        }
        Ok(Transformed::no(node))
    })?;
    Ok((has_joins && is_complete).then_some(chosen.data))
}

/// The relative cost of building on an input: the index, and a copy of each column.
fn build_cost(input: &LogicalPlan) -> Option<f64> {
    const INDEX_WEIGHT: usize = 4;
    Some(estimate(input)?.row_count * (INDEX_WEIGHT + input.schema().fields().len()) as f64)
}

fn swap(join: &Join) -> Result<LogicalPlan> {
    let swapped = LogicalPlan::Join(Join::try_new(
        Arc::clone(&join.right),
        Arc::clone(&join.left),
        join.on.iter().map(|(left, right)| (right.clone(), left.clone())).collect(),
        join.filter.clone(),
        join.join_type.swap(),
        join.join_constraint,
        join.null_equality,
        false,
    )?);
    if !matches!(
        join.join_type,
        JoinType::Inner | JoinType::Left | JoinType::Right | JoinType::Full
    ) {
        return Ok(swapped);
    }
    let columns = join.schema.columns().into_iter().map(Expr::Column).collect();
    Ok(LogicalPlan::Projection(Projection::try_new_with_schema(
        columns,
        Arc::new(swapped),
        Arc::clone(&join.schema),
    )?))
}
