//! The blocks of an Avro file. Each has a count of records, a length, the compressed records, and
//! the sync marker of the file.

use std::fmt::Display;
use std::io::{self, BufRead, ErrorKind, Read};
use std::ops::Range;

use arrow_avro::compression::CompressionCodec;
use datafusion::arrow::error::ArrowError;
use swath_common::error::{Error, ErrorCode};

use super::{INVALID, MAGIC};

pub(super) const SYNC_LEN: usize = 16;
/// Limit (Reading): Bytes of a block of an Avro file, after decompression
const BLOCK_LEN_MAX_BYTES: u64 = 1 << 30;
/// Blocks are decoded together until they have this many bytes.
const CHUNK_LEN_BYTES: usize = 4 << 20;

pub(super) type Codec = Option<CompressionCodec>;

/// The records of adjacent blocks, decompressed.
pub(super) struct Chunk {
    /// The position of the first block in the file.
    offset: u64,
    pub(super) row_count: usize,
    pub(super) bytes: Vec<u8>,
}

impl Chunk {
    pub(super) fn damaged(&self, cause: &dyn Display) -> ArrowError {
        damaged(format!("a block at or after byte {} is damaged: {cause}", self.offset))
    }
}

fn damaged(message: String) -> ArrowError {
    let error = Error::data(format!("{INVALID}{message}")).with_code(ErrorCode::BadFileFormat);
    ArrowError::ExternalError(Box::new(error))
}

/// Reads the blocks that start in a range of a file.
pub(super) struct Blocks<R> {
    input: R,
    /// From the position of `input`.
    range: Range<u64>,
    sync: [u8; SYNC_LEN],
    codec: Codec,
    compressed: Vec<u8>,
}

impl<R: BufRead> Blocks<R> {
    pub(super) fn new(input: R, range: Range<u64>, sync: [u8; SYNC_LEN], codec: Codec) -> Self {
        Blocks { input, range, sync, codec, compressed: Vec::new() }
    }

    /// Moves past the next sync marker, or to the end of the range.
    pub(super) fn skip_to_first(&mut self) -> io::Result<()> {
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

    /// The next blocks, with at least `row_count` records unless they are long or the last.
    pub(super) fn next_chunk(&mut self, row_count: usize) -> Result<Option<Chunk>, ArrowError> {
        let mut chunk = Chunk { offset: self.range.start, row_count: 0, bytes: Vec::new() };
        while chunk.row_count < row_count && chunk.bytes.len() < CHUNK_LEN_BYTES {
            let offset = self.range.start;
            match self.append_block(&mut chunk) {
                Ok(true) => {}
                Ok(false) => break,
                Err(error) if error.get_ref().is_some_and(|it| it.is::<Error>()) => {
                    let cause = error.into_inner().expect("it has a cause");
                    return Err(ArrowError::ExternalError(cause));
                }
                Err(error) if error.kind() == ErrorKind::UnexpectedEof => {
                    return Err(damaged(format!("the block at byte {offset} is incomplete")));
                }
                Err(error) => {
                    return Err(damaged(format!("the block at byte {offset} is damaged: {error}")));
                }
            }
        }
        match (chunk.row_count, chunk.bytes.len()) {
            (0, 0) => Ok(None),
            (0, _) => Err(chunk.damaged(&"it has bytes but no records")),
            _ => Ok(Some(chunk)),
        }
    }

    /// Returns false at the end of the range or the file.
    fn append_block(&mut self, chunk: &mut Chunk) -> io::Result<bool> {
        if self.range.is_empty() || self.input.fill_buf()?.is_empty() {
            return Ok(false);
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
        decompress(self.codec, &self.compressed, &mut chunk.bytes)?;
        chunk.row_count += row_count as usize;
        Ok(true)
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

pub(super) fn push_length(bytes: &mut Vec<u8>, len: u64) {
    let mut zigzag = 2 * len;
    while zigzag >= 0x80 {
        bytes.push(zigzag as u8 | 0x80);
        zigzag >>= 7;
    }
    bytes.push(zigzag as u8);
}

/// The header of an uncompressed file with this schema, whose sync marker is all zeros.
pub(super) fn plain_header(schema: &str) -> Vec<u8> {
    let mut header = MAGIC.to_vec();
    push_length(&mut header, 1);
    for text in ["avro.schema", schema] {
        push_length(&mut header, text.len() as u64);
        header.extend_from_slice(text.as_bytes());
    }
    push_length(&mut header, 0);
    header.extend_from_slice(&[0; SYNC_LEN]);
    header
}

/// What precedes and follows the records of a block in that file.
pub(super) fn plain_frame(row_count: usize, len: usize) -> (Vec<u8>, [u8; SYNC_LEN]) {
    let mut before = Vec::new();
    push_length(&mut before, row_count as u64);
    push_length(&mut before, len as u64);
    (before, [0; SYNC_LEN])
}
