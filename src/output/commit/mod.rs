//! Atomic multi-file commit: files appear in a directory together or not at all, even if a process
//! is killed at any point.
//!
//! A write first creates its files in a staging directory ([`stage`]), and then publishes them.
//! A new directory, or one that replaces another as a whole, is staged next to the target and
//! renamed in one step. Adding files to a directory, or replacing some of them, goes through the
//! [`journal`]. On Windows, so does every write to a directory that exists.
//!
//! Invariant: a reader that follows the journal sees only complete commits; other readers see only
//! complete files. The directory is untrusted: whatever its journal says and wherever its symbolic
//! links point, nothing outside it is modified.
//!
//! Single files are published by [`atomic_file`], and directories in object stores by
//! [`store_directory`].

pub(super) mod atomic_file;
mod background_sync;
mod case_folding;
mod change;
mod compressor;
mod declarations;
pub(super) mod destination;
mod directory_schema;
mod file_names;
mod file_pattern;
pub(super) mod fs_ops;
mod journal;
mod late_writes;
mod listing;
mod load_record;
mod locks;
mod markers;
mod origins;
mod overwrite_guard;
mod own_files;
mod parallel_gzip;
mod partitions;
mod pending;
mod prepared;
mod publish;
mod replace;
mod row_change_lock;
pub(super) mod stage;
mod staging_area;
pub(super) mod store_directory;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::SystemTime;
use std::{fs, io};

use swath_common::error::{Error, ErrorCode, Result};
use swath_common::platform::paths::canonicalize;
use swath_common::platform::rename::REPLACES_DIRECTORIES;
use swath_storage::catalog::check_no_catalog_below;

use self::atomic_file::OutputFile;
pub use self::case_folding::check_partition_spelling;
pub use self::change::{CreateFile, DirectoryChange, NewFiles};
pub use self::declarations::{
    DeclarationsChange, check_outside_declared, declarations_directory, has_declarations,
};
pub use self::directory_schema::DirectorySchema;
pub use self::file_pattern::FilePattern;
use self::fs_ops::Disk;
use self::journal::has_committed_batch;
pub use self::journal::{JOURNAL, JournalState, JournalStep};
pub(super) use self::journal::{check_journal, check_within};
pub use self::listing::{DirectoryVersion, contains_files};
pub use self::locks::recover_target;
pub(crate) use self::locks::{Journals, LockSet};
pub use self::origins::{Origin, OriginFinder, origin_key};
use self::overwrite_guard::check_safe_to_overwrite;
pub use self::overwrite_guard::find_foreign_directory;
pub use self::pending::DirectoryChanges;
use self::pending::PendingChanges;
pub(crate) use self::pending::PendingDirectories;
pub(crate) use self::prepared::PreparedDirectory;
pub use self::replace::Replacement;
pub use self::row_change_lock::RowChangeLock;
pub use self::stage::STAGED_SUFFIX;
use self::stage::Stage;
pub use self::staging_area::{StagingAddress, StagingArea, TaskFiles};
use super::partition::writer::PartitionedWriteOptions;
use super::transaction::PendingWrites;

/// The longest BATCH name whose hexadecimal encoding fits in a file name.
/// Limit (Writing): Bytes in the `BATCH` name of a plain directory
const BATCH_LEN_MAX: usize = 120;
/// The prefix of staging directories in the journal.
pub(super) const STAGE_PREFIX: &str = "stage-";

/// What to do when the target directory already contains files.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum IfExists {
    /// Fail.
    #[default]
    Error,
    /// Replace all existing files.
    Overwrite,
    /// Add the new files.
    Append,
    /// Replace the existing files of each partition that gets new files.
    ReplacePartitions,
}

impl IfExists {
    /// Whether existing files remain, so that the new ones must be compatible with them.
    pub fn keeps_existing_files(self) -> bool {
        matches!(self, IfExists::Append | IfExists::ReplacePartitions)
    }
}

/// A staged write to a local directory. If it is dropped before it is published, nothing changes.
#[derive(Debug)]
pub(crate) struct Commit {
    disk: Disk,
    target: PathBuf,
    /// Without the transaction, which must outlive the stage.
    options: PartitionedWriteOptions,
    id: String,
    stage: Stage,
    /// The directory, relative to the target, and the name of each staged file.
    files: Vec<(String, String)>,
    /// The files that the commit replaces, with their metadata from before they were read.
    replaced: Vec<(PathBuf, fs::Metadata)>,
    /// The files on which a [`DirectoryChange`] depends, with their metadata when they were listed.
    read: Vec<(PathBuf, fs::Metadata)>,
    /// The markers that name the origins of compacted files.
    origin_markers: Vec<PathBuf>,
    /// The markers of the batches of a transaction.
    batch_markers: Vec<PathBuf>,
    /// Whether the markers of earlier batches and loads are removed.
    resets_markers: bool,
    /// The transaction, and its earlier changes to the target. Dropped after the stage.
    transaction: Option<(Arc<PendingWrites>, Arc<PendingChanges>)>,
}

impl Commit {
    /// Starts a write to a directory. Returns `None` if its batch is already committed.
    ///
    /// # Errors
    /// When the directory contains files and `if_exists` forbids that, or it cannot be written to.
    pub(crate) fn begin(target: &Path, options: &PartitionedWriteOptions) -> Result<Option<Self>> {
        let (if_exists, batch) = (options.if_exists, options.batch.as_deref());
        let fail = |error: io::Error| Error::cannot_write(target, &error);
        let mut target = resolve_target(target).map_err(fail)?;
        if target.exists() && !target.is_dir() {
            return Err(Error::usage(format!("{} is a file, not a directory", target.display()))
                .with_code(ErrorCode::DuplicateFile)
                .hint("to write multiple files, specify a directory"));
        }
        if batch.is_some_and(|batch| batch.len() > BATCH_LEN_MAX) {
            return Err(Error::usage(format!(
                "BATCH name exceeds the maximum length of {BATCH_LEN_MAX} bytes"
            ))
            .hint("use a short name, such as a date or a run ID"));
        }
        check_journal(&target.join(JOURNAL)).map_err(fail)?;
        let (id, disk, mut transaction) = (new_id(), Disk(options.sandbox.clone()), None);
        if let Some(writes) = &options.transaction {
            let changes =
                writes.directories.open(&target, &disk, options.read_schema.as_deref())?;
            target.clone_from(&changes.workspace.root);
            transaction = Some((Arc::clone(writes), changes));
        }
        let earlier = transaction.as_ref().map(|(_, changes)| changes);
        let has_batch = |batch: &str| {
            earlier.is_some_and(|changes| changes.batches.contains(batch))
                || earlier.is_none_or(|changes| !changes.resets_markers)
                    && has_committed_batch(&target, batch)
        };
        if batch.is_some_and(has_batch) {
            return Ok(None);
        }
        let has_files = earlier.is_some_and(|changes| !changes.added.is_empty())
            || contains_files(&target).map_err(fail)?;
        if has_files && if_exists == IfExists::Error {
            return Err(Error::usage(format!("directory {} is not empty", target.display()))
                .with_code(ErrorCode::DuplicateFile)
                .hint("specify APPEND, OVERWRITE or REPLACE_PARTITIONS"));
        }
        let removes_all = if_exists == IfExists::Overwrite && !options.keeps_other_files;
        if has_files && removes_all {
            check_no_catalog_below(&target, &target, &options.sandbox)?;
            check_safe_to_overwrite(&target, &options.sandbox)?;
        }
        let replaces =
            removes_all || if_exists == IfExists::Error && !target.join(JOURNAL).is_dir();
        let publishes_by_rename =
            !target.is_dir() || replaces && REPLACES_DIRECTORIES && earlier.is_none();
        // Nothing can be staged next to the target if the sandbox excludes its parent or conceals
        // its name.
        let must_stage_inside =
            target.parent().is_some_and(|parent| !options.sandbox.allows(parent))
                || target.file_name().is_some_and(|name| options.sandbox.conceals(name));
        let (outside, inside) = (parent_and_name(&target), target.join(JOURNAL));
        let outside = outside.map(|(parent, name)| (parent, format!(".{name}.swath-")));
        let inside = (inside.as_path(), STAGE_PREFIX.to_string());
        for (directory, prefix) in outside.iter().filter(|_| !must_stage_inside).chain([&inside]) {
            disk.sweep(directory, prefix);
        }
        let (directory, prefix) =
            if publishes_by_rename && !must_stage_inside { outside.map_err(fail)? } else { inside };
        disk.create_dir_all(directory).map_err(fail)?;
        let stage = Stage::new(&disk, directory, &prefix).map_err(fail)?;
        // The stage will replace the directory, so it must not grant access to more users.
        let permissions = |path: &Path| fs::metadata(path).ok().map(|found| found.permissions());
        if let Some(old) = permissions(&target).filter(|_| publishes_by_rename)
            && permissions(&stage.path).as_ref() != Some(&old)
        {
            stage.set_permissions(old).map_err(fail)?;
        }
        Ok(Some(Commit {
            disk,
            target,
            options: PartitionedWriteOptions { transaction: None, ..options.clone() },
            id,
            stage,
            files: Vec::new(),
            replaced: Vec::new(),
            read: Vec::new(),
            origin_markers: Vec::new(),
            batch_markers: Vec::new(),
            // Under a pattern, the files of earlier batches and loads may be kept.
            resets_markers: if_exists == IfExists::Overwrite
                && options.read_version.is_none()
                && (removes_all || options.file_pattern.is_none()),
            transaction,
        }))
    }

    /// Stages a file in a subdirectory of the target, such as `year=2024/month=01`, or in the
    /// target itself if `directory` is empty.
    ///
    /// # Errors
    /// When it cannot be created.
    pub(crate) fn create(&mut self, directory: &str, extension: &str) -> Result<OutputFile> {
        let (number, directory) = (self.files.len(), self.resolve_partition(directory));
        let marker = if self.options.moves_rows { origins::MOVED_ROWS } else { "" };
        let is_new_directory = self.is_staged_outside();
        let mode = own_files::mode_mark(&self.options);
        let name = match &mut self.options.file_pattern {
            Some(pattern) => {
                pattern.next_name(&directory, &format!("{marker}.{extension}"), |name| {
                    let path = Path::new(&directory).join(name);
                    let staged =
                        self.transaction.iter().map(|(_, it)| it.workspace.staged_path(&path));
                    !is_new_directory
                        && staged
                            .chain([self.target.join(&path)])
                            .any(|it| check_name_free(&it).is_err())
                })
            }
            None if is_new_directory => format!("part-{number:05}{mode}.{extension}"),
            // In an existing directory, the ID keeps the names of different commits distinct.
            None => format!("part-{}-{number:05}{mode}{marker}.{extension}", self.id),
        };
        let file = self.stage_file(directory, name)?;
        if let Some(permissions) = self.options.permissions.clone() {
            fs::set_permissions(file.target(), permissions).map_err(|it| self.to_error(&it))?;
        }
        Ok(file)
    }

    /// A stage for the files that tasks write for this commit.
    fn open_staging_area(&self) -> Result<StagingArea> {
        StagingArea::on_disk(&self.target, &self.disk)
    }

    fn stage_file(&mut self, directory: String, name: String) -> Result<OutputFile> {
        self.options.commit_point.check()?;
        self.stage.create_dir_all(Path::new(&directory)).map_err(|error| self.to_error(&error))?;
        let file = OutputFile::staged(&self.staged_path(&directory, &name), &name, &self.disk.0)?;
        self.files.push((directory, name));
        Ok(file)
    }

    /// The path of a file until it is published.
    fn staged_path(&self, directory: &str, name: &str) -> PathBuf {
        let suffix = if self.is_staged_outside() { "" } else { STAGED_SUFFIX };
        self.stage.path.join(directory).join(format!("{name}{suffix}"))
    }

    /// Fails if a staged file is gone, as when a writer that cannot see the locks swept the stage.
    fn check_staged(&self) -> io::Result<()> {
        let mut paths =
            self.files.iter().map(|(directory, name)| self.staged_path(directory, name));
        paths.try_for_each(|path| self.stage.check_exists(&path))
    }

    /// Whether the stage is next to the target and will be renamed to it.
    fn is_staged_outside(&self) -> bool {
        !self.stage.path.starts_with(&self.target)
    }

    /// The partition and the final path of each file, in the order in which they were created.
    pub(crate) fn paths(&self) -> impl Iterator<Item = (&str, PathBuf)> {
        let files = self.files.iter();
        files.map(|(directory, name)| (directory.as_str(), self.target.join(directory).join(name)))
    }

    fn to_error(&self, error: &io::Error) -> Error {
        write_error(&self.target, error)
    }
}

/// Fails with a conflict if a path exists. Writers with the same [`FilePattern`] can choose the same
/// name.
fn check_name_free(path: &Path) -> io::Result<()> {
    if path.symlink_metadata().is_err() {
        return Ok(());
    }
    let message = format!("another writer has created {}", path.display());
    Err(io::Error::new(io::ErrorKind::ResourceBusy, message))
}

fn write_error(target: &Path, error: &io::Error) -> Error {
    let failed = Error::cannot_write(target, error);
    match error.kind() {
        // Another writer has created, changed or replaced the directory, or swept the stage.
        io::ErrorKind::DirectoryNotEmpty
        | io::ErrorKind::ResourceBusy
        | io::ErrorKind::NotFound => failed.with_code(ErrorCode::SerializationFailure).transient(),
        _ => failed,
    }
}

/// Returns a unique ID for a commit, a stage or a journal version.
fn new_id() -> String {
    static COUNT: AtomicU64 = AtomicU64::new(0);
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let count = COUNT.fetch_add(1, Ordering::Relaxed);
    format!("{:x}-{:x}-{count:x}", since.as_nanos(), std::process::id())
}

/// The canonical path of the target, or its absolute path if it does not exist.
fn resolve_target(target: &Path) -> io::Result<PathBuf> {
    match canonicalize(target) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            let normalized: PathBuf = std::path::absolute(target)?.components().collect();
            Ok(normalized)
        }
        found => found,
    }
}

fn parent_and_name(target: &Path) -> io::Result<(&Path, String)> {
    let name = target.file_name().map(|name| name.to_string_lossy().into_owned());
    target.parent().zip(name).ok_or_else(|| io::Error::other("the path has no parent directory"))
}

#[cfg(test)]
mod tests;
