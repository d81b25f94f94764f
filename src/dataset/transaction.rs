//! What a transaction has read of directories and tables with a log, and what it has written to
//! them.

use std::path::Path;
use std::sync::Arc;

use swath_common::commit_point::CommitPoint;
use swath_common::error::{Error, ErrorCode, Result};
use swath_output::commit::DirectoryChanges;
use swath_output::transaction::{PendingWrites, PreparedWrite};
#[cfg(feature = "delta")]
use swath_storage::delta::{DeltaLog, write::DeltaTable};
#[cfg(feature = "iceberg")]
use swath_storage::iceberg::{PinnedTables, TableSource, TableState};
use swath_storage::object_store;
use swath_storage::sandbox::{Sandbox, resolve_links};

use super::listing::{FirstListings, StorageContext};

#[derive(Debug, Default)]
pub struct FileTransaction {
    pub writes: Arc<PendingWrites>,
    pub listings: FirstListings,
    #[cfg(feature = "iceberg")]
    iceberg_tables: PinnedTables,
}

impl FileTransaction {
    /// Ends the transaction, and returns a commit for each location unless one has a conflict.
    pub fn prepare(
        &self,
        sandbox: &Sandbox,
        commit_point: &CommitPoint,
    ) -> Result<Vec<PreparedWrite>> {
        let writes = self.writes.prepare(sandbox, commit_point)?;
        for directory in writes.iter().filter_map(PreparedWrite::exclusive_directory) {
            self.listings.check_unchanged(Some(directory))?;
        }
        Ok(writes)
    }

    /// Fails if another writer has changed anything that it has read.
    pub fn check_reads(&self) -> Result<()> {
        #[cfg(feature = "delta")]
        self.writes.tables.logs.check_unchanged()?;
        #[cfg(feature = "iceberg")]
        self.iceberg_tables.check_unchanged()?;
        self.listings.check_unchanged(None)
    }
}

impl StorageContext {
    pub fn pending_writes(&self) -> Option<Arc<PendingWrites>> {
        self.transaction.as_ref().map(|transaction| Arc::clone(&transaction.writes))
    }

    /// The changes of the transaction to local directories, if there is one.
    pub fn directory_changes(&self) -> DirectoryChanges {
        self.transaction.as_ref().map(|it| it.writes.directories.changes()).unwrap_or_default()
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
        match &self.transaction {
            Some(transaction) => transaction.writes.tables.logs.open(location, log),
            None => Ok(log),
        }
    }
}
