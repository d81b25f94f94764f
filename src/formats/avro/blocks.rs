//! Chunks of the blocks of an Avro file, and the uncompressed files that `arrow-avro` gets.

use std::fmt::Display;
use std::io::{BufRead, ErrorKind};

use datafusion::arrow::error::ArrowError;
use swath_common::error::{Error, ErrorCode};
use swath_storage::avro_blocks::{Blocks, SYNC_LEN};

use super::{INVALID, MAGIC};

/// Blocks are decoded together until they have this many bytes.
const CHUNK_LEN_BYTES: usize = 4 << 20;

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

/// The next blocks, with at least `row_count` records unless they are long or the last.
pub(super) fn read_chunk(
    blocks: &mut Blocks<impl BufRead>,
    row_count: usize,
) -> Result<Option<Chunk>, ArrowError> {
    let mut chunk = Chunk { offset: blocks.offset(), row_count: 0, bytes: Vec::new() };
    while chunk.row_count < row_count && chunk.bytes.len() < CHUNK_LEN_BYTES {
        let offset = blocks.offset();
        match blocks.append_block(&mut chunk.bytes) {
            Ok(Some(count)) => chunk.row_count += count,
            Ok(None) => break,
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
