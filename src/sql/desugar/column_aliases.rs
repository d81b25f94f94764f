//! Column lists that are shorter than their tables: in `(SELECT 1 AS x, 2 AS y) AS t(a)`, the second
//! column keeps its name. DataFusion requires a name for every column.

use std::collections::HashSet;

use datafusion::sql::sqlparser::ast::{
    Expr, Query, SelectItem, SetExpr, SetQuantifier, TableAlias, TableAliasColumnDef, TableFactor,
};

use super::Rewriter;
use super::aliases::new_name;
use super::joins::HIDDEN;
use super::syntax::is_called;
use crate::functions::registry::{Property, has_property};
use crate::sql::ast::build;
use crate::sql::ast::visit::has_own;

impl Rewriter<'_> {
    /// Completes the column list of a table. An invalid table is left for the planner to report.
    pub(super) fn complete_table_alias(&self, table: &mut TableFactor) {
        match table {
            TableFactor::Derived { subquery, alias: Some(alias), .. } => {
                self.complete_query_alias(alias, subquery);
            }
            TableFactor::Table { name, args, alias: Some(alias), .. } => {
                let is_series = args.is_some()
                    && has_property(&name.to_string().to_lowercase(), Property::Series);
                if alias.columns.is_empty() || is_series {
                    return;
                }
                let args = args.as_ref().map(|args| args.args.clone());
                let bare = build::table(name.clone(), args, None);
                complete(alias, &self.columns_of_table(&bare).unwrap_or_default());
            }
            _ => {}
        }
    }

    /// Completes the column list of a subquery or a common table expression.
    pub(super) fn complete_query_alias(&self, alias: &mut TableAlias, query: &Query) {
        // The list that a rewrite has made also checks the number of columns.
        if !alias.columns.is_empty() && !alias.name.value.starts_with(HIDDEN) {
            let columns = listed_columns(query);
            let columns = columns.or_else(|| self.columns_of_query(query.clone()).ok());
            complete(alias, &columns.unwrap_or_default());
        }
    }
}

fn complete(alias: &mut TableAlias, columns: &[String]) {
    let given = alias.columns.iter().map(|column| match column.name.quote_style {
        Some(_) => column.name.value.clone(),
        None => column.name.value.to_lowercase(),
    });
    let mut seen: HashSet<String> = given.collect();
    for column in columns.iter().skip(alias.columns.len()) {
        let name = new_name(column, &mut seen).unwrap_or_else(|| build::name(column));
        alias.columns.push(TableAliasColumnDef { name, data_type: None });
    }
}

/// The column names of a query, if its syntax tells them. This saves planning it, and also works
/// for lateral and recursive queries.
fn listed_columns(query: &Query) -> Option<Vec<String>> {
    use SetQuantifier::{All, Distinct, None as Plain};
    if !query.pipe_operators.is_empty() {
        return None;
    }
    let mut body = query.body.as_ref();
    while let SetExpr::SetOperation { left, set_quantifier: All | Distinct | Plain, .. } = body {
        body = left;
    }
    match body {
        SetExpr::Query(query) => listed_columns(query),
        SetExpr::Values(values) => {
            Some((1..=values.rows.first()?.content.len()).map(|n| format!("column{n}")).collect())
        }
        SetExpr::Select(select) => select.projection.iter().map(column_name).collect(),
        _ => None,
    }
}

/// The name of an item that is certain to be one column.
fn column_name(item: &SelectItem) -> Option<String> {
    let is_unnest = |expr: &Expr| matches!(expr, Expr::Function(call) if is_called(call, "unnest"));
    let ident = match item {
        // Of a struct, it makes several.
        _ if has_own(item, is_unnest) => None,
        SelectItem::ExprWithAlias { alias, .. } => Some(alias),
        SelectItem::UnnamedExpr(Expr::Identifier(name)) => Some(name),
        SelectItem::UnnamedExpr(Expr::CompoundIdentifier(parts)) => parts.last(),
        _ => None,
    }?;
    Some(if ident.quote_style.is_some() { ident.value.clone() } else { ident.value.to_lowercase() })
}
