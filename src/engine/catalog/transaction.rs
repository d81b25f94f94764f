//! The transaction of a session, and its savepoints.
//!
//! Changes to a catalog wait in [`super::pending`], and those to files in a [`FileTransaction`].
//! The objects in memory belong to one session, so statements change them in place, and a rollback
//! restores a copy.

use std::collections::BTreeSet;
use std::sync::Arc;

use swath_common::error::{Error, ErrorCode, ErrorKind, Result};
use swath_common::units::format_counted;
use swath_dataset::transaction::FileTransaction;
use swath_output::transaction::SavedWrites;
use swath_sql::statement::transaction::IsolationLevel;
use swath_storage::catalog::FileId;

use super::pending::{Prepared, Version};
use super::saved_objects::SavedObjects;
use super::session_catalog::{DEFINITION_BYTES_MAX, SessionCatalog};
use super::stored::Catalog;
use crate::runtime::added_keys::{AddedKeys, SavedKeys};

/// Limit (Tables): Savepoints in one transaction
const SAVEPOINTS_MAX: usize = 1000;
/// The temporary definitions that the savepoints of a restricted session may copy in all.
const COPIED_BYTES_MAX: usize = 8 * DEFINITION_BYTES_MAX;

/// Whether a session is in a transaction; see [`crate::Session::transaction_status`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum TransactionStatus {
    /// Each statement commits when it ends.
    Idle,
    /// It has begun, and has no changes to commit.
    Unchanged,
    /// It has changes that are lost without a `COMMIT`.
    Changed,
    /// A write has failed, so it can only be rolled back.
    Failed,
}

pub(super) struct Transaction {
    /// The catalog as the transaction sees it.
    catalog: Option<Arc<Catalog>>,
    files: Arc<FileTransaction>,
    start: Checkpoint,
    savepoints: Vec<(String, Checkpoint)>,
    writes: Writes,
    is_failed: bool,
    modes: Modes,
    /// Whether a statement may have read a table, which fixes the isolation level.
    has_read: bool,
    assumptions: Assumptions,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Modes {
    pub(crate) level: IsolationLevel,
    /// Whether the session is read-only just for this transaction.
    pub(crate) is_read_only: bool,
}

impl Modes {
    pub(crate) fn is_serializable(self) -> bool {
        self.level == IsolationLevel::Serializable
    }
}

/// What the statements of a transaction have relied on, and its commit must check.
#[derive(Default)]
pub(crate) struct Assumptions {
    pub(crate) keys: AddedKeys,
    /// The tables in which a DELETE or an UPDATE has found no rows.
    pub(crate) searched: BTreeSet<SearchedTable>,
    /// Those of them to which rows were added afterwards. They must have no other commit.
    pub(crate) unchanged: BTreeSet<SearchedTable>,
    /// The number of tables that had been read when all were last seen to be current.
    pub(crate) consistent_count: usize,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SearchedTable {
    Stored(FileId),
    /// See [`swath_dataset::transaction::reads::table_id`].
    Files(String),
}

impl Assumptions {
    /// Whether the reads may come from different moments. The tables of a catalog share one.
    pub(crate) fn may_be_inconsistent(&self, location_count: usize, stored_count: usize) -> bool {
        location_count > 0 && location_count + stored_count > self.consistent_count.max(1)
    }
}

/// The statements that may have changed something.
#[derive(Debug, Clone, Copy, Default)]
struct Writes {
    count: u64,
    /// Those that took effect at once.
    immediate_count: u64,
}

#[derive(Clone)]
struct Checkpoint {
    objects: Arc<SavedObjects>,
    version: Option<Version>,
    files: SavedWrites,
    keys: SavedKeys,
    writes: Writes,
    /// The size of the temporary definitions in it and in earlier ones.
    copied_bytes: usize,
}

/// A transaction that no longer takes statements, and must be committed or undone.
pub(crate) struct Ended {
    pub(crate) changes: Option<Prepared>,
    pub(crate) files: Arc<FileTransaction>,
    pub(crate) is_failed: bool,
    pub(crate) modes: Modes,
    pub(crate) assumptions: Assumptions,
    objects: Arc<SavedObjects>,
    writes: Writes,
}

impl SessionCatalog {
    pub(crate) fn transaction_status(&self) -> TransactionStatus {
        match &*self.transaction.lock() {
            None => TransactionStatus::Idle,
            Some(open) if open.is_failed => TransactionStatus::Failed,
            Some(open) if open.writes.count > open.writes.immediate_count => {
                TransactionStatus::Changed
            }
            Some(_) => TransactionStatus::Unchanged,
        }
    }

    pub(crate) fn isolation_level(&self) -> Option<IsolationLevel> {
        self.transaction.lock().as_ref().map(|open| open.modes.level)
    }

    pub(crate) fn modes(&self) -> Result<Modes> {
        self.with_transaction(|open| open.modes)
    }

    /// After its first query, a transaction can only become read-only.
    pub(crate) fn set_modes(&self, modes: Modes) -> Result<()> {
        self.with_transaction(|open| {
            let allows_writes = open.modes.is_read_only && !modes.is_read_only;
            if open.has_read && (allows_writes || modes.level != open.modes.level) {
                let mode = if allows_writes { "READ WRITE" } else { "the isolation level" };
                return Err(Error::sql(format!("{mode} must be set before the first query"))
                    .with_code(ErrorCode::ActiveTransaction));
            }
            open.modes = modes;
            let reads_latest = modes.level == IsolationLevel::ReadCommitted;
            open.files.set_reads_latest(reads_latest);
            if let Some(pending) = open.catalog.as_ref().and_then(|it| it.pending.as_ref()) {
                pending.reads.lock().reads_latest = reads_latest;
            }
            Ok(())
        })?
    }

    pub(crate) fn with_assumptions<T>(&self, act: impl FnOnce(&mut Assumptions) -> T) -> Result<T> {
        self.with_transaction(|open| act(&mut open.assumptions))
    }

    pub(crate) fn record_read(&self) {
        let _ = self.with_transaction(|open| open.has_read = true);
    }

    pub(super) fn objects_at_begin(&self) -> Option<Arc<SavedObjects>> {
        self.with_transaction(|open| Arc::clone(&open.start.objects)).ok()
    }

    fn with_transaction<T>(&self, act: impl FnOnce(&mut Transaction) -> T) -> Result<T> {
        self.transaction.lock().as_mut().map(act).ok_or_else(no_transaction)
    }

    /// Records that a statement starts which may change something.
    pub(crate) fn record_write(&self) {
        let _ = self.with_transaction(|open| open.writes.count += 1);
    }

    /// Records that such a statement has taken effect outside the transaction.
    pub(crate) fn record_immediate_write(&self) {
        let _ = self.with_transaction(|open| open.writes.immediate_count += 1);
    }

    pub(crate) fn record_failed_write(&self) {
        let _ = self.with_transaction(|open| open.is_failed = true);
    }

    pub(crate) async fn begin(&self, modes: Modes, files: Arc<FileTransaction>) -> Result<()> {
        self.check_no_transaction("begin a transaction")?;
        let catalog = self.snapshot().map(|now| now.catalog.begin()).transpose()?;
        let version = catalog.as_ref().and_then(|it| it.pending.as_ref()).map(|it| it.version());
        if let Some(catalog) = &catalog {
            self.use_catalog(catalog);
        }
        let (objects, writes) = (Arc::new(self.save_objects().await?), Writes::default());
        let start = Checkpoint {
            objects,
            version: version.transpose()?,
            files: SavedWrites::default(),
            keys: SavedKeys::default(),
            writes,
            copied_bytes: 0,
        };
        *self.transaction.lock() = Some(Transaction {
            catalog,
            files,
            start,
            savepoints: Vec::new(),
            writes,
            is_failed: false,
            modes,
            has_read: false,
            assumptions: Assumptions::default(),
        });
        self.set_modes(modes)
    }

    pub(crate) fn check_no_transaction(&self, action: &str) -> Result<()> {
        match self.transaction_status() {
            TransactionStatus::Idle => Ok(()),
            _ => Err(Error::sql(format!("cannot {action} inside a transaction"))
                .with_code(ErrorCode::ActiveTransaction)
                .hint("run COMMIT or ROLLBACK first")),
        }
    }

    /// From here on, statements use the committed catalog.
    pub(crate) fn end_transaction(&self) -> Result<Ended> {
        let Transaction { catalog, files, start, writes, is_failed, modes, assumptions, .. } =
            self.transaction.lock().take().ok_or_else(no_transaction)?;
        let pending = catalog.as_ref().and_then(|it| it.pending.as_ref());
        let changes = pending.map(|it| it.end()).transpose()?;
        if let Some(changes) = &changes {
            self.use_catalog(&changes.committed);
        }
        Ok(Ended { changes, files, is_failed, modes, assumptions, objects: start.objects, writes })
    }

    /// Restores the objects in memory. Fails afterwards if a write cannot be undone.
    pub(crate) async fn undo(&self, ended: Ended) -> Result<()> {
        ended.files.writes.roll_back();
        if ended.writes.count > 0 {
            self.restore_objects(&ended.objects).await?;
            if let Some(now) = self.snapshot() {
                self.sync_schemas(None, &now.definitions);
            }
        }
        check_undone(ended.writes.immediate_count)
    }

    pub(crate) async fn add_savepoint(&self, name: &str, is_restricted: bool) -> Result<()> {
        let (catalog, writes, count, mut copied_bytes) = self.with_transaction(|open| {
            let last = open.savepoints.last().map_or(0, |(_, last)| last.copied_bytes);
            (open.catalog.clone(), open.writes, open.savepoints.len(), last)
        })?;
        if is_restricted {
            copied_bytes += self.definition_sizes().iter().sum::<usize>();
        }
        if count >= SAVEPOINTS_MAX || copied_bytes > COPIED_BYTES_MAX {
            let message = format!("the transaction has no room for more than {count} savepoints");
            return Err(Error::new(ErrorKind::Limit, message).hint("RELEASE earlier ones"));
        }
        let pending = catalog.as_ref().and_then(|it| it.pending.as_ref());
        let version = pending.map(|it| it.version()).transpose()?;
        let objects = Arc::new(self.save_objects().await?);
        self.with_transaction(|open| {
            let (files, keys) = (open.files.writes.save(), open.assumptions.keys.save());
            let checkpoint = Checkpoint { objects, version, files, keys, writes, copied_bytes };
            open.savepoints.push((name.to_string(), checkpoint));
        })
    }

    /// Removes a savepoint and all later ones.
    pub(crate) fn release_savepoint(&self, name: &str) -> Result<()> {
        self.with_transaction(|open| open.position_of(name).map(|it| open.savepoints.truncate(it)))?
    }

    /// Undoes the changes since a savepoint, which stays.
    pub(crate) async fn roll_back_to(&self, name: &str) -> Result<()> {
        let (catalog, checkpoint, writes) = self.with_transaction(|open| -> Result<_> {
            let idx = open.position_of(name)?;
            open.savepoints.truncate(idx + 1);
            let (checkpoint, writes) = (open.savepoints[idx].1.clone(), open.writes);
            open.files.writes.restore(checkpoint.files.clone());
            open.assumptions.keys.restore(&checkpoint.keys);
            let kept_count = writes.immediate_count - checkpoint.writes.immediate_count;
            (open.writes.count, open.is_failed) = (checkpoint.writes.count + kept_count, false);
            Ok((open.catalog.clone(), checkpoint, writes))
        })??;
        let pending = catalog.as_ref().and_then(|it| it.pending.as_ref());
        if let Some((pending, version)) = pending.zip(checkpoint.version) {
            pending.restore(version);
            self.refresh_catalog()?;
        }
        if writes.count > checkpoint.writes.count {
            self.restore_objects(&checkpoint.objects).await?;
            if let Some(now) = self.snapshot() {
                self.sync_schemas(None, &now.definitions);
            }
        }
        check_undone(writes.immediate_count - checkpoint.writes.immediate_count)
    }
}

impl Transaction {
    fn position_of(&self, name: &str) -> Result<usize> {
        self.savepoints.iter().rposition(|(known, _)| known == name).ok_or_else(|| {
            Error::sql(format!("savepoint `{name}` does not exist"))
                .with_code(ErrorCode::InvalidSavepoint)
                .hint(format!("SAVEPOINT {name} defines it"))
        })
    }
}

fn no_transaction() -> Error {
    Error::sql("no transaction is in progress")
        .with_code(ErrorCode::NoActiveTransaction)
        .hint("without BEGIN, each statement commits when it ends")
}

fn check_undone(immediate_count: u64) -> Result<()> {
    if immediate_count == 0 {
        return Ok(());
    }
    let writes = format_counted(immediate_count, "write");
    Err(Error::sql(format!("cannot roll back: {writes} already committed"))
        .with_code(ErrorCode::FeatureNotSupported)
        .hint("all other changes were undone; undo these with other statements"))
}
