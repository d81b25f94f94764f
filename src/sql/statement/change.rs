//! The syntax of the statements that change the rows of a table.

use datafusion::sql::sqlparser::ast::{
    Expr, Ident, ObjectName, Query, SelectItem, SetExpr, TableWithJoins, Values,
};

use super::merge::Merge;
use super::on_conflict::OnConflict;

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
    /// Whether it restores exported rows, which keep the values of their identity columns.
    pub is_import: bool,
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

    pub fn as_insert(&self) -> Option<&Insert> {
        match &self.kind {
            ChangeKind::Insert(insert) => Some(insert),
            _ => None,
        }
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
