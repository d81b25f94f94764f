//! Hash partitioning to disk. Rows with equal keys end up in one partition, in their input order.

use datafusion::arrow::array::{ArrayRef, RecordBatch};
use datafusion::arrow::compute::interleave_record_batch;
use datafusion::common::Result;
use datafusion::common::hash_utils::{RandomState, create_hashes};
use datafusion::common::utils::memory::RecordBatchMemoryCounter;
use datafusion::execution::TaskContext;
use datafusion::physical_plan::metrics::SpillMetrics;

use super::{MemoryBudget, RowWriter, SpilledRows};

const PARTITION_BITS: u32 = 6;
const PARTITION_COUNT: usize = 1 << PARTITION_BITS;
/// Rows are buffered up to this size, so that blocks are not too small.
const BUFFER_BYTES: usize = 8 << 20;

pub(in crate::exec) struct Partitioner {
    level: u32,
    batches: Vec<RecordBatch>,
    /// For each partition, the batch and the row number of its buffered rows.
    buffered: Vec<Vec<(usize, usize)>>,
    counter: RecordBatchMemoryCounter,
    memory: MemoryBudget,
    batch_rows: usize,
    writer: RowWriter,
    partitions: Vec<SpilledRows>,
}

impl Partitioner {
    /// Each `level` has another hash function, so it divides a partition of the level before it.
    pub(in crate::exec) fn new(level: u32, context: &TaskContext, metrics: SpillMetrics) -> Self {
        Partitioner {
            level,
            batches: Vec::new(),
            buffered: vec![Vec::new(); PARTITION_COUNT],
            counter: RecordBatchMemoryCounter::new(),
            memory: MemoryBudget::for_task("SpillBuffer", context),
            batch_rows: context.session_config().batch_size(),
            writer: RowWriter::new(context, metrics),
            partitions: vec![SpilledRows::default(); PARTITION_COUNT],
        }
    }

    pub(in crate::exec) fn push(&mut self, batch: RecordBatch, keys: &[ArrayRef]) -> Result<()> {
        if keys.is_empty() {
            return self.writer.write(&batch, &mut self.partitions[0]);
        }
        let mut hashes = vec![0; batch.num_rows()];
        create_hashes(keys, &RandomState::default(), &mut hashes)?;
        for (row, hash) in hashes.into_iter().enumerate() {
            let mixed = (hash ^ hash >> 29).wrapping_mul(0xbf58_476d_1ce4_e5b9);
            let partition = mixed.rotate_left(self.level * PARTITION_BITS) >> (64 - PARTITION_BITS);
            self.buffered[partition as usize].push((self.batches.len(), row));
        }
        let len_bytes = self.memory.size()
            + self.counter.count_batch(&batch)
            + batch.num_rows() * size_of::<(usize, usize)>();
        self.batches.push(batch);
        if len_bytes > BUFFER_BYTES || !self.memory.try_resize(len_bytes) {
            self.flush()?;
        }
        Ok(())
    }

    fn flush(&mut self) -> Result<()> {
        let batches: Vec<&RecordBatch> = self.batches.iter().collect();
        for (buffered, partition) in self.buffered.iter_mut().zip(&mut self.partitions) {
            for rows in std::mem::take(buffered).chunks(self.batch_rows) {
                self.writer.write(&gather(&batches, rows)?, partition)?;
            }
        }
        self.batches.clear();
        self.counter = RecordBatchMemoryCounter::new();
        self.memory.resize(0);
        Ok(())
    }

    /// The partitions, including the empty ones.
    pub(in crate::exec) fn finish(mut self) -> Result<Vec<SpilledRows>> {
        self.flush()?;
        Ok(self.partitions)
    }
}

fn gather(batches: &[&RecordBatch], rows: &[(usize, usize)]) -> Result<RecordBatch> {
    match batches[0].num_columns() {
        0 => super::rows::with_columns(batches[0].schema_ref(), Vec::new(), rows.len()),
        _ => Ok(interleave_record_batch(batches, rows)?),
    }
}

/// Combines the results of several partitioners of one level.
pub(in crate::exec) fn merge_partitions(results: Vec<Vec<SpilledRows>>) -> Vec<SpilledRows> {
    let mut merged = vec![SpilledRows::default(); PARTITION_COUNT];
    for partitions in results {
        merged.iter_mut().zip(partitions).for_each(|(all, rows)| all.append(rows));
    }
    merged
}
