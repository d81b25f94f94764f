//! Workaround: `push_down_leaf_projections` drops a computed column that has the name of an input.
//!
//! After it has moved a field access below a projection, DataFusion 55 keeps that projection only
//! if its column names differ from those of the new input. With `x + 1 AS x` they do not, and `x`
//! is returned unchanged. The rule goes on into the projections below by itself, so field accesses
//! stay above such a projection at any depth.
//!
//! The same comparison ignores qualifiers, so the rule can also lose one of `a.x` and `b.x`. A
//! result that lacks a column is discarded.

use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, Result};
use datafusion::logical_expr::{Expr, LogicalPlan, Projection};
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};

/// Applies the rule unless there is such a projection at or below the node.
pub(crate) fn rewrite(
    rule: &dyn OptimizerRule,
    plan: LogicalPlan,
    config: &dyn OptimizerConfig,
) -> Result<Transformed<LogicalPlan>> {
    if !matches!(plan, LogicalPlan::Projection(_)) {
        return rule.rewrite(plan, config);
    }
    let rewritten = rule.rewrite(plan.clone(), config);
    let is_affected = |node: &LogicalPlan| {
        Ok(matches!(node, LogicalPlan::Projection(projection) if shadows_input(projection)))
    };
    // The rule fails if it puts the computed column and its input into one schema.
    let is_unchanged = rewritten.as_ref().is_ok_and(|plan| !plan.transformed);
    if !is_unchanged && swath_plan::inspect::any_node(&plan, is_affected)? {
        crate::trace::record_rule("shadowed_columns");
        return Ok(Transformed::no(plan));
    }
    match rewritten {
        Ok(new) if is_unchanged || has_all_columns(&new.data, &plan)? => Ok(new),
        _ => Ok(Transformed::no(plan)),
    }
}

/// Whether a plan has the columns of the `original`, and each of its nodes finds those that it
/// reads.
fn has_all_columns(plan: &LogicalPlan, original: &LogicalPlan) -> Result<bool> {
    let lacks_input = |node: &LogicalPlan| {
        let inputs = node.inputs();
        let is_missing =
            |column: &Column| !inputs.iter().any(|input| input.schema().has_column(column));
        let expressions = if inputs.is_empty() { Vec::new() } else { node.expressions() };
        Ok(!matches!(node, LogicalPlan::Extension(_) | LogicalPlan::Unnest(_))
            && expressions.iter().flat_map(Expr::column_refs).any(is_missing))
    };
    Ok(original.schema().columns().iter().all(|column| plan.schema().has_column(column))
        && !swath_plan::inspect::any_node(plan, lacks_input)?)
}

fn shadows_input(projection: &Projection) -> bool {
    let input = projection.input.schema();
    projection.expr.iter().zip(projection.schema.fields().iter()).any(|(expr, field)| {
        !matches!(expr, Expr::Column(_)) && input.has_column_with_unqualified_name(field.name())
    })
}
