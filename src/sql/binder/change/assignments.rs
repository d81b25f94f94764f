//! Resolves the names on the left of assignments, or in the column list of a MERGE.
//!
//! `a.b` is the column `b` if `a` names the target table, and otherwise the field `b` of the column
//! `a`. Assignments to fields become one assignment to their column.

use datafusion::arrow::datatypes::{DataType, FieldRef, Fields};
use datafusion::sql::sqlparser::ast::{DictionaryField, Expr, Ident, ObjectName};
use swath_common::error::{Error, ErrorCode, Result};

use super::ChangedTable;
use super::clauses::ResolvedClause;
use crate::ast::build;
use crate::binder::identifiers::{is_same_name, name_parts, written_name};
use crate::binder::references::parameter_key;
use crate::statement::change::{Action, Assignment, ChangeKind, Clause};
use crate::statement::merge::{MergeClause, MergeColumns};
use crate::statement::on_conflict::{OnConflict, Resolution};
use crate::statement::table_names::{DEFAULT_SCHEMA, MAIN_SCHEMA, is_database_name, other_schema};

impl ChangedTable<'_> {
    /// Fails if a name does not exist, is ambiguous, or is assigned twice.
    pub(super) fn resolve_clause(&self, clause: &Clause) -> Result<ResolvedClause> {
        let (mut whole, mut fields) = (Vec::new(), Vec::<FieldValue>::new());
        for Assignment { column: name, value } in &clause.assignments {
            match self.resolve_path(name)? {
                path if path.len() > 1 => fields.push((path, value.clone())),
                path => whole.push((written_name(&path.into()), value.clone())),
            }
        }
        let Clause { rows, action, .. } = *clause;
        for column in self.definition.schema.fields().iter().filter(|_| !fields.is_empty()) {
            let old = (action != Action::Insert).then(|| self.side().column(column.name()));
            if let Some(value) = assemble(column, 0, &Vec::from_iter(&fields), old)? {
                whole.push((column.name().clone(), Some(value)));
            }
        }
        let (names, values): (Vec<_>, Vec<_>) = whole.into_iter().unzip();
        let values = Vec::from_iter(self.definition.find_assigned(&names)?.into_iter().zip(values));
        for (column, _) in values.iter().filter(|(_, value)| value.is_some()) {
            self.definition.check_takes_values(*column)?;
        }
        Ok(ResolvedClause { rows, condition: clause.condition.clone(), action, values })
    }

    /// The parameters that an INSERT of VALUES or an UPDATE assigns, with the types of their
    /// targets; with `all`, also those of ON CONFLICT and MERGE. These are known even if the
    /// statement cannot be bound without their values.
    pub fn assigned_parameters(&self, all: bool) -> Result<Vec<(&str, &DataType)>> {
        let (columns, mut pairs) =
            (self.definition.schema.fields(), Vec::<(&Expr, &FieldRef)>::new());
        let mut clauses = Vec::<&Clause>::new();
        match &self.written.kind {
            ChangeKind::Insert(insert) => {
                let listed = self.listed_columns(insert)?;
                for row in insert.values().into_iter().flat_map(|values| &values.rows) {
                    pairs.extend(row.iter().zip(listed.iter().map(|idx| &columns[*idx])));
                }
                if all
                    && let Some(OnConflict { resolution: Resolution::Update(clause), .. }) =
                        &insert.on_conflict
                {
                    clauses.push(clause);
                }
            }
            ChangeKind::Filtered(change) => clauses.push(&change.clause),
            ChangeKind::Merge(merge) => {
                for MergeClause { clause, columns: form } in merge.clauses.iter().filter(|_| all) {
                    match form {
                        MergeColumns::Unnamed => {
                            let values = clause.assignments.iter().zip(columns);
                            pairs.extend(
                                values.filter_map(|(it, to)| Some((it.value.as_ref()?, to))),
                            );
                        }
                        _ => clauses.push(clause),
                    }
                }
            }
        }
        for Assignment { column, value } in clauses.iter().flat_map(|it| &it.assignments) {
            pairs.extend(value.as_ref().zip(find_field(columns, &self.resolve_path(column)?)));
        }
        let pairs = pairs.into_iter();
        Ok(pairs.filter_map(|(it, field)| Some((parameter_key(it)?, field.data_type()))).collect())
    }

    /// A name without the qualifier of the target table.
    fn resolve_path(&self, name: &ObjectName) -> Result<Vec<Ident>> {
        let (parts, written) = (name_parts(name), written_name(name));
        let Some((column, qualifier @ [_, ..])) = parts.split_last() else { return Ok(parts) };
        let columns = self.definition.schema.fields();
        let is_target = |qualifier: &[Ident]| self.names_target(qualifier);
        let to_assign_column = format!("to assign a column, write only its name: {column}");
        if is_target(qualifier) {
            if find_field(columns, &parts).is_none() {
                return Ok(vec![column.clone()]);
            }
            return Err(Error::sql(format!(
                "`{written}` can mean a column or a field of a struct"
            ))
            .with_code(ErrorCode::AmbiguousColumn)
            .hint(to_assign_column)
            .hint(format!("to assign the field, qualify it: {}.{written}", self.side().alias)));
        }
        let mut splits = (0..qualifier.len()).map(|at| parts.split_at(at));
        let field = splits.find(|(table, path)| {
            (table.is_empty() || is_target(table)) && find_field(columns, path).is_some()
        });
        if let Some((_, path)) = field {
            return Ok(path.to_vec());
        }
        let error = Error::sql(format!("`{written}` is not a column of {}", self.definition.name))
            .with_code(ErrorCode::UndefinedColumn);
        let find = |name: &str| columns.iter().find(|it| is_same_name(it.name(), name));
        Err(match find(&written) {
            Some(dotted) => error
                .hint(format!("quote a name that has a period: {}", build::name(dotted.name()))),
            None if find(&column.value).is_some() => error.hint(to_assign_column),
            None => error.hint(format!("DESCRIBE {} lists the columns", self.definition.name)),
        })
    }

    /// Whether a qualifier is the alias of the target table, or its name with or without its schema
    /// and database.
    pub(super) fn names_target(&self, qualifier: &[Ident]) -> bool {
        let Some((table, outer)) = qualifier.split_last() else { return false };
        let target = &self.written.table;
        let is = |one: &Ident, other: &Ident| is_same_name(&one.value, &other.value);
        if outer.is_empty() && is(table, &self.side().alias) {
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
                || is(table, &self.own_name()))
    }
}

/// A path from a column through the fields of structs, and the value for its end.
type FieldValue = (Vec<Ident>, Option<Expr>);

/// The new value of a field at some depth of the paths, if one of them leads through it. As in
/// PostgreSQL, assigning a field of a NULL struct gives a struct whose other fields are NULL.
fn assemble(
    field: &FieldRef,
    depth: usize,
    assigned: &[&FieldValue],
    old: Option<Expr>,
) -> Result<Option<Expr>> {
    let is_for_field = |(path, _): &&FieldValue| is_same_name(&path[depth].value, field.name());
    let matching: Vec<&FieldValue> = assigned.iter().copied().filter(is_for_field).collect();
    match (matching.iter().find(|(path, _)| path.len() == depth + 1), field.data_type()) {
        (Some((_, value)), _) if matching.len() == 1 => {
            Ok(Some(value.clone().unwrap_or_else(build::null)))
        }
        (Some((path, _)), _) => {
            let name = written_name(&path.clone().into());
            Err(Error::sql(format!("field `{name}` is assigned more than once"))
                .hint("remove one of the assignments"))
        }
        (None, DataType::Struct(inner)) if !matching.is_empty() => {
            let entry = |inner: &FieldRef| {
                let old = old.clone().map(|old| build::get_field(old, inner.name()));
                let value = assemble(inner, depth + 1, &matching, old.clone())?.or(old);
                let value = Box::new(value.unwrap_or_else(build::null));
                Ok(DictionaryField { key: build::name(inner.name()), value })
            };
            Ok(Some(Expr::Dictionary(inner.iter().map(entry).collect::<Result<_>>()?)))
        }
        (None, _) => Ok(None),
    }
}

/// The field to which a path leads from a column through structs, if it matches exactly one.
fn find_field<'a>(fields: &'a Fields, path: &[Ident]) -> Option<&'a FieldRef> {
    let (first, rest) = path.split_first()?;
    let mut found = fields.iter().filter(|field| is_same_name(field.name(), &first.value));
    let field = found.next().filter(|_| found.next().is_none())?;
    match field.data_type() {
        DataType::Struct(inner) if !rest.is_empty() => find_field(inner, rest),
        _ => rest.is_empty().then_some(field),
    }
}
