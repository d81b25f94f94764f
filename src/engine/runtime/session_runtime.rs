//! The runtime of a session: its settings, restrictions, memory limit and cluster.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use datafusion::execution::memory_pool::MemoryPool;
use datafusion::execution::runtime_env::RuntimeEnv;
use datafusion::execution::{DiskManager, TaskContext};
use datafusion::prelude::SessionContext;
use parking_lot::Mutex;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::scan_budget::ScanBudget;
use swath_common::units::format_bytes;
use swath_dataset::listing::StorageContext;
use swath_dataset::transaction::FileTransaction;
use swath_exec::resources::held_max_bytes;
use swath_exec::resources::{SpillDirectory, spill_to};
use swath_exec::spill::LowMemoryMode;
use swath_functions::bounds::Bounds;
use swath_optimizer::plan_cache::PlanCache;

use super::borrowed_state::{BorrowedState, SpareState};
use super::config::{limit_sort_reservation, session_state};
use super::parse_cache::ParseCache;
use super::remote::Remote;
use super::session_options::SessionOptions;
use super::settings::Settings;
use super::shared::Inner;
use super::statement_order::StatementOrder;

pub(crate) struct SessionRuntime {
    /// Dropped before the engine, whose files it may still hold.
    context: SessionContext,
    spare_state: SpareState,
    pub(crate) plan_cache: PlanCache,
    pub(crate) parse_cache: ParseCache,
    engine: Arc<Inner>,
    options: SessionOptions,
    /// Those of the engine, with the secrets and attached databases of this session.
    storage: StorageContext,
    /// The limit that `SET memory_limit` has lowered, in bytes, and the environment that enforces
    /// it.
    lowered_memory: Mutex<Option<(usize, Arc<RuntimeEnv>)>>,
    /// Those that `SET temp_directory` has chosen. Running statements may still use earlier ones.
    spill_directories: Mutex<Vec<Option<SpillLocation>>>,
    /// Switching it off permits any row order, so no plan needs to change.
    preserves_insertion_order: AtomicBool,
    /// See `Session::set_read_only`.
    refuses_writes: AtomicBool,
    /// See `Session::protect_catalog`.
    pub(crate) protects_catalog: AtomicBool,
    /// Directories, separated by commas.
    pub(crate) file_search_path: Mutex<String>,
    pub(crate) lock_timeout: Mutex<Option<std::time::Duration>>,
    pub(crate) order: Mutex<StatementOrder>,
    remote: Mutex<Remote>,
    pub(crate) transaction: Mutex<Option<Arc<FileTransaction>>>,
}

type SpillLocation = (Arc<SpillDirectory>, Arc<DiskManager>);

impl SessionRuntime {
    pub(crate) fn new(engine: Arc<Inner>, options: SessionOptions) -> Self {
        let context = SessionContext::new_with_state(session_state(&engine, &options));
        let remote = Mutex::new(engine.options.remote.clone());
        let storage = StorageContext {
            attachments: Default::default(),
            objects: engine.options.storage.objects.for_session(),
            ..engine.options.storage.clone()
        };
        SessionRuntime {
            context,
            storage,
            spare_state: SpareState::default(),
            plan_cache: PlanCache::default(),
            parse_cache: ParseCache::default(),
            engine,
            options,
            lowered_memory: Mutex::default(),
            spill_directories: Mutex::default(),
            protects_catalog: AtomicBool::new(false),
            file_search_path: Mutex::default(),
            lock_timeout: Mutex::default(),
            order: Mutex::default(),
            refuses_writes: AtomicBool::new(false),
            preserves_insertion_order: AtomicBool::new(true),
            remote,
            transaction: Mutex::default(),
        }
    }

    pub(crate) fn copy_settings(&self, other: &SessionRuntime) {
        let options = other.context.copied_config().options().as_ref().clone();
        *self.context.state_ref().write().config_mut().options_mut() = options;
        self.lowered_memory.lock().clone_from(&other.lowered_memory.lock());
        self.spill_directories.lock().clone_from(&other.spill_directories.lock());
        *self.remote.lock() = other.remote();
        self.file_search_path.lock().clone_from(&other.file_search_path.lock());
        let protects_catalog = other.protects_catalog.load(Ordering::Relaxed);
        self.protects_catalog.store(protects_catalog, Ordering::Relaxed);
        self.storage.objects.share_secrets(&other.storage.objects);
        #[cfg(feature = "iceberg")]
        self.storage.attachments.copy_from(&other.storage.attachments);
        self.set_preserves_insertion_order(other.preserves_insertion_order());
    }

    pub(crate) fn context(&self) -> &SessionContext {
        &self.context
    }

    pub(super) fn borrow_state(&self, bounds: &Bounds) -> BorrowedState<'_> {
        self.spare_state.borrow(&self.context, bounds)
    }

    pub(crate) fn engine(&self) -> &Arc<Inner> {
        &self.engine
    }

    pub(crate) fn options(&self) -> &SessionOptions {
        &self.options
    }

    pub(crate) fn is_read_only(&self) -> bool {
        self.options.is_read_only || self.refuses_writes.load(Ordering::Relaxed)
    }

    pub(crate) fn set_read_only(&self, is_on: bool) {
        self.refuses_writes.store(is_on, Ordering::Relaxed);
    }

    pub(crate) fn check_catalog_access(&self) -> Result<()> {
        match self.protects_catalog.load(Ordering::Relaxed) {
            true => Err(Error::sql("cannot change a database that was opened read-only")
                .with_code(ErrorCode::ReadOnlySession)
                .hint("use CREATE TEMP TABLE, or open the database for writing")),
            false => Ok(()),
        }
    }

    /// Where statements run.
    pub(crate) fn remote(&self) -> Remote {
        self.remote.lock().clone()
    }

    /// Returns where statements ran before.
    #[cfg(feature = "cluster")]
    pub(crate) fn replace_remote(&self, remote: Remote) -> Remote {
        std::mem::replace(&mut *self.remote.lock(), remote)
    }

    pub(crate) fn preserves_insertion_order(&self) -> bool {
        self.preserves_insertion_order.load(Ordering::Relaxed)
    }

    pub(crate) fn set_preserves_insertion_order(&self, is_on: bool) {
        self.preserves_insertion_order.store(is_on, Ordering::Relaxed);
    }

    pub(crate) fn memory_limit_bytes(&self) -> usize {
        let lowered = self.lowered_memory.lock().as_ref().map(|(bytes, _)| *bytes);
        lowered.unwrap_or_else(|| self.options.memory_within(&self.engine))
    }

    /// The requested number of tasks, or as many as the memory limit has room for. Each needs some
    /// batches and buffers that it cannot spill.
    pub(crate) fn fit_task_count(&self, count: usize) -> usize {
        const TASK_BYTES_MIN: usize = 32 << 20;
        count.min((self.memory_limit_bytes() / TASK_BYTES_MIN).max(2))
    }

    /// Lowers the memory limit of the session, or restores it. No statement can raise it.
    pub(crate) fn set_memory_limit(
        &self,
        bytes: Option<usize>,
        commit: impl FnOnce() -> Result<()>,
    ) -> Result<()> {
        self.check_unrestricted("change memory_limit")?;
        let engine = &self.engine;
        let most = self.options.memory_within(engine);
        if bytes.is_some_and(|bytes| bytes > most) {
            let most = format_bytes(most as u64);
            return Err(Error::sql(format!("a statement cannot raise memory_limit above {most}"))
                .with_code(ErrorCode::InsufficientPrivilege)
                .hint("start swath with a higher --memory"));
        }
        commit()?;
        let lowered =
            |bytes| (bytes, SessionOptions::default().memory_bytes(bytes).environment(engine));
        *self.lowered_memory.lock() = bytes.map(lowered);
        Ok(())
    }

    /// Makes later statements spill below a directory, or again where the engine does.
    pub(crate) fn set_temp_directory(
        &self,
        parent: Option<&Path>,
        commit: impl FnOnce() -> Result<()>,
    ) -> Result<()> {
        self.check_unrestricted("change temp_directory")?;
        let open = |parent: &Path| -> Result<SpillLocation> {
            self.storage().sandbox.check(parent)?;
            let parent =
                std::path::absolute(parent).map_err(|it| Error::cannot_write(parent, &it))?;
            let (directory, disk) = spill_to(Some(&parent))?;
            Ok((Arc::new(directory), Arc::new(disk.build()?)))
        };
        let location = parent.map(open).transpose()?;
        commit()?;
        self.spill_directories.lock().push(location);
        Ok(())
    }

    fn spill_location(&self) -> Option<SpillLocation> {
        self.spill_directories.lock().last().cloned().flatten()
    }

    /// The directory below which statements spill.
    pub(crate) fn temp_directory(&self) -> PathBuf {
        let chosen = self.spill_location();
        let path =
            chosen.as_ref().map_or(self.engine.spill_directory.path(), |(chosen, _)| chosen.path());
        path.parent().unwrap_or(path).to_path_buf()
    }

    /// The size limit of kernels. It has the same margin as the limit of the process.
    pub(crate) fn bounds(&self) -> Bounds {
        let limit = self.memory_limit_bytes();
        Bounds::new(limit, held_max_bytes(limit))
    }

    pub(crate) fn memory_pool(&self) -> Arc<dyn MemoryPool> {
        let lowered = self.lowered_memory.lock().as_ref().map(|(_, lowered)| Arc::clone(lowered));
        Arc::clone(&lowered.unwrap_or_else(|| self.context.runtime_env()).memory_pool)
    }

    /// The memory, disk and settings of the session, for work that looks up no function.
    pub(crate) fn task_context(&self) -> Arc<TaskContext> {
        self.task_context_within(self.bounds(), Arc::default(), false)
    }

    pub(super) fn task_context_within(
        &self,
        bounds: Bounds,
        scan_budget: Arc<ScanBudget>,
        has_functions: bool,
    ) -> Arc<TaskContext> {
        let (context, mut config) = (&self.context, self.context.copied_config());
        let mut task = match has_functions {
            true => TaskContext::from(context),
            false => TaskContext::new(
                None,
                context.session_id(),
                config.clone(),
                HashMap::new(),
                HashMap::new(),
                HashMap::new(),
                HashMap::new(),
                context.runtime_env(),
            ),
        };
        config.options_mut().extensions.insert(bounds);
        config.options_mut().execution.target_partitions =
            self.fit_task_count(config.target_partitions());
        config.set_extension(scan_budget);
        if self.settings().low_memory {
            config.set_extension(Arc::new(LowMemoryMode));
        }
        let lowered = self.lowered_memory.lock().clone();
        if let Some((bytes, environment)) = lowered {
            limit_sort_reservation(config.options_mut(), bytes, self.thread_count());
            task = task.with_runtime(environment);
        }
        if let Some((_, disk_manager)) = self.spill_location() {
            let environment = RuntimeEnv { disk_manager, ..task.runtime_env().as_ref().clone() };
            task = task.with_runtime(Arc::new(environment));
        }
        Arc::new(task.with_session_config(config))
    }

    /// Checks that the setting with this lower-case name may be changed.
    pub(crate) fn check_setting_access(&self, name: &str) -> Result<()> {
        let is_locked = name == "swath.planning_limit"
            || name.starts_with("datafusion.") && name != "datafusion.execution.time_zone";
        match is_locked {
            true => self.check_unrestricted(&format!("change {name}")),
            false => Ok(()),
        }
    }

    pub(crate) fn check_unrestricted(&self, action: &str) -> Result<()> {
        match self.options.is_restricted {
            true => Err(Error::sql(format!("permission denied to {action}"))
                .with_code(ErrorCode::InsufficientPrivilege)),
            false => Ok(()),
        }
    }

    pub(crate) fn row_group_len_max_bytes(&self) -> usize {
        (self.memory_limit_bytes() / 8).max(1 << 20)
    }

    pub(crate) fn thread_count(&self) -> usize {
        self.engine.options.thread_count()
    }

    /// Where locations are looked up outside a transaction. A statement uses those of its executor.
    pub(crate) fn storage(&self) -> &StorageContext {
        &self.storage
    }

    pub(crate) fn settings(&self) -> Settings {
        let state = self.context.state_ref();
        state.read().config_options().extensions.get::<Settings>().cloned().unwrap_or_default()
    }

    /// The value of `current_user`. A restricted session serves a client whose name only the server
    /// knows, so a fixed name would be wrong there.
    pub(crate) fn user_name(&self) -> Option<&'static str> {
        (!self.options.is_restricted).then_some("swath")
    }
}
