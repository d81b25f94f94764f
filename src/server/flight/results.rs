//! Results as streams of Arrow IPC messages.
//!
//! Notes are sent as a JSON array of strings: those known at the start in the schema's metadata
//! under `swath.notes`, and later ones as the application metadata of a last, empty batch.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use arrow::array::RecordBatch;
use arrow::compute::concat_batches;
use arrow::datatypes::{Schema, SchemaRef};
use bytes::Bytes;
use swath_engine::Note;
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::framing::{RawMessages, batch_messages, schema_message};
use super::portable::{convert, portable_field};
use crate::error::{ClientError, Result, sqlstate};
use crate::execution::{Canceller, Execution, written_count};
use crate::log::LogEntry;

/// Small batches are combined up to this size, from those that arrive within this time.
const COMBINED_BYTES: usize = 1 << 20;
const COMBINE_WAIT: Duration = Duration::from_millis(2);

const NOTES_KEY: &str = "swath.notes";

pub(super) struct OpenResult {
    pub schema: SchemaRef,
    ready: VecDeque<RecordBatch>,
    has_returning: bool,
    running: Option<(Execution, LogEntry)>,
}

impl OpenResult {
    pub(super) fn running(mut execution: Execution, schema: &Schema, log: LogEntry) -> Self {
        execution.release_slot();
        let schema = portable_schema(schema, &execution.take_notes());
        OpenResult {
            schema,
            ready: VecDeque::new(),
            has_returning: false,
            running: Some((execution, log)),
        }
    }

    /// Runs a statement that changes something to its end.
    pub(super) async fn finished(
        mut execution: Execution,
        schema: &Schema,
        mut log: LogEntry,
    ) -> Result<Self> {
        let mut ready = VecDeque::new();
        let collect = async {
            while let Some(batch) = execution.next_batch().await? {
                ready.push_back(batch);
            }
            ready
                .iter()
                .map(|batch| written_count(batch, execution.has_returning))
                .sum::<Result<u64>>()
        };
        let collected = collect.await;
        log.row_count = collected.as_ref().map_or(0, |count| *count);
        log.finish(collected)?;
        Ok(OpenResult {
            schema: portable_schema(schema, &execution.take_notes()),
            ready,
            has_returning: execution.has_returning,
            running: None,
        })
    }

    /// A listing, whose schema the protocol prescribes.
    pub(super) fn listing(batch: RecordBatch) -> Self {
        OpenResult {
            schema: batch.schema(),
            ready: [batch].into(),
            has_returning: false,
            running: None,
        }
    }

    pub(super) fn is_running(&self) -> bool {
        self.running.is_some()
    }

    pub(super) fn canceller(&self) -> Option<Canceller> {
        self.running.as_ref().map(|(execution, _)| execution.canceller())
    }

    /// Discards any rows, and returns the number that the statement wrote.
    pub(super) async fn into_count(self) -> Result<u64> {
        if let Some((mut execution, log)) = self.running {
            let finish = async {
                execution.admit().await?;
                execution.finish().await
            };
            log.finish(finish.await)?;
        }
        self.ready.iter().map(|batch| written_count(batch, self.has_returning)).sum()
    }

    /// Sends the schema and the rows, until the client stops reading.
    pub(super) async fn send(
        self,
        messages: &mpsc::Sender<RawMessages>,
        idle_timeout: Duration,
    ) -> Result<()> {
        let OpenResult { schema, ready, running, .. } = self;
        let send =
            async |raw| messages.send_timeout(raw, idle_timeout).await.map_err(|_| abandoned());
        let no_metadata = Bytes::new();
        send(schema_message(&schema)?).await?;
        for batch in ready {
            send(batch_messages(&convert(&batch, &schema)?, &no_metadata)?).await?;
        }
        let Some((mut execution, mut log)) = running else { return Ok(()) };
        let stream = async {
            loop {
                let batch = tokio::select! {
                    batch = next_rows(&mut execution, &schema) => batch?,
                    () = messages.closed() => return Err(abandoned()),
                };
                let Some(batch) = batch else { break };
                execution.wait_for_client(send(batch_messages(&batch, &no_metadata)?)).await?;
                log.row_count += batch.num_rows() as u64;
            }
            let notes = execution.take_notes();
            if notes.is_empty() {
                return Ok(());
            }
            execution.release_slot();
            let last = RecordBatch::new_empty(Arc::clone(&schema));
            send(batch_messages(&last, &notes_json(&notes).into())?).await
        };
        let streamed = stream.await;
        log.finish(streamed)
    }
}

fn abandoned() -> ClientError {
    ClientError::new(sqlstate::QUERY_CANCELED, "the client stopped reading")
}

fn notes_json(notes: &[Note]) -> String {
    serde_json::Value::from_iter(notes.iter().map(|note| note.message.as_str())).to_string()
}

/// The schema with the notes, and with types that every client can read.
pub(super) fn portable_schema(schema: &Schema, notes: &[Note]) -> SchemaRef {
    let fields = schema.fields().iter().map(|field| portable_field(field).with_nullable(true));
    let notes = (!notes.is_empty()).then(|| (NOTES_KEY.to_string(), notes_json(notes)));
    Arc::new(Schema::new_with_metadata(fields.collect::<Vec<_>>(), HashMap::from_iter(notes)))
}

/// The next rows. Small batches are combined, because each message has a fixed cost for the client.
async fn next_rows(execution: &mut Execution, schema: &SchemaRef) -> Result<Option<RecordBatch>> {
    let Some(first) = execution.next_batch().await? else { return Ok(None) };
    let first = convert(&first, schema)?;
    let mut len = first.get_array_memory_size();
    if len >= COMBINED_BYTES / 4 {
        return Ok(Some(first));
    }
    let (mut batches, deadline) = (vec![first], Instant::now() + COMBINE_WAIT);
    while len < COMBINED_BYTES
        && let Ok(next) = tokio::time::timeout_at(deadline, execution.next_batch()).await
        && let Some(batch) = next?
    {
        let batch = convert(&batch, schema)?;
        len += batch.get_array_memory_size();
        batches.push(batch);
    }
    Ok(Some(concat_batches(schema, &batches)?))
}
