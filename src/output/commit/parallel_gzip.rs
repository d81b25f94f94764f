//! Parallel gzip compression of a stream, a block at a time.
//!
//! A gzip file has one member, as with `pigz`: each block of DEFLATE data ends on a byte boundary,
//! and may refer to the end of the block before it.

use std::io::{self, Write};

use flate2::{Compress, Crc, FlushCompress, Status};

use crate::workers::Workers;

/// DEFLATE data without a name or a time, from an unknown system.
const GZIP_HEADER: [u8; 10] = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff];
const GZIP_WINDOW_BYTES: usize = 32 << 10;
pub(super) const BLOCK_LEN_BYTES: usize = 512 << 10;

/// `window` is the end of the previous block, and empty for the first one.
fn deflate(
    level: flate2::Compression,
    window: &[u8],
    block: &[u8],
    is_last: bool,
) -> io::Result<Vec<u8>> {
    let mut compressor = Compress::new(level, false);
    // The fixed Huffman codes take at most nine bits for a byte.
    let mut out = Vec::with_capacity(block.len() + block.len() / 4 + 1024);
    if window.is_empty() {
        out.extend_from_slice(&GZIP_HEADER);
    } else {
        compressor.set_dictionary(window).map_err(io::Error::other)?;
    }
    let flush = if is_last { FlushCompress::Finish } else { FlushCompress::Sync };
    let status = compressor.compress_vec(block, &mut out, flush).map_err(io::Error::other)?;
    // A flush is complete if it leaves room in the output.
    let expected = if is_last { Status::StreamEnd } else { Status::Ok };
    match status == expected && out.len() < out.capacity() {
        true => Ok(out),
        false => Err(io::Error::other("gzip compression did not complete")),
    }
}

/// It holds at most one block for each thread, and one that is being filled.
pub(super) struct ParallelGzip<W> {
    out: W,
    level: flate2::Compression,
    block: Vec<u8>,
    window: Vec<u8>,
    checksum: Crc,
    thread_count: usize,
    workers: Workers<io::Result<Vec<u8>>>,
}

impl<W: Write> ParallelGzip<W> {
    pub(super) fn new(out: W, level: flate2::Compression, thread_count: usize) -> Self {
        let (block, window, workers) = (Vec::new(), Vec::new(), Workers::new(thread_count));
        ParallelGzip { out, level, block, window, checksum: Crc::new(), thread_count, workers }
    }

    /// Like [`Write::write`].
    pub(super) fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let (level, len) = (self.level, BLOCK_LEN_BYTES);
        if self.block.len() == len {
            let end = self.block[len - GZIP_WINDOW_BYTES..].to_vec();
            let window = std::mem::replace(&mut self.window, end);
            let block = std::mem::take(&mut self.block);
            self.workers.start(move || deflate(level, &window, &block, false))?;
            self.write_blocks(self.thread_count)?;
            self.block.reserve_exact(len);
        }
        let bytes = &bytes[..bytes.len().min(len - self.block.len())];
        self.checksum.update(bytes);
        self.block.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn write_blocks(&mut self, pending_max: usize) -> io::Result<()> {
        while let Some(block) = self.workers.next_beyond(pending_max)? {
            self.out.write_all(&block?)?;
        }
        Ok(())
    }

    /// Ends the stream. A stream of one block starts no thread.
    pub(super) fn finish(mut self) -> io::Result<W> {
        let mut last = deflate(self.level, &self.window, &self.block, true)?;
        last.extend(self.checksum.sum().to_le_bytes());
        last.extend(self.checksum.amount().to_le_bytes());
        self.write_blocks(0)?;
        self.out.write_all(&last)?;
        Ok(self.out)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use super::*;

    #[test]
    fn streams_that_end_anywhere_in_a_block_decompress() {
        let noise: Vec<u8> = (0..50_001).map(|_| rand::random()).collect();
        for level in [0, 1, 6, 9].map(flate2::Compression::new) {
            let block = BLOCK_LEN_BYTES;
            // Only the shorter period fits in the window of gzip.
            for period in [1001, noise.len()] {
                let input = noise[..period].repeat(4 * block / period);
                for len in [0, 1, block, 3 * block + 1] {
                    let mut compressor = ParallelGzip::new(Vec::new(), level, 2);
                    let mut rest = &input[..len];
                    while !rest.is_empty() {
                        let part = &rest[..rest.len().min(70_000)];
                        rest = &rest[compressor.write(part).expect("written")..];
                    }
                    let (bytes, mut found) = (compressor.finish().expect("written"), Vec::new());
                    // It reads only the first member.
                    let mut reader = flate2::read::GzDecoder::new(&bytes[..]);
                    reader.read_to_end(&mut found).expect("valid");
                    assert!(found == input[..len], "{level:?}, {len} bytes");
                }
            }
        }
    }
}
