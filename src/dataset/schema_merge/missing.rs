//! Notes on columns that some files lack.
//!
//! A file with a header or a schema states its columns, so one that it lacks may have been renamed.
//! JSON objects omit keys freely, and a file of them says no more than one object does.

use std::collections::BTreeMap;

use swath_common::notes::{FileNote, NoteKind, NoteTag, Notes};

use super::names::{Files, MatchedColumn};
use super::shown_names;
use super::unrelated::doubt_missing_header;

/// Adds one note for each number of files that lack a column. `counts` has the number of files of
/// each layout. A load gets a note for each column, because it withdraws those with defaults.
pub(super) fn report_missing<'a>(
    columns: impl Iterator<Item = &'a MatchedColumn>,
    files: &Files<'_>,
    counts: &[usize],
    is_load: bool,
    notes: &Notes,
) {
    // A file without columns has no rows to fill.
    let may_lack = |idx: &usize| !files[*idx].1.columns.is_empty();
    let is_json = |idx: &usize| files[*idx].1.json().is_some();
    let all = || (0..files.len()).filter(may_lack);
    let total: usize = all().map(|idx| counts[idx]).sum();
    let stating_total = all().filter(|idx| !is_json(idx)).count();
    let mut groups = BTreeMap::<(usize, Option<usize>), Vec<&MatchedColumn>>::new();
    for (position, column) in columns.enumerate() {
        let missing = total - column.layouts().map(|idx| counts[idx]).sum::<usize>();
        let is_sparse_key = column.layouts().any(|idx| is_json(&idx))
            && column.layouts().filter(|idx| !is_json(idx)).count() == stating_total;
        if missing > 0 && !is_sparse_key {
            groups.entry((missing, is_load.then_some(position))).or_default().push(column);
        }
    }
    let file_count: usize = counts.iter().sum();
    for ((missing, _), columns) in groups {
        let names = || columns.iter().map(|column| column.name.as_str());
        let mut having = columns[0].layouts();
        let first = all().find(|idx| having.next() != Some(*idx)).filter(|_| is_load);
        let example = first.map_or_else(String::new, |idx| format!(", such as {}", files[idx].0));
        let message = format!(
            "{} missing in {missing} of {file_count} files{example}; filled with NULL",
            shown_names(names())
        );
        notes.add_file_note(&FileNote::new(NoteKind::MissingColumn, message).about(names()));
    }
}

/// Adds the note that files share few columns. It is no warning for JSON files that all have some
/// key, as events of several kinds do.
pub(super) fn report_unrelated(
    message: &str,
    columns: &[MatchedColumn],
    files: &Files<'_>,
    notes: &Notes,
) {
    if let Some(note) = doubt_missing_header(files) {
        notes.add_file_note(&note.about(columns.iter().map(|column| column.name.as_str())));
        return;
    }
    let filled = || files.iter().filter(|(_, layout)| !layout.columns.is_empty());
    let layout_count = filled().count();
    let are_events = filled().all(|(_, layout)| layout.json().is_some())
        && columns.iter().any(|column| column.layouts().count() == layout_count);
    notes.add_tagged(NoteKind::MissingColumn, NoteTag::Unrelated, message);
    if are_events {
        notes.add_tagged(NoteKind::MissingColumn, NoteTag::Routine, message);
    }
}
