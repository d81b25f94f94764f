//! The schema and layout of a directory, by which a statement or a transaction checks that its
//! appended files still fit after other writers have committed.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use datafusion::arrow::datatypes::{FieldRef, Fields};

use super::Commit;
use super::listing::collect_files;
use crate::common::platform::paths::path_text;
use crate::formats::compression::Compression;
use crate::formats::parquet;
use crate::formats::source_file::SourceFile;
use crate::output::key_and_value;
use crate::storage::sandbox::Sandbox;

/// What appended files must be compatible with.
#[derive(Debug)]
pub(crate) struct DirectorySchema {
    /// The columns of the first readable Parquet file.
    columns: Option<Fields>,
    /// The partition keys and the extension of each kind of file.
    layouts: BTreeSet<(Vec<String>, OsString)>,
}

impl DirectorySchema {
    pub(crate) fn read(root: &Path, sandbox: &Sandbox) -> io::Result<Self> {
        let mut files = Vec::new();
        collect_files(root, Path::new(""), &mut files)?;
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
        Ok(DirectorySchema { columns, layouts: files.iter().map(|path| layout_of(path)).collect() })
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
        self.layouts.is_empty() == now.layouts.is_empty()
            && now.layouts.difference(&self.layouts).all(|layout| added_layouts.contains(layout))
            && self.columns.iter().flatten().all(is_kept)
    }
}

impl Commit {
    /// Fails if the files no longer fit the schema that they were written for. The caller holds the
    /// lock.
    pub(super) fn check_schema(&self) -> io::Result<()> {
        let Some(read) = &self.read_schema else { return Ok(()) };
        let added = self.files.iter().map(|(directory, name)| Path::new(directory).join(name));
        let now = DirectorySchema::read(&self.target, &self.disk.0)?;
        if read.allows_append(&now, &added.collect()) {
            return Ok(());
        }
        let message = "another writer changed the columns or the layout of the directory";
        Err(io::Error::new(io::ErrorKind::ResourceBusy, message))
    }
}

fn layout_of(file: &Path) -> (Vec<String>, OsString) {
    let keys = file.iter().filter_map(|name| Some(key_and_value(name.to_str()?)?.0.to_lowercase()));
    (keys.collect(), file.extension().unwrap_or_default().to_os_string())
}
