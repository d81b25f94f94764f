//! Workaround: aggregate dynamic filter pushdown skips rows that other aggregates need.
//!
//! DataFusion 55 lets a scan skip rows that cannot change `min(a)` or `max(b)` of the columns a and
//! b. It also does so next to `max(abs(c))`, which needs those rows, and next to an aggregate whose
//! bound is NULL because a task has seen only NULLs. In a recursive CTE, it keeps the bound of one
//! iteration for the next. The planner switches the feature off unless each aggregation has a
//! single function and there is no recursion.

use datafusion::common::Result;
use datafusion::logical_expr::{Expr, LogicalPlan};

/// Whether every aggregation without group keys is one function of a plain column and runs only
/// once, so that its bound is safe.
///
/// # Errors
/// When traversing the plan fails.
pub(crate) fn are_bounds_safe(plan: &LogicalPlan) -> Result<bool> {
    let has_others = swath_plan::inspect::any_node(plan, |node| {
        Ok(matches!(node, LogicalPlan::RecursiveQuery(_))
            || matches!(node, LogicalPlan::Aggregate(aggregate)
            if aggregate.group_expr.is_empty()
                && !matches!(&aggregate.aggr_expr[..], [only] if aggregates_one_column(only))))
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
