//! Compaction: merges the small files of each partition into larger ones.
//!
//! Invariant: the table has the same rows, types and values before and after. Files for which that
//! cannot be ensured stay as they are, with a note.

#[cfg(feature = "cluster")]
mod delegated;
#[cfg(feature = "delta")]
mod delta;
mod directory;

use std::path::Path;
use std::sync::Arc;

use swath_common::commit_point::CommitPoint;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::notes::{Note, Notes};
use swath_dataset::listing::{self, StorageContext};
use swath_dataset::transaction::FileTransaction;
use swath_storage::object_store;

use super::runtime::allocations::spawn_blocking;
use super::runtime::cancel::Cancellation;
use super::runtime::executor::Executor;
use super::runtime::handle::Handle;
use super::runtime::session_runtime::SessionRuntime;
use super::runtime::shared::done;

const TARGET_LEN_DEFAULT_BYTES: u64 = 128_000_000;
/// How often a compaction starts again because another writer changed its files.
/// Limit (Writing): Restarts of a compaction whose files another writer has changed
const RETRIES_MAX: usize = 5;

/// The options of [`crate::Engine::compact`].
#[derive(Debug, Clone)]
pub struct CompactOptions {
    target_len_bytes: u64,
    is_dry_run: bool,
    is_forced: bool,
}

impl Default for CompactOptions {
    fn default() -> Self {
        CompactOptions {
            target_len_bytes: TARGET_LEN_DEFAULT_BYTES,
            is_dry_run: false,
            is_forced: false,
        }
    }
}

impl CompactOptions {
    /// Sets the approximate size limit of merged files, 128 MB by default. Files of less than half
    /// this size are merged.
    #[must_use]
    pub fn target_size(self, bytes: u64) -> Self {
        CompactOptions { target_len_bytes: bytes, ..self }
    }

    /// If true, nothing is written, and the report is an estimate.
    #[must_use]
    pub fn dry_run(self, is_dry_run: bool) -> Self {
        CompactOptions { is_dry_run, ..self }
    }

    /// If true, files with names such as `2024-01-01.csv` are merged too, and their names are lost.
    /// By default, only files whose names a program has generated are merged.
    #[must_use]
    pub fn force(self, is_forced: bool) -> Self {
        CompactOptions { is_forced, ..self }
    }

    fn is_small(&self, len_bytes: u64) -> bool {
        swath_output::merge::is_small(len_bytes, self.target_len_bytes)
    }
}

/// What a compaction did. The counts are 0 if there was nothing to merge.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct CompactReport {
    /// The number of files that were merged.
    pub files_removed: u64,
    /// The number of files that replace them.
    pub files_added: u64,
    /// The total size of the files that were merged.
    pub bytes_removed: u64,
    /// The total size of the files that replace them.
    pub bytes_added: u64,
    /// Why small files were not merged.
    pub notes: Vec<Note>,
}

impl CompactReport {
    /// Counts a new file and the files that it replaces.
    fn record(&mut self, removed_lens: impl IntoIterator<Item = u64>, added_len: u64) {
        for len in removed_lens {
            self.files_removed += 1;
            self.bytes_removed += len;
        }
        self.files_added += 1;
        self.bytes_added += added_len;
    }
}

/// The options and resources of one compaction.
struct Job {
    options: CompactOptions,
    runtime: Arc<SessionRuntime>,
    commit_point: CommitPoint,
    /// The transaction of the statement. The compaction takes effect outside it.
    transaction: Option<Arc<FileTransaction>>,
    /// Whether large files are rewritten too if they have a deletion vector.
    #[cfg(feature = "delta")]
    purges: bool,
}

impl Job {
    fn storage(&self) -> &StorageContext {
        self.runtime.storage()
    }

    fn run(&self, location: &str) -> Result<CompactReport> {
        let mut report = CompactReport::default();
        let mut retry_count = 0;
        loop {
            let notes = Notes::default();
            match self.attempt(location, &mut report, &notes) {
                Ok(()) => return Ok(CompactReport { notes: notes.list(), ..report }),
                Err(error) if error.is_transient() && retry_count < RETRIES_MAX => retry_count += 1,
                Err(error) => return Err(error),
            }
            self.commit_point.reopen();
        }
    }

    /// Adds to `report` only what it has committed.
    fn attempt(&self, location: &str, report: &mut CompactReport, notes: &Notes) -> Result<()> {
        let storage = self.storage();
        let is_remote = object_store::is_url(location);
        let path =
            if is_remote { location.to_string() } else { listing::resolve(location, storage)? };
        #[cfg(feature = "delta")]
        if swath_storage::delta::DeltaLog::find(&path, &storage.objects, &storage.sandbox)?
            .is_some()
        {
            return delta::compact(&path, self, report, notes);
        }
        if is_remote {
            storage.sandbox.check_url(location)?;
            let shown = object_store::shown(location);
            return Err(Error::usage(format!(
                "cannot compact {shown}: it is not a Delta table, and plain files in an object store cannot be replaced atomically"
            ))
            .with_code(ErrorCode::FeatureNotSupported)
            .hint("write the rows to a new table: COPY (FROM 'old') TO 'new' (FORMAT delta)"));
        }
        directory::compact(Path::new(&path), self, report, notes)
    }
}

/// The OPTIMIZE statement. Returns the numbers of removed and added files, and then their sizes.
pub(super) fn optimize(location: &str, is_forced: bool, executor: &Executor) -> Result<[u64; 4]> {
    let job = Job {
        options: CompactOptions::default().force(is_forced),
        runtime: Arc::clone(&executor.runtime),
        commit_point: executor.cancellation.commit_point.clone(),
        transaction: executor.storage.transaction.clone(),
        #[cfg(feature = "delta")]
        purges: true,
    };
    let report = job.run(location)?;
    #[cfg(feature = "delta")]
    executor.storage.follow_maintenance(location)?;
    report.notes.iter().for_each(|note| executor.notes.add(note.kind, note.message.clone()));
    Ok([report.files_removed, report.files_added, report.bytes_removed, report.bytes_added])
}

/// Runs a compaction that is not part of a statement.
pub(super) fn compact(
    runtime: &Arc<SessionRuntime>,
    location: &str,
    options: &CompactOptions,
    cancel: &Handle,
) -> Result<CompactReport> {
    let cancellation = Cancellation::new(cancel.clone(), runtime.engine().options.timeout);
    let job = Job {
        options: options.clone(),
        runtime: Arc::clone(runtime),
        commit_point: cancellation.commit_point.clone(),
        transaction: None,
        #[cfg(feature = "delta")]
        purges: false,
    };
    let location = location.to_string();
    let work = async move {
        let mut task = Box::pin(done(Some(spawn_blocking(move || job.run(&location)))));
        let mut has_ended = false;
        let result = cancellation
            .bounded(async {
                let result = (&mut task).await;
                has_ended = true;
                result?
            })
            .await;
        if !has_ended {
            // It stops when it next checks the commit point, and deletes its staged files.
            let _ = task.await;
        }
        result
    };
    pollster::block_on(runtime.engine().spawn(work))?
}
