//! The execution of one statement: admission control, timeout and cancellation.
//!
//! A statement holds one of a fixed number of slots while it runs. It gives the slot up while its
//! client is not reading, so that slow clients cannot block the queue, and waits for one again if
//! it has much left to compute. One that is stopped keeps its slot until its threads have stopped
//! too.

use std::collections::HashSet;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use arrow::array::{AsArray, RecordBatch};
use arrow::datatypes::{DataType, UInt64Type};
use swath_engine::{
    AnswerStream, Description, Error, ErrorKind, Handle, Note, Params, Session, Statement,
};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::Limits;
use super::activity::Status;
use super::client::{Client, Shared};
use super::error::{ClientError, Result, sqlstate};
use super::queue::Slot;

/// How long a statement may wait for its client in total before it loses its slot.
const CLIENT_WAIT_MAX: Duration = Duration::from_secs(1);

/// How many batches a statement may return after a pause without a slot. A few are ready by then.
const RESUMED_BATCHES_MAX: usize = 8;

/// Cancels a statement, whether it is queued or running. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(super) struct Canceller {
    token: CancellationToken,
    handle: Handle,
    cause: Arc<OnceLock<ClientError>>,
}

impl Canceller {
    pub(super) fn cancel(&self) {
        self.stop(ClientError::new(sqlstate::QUERY_CANCELED, "statement canceled by the client"));
    }

    pub(super) fn stop(&self, cause: ClientError) {
        self.cause.get_or_init(|| cause);
        self.token.cancel();
        self.handle.cancel();
    }

    /// Runs a part of the statement that needs no slot.
    pub(super) async fn until_canceled<T>(
        &self,
        work: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        let result = self.token.run_until_cancelled(work).await;
        result.unwrap_or_else(|| Err(self.cause.get_or_init(ClientError::shutdown).clone()))
    }

    /// Replaces the engine's report of a cancellation by its cause.
    fn explain(&self, error: Error) -> ClientError {
        match self.cause.get() {
            Some(cause) if error.kind() == ErrorKind::Interrupted => {
                error.hints().iter().fold(cause.clone(), ClientError::hint)
            }
            _ => error.into(),
        }
    }
}

/// Dropping it cancels the statement.
#[derive(Debug)]
pub(super) struct Execution {
    server: Arc<Shared>,
    canceller: Canceller,
    user: String,
    status: Arc<Status>,
    slot: Option<Slot>,
    stream: Option<AnswerStream>,
    /// Set during a wait for the engine, and so after one that was given up.
    is_waiting: bool,
    /// Whether the current statement has a RETURNING clause.
    pub(super) has_returning: bool,
    client_wait: Duration,
    batches_without_slot: usize,
    /// The notes of the statements that it has run before the current one.
    earlier_notes: Vec<Note>,
    reported_notes: HashSet<String>,
    /// The client's timeout, which applies to each command on a cursor.
    command_timer: Option<AbortOnDropHandle<()>>,
    /// The server's timeout, which also ends a forgotten cursor.
    _timer: AbortOnDropHandle<()>,
}

impl Execution {
    /// Starts the statement timeout. The client's `timeout` can only shorten that of the server.
    pub(super) fn new(client: &Client, timeout: Option<Duration>) -> Self {
        let (server, status) = (&client.server, client.entry.add_statement());
        let canceller = status.canceller.clone();
        let timer = start_timer(server, &canceller, server.limits.statement_timeout);
        let mut execution = Execution {
            server: Arc::clone(server),
            canceller,
            user: client.user.clone(),
            status,
            slot: None,
            stream: None,
            is_waiting: false,
            has_returning: false,
            client_wait: Duration::ZERO,
            batches_without_slot: 0,
            earlier_notes: Vec::new(),
            reported_notes: HashSet::new(),
            command_timer: None,
            _timer: timer,
        };
        execution.resume(timeout);
        execution
    }

    /// Starts the timeout of a command, unless it is already running.
    pub(super) fn resume(&mut self, timeout: Option<Duration>) {
        self.status.is_suspended.store(false, Relaxed);
        if self.command_timer.is_none() {
            self.command_timer = timeout
                .filter(|timeout| *timeout < self.server.limits.statement_timeout)
                .map(|timeout| start_timer(&self.server, &self.canceller, timeout));
        }
    }

    pub(super) fn canceller(&self) -> Canceller {
        self.canceller.clone()
    }

    /// Takes a slot if one is free. Returns whether it has one.
    fn try_admit(&mut self) -> bool {
        self.slot = self.slot.take().or_else(|| self.server.queue.try_take(&self.user));
        self.status.is_queued.store(false, Relaxed);
        self.slot.is_some()
    }

    /// Waits for a slot, unless it has one.
    pub(super) async fn admit(&mut self) -> Result<()> {
        self.resume(None);
        if self.try_admit() { Ok(()) } else { self.wait_for_slot(true).await }
    }

    async fn wait_for_slot(&mut self, is_new: bool) -> Result<()> {
        let slot = self.server.queue.enqueue(&self.user, is_new);
        self.status.is_queued.store(true, Relaxed);
        self.slot = self.canceller.token.run_until_cancelled(slot).await.and_then(Result::ok);
        self.status.is_queued.store(false, Relaxed);
        match (&self.slot, self.canceller.cause.get()) {
            (Some(_), _) => Ok(()),
            (None, Some(cause)) => Err(cause.clone().detail("it was waiting for other statements")),
            (None, None) => Err(queue_is_full(&self.server.limits)),
        }
    }

    /// Starts a statement and waits for its first batch.
    pub(super) async fn start(
        &mut self,
        session: &Session,
        statement: &Statement,
        params: Params,
    ) -> Result<&AnswerStream> {
        self.admit().await?;
        self.has_returning = statement.has_returning();
        self.is_waiting = true;
        let started = session.start(statement.clone(), params, self.canceller.handle.clone()).await;
        self.is_waiting = false;
        self.earlier_notes.extend(self.stream.iter().flat_map(|stream| stream.notes().list()));
        Ok(self.stream.insert(started.map_err(|error| self.canceller.explain(error))?))
    }

    pub(super) async fn describe(
        &mut self,
        session: &Session,
        statement: &Statement,
        params: &Params,
    ) -> Result<Description> {
        self.admit().await?;
        let described = session.describe_with(statement, params, self.canceller.handle.clone());
        described.await.map_err(|error| self.canceller.explain(error))
    }

    /// Runs the server's own SQL as a part of this statement, and returns the rows.
    pub(super) async fn query(&mut self, session: &Session, sql: &str) -> Result<Vec<RecordBatch>> {
        let mut batches = Vec::new();
        for statement in session.parse(sql)? {
            self.start(session, &statement, Params::new()).await?;
            while let Some(batch) = self.next_batch().await? {
                batches.push(batch);
            }
        }
        Ok(batches)
    }

    pub(super) async fn next_batch(&mut self) -> Result<Option<RecordBatch>> {
        self.resume(None);
        if self.client_wait < CLIENT_WAIT_MAX && !self.try_admit() {
            self.batches_without_slot += 1;
            if self.batches_without_slot > RESUMED_BATCHES_MAX {
                self.wait_for_slot(false).await?;
            }
        }
        let Some(stream) = &mut self.stream else {
            return self.canceller.cause.get().cloned().map_or(Ok(None), Err);
        };
        self.is_waiting = true;
        let batch = stream.next_batch().await;
        self.is_waiting = false;
        batch.map_err(|error| self.canceller.explain(error))
    }

    /// Reads a result to its end, and returns the count of a statement that writes.
    pub(super) async fn finish(&mut self) -> Result<u64> {
        let mut count = 0;
        while let Some(batch) = self.next_batch().await? {
            count = written_count(&batch, self.has_returning)?.saturating_add(count);
        }
        Ok(count)
    }

    /// The notes that have not been taken yet.
    pub(super) fn take_notes(&mut self) -> Vec<Note> {
        let mut notes = std::mem::take(&mut self.earlier_notes);
        notes.extend(self.stream.iter().flat_map(|stream| stream.notes().list()));
        notes.retain(|note| self.reported_notes.insert(note.message.clone()));
        notes
    }

    /// Lets another statement run while this one waits for the next command of its client.
    pub(super) fn release_slot(&mut self) {
        self.release_when_stopped();
        self.batches_without_slot = 0;
        self.command_timer = None;
        self.status.is_suspended.store(true, Relaxed);
    }

    /// Counts the rows that wait for the next command against the memory limit. If there is no room
    /// for them, the statement ends, and reading it fails from then on.
    pub(super) fn reserve_memory(&mut self) -> Result<()> {
        let Some(Err(error)) = self.stream.as_mut().map(AnswerStream::reserve_memory) else {
            return Ok(());
        };
        let error = ClientError::from(error);
        self.canceller.stop(error.clone());
        self.stream = None;
        Err(error)
    }

    /// Gives up the slot: at once, or after the last task of a statement that was stopped.
    fn release_when_stopped(&mut self) {
        let (slot, handle) = (self.slot.take(), self.canceller.handle.clone());
        let is_stopped = self.is_waiting || self.canceller.cause.get().is_some();
        if let (Some(slot), Ok(runtime)) = (slot, tokio::runtime::Handle::try_current())
            && is_stopped
            && handle.has_running_tasks()
        {
            runtime.spawn(async move {
                handle.wait_for_tasks().await;
                drop(slot);
            });
        }
    }

    /// Waits for the client to take rows.
    pub(super) async fn wait_for_client<T>(&mut self, send: impl Future<Output = T>) -> T {
        let (mut send, started) = (std::pin::pin!(send), Instant::now());
        let remaining = CLIENT_WAIT_MAX.saturating_sub(self.client_wait);
        if let Ok(sent) = tokio::time::timeout(remaining, &mut send).await {
            self.client_wait += started.elapsed();
            return sent;
        }
        self.client_wait = CLIENT_WAIT_MAX;
        self.slot = None;
        send.await
    }
}

impl Drop for Execution {
    fn drop(&mut self) {
        self.canceller.handle.cancel();
        self.release_when_stopped();
    }
}

/// The number of rows that a write has changed. Without RETURNING, it is the first integer.
pub(super) fn written_count(batch: &RecordBatch, has_returning: bool) -> Result<u64> {
    if has_returning {
        return Ok(batch.num_rows() as u64);
    }
    let Some(column) = batch.columns().iter().find(|column| column.data_type().is_integer()) else {
        return Ok(0);
    };
    let counts = arrow::compute::cast(column, &DataType::UInt64)?;
    Ok(counts.as_primitive::<UInt64Type>().iter().flatten().fold(0, u64::saturating_add))
}

/// Stops a statement after a time, or when the server stops.
fn start_timer(server: &Shared, canceller: &Canceller, timeout: Duration) -> AbortOnDropHandle<()> {
    let limit = server.limits.statement_timeout;
    let (stopped, canceller) = (server.stopped.clone(), canceller.clone());
    AbortOnDropHandle::new(tokio::spawn(async move {
        let result = tokio::time::timeout(timeout, stopped.cancelled()).await;
        canceller
            .stop(result.map_or_else(|_| timed_out(timeout, limit), |()| ClientError::shutdown()));
    }))
}

fn queue_is_full(limits: &Limits) -> ClientError {
    let (running, queued) = (limits.running_statements, limits.queued_statements);
    let message = format!("too many statements (limit: {running} running, {queued} queued)");
    ClientError::new(sqlstate::INSUFFICIENT_RESOURCES, message)
        .hint("try again later, or restart the server with a higher --max-queued")
}

fn timed_out(timeout: Duration, limit: Duration) -> ClientError {
    let message = format!("statement timed out after {timeout:?}");
    ClientError::new(sqlstate::QUERY_CANCELED, message).hint(match timeout < limit {
        true => "to use the limit of the server: RESET statement_timeout",
        false => "the limit is set with --timeout when the server starts",
    })
}
