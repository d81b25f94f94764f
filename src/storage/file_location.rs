//! The files that the log of a table names, on a local disk or in an object store.

use std::io::{self, Read, Seek, SeekFrom};
use std::ops::Range;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use swath_common::error::{Error, Result};

use super::object_store::Objects;
use super::sandbox::Sandbox;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FileLocation {
    Local(PathBuf),
    /// A URL whose key is not percent-encoded.
    Object(String),
}

impl FileLocation {
    /// Reads the file, or a range of it; `None` if it does not exist.
    pub(crate) fn read(
        &self,
        range: Option<Range<u64>>,
        objects: &Objects,
        sandbox: &Sandbox,
    ) -> Result<Option<Bytes>> {
        match self {
            FileLocation::Object(url) => objects.get_bytes(url, range),
            FileLocation::Local(path) => {
                sandbox.check(path)?;
                match read_local(path, range, sandbox) {
                    Ok(bytes) => Ok(Some(bytes)),
                    Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
                    Err(error) => Err(Error::io("read", &path.display().to_string(), &error)),
                }
            }
        }
    }
}

fn read_local(path: &Path, range: Option<Range<u64>>, sandbox: &Sandbox) -> io::Result<Bytes> {
    // A device or a pipe may never end.
    if !path.metadata()?.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    let (mut file, mut bytes) = (sandbox.open(path)?, Vec::new());
    match range {
        Some(range) => {
            file.seek(SeekFrom::Start(range.start))?;
            file.take(range.end.saturating_sub(range.start)).read_to_end(&mut bytes)?
        }
        None => file.read_to_end(&mut bytes)?,
    };
    Ok(bytes.into())
}
