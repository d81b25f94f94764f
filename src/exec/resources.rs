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

use super::spill::files::{MERGED_RUNS_MAX, SpillFiles};
use crate::common::error::{Error, Result};
use crate::common::platform::locks::{OPENS_DIRECTORIES, open_directory_lock};
use crate::common::platform::usage::machine_bytes;
use crate::formats::column_cache::ColumnCache;

/// Share of the machine's memory that a session takes unless told otherwise.
const MEMORY_SHARE: f64 = 0.7;
/// What is assumed where the system does not say.
const MEMORY_FALLBACK_BYTES: usize = 4 << 30;
/// What folders of spilled rows are called, before the number of their process.
const SPILL_PREFIX: &str = "swath-spill-";
/// Of the memory, columns that were read more than once take one part in so many at most.
const COLUMN_CACHE_PART: usize = 4;
pub(super) const CONSUMERS_NAMED: NonZeroUsize = NonZeroUsize::new(3).expect("three is not zero");

/// The default memory limit: a share of what the machine or its control group allows.
pub(crate) fn default_memory_bytes() -> usize {
    (machine_bytes().unwrap_or(MEMORY_FALLBACK_BYTES) as f64 * MEMORY_SHARE) as usize
}

/// The default number of threads: one for each core that the process may use.
pub(crate) fn default_threads() -> usize {
    crate::common::parallel::core_count()
}

/// The memory pool, column cache and spill directory that the statements of an engine share.
pub(crate) struct RuntimeResources {
    /// A bounded memory pool, and a place to spill.
    pub environment: Arc<RuntimeEnv>,
    /// What is kept in that memory while no statement needs it.
    pub column_cache: ColumnCache,
    /// Where it spills.
    pub spill_directory: SpillDirectory,
}

/// The runtime of an engine with so much memory.
///
/// # Errors
/// When the folder for spilling cannot be used.
pub(crate) fn runtime(memory_bytes: usize, spill_dir: Option<&Path>) -> Result<RuntimeResources> {
    let (directory, disk) = spill_to(spill_dir)?;
    let pool = TrackConsumersPool::new(FairSpillPool::new(memory_bytes), CONSUMERS_NAMED);
    let pool: Arc<dyn MemoryPool> = Arc::new(pool);
    let column_cache = ColumnCache::new(memory_bytes / COLUMN_CACHE_PART, Arc::clone(&pool));
    let pool = EvictingPool { pool, column_cache: column_cache.clone() };
    let environment = RuntimeEnvBuilder::new()
        .with_memory_pool(Arc::new(pool))
        .with_disk_manager_builder(disk)
        .build_arc()?;
    hide_local_filesystem(&environment);
    Ok(RuntimeResources { environment, column_cache, spill_directory: directory })
}

/// A new spill directory below the given one or that of the system, and its manager.
pub(crate) fn spill_to(parent: Option<&Path>) -> Result<(SpillDirectory, DiskManagerBuilder)> {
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
/// sandbox, may open files.
pub(crate) fn hide_local_filesystem(environment: &RuntimeEnv) {
    environment.register_object_store(
        ObjectStoreUrl::local_filesystem().as_ref(),
        Arc::new(InMemory::new()),
    );
}

/// A memory pool that evicts the column cache before it refuses an allocation.
#[derive(Debug)]
struct EvictingPool {
    pool: Arc<dyn MemoryPool>,
    column_cache: ColumnCache,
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
            Err(_) if self.column_cache.give_back() => self.pool.try_grow(reservation, additional),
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
pub(crate) struct SpillDirectory {
    path: PathBuf,
    /// Held as long as the folder is in use.
    lock: Option<File>,
}

impl SpillDirectory {
    /// The folder below `parent`, from which what dead processes left is swept.
    pub(crate) fn below(parent: &Path) -> Self {
        static COUNT: AtomicU64 = AtomicU64::new(0);
        sweep(parent);
        loop {
            let number = COUNT.fetch_add(1, Ordering::Relaxed);
            // Processes of other containers may have the same number.
            let path = parent.join(format!("{SPILL_PREFIX}{}-{number}", std::process::id()));
            match std::fs::create_dir(&path) {
                Err(error) if error.kind() == ErrorKind::AlreadyExists => continue,
                // Whoever spills will say so.
                Err(_) => return SpillDirectory { path, lock: None },
                Ok(()) => {}
            }
            let directory = match open_directory_lock(&path) {
                Ok(directory) => directory,
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                Err(_) => return SpillDirectory { path, lock: None },
            };
            match directory.try_lock() {
                // Someone may have swept it before it was locked.
                Ok(()) if !path.exists() => {}
                Err(TryLockError::WouldBlock) => {}
                Ok(()) => return SpillDirectory { path, lock: Some(directory) },
                // A file system without locks.
                Err(TryLockError::Error(_)) => return SpillDirectory { path, lock: None },
            }
        }
    }

    /// Where it is.
    pub(crate) fn path(&self) -> &Path {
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

/// Deletes a folder into which threads that were given up may still spill.
pub(crate) fn remove_spilled(directory: &Path) {
    // Under another name it gets no more files, and is still swept if this process is killed.
    let aside = directory.with_added_extension("gone");
    let _ = std::fs::remove_dir_all(if std::fs::rename(directory, &aside).is_ok() {
        &aside
    } else {
        directory
    });
}

/// Deletes what processes that are no more have left behind: those that were killed. Who lives holds a lock, which
/// is seen from other containers and machines too.
fn sweep(parent: &Path) {
    let Ok(listing) = std::fs::read_dir(parent) else { return };
    for entry in listing.flatten() {
        let name = entry.file_name();
        let process =
            name.to_str().and_then(|name| name.strip_prefix(SPILL_PREFIX)?.split('-').next());
        let is_ours = process.is_some_and(|process| process.parse::<u32>().is_ok());
        if is_ours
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
    fn what_dead_processes_left_is_swept() {
        let dir = tempfile::tempdir().expect("dir");
        let own = SpillDirectory::below(dir.path());
        let dead = dir.path().join("swath-spill-999999999-1");
        let other = dir.path().join("swath-spill-notes");
        for directory in [&dead, &other] {
            std::fs::create_dir_all(directory.join("inner")).expect("made");
        }
        let next = SpillDirectory::below(dir.path());
        assert!(!dead.exists());
        assert!(own.path().exists() && next.path().exists() && other.exists());
        let path = own.path().to_path_buf();
        drop(own);
        assert!(!path.exists());
    }
}
