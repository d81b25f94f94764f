//! Writing to the log of a Delta table.
//!
//! ```text
//! (here)     the table as a write finds it
//! files      its live files
//! features   which table features a write honors, and which it rejects
//! layout     the columns of the data files, and changes to the schema
//! loads      the record of the files that COPY INTO has loaded
//! actions    the contents of a commit
//! commit     put-if-absent and conflicts
//! checkpoint the state of a version in one file
//! combined   the one commit of a transaction
//! participant  that commit as a step of a two-phase commit
//! maintain   ALTER TABLE, RESTORE and VACUUM
//! conflicts  which concurrent commits a row change can follow
//! ```
//!
//! The kernel replays the log and writes checkpoints. Commits are serialized here, because a lost
//! response is resolved by comparing the stored commit with the bytes that were sent.

mod actions;
mod checkpoint;
mod combined;
mod commit;
mod conflicts;
mod features;
mod files;
mod layout;
mod loads;
mod maintain;
mod participant;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use delta_kernel::SnapshotRef;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use swath_common::error::{Error, Place, Result};
use swath_common::time_zone::UTC;
use url::Url;

pub(super) use self::actions::now_ms;
pub use self::actions::{NewFile, Operation, Transaction};
pub use self::combined::CombinedCommit;
pub use self::commit::Outcome;
pub(crate) use self::layout::recorded_type;
pub use self::layout::{LOGICAL_TYPE, Layout};
pub use self::maintain::{Alteration, DECLARATIONS};
use super::DeltaLog;
use super::pending::PendingLog;
use crate::load_record::Load;
use crate::object_store;
use crate::table_format::TableFormat;

/// The partition values of a file by physical column name. NULL is `None` or an empty string.
pub type PartitionValues = BTreeMap<String, Option<String>>;

/// A table at the version on which a write is based. The table need not exist yet.
#[derive(Debug, Clone)]
pub struct DeltaTable {
    location: String,
    log: Arc<DeltaLog>,
    snapshot: Option<SnapshotRef>,
    /// The time zone of partition values that have no offset.
    zone: String,
    /// The source files that the next commit records as loaded.
    pub pending_load: Option<Arc<Load>>,
    /// Whether the next commit has checked its keys against this version, and can follow no other.
    pub checks_keys: bool,
    /// An older version whose files VACUUM keeps.
    pub kept_version: Option<Arc<DeltaTable>>,
    /// Set if the next commit changes the columns.
    pending_layout: Option<Arc<Layout>>,
    /// A statement and its commit usually list the files of the same version.
    last_replay: Arc<Mutex<Option<(SnapshotRef, Files)>>>,
}

/// The `add` actions of a version that no `remove` action with the same spelling has followed.
#[derive(Debug, Clone, Default)]
pub struct Files {
    pub live: Vec<LiveFile>,
    /// Those whose file was removed or added again under another spelling of its path.
    superseded: Vec<LiveFile>,
}

/// A data file that is part of a table.
#[derive(Debug, Clone, PartialEq)]
pub struct LiveFile {
    /// As in the log: percent-encoded, and usually relative to the table.
    pub path: String,
    pub(crate) size: u64,
    pub partition_values: PartitionValues,
    pub(crate) deletion_vector: Option<DeletionVector>,
    /// Without the deleted rows. `None` if the log has no statistics for the file.
    row_count: Option<u64>,
}

/// The reference to the deleted rows of a file.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct DeletionVector {
    storage_type: String,
    path_or_inline_dv: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    offset: Option<i64>,
    size_in_bytes: i64,
    cardinality: i64,
}

impl DeltaTable {
    /// Loads the latest version of the table at a path or URL, whose log this is.
    ///
    /// # Errors
    /// When the log exists and cannot be read.
    pub fn from_log(location: &str, log: DeltaLog) -> Result<Self> {
        let (location, log, zone) = (location.to_string(), Arc::new(log), UTC.to_string());
        let mut table = DeltaTable {
            location,
            log,
            snapshot: None,
            zone,
            pending_load: None,
            checks_keys: false,
            kept_version: None,
            pending_layout: None,
            last_replay: Arc::default(),
        };
        table.snapshot = table.load()?;
        Ok(table)
    }

    /// Sets the session time zone, which is UTC by default.
    pub fn set_time_zone(&mut self, zone: String) {
        self.zone = zone;
    }

    fn load(&self) -> Result<Option<SnapshotRef>> {
        // Recovery reports a refused commit only once, so the retry below would hide that.
        if !self.is_remote() {
            self.log.engine.storage.recover_local(self.url())?;
        }
        match self.log.snapshot(None) {
            Ok(snapshot) => Ok(Some(snapshot)),
            // The first commit may have arrived in between.
            Err(_) if self.has_versions()? => self.log.snapshot(None).map(Some),
            Err(_) => Ok(None),
        }
    }

    fn has_versions(&self) -> Result<bool> {
        let first = self.commit_url(0)?.join("0").map_err(|error| self.invalid(error))?;
        let files = self.log.engine().storage_handler().list_from(&first, None);
        let files = files.and_then(|files| files.collect::<Result<Vec<_>, _>>());
        let files = files.map_err(|error| self.log.error(error))?;
        let mut names = files.iter().filter_map(|file| file.location.path().rsplit('/').next());
        Ok(names.any(|name| name.starts_with(|first: char| first.is_ascii_digit())))
    }

    /// The path or URL that was opened.
    pub fn location(&self) -> &str {
        &self.location
    }

    /// The location as messages show it.
    pub fn shown(&self) -> &str {
        self.log.name()
    }

    pub fn url(&self) -> &Url {
        self.log.url()
    }

    /// Set if commits wait for that of a transaction.
    pub fn pending_log(&self) -> Option<&Arc<PendingLog>> {
        self.log.pending()
    }

    /// Makes any commit of another writer a conflict for the transaction, if there is one.
    fn set_exclusive(&self) {
        self.log.pending().iter().for_each(|log| log.commits.lock().is_exclusive = true);
    }

    pub fn is_remote(&self) -> bool {
        object_store::is_url(&self.location)
    }

    /// `None` if the table has no commit yet.
    pub fn version(&self) -> Option<u64> {
        self.snapshot.as_ref().map(|snapshot| snapshot.version())
    }

    /// The logical names of the partition columns.
    pub fn partition_columns(&self) -> &[String] {
        let Some(snapshot) = &self.snapshot else { return &[] };
        snapshot.table_configuration().metadata().partition_columns()
    }

    /// A table property, such as `delta.appendOnly`.
    pub fn property(&self, name: &str) -> Option<&str> {
        self.snapshot.as_ref()?.metadata_configuration().get(name).map(String::as_str)
    }

    fn is_enabled(&self, property: &str) -> bool {
        self.property(property).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// Whether a write with this BATCH name is committed.
    ///
    /// # Errors
    /// When the log cannot be read.
    pub fn has_batch(&self, batch: &str) -> Result<bool> {
        let Some(snapshot) = &self.snapshot else { return Ok(false) };
        let found =
            snapshot.reader().get_app_id_version(&actions::app_id(batch), self.log.engine());
        Ok(found.map_err(|error| self.log.error(error))?.is_some())
    }

    fn commit_url(&self, version: u64) -> Result<Url> {
        let name = format!("{}/{version:020}.json", TableFormat::Delta.log_directory());
        self.log.url().join(&name).map_err(|error| self.invalid(error))
    }

    fn invalid(&self, cause: impl fmt::Display) -> Error {
        Error::data(format!("cannot write to the Delta table: {cause}"))
            .at(Place::file(self.shown()))
    }
}
