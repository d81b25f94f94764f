//! External merge sort by partition key, for the rows of partitions that have no open file.
//!
//! Each full buffer of the writer is already grouped by key, and becomes one sorted run. A merge
//! holds one block of each run, which together take about as much memory as that buffer.
//!
//! Invariant: the sort is stable, so the rows of a partition keep the order of the query.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, RecordBatch, make_array};
use datafusion::arrow::compute::interleave_record_batch;
use datafusion::arrow::datatypes::DataType;
use datafusion::arrow::row::{Row, RowConverter, Rows, SortField};

use super::buffer::{GATHER_ROWS_MAX, unshared_len_bytes};
use super::writer::data_error;
use crate::common::commit_point::CommitPoint;
use crate::common::error::Result;
use crate::common::spill_store::{SpillRun, SpillStore, SpilledBatches};

const MERGED_RUNS_MAX: usize = 64;

pub(super) struct PartitionSorter {
    store: Arc<dyn SpillStore>,
    commit_point: CommitPoint,
    /// The positions of the partition keys.
    keys: Vec<usize>,
    block_len_bytes: usize,
    /// In the order in which their rows arrived. No batch is empty.
    runs: Vec<SpilledBatches>,
}

impl PartitionSorter {
    pub(super) fn new(
        store: Arc<dyn SpillStore>,
        commit_point: CommitPoint,
        keys: Vec<usize>,
        memory_bytes: usize,
    ) -> Self {
        let block_len_bytes = (memory_bytes / MERGED_RUNS_MAX).max(1);
        PartitionSorter { store, commit_point, keys, block_len_bytes, runs: Vec::new() }
    }

    /// Whether all partitions without an open file must be spilled, because their earlier rows may
    /// have been.
    pub(super) fn is_active(&self) -> bool {
        !self.runs.is_empty() || self.store.is_forced()
    }

    /// Spills some rows, which are given in key order by their batch and their position there.
    pub(super) fn add_run(
        &mut self,
        batches: &[RecordBatch],
        rows: &[(usize, usize)],
    ) -> Result<()> {
        if rows.is_empty() {
            return Ok(());
        }
        let batches: Vec<&RecordBatch> = batches.iter().collect();
        let mut run = self.store.create_run();
        for rows in rows.chunks(GATHER_ROWS_MAX) {
            self.write_blocks(run.as_mut(), &batches, rows)?;
        }
        self.runs.push(run.finish());
        Ok(())
    }

    /// Measures each block, because the rows of some partitions may be much wider than the average.
    fn write_blocks(
        &self,
        run: &mut dyn SpillRun,
        batches: &[&RecordBatch],
        rows: &[(usize, usize)],
    ) -> Result<()> {
        self.commit_point.check()?;
        let block = interleave_record_batch(batches, rows).map_err(data_error)?;
        let len_bytes: usize = block.columns().iter().map(gathered_len_bytes).sum();
        let block_count = len_bytes / self.block_len_bytes;
        if block_count <= 1 || rows.len() == 1 {
            return run.write(&block);
        }
        // A slice of a nested column would be stored with the strings of the whole block.
        drop(block);
        rows.chunks(rows.len().div_ceil(block_count))
            .try_for_each(|rows| self.write_blocks(run, batches, rows))
    }

    /// Passes all rows to `sink` in key order.
    pub(super) fn finish(mut self, mut sink: impl FnMut(RecordBatch) -> Result<()>) -> Result<()> {
        let mut runs = std::mem::take(&mut self.runs);
        let mut start = 0;
        while runs.len() > MERGED_RUNS_MAX {
            // Only neighbors are merged, which keeps the sort stable, and no more than necessary.
            let count = (runs.len() - MERGED_RUNS_MAX + 1).min(MERGED_RUNS_MAX);
            if start + count > runs.len() {
                start = 0;
            }
            let inputs = runs.drain(start..start + count).collect();
            let mut merged = self.store.create_run();
            self.merge(inputs, |batches, rows| self.write_blocks(merged.as_mut(), batches, rows))?;
            runs.insert(start, merged.finish());
            start += 1;
        }
        self.merge(runs, |batches, rows| {
            sink(interleave_record_batch(batches, rows).map_err(data_error)?)
        })
    }

    fn merge(
        &self,
        runs: Vec<SpilledBatches>,
        mut emit: impl FnMut(&[&RecordBatch], &[(usize, usize)]) -> Result<()>,
    ) -> Result<()> {
        let mut cursors: Vec<Cursor> = Vec::with_capacity(runs.len());
        for run in runs {
            cursors.extend(self.read_block(run)?);
        }
        let mut rows: Vec<(usize, usize)> = Vec::new();
        // Of equal keys, `min_by_key` returns that of the earliest run.
        while let Some(idx) = (0..cursors.len()).min_by_key(|idx| cursors[*idx].key()) {
            let cursor = &mut cursors[idx];
            let (start, row_count) = (cursor.row, cursor.block.num_rows());
            let end = (start + 1..row_count).find(|row| cursor.keys.row(*row) != cursor.key());
            cursor.row = end.unwrap_or(row_count);
            rows.extend((start..cursor.row).map(|row| (idx, row)));
            if end.is_some() {
                continue;
            }
            // The rows refer to the block that is replaced next.
            self.commit_point.check()?;
            let blocks: Vec<&RecordBatch> = cursors.iter().map(|cursor| &cursor.block).collect();
            rows.chunks(GATHER_ROWS_MAX).try_for_each(|rows| emit(&blocks, rows))?;
            rows.clear();
            if let Some(next) = self.read_block(cursors.remove(idx).rest)? {
                cursors.insert(idx, next);
            }
        }
        Ok(())
    }

    fn read_block(&self, mut run: SpilledBatches) -> Result<Option<Cursor>> {
        let Some(block) = run.next().transpose()? else { return Ok(None) };
        let keys: Vec<_> = self.keys.iter().map(|key| Arc::clone(block.column(*key))).collect();
        let fields = keys.iter().map(|key| SortField::new(key.data_type().clone())).collect();
        let converter = RowConverter::new(fields).map_err(data_error)?;
        let keys = converter.convert_columns(&keys).map_err(data_error)?;
        Ok(Some(Cursor { block, keys, row: 0, rest: run }))
    }
}

/// The size of a gathered column, without shared data, which a smaller block would hold as well.
fn gathered_len_bytes(column: &ArrayRef) -> usize {
    let views_len = size_of::<u128>() * column.len();
    match column.data_type() {
        DataType::Utf8View => views_len + column.as_string_view().total_buffer_bytes_used(),
        DataType::BinaryView => views_len + column.as_binary_view().total_buffer_bytes_used(),
        DataType::Dictionary(..) => views_len,
        data_type if data_type.is_nested() => {
            let data = column.to_data();
            let children = data.child_data().iter().cloned().map(make_array);
            children.map(|child| gathered_len_bytes(&child)).sum()
        }
        _ => unshared_len_bytes(column),
    }
}

/// The next row of a run.
struct Cursor {
    block: RecordBatch,
    keys: Rows,
    row: usize,
    rest: SpilledBatches,
}

impl Cursor {
    fn key(&self) -> Row<'_> {
        self.keys.row(self.row)
    }
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::Int64Array;
    use datafusion::arrow::datatypes::Int64Type;

    use super::*;

    #[derive(Debug, Default)]
    struct InMemory(Vec<RecordBatch>);

    impl SpillStore for InMemory {
        fn is_forced(&self) -> bool {
            false
        }

        fn create_run(&self) -> Box<dyn SpillRun> {
            Box::new(InMemory::default())
        }
    }

    impl SpillRun for InMemory {
        fn write(&mut self, batch: &RecordBatch) -> Result<()> {
            self.0.push(batch.clone());
            Ok(())
        }

        fn finish(self: Box<Self>) -> SpilledBatches {
            Box::new(self.0.into_iter().map(Ok))
        }
    }

    #[test]
    fn any_number_of_runs_is_merged_stably() {
        let key = |id: &i64| id * id % 7;
        for (run_count, run_len) in [(0, 1), (1, 50), (64, 20), (65, 20), (200, 20), (4200, 1)] {
            let store = Arc::new(InMemory::default());
            let mut sorter = PartitionSorter::new(store, CommitPoint::default(), vec![0], 4096);
            let mut expected: Vec<i64> = (0..run_count * run_len).collect();
            for ids in expected.chunks(run_len as usize) {
                let mut rows: Vec<(usize, usize)> = (0..ids.len()).map(|row| (0, row)).collect();
                rows.sort_by_key(|(_, row)| key(&ids[*row]));
                let keys: ArrayRef = Arc::new(Int64Array::from_iter_values(ids.iter().map(key)));
                let ids: ArrayRef = Arc::new(Int64Array::from(ids.to_vec()));
                let batch = RecordBatch::try_from_iter([("k", keys), ("id", ids)]).expect("valid");
                sorter.add_run(&[batch], &rows).expect("spills");
            }
            let mut found: Vec<i64> = Vec::new();
            let merged = sorter.finish(|batch| {
                found.extend_from_slice(batch.column(1).as_primitive::<Int64Type>().values());
                Ok(())
            });
            merged.expect("merges");
            expected.sort_by_key(key);
            assert_eq!(found, expected, "{run_count} runs");
        }
    }
}
