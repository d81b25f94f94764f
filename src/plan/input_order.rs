//! Which calls depend on the order in which their rows arrive. The binder, the planner and the
//! operators all decide it here.

use datafusion::logical_expr::{Expr, WindowFrame};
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
