//! The commit of a transaction to a local directory: conflict detection, and one journal entry.
//!
//! An append conflicts with a concurrent commit that changes the columns, the layout or the
//! declarations. A row change conflicts with all but appends. Any other write conflicts with every
//! commit.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use swath_common::commit_point::CommitPoint;
use swath_common::error::{Error, Result};
use swath_common::platform::paths::path_text;
use swath_storage::sandbox::Sandbox;
use swath_storage::table_format::TableFormat;
use swath_storage::two_phase::{Effect, Kind, Participant};

use super::directory_schema::DirectorySchema;
use super::journal::batch_marker_name;
use super::listing::collect_files;
use super::load_record::list_load_parts;
use super::origins::{COMPACTED, PATCH};
use super::pending::{DirectoryChanges, PendingChanges};
use super::publish::Entry;
use super::row_change_lock::dataset_root;
use super::{Commit, JOURNAL, Journals, LockSet, Replacement, RowChangeLock};

/// The staged changes of a transaction to one directory.
pub(crate) struct PreparedDirectory {
    commit: Commit,
    /// Set once a two-phase commit has prepared it.
    entry: Option<Entry>,
    _row_lock: Option<RowChangeLock>,
    changes: Arc<PendingChanges>,
}

impl DirectoryChanges {
    /// Waits for concurrent row changes in these directories, and adds their journals to `locks`.
    pub(crate) fn stage(
        self,
        sandbox: &Sandbox,
        commit_point: &CommitPoint,
        locks: &mut LockSet,
    ) -> Result<Vec<PreparedDirectory>> {
        // All transactions lock in the order of paths. The partitions of a dataset share one lock.
        let mut locked = BTreeSet::new();
        let prepare = |(root, changes): (PathBuf, Arc<PendingChanges>)| {
            let needs_lock = (changes.read.is_some() || changes.read_version.is_some())
                && locked.insert(dataset_root(&root).to_path_buf());
            let row_lock = needs_lock
                .then(|| RowChangeLock::acquire(&root, sandbox, commit_point))
                .transpose()?;
            let mut commit = Replacement::begin(&root, sandbox, commit_point)?.commit;
            commit.adopt_changes(&changes).map_err(|error| commit.to_error(&error))?;
            locks.add_change(&commit);
            Ok(PreparedDirectory { commit, entry: None, _row_lock: row_lock, changes })
        };
        self.0.into_iter().map(prepare).collect()
    }
}

impl PreparedDirectory {
    pub(crate) fn participant(&self) -> Participant {
        let effect = if self.changes.removed.is_empty() { Effect::Adds } else { Effect::Changes };
        Participant::new(Kind::Directory, effect, self.commit.target.clone())
    }

    /// Checks for conflicts. The later steps cannot be canceled.
    pub(crate) fn check(&mut self, journals: &Journals) -> Result<()> {
        self.commit.options.commit_point = CommitPoint::default();
        self.commit
            .check_conflicts(&self.changes, journals)
            .map_err(|error| self.commit.to_error(&error))
    }

    /// Publishes the changes of a transaction that has no other location.
    pub(crate) fn commit(&self, journals: &Journals) -> Result<()> {
        let commit = &self.commit;
        commit
            .publish_locked(journals.get(&commit.target))
            .map_err(|error| commit.to_error(&error))?;
        commit.complete_change(journals);
        Ok(())
    }

    /// Writes the journal entry of the two-phase commit `id`.
    pub(crate) fn prepare(&mut self, id: &str, journals: &Journals) -> Result<()> {
        let entry = self.commit.begin_entry(journals.get(&self.commit.target), id);
        self.entry = Some(entry.map_err(|error| self.commit.to_error(&error))?);
        Ok(())
    }

    /// Cleans up after that entry was committed.
    pub(crate) fn complete(&mut self, journals: &Journals) -> Result<()> {
        let (commit, Some(entry)) = (&self.commit, self.entry.take()) else { return Ok(()) };
        let completed = commit.complete_entry(journals.get(&commit.target), entry);
        commit.complete_change(journals);
        completed.map_err(|error| Error::cannot_write(&commit.target, &error))
    }

    /// If this fails, readers skip the added files and the next writer deletes them.
    pub(crate) fn roll_back(&self, journals: &Journals) {
        if let Some(Entry { begin, change, .. }) = &self.entry {
            let _ = journals.get(&self.commit.target).roll_back(begin, change);
            self.commit.remove_empty_directories(
                &self.commit.parent_directories(self.changes.added.iter()),
            );
        }
    }
}

impl Commit {
    /// Moves the changes of a transaction into this commit.
    fn adopt_changes(&mut self, changes: &PendingChanges) -> io::Result<()> {
        for path in &changes.added {
            let directory = path_text(path.parent().unwrap_or(Path::new("")));
            let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            self.stage.create_dir_all(Path::new(&directory))?;
            let staged = changes.workspace.staged_path(path);
            let moved = self.disk.rename(&staged, &self.staged_path(&directory, &name));
            // An overwrite deletes the staged files with the old directory.
            moved.map_err(|error| match error.kind() {
                io::ErrorKind::NotFound => conflict("another writer has replaced it"),
                _ => error,
            })?;
            self.files.push((directory, name));
        }
        self.replaced = changes.removed.clone().into_iter().collect();
        self.read = changes.read.clone().into_iter().flatten().collect();
        let marker = |batch: &String| Path::new(JOURNAL).join(batch_marker_name(batch));
        self.batch_markers = changes.batches.iter().map(marker).collect();
        (self.options.load, self.options.declarations) =
            (changes.load.clone(), changes.declarations.clone());
        (self.options.read_version, self.resets_markers) =
            (changes.read_version.clone(), changes.resets_markers);
        Ok(())
    }

    fn check_conflicts(&self, changes: &PendingChanges, journals: &Journals) -> io::Result<()> {
        self.check_change(journals)?;
        self.check_replaced()?;
        self.load_markers(&list_load_parts(&self.target)?)?;
        self.new_batch_markers()?;
        let is_conflict = match &changes.read {
            _ if self.options.read_version.is_some() => false,
            // A MERGE that only inserts replaces no file.
            Some(read) if changes.search_count > 0 => {
                let mut files = Vec::new();
                collect_files(&self.target, Path::new(""), &mut files)?;
                let names = files.iter().filter(|it| !read.contains_key(*it));
                let mut names = names.filter_map(|path| path.file_name()?.to_str());
                names.any(|name| name.contains(PATCH) || name.contains(COMPACTED))
            }
            _ => !changes
                .workspace
                .schema
                .allows_append(&DirectorySchema::read(&self.target, &self.disk.0)?, &changes.added),
        };
        let is_conflict =
            is_conflict || TableFormat::from_root(&self.target, &self.disk.0).is_some();
        if is_conflict { Err(conflict("another writer has changed it")) } else { Ok(()) }
    }

    /// The markers to add for the batches of a transaction. The caller holds the lock.
    pub(super) fn new_batch_markers(&self) -> io::Result<Vec<PathBuf>> {
        let mut markers = self.batch_markers.clone();
        markers.retain(|marker| !self.target.join(marker).exists());
        match markers.len() == self.batch_markers.len() || self.resets_markers {
            true => Ok(markers),
            false => Err(conflict("another writer has committed the same BATCH")),
        }
    }
}

fn conflict(message: &str) -> io::Error {
    io::Error::new(io::ErrorKind::ResourceBusy, message)
}
