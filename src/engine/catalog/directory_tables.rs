//! Tables that nobody has created: those in `EngineBuilder::table_directory`, and the parts of a
//! location that the shell has opened. Any other table of the same name hides them.
//!
//! A directory is checked for changes whenever a name is looked up, so new files appear at once.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use swath_common::error::{Error, ErrorCode, Result};
use swath_common::units::format_first;
use swath_dataset::discovery::{FoundTable, free_name, join_location};
use swath_sql::ast::{ObjectName, Query, build};
use swath_sql::binder::identifiers::view_key;
use swath_sql::statement::Statement;
use swath_sql::statement::table_names::location_name;

use super::session_catalog::{SessionCatalog, View};
use crate::runtime::table_directory::{Contents, TableDirectory};

/// How many of the files that a table leaves out its note names.
const ODD_FILES_SHOWN_MAX: usize = 3;

#[derive(Default)]
pub(super) struct ImplicitTables {
    /// Those that are listed, by their lower-case names.
    listed: BTreeMap<String, Implicit>,
    /// Their other names, such as those of single files, can be used too.
    opened: Vec<Arc<TableDirectory>>,
}

#[derive(Clone)]
enum Implicit {
    View(Box<View>),
    /// With the name that it has there.
    InDirectory(Arc<TableDirectory>, String),
}

impl SessionCatalog {
    /// The lower-case names that are listed, including those that other tables hide.
    pub(crate) fn directory_table_names(&self) -> BTreeSet<String> {
        let mut names = BTreeSet::from_iter(self.implicit.lock().listed.keys().cloned());
        let Some(directory) = &self.served_directory else { return names };
        let mut entries = self.tables_in(directory.path());
        let contents = self.contents_of(directory);
        if !contents.found.is_plain() && contents.exported.is_empty() {
            let tables = &contents.found.tables;
            let paths: BTreeSet<&String> = tables.iter().flat_map(FoundTable::paths).collect();
            entries.retain(|_, path| {
                let name = path.file_name().unwrap_or_default().to_string_lossy();
                !paths.contains(&name.into_owned())
            });
            names.extend(tables.iter().map(|table| table.name.clone()));
        }
        names.extend(entries.into_keys());
        names
    }

    pub(crate) fn add_implicit_view(&self, name: &str, query: Query) {
        let view = Implicit::View(Box::new(View::new(query, false)));
        self.implicit.lock().listed.insert(name.to_lowercase(), view);
    }

    /// Lists the tables of a directory under names that are neither `taken` nor in use, and returns
    /// those. There are none if the directory is just one table without keys in its names.
    pub(crate) fn open_directory(
        &self,
        directory: TableDirectory,
        taken: &[String],
    ) -> Vec<String> {
        let contents = self.contents_of(&directory);
        let found = if directory.is_export() {
            Vec::from_iter(contents.entries.keys())
        } else if contents.found.is_plain() {
            return Vec::new();
        } else {
            contents.found.tables.iter().map(|table| &table.name).collect()
        };
        let taken = self.listed_table_names().into_iter().chain(taken.iter().cloned());
        let mut taken: BTreeSet<String> = taken.map(|name| name.to_lowercase()).collect();
        let directory = Arc::new(directory);
        let mut implicit = self.implicit.lock();
        let mut names = Vec::new();
        for found in found {
            let is_own =
                directory.own_name.as_ref() == Some(found) && !contents.entries.contains_key(found);
            let name = free_name([found.clone()], |name| is_own || !taken.contains(name));
            let table = Implicit::InDirectory(Arc::clone(&directory), found.clone());
            implicit.listed.insert(name.clone(), table);
            taken.insert(name.clone());
            names.push(name);
        }
        implicit.opened.push(directory);
        names
    }

    /// The view that has this lower-case name, unless another table hides it.
    pub(crate) fn directory_table(&self, name: &str) -> Option<View> {
        let implicit = self.implicit.lock();
        let listed = implicit.listed.get(name).cloned();
        let directories =
            Vec::from_iter(implicit.opened.iter().chain(&self.served_directory).cloned());
        drop(implicit);
        if listed.is_none() && directories.is_empty() || self.relation_kind(name).is_some() {
            return None;
        }
        let whole = |directory: &TableDirectory| {
            let is_own = directory.own_name.as_deref() == Some(name);
            is_own.then(|| view_of_location(directory.path().to_string_lossy().into_owned()))
        };
        match listed {
            Some(Implicit::View(view)) => Some(*view),
            // After a write, the series that had the name of the directory is only a part of it.
            Some(Implicit::InDirectory(directory, found)) => {
                self.find_in_directory(&directory, &found).or_else(|| whole(&directory))
            }
            None => directories
                .iter()
                .find_map(|it| whole(it))
                .or_else(|| directories.iter().find_map(|it| self.find_in_directory(it, name))),
        }
    }

    fn find_in_directory(&self, directory: &TableDirectory, name: &str) -> Option<View> {
        let view_of_entry = |entries: &BTreeMap<_, std::path::PathBuf>| {
            Some(view_of_location(entries.get(name)?.to_str()?.to_string()))
        };
        let contents = match directory.known_contents() {
            Some(contents) => contents,
            None => {
                // A file is found without the headers of the others.
                let entries = self.entries_in(directory.path());
                if entries.get(name).is_some_and(|path| path.is_file()) && !directory.is_export() {
                    return view_of_entry(&entries);
                }
                self.contents_of(directory)
            }
        };
        if let Some(query) = contents.exported.get(name) {
            return Some(View::new(query.clone(), false));
        }
        match contents.found.tables.iter().find(|table| table.name == name) {
            Some(table) => view_of_found(table, &contents),
            // A subdirectory may have got its first data file.
            None => view_of_entry(&contents.entries)
                .or_else(|| view_of_entry(&self.entries_in(directory.path()))),
        }
    }

    fn contents_of(&self, directory: &TableDirectory) -> Arc<Contents> {
        directory.known_contents().unwrap_or_else(|| {
            let list_entries = || self.tables_in(directory.path());
            directory.search(list_entries, &self.storage, self.thread_count)
        })
    }

    /// Rejects dropping an entry of the served directory.
    pub(crate) fn check_directory_table(&self, names: &[ObjectName]) -> Result<()> {
        let Some(directory) = &self.served_directory else { return Ok(()) };
        let keys = names.iter().map(view_key).filter(|key| self.relation_kind(key).is_none());
        let mut paths = keys.filter_map(|key| self.entries_in(directory.path()).remove(&key));
        let Some(path) = paths.next() else { return Ok(()) };
        Err(Error::sql(format!("cannot drop the file or directory {}", path.display()))
            .with_code(ErrorCode::FeatureNotSupported)
            .hint("to replace its rows, use COPY (SELECT ...) TO 'path' (OVERWRITE)"))
    }
}

fn view_of_location(location: String) -> View {
    View::new(build::select_table(location_name(location)), false)
}

fn view_of_found(table: &FoundTable, contents: &Contents) -> Option<View> {
    let sql = format!("SELECT * FROM {}", contents.found.format_source(table, &contents.root));
    let Statement::Query(query) = swath_sql::parser::parse(&sql).ok()?.pop()? else { return None };
    let locate = |path: &String| join_location(&contents.root, path);
    let note = (!table.odd_files.is_empty()).then(|| {
        let files = format_first(table.odd_files.iter().map(locate), ODD_FILES_SHOWN_MAX);
        format!("skipped {files}: the columns are not those of the other files of `{}`", table.name)
    });
    Some(View { directory: table.directory.as_ref().map(locate), note, ..View::new(*query, false) })
}
