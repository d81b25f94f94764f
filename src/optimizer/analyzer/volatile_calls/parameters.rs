//! Volatile calls that cannot become columns: those in lambdas, VALUES and join conditions. Each
//! becomes a parameter of a lambda around its uses, as in `swath_bound(random(), r -> r + r)`.

use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, DataFusionError, Result};
use datafusion::logical_expr::expr::{HigherOrderFunction, Lambda, LambdaVariable};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::utils::{conjunction, split_conjunction_owned};
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan};
use swath_common::error::Error;
use swath_common::traverse::Traverse;
use swath_functions::annotation::{self, CALL_SITE};
use swath_functions::list::higher_order;
use swath_plan::outer_refs::subquery_of;

use super::{contains_call, has_calls, is_call, replace, shared_column};
use crate::tree::map_named_expressions;

/// Rewrites the calls that hoisting has left in one node.
pub(super) fn bind_calls(
    mut node: LogicalPlan,
    name_count: &mut usize,
) -> Result<Transformed<LogicalPlan>> {
    if !has_calls(&node)? {
        return Ok(Transformed::no(node));
    }
    match &mut node {
        LogicalPlan::Join(join) => {
            let parts = join.filter.take().map(split_conjunction_owned).unwrap_or_default();
            let (volatile, mut parts): (Vec<_>, Vec<_>) =
                parts.into_iter().partition(contains_call);
            if let Some(condition) = conjunction(volatile) {
                if condition.exists(|part| Ok(subquery_of(part).is_some()))? {
                    return Err(join_subquery_error());
                }
                parts.push(with_parameters(condition, name_count)?);
            }
            join.filter = conjunction(parts);
        }
        LogicalPlan::Values(rows) => {
            for value in rows.values.iter_mut().flatten() {
                *value = with_parameters(std::mem::take(value), name_count)?;
            }
        }
        _ => {}
    }
    let names = NamePreserver::new(&node);
    map_named_expressions(node, |expr| {
        let name = names.save(&expr);
        let bound = expr.transform_down(|part| {
            let Expr::Lambda(mut lambda) = part else { return Ok(Transformed::no(part)) };
            *lambda.body = with_parameters(std::mem::take(&mut *lambda.body), name_count)?;
            Ok(Transformed::yes(Expr::Lambda(lambda)))
        })?;
        Ok(Transformed::yes(name.restore(bound.data)))
    })
}

/// Decorrelation would evaluate such a condition for each distinct value, not for each pair of
/// rows.
pub(crate) fn join_subquery_error() -> DataFusionError {
    Error::unsupported(
        "a volatile function with a subquery in the condition of an outer, semi or anti join",
    )
    .hint("store the matches first: CREATE TABLE matches AS SELECT ... FROM a JOIN b ON ...")
    .into()
}

/// An expression that evaluates each of its calls once, except for those in its own lambdas.
fn with_parameters(expr: Expr, name_count: &mut usize) -> Result<Expr> {
    if !contains_call(&expr) || is_call(&expr) || annotation::parts(&expr, CALL_SITE).is_some() {
        return Ok(expr);
    }
    // The operand moves into the subquery, which cannot see a parameter.
    if expr
        .exists(|part| Ok(matches!(part, Expr::InSubquery(test) if contains_call(&test.expr))))?
    {
        let error = Error::unsupported("a volatile operand of IN (subquery) in a lambda or VALUES");
        return Err(error.hint("use list_contains((SELECT list(x) FROM ...), value)").into());
    }
    let mut calls = Vec::new();
    let body = expr.transform_down(|part| Ok(replace(part, &mut calls, name_count)))?.data;
    if calls.is_empty() {
        return Ok(body);
    }
    let body = body.transform_up(|part| {
        let column_name = part.try_as_col().map(|column| column.name.as_str());
        let name = column_name.or_else(|| shared_column(&part, &calls));
        let Some(found) = calls.iter().find(|call| Some(call.name.as_str()) == name) else {
            return Ok(Transformed::no(part));
        };
        let (_, field) = found.call.to_field(&DFSchema::empty())?;
        let field = Arc::new(field.as_ref().clone().with_name(&found.name));
        let variable = LambdaVariable::new(found.name.clone(), Some(field));
        Ok(Transformed::yes(Expr::LambdaVariable(variable)))
    })?;
    let (params, mut args): (Vec<String>, Vec<Expr>) =
        calls.into_iter().map(|found| (found.name, found.call)).unzip();
    args.push(Expr::Lambda(Lambda { params, body: Box::new(body.data) }));
    Ok(Expr::HigherOrderFunction(HigherOrderFunction::new(Arc::new(higher_order::bound()), args)))
}
