//! A row change in a local Parquet directory: patched files and new rows in one commit.
//!
//! Invariant: the commit fails with a transient error if a file that the statement has read was
//! changed or removed. Files that were appended concurrently are kept.

use std::collections::BTreeSet;
use std::fs::{self, Metadata};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use parking_lot::Mutex;
use swath_common::error::{Error, Result};
use swath_common::platform::files::common_permissions;
use swath_common::platform::paths::{canonicalize, path_text};
use swath_storage::load_record::Load;

use super::destination::Destination;
use super::journal::Journal;
use super::origins::{FROM, PATCH, origin_key_from_metadata};
use super::publish::bump_versions;
use super::replace::STEM_LEN_MAX_BYTES;
use super::row_change_lock::RowChangeLock;
use super::{Commit, DirectoryVersion, Journals, LockSet};
use crate::partition::existing::ExistingPartitions;
use crate::partition::names::record_varchar_keys;
use crate::{
    FileOptions, OutputFile, OutputFormat, PartitionedWriteOptions, PartitionedWriter, WrittenFile,
};

/// Creates the replacement of a file. It can be called on any thread.
pub type CreateFile = Box<dyn FnOnce() -> Result<OutputFile> + Send>;

/// How files with new rows are written.
#[derive(Clone)]
pub struct NewFiles {
    pub schema: SchemaRef,
    /// The positions of the partition keys, which are the last columns.
    pub keys: Vec<usize>,
    pub file: FileOptions,
    pub options: PartitionedWriteOptions,
}

/// All clones share one commit. If they are dropped before it is published, nothing changes.
#[derive(Clone)]
pub struct DirectoryChange {
    commit: Arc<Mutex<Commit>>,
    new: NewFiles,
}

impl DirectoryChange {
    /// `read` has each file of the table: its path below `target`, and its metadata when it was
    /// listed. The other methods take positions in this list.
    pub fn begin(
        target: &Path,
        mut read: Vec<(PathBuf, Metadata)>,
        row_lock: Option<&RowChangeLock>,
        new: NewFiles,
    ) -> Result<Self> {
        let PartitionedWriteOptions { sandbox, commit_point, transaction, .. } =
            new.options.clone();
        let options =
            PartitionedWriteOptions { sandbox, commit_point, transaction, ..Default::default() };
        let mut commit = Commit::begin_append(target, options)?;
        // A new file may have the rows of any old one.
        commit.options.permissions =
            read.iter().map(|(_, it)| it.permissions()).reduce(common_permissions);
        read.extend(row_lock.map(|row_lock| row_lock.file.clone()));
        commit.options.moves_rows = true;
        (commit.read, commit.options.declarations) = (read, new.options.declarations.clone());
        Ok(DirectoryChange { commit: Arc::new(Mutex::new(commit)), new })
    }

    /// Marks a file for removal, and returns a function that creates its replacement, if it needs
    /// one. `only_deletes` means that the remaining rows keep their values.
    pub fn replace(&self, file: usize, only_deletes: bool) -> Result<CreateFile> {
        let mut commit = self.commit.lock();
        let (path, metadata) = commit.read[file].clone();
        let absolute = commit.target.join(&path);
        let is_staged = commit.transaction.as_ref().is_some_and(|(_, it)| it.added.contains(&path));
        if !is_staged && canonicalize(&absolute).map_err(|it| commit.to_error(&it))? != absolute {
            let shown = absolute.display();
            return Err(Error::unsupported(format!("changing {shown} through a symbolic link"))
                .hint("change the directory that holds the file, or replace the link by a copy"));
        }
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let split = name.rsplit_once('.').filter(|(_, end)| end.starts_with(['p', 'P']));
        let (stem, extension) = split.unwrap_or((name.as_str(), "parquet"));
        let stem = stem.split_once(PATCH).map_or(stem, |(original, _)| original);
        let stem = &stem[..stem.floor_char_boundary(STEM_LEN_MAX_BYTES)];
        let origin = only_deletes
            .then(|| format!("{FROM}{:016x}", origin_key_from_metadata(&absolute, &metadata)));
        let (id, origin) = (&commit.id, origin.unwrap_or_default());
        let name = format!("{stem}{PATCH}{id}-{file:05}{origin}.{extension}");
        let directory = path_text(path.parent().unwrap_or(Path::new("")));
        let (shared, permissions) = (Arc::clone(&self.commit), metadata.permissions());
        commit.replaced.push((path, metadata));
        Ok(Box::new(move || {
            let mut commit = shared.lock();
            let file = commit.stage_file(directory, name)?;
            fs::set_permissions(file.target(), permissions).map_err(|it| commit.to_error(&it))?;
            Ok(file)
        }))
    }

    /// Returns a writer for new rows. Its files stay staged until [`DirectoryChange::publish`].
    pub fn row_writer(&self) -> Result<PartitionedWriter> {
        let NewFiles { schema, keys, file, options, .. } = self.new.clone();
        let (destination, format) = (Box::new(self.clone()), OutputFormat::Parquet);
        let writer = PartitionedWriter::new(destination, format, file, options, schema, keys)?;
        let existing = ExistingPartitions::in_directory(&self.commit.lock().target, false);
        Ok(writer.with_existing_partitions(Some(existing)))
    }

    /// Marks a file for removal, and returns a writer for the rows that take its place and its name.
    pub fn replacement_writer(&self, file: usize) -> Result<PartitionedWriter> {
        let NewFiles { schema, keys, file: file_options, options, .. } = self.new.clone();
        let destination = Box::new(ReplacedFile(Mutex::new(Some(self.replace(file, false)?))));
        let format = OutputFormat::Parquet;
        PartitionedWriter::new(destination, format, file_options, options, schema, keys)
    }

    /// Adds to the load record in the same commit.
    pub fn set_load(&self, load: Load) {
        self.commit.lock().options.load = Some(Arc::new(load));
    }

    /// Adds a file without rows, which records the columns.
    pub fn add_empty_file(&self, partition: &str) -> Result<()> {
        let NewFiles { schema, keys, options, .. } = &self.new;
        let count = schema.fields().len() - if options.keeps_keys { 0 } else { keys.len() };
        let mut schema = Arc::unwrap_or_clone(record_varchar_keys(schema, keys));
        schema.fields = schema.fields[..count].into();
        let (file, format) = (self.create(partition, "parquet")?, OutputFormat::Parquet);
        let writer = format.file_writer(Box::new(file.handle()), &Arc::new(schema), &self.new.file);
        let written = writer.and_then(|writer| writer.finish());
        written.map_err(|error| Error::cannot_write(file.target(), &error))?;
        file.check(format, 0).map(drop)
    }

    /// With a `read_version`, even an append since that version is a conflict.
    pub fn publish(&self, read_version: Option<DirectoryVersion>) -> Result<()> {
        let mut commit = self.commit.lock();
        commit.options.read_version = read_version;
        let published = match &commit.transaction {
            Some((writes, earlier)) => commit.defer(&writes.directories, earlier),
            None => commit.publish_change(),
        };
        published.map_err(|error| commit.to_error(&error))
    }
}

impl Destination for DirectoryChange {
    fn create(&self, partition: &str, extension: &str) -> Result<OutputFile> {
        self.commit.lock().create(partition, extension)
    }

    fn commit(self: Box<Self>, _files: &mut [WrittenFile]) -> Result<bool> {
        Ok(true)
    }
}

/// The destination of the rows of one file, which are all in its partition.
struct ReplacedFile(Mutex<Option<CreateFile>>);

impl Destination for ReplacedFile {
    fn create(&self, _partition: &str, _extension: &str) -> Result<OutputFile> {
        let create = self.0.lock().take();
        create.ok_or_else(|| Error::internal("the rows of a file are in several partitions"))?()
    }

    fn commit(self: Box<Self>, _files: &mut [WrittenFile]) -> Result<bool> {
        Ok(true)
    }
}

impl Commit {
    fn publish_change(&self) -> io::Result<()> {
        let mut locks = LockSet::default();
        locks.add_change(self);
        let journals =
            locks.acquire(&self.disk, &self.options.commit_point).map_err(io::Error::other)?;
        self.check_change(&journals)?;
        self.publish_locked(journals.get(&self.target))?;
        self.complete_change(&journals);
        Ok(())
    }

    pub(super) fn replaced_directories(&self) -> BTreeSet<PathBuf> {
        self.parent_directories(self.replaced.iter().map(|(path, _)| path))
    }

    /// Recovers interrupted commits, and checks for conflicts.
    pub(super) fn check_change(&self, journals: &Journals) -> io::Result<()> {
        journals.parents(&self.target).try_for_each(Journal::recover)?;
        self.recover_and_check(journals.get(&self.target))
    }

    pub(super) fn complete_change(&self, journals: &Journals) {
        bump_versions(journals.parents(&self.target));
        // The name of an empty partition directory would still show a deleted value.
        self.remove_empty_directories(&self.replaced_directories());
    }
}
