//! Makes string, list and lambda functions check the bounds of their statement. See
//! [`swath_functions::bounds`].
//!
//! It is the last analyzer rule, so it sees the calls that the others add, and precedes constant
//! folding.

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::logical_expr::LogicalPlan;
use datafusion::optimizer::AnalyzerRule;
use swath_common::traverse::TraverseSubqueries;
use swath_functions::bounds::calls::{bound_calls, needs_bounds};
use swath_plan::inspect::any_expr;

#[derive(Debug)]
pub(crate) struct BoundedCalls;

impl AnalyzerRule for BoundedCalls {
    fn name(&self) -> &str {
        "bounded_calls"
    }

    fn analyze(&self, plan: LogicalPlan, _: &ConfigOptions) -> Result<LogicalPlan> {
        plan.transform_up_deep(|node| match any_expr(&node, |expr| Ok(needs_bounds(expr)))? {
            true => node.map_expressions(bound_calls),
            false => Ok(Transformed::no(node)),
        })
        .data()
    }
}
