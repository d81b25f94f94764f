//! A copy of the objects of a session without the changes of its open transaction.

use std::sync::Arc;

use datafusion::catalog::{MemTable, SchemaProvider, TableProvider};
use swath_common::error::Result;
use swath_sql::macros::is_variable;

use super::session_catalog::SessionCatalog;

impl SessionCatalog {
    /// Gives a new session the committed objects of another. Tables share their batches.
    pub(crate) async fn copy_committed(&self, from: &SessionCatalog) -> Result<()> {
        let saved = match from.objects_at_begin() {
            Some(saved) => saved,
            None => Arc::new(from.save_objects().await?),
        };
        let (target, other) = (self.default_schema(), from.default_schema());
        let add = |schema: &str, name: &str, old: &Arc<dyn TableProvider>, new| {
            target.logical_types.set(&new, other.logical_types.get(old));
            self.add_schema(schema, target.sibling(schema))
                .session_tables
                .register_table(name.to_string(), new)
        };
        for (schema_name, (schema, tables)) in &saved.schemas {
            self.add_schema(schema_name, target.sibling(schema_name));
            for saved in tables.iter().filter(|it| it.table.is::<MemTable>()) {
                let empty = vec![Vec::new(); saved.partitions.len()];
                let table = MemTable::try_new(saved.table.schema(), empty)?;
                for (partition, batches) in table.batches.iter().zip(&saved.partitions) {
                    partition.write().await.clone_from(batches);
                }
                let table: Arc<dyn TableProvider> = Arc::new(table);
                target.details.set(&table, saved.details.clone());
                add(schema_name, &saved.name, &saved.table, table)?;
            }
            // A program registers its tables outside the transaction.
            for name in schema.session_tables.table_names() {
                if let Some(table) =
                    schema.session_tables.table(&name).await?.filter(|it| !it.is::<MemTable>())
                {
                    add(schema_name, &name, &table, Arc::clone(&table))?;
                }
            }
        }
        target.share_hidden_tables(other);
        target.sequences.lock().temporary.clone_from(&saved.sequences);
        self.views.lock().clone_from(&saved.views);
        let variables = from.temporary_macros().into_iter().filter(|(key, _)| is_variable(&key.0));
        for (key, definition) in saved.macros.clone().into_iter().chain(variables) {
            self.add_macro(key, definition);
        }
        self.set_search_path(from.search_path());
        *self.default_level.lock() = *from.default_level.lock();
        self.copy_functions(from);
        from.committed_catalog().iter().for_each(|catalog| self.use_catalog(catalog));
        Ok(())
    }
}
