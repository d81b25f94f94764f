//! The files of a two-phase commit. Their names and the JSON form of [`Record`] are a stored format.
//!
//! ```text
//! ID.prepared               the record, which its writer keeps locked on a local disk
//! ID.committed, ID.aborted  the decision, in a directory that is the first participant
//! begin-ID, commit-ID       the change of a directory or a catalog, before and after publication
//! ```
//!
//! They are in `.swath`, or in `.work` of a catalog. In a store the record is in `_delta_log`, where
//! the listing of the log finds it without another request.

use std::fs::{self, File, TryLockError};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::platform::files::sync_file;
use swath_common::platform::locks::try_advisory_lock;
use swath_common::platform::rename::rename;

use super::{Access, ID_PREFIX, Kind, Location, Participant, TwoPhaseCommit};
use crate::catalog::{WORK, list, unless_missing};
use crate::object_store::{self, Objects};
use crate::sandbox::Sandbox;
use crate::table_format::TableFormat;

/// The name of the journal directory of a local table.
pub const JOURNAL: &str = ".swath";
/// The prefix of a journal entry that is not committed.
pub const BEGIN: &str = "begin-";
/// The prefix of a journal entry that is committed.
pub const COMMIT: &str = "commit-";
pub(super) const PREPARED: &str = ".prepared";
pub(super) const COMMITTED: &str = ".committed";
pub(super) const ABORTED: &str = ".aborted";
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(2);

#[derive(Serialize, Deserialize)]
pub(super) struct Record {
    pub(super) participants: Vec<Participant>,
    /// The participant that stores this record.
    pub(super) position: usize,
    /// The commit of a Delta table.
    change: Value,
    /// Whether its writer is known to have ended.
    #[serde(skip)]
    pub(super) is_abandoned: bool,
}

/// The ID in the file name of a record.
pub(crate) fn id_of_record(name: &str) -> Option<&str> {
    name.strip_suffix(PREPARED).filter(|id| id.starts_with(ID_PREFIX))
}

/// Whether a file in a journal holds a decision, which other locations may still need.
pub fn is_decision_marker(name: &str) -> bool {
    name.starts_with(ID_PREFIX) && (name.ends_with(COMMITTED) || name.ends_with(ABORTED))
}

impl Record {
    /// Finds the participants, which may have been moved together with the one at `path`.
    fn locate_participants(&mut self, path: &Path, sandbox: &Sandbox) {
        let old_path = PathBuf::from(&self.participants[self.position].name);
        for participant in &mut self.participants {
            let written = Path::new(&participant.name);
            let mut parents = old_path.ancestors().zip(path.ancestors());
            let moved =
                parents.find_map(|(old, new)| Some(new.join(written.strip_prefix(old).ok()?)));
            let moved = moved.filter(|it| old_path != path && sandbox.allows(it) && it.is_dir());
            participant.path = moved.unwrap_or_else(|| written.to_path_buf());
        }
        self.participants[self.position].path = path.to_path_buf();
    }
}

impl Access {
    /// Without credentials the statement restarts, and then opens its tables with them.
    pub(crate) fn require_objects(&self) -> Result<&Objects> {
        self.objects.as_ref().ok_or_else(|| {
            Error::data("the outcome is recorded in an object store")
                .with_code(ErrorCode::SerializationFailure)
                .transient()
        })
    }
}

impl Location<'_> {
    fn is_remote(&self) -> bool {
        self.path.to_str().is_some_and(object_store::is_url)
    }

    fn directory(&self) -> PathBuf {
        self.path.join(if self.kind == Kind::Catalog { WORK } else { JOURNAL })
    }

    /// The path or the URL of a record or a marker.
    pub(super) fn file(&self, id: &str, suffix: &str) -> PathBuf {
        let log = TableFormat::Delta.log_directory();
        match self.is_remote() {
            true => format!("{}/{log}/{id}{suffix}", self.path.display()).into(),
            false => self.directory().join(format!("{id}{suffix}")),
        }
    }

    /// Checks that the location may be used, and returns the sandbox for its files.
    pub(super) fn enter(&self) -> Result<Sandbox> {
        if self.kind == Kind::Delta && !cfg!(feature = "delta") {
            return Err(Error::unsupported("opening Delta tables without the `delta` feature"));
        }
        if self.kind == Kind::Catalog && self.access.catalog.as_deref() == Some(self.path) {
            return Ok(Sandbox::default());
        }
        self.access.sandbox.check_target(self.path)?;
        if self.is_remote() {
            self.access.require_objects()?;
        }
        Ok(self.access.sandbox.clone())
    }

    fn cannot_read(&self, error: &io::Error) -> Error {
        Error::io("read the journal", &self.directory().display().to_string(), error)
    }

    /// The IDs of the records in a local location.
    pub(crate) fn list_records(&self) -> Result<Vec<String>> {
        let directory = self.directory();
        if !directory.is_dir() || self.kind != Kind::Catalog && directory.is_symlink() {
            return Ok(Vec::new());
        }
        let names = list(&directory).map_err(|error| self.cannot_read(&error))?;
        Ok(names.iter().filter_map(|name| id_of_record(name)).map(String::from).collect())
    }

    pub(super) fn has_record(&self, id: &str) -> Result<bool> {
        self.has_file(id, PREPARED)
    }

    pub(super) fn has_file(&self, id: &str, suffix: &str) -> Result<bool> {
        self.enter()?;
        let found = unless_missing(self.file(id, suffix).symlink_metadata());
        Ok(found.map_err(|error| self.cannot_read(&error))?.is_some_and(|it| it.is_file()))
    }

    /// `None` if the record is missing or incomplete, as it can be only before the decision.
    pub(super) fn read_record(&self, id: &str) -> Result<Option<Record>> {
        let Some((bytes, is_abandoned)) = self.read_bytes(id)? else { return Ok(None) };
        let mut record = match serde_json::from_slice::<Record>(&bytes) {
            Ok(record) if record.position < record.participants.len() => record,
            Err(error) if !error.is_data() => return Ok(None),
            _ => {
                return Err(
                    self.cannot_read(&io::Error::other(format!("{id}{PREPARED} is invalid")))
                );
            }
        };
        record.locate_participants(self.path, &self.access.sandbox);
        Ok(Some(Record { is_abandoned, ..record }))
    }

    /// The content of a record, and whether it is abandoned.
    fn read_bytes(&self, id: &str) -> Result<Option<(Vec<u8>, bool)>> {
        let (sandbox, path) = (self.enter()?, self.file(id, PREPARED));
        #[cfg(feature = "delta")]
        if self.is_remote() {
            let bytes = self.access.require_objects()?.get_bytes(&path.to_string_lossy(), None)?;
            return Ok(bytes.map(|bytes| (bytes.to_vec(), false)));
        }
        if !self.has_record(id)? {
            return Ok(None);
        }
        let read = || {
            let (mut file, mut bytes) = (sandbox.open(&path)?, Vec::new());
            let is_abandoned = match file.try_lock_shared() {
                Err(TryLockError::Error(error)) => return Err(error),
                locked => locked.is_ok(),
            };
            file.read_to_end(&mut bytes)?;
            Ok((bytes, is_abandoned))
        };
        unless_missing(read()).map_err(|error| self.cannot_read(&error))
    }

    /// Returns the lock of a local record.
    fn write_record(&self, id: &str, bytes: &[u8]) -> Result<Option<File>> {
        let (sandbox, path) = (self.enter()?, self.file(id, PREPARED));
        #[cfg(feature = "delta")]
        if self.is_remote() {
            let (url, bytes) = (path.to_string_lossy(), bytes.to_vec().into());
            return self.access.require_objects()?.put_bytes_if_absent(&url, bytes).map(|_| None);
        }
        let create = || {
            // A transaction on a Delta table deletes the directory if it is empty.
            let _ = sandbox.pin(&self.directory()).and_then(fs::create_dir);
            sandbox.open_with(&path, File::options().write(true).create_new(true))
        };
        let write = || {
            let mut file = create().or_else(|_| create())?;
            while let Err(error) = try_advisory_lock(&file) {
                match error {
                    TryLockError::WouldBlock => std::thread::sleep(POLL_INTERVAL),
                    TryLockError::Error(error) => return Err(error),
                }
            }
            file.write_all(bytes)?;
            sync_file(&file)?;
            sync_directory(&sandbox, &self.directory())?;
            sync_directory(&sandbox, self.path).map(|()| Some(file))
        };
        write().map_err(|error| Error::cannot_write(self.path, &error))
    }

    /// An error means that the marker does not exist.
    pub(super) fn create_marker(&self, id: &str, marker: &str) -> Result<()> {
        let (sandbox, path) = (self.enter()?, self.file(id, marker));
        match sandbox.open_with(&path, File::options().write(true).create_new(true)) {
            Err(error) if !path.exists() => return Err(Error::cannot_write(self.path, &error)),
            // Others may act on the marker already, so it stands even if this fails.
            _ => drop(sync_directory(&sandbox, &self.directory())),
        }
        Ok(())
    }

    /// Publishes the change of a directory or a catalog, if nobody has done so.
    pub(super) fn commit_entry(&self, id: &str) -> Result<()> {
        let (sandbox, directory) = (self.enter()?, self.directory());
        let [from, to] = [BEGIN, COMMIT].map(|prefix| directory.join(format!("{prefix}{id}")));
        let commit = || {
            if from.try_exists()? {
                unless_missing(rename(sandbox.pin(&from)?, sandbox.pin(&to)?))?;
            }
            sync_directory(&sandbox, &directory)
        };
        commit().map_err(|error| Error::cannot_write(self.path, &error))
    }

    pub(super) fn remove(&self, id: &str, suffix: &str) -> Result<()> {
        let (sandbox, path) = (self.enter()?, self.file(id, suffix));
        #[cfg(feature = "delta")]
        if self.is_remote() {
            return self.access.require_objects()?.delete_object(&path.to_string_lossy());
        }
        let remove = || {
            fs::remove_file(sandbox.pin(&path)?)?;
            // A record must not come back after the decision was deleted.
            sync_directory(&sandbox, &self.directory())
        };
        unless_missing(remove()).map_err(|error| Error::cannot_write(self.path, &error))?;
        if self.kind == Kind::Delta {
            let _ = sandbox.pin(&self.directory()).and_then(fs::remove_dir);
        }
        Ok(())
    }
}

impl TwoPhaseCommit<'_> {
    /// A store that holds the decision has nothing to finish, and could not tell whether the writer
    /// is alive.
    fn needs_record(&self, idx: usize) -> bool {
        idx > 0 || !self.participants[idx].is_remote()
    }

    /// Writes the record of a participant. The first participant must get its record first.
    pub fn prepare(&mut self, position: usize, change: Value) -> Result<()> {
        if self.needs_record(position) {
            let participants = self.participants.clone();
            let record = Record { participants, position, change, is_abandoned: false };
            let json = serde_json::to_vec(&record).map_err(|it| Error::internal(it.to_string()))?;
            let lock = self.location(position).write_record(&self.id, &json)?;
            self.locks.extend(lock);
        }
        Ok(())
    }

    /// The change in the record of a participant; `None` if it has no record.
    pub(super) fn read_change(&self, idx: usize) -> Result<Option<Value>> {
        let Some(record) = self.location(idx).read_record(&self.id)? else { return Ok(None) };
        // Only the writer holds locks.
        if self.locks.is_empty() && record.participants != self.participants {
            let name = &self.participants[idx].name;
            return Err(Error::data(format!("the record in {name} names other locations")));
        }
        Ok(Some(record.change))
    }

    pub(super) fn remove_record(&self, idx: usize) -> Result<()> {
        match self.needs_record(idx) && self.read_change(idx)?.is_some() {
            true => self.location(idx).remove(&self.id, PREPARED),
            false => Ok(()),
        }
    }
}

fn sync_directory(sandbox: &Sandbox, path: &Path) -> io::Result<()> {
    match sandbox.sync_directory(path) {
        // Some file systems cannot sync directories.
        Err(error) if error.kind() == io::ErrorKind::InvalidInput => Ok(()),
        result => result,
    }
}
