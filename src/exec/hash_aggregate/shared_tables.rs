//! The shared hash tables, one for each hash partition, and their buffers of rows.
//!
//! Rows are buffered instead of aggregated while they take less memory than their groups would. One
//! hash partition always aggregates at once, as a sample that decides this for the others.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use datafusion::common::Result;
use parking_lot::Mutex;

use super::partitioning::HashPartitions;
use super::rows::Rows;
use super::scatter::Chunk;
use super::spill::SpillContext;
use super::table::{Table, TableReservation};

/// The hash partition that never buffers rows. It shows how much memory aggregating them saves.
pub(super) const SAMPLE_PARTITION: usize = 0;
/// The number of buffered slices that are spilled as one batch.
pub(super) const SLICES_PER_SPILL: usize = 32;
/// About this many buffered rows are aggregated at once. More would evict the table from the cache.
const ROWS_PER_UPDATE: usize = 4096;
/// Rows that are smaller than their groups are buffered up to this size, over all hash partitions.
pub(super) const ROW_BUFFERS_BYTES: usize = 1 << 30;

/// One table for each hash partition, shared by all input partitions.
pub(super) struct SharedTables {
    pub(super) partitions: HashPartitions,
    /// `None` once the output partition has taken the table.
    pub(super) tables: Vec<Mutex<Option<SharedTable>>>,
    /// Whether the groups of [`SAMPLE_PARTITION`] take less memory than their rows did.
    pub(super) groups_are_smaller: AtomicBool,
}

impl SharedTables {
    /// How many bytes of rows a hash partition may buffer before it aggregates them.
    pub(super) fn buffer_limit(
        &self,
        idx: usize,
        shared_table: &SharedTable,
        has_long_strings: bool,
    ) -> usize {
        match self.groups_are_smaller.load(Ordering::Relaxed) {
            _ if idx == SAMPLE_PARTITION => 0,
            true if has_long_strings => 0,
            true => shared_table.table.groups.size(),
            false => {
                shared_table.table.groups.size().max(ROW_BUFFERS_BYTES / self.partitions.count())
            }
        }
    }
}

/// The groups of one hash partition, and its rows that are not aggregated yet.
///
/// If almost every row is a new group, rows take much less memory than groups. A table is also much
/// faster to fill if it is built and emitted in one go, while it is in the CPU cache.
pub(super) struct SharedTable {
    pub(super) table: Table,
    buffer: Vec<RowSlice>,
    buffered_bytes: usize,
    /// The size of all rows so far, including those in the table.
    pub(super) received_bytes: usize,
    buffer_reservation: TableReservation,
    /// Shared by all hash partitions. Preallocating avoids moving the entries as a table grows.
    size_hint: Arc<Mutex<SizeHint>>,
}

/// The rows of one hash partition in a chunk. All partitions share the chunk, because hundreds of
/// separate arrays would add a quarter to the size of the rows.
pub(super) struct RowSlice {
    pub(super) chunk: Arc<Chunk>,
    pub(super) range: Range<usize>,
}

pub(super) fn concat_slices(slices: &[RowSlice]) -> Result<Rows> {
    Rows::concat(
        &slices
            .iter()
            .map(|slice| slice.chunk.rows.slice(&slice.range))
            .collect::<Result<Vec<_>>>()?,
    )
}

/// The hashes of the rows of some slices; empty unless all have them.
fn string_hashes(slices: &[RowSlice]) -> Vec<u32> {
    let parts = slices.iter().map(|slice| slice.chunk.string_hashes.get(slice.range.clone()));
    parts.collect::<Option<Vec<_>>>().unwrap_or_default().concat()
}

/// The entry counts that the last new table reached, and the number of rows that it took.
#[derive(Default)]
pub(super) struct SizeHint {
    row_count: usize,
    entry_counts: Vec<usize>,
}

impl SizeHint {
    /// The expected entry counts for this many rows, with a margin because partitions vary.
    fn scale_to(&self, row_count: usize) -> Vec<usize> {
        let len = |len: &usize| len * row_count / self.row_count.max(1);
        self.entry_counts.iter().map(len).map(|len| len + len / 32).collect()
    }
}

impl SharedTable {
    pub(super) fn new(context: &SpillContext, size_hint: &Arc<Mutex<SizeHint>>) -> Result<Self> {
        let table = Table::new(&context.spec, &context.memory)?;
        let buffer_reservation = TableReservation::new(&context.memory);
        let size_hint = Arc::clone(size_hint);
        Ok(SharedTable {
            table,
            buffer: Vec::new(),
            buffered_bytes: 0,
            received_bytes: 0,
            buffer_reservation,
            size_hint,
        })
    }

    /// Buffers rows, and aggregates the buffer if it exceeds `buffer_limit`. Returns false if
    /// memory could not be reserved; the rows are added regardless.
    pub(super) fn push(
        &mut self,
        rows: RowSlice,
        bytes: usize,
        buffer_limit: usize,
    ) -> Result<bool> {
        self.received_bytes += bytes;
        self.buffered_bytes += bytes;
        self.buffer.push(rows);
        let mut fits = self.buffer_reservation.try_resize(self.buffered_bytes);
        if self.buffered_bytes > buffer_limit {
            self.aggregate_buffer(|_| {
                fits = false;
                Ok(())
            })?;
        }
        Ok(fits)
    }

    /// Aggregates the buffered rows. Calls `on_full` whenever the table cannot reserve its memory.
    pub(super) fn aggregate_buffer(
        &mut self,
        mut on_full: impl FnMut(&mut Table) -> Result<()>,
    ) -> Result<()> {
        let row_count = self.buffered_row_count();
        let is_new = self.table.groups.len() == 0;
        if is_new {
            self.table.groups.preallocate(&self.size_hint.lock().scale_to(row_count));
        }
        let slice_count = (ROWS_PER_UPDATE * self.buffer.len() / row_count.max(1)).max(1);
        for slices in std::mem::take(&mut self.buffer).chunks(slice_count) {
            self.table.groups.update_hashed(&concat_slices(slices)?, &string_hashes(slices))?;
            if !self.table.try_reserve() {
                on_full(&mut self.table)?;
            }
        }
        if is_new {
            *self.size_hint.lock() =
                SizeHint { row_count, entry_counts: self.table.groups.entry_counts() };
        }
        self.buffered_bytes = 0;
        self.buffer_reservation.try_resize(0);
        Ok(())
    }

    pub(super) fn take_buffer(&mut self) -> Vec<RowSlice> {
        self.buffered_bytes = 0;
        self.buffer_reservation.try_resize(0);
        std::mem::take(&mut self.buffer)
    }

    fn buffered_row_count(&self) -> usize {
        self.buffer.iter().map(|slice| slice.range.len()).sum()
    }

    /// An upper bound for the number of groups.
    pub(super) fn group_count_max(&self) -> usize {
        self.table.groups.len() + self.buffered_row_count()
    }
}
