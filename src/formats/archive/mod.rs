//! ZIP archives: the members of an archive become source files that any format can read.
//!
//! ```text
//! directory   the names and positions of the members, from the central directory
//! member      decompression of one member, with its length and checksum verified
//! ```
//!
//! Invariant: a member never produces more bytes than the directory declares, so limits that are
//! checked against the directory hold even if it is wrong.

mod directory;
mod member;

pub use directory::Directory;
pub(crate) use member::Member;
use serde::{Deserialize, Serialize};
use swath_common::error::{Error, ErrorCode, Place};

/// The first bytes of the header of a member.
const SIGNATURE: &[u8] = b"PK\x03\x04";

/// The position of a member in its archive, and what it must decompress to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Entry {
    header_start: u64,
    compressed_len: u64,
    /// The length after decompression.
    pub len: u64,
    /// The checksum after decompression.
    pub crc32: u32,
}

/// Whether the first bytes of a file are those of an archive: of one with members, of an empty one,
/// or of one that was prepared for splitting.
pub fn is_archive(head: &[u8]) -> bool {
    [SIGNATURE, b"PK\x05\x06", b"PK\x07\x08"].iter().any(|start| head.starts_with(start))
}

fn corrupt(name: &str, cause: impl std::fmt::Display) -> Error {
    Error::data(format!("truncated or invalid ZIP archive: {cause}"))
        .with_code(ErrorCode::BadFileFormat)
        .at(Place::file(name))
        .hint("check that the archive was downloaded or copied completely")
}
