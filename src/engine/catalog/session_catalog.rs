//! The catalog of a session: its schemas, search path, views, macros and prepared statements.
//!
//! `names` resolves names in it, and `stored` adds the objects that outlive the process.

use std::collections::{BTreeMap, HashMap};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use datafusion::catalog::SchemaProvider;
use datafusion::prelude::SessionContext;
use parking_lot::Mutex;

use super::names::{DATAFUSION_CATALOG, DEFAULT_SCHEMA};
use super::schema::SessionSchema;
use super::stored::Catalog;
use super::transaction::Transaction;
use crate::common::error::{Error, ErrorCode, ErrorKind, Result};
use crate::common::units::format_bytes;
use crate::engine::runtime::session_runtime::SessionRuntime;
use crate::engine::runtime::shared::Inner;
use crate::sql::ast::{Expr as SqlExpr, Query};
use crate::sql::macros::{Macro, Macros, variable_value};
use crate::sql::statement::Statement as SqlStatement;
use crate::sql::statement::create::CreateView;
use crate::sql::statement::prepare::{Prepared, PreparedAction};
use crate::storage::sandbox::Sandbox;

const DEFINITIONS_MAX: usize = 1000;
pub(super) const DEFINITION_BYTES_MAX: usize = 8_000_000;

pub(in crate::engine) struct SessionCatalog {
    context: SessionContext,
    /// The default schema of `context`, with the persistent catalog.
    schema: Arc<SessionSchema>,
    /// All schemas of the database, by name.
    schemas: Mutex<BTreeMap<String, Arc<SessionSchema>>>,
    /// The schemas that USE or `SET search_path` has selected.
    search_path: Mutex<Vec<String>>,
    /// Views by lower-case name: their locations are opened anew by each statement.
    pub(super) views: Mutex<BTreeMap<String, View>>,
    macros: Mutex<Macros>,
    /// Prepared statements by lower-case name.
    prepared: Mutex<HashMap<String, Prepared>>,
    pub(super) transaction: Mutex<Option<Transaction>>,
    has_udfs: AtomicBool,
    table_directory: Option<PathBuf>,
    sandbox: Sandbox,
}

/// The definition of a view.
#[derive(Debug, Clone)]
pub(in crate::engine) struct View {
    pub(in crate::engine) query: Query,
    pub(in crate::engine) is_materialized: bool,
    /// Whether it was declared TEMP, so that it may hide a table of its name.
    pub(in crate::engine) is_temporary: bool,
    /// Its statement as written, if its query would print with markers.
    pub(in crate::engine) source: Option<Arc<str>>,
    /// What a view in memory is expanded from again, if it calls macros of the session.
    pub(in crate::engine) unexpanded: Option<Arc<UnexpandedView>>,
}

/// A CREATE VIEW statement before macro expansion.
#[derive(Debug)]
pub(in crate::engine) struct UnexpandedView {
    pub(in crate::engine) statement: CreateView,
    /// The macros and variables that it used, as they were then.
    pub(in crate::engine) macros: Macros,
}

impl SessionCatalog {
    pub(in crate::engine) fn new(
        context: SessionContext,
        engine: &Inner,
        persistent: Option<&Arc<Catalog>>,
    ) -> Self {
        let schema = Arc::new(SessionSchema::new(&context));
        let catalog = SessionCatalog {
            context,
            schema: Arc::clone(&schema),
            schemas: Mutex::default(),
            search_path: Mutex::default(),
            views: Mutex::default(),
            macros: Mutex::default(),
            prepared: Mutex::default(),
            transaction: Mutex::default(),
            has_udfs: AtomicBool::new(false),
            table_directory: engine.options.table_directory.clone(),
            sandbox: engine.options.storage.sandbox.clone(),
        };
        catalog.add_schema(DEFAULT_SCHEMA, schema);
        if let Some(persistent) = persistent {
            catalog.use_catalog(persistent);
        }
        catalog
    }

    /// DataFusion's registry of tables and functions.
    pub(in crate::engine) fn context(&self) -> &SessionContext {
        &self.context
    }

    pub(in crate::engine) fn default_schema(&self) -> &Arc<SessionSchema> {
        &self.schema
    }

    /// The directory whose entries are tables.
    pub(in crate::engine) fn table_directory(&self) -> Option<&Path> {
        self.table_directory.as_deref()
    }

    pub(in crate::engine) fn sandbox(&self) -> &Sandbox {
        &self.sandbox
    }

    /// Whether the program has registered UDFs.
    pub(in crate::engine) fn has_udfs(&self) -> bool {
        self.has_udfs.load(Ordering::Relaxed)
    }

    pub(in crate::engine) fn record_udf(&self) {
        self.has_udfs.store(true, Ordering::Relaxed);
    }

    pub(in crate::engine) fn temporary_view(&self, key: &str) -> Option<View> {
        self.views.lock().get(key).cloned()
    }

    pub(in crate::engine) fn has_temporary_view(&self, key: &str) -> bool {
        self.views.lock().contains_key(key)
    }

    pub(in crate::engine) fn add_view(&self, key: String, view: View) {
        self.views.lock().insert(key, view);
    }

    pub(in crate::engine) fn remove_view(&self, key: &str) -> Option<View> {
        self.views.lock().remove(key)
    }

    /// The macros and variables that end with the session.
    pub(in crate::engine) fn temporary_macros(&self) -> Macros {
        self.macros.lock().clone()
    }

    /// Whether a temporary macro has this name and number of parameters.
    pub(in crate::engine) fn has_macro_overload(&self, key: &(String, usize)) -> bool {
        self.macros.lock().contains_key(key)
    }

    pub(in crate::engine) fn add_macro(&self, key: (String, usize), definition: Macro) {
        self.macros.lock().insert(key, definition);
    }

    pub(in crate::engine) fn retain_macros(&self, is_kept: impl Fn(&(String, usize)) -> bool) {
        self.macros.lock().retain(|key, _| is_kept(key));
    }

    pub(in crate::engine) fn variable(&self, name: &str) -> Option<SqlExpr> {
        variable_value(&self.macros.lock(), name)
    }

    /// The text length of each temporary view, macro, variable and prepared statement.
    pub(super) fn definition_sizes(&self) -> Vec<usize> {
        let mut sizes: Vec<usize> = Vec::new();
        sizes.extend(self.views.lock().values().map(|view| view.query.to_string().len()));
        sizes.extend(self.macros.lock().values().map(Macro::text_len));
        sizes.extend(self.prepared.lock().values().map(|prepared| prepared.text_len));
        sizes
    }

    pub(in crate::engine) fn set_search_path(&self, path: Vec<String>) {
        *self.search_path.lock() = path;
    }

    pub(in crate::engine) fn remove_from_search_path(&self, schema: &str) {
        self.search_path.lock().retain(|known| known != schema);
    }

    /// The names of the tables and views of the session and its catalog.
    pub(in crate::engine) fn known_table_names(&self) -> Vec<String> {
        let mut names = self.schema.table_names();
        names.extend(self.hiding_table_names());
        names.extend(self.views.lock().keys().cloned());
        names.sort();
        names.dedup();
        names
    }

    pub(in crate::engine) fn prepared_names(&self) -> Vec<String> {
        let mut names: Vec<String> = self.prepared.lock().keys().cloned().collect();
        names.sort();
        names
    }

    pub(in crate::engine) fn search_path(&self) -> Vec<String> {
        self.search_path.lock().clone()
    }

    /// Stores or removes a prepared statement, or returns the one to execute.
    pub(in crate::engine) fn apply_prepared(
        &self,
        action: &PreparedAction,
    ) -> Result<Option<SqlStatement>> {
        let mut known = self.prepared.lock();
        let unknown = |name: &str| {
            Error::sql(format!("prepared statement `{name}` does not exist"))
                .with_code(ErrorCode::UndefinedObject)
                .hint(format!("create it with PREPARE {name} AS SELECT ..."))
        };
        match action {
            PreparedAction::Keep(name, prepared) => {
                known.insert(name.clone(), Prepared::clone(prepared));
            }
            PreparedAction::Forget(None) => known.clear(),
            PreparedAction::Forget(Some(name)) => {
                known.remove(name).ok_or_else(|| unknown(name))?;
            }
            PreparedAction::Run(name, values) => {
                let prepared = known.get(name).ok_or_else(|| unknown(name))?;
                return prepared.with(values).map(Some);
            }
        }
        Ok(None)
    }

    pub(in crate::engine) fn has_temporary_macro(&self, name: &str) -> bool {
        self.macros.lock().keys().any(|(known, _)| known == name)
    }

    /// The names of all schemas, sorted.
    pub(in crate::engine) fn schema_names(&self) -> Vec<String> {
        self.schemas.lock().keys().cloned().collect()
    }

    pub(in crate::engine) fn schema_provider(&self, name: &str) -> Option<Arc<SessionSchema>> {
        self.schemas.lock().get(name).cloned()
    }

    /// Adds a schema to the session, unless it has one of this name. Returns the one that it has.
    pub(in crate::engine) fn add_schema(
        &self,
        name: &str,
        schema: Arc<SessionSchema>,
    ) -> Arc<SessionSchema> {
        let mut schemas = self.schemas.lock();
        let schema = schemas.entry(name.to_string()).or_insert(schema).clone();
        if let Some(database) = self.context.catalog(DATAFUSION_CATALOG) {
            // DataFusion's catalog in memory accepts every schema.
            let _ = database.register_schema(name, Arc::clone(&schema) as _);
        }
        schema
    }

    pub(in crate::engine) fn remove_schema(&self, name: &str) {
        self.schemas.lock().remove(name);
        if let Some(database) = self.context.catalog(DATAFUSION_CATALOG) {
            let _ = database.deregister_schema(name, true);
        }
    }

    /// The session time zone.
    pub(in crate::engine) fn time_zone(&self) -> String {
        self.schema.time_zone()
    }

    #[cfg(feature = "shell")]
    pub(in crate::engine) fn temporary_names(&self) -> Vec<String> {
        let mut names = self.schema.session_tables.table_names();
        names.extend(self.hiding_table_names());
        let others = self.tables_in_other_schemas().into_iter().map(|name| name.key());
        names.extend(others.filter(|key| self.has_session_relation(key)));
        names.extend(self.views.lock().keys().cloned());
        let macros = self.macros.lock();
        names.extend(crate::sql::macros::signatures(&macros).map(|(name, _)| format!("{name}()")));
        names.sort();
        names
    }
}

/// Checks that a restricted session has room for another temporary view, macro, variable or
/// prepared statement. No memory pool accounts for those.
pub(in crate::engine) fn check_room_for_definition(
    catalog: &SessionCatalog,
    runtime: &SessionRuntime,
) -> Result<()> {
    if !runtime.options().is_restricted {
        return Ok(());
    }
    let sizes = catalog.definition_sizes();
    if sizes.len() < DEFINITIONS_MAX && sizes.iter().sum::<usize>() < DEFINITION_BYTES_MAX {
        return Ok(());
    }
    let limit = format!("{DEFINITIONS_MAX} or {}", format_bytes(DEFINITION_BYTES_MAX as u64));
    let message = format!(
        "too many temporary views, macros, variables and prepared statements (limit: {limit})"
    );
    Err(Error::new(ErrorKind::Limit, message)
        .hint("remove some with DROP, RESET VARIABLE or DEALLOCATE"))
}
