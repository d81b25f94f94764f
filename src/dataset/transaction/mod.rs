//! What a transaction has read of directories and tables with a log, and what it has written to
//! them.

pub mod reads;

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

#[cfg(feature = "delta")]
use parking_lot::Mutex;
use swath_common::error::{Error, ErrorCode, Result};
use swath_output::commit::DirectoryChanges;
use swath_output::transaction::PendingWrites;
#[cfg(feature = "delta")]
use swath_storage::delta::{DeltaLog, write::DeltaTable};
#[cfg(feature = "iceberg")]
use swath_storage::iceberg::{PinnedTables, TableSource, TableState};
use swath_storage::object_store;
use swath_storage::sandbox::resolve_links;
use swath_storage::two_phase;

use super::listing::{FirstListings, SeenFiles, StorageContext, changed};

/// A transaction as one statement uses it. All statements share its reads and writes.
#[derive(Debug, Clone, Default)]
pub struct FileTransaction {
    pub writes: Arc<PendingWrites>,
    pub listings: Arc<FirstListings>,
    pub(crate) seen: Arc<SeenFiles>,
    #[cfg(feature = "iceberg")]
    pub(crate) iceberg_tables: Arc<PinnedTables>,
    reads_latest: Arc<AtomicBool>,
    pub access: FileAccess,
    /// The URLs of the Delta tables whose version the statement has chosen.
    #[cfg(feature = "delta")]
    rebased: Arc<Mutex<HashSet<String>>>,
    /// The files that listings omit.
    pub(crate) skipped: Arc<HashSet<PathBuf>>,
}

/// What a statement does with the tables that it opens. The default is that of a query.
#[derive(Debug, Clone, Default)]
pub struct FileAccess {
    /// The canonical path or the URL that it writes to.
    pub target: Option<String>,
    /// Whether it stores values from other tables than its target.
    pub copies_rows: bool,
    /// Whether it may delete or replace rows of its target.
    pub removes_rows: bool,
}

impl FileTransaction {
    /// Lets each statement see the latest commits, as READ COMMITTED does.
    pub fn set_reads_latest(&self, reads_latest: bool) {
        self.reads_latest.store(reads_latest, Ordering::Relaxed);
    }

    pub fn reads_latest(&self) -> bool {
        self.reads_latest.load(Ordering::Relaxed)
    }

    /// Whether a listing may be compared with another one, or must show staged files.
    pub(crate) fn needs_whole_listings(&self) -> bool {
        !self.reads_latest()
            || self.access.copies_rows
            || !self.writes.directories.changes().is_empty()
    }

    pub fn for_statement(&self, access: FileAccess) -> Arc<Self> {
        Arc::new(FileTransaction {
            #[cfg(feature = "iceberg")]
            iceberg_tables: match self.reads_latest() {
                true => Arc::default(),
                false => Arc::clone(&self.iceberg_tables),
            },
            #[cfg(feature = "delta")]
            rebased: Arc::default(),
            access,
            ..self.clone()
        })
    }

    pub(crate) fn without_files(skipped: Arc<HashSet<PathBuf>>) -> Self {
        FileTransaction { skipped, ..FileTransaction::default() }
    }

    pub(crate) fn target_directory(&self) -> Option<PathBuf> {
        self.access.target.as_ref().filter(|it| !object_store::is_url(it)).map(PathBuf::from)
    }

    /// Fails if another writer has made the earlier changes to the target obsolete.
    pub fn begin_write(&self) -> Result<()> {
        let Some(target) = self.target_directory() else { return Ok(()) };
        let changes = self.writes.directories.changes();
        changes.find_outdated(&target, &HashSet::new()).map_or(Ok(()), |it| Err(changed(it)))
    }

    /// Fails if the write has removed a file that arrived after the target was read, as an overwrite
    /// does.
    pub fn finish_write(&self, storage: &StorageContext) -> Result<()> {
        let Some(target) = self.target_directory() else { return Ok(()) };
        let removed = self.writes.directories.changes().removed_files(&target);
        if self.access.removes_rows
            && !removed.is_empty()
            && !self.seen.find_unseen(&target, storage)?.is_disjoint(&removed)
        {
            return Err(changed(&target));
        }
        self.seen.add_target(target);
        Ok(())
    }
}

impl StorageContext {
    /// The locations that a commit or its recovery may use.
    pub fn commit_access(&self) -> two_phase::Access {
        two_phase::Access {
            sandbox: self.sandbox.clone(),
            objects: Some(self.objects.clone()),
            catalog: None,
        }
    }

    pub fn pending_writes(&self) -> Option<Arc<PendingWrites>> {
        self.transaction.as_ref().map(|transaction| Arc::clone(&transaction.writes))
    }

    /// The changes of the transaction to local directories, if there is one.
    pub fn directory_changes(&self) -> DirectoryChanges {
        self.transaction.as_ref().map(|it| it.writes.directories.changes()).unwrap_or_default()
    }

    /// Records that the statement has changed rows, and conflicts only over its keys and files.
    pub fn record_keyed_change(&self) {
        let Some(transaction) = &self.transaction else { return };
        let Some(target) = &transaction.access.target else { return };
        transaction.writes.directories.record_keyed_change(Path::new(target));
        #[cfg(feature = "delta")]
        if let Ok(log) = DeltaLog::new(target, &self.objects, &self.sandbox) {
            transaction.writes.tables.logs.record_keyed_change(log.url());
        }
    }

    /// Records that the statement has added values of a unique key, if its target is a Delta table.
    #[cfg(feature = "delta")]
    pub fn record_new_keys(&self, target: &str) {
        if let Some(transaction) = &self.transaction
            && let Ok(log) = DeltaLog::new(target, &self.objects, &self.sandbox)
        {
            transaction.writes.tables.logs.record_new_keys(log.url());
        }
    }

    /// The context for maintenance of a location, which takes effect at once. If that `may_commit`,
    /// the transaction must have no changes there.
    pub fn leave_transaction(&self, location: &str, may_commit: bool) -> Result<StorageContext> {
        let outside = StorageContext { transaction: None, ..self.clone() };
        let Some(transaction) = self.transaction.as_ref().filter(|_| may_commit) else {
            return Ok(outside);
        };
        let is_changed = || {
            let shown = object_store::shown(location);
            Error::sql(format!("{shown} has changes that are not committed"))
                .with_code(ErrorCode::ActiveTransaction)
                .hint("run OPTIMIZE and VACUUM after the COMMIT")
        };
        #[cfg(feature = "delta")]
        {
            let log = DeltaLog::new(location, &self.objects, &self.sandbox)?;
            if transaction.writes.tables.logs.has_commits(log.url()) {
                return Err(is_changed());
            }
        }
        if let Some(path) =
            resolve_links(Path::new(location)).filter(|_| !object_store::is_url(location))
            && transaction.writes.has_changed_directory(&path)
        {
            return Err(is_changed());
        }
        Ok(outside)
    }

    /// The version of a Delta table whose files the transaction still needs.
    #[cfg(feature = "delta")]
    pub fn needed_version(&self, table: &DeltaTable) -> Option<DeltaTable> {
        let transaction = self.transaction.as_ref()?;
        transaction.writes.tables.logs.needed_version(table.url(), transaction.reads_latest())
    }

    /// Keeps the transaction from conflicting with its own OPTIMIZE or VACUUM of a Delta table.
    #[cfg(feature = "delta")]
    pub fn follow_maintenance(&self, location: &str) -> Result<()> {
        let Some(transaction) = &self.transaction else { return Ok(()) };
        let log = DeltaLog::new(location, &self.objects, &self.sandbox)?;
        transaction.writes.tables.logs.follow_maintenance(location, log)
    }

    /// The log at a location as a statement sees it, if that is the root of a table.
    #[cfg(feature = "delta")]
    pub fn find_delta_log(&self, location: &str) -> Result<Option<DeltaLog>> {
        let log = DeltaLog::find(location, &self.objects, &self.sandbox)?;
        log.map(|log| self.within_transaction(location, log)).transpose()
    }

    /// The latest version that a statement sees of a table, which need not exist.
    #[cfg(feature = "delta")]
    pub fn open_delta_table(&self, location: &str) -> Result<DeltaTable> {
        DeltaTable::from_log(location, self.delta_log(location)?)
    }

    /// The log at a location as a statement sees it, which need not exist.
    #[cfg(feature = "delta")]
    pub(super) fn delta_log(&self, location: &str) -> Result<DeltaLog> {
        self.within_transaction(location, DeltaLog::new(location, &self.objects, &self.sandbox)?)
    }

    /// The metadata of a table as a statement sees it.
    #[cfg(feature = "iceberg")]
    pub(super) fn load_iceberg_table(&self, source: &TableSource) -> Result<Arc<TableState>> {
        match &self.transaction {
            Some(open) => open.iceberg_tables.load(source, &self.objects, &self.sandbox),
            None => source.load(&self.objects, &self.sandbox).map(Arc::new),
        }
    }

    #[cfg(feature = "delta")]
    fn within_transaction(&self, location: &str, log: DeltaLog) -> Result<DeltaLog> {
        let Some(transaction) = &self.transaction else { return Ok(log) };
        let (logs, access) = (&transaction.writes.tables.logs, &transaction.access);
        if !transaction.reads_latest() {
            return logs.open(location, log);
        }
        let is_target = access.target.as_ref().is_some_and(|target| {
            DeltaLog::new(target, &self.objects, &self.sandbox)
                .is_ok_and(|it| it.url() == log.url())
        });
        let mut rebased = transaction.rebased.lock();
        if !rebased.contains(log.url().as_str()) {
            logs.rebase(location, &log, is_target && access.removes_rows)?;
            rebased.insert(log.url().to_string());
        }
        let log = logs.open(location, log)?;
        if access.copies_rows && !is_target {
            logs.record_copy(log.url());
        }
        Ok(log)
    }
}
