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

use super::files::{numbers, texts};
use crate::common::error::{Error, ErrorCode};
use crate::common::notes::NoteKind;
use crate::common::notes::NoteTag;
use crate::dataset::duplicates::{fingerprint, same_content};
use crate::dataset::{Dataset, DatasetFile, provider};
use crate::formats::compression::Compression;
use crate::formats::csv::reject::{Reject, Rejects};
use crate::formats::{ReadRequest, Wanted};

const BATCH_ROWS: usize = 8192;
/// Reads all files and returns what could not be read, in the order of files and lines.
///
/// The dataset must have been opened with `on_error => 'reject'`.
pub(crate) fn pass(dataset: &Dataset, thread_count: usize) -> Vec<Reject> {
    let rejects = Arc::new(Rejects::listed());
    let request = Arc::new(ReadRequest {
        dataset: dataset.id,
        schema: Arc::new(Schema::new(provider::file_fields(&dataset.columns))),
        columns: dataset.columns.iter().cloned().map(Wanted::Column).collect(),
        batch_rows: BATCH_ROWS,
        predicate: None,
        checked: Vec::new(),
        rejects: Arc::clone(&rejects),
        notes: dataset.notes.clone(),
    });
    crate::dataset::in_parallel(dataset.files.len(), thread_count, |idx| {
        let file = &dataset.files[idx];
        if let Some(error) = read_through(file, &request) {
            rejects.push(Reject::of(&file.source.name, &error));
        }
    });
    rejects.sorted()
}

/// Reads one file to its end; returns what stopped it.
fn read_through(file: &DatasetFile, request: &Arc<ReadRequest>) -> Option<Error> {
    let layout = match &file.layout {
        Ok(layout) => layout,
        Err(error) => return Some(error.clone()),
    };
    let read = || layout.format.reader().validate(&file.source, layout, request).err();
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
pub(crate) fn rejects_table(rejects: &[Reject]) -> Result<RecordBatch, ArrowError> {
    RecordBatch::try_from_iter_with_nullable([
        ("file", texts(rejects, |reject| Some(reject.file.clone())), true),
        ("line", numbers(rejects, |reject| reject.line), true),
        ("byte", numbers(rejects, |reject| reject.byte), true),
        ("position", numbers(rejects, |reject| reject.position), true),
        ("column", texts(rejects, |reject| reject.column.clone()), true),
        ("expected", texts(rejects, |reject| reject.expected.clone()), true),
        ("text", texts(rejects, |reject| reject.text.clone()), true),
        ("reason", texts(rejects, |reject| Some(reject.reason.clone())), true),
    ])
}

/// What is wrong with a dataset: first what is about files and columns, then each bad row.
///
/// # Errors
/// None that a user can cause.
pub(crate) fn findings_table(
    dataset: &Dataset,
    rejects: &[Reject],
) -> Result<RecordBatch, ArrowError> {
    let routine = dataset.notes.tagged(&NoteTag::Routine);
    let mut findings: Vec<(&str, Reject)> = dataset
        .notes
        .list()
        .into_iter()
        .filter(|note| match note.kind {
            // Rejects follow one by one; NULL words are as they should be.
            NoteKind::Rejected | NoteKind::NullWord => false,
            _ => !routine.contains(note),
        })
        .map(|note| (note.kind.name(), of_its_file(dataset, note.message)))
        .collect();
    let twins = twins_across_partitions(dataset);
    findings.extend(twins.into_iter().map(|twin| (NoteKind::Duplicate.name(), twin)));
    findings.extend(rejects.iter().map(|reject| {
        let kind = match (&reject.column, reject.line) {
            (Some(_), _) => "value",
            (None, Some(_)) => "row",
            (None, None) => "file",
        };
        (kind, reject.clone())
    }));
    RecordBatch::try_from_iter_with_nullable([
        ("kind", texts(&findings, |(kind, _)| Some((*kind).to_string())), true),
        // What is about all files names none.
        ("file", texts(&findings, |(_, at)| Some(at.file.clone()).filter(|f| !f.is_empty())), true),
        ("line", numbers(&findings, |(_, at)| at.line), true),
        ("position", numbers(&findings, |(_, at)| at.position), true),
        ("column", texts(&findings, |(_, at)| at.column.clone()), true),
        ("finding", texts(&findings, |(_, at)| Some(at.reason.clone())), true),
    ])
}

/// A note as a finding: about the file whose name it begins with, if there is one.
fn of_its_file(dataset: &Dataset, message: String) -> Reject {
    let about = dataset.files.iter().find_map(|file| {
        let reason = message.strip_prefix(&file.source.name)?.strip_prefix(": ")?;
        Some(Reject {
            file: file.source.name.clone(),
            reason: reason.to_string(),
            ..Reject::default()
        })
    });
    about.unwrap_or_else(|| Reject { reason: message, ..Reject::default() })
}

/// Whether a file is known to hold no more than a header.
fn is_without_rows(file: &DatasetFile) -> bool {
    let Ok(layout) = &file.layout else { return false };
    match (layout.csv(), layout.parquet()) {
        (Some(csv), _) => {
            layout.compression == Compression::None && csv.data_start >= file.source.identity.len
        }
        (_, Some(parquet)) => parquet.metadata.file_metadata().num_rows() == 0,
        _ => false,
    }
}

/// Files of the same content in different partitions: their rows differ, and may still be a mistake.
fn twins_across_partitions(dataset: &Dataset) -> Vec<Reject> {
    let mut by_print: HashMap<(u64, u32), Vec<&DatasetFile>> = HashMap::new();
    let mut twins = Vec::new();
    let in_partitions = dataset.files.iter().filter(|file| !file.partition_values.is_empty());
    for file in in_partitions.filter(|file| !is_without_rows(file)) {
        let Ok(print) = fingerprint(&file.source) else { continue };
        let alike = by_print.entry((file.source.identity.len, print)).or_default();
        let twin = alike.iter().find(|other| {
            other.partition_values != file.partition_values
                && same_content(&other.source, &file.source)
        });
        match twin {
            Some(twin) => twins.push(Reject {
                file: file.source.name.clone(),
                reason: format!("same content as {}, in another partition", twin.source.name),
                ..Reject::default()
            }),
            None => alike.push(file),
        }
    }
    twins
}
