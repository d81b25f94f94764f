//! Object uploads: a single PUT or a multipart upload, so that an object appears complete or not at
//! all.
//!
//! If the object may not be replaced, a single PUT is conditional, so only one of two concurrent
//! writers succeeds. A multipart upload, or a store without conditional writes, checks just before
//! it publishes the object. That needs read permission, and misses an object created in between.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::sync::Arc;

use bytes::Bytes;
use object_store::path::Path;
use object_store::{MultipartUpload, ObjectStore, ObjectStoreExt, PutMode, PutPayload};
use swath_common::commit_point::CommitPoint;
use swath_common::error::{Error, ErrorCode, Place, Result};
use tokio::task::JoinSet;

use super::{Action, Objects, failed, is_unsupported, shown};

/// The largest single PUT, and the smallest part.
const PART_LEN_MIN_BYTES: u64 = 16 << 20;
/// The most parts that S3 and Google Cloud Storage accept for one object.
const PART_COUNT_MAX: u64 = 10_000;
/// How many parts are uploaded concurrently.
const CONCURRENT_PARTS_MAX: usize = 4;

impl Objects {
    /// Uploads a file atomically: readers see either the whole new object or the previous one.
    ///
    /// # Errors
    /// When the file cannot be read, a request fails or is denied, the object exists and may not be
    /// replaced, or the statement is canceled.
    pub fn upload(
        &self,
        url: &str,
        mut file: File,
        may_replace: bool,
        commit_point: &CommitPoint,
    ) -> Result<()> {
        let (store, path) = self.resolve(url)?;
        let len = file.seek(SeekFrom::End(0)).map_err(|error| unreadable(url, &error))?;
        file.rewind().map_err(|error| unreadable(url, &error))?;
        let (url, commit_point) = (url.to_string(), commit_point.clone());
        let upload = Upload { store, path, url, file, len, may_replace, commit_point };
        self.wait(async move {
            if len <= PART_LEN_MIN_BYTES {
                upload.put().await
            } else {
                upload.put_multipart().await
            }
        })?
    }

    /// Copies an object within its bucket. Its bytes stay in the store.
    ///
    /// # Errors
    /// When a request fails or is denied, or the copy exists and may not be replaced.
    pub fn copy_object(&self, from: &str, to: &str, may_replace: bool) -> Result<()> {
        // Few stores can make a copy conditional.
        if !may_replace && self.find(to)?.is_some() {
            return Err(already_exists(to));
        }
        let ((store, source), (_, target)) = (self.resolve(from)?, self.resolve(to)?);
        let copied = self.wait(async move { store.copy(&source, &target).await })?;
        copied.map_err(|error| failed(Action::Write, to, &error))
    }

    /// Whether an object exists. False if the credentials do not allow asking.
    ///
    /// # Errors
    /// When the store fails.
    pub fn is_known_to_exist(&self, url: &str) -> Result<bool> {
        unless_denied(self.find(url).map(|found| found.is_some()))
    }
}

struct Upload {
    store: Arc<dyn ObjectStore>,
    path: Path,
    url: String,
    file: File,
    len: u64,
    may_replace: bool,
    commit_point: CommitPoint,
}

impl Upload {
    async fn put(&self) -> Result<()> {
        let payload = self.read(self.len)?;
        // Some S3-compatible stores ignore the condition of a PUT.
        let absent = self.check_absent().await;
        unless_denied(absent.clone())?;
        self.commit_point.pass()?;
        if !self.may_replace {
            match self.store.put_opts(&self.path, payload.clone(), PutMode::Create.into()).await {
                Ok(_) => return Ok(()),
                Err(error) if is_unsupported(&error) => absent?,
                // A request whose response was lost has created it, and its retry then finds it.
                Err(_) if absent.is_ok() && self.is_stored(payload.clone()).await => return Ok(()),
                Err(object_store::Error::AlreadyExists { .. }) => return Err(self.exists()),
                Err(error) => return Err(self.failed(&error)),
            }
        }
        self.store.put(&self.path, payload).await.map(drop).map_err(|error| self.failed(&error))
    }

    /// Whether the object is known to have these bytes.
    async fn is_stored(&self, payload: PutPayload) -> bool {
        let Ok(found) = self.store.get(&self.path).await else { return false };
        found.meta.size == self.len
            && found.bytes().await.is_ok_and(|it| it == Bytes::from(payload))
    }

    async fn put_multipart(&self) -> Result<()> {
        self.check_absent().await?;
        let started = self.store.put_multipart(&self.path).await;
        let mut upload = started.map_err(|error| self.failed(&error))?;
        let mut parts = JoinSet::new();
        let sent = self.send_parts(upload.as_mut(), &mut parts).await;
        if sent.is_err() {
            parts.shutdown().await;
            // Orphaned parts cost money. If the abort fails too, the original error is reported.
            let _ = upload.abort().await;
        }
        sent
    }

    /// Sends all parts and completes the upload. `WriteMultipart` is not used because it sends the
    /// last part and completes in one call, which does not abort if that part fails.
    async fn send_parts(
        &self,
        upload: &mut dyn MultipartUpload,
        parts: &mut JoinSet<object_store::Result<()>>,
    ) -> Result<()> {
        let part_len = part_len(self.len);
        let mut unsent = self.len.div_ceil(part_len);
        loop {
            self.commit_point.check()?;
            if unsent > 0 && parts.len() < CONCURRENT_PARTS_MAX {
                parts.spawn(upload.put_part(self.read(part_len)?));
                unsent -= 1;
                continue;
            }
            let Some(part) = parts.join_next().await else { break };
            part.map_err(|_| Error::internal("an object store request was aborted"))?
                .map_err(|error| self.failed(&error))?;
        }
        // The client cannot make the completion conditional.
        self.check_absent().await?;
        self.commit_point.pass()?;
        upload.complete().await.map(drop).map_err(|error| self.failed(&error))
    }

    /// Fails if the object may not be replaced and is not known to be absent.
    async fn check_absent(&self) -> Result<()> {
        if self.may_replace {
            return Ok(());
        }
        match self.store.head(&self.path).await {
            Ok(_) => Err(self.exists()),
            Err(object_store::Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(failed(Action::ReadMetadata, &self.url, &error).hint(
                "to write without checking that the object is new: COPY (SELECT ...) TO 'url'",
            )),
        }
    }

    /// Reads the next bytes of the file.
    fn read(&self, len_max: u64) -> Result<PutPayload> {
        let mut bytes = Vec::with_capacity(len_max as usize);
        let read = (&self.file).take(len_max).read_to_end(&mut bytes);
        read.map_err(|error| unreadable(&self.url, &error))?;
        Ok(bytes.into())
    }

    fn exists(&self) -> Error {
        already_exists(&self.url)
    }

    fn failed(&self, error: &object_store::Error) -> Error {
        failed(Action::Write, &self.url, error)
    }
}

/// The error for a file or object that exists and may not be replaced.
pub fn already_exists(location: &str) -> Error {
    Error::sql("the file already exists")
        .with_code(ErrorCode::DuplicateFile)
        .at(Place::file(shown(location)))
        .hint(
            "to replace it: CREATE OR REPLACE TABLE 'file' AS SELECT ..., or COPY (SELECT ...) TO \
             'file'",
        )
}

/// Write-only credentials cannot look an object up, but can still write it conditionally.
fn unless_denied<T: Default>(result: Result<T>) -> Result<T> {
    match result {
        Err(error) if error.code() == ErrorCode::InsufficientPrivilege => Ok(T::default()),
        result => result,
    }
}

fn part_len(object_len: u64) -> u64 {
    object_len.div_ceil(PART_COUNT_MAX).max(PART_LEN_MIN_BYTES)
}

fn unreadable(url: &str, error: &io::Error) -> Error {
    Error::io("read the temporary file for the upload", url, error)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_upload_has_too_many_parts() {
        let limit = PART_LEN_MIN_BYTES * PART_COUNT_MAX;
        assert_eq!(part_len(limit), PART_LEN_MIN_BYTES);
        for len in [PART_LEN_MIN_BYTES + 1, limit, limit + 1, 5 << 40] {
            assert!(len.div_ceil(part_len(len)) <= PART_COUNT_MAX, "{len}");
        }
    }
}
