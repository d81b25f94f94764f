//! The catalog of a session: its schemas, search path, views, macros and prepared statements.
//!
//! `names` resolves names in it, and `stored` adds the objects that it shares with others.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use datafusion::catalog::SchemaProvider;
use datafusion::prelude::SessionContext;
use parking_lot::Mutex;
use swath_common::error::{Error, ErrorCode, ErrorKind, Result};
use swath_common::units::format_bytes;
use swath_dataset::listing::StorageContext;
use swath_functions::renamed;
use swath_sql::ast::{Expr as SqlExpr, ObjectName, Query, build};
use swath_sql::locations::relative::BaseDirectory;
use swath_sql::macros::{Macro, Macros, variable_value};
use swath_sql::parser::with_stack_for;
use swath_sql::statement::Statement as SqlStatement;
use swath_sql::statement::prepare::{Prepared, PreparedAction};
use swath_sql::statement::table_names::location_name;
use swath_sql::statement::transaction::IsolationLevel;
use swath_storage::sandbox::Sandbox;

use super::directory_tables::ImplicitTables;
use super::names::{DATAFUSION_CATALOG, DEFAULT_SCHEMA};
use super::schema::SessionSchema;
use super::seeded_random::RandomSequence;
use super::shared::SessionFunctions;
use super::stored::Catalog;
use super::transaction::Transaction;
use crate::runtime::session_runtime::SessionRuntime;
use crate::runtime::shared::Inner;
use crate::runtime::table_directory::TableDirectory;

/// Applies to restricted sessions.
///
/// Limit (Server): Temporary views, macros, variables and prepared statements of a session
const DEFINITIONS_MAX: usize = 1000;
/// Limit (Server): Size of the temporary definitions of a session
pub(super) const DEFINITION_BYTES_MAX: usize = 8_000_000;

pub(crate) struct SessionCatalog {
    context: SessionContext,
    /// The default schema of `context`, with the persistent catalog.
    schema: Arc<SessionSchema>,
    /// All schemas of the database, by name.
    schemas: Mutex<BTreeMap<String, Arc<SessionSchema>>>,
    /// The schemas that USE or `SET search_path` has selected.
    search_path: Mutex<Vec<String>>,
    /// Views by lower-case name: their locations are opened anew by each statement.
    pub(super) views: Mutex<BTreeMap<String, View>>,
    /// The tables that any other table of their name hides.
    pub(super) implicit: Mutex<ImplicitTables>,
    macros: Mutex<Macros>,
    /// Prepared statements by lower-case name.
    prepared: Mutex<HashMap<String, Arc<Prepared>>>,
    /// The tables of files on which this session has created unique indexes, by the lower-case
    /// names of those. Nothing else leads from the name of an index to a location.
    pub(crate) indexed_files: Mutex<HashMap<String, ObjectName>>,
    pub(super) transaction: Mutex<Option<Transaction>>,
    /// The level of a `BEGIN` that names none.
    pub(crate) default_level: Mutex<IsolationLevel>,
    pub(super) functions: Mutex<SessionFunctions>,
    has_udfs: AtomicBool,
    pub(super) served_directory: Option<Arc<TableDirectory>>,
    /// Those of the engine, with which directories are searched.
    pub(super) storage: StorageContext,
    pub(super) thread_count: usize,
    /// Set once the session has called `setseed`.
    pub(super) random_sequence: OnceLock<Arc<RandomSequence>>,
}

/// The definition of a view. Each statement that reads it expands its macros and variables.
#[derive(Debug, Clone)]
pub(crate) struct View {
    pub(crate) query: Query,
    pub(crate) is_materialized: bool,
    /// Whether it was declared TEMP, so that it may hide a table of its name.
    pub(crate) is_temporary: bool,
    /// Whether CREATE EXTERNAL TABLE has made it, so that statements about tables apply to it too.
    pub(crate) is_external: bool,
    /// Its statement as written, if it is in memory.
    pub(crate) source: Option<String>,
    /// Where its relative locations start, if it is stored.
    pub(crate) base: Option<BaseDirectory>,
    /// The schemas of its macros, and of the tables that they and `query_table` name.
    pub(crate) search_path: Vec<String>,
    /// The macros and types that it was created with, for when they are dropped.
    pub(crate) macros: Macros,
    /// The directory after which it is named, if it is a series of files. Writes go there.
    pub(crate) directory: Option<String>,
    /// What a statement that reads it must be told.
    pub(crate) note: Option<String>,
    /// A bound of the size of its query. `usize::MAX` if none is known.
    pub(crate) token_count: usize,
}

impl View {
    pub(crate) fn new(query: Query, is_materialized: bool) -> Self {
        let (is_temporary, is_external, source, base, search_path, macros) = Default::default();
        View {
            query,
            is_materialized,
            is_temporary,
            is_external,
            source,
            base,
            search_path,
            macros,
            directory: None,
            note: None,
            token_count: usize::MAX,
        }
    }

    /// The same, but a series of files is the whole of its directory.
    pub(crate) fn into_writable(self) -> Self {
        match self.directory {
            Some(location) => View::new(build::select_table(location_name(location)), false),
            None => self,
        }
    }

    fn text_len(&self) -> usize {
        self.source.as_ref().map_or_else(|| self.query.to_string().len(), String::len)
    }
}

impl SessionCatalog {
    pub(crate) fn new(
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
            implicit: Mutex::default(),
            macros: Mutex::default(),
            prepared: Mutex::default(),
            indexed_files: Mutex::default(),
            transaction: Mutex::default(),
            default_level: Mutex::default(),
            functions: Mutex::default(),
            has_udfs: AtomicBool::new(false),
            served_directory: engine.options.table_directory.clone(),
            storage: engine.options.storage.clone(),
            thread_count: engine.options.thread_count(),
            random_sequence: OnceLock::new(),
        };
        catalog.add_schema(DEFAULT_SCHEMA, schema);
        if let Some(persistent) = persistent {
            catalog.use_catalog(persistent);
        }
        catalog
    }

    /// DataFusion's registry of tables and functions.
    pub(crate) fn context(&self) -> &SessionContext {
        &self.context
    }

    pub(crate) fn default_schema(&self) -> &Arc<SessionSchema> {
        &self.schema
    }

    pub(crate) fn sandbox(&self) -> &Sandbox {
        &self.storage.sandbox
    }

    /// Whether the program has registered UDFs.
    pub(crate) fn has_udfs(&self) -> bool {
        self.has_udfs.load(Ordering::Relaxed)
    }

    pub(super) fn record_udf(&self) {
        self.has_udfs.store(true, Ordering::Relaxed);
    }

    pub(crate) fn temporary_view(&self, key: &str) -> Option<View> {
        self.views.lock().get(key).cloned()
    }

    /// A temporary view that is no more than a query of at most this many tokens.
    pub(crate) fn find_short_view(&self, key: &str, token_count_max: usize) -> Option<View> {
        let views = self.views.lock();
        let view = views.get(key)?;
        let is_plain =
            !view.is_materialized && view.search_path.is_empty() && view.macros.is_empty();
        (is_plain && view.token_count <= token_count_max)
            .then(|| with_stack_for(view.token_count, || view.clone()))
    }

    pub(crate) fn has_temporary_view(&self, key: &str) -> bool {
        self.views.lock().contains_key(key)
    }

    pub(crate) fn add_view(&self, key: String, view: View) {
        self.views.lock().insert(key, view);
    }

    pub(crate) fn remove_view(&self, key: &str) -> Option<View> {
        self.views.lock().remove(key)
    }

    /// The macros and variables that end with the session.
    pub(crate) fn temporary_macros(&self) -> Macros {
        self.macros.lock().clone()
    }

    /// Whether a temporary macro has this name and number of parameters.
    pub(crate) fn has_macro_overload(&self, key: &(String, usize)) -> bool {
        self.macros.lock().contains_key(key)
    }

    pub(crate) fn add_macro(&self, key: (String, usize), definition: impl Into<Arc<Macro>>) {
        self.macros.lock().insert(key, definition.into());
    }

    pub(crate) fn retain_macros(&self, is_kept: impl Fn(&(String, usize)) -> bool) {
        self.macros.lock().retain(|key, _| is_kept(key));
    }

    pub(crate) fn variable(&self, name: &str) -> Option<SqlExpr> {
        variable_value(&self.macros.lock(), name)
    }

    /// The text length of each temporary view, macro, variable and prepared statement.
    pub(super) fn definition_sizes(&self) -> Vec<usize> {
        let mut sizes: Vec<usize> = Vec::new();
        sizes.extend(self.views.lock().values().map(View::text_len));
        sizes.extend(self.macros.lock().values().map(|it| it.text_len()));
        sizes.extend(self.prepared.lock().values().map(|prepared| prepared.text_len));
        sizes
    }

    pub(crate) fn set_search_path(&self, path: Vec<String>) {
        *self.search_path.lock() = path;
    }

    pub(crate) fn remove_from_search_path(&self, schema: &str) {
        self.search_path.lock().retain(|known| known != schema);
    }

    /// The names of the tables and views of the session and its catalog.
    pub(crate) fn known_table_names(&self) -> Vec<String> {
        let mut names = self.schema.table_names();
        names.extend(self.hiding_table_names());
        names.extend(self.views.lock().keys().cloned());
        names.sort();
        names.dedup();
        names
    }

    pub(crate) fn prepared_names(&self) -> Vec<String> {
        let mut names: Vec<String> = self.prepared.lock().keys().cloned().collect();
        names.sort();
        names
    }

    pub(crate) fn search_path(&self) -> Vec<String> {
        self.search_path.lock().clone()
    }

    pub(crate) fn prepared(&self, name: &str) -> Option<Arc<Prepared>> {
        self.prepared.lock().get(name).cloned()
    }

    /// The prepared statement that a statement runs, if it is a valid EXECUTE.
    pub(crate) fn find_executed(&self, statement: &SqlStatement) -> Option<Arc<Prepared>> {
        let SqlStatement::Prepared(PreparedAction::Run(name, _)) = statement else { return None };
        self.prepared(name).filter(|it| !matches!(it.statement, SqlStatement::Prepared(_)))
    }

    /// The name in the session of the program's function that hides this built-in one, if any.
    pub(crate) fn find_renamed(&self, name: &str) -> Option<String> {
        let own = self.has_udfs().then(|| format!("{}{name}", renamed::PREFIX))?;
        let state = self.context().state_ref();
        let state = state.read();
        let is_registered = state.scalar_functions().contains_key(&own)
            || state.aggregate_functions().contains_key(&own)
            || state.window_functions().contains_key(&own)
            || state.table_functions().contains_key(&own);
        is_registered.then_some(own)
    }

    /// Stores or removes a prepared statement, or returns the one to execute.
    pub(crate) fn apply_prepared(&self, action: &PreparedAction) -> Result<Option<SqlStatement>> {
        let mut known = self.prepared.lock();
        let unknown = |name: &str| {
            Error::sql(format!("prepared statement `{name}` does not exist"))
                .with_code(ErrorCode::UndefinedObject)
                .hint(format!("create it with PREPARE {name} AS SELECT ..."))
        };
        match action {
            PreparedAction::Keep(name, prepared) => {
                known.insert(name.clone(), Arc::new(Prepared::clone(prepared)));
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

    pub(crate) fn has_temporary_macro(&self, name: &str) -> bool {
        self.macros.lock().keys().any(|(known, _)| known == name)
    }

    /// The names of all schemas, sorted.
    pub(crate) fn schema_names(&self) -> Vec<String> {
        self.schemas.lock().keys().cloned().collect()
    }

    pub(crate) fn schema_provider(&self, name: &str) -> Option<Arc<SessionSchema>> {
        self.schemas.lock().get(name).cloned()
    }

    /// Adds a schema to the session, unless it has one of this name. Returns the one that it has.
    pub(crate) fn add_schema(&self, name: &str, schema: Arc<SessionSchema>) -> Arc<SessionSchema> {
        let mut schemas = self.schemas.lock();
        let schema = schemas.entry(name.to_string()).or_insert(schema).clone();
        if let Some(database) = self.context.catalog(DATAFUSION_CATALOG) {
            // DataFusion's catalog in memory accepts every schema.
            let _ = database.register_schema(name, Arc::clone(&schema) as _);
        }
        schema
    }

    pub(crate) fn remove_schema(&self, name: &str) {
        self.schemas.lock().remove(name);
        if let Some(database) = self.context.catalog(DATAFUSION_CATALOG) {
            let _ = database.deregister_schema(name, true);
        }
    }

    /// The session time zone.
    pub(crate) fn time_zone(&self) -> String {
        self.schema.time_zone()
    }

    pub(crate) fn temporary_names(&self) -> Vec<String> {
        let mut names = self.schema.session_tables.table_names();
        names.extend(self.hiding_table_names());
        let others = self.tables_in_other_schemas().into_iter().map(|name| name.key());
        names.extend(others.filter(|key| self.has_session_relation(key)));
        names.extend(self.views.lock().keys().cloned());
        let macros = self.macros.lock();
        names.extend(swath_sql::macros::signatures(&macros).map(|(name, _)| format!("{name}()")));
        names.sort();
        names
    }
}

/// Checks that a restricted session has room for another temporary view, macro, variable or
/// prepared statement. No memory pool accounts for those.
pub(crate) fn check_room_for_definition(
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
