//! Datasets with a declared schema and list of Parquet files, such as the tables of a catalog.
//!
//! Nothing is listed, inferred or merged, and the files keep the given order.

use std::sync::{Arc, OnceLock};

use datafusion::arrow::datatypes::Schema;
use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_common::sql_type::sql_type_name;
use swath_formats::csv::Depth;
use swath_formats::csv::decode::ColumnSpec;
use swath_formats::source_file::SourceFile;
use swath_formats::{FileLayout, Found, InputFormat};

use crate::cache::layout_cache::Layouts;
use crate::options::ReadOptions;
use crate::partitions::hive_partitions::Partitions;
use crate::{Dataset, DatasetFile, LayoutCache, provider};

impl Dataset {
    /// Reads the footers of the files. Blocks on I/O.
    ///
    /// # Errors
    /// When a file cannot be read or has other columns than the schema.
    pub fn from_declared(
        id: u64,
        schema: &Schema,
        sources: &[Arc<SourceFile>],
        layouts: &LayoutCache,
    ) -> Result<Self> {
        let mut options = ReadOptions { no_partitions: true, ..ReadOptions::default() };
        options.format.format = Some(InputFormat::Parquet);
        let known = Layouts::load(layouts, None, "", sources, &options.format);
        let mut files = Vec::with_capacity(sources.len());
        for source in sources {
            let layout = known.get_or_inspect(source, Depth::Head, false)?;
            check_columns(&layout, schema).map_err(|error| error.at(Place::file(&source.name)))?;
            files.push(DatasetFile {
                source: Arc::clone(source),
                layout: Ok(layout),
                is_seen: true,
                partition_values: Arc::default(),
                zone_map: None,
                statistics: OnceLock::new(),
            });
        }
        let fields = schema.fields().iter();
        let columns: Vec<ColumnSpec> =
            fields.map(|field| ColumnSpec::new(field.name(), field.data_type().clone())).collect();
        let values = vec![Arc::default(); files.len()];
        let partitions = Partitions { values, ..Partitions::default() };
        Ok(Dataset {
            mismatches: Default::default(),
            id,
            files,
            skipped: Vec::new(),
            repetitions: Default::default(),
            schema: provider::table_schema(&columns, &partitions, &options),
            columns,
            partitions,
            options,
            notes: Default::default(),
            in_flight: Default::default(),
            sqlite: Default::default(),
            cache: None,
            column_cache: None,
            selection: Default::default(),
            stored_keys: Vec::new(),
            mentioned: Default::default(),
            thread_count: 1,
        })
    }
}

/// A scan would fill a missing column with NULL and convert one of another type.
fn check_columns(layout: &FileLayout, schema: &Schema) -> Result<()> {
    for field in schema.fields() {
        let (name, declared) = (field.name(), sql_type_name(field.data_type()));
        let message = match layout.position_of(name).map(|idx| &layout.columns[idx].found) {
            Some(Found::Typed(found)) if sql_type_name(found) == declared => continue,
            Some(Found::Typed(found)) => {
                let found = sql_type_name(found);
                format!("column `{name}` is declared as {declared}, but its data file has {found}")
            }
            _ => format!("column `{name}` is missing in a data file of its table"),
        };
        return Err(Error::data(message)
            .with_code(ErrorCode::BadFileFormat)
            .hint("if the definition was edited, restore it and use ALTER TABLE"));
    }
    Ok(())
}
