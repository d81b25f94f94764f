//! Destinations: where the files of a multi-file write are created, and how they become visible.
//!
//! Invariant: a destination that is dropped before it has committed leaves none of its files.

use datafusion::arrow::array::RecordBatch;
use parking_lot::Mutex;
use swath_common::error::{Error, Result};
use swath_common::platform::paths::path_text;

use super::atomic_file::OutputFile;
use super::{Commit, StagingArea};
#[cfg(feature = "delta")]
use crate::delta::TableEncoder;
use crate::partition::tasks::TaskFile;
use crate::partition::writer::WrittenFile;

/// A local directory, a directory in an object store, or a Delta table.
pub(crate) trait Destination: Send + Sync {
    /// Converts the rows of the query to the columns that are written.
    fn convert(&self, batch: &RecordBatch) -> Result<RecordBatch> {
        Ok(batch.clone())
    }

    /// Whether a write without rows needs a file, because nothing else records the columns.
    fn needs_empty_file(&self) -> bool {
        true
    }

    /// Starts a file in a partition such as `year=2024`. Files are numbered in call order.
    fn create(&self, partition: &str, extension: &str) -> Result<OutputFile>;

    /// Called with the rows that are written to the file `number`.
    fn observe(&self, _number: usize, _rows: &RecordBatch) -> Result<()> {
        Ok(())
    }

    /// Opens a stage in which tasks create files for it.
    fn open_staging_area(&self) -> Result<StagingArea> {
        Err(Error::internal("tasks cannot write to this destination"))
    }

    /// What does the work of `convert` and `observe` in a task.
    #[cfg(feature = "delta")]
    fn table_encoder(&self) -> Option<TableEncoder> {
        None
    }

    /// Takes the files of a stage, as if it had created them in this order.
    fn adopt(&self, stage: StagingArea, files: &[TaskFile], extension: &str) -> Result<()> {
        files.iter().try_for_each(|file| {
            stage.move_file(&file.name, self.create(&file.partition, extension)?).map(drop)
        })
    }

    /// Makes the finished files visible, and sets their paths. Returns false if another writer
    /// committed the same batch first.
    fn commit(self: Box<Self>, files: &mut [WrittenFile]) -> Result<bool>;
}

impl Destination for Mutex<Commit> {
    fn create(&self, partition: &str, extension: &str) -> Result<OutputFile> {
        self.lock().create(partition, extension)
    }

    fn open_staging_area(&self) -> Result<StagingArea> {
        self.lock().open_staging_area()
    }

    fn commit(self: Box<Self>, files: &mut [WrittenFile]) -> Result<bool> {
        let commit = self.into_inner();
        for (file, (partition, path)) in files.iter_mut().zip(commit.paths()) {
            file.path = path_text(&path);
            file.partition = partition.to_string();
        }
        commit.publish()
    }
}

/// Appends a name to a directory or URL, which may be empty.
pub(crate) fn join(directory: &str, name: &str) -> String {
    match directory {
        "" => name.to_string(),
        _ => format!("{}/{name}", directory.trim_end_matches('/')),
    }
}
