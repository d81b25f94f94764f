//! Workaround: `push_down_leaf_projections` builds a projection with ambiguous column names.
//!
//! To move a field access through `t.x AS x`, DataFusion 55 adds `t.x` to that projection, and then
//! rejects its own schema. The rule is only for speed, so the node is left as it is.

use datafusion::common::tree_node::Transformed;
use datafusion::common::{DataFusionError, Result};
use datafusion::logical_expr::LogicalPlan;
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};

/// Applies the rule unless it fails with a schema error.
pub(crate) fn rewrite(
    rule: &dyn OptimizerRule,
    plan: LogicalPlan,
    config: &dyn OptimizerConfig,
) -> Result<Transformed<LogicalPlan>> {
    if !matches!(plan, LogicalPlan::Projection(_)) {
        return rule.rewrite(plan, config);
    }
    match rule.rewrite(plan.clone(), config) {
        Err(error) if matches!(error.find_root(), DataFusionError::SchemaError(..)) => {
            Ok(Transformed::no(plan))
        }
        rewritten => rewritten,
    }
}
