//! Finds the columns, fields and partition keys whose strings are numbers or dates.

use std::sync::Arc;

use datafusion::datasource::source_as_provider;
use datafusion::logical_expr::TableScan;
pub use swath_formats::text::type_inference::{Ordering, Remedy, StringOrder};

use super::field_text::find_dataset;
use crate::Dataset;
use crate::inspect::file_notes::read_function;

/// The dataset of a scan, also if the scan is that of a statement which changes it.
pub fn find_scanned_dataset(scan: &TableScan) -> Option<Arc<Dataset>> {
    let table = source_as_provider(&scan.source).ok()?;
    find_dataset(table.as_ref()).cloned()
}

impl Dataset {
    /// What the strings of a column are, or those of the field at a `path` in its structs. A list
    /// stands for its items. `None` if they are ordered as strings.
    pub fn string_order(&self, column: usize, path: &[usize]) -> Option<&StringOrder> {
        if let Some(spec) = self.columns.get(column) {
            return spec.string_orders.iter().find(|(own, _)| own == path).map(|(_, order)| order);
        }
        let key = self.partitions.fields.get(column - self.columns.len())?;
        let mut orders = self.partitions.string_orders.iter();
        orders.find(|(name, _)| name == key.name()).map(|(_, order)| order)
    }

    /// Whether [`Dataset::string_order`] finds anything.
    pub fn has_string_orders(&self) -> bool {
        self.columns.iter().any(|spec| !spec.string_orders.is_empty())
            || !self.partitions.string_orders.is_empty()
    }

    /// The table function that reads its files.
    pub fn read_function(&self) -> &'static str {
        let layout = self.files.iter().find_map(|file| file.layout.as_deref().ok());
        read_function(layout)
    }
}
