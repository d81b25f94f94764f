//! Subquery expressions that become simpler forms: ARRAY subqueries, scalar subqueries without a
//! FROM, quantified comparisons (ANY and ALL), and subqueries in VALUES.
//!
//! ```text
//! ARRAY (SELECT x .. ORDER BY y)        (SELECT array_agg(x ORDER BY y) ..)
//! (SELECT t.x + 1)                      t.x + 1
//! x > ALL (SELECT y FROM u)             x > the greatest y, with three-valued logic
//! ```

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, FunctionArgumentClause, FunctionArguments, Ident, OrderByExpr,
    OrderByKind, Query, Select, SelectItem, SetExpr,
};

use super::joins::HIDDEN;
use super::syntax::{expr_of, has_rows, is_called, is_grouped, is_subquery, only_item};
use super::{FunctionTest, Lookups};
use crate::common::error::{Error, Result};
use crate::sql::ast::build::{self, nested};
use crate::sql::ast::visit::has_own;

/// The alias of the aggregate that collects the rows of an ARRAY subquery.
pub(super) const LIST_OF_ROWS: &str = "swath_list_of_rows";

/// `ARRAY(SELECT x FROM t)` as an aggregate, which is then rewritten like any other subquery.
pub(crate) fn rewrite_array_subquery(expr: &Expr, known: FunctionTest<'_>) -> Option<Expr> {
    let Expr::Function(function) = expr else { return None };
    let FunctionArguments::Subquery(subquery) = &function.args else { return None };
    if !is_called(function, "array") {
        return None;
    }
    Some(match as_list(subquery, known) {
        Some(list) => Expr::Subquery(Box::new(list)),
        None => {
            let list = collect_list(build::identifier("item"), Vec::new());
            aggregate_over(list, subquery, &format!("{HIDDEN}items"), "item")
        }
    })
}

/// `(SELECT aggregate FROM (subquery) AS table (column))`
fn aggregate_over(aggregate: Expr, subquery: &Query, table: &str, column: &str) -> Expr {
    let alias = build::alias_with_columns(Ident::new(table), [Ident::new(column)]);
    let rows = build::derived(subquery.clone(), Some(alias));
    Expr::Subquery(Box::new(build::select_from([SelectItem::UnnamedExpr(aggregate)], rows)))
}

/// `coalesce(array_agg(value ORDER BY order), [])`
fn collect_list(value: Expr, order: Vec<OrderByExpr>) -> Expr {
    let mut args = build::argument_list([build::argument(value)]);
    if !order.is_empty() {
        args.clauses.push(FunctionArgumentClause::OrderBy(order));
    }
    let list = build::function_with("array_agg", FunctionArguments::List(args));
    build::call("coalesce", [Expr::Function(list), build::array([])])
}

/// The rows of a plain query with one column as a list, in their order.
fn as_list(subquery: &Query, known: FunctionTest<'_>) -> Option<Query> {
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
    let list = collect_list(value.clone(), order);
    select.projection = vec![build::item(list, Ident::new(LIST_OF_ROWS))];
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
fn order_in(query: &Query) -> Option<Vec<OrderByExpr>> {
    let keys = match query.order_by.as_ref().map(|order_by| &order_by.kind) {
        Some(OrderByKind::Expressions(keys)) => keys,
        Some(OrderByKind::All(_)) => return None,
        None => return Some(Vec::new()),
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
        Some(OrderByExpr { expr: expr.clone(), ..key.clone() })
    });
    keys.collect()
}

/// The value of `(SELECT t.x + 1)`, which needs no query.
pub(crate) fn inline_scalar_subquery(subquery: &Query, lookups: Lookups<'_>) -> Option<Expr> {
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
    let is_same = has_own(value, is_column)
        && !has_rows(value, lookups.is_aggregate)
        && lookups.is_repeatable(value);
    (is_value && is_same).then(|| Expr::Nested(Box::new(value.clone())))
}

/// `x > ALL (SELECT t.y)` as `x > (SELECT t.y)`, before that subquery is inlined.
pub(super) fn quantified_value_as_comparison(expr: &Expr, lookups: Lookups<'_>) -> Option<Expr> {
    let (Expr::AnyOp { left, compare_op, right, .. } | Expr::AllOp { left, compare_op, right }) =
        expr
    else {
        return None;
    };
    let Expr::Subquery(subquery) = right.as_ref() else { return None };
    inline_scalar_subquery(subquery, lookups)?;
    Some(build::binary(left.as_ref().clone(), compare_op.clone(), right.as_ref().clone()))
}

/// Rejects an `= ALL` or `<> ANY` that could not be rewritten.
pub(super) fn check_quantified_comparison(expr: &Expr) -> Result<()> {
    match expr {
        Expr::AllOp { compare_op: BinaryOperator::Eq, right, .. }
        | Expr::AnyOp { compare_op: BinaryOperator::NotEq, right, .. }
            if is_subquery(right) =>
        {
            Err(Error::unsupported("= ALL or <> ANY with a volatile left operand")
                .hint("compute the operand in a subquery: WITH a AS (SELECT ...) SELECT ..."))
        }
        _ => Ok(()),
    }
}

/// `x op ALL (subquery)` and `x op ANY (subquery)` by the greatest and the least of its values.
pub(crate) fn rewrite_quantified_comparison(
    left: &Expr,
    operator: &BinaryOperator,
    right: &Expr,
    is_all: bool,
    lookups: Lookups<'_>,
) -> Option<Expr> {
    let Expr::Subquery(subquery) = right else { return None };
    if !lookups.is_repeatable(left) {
        return None;
    }
    let of = |aggregate: Expr| aggregate_over(aggregate, subquery, "members", "member");
    let member = || build::identifier("member");
    let compare = |extreme: &str| {
        let bound = of(build::call(extreme, [member()]));
        build::binary(nested(left.clone()), operator.clone(), bound)
    };
    let holds = match (operator, is_all) {
        (BinaryOperator::Gt | BinaryOperator::GtEq, true)
        | (BinaryOperator::Lt | BinaryOperator::LtEq, false) => compare("max"),
        (BinaryOperator::Gt | BinaryOperator::GtEq, false)
        | (BinaryOperator::Lt | BinaryOperator::LtEq, true) => compare("min"),
        (BinaryOperator::Eq, true) => build::and(compare("min"), compare("max")),
        (BinaryOperator::NotEq, false) => build::or(compare("min"), compare("max")),
        _ => return None,
    };
    let null_count = of(build::count_star(Some(build::is_null(member()))));
    let has_nulls = build::binary(null_count, BinaryOperator::Gt, build::number(0));
    let is_unknown = nested(build::or(build::is_null(nested(left.clone())), has_nulls));
    let is_empty = build::eq(of(build::count_star(None)), build::number(0));
    // One counterexample decides ALL, and one example decides ANY.
    let is_decided = if is_all { build::not(nested(holds)) } else { holds };
    let branches = [
        (is_empty, build::boolean(is_all)),
        (is_decided, build::boolean(!is_all)),
        (is_unknown, build::null()),
    ];
    Some(nested(build::case(branches, Some(build::boolean(is_all)))))
}

/// VALUES with subqueries, which DataFusion evaluates only in a SELECT. This keeps the order of the
/// rows, unlike a union:
///
/// ```text
/// SELECT CASE WHEN n = 0 THEN (SELECT ..) WHEN n = 1 THEN 5 END AS column1 FROM range(2) AS t(n)
/// ```
pub(super) fn rewrite_values(body: &mut SetExpr) {
    let SetExpr::Values(values) = &*body else { return };
    let width = values.rows.first().map_or(0, |row| row.content.len());
    if !has_own(values, is_subquery) || values.rows.iter().any(|row| row.content.len() != width) {
        return;
    }
    let number = Ident::new(format!("{HIDDEN}row_number"));
    let item = |column: usize| {
        let branches = values.rows.iter().enumerate().map(|(idx, row)| {
            let is_row = build::eq(Expr::Identifier(number.clone()), build::number(idx));
            (is_row, row.content[column].clone())
        });
        build::item(build::case(branches, None), Ident::new(format!("column{}", column + 1)))
    };
    let items: Vec<SelectItem> = (0..width).map(item).collect();
    let alias = build::alias_with_columns(Ident::new(format!("{HIDDEN}values")), [number]);
    let count = build::argument(build::number(values.rows.len()));
    let rows = build::table(build::object_name("range"), Some(vec![count]), Some(alias));
    *body = SetExpr::Select(Box::new(build::select(items, [rows])));
}
