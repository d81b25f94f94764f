//! A row change in a local Parquet directory: patched files and new rows in one commit.
//!
//! Invariant: the commit fails with a transient error if a file that the statement has read was
//! changed or removed. Files that were appended meanwhile stay.

use std::fs::{self, Metadata};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use parking_lot::Mutex;

use super::destination::{Destination, join};
use super::journal::Journal;
use super::origins::{FROM, PATCH, origin_key_of};
use super::replace::STEM_LEN_MAX_BYTES;
use super::turn::{Turn, dataset_root};
use super::{Commit, JOURNAL, Version, bump_all};
use crate::common::error::{Error, Result};
use crate::common::platform::files::common_permissions;
use crate::common::platform::paths::{canonicalize, path_text};
use crate::output::partition::names::record_varchar_keys;
use crate::output::{
    FileOptions, OutputFile, OutputFormat, PartitionedWriteOptions, PartitionedWriter, Written,
};

/// Starts the replacement of a file, on any thread.
pub(crate) type CreateFile = Box<dyn FnOnce() -> Result<OutputFile> + Send>;

/// How files with new rows are written.
#[derive(Clone)]
pub(crate) struct NewFiles {
    pub(crate) schema: SchemaRef,
    /// The positions of the partition keys, which are the last columns.
    pub(crate) keys: Vec<usize>,
    /// For each key, whether its directories have a leading zero, as in `month=01`.
    pub(crate) is_padded: Vec<bool>,
    pub(crate) file: FileOptions,
    pub(crate) options: PartitionedWriteOptions,
}

/// All clones share one commit. If they are dropped before it is published, nothing changes.
#[derive(Clone)]
pub(crate) struct DirectoryChange {
    commit: Arc<Mutex<Commit>>,
    new: NewFiles,
}

impl DirectoryChange {
    /// `read` has each file of the table: its path below `target`, and its metadata when it was
    /// listed. The other methods take positions in this list.
    pub(crate) fn begin(
        target: &Path,
        mut read: Vec<(PathBuf, Metadata)>,
        turn: Option<&Turn>,
        new: NewFiles,
    ) -> Result<Self> {
        let PartitionedWriteOptions { sandbox, commit_point, transaction, .. } =
            new.options.clone();
        let options =
            PartitionedWriteOptions { sandbox, commit_point, transaction, ..Default::default() };
        let mut commit = Commit::begin_within(target, options)?;
        // A new file may have the rows of any old one.
        commit.permissions = read.iter().map(|(_, it)| it.permissions()).reduce(common_permissions);
        read.extend(turn.map(|turn| turn.file.clone()));
        commit.moves_rows = true;
        (commit.read, commit.declarations) = (read, new.options.declarations.clone());
        Ok(DirectoryChange { commit: Arc::new(Mutex::new(commit)), new })
    }

    /// Removes a file. The result starts its replacement, if it gets one. If the statement
    /// `only_deletes`, the other rows keep their values.
    pub(crate) fn replace(&self, file: usize, only_deletes: bool) -> Result<CreateFile> {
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
        let origin =
            only_deletes.then(|| format!("{FROM}{:016x}", origin_key_of(&absolute, &metadata)));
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

    /// A writer of new rows. Its files wait for [`DirectoryChange::publish`].
    pub(crate) fn row_writer(&self) -> Result<PartitionedWriter> {
        let NewFiles { schema, keys, file, options, .. } = self.new.clone();
        let (destination, format) = (Box::new(self.clone()), OutputFormat::Parquet);
        let writer = PartitionedWriter::new(destination, format, file, options, schema, keys)?;
        Ok(writer.with_existing_partitions(&self.commit.lock().target))
    }

    /// Adds a file without rows, which records the columns.
    pub(crate) fn add_empty_file(&self, partition: &str) -> Result<()> {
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

    /// With `made_from`, even an append since that version is a conflict.
    pub(crate) fn publish(&self, made_from: Option<Version>) -> Result<()> {
        let mut commit = self.commit.lock();
        commit.made_from = made_from;
        let published = match &commit.transaction {
            Some((writes, earlier)) => commit.defer(&writes.directories, earlier),
            None => commit.publish_change(),
        };
        published.map_err(|error| commit.to_error(&error))
    }
}

impl Destination for DirectoryChange {
    fn create(&self, partition: &str, extension: &str) -> Result<OutputFile> {
        let mut commit = self.commit.lock();
        let mut directory = String::new();
        for (depth, name) in partition.split('/').enumerate() {
            directory = join(&directory, name);
            if self.new.is_padded.get(depth) == Some(&true)
                && matches!(name.as_bytes(), [.., b'=', b'0'..=b'9'])
                && !commit.target.join(&directory).is_dir()
            {
                directory.insert(directory.len() - 1, '0');
            }
        }
        commit.create(&directory, extension)
    }

    fn commit(self: Box<Self>, _files: &mut [Written]) -> Result<bool> {
        Ok(true)
    }
}

impl Commit {
    pub(super) fn publish_change(&self) -> io::Result<()> {
        let directories = self.parents_of(self.replaced.iter().map(|(path, _)| path));
        // The writers of a subdirectory that is not a partition lock only its own journal.
        let mut held = Vec::new();
        for directory in directories.iter().rev() {
            if dataset_root(directory) == directory.as_path() && directory.join(JOURNAL).is_dir() {
                held.push(Journal::lock(directory, &self.disk, &self.commit_point)?);
            }
        }
        let datasets = self.lock_dataset()?;
        self.publish_through_journal()?;
        bump_all(&datasets);
        // The name of an empty directory is a deleted value. The lock keeps other commits from
        // moving files into one.
        if let Ok(_journal) = Journal::lock(&self.target, &self.disk, &self.commit_point) {
            self.remove_empty(&directories);
        }
        drop((held, datasets));
        Ok(())
    }
}
