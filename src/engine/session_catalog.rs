//! The catalog of a session: its schemas, search path, views, macros and prepared statements.
//!
//! `names` resolves names in it, and `stored` adds the objects that outlive the process.

use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use datafusion::catalog::SchemaProvider;
use datafusion::prelude::SessionContext;
use datafusion::sql::parser::Statement as DfStatement;
use datafusion::sql::sqlparser::ast::{Expr, Query};
use parking_lot::Mutex;

use super::Inner;
use super::names::{DATAFUSION_CATALOG, DEFAULT_SCHEMA};
use super::stored::SessionSchema;
use crate::common::error::{Error, ErrorCode, Result};
use crate::sql::macros::{Macro, Macros, variable_value};
use crate::sql::statement::prepare::{Prepared, PreparedAction};
use crate::storage::sandbox::Sandbox;

pub(super) struct SessionCatalog {
    context: SessionContext,
    /// The default schema of `context`, with the persistent catalog.
    schema: Arc<SessionSchema>,
    /// All schemas of the database, by name.
    schemas: Mutex<BTreeMap<String, Arc<SessionSchema>>>,
    /// The schemas that USE or `SET search_path` has selected.
    search_path: Mutex<Vec<String>>,
    /// Views by lower-case name: their locations are opened anew by each statement.
    views: Mutex<BTreeMap<String, View>>,
    macros: Mutex<Macros>,
    /// Prepared statements by lower-case name.
    prepared: Mutex<HashMap<String, Prepared>>,
    has_udfs: AtomicBool,
    table_directory: Option<PathBuf>,
    sandbox: Sandbox,
}

/// The definition of a view.
#[derive(Debug, Clone)]
pub(super) struct View {
    pub(super) query: Query,
    pub(super) is_materialized: bool,
    /// Its statement as written, if its query would print with markers.
    pub(super) source: Option<Arc<str>>,
    /// What a view in memory is expanded from again, if it calls macros of the session.
    pub(super) unexpanded: Option<Arc<UnexpandedView>>,
}

/// A CREATE VIEW statement before macro expansion.
#[derive(Debug)]
pub(super) struct UnexpandedView {
    pub(super) statement: DfStatement,
    /// The macros and variables that it used, as they were then.
    pub(super) macros: Macros,
}

impl SessionCatalog {
    pub(super) fn new(context: SessionContext, engine: &Inner) -> Self {
        let schema = Arc::new(SessionSchema::new(&context));
        let catalog = SessionCatalog {
            context,
            schema: Arc::clone(&schema),
            schemas: Mutex::default(),
            search_path: Mutex::default(),
            views: Mutex::default(),
            macros: Mutex::default(),
            prepared: Mutex::default(),
            has_udfs: AtomicBool::new(false),
            table_directory: engine.options.table_directory.clone(),
            sandbox: engine.options.places.roots.clone(),
        };
        catalog.add_schema(DEFAULT_SCHEMA, schema);
        if let Some(persistent) = &engine.catalog {
            catalog.use_catalog(persistent);
        }
        catalog
    }

    /// DataFusion's registry of tables and functions.
    pub(super) fn context(&self) -> &SessionContext {
        &self.context
    }

    pub(super) fn default_schema(&self) -> &Arc<SessionSchema> {
        &self.schema
    }

    /// The directory whose entries are tables.
    pub(super) fn table_directory(&self) -> Option<&Path> {
        self.table_directory.as_deref()
    }

    pub(super) fn sandbox(&self) -> &Sandbox {
        &self.sandbox
    }

    /// Whether the program has registered UDFs.
    pub(super) fn has_udfs(&self) -> bool {
        self.has_udfs.load(Ordering::Relaxed)
    }

    pub(super) fn record_udf(&self) {
        self.has_udfs.store(true, Ordering::Relaxed);
    }

    pub(super) fn temporary_view(&self, key: &str) -> Option<View> {
        self.views.lock().get(key).cloned()
    }

    pub(super) fn has_temporary_view(&self, key: &str) -> bool {
        self.views.lock().contains_key(key)
    }

    pub(super) fn add_view(&self, key: String, view: View) {
        self.views.lock().insert(key, view);
    }

    pub(super) fn remove_view(&self, key: &str) -> Option<View> {
        self.views.lock().remove(key)
    }

    /// The macros and variables that end with the session.
    pub(super) fn temporary_macros(&self) -> Macros {
        self.macros.lock().clone()
    }

    /// Whether a temporary macro has this name and number of parameters.
    pub(super) fn has_macro_overload(&self, key: &(String, usize)) -> bool {
        self.macros.lock().contains_key(key)
    }

    pub(super) fn add_macro(&self, key: (String, usize), definition: Macro) {
        self.macros.lock().insert(key, definition);
    }

    pub(super) fn retain_macros(&self, is_kept: impl Fn(&(String, usize)) -> bool) {
        self.macros.lock().retain(|key, _| is_kept(key));
    }

    pub(super) fn variable(&self, name: &str) -> Option<Expr> {
        variable_value(&self.macros.lock(), name)
    }

    /// The text length of each temporary view, macro, variable and prepared statement.
    pub(super) fn definition_sizes(&self) -> Vec<usize> {
        let mut sizes: Vec<usize> = Vec::new();
        sizes.extend(self.views.lock().values().map(|view| view.query.to_string().len()));
        sizes.extend(self.macros.lock().values().map(Macro::text_len));
        sizes.extend(self.prepared.lock().values().map(Prepared::text_len));
        sizes
    }

    pub(super) fn set_search_path(&self, path: Vec<String>) {
        *self.search_path.lock() = path;
    }

    pub(super) fn remove_from_search_path(&self, schema: &str) {
        self.search_path.lock().retain(|known| known != schema);
    }

    /// The names of the tables and views of the session and its catalog.
    pub(super) fn known_table_names(&self) -> Vec<String> {
        let mut names = self.schema.table_names();
        names.extend(self.views.lock().keys().cloned());
        names.sort();
        names.dedup();
        names
    }

    pub(super) fn prepared_names(&self) -> Vec<String> {
        let mut names: Vec<String> = self.prepared.lock().keys().cloned().collect();
        names.sort();
        names
    }

    pub(super) fn search_path(&self) -> Vec<String> {
        self.search_path.lock().clone()
    }

    /// Stores or removes a prepared statement, or returns the one to execute.
    pub(super) fn apply_prepared(&self, action: PreparedAction) -> Result<Option<DfStatement>> {
        let mut known = self.prepared.lock();
        let unknown = |name: &str| {
            Error::sql(format!("prepared statement `{name}` does not exist"))
                .with_code(ErrorCode::UndefinedObject)
                .hint(format!("create it with PREPARE {name} AS SELECT ..."))
        };
        match action {
            PreparedAction::Keep(name, prepared) => {
                known.insert(name, *prepared);
            }
            PreparedAction::Forget(None) => known.clear(),
            PreparedAction::Forget(Some(name)) => {
                known.remove(&name).ok_or_else(|| unknown(&name))?;
            }
            PreparedAction::Run(name, values) => {
                let prepared = known.get(&name).ok_or_else(|| unknown(&name))?;
                return prepared.with(&values).map(Some);
            }
        }
        Ok(None)
    }

    pub(super) fn has_own_macro(&self, name: &str) -> bool {
        self.macros.lock().keys().any(|(known, _)| known == name)
    }

    /// The names of all schemas, sorted.
    pub(super) fn schema_names(&self) -> Vec<String> {
        self.schemas.lock().keys().cloned().collect()
    }

    pub(super) fn schema_provider(&self, name: &str) -> Option<Arc<SessionSchema>> {
        self.schemas.lock().get(name).cloned()
    }

    /// Adds a schema to the session, unless it has one of this name.
    pub(super) fn add_schema(&self, name: &str, schema: Arc<SessionSchema>) {
        let Some(database) = self.context.catalog(DATAFUSION_CATALOG) else { return };
        let mut schemas = self.schemas.lock();
        let schema = schemas.entry(name.to_string()).or_insert(schema).clone();
        // DataFusion's catalog in memory accepts every schema.
        let _ = database.register_schema(name, schema);
    }

    pub(super) fn remove_schema(&self, name: &str) {
        self.schemas.lock().remove(name);
        if let Some(database) = self.context.catalog(DATAFUSION_CATALOG) {
            let _ = database.deregister_schema(name, true);
        }
    }

    /// The session time zone.
    pub(super) fn time_zone(&self) -> String {
        self.schema.time_zone()
    }

    #[cfg(feature = "shell")]
    pub(super) fn temporary_names(&self) -> Vec<String> {
        let mut names = self.schema.own.table_names();
        names.extend(self.views.lock().keys().cloned());
        let own = self.macros.lock();
        names.extend(crate::sql::macros::signatures(&own).map(|(name, _)| format!("{name}()")));
        names.sort();
        names
    }
}
