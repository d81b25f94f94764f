//! Subqueries as values that need none, or another one.
//!
//! ```text
//! ARRAY (SELECT x .. ORDER BY y)        (SELECT array_agg(x ORDER BY y) ..)
//! (SELECT t.x + 1)                      t.x + 1
//! x > ALL (SELECT y FROM u)             x > the greatest y, with SQL's three values
//! ```

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, OrderByExpr, OrderByKind, Query, Select, SelectItem, SetExpr,
};

use super::{FunctionTest, expr_of, has_rows, is_grouped, only_item, parsed};
use crate::sql::ast::visit::has_own;

/// The rows of a plain query with one column as a list, in their order.
pub(crate) fn as_list(subquery: &Query, known: FunctionTest<'_>) -> Option<Query> {
    let mut query = subquery.clone();
    if query.limit_clause.is_some() || query.fetch.is_some() {
        return None;
    }
    let order = order_in(&query)?;
    let SetExpr::Select(select) = query.body.as_mut() else { return None };
    let is_plain = is_plain(select);
    let value = only_item(&mut select.projection)?;
    if !is_plain || has_rows(value, known) {
        return None;
    }
    *value = parsed(&format!("coalesce(array_agg({value}{order}), [])")).ok()?;
    query.order_by = None;
    Some(query)
}

/// Whether a SELECT gives a row for each of its tables' for which its WHERE holds.
fn is_plain(select: &Select) -> bool {
    select.distinct.is_none()
        && select.having.is_none()
        && select.qualify.is_none()
        && !is_grouped(select)
}

/// The order of a query with one column as that of an aggregate; None for ORDER BY ALL.
fn order_in(query: &Query) -> Option<String> {
    let keys = match query.order_by.as_ref().map(|order_by| &order_by.kind) {
        Some(OrderByKind::Expressions(keys)) => keys,
        Some(OrderByKind::All(_)) => return None,
        None => return Some(String::new()),
    };
    let SetExpr::Select(select) = query.body.as_ref() else { return None };
    let item = select.projection.first()?;
    let keys = keys.iter().map(|key| {
        // The column by its place or its name.
        let is_item = match (&key.expr, item) {
            (Expr::Value(_), _) => true,
            (Expr::Identifier(name), SelectItem::ExprWithAlias { alias, .. }) => {
                name.value.eq_ignore_ascii_case(&alias.value)
            }
            _ => false,
        };
        let expr = if is_item { expr_of(item)? } else { &key.expr };
        Some(OrderByExpr { expr: expr.clone(), ..key.clone() }.to_string())
    });
    Some(format!(" ORDER BY {}", keys.collect::<Option<Vec<_>>>()?.join(", ")))
}

/// The value of `(SELECT t.x + 1)`, which needs no query.
pub(crate) fn without_tables(subquery: &Query, known: FunctionTest<'_>) -> Option<Expr> {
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
    let is_same =
        has_own(value, is_column) && !has_rows(value, known) && !super::is_volatile(value);
    (is_value && is_same).then(|| Expr::Nested(Box::new(value.clone())))
}

/// `x > ALL (subquery)` and `x > ANY (subquery)` by the greatest or the least of its values.
pub(crate) fn compared(
    left: &Expr,
    operator: &BinaryOperator,
    right: &Expr,
    is_all: bool,
) -> Option<Expr> {
    let Expr::Subquery(subquery) = right else { return None };
    if super::is_volatile(left) {
        return None;
    }
    let members = format!("({subquery}) AS members(member)");
    let of = |what: &str| format!("(SELECT {what} FROM {members})");
    let is_up = match operator {
        BinaryOperator::Gt | BinaryOperator::GtEq => true,
        BinaryOperator::Lt | BinaryOperator::LtEq => false,
        _ => return None,
    };
    let bound = of(if is_up == is_all { "max(member)" } else { "min(member)" });
    let holds = format!("({left}) {operator} {bound}");
    let nulls =
        format!("(({left}) IS NULL OR {} > 0)", of("count(*) FILTER (WHERE member IS NULL)"));
    let none = format!("{} = 0", of("count(*)"));
    parsed(&if is_all {
        format!(
            "(CASE WHEN {none} THEN true WHEN NOT ({holds}) THEN false \
             WHEN {nulls} THEN NULL ELSE true END)"
        )
    } else {
        format!(
            "(CASE WHEN {none} THEN false WHEN {holds} THEN true \
             WHEN {nulls} THEN NULL ELSE false END)"
        )
    })
    .ok()
}
