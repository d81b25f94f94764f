//! Parallel gzip and Zstandard compression of a stream, a block at a time.
//!
//! A gzip file has one member, as with `pigz`: each block of DEFLATE data ends on a byte boundary,
//! and may refer to the end of the block before it. A Zstandard file has a frame for each block.

use std::io::{self, Write};

use flate2::{Compress, Crc, FlushCompress, Status};
use zstd::zstd_safe::CParameter;

use crate::workers::Workers;

/// DEFLATE data without a name or a time, from an unknown system.
const GZIP_HEADER: [u8; 10] = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff];
const GZIP_WINDOW_BYTES: usize = 32 << 10;

/// A codec with its level.
#[derive(Debug, Clone, Copy)]
pub(super) enum Codec {
    Gzip(flate2::Compression),
    Zstd(i32),
}

impl Codec {
    pub(super) fn block_len_bytes(self) -> usize {
        match self {
            Codec::Gzip(_) => 512 << 10,
            Codec::Zstd(_) => 4 << 20,
        }
    }

    /// `window` is the end of the previous block, and empty for the first one.
    fn compress(self, window: &[u8], block: &[u8], is_last: bool) -> io::Result<Vec<u8>> {
        match self {
            Codec::Gzip(level) => deflate(level, window, block, is_last),
            Codec::Zstd(level) => {
                let mut compressor = zstd::bulk::Compressor::new(level)?;
                // Some readers would take the size of the first frame for that of the file.
                compressor.set_parameter(CParameter::ContentSizeFlag(false))?;
                compressor.compress(block)
            }
        }
    }
}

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
pub(super) struct BlockCompressor<W> {
    out: W,
    codec: Codec,
    block: Vec<u8>,
    window: Vec<u8>,
    checksum: Crc,
    thread_count: usize,
    workers: Workers<io::Result<Vec<u8>>>,
}

impl<W: Write> BlockCompressor<W> {
    pub(super) fn new(out: W, codec: Codec, thread_count: usize) -> Self {
        let (block, window, workers) = (Vec::new(), Vec::new(), Workers::new(thread_count));
        BlockCompressor { out, codec, block, window, checksum: Crc::new(), thread_count, workers }
    }

    /// Like [`Write::write`].
    pub(super) fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let (codec, len) = (self.codec, self.codec.block_len_bytes());
        if self.block.len() == len {
            let end = self.block[len - GZIP_WINDOW_BYTES..].to_vec();
            let window = std::mem::replace(&mut self.window, end);
            let block = std::mem::take(&mut self.block);
            self.workers.start(move || codec.compress(&window, &block, false))?;
            self.write_blocks(self.thread_count)?;
            self.block.reserve_exact(len);
        }
        let bytes = &bytes[..bytes.len().min(len - self.block.len())];
        if let Codec::Gzip(_) = codec {
            self.checksum.update(bytes);
        }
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
        let mut last = self.codec.compress(&self.window, &self.block, true)?;
        if let Codec::Gzip(_) = self.codec {
            last.extend(self.checksum.sum().to_le_bytes());
            last.extend(self.checksum.amount().to_le_bytes());
        }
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
        let gzip = |level| Codec::Gzip(flate2::Compression::new(level));
        let noise: Vec<u8> = (0..50_001).map(|_| rand::random()).collect();
        for codec in [gzip(0), gzip(1), gzip(6), Codec::Zstd(1)] {
            let block = codec.block_len_bytes();
            // Only the shorter period fits in the window of gzip.
            for period in [1001, noise.len()] {
                let input = noise[..period].repeat(4 * block / period);
                for len in [0, 1, block, 3 * block + 1] {
                    let mut compressor = BlockCompressor::new(Vec::new(), codec, 2);
                    let mut rest = &input[..len];
                    while !rest.is_empty() {
                        let part = &rest[..rest.len().min(70_000)];
                        rest = &rest[compressor.write(part).expect("written")..];
                    }
                    let (bytes, mut found) = (compressor.finish().expect("written"), Vec::new());
                    let mut reader: Box<dyn Read> = match codec {
                        // It reads only the first member.
                        Codec::Gzip(_) => Box::new(flate2::read::GzDecoder::new(&bytes[..])),
                        Codec::Zstd(_) => Box::new(zstd::Decoder::new(&bytes[..]).expect("opens")),
                    };
                    reader.read_to_end(&mut found).expect("valid");
                    assert!(found == input[..len], "{codec:?}, {len} bytes");
                }
            }
        }
    }
}
