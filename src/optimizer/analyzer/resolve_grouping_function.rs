//! Replaces calls of `grouping` with bits of the ID of the grouping set.
//!
//! DataFusion's rule does the work, but drops the ID from the result of the aggregation. This one
//! keeps the schema, because the binder and earlier rules project all columns of their inputs.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::logical_expr::{Aggregate, Expr, LogicalPlan};
use datafusion::optimizer::AnalyzerRule;
use datafusion::optimizer::analyzer::resolve_grouping_function::ResolveGroupingFunction;
use swath_common::traverse::TraverseSubqueries;
use swath_plan::builders::{column, projected};
use swath_plan::inspect::any_expr;

/// The rule.
#[derive(Debug)]
pub(crate) struct GroupingCalls;

impl AnalyzerRule for GroupingCalls {
    fn name(&self) -> &str {
        "resolve_grouping_function"
    }

    fn analyze(&self, plan: LogicalPlan, config: &ConfigOptions) -> Result<LogicalPlan> {
        plan.transform_up_deep(|node| resolve(node, config)).data()
    }
}

fn resolve(node: LogicalPlan, config: &ConfigOptions) -> Result<Transformed<LogicalPlan>> {
    let is_call = |part: &Expr| {
        Ok(matches!(part, Expr::AggregateFunction(call) if call.func.name() == "grouping"))
    };
    if !matches!(node, LogicalPlan::Aggregate(_)) || !any_expr(&node, is_call)? {
        return Ok(Transformed::no(node));
    }
    let id = Aggregate::INTERNAL_GROUPING_ID;
    let position = node.schema().index_of_column_by_name(None, id);
    match (ResolveGroupingFunction::new().analyze(node, config)?, position) {
        (LogicalPlan::Projection(mut resolved), Some(position)) => {
            resolved.expr.insert(position, column(id));
            projected(Arc::unwrap_or_clone(resolved.input), resolved.expr).map(Transformed::yes)
        }
        (resolved, _) => Ok(Transformed::yes(resolved)),
    }
}
