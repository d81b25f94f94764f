//! The schema and layout of a directory, by which a statement or a transaction checks that its
//! appended files still fit after other writers have committed.
//!
//! A change of the columns replaces every file, and so does an overwrite. A statement therefore
//! records only one committed file, and lists the directory only if that file has changed.

use std::collections::{BTreeSet, HashSet};
use std::ffi::{OsStr, OsString};
use std::io;
use std::path::{Path, PathBuf, absolute};
use std::sync::Arc;

use datafusion::arrow::datatypes::{FieldRef, Fields};
use swath_common::platform::paths::{canonicalize, path_text};
use swath_formats::compression::Compression;
use swath_formats::parquet::{self, ParquetLayout};
use swath_formats::source_file::{Identity, SourceFile};
use swath_storage::sandbox::Sandbox;

use super::journal::JournalState;
use super::listing::collect_files;
use super::row_change_lock::dataset_root;
use crate::key_and_value;

/// What appended files must be compatible with.
#[derive(Debug)]
pub struct DirectorySchema {
    /// The columns of the first readable Parquet file.
    columns: Option<Fields>,
    /// The partition keys and the extension of each kind of file.
    layouts: BTreeSet<(Vec<String>, OsString)>,
    /// Set if it was taken from only this file, whose path is relative to the directory.
    sample: Option<(PathBuf, Identity)>,
}

impl DirectorySchema {
    /// Lists the whole directory.
    pub fn read(root: &Path, sandbox: &Sandbox) -> io::Result<Self> {
        let mut files = Vec::new();
        collect_files(root, Path::new(""), &mut files)?;
        let invisible = find_invisible_files(root, sandbox);
        let is_marker = |name: &OsStr| {
            name.as_encoded_bytes().starts_with(b"_") && !name.as_encoded_bytes().contains(&b'=')
        };
        files.retain(|path| !path.iter().any(is_marker) && !invisible.contains(path));
        files.sort();
        let parquet =
            files.iter().filter(|path| path.extension().is_some_and(|it| it == "parquet"));
        let columns = parquet.map(|path| root.join(path)).find_map(|path| {
            let file = open_file(&path, sandbox)?;
            Some(
                parquet::inspect(&file, Compression::None).ok()?.parquet()?.schema.fields().clone(),
            )
        });
        let layouts = files.iter().map(|path| layout_of(path)).collect();
        Ok(DirectorySchema { columns, layouts, sample: None })
    }

    /// Takes the schema from a file that a reader has found in the directory.
    pub fn from_file(
        root: &Path,
        file: &SourceFile,
        footer: Option<&ParquetLayout>,
    ) -> Option<Self> {
        let (root, path) = (absolute(root).ok()?, absolute(file.path()?).ok()?);
        let path = path.strip_prefix(root).ok()?;
        Some(DirectorySchema {
            columns: footer.map(|footer| footer.schema.fields().clone()),
            layouts: BTreeSet::from([layout_of(path)]),
            sample: Some((path.to_path_buf(), file.identity)),
        })
    }

    /// The same for any file in the directory. Returns `None` if it is unreadable or not committed.
    pub fn read_sample(
        root: &Path,
        path: &Path,
        is_parquet: bool,
        sandbox: &Sandbox,
    ) -> Option<Self> {
        let file = open_file(path, sandbox)?;
        let layout = is_parquet.then(|| parquet::inspect(&file, Compression::None));
        let layout = layout.transpose().ok()?;
        let schema = Self::from_file(root, &file, layout.as_ref().and_then(|it| it.parquet()))?;
        schema.is_sample_current(root, sandbox).then_some(schema)
    }

    fn is_sample_current(&self, root: &Path, sandbox: &Sandbox) -> bool {
        let Some((relative, then)) = &self.sample else { return false };
        let path = root.join(relative);
        // In this order: a commit deletes its journal entry after the files that it replaces.
        !find_invisible_files(root, sandbox).contains(relative)
            && path.metadata().is_ok_and(|now| Identity::from_path(&path, &now) == *then)
    }

    /// Fails if the files `added`, which were written for this schema, no longer fit the directory.
    pub(super) fn check_append(
        &self,
        root: &Path,
        sandbox: &Sandbox,
        added: &BTreeSet<PathBuf>,
    ) -> io::Result<()> {
        if self.is_sample_current(root, sandbox) {
            return Ok(());
        }
        let now = match DirectorySchema::read(root, sandbox) {
            // An append does not need the permission to list every subdirectory.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => return Ok(()),
            now => now?,
        };
        if self.allows_append(&now, added) {
            return Ok(());
        }
        let message = "another writer changed the columns or the layout of the directory";
        Err(io::Error::new(io::ErrorKind::ResourceBusy, message))
    }

    /// Whether the files `added`, which were written for this schema, also fit the schema `now`.
    pub(super) fn allows_append(&self, now: &DirectorySchema, added: &BTreeSet<PathBuf>) -> bool {
        let added_layouts: BTreeSet<_> = added.iter().map(|path| layout_of(path)).collect();
        let is_kept = |old: &FieldRef| {
            let new = now.columns.as_ref().and_then(|columns| columns.find(old.name()));
            new.is_some_and(|(_, new)| {
                parquet::viewed(new.data_type()) == parquet::viewed(old.data_type())
                    || old.data_type().is_null()
            })
        };
        let keeps_columns = self.columns.iter().flatten().all(is_kept);
        if self.sample.is_some() {
            // A sample does not show the layouts of the other files, and may have any extension.
            return !now.layouts.is_disjoint(&(&self.layouts | &added_layouts))
                && (keeps_columns || now.columns.is_none());
        }
        self.layouts.is_empty() == now.layouts.is_empty()
            && now.layouts.difference(&self.layouts).all(|layout| added_layouts.contains(layout))
            && keeps_columns
    }
}

fn open_file(path: &Path, sandbox: &Sandbox) -> Option<Arc<SourceFile>> {
    let (name, metadata) = (path_text(path), path.metadata().ok()?);
    Some(Arc::new(SourceFile::within(sandbox.clone(), name, path.to_path_buf(), &metadata)))
}

/// The files that an unfinished commit to the dataset hides from readers, relative to `root`.
fn find_invisible_files(root: &Path, sandbox: &Sandbox) -> HashSet<PathBuf> {
    let Ok(root) = canonicalize(root) else { return HashSet::new() };
    let dataset = dataset_root(&root);
    if !sandbox.allows(dataset) {
        return HashSet::new();
    }
    let journal = JournalState::read(dataset).ok().flatten().unwrap_or_default();
    let relative = |file: &Path| Some(dataset.join(file).strip_prefix(&root).ok()?.to_path_buf());
    journal.invisible_files().filter_map(relative).collect()
}

fn layout_of(file: &Path) -> (Vec<String>, OsString) {
    let keys = file.iter().filter_map(|name| Some(key_and_value(name.to_str()?)?.0.to_lowercase()));
    (keys.collect(), file.extension().unwrap_or_default().to_os_string())
}
