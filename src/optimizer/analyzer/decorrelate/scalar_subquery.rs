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

use crate::common::traverse::Traverse;
use crate::common::units::HIDDEN;
use crate::functions::single_row_check;
use crate::optimizer::analyzer::volatile_calls::is_per_outer_row;
use crate::plan::builders::{all_rows, column, columns_of, filter, projected, seen_from_within};
use crate::plan::inspect::{any_expr, any_node};
use crate::plan::outer_refs::{outer_columns, subquery_from};

/// Whether a plan has a row whatever its tables hold.
pub(super) fn always_has_a_row(plan: &LogicalPlan) -> bool {
    match plan {
        LogicalPlan::Projection(projection) => always_has_a_row(&projection.input),
        LogicalPlan::SubqueryAlias(named) => always_has_a_row(&named.input),
        LogicalPlan::Aggregate(aggregate) => aggregate.group_expr.is_empty(),
        LogicalPlan::EmptyRelation(empty) => empty.produce_one_row,
        _ => false,
    }
}

/// DataFusion (55) counts no row for a SELECT without FROM, and too few for full joins and grouping sets.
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

/// A subquery that stands for a value with a check that it has one row at most.
pub(super) fn one_row(plan: LogicalPlan) -> Result<LogicalPlan> {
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
    let aggregates = vec![first_value(value, Vec::new()).alias(&first), all_rows().alias(&found)];
    let rows = Aggregate::try_new(Arc::new(plan), Vec::new(), aggregates)?;
    let checked = single_row_check::function().call(vec![column(&first), column(&found)]);
    projected(LogicalPlan::Aggregate(rows), vec![checked])
}

/// `(SELECT x .. ORDER BY y LIMIT 1)` as an aggregate, which spares numbering rows.
pub(super) fn first_row(limit: &Limit) -> Result<LogicalPlan> {
    let own = columns_of(limit.input.schema()).swap_remove(0);
    let (value, order, input) = match limit.input.as_ref() {
        LogicalPlan::Sort(sort) => (own, sort.expr.clone(), &sort.input),
        LogicalPlan::Projection(projection) => match projection.input.as_ref() {
            LogicalPlan::Sort(sort) => {
                (projection.expr[0].clone().unalias(), sort.expr.clone(), &sort.input)
            }
            _ => (own, Vec::new(), &limit.input),
        },
        _ => (own, Vec::new(), &limit.input),
    };
    let value = vec![first_value(value, order)];
    Aggregate::try_new(Arc::clone(input), Vec::new(), value).map(LogicalPlan::Aggregate)
}

/// A condition in which DataFusion decides each IN as SQL does. It joins them, and takes NULL for false: which is the same below
/// AND and OR, and looks for NULL of NOT IN only where nothing comes from outside.
pub(super) fn decided(condition: Expr, within: &DFSchema) -> Result<Expr> {
    fn is_plain(expr: Expr, within: &DFSchema) -> Result<Expr> {
        match expr {
            Expr::InSubquery(ref given) if !given.negated => Ok(expr),
            Expr::BinaryExpr(mut both) if matches!(both.op, Operator::And | Operator::Or) => {
                both.left = Box::new(is_plain(*both.left, within)?);
                both.right = Box::new(is_plain(*both.right, within)?);
                Ok(Expr::BinaryExpr(both))
            }
            other => membership(other, within),
        }
    }
    let parts = split_conjunction_owned(condition).into_iter().map(|part| {
        let negated = match &part {
            Expr::InSubquery(given) if given.negated => Some(given),
            Expr::Not(inner) => match inner.as_ref() {
                Expr::InSubquery(given) if !given.negated => Some(given),
                _ => None,
            },
            _ => None,
        };
        match negated {
            Some(given)
                if given.expr.any_column_refs()
                    && outer_columns(&given.subquery.subquery)?.is_empty() =>
            {
                Ok(part)
            }
            _ => is_plain(part, within),
        }
    });
    let parts = parts.collect::<Result<Vec<_>>>()?;
    Ok(conjunction(parts).unwrap_or_else(|| lit(true)))
}

/// An expression outside a condition, where DataFusion knows neither IN nor EXISTS.
pub(super) fn counted(expr: Expr, within: &DFSchema) -> Result<Expr> {
    let exists = |part| match part {
        Expr::Exists(Exists { subquery, negated }) => {
            let found = count_of(subquery.subquery.as_ref().clone(), None)?;
            let zero = lit(0_i64);
            Ok(Transformed::yes(if negated { found.eq(zero) } else { found.gt(zero) }))
        }
        other => Ok(Transformed::no(other)),
    };
    membership(expr, within)?.transform_up(exists).data()
}

/// Each IN (subquery) of an expression by counting: true if a member is equal; else NULL if it may be, as a member or the value
/// itself is NULL; else false.
pub(crate) fn membership(expr: Expr, within: &DFSchema) -> Result<Expr> {
    let is_in = |part| {
        let Expr::InSubquery(InSubquery { expr: value, subquery, negated }) = part else {
            return Ok(Transformed::no(part));
        };
        // By a name of its own, since the value may be a column of the same table.
        let name = format!("{HIDDEN}member");
        let member = columns_of(subquery.subquery.schema()).swap_remove(0).alias(&name);
        let (rows, member) =
            (projected(subquery.subquery.as_ref().clone(), vec![member])?, column(&name));
        let given = seen_from_within(value.as_ref().clone(), within)?;
        if any_node(&rows, |node| any_expr(node, |part| Ok(is_per_outer_row(part))))? {
            return any_true(rows, member.eq(given), negated).map(Transformed::yes);
        }
        let count = |condition| count_of(rows.clone(), condition);
        let (equal, nulls) = (member.clone().eq(given), member.is_null());
        let (zero, unknown) = (lit(0_i64), lit(ScalarValue::Boolean(None)));
        let decided = when(count(Some(equal))?.gt(zero.clone()), lit(!negated))
            .when(count(Some(nulls))?.gt(zero.clone()), unknown.clone())
            .when(value.is_null().and(count(None)?.gt(zero)), unknown)
            .otherwise(lit(negated))?;
        Ok(Transformed::yes(decided))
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

/// How many rows of a subquery there are, or for how many a condition holds.
pub(super) fn count_of(mut rows: LogicalPlan, condition: Option<Expr>) -> Result<Expr> {
    if let Some(condition) = condition {
        rows = filter(rows, vec![condition])?;
    }
    let rows = Aggregate::try_new(Arc::new(rows), Vec::new(), vec![all_rows()])?;
    Ok(Expr::ScalarSubquery(subquery_from(LogicalPlan::Aggregate(rows))))
}
