//! Detects a location whose files are different tables rather than versions of one.
//!
//! A schema evolves in steps that keep most columns, so its versions are connected by a chain of
//! similar schemas even if the first and the last have nothing in common.

use std::collections::BTreeSet;

use datafusion::arrow::datatypes::DataType;
use swath_common::notes::{Doubt, Doubted, FileNote, NoteKind, NoteTag};
use swath_common::units::quote_literal;
use swath_formats::{FileColumn, FileLayout, Found};

use super::names::{Files, have_same_names};
use crate::columns::name_variants::comparable_name;

/// The comparison is quadratic. So many schemas come from sparse records, not from tables.
const SCHEMAS_MAX: usize = 256;

pub(crate) type Names = BTreeSet<String>;

/// A sentence that names two files whose schemas no chain connects, if there are any.
pub(super) fn describe_unrelated(files: &Files<'_>) -> Option<String> {
    let runs = || files.chunk_by(|(_, one), (_, other)| have_same_names(one, other));
    runs().nth(1)?;
    if let Some(parts) = find_parts(files) {
        return Some(format!("{}; {}", parts.describe(), parts.advise()));
    }
    let mut schemas: Vec<(&str, Names)> = Vec::new();
    for (file, layout) in runs().map(|run| run[0]) {
        let names = compared_names(layout);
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
        "{first} and {other} share few or no columns, so each has NULL in the columns of the \
         other; to read one table, name its file or directory"
    ))
}

/// The names that a file gives its columns, or the numbered ones if it gives none.
fn compared_names(layout: &FileLayout) -> Names {
    let given = given_names(layout);
    if given.is_empty() { layout.columns.iter().map(|it| it.name.clone()).collect() } else { given }
}

/// The comparable forms of the names that a file gives its columns.
pub(crate) fn given_names(layout: &FileLayout) -> Names {
    let is_numbered =
        |name: &String| name.strip_prefix("column").is_some_and(|it| it.parse::<u32>().is_ok());
    let names = layout.columns.iter().map(|column| comparable_name(&column.name));
    names.filter(|name| !is_numbered(name)).collect()
}

/// CSV files that have as many columns, but not the same header.
struct Parts<'a> {
    first: &'a str,
    other: &'a str,
    /// Whether `other` has no header, and values that fit the columns of `first`.
    may_continue: bool,
    /// The option that reads them as the parts of one file.
    option: String,
}

impl Parts<'_> {
    fn describe(&self) -> String {
        format!("{} has as many columns as {} but not its header", self.other, self.first)
    }

    fn advise(&self) -> String {
        format!("to match the columns by position: {}", self.option)
    }
}

/// Doubts a file without a header that may continue another, but has not taken its names.
pub(super) fn doubt_missing_header(files: &Files<'_>) -> Option<FileNote> {
    let parts = find_parts(files).filter(|parts| parts.may_continue)?;
    let doubt = Doubt::new(Doubted::Contents)
        .with_advice(parts.advise())
        .with_advice("to read one table, name its file or directory");
    let note = FileNote::doubting(NoteKind::MissingColumn, doubt, parts.describe());
    Some(FileNote { tag: Some(NoteTag::Unrelated), ..note })
}

/// Finds CSV files that can be read as the parts of one, of which only the first has a header.
fn find_parts<'a>(files: &Files<'a>) -> Option<Parts<'a>> {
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
    let &(other, other_layout) = others.clone().next()?;
    let names = header.columns.iter().map(|column| quote_literal(&column.name));
    let option = if has_only_strings {
        let entries: Vec<String> = names.map(|name| format!("{name}: 'VARCHAR'")).collect();
        format!("columns => {{{}}}", entries.join(", "))
    } else {
        format!("names => [{}]", names.collect::<Vec<_>>().join(", "))
    };
    let fits = |(named, own): (&FileColumn, &FileColumn)| {
        let is_empty = matches!(&own.found, Found::Sniffed(seen) if seen.is_empty());
        is_string(named) || !is_string(own) || is_empty
    };
    let may_continue = !has_header(other_layout)
        && header.columns.iter().zip(other_layout.columns.iter()).all(fits);
    let parts = Parts { first, other, may_continue, option };
    others.all(|(_, layout)| is_part(layout)).then_some(parts)
}

/// Whether they share most columns of one, or half of the columns of both.
pub(crate) fn are_similar(one: &Names, other: &Names) -> bool {
    let shared = one.intersection(other).count();
    2 * shared > one.len().min(other.len()) || 2 * shared >= one.len().max(other.len())
}
