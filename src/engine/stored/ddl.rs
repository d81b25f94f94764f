//! CREATE, DROP and RENAME of the objects of a catalog.
//!
//! Whether a name is taken is decided inside the commit, so two processes cannot both create it.

use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::TableReference;
use datafusion::sql::parser::Statement as DfStatement;
use datafusion::sql::sqlparser::ast::{ObjectName, Statement as SqlStatement};

use super::definitions::{Definitions, Entry, Object, base_line};
use super::schema::Snapshot;
use super::table::{StoredTable, format_table};
use crate::common::error::{Error, ErrorCode, Result};
use crate::common::notes::Notes;
use crate::engine::constraints::Declarations;
use crate::engine::executor::Executor;
use crate::engine::names::{DATAFUSION_CATALOG, DEFAULT_SCHEMA, INFORMATION_SCHEMA};
use crate::engine::planner::resolve::Resolver;
use crate::engine::session_catalog::SessionCatalog;
use crate::engine::statement::Statement;
use crate::sql::ast::build;
use crate::sql::binder::identifiers;
use crate::sql::binder::locations::anchor_locations;
use crate::sql::parser::markers::without_markers;
use crate::sql::statement::rename_view::replace_view_name;
use crate::sql::types::logical::LogicalTypes;
use crate::storage::catalog::{Change, FileId, Files, Kind, Store, with_data_files};

/// What CREATE does if the name is taken.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::engine) enum IfExists {
    Fail,
    Keep,
    Replace,
}

impl IfExists {
    pub(in crate::engine) fn new(or_replace: bool, if_not_exists: bool) -> Self {
        match (or_replace, if_not_exists) {
            (_, true) => IfExists::Keep,
            (true, false) => IfExists::Replace,
            (false, false) => IfExists::Fail,
        }
    }

    /// Whether to create an object, given the kind of the one that has its name.
    pub(super) fn creates(self, kind: Kind, name: &str, existing: Option<Kind>) -> Result<bool> {
        let Some(existing) = existing else { return Ok(true) };
        let keyword = existing.name().to_uppercase();
        let hint = match self {
            IfExists::Keep => return Ok(false),
            IfExists::Replace if existing == kind => return Ok(true),
            _ if existing == kind => format!("use CREATE OR REPLACE {keyword}"),
            _ => format!("choose another name, or DROP {keyword} {name} first"),
        };
        Err(Error::sql(format!("{} `{name}` already exists", existing.name()))
            .with_code(ErrorCode::DuplicateObject)
            .hint(hint))
    }
}

impl Definitions {
    /// The changes that create a table or a view.
    pub(super) fn create_relation(
        &self,
        kind: Kind,
        name: &str,
        text: String,
        if_exists: IfExists,
    ) -> Result<Vec<Change>> {
        let key = name.to_lowercase();
        let existing = self.relations.get(&key).map(|entry| entry.file.kind);
        if !if_exists.creates(kind, name, existing)? {
            return Ok(Vec::new());
        }
        Ok(replace(self.files_of(&key, false), kind, name, text, &self.files))
    }

    /// The file of a table, unless the table has changed since a statement read it. Writers take
    /// turns, so only an edit of the file or a statement without the lock can cause that.
    pub(super) fn unchanged(&self, table: &StoredTable) -> Result<FileId> {
        match self.relations.get(&table.name.to_lowercase()) {
            Some(Entry { file, object: Ok(Object::Table(now)), .. })
                if now.definition == table.definition && now.files == table.files =>
            {
                Ok(file.clone())
            }
            _ => {
                let message = format!("table {} was changed by a concurrent statement", table.name);
                Err(Error::data(message)
                    .with_code(ErrorCode::SerializationFailure)
                    .hint("this statement changed nothing; run it again")
                    .transient())
            }
        }
    }
}

/// Writes a definition in the place of the old ones.
fn replace<'a>(
    old: impl Iterator<Item = &'a FileId>,
    kind: Kind,
    name: &str,
    text: String,
    files: &Files,
) -> Vec<Change> {
    let mut changes: Vec<Change> = old.map(delete).collect();
    match changes.iter_mut().find(|change| change.file.kind == kind) {
        Some(change) => change.text = Some(text),
        None => changes.push(Change { file: FileId::unused(kind, name, files), text: Some(text) }),
    }
    changes
}

fn delete(file: &FileId) -> Change {
    Change { file: file.clone(), text: None }
}

/// The name under which a catalog stores a table.
pub(super) fn stored_name(name: &TableReference) -> Result<TableReference> {
    if name.catalog().is_some_and(|database| database != DATAFUSION_CATALOG) {
        return Err(not_storable(Kind::Table));
    }
    match name.schema() {
        None | Some(DEFAULT_SCHEMA) => Ok(TableReference::bare(name.table())),
        Some(INFORMATION_SCHEMA) => Err(not_storable(Kind::Table)),
        Some(schema) => Ok(TableReference::partial(schema, name.table())),
    }
}

/// What a later process would load from this text.
fn reload(kind: Kind, text: &str, store: &Store) -> Option<Object> {
    let file = FileId { kind, stem: String::new() };
    Entry::load(&file, &Ok(text.into()), store).object.ok()
}

/// Whether a change uses something that format version 1 lacks.
pub(super) fn needs_version_2(change: &Change, store: &Store) -> bool {
    match change.text.as_ref().and_then(|text| reload(change.file.kind, text, store)) {
        Some(Object::Sequence(_)) => true,
        Some(Object::Table(table)) => {
            let Declarations { columns, checks, keys, comment } = &table.declared;
            !checks.is_empty()
                || !keys.is_empty()
                || comment.is_some()
                || columns.iter().any(|it| it.comment.is_some())
        }
        _ => false,
    }
}

fn not_storable(kind: Kind) -> Error {
    let keyword = kind.name().to_uppercase();
    Error::unsupported(format!("storing this {} in a catalog", kind.name()))
        .hint(format!("to keep it for this session only, use CREATE TEMP {keyword}"))
}

impl SessionCatalog {
    pub(super) fn open_snapshot(&self) -> Result<Arc<Snapshot>> {
        self.snapshot().ok_or_else(|| Error::internal("no catalog is open"))
    }

    /// The statement in the file of the stored table or view with this lower-case name.
    pub(in crate::engine) fn stored_definition(&self, key: &str) -> Result<Option<String>> {
        let snapshot = self.snapshot().filter(|_| self.stored_kind(key).is_some());
        let Some(now) = snapshot.as_ref().map(|snapshot| &snapshot.definitions) else {
            return Ok(None);
        };
        let Some(entry) = now.relations.get(key) else { return Ok(None) };
        entry.object.clone()?;
        let text = now.files.get(&entry.file).and_then(|text| text.as_deref().ok());
        let statements = crate::sql::parser::split_statements(text.unwrap_or_default());
        Ok(statements.first().map(ToString::to_string))
    }
}

/// Stores a view. `definition` is its statement before macros were expanded.
pub(in crate::engine) fn store_view(
    resolver: Resolver<'_>,
    executor: &Executor,
    key: &str,
    definition: &DfStatement,
    statement: &Statement,
    if_exists: IfExists,
) -> Result<()> {
    if !if_exists.creates(Kind::View, key, resolver.catalog.relation_kind(key))? {
        return Ok(());
    }
    let persistent = &resolver.catalog.open_snapshot()?.catalog;
    let text = definition_text(resolver, Kind::View, definition, statement, &persistent.store)?;
    persistent
        .commit(None, executor, |now| now.create_relation(Kind::View, key, text, if_exists))?;
    resolver.catalog.drop_own_relation(key)
}

/// Renames the view with this key. The rest of its file stays, including its base directory.
pub(in crate::engine) fn rename_stored_view(
    catalog: &SessionCatalog,
    executor: &Executor,
    key: &str,
    name: &ObjectName,
) -> Result<()> {
    let persistent = &catalog.open_snapshot()?.catalog;
    persistent.commit(None, executor, |now| {
        let old = now.relations.get(key).filter(|entry| entry.file.kind == Kind::View);
        let old = old.ok_or_else(|| Error::undefined_table(key))?;
        old.object.clone()?;
        let text = now.files.get(&old.file).and_then(|text| text.as_deref().ok());
        let text = replace_view_name(text.unwrap_or_default(), name)?;
        reload(Kind::View, &text, &persistent.store).ok_or_else(|| not_storable(Kind::View))?;
        let new_key = identifiers::view_key(name);
        let mut changes = now.create_relation(Kind::View, &new_key, text, IfExists::Fail)?;
        changes.push(delete(&old.file));
        Ok(changes)
    })
}

pub(in crate::engine) fn store_macro(
    resolver: Resolver<'_>,
    executor: &Executor,
    key: &(String, usize),
    statement: &Statement,
    if_exists: IfExists,
) -> Result<()> {
    let persistent = &resolver.catalog.open_snapshot()?.catalog;
    let text =
        definition_text(resolver, Kind::Macro, &statement.parsed, statement, &persistent.store)?;
    persistent.commit(None, executor, |now| {
        let broken = now.broken_macros.iter().filter(|entry| entry.name == key.0);
        let old: Vec<&FileId> =
            now.macro_files.get(key).into_iter().chain(broken.map(|it| &it.file)).collect();
        if_exists.creates(Kind::Macro, &key.0, old.first().map(|file| file.kind))?;
        Ok(replace(old.into_iter(), Kind::Macro, &key.0, text, &now.files))
    })?;
    resolver.catalog.retain_macros(|known| known != key);
    Ok(())
}

/// The file of a view or macro: as the user wrote it if possible, and otherwise as it prints.
fn definition_text(
    resolver: Resolver<'_>,
    kind: Kind,
    definition: &DfStatement,
    statement: &Statement,
    store: &Store,
) -> Result<String> {
    let sql = identifiers::sql_of(definition).ok_or_else(|| not_storable(kind))?;
    // The argument of a macro may become a location.
    let mut expanded = build::statement(sql.clone());
    resolver.expand(&mut expanded, &Notes::default())?;
    let has_relative_locations = identifiers::sql_of_mut(&mut expanded).is_some_and(|sql| {
        anchor_locations(sql, store.directory(), &|name| resolver.catalog.is_relation(name))
    });
    let header = match has_relative_locations {
        true => base_line(store.directory())?,
        false => String::new(),
    };
    let printed = sql.to_string();
    let candidates = statement
        .source
        .iter()
        .map(ToString::to_string)
        .chain([without_markers(&printed), printed]);
    // Without a search path, names such as `main.t` resolve the same way in every session.
    let resolves_to_it = |stored: &SqlStatement| {
        let mut stored = build::statement(stored.clone());
        resolver.catalog.search_path().is_empty()
            && resolver.catalog.resolve_references(&mut stored).is_ok()
            && stored == *definition
    };
    let means_the_same = |text: &String| {
        matches!(reload(kind, text, store),
            Some(Object::View(stored) | Object::Macro(stored))
                if stored.statement == *sql || resolves_to_it(&stored.statement))
    };
    let mut texts = candidates.map(|text| format!("{header}{text};\n"));
    texts.find(means_the_same).ok_or_else(|| not_storable(kind))
}

/// Deletes the tables and views, or the macros, with these lower-case names.
pub(in crate::engine) fn drop_stored(
    catalog: &SessionCatalog,
    executor: &Executor,
    keys: &[String],
    are_macros: bool,
) -> Result<()> {
    if keys.is_empty() {
        return executor.commit();
    }
    catalog.open_snapshot()?.catalog.commit(None, executor, |now| {
        Ok(keys.iter().flat_map(|key| now.files_of(key, are_macros)).map(delete).collect())
    })
}

/// The definition of a table, if a later process would load the same table from it.
pub(super) fn table_text(
    name: &TableReference,
    schema: &SchemaRef,
    types: &LogicalTypes,
    declared: &Declarations,
    store: &Store,
) -> Result<String> {
    let text = format_table(name, schema, types, declared)?;
    let constraints = |of: &Declarations| of.format_items(Vec::new(), schema);
    let is_same = matches!(reload(Kind::Table, &text, store), Some(Object::Table(table))
        if table.schema().is_ok_and(|loaded| loaded == *schema)
            && table.files.is_empty()
            && constraints(&table.declared) == constraints(declared));
    if is_same { Ok(text) } else { Err(not_storable(Kind::Table)) }
}

/// Gives a table another name or other declarations, and keeps its data files.
pub(in crate::engine) fn redeclare_stored(
    catalog: &SessionCatalog,
    executor: &Executor,
    table: &StoredTable,
    name: &TableReference,
    declared: &Declarations,
) -> Result<()> {
    let reference = stored_name(name)?;
    let name = &reference.to_string();
    let persistent = &catalog.open_snapshot()?.catalog;
    let schema = Arc::new(declared.with_nullability(table.schema()?.as_ref()));
    let definition =
        table_text(&reference, &schema, &table.logical_types(), declared, &persistent.store)?;
    let text = with_data_files(&definition, &table.files);
    persistent.commit(None, executor, |now| {
        let old = now.unchanged(table)?;
        if name.to_lowercase() == table.name.to_lowercase() {
            return Ok(vec![Change { file: old, text: Some(text) }]);
        }
        let mut changes = now.create_relation(Kind::Table, name, text, IfExists::Fail)?;
        changes.push(delete(&old));
        Ok(changes)
    })
}

/// Whether a catalog would store the text of a statement.
pub(in crate::engine) fn is_definition(statement: &DfStatement) -> bool {
    matches!(
        identifiers::sql_of(statement),
        Some(
            SqlStatement::CreateView(_)
                | SqlStatement::CreateMacro { .. }
                | SqlStatement::CreateFunction(_)
        )
    )
}
