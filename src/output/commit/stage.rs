//! Staging directory: where the files of a commit wait until they are published.
//!
//! Its writer holds two locks, which keep [`Disk::sweep`] from deleting it. The lock on a regular
//! file is the only one that other NFS clients see. The lock on the directory is the only one that
//! the first release checks; Windows does not have it.
//!
//! Invariant: a stage that was deleted is never created again. Where locks do not work, a write
//! fails instead of publishing some of its files.

use std::fs::{File, Permissions};
use std::io;
use std::path::{Path, PathBuf};

use super::fs_ops::{Disk, STAGE_LOCK, lock_new_stage};
use super::new_id;

/// The suffix of files that are staged inside their table, where other programs would otherwise
/// find them with `**/*.parquet`.
pub const STAGED_SUFFIX: &str = ".tmp";

/// A locked staging directory, which is deleted when dropped.
#[derive(Debug)]
pub(crate) struct Stage {
    disk: Disk,
    pub(super) path: PathBuf,
    directory: Option<File>,
    lock_file: Option<File>,
}

impl Stage {
    pub(crate) fn new(disk: &Disk, directory: &Path, prefix: &str) -> io::Result<Self> {
        loop {
            let path = directory.join(format!("{prefix}{}", new_id()));
            disk.create_dir(&path)?;
            match Stage::lock(disk, &path) {
                Ok(Some(stage)) => return Ok(stage),
                Err(error) if error.kind() != io::ErrorKind::NotFound => {
                    disk.discard(&path);
                    return Err(error);
                }
                _ => disk.discard(&path),
            }
        }
    }

    /// Locks a new directory; None if another writer is already sweeping it.
    fn lock(disk: &Disk, path: &Path) -> io::Result<Option<Self>> {
        let directory = disk.open_staged(path)?;
        if let Some(directory) = &directory
            && !lock_new_stage(directory, path)?
        {
            return Ok(None);
        }
        let lock_path = path.join(STAGE_LOCK);
        let lock_file =
            disk.0.open_with(&lock_path, File::options().write(true).create_new(true))?;
        // Where files cannot be locked, a sweep cannot lock this one either.
        if !lock_new_stage(&lock_file, &lock_path).unwrap_or(true) {
            return Ok(None);
        }
        let (disk, path) = (disk.clone(), path.to_path_buf());
        Ok(Some(Stage { disk, path, directory, lock_file: Some(lock_file) }))
    }

    pub(super) fn set_permissions(&self, permissions: Permissions) -> io::Result<()> {
        self.directory.as_ref().map_or(Ok(()), |directory| directory.set_permissions(permissions))
    }

    /// Creates a directory below the stage, but never the stage itself. Returns its path.
    pub(crate) fn create_dir_all(&self, directory: &Path) -> io::Result<PathBuf> {
        self.check_exists(&self.path)?;
        let mut path = self.path.clone();
        for component in directory.components() {
            path.push(component);
            if !path.is_dir()
                && let Err(error) = self.disk.create_dir(&path)
                // Another thread may have created it.
                && !path.is_dir()
            {
                return Err(error);
            }
        }
        Ok(path)
    }

    /// Fails if a staged file or directory is gone.
    pub(super) fn check_exists(&self, path: &Path) -> io::Result<()> {
        // An NFS client asks the server when it opens a file, but answers `stat` from its cache.
        match self.disk.open_staged(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let message = format!("another process deleted the staged {}", path.display());
                Err(io::Error::new(io::ErrorKind::NotFound, message))
            }
            opened => opened.map(drop),
        }
    }

    /// Deletes the lock file, which must not be published with the directory.
    pub(super) fn remove_lock_file(&mut self) -> io::Result<()> {
        // NFS keeps a deleted file under another name as long as it is open.
        self.lock_file = None;
        self.disk.remove_file(&self.path.join(STAGE_LOCK))
    }
}

impl Drop for Stage {
    fn drop(&mut self) {
        // NFS cannot delete a directory that contains an open file.
        self.lock_file = None;
        self.disk.discard(&self.path);
    }
}
