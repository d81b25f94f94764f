//! Delta Lake logs, through `delta_kernel`.
//!
//! ```text
//! io        the files of a log, through the sandbox and our object stores
//! engine    their JSON and Parquet encodings
//! version   the columns and data files of one version
//! paths     one data file under several spellings of its path
//! pending   the log as a transaction sees it
//! lock      the commit lock, and the recovery of transactions
//! history   the list of commits
//! write     new commits and checkpoints
//! ```
//!
//! The API of the kernel changes often, so only this module names it. All calls block.

mod engine;
mod history;
mod io;
mod lock;
mod partition_values;
mod paths;
pub mod pending;
mod version;
pub mod write;

use std::hash::{Hash, Hasher};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use delta_kernel::history_manager::error::LogHistoryError;
use delta_kernel::history_manager::{HistoryCommitType, latest_version_as_of};
use delta_kernel::{Engine, FileMeta, KernelError, Snapshot, SnapshotRef};
use swath_common::error::{Error, ErrorCode, Place, Result};
use url::Url;

use self::engine::LogEngine;
use self::io::Storage;
pub use self::lock::lock_table;
use self::pending::PendingLog;
pub use self::version::{DataFile, TableColumn, TableVersion};
use super::file_location::FileLocation;
use super::object_store::{self, Object, Objects};
use super::sandbox::Sandbox;
use super::table_format::{TableFormat, time_travel_error};

/// The log of a Delta Lake table, which need not exist yet.
#[derive(Debug, Clone)]
pub struct DeltaLog {
    /// The location of the table, as messages show it.
    name: String,
    /// The root directory, with a trailing slash.
    url: Url,
    engine: LogEngine,
}

impl DeltaLog {
    /// `location` is a local path, with `~` resolved, or the URL of a directory in an object store.
    pub fn new(location: &str, objects: &Objects, sandbox: &Sandbox) -> Result<Self> {
        DeltaLog::at(Path::new(location), objects, sandbox)
    }

    fn at(path: &Path, objects: &Objects, sandbox: &Sandbox) -> Result<Self> {
        let location: &str = &path.to_string_lossy();
        let name = object_store::shown(location);
        let invalid = || {
            Error::sql("invalid location of a Delta Lake table")
                .with_code(ErrorCode::InvalidParameterValue)
                .at(Place::file(&name))
        };
        let url = if object_store::is_url(location) {
            let (bucket, key) = object_store::bucket_and_key(location)?;
            let mut url = Url::parse(&format!("{bucket}/")).map_err(|_| invalid())?;
            let segments = key.split('/').filter(|segment| !segment.is_empty()).chain([""]);
            url.path_segments_mut().map_err(|()| invalid())?.pop_if_empty().extend(segments);
            url
        } else {
            sandbox.check(path)?;
            // URLs resolve `..` without regard to symbolic links.
            let path = super::sandbox::resolve_links(path).ok_or_else(invalid)?;
            Url::from_directory_path(path).map_err(|()| invalid())?
        };
        let (objects, sandbox) = (objects.clone(), sandbox.clone());
        let engine = LogEngine::new(Storage {
            objects,
            sandbox,
            pending: None,
            is_committing: false,
            recovery: Arc::default(),
            skips_checkpoints: Arc::default(),
        });
        Ok(DeltaLog { name, url, engine })
    }

    /// The log at a location, if that is the root of a table. A directory that may not be listed is
    /// not one.
    pub fn find(location: &str, objects: &Objects, sandbox: &Sandbox) -> Result<Option<Self>> {
        let exists =
            TableFormat::find_at(location, &[TableFormat::Delta], objects, sandbox)?.is_some();
        exists.then(|| DeltaLog::new(location, objects, sandbox)).transpose()
    }

    /// The location of the table, as messages show it.
    pub fn name(&self) -> &str {
        &self.name
    }

    pub fn url(&self) -> &Url {
        &self.url
    }

    /// Set if this is the log as a transaction sees it.
    fn pending(&self) -> Option<&Arc<PendingLog>> {
        self.engine.storage.pending.as_ref()
    }

    pub(crate) fn engine(&self) -> &dyn Engine {
        &self.engine
    }

    /// The kernel's snapshot of a version, or of the latest one.
    pub(crate) fn snapshot(&self, version: Option<u64>) -> Result<SnapshotRef> {
        let built = self
            .build_snapshot(version)
            .or_else(|error| self.build_without_checkpoints(version, &error).ok_or(error));
        built.map_err(|error| match version {
            Some(version) => self.explain_missing(version).unwrap_or_else(|| self.error(error)),
            None => self.error(error),
        })
    }

    /// The same, but it fails if the checkpoint of that version is damaged.
    pub(crate) fn build_snapshot(&self, version: Option<u64>) -> Result<SnapshotRef, KernelError> {
        let mut builder = Snapshot::builder_for(self.url.as_str());
        if let Some(version) = version {
            builder = builder.at_version(version);
        }
        builder.build(self.engine()).map_err(cause)
    }

    /// Builds a snapshot from the commits alone, after an `error` that a missing or damaged
    /// checkpoint may have caused. That succeeds only if the log has all of them.
    fn build_without_checkpoints(
        &self,
        version: Option<u64>,
        error: &KernelError,
    ) -> Option<SnapshotRef> {
        let skips_checkpoints = &self.engine.storage.skips_checkpoints;
        let is_of_access = match error.without_backtrace() {
            KernelError::GenericError { source } => source.is::<Error>(),
            other => matches!(other, KernelError::EmptyLog | KernelError::Unsupported(_)),
        };
        if is_of_access || skips_checkpoints.swap(true, Ordering::Relaxed) {
            return None;
        }
        let starts_at_zero = |it: &SnapshotRef| {
            let commits = &it.log_segment().listed.ascending_commit_files;
            commits.first().is_some_and(|commit| commit.version == 0)
        };
        let snapshot = self.build_snapshot(version).ok().filter(starts_at_zero);
        skips_checkpoints.store(snapshot.is_some(), Ordering::Relaxed);
        snapshot
    }

    /// The error for a version that the log does not contain; `None` if it does.
    fn explain_missing(&self, version: u64) -> Option<Error> {
        let commits = self.list_commits().ok()?;
        let (oldest, latest) = (commits.first()?.0, commits.last()?.0);
        let message = if version > latest {
            format!("version {version} does not exist; the latest version is {latest}")
        } else if version < oldest {
            format!("version {version} was removed from the log; the oldest commit is {oldest}")
        } else {
            return None;
        };
        Some(time_travel_error(&self.name, message))
    }

    /// The version that was current at a time, in milliseconds since 1970.
    pub fn version_at(&self, timestamp_ms: i64) -> Result<u64> {
        let latest = self.snapshot(None)?;
        let kind = HistoryCommitType::Recreatable;
        match latest_version_as_of(&latest, self.engine(), timestamp_ms, kind) {
            Ok(commit) => Ok(commit.version),
            Err(KernelError::LogHistory(error))
                if matches!(*error, LogHistoryError::TimestampOutOfRange { .. }) =>
            {
                Err(time_travel_error(
                    &self.name,
                    "the table has no version as old as `timestamp`".into(),
                ))
            }
            Err(error) => Err(self.error(error)),
        }
    }

    /// The objects below the root of a remote table. Empty if they cannot be listed, or if there are
    /// more than `count_max`.
    pub fn list_objects(&self, count_max: usize) -> Vec<Object> {
        let Ok(FileLocation::Object(root)) = FileLocation::from_url(&self.url) else {
            return Vec::new();
        };
        self.engine.storage.objects.list(&root, count_max).unwrap_or_default()
    }

    /// The files of the log from a version on, in the order of their names.
    fn list_files(&self, first: u64) -> Result<Vec<FileMeta>> {
        let list = || -> Result<Vec<FileMeta>, KernelError> {
            let start = format!("{}/{first:020}", TableFormat::Delta.log_directory());
            self.engine.storage_handler().list_from(&self.url.join(&start)?, None)?.collect()
        };
        list().map_err(|error| self.error(error))
    }

    /// The commit files with their versions, oldest first.
    fn list_commits(&self) -> Result<Vec<(u64, FileMeta)>> {
        self.list_commits_from(0)
    }

    fn list_commits_from(&self, first: u64) -> Result<Vec<(u64, FileMeta)>> {
        let files = self.list_files(first)?;
        let numbered = |file: FileMeta| {
            Some((commit_version(file.location.path().rsplit('/').next()?)?, file))
        };
        Ok(files.into_iter().filter_map(numbered).collect())
    }

    /// Hashes the last commit, which changes whenever the table does.
    pub fn hash_state(&self, hasher: &mut impl Hasher) -> Result<()> {
        let last = self.list_commits()?.pop();
        last.map(|(version, file)| (version, file.size, file.last_modified)).hash(hasher);
        Ok(())
    }

    /// Converts an error of the kernel.
    pub(crate) fn error(&self, error: impl Into<delta_kernel::Error>) -> Error {
        let (code, message) = match cause(error.into()) {
            KernelError::Backtraced { source, .. } => return self.error(*source),
            KernelError::GenericError { source } => match source.downcast::<Error>() {
                Ok(swath_error) => return *swath_error,
                Err(other) => {
                    (ErrorCode::BadFileFormat, format!("invalid Delta Lake log: {other}"))
                }
            },
            KernelError::Unsupported(reason) => {
                (ErrorCode::FeatureNotSupported, format!("unsupported Delta Lake table: {reason}"))
            }
            KernelError::EmptyLog => {
                (ErrorCode::UndefinedFile, "the Delta Lake log has no commits".to_string())
            }
            KernelError::FileNotFound(file) => (
                ErrorCode::UndefinedFile,
                format!("the Delta Lake log needs a missing file: {file}"),
            ),
            KernelError::MissingVersion(version) => (
                ErrorCode::BadFileFormat,
                format!("invalid Delta Lake log: version {version} is missing"),
            ),
            KernelError::Generic(reason) => {
                (ErrorCode::BadFileFormat, format!("invalid Delta Lake log: {reason}"))
            }
            other => (ErrorCode::BadFileFormat, format!("invalid Delta Lake log: {other}")),
        };
        Error::data(message).with_code(code).at(Place::file(&self.name))
    }
}

/// The failure behind an error of the kernel, which words some of them as Spark does.
fn cause(error: delta_kernel::Error) -> KernelError {
    match error {
        delta_kernel::Error::Kernel(error) => error,
        delta_kernel::Error::Delta(error) => {
            error.try_into_kernel_error().unwrap_or_else(|it| KernelError::generic(it.message()))
        }
        other => KernelError::generic(other),
    }
}

/// The version of a commit file, from its name.
fn commit_version(name: &str) -> Option<u64> {
    let digits = name.strip_suffix(".json").filter(|digits| digits.len() == 20)?;
    digits.bytes().all(|byte| byte.is_ascii_digit()).then(|| digits.parse().ok())?
}
