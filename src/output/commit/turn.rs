//! The lock by which the statements that change the rows of a directory take turns.
//!
//! It is held from before the files are listed until after the commit. Checking files at the commit
//! is not enough: two MERGEs that insert the same key replace no file. Appends do not take it.

use std::fs::{self, Metadata};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use super::fs_ops::Disk;
use super::journal::Journal;
use super::{JOURNAL, split};
use crate::common::commit_point::CommitPoint;
use crate::common::error::{Error, ErrorCode, Result};
use crate::output::key_and_value;
use crate::storage::sandbox::Sandbox;

/// The name of the lock file in the journal.
const TURN: &str = "turn";

pub(crate) struct Turn {
    _lock: Journal,
    /// The lock file. If an overwrite replaces it, the lock no longer excludes anyone.
    pub(super) file: (PathBuf, Metadata),
}

impl Turn {
    /// Waits for the lock of the dataset that a canonical path is, or is a partition of.
    pub(crate) fn take(
        target: &Path,
        sandbox: &Sandbox,
        commit_point: &CommitPoint,
    ) -> Result<Self> {
        let take = |directory: &Path| -> io::Result<Turn> {
            let lock = Journal::lock_named(TURN, directory, &Disk(sandbox.clone()), commit_point)?;
            Ok(Turn { file: (lock.at(TURN), fs::metadata(lock.at(TURN))?), _lock: lock })
        };
        let taken = take(dataset_root(target)).or_else(|error| match error.kind() {
            // A writer may have been given its partition only.
            ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem => take(target),
            _ => Err(error),
        });
        taken.map_err(|error| match (error.kind(), Error::cannot_write(target, &error)) {
            (ErrorKind::NotFound, failed) => {
                failed.with_code(ErrorCode::SerializationFailure).transient()
            }
            (_, failed) => failed,
        })
    }

    /// Whether the lock file exists, so that taking it creates nothing.
    pub(crate) fn exists(target: &Path) -> bool {
        dataset_root(target).join(JOURNAL).join(TURN).exists()
    }
}

pub(super) fn dataset_root(directory: &Path) -> &Path {
    let is_partition =
        |path: &Path| split(path).is_ok_and(|(_, name)| key_and_value(&name).is_some());
    directory.ancestors().find(|path| !is_partition(path)).unwrap_or(directory)
}
