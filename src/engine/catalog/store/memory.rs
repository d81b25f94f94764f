//! The store of a catalog in memory.
//!
//! A data file lives for as long as something refers to it: the latest version, the statement or
//! transaction that has staged it, or an epoch.

use std::collections::{BTreeSet, HashMap};
use std::path::PathBuf;
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use swath_common::commit_point::CommitPoint;
use swath_common::error::{Error, Result};
use swath_common::platform::paths::canonicalize;
use swath_formats::source_file::SourceFile;
use swath_storage::catalog::{Change, Files, listed_files, new_data_file, overlay};

use super::memory_file::{Budget, MemoryFile};
use crate::runtime::session_runtime::SessionRuntime;

/// A commit that waits for longer than this can be canceled. The one before it is then waiting for
/// other locations.
const COMMIT_WAIT: Duration = Duration::from_millis(100);
/// The data files take at most this part of the memory limit. More goes to temporary files.
const MEMORY_DIVISOR: usize = 4;

#[derive(Debug)]
pub(crate) struct MemoryStore {
    /// The working directory when the catalog was created.
    pub(super) base_directory: PathBuf,
    latest: Mutex<Version>,
    /// All data files by name, including the staged and the replaced ones.
    index: Mutex<HashMap<String, Weak<MemoryFile>>>,
    used_bytes: Arc<AtomicUsize>,
    locks: Arc<Locks>,
}

#[derive(Debug, Default)]
struct Version {
    definitions: Files,
    data_files: HashMap<String, Arc<MemoryFile>>,
    epoch: Arc<Epoch>,
}

/// The next version, which no reader sees yet.
pub(crate) struct Prepared {
    definitions: Files,
    data_files: HashMap<String, Arc<MemoryFile>>,
}

/// The time until a commit removes data files. Whoever has read the catalog in it may still need
/// those files, and the ones that later commits remove.
#[derive(Default)]
pub(crate) struct Epoch {
    end: OnceLock<(Vec<Arc<MemoryFile>>, Arc<Epoch>)>,
}

impl std::fmt::Debug for Epoch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Epoch")
    }
}

impl Drop for Epoch {
    /// A long chain of epochs would overflow the stack if each dropped the next.
    fn drop(&mut self) {
        let mut end = self.end.take();
        while let Some((_, next)) = end {
            end = Arc::into_inner(next).and_then(|mut next| next.end.take());
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Lock {
    Commits,
    Table(String),
}

#[derive(Debug, Default)]
struct Locks {
    held: Mutex<BTreeSet<Lock>>,
    released: Condvar,
}

/// Releases its locks when it is dropped.
pub(crate) struct HeldLocks {
    all: Arc<Locks>,
    own: BTreeSet<Lock>,
}

impl Drop for HeldLocks {
    fn drop(&mut self) {
        self.all.held.lock().retain(|lock| !self.own.contains(lock));
        self.all.released.notify_all();
    }
}

impl MemoryStore {
    pub(super) fn new() -> Self {
        let working_directory = std::env::current_dir().and_then(canonicalize);
        MemoryStore {
            base_directory: working_directory.unwrap_or_else(|_| PathBuf::from("/")),
            latest: Mutex::default(),
            index: Mutex::default(),
            used_bytes: Arc::default(),
            locks: Arc::default(),
        }
    }

    pub(super) fn read(&self, load: impl FnOnce(&Files)) -> Arc<Epoch> {
        let latest = self.latest.lock();
        load(&latest.definitions);
        Arc::clone(&latest.epoch)
    }

    pub(super) fn try_lock_tables(&self, keys: &BTreeSet<String>) -> Option<HeldLocks> {
        let own: BTreeSet<Lock> = keys.iter().cloned().map(Lock::Table).collect();
        let mut held = self.locks.held.lock();
        if !held.is_disjoint(&own) {
            return None;
        }
        held.extend(own.iter().cloned());
        Some(HeldLocks { all: Arc::clone(&self.locks), own })
    }

    pub(super) fn lock_commits(&self, commit_point: &CommitPoint) -> Result<HeldLocks> {
        let started = Instant::now();
        let mut held = self.locks.held.lock();
        while !held.insert(Lock::Commits) {
            if started.elapsed() > COMMIT_WAIT {
                commit_point.check_lock_wait(started)?;
            }
            self.locks.released.wait_for(&mut held, COMMIT_WAIT);
        }
        Ok(HeldLocks { all: Arc::clone(&self.locks), own: BTreeSet::from([Lock::Commits]) })
    }

    /// Requires the commit lock, until the result is published or dropped.
    pub(super) fn prepare(
        &self,
        decide: impl FnOnce(&Files) -> Result<Vec<Change>>,
    ) -> Result<Prepared> {
        let mut definitions = self.latest.lock().definitions.clone();
        let changes = decide(&definitions)?;
        overlay(&mut definitions, &changes);
        let mut data_files = HashMap::new();
        for name in listed_files(&definitions) {
            let file = self.find(&name)?;
            data_files.insert(name, file);
        }
        Ok(Prepared { definitions, data_files })
    }

    pub(super) fn publish(&self, version: Prepared) {
        let mut latest = self.latest.lock();
        latest.definitions = version.definitions;
        let mut removed = std::mem::replace(&mut latest.data_files, version.data_files);
        removed.retain(|name, _| !latest.data_files.contains_key(name));
        if !removed.is_empty() {
            let ended = std::mem::take(&mut latest.epoch);
            ended.end.get_or_init(|| (removed.into_values().collect(), Arc::clone(&latest.epoch)));
        }
    }

    pub(super) fn stage(&self, table: &str, runtime: &SessionRuntime) -> Arc<MemoryFile> {
        let budget = Budget {
            used_bytes: Arc::clone(&self.used_bytes),
            max_bytes: runtime.memory_limit_bytes() / MEMORY_DIVISOR,
            spill_directory: runtime.temp_directory(),
        };
        let file = Arc::new(MemoryFile::new(new_data_file(table), budget));
        let mut index = self.index.lock();
        index.retain(|_, file| file.strong_count() > 0);
        index.insert(file.name.clone(), Arc::downgrade(&file));
        file
    }

    pub(super) fn open_data_file(&self, name: &str) -> Result<Arc<SourceFile>> {
        self.find(name)?.source().ok_or_else(|| missing_file(name))
    }

    fn find(&self, name: &str) -> Result<Arc<MemoryFile>> {
        self.index.lock().get(name).and_then(Weak::upgrade).ok_or_else(|| missing_file(name))
    }
}

fn missing_file(name: &str) -> Error {
    Error::internal(format!("the data file {name} of a table in memory is missing"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_chain_of_epochs_is_dropped_without_recursion() {
        let first = Arc::<Epoch>::default();
        let mut last = Arc::clone(&first);
        for _ in 0..1_000_000 {
            let next = Arc::<Epoch>::default();
            last.end.get_or_init(|| (Vec::new(), Arc::clone(&next)));
            last = next;
        }
        drop(first);
        assert_eq!(Arc::strong_count(&last), 1);
    }
}
