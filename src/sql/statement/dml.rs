//! DELETE and UPDATE as a query: the numbers of the rows that change, and what to.
//!
//! ```text
//! UPDATE t SET a = x WHERE c    SELECT swath_row, x FROM (SELECT *, row_number() OVER () AS swath_row FROM t) AS t
//!                               WHERE c
//! ```
//!
//! DataFusion 55 tells a table that is changed only of the filters that its optimizer leaves. Where it leaves
//! none because no row can pass, all rows were deleted.

use datafusion::sql::parser::Statement as DfStatement;
use datafusion::sql::sqlparser::ast::{
    AlterColumnOperation, AlterTableOperation, AssignmentTarget, Delete, Expr, FromTable,
    RenameTableNameKind, Statement, TableFactor, TableWithJoins, Update, UpdateTableFromKind,
};

use crate::common::error::{Error, Result};

/// What becomes of the rows that change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Change {
    /// The table, as the statement names it.
    pub table: String,
    /// The columns that get new values, in order; None if the rows go.
    pub assigned: Option<Vec<String>>,
}

/// Puts its query in the place of a DELETE or UPDATE; None for all other statements.
///
/// # Errors
/// When it is about more than one table, or has a clause that is not supported.
pub(crate) fn as_query(statement: &mut DfStatement) -> Result<Option<Change>> {
    let DfStatement::Statement(sql) = statement else { return Ok(None) };
    let (change, query) = match sql.as_ref() {
        Statement::Delete(delete) => deleted(delete)?,
        Statement::Update(update) => updated(update)?,
        Statement::Truncate(truncate) => match &truncate.table_names[..] {
            [table] if truncate.partitions.is_none() => {
                let name = table.name.to_string();
                let query = rows(&name, &name, &[], "", None);
                (Change { table: name, assigned: None }, query)
            }
            _ => return Err(not_plain("TRUNCATE")),
        },
        _ => return Ok(None),
    };
    *statement = crate::sql::parser::parse(&query)?.remove(0).statement;
    Ok(Some(change))
}

/// The old and the new name, if the statement only gives a table another one.
pub(crate) fn renamed(statement: &DfStatement) -> Option<(String, String)> {
    let DfStatement::Statement(sql) = statement else { return None };
    let Statement::AlterTable(alter) = sql.as_ref() else { return None };
    match &alter.operations[..] {
        [AlterTableOperation::RenameTable { table_name: RenameTableNameKind::To(name) }]
            if !alter.if_exists =>
        {
            Some((alter.name.to_string(), name.to_string()))
        }
        _ => None,
    }
}

/// A table that an ALTER TABLE makes anew.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Altered {
    /// The table, as the statement names it.
    pub table: String,
    /// The column that it did not have, if there is one.
    pub column: Option<String>,
}

/// Puts a query that makes the table anew in the place of an ALTER TABLE; None for all other statements.
///
/// # Errors
/// When it asks for something else than other columns.
pub(crate) fn as_new_table(statement: &mut DfStatement) -> Result<Option<Altered>> {
    let DfStatement::Statement(sql) = statement else { return Ok(None) };
    let Statement::AlterTable(alter) = sql.as_ref() else { return Ok(None) };
    let table = alter.name.to_string();
    let mut column = None;
    let items = match &alter.operations[..] {
        _ if alter.if_exists => return Err(not_altered(&table)),
        // A DEFAULT would hold for rows that are there, and be forgotten for those that come.
        [
            AlterTableOperation::AddColumn {
                column_def,
                column_position: None,
                if_not_exists: false,
                ..
            },
        ] if column_def.options.is_empty() => {
            column = Some(column_def.name.value.clone());
            format!("*, CAST(NULL AS {}) AS {}", column_def.data_type, column_def.name)
        }
        [AlterTableOperation::DropColumn { column_names, if_exists: false, .. }] => {
            let names: Vec<String> = column_names.iter().map(ToString::to_string).collect();
            format!("* EXCLUDE ({})", names.join(", "))
        }
        [AlterTableOperation::RenameColumn { old_column_name, new_column_name }] => {
            column = Some(new_column_name.value.clone());
            format!("* RENAME ({old_column_name} AS {new_column_name})")
        }
        [
            AlterTableOperation::AlterColumn {
                column_name,
                op: AlterColumnOperation::SetDataType { data_type, using, .. },
            },
        ] => {
            let value = using.as_ref().map_or_else(|| column_name.to_string(), ToString::to_string);
            format!("* REPLACE (CAST({value} AS {data_type}) AS {column_name})")
        }
        _ => return Err(not_altered(&table)),
    };
    let query = format!("CREATE OR REPLACE TABLE {table} AS SELECT {items} FROM {table}");
    *statement = crate::sql::parser::parse(&query)?.remove(0).statement;
    Ok(Some(Altered { table, column }))
}

fn deleted(delete: &Delete) -> Result<(Change, String)> {
    let (FromTable::WithFromKeyword(tables) | FromTable::WithoutKeyword(tables)) = &delete.from;
    let is_plain = delete.tables.is_empty()
        && delete.returning.is_none()
        && delete.output.is_none()
        && delete.order_by.is_empty()
        && delete.limit.is_none();
    let [table] = &tables[..] else { return Err(not_plain("DELETE")) };
    if !is_plain {
        return Err(not_plain("DELETE"));
    }
    let (name, alias) = names_of(table, "DELETE")?;
    let others = delete.using.as_deref().unwrap_or_default();
    let query = rows(&name, &alias, others, "", delete.selection.as_ref());
    Ok((Change { table: name, assigned: None }, query))
}

fn updated(update: &Update) -> Result<(Change, String)> {
    let is_plain = update.returning.is_none()
        && update.output.is_none()
        && update.or.is_none()
        && update.order_by.is_empty()
        && update.limit.is_none();
    if !is_plain {
        return Err(not_plain("UPDATE"));
    }
    let (mut assigned, mut values) = (Vec::with_capacity(update.assignments.len()), String::new());
    for (idx, assignment) in update.assignments.iter().enumerate() {
        let AssignmentTarget::ColumnName(column) = &assignment.target else {
            return Err(not_plain("UPDATE"));
        };
        let Some(column) = column.0.last().and_then(|part| part.as_ident()) else {
            return Err(not_plain("UPDATE"));
        };
        assigned.push(column.value.clone());
        values.push_str(&format!(", {} AS swath_value{idx}", assignment.value));
    }
    let (name, alias) = names_of(&update.table, "UPDATE")?;
    let others = match &update.from {
        Some(UpdateTableFromKind::AfterSet(tables) | UpdateTableFromKind::BeforeSet(tables)) => {
            &tables[..]
        }
        None => &[],
    };
    let query = rows(&name, &alias, others, &values, update.selection.as_ref());
    Ok((Change { table: name, assigned: Some(assigned) }, query))
}

/// The query for the numbers of the rows that meet a condition, from 1, with values beside them. A row that meets
/// it with several rows of other tables is there once, if its values are the same.
fn rows(
    table: &str,
    alias: &str,
    others: &[TableWithJoins],
    values: &str,
    condition: Option<&Expr>,
) -> String {
    let distinct = if others.is_empty() { "" } else { "DISTINCT " };
    let others: String = others.iter().map(|other| format!(", {other}")).collect();
    let numbered = format!("SELECT *, row_number() OVER () AS swath_row FROM {table}");
    let condition = condition.map(|condition| format!(" WHERE {condition}")).unwrap_or_default();
    format!("SELECT {distinct}swath_row{values} FROM ({numbered}) AS {alias}{others}{condition}")
}

/// What the one table is called, and what its columns are called by.
fn names_of(table: &TableWithJoins, verb: &str) -> Result<(String, String)> {
    match &table.relation {
        TableFactor::Table { name, alias, args: None, sample: None, .. }
            if table.joins.is_empty() =>
        {
            let own = name.0.last().map(ToString::to_string).unwrap_or_default();
            Ok((name.to_string(), alias.as_ref().map_or(own, |alias| alias.name.to_string())))
        }
        _ => Err(not_plain(verb)),
    }
}

fn not_altered(table: &str) -> Error {
    Error::sql("this form of ALTER TABLE is not supported yet")
        .hint(format!("CREATE TABLE new AS SELECT ... FROM {table}; DROP TABLE {table}"))
}

fn not_plain(verb: &str) -> Error {
    Error::sql(format!("{verb} with more than a table and a condition is not supported yet"))
        .hint("a condition may hold subqueries: WHERE id IN (SELECT id FROM other)")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(sql: &str, expected: &str) {
        let mut statement = crate::sql::parser::parse(sql).expect("parses").remove(0).statement;
        as_query(&mut statement).expect("a change").expect("a change");
        assert_eq!(statement.to_string(), expected);
    }

    #[test]
    fn changes_are_queries() {
        let numbered = "(SELECT *, row_number() OVER () AS swath_row FROM t)";
        check("DELETE FROM t", &format!("SELECT swath_row FROM {numbered} AS t"));
        check("TRUNCATE TABLE t", &format!("SELECT swath_row FROM {numbered} AS t"));
        check(
            "UPDATE t AS u SET a = a + 1 WHERE a > 2",
            &format!("SELECT swath_row, a + 1 AS swath_value0 FROM {numbered} AS u WHERE a > 2"),
        );
        check(
            "DELETE FROM t USING u WHERE t.id = u.id",
            &format!("SELECT DISTINCT swath_row FROM {numbered} AS t, u WHERE t.id = u.id"),
        );
    }
}
