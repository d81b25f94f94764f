//! The errors of a load that may double or forget rows.
//!
//! Invariant: each is raised before a row is staged, and has a hint for each way to go on.

use swath_common::error::{Error, ErrorCode, Place};
use swath_common::units::{format_first, quote_literal};
use swath_dataset::listing::LoadableFile;

/// The most files that a message names.
const NAMED_FILES_MAX: usize = 3;

pub(super) fn list_names(files: &[&LoadableFile]) -> String {
    format_first(files.iter().map(|it| it.file.name.clone()), NAMED_FILES_MAX)
}

fn ambiguous(message: String, file: &str) -> Error {
    Error::data(message).with_code(ErrorCode::AmbiguousInput).at(Place::file(file))
}

/// `has_copies` is set if other files are skipped as copies, which the option would load too.
pub(super) fn duplicate_error(message: String, file: &str, has_copies: bool) -> Error {
    let to_load = if has_copies {
        "if their rows are new, load only these files, without the copies beside them: ON_DUPLICATE 'load'"
    } else {
        "if their rows are new, as those of another day are: ON_DUPLICATE 'load'"
    };
    ambiguous(message, file)
        .hint("if such files are copies, add the option ON_DUPLICATE 'skip'")
        .hint(to_load)
}

/// `files` is not empty.
pub(super) fn unrecorded_error(target: &str, files: &[&LoadableFile]) -> Error {
    let names = list_names(files);
    let message =
        format!("{target} has rows that no load has recorded, which may be those of {names}");
    let error = ambiguous(message, &files[0].file.name)
        .hint(
            "to record such files without adding their rows, add the option ON_UNRECORDED 'record'",
        )
        .hint("to add their rows: ON_UNRECORDED 'load'");
    if files.len() == 1 {
        return error;
    }
    error.hint("if it has the rows of only some, first record those, with only them as the source")
}

/// `files` is not empty.
pub(super) fn rewritten_error(target: &str, files: &[&LoadableFile]) -> Error {
    let names = list_names(files);
    let message = format!(
        "a loaded file is gone from the partition of {names}, which may have been written again"
    );
    ambiguous(message, &files[0].file.name)
        .hint(format!(
            "to replace the earlier rows, DELETE the partition from {target}, and load its directory alone with the option FORCE"
        ))
        .hint("to keep them and add the new rows, add the option ON_UNRECORDED 'load'")
}

/// `files` is not empty.
pub(super) fn undecided_error(files: &[&LoadableFile]) -> Error {
    let names = list_names(files);
    let message = format!(
        "a condition on partition keys or `filename` cannot be decided from the paths alone, so no later load would take the rows that it drops from {names}"
    );
    ambiguous(message, &files[0].file.name)
        .hint("to leave files for a later load, filter on the paths in a condition of their own")
        .hint("to drop those rows for good, add the option RECORD_FILTERED")
}

pub(super) fn lookup_error(source: &str, lookup: &str) -> Error {
    let message = format!(
        "{lookup} is new, but COPY INTO loads only the first file in FROM, and {source} was loaded before"
    );
    ambiguous(message, lookup)
        .hint(format!("to load {lookup}, name it first, and its lookups after it"))
        .hint("if it is a lookup, add the option ON_UNRECORDED 'load'")
}

/// `others` has the sheets with the header of the sheet that is read.
pub(super) fn sheets_error(file: &str, sheet: &str, others: &[String]) -> Error {
    let sheet = quote_literal(sheet);
    let others = Vec::from_iter(others.iter().map(|name| quote_literal(name))).join(", ");
    let message = format!(
        "only the sheet {sheet} of {file} would be loaded, but {others} has its header too"
    );
    let source = format!("read_xlsx({}, sheet => {sheet})", quote_literal(file));
    ambiguous(message, file)
        .hint(format!("to load only that sheet, name it in the source: {source}"))
        .hint("to load all of them, use one such COPY INTO statement for each sheet")
}
