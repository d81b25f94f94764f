//! File system operations: every step by which a write modifies the disk.
//!
//! Invariant: no step leaves the sandbox. Tests can inject a failure into each step.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;

use swath_common::parallel::map_in_parallel;
use swath_common::platform::files::sync_file;
use swath_common::platform::locks::{OPENS_DIRECTORIES, try_advisory_lock};
use swath_common::platform::rename::{exchange, rename};
use swath_storage::sandbox::Sandbox;

/// The file in a staging directory that its writer keeps locked.
pub(super) const STAGE_LOCK: &str = ".swath.lock";
/// The suffix of a staging directory that is being deleted.
const SWEPT_SUFFIX: &str = "-swept";
/// The syncs that wait for the disk at once, which lets the system merge their flushes. Fewer syncs
/// than this start no threads.
pub(crate) const SYNCS_MAX: usize = 16;

/// The local file system, restricted to a sandbox.
#[derive(Debug, Clone)]
pub(crate) struct Disk(pub(crate) Sandbox);

impl Disk {
    pub(crate) fn create_dir(&self, path: &Path) -> io::Result<()> {
        fail_point()?;
        fs::create_dir(self.0.pin(path)?)
    }

    pub(crate) fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        let missing: Vec<_> =
            path.ancestors().take_while(|directory| !directory.is_dir()).collect();
        missing.into_iter().rev().try_for_each(|directory| match self.create_dir(directory) {
            // Another writer has created it.
            Err(_) if directory.is_dir() => Ok(()),
            made => made,
        })
    }

    pub(crate) fn write(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        fail_point()?;
        let mut file =
            self.0.open_with(path, File::options().write(true).create(true).truncate(true))?;
        file.write_all(bytes)?;
        fail_point()?;
        sync_file(&file)
    }

    /// The file is durable once its directory is synced.
    pub(super) fn create_empty(&self, path: &Path) -> io::Result<()> {
        fail_point()?;
        self.0.open_with(path, File::options().write(true).create_new(true)).map(drop)
    }

    pub(crate) fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fail_point()?;
        rename(self.0.pin(from)?, self.0.pin(to)?)
    }

    pub(super) fn hard_link(&self, existing: &Path, new: &Path) -> io::Result<()> {
        fail_point()?;
        fs::hard_link(self.0.pin(existing)?, self.0.pin(new)?)
    }

    /// Swaps two directories: atomically where the system supports it, otherwise in three renames.
    pub(crate) fn exchange(&self, one: &Path, other: &Path) -> io::Result<()> {
        fail_point()?;
        let pinned = (self.0.pin(one)?, self.0.pin(other)?);
        exchange(pinned.0.as_ref(), pinned.1.as_ref())
    }

    /// Deletes a file if it exists.
    pub(crate) fn remove_file(&self, path: &Path) -> io::Result<()> {
        fail_point()?;
        match self.0.pin(path).and_then(fs::remove_file) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            result => result,
        }
    }

    /// Deletes a staged file or directory. If that fails, the next writer sweeps it.
    pub(crate) fn discard(&self, path: &Path) {
        let remove = if path.is_dir() { fs::remove_dir_all } else { fs::remove_file };
        let _ = self.0.pin(path).and_then(remove);
    }

    /// Deletes the staged files and directories of crashed writers, which are no longer locked.
    pub(crate) fn sweep(&self, directory: &Path, prefix: &str) {
        for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            // After an interrupted non-atomic exchange, `-old` may be the only copy of the data.
            if name.starts_with(prefix)
                && !name.ends_with("-old")
                && entry.file_type().is_ok_and(|kind| kind.is_file() || kind.is_dir())
                && let Ok(stage) = self.open_staged(&entry.path())
                && stage.as_ref().is_none_or(|stage| try_advisory_lock(stage).is_ok())
            {
                let path = entry.path();
                if !path.is_dir() || name.ends_with(SWEPT_SUFFIX) {
                    self.discard(&path);
                } else if !may_be_between_locks(&path) && !self.is_locked(&path.join(STAGE_LOCK)) {
                    // Rename first, so that a writer that is still alive cannot publish a
                    // half-deleted directory.
                    let swept = directory.join(format!("{name}{SWEPT_SUFFIX}"));
                    if self.rename(&path, &swept).is_ok() {
                        self.discard(&swept);
                    }
                }
            }
        }
    }

    /// Opens a staged file or directory. Returns `None` for a directory if the system cannot open
    /// directories.
    pub(super) fn open_staged(&self, path: &Path) -> io::Result<Option<File>> {
        (OPENS_DIRECTORIES || !path.is_dir()).then(|| self.0.open(path)).transpose()
    }

    /// Whether there is a regular file that cannot be locked.
    fn is_locked(&self, path: &Path) -> bool {
        if !path.symlink_metadata().is_ok_and(|found| found.is_file()) {
            return false;
        }
        // NFS locks only files that are open for writing. Elsewhere, read access is enough.
        let file = self.0.open_with(path, File::options().write(true));
        !file.or_else(|_| self.0.open(path)).is_ok_and(|file| try_advisory_lock(&file).is_ok())
    }

    /// Makes the entries of a directory survive a power failure.
    pub(crate) fn sync_directory(&self, path: &Path) -> io::Result<()> {
        fail_point()?;
        match self.0.sync_directory(path) {
            // Some file systems cannot sync directories.
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => Ok(()),
            result => result,
        }
    }
}

/// Calls `sync` for each directory, in parallel if they are many.
pub(crate) fn sync_each(
    directories: Vec<&Path>,
    sync: impl Fn(&Path) -> io::Result<()> + Sync,
) -> io::Result<()> {
    match directories.len() < SYNCS_MAX {
        true => directories.into_iter().try_for_each(sync),
        false => map_in_parallel(directories, SYNCS_MAX, sync).into_iter().collect(),
    }
}

/// A live stage has no lock file just after it is created and just before it is renamed. Without a
/// lock on the directory, only its age distinguishes it from an abandoned one.
fn may_be_between_locks(stage: &Path) -> bool {
    let age = || stage.metadata().ok()?.modified().ok()?.elapsed().ok();
    !OPENS_DIRECTORIES
        && !stage.join(STAGE_LOCK).exists()
        && age().is_none_or(|age| age.as_secs() < 60)
}

/// Locks a newly staged file or directory. Returns false if another writer is already sweeping it.
pub(super) fn lock_new_stage(stage: &File, path: &Path) -> io::Result<bool> {
    match try_advisory_lock(stage) {
        Err(fs::TryLockError::WouldBlock) => Ok(false),
        locked => locked.map_err(io::Error::from).and_then(|()| path.try_exists()),
    }
}

/// Lets tests fail a step. It does nothing in other builds.
fn fail_point() -> io::Result<()> {
    #[cfg(test)]
    match STEPS_LEFT.get().checked_sub(1) {
        Some(left) => STEPS_LEFT.set(left),
        None => {
            STEPS_LEFT.set(if CRASHES.get() { 0 } else { usize::MAX });
            return Err(io::Error::other("injected"));
        }
    }
    Ok(())
}

#[cfg(test)]
thread_local! {
    /// How many more steps succeed.
    pub(super) static STEPS_LEFT: std::cell::Cell<usize> = const { std::cell::Cell::new(usize::MAX) };
    /// Whether all steps after the failing one fail too, as in a crash.
    pub(super) static CRASHES: std::cell::Cell<bool> = const { std::cell::Cell::new(false) };
}
