//! Hive-partitioned writer: groups rows by partition key and encodes the partitions in parallel.
//!
//! Rows are buffered, and each full buffer is appended to the open file of each of its partitions.
//! Memory use is bounded by the number of open files. Once an input needs more of them, the rows of
//! all further partitions are sorted on disk and written at the end. With sorted rows, only the
//! last file of each buffer stays open.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::arrow::error::ArrowError;
use parking_lot::Mutex;
use swath_common::commit_point::CommitPoint;
use swath_common::disk_sort::{DiskSort, DiskSortFactory};
use swath_common::error::{Error, Result};
use swath_common::parallel::in_parallel;
use swath_storage::load_record::Load;
use swath_storage::sandbox::Sandbox;

use super::buffer::{Partition, PartitionBuffer, retain_partitions, unshared_len_bytes};
use super::existing::ExistingPartitions;
use super::names;
use crate::commit::atomic_file::OutputFile;
use crate::commit::destination::Destination;
use crate::commit::fs_ops::SYNCS_MAX;
use crate::commit::{
    Commit, DeclarationsChange, DirectorySchema, DirectoryVersion, FilePattern, IfExists,
};
use crate::format::{FileOptions, OutputFormat, RowWriter};
use crate::transaction::PendingWrites;
use crate::workers::Workers;

/// Each open file takes two file descriptors.
const OPEN_FILES_MAX: usize = 128;
/// The approximate memory that the encoder of one Parquet column needs besides its row group.
const COLUMN_ENCODER_BYTES: usize = 1 << 20;
const BUFFER_LEN_MAX_BYTES: usize = 64 << 20;
/// The size of the first buffer, if its partitions need too many files.
const UNSPILLED_LEN_MAX_BYTES: usize = 512 << 20;
/// Larger files are synced and uploaded by the threads that encode, which bounds the memory.
const BACKGROUND_LEN_MAX_BYTES: u64 = 1 << 20;
/// A file can end only between two slices of a batch, of which it has at least this many.
const SLICES_PER_FILE: u64 = 16;

/// Is shown the plain files that a write removes, just before its commit, while they can still be
/// read.
pub trait RemovalObserver: std::fmt::Debug + Send + Sync {
    /// `directory` is an absolute path or a URL. `removed` is relative to it, and includes files
    /// that hold no data.
    ///
    /// # Errors
    /// When the write must not remove one of the files.
    fn observe(&self, directory: &Path, removed: &[PathBuf]) -> Result<()>;
}

/// The options of a write to a directory.
#[derive(Debug, Clone, Default)]
pub struct PartitionedWriteOptions {
    /// Where files may be staged and written.
    pub sandbox: Sandbox,
    /// Passed just before the files are published.
    pub commit_point: CommitPoint,
    /// Set if the files are published by the commit of a transaction.
    pub transaction: Option<Arc<PendingWrites>>,
    /// What to do when the directory already contains files.
    pub if_exists: IfExists,
    /// Whether `if_exists` replaces only the plain files that swath has named.
    pub keeps_other_files: bool,
    /// The names of plain files, if not the default ones.
    pub file_pattern: Option<FilePattern>,
    /// The lowercase keys whose existing directories `key=NULL` are read as NULL.
    pub null_word_keys: BTreeSet<String>,
    /// The lowercase keys whose integers have two digits in existing directories: `month=01`.
    pub padded_keys: BTreeSet<String>,
    /// The BATCH name, which makes the write idempotent.
    pub batch: Option<String>,
    /// The source files that a local directory records as loaded.
    pub load: Option<Arc<Load>>,
    /// The permissions of new files in a local directory, if not the default ones.
    pub permissions: Option<std::fs::Permissions>,
    /// Whether a write without rows adds no file, because others record the columns.
    pub skips_empty_file: bool,
    /// The constraints and defaults of a local directory, if the write depends on them.
    pub declarations: Option<DeclarationsChange>,
    /// The version of the directory that was read, if the write depends on its contents.
    pub read_version: Option<DirectoryVersion>,
    /// The schema of a local directory, if the appended rows were made to fit it.
    pub read_schema: Option<Arc<DirectorySchema>>,
    /// Whether the rows may be those of the files that they replace.
    pub moves_rows: bool,
    /// Checks and counts the files that are replaced.
    pub observer: Option<Arc<dyn RemovalObserver>>,
    /// The approximate size at which a new file is started.
    pub file_len_bytes: Option<u64>,
    /// Whether partition keys are columns of the files, too.
    pub keeps_keys: bool,
    /// Whether rows arrive sorted by partition key.
    pub is_sorted: bool,
    /// The sort on disk, which bounds the number of open files if the rows are not sorted.
    pub spill: Option<Arc<dyn DiskSortFactory>>,
    /// The memory for buffered rows, and likewise for encoders and for row groups.
    pub memory_bytes: usize,
}

impl PartitionedWriteOptions {
    fn buffer_len_bytes(&self) -> usize {
        self.memory_bytes.min(BUFFER_LEN_MAX_BYTES)
    }
}

/// One file that was written.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct WrittenFile {
    /// Its path or URL.
    pub path: String,
    /// The number of rows.
    pub row_count: u64,
    /// The file size.
    pub len_bytes: u64,
    /// Its partition, `year=2024/month=1`.
    pub partition: String,
}

/// Writes rows to a directory, where they become visible only at the commit.
pub struct PartitionedWriter {
    pub(super) files: Files,
    pub(super) schema: SchemaRef,
    /// The positions of the partition keys.
    pub(super) keys: Vec<usize>,
    /// The partitions that new rows may join; `None` if no existing files are kept.
    existing: Option<ExistingPartitions>,
    /// The columns that go into files.
    columns: Vec<usize>,
    buffer: PartitionBuffer,
    open_files_max: usize,
    sorter: Option<Box<dyn DiskSort>>,
    /// The partitions that may get more rows, by [`Partition::key`].
    open: BTreeMap<Box<[u8]>, OpenPartition>,
}

/// Creates and finishes the files of a commit, from any thread.
pub(super) struct Files {
    /// Each returns the number and the size of a file. They end before the destination cleans up.
    syncs: Mutex<Workers<Result<(usize, u64)>>>,
    pub(super) destination: Box<dyn Destination>,
    /// An entry for each file that was created.
    pub(super) written: Mutex<Vec<WrittenFile>>,
    pub(super) format: OutputFormat,
    schema: SchemaRef,
    pub(super) file: FileOptions,
    pub(super) options: PartitionedWriteOptions,
}

struct OpenPartition {
    directory: String,
    options: FileOptions,
    file: OpenFile,
}

struct OpenFile {
    /// The position of the file in the commit.
    number: usize,
    file: OutputFile,
    writer: Box<dyn RowWriter>,
    row_count: u64,
    len_bytes: Arc<AtomicU64>,
}

impl PartitionedWriter {
    /// Starts a write that is partitioned by the columns `keys`. Returns `None` if its batch is
    /// already committed.
    ///
    /// # Errors
    /// When the directory cannot be written to or contains files that `if_exists` forbids, or all
    /// columns are partition keys.
    pub fn begin(
        target: &Path,
        format: OutputFormat,
        file: FileOptions,
        options: PartitionedWriteOptions,
        schema: SchemaRef,
        keys: Vec<usize>,
    ) -> Result<Option<Self>> {
        stored_columns(&schema, &keys, &options)?;
        let Some(commit) = Commit::begin(target, &options)? else {
            return Ok(None);
        };
        let existing = match options.if_exists {
            IfExists::Append => Some(ExistingPartitions::in_directory(target, false)),
            IfExists::ReplacePartitions => Some(ExistingPartitions::in_directory(target, true)),
            IfExists::Error | IfExists::Overwrite => None,
        };
        let writer = Self::new(Box::new(Mutex::new(commit)), format, file, options, schema, keys)?;
        Ok(Some(PartitionedWriter { existing, ..writer }))
    }

    /// Makes rows go to the existing directories that format the same partition value
    /// differently.
    pub(crate) fn with_existing_partitions(self, existing: Option<ExistingPartitions>) -> Self {
        PartitionedWriter { existing, ..self }
    }

    /// Starts to write to any destination. `schema` is that of the rows after
    /// [`Destination::convert`].
    pub(crate) fn new(
        destination: Box<dyn Destination>,
        format: OutputFormat,
        file: FileOptions,
        options: PartitionedWriteOptions,
        schema: SchemaRef,
        keys: Vec<usize>,
    ) -> Result<Self> {
        let columns = stored_columns(&schema, &keys, &options)?;
        let schema = match format {
            OutputFormat::Parquet => names::record_varchar_keys(&schema, &keys),
            _ => schema,
        };
        let key_types = keys.iter().map(|key| schema.field(*key).data_type().clone());
        let buffer = PartitionBuffer::new(key_types).map_err(data_error)?;
        let sorter = options.spill.as_ref().map(|factory| {
            factory.create(&keys, options.buffer_len_bytes(), options.commit_point.clone())
        });
        let files = Files {
            syncs: Mutex::new(Workers::new(SYNCS_MAX)),
            destination,
            written: Mutex::default(),
            format,
            schema: Arc::new(schema.project(&columns).map_err(data_error)?),
            file,
            options,
        };
        let encoder_bytes = files.schema.flattened_fields().len() * COLUMN_ENCODER_BYTES;
        let open_files_max = (files.options.memory_bytes / encoder_bytes).clamp(1, OPEN_FILES_MAX);
        let open = BTreeMap::new();
        Ok(PartitionedWriter {
            files,
            schema,
            keys,
            existing: None,
            columns,
            buffer,
            open_files_max,
            sorter,
            open,
        })
    }

    /// # Errors
    /// When the disk fails, or a value cannot be the name of a directory.
    pub fn write(&mut self, batch: &RecordBatch) -> Result<()> {
        if batch.num_rows() == 0 && !self.files.destination.needs_empty_file() {
            return Ok(());
        }
        let batch = self.files.destination.convert(batch)?;
        if self.keys.is_empty() {
            let rows = batch.project(&self.columns).map_err(data_error)?;
            let mut only = match self.open.pop_first() {
                Some((_, only)) => only,
                None => self.files.open_partition(String::new(), 1)?,
            };
            self.files.write(&mut only, &rows)?;
            self.open.insert(Box::default(), only);
            return Ok(());
        }
        self.buffer_rows(batch)
    }

    fn buffer_rows(&mut self, batch: RecordBatch) -> Result<()> {
        let keys: Vec<_> = self.keys.iter().map(|key| Arc::clone(batch.column(*key))).collect();
        self.buffer.push(&keys, batch).map_err(data_error)?;
        let options = &self.files.options;
        // Rows that a flush would spill are better kept for as long as memory allows.
        let would_spill = !options.is_sorted
            && self.open.is_empty()
            && self.buffer.partition_count() > self.open_files_max
            && self.sorter.as_ref().is_some_and(|sorter| !sorter.is_active());
        let len_max = match would_spill {
            true => options.memory_bytes.min(UNSPILLED_LEN_MAX_BYTES),
            false => options.buffer_len_bytes(),
        };
        if self.buffer.len_bytes() >= len_max {
            self.flush(false)?;
        }
        Ok(())
    }

    /// Appends the buffered rows to their files or spills them, and finishes the files that get no
    /// more rows.
    fn flush(&mut self, is_last: bool) -> Result<()> {
        let (mut partitions, batches) = self.buffer.take();
        let is_sorted = self.files.options.is_sorted;
        let is_new = |partition: &Partition| !self.open.contains_key(&partition.key);
        let count = self.open.len() + partitions.iter().filter(|it| is_new(it)).count();
        let has_too_many = !is_last && !is_sorted && count > self.open_files_max;
        // Once rows are on disk, any partition without an open file may have earlier rows there.
        let spills = self.sorter.as_ref().is_some_and(|sorter| has_too_many || sorter.is_active());
        let spilled: Vec<_> = partitions.extract_if(.., |it| spills && is_new(it)).collect();
        self.write_partitions(&partitions, &batches, count, is_last)?;
        match &mut self.sorter {
            Some(sorter) if !spilled.is_empty() => {
                sorter.add_run(retain_partitions(batches, spilled).map_err(data_error)?)
            }
            _ => Ok(()),
        }
    }

    /// Appends rows to the files of their partitions, of which `count` share the threads and the
    /// memory.
    fn write_partitions(
        &mut self,
        partitions: &[Partition],
        batches: &[RecordBatch],
        count: usize,
        is_last: bool,
    ) -> Result<()> {
        let is_sorted = self.files.options.is_sorted;
        let project = |batch: &RecordBatch| batch.project(&self.columns).map_err(data_error);
        let batches = batches.iter().map(project).collect::<Result<Vec<_>>>()?;
        let last_key = partitions.last().map(|partition| &partition.key);
        let stays_open = |key| !is_last && (!is_sorted || Some(key) == last_key);
        let mut tasks = VecDeque::with_capacity(partitions.len());
        for partition in partitions {
            let open = self.open.remove(&partition.key);
            let directory =
                if open.is_some() { String::new() } else { self.directory_of(&partition.values)? };
            tasks.push_back((partition, open, directory));
        }
        let (files, tasks, kept) = (&self.files, Mutex::new(tasks), Mutex::new(Vec::new()));
        let write_all = || -> Result<()> {
            loop {
                // Files are created under the lock, so that their numbers follow the keys.
                let mut rest = tasks.lock();
                let Some((partition, open, directory)) = rest.pop_front() else { return Ok(()) };
                let mut open = open.map_or_else(|| files.open_partition(directory, count), Ok)?;
                drop(rest);
                for rows in partition.gather(&batches) {
                    files.write(&mut open, &rows.map_err(data_error)?)?;
                }
                match stays_open(&partition.key) {
                    true => kept.lock().push((partition.key.clone(), open)),
                    false => files.finish(open.file)?,
                }
            }
        };
        let thread_count =
            files.file.thread_count.min(partitions.len()).clamp(1, self.open_files_max);
        try_map_parallel(vec![(); thread_count], thread_count, |()| {
            write_all().inspect_err(|_| tasks.lock().clear())
        })?;
        self.open.extend(kept.into_inner());
        let is_done =
            |key: &[u8]| is_last || is_sorted && last_key.is_none_or(|last| **last != *key);
        let done = self.open.extract_if(.., |key, _| is_done(key)).collect();
        try_map_parallel(done, self.files.file.thread_count, |(_, open)| {
            self.files.finish(open.file)
        })
        .map(drop)
    }

    pub(super) fn directory_of(&mut self, values: &[Option<String>]) -> Result<String> {
        let mut names: Vec<String> = Vec::with_capacity(self.keys.len());
        for (at, value) in self.keys.iter().zip(values) {
            let (key, value) = (self.schema.field(*at), value.as_deref());
            let is_padded = self.files.options.padded_keys.contains(&key.name().to_lowercase());
            let name = match (&mut self.existing, value) {
                (Some(existing), Some(value)) => {
                    existing.choose_name(&names, key, value, is_padded)?
                }
                _ => names::format(key.name(), value),
            };
            names.push(name);
        }
        Ok(names.join("/"))
    }

    /// Publishes all files and returns them; None if another writer committed this batch first.
    ///
    /// # Errors
    /// When the disk fails; the directory is then unchanged.
    pub fn finish(self) -> Result<Option<Vec<WrittenFile>>> {
        self.stage()?.commit()
    }

    /// Completes all files, and publishes none.
    ///
    /// # Errors
    /// When the disk fails.
    pub fn stage(mut self) -> Result<StagedFiles> {
        let has_files = !self.files.written.get_mut().is_empty();
        if self.keys.is_empty() && !has_files && !self.files.options.skips_empty_file {
            // Without rows, one file still records the columns.
            self.write(&RecordBatch::new_empty(Arc::clone(&self.schema)))?;
        }
        self.flush(true)?;
        if let Some(sorter) = self.sorter.take() {
            self.files.options.is_sorted = true;
            sorter.finish(&mut |batch| self.buffer_rows(batch))?;
            self.flush(true)?;
        }
        self.files.wait_for_syncs(0)?;
        Ok(StagedFiles {
            destination: self.files.destination,
            written: self.files.written.into_inner(),
        })
    }
}

/// Complete files that no reader sees yet. Dropping it deletes them.
pub struct StagedFiles {
    destination: Box<dyn Destination>,
    written: Vec<WrittenFile>,
}

impl StagedFiles {
    pub fn row_count(&self) -> u64 {
        self.written.iter().map(|file| file.row_count).sum()
    }

    pub fn files(&self) -> &[WrittenFile] {
        &self.written
    }

    /// See [`PartitionedWriter::finish`].
    pub fn commit(mut self) -> Result<Option<Vec<WrittenFile>>> {
        Ok(self.destination.commit(&mut self.written)?.then_some(self.written))
    }
}

impl Files {
    /// Starts the first file of a partition. `count` partitions share the threads and the memory.
    fn open_partition(&self, directory: String, count: usize) -> Result<OpenPartition> {
        let mut options = self.file.clone();
        let at_once = if self.options.is_sorted { count.min(options.thread_count) } else { count };
        let share = (self.options.memory_bytes / at_once.clamp(1, OPEN_FILES_MAX)).max(1 << 20);
        options.row_group_len_bytes = options.row_group_len_bytes.map(|len| len.min(share));
        // The size of a file is known only as far as its rows have been encoded.
        let is_sized = self.options.file_len_bytes.is_some() && !self.format.is_binary();
        options.thread_count = if is_sized { 1 } else { options.thread_count / count };
        let file = self.create(&directory, &options)?;
        Ok(OpenPartition { directory, options, file })
    }

    fn create(&self, directory: &str, options: &FileOptions) -> Result<OpenFile> {
        let (number, file) = {
            let mut written = self.written.lock();
            let file = self.destination.create(directory, &self.format.extension(options))?;
            written
                .push(WrittenFile { partition: directory.to_string(), ..WrittenFile::default() });
            (written.len() - 1, file)
        };
        file.configure_compression(self.format, options)?;
        let handle = file.handle();
        let len_bytes = handle.len_bytes();
        let writer = self.format.file_writer(Box::new(handle), &self.schema, options);
        let writer = writer.map_err(|error| Error::cannot_write(file.target(), &error))?;
        Ok(OpenFile { number, file, writer, row_count: 0, len_bytes })
    }

    /// Appends rows to a partition, and starts another file whenever one is large enough.
    fn write(&self, partition: &mut OpenPartition, rows: &RecordBatch) -> Result<()> {
        self.options.commit_point.check()?;
        let row_count = rows.num_rows();
        let step = self.options.file_len_bytes.map_or(row_count, |len_max| {
            let len: usize = rows.columns().iter().map(unshared_len_bytes).sum();
            let row_len = (len / row_count.max(1)).max(1) as u64;
            (len_max / SLICES_PER_FILE / row_len).min(row_count as u64) as usize
        });
        for start in (0..row_count).step_by(step.max(1)) {
            let len_bytes = partition.file.len_bytes.load(Ordering::Relaxed);
            let is_full = self.options.file_len_bytes.is_some_and(|max| len_bytes >= max);
            if is_full && partition.file.row_count > 0 {
                let next = self.create(&partition.directory, &partition.options)?;
                self.finish(std::mem::replace(&mut partition.file, next))?;
            }
            let OpenFile { number, file, writer, row_count: written, .. } = &mut partition.file;
            let slice = rows.slice(start, step.clamp(1, row_count - start));
            writer.write(&slice).map_err(|error| Error::cannot_write(file.target(), &error))?;
            self.destination.observe(*number, &slice)?;
            *written += slice.num_rows() as u64;
        }
        Ok(())
    }

    /// Ends a file. If there are many small ones, other threads wait for the disk or the store.
    fn finish(&self, open: OpenFile) -> Result<()> {
        let OpenFile { number, file, writer, row_count, len_bytes } = open;
        writer.finish().map_err(|error| Error::cannot_write(file.target(), &error))?;
        self.written.lock()[number].row_count = row_count;
        let format = self.format;
        let sync = move || -> Result<(usize, u64)> {
            let len_bytes = file.check(format, row_count)?;
            file.publish().map(|()| (number, len_bytes))
        };
        if number < SYNCS_MAX || len_bytes.load(Ordering::Relaxed) > BACKGROUND_LEN_MAX_BYTES {
            return sync().map(|synced| self.record_len(synced));
        }
        self.syncs.lock().start(sync).map_err(thread_error)?;
        let room = self.options.memory_bytes / BACKGROUND_LEN_MAX_BYTES as usize;
        self.wait_for_syncs(SYNCS_MAX.min(room))
    }

    fn wait_for_syncs(&self, pending_max: usize) -> Result<()> {
        let mut syncs = self.syncs.lock();
        while let Some(synced) = syncs.next_beyond(pending_max).map_err(thread_error)? {
            self.record_len(synced?);
        }
        Ok(())
    }

    fn record_len(&self, (number, len_bytes): (usize, u64)) {
        self.written.lock()[number].len_bytes = len_bytes;
    }
}

/// The positions of the columns that go into files.
fn stored_columns(
    schema: &SchemaRef,
    keys: &[usize],
    options: &PartitionedWriteOptions,
) -> Result<Vec<usize>> {
    let is_key = |column: &usize| keys.contains(column) && !options.keeps_keys;
    let columns: Vec<usize> = (0..schema.fields().len()).filter(|column| !is_key(column)).collect();
    if columns.is_empty() {
        return Err(Error::sql("no columns to write: all columns are partition keys").hint(
            "to also write the keys to the files: PARTITION_BY (..), WRITE_PARTITION_COLUMNS",
        ));
    }
    Ok(columns)
}

/// Runs a task for each item on several threads. Returns the results in order, or the first error.
pub(crate) fn try_map_parallel<T: Send, R: Send>(
    items: Vec<T>,
    thread_count: usize,
    task: impl Fn(T) -> Result<R> + Sync,
) -> Result<Vec<R>> {
    let items: Vec<_> = items.into_iter().map(|item| Mutex::new(Some(item))).collect();
    let results = in_parallel(items.len(), thread_count, |idx| items[idx].lock().take().map(&task));
    let failed = || Err(Error::internal("a writer thread failed"));
    results.into_iter().map(|result| result.flatten().unwrap_or_else(failed)).collect()
}

fn thread_error(error: std::io::Error) -> Error {
    Error::internal(error.to_string())
}

fn data_error(error: ArrowError) -> Error {
    Error::data(error.to_string())
}
