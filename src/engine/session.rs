//! A session: the path of a statement on one screen.
//!
//! ```text
//! parse -> refuse -> parameters -> bind -> open datasets -> spell -> plan -> optimise -> run
//!    ^                                                                                |
//!    +-------- a value did not fit the type guessed for its column: read it wider ----+
//! ```

use std::collections::{BTreeMap, HashMap};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::Schema;
use datafusion::catalog::{MemTable, TableProvider};
use datafusion::common::TableReference;
use datafusion::datasource::sink::DataSinkExec;
use datafusion::execution::session_state::{SessionState, SessionStateBuilder};
use datafusion::logical_expr::ScalarUDF;
use datafusion::physical_plan::{ExecutionPlan, execute_stream};
use datafusion::prelude::{SessionConfig, SessionContext};
use datafusion::sql::parser::Statement as DfStatement;
use datafusion::sql::sqlparser::ast::{Query, Statement as SqlStatement};
use futures::StreamExt;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};

use super::answer::{Answer, AnswerKind, AnswerStream, Handle, Message, Running};
use super::attempt::{Attempt, guarded, outgrown, pump, relabel, unless_outgrowing, watch_over};
use super::builder::{Inner, done};
use super::cancel::Cancellation;
use super::params::Params;
use super::planning_timeout::{self, PlanningTimer};
use super::remote::Remote;
use super::settings::Settings;
use super::watch::Watch;
use crate::common::error::{Detail, ErrorCode};
use crate::common::error::{Error, ErrorKind, Place, Result, TypeMismatch, nearest};
use crate::common::notes::{FileNote, NoteTag};
use crate::common::notes::{NoteKind, Notes};
use crate::common::units::{format_bytes, format_counted};
use crate::dataset::LayoutCache;
use crate::dataset::file_selection::FileSelection;
use crate::dataset::listing::StorageContext;
use crate::dataset::options::ReadOptions;
use crate::dataset::schema_merge::read_wider;
use crate::exec::progress::RemoteProgress;
use crate::explain::stages;
use crate::formats::source_file::SourceFile;
use crate::functions::registry::{self, FunctionDoc};
use crate::functions::string::slice;
use crate::functions::{self, operators};
use crate::optimizer;
use crate::optimizer::PlanTarget;
use crate::optimizer::logical::tie_break::Ties;
use crate::sql::binder::tables;
use crate::sql::binder::tables::Source;
use crate::sql::macros::Macros;
use crate::sql::parser::{ExplainView, Parsed};
use crate::sql::statement::prepare::Prepared;
use crate::sql::{complexity_limits, error_span, macros, type_planner, unsupported};
use crate::storage::object_store::Objects;

/// Up to so many rows, shared among the tasks, one of them builds the table of a hash join for all.
const SHARED_BUILD_ROWS_MAX: usize = 4_000_000;
/// What such a row is taken to be long.
const SHARED_BUILD_ROW_BYTES: usize = 32;
/// Batches that may wait for a slow reader.
const BATCHES_WAITING_MAX: usize = 4;
/// How often a statement is run again because a guessed type was too narrow.
const WIDENINGS_MAX: usize = 200;
/// How often a statement is run again because files changed under it.
const CHANGES_MAX: usize = 5;

/// Tables, views and settings that last from statement to statement. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Session {
    pub(super) shared: Arc<Shared>,
    /// Whether it keeps partial aggregates wherever there is a folder for them, whatever the setting.
    pub(super) reuses: bool,
    /// Statements around those that it runs.
    pub(super) depth: usize,
}

pub(super) struct Shared {
    /// Dropped before the engine, whose files it may still hold.
    pub(super) context: SessionContext,
    pub(super) engine: Arc<Inner>,
    /// Views by lower-case name: their locations are opened anew by each statement.
    pub(super) views: Mutex<BTreeMap<String, Query>>,
    pub(super) macros: Mutex<Macros>,
    /// Prepared statements by lower-case name.
    pub(super) prepared: Mutex<HashMap<String, Prepared>>,
    pub(super) layouts: LayoutCache,
    /// What did not fit, by location: guessed types stay wide once they had to be.
    pub(super) misfits: Mutex<HashMap<String, Vec<ObservedMismatch>>>,
    /// How locations were read last where rows could be left out: what `rejects` is about.
    pub(super) rejecting: Mutex<HashMap<Vec<String>, ReadOptions>>,
    /// Where statements run.
    pub(super) remote: Mutex<Remote>,
    /// Whether functions were added, of which nothing is known.
    pub(super) has_own_functions: AtomicBool,
}

impl std::fmt::Debug for Shared {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Session")
    }
}

/// One parsed statement.
#[derive(Debug, Clone)]
pub struct Statement {
    pub(super) parsed: DfStatement,
    pub(super) view: ExplainView,
    pub(super) summarize: bool,
    /// The text that it stands in, which places of errors refer to.
    pub(super) text: Arc<str>,
    /// Its share of the time that the text took to parse.
    pub(super) parsed_in: std::time::Duration,
}

impl Statement {
    /// Whether it is a SUMMARIZE.
    pub fn is_summary(&self) -> bool {
        self.summarize
    }

    /// Whether its answer is how many rows it has written, and not what someone has asked for.
    pub fn gives_count(&self) -> bool {
        match &self.parsed {
            DfStatement::CopyTo(copy) => {
                !copy.options.iter().any(|(name, _)| name.eq_ignore_ascii_case("return_stats"))
            }
            DfStatement::Statement(statement) => matches!(
                statement.as_ref(),
                SqlStatement::Delete(_)
                    | SqlStatement::Insert(_)
                    | SqlStatement::Truncate(_)
                    | SqlStatement::Update(_)
            ),
            _ => false,
        }
    }

    /// Whether its answer is rows that someone may want to keep, and not only that it is done.
    pub fn gives_rows(&self) -> bool {
        let DfStatement::Statement(statement) = &self.parsed else {
            return !matches!(self.parsed, DfStatement::CreateExternalTable(_));
        };
        !matches!(
            statement.as_ref(),
            SqlStatement::AlterTable(_)
                | SqlStatement::CreateFunction(_)
                | SqlStatement::CreateMacro { .. }
                | SqlStatement::CreateTable(_)
                | SqlStatement::CreateView(_)
                | SqlStatement::Deallocate { .. }
                | SqlStatement::Drop { .. }
                | SqlStatement::DropFunction(_)
                | SqlStatement::Prepare { .. }
                | SqlStatement::Set(_)
        )
    }
}

impl std::fmt::Display for Statement {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}", self.parsed)
    }
}

/// What can be read only once cannot be read again.
pub(super) fn reads_stdin(sources: &[Source]) -> bool {
    sources.iter().flat_map(|source| &source.locations).any(|location| location == "stdin")
}

impl Session {
    pub(super) fn new(engine: Arc<Inner>) -> Self {
        let context = SessionContext::new_with_state(state(&engine));
        let remote = Mutex::new(engine.options.remote.clone());
        Session {
            reuses: false,
            depth: 0,
            shared: Arc::new(Shared {
                engine,
                remote,
                context,
                views: Mutex::default(),
                macros: Mutex::default(),
                prepared: Mutex::default(),
                layouts: LayoutCache::default(),
                misfits: Mutex::default(),
                rejecting: Mutex::default(),
                has_own_functions: AtomicBool::new(false),
            }),
        }
    }

    /// Reads all statements of a text.
    ///
    /// # Errors
    /// When the text is not SQL, or uses a clause that is not supported.
    pub fn parse(&self, sql: &str) -> Result<Vec<Statement>> {
        let started = std::time::Instant::now();
        complexity_limits::check_len(sql, self.settings().planning_limit)?;
        crate::sql::parser::with_stack(|| {
            let statements = crate::sql::parser::parse(sql)?;
            for parsed in &statements {
                unsupported::check(&parsed.statement)
                    .map_err(|error| error_span::placed(error, sql))?;
            }
            let text: Arc<str> = sql.into();
            let parsed_in = started.elapsed().div_f64(statements.len().max(1) as f64);
            let statements = statements.into_iter();
            Ok(statements
                .map(|Parsed { statement: parsed, view, summarize }| Statement {
                    parsed,
                    view,
                    summarize,
                    text: Arc::clone(&text),
                    parsed_in,
                })
                .collect())
        })
    }

    /// Runs statements and returns the answer of the last one; see [`super::Engine::query`].
    ///
    /// # Errors
    /// When a statement fails; those before it have run.
    pub fn query(&self, sql: &str) -> Result<Answer> {
        self.query_with(sql, &Params::new())
    }

    /// [`Session::query`] with parameters.
    ///
    /// # Errors
    /// As [`Session::query`], and when a parameter has no value.
    pub fn query_with(&self, sql: &str, params: &Params) -> Result<Answer> {
        self.query_stream(sql, params, &Handle::default())?.collect_all()
    }

    /// Runs all statements but the last to their end and streams the last one's answer.
    ///
    /// # Errors
    /// When a statement fails before its first row; later errors come out of the stream.
    pub fn query_stream(
        &self,
        sql: &str,
        params: &Params,
        cancel: &Handle,
    ) -> Result<AnswerStream> {
        pollster::block_on(self.query_stream_async(sql, params, cancel))
    }

    /// [`Session::query_with`] for async code.
    ///
    /// # Errors
    /// As [`Session::query_with`].
    pub async fn query_async(&self, sql: &str, params: &Params) -> Result<Answer> {
        self.query_stream_async(sql, params, &Handle::default()).await?.collect_async().await
    }

    /// [`Session::query_stream`] for async code.
    ///
    /// # Errors
    /// As [`Session::query_stream`].
    pub async fn query_stream_async(
        &self,
        sql: &str,
        params: &Params,
        cancel: &Handle,
    ) -> Result<AnswerStream> {
        let mut statements = self.parse(sql)?;
        let Some(last) = statements.pop() else {
            return Err(Error::sql("no statement given").hint("try: SELECT 42"));
        };
        for statement in statements {
            self.start(statement, params.clone(), cancel.clone()).await?.collect_async().await?;
        }
        self.start(last, params.clone(), cancel.clone()).await
    }

    /// Runs one statement for a thread; see [`Session::start`].
    ///
    /// # Errors
    /// As [`Session::start`].
    pub fn run(
        &self,
        statement: &Statement,
        params: &Params,
        cancel: &Handle,
    ) -> Result<AnswerStream> {
        pollster::block_on(self.start(statement.clone(), params.clone(), cancel.clone()))
    }

    /// Answers a statement now, and again whenever files that it reads arrive, change or go; looks
    /// after them at this interval. One that reads no files answers again after each interval.
    ///
    /// # Errors
    /// When the text is not one statement.
    pub fn watch(
        &self,
        sql: &str,
        params: &Params,
        every: Duration,
        handle: &Handle,
    ) -> Result<Watch> {
        let mut statements = self.parse(sql)?;
        match (statements.pop(), statements.is_empty()) {
            (Some(statement), true) => {
                let is_by_time = self.sources(&statement, params)?.is_empty();
                // Only new files are to be read.
                let session = Session { reuses: true, ..self.clone() };
                let (params, handle) = (params.clone(), handle.clone());
                Ok(Watch::new(session, statement, params, every, handle, is_by_time))
            }
            _ => Err(Error::sql("only one statement can be watched")
                .hint("subqueries and WITH make one of many")),
        }
    }

    /// What a statement reads.
    pub(super) fn sources(&self, statement: &Statement, params: &Params) -> Result<Vec<Source>> {
        let mut parsed = statement.parsed.clone();
        self.bind_params(&mut parsed, params)?;
        self.expand_macros(&mut parsed)?;
        self.bind(&mut parsed)
    }

    /// The object stores that its locations and results may lie in.
    pub fn objects(&self) -> &Objects {
        &self.places().objects
    }

    /// Whether an answer may be written to a path or URL.
    ///
    /// # Errors
    /// When it lies outside the folders that statements are confined to.
    pub fn check_target(&self, target: &std::path::Path) -> Result<()> {
        self.places().roots.check_target(target)
    }

    /// Starts a file for an answer.
    #[cfg(feature = "shell")]
    pub(crate) fn output(&self, target: &std::path::Path) -> Result<crate::output::OutputFile> {
        crate::output::OutputFile::create(target, self.objects(), self.roots())
    }

    /// The folders that statements are confined to.
    #[cfg(feature = "shell")]
    pub(crate) fn roots(&self) -> &crate::storage::sandbox::Sandbox {
        &self.places().roots
    }

    /// About how long a row group of Parquet may get: it is held in memory until it is whole.
    pub(crate) fn row_group_len_max_bytes(&self) -> usize {
        (self.shared.engine.options.memory_bytes() / 8).max(1 << 20)
    }

    /// Where locations are looked up.
    pub(super) fn places(&self) -> &StorageContext {
        &self.shared.engine.options.places
    }

    /// Starts one statement; returns once its first rows are there, or its error.
    ///
    /// # Errors
    /// When it cannot be planned, or fails before its first row.
    pub async fn start(
        &self,
        statement: Statement,
        params: Params,
        cancel: Handle,
    ) -> Result<AnswerStream> {
        let text = Arc::clone(&statement.text);
        let clock = PlanningTimer::after_parsing(
            statement.parsed_in,
            self.settings().planning_limit,
            cancel.clone(),
        );
        let stop = Cancellation::new(cancel, self.shared.engine.options.timeout);
        let (session, bounds) = (self.clone(), (stop.clone(), clock.clone()));
        let work =
            async move { session.until_first_rows(statement, &params, &bounds.0, &bounds.1).await };
        let engine = Arc::clone(&self.shared.engine);
        // It may hear of nothing for a while; whoever waits for it need not wait along.
        let work = async move {
            let error = tokio::select! {
                biased;
                done = engine.spawn(guarded(work)) => return done?,
                error = stop.after(clock.given_up()) => error,
                error = stop.unheeded() => error,
                error = stop.after(outgrown(&engine)) => {
                    stop.ask().await;
                    error
                }
            };
            engine.workers.leave();
            Err(error)
        };
        let started = done(self.shared.engine.workers.wait(work)).await?;
        started
            .and_then(|started| started)
            .map_err(|error| error_span::placed(self.with_nearest_table(error), &text))
    }

    /// A hint at the table or table function that may have been meant, or at the calls that a function has.
    fn with_nearest_table(&self, error: Error) -> Error {
        let Some(name) = error.subjects().next().map(str::to_string) else { return error };
        let name = name.as_str();
        if error.has_detail(&Detail::TableFunction) {
            let all = tables::TABLE_FUNCTIONS;
            return match nearest(name, all) {
                Some(nearest) => error.hint(format!("did you mean {nearest}?")),
                None => error.hint(format!("there are {}", all.join(", "))),
            };
        }
        if error.code() == ErrorCode::UndefinedFunction {
            let macros = self.shared.macros.lock();
            let mut same = macros.keys().filter(|(known, _)| known.eq_ignore_ascii_case(name));
            if let Some((_, count)) = same.next() {
                let arguments = format_counted(*count as u64, "argument");
                return Error::sql(format!("`{name}` takes {arguments}"));
            }
            drop(macros);
            let signatures = self.function_signatures();
            let known = signatures.iter().filter(|(known, _)| known.eq_ignore_ascii_case(name));
            let calls: Vec<&str> = known.map(|(_, call)| call.as_str()).collect();
            return match calls[..] {
                [] => error,
                _ => {
                    Error::sql(format!("`{name}` takes other arguments")).hint(calls.join(", or "))
                }
            };
        }
        let names = self.table_names();
        let missing = (error.code() == ErrorCode::UndefinedTable).then_some(name);
        match missing.and_then(|name| nearest(name, names.iter().map(String::as_str))) {
            Some(nearest) => error.hint(format!("did you mean {nearest}?")),
            None => error,
        }
    }

    pub(super) fn settings(&self) -> Settings {
        let config = self.shared.context.copied_config();
        config.options().extensions.get::<Settings>().cloned().unwrap_or_default()
    }

    async fn until_first_rows(
        self,
        statement: Statement,
        params: &Params,
        stop: &Cancellation,
        clock: &PlanningTimer,
    ) -> Result<AnswerStream> {
        let started = std::time::Instant::now();
        let mut widened: Vec<FileNote> = Vec::new();
        let mut misfit: Option<Error> = None;
        let Settings { frugal: mut uses_spill_plan, repeatable, .. } = self.settings();
        let mut sorts_joins = uses_spill_plan;
        let mut change_count = 0;
        let seen = FileSelection::default();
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
                sorts_joins,
                uses_spill_plan,
                ties: if repeatable { Ties::All } else { Ties::OfFirstGroups },
                clock,
                remote,
                ..Attempt::default()
            };
            let work = guarded(self.attempt(&statement, params, &mut attempt));
            let error = match stop.bounded(async { work.await? }).await {
                Ok(stream) => return Ok(stream),
                Err(error) => error,
            };
            stop.gate.come_back();
            if attempt.has_given_rows {
                return Err(attempt.located(error, &self.shared.engine).await);
            }
            if seen.sees_more_after(&error) {
                continue;
            }
            // What does not fit into memory is tried in a way that spills; joins that are not at fault hash once more.
            if error.code() == ErrorCode::OutOfMemory
                && !sorts_joins
                && !reads_stdin(&attempt.sources)
            {
                sorts_joins = uses_spill_plan || error.has_detail(&Detail::Join);
                uses_spill_plan = true;
                // A plan holds the tables of its joins, and tasks take a moment to notice that they are given up.
                attempt.stop.handle.watch(None);
                tokio::time::sleep(planning_timeout::GRACE).await;
                continue;
            }
            if error.is_transient() && change_count < CHANGES_MAX && !reads_stdin(&attempt.sources)
            {
                change_count += 1;
                continue;
            }
            match self.learn(&error, &attempt.sources) {
                Some(note) if widened.len() < WIDENINGS_MAX => {
                    widened.push(note);
                    misfit.get_or_insert(error);
                }
                _ => {
                    let error =
                        first_cause(attempt.located(error, &self.shared.engine).await, misfit);
                    return Err(with_readings(error, &attempt.notes));
                }
            }
        }
    }

    /// Remembers the value that did not fit, so that the next attempt reads its column wider.
    fn learn(&self, error: &Error, sources: &[Source]) -> Option<FileNote> {
        let misfit = error.type_mismatch()?;
        let source = sources.iter().find(|source| source.id == misfit.dataset)?;
        if reads_stdin(std::slice::from_ref(source)) {
            return None;
        }
        let met = ObservedMismatch {
            column: misfit.column.to_lowercase(),
            text: misfit.text.clone(),
            file: self.store_mismatch(error, source, misfit),
        };
        let mut known = self.shared.misfits.lock();
        known.entry(source_key(source)).or_default().push(met);
        let place = error.place().map_or_else(String::new, |place| format!(" at {place}"));
        let message = format!("{}{place}", read_wider(&misfit.column, &misfit.text));
        let tag = NoteTag::TypeMismatch(misfit.column.to_lowercase());
        Some(FileNote::tagged(NoteKind::Widened, tag, message))
    }

    /// Tells the cache, so that later processes need not try in vain either; gives the file.
    fn store_mismatch(
        &self,
        error: &Error,
        source: &Source,
        misfit: &TypeMismatch,
    ) -> Option<SourceFile> {
        let Some(Place::File { path, .. }) = error.place() else { return None };
        let file = if crate::storage::object_store::shown(path) != *path {
            // A file whose address is not to be kept anywhere.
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

    async fn attempt(
        &self,
        statement: &Statement,
        params: &Params,
        attempt: &mut Attempt,
    ) -> Result<AnswerStream> {
        // The thread's other tasks go on meanwhile.
        let planned = tokio::task::block_in_place(|| {
            // Some statements run queries while they are planned.
            let stop = attempt.stop.clone();
            tokio::runtime::Handle::current()
                .block_on(stop.bounded(Box::pin(self.plan(statement, params, attempt))))
        })?;
        if !attempt.stop.gate.is_passed() {
            attempt.clock.check()?;
        }
        attempt.seen.settle();
        let (sender, receiver) = mpsc::channel(BATCHES_WAITING_MAX);
        let answer = |schema, kind| AnswerStream {
            schema,
            kind,
            notes: attempt.notes.clone(),
            cancel: attempt.stop.handle.clone(),
            receiver,
            done: false,
        };
        let Some(physical) = planned.plan else {
            for batch in planned.ready {
                // Fits: plans and settings are one batch.
                let _ = sender.try_send(Message::Batch(batch));
            }
            let _ = sender.try_send(Message::End);
            return Ok(answer(planned.schema, planned.kind));
        };
        let (schema, context) = (Arc::clone(&planned.schema), self.shared.context.task_ctx());
        let placed = self.placed(physical, attempt).await?;
        let may_begin_anew = !attempt.uses_spill_plan
            && !reads_stdin(&attempt.sources)
            && !placed.is::<DataSinkExec>();
        let batches = execute_stream(placed, context)?.map(move |batch| {
            let batch = batch.map_err(Error::from)?;
            relabel(&batch, &schema)
        });
        let mut batches = match may_begin_anew {
            true => unless_outgrowing(batches.boxed(), &self.shared.engine),
            false => batches.boxed(),
        };
        if let Some(target) = planned.target {
            // Nothing is out before the file is whole, so that any error can still be cured.
            // Rows in a pipe are the answer: no count follows them.
            let kind = if target.is_stdout() { AnswerKind::Done } else { planned.kind };
            let mut batches = batches.peekable();
            if target.is_pipe() {
                // It would get its header before any row.
                if let Some(Err(error)) = std::pin::Pin::new(&mut batches).peek().await {
                    return Err(error.clone());
                }
                attempt.has_given_rows = true;
            }
            let written = target
                .with_row_groups_of(self.row_group_len_max_bytes())
                .write(planned.schema, attempt, batches)
                .await?;
            self.shared.engine.keep_what_was_learned();
            let schema = written.schema();
            let _ = sender.try_send(Message::Batch(written));
            let _ = sender.try_send(Message::End);
            return Ok(answer(schema, kind));
        }
        // Errors that can still be cured come before the first row.
        let first = batches.next().await.transpose()?;
        let engine = Arc::clone(&self.shared.engine);
        let (running, ended) = oneshot::channel();
        let watch = watch_over(sender.clone(), attempt.stop.clone(), ended, Arc::clone(&engine));
        drop(self.shared.engine.workers.wait(watch));
        let pump = pump(first, batches, sender, attempt.clone(), engine);
        drop(self.shared.engine.spawn(async move {
            pump.await;
            drop(running);
        }));
        Ok(answer(planned.schema, planned.kind))
    }

    /// A plan that is about to run: allowed, watched for its progress, and sent to a cluster if there is one.
    pub(super) async fn placed(
        &self,
        physical: Arc<dyn ExecutionPlan>,
        attempt: &Attempt,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        self.check_scan(&physical)?;
        let elsewhere = RemoteProgress::default();
        attempt.stop.handle.watch(Some(Running {
            plan: Arc::clone(&physical),
            notes: attempt.notes.clone(),
            memory: Arc::clone(self.shared.context.task_ctx().memory_pool()),
            started: attempt.started,
            elsewhere: elsewhere.clone(),
        }));
        attempt.remote.placed(physical, &attempt.notes, &elsewhere).await
    }

    /// Refuses a plan that would read more from files than is allowed.
    pub(super) fn check_scan(&self, plan: &Arc<dyn ExecutionPlan>) -> Result<()> {
        let of_engine = self.shared.engine.options.max_scan_bytes;
        let of_session = self.settings().max_scan_bytes;
        // A statement may ask for less, and not for more.
        let Some(max) = of_session.into_iter().chain(of_engine).min() else { return Ok(()) };
        let graph = stages::split(plan, false);
        let scans = || graph.stages.iter().flat_map(|stage| &stage.scans);
        let len_bytes: u64 = scans().map(|scan| scan.len_bytes).sum();
        if len_bytes <= max {
            return Ok(());
        }
        let file_count: usize = scans().map(|scan| scan.file_count).sum();
        let (len, max) = (format_bytes(len_bytes), format_bytes(max));
        let files = format_counted(file_count as u64, "file");
        let message = format!("the statement would read {len} in {files}, and {max} is allowed");
        Err(Error::new(ErrorKind::Limit, message)
            .hint("filter on a partition key, or allow more: --max-scan-bytes 10GB"))
    }

    /// Names of tables and views, sorted.
    pub fn table_names(&self) -> Vec<String> {
        let views = self.shared.views.lock();
        let mut names: Vec<String> = views.keys().cloned().collect();
        let default = self.shared.context.catalog("datafusion");
        if let Some(schema) = default.and_then(|catalog| catalog.schema("public")) {
            names.extend(schema.table_names());
        }
        names.sort();
        names
    }

    /// Names of all prepared statements, sorted.
    pub(crate) fn prepared_names(&self) -> Vec<String> {
        let mut names: Vec<String> = self.shared.prepared.lock().keys().cloned().collect();
        names.sort();
        names
    }

    /// Names of all functions with their calls, such as `round(numeric [, decimals])`, sorted.
    pub fn function_signatures(&self) -> Vec<(String, String)> {
        let state = self.shared.context.state();
        let built_in = registry::describe(&state).into_iter().map(|doc| (doc.name, doc.syntax));
        let mut signatures: BTreeMap<String, String> = built_in.collect();
        signatures.extend(macros::signatures(&self.shared.macros.lock()));
        signatures.into_iter().collect()
    }

    /// The description of every function except the user's macros, sorted by name.
    pub(crate) fn function_docs(&self) -> Vec<FunctionDoc> {
        registry::describe(&self.shared.context.state())
    }

    /// The columns of a query's result; none if it cannot be planned.
    ///
    /// Of locations of many files only a sample is looked at, so that the answer comes at once.
    pub fn column_names(&self, query: &str) -> Vec<String> {
        let parsed = self.parse(&format!("SELECT * FROM ({query}) LIMIT 0"));
        let Some(statement) = parsed.ok().and_then(|mut statements| statements.pop()) else {
            return Vec::new();
        };
        let session = self.clone();
        let work = async move {
            let mut attempt = Attempt { seen: FileSelection::glance(), ..Attempt::default() };
            let params = Params::new();
            tokio::task::block_in_place(|| {
                let planned = session.plan(&statement, &params, &mut attempt);
                tokio::runtime::Handle::current().block_on(planned).map(|planned| planned.schema)
            })
        };
        let schema = pollster::block_on(self.shared.engine.spawn(guarded(work)));
        schema.ok().and_then(Result::ok).and_then(Result::ok).map_or_else(Vec::new, |schema| {
            schema.fields().iter().map(|field| field.name().clone()).collect()
        })
    }

    /// The executors of the cluster that statements run on; None if they run here.
    ///
    /// # Errors
    /// When the scheduler cannot be reached.
    #[cfg(feature = "cluster")]
    pub fn members(&self) -> Result<Option<Vec<crate::cluster::Member>>> {
        let remote = self.shared.remote.lock().clone();
        let Some(cluster) = remote.cluster else { return Ok(None) };
        let members = async move { cluster.members().await };
        pollster::block_on(self.shared.engine.spawn(members))?.map(Some)
    }

    /// Runs statements on a cluster from now on, or here again; see [`super::EngineBuilder::cluster`].
    ///
    /// # Errors
    /// When the text is no address, or the scheduler cannot be reached.
    #[cfg(feature = "cluster")]
    pub fn connect(&self, address: Option<&str>) -> Result<Vec<crate::cluster::Member>> {
        let cluster = address.map(crate::cluster::Cluster::new).transpose()?;
        let remote = || self.shared.remote.lock();
        let key = remote().key.clone();
        let cluster = cluster.map(|cluster| cluster.with_key(key.clone()));
        let before = std::mem::replace(&mut *remote(), Remote { cluster, key });
        match self.members() {
            Ok(members) => Ok(members.unwrap_or_default()),
            Err(error) => {
                *remote() = before;
                Err(error)
            }
        }
    }

    /// The scheduler that statements go to; None if they run here.
    pub fn cluster_address(&self) -> Option<String> {
        #[cfg(feature = "cluster")]
        if let Some(cluster) = &self.shared.remote.lock().cluster {
            return Some(cluster.address().to_string());
        }
        None
    }

    /// What `~` stands for in locations.
    pub fn home(&self) -> Option<PathBuf> {
        self.places().home.clone()
    }

    /// Makes a name for a location, as `CREATE VIEW name AS SELECT * FROM 'location'` does.
    ///
    /// # Errors
    /// When the location cannot be read.
    pub fn register(&self, name: &str, location: &str) -> Result<()> {
        let location = crate::common::units::quote_literal(location);
        let name = crate::sql::ast::build::name(name);
        let sql = format!("CREATE OR REPLACE VIEW {name} AS SELECT * FROM {location}");
        self.query(&sql).map(drop)
    }

    /// Makes a table of batches that share a schema.
    ///
    /// # Errors
    /// When they do not.
    pub fn register_batches(&self, name: &str, batches: Vec<RecordBatch>) -> Result<()> {
        let schema = batches.first().map_or_else(|| Arc::new(Schema::empty()), RecordBatch::schema);
        let table = MemTable::try_new(schema, vec![batches])?;
        self.register_table(name, Arc::new(table))
    }

    /// Makes a table of anything that DataFusion can scan.
    ///
    /// # Errors
    /// When a table of that name exists.
    pub fn register_table(&self, name: &str, table: Arc<dyn TableProvider>) -> Result<()> {
        self.shared.context.register_table(TableReference::bare(name), table)?;
        Ok(())
    }

    /// Forgets a table that was registered; nothing happens if there is none of that name.
    pub fn deregister(&self, name: &str) {
        let _ = self.shared.context.deregister_table(TableReference::bare(name));
    }

    /// Adds a scalar function.
    pub fn register_udf(&self, function: ScalarUDF) {
        self.shared.has_own_functions.store(true, Ordering::Relaxed);
        self.shared.context.register_udf(function);
    }
}

/// An error about the type of a text, with what was said of columns that hold numbers or dates and are read as text.
fn with_readings(error: Error, notes: &Notes) -> Error {
    let has_string = error.kind() == ErrorKind::Sql && error.has_detail(&Detail::StringOperand);
    let readings = if has_string { notes.tagged(&NoteTag::ReadAsString) } else { Vec::new() };
    readings.into_iter().take(2).fold(error, |error, note| error.hint(note.message))
}

/// A value that did not fit the type of its column, and the file that had it.
#[derive(Debug)]
pub(super) struct ObservedMismatch {
    pub(super) column: String,
    pub(super) text: String,
    file: Option<SourceFile>,
}

impl ObservedMismatch {
    /// Whether the file may still have it.
    pub(super) fn is_there(&self) -> bool {
        let Some((file, path)) = self.file.as_ref().and_then(|file| Some((file, file.path()?)))
        else {
            return true;
        };
        std::fs::metadata(path).is_ok_and(|metadata| {
            SourceFile::local("", path.to_path_buf(), &metadata).state() == file.state()
        })
    }
}

/// What fails because a column had to be read wider is told as the value that did not fit.
fn first_cause(error: Error, misfit: Option<Error>) -> Error {
    let is_of_types = error.kind() == ErrorKind::Sql || error.has_detail(&Detail::StringOperand);
    match misfit {
        Some(misfit) if is_of_types => match misfit.place() {
            // Other formats leave out no rows.
            Some(Place::File { path, .. }) if misfit.has_detail(&Detail::RejectableRow) => {
                let hint =
                    format!("to leave such rows out: read_csv('{path}', on_error => 'reject')");
                misfit.hint(hint)
            }
            _ => misfit,
        },
        _ => error,
    }
}

/// The state of a new session: our rules, our functions, our defaults.
fn state(engine: &Inner) -> SessionState {
    let mut config = SessionConfig::new()
        .with_information_schema(true)
        .with_target_partitions(engine.options.thread_count());
    if let Some(rows) = engine.options.batch_rows {
        config = config.with_batch_size(rows);
    }
    config = config.with_option_extension(Settings {
        reuse: engine.options.reuse,
        max_scan_bytes: engine.options.max_scan_bytes,
        ..Settings::default()
    });
    // What groups rows learns from it which texts are the same.
    config = config.with_extension(Arc::new(engine.column_cache.clone()));
    let options = config.options_mut();
    // Decimal literals are exact.
    options.sql_parser.parse_float_as_decimal = true;
    // The greatest values come first where they are asked for, and not those that nobody knows.
    options.sql_parser.default_null_ordering = "nulls_last".to_string();
    options.sql_parser.collect_spans = true;
    // What has a zone is an instant, also where none is named.
    options.execution.time_zone = Some(type_planner::UTC.to_string());
    // Files dealt by a partition key spare the exchange at any number of tasks.
    options.optimizer.subset_repartition_threshold = 1;
    // What a sort keeps back for merging what it spilled must leave it room to sort.
    let share = engine.options.memory_bytes() / (16 * engine.options.thread_count());
    let reserved = &mut options.execution.sort_spill_reservation_bytes;
    *reserved = share.min(*reserved);
    // Building a hash table alone takes less than sending both sides to where it is built by all.
    let shared_build = SHARED_BUILD_ROWS_MAX / engine.options.thread_count();
    options.optimizer.hash_join_single_partition_threshold_rows = shared_build;
    options.optimizer.hash_join_single_partition_threshold = shared_build * SHARED_BUILD_ROW_BYTES;
    // The planner takes some columns of outer joins for free of NULLs, and would refuse its own plan.
    options.execution.skip_physical_aggregate_schema_check = true;
    // Keys of a short range are looked up by position (measured in benches/README.md).
    options.execution.perfect_hash_join_small_build_threshold = 4_000_000;
    options.execution.perfect_hash_join_min_key_density = 0.04;
    options.explain.show_statistics = false;
    let purpose = if engine.options.plain_plans { PlanTarget::Plain } else { PlanTarget::Local };
    let mut builder = SessionStateBuilder::new()
        .with_config(config)
        .with_runtime_env(Arc::clone(&engine.environment))
        .with_default_features()
        .with_type_planner(Arc::new(type_planner::SqlTypePlanner))
        .with_analyzer_rules(optimizer::analyzers())
        .with_optimizer_rules(optimizer::logical(purpose))
        .with_physical_optimizer_rules(optimizer::physical(purpose));
    // Before those that take all slices for slices of lists.
    let planners = builder.expr_planners().get_or_insert_default();
    planners.insert(0, Arc::new(slice::StringSlicePlanner));
    planners.insert(0, Arc::new(operators::OperatorPlanner));
    let mut context = SessionContext::new_with_state(builder.build());
    functions::register(&mut context);
    context.state()
}

/// What identifies a location with its options from statement to statement.
pub(super) fn source_key(source: &Source) -> String {
    format!("{:?} {:?}", source.locations, source.options.format)
}
