//! The statements that change the rows of a table, and the queries that find those rows.
//!
//! The DML of DataFusion 55 is not used, because it passes the target table only the filters that
//! remain after optimization. If none remains because no row can match, it deletes every row.

use std::convert::Infallible;

use datafusion::sql::sqlparser::ast::{
    Distinct, Expr, Ident, ObjectName, Query, SelectItem, SetExpr, TableFactor, TableWithJoins,
    Values,
};

use super::merge::Merge;
use super::on_conflict::OnConflict;
use crate::ast::build;
use crate::ast::visit::change_outside_subqueries;

/// INSERT, UPDATE, DELETE, MERGE or TRUNCATE.
#[derive(Debug, Clone, PartialEq)]
pub struct Change {
    /// A query that has only the WITH clause before an UPDATE or a DELETE. That of an INSERT or a
    /// MERGE is part of its source.
    pub with: Option<Box<Query>>,
    pub table: ObjectName,
    pub alias: Option<Ident>,
    pub kind: ChangeKind,
    pub returning: Option<Vec<SelectItem>>,
}

#[derive(Debug, Clone, PartialEq)]
#[expect(clippy::large_enum_variant, reason = "a `Change` is always boxed")]
pub enum ChangeKind {
    Insert(Insert),
    Filtered(FilteredChange),
    Merge(Merge),
}

/// The kind of a change, for messages and the history of a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verb {
    Delete,
    Insert,
    Merge,
    Truncate,
    Update,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Insert {
    pub columns: InsertColumns,
    /// `None` for DEFAULT VALUES.
    pub source: Option<Box<Query>>,
    pub on_conflict: Option<OnConflict>,
    /// Whether it was written as COPY ... FROM, so that its file is read with the table's types.
    pub is_copy: bool,
}

/// The columns of a table that the columns of a query are assigned to.
#[derive(Debug, Clone, PartialEq)]
pub enum InsertColumns {
    /// All of them, in order.
    All,
    ByName,
    Listed(Vec<String>),
}

/// An UPDATE, a DELETE or a TRUNCATE.
#[derive(Debug, Clone, PartialEq)]
pub struct FilteredChange {
    pub clause: Clause,
    /// The tables after FROM or USING.
    pub others: Vec<TableWithJoins>,
    pub selection: Option<Expr>,
    pub is_truncate: bool,
    pub restarts_identity: bool,
}

/// A WHEN clause of a MERGE, or all of an UPDATE or a DELETE.
#[derive(Debug, Clone, PartialEq)]
pub struct Clause {
    pub rows: Rows,
    pub condition: Option<Expr>,
    pub action: Action,
    pub assignments: Vec<Assignment>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    Delete,
    Insert,
    Nothing,
    Update,
}

/// Which rows a clause is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rows {
    Matched,
    SourceOnly,
    TargetOnly,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Assignment {
    /// A column or a field of a struct, as it is written.
    pub column: ObjectName,
    /// `None` stands for DEFAULT.
    pub value: Option<Expr>,
}

impl Assignment {
    pub(crate) fn new(column: ObjectName, value: Expr) -> Self {
        Assignment { column, value: Some(value).filter(|value| !is_default(value)) }
    }
}

pub(crate) fn is_default(value: &Expr) -> bool {
    matches!(value, Expr::Identifier(word)
        if word.quote_style.is_none() && word.value.eq_ignore_ascii_case("default"))
}

impl Change {
    pub(crate) fn new(table: ObjectName, kind: ChangeKind) -> Self {
        Change { with: None, table, alias: None, kind, returning: None }
    }

    pub fn verb(&self) -> Verb {
        match &self.kind {
            ChangeKind::Insert(_) => Verb::Insert,
            ChangeKind::Merge(_) => Verb::Merge,
            ChangeKind::Filtered(change) if change.is_truncate => Verb::Truncate,
            ChangeKind::Filtered(change) if change.clause.action == Action::Delete => Verb::Delete,
            ChangeKind::Filtered(_) => Verb::Update,
        }
    }

    /// The table with its alias.
    pub fn target(&self) -> TableFactor {
        build::table(self.table.clone(), None, self.alias.clone().map(build::alias))
    }

    /// The query for the result of the statement, if it has RETURNING. `action` replaces
    /// `merge_action`.
    pub fn returning_query(&self, rows: TableFactor, action: &Expr) -> Option<Query> {
        const MERGE_ACTION: &str = "merge_action";
        let is_action = |expr: &Expr| matches!(expr, Expr::Identifier(name) if name.value.eq_ignore_ascii_case(MERGE_ACTION));
        let mut items = self.returning.clone()?;
        for item in items.iter_mut().filter(|_| self.verb() == Verb::Merge) {
            if matches!(item, SelectItem::UnnamedExpr(expr) if is_action(expr)) {
                *item = build::item(action.clone(), Ident::new(MERGE_ACTION));
            }
            let Ok(()) = change_outside_subqueries::<Infallible>(item, |expr| {
                if is_action(expr) {
                    expr.clone_from(action);
                }
                Ok(())
            });
        }
        Some(build::select_from(items, rows))
    }

    /// The query for `items` in the rows of `target` that an UPDATE or a DELETE affects.
    pub fn select_affected(&self, target: TableFactor, items: Vec<SelectItem>) -> Query {
        let mut select = build::select(items, [target]);
        if let ChangeKind::Filtered(FilteredChange { others, selection, .. }) = &self.kind {
            // A DELETE can match a row many times, and needs nothing but its ID.
            let is_distinct = select.projection.len() == 1 && !others.is_empty();
            select.distinct = is_distinct.then_some(Distinct::Distinct);
            select.from.extend_from_slice(others);
            select.selection.clone_from(selection);
        }
        let with = self.with.as_ref().and_then(|query| query.with.clone());
        Query { with, ..build::select_query(select) }
    }

    /// A query for the columns that an INSERT of VALUES or an UPDATE assigns, and the rows of
    /// values for them.
    pub fn assigned_values(&self) -> Option<(Query, Vec<Vec<&Expr>>)> {
        let (columns, rows): (Vec<Expr>, _) = match &self.kind {
            ChangeKind::Insert(insert) => {
                let names = match &insert.columns {
                    InsertColumns::Listed(names) => &names[..],
                    _ => &[],
                };
                let rows = insert.values()?.rows.iter().map(|row| row.iter().collect());
                (names.iter().map(|it| Expr::Identifier(build::name(it))).collect(), rows.collect())
            }
            ChangeKind::Filtered(change) if change.clause.action == Action::Update => {
                let pairs = change.clause.assignments.iter().filter_map(|assignment| {
                    Some((build::column_reference(&assignment.column), assignment.value.as_ref()?))
                });
                let (columns, row) = pairs.unzip();
                (columns, vec![row])
            }
            _ => return None,
        };
        let query = match columns.is_empty() {
            true => build::select_all(self.target()),
            false => build::select_columns(columns, self.target()),
        };
        Some((query, rows))
    }
}

impl Insert {
    /// Its source, if that is a VALUES list.
    pub fn values(&self) -> Option<&Values> {
        match self.source.as_ref()?.body.as_ref() {
            SetExpr::Values(values) => Some(values),
            _ => None,
        }
    }
}

impl FilteredChange {
    pub fn deletes_all_rows(&self) -> bool {
        self.is_delete_without_where() && self.others.is_empty()
    }

    pub fn is_delete_without_where(&self) -> bool {
        self.clause.action == Action::Delete && self.selection.is_none()
    }
}

/// A select list whose columns have names that no expression can refer to by accident.
pub fn value_items(values: Vec<Expr>) -> Vec<SelectItem> {
    let name = |(idx, value)| build::item(value, Ident::new(format!("__swath_value{idx}")));
    values.into_iter().enumerate().map(name).collect()
}

/// The pairs of a target and its source by position, where the source has the name of another
/// target.
pub fn find_misplaced<'a>(
    targets: &'a [&'a String],
    sources: &'a [String],
) -> impl Iterator<Item = (&'a String, &'a String)> {
    targets.iter().copied().zip(sources).filter(move |(target, source)| {
        !target.eq_ignore_ascii_case(source)
            && targets.iter().any(|it| it.eq_ignore_ascii_case(source))
    })
}
