//! Hive-partitioned writer: writes rows that arrive sorted by their partition keys to one file
//! after another.
//!
//! Only one file is open at a time, so memory use does not grow with the number of partitions.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use datafusion::arrow::array::{Array, ArrayRef, AsArray, RecordBatch};
use datafusion::arrow::compute::{CastOptions, cast_with_options, partition};
use datafusion::arrow::datatypes::{DataType, SchemaRef};

use super::atomic_file::OutputFile;
use super::commit::{Commit, IfExists, Version};
use super::format::{FileOptions, OutputFormat, RowWriter};
use super::partition_names::{self, ExistingPartitions};
use crate::common::commit_gate::CommitGate;
use crate::common::error::{Error, Result};
use crate::storage::sandbox::Sandbox;

/// How rows go into a folder.
#[derive(Debug, Clone, Default)]
pub(crate) struct PartitionedWriteOptions {
    /// Where files may be written, and wait until they are published.
    pub roots: Sandbox,
    /// Passed when they are.
    pub gate: CommitGate,
    /// What to do when it holds files.
    pub if_exists: IfExists,
    /// The name of what is written, so that writing it again changes nothing.
    pub batch: Option<String>,
    /// The folder as it was read, if rows that replace some of it are made from it.
    pub made_from: Option<Version>,
    /// Files are ended at about this length.
    pub file_len_bytes: Option<u64>,
    /// Whether partition keys are columns of the files, too.
    pub keeps_keys: bool,
}

/// One file that was written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Written {
    /// Its path.
    pub path: String,
    /// Rows in it.
    pub row_count: u64,
    /// Its length.
    pub len_bytes: u64,
    /// Its partition, `year=2024/month=1`.
    pub partition: String,
}

/// Writes rows into a folder, which shows none of them before the end.
pub(crate) struct PartitionedWriter {
    commit: Commit,
    format: OutputFormat,
    extension: String,
    file: FileOptions,
    options: PartitionedWriteOptions,
    schema: SchemaRef,
    /// The positions of the partition keys.
    keys: Vec<usize>,
    /// The partitions that new rows may join; `None` if no existing files are kept.
    existing: Option<ExistingPartitions>,
    /// The columns that go into files.
    columns: Vec<usize>,
    open: Option<OpenFile>,
    written: Vec<Written>,
}

/// The file that is being written.
struct OpenFile {
    folder: String,
    file: OutputFile,
    writer: Box<dyn RowWriter>,
    row_count: u64,
    len_bytes: Arc<AtomicU64>,
}

impl PartitionedWriter {
    /// Starts to write rows of a schema, whose columns `keys` name the folders; None if this batch
    /// is in already.
    ///
    /// # Errors
    /// When the folder cannot be written to, holds files that must stay, or no column is left.
    pub(crate) fn begin(
        target: &Path,
        format: OutputFormat,
        file: FileOptions,
        options: PartitionedWriteOptions,
        schema: SchemaRef,
        keys: Vec<usize>,
    ) -> Result<Option<Self>> {
        let is_key = |column: &usize| keys.contains(column) && !options.keeps_keys;
        let columns: Vec<usize> =
            (0..schema.fields().len()).filter(|column| !is_key(column)).collect();
        if columns.is_empty() {
            return Err(Error::sql("no columns to write: all columns are partition keys").hint(
                "to also write the keys to the files: PARTITION_BY (..), \
                 WRITE_PARTITION_COLUMNS",
            ));
        }
        let Some(commit) = Commit::begin(target, &options)? else {
            return Ok(None);
        };
        let existing = match options.if_exists {
            IfExists::Append => Some(ExistingPartitions::new(target, false)),
            IfExists::ReplacePartitions => Some(ExistingPartitions::new(target, true)),
            IfExists::Error | IfExists::Overwrite => None,
        };
        let schema = match format {
            OutputFormat::Parquet => partition_names::record_varchar_keys(&schema, &keys),
            _ => schema,
        };
        let extension = format.extension(&file);
        let (open, written) = (None, Vec::new());
        Ok(Some(PartitionedWriter {
            commit,
            format,
            extension,
            file,
            options,
            schema,
            keys,
            existing,
            columns,
            open,
            written,
        }))
    }

    /// Takes in rows; those of one partition must follow each other.
    ///
    /// # Errors
    /// When the disk fails, or a value cannot be the name of a folder.
    pub(crate) fn write(&mut self, batch: &RecordBatch) -> Result<()> {
        // A file ends between two slices.
        const SLICES_OF_A_FILE: u64 = 16;
        let row_count = batch.num_rows();
        let row_len = (batch.columns().iter().map(own_len_bytes).sum::<usize>() / row_count.max(1))
            .max(1) as u64;
        let step = self.options.file_len_bytes.unwrap_or(u64::MAX) / SLICES_OF_A_FILE / row_len;
        let step = step.min(row_count as u64).max(1) as usize;
        (0..row_count).step_by(step).try_for_each(|start| {
            self.write_slice(&batch.slice(start, step.min(row_count - start)))
        })
    }

    fn write_slice(&mut self, batch: &RecordBatch) -> Result<()> {
        let arrow = |error: datafusion::arrow::error::ArrowError| Error::data(error.to_string());
        let rows = batch.project(&self.columns).map_err(arrow)?;
        if self.keys.is_empty() {
            return self.write_run("", &rows);
        }
        // A value without a string form must not end up in the partition of NULL.
        let strict = CastOptions { safe: false, ..CastOptions::default() };
        let strings = self
            .keys
            .iter()
            .map(|at| cast_with_options(batch.column(*at), &DataType::Utf8, &strict))
            .collect::<Result<Vec<_>, _>>()
            .map_err(arrow)?;
        for run in partition(&strings).map_err(arrow)?.ranges() {
            let mut names: Vec<String> = Vec::with_capacity(self.keys.len());
            for (at, strings) in self.keys.iter().zip(&strings) {
                let key = self.schema.field(*at);
                let value = strings
                    .is_valid(run.start)
                    .then(|| strings.as_string::<i32>().value(run.start));
                let existing = match (&mut self.existing, value) {
                    (Some(existing), Some(value)) => existing.find(&names, key, value)?,
                    _ => None,
                };
                names.push(existing.unwrap_or_else(|| partition_names::format(key.name(), value)));
            }
            self.write_run(&names.join("/"), &rows.slice(run.start, run.len()))?;
        }
        Ok(())
    }

    /// Writes rows of one partition.
    fn write_run(&mut self, folder: &str, rows: &RecordBatch) -> Result<()> {
        let len_max = self.options.file_len_bytes.unwrap_or(u64::MAX);
        let ends = self.open.as_ref().is_some_and(|open| {
            open.folder != folder || open.len_bytes.load(Ordering::Relaxed) >= len_max
        });
        if ends {
            self.end_file()?;
        }
        let open = match &mut self.open {
            Some(open) => open,
            None => self.open.insert(Self::start_file(
                &mut self.commit,
                folder,
                (self.format, &self.extension, &self.file),
                &Arc::new(
                    rows.schema().as_ref().clone().with_metadata(self.schema.metadata().clone()),
                ),
            )?),
        };
        open.writer.write(rows).map_err(|error| Error::cannot_write(open.file.target(), &error))?;
        open.row_count += rows.num_rows() as u64;
        Ok(())
    }

    fn start_file(
        commit: &mut Commit,
        folder: &str,
        (format, extension, options): (OutputFormat, &str, &FileOptions),
        schema: &SchemaRef,
    ) -> Result<OpenFile> {
        let file = commit.create(folder, extension)?;
        let handle = file.handle();
        let len_bytes = handle.len_bytes();
        let writer = format
            .file_writer(Box::new(handle), schema, options)
            .map_err(|error| Error::cannot_write(file.target(), &error))?;
        Ok(OpenFile { folder: folder.to_string(), file, writer, row_count: 0, len_bytes })
    }

    fn end_file(&mut self) -> Result<()> {
        let Some(open) = self.open.take() else { return Ok(()) };
        let OpenFile { file, writer, row_count, .. } = open;
        writer.finish().map_err(|error| Error::cannot_write(file.target(), &error))?;
        let len_bytes = file.check(self.format, row_count)?;
        file.publish()?;
        let (path, partition) = (String::new(), String::new());
        self.written.push(Written { path, row_count, len_bytes, partition });
        Ok(())
    }

    /// Makes all files appear and tells which; None if another writer got this batch in.
    ///
    /// # Errors
    /// When the disk fails; the folder is then as it was.
    pub(crate) fn finish(mut self) -> Result<Option<Vec<Written>>> {
        if self.keys.is_empty() && self.written.is_empty() && self.open.is_none() {
            // No rows: a file that says what their columns would be.
            let none = RecordBatch::new_empty(Arc::clone(&self.schema));
            self.write_run("", &none)?;
        }
        self.end_file()?;
        for (written, (partition, path)) in self.written.iter_mut().zip(self.commit.paths()) {
            written.path = path.display().to_string();
            written.partition = partition.to_string();
        }
        Ok(self.commit.publish()?.then_some(self.written))
    }
}

/// About the bytes of a column, without those that it shares with other rows.
pub(super) fn own_len_bytes(column: &ArrayRef) -> usize {
    match column.as_string_view_opt() {
        Some(texts) => texts.lengths().map(|len| len as usize).sum(),
        None => column.to_data().get_slice_memory_size().unwrap_or_default(),
    }
}
