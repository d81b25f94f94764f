//! The spool of a stream: the bytes that have been read, in memory and then in a temporary file.
//!
//! Most statements never read it, so it must not fail them. It is discarded if it exceeds its limit
//! or cannot be written.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use swath_common::error::Result;
use swath_common::platform::files::{available_bytes, read_exact_at, write_all_at};
use swath_common::units::format_bytes;

use super::private_copy::PrivateCopy;

/// A longer spool moves to a temporary file.
const MEMORY_MAX_BYTES: u64 = 8 << 20;
/// The limit of [`Retention::Start`].
const START_LEN_MAX_BYTES: u64 = 256 << 20;
/// The limit of [`Retention::Bounded`].
const LEN_MAX_BYTES: u64 = 16 << 30;
/// Both take at most the free disk space divided by this, which leaves room for spills and results.
const DISK_PART: u64 = 4;

/// How much of a stream is worth keeping.
#[derive(Debug, Clone, Copy)]
pub(super) enum Retention {
    /// The statement returns rows while it reads, and may do so forever.
    Start,
    /// The statement may restart until the stream has ended.
    Bounded,
    /// The stream cannot be read without a copy.
    All,
}

pub(super) struct Spool {
    bytes: Bytes,
    /// How much of the stream has been read, even if it was discarded.
    pub(super) len: u64,
    /// Set once the stream has ended or failed.
    pub(super) end: Option<Result<()>>,
    pub(super) retention: Retention,
    directory: Option<PathBuf>,
    disk_len_max: u64,
}

enum Bytes {
    Memory(Vec<u8>),
    File(Arc<File>),
    /// With the cause.
    Discarded(String),
}

impl Default for Spool {
    fn default() -> Self {
        Spool {
            bytes: Bytes::Memory(Vec::new()),
            len: 0,
            end: None,
            retention: Retention::Bounded,
            directory: None,
            disk_len_max: u64::MAX,
        }
    }
}

impl Spool {
    /// A complete spool.
    pub(super) fn from_file(file: File, len: u64) -> Self {
        Spool { bytes: Bytes::File(Arc::new(file)), len, end: Some(Ok(())), ..Spool::default() }
    }

    /// Sets the limits for a statement that is about to be planned.
    pub(super) fn prepare(&mut self, directory: &Path) {
        self.retention = Retention::Bounded;
        if matches!(self.bytes, Bytes::Memory(_)) {
            let share = available_bytes(directory).map_or(u64::MAX, |len| len / DISK_PART);
            self.disk_len_max = share.max(MEMORY_MAX_BYTES);
            self.directory = Some(directory.to_path_buf());
        }
    }

    pub(super) fn is_discarded(&self) -> bool {
        matches!(self.bytes, Bytes::Discarded(_))
    }

    fn len_max(&self) -> u64 {
        match self.retention {
            Retention::Start => START_LEN_MAX_BYTES.min(self.disk_len_max),
            Retention::Bounded => LEN_MAX_BYTES.min(self.disk_len_max),
            Retention::All => u64::MAX,
        }
    }

    /// How many more bytes it can keep.
    pub(super) fn room(&self) -> u64 {
        if self.is_discarded() { 0 } else { self.len_max().saturating_sub(self.len) }
    }

    pub(super) fn append(&mut self, more: &[u8]) {
        self.len += more.len() as u64;
        if let Err(cause) = self.store(more) {
            self.bytes = Bytes::Discarded(cause.to_string());
        }
    }

    fn store(&mut self, more: &[u8]) -> io::Result<()> {
        let (len, len_max) = (self.len, self.len_max());
        match &mut self.bytes {
            Bytes::Discarded(_) => {}
            _ if len > len_max => {
                return Err(io::Error::other(format!(
                    "it is longer than {}",
                    format_bytes(len_max)
                )));
            }
            Bytes::Memory(bytes) if len <= MEMORY_MAX_BYTES => bytes.extend_from_slice(more),
            Bytes::Memory(bytes) => {
                let directory = self.directory.as_ref();
                let mut file = directory.map_or_else(tempfile::tempfile, tempfile::tempfile_in)?;
                file.write_all(bytes)?;
                file.write_all(more)?;
                self.bytes = Bytes::File(Arc::new(file));
            }
            Bytes::File(file) => write_all_at(file, more, len - more.len() as u64)?,
        }
        Ok(())
    }

    /// Reads from an offset that is less than the length.
    pub(super) fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        let count = (self.len - offset).min(buffer.len() as u64) as usize;
        let buffer = &mut buffer[..count];
        match &self.bytes {
            Bytes::Memory(bytes) => buffer.copy_from_slice(&bytes[offset as usize..][..count]),
            Bytes::File(file) => read_exact_at(file, buffer, offset)?,
            Bytes::Discarded(cause) => return Err(io::Error::other(cause.clone())),
        }
        Ok(count)
    }

    pub(super) fn to_copy(&self) -> io::Result<PrivateCopy> {
        match &self.bytes {
            Bytes::Memory(bytes) => Ok(PrivateCopy::Memory(bytes.clone().into())),
            Bytes::File(file) => Ok(PrivateCopy::Temporary(Arc::clone(file))),
            Bytes::Discarded(cause) => Err(io::Error::other(cause.clone())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_required_spool_exceeds_its_limit() {
        for retention in [Retention::Start, Retention::Bounded, Retention::All] {
            let mut spool = Spool { retention, disk_len_max: 4, ..Spool::default() };
            spool.append(b"abcd");
            assert!(!spool.is_discarded());
            spool.append(b"e");
            assert_eq!(spool.to_copy().is_ok(), matches!(retention, Retention::All));
        }
    }
}
