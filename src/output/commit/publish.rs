//! Publication of a staged commit: by renaming its staging directory, or through the journal.
//!
//! Invariant: the commit point is passed after all checks and all waits for other writers, just
//! before the rename that makes the files visible.

use std::collections::{BTreeSet, HashSet};
use std::path::{Path, PathBuf};
use std::{fs, io};

use swath_common::error::{Error, ErrorCode, Result};
use swath_common::platform::open_files::OpenFiles;
use swath_common::platform::paths::portable_path;
use swath_common::platform::rename::REPLACES_DIRECTORIES;
use swath_storage::two_phase::{BEGIN, COMMIT};

use super::fs_ops::sync_each;
use super::journal::{Change, Journal, batch_marker_name};
use super::late_writes::read_stamps;
use super::listing::{collect_files, contains_files};
use super::{
    Commit, DirectoryVersion, IfExists, JOURNAL, LockSet, check_name_free, check_within,
    load_record, origins, parent_and_name,
};

/// A journal entry that is written, and whose new files are at their final paths.
pub(super) struct Entry {
    pub(super) begin: PathBuf,
    committed: PathBuf,
    pub(super) change: Change,
}

impl Commit {
    /// Makes all files visible. Returns false if another writer committed the same batch first.
    ///
    /// # Errors
    /// When an I/O operation fails or another writer conflicts. The directory is then unchanged.
    pub(crate) fn publish(mut self) -> Result<bool> {
        if self.files.is_empty()
            && self.options.batch.is_none()
            && self.options.load.is_none()
            && !self.is_staged_outside()
            && self.options.if_exists != IfExists::Overwrite
        {
            return Ok(true);
        }
        if let Some((writes, earlier)) = &self.transaction {
            let deferred = self.defer(&writes.directories, earlier);
            return deferred.map(|()| true).map_err(|error| self.to_error(&error));
        }
        let published = self.lock_parent_datasets().and_then(|journals| {
            let published = if self.is_staged_outside() {
                self.publish_by_rename()
            } else {
                self.publish_through_journal()
            };
            published.inspect(|_| bump_versions(&journals))
        });
        published.map_err(|error| self.to_error(&error))
    }

    /// If the target is a partition, locks the journals of the directories that contain it,
    /// outermost first, and recovers their interrupted commits.
    pub(super) fn lock_parent_datasets(&self) -> io::Result<Vec<Journal>> {
        let mut locks = LockSet::default();
        locks.add_parents(&self.target);
        let journals =
            locks.acquire(&self.disk, &self.options.commit_point).map_err(io::Error::other)?.0;
        journals.iter().try_for_each(Journal::recover)?;
        Ok(journals)
    }

    /// Syncs `root` and all directories between it and the new files, so that their entries survive
    /// a power failure.
    pub(super) fn sync_directories(&self, root: &Path) -> io::Result<()> {
        let ancestors =
            self.files.iter().flat_map(|(directory, _)| Path::new(directory).ancestors());
        let directories: BTreeSet<&Path> = ancestors.chain([Path::new("")]).collect();
        sync_each(directories.into_iter().rev().collect(), |directory| {
            self.options.commit_point.check().map_err(io::Error::other)?;
            self.disk.sync_directory(&root.join(directory))
        })
    }

    /// Locks the journal, recovers interrupted commits, and checks for conflicts. Returns `None` if
    /// the batch is already committed.
    pub(super) fn lock_journal(&self) -> io::Result<Option<Journal>> {
        let journal = Journal::lock(&self.target, &self.disk, &self.options.commit_point)?;
        self.recover_and_check(&journal)?;
        let is_committed = self
            .options
            .batch
            .as_deref()
            .is_some_and(|batch| journal.file_path(&batch_marker_name(batch)).exists());
        Ok((!is_committed).then_some(journal))
    }

    pub(super) fn recover_and_check(&self, journal: &Journal) -> io::Result<()> {
        if let Some(read) = &self.options.read_version
            && *read != DirectoryVersion::read(&self.target)?
        {
            let message = "another writer modified the directory after it was read";
            return Err(io::Error::new(io::ErrorKind::ResourceBusy, message));
        }
        journal.recover()?;
        self.check_declarations()
    }

    /// Renames the staging directory to the target.
    fn publish_by_rename(&mut self) -> io::Result<bool> {
        self.check_not_folded(&self.stage.path)?;
        let mut markers =
            [self.load_markers(&HashSet::new())?, self.declaration_markers()].concat();
        markers.extend(self.options.moves_rows.then(origins::overwrite_marker));
        markers.extend(
            self.options
                .batch
                .iter()
                .map(|batch| Path::new(JOURNAL).join(batch_marker_name(batch))),
        );
        self.write_markers(&self.stage.path, &markers)?;
        self.sync_directories(&self.stage.path)?;
        if REPLACES_DIRECTORIES
            && self.options.if_exists == IfExists::Overwrite
            && !self.options.keeps_other_files
            && self.target.is_dir()
        {
            // A concurrent append either commits first, or finds that the directory was replaced.
            let Some(journal) = self.lock_journal()? else { return Ok(false) };
            // A rewrite of the directory from itself keeps its record of batches and loads.
            if self.options.read_version.is_some() {
                self.write_markers(&self.stage.path, &journal.list_batch_and_load_markers()?)?;
            }
            self.write_markers(&self.stage.path, &journal.list_decision_markers()?)?;
            let mut replaced = Vec::new();
            collect_files(&self.target, Path::new(""), &mut replaced)?;
            self.notify_removal(&replaced)?;
            self.check_not_open_for_writing(&replaced)?;
            self.seal_stage()?;
            self.disk.exchange(&self.stage.path, &self.target)?;
            // The old directory is deleted with the stage.
        } else {
            self.seal_stage()?;
            self.disk.rename(&self.stage.path, &self.target)?;
        }
        let _ =
            parent_and_name(&self.target).and_then(|(parent, _)| self.disk.sync_directory(parent));
        Ok(true)
    }

    pub(super) fn notify_removal(&self, removed: &[PathBuf]) -> io::Result<()> {
        let Some(observer) = &self.options.observer else { return Ok(()) };
        observer.observe(&self.target, removed).map_err(io::Error::other)
    }

    /// Rejects a rewrite of a directory from itself while a replaced file is open for writing.
    fn check_not_open_for_writing(&self, replaced: &[PathBuf]) -> io::Result<()> {
        if self.options.read_version.is_none() || replaced.is_empty() {
            return Ok(());
        }
        let open = OpenFiles::scan();
        let is_open =
            |path: &PathBuf| path.symlink_metadata().is_ok_and(|it| open.contains(path, &it));
        let Some(path) = replaced.iter().map(|path| self.target.join(path)).find(is_open) else {
            return Ok(());
        };
        let message = format!(
            "cannot replace {}: it is open for writing, and what is added to it would be lost",
            path.display()
        );
        let error = Error::data(message).with_code(ErrorCode::IoError);
        Err(io::Error::other(error.hint("run the statement again once the file is closed")))
    }

    /// The last steps before the stage is renamed, after all waiting for other writers.
    fn seal_stage(&mut self) -> io::Result<()> {
        self.check_staged()?;
        self.stage.remove_lock_file()?;
        self.options.commit_point.pass().map_err(io::Error::other)
    }

    /// Moves the staged files to their final paths under a journal entry.
    fn publish_through_journal(&self) -> io::Result<bool> {
        let Some(journal) = self.lock_journal()? else { return Ok(false) };
        self.publish_locked(&journal).map(|()| true)
    }

    /// Like [`Commit::publish_through_journal`], for a caller that holds the lock.
    pub(super) fn publish_locked(&self, journal: &Journal) -> io::Result<()> {
        let entry = self.begin_entry(journal, &self.id)?;
        let passed = self.options.commit_point.pass().map_err(io::Error::other);
        if let Err(error) = passed.and_then(|()| self.disk.rename(&entry.begin, &entry.committed)) {
            let _ = journal.roll_back(&entry.begin, &entry.change);
            return Err(error);
        }
        let _ = self.disk.sync_directory(&journal.directory);
        self.complete_entry(journal, entry)
    }

    /// Does all that can fail before the commit point, which is the rename of the entry.
    pub(super) fn begin_entry(&self, journal: &Journal, id: &str) -> io::Result<Entry> {
        self.check_staged()?;
        self.check_replaced()?;
        let add = self.files.iter().map(|(directory, name)| Path::new(directory).join(name));
        add.clone().try_for_each(|path| check_name_free(&self.target.join(path)))?;
        if let Some(read) = &self.options.read_schema {
            read.check_append(&self.target, &self.disk.0, &add.clone().collect())?;
        }
        if !REPLACES_DIRECTORIES
            && self.options.if_exists == IfExists::Error
            && contains_files(&self.target)?
        {
            return Err(io::ErrorKind::DirectoryNotEmpty.into());
        }
        self.check_not_folded(&self.stage.path)?;
        self.check_not_folded(&self.target)?;
        let [declared, mut remove] = self.changed_declaration_markers()?;
        let loaded = self.load_markers(&load_record::list_load_parts(&self.target)?)?;
        let markers =
            [loaded, declared, self.origin_markers.clone(), self.new_batch_markers()?].concat();
        let add: Vec<PathBuf> = add.chain(markers.iter().cloned()).collect();
        remove.extend(self.replaced.iter().map(|(path, _)| path.clone()));
        let mut existing = Vec::new();
        if self.options.if_exists == IfExists::ReplacePartitions {
            for partition in self.find_replaced_partitions(&[&self.target])? {
                collect_files(&self.target, &partition, &mut existing)?;
            }
        }
        if self.options.if_exists == IfExists::Overwrite {
            collect_files(&self.target, Path::new(""), &mut existing)?;
        }
        remove.extend(self.select_removed(existing)?);
        if self.resets_markers {
            let mut kept: HashSet<PathBuf> =
                self.load_markers(&HashSet::new())?.into_iter().collect();
            kept.extend(self.batch_markers.iter().cloned());
            remove.extend(
                journal.list_batch_and_load_markers()?.into_iter().filter(|it| !kept.contains(it)),
            );
        }
        remove.extend(origins::obsolete_markers(&self.target, &remove)?);
        check_within(&self.target, add.iter().chain(&remove))?;
        self.notify_removal(&remove)?;
        self.check_not_open_for_writing(&remove)?;
        let [add, remove] =
            [add, remove].map(|paths| paths.into_iter().map(portable_path).collect::<Vec<_>>());
        let stamps = read_stamps(&self.target, &remove);
        let change = Change { add, remove, batch: self.options.batch.clone(), stamps };
        let begin = journal.file_path(&format!("{BEGIN}{id}"));
        let committed = journal.file_path(&format!("{COMMIT}{id}"));
        let begun = (|| {
            journal.begin(&begin, &change)?;
            for (directory, name) in &self.files {
                let parent = self.target.join(directory);
                self.disk.create_dir_all(&parent)?;
                self.disk.rename(&self.staged_path(directory, name), &parent.join(name))?;
            }
            self.sync_directories(&self.target)?;
            self.write_markers(&self.target, &markers)?;
            // Other programs take no lock, so this check comes as late as possible.
            self.check_replaced_idle()
        })();
        if let Err(error) = begun {
            // If the rollback fails, readers skip the added files and the next writer deletes them.
            let _ = journal.roll_back(&begin, &change);
            return Err(error);
        }
        Ok(Entry { begin, committed, change })
    }

    /// Deletes the files that a committed entry removes. If a step fails, the next writer completes it.
    pub(super) fn complete_entry(&self, journal: &Journal, entry: Entry) -> io::Result<()> {
        let Entry { committed, mut change, .. } = entry;
        let moved = self.move_replaced_to_stage();
        change.remove.retain(|path| !moved.contains_key(path));
        // The commit has taken effect, so it must not report an error.
        let _ = journal.finish(&committed, &change).and_then(|()| self.restore_names(journal));
        if !REPLACES_DIRECTORIES && self.options.if_exists == IfExists::Overwrite {
            self.remove_empty_directories(&self.parent_directories(change.remove.iter()));
        }
        self.keep_late_writes(&moved)
    }

    /// The directories between the target and `files`, which are relative to it.
    pub(super) fn parent_directories<'a>(
        &self,
        files: impl Iterator<Item = &'a PathBuf>,
    ) -> BTreeSet<PathBuf> {
        let parents = files.flat_map(|path| path.ancestors().skip(1));
        let parents = parents.filter(|directory| !directory.as_os_str().is_empty());
        parents.map(|directory| self.target.join(directory)).collect()
    }

    /// Deletes those of the directories that are empty. The caller holds the lock.
    pub(super) fn remove_empty_directories(&self, directories: &BTreeSet<PathBuf>) {
        for directory in directories.iter().rev() {
            let _ = self.disk.0.pin(directory).and_then(fs::remove_dir);
        }
    }
}

/// Changes the versions of the enclosing datasets, so that transactions that have read them detect
/// a commit to one of their partitions.
pub(super) fn bump_versions<'a>(datasets: impl IntoIterator<Item = &'a Journal>) {
    for journal in datasets {
        // The commit has taken effect, so it must not report an error.
        let _ = journal.bump_version();
    }
}
