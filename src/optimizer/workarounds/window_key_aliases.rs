//! Workaround: `common_sub_expression_eliminate` makes the keys of one window node differ.
//!
//! It puts an alias on a common key in the calls that have no alias of their own. The physical
//! planner of DataFusion 55 asserts that all calls of a node have equal keys.

use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::{Expr, LogicalPlan};
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};
use swath_common::traverse::TraverseSubqueries;

use crate::with_expressions;

/// Applies the rule, and removes the aliases within the keys of windows.
pub(crate) fn rewrite(
    rule: &dyn OptimizerRule,
    plan: LogicalPlan,
    config: &dyn OptimizerConfig,
) -> Result<Transformed<LogicalPlan>> {
    let rewritten = rule.rewrite(plan, config)?;
    if !rewritten.transformed {
        return Ok(rewritten);
    }
    let plan = rewritten.data.transform_up_deep(|node| match node {
        LogicalPlan::Window(_) => with_expressions(node, |expr| Ok(remove_key_aliases(expr))),
        other => Ok(Transformed::no(other)),
    })?;
    if plan.transformed {
        crate::trace::record_rule("window_key_aliases");
    }
    Ok(Transformed::yes(plan.data))
}

fn remove_key_aliases(mut expr: Expr) -> Transformed<Expr> {
    let mut is_changed = false;
    if let Expr::WindowFunction(call) = &mut expr {
        let sort_keys = call.params.order_by.iter_mut().map(|key| &mut key.expr);
        for key in call.params.partition_by.iter_mut().chain(sort_keys) {
            let bare = std::mem::take(key).unalias_nested();
            is_changed |= bare.transformed;
            *key = bare.data;
        }
    }
    Transformed::new_transformed(expr, is_changed)
}
