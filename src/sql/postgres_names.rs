//! Gives computed columns the names that they have in PostgreSQL, for the clients of its protocol.
//!
//! ```text
//! SELECT count(*), day::text, 1 + 1   SELECT count(*) AS "count", day::text AS "day", 1 + 1 AS "?column?"
//! ```
//!
//! The names are aliases, so ORDER BY and an outer query can refer to them.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    AccessExpr, DataType, Expr, Query, SelectItem, SetExpr, TableFactor, TrimWhereField, VisitorMut,
};

use crate::ast::build;
use crate::ast::inspect::is_by_name;
use crate::ast::visit::walk_mut;
use crate::binder::has_columns;
use crate::binder::identifiers::normalize;
use crate::parser::markers::PREFIX;
use crate::statement::Statement;

const UNNAMED: &str = "?column?";

/// Names the columns of a statement's result, of its subqueries and of a table that it creates.
/// Returns the names of the result up to its first wildcard, before the binder makes them distinct.
pub fn name_statement_columns(statement: &mut Statement) -> Vec<String> {
    let statement = statement.innermost_mut();
    // Its text is stored, and so must mean the same in every session.
    if statement.is_definition() {
        return Vec::new();
    }
    let _ = walk_mut(statement, &mut Subqueries);
    let names = match statement {
        Statement::Query(query) | Statement::Describe(query) => Some(name_body(&mut query.body)),
        Statement::CreateTable(table) => table.query.as_mut().map(|it| name_body(&mut it.body)),
        Statement::Change(change) => change.returning.as_deref_mut().map(name_items),
        _ => None,
    };
    names.unwrap_or_default()
}

/// Names the columns of a query and of its subqueries.
pub fn name_query_columns(query: &mut Query) {
    let _ = walk_mut(query, &mut Subqueries);
    name_body(&mut query.body);
}

struct Subqueries;

impl VisitorMut for Subqueries {
    type Break = ();

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        for cte in query.with.iter_mut().flat_map(|with| &mut with.cte_tables) {
            name_body(&mut cte.query.body);
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<()> {
        if let TableFactor::Derived { subquery, .. } = table {
            name_body(&mut subquery.body);
        }
        ControlFlow::Continue(())
    }
}

fn name_body(body: &mut SetExpr) -> Vec<String> {
    match body {
        SetExpr::Select(select) => name_items(&mut select.projection),
        SetExpr::Query(query) => name_body(&mut query.body),
        SetExpr::SetOperation { left, right, set_quantifier, .. } => {
            if is_by_name(*set_quantifier) {
                name_body(right);
            }
            name_body(left)
        }
        _ => Vec::new(),
    }
}

fn name_items(items: &mut [SelectItem]) -> Vec<String> {
    for item in items.iter_mut() {
        if let Some(name) = item_name(item)
            && let SelectItem::UnnamedExpr(expr) = item
            && !is_column(expr)
        {
            *item = build::item(expr.clone(), build::name(name));
        }
    }
    items.iter().map_while(item_name).collect()
}

/// A column keeps the spelling that it has in its table. A longer name can be that of a field.
fn is_column(expr: &Expr) -> bool {
    match expr {
        Expr::Identifier(_) => true,
        Expr::CompoundIdentifier(parts) => parts.len() <= 2,
        _ => false,
    }
}

/// `None` for an item that stands for several columns.
fn item_name(item: &SelectItem) -> Option<String> {
    match item {
        SelectItem::UnnamedExpr(expr) if !has_columns(expr) => {
            Some(own_name(expr).unwrap_or_else(|| fallback_name(expr)))
        }
        SelectItem::ExprWithAlias { expr, alias } if !has_columns(expr) => Some(normalize(alias)),
        _ => None,
    }
}

/// The name that an expression keeps inside a cast, or as the ELSE of a CASE.
fn own_name(expr: &Expr) -> Option<String> {
    let keyword = match expr {
        Expr::Identifier(name) => return Some(normalize(name)),
        Expr::CompoundIdentifier(parts) => return parts.last().map(normalize),
        Expr::CompoundFieldAccess { root, access_chain } => {
            let field = access_chain.iter().rev().find_map(|access| match access {
                AccessExpr::Dot(field) => Some(field),
                AccessExpr::Subscript(_) => None,
            });
            return own_name(field.unwrap_or(&**root));
        }
        Expr::Function(call) => {
            let name = normalize(call.name.0.last()?.as_ident()?);
            return if name.starts_with(PREFIX) { None } else { Some(name) };
        }
        Expr::Nested(inner)
        | Expr::Cast { expr: inner, .. }
        | Expr::Collate { expr: inner, .. } => return own_name(inner),
        Expr::Case { else_result, .. } => return own_name(else_result.as_deref()?),
        Expr::Subquery(query) => return first_name(&query.body),
        Expr::Array(_) => "array",
        Expr::AtTimeZone { .. } => "timezone",
        Expr::Ceil { .. } => "ceil",
        Expr::Exists { negated: false, .. } => "exists",
        Expr::Extract { .. } => "extract",
        Expr::Floor { .. } => "floor",
        Expr::Overlay { .. } => "overlay",
        Expr::Position { .. } => "position",
        Expr::Substring { shorthand: true, .. } => "substr",
        Expr::Substring { .. } => "substring",
        Expr::Trim { trim_where: Some(TrimWhereField::Leading), .. } => "ltrim",
        Expr::Trim { trim_where: Some(TrimWhereField::Trailing), .. } => "rtrim",
        Expr::Trim { .. } => "btrim",
        Expr::Tuple(_) => "row",
        _ => return None,
    };
    Some(keyword.to_string())
}

fn first_name(body: &SetExpr) -> Option<String> {
    match body {
        SetExpr::Select(select) => item_name(select.projection.first()?),
        SetExpr::Query(query) => first_name(&query.body),
        SetExpr::SetOperation { left, .. } => first_name(left),
        _ => None,
    }
}

fn fallback_name(expr: &Expr) -> String {
    match expr {
        Expr::Nested(inner) | Expr::Collate { expr: inner, .. } => fallback_name(inner),
        Expr::Cast { data_type, .. } => type_name(data_type),
        Expr::TypedString(literal) => type_name(&literal.data_type),
        Expr::Interval(_) => "interval".to_string(),
        Expr::Case { .. } => "case".to_string(),
        _ => UNNAMED.to_string(),
    }
}

/// The name in `pg_type` of a type, or of the elements of an array.
fn type_name(data_type: &DataType) -> String {
    let written = data_type.to_string().to_lowercase();
    let name = written.split(['(', '[']).next().unwrap_or_default();
    let name = name.split(" with").next().unwrap_or_default();
    let name = match name.trim_start_matches("pg_catalog.").trim_matches('"') {
        "timestamp" if written.contains(" with time zone") => "timestamptz",
        "time" if written.contains(" with time zone") => "timetz",
        "bigint" => "int8",
        "boolean" => "bool",
        "char" | "character" => "bpchar",
        "char varying" | "character varying" => "varchar",
        "dec" | "decimal" => "numeric",
        "double" | "double precision" | "float" => "float8",
        "int" | "integer" => "int4",
        "real" => "float4",
        "smallint" => "int2",
        other => other,
    };
    name.to_string()
}
