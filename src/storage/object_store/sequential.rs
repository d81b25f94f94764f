//! Sequential reads of an object, with read-ahead.
//!
//! The read-ahead grows with the bytes that were consumed, so a reader that stops early, as under a
//! LIMIT, has fetched little that it did not use.

use std::collections::VecDeque;
use std::io::{self, Read};
use std::sync::Arc;

use bytes::{Buf, Bytes};
use swath_common::error::Result;
use swath_common::interruption::check_interruption;

use super::Object;
use super::blocks::{Block, Need};

/// The length of the first request. Read-ahead starts after this many bytes.
const FIRST_LEN_BYTES: u64 = 1 << 20;
/// The first request past the expected end, for the rest of a record. Further ones double.
const REST_LEN_BYTES: u64 = 64 << 10;
const AHEAD_MAX_BYTES: u64 = 24 << 20;

/// Reads a range of an object from front to back.
pub struct ObjectReader {
    object: Arc<Object>,
    start: u64,
    /// The offset after `chunks`.
    position: u64,
    /// Nothing is read ahead from here on.
    likely_end: u64,
    end: u64,
    /// Whether all bytes before `likely_end` are certain to be read.
    is_eager: bool,
    is_sample: bool,
    /// The current block and the following ones, without gaps.
    blocks: VecDeque<Arc<Block>>,
    /// The unread bytes of the current block. No chunk is empty.
    chunks: VecDeque<Bytes>,
}

impl ObjectReader {
    /// Reads `start..end`, with read-ahead up to `likely_end`.
    pub fn new(object: Arc<Object>, start: u64, likely_end: u64, end: u64) -> Self {
        ObjectReader {
            object,
            start,
            position: start,
            likely_end: likely_end.min(end),
            end,
            is_eager: false,
            is_sample: false,
            blocks: VecDeque::new(),
            chunks: VecDeque::new(),
        }
    }

    /// Reads `start..end` with full read-ahead from the start.
    pub(super) fn eager(object: Arc<Object>, start: u64, end: u64) -> Self {
        ObjectReader { is_eager: true, ..ObjectReader::new(object, start, end, end) }
    }

    /// Reads about `likely_len` bytes from the start, and keeps them for later readers.
    pub fn sampling(object: Arc<Object>, likely_len: u64) -> Self {
        let end = object.len_bytes();
        let reader = ObjectReader::new(object, 0, likely_len, end);
        ObjectReader { is_eager: true, is_sample: true, ..reader }
    }

    /// The next bytes, without a copy; `None` at the end.
    pub fn next_chunk(&mut self) -> Result<Option<Bytes>> {
        self.fill()?;
        Ok(self.chunks.pop_front())
    }

    /// Moves to the next block if the current one is used up.
    fn fill(&mut self) -> Result<()> {
        if !self.chunks.is_empty() {
            return Ok(());
        }
        self.blocks.retain(|block| block.range.end > self.position);
        if self.position >= self.end {
            return Ok(());
        }
        self.request_blocks()?;
        let block = self.blocks.front().expect("a block that is needed now is never refused");
        let mut offset = block.range.start;
        for chunk in self.object.wait_for_block(block)? {
            let chunk_end = offset + chunk.len() as u64;
            let (from, to) = (self.position.max(offset), self.end.min(chunk_end));
            if from < to {
                self.chunks
                    .push_back(chunk.slice((from - offset) as usize..(to - offset) as usize));
            }
            offset = chunk_end;
        }
        self.position = block.range.end;
        Ok(())
    }

    fn request_blocks(&mut self) -> Result<()> {
        if self.blocks.is_empty() {
            let len = match self.position.checked_sub(self.likely_end) {
                Some(excess) => excess.max(REST_LEN_BYTES),
                None => (self.likely_end - self.position).min(FIRST_LEN_BYTES),
            };
            self.add_block(self.end.min(self.position.saturating_add(len)), Need::Now)?;
        }
        let ahead_len = match self.position - self.start {
            _ if self.is_eager => AHEAD_MAX_BYTES,
            0..FIRST_LEN_BYTES => 0,
            consumed => consumed.saturating_mul(3).min(AHEAD_MAX_BYTES),
        };
        let ahead_end = self.likely_end.min(self.position.saturating_add(ahead_len));
        while self.requested_end() < ahead_end && self.add_block(self.likely_end, Need::Later)? {}
        Ok(())
    }

    fn requested_end(&self) -> u64 {
        self.blocks.back().map_or(self.position, |block| block.range.end)
    }

    /// Appends the next block before `end`. Returns whether there was memory for it.
    fn add_block(&mut self, end: u64, need: Need) -> Result<bool> {
        let Some(block) = self.object.first_block(self.requested_end()..end, need)? else {
            return Ok(false);
        };
        if self.is_sample {
            self.object.keep_sample(&block);
        }
        self.blocks.push_back(block);
        Ok(true)
    }
}

impl Read for ObjectReader {
    /// Stops at the end of a block, because the caller may not need the next one.
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if !buffer.is_empty() {
            check_interruption()?;
            self.fill()?;
        }
        let mut filled = 0;
        while filled < buffer.len()
            && let Some(chunk) = self.chunks.front_mut()
        {
            let count = chunk.len().min(buffer.len() - filled);
            chunk.copy_to_slice(&mut buffer[filled..filled + count]);
            filled += count;
            if chunk.is_empty() {
                self.chunks.pop_front();
            }
        }
        Ok(filled)
    }
}
