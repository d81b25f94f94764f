//! Workaround: `push_down_filter` orders -0 before 0 when it drops the weaker of two bounds.
//!
//! DataFusion 55 compares them as equal, but reduces `f > -0 AND f >= 0` to `f >= 0`. So the zeros in
//! the comparisons of a filter lose their sign first.

use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{Expr, LogicalPlan, Operator};
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};
use swath_plan::inspect::compares;

use super::volatile_predicates;

/// Applies the rule, with its other guards.
pub(crate) fn rewrite(
    rule: &dyn OptimizerRule,
    mut plan: LogicalPlan,
    config: &dyn OptimizerConfig,
) -> Result<Transformed<LogicalPlan>> {
    remove_signs(&mut plan);
    volatile_predicates::rewrite(rule, plan, config)
}

/// The rule first merges adjacent filters.
fn remove_signs(mut plan: &mut LogicalPlan) {
    while let LogicalPlan::Filter(filter) = plan {
        let mut pending = vec![&mut filter.predicate];
        while let Some(condition) = pending.pop() {
            let Expr::BinaryExpr(both) = condition else { continue };
            if both.op == Operator::And {
                pending.extend([&mut *both.left, &mut *both.right]);
            } else if compares(both.op) {
                remove_sign(&mut both.left);
                remove_sign(&mut both.right);
            }
        }
        if !matches!(*filter.input, LogicalPlan::Filter(_)) {
            return;
        }
        plan = Arc::make_mut(&mut filter.input);
    }
}

fn remove_sign(operand: &mut Expr) {
    let is_negative_zero = |value: f64| value == 0.0 && value.is_sign_negative();
    match operand {
        Expr::Literal(ScalarValue::Float32(Some(value)), _)
            if is_negative_zero((*value).into()) =>
        {
            *value = 0.0;
        }
        Expr::Literal(ScalarValue::Float64(Some(value)), _) if is_negative_zero(*value) => {
            *value = 0.0;
        }
        _ => return,
    }
    crate::trace::record_rule("negative_zero");
}
