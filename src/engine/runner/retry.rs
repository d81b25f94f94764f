//! The attempts of a statement: the causes for which it starts again, their limits, and what one
//! attempt leaves to the next.
//!
//! Invariant: a statement starts again only if nobody has seen a row of it. The loop here runs until
//! the first rows are released. After that, only their consumer knows, and asks through [`Restart`].

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use swath_common::error::{Detail, Error, ErrorKind, Result};
use swath_common::notes::{FileNote, NoteKind, Notes};
use swath_dataset::inspect::file_selection::FileSelection;
use swath_formats::source_file::OpenStreams;
use swath_optimizer::logical::tie_break::Ties;
use swath_sql::locations::sources::Source;
use swath_sql::params::Params;
use swath_sql::statement::Statement as SqlStatement;
use swath_sql::statement::table_names::as_location;
use swath_storage::backoff::Backoff;

use super::suspended::Suspended;
use super::{Runner, SessionParts, final_error};
use crate::planner::Planner;
use crate::planner::bad_files::BadFiles;
use crate::planner::column_use::TypeOverrides;
use crate::planner::statement::Statement;
use crate::results::answer::AnswerStream;
use crate::results::restart::Restart;
use crate::runtime::batches::catch_panic;
use crate::runtime::cancel::Cancellation;
use crate::runtime::direct;
use crate::runtime::executor::Executor;
use crate::runtime::moment::Findings;
use crate::runtime::planning_timeout::PlanningTimer;
use crate::runtime::statement_order::Role;

/// Limit (Reading): Restarts of a statement because an inferred type was too narrow
const WIDENINGS_MAX: usize = 200;

/// Limit (Reading): Restarts of a statement because its files or PostgreSQL tables changed, or a cluster lost its job
const CHANGES_MAX: usize = 5;
/// Limit (Writing): Retries of a write because another one committed first
const CONFLICTS_MAX: usize = 100;
/// The wait before such a retry.
const BACKOFF: Backoff =
    Backoff { first: Duration::from_millis(20), max: Duration::from_millis(500), jitter: 1.0 };
/// Limit (Writing): Restarts of a load to find the files that it sets aside
const BAD_FILES_MAX: usize = 1000;

/// Why a statement starts again. A new cause needs a variant, a limit, and a step in
/// [`Attempts::find_cause`] that prepares the next attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Cause {
    /// Its plan needs more files or other column types.
    Need,
    /// The layout of a large JSON file was a guess, on which the error may depend.
    ProvisionalLayout,
    /// The sample of a JSON stream or object lacks a key or a type.
    ShortSample,
    /// Another writer has committed first.
    Conflict,
    /// A file or a PostgreSQL table has changed meanwhile, or a cluster has lost its job.
    Change,
    /// A value does not fit the type that was inferred for its column.
    NarrowType,
    /// A text file has an encoding or an escape that its sample did not show.
    LateDialect,
    /// A load that goes on without its bad files has found one, or is searching for one.
    BadFile,
}

impl Cause {
    fn count_max(self) -> usize {
        match self {
            // Each time, more of the files is inspected or a column is settled, which comes to an end.
            Cause::Need | Cause::ProvisionalLayout | Cause::ShortSample => usize::MAX,
            // This happens once for each location.
            Cause::LateDialect => usize::MAX,
            Cause::BadFile => BAD_FILES_MAX,
            Cause::Conflict => CONFLICTS_MAX,
            Cause::Change => CHANGES_MAX,
            Cause::NarrowType => WIDENINGS_MAX,
        }
    }
}

/// A statement, and all that outlives one attempt at it.
pub(super) struct Attempts {
    pub(super) statement: Statement,
    params: Params,
    started: Instant,
    counts: HashMap<Cause, usize>,
    files: FileSelection,
    streams: Arc<OpenStreams>,
    overrides: TypeOverrides,
    findings: Findings,
    bad_files: BadFiles,
    /// A note for each widened column, and the error that has widened the first.
    widened: Vec<FileNote>,
    first_mismatch: Option<Error>,
    /// The messages of the errors that were a [`Cause::Change`].
    transient_errors: Vec<String>,
}

impl Attempts {
    pub(super) fn new(runner: &Runner, statement: Statement, params: Params) -> Self {
        Attempts {
            files: FileSelection::new(runner.may_sample(&statement)),
            streams: OpenStreams::new(runner.session.runtime.temp_directory()),
            statement,
            params,
            started: Instant::now(),
            counts: HashMap::new(),
            overrides: TypeOverrides::default(),
            findings: Findings::default(),
            bad_files: BadFiles::default(),
            widened: Vec::new(),
            first_mismatch: None,
            transient_errors: Vec::new(),
        }
    }

    /// Decides whether another attempt can cure an error, and if so, prepares it.
    pub(super) fn find_cause(
        &mut self,
        error: &Error,
        sources: &[Source],
        session: &SessionParts,
    ) -> Option<Cause> {
        // No row has been read, so even a pipe without a copy can start again.
        if error.has_detail(&Detail::Unplanned) {
            return self.count(Cause::Need);
        }
        if error.is_transient() {
            self.files.discard_remote_listings();
        }
        // The chosen types may also be due to a provisional layout.
        if self.files.discard_provisional_layouts() {
            self.overrides.clear();
            if !matches!(error.kind(), ErrorKind::Limit | ErrorKind::Interrupted) {
                return self.count(Cause::ProvisionalLayout);
            }
        }
        if !self.streams.are_rereadable() {
            return None;
        }
        if self.files.json_samples().extend_after(error) {
            self.overrides.clear();
            return self.count(Cause::ShortSample);
        }
        if error.is_transient() && error.is_conflict() {
            return self.count(Cause::Conflict);
        }
        if error.is_transient() {
            self.transient_errors.push(error.message().to_string());
            return self.count(Cause::Change);
        }
        if error.has_detail(&Detail::LargerScale) {
            return self.count(Cause::NarrowType);
        }
        if session.opener.record_unproven_dialect(error, sources) {
            return self.count(Cause::LateDialect);
        }
        let engine = session.runtime.engine();
        let record = |found| session.opener.record_mismatch(found, sources, &self.streams, engine);
        let notes = Vec::from_iter(error.type_mismatches().filter_map(record));
        if notes.is_empty() {
            return None;
        }
        let cause = self.count(Cause::NarrowType)?;
        self.widened.extend(notes);
        self.first_mismatch.get_or_insert_with(|| error.clone());
        Some(cause)
    }

    /// Decides whether a load can go on without the file that has caused its final error.
    fn find_bad_file(&mut self, error: &Error) -> Option<Cause> {
        if error.is_transient() || !self.bad_files.learn(error) {
            return None;
        }
        // The types may be due to that file.
        self.overrides.clear();
        self.widened.clear();
        self.count(Cause::BadFile)
    }

    /// Returns the cause unless it has reached its limit.
    fn count(&mut self, cause: Cause) -> Option<Cause> {
        let count = self.counts.entry(cause).or_default();
        *count += 1;
        (*count <= cause.count_max()).then_some(cause)
    }

    /// Writers that keep conflicting must not restart at the same moment.
    async fn back_off(&self) {
        if let Some(&conflict_count) = self.counts.get(&Cause::Conflict) {
            let retry_count = conflict_count.saturating_sub(1) as u32;
            tokio::time::sleep(BACKOFF.choose_pause(retry_count)).await;
        }
    }
}

impl Runner {
    /// Runs a statement until it releases its first rows, with a new attempt after each cause.
    pub(super) async fn until_first_rows(
        self,
        mut attempts: Attempts,
        role: Role,
        cancellation: &Cancellation,
        timer: &PlanningTimer,
    ) -> Result<AnswerStream> {
        loop {
            let mut planner = self.begin_attempt(&attempts, cancellation, timer);
            let work = self.run_attempt(&attempts.statement, &attempts.params, &mut planner);
            let outcome = cancellation.bounded(async { catch_panic(work).await? }).await;
            if !outcome.as_ref().is_ok_and(AnswerStream::is_running) {
                planner.executor.moment.end();
            }
            let error = match outcome {
                Ok(stream) if stream.is_running() && role == Role::Read && self.depth == 0 => {
                    let sources = planner.inputs.sources.clone();
                    let query = Suspended::new(&self, attempts, sources, cancellation);
                    return Ok(stream.with_restart(Restart::new(query)));
                }
                Ok(stream) => return Ok(stream),
                Err(error) => error,
            };
            let is_abandoned = direct::is_abandoned();
            // Explaining an error may take long.
            direct::move_to_pool().await;
            cancellation.commit_point.reopen();
            if is_abandoned {
                cancellation.handle.watch(None);
                continue;
            }
            // Only the enclosing statement can take another moment.
            let has_lost_moment =
                self.inherited.moment.is_some() && error.is_transient() && !error.is_conflict();
            if has_lost_moment || planner.executor.has_emitted_rows.load(Ordering::Relaxed) {
                return Err(planner.inputs.locate_error(error, &planner.executor).await);
            }
            let cause = match attempts.find_cause(&error, &planner.inputs.sources, &self.session) {
                Some(cause) => cause,
                None => {
                    let mismatch = attempts.first_mismatch.take();
                    let error = final_error::explain(error, mismatch, &planner).await;
                    attempts.find_bad_file(&error).ok_or(error)?
                }
            };
            drop(planner);
            cancellation.handle.watch(None);
            if cause == Cause::Conflict {
                attempts.back_off().await;
            }
        }
    }

    /// The planner of a new attempt.
    fn begin_attempt(
        &self,
        attempts: &Attempts,
        cancellation: &Cancellation,
        timer: &PlanningTimer,
    ) -> Planner<'_> {
        let runtime = &self.session.runtime;
        attempts.files.json_samples().begin_attempt();
        let notes = Notes::default();
        attempts.widened.iter().for_each(|note| notes.add_file_note(note));
        let remote = runtime.remote();
        if remote.is_set() {
            for message in &attempts.transient_errors {
                notes.add(NoteKind::Restarted, format!("the statement started again: {message}"));
            }
        }
        let mut executor = Executor {
            bounds: cancellation.attach(runtime.bounds()).with_notes(&notes),
            notes,
            cancellation: cancellation.clone(),
            timer: timer.clone(),
            started: attempts.started,
            remote: remote.for_statement(&attempts.statement.text, attempts.statement.index),
            files: attempts.files.clone(),
            moment: self
                .inherited
                .moment
                .clone()
                .unwrap_or_else(|| attempts.findings.begin_moment()),
            ..Executor::new(runtime)
        };
        executor.cancellation.commit_point.fail_on_doubts(&executor.doubts);
        let options = &runtime.engine().options;
        if options.has_fatal_notes {
            options.allowed_notes.iter().for_each(|kind| executor.notes.allow(*kind));
            executor.cancellation.commit_point.fail_on_warnings(&executor.notes);
        }
        executor.storage.streams = Some(Arc::clone(&attempts.streams));
        executor.storage.sqlite = cancellation.attach_sqlite(&executor.moment.sqlite);
        let mut planner = self.planner(executor);
        planner.ties = if runtime.settings().repeatable { Ties::All } else { Ties::OfFirstGroups };
        planner.overrides = Some(attempts.overrides.clone());
        planner.bad_files = attempts.bad_files.clone();
        planner.bad_files.begin_attempt();
        planner.shows_result = self.depth == 0 && cancellation.handle.output_file().is_none();
        planner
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
