//! Commit journal: the write-ahead log in the `.swath` subdirectory, with locking and crash
//! recovery.
//!
//! ```text
//! .swath/stage-ID/    staged files, locked by their writer
//!        lock         held from here on; serializes commits, including those into partitions
//!        begin-ID     lists the added and removed files; readers skip the added ones
//!                     ... the staged files are renamed to their final paths ...
//!        commit-ID    begin-ID renamed: the commit point; readers now skip the removed files
//!                     ... the removed files are deleted, then commit-ID ...
//!        versions/ID  gets a new name with each begin and each commit
//!        turn         locked by a statement that changes rows, from before it lists the files
//!        done-BATCH   marks a committed batch, so that a writer can safely run again
//!        loaded/PART  names files that COPY INTO has loaded
//!        origins/     names the files whose rows compacted files have
//!        declared/    spells the constraints and defaults of the directory
//! ```
//!
//! A reader checks the journal before and after it lists a directory, and lists again if it changed
//! ([`State`]). The next writer rolls back what a dead writer began and finishes what it committed.
//!
//! Between commits all these files are empty, because Polars refuses a directory that contains any
//! other file with content. The first release keeps its version as the content of a file named
//! `version`: readers compare that too, and writers delete it.
//!
//! The file names and the JSON form of [`Change`] are a stored format that other releases read.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::fs_ops::Disk;
use super::loaded::{list_parts, part_path};
use super::new_id;
use crate::common::commit_point::CommitPoint;
use crate::common::error::{Error, ErrorCode};
use crate::common::platform::identity::Inode;
use crate::common::platform::paths::canonicalize;
use crate::storage::sandbox::without_links;

/// The folder of the journal.
pub(crate) const JOURNAL: &str = ".swath";
/// The directory of the version's file. It is small enough to be listed in one atomic call.
const VERSIONS: &str = "versions";
/// The file in which writers of the first release keep the version.
const LEGACY_VERSION: &str = "version";

/// What one commit does, as the journal has it. Paths are relative to the folder.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Change {
    pub(super) add: Vec<PathBuf>,
    pub(super) remove: Vec<PathBuf>,
    pub(super) batch: Option<String>,
}

/// The journal of a folder, while its lock is held.
pub(super) struct Journal {
    disk: Disk,
    target: PathBuf,
    pub(super) directory: PathBuf,
    _lock: File,
}

impl Journal {
    /// Waits for the lock, unless the statement is stopped.
    pub(super) fn lock(target: &Path, disk: &Disk, commit_point: &CommitPoint) -> io::Result<Self> {
        Journal::lock_named("lock", target, disk, commit_point)
    }

    /// The same for any lock file in the journal.
    pub(super) fn lock_named(
        name: &str,
        target: &Path,
        disk: &Disk,
        commit_point: &CommitPoint,
    ) -> io::Result<Self> {
        const ASKED_EVERY: Duration = Duration::from_millis(2);
        let directory = target.join(JOURNAL);
        check_journal(&directory)?;
        disk.create_dir_all(&directory)?;
        let place = directory.join(name);
        let lock =
            disk.0.open_with(&place, File::options().create(true).truncate(false).write(true));
        // That of another user can be locked all the same.
        let lock = lock.or_else(|error| disk.0.open(&place).or(Err(error)))?;
        let started = std::time::Instant::now();
        while let Err(error) = lock.try_lock() {
            if let fs::TryLockError::Error(error) = error {
                return Err(error);
            }
            commit_point.check_lock_wait(started).map_err(io::Error::other)?;
            std::thread::sleep(ASKED_EVERY);
        }
        let locked = Inode::of_file(&lock, &lock.metadata()?);
        if locked.id != Inode::of_path(&place, &fs::metadata(&place)?).id {
            let message = "another writer replaced the directory";
            return Err(io::Error::new(io::ErrorKind::NotFound, message));
        }
        Ok(Journal { disk: disk.clone(), target: target.to_path_buf(), directory, _lock: lock })
    }

    pub(super) fn at(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    /// Writes a file of the journal as a whole.
    pub(super) fn write(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        let staged = self.at("new");
        self.disk.write(&staged, bytes)?;
        self.disk.rename(&staged, path)?;
        self.disk.sync_directory(&self.directory)
    }

    /// Gives the journal a version that it never had before.
    pub(super) fn bump(&self) -> io::Result<()> {
        let (old, directory) = (versions(&self.directory)?, self.at(VERSIONS));
        self.disk.create_dir_all(&directory)?;
        // The new one comes first: having no version is a state that could recur.
        self.write(&directory.join(new_id()), b"")?;
        old.iter().try_for_each(|name| self.disk.remove_file(&directory.join(name)))?;
        self.disk.remove_file(&self.at(LEGACY_VERSION))
    }

    /// Ends what dead writers left: the lock says that they are dead.
    pub(super) fn recover(&self) -> io::Result<()> {
        for (name, change) in entries(&self.directory)? {
            let path = self.at(&name);
            if name.starts_with("begin-") {
                self.roll_back(&path, &change)?;
            } else {
                self.finish(&path, &change)?;
            }
        }
        Ok(())
    }

    pub(super) fn roll_back(&self, begin: &Path, change: &Change) -> io::Result<()> {
        self.remove(&change.add)?;
        self.disk.remove_file(begin)
    }

    pub(super) fn finish(&self, committed: &Path, change: &Change) -> io::Result<()> {
        if let Some(batch) = &change.batch {
            self.write(&self.at(&done_name(batch)), b"")?;
        }
        self.remove(&change.remove)?;
        self.bump()?;
        self.disk.remove_file(committed)
    }

    fn remove(&self, paths: &[PathBuf]) -> io::Result<()> {
        self.check_within(paths)?;
        paths.iter().try_for_each(|path| self.disk.remove_file(&self.target.join(path)))
    }

    /// The files that say which batches and loads are in.
    pub(super) fn markers(&self) -> io::Result<Vec<PathBuf>> {
        let mut files: Vec<_> = list_parts(&self.target)?.into_iter().map(part_path).collect();
        for entry in fs::read_dir(&self.directory)? {
            let name = entry?.file_name();
            if name.to_string_lossy().starts_with(&done_name("")) {
                files.push(Path::new(JOURNAL).join(name));
            }
        }
        Ok(files)
    }

    /// Refuses files that lie outside the folder, by their names or by links on the way.
    pub(super) fn check_within<'a>(
        &self,
        files: impl IntoIterator<Item = &'a PathBuf>,
    ) -> io::Result<()> {
        let target = canonicalize(&self.target)?;
        let directories: BTreeSet<_> = files.into_iter().filter_map(|file| file.parent()).collect();
        let is_outside = |directory: &&Path| {
            directory.components().any(|part| !matches!(part, Component::Normal(_)))
                || !without_links(&target.join(directory))
                    .is_some_and(|found| found.starts_with(&target))
        };
        directories.into_iter().find(is_outside).map_or(Ok(()), |directory| {
            let message =
                format!("{} resolves to a path outside {}", directory.display(), target.display());
            Err(io::Error::other(
                Error::data(message).with_code(ErrorCode::InsufficientPrivilege).hint(
                    "write to the target of the symbolic link, or replace the link with a \
                     directory",
                ),
            ))
        })
    }
}

/// Refuses a journal that is a link, or holds one.
pub(in crate::output) fn check_journal(journal: &Path) -> io::Result<()> {
    let within = fs::read_dir(journal).into_iter().flatten().flatten();
    let mut kinds = within.filter_map(|entry| entry.file_type().ok());
    if journal.is_symlink() || kinds.any(|kind| kind.is_symlink()) {
        let error = Error::data(format!(
            "the journal {} is a symbolic link or contains one",
            journal.display()
        ))
        .with_code(ErrorCode::InsufficientPrivilege);
        return Err(io::Error::other(
            error.hint("delete the link; swath never creates links in a journal"),
        ));
    }
    Ok(())
}

/// The bytes of a file of a journal; None if it is gone, or is a link or the like.
fn read_own(path: &Path) -> io::Result<Option<Vec<u8>>> {
    let read = |kind: fs::Metadata| kind.is_file().then(|| fs::read(path)).transpose();
    match fs::symlink_metadata(path).and_then(read) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        bytes => bytes,
    }
}

/// What the journal of a folder says at one moment; None where there is none.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct State {
    legacy_version: Vec<u8>,
    versions: BTreeSet<OsString>,
    pub(super) changes: Vec<(String, Change)>,
}

impl State {
    /// Looks at a folder's journal.
    ///
    /// # Errors
    /// When there is one that cannot be read.
    pub(crate) fn of(directory: &Path) -> io::Result<Option<Self>> {
        let journal = directory.join(JOURNAL);
        if !journal.is_dir() || journal.is_symlink() {
            return Ok(None);
        }
        // In this order: a writer deletes the legacy version only after it has added its own.
        let legacy_version = read_own(&journal.join(LEGACY_VERSION))?.unwrap_or_default();
        let versions = versions(&journal)?;
        Ok(Some(State { legacy_version, versions, changes: entries(&journal)? }))
    }

    /// Files below the folder that are not part of it: not yet, or no more.
    pub(crate) fn left_out(&self) -> impl Iterator<Item = &Path> {
        self.changes.iter().flat_map(|(name, change)| {
            let paths = if name.starts_with("begin-") { &change.add } else { &change.remove };
            paths.iter().map(PathBuf::as_path)
        })
    }
}

/// The names of the version files: one, unless a writer is changing it or died doing so.
fn versions(journal: &Path) -> io::Result<BTreeSet<OsString>> {
    let directory = journal.join(VERSIONS);
    if directory.is_symlink() {
        return Ok(BTreeSet::new());
    }
    match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(BTreeSet::new()),
        listing => listing?.map(|entry| entry.map(|entry| entry.file_name())).collect(),
    }
}

/// The changes that are under way, in the order of their names.
fn entries(journal: &Path) -> io::Result<Vec<(String, Change)>> {
    let mut changes = Vec::new();
    for entry in fs::read_dir(journal)? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        if !name.starts_with("begin-") && !name.starts_with("commit-") {
            continue;
        }
        let path = journal.join(&name);
        match read_own(&path)? {
            Some(bytes) => changes.push((name, serde_json::from_slice(&bytes)?)),
            None if path.is_symlink() => {
                return Err(io::Error::other(format!("{name} is a symbolic link")));
            }
            // Gone meanwhile: the version tells.
            None => {}
        }
    }
    changes.sort_by(|a, b| a.0.cmp(&b.0));
    Ok(changes)
}

pub(super) fn done_name(batch: &str) -> String {
    let name: String = batch.bytes().map(|byte| format!("{byte:02x}")).collect();
    format!("done-{name}")
}
