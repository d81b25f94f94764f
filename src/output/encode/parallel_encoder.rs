//! Parallel text encoding: turns batches into bytes on several threads, and returns them in order.
//!
//! Small results are encoded on the calling thread. At most two chunks per thread are in flight, so
//! memory use does not depend on the size of the result.

use std::io;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;

use crate::partition::buffer::unshared_len_bytes;
use crate::workers::Workers;

/// Threads are started once this many rows have been encoded.
const SERIAL_ROWS_MAX: usize = 16_384;
/// Batches are cut into chunks of about this size at most.
const CHUNK_LEN_BYTES: usize = 2 << 20;

/// Appends the text of all rows of a batch.
type Encode = dyn Fn(&RecordBatch, &mut Vec<u8>) -> io::Result<()> + Send + Sync;
/// Takes the text of one chunk.
type Sink<'a> = &'a mut dyn FnMut(&[u8]) -> io::Result<()>;

pub(super) struct ParallelEncoder {
    encode: Arc<Encode>,
    thread_count: usize,
    row_count: usize,
    workers: Workers<io::Result<Vec<u8>>>,
    /// Buffers are reused, because fresh memory has to be zeroed by the kernel.
    spare: Vec<Vec<u8>>,
}

impl ParallelEncoder {
    pub(super) fn new(
        thread_count: usize,
        encode: impl Fn(&RecordBatch, &mut Vec<u8>) -> io::Result<()> + Send + Sync + 'static,
    ) -> Self {
        ParallelEncoder {
            encode: Arc::new(encode),
            thread_count,
            row_count: 0,
            workers: Workers::new(thread_count),
            spare: Vec::new(),
        }
    }

    /// Starts to encode a batch, and passes the text of earlier batches to `sink`.
    pub(super) fn push(&mut self, batch: &RecordBatch, sink: Sink) -> io::Result<()> {
        let len_bytes: usize = batch.columns().iter().map(unshared_len_bytes).sum();
        let step = batch.num_rows().div_ceil(len_bytes.div_ceil(CHUNK_LEN_BYTES).max(1)).max(1);
        for start in (0..batch.num_rows()).step_by(step) {
            let chunk = batch.slice(start, step.min(batch.num_rows() - start));
            self.push_chunk(chunk, Arc::clone(&self.encode), sink)?;
        }
        Ok(())
    }

    /// Like [`ParallelEncoder::push`], for a batch that is encoded whole by another function.
    pub(super) fn push_with(
        &mut self,
        batch: &RecordBatch,
        encode: impl Fn(&RecordBatch, &mut Vec<u8>) -> io::Result<()> + Send + Sync + 'static,
        sink: Sink,
    ) -> io::Result<()> {
        self.push_chunk(batch.clone(), Arc::new(encode), sink)
    }

    fn push_chunk(
        &mut self,
        chunk: RecordBatch,
        encode: Arc<Encode>,
        sink: Sink,
    ) -> io::Result<()> {
        self.row_count += chunk.num_rows();
        let mut text = self.spare.pop().unwrap_or_default();
        text.clear();
        if self.thread_count <= 1 || self.row_count <= SERIAL_ROWS_MAX {
            encode(&chunk, &mut text)?;
            sink(&text)?;
            self.spare.push(text);
            return Ok(());
        }
        self.workers.start(move || encode(&chunk, &mut text).map(|()| text))?;
        self.drain(2 * self.thread_count, sink)
    }

    /// Passes all remaining text to `sink`.
    pub(super) fn finish(&mut self, sink: Sink) -> io::Result<()> {
        self.drain(0, sink)
    }

    fn drain(&mut self, pending_max: usize, sink: Sink) -> io::Result<()> {
        while let Some(text) = self.workers.next_beyond(pending_max)?.transpose()? {
            sink(&text)?;
            self.spare.push(text);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::{ArrayRef, AsArray, UInt32Array};
    use datafusion::arrow::datatypes::UInt32Type;

    use super::*;

    #[test]
    fn chunks_come_back_in_order() {
        let mut encoder = ParallelEncoder::new(3, |batch, out| {
            let values = batch.column(0).as_primitive::<UInt32Type>().values();
            out.extend(values.iter().flat_map(|value| value.to_le_bytes()));
            Ok(())
        });
        let mut bytes = Vec::new();
        let mut sink = |text: &[u8]| io::Write::write_all(&mut bytes, text);
        for start in (0..100_000).step_by(1000) {
            let column: ArrayRef = Arc::new(UInt32Array::from_iter_values(start..start + 1000));
            let batch = RecordBatch::try_from_iter([("n", column)]).expect("a batch");
            encoder.push(&batch, &mut sink).expect("encoded");
        }
        encoder.finish(&mut sink).expect("encoded");
        assert!(bytes.into_iter().eq((0..100_000u32).flat_map(u32::to_le_bytes)));
    }
}
