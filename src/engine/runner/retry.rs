//! Retries of a statement that has not returned a row yet.
//!
//! A statement runs again only after a transient error (a changed file, a conflict with another
//! writer, a lost cluster job), or when inference was too narrow: a
//! value does not fit the type of its column, or the start of a JSON file lacks a key.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use swath_common::error::{Detail, Error, ErrorCode, ErrorKind, Place, Result};
use swath_common::notes::{FileNote, NoteTag, Notes};
use swath_dataset::file_selection::FileSelection;
use swath_formats::source_file::OpenStreams;
use swath_optimizer::logical::tie_break::Ties;
use swath_sql::params::Params;
use swath_sql::statement::Statement as SqlStatement;
use swath_sql::statement::table_names::as_location;

use super::Runner;
use crate::planner::column_use::TypeOverrides;
use crate::planner::statement::Statement;
use crate::results::answer::AnswerStream;
use crate::runtime::batches::catch_panic;
use crate::runtime::cancel::Cancellation;
use crate::runtime::executor::Executor;
use crate::runtime::planning_timeout::PlanningTimer;

/// Limit (Reading): Restarts of a statement because an inferred type was too narrow
const WIDENINGS_MAX: usize = 200;

/// Limit (Reading): Restarts of a statement because files changed or a cluster lost its job
const CHANGES_MAX: usize = 5;
/// Limit (Writing): Retries of a write because another one committed first
const CONFLICTS_MAX: usize = 100;
/// The longest wait before such a retry.
const BACKOFF_MAX_MS: u64 = 500;

impl Runner {
    /// Runs a statement until it has its first batch, with a new attempt after each curable error.
    pub(super) async fn until_first_rows(
        self,
        statement: Statement,
        params: &Params,
        cancellation: &Cancellation,
        timer: &PlanningTimer,
    ) -> Result<AnswerStream> {
        let started = std::time::Instant::now();
        let mut widened: Vec<FileNote> = Vec::new();
        let mut mismatch: Option<Error> = None;
        let repeatable = self.session.runtime.settings().repeatable;
        let (mut change_count, mut conflict_count) = (0, 0);
        let files = FileSelection::new(self.may_sample(&statement));
        let overrides = TypeOverrides::default();
        let streams = OpenStreams::new(self.session.runtime.temp_directory());
        let json_samples = files.json_samples();
        loop {
            json_samples.begin_attempt();
            let notes = Notes::default();
            for note in &widened {
                notes.add_file_note(note);
            }
            let executor = Executor {
                bounds: cancellation.attach(self.session.runtime.bounds()).with_notes(&notes),
                notes,
                cancellation: cancellation.clone(),
                timer: timer.clone(),
                started,
                remote: self.session.runtime.remote(),
                files: files.clone(),
                ..Executor::new(&self.session.runtime)
            };
            let mut planner = self.planner(executor);
            planner.executor.storage.streams = Some(Arc::clone(&streams));
            let options = &self.session.runtime.engine().options;
            if options.has_fatal_notes {
                options.allowed_notes.iter().for_each(|kind| planner.executor.notes.allow(*kind));
                planner
                    .executor
                    .cancellation
                    .commit_point
                    .fail_on_warnings(&planner.executor.notes);
            }
            planner.ties = if repeatable { Ties::All } else { Ties::OfFirstGroups };
            planner.overrides = Some(overrides.clone());
            let work = catch_panic(self.run_attempt(&statement, params, &mut planner));
            let error = match cancellation.bounded(async { work.await? }).await {
                Ok(stream) => return Ok(stream),
                Err(error) => error,
            };
            cancellation.commit_point.reopen();
            if planner.executor.has_emitted_rows.load(Ordering::Relaxed) {
                return Err(planner.inputs.locate_error(error, &planner.executor).await);
            }
            if error.is_transient() {
                files.discard_remote_listings();
            }
            // Whatever failed may be due to a provisional layout, and so may the chosen types.
            if files.discard_provisional_layouts() {
                overrides.clear();
                if !matches!(error.kind(), ErrorKind::Limit | ErrorKind::Interrupted) {
                    planner.executor.cancellation.handle.watch(None);
                    continue;
                }
            }
            if streams.are_rereadable() && json_samples.extend_after(&error) {
                overrides.clear();
                planner.executor.cancellation.handle.watch(None);
                continue;
            }
            let error = json_samples.add_hint(error);
            let is_conflict = error.is_conflict();
            if error.is_transient() && streams.are_rereadable() {
                if is_conflict && conflict_count < CONFLICTS_MAX {
                    conflict_count += 1;
                    drop(planner);
                    // Writers that keep conflicting must not restart at the same moment.
                    let bound_ms = BACKOFF_MAX_MS.min(20 * conflict_count as u64);
                    tokio::time::sleep(Duration::from_millis(rand::random_range(0..=bound_ms)))
                        .await;
                    continue;
                }
                if !is_conflict && change_count < CHANGES_MAX {
                    change_count += 1;
                    continue;
                }
            }
            match self.session.opener.record_mismatch(
                &error,
                &planner.inputs.sources,
                &streams,
                self.session.runtime.engine(),
            ) {
                Some(note) if widened.len() < WIDENINGS_MAX => {
                    widened.push(note);
                    mismatch.get_or_insert(error);
                }
                _ => {
                    let error = first_cause(
                        planner.inputs.locate_error(error, &planner.executor).await,
                        mismatch,
                    );
                    let error = match &planner.load {
                        Some(load) => {
                            let widening = load.suggest_widening(&error, &planner.expected_columns);
                            with_target_hints(error, widening, "ON_ERROR 'reject'")
                        }
                        None if overrides.has_declared_types() => {
                            let option = "on_error => 'reject' to the read function";
                            with_target_hints(error, None, option)
                        }
                        None => error,
                    };
                    let error = with_header_hints(error, &planner.executor.notes);
                    return Err(with_string_column_hints(error, &planner.executor.notes));
                }
            }
        }
    }

    /// Whether a statement runs its scans in this process, and has no effect before they end.
    fn may_sample(&self, statement: &Statement) -> bool {
        let runs_query = match &statement.parsed {
            SqlStatement::CreateTable(table) => table.query.is_some(),
            SqlStatement::CopyInto(copy) => as_location(&copy.table).is_some(),
            SqlStatement::CopyTo(_) | SqlStatement::Query(_) | SqlStatement::Summarize(_) => true,
            _ => false,
        };
        runs_query
            && !self.inherited.reuses_aggregates
            && !self.session.runtime.settings().reuse
            && !self.session.runtime.remote().is_set()
    }
}

/// A reader's hint to change the type of a column does not help if the target has fixed it.
fn with_target_hints(error: Error, widening: Option<String>, option: &str) -> Error {
    if !error.has_detail(&Detail::RejectableRow) {
        return widening.into_iter().fold(error, Error::hint);
    }
    let has_other_notation = widening.is_none() && error.has_detail(&Detail::DateField);
    let notation =
        "if all values have another notation, state it: FROM read_csv(..., dateformat => ...)";
    let rejection = format!("to load the other rows, add the option {option}");
    let hints = widening.into_iter().chain([rejection]);
    hints
        .chain(has_other_notation.then(|| notation.into()))
        .fold(error.without_hints(), Error::hint)
}

/// Adds to an error about a missing column that it may be in a sheet that was not read, or in a
/// header that was read as data.
fn with_header_hints(error: Error, notes: &Notes) -> Error {
    if error.code() != ErrorCode::UndefinedColumn {
        return error;
    }
    let tags = [NoteTag::OtherRange, NoteTag::OtherSheets];
    let found = tags.iter().filter_map(|tag| notes.tagged(tag).into_iter().next());
    found.fold(error, |error, note| error.hint(note.message))
}

/// Adds to an error about a VARCHAR operand the notes that say why columns were read as VARCHAR.
fn with_string_column_hints(error: Error, notes: &Notes) -> Error {
    // An error that points into a file already names its cause.
    let has_string = error.kind() == ErrorKind::Sql
        && error.has_detail(&Detail::StringOperand)
        && !matches!(error.place(), Some(Place::File { .. }));
    let tags = [NoteTag::OtherRange, NoteTag::ReadAsString];
    let mut readings = tags.iter().filter(|_| has_string).map(|tag| notes.tagged(tag));
    let readings = readings.find(|found| !found.is_empty()).unwrap_or_default();
    readings.into_iter().take(2).fold(error, |error, note| error.hint(note.message))
}

/// Reports a type error that follows from widening a column as the value that did not fit.
fn first_cause(error: Error, mismatch: Option<Error>) -> Error {
    let is_of_types = error.kind() == ErrorKind::Sql || error.has_detail(&Detail::StringOperand);
    match mismatch {
        Some(mismatch) if is_of_types => match mismatch.place() {
            Some(Place::File { .. }) if mismatch.has_detail(&Detail::RejectableRow) => {
                mismatch.hint("to skip such rows, add the option on_error => 'reject'")
            }
            _ => mismatch,
        },
        _ => error,
    }
}
