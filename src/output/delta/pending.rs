//! The Delta tables of a transaction: their logs, and the data files that wait for its commit.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use swath_common::error::{Error, Result};
use swath_common::notes::Notes;
use swath_storage::delta::pending::{PendingLogs, SavedLogs};
use swath_storage::delta::write::{CombinedCommit, DeltaTable};
use swath_storage::object_store::Objects;
use swath_storage::sandbox::Sandbox;
use url::Url;

use super::data_files::DataFiles;

#[derive(Debug, Default)]
pub struct PendingTables {
    pub logs: PendingLogs,
    files: Mutex<HashMap<Url, Arc<DataFiles>>>,
}

/// A commit that had no conflict when it was checked, and its data files.
pub struct PreparedTable {
    commit: CombinedCommit,
    files: Option<Arc<DataFiles>>,
}

impl PendingTables {
    /// The data files that all writes of the transaction to a table share.
    pub(super) fn data_files(
        &self,
        table: &DeltaTable,
        objects: &Objects,
        sandbox: &Sandbox,
    ) -> Result<Arc<DataFiles>> {
        let mut all = self.files.lock();
        if let Some(files) = all.get(table.url()) {
            return Ok(Arc::clone(files));
        }
        let log = table.pending_log().ok_or_else(|| Error::internal("expected a transaction"))?;
        let files = Arc::new(DataFiles::new(table, objects, sandbox)?.staged_for(log)?);
        all.insert(table.url().clone(), Arc::clone(&files));
        Ok(files)
    }

    pub(crate) fn restore(&self, saved: &SavedLogs) {
        self.logs.restore(saved);
        self.files.lock().retain(|url, _| self.logs.has_commits(url));
    }

    pub(crate) fn roll_back(&self) {
        self.logs.end();
        self.files.lock().clear();
    }

    /// Ends the transaction, and checks its tables for conflicts.
    pub(crate) fn prepare(&self) -> Result<Vec<PreparedTable>> {
        let (mut files, mut prepared) = (std::mem::take(&mut *self.files.lock()), Vec::new());
        for (url, log) in self.logs.end() {
            let Some(commit) = CombinedCommit::prepare(&log)? else { continue };
            prepared.push(PreparedTable { commit, files: files.remove(&url) });
        }
        Ok(prepared)
    }
}

impl PreparedTable {
    pub(crate) fn shown(&self) -> &str {
        self.commit.shown()
    }

    pub(crate) fn commit(self, notes: &Notes) -> Result<()> {
        let Some(files) = &self.files else { return self.commit.commit(notes) };
        files.publish_staged(self.commit.new_files())?;
        let committed = self.commit.commit(notes);
        // After any other error, the commit may be in the log.
        if !committed.as_ref().is_err_and(Error::is_conflict) {
            files.keep();
        }
        committed
    }
}
