//! Results: a stream of batches, a collected result, and the handle that cancels a statement.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::execution::memory_pool::MemoryPool;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::sql::parser::Statement as DfStatement;
use datafusion::sql::sqlparser::ast::Statement as SqlStatement;
use futures::Stream;
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};

use super::executor::Executor;
use super::session_catalog::SessionCatalog;
use super::session_runtime::SessionRuntime;
use super::statement::Statement;
use crate::common::error::Result;
use crate::common::notes::{Note, Notes};
use crate::exec::progress::{Progress, RemoteProgress};
use crate::exec::stage_graph::StageGraph;
use crate::sql::statement::prepare::{self, PreparedAction};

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

/// Cancels a statement and reports its progress, from any thread. Cheap to clone.
#[derive(Clone)]
pub struct Handle(Arc<HandleState>);

struct HandleState {
    stop: watch::Sender<bool>,
    running: Mutex<Option<Running>>,
}

/// What progress is read from.
pub(super) struct Running {
    pub(super) plan: Arc<dyn ExecutionPlan>,
    pub(super) notes: Notes,
    pub(super) memory: Arc<dyn MemoryPool>,
    pub(super) started: Instant,
    /// Its progress, if it runs on a cluster.
    pub(super) remote: RemoteProgress,
}

impl Default for Handle {
    fn default() -> Self {
        let (stop, running) = (watch::Sender::new(false), Mutex::default());
        Handle(Arc::new(HandleState { stop, running }))
    }
}

impl fmt::Debug for Handle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Handle")
    }
}

impl Handle {
    /// Cancels the statement. Its stream ends with an error, and it has changed nothing. A write
    /// that is already being committed completes normally.
    pub fn cancel(&self) {
        self.0.stop.send_replace(true);
    }

    /// Whether [`Handle::cancel`] has been called.
    pub fn is_cancelled(&self) -> bool {
        *self.0.stop.borrow()
    }

    /// The stages of the statement's plan with their metrics so far, or `None` before it is
    /// planned.
    pub fn stages(&self) -> Option<StageGraph> {
        let running = self.0.running.lock();
        running.as_ref().map(|running| crate::explain::stages::split(&running.plan, true))
    }

    /// The progress of the statement, or `None` before it is planned or if it has no plan.
    pub fn progress(&self) -> Option<Progress> {
        let running = self.0.running.lock();
        let running = running.as_ref()?;
        let graph = crate::explain::stages::split(&running.plan, true);
        let measured = || graph.stages.iter().filter_map(|stage| stage.measured.as_ref());
        let scans = || graph.stages.iter().flat_map(|stage| &stage.scans);
        let counts = running.notes.counts();
        let mut progress = Progress {
            seconds: running.started.elapsed().as_secs_f64(),
            stages_done: graph
                .stages
                .iter()
                .zip(measured())
                .filter(|(stage, measured)| measured.task_done_count == stage.task_count)
                .count(),
            stage_count: graph.stages.len(),
            tasks_done: measured().map(|measured| measured.task_done_count).sum(),
            task_count: graph.task_count(),
            rows_read: counts.rows_read.load(Ordering::Relaxed),
            bytes_read: counts.bytes_passed.load(Ordering::Relaxed),
            bytes_total: scans().map(|scan| scan.len_bytes).sum(),
            file_count: scans().map(|scan| scan.file_count as u64).sum(),
            partition_count: counts.partitions_read.load(Ordering::Relaxed),
            partition_total: counts.partitions_total.load(Ordering::Relaxed),
            memory_bytes: running.memory.reserved() as u64,
            spilled_bytes: measured().map(|measured| measured.spilled_bytes).sum(),
        };
        running.remote.put_into(&mut progress);
        Some(progress)
    }

    /// Says from what progress is to be read from now on.
    pub(super) fn watch(&self, running: Option<Running>) {
        *self.0.running.lock() = running;
    }

    /// Waits until someone asks for a stop.
    pub(super) async fn cancelled(&self) {
        let mut receiver = self.0.stop.subscribe();
        if receiver.wait_for(|cancelled| *cancelled).await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

/// The batches of a result as they are produced, in bounded memory.
///
/// It is a blocking iterator; async code uses [`AnswerStream::next_batch`] or
/// [`AnswerStream::into_stream`]. It ends after the first error. Dropping it cancels the statement.
pub struct AnswerStream {
    schema: SchemaRef,
    kind: AnswerKind,
    notes: Notes,
    cancel: Handle,
    receiver: mpsc::Receiver<Message>,
    done: bool,
    started: Instant,
    pub(super) origin: Origin,
}

/// What a result remembers of its statement and engine.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Origin {
    /// Whether the result is the number of rows that were written or changed.
    pub(super) gives_count: bool,
    /// The threads that may encode the result when it is written.
    pub(super) thread_count: usize,
    pub(super) row_group_len_max_bytes: Option<usize>,
}

pub(super) fn describe_origin(
    catalog: &SessionCatalog,
    runtime: &SessionRuntime,
    statement: &Statement,
) -> Origin {
    let executed = || {
        let Some(action @ PreparedAction::Run(..)) = prepare::action(&statement.parsed) else {
            return None;
        };
        let parsed = catalog.apply_prepared(action).ok()??;
        Some(Statement::new(parsed, "".into()).gives_count())
    };
    // Copying a syntax tree is recursive, and the caller's stack may be small.
    let executes_count = match &statement.parsed {
        DfStatement::Statement(sql) if matches!(**sql, SqlStatement::Execute { .. }) => {
            crate::sql::parser::with_stack(executed)
        }
        _ => None,
    };
    Origin {
        gives_count: executes_count.unwrap_or_else(|| statement.gives_count()),
        thread_count: runtime.thread_count(),
        row_group_len_max_bytes: Some(runtime.row_group_len_max_bytes()),
    }
}

/// What the task that runs a statement sends; a stream without `End` was cut off.
pub(super) enum Message {
    Batch(RecordBatch),
    Failed(crate::common::error::Error),
    End,
}

impl fmt::Debug for AnswerStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AnswerStream").field("schema", &self.schema).finish_non_exhaustive()
    }
}

impl AnswerStream {
    pub(super) fn new(
        schema: SchemaRef,
        kind: AnswerKind,
        receiver: mpsc::Receiver<Message>,
        executor: &Executor,
    ) -> Self {
        let (notes, cancel) = (executor.notes.clone(), executor.cancellation.handle.clone());
        AnswerStream {
            schema,
            kind,
            notes,
            cancel,
            receiver,
            done: false,
            started: executor.started,
            origin: Origin::default(),
        }
    }

    pub(super) fn with_origin(mut self, origin: Origin) -> Self {
        self.origin = origin;
        self
    }

    /// A stream whose batches are all known.
    pub(super) fn finished(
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
        AnswerStream::new(schema, kind, receiver, executor)
    }

    /// The schema of all batches.
    pub fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    /// What the result consists of.
    pub fn kind(&self) -> AnswerKind {
        self.kind
    }

    /// Whether its only row is the number of rows that the statement wrote or changed. Unlike
    /// [`Statement::gives_count`], this also covers EXECUTE.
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

    fn take(&mut self, message: Option<Message>) -> Option<Result<RecordBatch>> {
        match message {
            Some(Message::Batch(batch)) => Some(Ok(batch)),
            Some(Message::Failed(error)) => {
                self.done = true;
                Some(Err(error))
            }
            Some(Message::End) => {
                self.done = true;
                None
            }
            None => {
                self.done = true;
                Some(Err(crate::common::error::Error::new(
                    crate::common::error::ErrorKind::Internal,
                    "the statement ended unexpectedly",
                )))
            }
        }
    }

    /// Reads the rest of the stream into memory.
    ///
    /// # Errors
    /// The first error of the stream.
    pub fn collect_all(mut self) -> Result<Answer> {
        let batches = self.by_ref().collect::<Result<Vec<_>>>()?;
        Ok(self.into_answer(batches))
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

    pub(super) async fn collect_async(mut self) -> Result<Answer> {
        let mut batches = Vec::new();
        while let Some(batch) = self.next_batch().await? {
            batches.push(batch);
        }
        Ok(self.into_answer(batches))
    }

    fn into_answer(self, batches: Vec<RecordBatch>) -> Answer {
        Answer {
            schema: Arc::clone(&self.schema),
            kind: self.kind,
            batches,
            notes: self.notes.list(),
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
        let message = pollster::block_on(self.receiver.recv());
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
#[derive(Debug, Clone)]
pub struct Answer {
    schema: SchemaRef,
    kind: AnswerKind,
    batches: Vec<RecordBatch>,
    notes: Vec<Note>,
    elapsed: Duration,
    pub(super) origin: Origin,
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
    /// `None` for other statements, and for a COPY that returns statistics.
    pub fn rows_affected(&self) -> Option<u64> {
        if self.origin.gives_count { self.scalar().ok() } else { None }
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
            return f.write_str(&crate::output::text_lines(&self.batches));
        }
        let options = crate::output::TableOptions::default();
        let table = crate::output::Table::of(&self.schema, &self.batches, &options);
        f.write_str(&table.to_string())
    }
}
