//! CREATE, DROP and RENAME of the objects of a catalog.
//!
//! Whether a name is taken is decided inside the commit, so two processes cannot both create it.

use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::TableReference;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::secrets::{has_url_secret, mask_connection_passwords};
use swath_sql::ast::ObjectName;
use swath_sql::ast::inspect::is_subquery;
use swath_sql::ast::visit::has;
use swath_sql::binder::identifiers;
use swath_sql::parser::markers::as_written;
use swath_sql::statement::create::IfExists;
use swath_sql::statement::declarations::Declarations;
use swath_sql::statement::source_text::replace_view_name;
use swath_sql::types::logical::LogicalTypes;
use swath_storage::catalog::{Change, FileId, Files, Kind, with_data_files};

use super::definitions::{Definitions, Entry, Object, base_line};
use super::names::{DATAFUSION_CATALOG, DEFAULT_SCHEMA, INFORMATION_SCHEMA};
use super::schema::Snapshot;
use super::session_catalog::SessionCatalog;
use super::store::Store;
use super::stored::Catalog;
use super::table::{StoredTable, format_table, with_load_record};
use crate::runtime::executor::Executor;

/// Whether CREATE makes an object, given the kind of the one that has its name.
pub(crate) fn creates(
    if_exists: IfExists,
    kind: Kind,
    name: &str,
    existing: Option<Kind>,
) -> Result<bool> {
    let Some(existing) = existing else { return Ok(true) };
    let keyword = existing.name().to_uppercase();
    let hint = match if_exists {
        IfExists::Keep => return Ok(false),
        IfExists::Replace if existing == kind => return Ok(true),
        _ if existing == kind => format!("use CREATE OR REPLACE {keyword}"),
        _ => format!("choose another name, or DROP {keyword} {name} first"),
    };
    Err(Error::sql(format!("{} `{name}` already exists", existing.name()))
        .with_code(ErrorCode::DuplicateObject)
        .hint(hint))
}

impl Definitions {
    /// The statement of a file, without the comments around it.
    fn statement_in(&self, file: &FileId) -> Option<&str> {
        let text = self.files.get(file)?.as_deref().ok()?;
        swath_sql::parser::split_statements(text).first().copied()
    }

    /// The changes that create a table or a view.
    pub(crate) fn create_relation(
        &self,
        kind: Kind,
        name: &str,
        text: String,
        if_exists: IfExists,
    ) -> Result<Vec<Change>> {
        let key = name.to_lowercase();
        let existing = self.relations.get(&key).map(|entry| entry.file.kind);
        if !creates(if_exists, kind, name, existing)? {
            return Ok(Vec::new());
        }
        Ok(replace(self.files_of(&key, false), kind, name, text, &self.files))
    }

    /// The file of a table, unless the table has changed since a statement read it. Writers take
    /// turns, so only an edit of the file or a statement without the lock can cause that.
    pub(crate) fn unchanged(&self, table: &StoredTable) -> Result<FileId> {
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

/// Writes a definition in place of the old ones.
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
pub(crate) fn stored_name(name: &TableReference) -> Result<TableReference> {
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
pub(crate) fn reload(kind: Kind, text: &str, store: &Store) -> Option<Object> {
    let file = FileId { kind, stem: String::new() };
    Entry::load(&file, &Ok(text.into()), store).object.ok()
}

pub(crate) fn not_storable(kind: Kind) -> Error {
    let keyword = kind.name().to_uppercase();
    Error::unsupported(format!("storing this {} in a catalog", kind.name()))
        .hint(format!("to keep it for this session only, use CREATE TEMP {keyword}"))
}

/// Refuses a definition with a credential, which every reader of the catalog could use.
pub(crate) fn check_no_secret(kind: Kind, text: &str) -> Result<()> {
    if mask_connection_passwords(text) != text {
        return Err(Error::sql("cannot store a password in the catalog").hint(
            "take it out of the connection string, and give it with CREATE SECRET (TYPE postgres, ...) or PGPASSWORD",
        ));
    }
    if has_url_secret(text) {
        let keyword = kind.name().to_uppercase();
        return Err(Error::sql("cannot store a URL with a signature or another credential in the catalog")
            .hint(format!("to keep it for this session only, use CREATE TEMP {keyword}"))
            .hint("or use a location such as s3://bucket/file, with credentials from the environment or CREATE SECRET"));
    }
    Ok(())
}

impl SessionCatalog {
    pub(crate) fn open_snapshot(&self) -> Result<Arc<Snapshot>> {
        self.snapshot().ok_or_else(|| Error::internal("no catalog is open"))
    }

    /// The statement in the file of the stored table or view with this lower-case name.
    pub(crate) fn stored_definition(&self, key: &str) -> Result<Option<String>> {
        let snapshot = self.snapshot().filter(|_| self.stored_kind(key).is_some());
        let Some(now) = snapshot.as_ref().map(|snapshot| &snapshot.definitions) else {
            return Ok(None);
        };
        let Some(entry) = now.relations.get(key) else { return Ok(None) };
        entry.object.clone()?;
        let show = if entry.file.kind == Kind::Table { as_written } else { str::to_string };
        Ok(now.statement_in(&entry.file).map(show))
    }
}

/// The statements of the catalog's types, and then those of its macros.
pub(crate) fn stored_macro_definitions(catalog: &SessionCatalog) -> Result<Vec<String>> {
    let Some(snapshot) = catalog.snapshot() else { return Ok(Vec::new()) };
    let now = &snapshot.definitions;
    now.broken_macros.iter().try_for_each(|entry| entry.object.clone().map(drop))?;
    let mut files = Vec::from_iter(&now.macro_files);
    files.sort_by_key(|((name, _), _)| swath_sql::macros::type_name(name).is_none());
    Ok(files.into_iter().filter_map(|(_, file)| now.statement_in(file)).map(String::from).collect())
}

/// Renames the view with this key. The rest of its file stays, including its base directory.
pub(crate) fn rename_stored_view(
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

impl Definitions {
    /// The changes that create one overload of a macro, or a type. `others` are those of the same
    /// statement so far, whose files are taken.
    pub(crate) fn create_macro(
        &self,
        key: &(String, usize),
        text: String,
        if_exists: IfExists,
        others: &[Change],
    ) -> Result<Vec<Change>> {
        let broken =
            self.broken_macros.iter().filter(|entry| entry.name == key.0 && others.is_empty());
        let old: Vec<&FileId> =
            self.macro_files.get(key).into_iter().chain(broken.map(|it| &it.file)).collect();
        if !creates(if_exists, Kind::Macro, &key.0, old.first().map(|file| file.kind))? {
            return Ok(Vec::new());
        }
        let mut files = self.files.clone();
        files.extend(others.iter().map(|change| (change.file.clone(), Ok("".into()))));
        Ok(replace(old.into_iter(), Kind::Macro, &key.0, text, &files))
    }
}

/// Deletes the tables and views, or the macros, with these lower-case names.
pub(crate) fn drop_stored(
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
pub(crate) fn table_text(
    name: &TableReference,
    schema: &SchemaRef,
    types: &LogicalTypes,
    declared: &Declarations,
    store: &Store,
) -> Result<String> {
    let text = format_table(name, schema, types, declared)?;
    check_no_secret(Kind::Table, &text)?;
    let constraints = |of: &Declarations| of.format_items(Vec::new(), schema);
    let is_same = matches!(reload(Kind::Table, &text, store), Some(Object::Table(table))
        if table.schema().is_ok_and(|loaded| loaded == *schema)
            && table.files.is_empty()
            && constraints(&table.declared) == constraints(declared));
    let may_read_files = has(&declared.computed_defaults(), is_subquery);
    let header = if may_read_files { base_line(store.base_directory())? } else { String::new() };
    if is_same { Ok(header + &text) } else { Err(not_storable(Kind::Table)) }
}

/// Gives a table another name or other declarations, and keeps its data files.
pub(crate) fn redeclare_stored(
    persistent: &Catalog,
    executor: &Executor,
    table: &StoredTable,
    name: &TableReference,
    declared: &Declarations,
) -> Result<()> {
    let reference = stored_name(name)?;
    let name = &reference.to_string();
    let schema = Arc::new(declared.with_nullability(table.schema()?.as_ref()));
    let definition =
        table_text(&reference, &schema, &table.logical_types(), declared, &persistent.store)?;
    let text = with_data_files(&with_load_record(&definition, &table.load_record()), &table.files);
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
