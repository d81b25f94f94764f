//! Syntax tree helpers that the desugaring passes share: predicates and accessors for calls, select
//! items and FROM clauses.

use datafusion::sql::sqlparser::ast::{
    Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, GroupByExpr, Query, Select,
    SelectItem, SetExpr, SetQuantifier, TableFactor, TableWithJoins, Value,
};
use datafusion::sql::sqlparser::parser::{Parser, ParserError};

use super::FunctionTest;
use crate::common::error::{Error, ErrorCode, Result};
use crate::functions::annotation;
use crate::sql::ast::build;
use crate::sql::ast::visit::has;
use crate::sql::parser::dialect::SwathDialect;

/// Calls `act` with each side of set operations, and whether the names of the result are its own.
pub(super) fn each_side(body: &mut SetExpr, names: bool, act: &mut impl FnMut(&mut SetExpr, bool)) {
    match body {
        SetExpr::SetOperation { left, right, set_quantifier, .. } => {
            let is_by_name = matches!(
                set_quantifier,
                SetQuantifier::ByName | SetQuantifier::AllByName | SetQuantifier::DistinctByName
            );
            each_side(left, names, act);
            each_side(right, names && is_by_name, act);
        }
        side => act(side, names),
    }
}

/// Whether an expression is a call of an aggregate.
pub(super) fn is_aggregate(expr: &Expr, known: FunctionTest<'_>) -> bool {
    matches!(expr, Expr::Function(function)
        if function.over.is_none() && known(&function.name.to_string().to_lowercase()))
}

/// Whether an expression is a scalar, EXISTS or IN subquery.
pub(super) fn is_subquery(expr: &Expr) -> bool {
    matches!(expr, Expr::Subquery(_) | Expr::Exists { .. } | Expr::InSubquery { .. })
}

/// An expression without the parentheses around it.
pub(super) fn unparenthesized(mut expr: &Expr) -> &Expr {
    while let Expr::Nested(inner) = expr {
        expr = inner;
    }
    expr
}

/// Replaces a query that is only another query in parentheses by that one.
pub(super) fn remove_parentheses(query: &mut Query) {
    while let SetExpr::Query(inner) = query.body.as_ref()
        && *query == build::query(SetExpr::Query(inner.clone()))
    {
        *query = inner.as_ref().clone();
    }
}

/// A value with an [`annotation`] for the analyzer.
pub(super) fn annotated(value: Expr, kind: &str, id: usize, extra: Option<Expr>) -> Expr {
    let args = [value, build::text(kind), build::number(id)];
    build::call(annotation::NAME, args.into_iter().chain(extra))
}

/// Whether an expression is a call over a window.
pub(super) fn is_window(expr: &Expr) -> bool {
    matches!(expr, Expr::Function(function) if function.over.is_some())
}

/// Whether an expression is about several rows, or makes some.
fn is_about_rows(expr: &Expr, known: FunctionTest<'_>) -> bool {
    is_aggregate(expr, known)
        || matches!(expr, Expr::Function(function) if function.over.is_some()
            || function.filter.is_some()
            || function.name.to_string().eq_ignore_ascii_case("unnest"))
}

pub(super) fn has_rows(expr: &Expr, known: FunctionTest<'_>) -> bool {
    has(expr, |expr| is_about_rows(expr, known))
}

/// Whether a SELECT has a GROUP BY.
pub(super) fn is_grouped(select: &Select) -> bool {
    match &select.group_by {
        GroupByExpr::Expressions(keys, _) => !keys.is_empty(),
        GroupByExpr::All(_) => true,
    }
}

/// The tables of a FROM, one by one.
pub(crate) fn factors(from: &[TableWithJoins]) -> impl Iterator<Item = &TableFactor> {
    from.iter().flat_map(|table| {
        let joined = table.joins.iter().map(|join| &join.relation);
        std::iter::once(&table.relation).chain(joined)
    })
}

/// A condition beside one that may be there already.
pub(super) fn both(before: Option<Expr>, condition: Expr) -> Expr {
    match before {
        None => condition,
        Some(before) => build::and(build::nested(before), build::nested(condition)),
    }
}

/// A reference to the column with exactly this name.
pub(super) fn named(name: &str) -> Expr {
    Expr::Identifier(build::name(name))
}

/// The expression of an item that is one.
pub(super) fn expr_of(item: &SelectItem) -> Option<&Expr> {
    match item {
        SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } => Some(expr),
        _ => None,
    }
}

/// The place of the item that a key of GROUP BY or ORDER BY names by its number, from 0.
pub(super) fn position(key: &Expr) -> Option<usize> {
    let Expr::Value(value) = key else { return None };
    let Value::Number(number, _) = &value.value else { return None };
    number.parse::<usize>().ok()?.checked_sub(1)
}

/// What the alias of an item stands for.
pub(super) fn aliased<'a>(items: &'a [SelectItem], name: &str) -> Option<&'a Expr> {
    items.iter().find_map(|item| match item {
        SelectItem::ExprWithAlias { expr, alias } if alias.value.eq_ignore_ascii_case(name) => {
            Some(expr)
        }
        _ => None,
    })
}

/// The expression that is all that a SELECT gives.
pub(super) fn only_item(items: &mut [SelectItem]) -> Option<&mut Expr> {
    match items {
        [SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. }] => Some(expr),
        _ => None,
    }
}

/// The argument of a call that has exactly one, if it is positional.
pub(super) fn only_arg(args: &FunctionArguments) -> Option<&Expr> {
    let FunctionArguments::List(list) = args else { return None };
    match &list.args[..] {
        [FunctionArg::Unnamed(FunctionArgExpr::Expr(only))] => Some(only),
        _ => None,
    }
}

/// The text that a literal is.
pub(super) fn text_in(expr: &Expr) -> Option<&str> {
    let Expr::Value(value) = expr else { return None };
    build::text_of(&value.value)
}

pub(super) fn is_called(function: &Function, name: &str) -> bool {
    function.name.to_string().eq_ignore_ascii_case(name)
}

/// Parses a fragment of SQL, without the token rewrites that a whole statement gets.
pub(super) fn parse_with<T>(
    text: &str,
    parse: impl FnOnce(&mut Parser<'_>) -> Result<T, ParserError>,
) -> Result<T> {
    let dialect = SwathDialect::default();
    Parser::new(&dialect)
        .try_with_sql(text)
        .and_then(|mut parser| parse(&mut parser))
        .map_err(|error| Error::sql(error.to_string()).with_code(ErrorCode::SyntaxError))
}
