//! Sessions and statements.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use pyo3::prelude::*;
use pyo3::types::PyDict;
use swath::arrow::array::ArrayRef;
use swath::binding::{self, TransactionStep};
use swath::datafusion::catalog::TableProvider;
use swath::{Effect, Engine, EngineBuilder, TransactionStatus};

use crate::error::{call_python, exception};
use crate::frame::{Frame, copy_rows};
use crate::function::call_function;
use crate::params::to_params;
use crate::process::ProcessLocal;
use crate::stream::{self, Beginning};
use crate::table::Table;
use crate::wait::wait;

/// A Python function blocks the threads of its statement, so other statements need their own.
const THREAD_POOLS_MAX: usize = 8;

/// The settings of an engine, from a dictionary that has all of these keys.
#[derive(FromPyObject)]
#[pyo3(from_item_all)]
struct Settings {
    catalog: Option<PathBuf>,
    memory: Option<String>,
    threads: Option<usize>,
    timeout_ms: Option<u64>,
    cluster: Option<String>,
    cluster_key: Option<PathBuf>,
    spill_dir: Option<PathBuf>,
    cache_dir: Option<PathBuf>,
    home: Option<PathBuf>,
    allow_dirs: Option<Vec<PathBuf>>,
    storage_options: BTreeMap<String, String>,
}

impl Settings {
    fn build(self) -> swath::Result<Engine> {
        let mut builder = Engine::builder().credentials_from_env().thread_pools(THREAD_POOLS_MAX);
        builder = self.catalog.into_iter().fold(builder, EngineBuilder::catalog);
        builder = self.threads.into_iter().fold(builder, EngineBuilder::threads);
        builder = self.spill_dir.into_iter().fold(builder, EngineBuilder::spill_dir);
        builder = self.cache_dir.into_iter().fold(builder, EngineBuilder::cache_dir);
        builder = self.home.into_iter().fold(builder, EngineBuilder::home);
        if let Some(timeout_ms) = self.timeout_ms {
            builder = builder.timeout(Duration::from_millis(timeout_ms));
        }
        if let Some(size) = &self.memory {
            builder = builder.memory(size)?;
        }
        if let Some(path) = &self.cluster_key {
            builder = builder.cluster_key(path)?;
        }
        if let Some(address) = &self.cluster {
            builder = builder.cluster(address)?;
        }
        if let Some(directories) = &self.allow_dirs {
            builder = builder.roots(directories)?;
        }
        for (name, value) in &self.storage_options {
            builder = builder.object_store_option(name, value);
        }
        builder.build()
    }
}

/// The session of a new engine.
#[pyclass(frozen, module = "swath._swath")]
pub(crate) struct Session(ProcessLocal<swath::Session>);

#[pymethods]
impl Session {
    #[new]
    fn new(py: Python<'_>, settings: Settings) -> PyResult<Self> {
        let engine = py.detach(|| settings.build()).map_err(exception)?;
        Ok(Session(ProcessLocal::new(engine.default_session().clone())))
    }

    /// Makes the session read-only.
    fn refuse_writes(&self) -> PyResult<()> {
        self.0.get()?.set_read_only(true);
        Ok(())
    }

    /// Makes the stored tables read-only, and not temporary objects or other files.
    fn protect_catalog(&self) -> PyResult<()> {
        self.0.get()?.protect_catalog();
        Ok(())
    }

    /// A new session with the catalog and the settings of this one.
    fn sibling(&self, py: Python<'_>) -> PyResult<Self> {
        let session = self.0.get()?;
        Ok(Session(ProcessLocal::new(py.detach(|| session.sibling()))))
    }

    /// Opens the catalog of another session, or else a new one in memory.
    fn open_memory_catalog(&self, py: Python<'_>, owner: Option<&Session>) -> PyResult<()> {
        let session = self.0.get()?;
        let owner = owner.map(|owner| owner.0.get()).transpose()?;
        let open = || match owner {
            Some(owner) => session.open_catalog_of(owner),
            None => session.open_memory_catalog(),
        };
        py.detach(open).map_err(exception)
    }

    fn transaction_status(&self, py: Python<'_>) -> PyResult<&'static str> {
        let session = self.0.get()?;
        Ok(match py.detach(|| session.transaction_status()) {
            TransactionStatus::Idle => "idle",
            TransactionStatus::Changed => "changed",
            _ => "open",
        })
    }

    fn committed_view(&self, py: Python<'_>) -> PyResult<Self> {
        let session = self.0.get()?;
        let view = py.detach(|| session.committed_view()).map_err(exception)?;
        Ok(Session(ProcessLocal::new(view)))
    }

    fn parse(&self, py: Python<'_>, sql: &str) -> PyResult<Vec<Statement>> {
        let session = self.0.get()?;
        let statements = py.detach(|| session.parse(sql)).map_err(exception)?;
        Ok(statements.into_iter().map(Statement).collect())
    }

    /// Runs a statement until it has given `min_rows` rows, or has ended.
    fn start(
        &self,
        statement: &Bound<'_, Statement>,
        params: &Bound<'_, PyDict>,
        handle: &Bound<'_, Handle>,
        on_tick: &Bound<'_, PyAny>,
        stays_on_thread: bool,
        min_rows: usize,
    ) -> PyResult<Beginning> {
        let values = to_params(params)?;
        let handle = &handle.get().0;
        let thread = stays_on_thread.then(|| std::thread::current().id());
        let started =
            self.0.get()?.start_on(thread, statement.get().0.clone(), values, handle.clone());
        wait(async { stream::begin(started.await?, min_rows).await }, handle, on_tick)
    }

    /// The names that a statement reads, and that no table or view has.
    fn undefined_names(&self, statement: &Bound<'_, Statement>) -> PyResult<Vec<String>> {
        let session = self.0.get()?;
        let mut names = statement.get().0.table_names();
        if !names.is_empty() {
            statement.py().detach(|| names.retain(|name| !session.has_relation(name)));
        }
        Ok(names)
    }

    fn table_names(&self, py: Python<'_>) -> PyResult<Vec<String>> {
        let session = self.0.get()?;
        Ok(py.detach(|| session.table_names()))
    }

    /// Whether a statement returns rows and changes nothing.
    fn only_reads(&self, statement: &Bound<'_, Statement>) -> PyResult<bool> {
        let (session, parsed) = (self.0.get()?, &statement.get().0);
        Ok(parsed.gives_rows() && statement.py().detach(|| session.effect(parsed)) == Effect::Read)
    }

    fn effect(&self, statement: &Bound<'_, Statement>) -> PyResult<&'static str> {
        let (session, parsed) = (self.0.get()?, &statement.get().0);
        Ok(match statement.py().detach(|| session.effect(parsed)) {
            Effect::Read => "read",
            Effect::Setting => "setting",
            _ => "write",
        })
    }

    /// The columns of a statement's result, as a table without rows.
    fn describe(
        &self,
        statement: &Bound<'_, Statement>,
        params: &Bound<'_, PyDict>,
        handle: &Bound<'_, Handle>,
        on_tick: &Bound<'_, PyAny>,
    ) -> PyResult<Table> {
        let (values, handle) = (to_params(params)?, &handle.get().0);
        let work = self.0.get()?.describe_with(&statement.get().0, &values, handle.clone());
        let description = wait(work, handle, on_tick)?;
        Ok(Table { schema: Arc::clone(description.schema()), batches: Vec::new() })
    }

    /// The same session, in which a name refers to a frame, or to a copy of all of its `rows`.
    fn with_frame(
        &self,
        name: &str,
        source: &Bound<'_, PyAny>,
        rows: Option<&Table>,
    ) -> PyResult<Self> {
        let session = self.0.get()?;
        Ok(Session(ProcessLocal::new(session.with_table(name, to_frame(session, source, rows)?))))
    }

    /// The same session, in which a name refers to a query of `origin`, if that can be a subquery.
    fn with_query(
        &self,
        name: &str,
        origin: &Bound<'_, Session>,
        statement: &Bound<'_, Statement>,
        params: &Bound<'_, PyDict>,
    ) -> PyResult<Option<Self>> {
        let (session, origin) = (self.0.get()?, origin.get().0.get()?);
        let (statement, values) = (&statement.get().0, to_params(params)?);
        let scoped = params.py().detach(|| session.with_query(name, origin, statement, &values));
        Ok(scoped.map_err(exception)?.map(|scoped| Session(ProcessLocal::new(scoped))))
    }

    /// The first column of `types` stands for the result, and the others for the arguments.
    fn create_function(
        &self,
        name: &str,
        types: &Bound<'_, Table>,
        is_volatile: bool,
        call: Py<PyAny>,
    ) -> PyResult<()> {
        let (session, schema) = (self.0.get()?, Arc::clone(&types.get().schema));
        let mut arguments: Vec<_> =
            schema.fields().iter().map(|field| field.data_type().clone()).collect();
        let result = arguments.remove(0);
        let function = move |columns: &[ArrayRef], count: usize| {
            call_function(&call, schema.field(0), columns, count).map_err(|error| error.to_string())
        };
        let register =
            || session.register_array_function(name, arguments, result, is_volatile, function);
        types.py().detach(register).map_err(exception)
    }

    fn remove_function(&self, py: Python<'_>, name: &str) -> PyResult<()> {
        let session = self.0.get()?;
        py.detach(|| session.deregister_function(name)).map_err(exception)
    }

    fn register(&self, name: &str, source: &Bound<'_, PyAny>) -> PyResult<Registration> {
        let session = self.0.get()?;
        let frame = to_frame(session, source, None)?;
        let register = || session.register_table(name, Arc::clone(&frame));
        source.py().detach(register).map_err(exception)?;
        Ok(Registration(frame))
    }

    fn is_registered(&self, name: &str, registration: &Bound<'_, Registration>) -> PyResult<bool> {
        let (session, frame) = (self.0.get()?, &registration.get().0);
        Ok(registration.py().detach(|| session.is_registered(name, frame)))
    }

    fn deregister(&self, py: Python<'_>, name: &str) -> PyResult<()> {
        let session = self.0.get()?;
        py.detach(|| session.deregister(name));
        Ok(())
    }
}

/// The table for a `swath._frames.Source`.
fn to_frame(
    session: &swath::Session,
    source: &Bound<'_, PyAny>,
    rows: Option<&Table>,
) -> PyResult<Arc<dyn TableProvider>> {
    let header = Table::from_object(&source.getattr("header")?)?;
    let (load, prune) = (source.getattr("load")?, source.getattr("prune")?);
    let prune = (!prune.is_none()).then(|| prune.unbind());
    let frame = Frame::new(&header.schema, load.unbind(), prune);
    // Only a statement that reads a column fails if that cannot be copied.
    let frame: Arc<dyn TableProvider> = match rows.map(|rows| copy_rows(rows, frame.schema())) {
        Some(Ok(copy)) => Arc::new(copy),
        _ => Arc::new(frame),
    };
    let types: Vec<Option<String>> = source.getattr("logical_types")?.extract()?;
    session.declare_logical_types(&frame, &types).map_err(exception)?;
    Ok(frame)
}

/// The table of a registered frame, which a statement can drop or replace.
#[pyclass(frozen, module = "swath._swath")]
pub(crate) struct Registration(Arc<dyn TableProvider>);

/// A parsed statement.
#[pyclass(frozen, module = "swath._swath")]
pub(crate) struct Statement(swath::Statement);

#[pymethods]
impl Statement {
    fn text(&self) -> String {
        self.0.to_string()
    }

    fn parameters(&self) -> Vec<String> {
        self.0.parameters()
    }

    fn table_names(&self) -> Vec<String> {
        self.0.table_names()
    }

    fn gives_count(&self) -> bool {
        self.0.gives_count()
    }

    fn transaction_step(&self) -> Option<&'static str> {
        Some(match self.0.transaction_step()? {
            TransactionStep::Begin => "begin",
            TransactionStep::Commit => "commit",
            TransactionStep::Rollback => "rollback",
            TransactionStep::RollbackTo => "rollback_to",
            TransactionStep::Other => "other",
        })
    }

    fn assigned_variable(&self) -> Option<&str> {
        self.0.assigned_variable()
    }

    /// `accepts` gets the kind and message of each note, before the statement takes effect.
    fn with_note_check(&self, accepts: Py<PyAny>) -> Self {
        Statement(self.0.with_note_check(move |notes| {
            let notes: Vec<_> = notes.into_iter().map(|it| (it.kind.name(), it.message)).collect();
            call_python(|py| accepts.bind(py).call1((notes,))?.is_truthy()).unwrap_or(false)
        }))
    }

    fn with_update_check(&self, check: &Bound<'_, UpdateCheck>) -> Self {
        Statement(self.0.with_update_check(&check.get().0))
    }
}

/// Detects the lost updates of one of the clients that share a session.
#[pyclass(frozen, module = "swath._swath")]
pub(crate) struct UpdateCheck(binding::UpdateCheck);

#[pymethods]
impl UpdateCheck {
    #[new]
    fn new() -> Self {
        UpdateCheck(binding::UpdateCheck::default())
    }

    fn new_client(&self) -> Self {
        UpdateCheck(self.0.new_client())
    }

    fn end_transaction(&self, may_have_committed: bool) {
        self.0.end_transaction(may_have_committed);
    }
}

/// Cancels a statement and reports its progress.
#[pyclass(frozen, module = "swath._swath")]
pub(crate) struct Handle(pub(crate) swath::Handle);

#[pymethods]
impl Handle {
    #[new]
    fn new() -> Self {
        Handle(swath::Handle::default())
    }

    fn cancel(&self) {
        self.0.cancel();
    }

    fn progress(&self, py: Python<'_>) -> Option<String> {
        py.detach(|| self.0.progress().map(|progress| progress.to_string()))
    }
}
