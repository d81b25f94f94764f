//! Workaround: a sort fails when `optimize_projections` has left it no columns.
//!
//! DataFusion 55 fails on `count(*)` over `ORDER BY random() LIMIT 3`. Rows without columns are all
//! alike, so such a sort is replaced by its limit.

use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::{LogicalPlan, LogicalPlanBuilder};
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};

/// Rewrites by the rule that leaves columns out, and takes away the sorts that are left with none.
pub(crate) fn rewrite(
    rule: &dyn OptimizerRule,
    plan: LogicalPlan,
    config: &dyn OptimizerConfig,
) -> Result<Transformed<LogicalPlan>> {
    let rewritten = rule.rewrite(plan, config)?;
    let is_empty = |node: &LogicalPlan| {
        matches!(node, LogicalPlan::Sort(_)) && node.schema().fields().is_empty()
    };
    if !crate::optimizer::any_node(&rewritten.data, |node| Ok(is_empty(node)))? {
        return Ok(rewritten);
    }
    crate::optimizer::trace::record_rule("zero_column_sort");
    rewritten.data.transform_up_with_subqueries(|node| match (is_empty(&node), node) {
        (true, LogicalPlan::Sort(sort)) => {
            LogicalPlanBuilder::from(sort.input).limit(0, sort.fetch)?.build().map(Transformed::yes)
        }
        (_, node) => Ok(Transformed::no(node)),
    })
}
