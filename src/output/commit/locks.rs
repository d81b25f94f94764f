//! The commit locks of several directories, and recovery for those who hold none.
//!
//! Invariant: all writers lock in one order. A dataset comes before the datasets that contain it,
//! and before its own partitions.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::Duration;

use swath_common::commit_point::CommitPoint;
use swath_common::error::{Error, Result};
use swath_common::platform::paths::canonicalize;
use swath_storage::sandbox::resolve_links;
use swath_storage::two_phase::{Access, ID_PREFIX, Kind, Location};

use super::fs_ops::Disk;
use super::journal::Journal;
use super::late_writes::find_changed;
use super::row_change_lock::dataset_root;
use super::{Commit, JOURNAL, JournalState, write_error};

/// The directories to lock, each with whether the commit fails without write access to it.
#[derive(Default)]
pub(crate) struct LockSet(BTreeMap<(Reverse<PathBuf>, PathBuf), bool>);

/// Locked journals.
pub(crate) struct Journals(pub(super) Vec<Journal>);

impl LockSet {
    fn add(&mut self, directory: &Path, is_required: bool) {
        let key = (Reverse(dataset_root(directory).to_path_buf()), directory.to_path_buf());
        *self.0.entry(key).or_default() |= is_required;
    }

    /// Adds a directory that must not change. One without a journal has no commit in progress.
    pub(crate) fn add_read(&mut self, directory: &Path) {
        let all = parent_datasets(directory).chain([directory]);
        all.filter(|it| it.join(JOURNAL).is_dir()).for_each(|it| self.add(it, false));
    }

    /// Adds the directories that contain a partition. The user may have no write access to them.
    pub(super) fn add_parents(&mut self, target: &Path) {
        let is_locked = |it: &&Path| *it == dataset_root(target) || it.join(JOURNAL).is_dir();
        parent_datasets(target).filter(is_locked).for_each(|it| self.add(it, false));
    }

    pub(super) fn add_change(&mut self, commit: &Commit) {
        // The writers of a subdirectory that is not a partition lock only its own journal.
        for directory in commit.replaced_directories() {
            if dataset_root(&directory) == directory && directory.join(JOURNAL).is_dir() {
                self.add(&directory, true);
            }
        }
        self.add_parents(&commit.target);
        self.add(&commit.target, true);
    }

    pub(crate) fn acquire(self, disk: &Disk, commit_point: &CommitPoint) -> Result<Journals> {
        let is_denied = |error: &io::Error| {
            matches!(error.kind(), ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem)
        };
        let mut journals = Vec::new();
        for ((_, directory), is_required) in self.0 {
            match Journal::lock(&directory, disk, commit_point) {
                Err(error) if !is_required && is_denied(&error) => {}
                locked => journals.push(locked.map_err(|error| write_error(&directory, &error))?),
            }
        }
        Ok(Journals(journals))
    }
}

impl Journals {
    pub(super) fn get(&self, target: &Path) -> &Journal {
        self.0.iter().find(|it| it.target == target).expect("the lock of a target is required")
    }

    /// The journals of the directories that contain a partition.
    pub(super) fn parents<'a>(&'a self, target: &'a Path) -> impl Iterator<Item = &'a Journal> {
        self.0.iter().filter(move |journal| parent_datasets(target).any(|it| it == journal.target))
    }
}

fn parent_datasets(target: &Path) -> impl Iterator<Item = &Path> {
    let root = dataset_root(target);
    target.ancestors().skip(1).take_while(move |it| it.starts_with(root))
}

impl JournalState {
    /// Finishes or undoes the two-phase commits that have an entry or a record in this journal of
    /// `directory`.
    ///
    /// # Errors
    /// When the outcome of one cannot be read, or cannot be published.
    pub fn recover_transactions(&self, directory: &Path, access: &Access) -> Result<()> {
        if !self.changes.iter().any(|(name, _)| name.contains(ID_PREFIX)) {
            // A record without an entry changes no rows, so a reader may fail to remove it. It stops
            // each writer, which has no credentials for a store once it holds the lock.
            let mut files = directory.join(JOURNAL).read_dir().into_iter().flatten().flatten();
            if files.any(|file| file.file_name().to_string_lossy().starts_with(ID_PREFIX))
                && let Ok(path) = &canonicalize(directory)
            {
                let _ = Location { kind: Kind::Directory, path, access }.recover();
            }
            return Ok(());
        }
        let path = &canonicalize(directory).map_err(|it| Error::cannot_write(directory, &it))?;
        Location { kind: Kind::Directory, path, access }.recover()?;
        // The next writer must report these.
        if self.changes.iter().any(|(_, change)| !find_changed(path, &change.stamps).is_empty()) {
            return Ok(());
        }
        // Only other programs see the files that this deletes, so it can be left to the next writer.
        let mut no_wait = CommitPoint::default();
        no_wait.lock_timeout = Some(Duration::ZERO);
        let _ = Journal::lock(path, &Disk(access.sandbox.clone()), &no_wait)
            .and_then(|it| it.recover());
        Ok(())
    }
}

/// Recovers the two-phase commits of a directory that a statement is about to write to.
///
/// # Errors
/// As [`JournalState::recover_transactions`].
pub fn recover_target(target: &Path, access: &Access) -> Result<()> {
    let Some(target) = resolve_links(target) else { return Ok(()) };
    for directory in parent_datasets(&target).chain([target.as_path()]) {
        // The write reports a journal that it cannot read.
        if access.sandbox.allows(directory)
            && let Ok(Some(state)) = JournalState::read(directory)
        {
            state.recover_transactions(directory, access)?;
        }
    }
    Ok(())
}
