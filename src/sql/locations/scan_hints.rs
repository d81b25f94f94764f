//! What the syntax of a statement says about how much of its files must be inspected.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Expr, GroupByExpr, JoinConstraint, LimitClause, Query, Select, SelectItem, SetExpr,
    TableFactor, TableWithJoins, Visitor, VisitorMut,
};
use swath_dataset::inspect::file_selection::ScanHints;
use swath_functions::operators::compares;

use crate::ast::inspect::{has_wildcard, is_called, passes_columns_on};
use crate::ast::visit::{break_if, has, visit_relations, walk, walk_mut};
use crate::binder::identifiers::{constraint_of, written_name};
use crate::statement::Statement;
use crate::statement::change::ChangeKind;

/// A higher limit reads so many files that finding the first ones saves little.
const LIMIT_MAX: usize = 100_000;

/// The hints for `statement`, which is all or part of the `whole` one that the user wrote.
pub fn find_scan_hints(statement: &Statement, whole: &Statement) -> ScanHints {
    let mut finder = Finder(ScanHints::default());
    let _ = walk(statement, &mut finder);
    finder.0.has_filter |=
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
    ScanHints { limit: finder.0.limit.filter(|_| is_query), preview_rows, ..finder.0 }
}

/// Whether a query returns columns of all rows of one table, apart from its limit.
fn returns_stored_rows(query: &Query) -> bool {
    let SetExpr::Select(select) = query.body.as_ref() else { return false };
    passes_columns_on(query) && select.selection.is_none() && select.qualify.is_none()
}

struct Finder(ScanHints);

impl Visitor for Finder {
    type Break = ();

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
        self.0.limit = self.0.limit.max(first_row_count(query));
        self.0.has_extreme |=
            query.order_by.is_some() && query.limit_clause.is_some() && !has_wildcard(query);
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &Select) -> ControlFlow<()> {
        self.0.has_filter |= select.selection.is_some()
            || select.having.is_some()
            || select.qualify.is_some()
            || select.from.iter().any(|table| !table.joins.is_empty());
        self.0.has_extreme |= select.projection.len() == 1
            && has(&select.projection, |expr| calls(expr, "min") || calls(expr, "max"));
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

/// The join keys of a statement that are not expressions.
#[derive(Default)]
pub struct NamedJoinKeys {
    /// The keys of such a join depend on the columns of all files.
    pub has_natural_join: bool,
    /// The columns in USING clauses, in lower case.
    pub using_columns: Vec<String>,
}

impl NamedJoinKeys {
    pub fn find(statement: &mut Statement) -> Self {
        let mut keys = NamedJoinKeys::default();
        if let Some(ChangeKind::Filtered(change)) = statement.change_kind_mut() {
            change.others.iter_mut().for_each(|table| keys.add(table));
        }
        let _ = walk_mut(statement, &mut keys);
        keys
    }

    fn add(&mut self, table: &mut TableWithJoins) {
        for constraint in table.joins.iter_mut().filter_map(constraint_of) {
            self.has_natural_join |= *constraint == JoinConstraint::Natural;
            if let JoinConstraint::Using(columns) = constraint {
                self.using_columns.extend(columns.iter().map(|it| written_name(it).to_lowercase()));
            }
        }
    }
}

impl VisitorMut for NamedJoinKeys {
    type Break = ();

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        select.from.iter_mut().for_each(|table| self.add(table));
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<()> {
        if let TableFactor::NestedJoin { table_with_joins, .. } = table {
            self.add(table_with_joins);
        }
        ControlFlow::Continue(())
    }
}

/// Whether a statement reads several tables or one several times, or compares the columns of one.
pub fn may_compare_columns(statement: &Statement) -> bool {
    let mut count = 0;
    let found = visit_relations(statement, |_| {
        count += 1;
        break_if(count > 1)
    });
    let is_column = |expr: &Expr| matches!(expr, Expr::Identifier(_) | Expr::CompoundIdentifier(_));
    found.is_break()
        || has(statement, |expr| match expr {
            Expr::BinaryOp { left, op, right } if compares(op) => {
                is_column(left) && is_column(right)
            }
            Expr::IsDistinctFrom(..) | Expr::IsNotDistinctFrom(..) => true,
            _ => false,
        })
}
