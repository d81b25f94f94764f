//! Resolves the name on the left of an assignment, or in the column list of a MERGE.
//!
//! A qualifier must name the target table. In other systems `company.name` assigns a field of a
//! struct, so ignoring the qualifier would overwrite another column.

use datafusion::arrow::datatypes::{DataType, FieldRef, Fields};
use datafusion::sql::sqlparser::ast::{Ident, ObjectName};

use super::{Change, alias_of};
use crate::common::error::{Error, ErrorCode, Result};
use crate::engine::planner::Planner;
use crate::sql::ast::build;
use crate::sql::binder::identifiers::{is_same_name, name_parts, written_name};
use crate::sql::statement::dml::{Action, written_table};
use crate::sql::statement::table_names::{
    DEFAULT_SCHEMA, MAIN_SCHEMA, is_database_name, other_schema,
};

/// The unqualified name of the column that a clause assigns.
///
/// # Errors
/// When the qualifier is not the target table, or the name can also mean a field of a struct.
pub(super) fn resolve_assigned_column(
    planner: &Planner<'_>,
    change: &Change<'_>,
    name: &ObjectName,
    action: Action,
) -> Result<String> {
    let (parts, written) = (name_parts(name), written_name(name));
    let Some((column, qualifier @ [_, ..])) = parts.split_last() else { return Ok(written) };
    let columns = change.table.schema.fields();
    let is_target = |qualifier: &[Ident]| names_target(planner, change, qualifier);
    let to_assign_column = format!("to assign a column, write only its name: {column}");
    if is_target(qualifier) {
        if !is_field(columns, &parts) {
            return Ok(column.value.clone());
        }
        return Err(Error::sql(format!("`{written}` can mean a column or a field of a struct"))
            .with_code(ErrorCode::AmbiguousColumn)
            .hint(to_assign_column)
            .hint(field_hint(change, &parts, action)));
    }
    let mut splits = (0..qualifier.len()).map(|at| parts.split_at(at));
    let field = splits
        .find(|(table, path)| (table.is_empty() || is_target(table)) && is_field(columns, path));
    if let Some((_, path)) = field {
        return Err(Error::unsupported(format!("assigning to the struct field `{written}`"))
            .hint(field_hint(change, path, action)));
    }
    let error = Error::sql(format!("`{written}` is not a column of {}", change.name))
        .with_code(ErrorCode::UndefinedColumn);
    Err(match find(columns, &written) {
        Some(dotted) => {
            error.hint(format!("quote a name that has a period: {}", build::name(dotted.name())))
        }
        None if find(columns, &column.value).is_some() => error.hint(to_assign_column),
        None => error.hint(format!("DESCRIBE {} lists the columns", change.name)),
    })
}

/// Whether a qualifier is the alias of the target table, or its name with or without its schema
/// and database.
pub(super) fn names_target(
    planner: &Planner<'_>,
    change: &Change<'_>,
    qualifier: &[Ident],
) -> bool {
    let (Some((table, outer)), Some(target)) =
        (qualifier.split_last(), written_table(change.statement))
    else {
        return false;
    };
    let is = |one: &Ident, other: &Ident| is_same_name(&one.value, &other.value);
    if outer.is_empty() && is(table, &change.side.alias) {
        return true;
    }
    let is_own_schema = |schema: &Ident| match other_schema(target) {
        Some(own) => is(schema, &own),
        None => [DEFAULT_SCHEMA, MAIN_SCHEMA].iter().any(|own| is_same_name(&schema.value, own)),
    };
    let is_in_place = match outer {
        [] => true,
        [one] => is_own_schema(one) || is_database_name(one),
        [database, schema] => is_database_name(database) && is_own_schema(schema),
        _ => false,
    };
    // A location also has the name that the binder derives from its path.
    is_in_place
        && (name_parts(target).last().is_some_and(|own| is(table, own))
            || is(table, &alias_of(planner, &build::table(target.clone(), None, None))))
}

fn find<'a>(fields: &'a Fields, name: &str) -> Option<&'a FieldRef> {
    fields.iter().find(|field| is_same_name(field.name(), name))
}

/// Whether a path leads from a column through the fields of structs.
fn is_field(fields: &Fields, path: &[Ident]) -> bool {
    let Some((first, rest)) = path.split_first() else { return false };
    match find(fields, &first.value).map(|field| field.data_type()) {
        Some(DataType::Struct(inner)) if !rest.is_empty() => is_field(inner, rest),
        found => found.is_some() && rest.is_empty(),
    }
}

/// How to assign the whole column instead of the field at `path`.
fn field_hint(change: &Change<'_>, path: &[Ident], action: Action) -> String {
    let (table, column) = (&change.side.alias, &path[0]);
    if action == Action::Insert {
        return format!(
            "list the column {column}, and give it a struct such as {{'field': value}}"
        );
    }
    let value = (1..path.len()).rev().fold("value".to_string(), |value, at| {
        let parent = ObjectName::from(path[..at].to_vec());
        format!("struct_update({table}.{parent}, {} := {value})", path[at])
    });
    format!("to change a field: SET {column} = {value}")
}
