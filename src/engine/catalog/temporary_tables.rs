//! The names of temporary tables, which may hide another table or view.
//!
//! A temporary table is in the default schema while its name is free there. Otherwise it is in
//! [`HIDING_SCHEMA`], which every name without a database reaches first.

use std::sync::Arc;

use datafusion::catalog::{SchemaProvider, TableProvider};
use futures::FutureExt;
use swath_common::error::{Error, ErrorCode, Result};
use swath_sql::ast::{Ident, ObjectName, build};
use swath_sql::binder::identifiers::{name_parts, table_reference, view_key, written_name};
use swath_sql::statement::create::{CreateTable, IfExists};

use super::names::{DEFAULT_SCHEMA, qualified_name};
use super::schema::SessionSchema;
use super::session_catalog::SessionCatalog;

pub(crate) const HIDING_SCHEMA: &str = "pg_temp";

/// The resolved name of a table, for messages.
pub(crate) fn shown_name(name: &ObjectName) -> String {
    match &name_parts(name)[..] {
        [schema, table] if schema.value == HIDING_SCHEMA => table.value.clone(),
        _ => written_name(name),
    }
}

impl SessionCatalog {
    pub(super) fn hiding_table_names(&self) -> Vec<String> {
        self.schema_provider(HIDING_SCHEMA)
            .map(|it| it.session_tables.table_names())
            .unwrap_or_default()
    }

    /// The resolved name of the temporary table that hides others of this name.
    pub(super) fn find_hiding_table(&self, table: &Ident) -> Option<ObjectName> {
        let name =
            self.schema_provider(HIDING_SCHEMA)?.find_table_name(&table.value.to_lowercase())?;
        (table.quote_style != Some('\'')).then(|| qualified_name(HIDING_SCHEMA, build::name(name)))
    }

    /// Whether a qualifier is `pg_temp`, or else `temp` or `temp.main` and names nothing else.
    pub(super) fn is_temporary_schema(&self, qualifier: &[Ident]) -> bool {
        let name = written_name(&qualifier.to_vec().into()).to_lowercase();
        name == HIDING_SCHEMA
            || ["temp", "temp.main", "temp.public"].contains(&name.as_str())
                && self.find_schema(qualifier).is_none()
                && !self.is_other_database(&qualifier[0])
    }

    /// The schema of the table or view of this name that was created with TEMP.
    pub(super) fn find_temporary_schema(&self, table: &Ident) -> Option<String> {
        let first = [HIDING_SCHEMA.to_string(), self.current_schema()];
        let mut schemas = first.into_iter().chain(self.schema_names());
        schemas.find(|schema| self.is_temporary(&view_key(&qualified_name(schema, table.clone()))))
    }

    /// Whether the table or view with this key was created with TEMP.
    pub(crate) fn is_temporary(&self, key: &str) -> bool {
        let table = self.find_provider(key);
        table.is_some_and(|(.., it)| self.default_schema().details.get(&it).is_temporary)
            || self.temporary_view(key).is_some_and(|view| view.is_temporary)
    }

    /// Keeps a new temporary table from replacing a permanent one, and from being in the way of a
    /// new one without OR REPLACE. Its name must be resolved, and its query not yet.
    pub(super) fn separate_temporary_table(&self, new: &mut CreateTable) -> Result<()> {
        let (key, reference) = (view_key(&new.name), table_reference(&new.name)?);
        let Some(table) = name_parts(&new.name).pop() else { return Ok(()) };
        let existing = self.find_provider(&key);
        let details = &self.default_schema().details;
        let is_temporary = existing.as_ref().is_some_and(|(.., it)| details.get(it).is_temporary);
        let is_in_default = reference.schema().is_none_or(|schema| schema == DEFAULT_SCHEMA);
        match existing {
            Some(_) if !is_in_default && new.is_temporary && !is_temporary => {
                return Err(Error::sql(format!(
                    "table `{key}` already exists, and is not temporary"
                ))
                .with_code(ErrorCode::DuplicateObject)
                .hint("only a table of the default schema can be hidden; choose another name"));
            }
            _ if !is_in_default => {}
            Some((schema, name, provider))
                if is_temporary && !new.is_temporary && new.if_exists != IfExists::Replace =>
            {
                self.hiding_schema().session_tables.register_table(name.clone(), provider)?;
                schema.session_tables.deregister_table(&name)?;
            }
            _ if !new.is_temporary => {}
            _ if let Some(hiding) = self.find_hiding_table(&table) => new.name = hiding,
            _ if !is_temporary && self.relation_kind(&key).is_some() => {
                self.hiding_schema();
                new.name = qualified_name(HIDING_SCHEMA, table);
            }
            _ => {}
        }
        Ok(())
    }

    /// Whether a temporary table would hide a new table or view with this key.
    pub(crate) fn has_hiding_table(&self, key: &str) -> bool {
        self.schema_provider(HIDING_SCHEMA).is_some_and(|it| it.find_table_name(key).is_some())
    }

    /// Drops the temporary table that would hide the new table or view with this key.
    pub(crate) fn drop_hiding_table(&self, key: &str) -> Result<()> {
        if let Some(schema) = self.schema_provider(HIDING_SCHEMA)
            && let Some(name) = schema.find_table_name(key)
        {
            schema.session_tables.deregister_table(&name)?;
        }
        Ok(())
    }

    fn find_provider(
        &self,
        key: &str,
    ) -> Option<(Arc<SessionSchema>, String, Arc<dyn TableProvider>)> {
        let (schema, name) = self.find_session_table(key)?;
        let table = schema.session_tables.table(&name).now_or_never()?.ok()??;
        Some((schema, name, table))
    }

    fn hiding_schema(&self) -> Arc<SessionSchema> {
        self.add_schema(HIDING_SCHEMA, self.default_schema().sibling(HIDING_SCHEMA))
    }
}
