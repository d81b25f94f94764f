//! The data files of one write to a Delta table, which are deleted unless they are kept.
//!
//! A new table gets a marker in its log directory before its first data file. Readers and other
//! writers then know that the files are not a plain dataset, even if this process is killed.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use parking_lot::Mutex;

use crate::common::error::{Error, Result};
use crate::common::platform::paths::portable_path;
use crate::output::commit::atomic_file::OutputFile;
use crate::output::commit::destination::join;
use crate::output::commit::fs_ops::Disk;
use crate::storage::delta::write::DeltaTable;
use crate::storage::object_store::Objects;
use crate::storage::sandbox::Sandbox;
use crate::storage::table_format::TableFormat;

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
}

impl DataFiles {
    pub(super) fn new(table: &DeltaTable, objects: &Objects, roots: &Sandbox) -> Result<Self> {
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
            disk: Disk(roots.clone()),
            marker: None,
            files: Mutex::default(),
            directories: Mutex::default(),
        };
        if table.version().is_none() {
            let (log, id) = (TableFormat::Delta.log_directory(), uuid::Uuid::new_v4());
            files.create(&format!("{log}/_creating-{id}"))?.publish()?;
            files.marker = files.files.get_mut().pop();
        }
        Ok(files)
    }

    /// Starts a file with a new name, which is relative to the table.
    pub(super) fn create(&self, name: &str) -> Result<OutputFile> {
        let location = join(&self.root, name);
        let path = Path::new(&location);
        let file = match &self.objects {
            Some(objects) => OutputFile::upload(path, objects)?,
            // A writer that fails deletes its empty directories, which this one may have just found.
            None => self.create_local(path).or_else(|_| self.create_local(path))?,
        };
        self.files.lock().push(location);
        Ok(file)
    }

    fn create_local(&self, path: &Path) -> Result<OutputFile> {
        let parent = path.parent().unwrap_or(path);
        let missing = parent.ancestors().take_while(|directory| !directory.is_dir());
        self.directories.lock().extend(missing.map(Path::to_path_buf));
        self.disk.create_dir_all(parent).map_err(|error| Error::cannot_write(path, &error))?;
        OutputFile::staged(path, "", &self.disk.0)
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
        parents.into_iter().try_for_each(|parent| self.disk.sync_folder(parent)).map_err(fail)
    }

    /// Keeps the files, because the log may refer to them.
    pub(super) fn keep(&mut self) {
        self.files.get_mut().clear();
        self.directories.get_mut().clear();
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
        if self.delete(&self.files.lock()) {
            self.delete(self.marker.as_slice());
        }
        for directory in self.directories.get_mut().iter().rev() {
            // Fails if another writer has put a file there.
            let _ = self.disk.0.pin(directory).and_then(std::fs::remove_dir);
        }
    }
}
