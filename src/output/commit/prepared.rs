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
use swath_common::error::Result;
use swath_common::platform::paths::path_text;
use swath_storage::sandbox::Sandbox;
use swath_storage::table_format::TableFormat;

use super::directory_schema::DirectorySchema;
use super::journal::batch_marker_name;
use super::listing::collect_files;
use super::load_record::list_load_parts;
use super::origins::{COMPACTED, PATCH};
use super::pending::{DirectoryChanges, PendingChanges};
use super::row_change_lock::dataset_root;
use super::{Commit, DirectoryVersion, JOURNAL, Replacement, RowChangeLock};

/// Changes that had no conflict when they were checked.
pub struct PreparedDirectory {
    commit: Commit,
    _row_lock: Option<RowChangeLock>,
    changes: Arc<PendingChanges>,
}

impl DirectoryChanges {
    /// Waits for concurrent row changes in these directories, and checks for conflicts.
    pub(crate) fn prepare(
        self,
        sandbox: &Sandbox,
        commit_point: &CommitPoint,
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
            Ok(PreparedDirectory { commit, _row_lock: row_lock, changes })
        };
        self.0.into_iter().map(prepare).collect()
    }
}

impl PreparedDirectory {
    pub(crate) fn path(&self) -> &Path {
        &self.commit.target
    }

    /// Publishes the changes. This step cannot be canceled.
    pub(crate) fn commit(mut self) -> Result<()> {
        self.commit.commit_point = CommitPoint::default();
        self.commit.publish_change().map_err(|error| self.commit.to_error(&error))
    }
}

impl Commit {
    /// Moves the changes of a transaction into this commit, and fails if they conflict.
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
        (self.load, self.declarations) = (changes.load.clone(), changes.declarations.clone());
        (self.read_version, self.resets_markers) =
            (changes.read_version.clone(), changes.resets_markers);

        let _journal = self.lock_journal()?;
        self.check_replaced()?;
        self.load_markers(&list_load_parts(&self.target)?)?;
        self.new_batch_markers()?;
        let is_conflict = match &changes.read {
            // Recovery from a crashed writer may have changed the version.
            _ if self.read_version.is_some() => {
                self.read_version = Some(DirectoryVersion::read(&self.target)?);
                false
            }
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
