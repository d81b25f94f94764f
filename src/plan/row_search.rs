//! The search of a subquery for a row, as in `(a, b) IN (SELECT ..)`. It is bound as a CASE that
//! reads the subquery twice: for a match, and for a comparison that is unknown.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::functions_aggregate::expr_fn::min;
use datafusion::logical_expr::{Aggregate, Expr, Filter, LogicalPlan, lit, when};
use swath_common::traverse::Traverse;
use swath_common::units::HIDDEN;

use super::builders::{column, filter, projected};
use super::cte_marker::is_dependent;
use super::outer_refs::{subquery_from, subquery_of, with_subquery};
use super::repeatable::{is_repeatable, make_repeatable};

/// Makes both branches of a search see the same rows. Correlated subqueries have different domains
/// and cannot share rows, so one subquery then finds the first branch that holds.
pub fn read_consistently(search: Expr, last_id: &mut usize) -> Result<Expr> {
    let Expr::Case(mut case) = search else { return Ok(search) };
    let filters = case.when_then_expr.iter().map(|(it, _)| top_filter(&subquery_of(it)?.subquery));
    let Ok([Some(found), Some(unknown)]) = <[_; 2]>::try_from(Vec::from_iter(filters)) else {
        return Ok(Expr::Case(case));
    };
    let has_varying_field = found.predicate.exists(|part| match subquery_of(part) {
        Some(it) if !is_repeatable(&it.subquery) => is_dependent(&it.subquery),
        _ => Ok(false),
    })?;
    if !has_varying_field && is_repeatable(&found.input) {
        return Ok(Expr::Case(case));
    }
    let rows = Arc::unwrap_or_clone(found.input);
    let shared = make_repeatable(rows.clone(), last_id)?;
    if !has_varying_field && is_repeatable(&shared) {
        let conditions = [found.predicate, unknown.predicate];
        for ((exists, _), condition) in case.when_then_expr.iter_mut().zip(conditions) {
            let rows = projected(filter(shared.clone(), vec![condition])?, vec![lit(1_i64)])?;
            **exists = with_subquery(std::mem::take(exists.as_mut()), rows);
        }
        return Ok(Expr::Case(case));
    }
    let name = format!("{HIDDEN}branch");
    let branch = when(found.predicate, lit(0_i64)).when(unknown.predicate, lit(1_i64)).end()?;
    let rows = Arc::new(projected(rows, vec![branch.alias(&name)])?);
    let first = Aggregate::try_new(rows, Vec::new(), vec![min(column(&name))])?;
    case.expr = Some(Box::new(Expr::ScalarSubquery(subquery_from(LogicalPlan::Aggregate(first)))));
    for ((exists, _), number) in case.when_then_expr.iter_mut().zip(0_i64..) {
        **exists = lit(number);
    }
    Ok(Expr::Case(case))
}

fn top_filter(plan: &LogicalPlan) -> Option<Filter> {
    match plan {
        LogicalPlan::Projection(projection) => top_filter(&projection.input),
        LogicalPlan::Filter(found) => Some(found.clone()),
        _ => None,
    }
}
