//! A session: the entry points that parse and run statements.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::ThreadId;
use std::time::Duration;

use datafusion::arrow::datatypes::FieldRef;
use swath_common::error::{Error, Result};
use swath_dataset::inspect::file_selection::FileSelection;
use swath_sql::complexity_limits;
use swath_sql::params::Params;
use swath_sql::statement::transaction::IsolationLevel;
use swath_storage::object_store::Objects;

use super::catalog::session_catalog::SessionCatalog;
use super::catalog::shared::SharedRegistry;
use super::catalog::stored::Catalog;
use super::catalog::transaction::TransactionStatus;
use super::planner::opener::DatasetOpener;
use super::planner::resolve::Resolver;
use super::planner::scope::Scope;
use super::planner::statement::{Statement, note_unused_parameters};
use super::results::answer::{Answer, AnswerStream};
use super::runner::{Runner, SessionParts};
use super::runtime::batches::catch_panic;
use super::runtime::executor::Executor;
use super::runtime::handle::Handle;
#[cfg(feature = "cluster")]
use super::runtime::remote::Remote;
use super::runtime::session_options::SessionOptions;
use super::runtime::session_runtime::SessionRuntime;
use super::runtime::shared::{Inner, block_on};
use super::statements::dispatch;
use super::statements::effect::{Effect, effect_of};
use super::watch::Watch;

/// Tables, views and settings that persist between statements. Cheap to clone.
///
/// A session has its own settings and temporary objects, and shares the catalog, threads, memory
/// limit and caches of its engine.
///
/// Its clones share one transaction. A blocking write that joins the transaction of another thread
/// gets the note `shared_transaction`. `BEGIN` and `COMMIT` wait for the running writes of the
/// session, and `ROLLBACK` cancels them.
///
/// # Start with these
///
/// | Method | Use |
/// |---|---|
/// | [`query`](Session::query) | Run SQL and get the whole result |
/// | [`query_with`](Session::query_with) | The same with parameters |
/// | [`query_async`](Session::query_async) | The same in async code |
/// | [`query_stream`](Session::query_stream) | Read a large result in batches, or cancel a statement |
/// | [`insert`](Session::insert) | Add the program's own rows to a table |
/// | [`transaction`](Session::transaction) | Commit several statements together |
/// | [`register`](Session::register) | Give a location a name |
/// | [`register_batches`](Session::register_batches) | Query Arrow batches |
/// | [`register_table`](Session::register_table) | Query a DataFusion table |
/// | [`register_function`](Session::register_function) | Call a closure from SQL |
///
/// # The other methods
///
/// - **Run statements:** [`query_stream_async`](Session::query_stream_async),
///   [`run`](Session::run), [`start`](Session::start), [`start_on`](Session::start_on),
///   [`parse`](Session::parse), [`split`](Session::split), [`watch`](Session::watch),
///   [`compact`](Session::compact)
/// - **Inspect without running:** [`describe`](Session::describe),
///   [`describe_async`](Session::describe_async), [`describe_with`](Session::describe_with),
///   [`effect`](Session::effect), [`column_names`](Session::column_names),
///   [`table_names`](Session::table_names), [`function_signatures`](Session::function_signatures),
///   [`has_variable`](Session::has_variable)
/// - **Register tables:** [`register_reader`](Session::register_reader),
///   [`deregister`](Session::deregister), [`is_registered`](Session::is_registered),
///   [`with_table`](Session::with_table), [`with_query`](Session::with_query),
///   [`declare_enums`](Session::declare_enums),
///   [`declare_logical_types`](Session::declare_logical_types)
/// - **Register functions:** [`register_volatile_function`](Session::register_volatile_function),
///   [`register_array_function`](Session::register_array_function),
///   [`register_aggregate`](Session::register_aggregate),
///   [`register_table_function`](Session::register_table_function),
///   [`register_udf`](Session::register_udf), [`register_udaf`](Session::register_udaf),
///   [`register_udwf`](Session::register_udwf), [`register_udtf`](Session::register_udtf),
///   [`deregister_function`](Session::deregister_function)
/// - **Transactions:** [`transaction_status`](Session::transaction_status),
///   [`isolation_level`](Session::isolation_level),
///   [`default_isolation_level`](Session::default_isolation_level),
///   [`set_default_isolation_level`](Session::set_default_isolation_level),
///   [`set_lock_timeout`](Session::set_lock_timeout), [`committed_view`](Session::committed_view)
/// - **Catalogs:** [`open_catalog`](Session::open_catalog),
///   [`open_memory_catalog`](Session::open_memory_catalog),
///   [`open_catalog_of`](Session::open_catalog_of), [`has_catalog`](Session::has_catalog),
///   [`catalog_directory`](Session::catalog_directory),
///   [`catalog_cache_directory`](Session::catalog_cache_directory)
/// - **Restrictions:** [`set_read_only`](Session::set_read_only),
///   [`protect_catalog`](Session::protect_catalog), [`check_target`](Session::check_target)
/// - **Files and clusters:** [`home`](Session::home), [`objects`](Session::objects),
///   [`temporary_file`](Session::temporary_file), [`cluster_address`](Session::cluster_address),
///   `connect`, `members`
/// - **For a [binding](crate::binding):** [`sibling`](Session::sibling),
///   [`read_strings_as_bytea`](Session::read_strings_as_bytea)
#[derive(Clone)]
pub struct Session {
    /// Dropped before the engine, whose files it may still hold.
    pub(super) catalog: Arc<SessionCatalog>,
    pub(super) opener: Arc<DatasetOpener>,
    pub(super) runtime: Arc<SessionRuntime>,
    pub(super) scope: Scope,
    /// Whether this clone belongs to a [`crate::Transaction`], which any thread may use.
    pub(super) is_guarded: bool,
    /// Set if it registers tables and functions for all sessions.
    pub(super) registry: Option<Arc<SharedRegistry>>,
}

impl std::fmt::Debug for Session {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Session")
    }
}

impl Session {
    pub(super) fn new(
        engine: Arc<Inner>,
        persistent: Option<&Arc<Catalog>>,
        options: SessionOptions,
    ) -> Self {
        let runtime = Arc::new(SessionRuntime::new(engine, options));
        let catalog =
            Arc::new(SessionCatalog::new(runtime.context().clone(), runtime.engine(), persistent));
        let opener = Arc::new(DatasetOpener::new(runtime.engine()));
        Session { catalog, opener, runtime, scope: Scope::new(), is_guarded: false, registry: None }
    }

    pub(super) fn runner(&self) -> Runner {
        let Session { catalog, opener, runtime, scope, .. } = self.clone();
        Runner::new(SessionParts { catalog, opener, runtime, scope })
    }

    pub(super) fn resolver(&self) -> Resolver<'_> {
        Resolver {
            catalog: &self.catalog,
            runtime: &self.runtime,
            opener: &self.opener,
            bounds: None,
            checks_operations: false,
        }
    }

    /// Replaces the names that [`Session::with_table`] and [`Session::with_query`] have given, and
    /// applies the setting for names.
    fn scoped(&self, mut statement: Statement) -> Statement {
        statement.apply_scope(&self.scope, &self.catalog);
        self.resolver().apply_name_setting(&mut statement.parsed, statement.token_count);
        statement
    }

    /// Parses one or more statements.
    ///
    /// # Errors
    /// When the SQL has a syntax error or an unsupported clause.
    pub fn parse(&self, sql: &str) -> Result<Vec<Statement>> {
        Statement::parse_all(sql, &self.runtime)
    }

    /// Splits a script into its statements without parsing them. Each is a slice of `sql` without
    /// the semicolon and the comments around it.
    ///
    /// # Errors
    /// When a statement is too long, or a quote or comment is not closed.
    pub fn split<'a>(&self, sql: &'a str) -> Result<Vec<&'a str>> {
        complexity_limits::check_len(sql, self.runtime.settings().planning_limit)?;
        let statements = swath_sql::parser::split_statements(sql);
        if statements.is_empty() {
            // The parser reports what the tokenizer could not read.
            self.parse(sql)?;
        }
        Ok(statements)
    }

    /// Whether `SET VARIABLE` has given a value to the parameter with this key.
    pub fn has_variable(&self, name: &str) -> bool {
        self.catalog.variable(name).is_some()
    }

    /// Runs statements and returns the result of the last one, with the notes of all; see [`super::Engine::query`].
    ///
    /// # Errors
    /// When a statement fails; those before it have run.
    pub fn query(&self, sql: &str) -> Result<Answer> {
        self.query_with(sql, &Params::new())
    }

    /// [`Session::query`] with parameters. One that no statement uses gets a note.
    ///
    /// # Errors
    /// As [`Session::query`], and when a parameter has no value.
    pub fn query_with(&self, sql: &str, params: &Params) -> Result<Answer> {
        self.query_stream(sql, params, &Handle::default())?.collect_all()
    }

    /// Runs statements and streams the result of the last one.
    ///
    /// # Errors
    /// When a statement fails before its first row. Later errors come from the stream.
    pub fn query_stream(
        &self,
        sql: &str,
        params: &Params,
        cancel: &Handle,
    ) -> Result<AnswerStream> {
        block_on(self.start_script(sql, params, cancel, self.calling_thread()))
    }

    /// [`Session::query_with`] for async code. Dropping the future cancels the statement.
    ///
    /// A dropped write fails its transaction. Outside a transaction, a write that has begun to
    /// commit completes, and any other changes nothing. To have both a result and a handle, start a
    /// stream and call [`AnswerStream::collect_async`].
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
        self.start_script(sql, params, cancel, None).await
    }

    async fn start_script(
        &self,
        sql: &str,
        params: &Params,
        cancel: &Handle,
        thread: Option<ThreadId>,
    ) -> Result<AnswerStream> {
        let mut statements = self.parse(sql)?;
        let mut notes = Vec::from_iter(note_unused_parameters(&statements, params));
        let Some(last) = statements.pop() else {
            return Err(Error::sql("no statement given").hint("try: SELECT 42"));
        };
        for statement in statements {
            let stream = self.start_on(thread, statement, params.clone(), cancel.clone()).await?;
            notes.extend_from_slice(stream.collect_async().await?.notes());
        }
        let stream = self.start_on(thread, last, params.clone(), cancel.clone()).await?;
        Ok(stream.with_earlier_notes(notes))
    }

    /// The thread that identifies the caller of a blocking method. A task has none, because it
    /// moves between threads.
    fn calling_thread(&self) -> Option<ThreadId> {
        (!self.is_guarded && tokio::task::try_id().is_none()).then(|| std::thread::current().id())
    }

    /// The blocking form of [`Session::start`].
    ///
    /// # Errors
    /// As [`Session::start`].
    pub fn run(
        &self,
        statement: &Statement,
        params: &Params,
        cancel: &Handle,
    ) -> Result<AnswerStream> {
        let thread = self.calling_thread();
        block_on(self.start_on(thread, statement.copy(), params.clone(), cancel.clone()))
    }

    /// Runs a statement now, and again whenever its files are added, changed or removed, or a
    /// table that a query reads changes. They are polled at the interval `every`. A statement that
    /// reads no files runs at every interval.
    ///
    /// # Errors
    /// When the SQL is not exactly one statement.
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
                let statement = self.scoped(statement);
                let reads_no_files = self.resolver().sources(&statement, params)?.is_empty();
                let session = self.clone();
                let (params, handle) = (params.clone(), handle.clone());
                Ok(Watch::new(session, statement, params, every, handle, reads_no_files))
            }
            _ => Err(Error::sql("only one statement can be watched")
                .hint("combine them into one with subqueries or WITH")),
        }
    }

    /// The column names of a query's result, or none if it cannot be planned.
    ///
    /// Only a sample of the files of a large location is inspected, so this returns quickly.
    pub fn column_names(&self, query: &str) -> Vec<String> {
        self.column_fields(query).iter().map(|field| field.name().clone()).collect()
    }

    /// Like [`Session::column_names`], with the types.
    #[doc(hidden)]
    pub fn column_fields(&self, query: &str) -> Vec<FieldRef> {
        let parsed = self.parse(&format!("SELECT * FROM ({query}) LIMIT 0"));
        let Some(statement) = parsed.ok().and_then(|mut statements| statements.pop()) else {
            return Vec::new();
        };
        let (session, statement) = (self.clone(), self.scoped(statement));
        let work = async move {
            let executor = Executor {
                files: FileSelection::quick_sample(),
                ..Executor::new(&session.runtime)
            };
            let runner = session.runner();
            let mut planner = runner.planner(executor);
            let params = Params::new();
            tokio::task::block_in_place(|| {
                let planned = dispatch(&mut planner, &statement, &params);
                tokio::runtime::Handle::current().block_on(planned).map(|planned| planned.schema)
            })
        };
        let schema = pollster::block_on(self.runtime.engine().spawn(catch_panic(work)));
        schema
            .ok()
            .and_then(Result::ok)
            .and_then(Result::ok)
            .map_or_else(Vec::new, |schema| schema.fields().to_vec())
    }

    /// The object stores that the session reads and writes.
    pub fn objects(&self) -> &Objects {
        &self.runtime.storage().objects
    }

    /// Checks that a result may be written to a path or URL.
    ///
    /// # Errors
    /// When it is outside the allowed directories.
    pub fn check_target(&self, target: &std::path::Path) -> Result<()> {
        self.runtime.storage().sandbox.check_target(target)
    }

    /// Creates a file for a result.
    #[doc(hidden)]
    pub fn output(&self, target: &std::path::Path) -> Result<swath_output::OutputFile> {
        swath_output::OutputFile::create(target, self.objects(), self.sandbox())
    }

    /// The directories that statements are confined to.
    #[doc(hidden)]
    pub fn sandbox(&self) -> &swath_storage::sandbox::Sandbox {
        &self.runtime.storage().sandbox
    }

    /// The approximate size limit of a Parquet row group, which is held in memory until it is
    /// complete.
    #[doc(hidden)]
    pub fn row_group_len_max_bytes(&self) -> usize {
        self.runtime.row_group_len_max_bytes()
    }

    #[doc(hidden)]
    pub fn thread_count(&self) -> usize {
        self.runtime.thread_count()
    }

    /// The executors of the connected cluster, or `None` if statements run locally.
    ///
    /// # Errors
    /// When the scheduler cannot be reached.
    #[cfg(feature = "cluster")]
    pub fn members(&self) -> Result<Option<Vec<swath_cluster::Member>>> {
        let remote = self.runtime.remote();
        let Some(cluster) = remote.cluster else { return Ok(None) };
        let members = async move { cluster.members().await };
        pollster::block_on(self.runtime.engine().spawn(members))?.map(Some)
    }

    /// Connects to a cluster, or with `None` runs statements locally again; see
    /// [`super::EngineBuilder::cluster`].
    ///
    /// # Errors
    /// When the address is invalid or the scheduler cannot be reached.
    #[cfg(feature = "cluster")]
    pub fn connect(&self, address: Option<&str>) -> Result<Vec<swath_cluster::Member>> {
        let cluster = address.map(swath_cluster::Cluster::new).transpose()?;
        let key = self.runtime.remote().key;
        let cluster = cluster.map(|cluster| cluster.with_key(key.clone()));
        let before = self.runtime.replace_remote(Remote { cluster, key });
        match self.members() {
            Ok(members) => Ok(members.unwrap_or_default()),
            Err(error) => {
                self.runtime.replace_remote(before);
                Err(error)
            }
        }
    }

    /// The address of the connected scheduler, or `None` if statements run locally.
    pub fn cluster_address(&self) -> Option<String> {
        #[cfg(feature = "cluster")]
        if let Some(cluster) = &self.runtime.remote().cluster {
            return Some(cluster.address().to_string());
        }
        None
    }

    /// The directory that `~` expands to in locations.
    pub fn home(&self) -> Option<PathBuf> {
        self.runtime.storage().home.clone()
    }

    /// Starts one statement, and returns when it releases its first batch. Dropping the future
    /// cancels the statement and its handle.
    ///
    /// # Errors
    /// When it cannot be planned, or fails before its first row.
    pub async fn start(
        &self,
        statement: Statement,
        params: Params,
        cancel: Handle,
    ) -> Result<AnswerStream> {
        self.start_on(None, statement, params, cancel).await
    }

    /// [`Session::start`] for a caller that stays on one thread. Its writes get a note if another
    /// thread began their transaction.
    ///
    /// # Errors
    /// As [`Session::start`].
    pub async fn start_on(
        &self,
        thread: Option<ThreadId>,
        statement: Statement,
        params: Params,
        cancel: Handle,
    ) -> Result<AnswerStream> {
        let statement = self.scoped(statement);
        self.runner().on_thread(thread).start(statement, params, cancel).await
    }
}

impl Session {
    /// Rejects writes and `nextval` in the statements that start while this is on. Switching it off
    /// does not lift [`crate::SessionOptions::read_only`].
    pub fn set_read_only(&self, is_on: bool) {
        self.runtime.set_read_only(is_on);
    }

    /// Limits how long a write waits for each lock on a local table. By default there is no limit.
    pub fn set_lock_timeout(&self, timeout: Option<std::time::Duration>) {
        *self.runtime.lock_timeout.lock() = timeout;
    }

    /// Whether `BEGIN` has started a transaction. The clones of a session share it, and it is
    /// rolled back when the last of them is dropped.
    pub fn transaction_status(&self) -> TransactionStatus {
        self.catalog.transaction_status()
    }

    /// The level of the open transaction, if there is one.
    pub fn isolation_level(&self) -> Option<IsolationLevel> {
        self.catalog.isolation_level()
    }

    /// The level of a `BEGIN` that names none.
    pub fn default_isolation_level(&self) -> IsolationLevel {
        *self.catalog.default_level.lock()
    }

    /// Sets the level of later transactions, as `SET default_transaction_isolation` does.
    pub fn set_default_isolation_level(&self, level: IsolationLevel) {
        *self.catalog.default_level.lock() = level;
    }

    /// Rejects changes to the catalog. Temporary tables and files can still be written.
    pub fn protect_catalog(&self) {
        self.runtime.protects_catalog.store(true, Ordering::Relaxed);
    }

    /// A new session with the catalog, the settings and secrets of this one.
    #[must_use]
    pub fn sibling(&self) -> Session {
        let (options, catalog) = (self.runtime.options().clone(), self.catalog.committed_catalog());
        let sibling = Session::new(Arc::clone(self.runtime.engine()), catalog.as_ref(), options);
        sibling.runtime.copy_settings(&self.runtime);
        Session { opener: Arc::clone(&self.opener), ..sibling }
    }

    /// A read-only session with the settings and objects of this one, but without the changes of
    /// its open transaction. Tables in memory keep the rows that they have now.
    ///
    /// # Errors
    /// When a registered table cannot be opened.
    pub fn committed_view(&self) -> Result<Session> {
        let options = self.runtime.options().clone().read_only(true);
        let view = Session::new(Arc::clone(self.runtime.engine()), None, options);
        view.runtime.copy_settings(&self.runtime);
        pollster::block_on(view.catalog.copy_committed(&self.catalog))?;
        Ok(Session { opener: Arc::clone(&self.opener), scope: self.scope.clone(), ..view })
    }

    /// What a statement would change if it ran now.
    ///
    /// `nextval` counts as a read.
    pub fn effect(&self, statement: &Statement) -> Effect {
        effect_of(&self.catalog, &statement.parsed)
    }
}
