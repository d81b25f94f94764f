//! Hash partitioning to disk. Rows with equal keys end up in one partition, in their input order.

use datafusion::arrow::array::{ArrayRef, RecordBatch};
use datafusion::arrow::compute::{concat_batches, take_arrays};
use datafusion::common::Result;
use datafusion::common::hash_utils::{RandomState, create_hashes};
use datafusion::common::utils::memory::RecordBatchMemoryCounter;
use datafusion::execution::TaskContext;
use datafusion::physical_plan::metrics::SpillMetrics;
use swath_common::string_view::compact;

use super::rows::with_columns;
use super::{MemoryBudget, RowWriter, SpilledRows};
use crate::counting_sort::sort_by_partition;

const PARTITION_BITS: u32 = 6;
const PARTITION_COUNT: usize = 1 << PARTITION_BITS;
/// Rows are buffered up to this size, so that blocks are not too small.
const BUFFER_BYTES: usize = 8 << 20;

pub(crate) struct Partitioner {
    level: u32,
    /// Each batch is sorted by partition, and has the position at which each partition starts.
    batches: Vec<(RecordBatch, [usize; PARTITION_COUNT + 1])>,
    counter: RecordBatchMemoryCounter,
    memory: MemoryBudget,
    batch_rows: usize,
    writer: RowWriter,
    partitions: Vec<SpilledRows>,
}

impl Partitioner {
    /// Each `level` has another hash function, so it divides a partition of the level before it.
    pub(crate) fn new(level: u32, context: &TaskContext, metrics: SpillMetrics) -> Self {
        Partitioner {
            level,
            batches: Vec::new(),

            counter: RecordBatchMemoryCounter::new(),
            memory: MemoryBudget::for_task("SpillBuffer", context),
            batch_rows: context.session_config().batch_size(),
            writer: RowWriter::new(context, metrics),
            partitions: vec![SpilledRows::default(); PARTITION_COUNT],
        }
    }

    pub(crate) fn push(&mut self, batch: RecordBatch, keys: &[ArrayRef]) -> Result<()> {
        if keys.is_empty() {
            return self.writer.write(&batch, &mut self.partitions[0]);
        }
        let mut hashes = vec![0; batch.num_rows()];
        create_hashes(keys, &RandomState::default(), &mut hashes)?;
        let rotation = self.level * PARTITION_BITS;
        let partition_of = |hash: &u64| {
            let mixed = (*hash ^ *hash >> 29).wrapping_mul(0xbf58_476d_1ce4_e5b9);
            (mixed.rotate_left(rotation) >> (64 - PARTITION_BITS)) as u32
        };
        let partitions: Vec<u32> = hashes.iter().map(partition_of).collect();
        let (order, ends) = sort_by_partition(&partitions, PARTITION_COUNT);
        let mut starts = [0; PARTITION_COUNT + 1];
        starts[1..].copy_from_slice(&ends);
        // Rows and their strings are reordered while they are in the processor's cache.
        let (schema, columns, row_count) = batch.into_parts();
        let columns = take_arrays(&columns, &order, None)?;
        let batch = with_columns(
            &schema,
            columns.iter().map(|column| compact(column, 0.9)).collect(),
            row_count,
        )?;
        let len_bytes =
            self.memory.size() + self.counter.count_batch(&batch) + size_of_val(&starts);
        self.batches.push((batch, starts));
        if len_bytes > BUFFER_BYTES || !self.memory.try_resize(len_bytes) {
            self.flush()?;
        }
        Ok(())
    }

    fn flush(&mut self) -> Result<()> {
        for (index, partition) in self.partitions.iter_mut().enumerate() {
            let filled =
                self.batches.iter().filter(|(_, starts)| starts[index] < starts[index + 1]);
            let mut slices = filled
                .map(|(batch, starts)| {
                    batch.slice(starts[index], starts[index + 1] - starts[index])
                })
                .peekable();
            while let Some(first) = slices.next() {
                let (mut row_count, mut block) = (first.num_rows(), vec![first]);
                while let Some(next) =
                    slices.next_if(|next| row_count + next.num_rows() <= self.batch_rows)
                {
                    row_count += next.num_rows();
                    block.push(next);
                }
                self.writer.write(&merge(&block)?, partition)?;
            }
        }
        self.batches.clear();
        self.counter = RecordBatchMemoryCounter::new();
        self.memory.resize(0);
        Ok(())
    }

    /// The partitions, including the empty ones.
    pub(crate) fn finish(mut self) -> Result<Vec<SpilledRows>> {
        self.flush()?;
        Ok(self.partitions)
    }
}

/// Copies slices into one batch. A single slice is copied too, or its lists would keep all their
/// items.
fn merge(slices: &[RecordBatch]) -> Result<RecordBatch> {
    let empty = slices[0].slice(0, 0);
    Ok(concat_batches(empty.schema_ref(), slices.iter().chain([&empty]))?)
}

/// Combines the results of several partitioners of one level.
pub(crate) fn merge_partitions(results: Vec<Vec<SpilledRows>>) -> Vec<SpilledRows> {
    let mut merged = vec![SpilledRows::default(); PARTITION_COUNT];
    for partitions in results {
        merged.iter_mut().zip(partitions).for_each(|(all, rows)| all.append(rows));
    }
    merged
}
