//! Rows that wait for the end of the input, counted by hash bucket, so that `top_counts.rs` can
//! skip most of them.
//!
//! The buffer closes for good if it is unlikely to pay or memory is short. The input partitions
//! then take its rows back. So while it is open, no row has reached a shared table or a spill file.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use datafusion::arrow::array::UInt32Array;
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::common::Result;
use parking_lot::Mutex;
use swath_common::hash_index::HASH_FACTOR;

use super::rows::Rows;
use super::shared_tables::ROW_BUFFERS_BYTES;
use super::spill::SpillContext;
use super::table::TableReservation;

/// The counters of a task fit in the CPU cache.
const BUCKET_BITS: u32 = 18;
const BUCKET_COUNT: usize = 1 << BUCKET_BITS;
/// Wider rows, as [`Rows::size`] weighs them, would take far more memory than their groups.
const ROW_BYTES_MAX: usize = 192;
/// The width of the rows is judged once they have this size.
const SAMPLE_BYTES: usize = 4 << 20;
/// About what a batch takes besides its values.
const BATCH_BYTES: usize = 512;
/// A task checks for skew after this many rows.
const SKEW_SAMPLE_ROWS: usize = 2 * BUCKET_COUNT;
/// Keys count as unique if a full local table had fewer repeats than this for each wanted group.
const REPEATS_PER_GROUP_MIN: usize = 4;

/// The bucket of each partitioning hash.
pub(super) fn assign_buckets(hashes: &[u64]) -> Vec<u32> {
    let bucket = |hash: &u64| (hash.wrapping_mul(HASH_FACTOR) >> (u64::BITS - BUCKET_BITS)) as u32;
    hashes.iter().map(bucket).collect()
}

/// The count of a rank, from 1 for the largest; 0 if there are fewer.
pub(super) fn nth_largest(counts: &[u32], rank: usize) -> u32 {
    counts.len().checked_sub(rank).map_or(0, |idx| *counts.to_vec().select_nth_unstable(idx).1)
}

/// The positions of the `buckets` that are in a set.
pub(super) fn select_buckets(buckets: &[u32], set: &BooleanBuffer) -> UInt32Array {
    let found = BooleanBuffer::collect_bool(buckets.len(), |row| set.value(buckets[row] as usize));
    UInt32Array::from_iter_values(found.set_indices_u32())
}

pub(super) struct DeferredBatch {
    rows: Rows,
    buckets: Vec<u32>,
    _reservation: TableReservation,
}

impl DeferredBatch {
    /// The rows in a set of buckets, if there are any.
    pub(super) fn select(&self, set: &BooleanBuffer) -> Option<Result<Rows>> {
        let indices = select_buckets(&self.buckets, set);
        (!indices.is_empty()).then(|| self.rows.gather(&indices))
    }
}

/// The rows that one input partition has deferred in each bucket.
#[derive(Default)]
pub(super) struct BucketCounts {
    /// Empty before the first row.
    counts: Vec<u32>,
    sampled_rows: usize,
}

#[derive(Default)]
struct Buffer {
    batches: Vec<DeferredBatch>,
    row_count: usize,
    bytes: usize,
    /// The sum of the counts of the input partitions that have ended.
    counts: Vec<u32>,
}

/// The deferred rows of all input partitions.
pub(super) struct DeferredRows {
    /// The number of groups that are wanted.
    limit: usize,
    buffer: Mutex<Buffer>,
    is_closed: AtomicBool,
}

impl DeferredRows {
    pub(super) fn new(limit: usize) -> Self {
        DeferredRows { limit, buffer: Mutex::default(), is_closed: AtomicBool::new(false) }
    }

    /// Accepts no more rows. Returns whether it was open.
    pub(super) fn close(&self) -> bool {
        !self.is_closed.swap(true, Ordering::Relaxed)
    }

    pub(super) fn close_if_unique(&self, row_count: usize, group_count: usize) {
        if row_count < group_count + REPEATS_PER_GROUP_MIN * self.limit {
            self.close();
        }
    }

    /// Keeps the rows, or closes and returns false. They show no skew if they `lack_frequent_keys`.
    pub(super) fn try_push(
        &self,
        rows: &Rows,
        lack_frequent_keys: bool,
        local: &mut BucketCounts,
        context: &SpillContext,
    ) -> Result<bool> {
        if self.is_closed.load(Ordering::Relaxed) {
            return Ok(false);
        }
        if rows.len() == 0 {
            return Ok(true);
        }
        let bytes = rows.size().total() + rows.len() * size_of::<u32>() + BATCH_BYTES;
        let counter_bytes = (BUCKET_COUNT - local.counts.len()) * size_of::<u32>();
        let mut reservation = TableReservation::new(&context.memory);
        if !reservation.try_resize(bytes + counter_bytes) {
            self.close();
            return Ok(false);
        }
        let buckets = assign_buckets(&context.spec.hashes(rows)?);
        local.counts.resize(BUCKET_COUNT, 0);
        let counts = &mut local.counts[..];
        for bucket in &buckets {
            counts[*bucket as usize] += 1;
        }
        if !lack_frequent_keys && local.sampled_rows < SKEW_SAMPLE_ROWS {
            local.sampled_rows += rows.len();
            if local.sampled_rows >= SKEW_SAMPLE_ROWS && !self.has_skew(counts) {
                self.close();
            }
        }
        let batch = DeferredBatch { rows: rows.clone(), buckets, _reservation: reservation };
        let mut buffer = self.buffer.lock();
        buffer.batches.push(batch);
        buffer.row_count += rows.len();
        buffer.bytes += bytes;
        if buffer.bytes > (buffer.row_count * ROW_BYTES_MAX).clamp(SAMPLE_BYTES, ROW_BUFFERS_BYTES)
        {
            self.close();
        }
        Ok(true)
    }

    /// Whether the fullest buckets stand out from those that are full by chance.
    fn has_skew(&self, counts: &[u32]) -> bool {
        let by_chance = nth_largest(counts, BUCKET_COUNT / 128 + 32 * self.limit);
        nth_largest(counts, self.limit) > 2 * by_chance
    }

    /// Removes a batch if the buffer is closed.
    pub(super) fn take_back(&self) -> Option<Rows> {
        if !self.is_closed.load(Ordering::Relaxed) {
            return None;
        }
        self.buffer.lock().batches.pop().map(|batch| batch.rows)
    }

    /// Adds the counts of an input partition that has ended.
    pub(super) fn add_counts(&self, local: BucketCounts) {
        if !local.counts.is_empty() {
            let mut buffer = self.buffer.lock();
            buffer.counts.resize(BUCKET_COUNT, 0);
            buffer.counts.iter_mut().zip(local.counts).for_each(|(sum, count)| *sum += count);
        }
    }

    /// Removes the batches and the count of each bucket, once all input partitions have ended.
    pub(super) fn take_all(&self) -> (Vec<Arc<DeferredBatch>>, Vec<u32>) {
        let Buffer { batches, counts, .. } = std::mem::take(&mut *self.buffer.lock());
        (batches.into_iter().map(Arc::new).collect(), counts)
    }
}
