//! The definitions of a catalog at one moment, parsed from its files.
//!
//! Invariant: loading only parses. A file that is not exactly one definition of its kind is an
//! error when its object is used, and affects no other object.

use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_common::platform::paths::{canonicalize, portable_path};
use swath_sql::binder::identifiers::{is_same_name, table_reference, view_key, written_name};
use swath_sql::locations::relative::{BaseDirectory, anchor_locations};
use swath_sql::macros::{self, Macro, Macros};
use swath_sql::statement::Statement as SqlStatement;
use swath_sql::statement::table_names::MAIN_SCHEMA;
use swath_sql::{parser, unsupported};
use swath_storage::catalog::{FileId, Files, Kind, Text};

use super::names::{DEFAULT_SCHEMA, relation_key};
use super::sequences::Sequence;
use super::store::Store;
use super::table::StoredTable;

/// Begins the line that says where relative locations start, relative to the catalog.
const BASE_LINE: &str = "-- base directory: ";
/// The line that marks a view as an external table.
pub(crate) const EXTERNAL_LINE: &str = "-- external table";

/// A view or a macro, as it was written.
#[derive(Debug)]
pub(crate) struct StoredSql {
    pub(crate) statement: SqlStatement,
    pub(crate) base: BaseDirectory,
    pub(crate) is_external: bool,
}

#[derive(Debug, Clone)]
pub(crate) enum Object {
    Macro(Arc<StoredSql>),
    Schema,
    Sequence(Box<Sequence>),
    Table(Arc<StoredTable>),
    View(Arc<StoredSql>),
}

/// One definition file.
#[derive(Debug, Clone)]
pub(crate) struct Entry {
    pub(crate) file: FileId,
    /// In lower case, except for a table or a schema.
    pub(super) name: String,
    pub(crate) object: Result<Object>,
}

#[derive(Debug, Default)]
pub(crate) struct Definitions {
    pub(crate) files: Files,
    entries: BTreeMap<FileId, Entry>,
    /// Tables and views by lower-case name.
    pub(crate) relations: BTreeMap<String, Entry>,
    pub(crate) sequences: BTreeMap<String, Entry>,
    /// The schemas other than the default one.
    pub(super) schemas: Vec<String>,
    pub(super) macros: Macros,
    pub(super) macro_files: BTreeMap<(String, usize), FileId>,
    pub(super) broken_macros: Vec<Entry>,
}

impl Definitions {
    /// Parses the files that differ from those of `self`.
    pub(super) fn updated(&self, files: &Files, store: &Store) -> Self {
        let mut new = Definitions { files: files.clone(), ..Definitions::default() };
        for (file, text) in files {
            let known = self.entries.get(file).filter(|_| self.files.get(file) == Some(text));
            let entry = known.cloned().unwrap_or_else(|| Entry::load(file, text, store));
            new.entries.insert(file.clone(), entry);
        }
        for schema in new.entries.values().filter_map(Entry::schema) {
            if !new.schemas.iter().any(|known| is_same_name(known, schema)) {
                new.schemas.push(schema.to_string());
            }
        }
        let entries = new.entries.values().filter(|it| it.file.kind != Kind::Schema).cloned();
        let (mut macros, relations): (Vec<Entry>, Vec<Entry>) =
            entries.partition(|entry| entry.file.kind == Kind::Macro);
        for mut entry in relations {
            let key = entry.name.to_lowercase();
            let named = if entry.file.kind == Kind::Sequence {
                &mut new.sequences
            } else {
                &mut new.relations
            };
            if let Some(other) = named.get(&key) {
                entry.object = Err(defined_twice(&entry, &other.file, store));
            }
            named.insert(key, entry);
        }
        macros.sort_by_key(Entry::has_qualified_file);
        macros.into_iter().for_each(|entry| new.add_macro(entry, store));
        new
    }

    fn add_macro(&mut self, mut entry: Entry, store: &Store) {
        if let Ok(Object::Macro(stored)) = &entry.object {
            let mut statement = stored.statement.clone();
            let is_table = |name: &str| self.relations.contains_key(&name.to_lowercase());
            anchor_locations(&mut statement, &stored.base, &is_table);
            let Some((key, mut defined)) = define_stored_macro(&statement) else { return };
            defined.base = Some(stored.base.clone()).filter(|base| base.is_explicit);
            let Some(other) = self.macro_files.get(&key) else {
                self.macro_files.insert(key.clone(), entry.file);
                self.macros.insert(key, Arc::new(defined));
                return;
            };
            if entry.has_qualified_file() {
                return;
            }
            entry.object = Err(defined_twice(&entry, other, store));
            self.macros.remove(&key);
        }
        self.broken_macros.push(entry);
    }

    pub(super) fn entry(&self, file: &FileId) -> Option<&Entry> {
        self.entries.get(file)
    }

    /// The files that define an object, or all overloads of a macro, by lower-case name.
    pub(super) fn files_of(&self, key: &str, is_macro: bool) -> impl Iterator<Item = &FileId> {
        let is_wanted = move |entry: &&Entry| {
            !matches!(entry.file.kind, Kind::Schema | Kind::Sequence)
                && (entry.file.kind == Kind::Macro) == is_macro
                && entry.name.to_lowercase() == key
        };
        self.entries.values().filter(is_wanted).map(|entry| &entry.file)
    }

    /// The files that define a schema and its objects, including the invalid ones.
    pub(crate) fn files_in_schema(&self, name: &str) -> impl Iterator<Item = &FileId> {
        let prefix = format!("{}.", name.to_lowercase());
        let is_wanted = move |entry: &&Entry| match (entry.schema(), entry.file.kind) {
            (Some(schema), _) => is_same_name(schema, name),
            (None, Kind::Sequence | Kind::View) => entry.name.starts_with(&prefix),
            (None, Kind::Table) => entry.object.is_err() && entry.name.starts_with(&prefix),
            (None, Kind::Macro | Kind::Schema) => false,
        };
        self.entries.values().filter(is_wanted).map(|entry| &entry.file)
    }
}

impl Entry {
    /// Whether its file is named `main.name` or `"name"`. A catalog may hold such a macro beside one
    /// with the plain name, which takes precedence.
    fn has_qualified_file(&self) -> bool {
        let name = self.file.likely_name();
        name.contains(['"', '`']) || name.split_once('.').is_some_and(|it| it.0 == MAIN_SCHEMA)
    }

    /// The schema that it defines or that qualifies its name, unless that is the default one.
    pub(super) fn schema(&self) -> Option<&str> {
        let qualifier = self.name.split_once('.').map(|(schema, _)| schema);
        let schema = match self.object.as_ref().ok()? {
            Object::Macro(_) => None,
            Object::Schema => Some(self.name.as_str()),
            Object::Sequence(sequence) => sequence.name.schema(),
            Object::Table(table) => qualifier.filter(|_| table.is_qualified),
            Object::View(stored) => match &stored.statement {
                SqlStatement::CreateView(view) if view.name.0.len() == 2 => qualifier,
                _ => None,
            },
        };
        schema.filter(|it| !is_same_name(it, DEFAULT_SCHEMA) && !is_same_name(it, MAIN_SCHEMA))
    }

    pub(super) fn load(file: &FileId, text: &Text, store: &Store) -> Self {
        let parsed = match text {
            Ok(text) => parser::with_stack(|| parse(file.kind, text, store.base_directory())),
            Err(cause) => Err(Error::data(cause)),
        };
        match parsed {
            Ok((name, object)) => Entry { file: file.clone(), name, object: Ok(object) },
            Err(cause) => {
                let name = file.likely_name();
                let object = Err(invalid_definition(file, &name, cause.message(), store));
                Entry { file: file.clone(), name, object }
            }
        }
    }
}

pub(super) fn invalid_definition(file: &FileId, name: &str, cause: &str, store: &Store) -> Error {
    Error::data(format!("the definition of {} `{name}` is invalid: {cause}", file.kind.name()))
        .with_code(ErrorCode::BadFileFormat)
        .at(Place::file(store.definition_path(file).display().to_string()))
        .hint("fix or delete the file")
}

fn defined_twice(entry: &Entry, other: &FileId, store: &Store) -> Error {
    let cause = format!("{} defines the same name", store.definition_path(other).display());
    invalid_definition(&entry.file, &entry.name, &cause, store)
}

fn parse(kind: Kind, text: &str, catalog: &Path) -> Result<(String, Object)> {
    let unexpected = || {
        Error::data(format!("expected exactly one CREATE {} statement", kind.name().to_uppercase()))
    };
    let mut statements = parser::parse(text)?;
    let mut statement =
        statements.pop().filter(|_| statements.is_empty()).ok_or_else(unexpected)?;
    unsupported::check(&statement)?;
    let base = base_directory(text, catalog);
    if kind == Kind::Table && base.is_explicit {
        anchor_locations(&mut statement, &base, &|_| true);
    }
    let is_external = header_lines(text).any(|line| line == EXTERNAL_LINE);
    let stored = |statement| Arc::new(StoredSql { statement, base, is_external });
    Ok(match (kind, &statement) {
        (Kind::Schema, SqlStatement::CreateSchema { name, .. }) => {
            (written_name(name), Object::Schema)
        }
        (Kind::Sequence, SqlStatement::CreateSequence(create)) => {
            let sequence =
                Sequence::new(table_reference(&create.name)?, &create.options)?.resume(text)?;
            (relation_key(&sequence.name), Object::Sequence(Box::new(sequence)))
        }
        (Kind::Table, SqlStatement::CreateTable(table)) => {
            let table = StoredTable::new(table, text)?;
            (table.name.clone(), Object::Table(Arc::new(table)))
        }
        (Kind::View, SqlStatement::CreateView(view)) => {
            (view_key(&view.name), Object::View(stored(statement)))
        }
        (Kind::Macro, _) => {
            let ((name, _), _) = define_stored_macro(&statement).ok_or_else(unexpected)?;
            (name, Object::Macro(stored(statement)))
        }
        _ => return Err(unexpected()),
    })
}

/// The one macro or type that a file defines.
fn define_stored_macro(statement: &SqlStatement) -> Option<((String, usize), Macro)> {
    match statement {
        SqlStatement::CreateMacro(create) if create.forms.len() == 1 => {
            macros::define_macros(create).pop()
        }
        SqlStatement::CreateType(create) if create.labels.is_none() => {
            Some(macros::define_type(create))
        }
        _ => None,
    }
}

/// The comments before the statement of a file.
fn header_lines(text: &str) -> impl Iterator<Item = &str> {
    text.lines().take_while(|line| line.is_empty() || line.starts_with("--"))
}

fn base_directory(text: &str, catalog: &Path) -> BaseDirectory {
    let relative = header_lines(text).find_map(|line| line.strip_prefix(BASE_LINE));
    let mut base = catalog.to_path_buf();
    for component in Path::new(relative.unwrap_or_default()).components() {
        match component {
            Component::ParentDir => _ = base.pop(),
            Component::CurDir => {}
            other => base.push(other),
        }
    }
    BaseDirectory { path: base, is_explicit: relative.is_some() }
}

/// The line that leads from the catalog to the working directory.
pub(crate) fn base_line(catalog: &Path) -> Result<String> {
    let working_directory = std::env::current_dir()
        .and_then(canonicalize)
        .map_err(|error| Error::io("find the working directory", ".", &error))?;
    let pairs = catalog.components().zip(working_directory.components());
    let shared_count = pairs.take_while(|(one, other)| one == other).count();
    let up = catalog.components().skip(shared_count).map(|_| Component::ParentDir);
    let relative: PathBuf = up.chain(working_directory.components().skip(shared_count)).collect();
    match portable_path(relative).to_str().filter(|text| !text.contains(char::is_control)) {
        Some("") => Ok(format!("{BASE_LINE}.\n")),
        Some(text) => Ok(format!("{BASE_LINE}{text}\n")),
        None => Err(Error::usage("the name of the working directory cannot be stored as text")
            .hint("use absolute locations")),
    }
}
