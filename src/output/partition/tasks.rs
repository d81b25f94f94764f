//! A partitioned write by tasks, which may run on other machines.
//!
//! ```text
//! writer  begin -> delegate: stage, TaskSpec              adopt -> commit
//! tasks                         TaskWriter -> files, TaskReport
//! ```
//!
//! Invariant: only the files in the reports that the writer adopts become part of its commit.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use swath_common::arrow_serde;
use swath_common::error::Result;
use swath_common::notes::{NoteKind, Notes};
use swath_common::relabel::relabel;
use swath_storage::object_store::Objects;

use super::names::key_and_value;
use super::writer::{PartitionedWriteOptions, PartitionedWriter, StagedFiles, WrittenFile};
use crate::commit::destination::Destination;
use crate::commit::{StagingAddress, StagingArea, TaskFiles};
#[cfg(feature = "delta")]
use crate::delta::TableEncoder;
use crate::value_shapes::ValueShapes;
use crate::{FileOptions, OutputFile, OutputFormat};

/// S3 copies objects of up to 5 GiB, and a file ends somewhat after its limit.
const COPIED_LEN_MAX_BYTES: u64 = 4 << 30;

/// How each task of a write encodes its rows, and where it puts the files.
#[derive(Debug, Serialize, Deserialize)]
pub struct TaskSpec {
    stage: StagingAddress,
    format: OutputFormat,
    file: FileOptions,
    /// The columns of the query.
    #[serde(with = "arrow_serde")]
    given: SchemaRef,
    /// The columns after [`Destination::convert`], and the positions of the keys among them.
    #[serde(with = "arrow_serde")]
    converted: SchemaRef,
    keys: Vec<usize>,
    keeps_keys: bool,
    is_sorted: bool,
    file_len_bytes: Option<u64>,
    shapes: Option<ValueShapes>,
    #[cfg(feature = "delta")]
    table: Option<TableEncoder>,
}

/// What a task has written.
#[derive(Debug, Serialize, Deserialize)]
pub struct TaskReport {
    files: Vec<TaskFile>,
    pub shapes: Option<ValueShapes>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct TaskFile {
    /// Its name in the staging area.
    pub(crate) name: String,
    pub(crate) partition: String,
    row_count: u64,
    len_bytes: u64,
    /// For the log of a table.
    pub(crate) statistics: Option<String>,
}

impl PartitionedWriter {
    /// Prepares for tasks to write all rows, which have the columns `given`. Each task adds its
    /// values to a copy of `shapes`.
    ///
    /// # Errors
    /// When the staging area cannot be created.
    pub fn delegate(
        &self,
        given: SchemaRef,
        shapes: Option<ValueShapes>,
    ) -> Result<(StagingArea, TaskSpec)> {
        let (files, stage) = (&self.files, self.files.destination.open_staging_area()?);
        let len_max = stage.address().directory().is_none().then_some(COPIED_LEN_MAX_BYTES);
        let spec = TaskSpec {
            stage: stage.address().clone(),
            format: files.format,
            file: files.file.clone(),
            given,
            converted: Arc::clone(&self.schema),
            keys: self.keys.clone(),
            keeps_keys: files.options.keeps_keys,
            is_sorted: files.options.is_sorted,
            file_len_bytes: files.options.file_len_bytes.into_iter().chain(len_max).min(),
            shapes,
            #[cfg(feature = "delta")]
            table: files.destination.table_encoder(),
        };
        Ok((stage, spec))
    }

    /// Like [`PartitionedWriter::stage`], with the files of one report from each task.
    ///
    /// # Errors
    /// When a file cannot be moved.
    pub fn adopt(mut self, stage: StagingArea, reports: Vec<TaskReport>) -> Result<StagedFiles> {
        let mut files = Vec::from_iter(reports.into_iter().flat_map(|report| report.files));
        for file in &mut files {
            // A task does not know how the existing directories spell a value.
            let names = file.partition.split('/').filter_map(key_and_value);
            file.partition = self.directory_of(&Vec::from_iter(names.map(|(_, value)| value)))?;
        }
        let extension = self.files.format.extension(&self.files.file);
        self.files.destination.adopt(stage, &files, &extension)?;
        let written =
            files.into_iter().map(|TaskFile { partition, row_count, len_bytes, .. }| WrittenFile {
                path: String::new(),
                row_count,
                len_bytes,
                partition,
            });
        self.files.written.get_mut().extend(written);
        self.stage()
    }
}

/// Writes the rows of one task. Dropping it deletes its files.
pub struct TaskWriter {
    writer: PartitionedWriter,
    destination: Arc<TaskDestination>,
    given: SchemaRef,
    shapes: Option<ValueShapes>,
    notes: Notes,
}

impl TaskWriter {
    /// `options` has the sandbox, the commit point, the sort and the memory of the task.
    ///
    /// # Errors
    /// When the columns cannot be written.
    pub fn new(
        spec: TaskSpec,
        options: PartitionedWriteOptions,
        objects: &Objects,
        notes: &Notes,
    ) -> Result<Self> {
        let TaskSpec { keeps_keys, is_sorted, file_len_bytes, .. } = spec;
        let destination = Arc::new(TaskDestination {
            files: TaskFiles::new(spec.stage, &options.sandbox, objects),
            names: Mutex::default(),
            #[cfg(feature = "delta")]
            table: spec.table,
        });
        let row_group_len_bytes =
            spec.file.row_group_len_bytes.map(|it| it.min(options.memory_bytes));
        let file = FileOptions { thread_count: 1, row_group_len_bytes, ..spec.file };
        let options = PartitionedWriteOptions { keeps_keys, is_sorted, file_len_bytes, ..options };
        let boxed = Box::new(Arc::clone(&destination));
        let writer =
            PartitionedWriter::new(boxed, spec.format, file, options, spec.converted, spec.keys)?;
        let (given, shapes, notes) = (spec.given, spec.shapes, notes.clone());
        Ok(TaskWriter { writer, destination, given, shapes, notes })
    }

    /// # Errors
    /// As [`PartitionedWriter::write`].
    pub fn write(&mut self, batch: &RecordBatch) -> Result<()> {
        let batch = relabel(batch, &self.given)?;
        if let Some(loss) = self.writer.files.format.describe_loss(&batch) {
            self.notes.add(NoteKind::Lost, loss);
        }
        self.shapes.iter_mut().for_each(|shapes| shapes.observe(&batch));
        self.writer.write(&batch)
    }

    /// # Errors
    /// When the disk or the store fails, or the staging area is gone.
    pub fn finish(self) -> Result<TaskReport> {
        let (staged, destination) = (self.writer.stage()?, self.destination);
        let names = std::mem::take(&mut *destination.names.lock());
        let files = staged.files().iter().zip(names).enumerate().map(|(number, (file, name))| {
            let WrittenFile { row_count, len_bytes, .. } = *file;
            let statistics = destination.take_statistics(number, row_count);
            TaskFile { name, partition: file.partition.clone(), row_count, len_bytes, statistics }
        });
        let report = TaskReport { files: files.collect(), shapes: self.shapes };
        destination.files.keep().map(|()| report)
    }
}

struct TaskDestination {
    files: TaskFiles,
    names: Mutex<Vec<String>>,
    #[cfg(feature = "delta")]
    table: Option<TableEncoder>,
}

impl TaskDestination {
    #[cfg_attr(not(feature = "delta"), expect(unused_variables, clippy::unused_self))]
    fn take_statistics(&self, number: usize, row_count: u64) -> Option<String> {
        #[cfg(feature = "delta")]
        if let Some(table) = &self.table {
            return Some(table.take_statistics(number, row_count));
        }
        None
    }
}

impl Destination for Arc<TaskDestination> {
    #[cfg(feature = "delta")]
    fn convert(&self, batch: &RecordBatch) -> Result<RecordBatch> {
        self.table.as_ref().map_or_else(|| Ok(batch.clone()), |table| table.convert(batch))
    }

    fn needs_empty_file(&self) -> bool {
        false
    }

    fn create(&self, partition: &str, extension: &str) -> Result<OutputFile> {
        let (name, file) = self.files.create(partition, extension)?;
        self.names.lock().push(name);
        Ok(file)
    }

    #[cfg(feature = "delta")]
    fn observe(&self, number: usize, rows: &RecordBatch) -> Result<()> {
        self.table.as_ref().map_or(Ok(()), |table| table.observe(number, rows))
    }

    fn commit(self: Box<Self>, _files: &mut [WrittenFile]) -> Result<bool> {
        Ok(true)
    }
}
