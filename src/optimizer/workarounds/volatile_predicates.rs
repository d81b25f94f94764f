//! Workaround: `push_down_filter` moves volatile predicates into the inputs of joins.
//!
//! In DataFusion 55, `LEFT JOIN u ON random() < 0.5` draws one number for each row of `u` instead
//! of each pair of rows. The analyzer turns most calls into columns, so this concerns only those in
//! join conditions and lambdas.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::LogicalPlan;
use datafusion::logical_expr::utils::split_conjunction_owned;
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};
use swath_plan::builders::filter;

use super::filter_growth;
use crate::analyzer::volatile_calls::contains_call;

/// Applies the rule, with its other guards, where it cannot reach a volatile predicate.
pub(crate) fn rewrite(
    rule: &dyn OptimizerRule,
    plan: LogicalPlan,
    config: &dyn OptimizerConfig,
) -> Result<Transformed<LogicalPlan>> {
    if !is_affected(&plan) {
        return filter_growth::rewrite(rule, plan, config);
    }
    crate::trace::record_rule("volatile_predicates");
    let LogicalPlan::Filter(filter_node) = plan else { return Ok(Transformed::no(plan)) };
    // The other conditions get a filter of their own, which the rule visits next.
    let (volatile, stable): (Vec<_>, Vec<_>) =
        split_conjunction_owned(filter_node.predicate.clone()).into_iter().partition(contains_call);
    if volatile.is_empty() || stable.is_empty() {
        return Ok(Transformed::no(LogicalPlan::Filter(filter_node)));
    }
    filter(filter(Arc::unwrap_or_clone(filter_node.input), stable)?, volatile).map(Transformed::yes)
}

fn is_affected(plan: &LogicalPlan) -> bool {
    match plan {
        LogicalPlan::Filter(filter_node) => {
            contains_call(&filter_node.predicate) || is_affected(&filter_node.input)
        }
        LogicalPlan::Join(join) => join.filter.as_ref().is_some_and(contains_call),
        _ => false,
    }
}
