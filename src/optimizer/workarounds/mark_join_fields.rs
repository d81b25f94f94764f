//! Workaround: `extract_leaf_expressions` makes the result column of a mark join lose its
//! qualifier.
//!
//! DataFusion 55 takes that qualifier from the columns of the subquery. The rule moves field
//! accesses from the join condition into columns without a qualifier, which may be all that the
//! join needs. A mark join implements EXISTS or IN below OR.

use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::{ExpressionPlacement, JoinType, LogicalPlan};
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};
use swath_plan::inspect::{any_expr, any_node};

/// Applies the rule, which rewrites a whole plan, unless the plan has such a join.
pub(crate) fn rewrite(
    rule: &dyn OptimizerRule,
    plan: LogicalPlan,
    config: &dyn OptimizerConfig,
) -> Result<Transformed<LogicalPlan>> {
    if !any_node(&plan, is_affected)? {
        return rule.rewrite(plan, config);
    }
    crate::trace::record_rule("mark_join_fields");
    Ok(Transformed::no(plan))
}

fn is_affected(node: &LogicalPlan) -> Result<bool> {
    let subquery = match node {
        LogicalPlan::Join(join) if join.join_type == JoinType::LeftMark => join.right.schema(),
        _ => return Ok(false),
    };
    any_expr(node, |part| {
        Ok(matches!(part.placement(), ExpressionPlacement::MoveTowardsLeafNodes)
            && part.column_refs().into_iter().any(|column| subquery.has_column(column)))
    })
}
