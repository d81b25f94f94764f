//! The committed version on which the log of a transaction is based, and changes of that version.
//!
//! The commits of a transaction do not contain their version numbers, so they can follow any
//! version that they do not conflict with.

use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use serde_json::Value;
use swath_common::error::{Error, ErrorCode, Result};
use url::Url;

use super::{PendingLog, PendingLogs};
use crate::delta::DeltaLog;
use crate::delta::write::{CombinedCommit, DeltaTable, now_ms};

/// The first version from which a write of the transaction has taken rows.
#[derive(Debug, Clone)]
pub(super) struct Copied {
    base: DeltaTable,
    hint: Option<Bytes>,
    /// Whether another write has taken rows from a later one.
    is_ambiguous: bool,
}

/// A version that a transaction has read.
#[derive(Debug, Clone)]
pub struct ReadTable(DeltaTable);

/// The `remove` actions of a transaction for committed files.
#[derive(Debug, PartialEq, Eq)]
pub struct Removals(String);

impl ReadTable {
    pub fn url(&self) -> &str {
        self.0.url().as_str()
    }

    pub fn local_path(&self) -> Option<PathBuf> {
        self.0.url().to_file_path().ok().filter(|_| !self.0.is_remote())
    }

    pub fn version(&self) -> Option<u64> {
        self.0.version()
    }

    pub fn is_latest(&self) -> Result<bool> {
        let mut latest = self.0.clone();
        latest.refresh().map(|()| latest.version() == self.version())
    }

    pub fn check_unchanged(&self) -> Result<()> {
        if self.is_latest()? { Ok(()) } else { Err(changed(&self.0)) }
    }
}

impl PendingLogs {
    fn get(&self, table: &Url) -> Option<Arc<PendingLog>> {
        self.0.lock().as_ref()?.get(table).cloned()
    }

    pub fn read_tables(&self) -> Vec<ReadTable> {
        self.all().values().map(|log| ReadTable(log.base.clone())).collect()
    }

    /// The version that later statements may need again. If they read the latest one, that is only
    /// the one from which rows were copied.
    pub fn needed_version(&self, table: &Url, reads_latest: bool) -> Option<DeltaTable> {
        let log = self.get(table)?;
        let copied = log.copied.lock().clone();
        if reads_latest { copied.map(|it| it.base) } else { Some(log.base.clone()) }
    }

    /// Records that the last commit to an open table depends only on its keys and files.
    pub fn record_keyed_change(&self, table: &Url) {
        if let Some(log) = self.get(table) {
            log.commits.lock().keyed_change_count += 1;
        }
    }

    /// Records that the last commit to an open table adds values of a unique key.
    pub fn record_new_keys(&self, table: &Url) {
        if let Some(log) = self.get(table) {
            log.commits.lock().adds_keys = true;
        }
    }

    /// Records that a write takes rows from an open table.
    pub fn record_copy(&self, table: &Url) {
        let Some(log) = self.get(table) else { return };
        let (base, hint) = (log.base.clone(), log.hint.clone());
        let mut copied = log.copied.lock();
        let copied = copied.get_or_insert(Copied { base, hint, is_ambiguous: false });
        copied.is_ambiguous |= copied.base.version() != log.base.version();
    }

    /// Moves an open table to its latest version. For a statement that `removes_rows`, the version
    /// from which rows were copied takes precedence.
    pub fn rebase(&self, location: &str, log: &DeltaLog, removes_rows: bool) -> Result<()> {
        let Some(known) = self.get(&log.url) else { return Ok(()) };
        let copied = known.copied.lock().clone().filter(|_| removes_rows);
        let (base, hint) = match copied {
            Some(copied) if copied.is_ambiguous => return Err(changed(&copied.base)),
            Some(copied) => (copied.base, copied.hint),
            None => PendingLog::new(location, log.clone()).map(|it| (it.base, it.hint))?,
        };
        if base.version() != known.base.version() {
            match CombinedCommit::prepare(&known) {
                Ok(_) => self.replace_base(&known, base, hint),
                // The table keeps its version, and the commit reports the conflict.
                Err(error) if error.is_conflict() => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Moves a table that was only read to its latest version, if only maintenance has led to that.
    pub fn follow_maintenance(&self, location: &str, log: DeltaLog) -> Result<()> {
        let Some(known) = self.get(&log.url) else { return Ok(()) };
        let PendingLog { base, hint, .. } = PendingLog::new(location, log)?;
        if let Some(copied) = known.copied.lock().as_mut()
            && base.is_maintained_version_of(&copied.base)?
        {
            (copied.base, copied.hint) = (base.clone(), hint.clone());
        }
        if base.is_maintained_version_of(&known.base)? && !self.has_commits(base.url()) {
            self.replace_base(&known, base, hint);
        }
        Ok(())
    }

    /// Statements that still run can read the old log, but not write to it.
    fn replace_base(&self, old: &PendingLog, base: DeltaTable, hint: Option<Bytes>) {
        let mut all = self.0.lock();
        let mut commits = old.commits.lock();
        let Some(all) = all.as_mut().filter(|_| !commits.has_ended) else { return };
        let new = PendingLog {
            base,
            directory: old.directory.clone(),
            hint,
            commits: Mutex::new(commits.clone()),
            new_files: Arc::clone(&old.new_files),
            copied: Arc::clone(&old.copied),
        };
        commits.has_ended = true;
        all.insert(old.base.url().clone(), Arc::new(new));
    }

    /// The version of an open table, and what the transaction has removed from it so far.
    pub fn removals(&self, table: &Url) -> Option<(ReadTable, Removals)> {
        let log = self.get(table)?;
        let commits = log.commits.lock().strings.clone();
        let (written, mut lines) = (log.new_files.lock(), String::new());
        for (text, _) in &commits {
            let actions = serde_json::Deserializer::from_slice(text).into_iter::<Value>();
            for action in actions.map_while(|action| action.ok()) {
                if action["remove"]["path"].as_str().is_some_and(|it| !written.contains_key(it)) {
                    lines += &(action.to_string() + "\n");
                }
            }
        }
        Some((ReadTable(log.base.clone()), Removals(lines)))
    }

    /// Opens the latest version of a table without the files that another transaction removes.
    pub fn open_without(&self, location: &str, log: DeltaLog, removals: &Removals) -> Result<()> {
        let log = self.open(location, log)?;
        if let Some(pending) = log.pending().filter(|_| !removals.0.is_empty()) {
            pending.commits.lock().strings.push((Bytes::from(removals.0.clone()), now_ms()));
        }
        Ok(())
    }
}

fn changed(table: &DeltaTable) -> Error {
    Error::data(format!("another writer has changed {} after it was read", table.shown()))
        .with_code(ErrorCode::SerializationFailure)
        .hint("run ROLLBACK, and then the transaction again")
}
