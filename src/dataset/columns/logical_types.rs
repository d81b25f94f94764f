//! The logical types of the columns of files: those that are declared to a reader, those that
//! Parquet and Arrow files record, and JSON for the values of JSON files that have no common type.

use std::collections::BTreeMap;

use datafusion::catalog::TableProvider;
use swath_common::logical_type::{LogicalType, LogicalTypes};
use swath_formats::FileLayout;

use crate::Dataset;
use crate::provider::DatasetTable;
use crate::provider::row_ids::RowIdTable;
use crate::table_functions::contents::{Content, ContentTable};

/// Empty for a table that does not read files.
pub fn logical_types_of_files(table: &dyn TableProvider) -> LogicalTypes {
    #[cfg(any(feature = "delta", feature = "iceberg"))]
    if let Some(table) = crate::snapshot::table_log::as_versioned(table) {
        return table.logical_types();
    }
    match (dataset_of(table), table.downcast_ref::<ContentTable>()) {
        (Some(dataset), _) => dataset.logical_types(),
        (_, Some(ContentTable { content: Content::Json(_), .. })) => vec![Some(LogicalType::Json)],
        _ => Vec::new(),
    }
}

/// Whether the values that a table returns must still be converted to its logical types.
pub fn has_declared_logical_types(table: &dyn TableProvider) -> bool {
    dataset_of(table).is_some_and(|dataset| !dataset.options.logical_types.is_empty())
}

fn dataset_of(table: &dyn TableProvider) -> Option<&Dataset> {
    match table.downcast_ref::<RowIdTable>() {
        Some(with_ids) => dataset_of(with_ids.table.as_ref()),
        None => table.downcast_ref::<DatasetTable>().map(|table| table.dataset().as_ref()),
    }
}

impl Dataset {
    /// The declared type of each column, or else the recorded or inferred one.
    pub fn logical_types(&self) -> LogicalTypes {
        let mut types = self.recorded_logical_types();
        let has_own = self.columns.iter().any(|column| column.conversion.logical_type.is_some());
        if has_own || !self.options.logical_types.is_empty() {
            types.resize(self.schema.fields().len(), None);
        }
        for (idx, (logical_type, field)) in types.iter_mut().zip(self.schema.fields()).enumerate() {
            let name = field.name().to_lowercase();
            if self.options.types.contains_key(&name) {
                *logical_type = self.options.logical_types.get(&name).cloned();
            } else if let Some(column) = self.columns.get(idx).filter(|column| column.guessed) {
                *logical_type = column.conversion.logical_type.as_deref().cloned();
            }
        }
        types
    }

    /// The types that its Parquet and Arrow files record.
    pub fn recorded_logical_types(&self) -> LogicalTypes {
        let distinct = Vec::from_iter(self.distinct_layouts());
        let layouts = || distinct.iter().copied();
        if layouts().filter_map(FileLayout::logical_types).all(BTreeMap::is_empty) {
            return Vec::new();
        }
        // All files that have the column must record the same type.
        let recorded = |position: usize| {
            let column = self.columns.get(position)?;
            let mut types = layouts().filter_map(|layout| {
                let idx = layout.position_of_column(column);
                let idx = idx.filter(|idx| !layout.column_type(*idx).is_null())?;
                let name = &layout.columns[idx].name;
                Some(layout.logical_types().and_then(|types| types.get(name)))
            });
            let first = types.next()??;
            types.all(|other| other == Some(first)).then(|| first.clone())
        };
        (0..self.schema.fields().len()).map(recorded).collect()
    }
}
