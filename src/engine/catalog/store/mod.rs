//! Where a catalog keeps its definitions and data files: in a directory, or in memory.
//!
//! Transactions, conflicts and tables are built on these operations, and so are the same for both.

mod memory;
mod memory_file;

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use swath_common::commit_point::CommitPoint;
use swath_common::error::{Error, Result};
use swath_common::platform::files::sync_file;
use swath_formats::source_file::SourceFile;
use swath_storage::catalog::{self as disk, Change, FileId, Files};
use swath_storage::object_store::Objects;
use swath_storage::two_phase::Participant;

use self::memory::{Epoch, HeldLocks, MemoryStore, Prepared};
use self::memory_file::MemoryFile;
use crate::runtime::executor::CatalogLease;
use crate::runtime::session_runtime::SessionRuntime;

#[derive(Debug)]
pub(crate) enum Store {
    Directory(disk::Store),
    Memory(MemoryStore),
}

/// Keeps the data files that a statement may read from being deleted.
#[derive(Debug)]
pub(crate) enum Lease {
    Directory(disk::Lease),
    Memory {
        _epoch: Arc<Epoch>,
    },
    /// The lease of a statement in a transaction, which also reads the files that this has staged.
    Transaction {
        _outer: Arc<Lease>,
        _staged: Vec<StagedFile>,
    },
}

/// Makes the other writers of some tables wait until it is dropped.
pub(crate) enum TableLocks {
    Directory { _files: Vec<File> },
    Memory { _held: HeldLocks },
}

/// Excludes other commits to a catalog, but not its readers.
pub(crate) enum CommitLock {
    Directory(disk::CommitLock),
    Memory { _held: HeldLocks, defers: bool, prepared: Option<Prepared> },
}

/// A data file that no table lists yet. Dropping its last clone deletes the file.
#[derive(Debug, Clone)]
pub(crate) enum StagedFile {
    Directory(Arc<disk::StagedFile>),
    Memory(Arc<MemoryFile>),
}

/// Writes the content of a [`StagedFile`].
#[derive(Clone)]
pub(crate) enum DataWriter {
    Directory(Arc<File>),
    Memory(Arc<MemoryFile>),
}

impl Store {
    pub(crate) fn in_memory() -> Self {
        Store::Memory(MemoryStore::new())
    }

    pub(crate) fn as_directory(&self) -> Option<&disk::Store> {
        match self {
            Store::Directory(store) => Some(store),
            Store::Memory(_) => None,
        }
    }

    /// The directory from which definitions lead to their relative locations.
    pub(crate) fn base_directory(&self) -> &Path {
        match self {
            Store::Directory(store) => store.directory(),
            Store::Memory(store) => &store.base_directory,
        }
    }

    /// The name of a definition in messages.
    pub(crate) fn definition_path(&self, file: &FileId) -> PathBuf {
        match self {
            Store::Directory(store) => store.definition_path(file),
            Store::Memory(_) => PathBuf::from(&file.stem),
        }
    }

    /// Passes the committed definitions to `load`. Their data files, and those of all later
    /// commits, exist for as long as the lease does.
    pub(crate) fn read(&self, load: impl FnOnce(&Files)) -> Result<Lease> {
        match self {
            Store::Directory(store) => store.read(load).map(Lease::Directory),
            Store::Memory(store) => Ok(Lease::Memory { _epoch: store.read(load) }),
        }
    }

    /// Recovers the interrupted commits that need object stores. Returns whether there were any.
    pub(crate) fn recover_with(&self, objects: &Objects) -> Result<bool> {
        self.as_directory().map_or(Ok(false), |store| store.recover_with(objects))
    }

    /// The locks of the tables with these keys, or `None` if another writer holds one.
    pub(crate) fn try_lock_tables(&self, keys: &BTreeSet<String>) -> Result<Option<TableLocks>> {
        Ok(match self {
            Store::Directory(store) => {
                store.try_lock_tables(keys)?.map(|_files| TableLocks::Directory { _files })
            }
            Store::Memory(store) => {
                store.try_lock_tables(keys).map(|_held| TableLocks::Memory { _held })
            }
        })
    }

    pub(crate) fn lock_commits(&self, commit_point: &CommitPoint) -> Result<CommitLock> {
        match self {
            Store::Directory(store) => store.lock_commits(commit_point).map(CommitLock::Directory),
            Store::Memory(store) => {
                let _held = store.lock_commits(commit_point)?;
                Ok(CommitLock::Memory { _held, defers: false, prepared: None })
            }
        }
    }

    /// Makes the changes that `decide` derives from the latest definitions, all or none of them.
    pub(crate) fn commit(
        &self,
        lock: &mut CommitLock,
        staged: Vec<StagedFile>,
        decide: impl FnOnce(&Files) -> Result<Vec<Change>>,
    ) -> Result<()> {
        match (self, lock) {
            (Store::Directory(store), CommitLock::Directory(lock)) => {
                let on_disk = staged.into_iter().filter_map(|file| match file {
                    StagedFile::Directory(file) => Some(file),
                    StagedFile::Memory(_) => None,
                });
                store.commit(lock, on_disk.collect(), decide)
            }
            (Store::Memory(store), CommitLock::Memory { defers, prepared, .. }) => {
                let version = store.prepare(decide)?;
                if *defers {
                    *prepared = Some(version);
                } else {
                    store.publish(version);
                }
                Ok(())
            }
            _ => Err(Error::internal("the lock is that of another catalog")),
        }
    }

    /// Ends a commit that has waited for other locations. A directory finds their outcome in its
    /// records, and memory takes it from `is_committed`.
    pub(crate) fn end_two_phase(&self, lock: CommitLock, is_committed: bool) {
        match (self, lock) {
            (Store::Directory(store), CommitLock::Directory(lock))
                if lock.two_phase_id.is_some() =>
            {
                store.end_two_phase(lock);
            }
            (Store::Memory(store), CommitLock::Memory { _held, prepared: Some(version), .. })
                if is_committed =>
            {
                store.publish(version);
            }
            _ => {}
        }
    }

    /// Creates a data file for a table.
    pub(crate) fn stage(
        &self,
        table: &str,
        runtime: &SessionRuntime,
    ) -> Result<(StagedFile, DataWriter)> {
        match self {
            Store::Directory(store) => {
                let (staged, file) = store.stage(table).map_err(|it| store.cannot_write(&it))?;
                Ok((StagedFile::Directory(Arc::new(staged)), DataWriter::Directory(Arc::new(file))))
            }
            Store::Memory(store) => {
                let file = store.stage(table, runtime);
                Ok((StagedFile::Memory(Arc::clone(&file)), DataWriter::Memory(file)))
            }
        }
    }

    /// A data file that a table lists, or that has been staged and finished.
    pub(crate) fn open_data_file(&self, name: &str) -> Result<Arc<SourceFile>> {
        let store = match self {
            Store::Directory(store) => store,
            Store::Memory(store) => return store.open_data_file(name),
        };
        let path = store.data_path(name);
        let shown = path.display().to_string();
        let metadata = std::fs::metadata(&path)
            .map_err(|error| Error::io("read a data file of the catalog", &shown, &error))?;
        Ok(Arc::new(SourceFile::within(store.sandbox().clone(), shown, path, &metadata)))
    }

    pub(crate) fn cannot_write(&self, error: &io::Error) -> Error {
        match self {
            Store::Directory(store) => store.cannot_write(error),
            Store::Memory(_) => Error::cannot_write(Path::new("a table in memory"), error),
        }
    }
}

impl CatalogLease for Lease {
    fn release(&self) {
        if let Lease::Directory(lease) = self {
            lease.release();
        }
    }
}

impl CommitLock {
    /// Makes the next commit only prepare its changes, until [`Store::end_two_phase`].
    pub(crate) fn begin_two_phase(&mut self, id: &str) {
        match self {
            CommitLock::Directory(lock) => lock.two_phase_id = Some(id.to_string()),
            CommitLock::Memory { defers, .. } => *defers = true,
        }
    }

    /// The prepared directory. Memory needs no recovery, and so is no participant.
    pub(crate) fn take_participant(&mut self) -> Option<Participant> {
        match self {
            CommitLock::Directory(lock) => lock.prepared.take(),
            CommitLock::Memory { .. } => None,
        }
    }
}

impl StagedFile {
    pub(crate) fn name(&self) -> &str {
        match self {
            StagedFile::Directory(file) => file.name(),
            StagedFile::Memory(file) => &file.name,
        }
    }
}

impl DataWriter {
    /// Makes the file durable and readable. No write may follow.
    pub(crate) fn finish(&self) -> io::Result<()> {
        match self {
            DataWriter::Directory(file) => sync_file(file),
            DataWriter::Memory(file) => {
                file.finish();
                Ok(())
            }
        }
    }
}

impl Write for DataWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            DataWriter::Directory(file) => file.write(bytes),
            DataWriter::Memory(file) => file.append(bytes).map(|()| bytes.len()),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
