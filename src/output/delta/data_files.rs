//! The data files of one write to a Delta table, which are deleted unless they are kept.
//!
//! A new table gets a marker in its log directory before its first data file. Readers and other
//! writers then know that the files are not a plain dataset, even if this process is killed.
//!
//! The local files of a transaction wait in a stage, which the next writer deletes after a kill.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use swath_common::error::{Error, Result};
use swath_common::platform::paths::portable_path;
use swath_storage::delta::pending::PendingLog;
use swath_storage::delta::write::DeltaTable;
use swath_storage::object_store::Objects;
use swath_storage::sandbox::Sandbox;
use swath_storage::table_format::TableFormat;

use crate::commit::atomic_file::OutputFile;
use crate::commit::destination::join;
use crate::commit::fs_ops::{Disk, sync_each};
use crate::commit::stage::Stage;
use crate::commit::{
    JOURNAL, STAGE_PREFIX, STAGED_SUFFIX, StagingArea, check_journal, check_within,
};

#[derive(Debug)]
pub(super) struct DataFiles {
    /// A URL or an absolute path.
    root: String,
    /// Set if the table is in an object store.
    objects: Option<Objects>,
    disk: Disk,
    marker: Option<String>,
    files: Mutex<Vec<String>>,
    /// The local directories that this write created.
    directories: Mutex<BTreeSet<PathBuf>>,
    /// Set in a transaction.
    pending: Option<Arc<PendingLog>>,
    stage: Option<Stage>,
}

impl DataFiles {
    pub(super) fn new(table: &DeltaTable, objects: &Objects, sandbox: &Sandbox) -> Result<Self> {
        let path = Path::new(table.location());
        let root = match table.is_remote() {
            true => path.to_path_buf(),
            false => portable_path(
                std::path::absolute(path).map_err(|error| Error::cannot_write(path, &error))?,
            ),
        };
        let mut files = DataFiles {
            root: root.to_string_lossy().into_owned(),
            objects: table.is_remote().then(|| objects.clone()),
            disk: Disk(sandbox.clone()),
            marker: None,
            files: Mutex::default(),
            directories: Mutex::default(),
            pending: None,
            stage: None,
        };
        let journal = path.join(JOURNAL);
        if !table.is_remote() && !journal.is_symlink() {
            files.disk.sweep(&journal, STAGE_PREFIX);
        }
        if table.version().is_none() {
            let (log, id) = (TableFormat::Delta.log_directory(), uuid::Uuid::new_v4());
            files.create(&format!("{log}/_creating-{id}"))?.publish()?;
            files.marker = files.files.get_mut().pop();
        }
        Ok(files)
    }

    /// Makes these the files of a transaction.
    pub(super) fn staged_for(mut self, log: &Arc<PendingLog>) -> Result<Self> {
        self.pending = Some(Arc::clone(log));
        if self.objects.is_none() {
            let journal = Path::new(&self.root).join(JOURNAL);
            let create = || {
                check_journal(&journal)?;
                self.disk.create_dir_all(&journal)?;
                Stage::new(&self.disk, &journal, STAGE_PREFIX)
            };
            // Another transaction deletes the directory when it ends, if that is empty.
            let stage = create().or_else(|_| create()).or_else(|_| create());
            self.stage = Some(stage.map_err(|error| Error::cannot_write(&journal, &error))?);
        }
        Ok(self)
    }

    fn staged_path(stage: &Stage, name: &str) -> io::Result<PathBuf> {
        let (directory, name) = name.rsplit_once('/').unwrap_or(("", name));
        Ok(stage.create_dir_all(Path::new(directory))?.join(format!("{name}{STAGED_SUFFIX}")))
    }

    /// Gives these files of a transaction their final names, and discards its others.
    pub(super) fn publish_staged(&self, names: &[String]) -> Result<()> {
        let locations = names.iter().map(|name| join(&self.root, name));
        let Some(stage) = &self.stage else {
            let kept: BTreeSet<String> = locations.collect();
            let unused = Vec::from_iter(self.files.lock().extract_if(.., |it| !kept.contains(it)));
            self.delete(&unused);
            return Ok(());
        };
        for (name, location) in names.iter().zip(locations) {
            let path = Path::new(&location);
            let publish = || {
                check_within(Path::new(&self.root), [name])?;
                self.create_parent(path)?;
                self.disk.rename(&DataFiles::staged_path(stage, name)?, path)
            };
            publish().or_else(|_| publish()).map_err(|error| Error::cannot_write(path, &error))?;
            self.files.lock().push(location);
        }
        self.sync()
    }

    /// Starts a file with a new name, which is relative to the table.
    pub(super) fn create(&self, name: &str) -> Result<OutputFile> {
        let location = join(&self.root, name);
        let path = Path::new(&location);
        if self.objects.is_none() {
            check_within(Path::new(&self.root), [name])
                .map_err(|error| Error::cannot_write(path, &error))?;
        }
        let staged = self.stage.as_ref().map(|stage| DataFiles::staged_path(stage, name));
        let staged = staged.transpose().map_err(|error| Error::cannot_write(path, &error))?;
        self.pending.iter().for_each(|log| log.add_data_file(name, staged.clone()));
        if let Some(staged) = staged {
            return OutputFile::staged(&staged, "", &self.disk.0);
        }
        let file = match &self.objects {
            Some(objects) => OutputFile::upload(path, path, objects)?,
            // A failing writer deletes its empty directories, which this one may have just found.
            None => self.create_local(path).or_else(|_| self.create_local(path))?,
        };
        self.files.lock().push(location);
        Ok(file)
    }

    pub(super) fn open_staging_area(&self) -> Result<StagingArea> {
        match &self.objects {
            Some(it) => StagingArea::in_table(&self.root, TableFormat::Delta.log_directory(), it),
            None => StagingArea::on_disk(Path::new(&self.root), &self.disk),
        }
    }

    /// Adds an object that a task has uploaded.
    pub(super) fn add_object(&self, name: &str) {
        self.pending.iter().for_each(|log| log.add_data_file(name, None));
        self.files.lock().push(join(&self.root, name));
    }

    fn create_local(&self, path: &Path) -> Result<OutputFile> {
        self.create_parent(path).map_err(|error| Error::cannot_write(path, &error))?;
        OutputFile::staged(path, "", &self.disk.0)
    }

    fn create_parent(&self, path: &Path) -> io::Result<()> {
        let parent = path.parent().unwrap_or(path);
        let missing = parent.ancestors().take_while(|directory| !directory.is_dir());
        self.directories.lock().extend(missing.map(Path::to_path_buf));
        self.disk.create_dir_all(parent)
    }

    /// Makes the names of local files durable, which must happen before the log refers to them.
    pub(super) fn sync(&self) -> Result<()> {
        if self.objects.is_some() {
            return Ok(());
        }
        let (files, directories) = (self.files.lock(), self.directories.lock());
        let entries = files.iter().map(Path::new).chain(directories.iter().map(PathBuf::as_path));
        let parents: BTreeSet<&Path> = entries.filter_map(Path::parent).collect();
        let fail = |error: io::Error| Error::cannot_write(Path::new(&self.root), &error);
        sync_each(parents.into_iter().collect(), |parent| self.disk.sync_directory(parent))
            .map_err(fail)
    }

    /// Keeps the files, because the log may refer to them.
    pub(super) fn keep(&self) {
        self.files.lock().clear();
        self.directories.lock().clear();
    }

    fn delete(&self, locations: &[String]) -> bool {
        match &self.objects {
            Some(objects) => objects.delete_all(locations).is_ok(),
            None => locations.iter().all(|path| self.disk.remove_file(Path::new(path)).is_ok()),
        }
    }
}

impl Drop for DataFiles {
    /// Files that cannot be deleted only take space.
    fn drop(&mut self) {
        if self.stage.take().is_some() {
            self.directories.get_mut().insert(Path::new(&self.root).join(JOURNAL));
        }
        if self.delete(&self.files.lock()) {
            self.delete(self.marker.as_slice());
        }
        for directory in self.directories.get_mut().iter().rev() {
            // Fails if another writer has put a file there.
            let _ = self.disk.0.pin(directory).and_then(std::fs::remove_dir);
        }
    }
}
