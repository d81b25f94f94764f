//! The engine: the threads, limits and caches that sessions share, and a default session.

use std::sync::Arc;

use swath_common::error::{Error, Result};
use swath_sql::params::Params;

use super::catalog::stored::Catalog;
use super::compact::{CompactOptions, CompactReport};
use super::results::answer::{Answer, AnswerStream};
use super::runtime::builder::{CatalogLocation, EngineBuilder};
use super::runtime::handle::Handle;
use super::runtime::session_options::SessionOptions;
use super::runtime::shared::Inner;
use super::session::Session;

/// Runs SQL over files. It is `Clone + Send + Sync`, has its own runtime, and also works inside
/// another one.
///
/// Clones share the default session, and so its transaction. Give each thread or task its own
/// [`Engine::session`]. Sessions share the tables of a [catalog](EngineBuilder::catalog), which can
/// be [in memory](EngineBuilder::memory_catalog).
///
/// ```
/// # use swath_engine as swath;
/// # fn main() -> swath::Result<()> {
/// # std::env::set_current_dir("../..").expect("the repository");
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
    /// The catalog that each new session starts with.
    catalog: Option<Arc<Catalog>>,
    pub(super) session: Session,
}

impl EngineBuilder {
    /// Starts the engine.
    ///
    /// # Errors
    /// When threads cannot be started or the spill directory or the catalog cannot be used.
    pub fn build(self) -> Result<Engine> {
        let inner = self.start()?;
        let is_confined = inner.options.storage.sandbox.is_confined();
        let catalog = match &inner.options.catalog {
            Some(CatalogLocation::Directory(path)) => Some(Catalog::open(path, is_confined)?),
            Some(CatalogLocation::Memory) => Some(Catalog::in_memory()),
            None => None,
        };
        let session = Session::new(Arc::clone(&inner), catalog.as_ref(), SessionOptions::default());
        Ok(Engine { inner, catalog, session })
    }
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

    /// Gives canceled statements time to delete their staged files. Dropping the engine does not,
    /// because they may still hold it.
    #[doc(hidden)]
    pub fn wait_for_stopped(&self) {
        self.inner.workers.wait_for_stopped();
    }

    /// The spill directory.
    #[doc(hidden)]
    pub fn spill_path(&self) -> &std::path::Path {
        self.inner.spill_directory.path()
    }

    /// A new session with its own temporary tables and views. It shares the engine's threads,
    /// limits and catalog.
    pub fn session(&self) -> Session {
        self.session_with(SessionOptions::default())
    }

    /// A new session with restrictions, for a user who shares the engine with others.
    pub fn session_with(&self, options: SessionOptions) -> Session {
        Session::new(Arc::clone(&self.inner), self.catalog.as_ref(), options)
    }

    /// A new session whose `register` and `deregister` methods act for all sessions of the engine.
    ///
    /// A provider or a function replaces an earlier one of its name in one step. Each statement
    /// finds the latest ones when it starts, and no rollback undoes a registration. SQL cannot drop
    /// or replace a shared provider. A session's own table or function of the same name hides it.
    ///
    /// ```
    /// # use swath_engine as swath;
    /// # fn main() -> swath::Result<()> {
    /// let engine = swath::Engine::builder().memory_catalog().build()?;
    /// engine.shared()?.register_function("twice", |value: i64| 2 * value)?;
    /// assert_eq!(engine.session().query("SELECT twice(21)")?.scalar::<i64>()?, 42);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// When the engine has no catalog.
    pub fn shared(&self) -> Result<Session> {
        let Some(catalog) = &self.catalog else {
            return Err(Error::usage("the sessions of an engine without a catalog share nothing")
                .hint("build it with Engine::builder().memory_catalog()"));
        };
        Ok(Session { registry: Some(Arc::clone(&catalog.shared)), ..self.session() })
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
    /// # use swath_engine as swath;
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
    /// # use swath_engine as swath;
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

    /// Inserts rows of the program; see [`Session::insert`].
    ///
    /// # Errors
    /// As [`Session::insert`].
    pub fn insert<T: serde::Serialize>(
        &self,
        table: &str,
        rows: impl IntoIterator<Item = T>,
    ) -> Result<Answer> {
        self.session.insert(table, rows)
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

impl Engine {
    /// Merges the small files of each partition of a local directory or a Delta table, in one
    /// commit. The rows stay the same.
    ///
    /// ```
    /// # use swath_engine as swath;
    /// # fn main() -> swath::Result<()> {
    /// # std::env::set_current_dir("../..").expect("the repository");
    /// let engine = swath::Engine::open()?;
    /// let options = swath::CompactOptions::default().target_size(64_000_000).dry_run(true);
    /// let report = engine.compact("testdata/sales", &options)?;
    /// println!("{} files would become {}", report.files_removed, report.files_added);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// When the location is neither of those, a file is damaged, or the commit fails.
    pub fn compact(&self, location: &str, options: &CompactOptions) -> Result<CompactReport> {
        self.session.compact(location, options, &Handle::default())
    }
}
