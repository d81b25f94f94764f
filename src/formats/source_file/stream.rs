//! Streams, which can be read only once, and the temporary copies that make them seekable.

use std::fs::File;
use std::io::{self, Read};
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use swath_common::error::{Error, Result};
use swath_common::platform::files::read_exact_at;

use super::{Backing, SourceFile};

/// The buffer through which a temporary copy is written.
const SPOOL_BUFFER_BYTES: usize = 1024 * 1024;
/// A longer copy of a stream or of a member of an archive is written to a temporary file.
pub(crate) const SPOOL_MEMORY_MAX_BYTES: u64 = 1 << 20;
/// The length of the magic bytes that identify a container format.
const SIGNATURE_LEN_BYTES: usize = 4;

/// Input that can be read only once. Its start is buffered for sniffing and replayed to the reader.
pub struct StreamSource {
    state: Mutex<StreamState>,
    /// A copy of the whole stream, if one was needed. A statement may list the stream more than
    /// once.
    pub(super) copy: OnceLock<Arc<SourceFile>>,
}

struct StreamState {
    head: Vec<u8>,
    rest: Option<Box<dyn Read + Send>>,
}

impl std::fmt::Debug for StreamSource {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("StreamSource")
    }
}

impl StreamSource {
    /// Wraps a reader.
    pub fn new(reader: Box<dyn Read + Send>) -> Self {
        let state = Mutex::new(StreamState { head: Vec::new(), rest: Some(reader) });
        StreamSource { state, copy: OnceLock::new() }
    }

    /// Whether a reader has taken the stream, and there is no copy from which to read it again.
    pub fn is_consumed(&self) -> bool {
        self.copy.get().is_none() && self.state.lock().rest.is_none()
    }

    pub(super) fn head(&self, len_max: usize) -> io::Result<Vec<u8>> {
        let mut state = self.state.lock();
        let missing = len_max.saturating_sub(state.head.len()) as u64;
        let StreamState { head, rest } = &mut *state;
        let Some(rest) = rest else {
            return Err(io::Error::other("the stream has already been consumed"));
        };
        rest.take(missing).read_to_end(head)?;
        Ok(head[..len_max.min(head.len())].to_vec())
    }

    pub(super) fn take(&self) -> Option<Box<dyn Read + Send>> {
        let mut state = self.state.lock();
        let rest = state.rest.take()?;
        Some(Box::new(io::Cursor::new(std::mem::take(&mut state.head)).chain(rest)))
    }
}

/// A copy that only this process can access, so it cannot change.
#[derive(Debug, Clone)]
pub(super) enum PrivateCopy {
    Memory(bytes::Bytes),
    Temporary(Arc<File>),
}

impl PrivateCopy {
    pub(super) fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        match self {
            PrivateCopy::Memory(bytes) => {
                let rest = usize::try_from(offset).ok().and_then(|start| bytes.get(start..));
                rest.unwrap_or_default().read_exact(buffer)
            }
            PrivateCopy::Temporary(file) => read_exact_at(file, buffer, offset),
        }
    }
}

impl SourceFile {
    /// Copies all bytes of a reader into memory or, if they are too many, into a temporary file.
    ///
    /// # Errors
    /// When the reader fails or the temporary file cannot be written.
    pub(crate) fn spool(name: &str, mut reader: impl Read) -> Result<Arc<Self>> {
        let fail = |error: io::Error| Error::io("create a temporary copy", name, &error);
        let mut head = Vec::new();
        reader.by_ref().take(SPOOL_MEMORY_MAX_BYTES + 1).read_to_end(&mut head).map_err(fail)?;
        if head.len() as u64 <= SPOOL_MEMORY_MAX_BYTES {
            head.shrink_to_fit();
            return Ok(SourceFile::from_bytes(name.to_string(), head.into()));
        }
        let file = tempfile::tempfile().map_err(fail)?;
        let mut writer = io::BufWriter::with_capacity(SPOOL_BUFFER_BYTES, file);
        let len = io::copy(&mut head.as_slice().chain(reader), &mut writer).map_err(fail)?;
        let file = writer.into_inner().map_err(|error| fail(error.into_error()))?;
        Ok(SourceFile::from_private_copy(
            name.to_string(),
            len,
            PrivateCopy::Temporary(Arc::new(file)),
        ))
    }

    /// Returns this file if its first bytes pass `test`. A stream that passes is copied, so that it
    /// becomes seekable.
    ///
    /// # Errors
    /// When the stream cannot be copied. Other errors are left to the reader of the file.
    pub fn seekable_if(self: &Arc<Self>, test: fn(&[u8]) -> bool) -> Result<Option<Arc<Self>>> {
        let passes =
            |file: &Arc<Self>| file.head(SIGNATURE_LEN_BYTES).is_ok_and(|head| test(&head));
        let Backing::Stream(stream) = &self.bytes else {
            return Ok(passes(self).then(|| Arc::clone(self)));
        };
        if stream.copy.get().is_none() && passes(self) {
            let _ = stream.copy.set(SourceFile::spool(&self.name, self.read_all()?)?);
        }
        Ok(stream.copy.get().filter(|copy| passes(copy)).cloned())
    }

    /// Copies a stream that has not been read yet, so that it can be read more than once.
    ///
    /// # Errors
    /// When the stream cannot be copied.
    pub(crate) fn make_repeatable(self: &Arc<Self>) -> Result<()> {
        if self.is_stream() {
            self.seekable_if(|_| true)?;
        }
        Ok(())
    }
}
