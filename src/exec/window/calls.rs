//! The calls of DataFusion's window operators.

use std::sync::Arc;

use datafusion::physical_expr::window::WindowExpr;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::windows::{BoundedWindowAggExec, WindowAggExec};

/// Empty unless the operator is a window.
pub fn window_calls(plan: &dyn ExecutionPlan) -> &[Arc<dyn WindowExpr>] {
    let bounded = plan.downcast_ref::<BoundedWindowAggExec>().map(|it| it.window_expr());
    bounded
        .or_else(|| plan.downcast_ref::<WindowAggExec>().map(|it| it.window_expr()))
        .unwrap_or_default()
}
