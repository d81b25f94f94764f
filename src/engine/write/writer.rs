//! Writes batches to a target on a blocking thread, and publishes the files in a second step.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use datafusion::arrow::array::{ArrayRef, Int64Array, RecordBatch, StringArray};
use datafusion::arrow::datatypes::SchemaRef;
use futures::{Stream, StreamExt, TryStreamExt};
use swath_common::commit_point::{CommitPoint, interrupted};
use swath_common::error::{Error, ErrorKind, Result};
use swath_common::notes::{NoteKind, NoteTag, Notes};
use swath_common::platform::paths::path_text;
use swath_exec::external_sort::BlockingSortFactory;
use swath_output::commit::IfExists;
use swath_output::partition::writer::StagedFiles;
use swath_output::{
    OutputFile, OutputFormat, PartitionedWriteOptions, PartitionedWriter, WrittenFile,
};
use tokio::sync::mpsc;

#[cfg(feature = "cluster")]
use super::delegated::DelegatedWrite;
use super::immediate::{check_immediate_write, report_immediate_write};
use super::load_record::LoadTurn;
use super::null_partitions::find_null_word_keys;
use super::overwrite_check::OverwriteCheck;
use super::padded_keys::find_padded_keys;
use super::read_back::ReadBack;
use super::replaced_rows::ReplacedRows;
use super::type_guard::{TypeGuard, check_path_keys, plan_type_guard};
use super::{Directory, DirectoryKind, Target, append_check, partition_positions};
use crate::planner::Planner;
use crate::runtime::allocations::spawn_blocking;
use crate::runtime::builder::OpenOutput;
use crate::runtime::executor::Executor;
use crate::runtime::shared::{blocking, done};

/// Batches that may wait for the disk.
const BATCHES_WAITING_MAX: usize = 4;

/// A complete write that no reader sees yet. Dropping it leaves the target as it was.
pub(crate) struct StagedWrite {
    files: Unpublished,
    returns_stats: bool,
    batch: Option<String>,
    replaced: Arc<ReplacedRows>,
    executor: Executor,
}

enum Unpublished {
    Nothing,
    /// Its BATCH is committed already.
    Duplicate,
    File(OutputFile, WrittenFile),
    Directory(StagedFiles),
}

impl Target {
    /// Writes all rows. It prepares before it asks for the first, whose query must not have
    /// started.
    pub(crate) async fn stage(
        mut self,
        planner: &Planner<'_>,
        schema: SchemaRef,
        batches: impl Stream<Item = Result<RecordBatch>> + Unpin,
    ) -> Result<StagedWrite> {
        let (executor, runtime) = (&planner.executor, &planner.executor.runtime);
        let (notes, commit_point) =
            (executor.notes.clone(), executor.cancellation.commit_point.clone());
        if self.is_stdout() {
            runtime.check_unrestricted("write to the standard output of the process")?;
        }
        // A new directory is an export, like a single file.
        let changes_objects = self.if_exists() != IfExists::Error
            && matches!(&self.directory, Some(Directory { kind: DirectoryKind::Store(_), .. }));
        let is_immediate =
            changes_objects && check_immediate_write(planner, "plain files in an object store")?;
        let read_set = planner.inherited.read_set.clone().unwrap_or_default();
        // It needs the listing of the target, which `record_inputs` may discard.
        let null_word_keys = find_null_word_keys(planner, &self).await;
        self.record_inputs(&read_set);
        check_path_keys(planner, &self).await?;
        self.guard = plan_type_guard(planner, &self, &schema, &read_set).await;
        #[cfg(feature = "cluster")]
        let delegated = Box::pin(DelegatedWrite::plan(executor, &self, &schema)).await?;
        #[cfg(not(feature = "cluster"))]
        let delegated: Option<()> = None;
        self.query = None;
        let mut warning_guard = self.guard.take_if(|_| self.existing.is_none());
        let mut read_back = ReadBack::new(&self, &schema).map(Box::new);
        let padded_keys = find_padded_keys(planner, &self, &schema).await;
        self = self.with_resources(runtime.thread_count(), runtime.row_group_len_max_bytes());
        let check = OverwriteCheck { reads: read_set, storage: self.storage.clone() };
        let replaced = Arc::new(ReplacedRows::new(&self, check.clone(), &commit_point));
        if let Some(directory) = &mut self.directory {
            directory.options.null_word_keys = null_word_keys;
            directory.options.padded_keys = padded_keys;
            directory.options.observer = Some(Arc::clone(&replaced) as _);
            directory.options.spill = Some(Arc::new(BlockingSortFactory(runtime.task_context())));
        }
        let mut staged = StagedWrite {
            files: Unpublished::Nothing,
            returns_stats: self.returns_stats,
            batch: self.directory.as_ref().and_then(|directory| directory.options.batch.clone()),
            replaced: Arc::clone(&replaced),
            executor: executor.clone(),
        };
        let (mut batches, mut first) = (batches.fuse(), None);
        // A pipe gets its header before the first row, after which there is no retry.
        if self.is_pipe() {
            first = batches.try_next().await?;
            executor.has_emitted_rows.store(true, Ordering::Relaxed);
        }
        // Types that were inferred from no rows must not become those of a new target.
        let needs_rows = self.load == Some(LoadTurn::First);
        while first.is_none() && needs_rows && delegated.is_none() {
            let Some(batch) = batches.try_next().await? else { return Ok(staged) };
            first = (batch.num_rows() > 0).then_some(batch);
        }
        let (format, open_output) = (self.format, runtime.engine().options.open_output.clone());
        let given = Arc::clone(&schema);
        let begin = move || {
            if self.directory.is_none() && self.may_replace && !self.is_pipe() {
                check.check_file(&self.path, &self.file.sheets.names(&given))?;
            }
            if self.overwrites_file {
                replaced.observe_file(&self.path);
            }
            Writer::begin(&self, &given, commit_point, &notes, open_output.as_deref())
        };
        let Some(writer) = blocking(begin).await? else {
            return Ok(StagedWrite { files: Unpublished::Duplicate, ..staged });
        };
        let mut shapes = read_back.as_mut().map(|it| &mut it.shapes);
        let written = match (delegated, writer) {
            #[cfg(feature = "cluster")]
            (Some(write), Writer::Directory { files, guard, commit_point }) => {
                let run = Box::pin(write.run(executor, (files, schema), shapes.as_deref_mut()));
                run.await?.map_err(|files| Writer::Directory { files, guard, commit_point })
            }
            (_, writer) => Err(writer),
        };
        let batches = futures::stream::iter(first.map(Ok)).chain(batches).inspect_ok(|batch| {
            if let Some(loss) = format.describe_loss(batch) {
                executor.notes.add(NoteKind::Lost, loss);
            }
            warning_guard.iter_mut().for_each(|guard| guard.warn(batch, &executor.notes));
            shapes.iter_mut().for_each(|shapes| shapes.observe(batch));
        });
        staged.files = match written {
            Ok(files) => Unpublished::Directory(files),
            Err(writer) => fill(writer, batches).await?,
        };
        if needs_rows && staged.row_count() == 0 {
            return Ok(StagedWrite { files: Unpublished::Nothing, ..staged });
        }
        if let Some(read_back) = read_back {
            let files = match &staged.files {
                Unpublished::Directory(files) => files.files(),
                _ => &[],
            };
            Box::pin(read_back.report(planner, files)).await;
        }
        if is_immediate {
            report_immediate_write(planner);
        }
        Ok(staged)
    }
}

impl StagedWrite {
    pub(crate) fn row_count(&self) -> u64 {
        match &self.files {
            Unpublished::Nothing | Unpublished::Duplicate => 0,
            Unpublished::File(_, written) => written.row_count,
            Unpublished::Directory(files) => files.row_count(),
        }
    }

    /// Publishes the files, and returns the count of their rows or the statistics of each. It
    /// blocks.
    pub(crate) fn commit(self) -> Result<RecordBatch> {
        let Executor { notes, cancellation, runtime, .. } = &self.executor;
        let written = match self.files {
            Unpublished::Nothing => Some(Vec::new()),
            Unpublished::Duplicate => None,
            Unpublished::File(file, written) => Some(
                file.publish_unless_canceled(&cancellation.commit_point).map(|()| vec![written])?,
            ),
            Unpublished::Directory(files) => files.commit()?,
        };
        let written = written.unwrap_or_else(|| {
            let batch = self.batch.unwrap_or_default();
            let message = format!("batch {batch:?} was already committed to this directory, so nothing was written; use another BATCH name to write it again");
            notes.add_tagged(NoteKind::Duplicate, NoteTag::Routine, message);
            Vec::new()
        });
        let row_count: u64 = written.iter().map(|file| file.row_count).sum();
        self.replaced.report(row_count, notes);
        runtime.engine().flush_caches();
        if self.returns_stats { statistics(&written) } else { counted(row_count as i64) }
    }
}

/// Sends batches to a writer.
async fn fill(
    writer: Writer,
    mut batches: impl Stream<Item = Result<RecordBatch>> + Unpin,
) -> Result<Unpublished> {
    let (sender, receiver) = mpsc::channel(BATCHES_WAITING_MAX);
    let writing = spawn_blocking(move || writer.write_all(receiver));
    let mut failed = None;
    while let Some(batch) = batches.next().await {
        let part = match batch {
            Ok(batch) => Part::Rows(batch),
            Err(error) => {
                failed = Some(error);
                break;
            }
        };
        if sender.send(part).await.is_err() {
            // The writer has stopped, and returns the reason.
            break;
        }
    }
    if failed.is_none() {
        let _ = sender.send(Part::End).await;
    }
    drop(sender);
    let written = done(Some(writing)).await?;
    match failed {
        Some(error) => Err(error),
        None => written,
    }
}

impl Directory {
    /// Returns `None` if this BATCH is already committed.
    #[cfg_attr(not(feature = "delta"), expect(unused_variables))]
    fn begin(
        &self,
        target: &Target,
        schema: SchemaRef,
        commit_point: CommitPoint,
        notes: &Notes,
    ) -> Result<Option<PartitionedWriter>> {
        let Target { path, format, storage, .. } = target;
        let names: Vec<String> = schema.fields().iter().map(|field| field.name().clone()).collect();
        let keys = partition_positions(&self.keys, &names)?;
        let (mut file, sandbox) = (target.file.clone(), storage.sandbox.clone());
        let transaction = storage.pending_writes();
        let mut options =
            PartitionedWriteOptions { sandbox, commit_point, transaction, ..self.options.clone() };
        match &self.kind {
            DirectoryKind::Local(changes) => {
                if options.if_exists.keeps_existing_files() {
                    let first = append_check::first_parquet_file(path, changes, &storage.sandbox);
                    append_check::match_existing_file(path, first, &schema, &mut file)?;
                    let first = append_check::first_data_file(path, changes)
                        .and_then(|it| changes.find_staged(&it).unwrap_or(it).metadata().ok());
                    options.permissions = first.map(|metadata| metadata.permissions());
                }
                PartitionedWriter::begin(path, *format, file, options, schema, keys)
            }
            DirectoryKind::Store(directory) => {
                if options.if_exists.keeps_existing_files() {
                    let first =
                        append_check::first_parquet_object(path, directory, &storage.objects)?;
                    append_check::match_existing_file(path, first, &schema, &mut file)?;
                }
                directory.begin(*format, file, options, schema, keys).map(Some)
            }
            #[cfg(feature = "delta")]
            DirectoryKind::Delta(write) => {
                write.clone().begin(file, options, &schema, keys, &storage.objects, notes)
            }
        }
    }
}

/// Writes rows, and completes its files only if it receives the end of the stream.
enum Writer {
    File { file: OutputFile, format: OutputFormat, rows: Box<dyn swath_output::RowWriter> },
    Directory { files: Box<PartitionedWriter>, guard: Option<TypeGuard>, commit_point: CommitPoint },
}

impl Writer {
    /// Returns `None` if this BATCH is already committed.
    fn begin(
        target: &Target,
        schema: &SchemaRef,
        commit_point: CommitPoint,
        notes: &Notes,
        open_output: Option<&dyn OpenOutput>,
    ) -> Result<Option<Self>> {
        let (format, sandbox) = (target.format, target.storage.sandbox.clone());
        if let Some(directory) = &target.directory {
            let guard = target.guard.clone();
            let schema = guard.as_ref().map_or_else(|| Arc::clone(schema), |it| it.schema(schema));
            let files = directory.begin(target, schema, commit_point.clone(), notes)?;
            return Ok(files.map(|files| Writer::Directory {
                files: Box::new(files),
                guard,
                commit_point,
            }));
        }
        let file = OutputFile::create(&target.path, &target.storage.objects, &sandbox)?
            .with_may_replace(target.may_replace);
        let extension = target.path.extension().unwrap_or_default();
        let is_extension = |name: &&str| extension.eq_ignore_ascii_case(name);
        if !format.is_binary() && OutputFormat::UNSUPPORTED_COMPRESSIONS.iter().any(is_extension) {
            let message =
                format!("{} is not compressed; for that, use .gz or .zst", target.shown());
            notes.add(NoteKind::NoEffect, message);
        }
        let fail = |error: io::Error| Error::cannot_write(&target.path, &error);
        file.configure_compression(format, &target.file)?;
        let out: Box<dyn io::Write + Send> = match open_output {
            Some(opener) => opener.open(&file),
            None => Box::new(file.handle()),
        };
        let rows = format.file_writer(out, schema, &target.file).map_err(fail)?;
        Ok(Some(Writer::File { file, format, rows }))
    }

    fn write_all(mut self, mut parts: mpsc::Receiver<Part>) -> Result<Unpublished> {
        let mut row_count = 0;
        loop {
            match parts.blocking_recv() {
                Some(Part::Rows(batch)) => {
                    row_count += batch.num_rows() as u64;
                    match &mut self {
                        Writer::Directory { files, guard: Some(guard), commit_point } => {
                            files.write(&guard.check(&batch, commit_point)?)?;
                        }
                        Writer::Directory { files, .. } => files.write(&batch)?,
                        Writer::File { file, rows, .. } => {
                            rows.write(&batch)
                                .map_err(|error| Error::cannot_write(file.target(), &error))?;
                        }
                    }
                }
                Some(Part::End) => break,
                None => return Err(interrupted()),
            }
        }
        match self {
            Writer::Directory { files, .. } => files.stage().map(Unpublished::Directory),
            Writer::File { file, format, rows } => {
                rows.finish().map_err(|error| Error::cannot_write(file.target(), &error))?;
                let len_bytes = file.check(format, row_count)?;
                let path = path_text(file.target());
                let partition = String::new();
                Ok(Unpublished::File(file, WrittenFile { path, row_count, len_bytes, partition }))
            }
        }
    }
}

/// A message to the writer. Without the end of the stream, nothing is published.
enum Part {
    Rows(RecordBatch),
    End,
}

/// The columns that a COPY returns.
pub(crate) fn result_schema(returns_stats: bool) -> Result<datafusion::arrow::datatypes::Schema> {
    let result = if returns_stats { statistics(&[])? } else { counted(0)? };
    Ok(result.schema().as_ref().clone())
}

pub(crate) fn counted(row_count: i64) -> Result<RecordBatch> {
    let counts: ArrayRef = Arc::new(Int64Array::from(vec![row_count]));
    result_batch(vec![("count", counts)])
}

fn statistics(written: &[WrittenFile]) -> Result<RecordBatch> {
    let strings = |text: fn(&WrittenFile) -> &str| -> ArrayRef {
        Arc::new(StringArray::from(written.iter().map(text).collect::<Vec<_>>()))
    };
    let numbers = |number: fn(&WrittenFile) -> u64| -> ArrayRef {
        Arc::new(Int64Array::from_iter_values(written.iter().map(|file| number(file) as i64)))
    };
    result_batch(vec![
        ("filename", strings(|file| &file.path)),
        ("count", numbers(|file| file.row_count)),
        ("file_size_bytes", numbers(|file| file.len_bytes)),
        ("partition", strings(|file| &file.partition)),
    ])
}

fn result_batch(columns: Vec<(&str, ArrayRef)>) -> Result<RecordBatch> {
    RecordBatch::try_from_iter(columns)
        .map_err(|error| Error::new(ErrorKind::Internal, error.to_string()))
}
