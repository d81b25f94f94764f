//! Scalar, IN and EXISTS subqueries: the check for at most one row, and rewrites that follow SQL's
//! three-valued logic.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::functions_aggregate::expr_fn::{first_value, max};
use datafusion::logical_expr::expr::{Exists, InSubquery};
use datafusion::logical_expr::utils::{conjunction, split_conjunction_owned};
use datafusion::logical_expr::{
    Aggregate, Expr, FetchType, Limit, LogicalPlan, Operator, SkipType, lit, when,
};
use swath_common::traverse::Traverse;
use swath_common::units::HIDDEN;
use swath_functions::single_row_check;
use swath_plan::builders::{column, columns_of, count_star, filter, projected, to_outer_refs};
use swath_plan::outer_refs::{outer_columns, subquery_from};
use swath_plan::repeatable::{is_repeatable, make_repeatable};

/// Whether a plan returns a row regardless of the data.
pub(super) fn always_has_a_row(plan: &LogicalPlan) -> bool {
    match plan {
        LogicalPlan::Projection(projection) => always_has_a_row(&projection.input),
        LogicalPlan::SubqueryAlias(named) => always_has_a_row(&named.input),
        LogicalPlan::Aggregate(aggregate) => aggregate.group_expr.is_empty(),
        LogicalPlan::EmptyRelation(empty) => empty.produce_one_row,
        _ => false,
    }
}

/// DataFusion (55) counts no row for a SELECT without FROM, and too few for full joins and grouping
/// sets.
fn has_one_row_at_most(plan: &LogicalPlan) -> Result<bool> {
    let mut is_miscounted = false;
    plan.apply(|node| {
        is_miscounted |= match node {
            LogicalPlan::Limit(_) => return Ok(TreeNodeRecursion::Jump),
            LogicalPlan::Aggregate(groups) => match groups.group_expr.first() {
                None => return Ok(TreeNodeRecursion::Jump),
                Some(key) => matches!(key, Expr::GroupingSet(_)),
            },
            other => matches!(other, LogicalPlan::Join(_) | LogicalPlan::Union(_)),
        };
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(!is_miscounted && matches!(plan.max_rows(), Some(0 | 1)))
}

/// Adds to a scalar subquery the check that it returns at most one row.
pub(super) fn enforce_single_row(plan: LogicalPlan) -> Result<LogicalPlan> {
    if let LogicalPlan::Limit(limit) = &plan
        && matches!(limit.get_fetch_type()?, FetchType::Literal(Some(1)))
        && matches!(limit.get_skip_type()?, SkipType::Literal(0))
    {
        return match has_one_row_at_most(&limit.input)? {
            true => Ok(limit.input.as_ref().clone()),
            false => first_row(limit),
        };
    }
    if has_one_row_at_most(&plan)? {
        return Ok(plan);
    }
    let value = columns_of(plan.schema()).swap_remove(0);
    let (first, found) = (format!("{HIDDEN}first"), format!("{HIDDEN}count"));
    let aggregates = vec![first_value(value, Vec::new()).alias(&first), count_star().alias(&found)];
    let rows = Aggregate::try_new(Arc::new(plan), Vec::new(), aggregates)?;
    let checked = single_row_check::function().call(vec![column(&first), column(&found)]);
    projected(LogicalPlan::Aggregate(rows), vec![checked])
}

/// `(SELECT x .. ORDER BY y LIMIT 1)` as an aggregate, which avoids numbering rows.
pub(super) fn first_row(limit: &Limit) -> Result<LogicalPlan> {
    let output = columns_of(limit.input.schema()).swap_remove(0);
    let (value, order, input) = match limit.input.as_ref() {
        LogicalPlan::Sort(sort) => (output, sort.expr.clone(), &sort.input),
        LogicalPlan::Projection(projection) => match projection.input.as_ref() {
            LogicalPlan::Sort(sort) => {
                (projection.expr[0].clone().unalias(), sort.expr.clone(), &sort.input)
            }
            _ => (output, Vec::new(), &limit.input),
        },
        _ => (output, Vec::new(), &limit.input),
    };
    let value = vec![first_value(value, order)];
    Aggregate::try_new(Arc::clone(input), Vec::new(), value).map(LogicalPlan::Aggregate)
}

/// Rewrites the IN subqueries of a predicate that DataFusion would evaluate incorrectly. It turns
/// them into joins and treats NULL as false, which is harmless below AND and OR. It handles the
/// NULLs of NOT IN only in an uncorrelated subquery.
pub(super) fn rewrite_predicate(
    condition: Expr,
    within: &DFSchema,
    last_marker_id: &mut usize,
) -> Result<Expr> {
    fn rewrite_operands(expr: Expr, within: &DFSchema, last_marker_id: &mut usize) -> Result<Expr> {
        match expr {
            Expr::InSubquery(ref in_subquery) if !in_subquery.negated => Ok(expr),
            Expr::BinaryExpr(mut both) if matches!(both.op, Operator::And | Operator::Or) => {
                both.left = Box::new(rewrite_operands(*both.left, within, last_marker_id)?);
                both.right = Box::new(rewrite_operands(*both.right, within, last_marker_id)?);
                Ok(Expr::BinaryExpr(both))
            }
            other => rewrite_in_as_counts(other, within, last_marker_id),
        }
    }
    let parts = split_conjunction_owned(condition).into_iter().map(|part| {
        let negated = match &part {
            Expr::InSubquery(in_subquery) if in_subquery.negated => Some(in_subquery),
            Expr::Not(inner) => match inner.as_ref() {
                Expr::InSubquery(in_subquery) if !in_subquery.negated => Some(in_subquery),
                _ => None,
            },
            _ => None,
        };
        match negated {
            Some(in_subquery)
                if in_subquery.expr.any_column_refs()
                    && outer_columns(&in_subquery.subquery.subquery)?.is_empty() =>
            {
                Ok(part)
            }
            _ => rewrite_operands(part, within, last_marker_id),
        }
    });
    let parts = parts.collect::<Result<Vec<_>>>()?;
    Ok(conjunction(parts).unwrap_or_else(|| lit(true)))
}

/// Rewrites IN and EXISTS as counts, for use outside predicates, where DataFusion supports neither.
pub(super) fn rewrite_as_counts(
    expr: Expr,
    within: &DFSchema,
    last_marker_id: &mut usize,
) -> Result<Expr> {
    let exists = |part| match part {
        Expr::Exists(Exists { subquery, negated }) => {
            let found = count_subquery(subquery.subquery.as_ref().clone(), None)?;
            let zero = lit(0_i64);
            Ok(Transformed::yes(if negated { found.eq(zero) } else { found.gt(zero) }))
        }
        other => Ok(Transformed::no(other)),
    };
    rewrite_in_as_counts(expr, within, last_marker_id)?.transform_up(exists).data()
}

/// Rewrites each IN subquery of an expression as counts. The result is true if a row equals the
/// value, NULL if a comparison is unknown because a row or the value is NULL, and otherwise false.
/// A value without columns never causes a marker, so the optimizer may pass one after the analyzer.
pub(crate) fn rewrite_in_as_counts(
    expr: Expr,
    within: &DFSchema,
    last_marker_id: &mut usize,
) -> Result<Expr> {
    let is_in = |part| {
        let Expr::InSubquery(InSubquery { expr: value, subquery, negated }) = part else {
            return Ok(Transformed::no(part));
        };
        // The column gets a new name, because the value may be a column of the same table.
        let name = format!("{HIDDEN}member");
        let member = columns_of(subquery.subquery.schema()).swap_remove(0).alias(&name);
        let (rows, member) =
            (projected(subquery.subquery.as_ref().clone(), vec![member])?, column(&name));
        let probe = to_outer_refs(value.as_ref().clone(), within)?;
        let shared = make_repeatable(rows.clone(), last_marker_id)?;
        // The counts of a correlated subquery have different domains, and so cannot share rows.
        if !is_repeatable(&shared) && !outer_columns(&rows)?.is_empty()
            || !value.any_column_refs() && !is_repeatable(&rows)
        {
            return any_true(rows, member.eq(probe), negated).map(Transformed::yes);
        }
        let count = |condition| count_subquery(shared.clone(), condition);
        let (equal, nulls) = (member.clone().eq(probe), member.is_null());
        let (zero, unknown) = (lit(0_i64), lit(ScalarValue::Boolean(None)));
        let result = when(count(Some(equal))?.gt(zero.clone()), lit(!negated))
            .when(count(Some(nulls))?.gt(zero.clone()), unknown.clone())
            .when(value.is_null().and(count(None)?.gt(zero)), unknown)
            .otherwise(lit(negated))?;
        Ok(Transformed::yes(result))
    };
    expr.transform_up(is_in).data()
}

/// The three-valued OR of a condition over all rows. Unlike counting, it reads them only once.
fn any_true(rows: LogicalPlan, condition: Expr, negated: bool) -> Result<Expr> {
    let (rank, best) = (format!("{HIDDEN}rank"), format!("{HIDDEN}best"));
    let ranked = when(condition.clone(), lit(2_i64)).when(condition.is_null(), lit(1_i64)).end()?;
    let rows = Arc::new(projected(rows, vec![ranked.alias(&rank)])?);
    let rows = Aggregate::try_new(rows, Vec::new(), vec![max(column(&rank)).alias(&best)])?;
    let result = when(column(&best).is_null(), lit(negated))
        .when(column(&best).eq(lit(2_i64)), lit(!negated))
        .end()?;
    let rows = projected(LogicalPlan::Aggregate(rows), vec![result])?;
    Ok(Expr::ScalarSubquery(subquery_from(rows)))
}

/// A subquery that counts all rows, or those that satisfy a condition.
pub(super) fn count_subquery(mut rows: LogicalPlan, condition: Option<Expr>) -> Result<Expr> {
    if let Some(condition) = condition {
        rows = filter(rows, vec![condition])?;
    }
    let rows = Aggregate::try_new(Arc::new(rows), Vec::new(), vec![count_star()])?;
    Ok(Expr::ScalarSubquery(subquery_from(LogicalPlan::Aggregate(rows))))
}
