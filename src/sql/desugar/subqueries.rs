//! Scalar subqueries without a FROM become their values: `(SELECT t.x + 1)` is `t.x + 1`.

use datafusion::sql::sqlparser::ast::{Expr, GroupByExpr, Query, Select, SetExpr};

use super::Functions;
use crate::ast::build;
use crate::ast::inspect::expr_of;
use crate::ast::visit::{has, has_outside_subqueries};
use crate::built_in::list_called;

/// Whether a SELECT has no DISTINCT, GROUP BY, HAVING or QUALIFY.
fn is_plain(select: &Select) -> bool {
    select.distinct.is_none()
        && select.having.is_none()
        && select.qualify.is_none()
        && matches!(&select.group_by, GroupByExpr::Expressions(keys, _) if keys.is_empty())
}

/// The value of `(SELECT t.x + 1)`, which needs no query.
pub(super) fn inline_scalar_subquery(subquery: &Query, functions: Functions<'_>) -> Option<Expr> {
    let SetExpr::Select(select) = subquery.body.as_ref() else { return None };
    let [item] = &select.projection[..] else { return None };
    let value = expr_of(item)?;
    let is_value = select.from.is_empty()
        && select.selection.is_none()
        && is_plain(select)
        && subquery.with.is_none()
        && subquery.limit_clause.is_none()
        && subquery.fetch.is_none();
    let is_column = |expr: &Expr| matches!(expr, Expr::Identifier(_) | Expr::CompoundIdentifier(_));
    let is_window_or_unnest = |expr: &Expr| {
        let Expr::Function(call) = expr else { return false };
        call.over.is_some() || list_called(call).iter().any(|name| name == "unnest")
    };
    let is_same = has_outside_subqueries(value, is_column)
        && !has(value, |part| functions.is_aggregate_call(part) || is_window_or_unnest(part))
        && functions.is_repeatable(value);
    (is_value && is_same).then(|| Expr::Nested(Box::new(value.clone())))
}

/// `x > ALL (SELECT t.y)` as `x > (SELECT t.y)`.
pub(super) fn quantified_value_as_comparison(
    expr: &Expr,
    functions: Functions<'_>,
) -> Option<Expr> {
    let (Expr::AnyOp { left, compare_op, right, .. } | Expr::AllOp { left, compare_op, right }) =
        expr
    else {
        return None;
    };
    let Expr::Subquery(subquery) = right.as_ref() else { return None };
    inline_scalar_subquery(subquery, functions)?;
    Some(build::binary(left.as_ref().clone(), compare_op.clone(), right.as_ref().clone()))
}
