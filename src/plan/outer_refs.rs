//! Subqueries in a plan, and their outer references.

use std::sync::Arc;

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Column, Result, TableReference};
use datafusion::logical_expr::expr::{Exists, InSubquery};
use datafusion::logical_expr::logical_plan::Subquery;
use datafusion::logical_expr::{Expr, LogicalPlan};
use swath_common::traverse::Traverse;

use super::cte_marker::{Marker, Sharing};
use super::inspect::schema_within;

/// A LATERAL subquery in a FROM clause, and its alias.
pub fn lateral_of(table: &LogicalPlan) -> Option<(&LogicalPlan, Option<&TableReference>)> {
    match table {
        LogicalPlan::Subquery(lateral) => Some((&lateral.subquery, None)),
        LogicalPlan::SubqueryAlias(named) => match named.input.as_ref() {
            LogicalPlan::Subquery(lateral) => Some((&lateral.subquery, Some(&named.alias))),
            _ => None,
        },
        _ => None,
    }
}

/// The outer columns that a plan refers to.
pub fn outer_columns(plan: &LogicalPlan) -> Result<Vec<Column>> {
    if Marker::from_plan(plan).is_some_and(|marker| marker.sharing != Sharing::Dependent) {
        return Ok(Vec::new());
    }
    let mut found: Vec<Column> = Vec::new();
    let mut add = |outer_ref: Column| {
        if !found.contains(&outer_ref) {
            found.push(outer_ref);
        }
    };
    for input in plan.inputs() {
        outer_columns(input)?.into_iter().for_each(&mut add);
    }
    if let LogicalPlan::Join(join) = plan
        && lateral_of(&join.right).is_some()
    {
        // A LATERAL subquery may refer to the left input, which is within the plan.
        let left = outer_columns(&join.left)?;
        found.retain(|outer_ref| {
            left.contains(outer_ref) || !join.left.schema().has_column(outer_ref)
        });
    }
    let within = schema_within(plan)?;
    plan.apply_expressions(|expr| {
        expr.apply(|part| {
            if let Expr::OuterReferenceColumn(_, outer_ref) = part {
                found.extend((!found.contains(outer_ref)).then(|| outer_ref.clone()));
            } else if let Some(subquery) = subquery_of(part) {
                for outer_ref in outer_columns(&subquery.subquery)? {
                    if !within.has_column(&outer_ref) && !found.contains(&outer_ref) {
                        found.push(outer_ref);
                    }
                }
            }
            Ok(TreeNodeRecursion::Continue)
        })
    })?;
    Ok(found)
}

/// The columns that an expression reads, also from within its subqueries.
pub fn used_columns(expr: &Expr) -> Result<Vec<Column>> {
    let mut found = Vec::new();
    expr.apply(|part| {
        match (part, subquery_of(part)) {
            (Expr::Column(column), _) => found.push(column.clone()),
            (Expr::SetComparison(any), _) => found.extend(outer_columns(&any.subquery.subquery)?),
            (_, Some(subquery)) => found.extend(outer_columns(&subquery.subquery)?),
            _ => {}
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(found)
}

pub fn subquery_of(expr: &Expr) -> Option<&Subquery> {
    match expr {
        Expr::Exists(exists) => Some(&exists.subquery),
        Expr::InSubquery(within) => Some(&within.subquery),
        Expr::ScalarSubquery(subquery) => Some(subquery),
        _ => None,
    }
}

pub fn with_subquery(expr: Expr, plan: LogicalPlan) -> Expr {
    let subquery = subquery_from(plan);
    match expr {
        Expr::Exists(Exists { negated, .. }) => Expr::Exists(Exists { subquery, negated }),
        Expr::InSubquery(InSubquery { expr, negated, .. }) => {
            Expr::InSubquery(InSubquery { expr, subquery, negated })
        }
        _ => Expr::ScalarSubquery(subquery),
    }
}

pub fn subquery_from(plan: LogicalPlan) -> Subquery {
    let outer_ref_columns = plan.all_out_ref_exprs();
    Subquery { subquery: Arc::new(plan), outer_ref_columns, spans: Default::default() }
}
