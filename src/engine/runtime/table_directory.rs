//! A directory whose files are tables, and what was last found in it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use swath_common::platform::paths::{canonicalize, path_text};
use swath_dataset::LayoutCache;
use swath_dataset::discovery::{FoundTables, Search, find_tables};
use swath_dataset::listing::StorageContext;
use swath_sql::ast::Query;
use swath_sql::locations::export::{LOAD_SCRIPT, SCHEMA_SCRIPT};
use swath_sql::locations::import::find_exported_views;

#[derive(Debug)]
pub(crate) struct TableDirectory {
    /// As the user has written it.
    written: PathBuf,
    /// Set if it stays the same directory when the working directory changes.
    absolute: Option<PathBuf>,
    /// The name of the table that is the whole directory, if there is one.
    pub(crate) own_name: Option<String>,
    layouts: Arc<LayoutCache>,
    contents: Mutex<Option<Arc<Contents>>>,
}

#[derive(Debug)]
pub(crate) struct Contents {
    /// The location of the directory.
    pub(crate) root: String,
    /// The data files and the directories with data, by table name.
    pub(crate) entries: BTreeMap<String, PathBuf>,
    pub(crate) found: FoundTables,
    /// If it is an export, the queries that give its tables their names and types.
    pub(crate) exported: BTreeMap<String, Query>,
}

impl TableDirectory {
    /// That of `EngineBuilder::table_directory`.
    pub(crate) fn served(written: PathBuf) -> Self {
        let (absolute, own_name, layouts, contents) = Default::default();
        TableDirectory { written, absolute, own_name, layouts, contents }
    }

    /// One that the shell has opened under a name.
    pub(crate) fn opened(written: &str, name: &str, layouts: Arc<LayoutCache>) -> Self {
        TableDirectory {
            absolute: std::path::absolute(written).ok(),
            own_name: Some(name.to_lowercase()),
            layouts,
            ..TableDirectory::served(written.into())
        }
    }

    pub(crate) fn path(&self) -> &Path {
        match &self.absolute {
            Some(absolute)
                if std::path::absolute(&self.written).ok().as_ref() != Some(absolute) =>
            {
                absolute
            }
            _ => &self.written,
        }
    }

    /// The last contents, unless the directory has changed.
    pub(crate) fn known_contents(&self) -> Option<Arc<Contents>> {
        let contents = self.contents.lock().clone()?;
        (contents.root == path_text(self.path()) && contents.found.is_current()).then_some(contents)
    }

    /// Blocks on I/O.
    pub(crate) fn search(
        &self,
        list_entries: impl FnOnce() -> BTreeMap<String, PathBuf>,
        storage: &StorageContext,
        thread_count: usize,
    ) -> Arc<Contents> {
        let path = self.path();
        let root = path_text(path);
        let root_name = self.own_name.clone().unwrap_or_else(|| {
            let resolved = canonicalize(path).unwrap_or_default();
            resolved.file_name().map_or("data".into(), |name| name.to_string_lossy().to_lowercase())
        });
        let search = Search {
            root: path,
            root_name: &root_name,
            storage,
            layouts: &self.layouts,
            thread_count,
        };
        let (entries, found) = find_tables(&search, list_entries);
        let read_script = |name: &str| {
            let script = path.join(name);
            (script.is_file() && storage.sandbox.allows(&script))
                .then(|| std::fs::read_to_string(script).ok())?
        };
        let scripts = read_script(SCHEMA_SCRIPT).zip(read_script(LOAD_SCRIPT));
        let exported = scripts.map(|(schema, load)| find_exported_views(&schema, &load, &root));
        let contents =
            Arc::new(Contents { root, entries, found, exported: exported.unwrap_or_default() });
        *self.contents.lock() = Some(Arc::clone(&contents));
        contents
    }

    /// Whether EXPORT DATABASE has written it.
    pub(crate) fn is_export(&self) -> bool {
        [LOAD_SCRIPT, SCHEMA_SCRIPT].iter().all(|name| self.path().join(name).is_file())
    }
}
