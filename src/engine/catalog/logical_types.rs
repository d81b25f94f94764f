//! The logical types of table columns: JSON, UUID and ENUM, which an Arrow schema shows as strings.

use std::sync::{Arc, Weak};

use datafusion::arrow::datatypes::{Field, Schema, SchemaRef};
use datafusion::catalog::TableProvider;
use parking_lot::Mutex;
use swath_dataset::columns::logical_types::logical_types_of_files;
use swath_output::{EMBEDDED_JSON, is_embedded_json};
use swath_sql::types::logical::{LogicalType, LogicalTypes};

use super::zoned_table::ZonedTable;

/// The logical types of tables in memory. They belong to a table, not to its name.
#[derive(Debug, Default)]
pub(crate) struct TableTypes(Mutex<Vec<(Weak<dyn TableProvider>, LogicalTypes)>>);

impl TableTypes {
    pub(crate) fn set(&self, table: &Arc<dyn TableProvider>, types: LogicalTypes) {
        if types.iter().any(Option::is_some) {
            let table = Arc::downgrade(ZonedTable::stored(table));
            let mut tables = self.0.lock();
            tables.retain(|(known, _)| known.strong_count() > 0);
            if !tables.iter().any(|(known, _)| known.ptr_eq(&table)) {
                tables.push((table, types));
            }
        }
    }

    /// The types that were set, or else those of the files that the table reads.
    pub(crate) fn get(&self, table: &Arc<dyn TableProvider>) -> LogicalTypes {
        let table = ZonedTable::stored(table);
        let wanted = Arc::downgrade(table);
        let known = self.0.lock().iter().find(|(known, _)| known.ptr_eq(&wanted)).cloned();
        known.map_or_else(|| logical_types_of_files(table.as_ref()), |(_, types)| types)
    }
}

/// The schema of a result whose JSON and VARIANT values the JSON writer embeds. It removes the marks
/// of an earlier result, which DataFusion keeps on any cast.
pub(crate) fn with_embedded_json(schema: &SchemaRef, types: &[Option<LogicalType>]) -> SchemaRef {
    let has_paths = types.iter().flatten().any(|it| !it.json_paths().is_empty());
    if !has_paths && !schema.fields().iter().any(|it| is_embedded_json(it)) {
        return Arc::clone(schema);
    }
    let fields = schema.fields().iter().enumerate().map(|(position, field)| {
        let mut metadata = field.metadata().clone();
        let paths = types.get(position).and_then(Option::as_ref).map(LogicalType::json_paths);
        match paths.filter(|paths| !paths.is_empty()) {
            Some(paths) => {
                metadata.insert(EMBEDDED_JSON.into(), serde_json::json!(paths).to_string())
            }
            None => metadata.remove(EMBEDDED_JSON),
        };
        field.as_ref().clone().with_metadata(metadata)
    });
    Arc::new(Schema::new_with_metadata(fields.collect::<Vec<Field>>(), schema.metadata().clone()))
}
