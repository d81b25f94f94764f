//! The schemas of a session.
//!
//! Each schema is registered with DataFusion. A catalog has the schemas that it defines, and those
//! that the names of its tables and views imply.

use std::sync::Arc;

use swath_common::error::{Error, ErrorCode, Result};
use swath_sql::ast::ObjectName;
use swath_sql::binder::identifiers::{is_same_name, name_parts, view_key};
use swath_storage::catalog::Kind;

use super::definitions::Definitions;
use super::names::{DEFAULT_SCHEMA, RelationName};
use super::schema::SessionSchema;
use super::session_catalog::SessionCatalog;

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

    pub(crate) fn schema_members(&self, schema: &str) -> Vec<RelationName> {
        self.relation_names().into_iter().filter(|name| name.schema == schema).collect()
    }

    /// Whether the name of a schema is qualified by a database that CREATE DATABASE has added.
    pub(crate) fn is_foreign_schema(&self, name: &ObjectName) -> bool {
        matches!(&name_parts(name)[..], [database, _] if self.is_other_database(database))
    }

    /// The schema and the name of the session's own table with this key.
    pub(crate) fn find_session_table(&self, key: &str) -> Option<(Arc<SessionSchema>, String)> {
        if let Some(name) = self.default_schema().find_table_name(key) {
            return Some((Arc::clone(self.default_schema()), name));
        }
        let (schema, table) = key.split_once('.').filter(|(it, _)| *it != DEFAULT_SCHEMA)?;
        let schema = self.schema_names().into_iter().find(|name| is_same_name(name, schema))?;
        let schema = self.schema_provider(&schema)?;
        let name = schema.find_table_name(table)?;
        Some((schema, name))
    }

    /// In a catalog, `s.t` and `"s.t"` have the same key. Neither name may reach the other table.
    pub(crate) fn check_stored_key(&self, name: &ObjectName) -> Result<()> {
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
            || self
                .find_session_table(&key)
                .is_some_and(|(_, existing)| !is_same_name(&existing, &table.value))
        {
            return Err(Error::sql(format!("{name} conflicts with another table named `{key}`"))
                .with_code(ErrorCode::DuplicateObject)
                .hint("a dot in double quotes is part of a name, and otherwise follows a schema"));
        }
        Ok(())
    }
}
