//! Workaround: makes the default window frame explicit.
//!
//! DataFusion 55 defaults to ROWS instead of RANGE if the sort key is unique in the FROM clause,
//! although grouping sets may repeat the key before the window is computed.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{Expr, Statement, WindowFrame, WindowType};

use super::ast::visit::visit_expressions_mut;

/// Gives `RANGE UNBOUNDED PRECEDING` to every window that has an ORDER BY and no frame.
pub(crate) fn add_default_frames(statement: &mut Statement) {
    let _ = visit_expressions_mut(statement, |expr| {
        if let Expr::Function(function) = expr
            && let Some(WindowType::WindowSpec(window)) = &mut function.over
            && !window.order_by.is_empty()
        {
            window.window_frame.get_or_insert_with(WindowFrame::default);
        }
        ControlFlow::<()>::Continue(())
    });
}
