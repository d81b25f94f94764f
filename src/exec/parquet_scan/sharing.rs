//! Work stealing among the tasks of a scan.
//!
//! A filter may leave row groups in only one task's files, and a file may have a single row group.
//! So a task that finds no more files helps with the one that has the most rows left:
//!
//! 1. It takes half of the remaining row groups, or half of a large last one, for a reader of its own.
//! 2. Otherwise it takes turns with the busy task at decoding windows, which decompresses nothing
//!    twice. The operators above the scan then run in both.
//!
//! DataFusion's queue of files exists only if the plan does not rely on which task has a row. The
//! tasks find the end of that queue by entries that stand for no file.
//!
//! Invariant: no task waits for another to be polled, because its consumer may have stopped.

use std::sync::{Arc, Weak};

use datafusion::common::Result;
use datafusion::datasource::listing::PartitionedFile;
use futures::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use swath_formats::file_bundle::FileBundle;
use tokio::sync::watch;

use super::Task;
use super::reader::OpenFile;
use crate::spill::Batches;

/// The files of one execution of a scan.
pub(super) struct SharedWork {
    /// The number of entries that no task has opened yet.
    unopened: watch::Sender<usize>,
    open: Mutex<Vec<Weak<OpenFile>>>,
}

/// An extension of an entry in the queue.
#[derive(Clone)]
pub(super) enum Entry {
    /// A file with which other tasks may help.
    File(Arc<SharedWork>),
    /// No file: its task helps the others.
    Help(Arc<SharedWork>),
}

/// The queue of a scan, from its files.
pub(super) fn make_queue(files: Vec<PartitionedFile>, task_count: usize) -> Vec<PartitionedFile> {
    if task_count < 2 {
        return files;
    }
    // A scan with bundles has enough files for all tasks.
    let is_shared = |file: &PartitionedFile| file.extension::<FileBundle>().is_none();
    let unopened = watch::Sender::new(files.iter().filter(|file| is_shared(file)).count());
    let work = Arc::new(SharedWork { unopened, open: Mutex::default() });
    let help = PartitionedFile::new("", 0).with_extension(Entry::Help(Arc::clone(&work)));
    let files = files.into_iter().map(|file| {
        if is_shared(&file) { file.with_extension(Entry::File(Arc::clone(&work))) } else { file }
    });
    files.chain(std::iter::repeat_n(help, task_count)).collect()
}

impl SharedWork {
    /// Counts an entry as opened, with its rows if our reader has some.
    pub(super) fn record_opened(&self, file: Option<&Arc<OpenFile>>) {
        if let Some(file) = file {
            self.offer(file);
        }
        self.unopened.send_if_modified(|count| {
            *count -= 1;
            *count == 0
        });
    }

    fn offer(&self, file: &Arc<OpenFile>) {
        let mut open = self.open.lock();
        open.retain(|file| file.strong_count() > 0);
        open.push(Arc::downgrade(file));
    }

    /// Rows of the files of other tasks, until none are left.
    pub(super) fn help(self: Arc<Self>, task: Arc<Task>) -> Batches {
        let shares = stream::try_unfold((self, task), |(work, task)| async move {
            // All files have left the queue, and a task opens one in the poll in which it takes it.
            let _ = work.unopened.subscribe().wait_for(|count| *count == 0).await;
            let share = work.take_share(&task)?;
            Result::<_>::Ok(share.map(|file| (file.into_stream(), (work, task))))
        });
        shares.try_flatten().boxed()
    }

    fn take_share(&self, task: &Arc<Task>) -> Result<Option<Arc<OpenFile>>> {
        let files = Vec::from_iter(self.open.lock().iter().filter_map(Weak::upgrade));
        let counted = files.into_iter().map(|file| (file.unread_count(), file));
        let busiest = counted.filter(|(count, _)| *count > 0).max_by_key(|(count, _)| *count);
        let Some((_, busiest)) = busiest else { return Ok(None) };
        let Some(own) = busiest.split_off(task)? else { return Ok(Some(busiest)) };
        self.offer(&own);
        Ok(Some(own))
    }
}
