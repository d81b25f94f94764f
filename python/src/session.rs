//! Sessions, statements and result streams.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use pyo3::prelude::*;
use pyo3::types::PyDict;
use swath::{AnswerKind, AnswerStream, Engine, EngineBuilder, Params};

use crate::error::exception;
use crate::frame::Frame;
use crate::params::to_param;
use crate::process::ProcessLocal;
use crate::table::Table;
use crate::wait::wait;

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
        let mut builder = Engine::builder().credentials_from_env();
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

    fn parse(&self, py: Python<'_>, sql: &str) -> PyResult<Vec<Statement>> {
        let session = self.0.get()?;
        let statements = py.detach(|| session.parse(sql)).map_err(exception)?;
        Ok(statements.into_iter().map(Statement).collect())
    }

    /// Runs a statement until its first batch is ready.
    fn start(
        &self,
        statement: &Bound<'_, Statement>,
        params: &Bound<'_, PyDict>,
        handle: &Bound<'_, Handle>,
        on_tick: &Bound<'_, PyAny>,
    ) -> PyResult<Stream> {
        let mut values = Params::new();
        for (name, value) in params.iter() {
            values.insert(name.extract::<String>()?, to_param(&value)?);
        }
        let handle = &handle.get().0;
        let work = self.0.get()?.start(statement.get().0.clone(), values, handle.clone());
        wait(work, handle, on_tick).map(|stream| Stream(ProcessLocal::new(stream)))
    }

    fn table_names(&self, py: Python<'_>) -> PyResult<Vec<String>> {
        let session = self.0.get()?;
        Ok(py.detach(|| session.table_names()))
    }

    /// Registers a table with the columns of `header`. `load` returns the columns at given indexes.
    fn register(&self, name: &str, header: &Bound<'_, Table>, load: Py<PyAny>) -> PyResult<()> {
        let (session, frame) = (self.0.get()?, Frame::new(&header.get().schema, load));
        header.py().detach(|| session.register_table(name, Arc::new(frame))).map_err(exception)
    }

    fn deregister(&self, py: Python<'_>, name: &str) -> PyResult<()> {
        let session = self.0.get()?;
        py.detach(|| session.deregister(name));
        Ok(())
    }
}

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
}

/// Cancels a statement and reports its progress.
#[pyclass(frozen, module = "swath._swath")]
pub(crate) struct Handle(swath::Handle);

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

/// The batches of a running statement. Dropping it cancels the statement.
#[pyclass(module = "swath._swath")]
pub(crate) struct Stream(ProcessLocal<AnswerStream>);

#[pymethods]
impl Stream {
    /// The columns, as a table without rows.
    fn header(&self) -> PyResult<Table> {
        Ok(Table { schema: Arc::clone(self.0.get()?.schema()), batches: Vec::new() })
    }

    fn kind(&self) -> PyResult<&'static str> {
        Ok(match self.0.get()?.kind() {
            AnswerKind::Rows => "rows",
            AnswerKind::Text => "text",
            AnswerKind::Done => "done",
        })
    }

    /// Reads batches until they have `min_rows` rows. A shorter table is the last one.
    fn read(&mut self, min_rows: usize, on_tick: &Bound<'_, PyAny>) -> PyResult<Table> {
        let stream = self.0.get_mut()?;
        let (schema, handle) = (Arc::clone(stream.schema()), stream.handle());
        let work = async move {
            let (mut batches, mut row_count) = (Vec::new(), 0);
            while row_count < min_rows
                && let Some(batch) = stream.next_batch().await?
            {
                row_count += batch.num_rows();
                batches.push(batch);
            }
            Ok::<_, swath::Error>(Table { schema, batches })
        };
        wait(work, &handle, on_tick)
    }

    /// The kind and message of each note so far.
    fn notes(&self) -> PyResult<Vec<(&'static str, String)>> {
        let notes = self.0.get()?.notes().list();
        Ok(notes.into_iter().map(|note| (note.kind.name(), note.message)).collect())
    }
}
