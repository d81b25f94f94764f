//! Resource limits: the memory pool and the spill directory of an engine.
//!
//! Invariant: there is always a memory limit. DataFusion has none by default, and then one
//! statement that exhausts the machine's memory takes everything else down with it.

use std::fmt;
use std::fs::{File, TryLockError};
use std::io::ErrorKind;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use datafusion::execution::disk_manager::{DiskManagerBuilder, DiskManagerMode};
use datafusion::execution::memory_pool::{
    FairSpillPool, MemoryConsumer, MemoryLimit, MemoryPool, MemoryReservation, TrackConsumersPool,
};
use datafusion::execution::object_store::ObjectStoreUrl;
use datafusion::execution::runtime_env::{RuntimeEnv, RuntimeEnvBuilder};
use object_store::memory::InMemory;
use swath_common::error::{self, Error, ErrorCode, Result};
use swath_common::platform::files::private_directory_builder;
use swath_common::platform::locks::{OPENS_DIRECTORIES, open_directory_lock};
use swath_common::platform::usage::machine_bytes;
use swath_formats::column_cache::ColumnCache;
use swath_formats::parquet::FooterCache;

use super::spill::files::{MERGED_RUNS_MAX, SpillFiles};

/// The share of the machine's memory that is the default limit.
const MEMORY_SHARE: f64 = 0.7;
/// The assumed memory size if the system does not report one.
const MEMORY_FALLBACK_BYTES: usize = 4 << 30;
/// The start of the name of a spill directory; the process ID follows.
const SPILL_PREFIX: &str = "swath-spill-";
/// The column cache takes at most the memory limit divided by this.
const COLUMN_CACHE_PART: usize = 4;
/// The same for the footer cache.
const FOOTER_CACHE_PART: usize = 8;
pub(super) const REPORTED_CONSUMERS: NonZeroUsize =
    NonZeroUsize::new(3).expect("three is not zero");

/// A memory limit plus a margin for the program itself, and for what operators count too late.
pub fn held_max_bytes(limit: usize) -> usize {
    limit.saturating_add(limit / 3 + (150 << 20))
}

/// How often a watchdog checks the memory of the process.
pub const WATCHDOG_INTERVAL: std::time::Duration = std::time::Duration::from_millis(20);
/// Failing a statement that holds less would not relieve the process.
pub const SMALL_BYTES: usize = 32 << 20;

/// The error of a statement that a watchdog stops.
pub fn uncounted_memory_error(cause: &str) -> Error {
    Error::new(error::ErrorKind::Limit, format!("out of memory: {cause}"))
        .with_code(ErrorCode::OutOfMemory)
        .hint("long strings and lists use more memory than operators account for; use shorter or fewer values")
        .hint("raise the limit with --memory 8GB")
}

/// The default memory limit: a share of what the machine or its control group allows.
pub fn default_memory_bytes() -> usize {
    (machine_bytes().unwrap_or(MEMORY_FALLBACK_BYTES) as f64 * MEMORY_SHARE) as usize
}

/// The default number of threads: one for each core that the process may use.
pub fn default_threads() -> usize {
    swath_common::parallel::core_count()
}

/// The memory pool, caches and spill directory that the statements of an engine share.
pub struct RuntimeResources {
    /// The bounded memory pool and the disk manager.
    pub environment: Arc<RuntimeEnv>,
    /// Uses the memory of the pool while no statement needs it.
    pub column_cache: ColumnCache,
    /// Likewise.
    pub footer_cache: FooterCache,
    /// The directory of the disk manager.
    pub spill_directory: SpillDirectory,
}

/// Creates the resources of an engine with a memory limit.
///
/// # Errors
/// When the spill directory cannot be used.
pub fn runtime(memory_bytes: usize, spill_dir: Option<&Path>) -> Result<RuntimeResources> {
    let (directory, disk) = spill_to(spill_dir)?;
    let pool = TrackConsumersPool::new(FairSpillPool::new(memory_bytes), REPORTED_CONSUMERS);
    let pool: Arc<dyn MemoryPool> = Arc::new(pool);
    let column_cache = ColumnCache::new(memory_bytes / COLUMN_CACHE_PART, Arc::clone(&pool));
    let footer_cache = FooterCache::new(memory_bytes / FOOTER_CACHE_PART, &pool);
    let pool = EvictingPool {
        pool,
        column_cache: column_cache.clone(),
        footer_cache: footer_cache.clone(),
    };
    let environment = RuntimeEnvBuilder::new()
        .with_memory_pool(Arc::new(pool))
        .with_disk_manager_builder(disk)
        .build_arc()?;
    hide_local_filesystem(&environment);
    Ok(RuntimeResources { environment, column_cache, footer_cache, spill_directory: directory })
}

/// A new spill directory below the given one or that of the system, and its manager.
pub fn spill_to(parent: Option<&Path>) -> Result<(SpillDirectory, DiskManagerBuilder)> {
    if let Some(dir) = parent {
        std::fs::create_dir_all(dir).map_err(|error| {
            Error::usage(format!("cannot create the spill directory {}: {error}", dir.display()))
        })?;
    }
    let directory = SpillDirectory::below(parent.unwrap_or(&std::env::temp_dir()));
    let mode = DiskManagerMode::Custom(Arc::new(SpillFiles(directory.path.clone())));
    let disk = DiskManagerBuilder::default().with_max_spill_merge_fan_in(MERGED_RUNS_MAX);
    Ok((directory, disk.with_mode(mode)))
}

/// Hides the local file system from DataFusion. Only our readers and writers, which enforce the
/// sandbox, may open files. An engine replaces the registry by one that enforces it too.
pub fn hide_local_filesystem(environment: &RuntimeEnv) {
    environment.register_object_store(
        ObjectStoreUrl::local_filesystem().as_ref(),
        Arc::new(InMemory::new()),
    );
}

/// A memory pool that evicts the caches before it refuses an allocation.
#[derive(Debug)]
struct EvictingPool {
    pool: Arc<dyn MemoryPool>,
    column_cache: ColumnCache,
    footer_cache: FooterCache,
}

impl fmt::Display for EvictingPool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.pool.fmt(f)
    }
}

impl MemoryPool for EvictingPool {
    fn name(&self) -> &str {
        self.pool.name()
    }

    fn register(&self, consumer: &MemoryConsumer) {
        self.pool.register(consumer);
    }

    fn unregister(&self, consumer: &MemoryConsumer) {
        self.pool.unregister(consumer);
    }

    fn grow(&self, reservation: &MemoryReservation, additional: usize) {
        self.pool.grow(reservation, additional);
    }

    fn shrink(&self, reservation: &MemoryReservation, shrink: usize) {
        self.pool.shrink(reservation, shrink);
    }

    fn try_grow(
        &self,
        reservation: &MemoryReservation,
        additional: usize,
    ) -> datafusion::error::Result<()> {
        match self.pool.try_grow(reservation, additional) {
            Err(_) if self.column_cache.release_memory() | self.footer_cache.release_memory() => {
                self.pool.try_grow(reservation, additional)
            }
            done => done,
        }
    }

    fn reserved(&self) -> usize {
        self.pool.reserved()
    }

    fn memory_limit(&self) -> MemoryLimit {
        self.pool.memory_limit()
    }
}

/// The spill directory of an engine, `swath-spill-PROCESS-NUMBER`; deleted when dropped.
#[derive(Debug)]
pub struct SpillDirectory {
    path: PathBuf,
    /// Held as long as the directory is in use.
    lock: Option<File>,
}

impl SpillDirectory {
    /// Creates a spill directory in `parent` that only its owner can read, and deletes those that
    /// dead processes have left there.
    pub fn below(parent: &Path) -> Self {
        static COUNT: AtomicU64 = AtomicU64::new(0);
        sweep(parent);
        loop {
            let number = COUNT.fetch_add(1, Ordering::Relaxed);
            // A process in another container may have the same ID.
            let path = parent.join(format!("{SPILL_PREFIX}{}-{number}", std::process::id()));
            match private_directory_builder().create(&path) {
                Err(error) if error.kind() == ErrorKind::AlreadyExists => continue,
                // The first attempt to spill reports the error.
                Err(_) => return SpillDirectory { path, lock: None },
                Ok(()) => {}
            }
            let directory = match open_directory_lock(&path) {
                Ok(directory) => directory,
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                Err(_) => return SpillDirectory { path, lock: None },
            };
            match directory.try_lock() {
                // Another process may have swept the directory before it was locked.
                Ok(()) if !path.exists() => {}
                Err(TryLockError::WouldBlock) => {}
                Ok(()) => return SpillDirectory { path, lock: Some(directory) },
                // A file system without locks.
                Err(TryLockError::Error(_)) => return SpillDirectory { path, lock: None },
            }
        }
    }

    /// The path of the directory.
    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for SpillDirectory {
    fn drop(&mut self) {
        // An open lock file would keep the directory from being renamed.
        self.lock.take_if(|_| !OPENS_DIRECTORIES);
        remove_spilled(&self.path);
    }
}

/// Deletes a directory into which abandoned threads may still spill.
pub fn remove_spilled(directory: &Path) {
    // Under another name it gets no more files, and is still swept if this process is killed.
    let aside = directory.with_added_extension("gone");
    let _ = std::fs::remove_dir_all(if std::fs::rename(directory, &aside).is_ok() {
        &aside
    } else {
        directory
    });
}

/// Deletes the spill directories of processes that were killed. A live process holds a lock, which
/// is also visible from other containers and machines.
fn sweep(parent: &Path) {
    let Ok(listing) = std::fs::read_dir(parent) else { return };
    for entry in listing.flatten() {
        let name = entry.file_name();
        let process =
            name.to_str().and_then(|name| name.strip_prefix(SPILL_PREFIX)?.split('-').next());
        let is_spill_directory = process.is_some_and(|process| process.parse::<u32>().is_ok());
        if is_spill_directory
            && open_directory_lock(&entry.path())
                .is_ok_and(|directory| directory.try_lock().is_ok())
        {
            // Another process may be sweeping too.
            let _ = std::fs::remove_dir_all(entry.path());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directories_of_dead_processes_are_deleted() {
        let dir = tempfile::tempdir().expect("dir");
        let live = SpillDirectory::below(dir.path());
        let dead = dir.path().join("swath-spill-999999999-1");
        let other = dir.path().join("swath-spill-notes");
        for directory in [&dead, &other] {
            std::fs::create_dir_all(directory.join("inner")).expect("made");
        }
        let next = SpillDirectory::below(dir.path());
        assert!(!dead.exists());
        assert!(live.path().exists() && next.path().exists() && other.exists());
        let path = live.path().to_path_buf();
        drop(live);
        assert!(!path.exists());
    }
}
