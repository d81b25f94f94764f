//! The logical types of the columns of files: those that are declared to a reader, and those that
//! Parquet files record.

use datafusion::catalog::TableProvider;
use swath_common::logical_type::{LogicalType, LogicalTypes};
use swath_formats::FileLayout;

use super::Dataset;
use super::provider::DatasetTable;
use super::row_ids::RowIdTable;
use super::table_functions::contents::{Content, ContentTable};

/// Empty for a table that does not read files.
pub fn logical_types_of_files(table: &dyn TableProvider) -> LogicalTypes {
    #[cfg(any(feature = "delta", feature = "iceberg"))]
    if let Some(table) = super::table_log::as_versioned(table) {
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
    fn logical_types(&self) -> LogicalTypes {
        let distinct = Vec::from_iter(self.distinct_layouts());
        let layouts = || distinct.iter().copied();
        let has_recorded =
            layouts().filter_map(FileLayout::parquet).any(|file| !file.logical_types().is_empty());
        if !has_recorded && self.options.logical_types.is_empty() {
            return Vec::new();
        }
        // All files that have the column must record the same type.
        let recorded = |position: usize| {
            let column = self.columns.get(position).filter(|_| has_recorded)?;
            let mut types = layouts().filter_map(|layout| {
                let name = &layout.columns[layout.position_of_column(column)?].name;
                Some(layout.parquet().and_then(|file| file.logical_types().get(name)))
            });
            let first = types.next()??;
            types.all(|other| other == Some(first)).then(|| first.clone())
        };
        let types = self.schema.fields().iter().enumerate().map(|(position, field)| {
            let name = field.name().to_lowercase();
            match self.options.types.contains_key(&name) {
                true => self.options.logical_types.get(&name).cloned(),
                false => recorded(position),
            }
        });
        types.collect()
    }
}
