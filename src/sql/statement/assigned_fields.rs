//! Assignments to the fields of structs, which become one assignment to their column.

use datafusion::arrow::datatypes::{DataType, FieldRef, Fields};
use datafusion::sql::sqlparser::ast::{DictionaryField, Expr, Ident};
use swath_common::error::{Error, Result};

use crate::ast::build;
use crate::binder::identifiers::{is_same_name, written_name};

/// A path from a column through the fields of structs, and the value for its end.
pub type FieldValue = (Vec<Ident>, Option<Expr>);

/// The new value of a field at some depth of the paths, if one of them leads through it. As in
/// PostgreSQL, assigning a field of a NULL struct gives a struct whose other fields are NULL.
pub fn assemble(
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

pub fn find<'a>(fields: &'a Fields, name: &str) -> Option<&'a FieldRef> {
    fields.iter().find(|field| is_same_name(field.name(), name))
}

/// Whether a path leads from a column through the fields of structs, and no two match it.
pub fn is_field(fields: &Fields, path: &[Ident]) -> bool {
    let Some((first, rest)) = path.split_first() else { return false };
    let mut found = fields.iter().filter(|field| is_same_name(field.name(), &first.value));
    match found.next().filter(|_| found.next().is_none()).map(|field| field.data_type()) {
        Some(DataType::Struct(inner)) if !rest.is_empty() => is_field(inner, rest),
        found => found.is_some() && rest.is_empty(),
    }
}
