//! Workaround: a computed join key over a struct field cannot be planned.
//!
//! DataFusion 55 moves the field access below a table alias, where its column gets a qualifier that
//! the key lacks. The physical planner then projects the key under one name and looks for the other.

use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::LogicalPlan;
use datafusion::logical_expr::expr_rewriter::normalize_col;
use datafusion::optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule};

/// Gives the columns in computed join keys the qualifiers that they have in the inputs.
#[derive(Debug)]
pub(crate) struct JoinKeyQualifiers;

impl OptimizerRule for JoinKeyQualifiers {
    fn name(&self) -> &str {
        "join_key_qualifiers"
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::BottomUp)
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        _: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        let LogicalPlan::Join(mut join) = plan else { return Ok(Transformed::no(plan)) };
        let mut is_changed = false;
        for (left, right) in &mut join.on {
            for (key, input) in [(left, &join.left), (right, &join.right)] {
                if key.try_as_col().is_none()
                    && let Ok(qualified) = normalize_col(key.clone(), input)
                {
                    is_changed |= qualified != *key;
                    *key = qualified;
                }
            }
        }
        Ok(Transformed::new_transformed(LogicalPlan::Join(join), is_changed))
    }
}
