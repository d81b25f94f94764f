//! Table name resolution: the search path, and the aliases of the database and the default schema.
//!
//! Invariant: a resolved name has a schema unless it is in the default one, and resolving it again
//! does not change it. No later step knows the search path. Views hold resolved names.

use datafusion::catalog::SchemaProvider;
use datafusion::common::TableReference;
use swath_common::error::Result;
use swath_sql::ast::{Ident, ObjectName, Query, build};
use swath_sql::binder::identifiers::{
    is_same_name, name_parts, normalize, table_reference, view_key, written_name,
};
use swath_sql::macros::Macros;
use swath_sql::parser::markers::TABLE_OR_LOCATION;
use swath_sql::statement::alter::Rename;
pub(crate) use swath_sql::statement::table_names::{DEFAULT_SCHEMA, undefined_schema};
use swath_sql::statement::table_names::{
    MAIN_SCHEMA, as_location, change_references, is_database_name, is_in_main, quote_name,
    unqualify_columns,
};
use swath_sql::statement::{ObjectKind, Statement as SqlStatement};
use swath_storage::catalog::Kind;

use super::session_catalog::SessionCatalog;
use super::temporary_tables::HIDING_SCHEMA;

pub(crate) const DATABASE: &str = "swath";
/// The name of the database in DataFusion, and so in `information_schema`.
pub(crate) const DATAFUSION_CATALOG: &str = "datafusion";
pub(crate) const INFORMATION_SCHEMA: &str = "information_schema";

/// A table or a view of the database.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RelationName {
    pub(crate) schema: String,
    pub(crate) name: String,
}

impl RelationName {
    pub(crate) fn reference(&self) -> TableReference {
        TableReference::partial(self.schema.as_str(), self.name.as_str())
    }

    /// `_` is the shell's last result, and `__swath_` begins the datasets of statements.
    pub(crate) fn is_internal(&self) -> bool {
        let key = self.key();
        key == "_" || key.starts_with("__swath_")
    }

    pub(crate) fn key(&self) -> String {
        relation_key(&self.reference())
    }
}

/// Schemas that may qualify the columns of a table although its resolved name lacks them, each
/// with that table.
pub(crate) struct SchemaAliases(Vec<(String, String)>);

impl SchemaAliases {
    pub(crate) fn remove_from(self, statement: &mut SqlStatement) {
        self.0.iter().for_each(|(schema, table)| unqualify_columns(statement, schema, table));
    }
}

/// The lower-case name under which views and stored tables are kept: `t`, or `s.t` outside the
/// default schema.
pub(crate) fn relation_key(name: &TableReference) -> String {
    let database = name.catalog().filter(|database| *database != DATAFUSION_CATALOG);
    let schema = name.schema().filter(|schema| database.is_some() || *schema != DEFAULT_SCHEMA);
    let parts: Vec<&str> = database.into_iter().chain(schema).chain([name.table()]).collect();
    parts.join(".").to_lowercase()
}

pub(crate) fn qualified_name(schema: &str, table: Ident) -> ObjectName {
    let table = if table.quote_style == Some('\'') { build::name(table.value) } else { table };
    let is_plain = schema == DEFAULT_SCHEMA || quote_name(schema) == schema;
    ObjectName::from(vec![if is_plain { Ident::new(schema) } else { build::name(schema) }, table])
}

/// The name that an identifier matches exactly, or else the only one that differs from it in case.
fn find_name(mut known: Vec<String>, written: &Ident) -> Option<String> {
    let exact = normalize(written);
    known.retain(|name| is_same_name(name, &exact));
    if known.len() == 1 { known.pop() } else { known.into_iter().find(|name| *name == exact) }
}

impl SessionCatalog {
    /// Resolves all table names of a statement.
    pub(crate) fn resolve_names(&self, statement: &mut SqlStatement) -> Result<()> {
        if let SqlStatement::Drop(drop) = statement {
            for name in &mut drop.names {
                if drop.kind == ObjectKind::Macro {
                    self.resolve_macro(name);
                } else if let Some(table) = as_location(name).map(build::name)
                    && self.find_in_path(&table).is_some()
                {
                    // Here a name in single quotes is not a location.
                    *name = table.into();
                }
            }
        }
        let is_temporary = matches!(statement, SqlStatement::CreateTable(it) if it.is_temporary)
            || matches!(statement, SqlStatement::CreateView(it) if it.is_temporary);
        if let Some(name) = statement.created_name_mut() {
            if let [qualifier @ .., table] = &name_parts(name)[..]
                && is_temporary
                && self.is_temporary_schema(qualifier)
            {
                *name = table.clone().into();
            }
            self.resolve_new_name(name, &self.current_schema())?;
            if let SqlStatement::CreateTable(table) = statement {
                if let [only] = &name_parts(&table.name)[..] {
                    table.name = self.resolve_case(DEFAULT_SCHEMA, only).into();
                }
                self.separate_temporary_table(table)?;
            }
        }
        // A query has no target, and the planner resolves the names that it reads.
        if !matches!(statement, SqlStatement::Query(_)) {
            self.resolve_references(statement)?;
        }
        match statement {
            SqlStatement::Rename(rename) => self.resolve_rename(rename),
            _ => Ok(()),
        }
    }

    /// Resolves the names of existing tables.
    pub(crate) fn resolve_references(&self, statement: &mut SqlStatement) -> Result<()> {
        let mut aliases = self.list_schema_aliases();
        let mut checked = Ok(());
        statement.change_references(&mut |name, has_cte| {
            if checked.is_ok() {
                checked = self.resolve_read_name(name, has_cte, &mut aliases);
            }
        });
        aliases.remove_from(statement);
        checked
    }

    /// Resolves one of them, and adds the schema that it loses to `aliases`.
    pub(crate) fn resolve_read_name(
        &self,
        name: &mut ObjectName,
        has_cte: bool,
        aliases: &mut SchemaAliases,
    ) -> Result<()> {
        if let [qualifier @ .., table] = &name_parts(name)[..]
            && self.is_temporary_schema(qualifier)
        {
            aliases.0.push((qualifier[0].value.clone(), table.value.clone()));
        }
        self.resolve_reference(name, has_cte);
        self.check_stored_key(name)
    }

    /// Those of the temporary tables that hide a stored one.
    pub(crate) fn list_schema_aliases(&self) -> SchemaAliases {
        let with_schemas =
            |table: String| [DEFAULT_SCHEMA, MAIN_SCHEMA].map(|it| (it.to_string(), table.clone()));
        SchemaAliases(self.hiding_table_names().into_iter().flat_map(with_schemas).collect())
    }

    /// Resolves the names in a view by its own search path, so that the session's has no effect.
    pub(crate) fn pin_references(&self, view: &mut Query, path: &[String]) {
        change_references(view, &mut |name, has_cte| {
            match &name_parts(name)[..] {
                [table] if let Some(schema) = self.find_in(path, table) => {
                    *name = qualified_name(&schema, table.clone());
                }
                [table] if self.find_in_path(table).is_some() => {
                    *name = qualified_name(DEFAULT_SCHEMA, table.clone());
                }
                // The view may have been created while its table was hidden.
                [schema, table] if schema.value == HIDING_SCHEMA => {
                    *name = qualified_name(DEFAULT_SCHEMA, table.clone());
                }
                _ => {}
            }
            self.resolve_reference(name, has_cte);
        });
    }

    /// All macros. Those in the schemas of `path` also have their unqualified names, if free.
    pub(crate) fn macros_in(&self, path: &[String]) -> Macros {
        let mut macros = self.macros();
        for prefix in path.iter().map(|schema| schema.to_lowercase() + ".") {
            for ((name, count), defined) in macros.clone() {
                if let Some(name) = name.strip_prefix(&prefix) {
                    macros.entry((name.to_string(), count)).or_insert(defined);
                }
            }
        }
        macros
    }

    fn resolve_macro(&self, name: &mut ObjectName) {
        let prefixes = self.search_path().into_iter().map(|schema| schema + ".");
        let written = written_name(name);
        let mut keys =
            [String::new()].into_iter().chain(prefixes).map(|it| (it + &written).to_lowercase());
        if let Some(key) = keys.find(|it| self.has_macro(it)) {
            *name = build::name(key).into();
        }
    }

    /// The key of the table or view that a name refers to.
    pub(crate) fn resolve_key(&self, name: &ObjectName) -> String {
        let mut name = name.clone();
        self.resolve_reference(&mut name, false);
        view_key(&name)
    }

    /// The resolved name of the table or view that a string such as `s.t` names.
    pub(crate) fn find_relation(&self, text: &str) -> Option<ObjectName> {
        let mut name = ObjectName::from(text.split('.').map(build::name).collect::<Vec<_>>());
        self.resolve_reference(&mut name, false);
        let key = view_key(&name);
        (self.relation_kind(&key).is_some() || self.directory_table(&key).is_some()).then_some(name)
    }

    /// A name that refers to nothing stays as it is: its statement reports that, or has IF EXISTS.
    pub(crate) fn resolve_reference(&self, name: &mut ObjectName, has_cte: bool) {
        let parts = name_parts(name);
        let Some((table, qualifier)) = parts.split_last() else { return };
        let hiding = self.find_hiding_table(table);
        let is_schema =
            |written: &Ident| [DEFAULT_SCHEMA, MAIN_SCHEMA].contains(&normalize(written).as_str());
        let schema = match qualifier {
            [] if let Some(schema) = self.find_in_path(table) => Some(schema),
            [] | [_]
                if qualifier.iter().all(is_schema)
                    && let Some(hiding) = &hiding =>
            {
                return name.clone_from(hiding);
            }
            [] => {
                *name = self.resolve_case(DEFAULT_SCHEMA, table).into();
                return;
            }
            [marker] if marker.value == TABLE_OR_LOCATION => {
                *name = self.find_relation(&table.value).unwrap_or_else(|| table.clone().into());
                return;
            }
            _ if self.is_view_as_written(name) => None,
            _ if self.is_temporary_schema(qualifier) => self.find_temporary_schema(table),
            _ => self.find_schema(qualifier),
        };
        let Some(schema) = schema else { return };
        let table = &self.resolve_case(&schema, table);
        // Only this spelling does not lead to the temporary table when it is resolved again.
        if schema == DEFAULT_SCHEMA && hiding.is_some() {
            *name = vec![Ident::new(DATAFUSION_CATALOG), Ident::new(schema), table.clone()].into();
            return;
        }
        let is_alias = qualifier.last().is_some_and(|written| normalize(written) != schema);
        if schema == DEFAULT_SCHEMA && is_alias && !has_cte && self.find_in_path(table).is_none() {
            // The columns of a table without a schema can be qualified by the alias too.
            *name = ObjectName::from(vec![table.clone()]);
            return;
        }
        *name = qualified_name(&schema, table.clone());
    }

    /// Gives an unquoted name the case of the table that it refers to.
    fn resolve_case(&self, schema: &str, table: &Ident) -> Ident {
        let schema = self.schema_provider(schema).filter(|_| table.quote_style.is_none());
        let inexact = schema.filter(|it| !it.table_exist(&normalize(table)));
        let found = inexact.and_then(|it| find_name(it.table_names(), table));
        found.map_or_else(|| table.clone(), build::name)
    }

    /// Resolves the name of a new table or view, which is in `schema` unless it is qualified.
    fn resolve_new_name(&self, name: &mut ObjectName, schema: &str) -> Result<()> {
        let parts = name_parts(name);
        let Some((table, qualifier)) = parts.split_last() else { return Ok(()) };
        let qualifier = match qualifier {
            [] if schema == DEFAULT_SCHEMA => return self.check_stored_key(name),
            [] => vec![build::name(schema)],
            _ if self.is_view_as_written(name) => return Ok(()),
            [database, _] if self.is_other_database(database) => return Ok(()),
            written => written.to_vec(),
        };
        *name = match self.find_schema(&qualifier).as_deref() {
            None => return Err(undefined_schema(&qualifier)),
            Some(DEFAULT_SCHEMA) if normalize(&qualifier[0]) != DEFAULT_SCHEMA => {
                ObjectName::from(vec![table.clone()])
            }
            Some(schema) => qualified_name(schema, table.clone()),
        };
        self.check_stored_key(name)
    }

    /// A renamed table or view stays in its schema.
    fn resolve_rename(&self, rename: &mut Rename) -> Result<()> {
        let old = table_reference(&rename.old)?;
        self.resolve_new_name(
            &mut rename.new,
            old.schema().filter(|it| *it != HIDING_SCHEMA).unwrap_or(DEFAULT_SCHEMA),
        )
    }

    /// A catalog may hold a view whose qualifier is not a schema, such as `a.b.v`.
    fn is_view_as_written(&self, name: &ObjectName) -> bool {
        !is_in_main(name) && self.is_view(&view_key(name))
    }

    /// The first schema of the search path that has a table or view of this name. `None` stands for
    /// the default schema, which is searched last unless the path names it.
    fn find_in_path(&self, table: &Ident) -> Option<String> {
        self.find_in(&self.search_path(), table)
    }

    fn find_in(&self, path: &[String], table: &Ident) -> Option<String> {
        if table.quote_style == Some('\'') {
            return None;
        }
        let has_table = |schema: &String| {
            let key = relation_key(&TableReference::partial(schema.as_str(), table.value.as_str()));
            self.relation_kind(&key).is_some()
                || schema == DEFAULT_SCHEMA && self.directory_table(&key).is_some()
        };
        path.iter().find(|it| has_table(it)).filter(|schema| *schema != DEFAULT_SCHEMA).cloned()
    }

    /// The schema that `schema`, `database.schema` or `database` refers to.
    pub(crate) fn find_schema(&self, qualifier: &[Ident]) -> Option<String> {
        let by_name = |schema: &Ident| match normalize(schema).as_str() {
            MAIN_SCHEMA => Some(DEFAULT_SCHEMA.to_string()),
            INFORMATION_SCHEMA => Some(INFORMATION_SCHEMA.to_string()),
            _ => find_name(self.schema_names(), schema),
        };
        match qualifier {
            [only] => by_name(only)
                .or_else(|| self.is_session_database(only).then(|| DEFAULT_SCHEMA.to_string())),
            [database, schema] if self.is_session_database(database) => by_name(schema),
            _ => None,
        }
    }

    pub(crate) fn is_session_database(&self, name: &Ident) -> bool {
        is_database_name(name) && !self.is_other_database(name)
    }

    /// Whether CREATE DATABASE has added this database. DataFusion resolves the names in it.
    pub(crate) fn is_other_database(&self, name: &Ident) -> bool {
        let name = normalize(name);
        name != DATAFUSION_CATALOG && self.context().catalog(&name).is_some()
    }

    /// The schema of new tables and views.
    pub(crate) fn current_schema(&self) -> String {
        self.search_path().into_iter().next().unwrap_or_else(|| DEFAULT_SCHEMA.to_string())
    }

    /// The tables and views of all schemas, sorted.
    pub(crate) fn relation_names(&self) -> Vec<RelationName> {
        let schemas = self.schema_names();
        let others = || schemas.iter().filter(|schema| *schema != DEFAULT_SCHEMA);
        let mut found = Vec::new();
        // This list has the views of all schemas, by key.
        for listed in self.listed_table_names() {
            let in_schema = others().find_map(|schema| {
                let name = listed.strip_prefix(&schema.to_lowercase())?.strip_prefix('.')?;
                let name = RelationName { schema: schema.clone(), name: name.to_string() };
                self.is_view(&listed).then_some(name)
            });
            let schema = DEFAULT_SCHEMA.to_string();
            found.push(in_schema.unwrap_or(RelationName { schema, name: listed }));
        }
        for schema in others() {
            let names = self.schema_provider(schema).into_iter().flat_map(|it| it.table_names());
            found.extend(names.map(|name| RelationName { schema: schema.clone(), name }));
        }
        found.sort();
        found.dedup();
        found
    }

    /// The tables outside the default schema, which [`Self::listed_table_names`] omits.
    pub(crate) fn tables_in_other_schemas(&self) -> Vec<RelationName> {
        let mut names = self.relation_names();
        names.retain(|name| {
            ![DEFAULT_SCHEMA, HIDING_SCHEMA].contains(&name.schema.as_str())
                && !self.is_view(&name.key())
        });
        names
    }

    /// Whether a view has this lower-case name, even if its definition is invalid.
    pub(crate) fn is_view(&self, name: &str) -> bool {
        self.relation_kind(name) == Some(Kind::View)
    }

    /// The kind of the table or view with this lower-case name, stored or not.
    pub(crate) fn relation_kind(&self, key: &str) -> Option<Kind> {
        if self.has_temporary_view(key) {
            return Some(Kind::View);
        }
        if self.find_session_table(key).is_some() {
            return Some(Kind::Table);
        }
        self.stored_kind(key).or_else(|| self.shared_table(key).map(|_| Kind::Table))
    }
}
