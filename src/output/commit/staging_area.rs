//! Staging areas: where the tasks of a write, which may run on other machines, put their files.
//!
//! Each attempt at a task gives its files new names. The writer takes those that the successful
//! attempts report, and the others are deleted with the staging area.
//!
//! Invariant: a task that outlives the staging area leaves no file. On a disk, it cannot create one, since
//! the directory is gone. In a store, it finds that the lease is gone, and deletes its own.

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};
use std::{fs, io};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use swath_common::error::{Error, Result};
use swath_storage::object_store::{Object, Objects};
use swath_storage::sandbox::Sandbox;
use swath_storage::table_format::ABANDONED_AGE;
#[cfg(feature = "delta")]
use swath_storage::table_format::LEASE_PREFIX;
use uuid::Uuid;

use super::atomic_file::OutputFile;
use super::destination::join;
use super::fs_ops::Disk;
use super::stage::Stage;
use super::{JOURNAL, STAGE_PREFIX, STAGED_SUFFIX, check_journal, parent_and_name, write_error};

/// The prefix of a staging area in a directory of a store.
const STORE_PREFIX: &str = ".swath-stage-";

/// What a task needs to know of a staging area.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct StagingAddress {
    /// An absolute path or a URL.
    root: String,
    /// In a store, the URL of an object that exists for as long as the staging area does.
    lease: Option<String>,
    /// Set if files get their final names, which contain this ID. `root` is then the table.
    write_id: Option<String>,
}

impl StagingAddress {
    /// Its directory, unless it is in a store.
    pub fn directory(&self) -> Option<&str> {
        self.lease.is_none().then_some(&self.root)
    }

    /// The path or URL of a file that a task has reported.
    pub(crate) fn locate(&self, name: &str) -> String {
        join(&self.root, name)
    }
}

/// The writer's side of a staging area. Dropping it deletes the files that were not taken.
#[derive(Debug)]
pub struct StagingArea {
    address: StagingAddress,
    place: Place,
}

#[derive(Debug)]
enum Place {
    Disk {
        disk: Disk,
        stage: Option<Stage>,
        /// The journal directory, if it exists only for this staging area.
        journal: Option<PathBuf>,
    },
    Store {
        objects: Objects,
        /// The URLs of the files that were taken under their own names.
        taken: HashSet<String>,
        /// False if there are known to be no others, which saves listing the table.
        may_have_strays: bool,
    },
}

impl StagingArea {
    /// A staging area inside a local directory, or next to it if it does not exist.
    pub(crate) fn on_disk(target: &Path, disk: &Disk) -> Result<Self> {
        let journal = target.join(JOURNAL);
        let has_journal = journal.is_dir();
        let create = || {
            if !target.is_dir() {
                let (parent, name) = parent_and_name(target)?;
                return Stage::new(disk, parent, &format!(".{name}.swath-"));
            }
            check_journal(&journal)?;
            disk.create_dir_all(&journal)?;
            Stage::new(disk, &journal, STAGE_PREFIX)
        };
        let stage = create().map_err(|error| write_error(target, &error))?;
        let root = stage.path.to_str().ok_or_else(|| {
            Error::cannot_write(target, &io::Error::other("the path is not valid UTF-8"))
        })?;
        let address = StagingAddress { root: root.to_string(), lease: None, write_id: None };
        let journal = (!has_journal).then_some(journal);
        Ok(StagingArea {
            address,
            place: Place::Disk { disk: disk.clone(), stage: Some(stage), journal },
        })
    }

    /// A hidden staging area in a directory of a store.
    pub(super) fn in_store(url: &str, objects: &Objects) -> Result<Self> {
        let root = join(url, &format!("{STORE_PREFIX}{}", Uuid::new_v4().simple()));
        let lease = join(&root, "lease");
        StagingArea::with_lease(root, lease, None, objects)
    }

    /// A staging area whose files have their final names, in a table of a store that only its log defines.
    #[cfg(feature = "delta")]
    pub(crate) fn in_table(url: &str, log_directory: &str, objects: &Objects) -> Result<Self> {
        let id = Uuid::new_v4().simple().to_string();
        let lease = join(url, &format!("{log_directory}/{LEASE_PREFIX}{id}"));
        StagingArea::with_lease(url.to_string(), lease, Some(id), objects)
    }

    fn with_lease(
        root: String,
        lease: String,
        write_id: Option<String>,
        objects: &Objects,
    ) -> Result<Self> {
        OutputFile::upload(Path::new(&lease), Path::new(""), objects)?.publish()?;
        let place =
            Place::Store { objects: objects.clone(), taken: HashSet::new(), may_have_strays: true };
        Ok(StagingArea { address: StagingAddress { root, lease: Some(lease), write_id }, place })
    }

    pub fn address(&self) -> &StagingAddress {
        &self.address
    }

    /// Records that each task ran only once, so that all files have been reported.
    pub fn set_without_retries(&mut self) {
        if let Place::Store { may_have_strays, .. } = &mut self.place {
            *may_have_strays = self.address.write_id.is_none();
        }
    }

    /// Renames a locally staged file to the path of `new`, and gives it the permissions of `new`.
    /// Returns that path, and the metadata of the file.
    pub fn move_file(&self, name: &str, new: OutputFile) -> Result<(PathBuf, fs::Metadata)> {
        let (from, to) = (PathBuf::from(self.address.locate(name)), new.target().to_path_buf());
        let Place::Disk { disk, .. } = &self.place else {
            return Err(Error::internal("a staged object cannot be renamed"));
        };
        drop(new);
        let replace = || {
            let permissions = fs::metadata(&to)?.permissions();
            disk.rename(&from, &to)?;
            if fs::metadata(&to)?.permissions() != permissions {
                // Only its owner may change a file, and executors can run as another user.
                fs::set_permissions(&to, permissions)?;
            }
            fs::metadata(&to)
        };
        replace().map_err(|error| write_error(&to, &error)).map(|metadata| (to, metadata))
    }

    /// Leaves it to the caller to delete an object.
    #[cfg(feature = "delta")]
    pub(crate) fn take_object(&mut self, name: &str) {
        if let Place::Store { taken, .. } = &mut self.place {
            taken.insert(self.address.locate(name));
        }
    }
}

impl Drop for StagingArea {
    /// Files that cannot be deleted only take space.
    fn drop(&mut self) {
        let StagingAddress { root, lease, write_id } = &self.address;
        match &mut self.place {
            Place::Disk { disk, stage, journal } => {
                *stage = None;
                // Fails if another writer has put something there.
                let _ = journal.as_ref().map(|it| disk.0.pin(it).and_then(fs::remove_dir));
            }
            Place::Store { objects, taken, may_have_strays } => {
                let _ = objects.delete_all(lease.as_slice());
                if *may_have_strays && let Ok(listed) = objects.list(root, usize::MAX) {
                    let is_own = |url: &String| write_id.as_ref().is_none_or(|id| url.contains(id));
                    let urls = listed.into_iter().map(|object| object.url);
                    let strays =
                        Vec::from_iter(urls.filter(|it| is_own(it) && !taken.contains(it)));
                    let _ = objects.delete_all(&strays);
                }
            }
        }
    }
}

/// Whether a name below a directory of a store is in a staging area.
pub(super) fn is_staged(name: &str) -> bool {
    name.split('/').any(|part| part.starts_with(STORE_PREFIX))
}

/// Whether an object of a staging area is too old to belong to a running write.
pub(super) fn is_abandoned(object: &Object) -> bool {
    let limit = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    object.modified_ns() < limit.saturating_sub(ABANDONED_AGE).as_nanos().cast_signed()
}

/// The files of one attempt at a task. Dropping it deletes them, unless they are kept.
#[derive(Debug)]
pub struct TaskFiles {
    address: StagingAddress,
    attempt: Uuid,
    disk: Disk,
    objects: Objects,
    locations: Mutex<Vec<String>>,
}

impl TaskFiles {
    /// Files are created only where the sandbox and the stores allow it, and none is replaced.
    pub fn new(address: StagingAddress, sandbox: &Sandbox, objects: &Objects) -> Self {
        let (disk, objects) = (Disk(sandbox.clone()), objects.clone());
        TaskFiles { address, attempt: Uuid::new_v4(), disk, objects, locations: Mutex::default() }
    }

    pub(crate) fn sandbox(&self) -> &Sandbox {
        &self.disk.0
    }

    /// Starts a file. Returns its name in the staging area too.
    pub(crate) fn create(&self, partition: &str, extension: &str) -> Result<(String, OutputFile)> {
        let mut locations = self.locations.lock();
        let (attempt, number) = (self.attempt.simple(), locations.len());
        let name = match &self.address.write_id {
            Some(id) => join(partition, &format!("part-{number:05}-{id}-{attempt}.{extension}")),
            None => format!("{attempt}-{number}{STAGED_SUFFIX}"),
        };
        let (location, kind) = (self.address.locate(&name), format!("part.{extension}"));
        let path = Path::new(&location);
        self.disk.0.check_target(path)?;
        let file = match self.address.directory().map(Path::new) {
            None => OutputFile::upload(path, Path::new(&kind), &self.objects)?,
            Some(stage) if stage.is_dir() => OutputFile::staged(path, &kind, &self.disk.0)?,
            // Another writer may have replaced the target.
            Some(_) => return Err(write_error(path, &io::ErrorKind::NotFound.into())),
        };
        locations.push(location);
        Ok((name, file))
    }

    /// Leaves the complete files to the staging area.
    pub fn keep(&self) -> Result<()> {
        let mut locations = self.locations.lock();
        if let Some(lease) = self.address.lease.as_ref().filter(|_| !locations.is_empty())
            && self.objects.find(lease)?.is_none()
        {
            return Err(write_error(Path::new(lease), &io::ErrorKind::NotFound.into()));
        }
        locations.clear();
        Ok(())
    }
}

impl Drop for TaskFiles {
    fn drop(&mut self) {
        let locations = self.locations.get_mut();
        match self.address.lease {
            Some(_) => drop(self.objects.delete_all(locations)),
            None => locations.iter().for_each(|path| self.disk.discard(Path::new(path))),
        }
    }
}
