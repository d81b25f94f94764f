//! Workaround: `decorrelate_predicate_subquery` ignores NULLs for a constant NOT IN a subquery.
//!
//! In DataFusion 55 a value without columns is no join key, so the anti join is not null-aware
//! (apache/datafusion#25348). The analyzer handles values that are written as constants. This
//! handles those that simplification makes constant, such as `coalesce(9, x)`.

use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::utils::{split_conjunction, split_conjunction_owned};
use datafusion::logical_expr::{Expr, LogicalPlan};
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};

use crate::optimizer::analyzer::decorrelate::builders::filter;
use crate::optimizer::analyzer::decorrelate::membership;

/// Applies the rule after such conditions are rewritten to counts.
pub(crate) fn rewrite(
    rule: &dyn OptimizerRule,
    plan: LogicalPlan,
    config: &dyn OptimizerConfig,
) -> Result<Transformed<LogicalPlan>> {
    let LogicalPlan::Filter(own) = &plan else { return rule.rewrite(plan, config) };
    if !split_conjunction(&own.predicate).into_iter().any(is_affected) {
        return rule.rewrite(plan, config);
    }
    crate::optimizer::trace::record_rule("constant_not_in");
    let conditions = split_conjunction_owned(own.predicate.clone()).into_iter().map(|part| {
        if is_affected(&part) { membership(part, own.input.schema()) } else { Ok(part) }
    });
    let plan = filter(own.input.as_ref().clone(), conditions.collect::<Result<_>>()?)?;
    Ok(Transformed::yes(rule.rewrite(plan, config)?.data))
}

fn is_affected(condition: &Expr) -> bool {
    matches!(condition, Expr::InSubquery(given) if given.negated && !given.expr.any_column_refs())
}
