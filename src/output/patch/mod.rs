//! Parquet patching: rewrites files under row edits, and encodes only the chunks that change.
//!
//! ```text
//! edits -> plan: the new schema -> shred: new values as levels and physical values
//!       -> splice: old and new values as one chunk -> file: copied and spliced chunks
//! ```
//!
//! The edits of a file are collected before it is patched, because they decide whether its schema
//! must change. If they are too many, the rest is streamed, and the schema allows for any value.

mod dictionary;
mod file;
mod metadata;
mod plan;
mod recode;
mod shred;
mod splice;

use std::collections::VecDeque;
use std::io::Write;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::JoinHandle;

use datafusion::arrow::datatypes::FieldRef;
use parquet::file::metadata::ParquetMetaData;
use swath_common::commit_point::CommitPoint;
use swath_common::error::{Error, Result};
use swath_common::row_edits::RowEdits;
use swath_formats::source_file::SourceFile;

/// Each file that is patched at the same time as others needs this much of the memory.
const FILE_MEMORY_MIN_BYTES: usize = 16 << 20;
/// The limit for the collected edits of a file.
const COLLECTED_MAX_BYTES: usize = 64 << 20;
/// This many batches of edits may wait, whatever their size.
const QUEUE_LEN: usize = 4;

pub struct PatchOptions {
    /// For each column of the table, the field as a data file would have it; `None` for a column
    /// that files do not store.
    pub fields: Vec<Option<FieldRef>>,
    /// Whether top-level columns are found by field ID instead of by name.
    pub matches_field_ids: bool,
    /// A deletion vector, ascending. These rows are dropped too.
    pub deleted_rows: Vec<u64>,
    pub thread_count: usize,
    pub memory_bytes: usize,
    pub commit_point: CommitPoint,
}

/// Opens the replacement of a file. It is called only if a row remains.
pub type OpenOutput = Box<dyn FnOnce() -> Result<Box<dyn Write + Send>> + Send>;

/// Patches the files of one statement, several at once. Its methods block.
#[derive(Default)]
pub struct Patcher {
    /// The current file, while its edits are collected.
    collecting: Option<Job>,
    collected_bytes: usize,
    /// Takes the edits of the current file once they are streamed.
    sender: Option<SyncSender<RowEdits>>,
    workers: VecDeque<JoinHandle<Result<Option<ParquetMetaData>>>>,
    footers: Vec<Option<ParquetMetaData>>,
    /// Each running worker holds one reference, so the references also count them.
    is_stopped: Arc<AtomicBool>,
}

struct Job {
    source: Arc<SourceFile>,
    options: PatchOptions,
    output: OpenOutput,
    edits: Vec<RowEdits>,
}

impl Patcher {
    pub fn new() -> Self {
        Self::default()
    }

    /// Ends the edits of the previous file.
    pub fn start_file(
        &mut self,
        source: Arc<SourceFile>,
        options: PatchOptions,
        output: OpenOutput,
    ) -> Result<()> {
        self.start_worker(None)?;
        self.collecting = Some(Job { source, options, output, edits: Vec::new() });
        self.collected_bytes = 0;
        Ok(())
    }

    /// Adds edits to the current file. Their positions follow those of its earlier edits.
    pub fn edit(&mut self, edits: RowEdits) -> Result<()> {
        let Some(job) = &mut self.collecting else {
            if self.sender.as_ref().is_some_and(|sender| sender.send(edits).is_ok()) {
                return Ok(());
            }
            // A worker closes its channel only when it fails.
            self.join_workers(0)?;
            return Err(Error::internal("row edits have no file"));
        };
        let lens = edits.columns.iter().map(|column| column.values.get_array_memory_size());
        self.collected_bytes += lens.sum::<usize>() + edits.positions.inner().len();
        job.edits.push(edits);
        let share = job.options.memory_bytes / 2 / (job.options.thread_count + 1);
        if job.edits.len() > QUEUE_LEN && self.collected_bytes > share.min(COLLECTED_MAX_BYTES) {
            let (sender, receiver) = sync_channel(QUEUE_LEN);
            self.start_worker(Some(receiver))?;
            self.sender = Some(sender);
        }
        Ok(())
    }

    /// For each started file, the footer of its replacement, which is flushed but not synced;
    /// `None` if no row remains.
    pub fn finish(&mut self) -> Result<Vec<Option<ParquetMetaData>>> {
        self.start_worker(None)?;
        self.join_workers(0)?;
        Ok(std::mem::take(&mut self.footers))
    }

    /// Ends any stream of edits, and hands the file with collected edits to a thread.
    fn start_worker(&mut self, more: Option<Receiver<RowEdits>>) -> Result<()> {
        self.sender = None;
        let Some(job) = self.collecting.take() else { return Ok(()) };
        let room = job.options.thread_count.min(job.options.memory_bytes / FILE_MEMORY_MIN_BYTES);
        self.join_workers(room.saturating_sub(1))?;
        let (name, is_stopped) = (job.source.name.clone(), Arc::clone(&self.is_stopped));
        let worker = std::thread::Builder::new().spawn(move || file::patch(job, more, &is_stopped));
        self.workers.push_back(worker.map_err(|error| Error::io("rewrite", &name, &error))?);
        Ok(())
    }

    fn join_workers(&mut self, remaining_count: usize) -> Result<()> {
        while self.workers.len() > remaining_count
            && let Some(worker) = self.workers.pop_front()
        {
            let footer = worker.join().map_err(|_| Error::internal("a Parquet writer failed"))?;
            self.footers.push(footer?);
        }
        Ok(())
    }
}

impl Drop for Patcher {
    fn drop(&mut self) {
        // This comes first, or a worker would take the end of its stream for the last edit.
        self.is_stopped.store(true, Ordering::SeqCst);
        self.sender = None;
        for worker in self.workers.drain(..) {
            let _ = worker.join();
        }
    }
}

#[cfg(test)]
mod tests;
