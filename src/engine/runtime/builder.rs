//! The builder that configures an engine.

use std::io::Write;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use datafusion::arrow::datatypes::DataType;
use datafusion::execution::runtime_env::RuntimeEnv;
use object_store::ObjectStore;
#[cfg(feature = "cluster")]
use swath_common::error::Error;
use swath_common::error::Result;
use swath_dataset::cache::metadata_cache::MetadataCache;
use swath_dataset::listing::StorageContext;
use swath_dataset::options::{OptionDoc, OptionValue, ReadOptions};
use swath_exec::aggregate_cache::AggregateCache;
use swath_exec::resources::RuntimeResources;
use swath_formats::source_file::StreamSource;
use swath_output::OutputFile;
use swath_storage::sandbox::Sandbox;

use super::handle::EndedPlans;
use super::remote::Remote;
use super::shared::Inner;
use super::table_directory::TableDirectory;
use super::workers::Workers;

/// Decides how the content of a file is written.
pub trait OpenOutput: std::fmt::Debug + Send + Sync {
    /// Returns the writer for the content.
    fn open(&self, file: &OutputFile) -> Box<dyn Write + Send>;
}

#[derive(Debug, Clone)]
pub(crate) enum CatalogLocation {
    Directory(PathBuf),
    Memory,
}

/// Configures an [`crate::Engine`].
#[derive(Debug, Clone, Default)]
pub struct EngineBuilder {
    memory_bytes: Option<usize>,
    pub(crate) is_whole_process: bool,
    threads: Option<usize>,
    thread_pools: Option<usize>,
    pub(crate) table_directory: Option<Arc<TableDirectory>>,
    /// Whether `getenv` may read the variables of the process.
    pub(crate) reads_environment: bool,
    spill_dir: Option<PathBuf>,
    pub(crate) catalog: Option<CatalogLocation>,
    pub(crate) batch_rows: Option<usize>,
    pub(crate) timeout: Option<Duration>,
    pub(crate) storage: StorageContext,
    pub(crate) csv_options: Vec<(String, OptionValue)>,
    pub(crate) cache: Option<MetadataCache>,
    pub(crate) aggregate_cache: Option<AggregateCache>,
    pub(crate) reuse: bool,
    pub(crate) max_scan_bytes: Option<u64>,
    #[doc(hidden)]
    pub has_fatal_notes: bool,
    /// The kinds of notes that are not fatal even then.
    #[doc(hidden)]
    pub allowed_notes: Vec<swath_common::notes::NoteKind>,
    /// The default of `swath.duckdb_names`.
    #[doc(hidden)]
    pub has_duckdb_names: bool,
    /// Lets the command line escape what COPY writes to a terminal, which the engine never detects.
    #[doc(hidden)]
    pub open_output: Option<Arc<dyn OpenOutput>>,
    pub(crate) plain_plans: bool,
    pub(crate) remote: Remote,
}

impl EngineBuilder {
    /// Sets the memory limit, such as `"4GB"`.
    ///
    /// # Errors
    /// When the size is invalid.
    pub fn memory(mut self, size: &str) -> Result<Self> {
        self.memory_bytes = Some(swath_common::units::parse_bytes(size)?);
        Ok(self)
    }

    /// Applies the memory limit to the whole process. Operators do not account for the values that
    /// expressions build; with this option, a statement that makes the process grow far beyond the
    /// limit fails before the operating system kills the process.
    #[must_use]
    pub fn whole_process(mut self) -> Self {
        self.is_whole_process = true;
        self
    }

    /// Sets the number of threads, which is also the number of tasks that a stage runs at once.
    #[must_use]
    pub fn threads(mut self, count: usize) -> Self {
        self.threads = Some(count.max(1));
        self
    }

    /// Runs concurrent statements on up to this many thread pools, each with the number of threads
    /// given by [`EngineBuilder::threads`]. A statement that keeps its threads busy then cannot
    /// stall another. Pools are started when they are needed, and end when idle. The default is
    /// one.
    #[must_use]
    pub fn thread_pools(mut self, count: usize) -> Self {
        self.thread_pools = Some(count.max(1));
        self
    }

    /// Sets the directory for spill files.
    #[must_use]
    pub fn spill_dir(mut self, dir: impl Into<PathBuf>) -> Self {
        // The working directory may change while the engine runs.
        let dir: PathBuf = dir.into();
        self.spill_dir = Some(std::path::absolute(&dir).unwrap_or(dir));
        self
    }

    /// Sets the maximum number of rows in a batch. Results do not depend on it.
    #[must_use]
    pub fn batch_rows(mut self, rows: usize) -> Self {
        self.batch_rows = Some(rows.max(1));
        self
    }

    /// Disables the optimizer rules that exist only for speed. Results do not depend on it.
    #[must_use]
    pub fn plain_plans(mut self, is_on: bool) -> Self {
        self.plain_plans = is_on;
        self
    }

    /// Runs statements on the cluster whose scheduler has this address, such as `df://host:50050`.
    /// They are planned locally and give the same results. A statement that the cluster cannot run
    /// runs locally, with a note.
    ///
    /// A cluster in other processes requires its key. [`EngineBuilder::credentials_from_env`] finds
    /// the one that `swath cluster up` has created, and [`EngineBuilder::cluster_key`] names a file.
    ///
    /// # Errors
    /// When the address is invalid.
    #[cfg(feature = "cluster")]
    pub fn cluster(mut self, address: &str) -> Result<Self> {
        let cluster = swath_cluster::Cluster::new(address)?;
        self.remote.cluster = Some(cluster.with_key(self.remote.key.clone()));
        Ok(self)
    }

    /// Authenticates to the cluster with the key in this file.
    ///
    /// # Errors
    /// When the file does not hold a key.
    #[cfg(feature = "cluster")]
    pub fn cluster_key(mut self, path: impl AsRef<std::path::Path>) -> Result<Self> {
        self.remote.set_key(swath_cluster::Key::read(path.as_ref())?);
        Ok(self)
    }

    /// Also runs this fraction (0 to 1) of the files of each cluster statement locally, and fails
    /// if the rows differ.
    ///
    /// # Errors
    /// When no cluster is set, or the fraction is out of range.
    #[cfg(feature = "cluster")]
    pub fn verify_local(mut self, share: f64) -> Result<Self> {
        if !(share > 0.0 && share <= 1.0) {
            return Err(Error::usage(format!(
                "the fraction of files to verify must be above 0 and at most 1, got {share}"
            ))
            .hint("0.01 also runs one file in a hundred locally"));
        }
        let Some(cluster) = self.remote.cluster.take() else {
            return Err(Error::usage("local verification requires a cluster")
                .hint("add --cluster df://host:50050"));
        };
        self.remote.cluster = Some(cluster.with_verify_fraction(share));
        Ok(self)
    }

    /// Cancels each statement after this time, with an error.
    #[must_use]
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = Some(timeout);
        self
    }

    /// Rejects statements that would read more than this from files, such as `"10GB"`, before they
    /// run.
    ///
    /// # Errors
    /// When the size is invalid.
    pub fn max_scan_bytes(mut self, size: &str) -> Result<Self> {
        self.max_scan_bytes = Some(swath_common::units::parse_bytes(size)? as u64);
        Ok(self)
    }

    /// Sets the directory that `~` expands to in locations. The library never reads `HOME`.
    #[must_use]
    pub fn home(mut self, home: impl Into<PathBuf>) -> Self {
        self.storage.home = Some(home.into());
        self
    }

    /// Supplies the bytes that `FROM stdin` reads. They are copied as they are read, in memory and
    /// then in the spill directory, so that they can be read again.
    #[must_use]
    pub fn stdin(mut self, reader: impl std::io::Read + Send + 'static) -> Self {
        self.storage.stdin = Some(Arc::new(StreamSource::new(Box::new(reader))));
        self
    }

    /// The same for a pipe or a file. A regular file needs no copy.
    #[doc(hidden)]
    #[must_use]
    pub fn stdin_file(mut self, file: std::fs::File) -> Self {
        self.storage.stdin = Some(Arc::new(StreamSource::from_file(file)));
        self
    }

    /// Sets an object store option. The names are those of the usual environment variables, in
    /// lower case: `aws_region`, `aws_access_key_id`, `aws_endpoint_url`,
    /// `google_application_credentials`, `azure_storage_account_name` and so on. The environment
    /// is read only after [`EngineBuilder::credentials_from_env`]. Values are never displayed and
    /// never sent to a cluster; executors use their own.
    #[must_use]
    pub fn object_store_option(mut self, name: &str, value: &str) -> Self {
        self.storage.objects = self.storage.objects.with(name, value);
        self
    }

    /// Takes object store credentials and settings from where the command line does: the `AWS_*`,
    /// `GOOGLE_*` and `AZURE_*` variables, AWS profiles, the default credentials of `gcloud`, and
    /// the role of the machine or container. Nothing is read until a statement uses a store.
    /// Options and credentials given with [`EngineBuilder::object_store_option`] take precedence.
    ///
    /// The same holds for the key of a cluster, unless `cluster_key` names one: it is the file in
    /// `SWATH_CLUSTER_KEY`, or else `~/.config/swath/cluster.key`.
    ///
    /// It also lets the function `getenv` read any variable, unless the engine has
    /// [roots](EngineBuilder::roots) or the session is restricted.
    #[must_use]
    pub fn credentials_from_env(mut self) -> Self {
        self.reads_environment = true;
        self.storage.objects = self.storage.objects.with_env();
        #[cfg(feature = "cluster")]
        if !self.remote.key.is_set() {
            self.remote.set_key(swath_cluster::Key::from_env().unwrap_or_default());
        }
        self
    }

    /// Logs a line for each object store request.
    #[must_use]
    #[doc(hidden)]
    pub fn trace_requests(self, trace: fn(&str)) -> Self {
        self.storage.objects.set_trace(trace);
        self
    }

    /// Registers the store for URLs that begin with `root`, such as `s3://bucket` or `memory://x`.
    #[must_use]
    pub fn object_store(self, root: &str, store: Arc<dyn ObjectStore>) -> Self {
        self.storage.objects.register(root, store);
        self
    }

    /// Confines statements to these directories (a sandbox). Reading or writing outside them is an
    /// error, also through symbolic links, `..` or HTTP redirects. A root may be a URL, such as
    /// `s3://bucket/prefix`. The spill and cache directories are not confined.
    ///
    /// # Errors
    /// When a root is not a directory, or the operating system does not support the sandbox.
    pub fn roots(mut self, directories: &[PathBuf]) -> Result<Self> {
        self.storage.sandbox = Sandbox::new(directories)?;
        Ok(self)
    }

    /// Like [`EngineBuilder::roots`], but statements can neither read, list nor write the files and
    /// directories below a local root whose names start with a period, such as `.env` and `.git`.
    ///
    /// # Errors
    /// As [`EngineBuilder::roots`].
    pub fn roots_without_hidden(mut self, directories: &[PathBuf]) -> Result<Self> {
        self.storage.sandbox = Sandbox::without_hidden(directories)?;
        Ok(self)
    }

    /// Sets a default for an option of `read_csv`, such as `("delim", ";")`. Lists are written
    /// `a,b`, and types `id=BIGINT,day=DATE`.
    ///
    /// # Errors
    /// When the option is unknown or the value is invalid.
    pub fn csv_option(mut self, name: &str, value: &str) -> Result<Self> {
        let doc = OptionDoc::find(name)?;
        let value = OptionValue::parse(doc, value)?;
        // Types are parsed later, by a session that knows their names.
        ReadOptions::default().set(name, &value, &|_| Ok((DataType::Null, None)))?;
        self.csv_options.push((name.to_string(), value));
        Ok(self)
    }

    /// Sets the directory for cached file statistics (row counts, minimums and maximums), with
    /// which later statements count and skip data without reading it. Without it, nothing is cached
    /// on disk. Several processes can share one directory.
    #[must_use]
    pub fn cache_dir(mut self, directory: impl Into<PathBuf>) -> Self {
        let directory = directory.into();
        self.aggregate_cache = Some(AggregateCache::new(&directory));
        self.cache = Some(MetadataCache::new(directory));
        self
    }

    /// Caches the partial aggregates of files in a directory, so that a repeated aggregation reads
    /// only new and changed files. A session can turn it off with `SET swath.reuse = off`.
    #[must_use]
    pub fn reuse(mut self, directory: impl Into<PathBuf>) -> Self {
        self.aggregate_cache = Some(AggregateCache::new(directory));
        self.reuse = true;
        self
    }

    /// Keeps views, macros and tables in this directory, which is created if it is missing. All
    /// sessions of the engine share them, and so do other processes. `TEMP` objects and registered
    /// tables stay in their session. The directory may be outside [`EngineBuilder::roots`].
    #[must_use]
    pub fn catalog(mut self, directory: impl Into<PathBuf>) -> Self {
        self.catalog = Some(CatalogLocation::Directory(directory.into()));
        self
    }

    /// Like [`EngineBuilder::catalog`], with a catalog in memory that ends with the engine. Its
    /// tables are compressed. Beyond a quarter of the memory limit, they go to temporary files.
    ///
    /// [`Engine::shared`](crate::Engine::shared) adds providers and functions to it.
    #[must_use]
    pub fn memory_catalog(mut self) -> Self {
        self.catalog = Some(CatalogLocation::Memory);
        self
    }

    /// Makes each data file and each subdirectory with data files in this directory a table. Its
    /// name is the file name in lower case, without the extension unless two names would then be
    /// equal. Files with like names and like columns, such as `sales_2023.csv` and
    /// `sales_2024.csv`, are also one table, which is listed in their place. Other tables and views
    /// of the same name hide all of these.
    ///
    /// These are not tables: `.txt` files, archives, subdirectories without a data file among their
    /// first 10,000 entries, and names that start with `_`, contain one of `*?[{'`, or differ only
    /// in case.
    #[must_use]
    pub fn table_directory(mut self, directory: impl Into<PathBuf>) -> Self {
        self.table_directory = Some(Arc::new(TableDirectory::served(directory.into())));
        self
    }

    /// Starts the threads and creates the caches.
    pub(crate) fn start(mut self) -> Result<Arc<Inner>> {
        self.storage = self.storage.confined();
        self.storage.objects = self.storage.objects.with_temp_dir(self.spill_dir.clone());
        let RuntimeResources { environment, column_cache, footer_cache, spill_directory } =
            swath_exec::resources::runtime(self.memory_bytes(), self.spill_dir.as_deref())?;
        let pool = Arc::clone(&environment.memory_pool);
        self.storage.objects = self.storage.objects.with_memory_pool(pool).with_own_threads();
        let object_store_registry = self.storage.objects.for_datafusion();
        let environment = Arc::new(RuntimeEnv { object_store_registry, ..(*environment).clone() });
        let workers = Workers::new(
            self.thread_count(),
            self.thread_pools.unwrap_or(1),
            self.is_whole_process,
        )?;
        Ok(Arc::new(Inner {
            workers,
            ended_plans: EndedPlans::default(),
            idle_pool: super::idle::new_pool(self.memory_bytes(), &environment.memory_pool),
            environment,
            column_cache,
            footer_cache,
            next_id: AtomicU64::new(1),
            options: self,
            spill_directory,
        }))
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.memory_bytes.unwrap_or_else(swath_exec::resources::default_memory_bytes)
    }

    /// The memory limit, if it applies to the whole process.
    pub(crate) fn process_bytes(&self) -> Option<usize> {
        self.is_whole_process.then(|| self.memory_bytes())
    }

    pub(crate) fn thread_count(&self) -> usize {
        self.threads.unwrap_or_else(swath_exec::resources::default_threads)
    }
}
