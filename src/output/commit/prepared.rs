//! The commit of a transaction to a local directory: conflict detection, and one journal entry.
//!
//! An append can follow any commit that keeps the columns, the layout and the declarations. A row change can
//! follow appends. Anything else can follow no commit.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use datafusion::arrow::datatypes::{FieldRef, Fields};

use super::journal::done_name;
use super::loaded::list_parts;
use super::origins::{COMPACTED, PATCH};
use super::pending::{Changes, DirectoryChanges};
use super::turn::dataset_root;
use super::{Commit, JOURNAL, Replacement, Turn, Version, files_below};
use crate::common::commit_point::CommitPoint;
use crate::common::error::Result;
use crate::common::platform::paths::path_text;
use crate::formats::compression::Compression;
use crate::formats::parquet;
use crate::formats::source_file::SourceFile;
use crate::output::key_and_value;
use crate::storage::sandbox::Sandbox;
use crate::storage::table_format::TableFormat;

/// Changes that had no conflict when they were checked.
pub(crate) struct PreparedDirectory {
    commit: Commit,
    _turn: Option<Turn>,
    changes: Arc<Changes>,
}

impl DirectoryChanges {
    /// Waits for the statements that change the rows of these directories, and looks for conflicts.
    pub(in crate::output) fn prepare(
        self,
        sandbox: &Sandbox,
        commit_point: &CommitPoint,
    ) -> Result<Vec<PreparedDirectory>> {
        // All transactions lock in the order of paths. The partitions of a dataset share one lock.
        let mut locked = BTreeSet::new();
        let prepare = |(root, changes): (PathBuf, Arc<Changes>)| {
            let takes_turn = (changes.read.is_some() || changes.made_from.is_some())
                && locked.insert(dataset_root(&root).to_path_buf());
            let turn = takes_turn.then(|| Turn::take(&root, sandbox, commit_point)).transpose()?;
            let mut commit = Replacement::begin(&root, sandbox, commit_point)?.commit;
            commit.take_over(&changes).map_err(|error| commit.to_error(&error))?;
            Ok(PreparedDirectory { commit, _turn: turn, changes })
        };
        self.0.into_iter().map(prepare).collect()
    }
}

impl PreparedDirectory {
    pub(in crate::output) fn path(&self) -> &Path {
        &self.commit.target
    }

    /// Whether it depends on all rows that the transaction has seen in the directory.
    pub(in crate::output) fn is_exclusive(&self) -> bool {
        self.changes.made_from.is_some()
    }

    /// It cannot be canceled.
    pub(in crate::output) fn commit(mut self) -> Result<()> {
        self.commit.commit_point = CommitPoint::default();
        self.commit.publish_change().map_err(|error| self.commit.to_error(&error))
    }
}

impl Commit {
    /// Becomes the commit of the changes, unless they have a conflict.
    fn take_over(&mut self, changes: &Changes) -> io::Result<()> {
        for path in &changes.added {
            let directory = path_text(path.parent().unwrap_or(Path::new("")));
            let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            self.stage.create_dir_all(Path::new(&directory))?;
            let staged = changes.workspace.staged_path(path);
            self.disk.rename(&staged, &self.staged_path(&directory, &name))?;
            self.files.push((directory, name));
        }
        self.replaced = changes.removed.clone().into_iter().collect();
        self.read = changes.read.clone().into_iter().flatten().collect();
        let marker = |batch: &String| Path::new(JOURNAL).join(done_name(batch));
        self.batch_markers = changes.batches.iter().map(marker).collect();
        (self.load, self.declarations) = (changes.load.clone(), changes.declarations.clone());
        (self.made_from, self.resets_markers) = (changes.made_from.clone(), changes.resets_markers);

        let _journal = self.lock_journal()?;
        self.check_replaced()?;
        self.load_markers(&list_parts(&self.target)?)?;
        self.new_batch_markers()?;
        let is_conflict = match &changes.read {
            // Cleaning up after a killed writer has changed the version.
            _ if self.made_from.is_some() => {
                self.made_from = Some(Version::of(&self.target)?);
                false
            }
            // A MERGE that only inserts replaces no file.
            Some(read) => {
                let mut files = Vec::new();
                files_below(&self.target, Path::new(""), &mut files)?;
                let names = files.iter().filter(|it| !read.contains_key(*it));
                let mut names = names.filter_map(|path| path.file_name()?.to_str());
                names.any(|name| name.contains(PATCH) || name.contains(COMPACTED))
            }
            None => !changes
                .workspace
                .shape
                .admits(&Shape::of(&self.target, &self.disk.0)?, &changes.added),
        };
        let is_conflict = is_conflict || TableFormat::of_root(&self.target, &self.disk.0).is_some();
        if is_conflict { Err(conflict("another writer has changed it")) } else { Ok(()) }
    }

    /// The markers to add for the batches of a transaction. The caller holds the lock.
    pub(super) fn new_batch_markers(&self) -> io::Result<Vec<PathBuf>> {
        let mut markers = self.batch_markers.clone();
        markers.retain(|marker| !self.target.join(marker).exists());
        match markers.len() == self.batch_markers.len() || self.resets_markers {
            true => Ok(markers),
            false => Err(conflict("another writer has committed the same BATCH")),
        }
    }
}

fn conflict(message: &str) -> io::Error {
    io::Error::new(io::ErrorKind::ResourceBusy, message)
}

/// What appended files must agree with.
#[derive(Debug)]
pub(super) struct Shape {
    /// Those of the first Parquet file that can be read.
    columns: Option<Fields>,
    /// The partition keys and the extension of each kind of file.
    layouts: BTreeSet<(Vec<String>, OsString)>,
}

impl Shape {
    pub(super) fn of(root: &Path, sandbox: &Sandbox) -> io::Result<Self> {
        let mut files = Vec::new();
        files_below(root, Path::new(""), &mut files)?;
        files.retain(|path| !path.iter().any(|name| name.as_encoded_bytes().starts_with(b"_")));
        files.sort();
        let parquet =
            files.iter().filter(|path| path.extension().is_some_and(|it| it == "parquet"));
        let columns = parquet.map(|path| root.join(path)).find_map(|path| {
            let (name, metadata) = (path_text(&path), path.metadata().ok()?);
            let file = Arc::new(SourceFile::within(sandbox.clone(), name, path, &metadata));
            Some(
                parquet::inspect(&file, Compression::None).ok()?.parquet()?.schema.fields().clone(),
            )
        });
        Ok(Shape { columns, layouts: files.iter().map(|path| layout_of(path)).collect() })
    }

    /// Whether files that were made for this shape can be added to a directory of another.
    fn admits(&self, now: &Shape, added: &BTreeSet<PathBuf>) -> bool {
        let own: BTreeSet<_> = added.iter().map(|path| layout_of(path)).collect();
        let is_kept = |old: &FieldRef| {
            let new = now.columns.as_ref().and_then(|columns| columns.find(old.name()));
            new.is_some_and(|(_, new)| {
                parquet::viewed(new.data_type()) == parquet::viewed(old.data_type())
                    || old.data_type().is_null()
            })
        };
        self.layouts.is_empty() == now.layouts.is_empty()
            && now.layouts.difference(&self.layouts).all(|layout| own.contains(layout))
            && self.columns.iter().flatten().all(is_kept)
    }
}

fn layout_of(file: &Path) -> (Vec<String>, OsString) {
    let keys = file.iter().filter_map(|name| Some(key_and_value(name.to_str()?)?.0.to_lowercase()));
    (keys.collect(), file.extension().unwrap_or_default().to_os_string())
}
