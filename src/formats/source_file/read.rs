//! Samples and sequential reads of a file, whatever stores its bytes.

use std::io::{self, Read};
use std::ops::Range;
use std::sync::Arc;

use swath_common::error::{Error, Result};
use swath_storage::object_store::{Lease, ObjectReader};

use super::{Backing, OpenFile, SourceFile};

/// A read of the start of a longer object is rounded up to the sample of plain or of compressed
/// text, so that detection and inspection share a request.
const OBJECT_HEAD_LENS_BYTES: [u64; 2] = [64 * 1024 + 1, 260 * 1024];

impl SourceFile {
    /// Returns up to `len_max` bytes from the start.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn head(self: &Arc<Self>, len_max: usize) -> Result<Vec<u8>> {
        match &self.bytes {
            Backing::Stream(_) | Backing::Member(_) => {
                let (len, mut head) = (len_max as u64, Vec::new());
                let read = self.read_range(0, len)?.take(len).read_to_end(&mut head);
                read.map_err(|error| Error::io("read", &self.name, &error))?;
                Ok(head)
            }
            Backing::Local(..) | Backing::Object(_) | Backing::PrivateCopy(_) => {
                let len = len_max.min(usize::try_from(self.identity.len).unwrap_or(len_max));
                let mut head = vec![0; len];
                self.read_at(&mut head, 0)?;
                Ok(head)
            }
        }
    }

    /// Fills `buffer` from `offset`. An object caches these bytes as a sample.
    ///
    /// # Errors
    /// When the file cannot be opened or is too short.
    pub fn read_at(self: &Arc<Self>, buffer: &mut [u8], offset: u64) -> Result<()> {
        let part = self
            .load_if_small()?
            .and_then(|small| small.get(usize::try_from(offset).ok()?..)?.get(..buffer.len()));
        match part {
            Some(part) => buffer.copy_from_slice(part),
            None => {
                let end = offset.saturating_add(buffer.len() as u64);
                let head_len = OBJECT_HEAD_LENS_BYTES.into_iter().find(|len| end <= *len);
                let _lease = self.prefetch_sample(offset..head_len.unwrap_or(end));
                self.open()?.read_exact_at(buffer, offset)?;
            }
        }
        Ok(())
    }

    /// Starts to fetch a range of an object that inspection will read, and caches it for the scan.
    pub(crate) fn prefetch_sample(&self, range: Range<u64>) -> Option<Lease> {
        let object = self.as_object().filter(|_| self.small.get().is_none())?;
        Some(object.prefetch_sample(range))
    }

    /// Reads from the start, probably `likely_len` bytes. An object caches them for the scan.
    ///
    /// # Errors
    /// As [`SourceFile::read_range`].
    pub(crate) fn read_sample(self: &Arc<Self>, likely_len: u64) -> Result<Box<dyn Read + Send>> {
        match self.as_object().filter(|_| !self.is_small()) {
            Some(object) => Ok(Box::new(ObjectReader::sampling(Arc::clone(object), likely_len))),
            None => self.read_all(),
        }
    }

    /// Reads the bytes in `start..end` sequentially, or all bytes of a stream.
    ///
    /// # Errors
    /// When the file cannot be opened.
    pub fn read_range(self: &Arc<Self>, start: u64, end: u64) -> Result<Box<dyn Read + Send>> {
        self.read_split(start, end, end)
    }

    /// Reads the bytes in `start..end` sequentially. The caller expects to stop soon after
    /// `likely_end`, which limits read-ahead.
    ///
    /// # Errors
    /// As [`SourceFile::read_range`].
    pub fn read_split(
        self: &Arc<Self>,
        start: u64,
        likely_end: u64,
        end: u64,
    ) -> Result<Box<dyn Read + Send>> {
        match &self.bytes {
            Backing::Stream(stream) => Ok(stream.reader(&self.name)),
            _ if self.is_small() && self.load_if_small()?.is_some() => {
                let file = Arc::clone(self);
                Ok(Box::new(CachedReader { file, position: start, end }))
            }
            Backing::Object(object) => {
                let object = Arc::clone(object);
                Ok(Box::new(ObjectReader::new(object, start, likely_end, end)))
            }
            Backing::Member(member) => {
                let reader = member.read_from(&self.name, start, likely_end)?;
                Ok(Box::new(reader.take(end.saturating_sub(start))))
            }
            Backing::Local(..) | Backing::PrivateCopy(_) => {
                let file = self.open()?;
                Ok(Box::new(RangeReader { file, position: start, end }))
            }
        }
    }

    /// Reads all bytes sequentially.
    ///
    /// # Errors
    /// As [`SourceFile::read_range`].
    pub fn read_all(self: &Arc<Self>) -> Result<Box<dyn Read + Send>> {
        self.read_range(0, self.identity.len)
    }
}

/// Reads a range of a small file.
struct CachedReader {
    file: Arc<SourceFile>,
    position: u64,
    end: u64,
}

impl Read for CachedReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = (self.end.saturating_sub(self.position) as usize).min(buffer.len());
        self.file.read_at(&mut buffer[..count], self.position)?;
        self.position += count as u64;
        Ok(count)
    }
}

/// Reads a range of a file sequentially and checks the identity after each read.
struct RangeReader {
    file: OpenFile,
    position: u64,
    end: u64,
}

impl Read for RangeReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if buffer.is_empty() {
            return Ok(0);
        }
        let remaining = usize::try_from(self.end - self.position).unwrap_or(usize::MAX);
        let count = remaining.min(buffer.len());
        self.file.read_exact_at(&mut buffer[..count], self.position)?;
        // Verifying after the read detects any write that preceded it.
        self.file.verify()?;
        self.position += count as u64;
        Ok(count)
    }
}
