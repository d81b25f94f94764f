//! The engine: the threads, limits and caches that sessions share, and a default session.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use datafusion::execution::runtime_env::RuntimeEnv;
use tokio::task::JoinHandle;

use super::answer::{Answer, AnswerStream, Handle};
use super::builder::EngineBuilder;
use super::params::Params;
use super::runtime::Workers;
use super::session::Session;
use super::session_options::SessionOptions;
use super::stored::Catalog;
use crate::common::error::{Error, ErrorKind, Result};
use crate::dataset::metadata_cache::MetadataCache;
use crate::engine::allocations::spawn_blocking;
use crate::exec::aggregate_cache::AggregateCache;
use crate::exec::resources::SpillDirectory;
use crate::formats::column_cache::ColumnCache;
use crate::storage::disk_cache::DiskCache;

/// Runs SQL over files. It is `Clone + Send + Sync`, has its own runtime, and also works inside
/// another one.
///
/// ```
/// # fn main() -> swath::Result<()> {
/// let engine = swath::Engine::open()?;
/// let answer = engine.query("SELECT region, count(*) AS n FROM 'testdata/sales' GROUP BY ALL")?;
/// println!("{answer}");
/// for note in answer.notes() {
///     eprintln!("{note}");
/// }
/// # assert!(answer.row_count() > 0);
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone)]
pub struct Engine {
    pub(super) inner: Arc<Inner>,
    pub(super) session: Session,
}

#[derive(Debug)]
pub(super) struct Inner {
    pub(super) workers: Workers,
    pub(super) environment: Arc<RuntimeEnv>,
    /// Decoded columns that statements have read more than once.
    pub(super) column_cache: ColumnCache,
    /// Numbers the datasets of all sessions, so that the column cache can tell scans apart.
    pub(super) next_id: AtomicU64,
    pub(super) options: EngineBuilder,
    /// The catalog that new sessions use.
    pub(super) catalog: Option<Arc<Catalog>>,
    /// Dropped after the environment, whose spill files are in it.
    pub(super) spill_directory: SpillDirectory,
}

impl Inner {
    /// Writes the metadata and aggregate caches to disk.
    pub(super) fn flush_caches(&self) {
        let cache = self.options.cache.as_ref().map(MetadataCache::store);
        let aggregate_cache = self.options.aggregate_cache.as_ref().map(AggregateCache::store);
        cache.into_iter().chain(aggregate_cache).for_each(DiskCache::flush);
    }

    /// Runs a future on the engine's threads; await it from anywhere.
    pub(super) fn spawn<T, F>(&self, future: F) -> impl Future<Output = Result<T>> + use<T, F>
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        let task = self.workers.lease().map(|lease| {
            let lease = Arc::new(lease);
            let held = Arc::clone(&lease);
            lease.spawn(async move {
                let _held = held;
                future.await
            })
        });
        async move { done(Some(task?)).await }
    }
}

/// The output of a task, or an error if it panicked.
pub(super) async fn done<T>(task: Option<JoinHandle<T>>) -> Result<T> {
    match task {
        Some(task) => task.await.map_err(|error| {
            Error::internal(format!("a task failed: {error}"))
                .hint("this is a bug in swath; please report it")
        }),
        None => Err(Error::new(ErrorKind::Internal, "the engine is shut down")),
    }
}

/// Runs work that blocks, without holding up other tasks.
pub(super) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    done(Some(spawn_blocking(work))).await?
}

impl Engine {
    /// Starts an engine with the defaults: all cores and 70% of the machine's memory.
    ///
    /// # Errors
    /// As [`EngineBuilder::build`].
    pub fn open() -> Result<Self> {
        EngineBuilder::default().build()
    }

    /// Configures an engine.
    pub fn builder() -> EngineBuilder {
        EngineBuilder::default()
    }

    /// The spill directory.
    pub(crate) fn spill_path(&self) -> &std::path::Path {
        self.inner.spill_directory.path()
    }

    /// A new session with its own temporary tables and views. It shares the engine's threads,
    /// limits and catalog.
    pub fn session(&self) -> Session {
        self.session_with(SessionOptions::default())
    }

    /// A new session with restrictions, for a user who shares the engine with others.
    pub fn session_with(&self, options: SessionOptions) -> Session {
        Session::new(Arc::clone(&self.inner), options)
    }

    /// The memory limit in bytes, which all sessions share.
    pub fn memory_limit(&self) -> usize {
        self.inner.options.memory_bytes()
    }

    /// The session that the engine's own methods use.
    pub fn default_session(&self) -> &Session {
        &self.session
    }

    /// Runs statements and returns the result of the last one.
    ///
    /// # Errors
    /// When a statement fails; those before it have run.
    pub fn query(&self, sql: &str) -> Result<Answer> {
        self.query_with(sql, &Params::new())
    }

    /// Runs statements with parameters: `$day` is bound to `params["day"]` as a value.
    ///
    /// ```
    /// # fn main() -> swath::Result<()> {
    /// let engine = swath::Engine::open()?;
    /// let params = swath::params! { "least" => 2 };
    /// let answer = engine.query_with("SELECT 1 WHERE 3 > $least", &params)?;
    /// assert_eq!(answer.row_count(), 1);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// As [`Engine::query`], and when a parameter has no value.
    pub fn query_with(&self, sql: &str, params: &Params) -> Result<Answer> {
        self.session.query_with(sql, params)
    }

    /// Runs statements and streams the result of the last one.
    ///
    /// ```
    /// # fn main() -> swath::Result<()> {
    /// let engine = swath::Engine::open()?;
    /// let mut rows = 0;
    /// for batch in engine.query_stream("SELECT * FROM generate_series(1, 100000)")? {
    ///     rows += batch?.num_rows();
    /// }
    /// assert_eq!(rows, 100_000);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// As [`Engine::query`]; errors after the first batch come out of the stream.
    pub fn query_stream(&self, sql: &str) -> Result<AnswerStream> {
        self.session.query_stream(sql, &Params::new(), &Handle::default())
    }

    /// [`Engine::query`] for async code, on any runtime.
    ///
    /// # Errors
    /// As [`Engine::query`].
    pub async fn query_async(&self, sql: &str) -> Result<Answer> {
        self.session.query_async(sql, &Params::new()).await
    }

    /// [`Engine::query_stream`] for async code; [`AnswerStream::into_stream`] makes it a `Stream`.
    ///
    /// # Errors
    /// As [`Engine::query_stream`].
    pub async fn query_stream_async(&self, sql: &str) -> Result<AnswerStream> {
        let cancel = Handle::default();
        self.session.query_stream_async(sql, &Params::new(), &cancel).await
    }
}
