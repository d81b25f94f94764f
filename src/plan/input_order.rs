//! Which calls depend on the order in which their rows arrive. The binder, the planner and the
//! operators all decide it here.

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::logical_expr::{Expr, LogicalPlan, WindowFrame};
use swath_common::traverse::{Traverse, TraverseSubqueries};
use swath_functions::registry::{Property, has_property};
use swath_functions::window::general::GeneralWindow;

/// Whether an expression is a call that depends on the order of rows, and has no ORDER BY.
pub fn follows_input_order(expr: &Expr) -> bool {
    match expr {
        Expr::AggregateFunction(call) => {
            call.params.order_by.is_empty() && is_order_sensitive(call.func.name(), None)
        }
        Expr::WindowFunction(call) => {
            call.params.order_by.is_empty()
                && (GeneralWindow::in_call(call).is_some()
                    || is_order_sensitive(call.fun.name(), Some(&call.params.window_frame)))
        }
        _ => false,
    }
}

/// Whether a function, over this frame if it is a window, depends on the order of rows.
pub fn is_order_sensitive(function: &str, frame: Option<&WindowFrame>) -> bool {
    has_property(function, Property::OrderSensitive)
        || frame.is_some_and(|it| !it.start_bound.is_unbounded() || !it.end_bound.is_unbounded())
}

/// Whether a window without keys in a bound plan depends on the order of the rows of a join.
pub fn follows_order_of_join(plan: &LogicalPlan) -> bool {
    let is_keyless = |part: &Expr| {
        matches!(part, Expr::WindowFunction(call) if call.params.partition_by.is_empty())
            && follows_input_order(part)
    };
    let mut is_found = false;
    // The closures do not fail.
    let _ = plan.apply_deep(|node| {
        if let LogicalPlan::Window(window) = node
            && is_joined(&window.input)
        {
            for call in &window.window_expr {
                is_found |= call.exists(|part| Ok(is_keyless(part)))?;
            }
        }
        Ok(TreeNodeRecursion::Continue)
    });
    is_found
}

/// Whether rows come from a join, or from a subquery that becomes one, in the order that it gives.
fn is_joined(rows: &LogicalPlan) -> bool {
    let is_semi_join = |part: &Expr| Ok(matches!(part, Expr::InSubquery(_) | Expr::Exists(_)));
    match rows {
        LogicalPlan::Join(_) => true,
        LogicalPlan::Filter(filter) => {
            filter.predicate.exists(is_semi_join).unwrap_or(false) || is_joined(&filter.input)
        }
        LogicalPlan::Projection(_) | LogicalPlan::SubqueryAlias(_) | LogicalPlan::Window(_) => {
            rows.inputs().into_iter().any(is_joined)
        }
        _ => false,
    }
}
