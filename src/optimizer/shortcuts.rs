//! Guards that save DataFusion's logical rules the work that cannot change a plan.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::common::{Result, internal_err};
use datafusion::logical_expr::{Aggregate, Expr, LogicalPlan};
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};
use swath_plan::builders::WIDE_COLUMN_COUNT;
use swath_plan::inspect::{any_expr, any_node};

use super::workarounds::{in_list_simplify, shifted_sum_names, spanning_join_keys};

/// The rule builds a schema and a simplifier even for a node that has nothing but columns.
pub(super) fn simplify_expressions(
    rule: &dyn OptimizerRule,
    plan: LogicalPlan,
    config: &dyn OptimizerConfig,
) -> Result<Transformed<LogicalPlan>> {
    match any_expr(&plan, |expr| Ok(expr.try_as_col().is_none()))? {
        true => in_list_simplify::rewrite(rule, shifted_sum_names::protect(plan), config),
        false => Ok(Transformed::no(plan)),
    }
}

/// The rule rebuilds every node and merges the schemas of its inputs, even without ANY or ALL.
pub(super) fn rewrite_set_comparison(
    rule: &dyn OptimizerRule,
    plan: LogicalPlan,
    config: &dyn OptimizerConfig,
) -> Result<Transformed<LogicalPlan>> {
    match any_node(&plan, |node| any_expr(node, |expr| Ok(matches!(expr, Expr::SetComparison(_)))))?
    {
        true => rule.rewrite(plan, config),
        false => Ok(Transformed::no(plan)),
    }
}

/// The rule flattens a chain of unions bottom-up, and casts all earlier branches again at each
/// step, which is quadratic. Those that have their types already are set aside.
pub(super) fn optimize_unions(
    rule: &dyn OptimizerRule,
    mut plan: LogicalPlan,
    config: &dyn OptimizerConfig,
) -> Result<Transformed<LogicalPlan>> {
    let mut finished = Vec::new();
    if let LogicalPlan::Union(union) = &mut plan
        && let [first, _] = &mut union.inputs[..]
        && first.schema().fields() == union.schema.fields()
        && let LogicalPlan::Union(earlier) = Arc::make_mut(first)
    {
        finished = std::mem::take(&mut earlier.inputs);
    }
    rule.rewrite(plan, config)?.map_data(|plan| match plan {
        LogicalPlan::Union(mut union) => {
            finished.append(&mut union.inputs);
            union.inputs = finished;
            Ok(LogicalPlan::Union(union))
        }
        other if finished.is_empty() => Ok(other),
        _ => internal_err!("flattening a union did not return a union"),
    })
}

/// The rule searches the schema for every column of every node, even in a plan without joins. It
/// needs an input of which no column is used, so it has little to find in a very wide result.
pub(super) fn eliminate_join(
    rule: &dyn OptimizerRule,
    plan: LogicalPlan,
    config: &dyn OptimizerConfig,
) -> Result<Transformed<LogicalPlan>> {
    let is_narrow = plan.schema().fields().len() < WIDE_COLUMN_COUNT;
    match is_narrow && any_node(&plan, |node| Ok(matches!(node, LogicalPlan::Join(_))))? {
        true => rule.rewrite(plan, config),
        false => Ok(Transformed::no(plan)),
    }
}

/// The rule rebuilds the nodes above an equijoin, even if no filter or other join adjoins it.
pub(super) fn eliminate_cross_join(
    rule: &dyn OptimizerRule,
    plan: LogicalPlan,
    config: &dyn OptimizerConfig,
) -> Result<Transformed<LogicalPlan>> {
    let is_join = |node: &LogicalPlan| matches!(node, LogicalPlan::Join(_));
    let has_work = |node: &LogicalPlan| match node {
        LogicalPlan::Filter(filter) => is_join(&filter.input),
        LogicalPlan::Join(join) => {
            join.on.is_empty() || is_join(&join.left) || is_join(&join.right)
        }
        _ => false,
    };
    match any_node(&plan, |node| Ok(has_work(node)))? {
        true => spanning_join_keys::rewrite(rule, plan, config),
        false => Ok(Transformed::no(plan)),
    }
}

/// The rule derives the schema of every aggregate again, even if its keys are distinct.
pub(super) fn eliminate_duplicated_expr(
    rule: &dyn OptimizerRule,
    plan: LogicalPlan,
    config: &dyn OptimizerConfig,
) -> Result<Transformed<LogicalPlan>> {
    if let LogicalPlan::Aggregate(Aggregate { group_expr: keys, .. }) = &plan
        && keys.iter().collect::<HashSet<_>>().len() == keys.len()
    {
        return Ok(Transformed::no(plan));
    }
    rule.rewrite(plan, config)
}
