//! What the syntax of a statement says about how much of its files must be inspected.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Expr, GroupByExpr, LimitClause, Query, Select, SelectItem, SetExpr, TableFactor, Visitor,
};
use swath_dataset::inspect::file_selection::ScanHints;

use crate::ast::inspect::{has_wildcard, is_called, passes_columns_on};
use crate::ast::visit::{break_if, walk};
use crate::statement::Statement;
use crate::statement::change::ChangeKind;
use crate::survey::Surveyed;

/// A higher limit reads so many files that finding the first ones saves little.
const LIMIT_MAX: usize = 100_000;

/// The hints for `statement`, which is all or part of the `whole` one that the user wrote.
pub fn find_scan_hints(statement: &Surveyed, whole: &Statement) -> ScanHints {
    let mut hints = statement.survey().hints.found;
    let statement: &Statement = statement;
    hints.has_filter |=
        matches!(statement, Statement::Change(it) if matches!(it.kind, ChangeKind::Filtered(_)));
    // A table or a file that is made from the first rows gets the columns of all files.
    let is_query = match whole {
        Statement::Explain(explain) => explain.statement.as_query().is_some(),
        other => matches!(other, Statement::Query(_) | Statement::Summarize(_)),
    };
    let preview_rows = match statement {
        Statement::Describe(_) => Some(0),
        Statement::Query(query) if is_query && returns_stored_rows(query) => first_row_count(query),
        _ => None,
    };
    ScanHints { limit: hints.limit.filter(|_| is_query), preview_rows, ..hints }
}

/// Whether a query returns columns of all rows of one table, apart from its limit.
fn returns_stored_rows(query: &Query) -> bool {
    let SetExpr::Select(select) = query.body.as_ref() else { return false };
    passes_columns_on(query) && select.selection.is_none() && select.qualify.is_none()
}

/// Collects what the clauses of queries suggest.
#[derive(Default)]
pub(crate) struct HintFinder {
    found: ScanHints,
    /// For each SELECT that is being visited, whether it has only one item.
    has_one_item: Vec<bool>,
}

impl Visitor for HintFinder {
    type Break = ();

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
        self.found.limit = self.found.limit.max(first_row_count(query));
        self.found.has_extreme |=
            query.order_by.is_some() && query.limit_clause.is_some() && !has_wildcard(query);
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &Select) -> ControlFlow<()> {
        self.found.has_filter |= select.selection.is_some()
            || select.having.is_some()
            || select.qualify.is_some()
            || select.from.iter().any(|table| !table.joins.is_empty());
        self.has_one_item.push(select.projection.len() == 1);
        ControlFlow::Continue(())
    }

    fn post_visit_select(&mut self, _: &Select) -> ControlFlow<()> {
        self.has_one_item.pop();
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
        self.found.has_extreme |=
            self.has_one_item.last() == Some(&true) && (calls(expr, "min") || calls(expr, "max"));
        ControlFlow::Continue(())
    }
}

/// How many rows a query takes from the start of its input, if it has a constant limit.
fn first_row_count(query: &Query) -> Option<usize> {
    let reads_all = match query.body.as_ref() {
        SetExpr::Select(select) => {
            select.distinct.is_some()
                || !matches!(&select.group_by, GroupByExpr::Expressions(keys, _) if keys.is_empty())
        }
        _ => false,
    };
    if reads_all || query.order_by.is_some() {
        return None;
    }
    let (limit, offset) = match query.limit_clause.as_ref()? {
        LimitClause::LimitOffset { limit, offset, .. } => {
            (limit.as_ref()?, offset.as_ref().map(|offset| &offset.value))
        }
        LimitClause::OffsetCommaLimit { offset, limit } => (limit, Some(offset)),
    };
    // `LIMIT 0` asks for the schema, so it needs all files.
    let limit = constant(limit).filter(|limit| *limit > 0)?;
    limit.checked_add(offset.map_or(Some(0), constant)?).filter(|count| *count <= LIMIT_MAX)
}

fn constant(expr: &Expr) -> Option<usize> {
    let Expr::Value(value) = expr else { return None };
    value.value.to_string().parse().ok()
}

fn calls(expr: &Expr, name: &str) -> bool {
    matches!(expr, Expr::Function(call) if is_called(call, name))
}

/// Whether a statement chooses columns by a pattern or by their position in a table.
pub fn picks_unnamed_columns(statement: &Statement) -> bool {
    struct Picks;
    impl Visitor for Picks {
        type Break = ();

        fn pre_visit_select(&mut self, select: &Select) -> ControlFlow<()> {
            // EXCEPT also holds the name filters other than LIKE.
            break_if(select.projection.iter().any(|item| {
                matches!(item, SelectItem::Wildcard(it) | SelectItem::QualifiedWildcard(_, it)
                    if it.opt_ilike.is_some() || it.opt_except.is_some())
            }))
        }

        fn pre_visit_table_factor(&mut self, table: &TableFactor) -> ControlFlow<()> {
            break_if(match table {
                TableFactor::Table { args: None, alias: Some(alias), .. } => {
                    !alias.columns.is_empty()
                }
                TableFactor::Derived { subquery, alias: Some(alias), .. } => {
                    !alias.columns.is_empty() && has_wildcard(subquery)
                }
                _ => false,
            })
        }

        fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
            let is_position = matches!(expr, Expr::Identifier(name) if name.value.starts_with('#'));
            break_if(is_position || calls(expr, "columns"))
        }
    }
    walk(statement, &mut Picks).is_break()
}
