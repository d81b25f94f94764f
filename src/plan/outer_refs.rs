//! Subqueries in a plan, and the columns that they take from the queries around them.

use std::sync::Arc;

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Column, Result, TableReference};
use datafusion::logical_expr::expr::{Exists, InSubquery};
use datafusion::logical_expr::logical_plan::Subquery;
use datafusion::logical_expr::{Expr, LogicalPlan};

use super::cte_marker::Marker;
use super::inspect::schema_within;
use crate::common::traverse::Traverse;

/// A LATERAL query in a FROM, and its name.
pub(crate) fn lateral_of(table: &LogicalPlan) -> Option<(&LogicalPlan, Option<&TableReference>)> {
    match table {
        LogicalPlan::Subquery(lateral) => Some((&lateral.subquery, None)),
        LogicalPlan::SubqueryAlias(named) => match named.input.as_ref() {
            LogicalPlan::Subquery(lateral) => Some((&lateral.subquery, Some(&named.alias))),
            _ => None,
        },
        _ => None,
    }
}

/// The columns from outside that a plan names.
pub(crate) fn outer_columns(plan: &LogicalPlan) -> Result<Vec<Column>> {
    if Marker::of(plan).is_some() {
        return Ok(Vec::new());
    }
    let mut found: Vec<Column> = Vec::new();
    let mut add = |given: Column| {
        if !found.contains(&given) {
            found.push(given);
        }
    };
    for input in plan.inputs() {
        outer_columns(input)?.into_iter().for_each(&mut add);
    }
    if let LogicalPlan::Join(join) = plan
        && lateral_of(&join.right).is_some()
    {
        // What stands before a LATERAL query is within the plan.
        let left = outer_columns(&join.left)?;
        found.retain(|given| left.contains(given) || !join.left.schema().has_column(given));
    }
    let within = schema_within(plan)?;
    plan.apply_expressions(|expr| {
        expr.apply(|part| {
            if let Expr::OuterReferenceColumn(_, given) = part {
                found.extend((!found.contains(given)).then(|| given.clone()));
            } else if let Some(subquery) = subquery_of(part) {
                for given in outer_columns(&subquery.subquery)? {
                    if !within.has_column(&given) && !found.contains(&given) {
                        found.push(given);
                    }
                }
            }
            Ok(TreeNodeRecursion::Continue)
        })
    })?;
    Ok(found)
}

pub(crate) fn subquery_of(expr: &Expr) -> Option<&Subquery> {
    match expr {
        Expr::Exists(exists) => Some(&exists.subquery),
        Expr::InSubquery(within) => Some(&within.subquery),
        Expr::ScalarSubquery(subquery) => Some(subquery),
        _ => None,
    }
}

pub(crate) fn with_subquery(expr: Expr, plan: LogicalPlan) -> Expr {
    let subquery = subquery_from(plan);
    match expr {
        Expr::Exists(Exists { negated, .. }) => Expr::Exists(Exists { subquery, negated }),
        Expr::InSubquery(InSubquery { expr, negated, .. }) => {
            Expr::InSubquery(InSubquery { expr, subquery, negated })
        }
        _ => Expr::ScalarSubquery(subquery),
    }
}

pub(crate) fn subquery_from(plan: LogicalPlan) -> Subquery {
    let outer_ref_columns = plan.all_out_ref_exprs();
    Subquery { subquery: Arc::new(plan), outer_ref_columns, spans: Default::default() }
}
