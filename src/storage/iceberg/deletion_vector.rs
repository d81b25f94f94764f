//! Deletion vectors: the deleted positions of one data file, as a blob in a Puffin file.
//!
//! ```text
//! length (4 bytes, big-endian) | magic | 64-bit Roaring bitmap | CRC-32 (4 bytes, big-endian)
//! ```

use std::ops::Range;

use roaring::RoaringTreemap;
use swath_common::error::Result;

use super::{ContentFile, TableState, invalid};

const MAGIC: [u8; 4] = [0xd1, 0xd3, 0x39, 0x64];

impl TableState {
    /// Reads the vector at `range` of a delete file.
    pub fn read_deletion_vector(
        &self,
        file: &ContentFile,
        range: Range<u64>,
    ) -> Result<RoaringTreemap> {
        let (blob, name) = self.files.read(&file.path, Some(range))?;
        let rows = decode(&blob).ok_or_else(|| invalid(&name, "malformed deletion vector"))?;
        if rows.len() != file.row_count {
            let (found, declared) = (rows.len(), file.row_count);
            let reason = format!("a deletion vector has {found} rows instead of {declared}");
            return Err(invalid(&name, reason));
        }
        Ok(rows)
    }
}

fn decode(blob: &[u8]) -> Option<RoaringTreemap> {
    let (len, rest) = blob.split_first_chunk::<4>()?;
    let (body, checksum) = rest.split_last_chunk::<4>()?;
    let is_intact = u32::from_be_bytes(*len) as usize == body.len()
        && u32::from_be_bytes(*checksum) == crc32fast::hash(body);
    RoaringTreemap::deserialize_from(body.strip_prefix(&MAGIC).filter(|_| is_intact)?).ok()
}
