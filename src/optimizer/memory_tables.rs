//! The tables whose rows are in memory, so that their sizes are known exactly: those of a session,
//! and the spools of a change.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::catalog::{MemTable, TableProvider};
use datafusion::datasource::DefaultTableSource;
use datafusion::logical_expr::TableScan;
use swath_exec::spool::Spool;

pub(crate) fn provider_of(scan: &TableScan) -> Option<&Arc<dyn TableProvider>> {
    scan.source.downcast_ref::<DefaultTableSource>().map(|source| &source.table_provider)
}

/// Passes the batches of one version of a table to `read`, in order. Returns `None` if some are not
/// in memory, or a commit is replacing them.
pub fn read_batches<T>(
    table: &dyn TableProvider,
    read: impl FnOnce(&[&RecordBatch]) -> T,
) -> Option<T> {
    if let Some(spool) = table.downcast_ref::<Spool>() {
        let is_complete = spool.is_in_memory() && !spool.is_pending();
        return is_complete.then(|| read(&Vec::from_iter(spool.batches_in_memory())));
    }
    let partitions = table.downcast_ref::<MemTable>()?.batches.iter();
    let locked =
        partitions.map(|partition| partition.try_read().ok()).collect::<Option<Vec<_>>>()?;
    Some(read(&Vec::from_iter(locked.iter().flat_map(|batches| batches.iter()))))
}

/// The number of rows of a table, if they are all in memory.
pub fn count_rows(table: &dyn TableProvider) -> Option<usize> {
    read_batches(table, |batches| batches.iter().map(|batch| batch.num_rows()).sum())
}
