//! Whole-file compression (gzip, Zstandard, bzip2, xz), detected from the magic bytes of a file and
//! not from its name.

use std::io::{self, Read};

use serde::{Deserialize, Serialize};
use swath_common::interruption::check_interruption;

use super::source_file::SourceFile;

/// A larger text file in an archive is not decompressed into a temporary file.
const SEEKABLE_MEMBER_MAX_BYTES: u64 = 32 << 20;

/// How a file is compressed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum Compression {
    /// Uncompressed.
    #[default]
    None,
    /// gzip, also of several members (RFC 1952).
    Gzip,
    /// Zstandard (RFC 8878).
    Zstd,
    /// bzip2, also of several streams.
    Bzip2,
    /// xz.
    Xz,
    /// A large text file in a ZIP archive. The file decompresses itself, but like the others, it
    /// is read only from front to back.
    Zip,
}

impl Compression {
    /// Detects the compression from the magic bytes.
    pub fn detect(head: &[u8]) -> Self {
        match head {
            [0x1f, 0x8b, ..] => Compression::Gzip,
            [0x28, 0xb5, 0x2f, 0xfd, ..] => Compression::Zstd,
            [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => Compression::Zstd,
            [b'B', b'Z', b'h', b'1'..=b'9', 0x31, 0x41, 0x59, 0x26, ..] => Compression::Bzip2,
            // An empty stream has no block before its end marker.
            [b'B', b'Z', b'h', b'1'..=b'9', 0x17, 0x72, 0x45, 0x38, ..] => Compression::Bzip2,
            [0xfd, b'7', b'z', b'X', b'Z', 0x00, ..] => Compression::Xz,
            _ => Compression::None,
        }
    }

    /// The compression with which a text file is read, if this one was detected from its bytes.
    pub(super) fn for_text_file(self, file: &SourceFile) -> Self {
        let is_large =
            file.archive_entry().is_some_and(|entry| entry.len > SEEKABLE_MEMBER_MAX_BYTES);
        if self == Compression::None && is_large { Compression::Zip } else { self }
    }

    /// A file name without its compression extension, if it has one.
    pub fn strip_extension(name: &str) -> &str {
        [".gz", ".zst", ".bz2", ".xz"].iter().find_map(|end| name.strip_suffix(end)).unwrap_or(name)
    }

    /// How many bytes of a file are enough to decompress its first `text_len` bytes. Zstandard and
    /// bzip2 return nothing of a block before its end.
    pub fn stored_len_for(self, text_len: usize) -> usize {
        match self {
            Compression::None | Compression::Zip => text_len,
            Compression::Gzip | Compression::Xz | Compression::Zstd => 4 * text_len + (256 << 10),
            Compression::Bzip2 => 4 * text_len + (1 << 20),
        }
    }

    /// Decompresses a stream of bytes.
    ///
    /// # Errors
    /// When the decoder cannot be set up.
    pub fn decode(self, reader: Box<dyn Read + Send>) -> io::Result<Box<dyn Read + Send>> {
        let decoder: Box<dyn Read + Send> = match self {
            Compression::None | Compression::Zip => return Ok(reader),
            Compression::Gzip => Box::new(flate2::read::MultiGzDecoder::new(reader)),
            Compression::Zstd => Box::new(zstd::Decoder::new(reader)?),
            Compression::Bzip2 => Box::new(bzip2::read::MultiBzDecoder::new(reader)),
            Compression::Xz => Box::new(liblzma::read::XzDecoder::new_multi_decoder(reader)),
        };
        Ok(Box::new(Interruptible(decoder)))
    }
}

/// A decoder can return gigabytes between two reads of its file.
struct Interruptible(Box<dyn Read + Send>);

impl Read for Interruptible {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        check_interruption()?;
        self.0.read(buffer)
    }
}
