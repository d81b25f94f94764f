//! Workaround: aggregate dynamic filter pushdown skips rows that other aggregates need.
//!
//! DataFusion 55 lets a scan skip rows that cannot change `min(a)` or `max(b)` of the columns a and
//! b. It also does so next to `max(abs(c))`, which needs those rows. The planner switches the
//! feature off for such plans.

use datafusion::common::Result;
use datafusion::logical_expr::{Expr, LogicalPlan};

/// Whether every aggregate without group keys reads a plain column, so that its bounds are safe.
///
/// # Errors
/// None of its own.
pub(crate) fn are_bounds(plan: &LogicalPlan) -> Result<bool> {
    let has_others = crate::optimizer::any_node(plan, |node| {
        Ok(matches!(node, LogicalPlan::Aggregate(aggregate)
            if aggregate.group_expr.is_empty() && !aggregate.aggr_expr.iter().all(aggregates_one_column)))
    })?;
    Ok(!has_others)
}

fn aggregates_one_column(expr: &Expr) -> bool {
    match expr {
        Expr::Alias(alias) => aggregates_one_column(&alias.expr),
        Expr::AggregateFunction(call) => {
            matches!(call.params.args.as_slice(), [Expr::Column(_)])
        }
        _ => false,
    }
}
