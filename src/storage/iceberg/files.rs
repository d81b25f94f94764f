//! The paths in Iceberg metadata, which are absolute and not percent-encoded.
//!
//! A table that was copied or moved still names the location where it was written. Paths below that
//! location are read below the directory in which the metadata was found.
//!
//! That does not apply to a table from a catalog, or to one whose `write.metadata.path` is not the
//! default. A table in an object store cannot name local files.

use std::ops::Range;

use bytes::Bytes;
use parking_lot::Mutex;
use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_common::platform::paths::has_drive;

use super::invalid;
use crate::file_location::FileLocation;
use crate::object_store::{Objects, is_url, shown};
use crate::sandbox::Sandbox;

/// Opens the files of one table.
#[derive(Debug)]
pub struct TableFiles {
    pub(super) objects: Objects,
    pub(super) sandbox: Sandbox,
    /// Stores with the credentials that a catalog has vended for a prefix.
    pub(super) vended: Mutex<Vec<(String, Objects)>>,
    /// Whether the catalog expects to sign each request. The user's credentials are tried instead.
    pub(super) expects_remote_signing: bool,
    /// Whether the table is in an object store, and so must not name local files.
    pub is_remote: bool,
    /// The directory that the metadata names, and the one in which the table is now.
    pub(super) moved: Option<(String, String)>,
}

impl TableFiles {
    pub(super) fn new(location: &str, objects: &Objects, sandbox: &Sandbox) -> Self {
        let (objects, sandbox, is_remote) = (objects.clone(), sandbox.clone(), is_url(location));
        TableFiles {
            objects,
            sandbox,
            vended: Mutex::default(),
            expects_remote_signing: false,
            is_remote,
            moved: None,
        }
    }

    /// Where a file is now, and the name by which the user knows it.
    pub fn locate(&self, path: &str) -> Result<(FileLocation, String)> {
        let moved = self.moved.as_ref();
        let relocated =
            moved.and_then(|(old, new)| Some(format!("{new}/{}", path_below(path, old)?)));
        let path = relocated.as_deref().unwrap_or_else(|| without_file_scheme(path));
        if is_url(path) {
            return Ok((FileLocation::Object(path.to_string()), shown(path)));
        }
        if self.is_remote {
            return Err(invalid(path, "a table in an object store names a local file"));
        }
        self.sandbox.check(path.as_ref())?;
        Ok((FileLocation::Local(path.into()), path.to_string()))
    }

    /// The stores with the credentials for a file.
    pub fn objects_for(&self, location: &FileLocation) -> Objects {
        let FileLocation::Object(url) = location else { return self.objects.clone() };
        let vended = self.vended.lock();
        let matching = vended.iter().filter(|(prefix, _)| url.starts_with(prefix));
        let longest = matching.max_by_key(|(prefix, _)| prefix.len());
        longest.map_or(&self.objects, |(_, stores)| stores).clone()
    }

    /// The contents and the name of a file; `None` if it does not exist.
    pub(super) fn try_read(
        &self,
        path: &str,
        range: Option<Range<u64>>,
    ) -> Result<(Option<Bytes>, String)> {
        let (location, name) = self.locate(path)?;
        match location.read(range, &self.objects_for(&location), &self.sandbox) {
            Err(error) if self.expects_remote_signing && error.code() == ErrorCode::InsufficientPrivilege => {
                Err(error.hint("the catalog expects remote signing, which is not supported; let it vend credentials, or use your own"))
            }
            bytes => Ok((bytes?, name)),
        }
    }

    pub(super) fn read(&self, path: &str, range: Option<Range<u64>>) -> Result<(Bytes, String)> {
        let (bytes, name) = self.try_read(path, range)?;
        Ok((bytes.ok_or_else(|| Self::missing_file(&name))?, name))
    }

    pub fn missing_file(name: &str) -> Error {
        Error::data("a file of the Iceberg table is missing")
            .with_code(ErrorCode::UndefinedFile)
            .at(Place::file(name))
            .hint("expiring a snapshot deletes its files; otherwise, the table is incomplete")
    }
}

/// A local path for `file:/a`, `file:///a` and `file://relative`. Anything else stays as it is.
fn without_file_scheme(path: &str) -> &str {
    let Some(rest) = path.strip_prefix("file:") else { return path };
    let rest = rest.strip_prefix("//").unwrap_or(rest);
    rest.strip_prefix('/').filter(|rest| has_drive(rest)).unwrap_or(rest)
}

/// The rest of a path below a directory. Schemes are ignored, because they have aliases.
pub(super) fn path_below<'a>(path: &'a str, directory: &str) -> Option<&'a str> {
    fn strip_scheme(path: &str) -> &str {
        let path = without_file_scheme(path);
        path.split_once("://").map_or(path, |(_, rest)| rest).trim_start_matches("./")
    }
    let rest = strip_scheme(path).strip_prefix(strip_scheme(directory).trim_end_matches('/'))?;
    Some(rest.strip_prefix('/')?.trim_start_matches('/'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_below_its_directory_under_any_scheme() {
        for (path, directory, rest) in [
            ("file:/w/t/data/a b%20.parquet", "file:///w/t", Some("data/a b%20.parquet")),
            ("/w/t/data/a", "file:/w/t/", Some("data/a")),
            ("s3a://b/t//data/a", "s3://b/t", Some("data/a")),
            ("w/t/data/a", "./w/t", Some("data/a")),
            ("s3://b/t2/data/a", "s3://b/t", None),
            ("s3://c/t/data/a", "s3://b/t", None),
        ] {
            assert_eq!(path_below(path, directory), rest, "{path}");
        }
    }
}
