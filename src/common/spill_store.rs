//! Spill files as a writer sees them. The operators, which own the disk budget, supply them.

use datafusion::arrow::array::RecordBatch;

use super::error::Result;

/// Where a write keeps rows until it can open their files.
pub(crate) trait SpillStore: std::fmt::Debug + Send + Sync {
    /// Whether even rows that fit in memory are spilled.
    fn is_forced(&self) -> bool;

    fn create_run(&self) -> Box<dyn SpillRun>;
}

/// A sequence of batches on disk, which is deleted when it is dropped.
pub(crate) trait SpillRun {
    fn write(&mut self, batch: &RecordBatch) -> Result<()>;

    /// Closes the file, and returns a reader of the batches as they were written.
    fn finish(self: Box<Self>) -> SpilledBatches;
}

pub(crate) type SpilledBatches = Box<dyn Iterator<Item = Result<RecordBatch>> + Send>;
