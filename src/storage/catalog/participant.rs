//! A catalog in a two-phase commit. Its changes wait in `.work/begin-ID`, which has the format of
//! the journal, and count once that is renamed to `commit-ID`.
//!
//! While the outcome cannot be read, the definitions that it changes are unusable. The others work.

use std::fs::{File, TryLockError};
use std::io;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use swath_common::commit_point::CommitPoint;
use swath_common::error::{Error, Result};
use swath_common::platform::files::sync_directory;

use super::{Change, Files, Store, WORK, list, overlay};
use crate::object_store::Objects;
use crate::two_phase::{Access, BEGIN, COMMIT, Effect, Kind, Location, Participant};

const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// The ID of each commit that could not be recovered, with the reason.
pub(super) type InDoubt = Vec<(String, Error)>;

/// Excludes other commits to a catalog, but not its readers.
#[derive(Debug)]
pub struct CommitLock {
    _file: File,
    pub(super) in_doubt: InDoubt,
    /// If it is set, the next commit only prepares its changes, under this ID.
    pub two_phase_id: Option<String>,
    /// Set by a commit that has prepared its changes.
    pub prepared: Option<Participant>,
}

impl Store {
    fn location<'a>(&'a self, access: &'a Access) -> Location<'a> {
        Location { kind: Kind::Catalog, path: &self.directory, access }
    }

    /// Takes the commit lock, and recovers interrupted commits.
    pub fn lock_commits(&self, commit_point: &CommitPoint) -> Result<CommitLock> {
        let failed = |error: io::Error| self.cannot_write(&error);
        let (file, access) = (self.open_work_file("turn").map_err(failed)?, Access::default());
        let (location, started) = (self.location(&access), Instant::now());
        while let Err(error) = file.try_lock() {
            // A two-phase commit may be waiting for a store, so that wait can be canceled.
            if matches!(error, TryLockError::Error(_)) || location.list_records()?.is_empty() {
                file.lock().map_err(failed)?;
                break;
            }
            commit_point.check_lock_wait(started)?;
            std::thread::sleep(POLL_INTERVAL);
        }
        let ids = location.list_records()?;
        ids.iter().try_for_each(|id| location.wait_for_writer(id, commit_point))?;
        let in_doubt = if ids.is_empty() { Vec::new() } else { self.recover(None)? };
        self.remove_aborted().map_err(failed)?;
        Ok(CommitLock { _file: file, in_doubt, two_phase_id: None, prepared: None })
    }

    /// Deletes the prepared changes that have no record. Requires the commit lock.
    fn remove_aborted(&self) -> io::Result<()> {
        for name in self.list_entries(BEGIN)? {
            let ids = self.location(&Access::default()).list_records().map_err(io::Error::other)?;
            if !ids.iter().any(|id| name.ends_with(id)) {
                self.remove(&self.work_path(&name))?;
            }
        }
        Ok(())
    }

    /// Applies or deletes the prepared changes. The next commit does what this fails to do.
    pub fn end_two_phase(&self, mut lock: CommitLock) {
        lock.two_phase_id = None;
        let _ = self.remove_aborted();
        let _ = self.commit(&mut lock, Vec::new(), |_| Ok(Vec::new()));
    }

    /// Recovers the commits that the last read has found, with access to object stores. Returns
    /// whether there were any.
    pub fn recover_with(&self, objects: &Objects) -> Result<bool> {
        let has_records = self.has_records.load(Ordering::Relaxed);
        if has_records {
            let in_doubt = self.recover(Some(objects))?;
            *self.store_failures.lock() = in_doubt;
        }
        Ok(has_records)
    }

    /// Statements cannot write the records of a catalog, so no sandbox applies to what they name.
    pub(super) fn recover(&self, objects: Option<&Objects>) -> Result<InDoubt> {
        let access = Access { objects: objects.cloned(), ..Access::default() };
        let (location, mut in_doubt) = (self.location(&access), Vec::new());
        let ids = location.list_records()?;
        self.has_records.store(!ids.is_empty(), Ordering::Relaxed);
        for id in ids {
            let Err(error) = location.recover_commit(&id) else { continue };
            if !location.list_records()?.contains(&id) {
                return Err(error);
            }
            let known = self.store_failures.lock().iter().find(|it| it.0 == id).cloned();
            in_doubt.push(known.filter(|_| objects.is_none()).unwrap_or((id, error)));
        }
        Ok(in_doubt)
    }

    /// Replaces the definitions that unrecovered commits change by their errors.
    pub(super) fn mark_in_doubt(&self, files: &mut Files, in_doubt: &InDoubt) -> Result<()> {
        for (id, error) in in_doubt {
            let reason = format!("{}; {}", error.message(), error.hints().join("; "));
            for change in self.read_prepared(id)? {
                files.insert(change.file, Err(reason.clone()));
            }
        }
        Ok(())
    }

    pub(super) fn check_not_in_doubt(&self, changes: &[Change], in_doubt: &InDoubt) -> Result<()> {
        for (id, error) in in_doubt {
            let is_changed = |prepared: &Change| changes.iter().any(|it| it.file == prepared.file);
            if self.read_prepared(id)?.iter().any(is_changed) {
                return Err(error.clone());
            }
        }
        Ok(())
    }

    /// Another process can rename the entry at any time.
    fn read_prepared(&self, id: &str) -> Result<Vec<Change>> {
        let mut changes = Vec::new();
        for prefix in [BEGIN, COMMIT] {
            let read = self.read_journal(&format!("{prefix}{id}"));
            changes.extend(read.map_err(|error| self.cannot_read(&error))?);
        }
        Ok(changes)
    }

    pub(super) fn prepare(
        &self,
        id: &str,
        changes: &[Change],
        effect: Effect,
    ) -> io::Result<Participant> {
        let path = self.work_path(&format!("{BEGIN}{id}"));
        self.write_atomically(&path, &serde_json::to_string(changes)?)?;
        Ok(Participant::new(Kind::Catalog, effect, self.directory.clone()))
    }

    /// The names of the entries with the prefix [`BEGIN`] or [`COMMIT`].
    pub(super) fn list_entries(&self, prefix: &str) -> io::Result<Vec<String>> {
        let mut names = list(&self.directory.join(WORK))?;
        names.retain(|name| is_entry(name, prefix));
        Ok(names)
    }

    /// Writes the definitions of the published entries. Requires the exclusive lock.
    pub(super) fn replay_entries(&self) -> io::Result<()> {
        for name in self.list_entries(COMMIT)? {
            let before = self.read_definitions().map_err(io::Error::other)?;
            let (changes, mut after) = (self.read_journal(&name)?, before.clone());
            overlay(&mut after, &changes);
            self.retire(&before, &after)?;
            changes.iter().try_for_each(|change| self.apply(change))?;
            self.remove(&self.work_path(&name))?;
            sync_directory(&self.directory.join(WORK))?;
        }
        Ok(())
    }
}

/// The lock of a table can start with the same prefix, but has an extension.
pub(super) fn is_entry(name: &str, prefix: &str) -> bool {
    name.starts_with(prefix) && !name.contains('.')
}
