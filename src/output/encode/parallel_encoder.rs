//! Parallel text encoding: turns batches into bytes on several threads, and returns them in order.
//!
//! Small results are encoded on the calling thread. At most two chunks per thread are in flight, so
//! memory use does not depend on the size of the result.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, Sender};

use datafusion::arrow::array::RecordBatch;
use parking_lot::Mutex;

use crate::partition::buffer::unshared_len_bytes;

/// Threads are started once this many rows have been encoded.
const SERIAL_ROWS_MAX: usize = 16_384;
/// Batches are cut into chunks of about this size at most.
const CHUNK_LEN_BYTES: usize = 2 << 20;

/// Appends the text of all rows of a batch.
type Encode = dyn Fn(&RecordBatch, &mut Vec<u8>) -> io::Result<()> + Send + Sync;
/// Takes the text of one chunk.
type Sink<'a> = &'a mut dyn FnMut(&[u8]) -> io::Result<()>;
type Job = (RecordBatch, Arc<Encode>, Vec<u8>, Sender<io::Result<Vec<u8>>>);

pub(super) struct ParallelEncoder {
    encode: Arc<Encode>,
    thread_count: usize,
    row_count: usize,
    /// The threads end when this is dropped.
    jobs: Option<Sender<Job>>,
    pending: VecDeque<Receiver<io::Result<Vec<u8>>>>,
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
            jobs: None,
            pending: VecDeque::new(),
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
        if self.jobs.is_none() && self.thread_count > 1 && self.row_count > SERIAL_ROWS_MAX {
            self.jobs = Some(self.start_threads()?);
        }
        let mut text = self.spare.pop().unwrap_or_default();
        text.clear();
        let Some(jobs) = &self.jobs else {
            encode(&chunk, &mut text)?;
            sink(&text)?;
            self.spare.push(text);
            return Ok(());
        };
        let (sender, receiver) = mpsc::channel();
        jobs.send((chunk, encode, text, sender)).map_err(|_| thread_failed())?;
        self.pending.push_back(receiver);
        self.drain(2 * self.thread_count, sink)
    }

    /// Passes all remaining text to `sink`.
    pub(super) fn finish(&mut self, sink: Sink) -> io::Result<()> {
        self.drain(0, sink)
    }

    fn drain(&mut self, pending_max: usize, sink: Sink) -> io::Result<()> {
        while self.pending.len() > pending_max
            && let Some(next) = self.pending.pop_front()
        {
            let text = next.recv().map_err(|_| thread_failed())??;
            sink(&text)?;
            self.spare.push(text);
        }
        Ok(())
    }

    fn start_threads(&self) -> io::Result<Sender<Job>> {
        let (sender, receiver) = mpsc::channel::<Job>();
        let receiver = Arc::new(Mutex::new(receiver));
        for _ in 0..self.thread_count {
            let jobs = Arc::clone(&receiver);
            let next = move || jobs.lock().recv();
            std::thread::Builder::new().name("encoder".into()).spawn(move || {
                while let Ok((chunk, encode, mut text, result)) = next() {
                    // After an error, nobody waits for the result.
                    let _ = result.send(encode(&chunk, &mut text).map(|()| text));
                }
            })?;
        }
        Ok(sender)
    }
}

fn thread_failed() -> io::Error {
    io::Error::other("an encoder thread failed")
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
