//! The external sort as a writer sees it. It is implemented with the operators, a layer above.

use datafusion::arrow::array::RecordBatch;

use super::commit_point::CommitPoint;
use super::error::Result;

pub trait DiskSortFactory: std::fmt::Debug + Send + Sync {
    /// A sort by the columns `keys`, ascending with NULLs first, whose merge uses about
    /// `memory_bytes`. It stops when the statement of `commit_point` is canceled.
    fn create(
        &self,
        keys: &[usize],
        memory_bytes: usize,
        commit_point: CommitPoint,
    ) -> Box<dyn DiskSort>;
}

/// A stable sort that holds no rows in memory between calls, which block.
pub trait DiskSort: Send {
    /// Whether rows were added, or even rows that fit in memory must be spilled.
    fn is_active(&self) -> bool;

    /// Sorts some rows and writes them to disk.
    fn add_run(&mut self, batches: Vec<RecordBatch>) -> Result<()>;

    /// Passes all rows to `sink` in order.
    fn finish(self: Box<Self>, sink: &mut dyn FnMut(RecordBatch) -> Result<()>) -> Result<()>;
}
