//! DML lowering: UPDATE, DELETE and TRUNCATE become one clause, and a query for its rows.
//!
//! The DML of DataFusion 55 is not used, because it passes the target table only the filters that
//! remain after optimization. If none remains because no row can match, it deletes every row.

use std::slice::from_ref;

use datafusion::sql::parser::Statement as DfStatement;
use datafusion::sql::sqlparser::ast::{
    Assignment, AssignmentTarget, Distinct, Expr, FromTable, Ident, Insert, ObjectName, Query,
    Select, Statement, TableFactor, TableObject, TableWithJoins, UpdateTableFromKind, With,
};

use super::leading_with::{defines_table, skip_with};
use crate::common::error::{Error, Result};
use crate::sql::ast::build;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Action {
    Delete,
    Insert,
    Nothing,
    Update,
}

/// Which rows a clause is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rows {
    Matched,
    SourceOnly,
    TargetOnly,
}

/// Columns as they are written, with their new values; `None` stands for DEFAULT.
pub(crate) type Assignments = Vec<(ObjectName, Option<Expr>)>;

/// A WHEN clause of a MERGE, or all of an UPDATE or a DELETE.
#[derive(Debug, Clone)]
pub(crate) struct Clause {
    pub rows: Rows,
    pub condition: Option<Expr>,
    pub action: Action,
    pub assignments: Assignments,
}

/// An UPDATE, a DELETE or a TRUNCATE.
#[derive(Debug)]
pub(crate) struct FilteredChange {
    pub clause: Clause,
    with: Option<With>,
    others: Vec<TableWithJoins>,
    selection: Option<Expr>,
}

impl FilteredChange {
    /// Returns `None` for other statements.
    ///
    /// # Errors
    /// When it has more than one target table, or a clause that is not supported.
    pub(crate) fn new(statement: &Statement) -> Result<Option<Self>> {
        let (action, assignments, others, selection) = match skip_with(statement) {
            Statement::Delete(delete) => {
                let (FromTable::WithFromKeyword(tables) | FromTable::WithoutKeyword(tables)) =
                    &delete.from;
                let is_plain = delete.tables.is_empty()
                    && delete.output.is_none()
                    && delete.order_by.is_empty()
                    && delete.limit.is_none();
                let ([table], true) = (&tables[..], is_plain) else {
                    return Err(unsupported_form("DELETE"));
                };
                target_table(table, "DELETE")?;
                (Action::Delete, Vec::new(), delete.using.clone(), delete.selection.clone())
            }
            Statement::Update(update) => {
                let is_plain = update.output.is_none()
                    && update.or.is_none()
                    && update.order_by.is_empty()
                    && update.limit.is_none();
                if !is_plain {
                    return Err(unsupported_form("UPDATE"));
                }
                target_table(&update.table, "UPDATE")?;
                let others = update.from.clone().map(|from| match from {
                    UpdateTableFromKind::AfterSet(all) | UpdateTableFromKind::BeforeSet(all) => all,
                });
                let assignments = lower_assignments(&update.assignments)?;
                (Action::Update, assignments, others, update.selection.clone())
            }
            Statement::Truncate(truncate) => {
                if truncate.table_names.len() != 1 || truncate.partitions.is_some() {
                    return Err(unsupported_form("TRUNCATE"));
                }
                (Action::Delete, Vec::new(), None, None)
            }
            _ => return Ok(None),
        };
        let mut with = None;
        if let Statement::Query(outer) = statement {
            if written_table(statement).is_some_and(|target| defines_table(outer, target)) {
                return Err(Error::unsupported("a CTE with the name of the target table")
                    .hint("rename the CTE"));
            }
            with.clone_from(&outer.with);
        }
        let clause = Clause { rows: Rows::TargetOnly, condition: None, action, assignments };
        Ok(Some(FilteredChange { clause, with, others: others.unwrap_or_default(), selection }))
    }

    pub(crate) fn deletes_all_rows(&self) -> bool {
        self.clause.action == Action::Delete && self.others.is_empty() && self.selection.is_none()
    }

    /// The query for `values` in the affected rows of `target`.
    pub(crate) fn query(&self, target: TableFactor, values: Vec<Expr>) -> Query {
        // A DELETE can match a row many times, and needs nothing but its ID.
        let distinct = (values.len() == 1 && !self.others.is_empty()).then_some(Distinct::Distinct);
        let mut select = select_values(values, target);
        select.distinct = distinct;
        select.from.extend_from_slice(&self.others);
        select.selection.clone_from(&self.selection);
        Query { with: self.with.clone(), ..build::select_query(select) }
    }
}

/// A SELECT whose columns have names that no expression can refer to by accident.
pub(crate) fn select_values(values: Vec<Expr>, table: TableFactor) -> Select {
    let name = |(idx, value)| build::item(value, Ident::new(format!("__swath_value{idx}")));
    build::select(values.into_iter().enumerate().map(name), [table])
}

/// Replaces an UPDATE, a DELETE or a TRUNCATE by the query for its new values, and returns the name
/// of its table. Other statements stay as they are.
///
/// # Errors
/// As [`FilteredChange::new`], and for a MERGE, which runs as several queries.
pub(crate) fn as_query(statement: &mut DfStatement) -> Result<Option<String>> {
    let DfStatement::Statement(sql) = statement else { return Ok(None) };
    if matches!(**sql, Statement::Merge(_)) {
        return Err(Error::unsupported("EXPLAIN MERGE").hint("explain its source query"));
    }
    let (Some(change), Some(target)) = (FilteredChange::new(sql)?, target_relation(sql)) else {
        return Ok(None);
    };
    let name = written_table(sql).map(ToString::to_string);
    let values = change.clause.assignments.iter().filter_map(|(_, value)| value.clone());
    *statement = build::statement(change.query(target, values.chain([build::number(1)]).collect()));
    Ok(name)
}

/// The table whose rows a statement changes, with its alias.
pub(crate) fn target_relation(statement: &Statement) -> Option<TableFactor> {
    let alias = match skip_with(statement) {
        Statement::Delete(delete) => {
            let (FromTable::WithFromKeyword(tables) | FromTable::WithoutKeyword(tables)) =
                &delete.from;
            target_table(tables.first()?, "DELETE").ok()?.1
        }
        Statement::Insert(insert) => insert.table_alias.as_ref().map(|alias| &alias.alias),
        Statement::Merge(merge) => return Some(merge.table.clone()),
        Statement::Update(update) => target_table(&update.table, "UPDATE").ok()?.1,
        _ => None,
    };
    Some(build::table(written_table(statement)?.clone(), None, alias.cloned().map(build::alias)))
}

/// The table that a statement creates, changes or drops.
pub(crate) fn written_table(statement: &Statement) -> Option<&ObjectName> {
    match skip_with(statement) {
        Statement::AlterTable(alter) => Some(&alter.name),
        Statement::CreateTable(table) => Some(&table.name),
        Statement::Delete(delete) => {
            let (FromTable::WithFromKeyword(tables) | FromTable::WithoutKeyword(tables)) =
                &delete.from;
            Some(target_table(tables.first()?, "DELETE").ok()?.0)
        }
        Statement::Drop { names, .. } => names.first(),
        Statement::Insert(Insert { table: TableObject::TableName(name), .. }) => Some(name),
        Statement::Merge(merge) => super::merge::target_name(merge),
        Statement::Truncate(truncate) => Some(&truncate.table_names.first()?.name),
        Statement::Update(update) => Some(target_table(&update.table, "UPDATE").ok()?.0),
        _ => None,
    }
}

/// The columns and values of a SET clause.
pub(super) fn lower_assignments(assignments: &[Assignment]) -> Result<Assignments> {
    let mut lowered = Vec::new();
    for Assignment { target, value } in assignments {
        let (columns, values) = match (target, value) {
            (AssignmentTarget::ColumnName(name), _) => (from_ref(name), from_ref(value)),
            (AssignmentTarget::Tuple(names), Expr::Tuple(values)) => (&names[..], &values[..]),
            (AssignmentTarget::Tuple(names), _) => (&names[..], from_ref(value)),
        };
        if columns.len() != values.len() {
            return Err(Error::sql(format!(
                "SET {target} requires a list of {} values",
                columns.len()
            ))
            .hint("example: SET (a, b) = (1, 2); to take them from a query, use UPDATE ... FROM"));
        }
        lowered.extend(columns.iter().cloned().zip(values.iter().map(unless_default)));
    }
    Ok(lowered)
}

pub(super) fn unless_default(value: &Expr) -> Option<Expr> {
    let is_default = matches!(value, Expr::Identifier(word)
        if word.quote_style.is_none() && word.value.eq_ignore_ascii_case("default"));
    (!is_default).then(|| value.clone())
}

/// The name and the alias of the target table.
fn target_table<'a>(
    table: &'a TableWithJoins,
    verb: &str,
) -> Result<(&'a ObjectName, Option<&'a Ident>)> {
    match &table.relation {
        TableFactor::Table { name, alias, args: None, version: None, sample: None, .. }
            if table.joins.is_empty() =>
        {
            Ok((name, alias.as_ref().map(|alias| &alias.name)))
        }
        _ => Err(unsupported_form(verb)),
    }
}

fn unsupported_form(verb: &str) -> Error {
    Error::unsupported(format!("{verb} with more than one target table or with additional clauses"))
        .hint("to refer to another table, use a subquery: WHERE id IN (SELECT id FROM other)")
}
