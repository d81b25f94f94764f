//! Workaround: in a plan with a subquery, `push_down_leaf_projections` leaves stale schemas.
//!
//! The rule changes the columns of the nodes that it moves a field access through. DataFusion 55
//! recomputes the schemas above them only in plans without subqueries. `optimize_projections` then
//! finds columns at their old positions.

use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::LogicalPlan;
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};
use swath_common::traverse::TraverseSubqueries;
use swath_plan::inspect::any_node;

use crate::tree::has_subquery;

/// Begins the name of the column that DataFusion makes of a field access.
pub(crate) const EXTRACTED_PREFIX: &str = "__datafusion_extracted";

/// The rule. It runs right after `push_down_leaf_projections`.
#[derive(Debug)]
pub(crate) struct StaleSchemas;

impl OptimizerRule for StaleSchemas {
    fn name(&self) -> &str {
        "stale_schemas"
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        _: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        if !any_node(&plan, |node| Ok(reads_extracted_field(node)))?
            || !any_node(&plan, has_subquery)?
        {
            return Ok(Transformed::no(plan));
        }
        crate::trace::record_rule("stale_schemas");
        plan.transform_up_deep(|node| match reads_extracted_field(&node) {
            true => node.recompute_schema().map(Transformed::yes),
            false => Ok(Transformed::no(node)),
        })
    }
}

fn reads_extracted_field(node: &LogicalPlan) -> bool {
    let mut fields = node.inputs().into_iter().flat_map(|input| input.schema().fields());
    fields.any(|field| field.name().starts_with(EXTRACTED_PREFIX))
}
