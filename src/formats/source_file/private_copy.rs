//! Temporary copies, which make streams and compressed members of archives seekable.

use std::fs::File;
use std::io::{self, Read};
use std::sync::Arc;

use swath_common::error::{Error, Result};
use swath_common::platform::files::read_exact_at;

use super::SourceFile;

/// The buffer through which a temporary copy is written.
const SPOOL_BUFFER_BYTES: usize = 1024 * 1024;
/// A longer copy of a member of an archive is written to a temporary file.
pub(crate) const SPOOL_MEMORY_MAX_BYTES: u64 = 1 << 20;

/// Bytes without a path, which are not checked for changes.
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
        Ok(SourceFile::from_temporary(name.to_string(), Arc::new(file), len))
    }
}
