//! The Delta tables of a transaction: their logs, and the data files that wait for its commit.

use std::collections::{BTreeSet, HashMap};
use std::fs::File;
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;
use swath_common::commit_point::CommitPoint;
use swath_common::error::{Error, Result};
use swath_storage::delta::lock_table;
use swath_storage::delta::pending::{PendingLogs, SavedLogs};
use swath_storage::delta::write::{CombinedCommit, DeltaTable};
use swath_storage::object_store::Objects;
use swath_storage::sandbox::Sandbox;
use swath_storage::two_phase::Access;
use url::Url;

use super::data_files::DataFiles;
use crate::locked_writes::CommitContext;

#[derive(Debug, Default)]
pub struct PendingTables {
    pub logs: PendingLogs,
    files: Mutex<HashMap<Url, Arc<DataFiles>>>,
}

/// A commit that had no conflict when it was checked, and its data files.
pub(crate) struct PreparedTable {
    pub(crate) commit: CombinedCommit,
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

    /// Ends the transaction, locks its local tables and the `read` ones, and checks for conflicts.
    pub(crate) fn lock(
        &self,
        read: Vec<PathBuf>,
        access: &Access,
        commit_point: &CommitPoint,
    ) -> Result<(Vec<PreparedTable>, Vec<File>)> {
        let (mut files, logs) = (std::mem::take(&mut *self.files.lock()), self.logs.end());
        let written = logs.iter().filter(|(url, log)| url.scheme() == "file" && log.has_commits());
        let paths = written.filter_map(|(url, _)| url.to_file_path().ok()).chain(read);
        let (mut prepared, mut locks) = (Vec::new(), Vec::new());
        for path in BTreeSet::from_iter(paths) {
            locks.extend(lock_table(&path, access, commit_point)?);
        }
        for (url, log) in logs {
            let Some(commit) = CombinedCommit::prepare_locked(&log)? else { continue };
            prepared.push(PreparedTable { commit, files: files.remove(&url) });
        }
        Ok((prepared, locks))
    }
}

impl PreparedTable {
    /// Gives the data files their final names. Only the log makes them visible.
    pub(crate) fn publish_files(&self) -> Result<()> {
        self.files.iter().try_for_each(|files| files.publish_staged(self.commit.new_files()))
    }

    pub(crate) fn keep_files(&self) {
        self.files.iter().for_each(|files| files.keep());
    }

    /// Decides the transaction as [`CombinedCommit::commit`] does, provided that the `later` tables
    /// would still accept their steps.
    pub(crate) fn commit(
        &self,
        id: Option<&str>,
        later: &[&PreparedTable],
        context: &CommitContext<'_>,
    ) -> Result<Option<Error>> {
        let unknown = self.commit.commit(id, context.notes, |_, is_new| {
            if is_new {
                (context.validate)()?;
            }
            later.iter().try_for_each(|table| table.commit.check_record())
        })?;
        self.keep_files();
        Ok(unknown)
    }
}
