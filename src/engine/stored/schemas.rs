//! The schemas of a session, with CREATE SCHEMA and DROP SCHEMA.
//!
//! Each schema is registered with DataFusion. A catalog has the schemas that it defines, and those
//! that the names of its tables and views imply.

use std::sync::Arc;

use datafusion::sql::sqlparser::ast::ObjectName;

use super::definitions::Definitions;
use super::sequences::Sequence;
use super::{SessionSchema, quote_name};
use crate::common::error::{Error, ErrorCode, Result};
use crate::common::notes::NoteKind;
use crate::engine::executor::Executor;
use crate::engine::materialized_view::discard_view_store;
use crate::engine::names::{DATABASE, DEFAULT_SCHEMA, RelationName, undefined_schema};
use crate::engine::planner::Planned;
use crate::engine::session_catalog::SessionCatalog;
use crate::sql::binder::identifiers::{is_same_name, name_parts, normalize, view_key};
use crate::sql::statement::table_names::MAIN_SCHEMA;
use crate::storage::catalog::{Change, FileId, Kind};

impl SessionCatalog {
    /// Follows a change of the catalog. A dropped schema stays while it has temporary objects.
    pub(super) fn sync_schemas(&self, before: Option<&Definitions>, now: &Definitions) {
        for name in before.into_iter().flat_map(|before| &before.schemas) {
            if !now.schemas.contains(name) && self.schema_members(name).is_empty() {
                self.remove_schema(name);
            }
        }
        let known = self.schema_names();
        for name in &now.schemas {
            if !known.iter().any(|known| is_same_name(known, name)) {
                self.add_schema(name, self.default_schema().sibling(name));
            }
        }
    }

    fn schema_members(&self, schema: &str) -> Vec<RelationName> {
        self.relation_names().into_iter().filter(|name| name.schema == schema).collect()
    }

    /// Whether the name of a schema is qualified by a database that CREATE DATABASE has added.
    pub(in crate::engine) fn is_foreign_schema(&self, name: &ObjectName) -> bool {
        matches!(&name_parts(name)[..], [database, _] if self.is_other_database(database))
    }

    /// The schema and the name of the session's own table with this key.
    pub(in crate::engine) fn own_table(&self, key: &str) -> Option<(Arc<SessionSchema>, String)> {
        if let Some(name) = self.default_schema().own_name(key) {
            return Some((Arc::clone(self.default_schema()), name));
        }
        let (schema, table) = key.split_once('.').filter(|(it, _)| *it != DEFAULT_SCHEMA)?;
        let schema = self.schema_names().into_iter().find(|name| is_same_name(name, schema))?;
        let schema = self.schema_provider(&schema)?;
        let name = schema.own_name(table)?;
        Some((schema, name))
    }

    /// In a catalog, `s.t` and `"s.t"` have the same key. Neither name may reach the other table.
    pub(in crate::engine) fn check_stored_key(&self, name: &ObjectName) -> Result<()> {
        let Some(snapshot) = self.snapshot() else { return Ok(()) };
        let (key, parts) = (view_key(name), name_parts(name));
        let Some(table) = parts.last().filter(|it| it.quote_style != Some('\'')) else {
            return Ok(());
        };
        if !key.contains('.') {
            return Ok(());
        }
        let is_qualified = key != table.value.to_lowercase();
        let stored = snapshot.definitions.relations.get(&key).filter(|entry| entry.object.is_ok());
        let is_other = stored.is_some_and(|entry| {
            entry.file.kind == Kind::Table && entry.schema().is_some() != is_qualified
        });
        if is_other
            || self.own_table(&key).is_some_and(|(_, own)| !is_same_name(&own, &table.value))
        {
            return Err(Error::sql(format!("{name} conflicts with another table named `{key}`"))
                .with_code(ErrorCode::DuplicateObject)
                .hint("a dot in double quotes is part of a name, and otherwise follows a schema"));
        }
        Ok(())
    }
}

pub(in crate::engine) fn create_schema(
    catalog: &SessionCatalog,
    executor: &Executor,
    name: &ObjectName,
    if_not_exists: bool,
) -> Result<Planned> {
    let invalid = || {
        Error::sql(format!("invalid schema name {name}"))
            .hint(format!("use a name without dots; the database is `{DATABASE}`"))
    };
    let name = match &name_parts(name)[..] {
        [.., schema] if schema.value.contains('.') => return Err(invalid()),
        [schema] => normalize(schema),
        [database, schema] if catalog.is_own_database(database) => normalize(schema),
        _ => return Err(invalid()),
    };
    let exists = catalog.schema_names().iter().any(|known| is_same_name(known, &name));
    match catalog.snapshot().filter(|_| !is_same_name(&name, DEFAULT_SCHEMA)) {
        _ if is_same_name(&name, MAIN_SCHEMA) => {}
        Some(snapshot) => snapshot.catalog.commit(None, executor, |now| {
            if now.files_in_schema(&name).any(|file| file.kind == Kind::Schema) {
                // Not an error, because scripts for earlier versions create their schemas on each run.
                if !if_not_exists {
                    executor
                        .notes
                        .add(NoteKind::NotWritten, format!("schema `{name}` already exists"));
                }
                return Ok(Vec::new());
            }
            let file = FileId::unused(Kind::Schema, &name, &now.files);
            let text = Some(format!("CREATE SCHEMA {};\n", quote_name(&name)));
            Ok(vec![Change { file, text }])
        })?,
        None if exists && if_not_exists => {}
        None if exists => {
            return Err(Error::sql(format!("schema `{name}` already exists"))
                .with_code(ErrorCode::DuplicateObject)
                .hint("use CREATE SCHEMA IF NOT EXISTS"));
        }
        None => {
            executor.commit()?;
            catalog.add_schema(&name, catalog.default_schema().sibling(&name));
        }
    }
    Ok(Planned::done())
}

pub(in crate::engine) fn drop_schema(
    catalog: &SessionCatalog,
    executor: &Executor,
    name: &ObjectName,
    if_exists: bool,
    cascades: bool,
) -> Result<Planned> {
    let parts = name_parts(name);
    let schema = match catalog.find_schema(&parts) {
        None if if_exists => return Ok(Planned::done()),
        None => return Err(undefined_schema(&parts)),
        Some(schema) if schema == DEFAULT_SCHEMA || catalog.schema_provider(&schema).is_none() => {
            return Err(Error::sql(format!("cannot drop the built-in schema `{schema}`")));
        }
        Some(schema) => schema,
    };
    let not_empty = || {
        Error::sql(format!("cannot drop schema `{schema}`: it is not empty"))
            .hint(format!("to drop its tables and views too: DROP SCHEMA {name} CASCADE"))
    };
    let members: Vec<String> = catalog.schema_members(&schema).iter().map(|it| it.key()).collect();
    let is_member = |sequence: &Sequence| sequence.name.schema() == Some(schema.as_str());
    let has_sequences = catalog.sequences().iter().any(|(it, _)| is_member(it));
    if !cascades && (has_sequences || !members.is_empty()) {
        return Err(not_empty());
    }
    let views: Vec<&String> = members.iter().filter(|key| catalog.is_view(key)).collect();
    match catalog.snapshot() {
        Some(snapshot) => snapshot.catalog.commit(None, executor, |now| {
            let delete = |file: &FileId| match cascades || file.kind == Kind::Schema {
                true => Ok(Change { file: file.clone(), text: None }),
                false => Err(not_empty()),
            };
            now.files_in_schema(&schema).map(delete).collect()
        })?,
        None => executor.commit()?,
    }
    for key in views {
        catalog.remove_view(key);
        discard_view_store(catalog, &executor.runtime, key);
    }
    catalog.default_schema().sequences.lock().temporary.retain(|_, it| !is_member(it));
    catalog.remove_schema(&schema);
    catalog.remove_from_search_path(&schema);
    Ok(Planned::done())
}
