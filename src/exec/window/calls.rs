//! The calls of DataFusion's window operators, and the options that they do not expose.
//!
//! Those options are read from `Debug` output. Output of another form counts as having them.

use std::sync::Arc;

use datafusion::physical_expr::window::WindowExpr;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::windows::{BoundedWindowAggExec, WindowAggExec, WindowUDFExpr};

/// Empty unless the operator is a window.
pub(crate) fn window_calls(plan: &dyn ExecutionPlan) -> &[Arc<dyn WindowExpr>] {
    let bounded = plan.downcast_ref::<BoundedWindowAggExec>().map(|it| it.window_expr());
    bounded
        .or_else(|| plan.downcast_ref::<WindowAggExec>().map(|it| it.window_expr()))
        .unwrap_or_default()
}

/// Whether the call of an aggregate has a FILTER clause.
pub(crate) fn has_filter(call: &dyn WindowExpr) -> bool {
    !format!("{call:?}").ends_with(", filter: None }")
}

/// Whether the call of a window function is reversed, and whether it has IGNORE NULLS.
pub(crate) fn function_flags(call: &WindowUDFExpr) -> Option<(bool, bool)> {
    let debug = format!("{call:?}");
    let flags = debug.rsplit_once(", is_reversed: ")?.1.strip_suffix(" }")?;
    let (is_reversed, ignores_nulls) = flags.split_once(", ignore_nulls: ")?;
    Some((is_reversed.parse().ok()?, ignores_nulls.parse().ok()?))
}
