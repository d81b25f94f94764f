//! The commit lock of a local table, and the recovery of two-phase commits when a log is listed.
//!
//! Other programs take no lock, so put-if-absent still decides who gets a version. The lock keeps
//! other swath writers out between the validation of a transaction and its publication.

use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use delta_kernel::FileMeta;
use swath_common::commit_point::CommitPoint;
use swath_common::error::{Error, Result};
use swath_common::notes::{NoteKind, Notes};
use swath_common::platform::locks::OPENS_DIRECTORIES;
use url::Url;

use super::io::Storage;
use super::write::now_ms;
use super::{DeltaLog, LogEngine};
use crate::catalog::unless_missing;
use crate::file_location::FileLocation;
use crate::table_format::TableFormat;
use crate::two_phase::{Access, Kind, Location, StoreRecovery, id_of_record};

const POLL_INTERVAL: Duration = Duration::from_millis(1);
/// The age at which an undecided record in a store is deleted.
const RECORD_AGE_MAX_MS: i64 = 60 * 60 * 1000;

/// Takes the commit lock of the table at a canonical path, and recovers interrupted commits.
pub fn lock_table(
    path: &Path,
    access: &Access,
    commit_point: &CommitPoint,
) -> Result<Option<File>> {
    let (log, sandbox) = (path.join(TableFormat::Delta.log_directory()), &access.sandbox);
    let opened = match OPENS_DIRECTORIES {
        true => sandbox.open(&log),
        false => sandbox.open_with(
            &log.join(".swath.lock"),
            File::options().write(true).create(true).truncate(false),
        ),
    };
    let lock = unless_missing(opened).map_err(|error| Error::cannot_write(path, &error))?;
    let started = Instant::now();
    // On a file system without locks, writers are to each other like other programs.
    while let Some(Err(TryLockError::WouldBlock)) = lock.as_ref().map(File::try_lock) {
        commit_point.check_lock_wait(started)?;
        std::thread::sleep(POLL_INTERVAL);
    }
    Location { kind: Kind::Delta, path, access }.recover_locked(commit_point)?;
    Ok(lock)
}

/// The path or the URL of a table, without a trailing slash.
pub(super) fn root_path(url: &Url) -> Result<PathBuf> {
    Ok(match FileLocation::from_url(url)? {
        FileLocation::Local(path) => path.components().collect(),
        FileLocation::Object(url) => url.trim_end_matches('/').into(),
    })
}

/// What the listings of a log in a store have found in its records.
#[derive(Debug, Default)]
pub(super) struct Recovery {
    /// Its record is gone, so it is kept for a caller that tries again.
    refusal: Option<Error>,
    warning: Option<String>,
    /// Whether the last listing has left a record whose version may still come.
    is_awaiting_version: bool,
}

impl DeltaLog {
    /// Warns if the versions that were read may lack a committed transaction.
    pub fn report_recovery(&self, notes: &Notes) {
        if let Some(warning) = &self.engine.storage.recovery.lock().warning {
            notes.add(NoteKind::Skipped, warning);
        }
    }

    /// Whether a transaction on several tables has prepared a version that is not yet in the log.
    pub(super) fn is_awaiting_version(&self) -> bool {
        self.engine.storage.recovery.lock().is_awaiting_version
    }

    /// The log for a caller that does the locking and the recovery itself.
    pub(super) fn for_commit(&self) -> DeltaLog {
        let storage = Storage { is_committing: true, ..Storage::clone(&self.engine.storage) };
        DeltaLog { engine: LogEngine::new(storage), ..self.clone() }
    }

    /// Takes the commit lock, if the writer of this log needs one.
    pub(super) fn lock(&self, commit_point: &CommitPoint) -> Result<Option<File>> {
        match self.engine.storage.recovery_access().filter(|_| self.url.scheme() == "file") {
            Some(access) => lock_table(&root_path(&self.url)?, &access, commit_point),
            None => Ok(None),
        }
    }
}

impl Storage {
    fn recovery_access(&self) -> Option<Access> {
        (self.pending.is_none() && !self.is_committing).then(|| Access {
            sandbox: self.sandbox.clone(),
            objects: Some(self.objects.clone()),
            catalog: None,
        })
    }

    /// Recovers a local table whose log is listed.
    pub(super) fn recover_local(&self, root: &Url) -> Result<()> {
        let Some(access) = &self.recovery_access() else { return Ok(()) };
        Location { kind: Kind::Delta, path: &root_path(root)?, access }.recover()
    }

    /// Recovers a table in a store from the listing of its log. Returns whether that may be outdated.
    pub(super) fn recover_in_store(&self, root: &Url, files: &[FileMeta]) -> Result<bool> {
        let Some(access) = &self.recovery_access() else { return Ok(false) };
        let path = &root_path(root)?;
        let mut is_outdated = false;
        let mut is_awaiting_version = false;
        for file in files {
            let name = file.location.path().rsplit('/').next().unwrap_or_default();
            let Some(id) = id_of_record(name) else { continue };
            let is_expired = now_ms().saturating_sub(file.last_modified) > RECORD_AGE_MAX_MS;
            match (Location { kind: Kind::Delta, path, access }).recover_in_store(id, is_expired) {
                Ok(StoreRecovery::Unchanged) => {}
                Ok(StoreRecovery::Resolved) => is_outdated = true,
                Ok(StoreRecovery::Undecided) => is_awaiting_version = true,
                Ok(StoreRecovery::Behind(warning)) => {
                    is_awaiting_version = true;
                    self.recovery.lock().warning = Some(warning);
                }
                Err(refusal) => self.recovery.lock().refusal = Some(refusal),
            }
        }
        let mut recovery = self.recovery.lock();
        recovery.is_awaiting_version = is_awaiting_version;
        recovery.refusal.clone().map_or(Ok(is_outdated), Err)
    }
}
