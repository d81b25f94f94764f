//! A computed column is named by its text. That is recorded as an alias before macros and
//! desugaring change the text. The columns of a plain query get theirs from
//! `parser::written_headers` instead.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast;

use crate::ast::build;
use crate::ast::inspect::{expr_of, is_by_name};
use crate::ast::visit::walk_mut;
use crate::binder::has_columns;
use crate::parser::markers::without_markers;
use crate::parser::printed_name;
use crate::statement::change::ChangeKind;
use crate::statement::{Statement, nested};

/// Names the items of the queries whose columns others can refer to: subqueries in FROM, common
/// table expressions, and new tables and views.
pub fn name_parts(statement: &mut Statement) {
    struct Parts;
    impl ast::VisitorMut for Parts {
        type Break = ();

        fn pre_visit_query(&mut self, query: &mut ast::Query) -> ControlFlow<()> {
            name_ctes(query);
            ControlFlow::Continue(())
        }

        fn pre_visit_table_factor(&mut self, table: &mut ast::TableFactor) -> ControlFlow<()> {
            name_subquery(table);
            ControlFlow::Continue(())
        }
    }
    name_new_columns(statement);
    let _ = walk_mut(statement, &mut Parts);
}

pub(crate) fn name_new_columns(statement: &mut Statement) {
    match statement {
        Statement::CreateTable(table) if !table.is_select_into => {
            table.query.iter_mut().for_each(|query| name_items(&mut query.body, |it| !is_name(it)));
        }
        Statement::CreateView(view) => name_items(&mut view.query.body, is_computed),
        _ => {}
    }
}

pub(crate) fn name_ctes(query: &mut ast::Query) {
    let ctes = query.with.iter_mut().flat_map(|with| &mut with.cte_tables);
    ctes.for_each(|cte| name_items(&mut cte.query.body, is_computed));
}

pub(crate) fn name_subquery(table: &mut ast::TableFactor) {
    if let ast::TableFactor::Derived { subquery, .. } = table {
        name_items(&mut subquery.body, is_computed);
    } else if let Some(query) = nested::query_mut(table) {
        name_items(&mut query.body, is_computed);
    }
}

/// Names the items beside a wildcard, which have no written headers. `may_have_columns` tells
/// whether the statement has `COLUMNS(..)` anywhere.
pub(crate) fn name_beside_wildcard(statement: &mut Statement, may_have_columns: bool) {
    let is_wildcard = |item: &ast::SelectItem| {
        expr_of(item).is_none_or(|expr| may_have_columns && has_columns(expr))
    };
    let query = match statement {
        Statement::CreateTable(table) if table.is_select_into => table.query.as_mut(),
        Statement::Query(query) => Some(query),
        Statement::Change(change) => {
            if let Some(items) = change.returning.as_mut().filter(|it| it.iter().any(is_wildcard)) {
                name_list(items, is_computed);
            }
            let ChangeKind::Insert(insert) = &mut change.kind else { return };
            insert.source.as_mut()
        }
        _ => None,
    };
    if let Some(query) = query
        && query.body.as_select().is_some_and(|select| select.projection.iter().any(is_wildcard))
    {
        name_items(&mut query.body, is_computed);
    }
}

/// Names the items of a query whose columns are described.
pub fn name_described(statement: &mut Statement) {
    if let Statement::Query(query) | Statement::Describe(query) = statement {
        name_items(&mut query.body, is_computed);
    }
}

/// Names the items that give a query its column names.
fn name_items(body: &mut ast::SetExpr, is_wanted: fn(&ast::Expr) -> bool) {
    match body {
        ast::SetExpr::Query(query) => name_items(&mut query.body, is_wanted),
        ast::SetExpr::SetOperation { left, right, set_quantifier, .. } => {
            name_items(left, is_wanted);
            if is_by_name(*set_quantifier) {
                name_items(right, is_wanted);
            }
        }
        ast::SetExpr::Select(select) => name_list(&mut select.projection, is_wanted),
        _ => {}
    }
}

fn name_list(items: &mut [ast::SelectItem], is_wanted: fn(&ast::Expr) -> bool) {
    for item in items {
        if let ast::SelectItem::UnnamedExpr(expr) = item
            && is_wanted(expr)
            && !has_columns(expr)
        {
            *item = build::item(expr.clone(), build::name(without_markers(&printed_name(expr))));
        }
    }
}

fn is_name(expr: &ast::Expr) -> bool {
    matches!(expr, ast::Expr::Identifier(_) | ast::Expr::CompoundIdentifier(_))
}

/// The binder names a cast or a subscript of a column after that column.
fn is_computed(mut expr: &ast::Expr) -> bool {
    while let ast::Expr::Cast { expr: inner, .. } | ast::Expr::Nested(inner) = expr {
        expr = inner;
    }
    !is_name(expr) && !matches!(expr, ast::Expr::CompoundFieldAccess { .. })
}
