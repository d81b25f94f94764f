//! Workaround: `push_down_filter` moves a predicate without columns below a global aggregate.
//!
//! DataFusion 55 treats a predicate that names no column as one on group keys only. An aggregate
//! without keys returns a row even for empty input, so below `count(*)` the filter removes the
//! input rows but not the result: `HAVING (SELECT max(x) FROM u) > 5` returns 0 instead of no row.

use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::{Expr, LogicalPlan};
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};

/// Applies the rule, except to the filters above such an aggregate.
pub(crate) fn rewrite(
    rule: &dyn OptimizerRule,
    plan: LogicalPlan,
    config: &dyn OptimizerConfig,
) -> Result<Transformed<LogicalPlan>> {
    if !must_stay_above(&plan) {
        return rule.rewrite(plan, config);
    }
    crate::trace::record_rule("filter_below_global_aggregate");
    Ok(Transformed::no(plan))
}

/// The rule first merges adjacent filters and turns contradictions into `false`, so any predicate
/// can become one without columns. It pushes no other predicate below these aggregates.
fn must_stay_above(plan: &LogicalPlan) -> bool {
    let LogicalPlan::Filter(filter) = plan else { return false };
    match filter.input.as_ref() {
        LogicalPlan::Aggregate(aggregate) => {
            aggregate.group_expr.is_empty()
                || aggregate.group_expr.iter().any(|key| matches!(key, Expr::GroupingSet(_)))
        }
        input => must_stay_above(input),
    }
}
