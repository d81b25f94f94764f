//! A row change in a Delta table: patched files and new rows in one commit.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch};
use datafusion::arrow::datatypes::Schema;
use parquet::file::metadata::ParquetMetaData;
use percent_encoding::percent_decode_str;
use swath_common::error::{Error, Result};
use swath_common::notes::Notes;
use swath_storage::delta::write::{DeltaTable, Layout, NewFile, Operation};
use swath_storage::load_record::Load;
use swath_storage::object_store::Objects;

use super::footer_statistics::footer_statistics;
use super::{DeltaWrite, TableDestination};
use crate::commit::CreateFile;
use crate::commit::destination::{Destination, join};
use crate::{
    FileOptions, OutputFile, OutputFormat, PartitionedWriteOptions, PartitionedWriter, WrittenFile,
};

/// If it is dropped before the commit, its files are deleted.
pub struct DeltaChange {
    destination: Arc<TableDestination>,
    /// The operation in the history of the table.
    name: &'static str,
    file: FileOptions,
    options: PartitionedWriteOptions,
    /// The name of each replacement, by the logged path of the file that it replaces.
    replacements: HashMap<String, String>,
}

impl DeltaChange {
    /// Fails if the table cannot be written to. New rows have the columns `schema`.
    pub fn new(
        table: DeltaTable,
        name: &'static str,
        schema: &Schema,
        (file, options): (FileOptions, PartitionedWriteOptions),
        objects: &Objects,
        notes: &Notes,
    ) -> Result<Self> {
        let write = DeltaWrite { table, operation: Operation::Append, reads_table: false };
        let prepared = write.prepare(file, options, schema, Vec::new(), objects, notes)?;
        let (destination, file, options) =
            prepared.ok_or_else(|| Error::internal("a row change has no batch"))?;
        let destination = Arc::new(destination);
        Ok(DeltaChange { destination, name, file, options, replacements: HashMap::new() })
    }

    /// Gives the table the columns and fields of `schema` that it lacks, before any file is written.
    pub fn add_columns(&mut self, schema: &Schema, objects: &Objects) -> Result<()> {
        let mut table = self.destination.table.clone();
        super::add_columns(&mut table, schema)?;
        let (options, notes) = ((self.file.clone(), self.options.clone()), &self.destination.notes);
        *self = DeltaChange::new(table, self.name, schema, options, objects, notes)?;
        Ok(())
    }

    /// Adds to the load record in the same commit.
    pub fn set_load(&mut self, load: Load) {
        self.options.load = Some(Arc::new(load));
    }

    pub fn layout(&self) -> &Layout {
        &self.destination.transaction.layout
    }

    pub fn matches_field_ids(&self) -> bool {
        let table = &self.destination.table;
        table.maps_columns() && table.property("delta.columnMapping.mode") == Some("id")
    }

    /// Converts new values of a column to the type that data files have.
    pub fn convert(&self, column: usize, values: &ArrayRef) -> Result<ArrayRef> {
        self.destination.encoder.converter.convert_column(column, values)
    }

    /// Fails if the table is append-only.
    pub fn check_removable(&self) -> Result<()> {
        self.destination.table.check_writable(&Operation::Change(self.name, Vec::new()))
    }

    /// Prepares the replacement of the file that the log has as `path`.
    pub fn replace(&mut self, path: &str) -> Result<CreateFile> {
        if self.replacements.is_empty() {
            self.check_removable()?;
        }
        // A path can lead anywhere, so only partition directories are kept.
        let decoded = percent_decode_str(path).decode_utf8_lossy();
        let directory = decoded.rsplit_once('/').map(|(directory, _)| directory);
        let directory =
            directory.filter(|directory| directory.split(['/', '\\']).all(|it| it.contains('=')));
        let name = format!("part-{:05}-{}.parquet", self.replacements.len(), uuid::Uuid::new_v4());
        let name = join(directory.unwrap_or_default(), &name);
        self.replacements.insert(path.to_string(), name.clone());
        let destination = Arc::clone(&self.destination);
        Ok(Box::new(move || {
            destination.table.check_no_change_feed()?;
            destination.files.create(&name)
        }))
    }

    /// A writer of new rows. Its files wait for [`DeltaChange::commit`].
    pub fn row_writer(&self) -> Result<PartitionedWriter> {
        let destination = Box::new(NewRows(Arc::clone(&self.destination)));
        let (file, options) = (self.file.clone(), self.options.clone());
        let (schema, keys) = (Arc::clone(&self.layout().physical), self.layout().keys.clone());
        PartitionedWriter::new(destination, OutputFormat::Parquet, file, options, schema, keys)
    }

    /// `removed` has logged paths, each with the size and the footer of its replacement, if any.
    pub fn commit(
        self,
        mut removed: HashMap<&str, Option<(u64, ParquetMetaData)>>,
        mut added: Vec<WrittenFile>,
        reads_table: bool,
    ) -> Result<()> {
        let matches_field_ids = self.matches_field_ids();
        let mut destination = Arc::into_inner(self.destination)
            .ok_or_else(|| Error::internal("a data file is still being written"))?;
        let TableDestination { table, transaction, encoder, .. } = &mut destination;
        if !removed.is_empty() && !added.is_empty() {
            table.check_no_change_feed()?;
        }
        let mut files = if removed.is_empty() { Vec::new() } else { table.files()?.live };
        files.retain(|file| removed.contains_key(file.path.as_str()));
        if files.len() != removed.len() {
            let name = table.shown();
            return Err(Error::data(format!(
                "cannot modify {name}: its log lists a data file twice"
            )));
        }
        for file in &files {
            let Some((size, footer)) = removed.remove(file.path.as_str()).flatten() else {
                continue;
            };
            let schema = &transaction.layout.physical;
            transaction.files.push(NewFile {
                path: self.replacements[&file.path].clone(),
                size,
                row_count: footer.file_metadata().num_rows().unsigned_abs(),
                // Copied verbatim: a reformatted value could change its meaning in another time
                // zone.
                partition_values: file.partition_values.clone(),
                statistics: footer_statistics(
                    &footer,
                    schema,
                    &encoder.indexed_columns,
                    matches_field_ids,
                ),
            });
        }
        table.pending_load = self.options.load;
        transaction.reads_table = reads_table;
        transaction.operation = Operation::Change(self.name, files);
        Box::new(destination).commit(&mut added).map(drop)
    }
}

/// Writes to the table, and leaves the commit to the [`DeltaChange`].
struct NewRows(Arc<TableDestination>);

impl Destination for NewRows {
    fn convert(&self, batch: &RecordBatch) -> Result<RecordBatch> {
        self.0.convert(batch)
    }

    fn create(&self, partition: &str, extension: &str) -> Result<OutputFile> {
        self.0.create(partition, extension)
    }

    fn observe(&self, number: usize, rows: &RecordBatch) -> Result<()> {
        self.0.observe(number, rows)
    }

    fn commit(self: Box<Self>, _files: &mut [WrittenFile]) -> Result<bool> {
        Ok(true)
    }
}
