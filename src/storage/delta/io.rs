//! The kernel's `StorageHandler`, over the sandbox and our object stores.
//!
//! Invariant: a file appears complete or not at all, and of several writers that create the same
//! file exactly one succeeds. That decides who commits each version.

use std::fs;
use std::io::{self, Write};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::UNIX_EPOCH;

use bytes::Bytes;
use delta_kernel::{
    FileMeta, FileSlice, KernelError, KernelResult, KernelResultIterator, StorageHandler,
    keep_listing,
};
use parking_lot::Mutex;
use percent_encoding::percent_decode_str;
use swath_common::error::{Error, ErrorCode, Place};
use swath_common::platform::files::{default_permissions, sync_file};
use swath_common::platform::rename::persist;
use url::{Position, Url};

use super::commit_version;
use super::lock::Recovery;
use super::pending::PendingLog;
use crate::file_location::FileLocation;
use crate::object_store::{Object, Objects};
use crate::sandbox::Sandbox;

impl FileLocation {
    /// Where a URL of the kernel leads.
    pub(crate) fn from_url(url: &Url) -> swath_common::error::Result<Self> {
        let invalid = || {
            Error::data("invalid path in the Delta Lake log")
                .with_code(ErrorCode::BadFileFormat)
                .at(Place::file(url.path()))
        };
        if url.scheme() == "file" {
            return url.to_file_path().map(FileLocation::Local).map_err(|()| invalid());
        }
        let key = percent_decode_str(url.path()).decode_utf8().map_err(|_| invalid())?;
        Ok(FileLocation::Object(format!("{}{key}", &url[..Position::BeforePath])))
    }
}

/// Reads and writes the files of a log.
#[derive(Debug, Clone)]
pub(super) struct Storage {
    pub objects: Objects,
    pub sandbox: Sandbox,
    /// Set in a transaction.
    pub pending: Option<Arc<PendingLog>>,
    /// Whether the caller does the locking and the recovery itself.
    pub is_committing: bool,
    pub recovery: Arc<Mutex<Recovery>>,
    /// Whether `_last_checkpoint` and the checkpoints are hidden, because one of them is damaged.
    pub skips_checkpoints: Arc<AtomicBool>,
}

/// Wraps one of our errors, so that it comes back unchanged through the kernel.
pub(super) fn to_kernel(error: Error) -> KernelError {
    KernelError::GenericError { source: Box::new(error) }
}

fn io_error(action: &str, path: &Path, error: &io::Error) -> KernelError {
    let name = path.display().to_string();
    match error.kind() {
        io::ErrorKind::NotFound => KernelError::FileNotFound(name),
        _ => to_kernel(Error::io(action, &name, error)),
    }
}

impl Storage {
    /// Resolves a URL, and checks a local path against the sandbox.
    fn locate(&self, url: &Url) -> KernelResult<FileLocation> {
        let location = FileLocation::from_url(url).map_err(to_kernel)?;
        if let FileLocation::Local(path) = &location {
            self.sandbox.check(path).map_err(to_kernel)?;
        }
        Ok(location)
    }

    fn hides(&self, url: &Url) -> bool {
        let name = url.path().rsplit('/').next().unwrap_or_default();
        self.skips_checkpoints.load(Ordering::Relaxed)
            && (name == "_last_checkpoint" || name.contains(".checkpoint."))
    }

    pub(super) fn read(&self, url: &Url, range: Option<Range<u64>>) -> KernelResult<Bytes> {
        if let Some(found) = self.pending.as_ref().and_then(|log| log.read(url)) {
            let (bytes, _) = found?;
            let clamp = |offset: u64| offset.min(bytes.len() as u64) as usize;
            return Ok(range
                .map_or_else(|| bytes.clone(), |it| bytes.slice(clamp(it.start)..clamp(it.end))));
        }
        if self.hides(url) {
            return Err(KernelError::FileNotFound(url.to_string()));
        }
        let location = FileLocation::from_url(url).map_err(to_kernel)?;
        let bytes = location.read(range, &self.objects, &self.sandbox).map_err(to_kernel)?;
        bytes.ok_or_else(|| {
            KernelError::FileNotFound(match location {
                FileLocation::Local(path) => path.display().to_string(),
                FileLocation::Object(url) => url,
            })
        })
    }

    /// Writes a temporary file and renames it.
    fn write_local(&self, path: &Path, bytes: &[u8], overwrite: bool) -> io::Result<()> {
        let directory = path.parent().ok_or(io::ErrorKind::InvalidInput)?;
        let missing: Vec<&Path> = directory.ancestors().take_while(|up| !up.is_dir()).collect();
        for directory in missing.into_iter().rev() {
            match fs::create_dir(self.sandbox.pin(directory)?) {
                Err(error) if !directory.is_dir() => return Err(error),
                _ => {}
            }
        }
        let pinned = self.sandbox.pin(path)?;
        let target: &Path = pinned.as_ref();
        let mut builder = tempfile::Builder::new();
        builder.prefix(".").suffix(".tmp");
        if let Some(permissions) = default_permissions() {
            builder.permissions(permissions);
        }
        let mut file = builder.tempfile_in(target.parent().unwrap_or(directory))?;
        file.write_all(bytes)?;
        sync_file(file.as_file())?;
        persist(file, target, overwrite)?;
        // The file is visible now, so a failure here must not be reported as a failed write.
        let _ = self.sandbox.sync_directory(directory);
        Ok(())
    }
}

/// The files in a local directory whose names sort after `after`.
fn list_local(directory: &Path, after: &str) -> io::Result<Vec<(String, fs::Metadata)>> {
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut names = Vec::new();
    for entry in entries {
        names.extend(entry?.file_name().into_string().ok().filter(|name| name.as_str() > after));
    }
    // A directory is read in no particular order, so a concurrent commit can be missed although a
    // later one is listed.
    let mut versions: Vec<u64> = names.iter().filter_map(|name| commit_version(name)).collect();
    versions.sort_unstable();
    for pair in versions.windows(2) {
        let between = (pair[0] + 1..pair[1]).map(|version| format!("{version:020}.json"));
        names.extend(between.take_while(|name| directory.join(name).exists()));
    }
    let mut files = Vec::with_capacity(names.len());
    for name in names.into_iter().filter(|name| !name.starts_with('.')) {
        match fs::metadata(directory.join(&name)) {
            Ok(metadata) if metadata.is_file() => files.push((name, metadata)),
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    Ok(files)
}

fn local_meta(url: Url, metadata: &fs::Metadata) -> FileMeta {
    let age = metadata.modified().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());
    let modified_ms = age.and_then(|age| i64::try_from(age.as_millis()).ok()).unwrap_or(0);
    FileMeta::new(url, modified_ms, metadata.len())
}

fn object_meta(url: Url, object: &Object) -> FileMeta {
    let modified_ms = i64::try_from(object.modified_ns() / 1_000_000).unwrap_or(0);
    FileMeta::new(url, modified_ms, object.len_bytes())
}

/// The URL of a file in a directory.
fn child(directory: &Url, name: &str) -> Url {
    let mut url = directory.clone();
    if let Ok(mut segments) = url.path_segments_mut() {
        segments.pop_if_empty().push(name);
    }
    url
}

impl StorageHandler for Storage {
    /// Subdirectories are skipped: the kernel reads sidecars and staged commits by name.
    fn list_from(
        &self,
        start: &Url,
        end: Option<&Url>,
    ) -> KernelResult<Box<dyn KernelResultIterator<FileMeta>>> {
        let directory = start.join("./")?;
        let after = start.path().rsplit('/').next().unwrap_or_default();
        let (root, is_local) = (start.join("../")?, start.scheme() == "file");
        let location = self.locate(&directory)?;
        if is_local {
            self.recover_local(&root).map_err(to_kernel)?;
        }
        let mut files: Vec<FileMeta> = match location {
            FileLocation::Local(path) => list_local(&path, after)
                .map_err(|error| io_error("list the directory", &path, &error))?
                .iter()
                .map(|(name, metadata)| local_meta(child(&directory, name), metadata))
                .collect(),
            FileLocation::Object(prefix) => {
                let objects = self.objects.list_after(&prefix, after).map_err(to_kernel)?;
                let meta = |object: &Object| {
                    let name = object.url.strip_prefix(&prefix)?;
                    (name > after && !name.contains('/'))
                        .then(|| object_meta(child(&directory, name), object))
                };
                objects.iter().filter_map(meta).collect()
            }
        };
        if is_local {
            // The listing may have the version that has decided a commit to other tables.
            self.recover_local(&root).map_err(to_kernel)?;
        } else if self.recover_in_store(&root, &files).map_err(to_kernel)? {
            return Storage { is_committing: true, ..self.clone() }.list_from(start, end);
        }
        if let Some(log) = &self.pending {
            log.amend_listing(start, &mut files)?;
        }
        files.retain(|file| !self.hides(&file.location));
        files.sort();
        let end = end.cloned();
        Ok(Box::new(files.into_iter().map(Ok).take_while(move |it| keep_listing(it, end.as_ref()))))
    }

    fn read_files(
        &self,
        files: Vec<FileSlice>,
    ) -> KernelResult<Box<dyn KernelResultIterator<Bytes>>> {
        let storage = self.clone();
        Ok(Box::new(files.into_iter().map(move |(url, range)| storage.read(&url, range))))
    }

    fn copy_atomic(&self, from: &Url, to: &Url) -> KernelResult<()> {
        self.put(to, self.read(from, None)?, false)
    }

    fn put(&self, url: &Url, bytes: Bytes, overwrite: bool) -> KernelResult<()> {
        if let Some(log) = &self.pending {
            return log.put(url, bytes);
        }
        let exists = || KernelError::FileAlreadyExists(url.to_string());
        match self.locate(url)? {
            FileLocation::Local(path) => {
                self.write_local(&path, &bytes, overwrite).map_err(|error| match error.kind() {
                    io::ErrorKind::AlreadyExists => exists(),
                    _ => to_kernel(Error::cannot_write(&path, &error)),
                })
            }
            FileLocation::Object(url) if overwrite => {
                self.objects.put_bytes(&url, bytes).map_err(to_kernel)
            }
            FileLocation::Object(url) => {
                let is_written = self.objects.put_bytes_if_absent(&url, bytes);
                is_written.map_err(to_kernel)?.then_some(()).ok_or_else(exists)
            }
        }
    }

    fn head(&self, url: &Url) -> KernelResult<FileMeta> {
        if let Some(found) = self.pending.as_ref().and_then(|log| log.read(url)) {
            return found.map(|(bytes, time)| FileMeta::new(url.clone(), time, bytes.len() as u64));
        }
        match self.locate(url)? {
            FileLocation::Local(path) => match fs::metadata(&path) {
                Ok(metadata) => Ok(local_meta(url.clone(), &metadata)),
                Err(error) => Err(io_error("read file metadata", &path, &error)),
            },
            FileLocation::Object(name) => match self.objects.find(&name).map_err(to_kernel)? {
                Some(object) => Ok(object_meta(url.clone(), &object)),
                None => Err(KernelError::FileNotFound(name)),
            },
        }
    }

    fn delete(&self, url: &Url) -> KernelResult<()> {
        match self.locate(url)? {
            FileLocation::Local(path) => match self.sandbox.pin(&path).and_then(fs::remove_file) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => {
                    Err(io_error("delete", &path, &error))
                }
                _ => Ok(()),
            },
            FileLocation::Object(url) => self.objects.delete_object(&url).map_err(to_kernel),
        }
    }
}
