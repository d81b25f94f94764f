//! Retries of a statement that has not returned a row yet.
//!
//! A statement runs again only when a file changes under it, or when inference was too narrow: a
//! value does not fit the type of its column, or a provisional JSON layout is not confirmed.

use super::answer::AnswerStream;
use super::attempt::{Attempt, catch_panic};
use super::cancel::Cancellation;
use super::params::Params;
use super::planner::column_use::TypeOverrides;
use super::planner::open::reads_stdin;
use super::planning_timeout::PlanningTimer;
use super::session::Session;
use super::statement::Statement;
use crate::common::error::{Detail, Error, ErrorCode, ErrorKind, Place, Result, TypeMismatch};
use crate::common::notes::{FileNote, NoteKind, NoteTag, Notes};
use crate::dataset::file_selection::FileSelection;
use crate::dataset::schema_merge::{TypeMismatches, format_widening_note};
use crate::formats::source_file::SourceFile;
use crate::optimizer::logical::tie_break::Ties;
use crate::sql::binder::tables::Source;

/// How often a statement is retried because an inferred type was too narrow.
const WIDENINGS_MAX: usize = 200;

/// How often a statement is retried because files changed under it.
const CHANGES_MAX: usize = 5;

/// A value that did not fit the type of its column, and the file that held it.
#[derive(Debug)]
pub(super) struct ObservedMismatch {
    column: String,
    text: String,
    file: Option<SourceFile>,
}

impl ObservedMismatch {
    /// Whether the file is unchanged, as far as that is known.
    fn is_current(&self) -> bool {
        let Some((file, path)) = self.file.as_ref().and_then(|file| Some((file, file.path()?)))
        else {
            return true;
        };
        std::fs::metadata(path).is_ok_and(|metadata| {
            SourceFile::local("", path.to_path_buf(), &metadata).state() == file.state()
        })
    }
}

impl Session {
    /// Runs a statement until it has its first batch, with a new attempt after each curable error.
    pub(super) async fn until_first_rows(
        self,
        statement: Statement,
        params: &Params,
        stop: &Cancellation,
        clock: &PlanningTimer,
    ) -> Result<AnswerStream> {
        let started = std::time::Instant::now();
        let mut widened: Vec<FileNote> = Vec::new();
        let mut mismatch: Option<Error> = None;
        let repeatable = self.settings().repeatable;
        let mut change_count = 0;
        let seen = FileSelection::new(self.may_sample(&statement));
        let overrides = TypeOverrides::default();
        loop {
            let notes = Notes::default();
            for note in &widened {
                notes.add_file_note(note);
            }
            let clock = clock.clone();
            let remote = self.shared.remote.lock().clone();
            let mut attempt = Attempt {
                notes,
                stop: stop.clone(),
                seen: seen.clone(),
                started,
                ties: if repeatable { Ties::All } else { Ties::OfFirstGroups },
                clock,
                remote,
                overrides: Some(overrides.clone()),
                ..Attempt::default()
            };
            let work = catch_panic(self.attempt(&statement, params, &mut attempt));
            let error = match stop.bounded(async { work.await? }).await {
                Ok(stream) => return Ok(stream),
                Err(error) => error,
            };
            stop.gate.come_back();
            if attempt.has_emitted_rows {
                return Err(attempt.locate_error(error, &self.shared.engine).await);
            }
            if error.is_transient() {
                seen.discard_remote_listings();
            }
            // Whatever failed may be due to a provisional layout, and so may the chosen types.
            if seen.discard_provisional_layouts() {
                overrides.clear();
                if !matches!(error.kind(), ErrorKind::Limit | ErrorKind::Interrupted) {
                    attempt.stop.handle.watch(None);
                    continue;
                }
            }
            if error.is_transient() && change_count < CHANGES_MAX && !reads_stdin(&attempt.sources)
            {
                change_count += 1;
                continue;
            }
            match self.record_mismatch(&error, &attempt.sources) {
                Some(note) if widened.len() < WIDENINGS_MAX => {
                    widened.push(note);
                    mismatch.get_or_insert(error);
                }
                _ => {
                    let error = first_cause(
                        attempt.locate_error(error, &self.shared.engine).await,
                        mismatch,
                    );
                    let error = with_sheet_hint(error, &attempt.notes);
                    return Err(with_string_column_hints(error, &attempt.notes));
                }
            }
        }
    }

    /// The values that earlier attempts found not to fit the inferred types of a source.
    pub(super) fn known_mismatches(&self, source: &Source) -> TypeMismatches {
        let mut mismatches = TypeMismatches::new();
        let known = self.shared.misfits.lock();
        for observed in known
            .get(&source_key(source))
            .into_iter()
            .flatten()
            .filter(|observed| observed.is_current())
        {
            mismatches.entry(observed.column.clone()).or_default().push(observed.text.clone());
        }
        mismatches
    }

    /// Remembers a value that did not fit, so that the next attempt widens its column.
    fn record_mismatch(&self, error: &Error, sources: &[Source]) -> Option<FileNote> {
        let misfit = error.type_mismatch()?;
        let source = sources.iter().find(|source| source.id == misfit.dataset)?;
        if reads_stdin(std::slice::from_ref(source)) {
            return None;
        }
        let observed = ObservedMismatch {
            column: misfit.column.to_lowercase(),
            text: misfit.text.clone(),
            file: self.store_mismatch(error, source, misfit),
        };
        let mut known = self.shared.misfits.lock();
        known.entry(source_key(source)).or_default().push(observed);
        let place = error.place().map_or_else(String::new, |place| format!(" at {place}"));
        let message = format!("{}{place}", format_widening_note(&misfit.column, &misfit.text));
        let tag = NoteTag::TypeMismatch(misfit.column.to_lowercase());
        Some(FileNote::tagged(NoteKind::Widened, tag, message))
    }

    /// Writes the value to the metadata cache for later processes, and returns its file.
    fn store_mismatch(
        &self,
        error: &Error,
        source: &Source,
        misfit: &TypeMismatch,
    ) -> Option<SourceFile> {
        let Some(Place::File { path, .. }) = error.place() else { return None };
        let file = if crate::storage::object_store::shown(path) != *path {
            // The URL holds credentials, which must not be stored.
            None
        } else if crate::storage::object_store::is_url(path) {
            self.places().objects.find(path).ok().flatten().map(SourceFile::object)
        } else {
            let local = |metadata| SourceFile::local(String::new(), path.into(), &metadata);
            std::fs::metadata(path).map(local).ok()
        };
        if let (Some(file), Some(cache)) = (&file, &self.shared.engine.options.cache) {
            let options = crate::dataset::options_key(&source.options);
            cache.store_mismatch(file, &options, &misfit.column, &misfit.text);
        }
        file
    }
}

/// Adds to an error about a missing column that it may be in a sheet that was not read.
fn with_sheet_hint(error: Error, notes: &Notes) -> Error {
    match notes.tagged(&NoteTag::OtherSheets).into_iter().next() {
        Some(note) if error.code() == ErrorCode::UndefinedColumn => error.hint(note.message),
        _ => error,
    }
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
fn first_cause(error: Error, misfit: Option<Error>) -> Error {
    let is_of_types = error.kind() == ErrorKind::Sql || error.has_detail(&Detail::StringOperand);
    match misfit {
        Some(misfit) if is_of_types => match misfit.place() {
            Some(Place::File { .. }) if misfit.has_detail(&Detail::RejectableRow) => {
                misfit.hint("to skip such rows, add the option on_error => 'reject'")
            }
            _ => misfit,
        },
        _ => error,
    }
}

/// Identifies a location and its options across statements.
fn source_key(source: &Source) -> String {
    format!("{:?} {:?}", source.locations, source.options.format)
}
