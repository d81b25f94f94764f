//! Results: a stream of batches, and a collected result.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use futures::Stream;
use swath_common::error::{Error, ErrorKind, Result};
use swath_common::loaded_file::LoadedFile;
use swath_common::logical_type::{LogicalType, LogicalTypes};
use swath_common::notes::{Note, NoteTag, Notes};
use swath_output::FileOptions;
use tokio::sync::mpsc;

use super::restart::Restart;
use crate::runtime::batches::Message;
use crate::runtime::executor::Executor;
use crate::runtime::handle::Handle;
use crate::runtime::idle::IdleMemory;
use crate::runtime::shared::block_on;

/// What a result consists of.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AnswerKind {
    /// Rows of a query.
    Rows,
    /// Lines of text, such as a plan: one VARCHAR column.
    Text,
    /// No rows: the statement only had an effect.
    Done,
}

/// The batches of a result as they are produced, in bounded memory.
///
/// It is a blocking iterator; async code uses [`AnswerStream::next_batch`] or
/// [`AnswerStream::into_stream`]. It ends after the first error. Dropping it cancels the statement.
pub struct AnswerStream {
    schema: SchemaRef,
    pub(super) types: LogicalTypes,
    kind: AnswerKind,
    notes: Notes,
    cancel: Handle,
    receiver: mpsc::Receiver<Message>,
    done: bool,
    /// Whether its plan may still fail, as opposed to a result that was complete at its start.
    is_running: bool,
    has_returned_rows: bool,
    restart: Restart,
    started: Instant,
    idle: IdleMemory,
    pub(crate) origin: Origin,
}

/// What a result remembers of its statement and engine.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Origin {
    /// Whether the result is the number of rows that were written or changed.
    pub(crate) gives_count: bool,
    /// The threads that may encode the result when it is written.
    pub(crate) thread_count: usize,
    pub(crate) row_group_len_max_bytes: Option<usize>,
}

impl Origin {
    pub(super) fn file_options(self) -> FileOptions {
        FileOptions {
            thread_count: self.thread_count,
            row_group_len_bytes: self.row_group_len_max_bytes,
            ..FileOptions::default()
        }
    }
}

impl fmt::Debug for AnswerStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AnswerStream").field("schema", &self.schema).finish_non_exhaustive()
    }
}

impl AnswerStream {
    pub(crate) fn new(
        schema: SchemaRef,
        kind: AnswerKind,
        receiver: mpsc::Receiver<Message>,
        executor: &Executor,
    ) -> Self {
        let (notes, cancel) = (executor.notes.clone(), executor.cancellation.handle.clone());
        AnswerStream {
            schema,
            types: Vec::new(),
            kind,
            notes,
            cancel,
            receiver,
            done: false,
            is_running: true,
            has_returned_rows: false,
            restart: Restart::default(),
            started: executor.started,
            idle: IdleMemory::default(),
            origin: Origin::default(),
        }
    }

    pub(crate) fn with_origin(mut self, origin: Origin) -> Self {
        self.origin = origin;
        self
    }

    pub(crate) fn with_idle_memory(mut self, idle: IdleMemory) -> Self {
        self.idle = idle;
        self
    }

    pub(crate) fn is_running(&self) -> bool {
        self.is_running
    }

    pub(crate) fn with_restart(mut self, restart: Restart) -> Self {
        self.restart = restart;
        self
    }

    /// Adds the notes of the statements before it in a script. Those have succeeded, so their notes
    /// cannot fail this one.
    pub(crate) fn with_earlier_notes(self, notes: Vec<Note>) -> Self {
        for note in &notes {
            self.notes.add_tagged(note.kind, NoteTag::Routine, note.message.clone());
        }
        self.restart.keep_notes(notes);
        self
    }

    pub(crate) fn with_types(mut self, types: LogicalTypes) -> Self {
        self.types = types;
        self
    }

    /// A stream whose batches are all known.
    pub(crate) fn finished(
        schema: SchemaRef,
        kind: AnswerKind,
        batches: Vec<RecordBatch>,
        executor: &Executor,
    ) -> Self {
        let (sender, receiver) = mpsc::channel(batches.len() + 1);
        for message in batches.into_iter().map(Message::Batch).chain([Message::End]) {
            // The channel has room for every message.
            let _ = sender.try_send(message);
        }
        let mut stream = AnswerStream::new(schema, kind, receiver, executor);
        stream.is_running = false;
        stream
    }

    /// The schema of all batches.
    pub fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    /// For each column that has JSON, VARIANT, UUID or ENUM values, its type in the encoding of
    /// [`Session::declare_logical_types`](crate::Session::declare_logical_types). Trailing columns
    /// of other types may be missing.
    pub fn logical_types(&self) -> Vec<Option<String>> {
        self.types
            .iter()
            .map(|logical_type| serde_json::to_string(logical_type.as_ref()?).ok())
            .collect()
    }

    /// The SQL type of each column, including the logical types JSON, UUID and ENUM.
    #[doc(hidden)]
    pub fn type_names(&self) -> impl Iterator<Item = String> {
        self.schema.fields().iter().enumerate().map(|(idx, field)| {
            let own = self.types.get(idx).and_then(|it| Some(it.as_ref()?.without_variants()));
            LogicalType::column_type_name(own.as_ref(), field.data_type())
        })
    }

    /// The schema with which a writer of a format keeps the logical types.
    #[doc(hidden)]
    pub fn schema_for(&self, format: swath_output::OutputFormat) -> SchemaRef {
        format.mark_types(&self.schema, &self.types)
    }

    /// The options with which the rows are written to a file.
    #[doc(hidden)]
    pub fn file_options(&self) -> FileOptions {
        self.origin.file_options()
    }

    /// What the result consists of.
    pub fn kind(&self) -> AnswerKind {
        self.kind
    }

    /// Whether its only row is the number of rows that the statement wrote or changed. Unlike
    /// [`Statement::gives_count`](crate::Statement::gives_count), this also covers EXECUTE.
    pub fn gives_count(&self) -> bool {
        self.origin.gives_count
    }

    /// The notes so far. They are complete once the stream has ended.
    pub fn notes(&self) -> &Notes {
        &self.notes
    }

    /// A handle that cancels the statement and reports its progress.
    pub fn handle(&self) -> Handle {
        self.cancel.clone()
    }

    /// What runs the query again if this stream fails.
    pub fn restart(&self) -> Restart {
        self.restart.clone()
    }

    /// Counts what the statement holds against the memory limit, until the stream ends. A server
    /// calls it before it leaves the stream unread, as for a cursor.
    ///
    /// # Errors
    /// When such streams would hold more than half of the limit.
    pub fn reserve_memory(&mut self) -> Result<()> {
        self.idle.reserve()
    }

    fn take(&mut self, message: Option<Message>) -> Option<Result<RecordBatch>> {
        if !matches!(message, Some(Message::Batch(_))) {
            self.idle.release();
        }
        match message {
            Some(Message::Batch(batch)) => {
                self.has_returned_rows = true;
                Some(Ok(batch))
            }
            Some(Message::Failed(error)) => {
                self.done = true;
                Some(Err(error))
            }
            Some(Message::End) => {
                self.done = true;
                self.restart.release();
                None
            }
            None => {
                self.done = true;
                Some(Err(Error::new(ErrorKind::Internal, "the statement ended unexpectedly")))
            }
        }
    }

    /// Reads the rest of the stream into memory. If no batch has been taken from it, the query
    /// [restarts](Restart) where that cures an error, so the result may have wider types.
    ///
    /// # Errors
    /// The first error of the stream.
    pub fn collect_all(self) -> Result<Answer> {
        block_on(self.collect_async())
    }

    /// The next batch, or `None` after the last. It works on any async runtime.
    ///
    /// # Errors
    /// When the statement fails. The stream ends after that.
    pub async fn next_batch(&mut self) -> Result<Option<RecordBatch>> {
        if self.done {
            return Ok(None);
        }
        let message = self.receiver.recv().await;
        self.take(message).transpose()
    }

    /// The batches as a `futures::Stream`.
    pub fn into_stream(self) -> impl Stream<Item = Result<RecordBatch>> + Send {
        futures::stream::unfold(self, |mut answer| async move {
            let batch = answer.next_batch().await.transpose()?;
            Some((batch, answer))
        })
    }

    /// [`AnswerStream::collect_all`] for async code.
    ///
    /// # Errors
    /// The first error of the stream.
    pub async fn collect_async(mut self) -> Result<Answer> {
        let may_restart = !self.has_returned_rows;
        let mut batches = Vec::new();
        loop {
            match self.next_batch().await {
                Ok(Some(batch)) => batches.push(batch),
                Ok(None) => return Ok(self.into_answer(batches)),
                Err(error) if may_restart => {
                    batches.clear();
                    self = self.restart().after_async(error).await?;
                }
                Err(error) => return Err(error),
            }
        }
    }

    fn into_answer(self, batches: Vec<RecordBatch>) -> Answer {
        Answer {
            schema: Arc::clone(&self.schema),
            types: self.types.clone(),
            kind: self.kind,
            batches,
            notes: self.notes.list(),
            loaded_files: self.notes.loaded_files(),
            elapsed: self.started.elapsed(),
            origin: self.origin,
        }
    }
}

impl Iterator for AnswerStream {
    type Item = Result<RecordBatch>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.done {
            return None;
        }
        let message = block_on(self.receiver.recv());
        self.take(message)
    }
}

impl Drop for AnswerStream {
    fn drop(&mut self) {
        if !self.done {
            self.cancel.cancel();
        }
    }
}

/// A whole result in memory. It displays as a table.
///
/// The table has up to 40 rows; [`Answer::write_to`] writes all of them.
#[derive(Debug, Clone)]
pub struct Answer {
    schema: SchemaRef,
    pub(crate) types: LogicalTypes,
    kind: AnswerKind,
    batches: Vec<RecordBatch>,
    notes: Vec<Note>,
    loaded_files: Vec<LoadedFile>,
    elapsed: Duration,
    pub(crate) origin: Origin,
}

impl Answer {
    /// The schema of all batches.
    pub fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    /// What the result consists of.
    pub fn kind(&self) -> AnswerKind {
        self.kind
    }

    /// The rows, in batches that share the schema.
    pub fn batches(&self) -> &[RecordBatch] {
        &self.batches
    }

    /// The number of rows.
    pub fn row_count(&self) -> usize {
        self.batches.iter().map(RecordBatch::num_rows).sum()
    }

    /// The number of rows that an INSERT, UPDATE, DELETE, MERGE, TRUNCATE or COPY wrote or changed.
    /// `None` for other statements, with RETURNING, and for a COPY that returns statistics.
    pub fn rows_affected(&self) -> Option<u64> {
        if self.origin.gives_count { self.scalar().ok() } else { None }
    }

    /// What a `COPY INTO` has done with each file of its source, or would do in a dry run. Empty for
    /// other statements.
    pub fn loaded_files(&self) -> &[LoadedFile] {
        &self.loaded_files
    }

    /// Notes about what was inferred, skipped or converted.
    pub fn notes(&self) -> &[Note] {
        &self.notes
    }

    /// The time from the start of planning to the last row.
    pub fn elapsed(&self) -> Duration {
        self.elapsed
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.kind == AnswerKind::Text {
            return f.write_str(&swath_output::text_lines(&self.batches));
        }
        let options = swath_output::TableOptions::default();
        let table = swath_output::Table::format_batches(&self.schema, &self.batches, &options);
        f.write_str(&table)
    }
}
