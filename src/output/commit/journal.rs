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
//!        turn         the row change lock, held from before a statement lists the files
//!        done-BATCH   marks a committed batch, so that a writer can safely run again
//!        loaded/PART  names files that COPY INTO has loaded
//!        origins/     lists the source files of each compacted or renamed file
//!        declared/    stores the constraints and defaults of the directory
//!        tx-ID.*      belong to a commit to several locations ([`swath_storage::two_phase`])
//! ```
//!
//! A reader checks the journal before and after it lists a directory, and lists again if it changed
//! ([`JournalState`]). After a crash, the next writer rolls back `begin` entries and completes
//! `commit` entries.
//!
//! Between commits all these files are empty, because Polars rejects a directory that contains any
//! other file with content. The first release stores its version as the content of a file named
//! `version`: readers compare that too, and writers delete it.
//!
//! The file names and the JSON form of [`Change`] are a stored format that other releases read.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io;
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use swath_common::commit_point::CommitPoint;
use swath_common::error::{Error, ErrorCode};
use swath_common::platform::identity::Inode;
use swath_storage::sandbox::resolve_links;
pub use swath_storage::two_phase::JOURNAL;
use swath_storage::two_phase::{Access, BEGIN, COMMIT, Kind, Location, is_decision_marker};

use super::fs_ops::Disk;
use super::late_writes::{Stamps, keep_changed_files};
use super::load_record::{list_load_parts, load_part_path};
use super::new_id;

/// The directory of the version file. It is small enough to be listed in one atomic call.
const VERSIONS: &str = "versions";
/// The file in which writers of the first release keep the version.
const LEGACY_VERSION: &str = "version";

/// A journal entry: the files that one commit adds and removes, relative to the target.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Change {
    pub(super) add: Vec<PathBuf>,
    pub(super) remove: Vec<PathBuf>,
    pub(super) batch: Option<String>,
    /// Those of the removed files. Earlier releases neither write nor read them.
    #[serde(default, skip_serializing_if = "Stamps::is_empty")]
    pub(super) stamps: Stamps,
}

/// The journal of a directory, locked for as long as this value exists.
pub(super) struct Journal {
    disk: Disk,
    pub(super) target: PathBuf,
    pub(super) directory: PathBuf,
    _lock: File,
}

impl Journal {
    /// Acquires the commit lock. Fails if the statement is canceled or its lock timeout expires.
    /// Afterwards, no `begin` entry belongs to a two-phase commit that can still take effect.
    pub(super) fn lock(target: &Path, disk: &Disk, commit_point: &CommitPoint) -> io::Result<Self> {
        let journal = Journal::lock_named("lock", target, disk, commit_point)?;
        let access = &Access { sandbox: disk.0.clone(), ..Access::default() };
        let location = Location { kind: Kind::Directory, path: target, access };
        location.recover_locked(commit_point).map_err(io::Error::other)?;
        Ok(journal)
    }

    /// Like [`Journal::lock`], for any lock file in the journal.
    pub(super) fn lock_named(
        name: &str,
        target: &Path,
        disk: &Disk,
        commit_point: &CommitPoint,
    ) -> io::Result<Self> {
        const POLL_INTERVAL: Duration = Duration::from_millis(2);
        let directory = target.join(JOURNAL);
        check_journal(&directory)?;
        disk.create_dir_all(&directory)?;
        let lock_path = directory.join(name);
        let lock =
            disk.0.open_with(&lock_path, File::options().create(true).truncate(false).write(true));
        // A lock file that belongs to another user can still be locked through read access.
        let lock = lock.or_else(|error| disk.0.open(&lock_path).or(Err(error)))?;
        let started = std::time::Instant::now();
        while let Err(error) = lock.try_lock() {
            if let fs::TryLockError::Error(error) = error {
                return Err(error);
            }
            commit_point.check_lock_wait(started).map_err(io::Error::other)?;
            std::thread::sleep(POLL_INTERVAL);
        }
        let locked = Inode::from_file(&lock, &lock.metadata()?);
        if locked.id != Inode::from_path(&lock_path, &fs::metadata(&lock_path)?).id {
            let message = "another writer replaced the directory";
            return Err(io::Error::new(io::ErrorKind::NotFound, message));
        }
        Ok(Journal { disk: disk.clone(), target: target.to_path_buf(), directory, _lock: lock })
    }

    /// The state that recovery leaves.
    pub(super) fn state(&self) -> io::Result<JournalState> {
        Ok(JournalState::read(&self.target)?.unwrap_or_default().after_recovery())
    }

    pub(super) fn file_path(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    /// Writes a journal file atomically and durably.
    pub(super) fn write(&self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        let staged = self.file_path("new");
        self.disk.write(&staged, bytes)?;
        self.disk.rename(&staged, path)?;
        self.disk.sync_directory(&self.directory)
    }

    /// Writes the entry of a commit, from which on readers skip the files that it adds.
    pub(super) fn begin(&self, entry: &Path, change: &Change) -> io::Result<()> {
        self.write(entry, &serde_json::to_vec(change).map_err(io::Error::other)?)?;
        self.bump_version()
    }

    /// Gives the journal a version that it never had before.
    pub(super) fn bump_version(&self) -> io::Result<()> {
        self.set_version(new_id().as_ref())
    }

    fn set_version(&self, version: &OsStr) -> io::Result<()> {
        let (mut old, directory) = (list_versions(&self.directory)?, self.file_path(VERSIONS));
        old.remove(version);
        self.disk.create_dir_all(&directory)?;
        // Add the new version first: the state without a version could recur, and hide a commit.
        self.write(&directory.join(version), b"")?;
        old.iter().try_for_each(|name| self.disk.remove_file(&directory.join(name)))?;
        self.disk.remove_file(&self.file_path(LEGACY_VERSION))
    }

    /// Rolls back or completes the entries of crashed writers. The lock is held, so no entry can
    /// belong to a live one.
    pub(super) fn recover(&self) -> io::Result<()> {
        for (name, change) in read_entries(&self.directory)? {
            let path = self.file_path(&name);
            if name.starts_with(BEGIN) {
                self.roll_back(&path, &change)?;
            } else {
                keep_changed_files(&self.target, &change.stamps, &self.disk)?;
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
            self.write(&self.file_path(&batch_marker_name(batch)), b"")?;
        }
        self.remove(&change.remove)?;
        // Readers of the entry know this name, and so can tell its completion from another commit.
        self.set_version(committed.file_name().unwrap_or_default())?;
        self.disk.remove_file(committed)
    }

    fn remove(&self, paths: &[PathBuf]) -> io::Result<()> {
        check_within(&self.target, paths)?;
        paths.iter().try_for_each(|path| self.disk.remove_file(&self.target.join(path)))
    }

    /// The markers of committed batches and loads, relative to the target.
    pub(super) fn list_batch_and_load_markers(&self) -> io::Result<Vec<PathBuf>> {
        let mut files: Vec<_> =
            list_load_parts(&self.target)?.into_iter().map(load_part_path).collect();
        files.extend(self.list_files(|name| name.starts_with(&batch_marker_name("")))?);
        Ok(files)
    }

    /// The decisions that other locations may still need, relative to the target.
    pub(super) fn list_decision_markers(&self) -> io::Result<Vec<PathBuf>> {
        self.list_files(is_decision_marker)
    }

    fn list_files(&self, is_wanted: impl Fn(&str) -> bool) -> io::Result<Vec<PathBuf>> {
        let mut files = Vec::new();
        for entry in fs::read_dir(&self.directory)? {
            let name = entry?.file_name();
            if is_wanted(&name.to_string_lossy()) {
                files.push(Path::new(JOURNAL).join(name));
            }
        }
        Ok(files)
    }
}

/// Rejects relative paths that lead outside the target, through `..`, a root or a symbolic link.
pub(crate) fn check_within(
    target: &Path,
    files: impl IntoIterator<Item = impl AsRef<Path>>,
) -> io::Result<()> {
    let target = resolve_links(target).ok_or(io::ErrorKind::NotFound)?;
    let directories: BTreeSet<PathBuf> =
        files.into_iter().filter_map(|file| Some(file.as_ref().parent()?.to_path_buf())).collect();
    let is_outside = |directory: &PathBuf| {
        directory.components().any(|part| !matches!(part, Component::Normal(_)))
            || !resolve_links(&target.join(directory))
                .is_some_and(|found| found.starts_with(&target))
    };
    let Some(directory) = directories.into_iter().find(is_outside) else { return Ok(()) };
    let message =
        format!("{} resolves to a path outside {}", directory.display(), target.display());
    let error = Error::data(message)
        .with_code(ErrorCode::InsufficientPrivilege)
        .hint("write to the target of the symbolic link, or replace the link with a directory");
    Err(io::Error::other(error))
}

/// Rejects a journal that is a symbolic link or contains one.
pub(crate) fn check_journal(journal: &Path) -> io::Result<()> {
    let listing = fs::read_dir(journal).into_iter().flatten().flatten();
    let mut kinds = listing.filter_map(|entry| entry.file_type().ok());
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

/// Reads a journal file. Returns `None` if it is missing or is not a regular file.
fn read_regular_file(path: &Path) -> io::Result<Option<Vec<u8>>> {
    let read = |kind: fs::Metadata| kind.is_file().then(|| fs::read(path)).transpose();
    match fs::symlink_metadata(path).and_then(read) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        bytes => bytes,
    }
}

/// The journal of a canonical directory before and after one commit, both read under its lock.
#[derive(Debug)]
pub struct JournalStep {
    pub directory: PathBuf,
    pub before: JournalState,
    pub after: JournalState,
}

/// The version and the unfinished entries of a journal at one moment.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct JournalState {
    legacy_version: Vec<u8>,
    versions: BTreeSet<OsString>,
    pub(super) changes: Vec<(String, Change)>,
}

impl JournalState {
    /// Reads the journal of a directory. Returns `None` if it has none.
    ///
    /// # Errors
    /// When the journal cannot be read.
    pub fn read(directory: &Path) -> io::Result<Option<Self>> {
        let journal = directory.join(JOURNAL);
        if !journal.is_dir() || journal.is_symlink() {
            return Ok(None);
        }
        // In this order: a writer deletes the legacy version only after it has added its own.
        let legacy_version = read_regular_file(&journal.join(LEGACY_VERSION))?.unwrap_or_default();
        let versions = list_versions(&journal)?;
        Ok(Some(JournalState { legacy_version, versions, changes: read_entries(&journal)? }))
    }

    /// The state that recovery leaves. It changes with each commit, but not when the entry of a
    /// crashed writer is rolled back or completed.
    pub fn after_recovery(&self) -> Self {
        match self.changes.iter().rfind(|(name, _)| name.starts_with(COMMIT)) {
            Some((name, _)) => JournalState { versions: [name.into()].into(), ..Self::default() },
            None => JournalState { changes: Vec::new(), ..self.clone() },
        }
    }

    /// The files that readers must skip: those added by an uncommitted entry, and those removed by
    /// a committed one. Paths are relative to the directory.
    pub fn invisible_files(&self) -> impl Iterator<Item = &Path> {
        self.changes.iter().flat_map(|(name, change)| {
            let paths = if name.starts_with(BEGIN) { &change.add } else { &change.remove };
            paths.iter().map(PathBuf::as_path)
        })
    }
}

/// The names of the version files: one, unless a writer is changing it or crashed doing so.
fn list_versions(journal: &Path) -> io::Result<BTreeSet<OsString>> {
    let directory = journal.join(VERSIONS);
    if directory.is_symlink() {
        return Ok(BTreeSet::new());
    }
    match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(BTreeSet::new()),
        listing => listing?.map(|entry| entry.map(|entry| entry.file_name())).collect(),
    }
}

/// The unfinished entries, sorted by name.
fn read_entries(journal: &Path) -> io::Result<Vec<(String, Change)>> {
    let mut changes = Vec::new();
    for entry in fs::read_dir(journal)? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        if !name.starts_with(BEGIN) && !name.starts_with(COMMIT) {
            continue;
        }
        let path = journal.join(&name);
        match read_regular_file(&path)? {
            Some(bytes) => changes.push((name, serde_json::from_slice(&bytes)?)),
            None if path.is_symlink() => {
                return Err(io::Error::other(format!("{name} is a symbolic link")));
            }
            // The entry was renamed or deleted after it was listed. Readers detect a commit by the
            // version.
            None => {}
        }
    }
    changes.sort_by(|a, b| a.0.cmp(&b.0));
    Ok(changes)
}

pub(super) fn batch_marker_name(batch: &str) -> String {
    let name: String = batch.bytes().map(|byte| format!("{byte:02x}")).collect();
    format!("done-{name}")
}

/// A transaction creates the marker of its batch before it commits.
pub(super) fn has_committed_batch(target: &Path, batch: &str) -> bool {
    let marker = Path::new(JOURNAL).join(batch_marker_name(batch));
    let is_visible = |state: JournalState| state.invisible_files().all(|path| path != marker);
    // A rollback deletes the marker before its entry.
    let exists = || target.join(&marker).exists();
    exists() && JournalState::read(target).ok().flatten().is_some_and(is_visible) && exists()
}
