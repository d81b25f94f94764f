//! Resolves the names on the left of assignments, or in the column list of a MERGE.
//!
//! `a.b` is the column `b` if `a` names the target table, and otherwise the field `b` of the column
//! `a`. Assignments to fields become one assignment to their column.

use swath_common::error::{Error, ErrorCode, Result};
use swath_sql::ast::{Expr as SqlExpr, Ident, ObjectName, build};
use swath_sql::binder::identifiers::{is_same_name, name_parts, written_name};
use swath_sql::statement::assigned_fields::{FieldValue, assemble, find, is_field};
use swath_sql::statement::change::{Action, Assignment, Clause};
use swath_sql::statement::table_names::{
    DEFAULT_SCHEMA, MAIN_SCHEMA, is_database_name, other_schema,
};

use super::BoundChange;
use crate::planner::Planner;
use crate::statements::changed_table::alias_of;

/// The columns that a clause assigns, each with its value. `None` stands for DEFAULT.
///
/// # Errors
/// When a name does not exist, is ambiguous, or is assigned twice.
pub(super) fn resolve_assignments(
    planner: &Planner<'_>,
    change: &BoundChange<'_>,
    clause: &Clause,
) -> Result<Vec<(usize, Option<SqlExpr>)>> {
    let schema = &change.table.schema;
    let (mut whole, mut fields) = (Vec::new(), Vec::<FieldValue>::new());
    for Assignment { column: name, value } in &clause.assignments {
        match resolve_path(planner, change, name)? {
            path if path.len() > 1 => fields.push((path, value.clone())),
            path => whole.push((written_name(&path.into()), value.clone())),
        }
    }
    for column in schema.fields() {
        let old = (clause.action != Action::Insert)
            .then(|| change.side.column(build::name(column.name())));
        if let Some(value) = assemble(column, 0, &fields.iter().collect::<Vec<_>>(), old)? {
            whole.push((column.name().clone(), Some(value)));
        }
    }
    let (names, values): (Vec<_>, Vec<_>) = whole.into_iter().unzip();
    Ok(change.table.find_assigned(&names)?.into_iter().zip(values).collect())
}

/// A name without the qualifier of the target table.
fn resolve_path(
    planner: &Planner<'_>,
    change: &BoundChange<'_>,
    name: &ObjectName,
) -> Result<Vec<Ident>> {
    let (parts, written) = (name_parts(name), written_name(name));
    let Some((column, qualifier @ [_, ..])) = parts.split_last() else { return Ok(parts) };
    let columns = change.table.schema.fields();
    let is_target = |qualifier: &[Ident]| names_target(planner, change, qualifier);
    let to_assign_column = format!("to assign a column, write only its name: {column}");
    if is_target(qualifier) {
        if !is_field(columns, &parts) {
            return Ok(vec![column.clone()]);
        }
        return Err(Error::sql(format!("`{written}` can mean a column or a field of a struct"))
            .with_code(ErrorCode::AmbiguousColumn)
            .hint(to_assign_column)
            .hint(format!("to assign the field, qualify it: {}.{written}", change.side.alias)));
    }
    let mut splits = (0..qualifier.len()).map(|at| parts.split_at(at));
    let field = splits
        .find(|(table, path)| (table.is_empty() || is_target(table)) && is_field(columns, path));
    if let Some((_, path)) = field {
        return Ok(path.to_vec());
    }
    let error = Error::sql(format!("`{written}` is not a column of {}", change.table.name))
        .with_code(ErrorCode::UndefinedColumn);
    Err(match find(columns, &written) {
        Some(dotted) => {
            error.hint(format!("quote a name that has a period: {}", build::name(dotted.name())))
        }
        None if find(columns, &column.value).is_some() => error.hint(to_assign_column),
        None => error.hint(format!("DESCRIBE {} lists the columns", change.table.name)),
    })
}

/// Whether a qualifier is the alias of the target table, or its name with or without its schema
/// and database.
pub(super) fn names_target(
    planner: &Planner<'_>,
    change: &BoundChange<'_>,
    qualifier: &[Ident],
) -> bool {
    let Some((table, outer)) = qualifier.split_last() else { return false };
    let target = &change.statement.table;
    let is = |one: &Ident, other: &Ident| is_same_name(&one.value, &other.value);
    if outer.is_empty() && is(table, &change.side.alias) {
        return true;
    }
    let is_own_schema = |schema: &Ident| match other_schema(target) {
        Some(expected) => is(schema, &expected),
        None => [DEFAULT_SCHEMA, MAIN_SCHEMA]
            .iter()
            .any(|expected| is_same_name(&schema.value, expected)),
    };
    let is_in_place = match outer {
        [] => true,
        [one] => is_own_schema(one) || is_database_name(one),
        [database, schema] => is_database_name(database) && is_own_schema(schema),
        _ => false,
    };
    // A location also has the name that the binder derives from its path.
    is_in_place
        && (name_parts(target).last().is_some_and(|expected| is(table, expected))
            || is(table, &alias_of(planner, &build::table(target.clone(), None, None))))
}
