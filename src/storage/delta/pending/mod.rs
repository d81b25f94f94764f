//! The log of a table as a transaction sees it: the versions up to its first read, and then its own
//! commits, which are kept in memory.
//!
//! Statements read and write such a log like any other, so each has a version of its own there.
//! [`super::write::CombinedCommit`] turns them into one.

mod isolation;

use std::collections::{BTreeMap, HashMap};
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use delta_kernel::{FileMeta, KernelError, KernelResult};
use parking_lot::Mutex;
use swath_common::commit_point::transaction_ended;
use swath_common::error::Result;
use url::Url;

pub use self::isolation::{ReadTable, Removals};
use super::io::{Storage, to_kernel};
use super::write::{DeltaTable, now_ms};
use super::{DeltaLog, LogEngine, commit_version, paths};
use crate::table_format::TableFormat;

const CHECKPOINT_HINT: &str = "_last_checkpoint";

/// The logs that a transaction has opened, by the URL of the table. `None` once it has ended.
#[derive(Debug)]
pub struct PendingLogs(Mutex<Option<BTreeMap<Url, Arc<PendingLog>>>>);

/// The commits up to a savepoint.
#[derive(Debug, Clone, Default)]
pub struct SavedLogs(HashMap<Url, Commits>);

#[derive(Debug)]
pub struct PendingLog {
    /// The committed version that the transaction reads.
    pub(super) base: DeltaTable,
    /// The URL of the log, with a trailing slash.
    directory: Url,
    /// A later hint may name a checkpoint after that version.
    hint: Option<Bytes>,
    pub(super) commits: Mutex<Commits>,
    /// The data files that the transaction has written, by their paths in the log.
    pub(super) new_files: Arc<Mutex<HashMap<String, NewDataFile>>>,
    copied: Arc<Mutex<Option<isolation::Copied>>>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Commits {
    /// Each with its time in milliseconds.
    pub(super) strings: Vec<(Bytes, i64)>,
    /// Whether any other commit is a conflict.
    pub(super) is_exclusive: bool,
    /// How many are row changes that depend only on their keys and on the files that they replace.
    pub(super) keyed_change_count: usize,
    /// Whether one adds values of a unique key.
    pub(super) adds_keys: bool,
    has_ended: bool,
}

#[derive(Debug)]
pub(super) struct NewDataFile {
    /// Relative to the table.
    pub(super) name: String,
    /// Where it is until the commit, if not at its final path.
    pub(super) staged: Option<PathBuf>,
}

impl Default for PendingLogs {
    fn default() -> Self {
        PendingLogs(Mutex::new(Some(BTreeMap::new())))
    }
}

impl PendingLogs {
    /// The log of the table at `location` as the transaction sees it.
    pub fn open(&self, location: &str, log: DeltaLog) -> Result<DeltaLog> {
        let known = self.0.lock().as_ref().ok_or_else(transaction_ended)?.get(&log.url).cloned();
        let pending = match known {
            Some(known) => known,
            None => {
                let new = Arc::new(PendingLog::new(location, log.clone())?);
                let mut all = self.0.lock();
                let all = all.as_mut().ok_or_else(transaction_ended)?;
                Arc::clone(all.entry(log.url.clone()).or_insert(new))
            }
        };
        let storage = Storage { pending: Some(pending), ..Storage::clone(&log.engine.storage) };
        Ok(DeltaLog { engine: LogEngine::new(storage), ..log })
    }

    fn all(&self) -> BTreeMap<Url, Arc<PendingLog>> {
        self.0.lock().clone().unwrap_or_default()
    }

    pub fn has_commits(&self, table: &Url) -> bool {
        self.all().get(table).is_some_and(|log| log.has_commits())
    }

    pub fn save(&self) -> SavedLogs {
        let all = self.all().into_iter();
        SavedLogs(all.map(|(url, log)| (url, Commits::clone(&log.commits.lock()))).collect())
    }

    pub fn restore(&self, saved: &SavedLogs) {
        for (url, log) in self.all() {
            *log.commits.lock() = saved.0.get(&url).cloned().unwrap_or_default();
        }
    }

    /// Later commits fail.
    pub fn end(&self) -> BTreeMap<Url, Arc<PendingLog>> {
        let all = self.0.lock().take().unwrap_or_default();
        all.values().for_each(|log| log.commits.lock().has_ended = true);
        all
    }
}

impl PendingLog {
    fn new(location: &str, log: DeltaLog) -> Result<Self> {
        let join = |url: &Url, name: &str| {
            url.join(name).map_err(|error| log.error(KernelError::from(error)))
        };
        let directory = join(&log.url, &format!("{}/", TableFormat::Delta.log_directory()))?;
        let hint = log.engine.storage.read(&join(&directory, CHECKPOINT_HINT)?, None).ok();
        let (commits, new_files, copied) = Default::default();
        let base = DeltaTable::from_log(location, log)?;
        Ok(PendingLog { base, directory, hint, commits, new_files, copied })
    }

    pub fn has_commits(&self) -> bool {
        !self.commits.lock().strings.is_empty()
    }

    /// Records a data file that a statement writes.
    pub fn add_data_file(&self, name: &str, staged: Option<PathBuf>) {
        let file = NewDataFile { name: name.to_string(), staged };
        self.new_files.lock().insert(paths::encode(name), file);
    }

    fn first_version(&self) -> u64 {
        self.base.version().map_or(0, |version| version.saturating_add(1))
    }

    /// The name of a file that lies directly in the log.
    fn name_of<'a>(&self, url: &'a Url) -> Option<&'a str> {
        url.as_str().strip_prefix(self.directory.as_str()).filter(|name| !name.contains('/'))
    }

    /// Whether a commit, a checkpoint, a checksum or a compacted log is of a later version.
    fn is_after_base(&self, name: &str) -> bool {
        let mut numbers = name.split('.').filter(|part| part.len() == 20);
        numbers.any(|part| part.parse::<u64>().is_ok_and(|it| it >= self.first_version()))
    }

    /// The contents and the time of a file; `None` if the stored one applies.
    pub(super) fn read(&self, url: &Url) -> Option<KernelResult<(Bytes, i64)>> {
        let found = match self.name_of(url)? {
            CHECKPOINT_HINT => self.hint.clone().map(|hint| (hint, 0)),
            name if self.is_after_base(name) => commit_version(name).and_then(|version| {
                let idx = usize::try_from(version - self.first_version()).ok()?;
                self.commits.lock().strings.get(idx).cloned()
            }),
            _ => return None,
        };
        Some(found.ok_or_else(|| KernelError::FileNotFound(url.to_string())))
    }

    /// Corrects the listing of the stored files that follow `start`.
    pub(super) fn amend_listing(&self, start: &Url, files: &mut Vec<FileMeta>) -> KernelResult<()> {
        let Some(after) = self.name_of(start) else { return Ok(()) };
        files.retain(|file| !self.name_of(&file.location).is_some_and(|it| self.is_after_base(it)));
        for (version, (text, time)) in (self.first_version()..).zip(&self.commits.lock().strings) {
            let name = format!("{version:020}.json");
            if name.as_str() > after {
                files.push(FileMeta::new(self.directory.join(&name)?, *time, text.len() as u64));
            }
        }
        Ok(())
    }

    /// Adds the next commit.
    pub(super) fn put(&self, url: &Url, text: Bytes) -> KernelResult<()> {
        let mut commits = self.commits.lock();
        if commits.has_ended {
            return Err(to_kernel(transaction_ended()));
        }
        let next = self.first_version().saturating_add(commits.strings.len() as u64);
        if self.name_of(url).and_then(commit_version) != Some(next) {
            return Err(KernelError::FileAlreadyExists(url.to_string()));
        }
        commits.strings.push((text, now_ms()));
        Ok(())
    }
}
