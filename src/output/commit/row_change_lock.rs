//! The lock that serializes the statements that change the rows of a directory.
//!
//! It is held from before the files are listed until after the commit. Checking files at the commit
//! is not enough: two MERGEs that insert the same key replace no file. Appends do not take it.

use std::fs::{self, Metadata};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use swath_common::commit_point::CommitPoint;
use swath_common::error::{Error, ErrorCode, Result};
use swath_storage::sandbox::Sandbox;

use super::fs_ops::Disk;
use super::journal::Journal;
use super::{JOURNAL, parent_and_name};
use crate::key_and_value;

/// The name of the lock file in the journal. It is a stored format.
const LOCK_FILE: &str = "turn";

pub struct RowChangeLock {
    _lock: Journal,
    /// The lock file. If an overwrite replaces it, the lock no longer excludes anyone.
    pub(super) file: (PathBuf, Metadata),
}

impl RowChangeLock {
    /// Acquires the lock of the dataset that contains `target`, which must be canonical.
    pub fn acquire(target: &Path, sandbox: &Sandbox, commit_point: &CommitPoint) -> Result<Self> {
        let acquire = |directory: &Path| -> io::Result<RowChangeLock> {
            let lock =
                Journal::lock_named(LOCK_FILE, directory, &Disk(sandbox.clone()), commit_point)?;
            Ok(RowChangeLock {
                file: (lock.file_path(LOCK_FILE), fs::metadata(lock.file_path(LOCK_FILE))?),
                _lock: lock,
            })
        };
        let acquired = acquire(dataset_root(target)).or_else(|error| match error.kind() {
            // The user may have write access to the partition only.
            ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem => acquire(target),
            _ => Err(error),
        });
        acquired.map_err(|error| match (error.kind(), Error::cannot_write(target, &error)) {
            (ErrorKind::NotFound, failed) => {
                failed.with_code(ErrorCode::SerializationFailure).transient()
            }
            (_, failed) => failed,
        })
    }

    /// Whether the lock file exists, so that acquiring the lock creates nothing.
    pub fn exists(target: &Path) -> bool {
        dataset_root(target).join(JOURNAL).join(LOCK_FILE).exists()
    }
}

/// The directory itself, or its nearest ancestor, whose name is not `key=value`.
pub(super) fn dataset_root(directory: &Path) -> &Path {
    let is_partition =
        |path: &Path| parent_and_name(path).is_ok_and(|(_, name)| key_and_value(&name).is_some());
    directory.ancestors().find(|path| !is_partition(path)).unwrap_or(directory)
}
