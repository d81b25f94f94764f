//! A schema of a session: its own tables first, then those of its catalog. It presents each table
//! in the session time zone.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use datafusion::catalog::{MemorySchemaProvider, SchemaProvider, TableProvider};
use datafusion::error::DataFusionError;
use datafusion::execution::session_state::SessionState;
use datafusion::prelude::SessionContext;
use futures::future::BoxFuture;
use parking_lot::{Mutex, RwLock};
use swath_common::error::Result;
use swath_common::time_zone::{UTC, schema_in_time_zone};
use swath_exec::array_bounds::ArrayBounds;
use swath_sql::binder::identifiers::is_same_name;
use swath_storage::catalog::Kind;

use super::definitions::{Definitions, Entry, Object, invalid_definition};
use super::logical_types::TableTypes;
use super::memory_tables::DetailsByTable;
use super::sequences::SessionSequences;
use super::shared::{Registrations, SharedTable};
use super::stored::Catalog;
use super::zoned_table::ZonedTable;

#[derive(Debug, Default)]
pub(crate) struct SessionSchema {
    /// `None` for the default schema.
    name: Option<String>,
    /// The tables in memory, and those that the program has registered.
    pub(crate) session_tables: MemorySchemaProvider,
    /// Unlisted tables, which exist for as long as their statement holds them.
    hidden: Mutex<HashMap<String, Weak<dyn TableProvider>>>,
    hidden_count: AtomicU64,
    /// The default schema keeps this field and the next three for all schemas.
    pub(crate) logical_types: TableTypes,
    pub(crate) details: DetailsByTable,
    pub(crate) bounds: Arc<ArrayBounds>,
    pub(crate) sequences: Mutex<SessionSequences>,
    /// The schemas of a session share it.
    snapshot: Arc<Mutex<Option<Arc<Snapshot>>>>,
    /// The state that owns this schema, and has the settings.
    state: Weak<RwLock<SessionState>>,
}

/// The catalog as the latest statement of a session found it.
#[derive(Debug)]
pub(crate) struct Snapshot {
    pub(crate) catalog: Arc<Catalog>,
    pub(crate) definitions: Arc<Definitions>,
    pub(super) shared: Arc<Registrations>,
    pub(crate) time_zone: String,
    /// The tables that were opened, by lower-case name.
    opened: Mutex<HashMap<String, Arc<dyn TableProvider>>>,
}

impl Snapshot {
    fn entry(&self, schema: Option<&str>, name: &str) -> Option<&Entry> {
        let key = schema.map_or_else(|| name.to_string(), |schema| format!("{schema}.{name}"));
        self.definitions
            .relations
            .get(&key.to_lowercase())
            .filter(|entry| entry.name.ends_with(name))
    }

    /// The shared providers that a schema lists. They are all in the default one.
    fn shared_tables(&self, schema: Option<&str>) -> impl Iterator<Item = &SharedTable> {
        let is_default = schema.is_none();
        let tables = self.shared.tables.iter();
        let visible = tables
            .filter(move |(key, _)| is_default && !self.definitions.relations.contains_key(*key));
        visible.map(|(_, table)| table)
    }

    /// A view that can be used is inlined before DataFusion asks for it.
    fn open(&self, entry: &Entry) -> Result<Option<Arc<dyn TableProvider>>> {
        let key = entry.name.to_lowercase();
        if let Some(opened) = self.opened.lock().get(&key) {
            return Ok(Some(Arc::clone(opened)));
        }
        let Object::Table(table) = entry.object.clone()? else { return Ok(None) };
        self.catalog.record_read(&entry.file)?;
        let schema = table.schema().map_err(|cause| {
            invalid_definition(&entry.file, &entry.name, cause.message(), &self.catalog.store)
        })?;
        let opened =
            self.catalog.scan(&schema_in_time_zone(&schema, &self.time_zone), &table.files)?;
        self.opened.lock().insert(key, Arc::clone(&opened));
        Ok(Some(opened))
    }
}

impl SessionSchema {
    pub(crate) fn new(context: &SessionContext) -> Self {
        SessionSchema { state: context.state_weak_ref(), ..SessionSchema::default() }
    }

    /// A new schema of the same session and catalog.
    pub(crate) fn sibling(&self, name: &str) -> Arc<Self> {
        Arc::new(SessionSchema {
            name: Some(name.to_string()),
            snapshot: Arc::clone(&self.snapshot),
            state: Weak::clone(&self.state),
            ..SessionSchema::default()
        })
    }

    /// The name under which this schema lists an object of the catalog, if it does.
    fn listed_name<'a>(&self, entry: &'a Entry) -> Option<&'a str> {
        match (&self.name, entry.schema().filter(|_| entry.file.kind == Kind::Table)) {
            (None, None) => Some(entry.name.as_str()),
            (Some(schema_name), Some(schema)) if is_same_name(schema_name, schema) => {
                entry.name.get(schema.len() + 1..)
            }
            _ => None,
        }
    }

    /// Replaces the empty schemas that DataFusion's CREATE SCHEMA has added to other databases.
    pub(crate) fn replace_new_schemas(context: &SessionContext) -> Result<()> {
        for catalog in context.catalog_names().iter().filter_map(|name| context.catalog(name)) {
            for name in catalog.schema_names() {
                if catalog.schema(&name).is_some_and(|it| it.is::<MemorySchemaProvider>()) {
                    catalog.register_schema(&name, Arc::new(SessionSchema::new(context)))?;
                }
            }
        }
        Ok(())
    }

    pub(crate) fn time_zone(&self) -> String {
        let Some(state) = self.state.upgrade() else { return UTC.to_string() };
        let zone = state.read().config_options().execution.time_zone.clone();
        zone.unwrap_or_else(|| UTC.to_string())
    }

    pub(super) fn snapshot(&self) -> Option<Arc<Snapshot>> {
        self.snapshot.lock().clone()
    }

    /// Returns the previous snapshot. Unless it `may_switch`, it does nothing and returns `None` if
    /// the session now uses another catalog.
    pub(super) fn set_snapshot(
        &self,
        catalog: &Arc<Catalog>,
        definitions: Arc<Definitions>,
        may_switch: bool,
    ) -> Option<Option<Arc<Snapshot>>> {
        let time_zone = self.time_zone();
        let mut snapshot = self.snapshot.lock();
        if !may_switch && !snapshot.as_ref().is_some_and(|now| Arc::ptr_eq(&now.catalog, catalog)) {
            return None;
        }
        Some(snapshot.replace(Arc::new(Snapshot {
            catalog: Arc::clone(catalog),
            definitions,
            shared: catalog.shared.latest(),
            time_zone,
            opened: Mutex::default(),
        })))
    }

    /// Makes a table available under a new name until it is dropped.
    pub(crate) fn add_hidden(&self, table: &Arc<dyn TableProvider>) -> String {
        let name = format!("__swath_hidden_{}", self.hidden_count.fetch_add(1, Ordering::Relaxed));
        let mut hidden = self.hidden.lock();
        hidden.retain(|_, table| table.strong_count() > 0);
        hidden.insert(name.clone(), Arc::downgrade(table));
        name
    }

    /// The table to which [`Self::add_hidden`] has given this name.
    pub(crate) fn hidden_table(&self, name: &str) -> Option<Arc<dyn TableProvider>> {
        self.hidden.lock().get(name).and_then(Weak::upgrade)
    }

    /// Makes the unlisted tables of another session available under the same names.
    pub(super) fn share_hidden_tables(&self, other: &SessionSchema) {
        self.hidden.lock().clone_from(&other.hidden.lock());
        self.hidden_count.store(other.hidden_count.load(Ordering::Relaxed), Ordering::Relaxed);
    }

    /// The name of the session's own table that has this lower-case name.
    pub(super) fn find_table_name(&self, key: &str) -> Option<String> {
        self.session_tables.table_names().into_iter().find(|name| name.to_lowercase() == key)
    }
}

type TableFuture<'a> = BoxFuture<'a, Result<Option<Arc<dyn TableProvider>>, DataFusionError>>;

impl SessionSchema {
    fn open_table<'a>(&'a self, name: &'a str) -> TableFuture<'a> {
        Box::pin(async move {
            let hidden = self.hidden_table(name);
            if let Some(table) = hidden.or(self.session_tables.table(name).await?) {
                return ZonedTable::wrap(name, table, &self.time_zone()).map(Some);
            }
            let Some(snapshot) = self.snapshot() else { return Ok(None) };
            let schema = self.name.as_deref();
            if let Some(table) = snapshot.shared_tables(schema).find(|table| table.name == name) {
                let provider = Arc::clone(&table.provider);
                return ZonedTable::wrap(name, provider, &self.time_zone()).map(Some);
            }
            Ok(snapshot.entry(schema, name).map_or(Ok(None), |entry| snapshot.open(entry))?)
        })
    }
}

impl SchemaProvider for SessionSchema {
    /// The default schema includes all views of the catalog, by key.
    fn table_names(&self) -> Vec<String> {
        let mut names = self.session_tables.table_names();
        if let Some(snapshot) = self.snapshot() {
            let session_keys: Vec<String> = names.iter().map(|name| name.to_lowercase()).collect();
            let stored =
                snapshot.definitions.relations.values().filter_map(|it| self.listed_name(it));
            let shared = snapshot.shared_tables(self.name.as_deref()).map(|it| it.name.as_str());
            let visible =
                stored.chain(shared).filter(|it| !session_keys.contains(&it.to_lowercase()));
            names.extend(visible.map(String::from));
        }
        names
    }

    // Without `#[async_trait]`, for the reason given in `common/forward_scan.rs`.
    fn table<'a: 'future, 'b: 'future, 'future>(&'a self, name: &'b str) -> TableFuture<'future>
    where
        Self: 'future,
    {
        self.open_table(name)
    }

    fn register_table(
        &self,
        name: String,
        table: Arc<dyn TableProvider>,
    ) -> Result<Option<Arc<dyn TableProvider>>, DataFusionError> {
        self.session_tables.register_table(name, table)
    }

    fn deregister_table(
        &self,
        name: &str,
    ) -> Result<Option<Arc<dyn TableProvider>>, DataFusionError> {
        self.session_tables.deregister_table(name)
    }

    fn table_exist(&self, name: &str) -> bool {
        let schema = self.name.as_deref();
        self.session_tables.table_exist(name)
            || self.snapshot().is_some_and(|snapshot| {
                snapshot.entry(schema, name).is_some()
                    || snapshot.shared_tables(schema).any(|table| table.name == name)
            })
    }
}
