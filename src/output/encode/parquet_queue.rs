//! A queue of batches for the Parquet writer, which are then encoded one column at a time.
//!
//! The dictionaries of all columns do not fit in the processor's cache together, so encoding batch
//! by batch misses it on most values. Threads also wait for each other less often. With several
//! threads, a full queue is encoded in the background while the next one fills.

use std::cmp::Reverse;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use datafusion::arrow::array::{Array, ArrayRef};
use datafusion::arrow::datatypes::FieldRef;
use parking_lot::Mutex;
use parquet::arrow::arrow_writer::{ArrowColumnWriter, ArrowLeafColumn, compute_leaves};
use parquet::column::writer::ColumnCloseResult;
use parquet::errors::{ParquetError, Result};
use swath_common::parallel::in_parallel;

use super::parquet::PageBuffers;
use super::parquet_flat::FlatEncoder;
use crate::partition::buffer::unshared_len_bytes;
use crate::workers::Workers;

/// Fewer values are encoded faster than threads are started.
const PARALLEL_VALUES_MIN: usize = 16_384;

/// The limit for rows that wait to be encoded. As many are encoded in the background.
const QUEUE_LEN_MAX_BYTES: usize = 12 << 20;
/// The limit for a writer with one thread, which may be one of many.
const SERIAL_QUEUE_LEN_MAX_BYTES: usize = 1 << 20;

/// The encoder of a leaf column.
pub(super) enum Encoder {
    Flat(Box<FlatEncoder>),
    /// That of the `parquet` crate, and where it puts its pages.
    General(Box<ArrowColumnWriter>, PageBuffers),
}

/// The header and the body of each page of a column chunk, and its metadata.
type EncodedChunk = (Vec<Bytes>, ColumnCloseResult);

impl Encoder {
    fn len_bytes(&self) -> usize {
        match self {
            Encoder::Flat(encoder) => encoder.len_bytes(),
            Encoder::General(encoder, _) => encoder.get_estimated_total_bytes(),
        }
    }

    fn write(&mut self, leaf: &Leaf) -> Result<()> {
        match (self, leaf) {
            (Encoder::Flat(encoder), Leaf::Flat(_, array)) => encoder.write(array),
            (Encoder::Flat(_), Leaf::Nested(_)) => {
                Err(ParquetError::General("a nested column has the encoder of a flat one".into()))
            }
            (Encoder::General(encoder, _), Leaf::Nested(leaf)) => encoder.write(leaf),
            (Encoder::General(encoder, _), Leaf::Flat(field, array)) => {
                compute_leaves(field, array)?.iter().try_for_each(|leaf| encoder.write(leaf))
            }
        }
    }

    fn close(self) -> Result<EncodedChunk> {
        match self {
            Encoder::Flat(encoder) => encoder.close(),
            Encoder::General(encoder, pages) => {
                let close = encoder.close()?.close().clone();
                Ok((std::mem::take(&mut *pages.lock()), close))
            }
        }
    }
}

/// The encoders of the leaf columns of a row group.
pub(super) struct Encoders {
    pub(super) queue: Queue,
    /// Empty while the background has them.
    columns: Vec<Encoder>,
    background: Workers<Result<Vec<Encoder>>>,
    /// The size of what the background has, from when it started. So the boundaries of row groups
    /// do not depend on its progress.
    background_len_bytes: usize,
    thread_count: usize,
}

impl Encoders {
    pub(super) fn new(columns: Vec<Encoder>, thread_count: usize) -> Self {
        let (queue, background) = (Queue::default(), Workers::new(1));
        Encoders { queue, columns, background, background_len_bytes: 0, thread_count }
    }

    /// The estimated size of the row group. It is too high while rows are not encoded.
    pub(super) fn len_bytes(&self) -> usize {
        let encoded = self.columns.iter().map(Encoder::len_bytes);
        encoded.sum::<usize>() + self.background_len_bytes + self.queue.len_bytes
    }

    /// Starts to encode the queue if it is full.
    pub(super) fn encode_if_full(&mut self) -> io::Result<()> {
        let thread_count = self.thread_count;
        if thread_count <= 1 && self.queue.len_bytes >= SERIAL_QUEUE_LEN_MAX_BYTES {
            return self.encode();
        }
        if self.queue.len_bytes < QUEUE_LEN_MAX_BYTES {
            return Ok(());
        }
        self.wait()?;
        self.background_len_bytes = self.len_bytes();
        let (queue, columns) = (std::mem::take(&mut self.queue), std::mem::take(&mut self.columns));
        self.background.start(move || queue.encode(columns, thread_count, Ok))
    }

    /// Encodes all rows before it returns.
    pub(super) fn encode(&mut self) -> io::Result<()> {
        self.wait()?;
        let (queue, columns) = (std::mem::take(&mut self.queue), std::mem::take(&mut self.columns));
        self.columns = queue.encode(columns, self.thread_count, Ok)?;
        Ok(())
    }

    /// Encodes all rows, and ends the column chunks.
    pub(super) fn close(mut self) -> io::Result<Vec<EncodedChunk>> {
        self.wait()?;
        Ok(self.queue.encode(self.columns, self.thread_count, Encoder::close)?)
    }

    fn wait(&mut self) -> io::Result<()> {
        if let Some(columns) = self.background.next_beyond(0)? {
            (self.columns, self.background_len_bytes) = (columns?, 0);
        }
        Ok(())
    }
}

/// Values that have not been encoded yet.
#[derive(Default)]
pub(super) struct Queue {
    /// All leaf columns of the first batch, then those of the second, and so on.
    leaves: Vec<Leaf>,
    value_count: usize,
    /// The memory that the arrays hold, or the length of their values if that is more.
    pub(super) len_bytes: usize,
}

enum Leaf {
    /// Its levels take as much memory as its values, so they are computed when it is encoded.
    Flat(FieldRef, ArrayRef),
    Nested(Box<ArrowLeafColumn>),
}

impl Queue {
    /// Adds the next column of a batch.
    pub(super) fn push(&mut self, field: &FieldRef, array: ArrayRef) -> Result<()> {
        let (row_count, leaf_count) = (array.len(), self.leaves.len());
        self.len_bytes += array.get_array_memory_size().max(unshared_len_bytes(&array));
        if field.data_type().is_nested() {
            let leaves = compute_leaves(field, &array)?;
            self.leaves.extend(leaves.into_iter().map(Box::new).map(Leaf::Nested));
        } else {
            self.leaves.push(Leaf::Flat(Arc::clone(field), array));
        }
        self.value_count += row_count * (self.leaves.len() - leaf_count);
        Ok(())
    }

    /// Writes the values to the encoders of the leaf columns, and passes each encoder to `finish`.
    fn encode<T: Send>(
        self,
        columns: Vec<Encoder>,
        thread_count: usize,
        finish: fn(Encoder) -> Result<T>,
    ) -> Result<Vec<T>> {
        let Queue { leaves, value_count, .. } = self;
        // The largest columns go first, so that the threads end at about the same time.
        let mut order: Vec<usize> = (0..columns.len()).collect();
        order.sort_by_key(|idx| Reverse(columns[*idx].len_bytes()));
        let columns: Vec<_> = columns.into_iter().map(|column| Mutex::new(Some(column))).collect();
        let write = |idx: usize| -> Result<T> {
            let mut column = columns[idx].lock().take().expect("each column is written once");
            for batch in leaves.chunks_exact(columns.len()) {
                column.write(&batch[idx])?;
            }
            finish(column)
        };
        let failed = || Err(ParquetError::General("a column encoder failed".into()));
        let thread_count = if value_count >= PARALLEL_VALUES_MIN { thread_count } else { 1 };
        let results = in_parallel(order.len(), thread_count, |at| write(order[at]));
        let mut results: Vec<_> = order.into_iter().zip(results).collect();
        results.sort_by_key(|(idx, _)| *idx);
        results.into_iter().map(|(_, result)| result.unwrap_or_else(failed)).collect()
    }
}
