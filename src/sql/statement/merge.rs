//! The syntax of MERGE.

use datafusion::sql::sqlparser::ast::{Expr, Ident, ObjectName, TableFactor};
use swath_common::error::{Error, Result};

use super::change::{Assignment, Clause};

#[derive(Debug, Clone, PartialEq)]
pub struct Merge {
    pub source: TableFactor,
    pub condition: MergeCondition,
    pub clauses: Vec<MergeClause>,
}

#[derive(Debug, Clone, PartialEq)]
pub enum MergeCondition {
    On(Box<Expr>),
    Using(Vec<Ident>),
}

#[derive(Debug, Clone, PartialEq)]
pub struct MergeClause {
    pub clause: Clause,
    pub columns: MergeColumns,
}

/// Which columns an action assigns, and where their values come from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MergeColumns {
    /// The assignments of the clause say so.
    Listed,
    /// The assignments have values for all columns of the target, and no names.
    Unnamed,
    /// `*`, or no list: the values are those of the source.
    All,
    ByName,
    ByPosition,
}

/// The name by which a statement refers to a table in its FROM clause.
pub(crate) fn visible_name(table: &TableFactor) -> Option<Ident> {
    match table {
        TableFactor::Table { alias: Some(alias), .. }
        | TableFactor::Derived { alias: Some(alias), .. }
        | TableFactor::NestedJoin { alias: Some(alias), .. }
        | TableFactor::Pivot { alias: Some(alias), .. }
        | TableFactor::Unpivot { alias: Some(alias), .. }
        | TableFactor::UNNEST { alias: Some(alias), .. } => Some(alias.name.clone()),
        TableFactor::Table { name, .. } => name.0.last()?.as_ident().cloned(),
        _ => None,
    }
}

pub(crate) fn assign(
    columns: Vec<ObjectName>,
    values: Vec<Option<Expr>>,
) -> Result<Vec<Assignment>> {
    if columns.len() != values.len() {
        let (expected, found) = (columns.len(), values.len());
        return Err(Error::sql(format!("MERGE expects {expected} values, got {found}"))
            .hint("list the columns, as in INSERT (a, b) VALUES (x, y), or use INSERT BY NAME"));
    }
    Ok(columns
        .into_iter()
        .zip(values)
        .map(|(column, value)| Assignment { column, value })
        .collect())
}
