//! Guards that save DataFusion's logical rules the work that cannot change a plan.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::common::{Result, internal_err};
use datafusion::logical_expr::{Aggregate, Expr, JoinType, LogicalPlan};
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};
use swath_common::traverse::{Traverse, contains_subquery};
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

/// The rule searches a schema three times for each column of a projection, even if it needs them all.
pub(super) fn optimize_projections(
    rule: &dyn OptimizerRule,
    plan: LogicalPlan,
    config: &dyn OptimizerConfig,
) -> Result<Transformed<LogicalPlan>> {
    if plan.schema().fields().len() < WIDE_COLUMN_COUNT || !uses_all_joined_columns(&plan)? {
        return rule.rewrite(plan, config);
    }
    plan.transform_up(|node| match node {
        LogicalPlan::TableScan(mut scan) if scan.projection.is_none() => {
            scan.projection = Some((0..scan.projected_schema.fields().len()).collect());
            Ok(Transformed::yes(LogicalPlan::TableScan(scan)))
        }
        other => Ok(Transformed::no(other)),
    })
}

/// Whether a plan is one projection of a join of tables, and uses each of their columns.
fn uses_all_joined_columns(plan: &LogicalPlan) -> Result<bool> {
    let joined = match plan {
        LogicalPlan::Limit(limit) => return uses_all_joined_columns(&limit.input),
        LogicalPlan::Sort(sort) => return uses_all_joined_columns(&sort.input),
        LogicalPlan::Projection(it) if matches!(*it.input, LogicalPlan::Join(_)) => &*it.input,
        _ => return Ok(false),
    };
    let has_other_node = joined.exists(|node| {
        Ok(match node {
            LogicalPlan::Join(it) => it.join_type != JoinType::Inner && !it.join_type.is_outer(),
            LogicalPlan::Filter(_) | LogicalPlan::SubqueryAlias(_) | LogicalPlan::TableScan(_) => {
                false
            }
            _ => true,
        })
    })?;
    let mut used = HashSet::new();
    let has_subquery = plan.exists(|node| {
        let exprs = node.expressions();
        used.extend(exprs.iter().flat_map(Expr::column_refs).cloned());
        Ok(exprs.iter().any(contains_subquery))
    })?;
    Ok(!has_other_node
        && !has_subquery
        && joined.schema().columns().iter().all(|it| used.contains(it)))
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

#[cfg(test)]
mod tests {
    use datafusion::arrow::datatypes::{DataType, Field, Schema};
    use datafusion::logical_expr::table_scan;
    use datafusion::optimizer::OptimizerContext;
    use datafusion::optimizer::optimize_projections::OptimizeProjections;
    use swath_plan::builders::{columns_of, projected};

    use super::*;

    #[test]
    fn a_wide_join_is_pruned_as_without_the_shortcut() -> Result<()> {
        let field = |idx: usize| Field::new(format!("c{idx}"), DataType::Int64, true);
        let schema = Schema::new(Vec::from_iter((0..WIDE_COLUMN_COUNT).map(field)));
        let right = table_scan(Some("b"), &schema, None)?.build()?;
        let keys = (vec!["a.c0"], vec!["b.c0"]);
        let join = table_scan(Some("a"), &schema, None)?
            .join(right, JoinType::Left, keys, None)?
            .build()?;
        let (rule, config) = (OptimizeProjections::new(), OptimizerContext::new());
        for (omitted_count, uses_all) in [(1, true), (2, false)] {
            let plan = projected(join.clone(), columns_of(join.schema()).split_off(omitted_count))?;
            assert_eq!(uses_all_joined_columns(&plan)?, uses_all);
            let expected = rule.rewrite(plan.clone(), &config)?.data;
            assert_eq!(optimize_projections(&rule, plan, &config)?.data, expected);
        }
        Ok(())
    }
}
