//! Detects a location whose files are different tables rather than versions of one.
//!
//! A schema evolves in steps that keep most columns, so its versions are connected by a chain of
//! similar schemas even if the first and the last have nothing in common.

use std::collections::BTreeSet;

use datafusion::arrow::datatypes::DataType;
use swath_common::units::quote_literal;
use swath_formats::{FileColumn, FileLayout, Found};

use super::names::{Files, have_same_names};

/// The comparison is quadratic. So many schemas come from sparse records, not from tables.
const SCHEMAS_MAX: usize = 256;

type Names = BTreeSet<String>;

/// A sentence that names two files whose schemas no chain connects, if there are any.
pub(super) fn describe_unrelated(files: &Files<'_>) -> Option<String> {
    let runs = || files.chunk_by(|(_, one), (_, other)| have_same_names(one, other));
    runs().nth(1)?;
    if let Some(message) = describe_parts(files) {
        return Some(message);
    }
    let mut schemas: Vec<(&str, Names)> = Vec::new();
    for (file, layout) in runs().map(|run| run[0]) {
        let names: Names = layout.columns.iter().map(|column| column.name.to_lowercase()).collect();
        if !names.is_empty() && schemas.iter().all(|(_, known)| *known != names) {
            schemas.push((file, names));
        }
        if schemas.len() > SCHEMAS_MAX {
            return None;
        }
    }
    let first = schemas.first()?.0;
    let mut reached = vec![schemas.remove(0)];
    while let Some((_, names)) = reached.pop() {
        reached.extend(schemas.extract_if(.., |(_, other)| are_similar(&names, other)));
    }
    let other = schemas.first()?.0;
    Some(format!(
        "the files seem to be unrelated tables, but are read as one: {first} and {other} share few \
         or no columns; to read one table, name its file or directory"
    ))
}

/// A sentence with the option that reads CSV files as the parts of one, if only one has a header.
fn describe_parts(files: &Files<'_>) -> Option<String> {
    let has_header = |layout: &FileLayout| layout.csv().is_some_and(|csv| csv.dialect.header);
    let &(first, header) = files.iter().find(|(_, layout)| has_header(layout))?;
    let is_string = |column: &FileColumn| match &column.found {
        Found::Sniffed(seen) => seen.decide().data_type == DataType::Utf8View,
        _ => false,
    };
    // In a table of strings, the first row of each later part is taken for a header.
    let has_only_strings = files.iter().all(|(_, layout)| layout.columns.iter().all(is_string));
    let is_part = |layout: &FileLayout| {
        let has_other_names =
            || layout.columns.iter().all(|it| header.position_of(&it.name).is_none());
        layout.csv().is_some()
            && layout.columns.len() == header.columns.len()
            && (!has_header(layout) || has_only_strings && has_other_names())
    };
    let mut others =
        files.iter().filter(|(_, it)| !it.columns.is_empty() && !have_same_names(it, header));
    let &(other, _) = others.clone().next()?;
    let names = header.columns.iter().map(|column| quote_literal(&column.name));
    let option = match has_only_strings {
        true => {
            let entries: Vec<String> = names.map(|name| format!("{name}: 'VARCHAR'")).collect();
            format!("columns => {{{}}}", entries.join(", "))
        }
        false => format!("names => [{}]", names.collect::<Vec<_>>().join(", ")),
    };
    others.all(|(_, layout)| is_part(layout)).then(|| {
        format!(
            "{other} has as many columns as {first} but not its header, so they are read as \
             different columns; if the files are parts of one table: {option}"
        )
    })
}

/// Whether they share most columns of one, or half of the columns of both.
fn are_similar(one: &Names, other: &Names) -> bool {
    let shared = one.intersection(other).count();
    2 * shared > one.len().min(other.len()) || 2 * shared >= one.len().max(other.len())
}
