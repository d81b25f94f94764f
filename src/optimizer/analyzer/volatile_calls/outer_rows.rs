//! Volatile calls in correlated subqueries, which are evaluated again for each outer row.
//!
//! Decorrelation computes a subquery once for each distinct set of outer values. So the outer rows
//! with equal values are numbered, and the annotation of each call gets that number as one more
//! outer reference.
//!
//! An uncorrelated subquery, view or CTE within the subquery is still evaluated once.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{Column, Result};
use datafusion::functions_window::expr_fn::row_number;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{
    Expr, ExprFunctionExt, JoinType, LogicalPlan, SubqueryAlias, Window,
};
use swath_common::traverse::{Traverse, TraverseSubqueries};
use swath_common::units::HIDDEN;
use swath_functions::annotation::{self, CALL_SITE};
use swath_plan::builders::{column, columns_of, outer, projected};
use swath_plan::cte_marker::Marker;
use swath_plan::inspect::any_expr;
use swath_plan::outer_refs::{
    lateral_of, outer_columns, subquery_from, subquery_of, with_subquery,
};

use super::{filter_above, join_subquery_error};
use crate::tree::{map_named_expressions, with_expressions};

/// Whether an expression is a call that is evaluated for each outer row.
pub(super) fn is_per_outer_row(expr: &Expr) -> bool {
    annotation::parts(expr, CALL_SITE).is_some_and(|(_, args)| args.len() > 3)
}

/// Makes the calls in the subqueries of one node depend on its input rows. The schema stays the
/// same.
pub(super) fn correlate_calls(
    node: LogicalPlan,
    name_count: &mut usize,
) -> Result<Transformed<LogicalPlan>> {
    let schema = Arc::clone(node.schema());
    let has_subqueries = any_expr(&node, is_volatile_subquery)?;
    let node = match node {
        LogicalPlan::Join(join) if has_subqueries => {
            if join.join_type != JoinType::Inner {
                return Err(join_subquery_error());
            }
            let above =
                filter_above(join, |part| part.exists(is_volatile_subquery).unwrap_or(true))?;
            let above = above.map_children(|join| correlate_calls(join, name_count))?.data;
            correlate_expressions(above, name_count)?
        }
        LogicalPlan::Join(mut join) => {
            let Some((plan, alias)) = lateral_of(&join.right) else {
                return Ok(Transformed::no(LogicalPlan::Join(join)));
            };
            let Some(plan) = correlate(plan, Arc::make_mut(&mut join.left), name_count)? else {
                return Ok(Transformed::no(LogicalPlan::Join(join)));
            };
            let mut right = LogicalPlan::Subquery(subquery_from(plan));
            if let Some(alias) = alias.cloned() {
                right = LogicalPlan::SubqueryAlias(SubqueryAlias::try_new(Arc::new(right), alias)?);
            }
            join.right = Arc::new(right);
            LogicalPlan::Join(join).recompute_schema()?
        }
        other if has_subqueries && other.inputs().len() == 1 => {
            correlate_expressions(other, name_count)?
        }
        other => return Ok(Transformed::no(other)),
    };
    Ok(Transformed::yes(match node.schema().fields().len() == schema.fields().len() {
        true => node,
        false => projected(node, columns_of(&schema))?,
    }))
}

fn correlate_expressions(node: LogicalPlan, name_count: &mut usize) -> Result<LogicalPlan> {
    let mut input = node.inputs()[0].clone();
    let names = NamePreserver::new(&node);
    let node = map_named_expressions(node, |expr| {
        let name = names.save(&expr);
        let changed = expr.transform_up(|part| {
            let Some(subquery) = subquery_of(&part) else { return Ok(Transformed::no(part)) };
            Ok(match correlate(&subquery.subquery, &mut input, name_count)? {
                Some(plan) => Transformed::yes(with_subquery(part, plan)),
                None => Transformed::no(part),
            })
        })?;
        Ok(changed.update_data(|expr| name.restore(expr)))
    })?
    .data;
    node.with_new_exprs(node.expressions(), vec![input])
}

/// Numbers `rows` and returns the subquery that uses the numbers, if it needs them.
fn correlate(
    subquery: &LogicalPlan,
    rows: &mut LogicalPlan,
    name_count: &mut usize,
) -> Result<Option<LogicalPlan>> {
    let keys = outer_columns(subquery)?.into_iter().filter(|key| rows.schema().has_column(key));
    let keys: Vec<Expr> = keys.map(Expr::Column).collect();
    if keys.is_empty() || !has_own_calls(subquery)? {
        return Ok(None);
    }
    *name_count += 1;
    let name = format!("{HIDDEN}occurrence{name_count}");
    *rows = number_rows(std::mem::take(rows), keys, &name)?;
    let number = outer(&Column::new_unqualified(name), rows.schema())?;
    let changed = subquery.clone().transform_down_deep(|node| {
        // The copies of a CTE of an enclosing subquery must stay equal.
        let is_outer_cte = Marker::from_plan(&node).is_some()
            && !outer_columns(&node)?.iter().any(|key| rows.schema().has_column(key));
        if is_outer_cte || is_evaluated_once(&node)? {
            return Ok(Transformed::new(node, false, TreeNodeRecursion::Jump));
        }
        with_expressions(node, |mut part| {
            let is_call = annotation::parts(&part, CALL_SITE).is_some();
            if is_call && let Expr::ScalarFunction(annotated) = &mut part {
                annotated.args.push(number.clone());
            }
            Ok(Transformed::new_transformed(part, is_call))
        })
    })?;
    Ok(Some(changed.data))
}

fn number_rows(rows: LogicalPlan, keys: Vec<Expr>, name: &str) -> Result<LogicalPlan> {
    let number = row_number().partition_by(keys).build()?;
    // DataFusion would move equal calls of adjacent window nodes into a projection.
    if let LogicalPlan::Window(below) = &rows
        && let Some(known) =
            below.window_expr.iter().find(|existing| (*existing).clone().unalias() == number)
    {
        let mut items = columns_of(rows.schema());
        items.push(column(&known.schema_name().to_string()).alias(name));
        return projected(rows, items);
    }
    Window::try_new(vec![number.alias(name)], Arc::new(rows)).map(LogicalPlan::Window)
}

fn is_volatile_subquery(expr: &Expr) -> Result<bool> {
    let Some(subquery) = subquery_of(expr) else { return Ok(false) };
    Ok(has_own_calls(&subquery.subquery)? && !outer_columns(&subquery.subquery)?.is_empty())
}

/// Whether a subquery has written calls outside of its uncorrelated parts.
fn has_own_calls(subquery: &LogicalPlan) -> Result<bool> {
    let mut is_found = false;
    subquery.apply_deep(|node| {
        if is_evaluated_once(node)? {
            return Ok(TreeNodeRecursion::Jump);
        }
        is_found |= any_expr(node, |part| Ok(annotation::parts(part, CALL_SITE).is_some()))?;
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(is_found)
}

fn is_evaluated_once(node: &LogicalPlan) -> Result<bool> {
    Ok(matches!(node, LogicalPlan::SubqueryAlias(_) | LogicalPlan::Subquery(_))
        && outer_columns(node)?.is_empty())
}
