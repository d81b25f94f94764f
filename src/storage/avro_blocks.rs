//! The blocks of an Avro object container file, for Avro data and Iceberg manifests. Each has a
//! count of records, a length, the compressed records, and the sync marker of the file.
//!
//! Invariant: a truncated block is an error. The readers of both Avro libraries take some of those
//! for the end of the file.

use std::io::{self, BufRead, ErrorKind, Read};
use std::ops::Range;

use arrow_avro::compression::CompressionCodec;

pub const SYNC_LEN: usize = 16;
/// Limit (Reading): Bytes of a block of an Avro file, after decompression
const BLOCK_LEN_MAX_BYTES: u64 = 1 << 30;

pub type Codec = Option<CompressionCodec>;

/// Reads the blocks that start in a range of a file.
pub struct Blocks<R> {
    input: R,
    /// From the position of `input`.
    range: Range<u64>,
    sync: [u8; SYNC_LEN],
    codec: Codec,
    compressed: Vec<u8>,
}

impl<R: BufRead> Blocks<R> {
    pub fn new(input: R, range: Range<u64>, sync: [u8; SYNC_LEN], codec: Codec) -> Self {
        Blocks { input, range, sync, codec, compressed: Vec::new() }
    }

    /// Moves past the next sync marker, or to the end of the range.
    pub fn skip_to_first(&mut self) -> io::Result<()> {
        let mut window = Vec::new();
        while self.range.start < self.range.end {
            let kept_len = window.len();
            window.extend_from_slice(self.input.fill_buf()?);
            let found = memchr::memmem::find(&window, &self.sync);
            let len = found.map_or(window.len(), |at| at + SYNC_LEN) - kept_len;
            self.input.consume(len);
            self.range.start += len as u64;
            if found.is_some() || len == 0 {
                break;
            }
            window.drain(..window.len().saturating_sub(SYNC_LEN - 1));
        }
        Ok(())
    }

    /// The position of the next block in the file.
    pub fn offset(&self) -> u64 {
        self.range.start
    }

    /// Appends the records of the next block and returns their count, or `None` at the end of the
    /// range or the file.
    pub fn append_block(&mut self, records: &mut Vec<u8>) -> io::Result<Option<usize>> {
        if self.range.is_empty() || self.input.fill_buf()?.is_empty() {
            return Ok(None);
        }
        let row_count = self.read_length()?;
        let len = self.read_length()?;
        self.compressed.clear();
        self.input.by_ref().take(len).read_to_end(&mut self.compressed)?;
        let mut sync = [0; SYNC_LEN];
        self.input.read_exact(&mut sync)?;
        if sync != self.sync {
            return Err(io::Error::other("it does not end with the sync marker"));
        }
        self.range.start += len + SYNC_LEN as u64;
        decompress(self.codec, &self.compressed, records)?;
        Ok(Some(row_count as usize))
    }

    /// A zigzag varint that must be between zero and the limit.
    fn read_length(&mut self) -> io::Result<u64> {
        let mut zigzag = 0;
        for shift in (0..63).step_by(7) {
            let mut byte = [0];
            self.input.read_exact(&mut byte)?;
            self.range.start += 1;
            zigzag |= u64::from(byte[0] & 0x7f) << shift;
            if byte[0] < 0x80 && zigzag % 2 == 0 && zigzag / 2 <= BLOCK_LEN_MAX_BYTES {
                return Ok(zigzag / 2);
            } else if byte[0] < 0x80 {
                break;
            }
        }
        Err(too_long())
    }
}

fn too_long() -> io::Error {
    io::Error::other("its length is negative or above 1 GiB")
}

fn decompress(codec: Codec, bytes: &[u8], out: &mut Vec<u8>) -> io::Result<()> {
    let decoder: Box<dyn Read + '_> = match codec {
        None => Box::new(bytes),
        Some(CompressionCodec::Deflate) => Box::new(flate2::bufread::DeflateDecoder::new(bytes)),
        Some(CompressionCodec::ZStandard) => Box::new(zstd::Decoder::with_buffer(bytes)?),
        Some(CompressionCodec::Bzip2) => Box::new(bzip2::bufread::BzDecoder::new(bytes)),
        Some(CompressionCodec::Xz) => Box::new(liblzma::bufread::XzDecoder::new(bytes)),
        Some(CompressionCodec::Snappy) => return decompress_snappy(bytes, out),
    };
    let len = decoder.take(BLOCK_LEN_MAX_BYTES + 1).read_to_end(out)?;
    if len as u64 > BLOCK_LEN_MAX_BYTES { Err(too_long()) } else { Ok(()) }
}

/// The checksum of the records follows their compressed bytes.
fn decompress_snappy(bytes: &[u8], out: &mut Vec<u8>) -> io::Result<()> {
    let (bytes, checksum) = bytes.split_last_chunk().ok_or(ErrorKind::UnexpectedEof)?;
    let len = snap::raw::decompress_len(bytes)?;
    if len as u64 > BLOCK_LEN_MAX_BYTES {
        return Err(too_long());
    }
    let start = out.len();
    out.resize(start + len, 0);
    snap::raw::Decoder::new().decompress(bytes, &mut out[start..])?;
    if crc32fast::hash(&out[start..]) != u32::from_be_bytes(*checksum) {
        return Err(io::Error::other("its checksum is wrong"));
    }
    Ok(())
}
