//! The files below the root of a table, and the files that an action refers to.
//!
//! Invariant: the listing follows no link, and has nothing from a hidden directory or a nested
//! table.

use std::collections::{BTreeMap, HashSet};
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;
use std::{fs, io};

use delta_kernel::actions::deletion_vector::DeletionVectorDescriptor;
use serde::Deserialize;
use serde_json::Value;
use swath_common::error::{Error, Result};
use swath_common::platform::paths::canonicalize;
use url::Url;

use crate::delta::write::DeltaTable;
use crate::file_location::FileLocation;
use crate::object_store::bucket_and_key;
use crate::table_format::TableFormat;

const CHANGE_DIRECTORY: &str = "_change_data";

/// By [`identify`].
pub(super) type Inventory = BTreeMap<PathBuf, StoredFile>;

pub(super) struct StoredFile {
    /// Relative to the table.
    pub(super) name: String,
    pub(super) size: u64,
    pub(super) modified_ms: i64,
}

impl StoredFile {
    /// Whether a writer of the table would give a file this name and directory.
    pub(super) fn looks_like_data(&self) -> bool {
        let mut parts = self.name.rsplit('/');
        let name = parts.next().unwrap_or_default();
        (name.ends_with(".parquet") || name.starts_with("deletion_vector_"))
            && parts.all(is_data_directory)
    }

    /// Whether it is named like a document. A converted table has data files with any other name.
    pub(super) fn looks_like_text(&self) -> bool {
        [".csv", ".json", ".md", ".txt"].iter().any(|extension| self.name.ends_with(extension))
    }
}

/// One path for all spellings of a file: without links, or the key of an object, because a bucket
/// has several URLs.
pub(super) fn identify(url: &Url) -> Result<PathBuf> {
    Ok(match FileLocation::from_url(url)? {
        FileLocation::Local(path) => canonicalize(&path).unwrap_or(path),
        FileLocation::Object(url) => bucket_and_key(&url)?.1.into(),
    })
}

fn is_data_directory(name: &str) -> bool {
    name.contains('=') || name == CHANGE_DIRECTORY
}

/// `path` is relative to the table, and ends with `/` if it is a directory.
fn is_hidden(path: &str) -> bool {
    path.split_inclusive('/').any(|part| {
        part.starts_with(['_', '.']) && !part.strip_suffix('/').is_some_and(is_data_directory)
    })
}

impl DeltaTable {
    /// The file of an `add`, `remove` or `cdc` action, and that of its deletion vector.
    pub(super) fn referenced_files(&self, fields: &Value) -> Result<Vec<Url>> {
        let Some(path) = fields["path"].as_str() else { return Ok(Vec::new()) };
        let mut urls = vec![self.log.url().join(path).map_err(|error| self.invalid(error))?];
        if fields["deletionVector"].is_object() {
            let vector = DeletionVectorDescriptor::deserialize(&fields["deletionVector"]);
            let url = vector.map_err(|error| self.invalid(error))?.absolute_path(self.log.url());
            urls.extend(url.map_err(|error| self.log.error(error))?);
        }
        Ok(urls)
    }

    /// `is_wanted` is called once with the relative path of each file.
    pub(super) fn take_inventory(
        &self,
        is_wanted: &mut dyn FnMut(&str) -> bool,
    ) -> Result<Inventory> {
        let root = identify(self.log.url())?;
        let files = match FileLocation::from_url(self.log.url())? {
            FileLocation::Local(_) => self
                .list_directory(&root, is_wanted)
                .map_err(|error| Error::io("list the directory", self.shown(), &error))?,
            FileLocation::Object(prefix) => {
                self.list_objects(&prefix)?.into_iter().filter(|it| is_wanted(&it.name)).collect()
            }
        };
        Ok(files.into_iter().map(|file| (root.join(&file.name), file)).collect())
    }

    fn list_directory(
        &self,
        root: &Path,
        is_wanted: &mut dyn FnMut(&str) -> bool,
    ) -> io::Result<Vec<StoredFile>> {
        let sandbox = &self.log.engine.storage.sandbox;
        let (mut files, mut pending) = (Vec::new(), vec![String::new()]);
        while let Some(prefix) = pending.pop() {
            let (directory, mut entries) = (root.join(&prefix), Vec::new());
            for entry in if_found(fs::read_dir(&directory))?.into_iter().flatten() {
                let entry = entry?;
                entries.extend(if_found(entry.file_type())?.map(|kind| (entry, kind)));
            }
            // A directory that has only files has no log.
            if !prefix.is_empty()
                && entries.iter().any(|(_, kind)| !kind.is_file())
                && TableFormat::from_root(&directory, sandbox).is_some()
            {
                continue;
            }
            for (entry, kind) in entries {
                let Ok(name) = entry.file_name().into_string() else { continue };
                let name = format!("{prefix}{name}{}", if kind.is_dir() { "/" } else { "" });
                if is_hidden(&name) {
                    continue;
                }
                if kind.is_dir() {
                    pending.push(name);
                } else if kind.is_file()
                    && is_wanted(&name)
                    && let Some(metadata) = if_found(entry.metadata())?
                {
                    let since = metadata.modified()?.duration_since(UNIX_EPOCH).unwrap_or_default();
                    let modified_ms = i64::try_from(since.as_millis()).unwrap_or(i64::MAX);
                    files.push(StoredFile { name, size: metadata.len(), modified_ms });
                }
            }
        }
        Ok(files)
    }

    fn list_objects(&self, prefix: &str) -> Result<Vec<StoredFile>> {
        let objects = self.log.engine.storage.objects.list(prefix, usize::MAX)?;
        let named = objects.iter().filter_map(|it| Some((it.url.strip_prefix(prefix)?, it)));
        let tables: HashSet<&str> = named
            .clone()
            .filter_map(|(name, _)| Some(TableFormat::from_log_file(name)?.0))
            .collect();
        let table_objects = named.filter(|(name, object)| {
            // An empty object may represent a directory.
            object.len_bytes() > 0
                && !is_hidden(name)
                && !name.match_indices('/').any(|(at, _)| tables.contains(&name[..=at]))
        });
        let files = table_objects.map(|(name, object)| StoredFile {
            name: name.to_string(),
            size: object.len_bytes(),
            modified_ms: i64::try_from(object.modified_ns() / 1_000_000).unwrap_or(i64::MAX),
        });
        Ok(files.collect())
    }

    /// Also deletes directories that become empty, because their names hold partition values.
    pub(super) fn delete_stored(&self, files: &[StoredFile]) -> Result<()> {
        let storage = &self.log.engine.storage;
        let root = match FileLocation::from_url(self.log.url())? {
            FileLocation::Local(root) => root,
            FileLocation::Object(prefix) => {
                let urls: Vec<_> = files.iter().map(|it| format!("{prefix}{}", it.name)).collect();
                return storage.objects.delete_all(&urls);
            }
        };
        for file in files {
            let path = root.join(&file.name);
            if_found(storage.sandbox.pin(&path).and_then(fs::remove_file))
                .map_err(|error| Error::io("delete", &path.display().to_string(), &error))?;
            let mut parents = path.ancestors().skip(1).take(file.name.matches('/').count());
            let _ = parents.try_for_each(|it| storage.sandbox.pin(it).and_then(fs::remove_dir));
        }
        Ok(())
    }
}

/// Other writers delete files and directories at any time.
fn if_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}
