//! A copy of the objects that a session has in memory, to which a rollback returns. It shares the
//! batches of the tables.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::catalog::{MemTable, SchemaProvider, TableProvider};
use swath_common::error::Result;
use swath_sql::macros::{Macros, is_variable};

use super::memory_tables::TableDetails;
use super::schema::SessionSchema;
use super::sequences::Sequence;
use super::session_catalog::{SessionCatalog, View};

pub(super) struct SavedObjects {
    pub(super) schemas: BTreeMap<String, (Arc<SessionSchema>, Vec<SavedTable>)>,
    pub(super) views: BTreeMap<String, View>,
    pub(super) macros: Macros,
    pub(super) sequences: BTreeMap<String, Sequence>,
}

pub(super) struct SavedTable {
    pub(super) name: String,
    pub(super) table: Arc<dyn TableProvider>,
    pub(super) details: TableDetails,
    /// The batches of each partition. Empty for the table of a program that stores its rows itself.
    pub(super) partitions: Vec<Vec<RecordBatch>>,
}

impl SessionCatalog {
    pub(super) async fn save_objects(&self) -> Result<SavedObjects> {
        let mut schemas = BTreeMap::new();
        for schema_name in self.schema_names() {
            let Some(schema) = self.schema_provider(&schema_name) else { continue };
            let mut tables = Vec::new();
            for name in schema.session_tables.table_names() {
                let Some(table) = schema.session_tables.table(&name).await? else { continue };
                let mut partitions = Vec::new();
                for partition in table.downcast_ref::<MemTable>().iter().flat_map(|it| &it.batches)
                {
                    partitions.push(partition.read().await.clone());
                }
                let details = self.default_schema().details.get(&table);
                tables.push(SavedTable { name, table, details, partitions });
            }
            schemas.insert(schema_name, (schema, tables));
        }
        let sequences = self.default_schema().sequences.lock().temporary.clone();
        let views = self.views.lock().clone();
        Ok(SavedObjects { schemas, views, macros: self.temporary_macros(), sequences })
    }

    /// Variables, the positions of sequences, and the tables that a program has added or removed
    /// stay so.
    pub(super) async fn restore_objects(&self, saved: &SavedObjects) -> Result<()> {
        for name in self.schema_names() {
            self.remove_schema(&name);
            if !saved.schemas.contains_key(&name) {
                self.remove_from_search_path(&name);
            }
        }
        for (name, (schema, tables)) in &saved.schemas {
            self.add_schema(name, Arc::clone(schema));
            self.restore_tables(schema, tables).await?;
        }
        self.views.lock().clone_from(&saved.views);
        self.retain_macros(|(name, _)| is_variable(name));
        for (key, definition) in saved.macros.iter().filter(|(key, _)| !is_variable(&key.0)) {
            self.add_macro(key.clone(), definition.clone());
        }
        let sequences = &mut self.default_schema().sequences.lock().temporary;
        let current = std::mem::replace(sequences, saved.sequences.clone());
        for (key, sequence) in current {
            if let Some(old) = sequences.get_mut(&key).filter(|it| it.to_sql() == sequence.to_sql())
            {
                old.last = sequence.last.or(old.last);
            }
        }
        Ok(())
    }

    async fn restore_tables(&self, schema: &SessionSchema, tables: &[SavedTable]) -> Result<()> {
        for name in schema.session_tables.table_names() {
            if schema.session_tables.table(&name).await?.is_some_and(|it| it.is::<MemTable>()) {
                schema.session_tables.deregister_table(&name)?;
            }
        }
        for SavedTable { name, table, details, partitions } in tables {
            if self.default_schema().details.get(table).is_deregistered {
                continue;
            }
            if let Some(memory_table) = table.downcast_ref::<MemTable>() {
                for (partition, batches) in memory_table.batches.iter().zip(partitions) {
                    partition.write().await.clone_from(batches);
                }
            }
            self.default_schema().details.set(table, details.clone());
            if !schema.session_tables.table_exist(name) {
                schema.session_tables.register_table(name.clone(), Arc::clone(table))?;
            }
        }
        Ok(())
    }
}
