//! The change writer of all tables of files: patches the edited files, and writes new rows to
//! files of their own.
//!
//! Invariant: a file is removed only if its replacement has as many rows as the edits leave.

use std::collections::HashSet;
use std::io::{self, Write};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use datafusion::arrow::array::{ArrayRef, RecordBatch};
use datafusion::arrow::datatypes::{FieldRef, Schema};
use parquet::file::metadata::ParquetMetaData;
use swath_common::commit_point::CommitPoint;
use swath_common::error::{Error, Result};
use swath_common::row_edits::{ColumnEdits, RowEdits};
use swath_dataset::DatasetFile;
use swath_output::commit::CreateFile;
use swath_output::patch::{OpenOutput, PatchOptions, Patcher};
use swath_output::{OutputFile, OutputFormat, PartitionedWriter, WrittenFile, mark_logical_types};
use swath_sql::binder::definition::Definition;
use swath_storage::load_record::Load;

use crate::runtime::executor::Executor;
use crate::table::Staged;
use crate::table::change::ChangeWriter;

/// The index of a removed file, with the size and the footer of its replacement if rows remain.
pub(super) type Removed = (usize, Option<(u64, ParquetMetaData)>);

/// What differs between the kinds of tables.
pub(super) trait FileTable: Send {
    /// See [`PatchOptions::fields`].
    fn stored_fields(&self) -> Vec<Option<FieldRef>>;

    fn matches_field_ids(&self) -> bool {
        false
    }

    /// Returns a file as it is stored, its deletion vector, and what starts its replacement.
    fn replace(&mut self, file: usize) -> Result<(DatasetFile, Vec<u64>, CreateFile)>;

    /// Prepares to remove all files, and returns the row count of each.
    fn remove_all(&mut self) -> Result<Vec<u64>>;

    /// See [`ChangeWriter::check_delete_without_where`].
    fn check_delete_without_where(&self, _count: u64) -> Result<()> {
        Ok(())
    }

    fn convert_values(&self, edits: &ColumnEdits) -> Result<ArrayRef> {
        Ok(Arc::clone(&edits.values))
    }

    fn convert_rows(&self, rows: RecordBatch) -> Result<RecordBatch> {
        Ok(rows)
    }

    /// Fails if rows that were read from the table would not be stored as they were.
    fn check_moved(&mut self, _rows: &RecordBatch) -> Result<()> {
        Ok(())
    }

    fn row_writer(&mut self) -> Result<PartitionedWriter>;

    /// See [`ChangeWriter::add_columns`]. The fields have the marks of their logical types.
    fn add_columns(&mut self, schema: &Schema) -> Result<()>;

    fn load_record(&self) -> Result<HashSet<String>>;

    fn set_load(&mut self, load: Load) -> Result<()>;

    fn commit(self, removed: Vec<Removed>, added: Vec<WrittenFile>) -> Result<()>;
}

pub(super) struct FileWriter<T> {
    // Dropped before the table, which deletes the files that they have written.
    patcher: Patcher,
    new_rows: Option<PartitionedWriter>,
    table: T,
    fields: Vec<Option<FieldRef>>,
    patched: Vec<(usize, Arc<Progress>)>,
    truncated: Vec<Removed>,
    has_load: bool,
    thread_count: usize,
    memory_bytes: usize,
    commit_point: CommitPoint,
}

impl<T: FileTable> FileWriter<T> {
    pub(super) fn new(table: T, executor: &Executor) -> Self {
        FileWriter {
            patcher: Patcher::new(),
            new_rows: None,
            fields: table.stored_fields(),
            table,
            patched: Vec::new(),
            truncated: Vec::new(),
            has_load: false,
            thread_count: executor.runtime.thread_count(),
            memory_bytes: executor.runtime.row_group_len_max_bytes(),
            commit_point: executor.cancellation.commit_point.clone(),
        }
    }

    fn start_file(&mut self, idx: usize) -> Result<Arc<Progress>> {
        let (file, deleted_rows, create) = self.table.replace(idx)?;
        let row_count = file.parquet_row_count()?.saturating_sub(deleted_rows.len() as u64);
        let progress = Arc::new(Progress { row_count: row_count.into(), len: OnceLock::new() });
        let options = PatchOptions {
            fields: self.fields.clone(),
            matches_field_ids: self.table.matches_field_ids(),
            deleted_rows,
            thread_count: self.thread_count,
            memory_bytes: self.memory_bytes,
            commit_point: self.commit_point.clone(),
        };
        let shared = Arc::clone(&progress);
        let output: OpenOutput = Box::new(move || {
            let file = create()?;
            let bytes = Box::new(file.handle());
            Ok(Box::new(Output { bytes, file: Some(file), progress: shared }) as _)
        });
        self.patcher.start_file(file.source, options, output)?;
        self.patched.push((idx, Arc::clone(&progress)));
        Ok(progress)
    }
}

impl<T: FileTable + 'static> ChangeWriter for FileWriter<T> {
    fn edit(&mut self, file: usize, mut edits: RowEdits) -> Result<()> {
        let progress = match self.patched.last() {
            Some((last, progress)) if *last == file => Arc::clone(progress),
            _ => self.start_file(file)?,
        };
        progress.row_count.fetch_sub(edits.is_deleted.count_set_bits() as u64, Ordering::SeqCst);
        // A row that stays in its file keeps its partition values.
        edits.columns.retain(|edits| self.fields[edits.column].is_some());
        for column in &mut edits.columns {
            column.values = self.table.convert_values(column)?;
        }
        self.patcher.edit(edits)
    }

    fn insert(&mut self, rows: RecordBatch) -> Result<()> {
        if rows.num_rows() == 0 {
            return Ok(());
        }
        let writer = match &mut self.new_rows {
            Some(writer) => writer,
            none => none.insert(self.table.row_writer()?),
        };
        writer.write(&self.table.convert_rows(rows)?)
    }

    fn insert_moved(&mut self, rows: RecordBatch) -> Result<()> {
        self.table.check_moved(&rows)?;
        self.insert(rows)
    }

    fn truncate(&mut self) -> Result<u64> {
        let counts = self.table.remove_all()?;
        self.truncated = (0..counts.len()).map(|idx| (idx, None)).collect();
        Ok(counts.into_iter().fold(0, u64::saturating_add))
    }

    fn check_delete_without_where(&self, count: u64) -> Result<()> {
        self.table.check_delete_without_where(count)
    }

    fn add_columns(&mut self, table: &Definition) -> Result<()> {
        self.table.add_columns(&mark_logical_types(&table.schema, &table.logical_types()))
    }

    fn load_record(&self) -> Result<HashSet<String>> {
        self.table.load_record()
    }

    fn set_load(&mut self, load: Load) -> Result<()> {
        self.has_load = true;
        self.table.set_load(load)
    }

    fn stage(mut self: Box<Self>) -> Result<Staged> {
        let mut footers = self.patcher.finish()?.into_iter();
        let FileWriter {
            table,
            patcher,
            new_rows,
            patched,
            truncated: mut removed,
            has_load,
            commit_point,
            ..
        } = *self;
        drop(patcher);
        for (idx, progress) in patched {
            let replacement = match (footers.next(), progress.len.get()) {
                (Some(Some(footer)), Some(len)) => Some((len.clone()?, footer)),
                (Some(None), None) if progress.row_count.load(Ordering::SeqCst) == 0 => None,
                _ => return Err(Error::internal("the replacement of a data file is incomplete")),
            };
            removed.push((idx, replacement));
        }
        let added = new_rows.map(PartitionedWriter::finish).transpose()?.flatten();
        if removed.is_empty() && added.is_none() && !has_load {
            return Ok(Staged::new(move || commit_point.pass()));
        }
        Ok(Staged::new(move || table.commit(removed, added.unwrap_or_default())))
    }
}

/// The state of the replacement of one file.
struct Progress {
    /// The rows that the edits so far leave.
    row_count: AtomicU64,
    /// Its size in bytes, once it is closed.
    len: OnceLock<Result<u64>>,
}

/// A replacement. It is checked, synced and uploaded by the thread that drops it, so that a
/// statement has few files open.
struct Output {
    bytes: Box<dyn Write + Send>,
    file: Option<OutputFile>,
    progress: Arc<Progress>,
}

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.bytes.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.bytes.flush()
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        let Some(file) = self.file.take() else { return };
        let len = file.check(OutputFormat::Parquet, self.progress.row_count.load(Ordering::SeqCst));
        self.progress.len.get_or_init(|| len.and_then(|len| file.publish().map(|()| len)));
    }
}
