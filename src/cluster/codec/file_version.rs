//! File versions: the check that an executor reads the same file that the client planned with.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use swath_common::error::{Error, ErrorCode, Place};
use swath_formats::archive::Entry as ArchiveEntry;
use swath_formats::source_file::SourceFile;
use swath_storage::object_store::is_same_version;

use crate::executor::state::ExecutorState;

/// The identity of a file, as the client saw it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FileVersion {
    /// The name shown to the user.
    pub(crate) name: String,
    /// The absolute path or URL.
    pub(crate) address: String,
    /// The size in bytes.
    pub(crate) len: u64,
    /// The modification time, in nanoseconds since the Unix epoch.
    pub(crate) modified_ns: i128,
    /// Whether the file is in an object store.
    pub(crate) is_object: bool,
    /// The version tag of the object, if the store reports one.
    pub(crate) tag: Option<String>,
    /// The members that lead from the file at `address` to the data, if that is in an archive.
    entries: Vec<ArchiveEntry>,
}

impl FileVersion {
    /// Returns `None` for a file that only this process can read.
    pub(crate) fn from_file(file: &SourceFile) -> Option<Self> {
        let (name, entries) = (file.name.clone(), file.archive_entries());
        let file = file.outermost();
        Some(FileVersion {
            name,
            entries,
            address: file.address()?,
            len: file.identity.len,
            modified_ns: file.identity.modified_ns,
            is_object: file.as_object().is_some(),
            tag: file.as_object().and_then(|object| object.tag()).map(str::to_string),
        })
    }

    /// Finds the same file on an executor.
    ///
    /// # Errors
    /// When it is missing or is a different version.
    pub(crate) fn resolve(
        &self,
        executor: &ExecutorState,
    ) -> swath_common::error::Result<SourceFile> {
        let file = match self.is_object {
            true => self.find_object(executor)?,
            false => self.find_local(executor)?,
        };
        // Local files have no tag.
        let tag = file.as_object().and_then(|object| object.tag());
        let expected = (self.tag.as_deref(), self.modified_ns);
        let is_same = is_same_version(expected, (tag, file.identity.modified_ns));
        let difference = if file.identity.len != self.len {
            format!("{} bytes on the executor, {} bytes on the client", file.identity.len, self.len)
        } else if !is_same {
            "the modification time differs".to_string()
        } else {
            return Ok(self.enter_archives(file));
        };
        let message = format!(
            "executor {} sees a different version of {}: {difference}",
            executor.name, self.address
        );
        let error = Error::data(message).at(Place::file(&self.name)).transient();
        Err(error.hint(match self.is_object {
            true => "run the statement again once the object is complete",
            false => {
                "copies must be identical, including their modification time (cp -p, rsync -t)"
            }
        }))
    }

    /// Like [`Self::resolve`], without a request for an object whose reads check its version.
    pub(crate) fn assume(
        &self,
        executor: &ExecutorState,
    ) -> swath_common::error::Result<SourceFile> {
        let (objects, url) = (&executor.storage.objects, &self.address);
        let assume = |tag: &String| objects.assume(url, self.len, self.modified_ns, tag).ok()?;
        match self
            .tag
            .as_ref()
            .filter(|_| executor.storage.sandbox.check_url(url).is_ok())
            .and_then(assume)
        {
            Some(object) => Ok(self.enter_archives(SourceFile::object(object))),
            None => self.resolve(executor),
        }
    }

    fn enter_archives(&self, outermost: SourceFile) -> SourceFile {
        let enter = |archive, entry: &ArchiveEntry| {
            SourceFile::member(Arc::new(archive), self.name.clone(), *entry)
        };
        self.entries.iter().fold(outermost, enter)
    }

    fn find_local(&self, executor: &ExecutorState) -> swath_common::error::Result<SourceFile> {
        executor.storage.sandbox.check(self.address.as_ref())?;
        let metadata = std::fs::metadata(&self.address).map_err(|error| {
            Error::data(format!(
                "executor {} cannot access {}: {error}",
                executor.name, self.address
            ))
            .with_code(ErrorCode::IoError)
            .at(Place::file(&self.name))
            .hint("executors read the same paths as the client: share the directory with them")
        })?;
        let path = self.address.clone().into();
        Ok(SourceFile::within(executor.storage.sandbox.clone(), self.name.clone(), path, &metadata))
    }

    fn find_object(&self, executor: &ExecutorState) -> swath_common::error::Result<SourceFile> {
        executor.storage.sandbox.check_url(&self.address)?;
        let access_error = |cause: &str| {
            Error::data(format!(
                "executor {} cannot access {}: {cause}",
                executor.name, self.address
            ))
            .with_code(ErrorCode::IoError)
            .at(Place::file(&self.name))
            .hint("executors read object store credentials from their own environment")
        };
        match executor.storage.objects.find(&self.address) {
            Ok(Some(object)) => Ok(SourceFile::object(object)),
            Ok(None) => Err(access_error("the object does not exist")),
            Err(error) => Err(access_error(error.message())
                .hint("set the same environment variables on the executors as on the client")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_and_changed_files_are_reported() {
        let dir = tempfile::tempdir().expect("dir");
        let path = dir.path().join("a.csv");
        std::fs::write(&path, "x\n1\n").expect("written");
        let metadata = std::fs::metadata(&path).expect("metadata");
        let version = FileVersion::from_file(&SourceFile::local("a.csv", path.clone(), &metadata))
            .expect("a file");
        let executor = ExecutorState { name: "7".into(), ..ExecutorState::default() };
        assert!(version.resolve(&executor).is_ok());
        let other = FileVersion { modified_ns: version.modified_ns + 1, ..version.clone() };
        let error =
            other.resolve(&executor).expect_err("a different modification time").to_string();
        assert!(error.contains("executor 7 sees a different version of"), "{error}");
        std::fs::write(&path, "x\n1\n2\n").expect("written");
        let error = version.resolve(&executor).expect_err("a different size").to_string();
        assert!(error.contains("6 bytes on the executor, 4 bytes on the client"), "{error}");
        std::fs::remove_file(&path).expect("removed");
        let error = version.resolve(&executor).expect_err("gone").to_string();
        assert!(error.contains("executor 7 cannot access") && error.contains("a.csv"), "{error}");
    }
}
