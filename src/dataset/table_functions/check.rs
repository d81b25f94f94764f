//! The `check('path')` and `rejects('path')` table functions: full validation of a dataset.
//!
//! They read every column of every file, in parallel over the files, and collect the errors at
//! which a query would have stopped.

use std::collections::HashMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::Schema;
use datafusion::arrow::error::ArrowError;
use swath_common::error::{Error, ErrorCode, Place};
use swath_common::notes::{NoteKind, NoteTag, ScopedNote};
use swath_common::sql_type::sql_type_name;
use swath_formats::csv::decode::ColumnSpec;
use swath_formats::csv::reject::{Reject, Rejects};
use swath_formats::{ReadRequest, Wanted};

use super::files::{numbers, strings};
use crate::snapshot::duplicates::{
    fingerprint, has_rows, is_same_series, is_small_part, same_content,
};
use crate::{Dataset, DatasetFile, provider};

const BATCH_ROWS: usize = 8192;

/// Reads all files and returns the errors, in the order of files and lines.
///
/// The dataset must have been opened with `on_error => 'reject'`.
pub fn pass(dataset: &Dataset, thread_count: usize) -> Vec<Reject> {
    let rejects = Arc::new(Rejects::listed());
    for (file, error) in read_all(dataset, &rejects, thread_count) {
        rejects.push(Reject::from_error(file, &error));
    }
    rejects.sorted()
}

/// Reads all files, and returns the name and the error of each that cannot be read to its end.
pub fn read_all<'a>(
    dataset: &'a Dataset,
    rejects: &Arc<Rejects>,
    thread_count: usize,
) -> Vec<(&'a str, Error)> {
    let request = ReadRequest {
        dataset: dataset.id,
        schema: Arc::new(Schema::new(provider::file_fields(&dataset.columns))),
        columns: dataset.columns.iter().cloned().map(Wanted::Column).collect(),
        batch_rows: BATCH_ROWS,
        predicate: None,
        checked: Vec::new(),
        rejects: Arc::clone(rejects),
        notes: dataset.notes.clone(),
    };
    let errors = crate::in_parallel(dataset.files.len(), thread_count, |idx| {
        let file = &dataset.files[idx];
        let notes = dataset.notes.for_file(&file.source.name);
        let request = Arc::new(ReadRequest { notes, ..request.clone() });
        let conflict = dataset.check_file_types(file).err();
        Some((file.source.name.as_str(), conflict.or_else(|| read_through(file, &request))?))
    });
    errors.into_iter().flatten().flatten().collect()
}

/// Reads one file to its end, and returns the error that stopped it, if any.
fn read_through(file: &DatasetFile, request: &Arc<ReadRequest>) -> Option<Error> {
    let layout = match &file.layout {
        Ok(layout) => layout,
        Err(error) => return Some(error.clone()),
    };
    let read = || layout.validate(&file.source, request).err();
    catch_unwind(AssertUnwindSafe(read)).unwrap_or_else(|_| {
        Some(
            Error::data("cannot decode the file: malformed data")
                .with_code(ErrorCode::BadFileFormat),
        )
    })
}

/// The rejects as a table.
///
/// # Errors
/// None that a user can cause.
pub fn rejects_table(rejects: &[Reject]) -> Result<RecordBatch, ArrowError> {
    RecordBatch::try_from_iter_with_nullable([
        ("file", strings(rejects, |reject| Some(reject.file.clone())), true),
        ("line", numbers(rejects, |reject| reject.line), true),
        ("byte", numbers(rejects, |reject| reject.byte), true),
        ("position", numbers(rejects, |reject| reject.position), true),
        ("column", strings(rejects, |reject| reject.column.clone()), true),
        ("expected", strings(rejects, |reject| reject.expected.clone()), true),
        ("text", strings(rejects, |reject| reject.text.clone()), true),
        ("reason", strings(rejects, |reject| Some(reject.reason.clone())), true),
        ("row_text", strings(rejects, |reject| reject.row.clone()), true),
    ])
}

/// Validates a dataset. The findings about files and columns come first, then each invalid row.
///
/// # Errors
/// None that a user can cause.
pub fn findings_table(dataset: &Dataset, thread_count: usize) -> Result<RecordBatch, ArrowError> {
    // Before the pass, which may discard the spool of a stream.
    let strays: Vec<Reject> =
        dataset.columns.iter().filter_map(|column| find_stray(dataset, column)).collect();
    let mut files = Vec::from_iter(&dataset.files);
    dataset.skip_copies(&mut files);
    dataset.report_doubled_rows(&files);
    dataset.report_stored_keys(&files, |_| true);
    let rejects = pass(dataset, thread_count);
    let has_stray = |name: &String| {
        strays.iter().flat_map(|stray| &stray.column).any(|column| column.to_lowercase() == *name)
    };
    let is_finding = |ScopedNote { note, tags, columns, .. }: &ScopedNote| {
        let repeats_strays = tags.contains(&NoteTag::ReadAsString)
            && !columns.is_empty()
            && columns.iter().all(has_stray);
        // Rejected rows are listed one by one, and NULL words are not a problem.
        !matches!(note.kind, NoteKind::Rejected | NoteKind::NullWord)
            && !tags.contains(&NoteTag::Routine)
            && !tags.contains(&NoteTag::OtherSheets)
            && !repeats_strays
    };
    let notes = dataset.notes.scoped().into_iter().filter(is_finding);
    let mut findings: Vec<(&str, Reject)> =
        notes.map(|scoped| (scoped.note.kind.name(), as_finding(scoped))).collect();
    let duplicates = find_duplicates_across_partitions(dataset);
    findings
        .extend(duplicates.into_iter().map(|duplicate| (NoteKind::Duplicate.name(), duplicate)));
    findings.extend(strays.iter().chain(&rejects).map(|reject| {
        let kind = match (&reject.column, reject.line) {
            (Some(_), _) => "value",
            (None, Some(_)) => "row",
            (None, None) => "file",
        };
        (kind, reject.clone())
    }));
    RecordBatch::try_from_iter_with_nullable([
        ("kind", strings(&findings, |(kind, _)| Some((*kind).to_string())), true),
        // A finding about all files has no file name.
        (
            "file",
            strings(&findings, |(_, at)| Some(at.file.clone()).filter(|f| !f.is_empty())),
            true,
        ),
        ("line", numbers(&findings, |(_, at)| at.line), true),
        ("position", numbers(&findings, |(_, at)| at.position), true),
        ("column", strings(&findings, |(_, at)| at.column.clone()), true),
        ("finding", strings(&findings, |(_, at)| Some(at.reason.clone())), true),
    ])
}

fn as_finding(ScopedNote { note, file, .. }: ScopedNote) -> Reject {
    let file = file.as_deref().unwrap_or_default().to_string();
    // The file has a column of its own in the result.
    let reason = note.message.strip_prefix(&format!("{file}: ")).unwrap_or(&note.message);
    Reject { reason: reason.to_string(), file, ..Reject::default() }
}

/// The first of the few values that made a column VARCHAR.
fn find_stray(dataset: &Dataset, column: &ColumnSpec) -> Option<Reject> {
    let majority = sql_type_name(&column.majority.as_ref()?.data_type);
    let stray = dataset.find_stray_value(column)?;
    let reason = format!(
        "`{}` is read as VARCHAR instead of {majority} because of the value {}",
        column.name,
        stray.quoted()
    );
    let Place::File { path: file, line, column: position } = stray.place else { return None };
    let column = Some(column.name.clone());
    Some(Reject { file, line, position, column, reason, ..Reject::default() })
}

/// Files with the same content in different partitions. Their rows differ, but the copy may still
/// be a mistake.
fn find_duplicates_across_partitions(dataset: &Dataset) -> Vec<Reject> {
    let mut by_print: HashMap<(u64, u32), Vec<&DatasetFile>> = HashMap::new();
    let mut duplicates = Vec::new();
    let in_partitions = dataset.files.iter().filter(|file| !file.partition_values.is_empty());
    for file in in_partitions {
        let (Ok(layout), Ok(print)) = (&file.layout, fingerprint(&file.source)) else { continue };
        let alike = by_print.entry((file.source.identity.len, print)).or_default();
        let duplicate = alike.iter().find(|other| {
            other.partition_values != file.partition_values
                && same_content(&other.source, &file.source)
        });
        match duplicate {
            Some(_) if !has_rows(&file.source, layout) => {}
            Some(other)
                if is_same_series(&file.source.name, &other.source.name)
                    && is_small_part(&file.source, layout, dataset.files.len()) => {}
            Some(duplicate) => duplicates.push(Reject {
                file: file.source.name.clone(),
                reason: format!("same content as {}, in another partition", duplicate.source.name),
                ..Reject::default()
            }),
            None => alike.push(file),
        }
    }
    duplicates
}
