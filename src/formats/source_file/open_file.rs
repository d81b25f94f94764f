//! Positional reads of an open file, with the check that it has not changed since it was listed.

use std::io::{self, Read};
use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;
use parquet::file::reader::{ChunkReader, Length};
use swath_common::error::{Error, Place, Result};
use swath_common::interruption::check_interruption;
use swath_common::platform::files::{read_ahead, read_exact_at};
use swath_common::platform::identity::Inode;
use swath_common::platform::record_locks::SharedFile;
use swath_storage::object_store::{Object, ObjectReader};

use super::private_copy::PrivateCopy;
use super::{Backing, Identity, SourceFile};
use crate::sqlite::may_be_database;

/// A read of an object up to this length is usually followed by others nearby.
const SHORT_READ_LEN_MAX_BYTES: usize = 4 * 1024;
/// The number of bytes fetched for such a short read.
const WINDOW_LEN_BYTES: u64 = 256 * 1024;

/// A file that is open for reading at any offset.
#[derive(Debug)]
pub struct OpenFile {
    bytes: Handle,
    source: Arc<SourceFile>,
}

#[derive(Debug)]
enum Handle {
    Local(SharedFile),
    /// An object, and the bytes that were fetched for the last short read.
    Object(Arc<Object>, Mutex<ReadAheadWindow>),
    PrivateCopy(PrivateCopy),
}

/// A read-ahead buffer: bytes of an object and their offset.
#[derive(Debug, Default)]
struct ReadAheadWindow {
    start: u64,
    bytes: bytes::Bytes,
}

impl ReadAheadWindow {
    fn get(&self, offset: u64, len: usize) -> Option<&[u8]> {
        let at = usize::try_from(offset.checked_sub(self.start)?).ok()?;
        self.bytes.get(at..at.checked_add(len)?)
    }

    fn read(&mut self, object: &Arc<Object>, buffer: &mut [u8], offset: u64) -> Result<()> {
        let len = buffer.len();
        if self.get(offset, len).is_none() {
            if len > SHORT_READ_LEN_MAX_BYTES || object.has_block_at(offset) {
                return object.read_exact_at(buffer, offset);
            }
            // A short read is usually followed by a read of the next bytes.
            let end = object.len_bytes().min(offset.saturating_add(WINDOW_LEN_BYTES));
            let end = end.max(offset + len as u64);
            *self = ReadAheadWindow { start: offset, bytes: object.bytes(offset..end)? };
        }
        buffer.copy_from_slice(self.get(offset, len).unwrap_or_default());
        Ok(())
    }
}

impl SourceFile {
    /// Opens the file and checks that it is still the version that was listed. For an object, each
    /// read checks this instead.
    ///
    /// # Errors
    /// When it no longer exists, cannot be opened, or has changed.
    pub fn open(self: &Arc<Self>) -> Result<OpenFile> {
        let open = self.open_unchecked()?;
        open.verify()?;
        Ok(open)
    }

    /// Opens the file without checking its version. The caller must call [`OpenFile::verify`].
    pub(crate) fn open_unchecked(self: &Arc<Self>) -> Result<OpenFile> {
        check_interruption()?;
        let bytes = match &self.bytes {
            Backing::Local(path, sandbox) => {
                // A descriptor that is used again has not passed the check of this sandbox.
                let opened = if may_be_database(path) && sandbox.allows(path) {
                    SharedFile::open(path, || sandbox.open(path))
                } else {
                    sandbox.open(path).map(SharedFile::from)
                };
                Handle::Local(opened.map_err(|error| Error::io("open file", &self.name, &error))?)
            }
            Backing::Object(object) => Handle::Object(Arc::clone(object), Mutex::default()),
            Backing::PrivateCopy(bytes) => Handle::PrivateCopy(bytes.clone()),
            Backing::Member(member) => return member.decompressed(&self.name)?.open(),
            Backing::Stream(_) => {
                let message =
                    format!("{} is a stream and can only be read sequentially", self.name);
                return Err(Error::data(message).hint("save it to a file first"));
            }
        };
        Ok(OpenFile { bytes, source: Arc::clone(self) })
    }
}

impl OpenFile {
    /// A reader without read-ahead for a range, if this is an object that is not small.
    pub(crate) fn object_reader(&self, range: Range<u64>) -> Option<ObjectReader> {
        let object = self.source.as_object().filter(|_| !self.source.is_small())?;
        Some(ObjectReader::new(Arc::clone(object), range.start, range.start, range.end))
    }

    /// Fills `buffer` from `offset`.
    ///
    /// # Errors
    /// When the file is too short or the read fails.
    pub fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> Result<()> {
        check_interruption()?;
        let file = match &self.bytes {
            Handle::Local(file) => file,
            Handle::Object(object, window) => {
                let range = offset..offset.saturating_add(buffer.len() as u64);
                if let Some(bytes) = self.source.in_memory(&range) {
                    buffer.copy_from_slice(bytes);
                    return Ok(());
                }
                let mut window = window.lock();
                return window.read(object, buffer, offset);
            }
            Handle::PrivateCopy(bytes) => {
                let read = bytes.read_exact_at(buffer, offset);
                return read.map_err(|error| Error::io("read", &self.source.name, &error));
            }
        };
        read_exact_at(file, buffer, offset).map_err(|error| {
            if error.kind() == io::ErrorKind::UnexpectedEof {
                self.changed_error("it was truncated")
            } else {
                Error::io("read", &self.source.name, &error)
            }
        })
    }

    /// Advises the operating system that these ranges will be read soon.
    pub fn will_read(&self, ranges: &[Range<u64>]) {
        if let Handle::Local(file) = &self.bytes {
            ranges.iter().for_each(|range| read_ahead(file, range));
        }
    }

    /// Checks that the file is still the version that was listed.
    ///
    /// # Errors
    /// When its length, modification time or inode differ.
    pub fn verify(&self) -> Result<()> {
        let Handle::Local(file) = &self.bytes else { return Ok(()) };
        let metadata = file
            .metadata()
            .map_err(|error| Error::io("read file metadata", &self.source.name, &error))?;
        let now = Identity::new(&metadata, Inode::from_file(file, &metadata));
        if now == self.source.identity {
            return Ok(());
        }
        let then = self.source.identity;
        Err(self.changed_error(&if now.len != then.len {
            format!("its size changed from {} to {} bytes", then.len, now.len)
        } else {
            "it was modified or replaced".to_string()
        }))
    }

    fn changed_error(&self, how: &str) -> Error {
        Error::data(format!("the file changed while it was read: {how}"))
            .at(Place::file(&self.source.name))
            .hint("run the statement again once the file is complete")
            .transient()
    }
}

impl Length for OpenFile {
    fn len(&self) -> u64 {
        self.source.identity.len
    }
}

impl ChunkReader for OpenFile {
    type T = Box<dyn Read + Send>;

    fn get_read(&self, start: u64) -> parquet::errors::Result<Self::T> {
        Ok(self.source.read_range(start, self.len())?)
    }

    fn get_bytes(&self, start: u64, len: usize) -> parquet::errors::Result<bytes::Bytes> {
        let mut buffer = vec![0; len];
        self.read_exact_at(&mut buffer, start)?;
        Ok(buffer.into())
    }
}
