//! Writes batches to a target on a blocking thread, and publishes the files once all rows have
//! arrived.

use std::io;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, Int64Array, RecordBatch, StringArray};
use datafusion::arrow::datatypes::SchemaRef;
use futures::{Stream, StreamExt, TryStreamExt};
use tokio::sync::mpsc;

use super::replaced_rows::ReplacedRows;
use super::shape::positions;
use super::type_guard::TypeGuard;
use super::{Directory, DirectoryKind, Target};
use crate::common::commit_gate::{CommitGate, interrupted};
use crate::common::error::{Error, ErrorKind, Result};
use crate::common::notes::{NoteKind, NoteTag, Notes};
use crate::common::platform::paths::path_text;
use crate::engine::allocations::spawn_blocking;
use crate::engine::executor::Executor;
use crate::engine::instance::{blocking, done};
use crate::engine::statements::append_check;
use crate::output::{
    OutputFile, OutputFormat, PartitionedWriteOptions, PartitionedWriter, Written,
};

/// Batches that may wait for the disk.
const BATCHES_WAITING_MAX: usize = 4;

impl Target {
    /// Writes all rows. Returns one batch with their count or with the statistics of each file.
    /// After an error, the target is unchanged.
    pub(in crate::engine) async fn write(
        mut self,
        schema: SchemaRef,
        executor: &Executor,
        mut batches: impl Stream<Item = Result<RecordBatch>> + Unpin,
    ) -> Result<RecordBatch> {
        let (notes, gate) = (&executor.notes, executor.cancellation.gate.clone());
        // Types that were inferred from no rows must not become those of a new target.
        let needs_rows = self.load.as_ref().is_some_and(|load| load.stored.is_empty());
        let mut first = None;
        while needs_rows && first.is_none() {
            let Some(batch) = batches.next().await.transpose()? else { return counted(0) };
            first = (batch.num_rows() > 0).then_some(Ok(batch));
        }
        let batches = futures::stream::iter(first).chain(batches);
        let returns_stats = self.returns_stats;
        let batch = self.folder.as_ref().and_then(|folder| folder.options.batch.clone());
        let format = self.format;
        let batches = batches.inspect_ok(|batch| {
            if let Some(loss) = format.loss(batch) {
                notes.add(NoteKind::Lost, loss);
            }
        });
        #[cfg(feature = "delta")]
        let batches = {
            let checks = self.checks.clone();
            batches.map(move |batch| checks.iter().try_fold(batch?, |rows, it| it.check(rows)))
        };
        let own_notes = notes.clone();
        let replaced = Arc::new(ReplacedRows::new(&self.places, self.file.thread_count, &gate));
        if let Some(folder) = &mut self.folder {
            folder.options.observer = Some(Arc::clone(&replaced) as _);
        }
        let of_file = self.overwrites_file.then(|| Arc::clone(&replaced));
        let begin = move || {
            if let Some(replaced) = of_file {
                replaced.observe_file(&self.path);
            }
            Writer::begin(&self, &schema, gate, &own_notes)
        };
        let writer = blocking(begin).await?;
        let written = match writer {
            Some(writer) => fill(writer, batches).await?,
            None => None,
        };
        let written = written.unwrap_or_else(|| {
            let batch = batch.unwrap_or_default();
            let message = format!("batch {batch:?} was already committed to this directory, so nothing was written; use another BATCH name to write it again");
            notes.add_tagged(NoteKind::Duplicate, NoteTag::Routine, message);
            Vec::new()
        });
        let row_count: u64 = written.iter().map(|file| file.row_count).sum();
        replaced.report(row_count, notes);
        if returns_stats {
            return statistics(&written);
        }
        counted(row_count as i64)
    }
}

/// Sends batches to a writer. Returns `None` if another writer committed the same BATCH first.
async fn fill(
    writer: Writer,
    mut batches: impl Stream<Item = Result<RecordBatch>> + Unpin,
) -> Result<Option<Vec<Written>>> {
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
            // The writer has stopped: it says why.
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
        gate: CommitGate,
        notes: &Notes,
    ) -> Result<Option<PartitionedWriter>> {
        let Target { path, format, places, .. } = target;
        let names: Vec<String> = schema.fields().iter().map(|field| field.name().clone()).collect();
        let keys = positions(&self.keys, &names)?;
        let (mut file, roots) = (target.file.clone(), places.roots.clone());
        let options = PartitionedWriteOptions { roots, gate, ..self.options.clone() };
        match &self.kind {
            DirectoryKind::Local => {
                if options.if_exists.adds() {
                    let kept = append_check::check_types(path, &schema, &places.roots)?;
                    file.nanosecond_types.extend(kept);
                }
                PartitionedWriter::begin(path, *format, file, options, schema, keys)
            }
            DirectoryKind::Store(directory) => {
                if options.if_exists.adds() {
                    let kept = append_check::check_object_types(
                        path,
                        directory,
                        &schema,
                        &places.objects,
                    )?;
                    file.nanosecond_types.extend(kept);
                }
                directory.begin(*format, file, options, schema, keys).map(Some)
            }
            #[cfg(feature = "delta")]
            DirectoryKind::Delta(write) => {
                write.clone().begin(file, options, &schema, keys, &places.objects, notes)
            }
        }
    }
}

/// Writes rows, and publishes them if they came to their end.
enum Writer {
    File {
        file: OutputFile,
        format: OutputFormat,
        rows: Box<dyn crate::output::RowWriter>,
        gate: CommitGate,
    },
    Directory {
        files: Box<PartitionedWriter>,
        guard: Option<TypeGuard>,
        gate: CommitGate,
    },
}

impl Writer {
    /// Returns `None` if this BATCH is already committed.
    fn begin(
        target: &Target,
        schema: &SchemaRef,
        gate: CommitGate,
        notes: &Notes,
    ) -> Result<Option<Self>> {
        let (format, roots) = (target.format, target.places.roots.clone());
        if let Some(folder) = &target.folder {
            let guard = target.guard.clone();
            let schema = guard.as_ref().map_or_else(|| Arc::clone(schema), |it| it.schema(schema));
            let files = folder.begin(target, schema, gate.clone(), notes)?;
            return Ok(files.map(|files| Writer::Directory {
                files: Box::new(files),
                guard,
                gate,
            }));
        }
        let file = OutputFile::create(&target.path, &target.places.objects, &roots)?
            .replacing(target.may_replace);
        let fail = |error: io::Error| Error::cannot_write(&target.path, &error);
        let rows =
            format.file_writer(Box::new(file.handle()), schema, &target.file).map_err(fail)?;
        Ok(Some(Writer::File { file, format, rows, gate }))
    }

    fn write_all(mut self, mut parts: mpsc::Receiver<Part>) -> Result<Option<Vec<Written>>> {
        let mut row_count = 0;
        loop {
            match parts.blocking_recv() {
                Some(Part::Rows(batch)) => {
                    row_count += batch.num_rows() as u64;
                    match &mut self {
                        Writer::Directory { files, guard: Some(guard), gate } => {
                            files.write(&guard.check(&batch, gate)?)?;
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
            Writer::Directory { files, .. } => files.finish(),
            Writer::File { file, format, rows, gate } => {
                rows.finish().map_err(|error| Error::cannot_write(file.target(), &error))?;
                let len_bytes = file.check(format, row_count)?;
                let path = path_text(file.target());
                file.publish_through(&gate)?;
                let partition = String::new();
                Ok(Some(vec![Written { path, row_count, len_bytes, partition }]))
            }
        }
    }
}

/// What the writer gets; without an end nothing is published.
enum Part {
    Rows(RecordBatch),
    End,
}

/// The columns that a COPY returns.
pub(in crate::engine) fn result_schema(
    returns_stats: bool,
) -> Result<datafusion::arrow::datatypes::Schema> {
    let result = if returns_stats { statistics(&[])? } else { counted(0)? };
    Ok(result.schema().as_ref().clone())
}

pub(super) fn counted(row_count: i64) -> Result<RecordBatch> {
    let counts: ArrayRef = Arc::new(Int64Array::from(vec![row_count]));
    answer(vec![("count", counts)])
}

fn statistics(written: &[Written]) -> Result<RecordBatch> {
    let texts = |text: fn(&Written) -> &str| -> ArrayRef {
        Arc::new(StringArray::from(written.iter().map(text).collect::<Vec<_>>()))
    };
    let numbers = |number: fn(&Written) -> u64| -> ArrayRef {
        Arc::new(Int64Array::from_iter_values(written.iter().map(|file| number(file) as i64)))
    };
    answer(vec![
        ("filename", texts(|file| &file.path)),
        ("count", numbers(|file| file.row_count)),
        ("file_size_bytes", numbers(|file| file.len_bytes)),
        ("partition", texts(|file| &file.partition)),
    ])
}

fn answer(columns: Vec<(&str, ArrayRef)>) -> Result<RecordBatch> {
    RecordBatch::try_from_iter(columns)
        .map_err(|error| Error::new(ErrorKind::Internal, error.to_string()))
}
