//! Writes rows to a Delta table: Parquet files under their final names, then one commit.
//!
//! Invariant: readers see the files only through the log, so a failed or killed write leaves the
//! old version. Files are deleted unless the commit is, or may be, in the log.

mod change;
mod convert;
mod data_files;
mod encoder;
mod footer_statistics;
pub(super) mod pending;
mod statistics;
mod stored_rows;
mod types;

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::{DataType, Field, Schema};
use parking_lot::Mutex;
use swath_common::commit_point::CommitPoint;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::nested_types::with_new_fields;
use swath_common::notes::{NoteKind, Notes};
use swath_storage::delta::write::{
    DeltaTable, Layout, NewFile, Operation, Outcome, PartitionValues, Transaction,
};
use swath_storage::object_store::Objects;

pub use self::change::DeltaChange;
use self::convert::Converter;
use self::data_files::DataFiles;
pub(crate) use self::encoder::TableEncoder;
pub use self::stored_rows::StoredRows;
pub use self::types::storable_schema;
use super::commit::atomic_file::OutputFile;
use super::commit::destination::{Destination, join};
use super::commit::{IfExists, StagingArea};
use super::encode::json::with_unique_names;
use super::format::{FileOptions, OutputFormat};
use super::partition::names::key_and_value;
use super::partition::tasks::TaskFile;
use super::partition::writer::{PartitionedWriteOptions, PartitionedWriter, WrittenFile};

/// How many columns get statistics, unless a table property overrides it.
const INDEXED_COLUMNS_DEFAULT: usize = 32;

/// A planned write to a Delta table.
#[derive(Debug, Clone)]
pub struct DeltaWrite {
    pub table: DeltaTable,
    pub operation: Operation,
    /// Whether the rows are computed from the table, so that any other commit is a conflict.
    pub reads_table: bool,
}

impl DeltaWrite {
    /// Starts to write rows, which are matched to the columns of the table by name. `keys` are the
    /// positions of the partition columns in `schema`. Returns `None` if the batch is committed.
    ///
    /// # Errors
    /// When the table must be new and is not, has an unsupported feature, or cannot hold the rows.
    pub fn begin(
        self,
        file: FileOptions,
        options: PartitionedWriteOptions,
        schema: &Schema,
        keys: Vec<usize>,
        objects: &Objects,
        notes: &Notes,
    ) -> Result<Option<PartitionedWriter>> {
        let prepared = self.prepare(file, options, schema, keys, objects, notes)?;
        let Some((destination, file, options)) = prepared else { return Ok(None) };
        let layout = &destination.transaction.layout;
        let (physical, keys) = (Arc::clone(&layout.physical), layout.keys.clone());
        let format = OutputFormat::Parquet;
        PartitionedWriter::new(Box::new(destination), format, file, options, physical, keys)
            .map(Some)
    }

    /// The destination of the write, and the options as the table needs them.
    fn prepare(
        self,
        file: FileOptions,
        mut options: PartitionedWriteOptions,
        schema: &Schema,
        keys: Vec<usize>,
        objects: &Objects,
        notes: &Notes,
    ) -> Result<Option<(TableDestination, FileOptions, PartitionedWriteOptions)>> {
        let DeltaWrite { table, operation, reads_table } = self;
        if options.batch.as_deref().map_or(Ok(false), |batch| table.has_batch(batch))? {
            return Ok(None);
        }
        let must_be_new = operation == Operation::Append && options.if_exists == IfExists::Error;
        if must_be_new && table.version().is_some() {
            return Err(Error::usage(format!("the Delta table {} already exists", table.shown()))
                .with_code(ErrorCode::DuplicateFile)
                .hint("specify APPEND, OVERWRITE or REPLACE_PARTITIONS"));
        }
        table.check_writable(&operation)?;
        let schema = with_unique_names(schema);
        let layout = choose_layout(&table, &operation, &schema, keys)?;
        let converter = Converter::new(&schema, &layout, notes)?;
        options.keeps_keys |= table.stores_partition_columns();
        let file = with_physical_names(file, &layout);
        let files = match &options.transaction {
            Some(writes) => writes.tables.data_files(&table, objects, &options.sandbox)?,
            None => Arc::new(DataFiles::new(&table, objects, &options.sandbox)?),
        };
        let destination = TableDestination {
            files,
            encoder: TableEncoder::new(converter, indexed_columns(&table, &layout, &file)),
            names: Mutex::default(),
            commit_point: options.commit_point.clone(),
            notes: notes.clone(),
            transaction: Transaction {
                operation,
                layout,
                files: Vec::new(),
                batch: options.batch.clone(),
                reads_table,
            },
            table,
        };
        Ok(Some((destination, file, options)))
    }
}

/// Makes the next write give an existing table the columns and fields of `schema` that it lacks.
///
/// # Errors
/// When Delta has no type for one of them, or the table uses column mapping.
pub fn add_columns(table: &mut DeltaTable, schema: &Schema) -> Result<()> {
    let Some(layout) = table.layout()? else { return Ok(()) };
    let adds = |field: &&Arc<Field>| match find_column(&layout.logical, field.name()) {
        Some(at) => {
            with_new_fields(layout.logical.field(at).data_type(), field.data_type()).is_some()
        }
        None => true,
    };
    let added = Vec::from_iter(schema.fields().iter().filter(adds).cloned());
    table.add_columns_on_write(&storable_schema(&Schema::new(added))?)
}

/// The layout of the table, or that of the query if the table is new or OVERWRITE changes it.
fn choose_layout(
    table: &DeltaTable,
    operation: &Operation,
    schema: &Schema,
    keys: Vec<usize>,
) -> Result<Layout> {
    let current = match table.layout()? {
        Some(current) if *operation != Operation::Overwrite => return Ok(current),
        current => current,
    };
    let given = storable_schema(schema)?;
    let Some(current) = current else { return table.new_layout(&given, keys, |_| false) };
    let old =
        storable_schema(&crate::mark_logical_types(&current.logical, &current.logical_types()))?;
    let type_in = |schema: &Schema, name: &str| {
        let field = schema.field(find_column(schema, name)?);
        Some((field.data_type().clone(), field.metadata().clone()))
    };
    let has_same_type = |name: &str| type_in(&old, name) == type_in(&given, name);
    // The schema of a table with column mapping stays, and values are converted to it.
    let fits = |field: &Field| match table.maps_columns() {
        true => find_column(&old, field.name()).is_some(),
        false => has_same_type(field.name()),
    };
    let old_keys = keys.iter().map(|key| find_column(&old, given.field(*key).name()));
    let is_same = old.fields().len() == given.fields().len()
        && given.fields().iter().all(|field| fits(field))
        && old_keys.eq(current.keys.iter().copied().map(Some));
    if is_same { Ok(current) } else { table.new_layout(&given, keys, has_same_type) }
}

/// Delta compares column names without regard to case.
fn find_column(schema: &Schema, name: &str) -> Option<usize> {
    schema.fields().iter().position(|field| field.name().eq_ignore_ascii_case(name))
}

fn with_physical_names(mut file: FileOptions, layout: &Layout) -> FileOptions {
    for name in &mut file.bloom_filters {
        if let Some(at) = find_column(&layout.logical, name) {
            name.clone_from(layout.physical.field(at).name());
        }
    }
    file
}

/// The physical names of the columns that get statistics in the log.
fn indexed_columns(table: &DeltaTable, layout: &Layout, file: &FileOptions) -> Vec<String> {
    let count = match table.property("delta.dataSkippingNumIndexedCols") {
        _ if file.no_statistics => 0,
        // -1 means all.
        Some(count) => count.parse().unwrap_or(usize::MAX),
        None => INDEXED_COLUMNS_DEFAULT,
    };
    let fields = layout.physical.fields().iter().enumerate();
    let fields = fields.filter(|(at, _)| !layout.keys.contains(at)).take(count);
    let scalars = fields.filter(|(_, field)| !field.data_type().is_nested());
    scalars.map(|(_, field)| field.name().clone()).collect()
}

struct TableDestination {
    table: DeltaTable,
    transaction: Transaction,
    encoder: TableEncoder,
    files: Arc<DataFiles>,
    /// The name of each file, with its statistics if a task has written it.
    names: Mutex<Vec<(String, Option<String>)>>,
    commit_point: CommitPoint,
    notes: Notes,
}

impl Destination for TableDestination {
    fn convert(&self, batch: &RecordBatch) -> Result<RecordBatch> {
        self.encoder.convert(batch)
    }

    fn needs_empty_file(&self) -> bool {
        false
    }

    fn create(&self, partition: &str, extension: &str) -> Result<OutputFile> {
        self.create_file(partition, extension, None)
    }

    fn observe(&self, number: usize, rows: &RecordBatch) -> Result<()> {
        self.encoder.observe(number, rows)
    }

    fn open_staging_area(&self) -> Result<StagingArea> {
        self.files.open_staging_area()
    }

    fn table_encoder(&self) -> Option<TableEncoder> {
        Some(TableEncoder::new(
            self.encoder.converter.clone(),
            self.encoder.indexed_columns.clone(),
        ))
    }

    fn adopt(&self, mut stage: StagingArea, files: &[TaskFile], extension: &str) -> Result<()> {
        for TaskFile { name, partition, statistics, .. } in files {
            if self.table.is_remote() {
                self.files.add_object(name);
                stage.take_object(name);
                self.names.lock().push((name.clone(), statistics.clone()));
            } else {
                stage
                    .move_file(name, self.create_file(partition, extension, statistics.clone())?)?;
            }
        }
        Ok(())
    }

    fn commit(mut self: Box<Self>, files: &mut [WrittenFile]) -> Result<bool> {
        let names = std::mem::take(self.names.get_mut());
        for (number, (file, (name, statistics))) in files.iter_mut().zip(names).enumerate() {
            file.path = join(self.table.location(), &name);
            let partition_values = self.partition_values(&file.partition)?;
            self.transaction.files.push(NewFile {
                path: name,
                size: file.len_bytes,
                row_count: file.row_count,
                partition_values,
                statistics: statistics
                    .unwrap_or_else(|| self.encoder.take_statistics(number, file.row_count)),
            });
        }
        self.table.keep_partition_values(&mut self.transaction)?;
        self.files.sync()?;
        let outcome = self.table.commit(&self.transaction, &self.commit_point)?;
        if !matches!(outcome, Outcome::Duplicate) && self.table.pending_log().is_none() {
            self.files.keep();
        }
        match outcome {
            Outcome::Committed { replaced, checkpoint_error } => {
                if !matches!(
                    self.transaction.operation,
                    Operation::Optimize(_) | Operation::Change(..)
                ) {
                    replaced.report(files.iter().map(|file| file.row_count).sum(), &self.notes);
                }
                if let Some(error) = checkpoint_error {
                    let cause = error.message();
                    let message = format!(
                        "the rows were committed, but the checkpoint was not written: {cause}"
                    );
                    self.notes.add(NoteKind::Skipped, message);
                }
                Ok(true)
            }
            Outcome::Duplicate => Ok(false),
            Outcome::Unknown(error) => Err(error),
        }
    }
}

impl TableDestination {
    fn create_file(
        &self,
        partition: &str,
        extension: &str,
        statistics: Option<String>,
    ) -> Result<OutputFile> {
        // Rejects an invalid partition value before its rows are written.
        self.partition_values(partition)?;
        let mut names = self.names.lock();
        let name = format!("part-{:05}-{}.{extension}", names.len(), uuid::Uuid::new_v4());
        let name = join(partition, &name);
        let file = self.files.create(&name)?;
        names.push((name, statistics));
        Ok(file)
    }

    /// The values of a partition such as `day=2024-01-01/n=1`, in the notation of the log.
    fn partition_values(&self, partition: &str) -> Result<PartitionValues> {
        let layout = &self.transaction.layout;
        let mut values = PartitionValues::new();
        for (key, directory) in layout.keys.iter().zip(partition.split('/')) {
            let field = layout.physical.field(*key);
            let value = key_and_value(directory).and_then(|(_, value)| value);
            if value.as_deref() == Some("") {
                let name = layout.logical.field(*key).name();
                return Err(Error::data(format!(
                    "cannot write an empty string to the partition column `{name}`: Delta reads it as NULL"
                ))
                .hint("to write NULL instead: nullif(column, '')"));
            }
            let value = value.map(|text| match field.data_type() {
                DataType::Timestamp(_, None) => text.replace('T', " "),
                DataType::Float32 | DataType::Float64 => text.replace("inf", "Infinity"),
                _ => text,
            });
            values.insert(field.name().clone(), value);
        }
        Ok(values)
    }
}
