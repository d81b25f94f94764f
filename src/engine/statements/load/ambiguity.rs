//! The errors of a load that may double or forget rows.
//!
//! Invariant: each is raised before a row is staged, and has a statement for each way to go on.

use std::sync::Arc;

use swath_common::error::{Error, ErrorCode, Place};
use swath_common::secrets::mask_url_secrets;
use swath_common::units::{format_first, quote_literal};
use swath_dataset::listing::LoadableFile;
use swath_sql::parser::split_statements;
use swath_sql::statement::copy::{CopyInto, WrittenOptions};

use crate::planner::statement::Statement;
use crate::statements::outcome::shown_table;

/// The most files that a message names.
const NAMED_FILES_MAX: usize = 3;

pub(super) fn list_names(files: &[&LoadableFile]) -> String {
    format_first(files.iter().map(|it| it.file.name.clone()), NAMED_FILES_MAX)
}

fn ambiguous(message: String, file: &str) -> Error {
    Error::data(message).with_code(ErrorCode::AmbiguousInput).at(Place::file(file))
}

/// A COPY INTO as the user wrote it.
#[derive(Default, Clone)]
pub(super) struct WrittenLoad {
    /// The text of its script, and its position among the statements.
    script: Option<(Arc<str>, usize)>,
    target: String,
    has_options: bool,
}

impl WrittenLoad {
    pub(super) fn new(copy: &CopyInto, statement: &Statement) -> Self {
        WrittenLoad {
            script: statement.index.map(|index| (Arc::clone(&statement.text), index)),
            target: shown_table(&copy.table),
            has_options: copy.options != WrittenOptions::default(),
        }
    }

    /// The statement with one more option. Of one that has several lines, only the ends are shown.
    fn with_option(&self, option: &str) -> String {
        let script = self.script.as_ref();
        let text = script.and_then(|(text, index)| split_statements(text).get(*index).copied());
        let head = match text.filter(|text| !text.contains('\n')) {
            Some(text) if !self.has_options => format!("{text} ("),
            Some(text) if let Some(open) = text.strip_suffix(')') => {
                format!("{}, ", open.trim_end().trim_end_matches(','))
            }
            _ if self.has_options => format!("COPY INTO {} FROM ... (..., ", self.target),
            _ => format!("COPY INTO {} FROM ... (", self.target),
        };
        mask_url_secrets(format!("{head}{option})")).to_string()
    }

    /// A hint that says what an option is for, and gives the statement with it.
    fn hint(&self, purpose: &str, option: &str) -> String {
        format!("{purpose}: {}", self.with_option(option))
    }

    pub(super) fn changed_error(&self, message: String, file: &str) -> Error {
        Error::data(message)
            .at(Place::file(file))
            .hint(self.hint("to ignore the change", "ON_CHANGED 'skip'"))
            .hint(self.hint("to add all its rows again", "ON_CHANGED 'reload'"))
            .hint(self.hint("to replace its rows, if they have `filename`", "ON_CHANGED 'replace'"))
    }

    /// `has_copies` is set if other files are skipped as copies, which the option would load too.
    pub(super) fn duplicate_error(&self, message: String, file: &str, has_copies: bool) -> Error {
        let to_load = if has_copies {
            "if its rows are new, remove the copies beside it first"
        } else {
            "if its rows are new"
        };
        ambiguous(message, file)
            .hint(self.hint("if it is a copy", "ON_DUPLICATE 'skip'"))
            .hint(self.hint(to_load, "ON_DUPLICATE 'load'"))
    }

    /// `files` is not empty.
    pub(super) fn unrecorded_error(&self, files: &[&LoadableFile]) -> Error {
        let message = format!(
            "{} has rows that no load has recorded, which may be those of {}",
            self.target,
            list_names(files)
        );
        let error = ambiguous(message, &files[0].file.name)
            .hint(self.hint("if it has them", "ON_UNRECORDED 'record'"))
            .hint(self.hint("to add them", "ON_UNRECORDED 'load'"));
        if files.len() == 1 {
            return error;
        }
        error.hint(
            "if it has the rows of only some, first record those, with only them as the source",
        )
    }

    /// `files` is not empty.
    pub(super) fn rewritten_error(&self, files: &[&LoadableFile]) -> Error {
        let message = format!(
            "a loaded file is gone from the partition of {}, which may have been written again",
            list_names(files)
        );
        let to_replace = format!(
            "to replace the earlier rows, DELETE the partition from {}, and load its directory alone with the option FORCE",
            self.target
        );
        ambiguous(message, &files[0].file.name)
            .hint(to_replace)
            .hint(self.hint("to keep them and add the new rows", "ON_UNRECORDED 'load'"))
    }

    /// `files` is not empty. The error is about the query, so it points at no file.
    pub(super) fn undecided_error(&self, files: &[&LoadableFile]) -> Error {
        let message = format!(
            "a condition on partition keys or `filename` cannot be decided from the paths alone, so no later load would take the rows that it drops from {}",
            list_names(files)
        );
        Error::data(message)
            .with_code(ErrorCode::AmbiguousInput)
            .hint(
                "to leave files for a later load, filter on the paths in a condition of their own",
            )
            .hint(self.hint("to drop those rows for good", "RECORD_FILTERED"))
    }

    pub(super) fn lookup_error(&self, source: &str, lookup: &str) -> Error {
        let message = format!(
            "{lookup} is new, but COPY INTO loads only the first file in FROM, and {source} was loaded before"
        );
        ambiguous(message, lookup)
            .hint(format!("to load {lookup}, name it first, and its lookups after it"))
            .hint(self.hint("if it is a lookup", "ON_UNRECORDED 'load'"))
    }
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
