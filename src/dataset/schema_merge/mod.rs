//! Schema merging (union by name): one schema for all files of a dataset.
//!
//! ```text
//! columns of each file -> match names case-insensitively -> merge type evidence, widen types
//! ```
//!
//! Invariant: the order of the files affects only the order of the columns, and the chosen type
//! changes no value in any sampled file.

mod column;
mod column_notes;
mod widen;

use std::collections::{BTreeMap, BTreeSet, HashMap};

use datafusion::arrow::datatypes::Field;

use self::column::{Column, report_words};
pub(crate) use self::widen::widen;
use super::options::ReadOptions;
use crate::common::error::{Error, ErrorCode, Place, Result};
use crate::common::notes::{NoteKind, Notes};
use crate::formats::FileLayout;
use crate::formats::csv::decode::ColumnSpec;
use crate::formats::text::parse::DateOrder;

/// Texts that did not fit a guessed type, by lower-case column name.
pub(crate) type TypeMismatches = BTreeMap<String, Vec<String>>;

/// What is said of a column whose type had to give way to a text.
pub(crate) fn format_widening_note(column: &str, text: &str) -> String {
    format!("widened the type of `{column}`: found {text:?}")
}

/// Merges the columns of all files; `spelling` gives names that the statement uses elsewhere. Those in
/// `partitions` come from folders: no file lacks them.
///
/// # Errors
/// When two files have types that nothing wider holds; both are named.
pub(crate) fn merge_schemas(
    files: &[(&str, &FileLayout)],
    options: &ReadOptions,
    misfits: &TypeMismatches,
    spelling: &HashMap<String, String>,
    partitions: &[Field],
    notes: &Notes,
) -> Result<Vec<ColumnSpec>> {
    let mut columns: Vec<Column> = Vec::new();
    let mut positions: HashMap<String, usize> = HashMap::new();
    let mut left_out: BTreeSet<&str> = BTreeSet::new();
    // Of each column, the last file that had it.
    let mut last_files: Vec<Option<usize>> = Vec::new();
    for (file_idx, (file, layout)) in files.iter().enumerate() {
        last_files.resize(columns.len() + layout.columns.len(), None);
        for column in &layout.columns {
            let lower = column.name.to_lowercase();
            if options.first_schema && file_idx > 0 && !positions.contains_key(&lower) {
                left_out.insert(&column.name);
                continue;
            }
            let idx = *positions.entry(lower.clone()).or_insert_with(|| {
                columns.push(Column::new(spelling.get(&lower).unwrap_or(&column.name).clone()));
                columns.len() - 1
            });
            if last_files[idx].replace(file_idx) == Some(file_idx) {
                return Err(Error::data(format!(
                    "column names that differ only by case are not supported: `{}`",
                    column.name
                ))
                .with_code(ErrorCode::FeatureNotSupported)
                .at(Place::file(*file))
                .hint(layout.format.reader().duplicate_column_hint()));
            }
            columns[idx].add(file, &column.found)?;
        }
    }
    if !left_out.is_empty() {
        let names = shown_names(left_out.into_iter());
        notes.add(NoteKind::Layout, format!("skipped {names}: not in the first file"));
    }
    let is_partition =
        |name: &str| partitions.iter().any(|field| field.name().eq_ignore_ascii_case(name));
    let in_files: Vec<&Column> =
        columns.iter().filter(|column| !is_partition(&column.name)).collect();
    report_missing(&in_files, files.len(), notes);
    report_words(&columns, options, misfits, notes);
    let specs: Vec<ColumnSpec> = columns
        .into_iter()
        .map(|column| column.decide(options, misfits, notes))
        .collect::<Result<_>>()?;
    let notation = &options.format.csv.notation;
    if let Some(format) = notation.date_format.as_ref().or(notation.timestamp_format.as_ref())
        && specs.iter().all(|spec| spec.order != DateOrder::Given)
    {
        notes.add(NoteKind::DateOrder, format!("no column matches the date format {format}"));
    }
    Ok(specs)
}

/// Columns that some files lack, in one note for each set of files.
fn report_missing(columns: &[&Column], file_count: usize, notes: &Notes) {
    let mut groups: BTreeMap<usize, Vec<&str>> = BTreeMap::new();
    for column in columns {
        if column.file_count < file_count {
            groups.entry(file_count - column.file_count).or_default().push(&column.name);
        }
    }
    for (missing, names) in groups {
        let names = shown_names(names.into_iter());
        notes.add(
            NoteKind::MissingColumn,
            format!("{names} missing in {missing} of {file_count} files; filled with NULL"),
        );
    }
}

/// The first names, and how many more there are.
fn shown_names<'a>(names: impl ExactSizeIterator<Item = &'a str>) -> String {
    const NAMES_SHOWN_MAX: usize = 8;
    let more = names.len().saturating_sub(NAMES_SHOWN_MAX);
    let shown: Vec<_> = names.take(NAMES_SHOWN_MAX).map(|name| format!("`{name}`")).collect();
    let more = if more > 0 { format!(" and {more} more") } else { String::new() };
    format!("{}{more}", shown.join(", "))
}
