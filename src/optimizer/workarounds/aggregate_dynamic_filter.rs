//! Where least and greatest values may not tell scans what to leave out.
//!
//! DataFusion leaves out rows that cannot change `min(a)` or `max(b)` of columns a and b. It does so also
//! beside `max(abs(c))`, which needs them.

use datafusion::common::Result;
use datafusion::logical_expr::{Expr, LogicalPlan};

/// Whether the least and greatest values in a plan are all of columns, and so bounds for scans.
///
/// # Errors
/// None of its own.
pub(crate) fn are_bounds(plan: &LogicalPlan) -> Result<bool> {
    let has_others = crate::optimizer::any_node(plan, |node| {
        Ok(matches!(node, LogicalPlan::Aggregate(aggregate)
            if aggregate.group_expr.is_empty() && !aggregate.aggr_expr.iter().all(is_of_column)))
    })?;
    Ok(!has_others)
}

fn is_of_column(expr: &Expr) -> bool {
    match expr {
        Expr::Alias(alias) => is_of_column(&alias.expr),
        Expr::AggregateFunction(call) => {
            matches!(call.params.args.as_slice(), [Expr::Column(_)])
        }
        _ => false,
    }
}
