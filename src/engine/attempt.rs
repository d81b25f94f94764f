//! One attempt to run a statement: its state, the task that forwards its batches, and the watchdog
//! for the memory of the process.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use datafusion::arrow::array::{RecordBatch, RecordBatchOptions};
use datafusion::arrow::datatypes::SchemaRef;
use futures::{FutureExt, StreamExt};
use tokio::sync::{mpsc, oneshot};

use super::answer::{Handle, Message};
use super::cancel::Cancellation;
use super::materialized_view::{Refresh, ViewSummaries};
use super::planner::column_use::{Inputs, InsertColumns, TypeOverrides};
use super::planning_timeout::PlanningTimer;
use super::remote::Remote;
use super::runtime::Lease;
use super::stored::CatalogUse;
use super::{EngineBuilder, Inner};
use crate::common::error::ErrorCode;
use crate::common::error::{Error, ErrorKind, Place, Result};
use crate::common::notes::Notes;
use crate::common::units::format_bytes;
use crate::dataset::file_selection::{FileSelection, ScanHints};
use crate::exec::resources::resident_bytes;
use crate::formats::parquet::InFlight;
use crate::optimizer::logical::tie_break::Ties;
use crate::sql::binder::VirtualColumns;
use crate::sql::binder::tables::Source;
use crate::sql::error_span::StatementCasts;

/// How often the memory of the process is looked at.
const LOOKED_AT_EVERY: Duration = Duration::from_millis(20);

pub(super) type Batches = futures::stream::BoxStream<'static, Result<RecordBatch>>;

/// What goes with one attempt to run a statement.
#[derive(Debug, Clone)]
pub(crate) struct Attempt {
    pub(super) notes: Notes,
    pub(super) stop: Cancellation,
    pub(super) sources: Vec<Source>,
    pub(super) virtual_columns: VirtualColumns,
    pub(super) in_flight: InFlight,
    /// Which files of large locations are looked at.
    pub(super) seen: FileSelection,
    /// Set only while the tables that a statement reads are opened.
    pub(super) scan_hints: ScanHints,
    pub(super) started: std::time::Instant,
    /// Which ties are not left to the tasks.
    pub(super) ties: Ties,
    /// Whether rows have gone where they cannot be taken back.
    pub(super) has_emitted_rows: bool,
    /// Bounds the time of planning.
    pub(super) clock: PlanningTimer,
    /// Where it runs.
    pub(super) remote: Remote,
    /// What may refuse a value while rows are computed.
    pub(super) casts: StatementCasts,
    /// The column types that earlier attempts chose. None if there will be no other attempt.
    pub(super) overrides: Option<TypeOverrides>,
    /// The open tables, if it matters how the statement uses their columns.
    pub(super) inputs: Option<Arc<Inputs>>,
    /// Empty unless the statement is an INSERT into files.
    pub(super) insert_columns: InsertColumns,
    pub(super) catalog: CatalogUse,
    /// Set if the statement is the query of a materialized view.
    pub(super) refresh: Option<Arc<Refresh>>,
    /// Set if materialized views are to be explained instead of refreshed.
    pub(super) view_summaries: Option<ViewSummaries>,
}

impl Default for Attempt {
    fn default() -> Self {
        Attempt {
            notes: Notes::default(),
            stop: Cancellation::default(),
            sources: Vec::new(),
            virtual_columns: VirtualColumns::new(),
            in_flight: InFlight::default(),
            seen: FileSelection::default(),
            scan_hints: ScanHints::default(),
            started: std::time::Instant::now(),
            ties: Ties::OfFirstGroups,
            has_emitted_rows: false,
            clock: PlanningTimer::new(None, Handle::default()),
            remote: Remote::default(),
            casts: StatementCasts::default(),
            overrides: None,
            inputs: None,
            insert_columns: InsertColumns::default(),
            catalog: CatalogUse::default(),
            refresh: None,
            view_summaries: None,
        }
    }
}

impl Attempt {
    /// The point of no return for a change of the session. Fails if the statement was canceled.
    pub(super) fn commit(&self) -> Result<()> {
        self.clock.check()?;
        self.stop.gate.pass()
    }

    /// Adds what the failing code could not know: the position and the cause of a failed cast, the
    /// spill directory, or the file that a decoder was reading.
    pub(super) async fn locate_error(&self, error: Error, engine: &Inner) -> Error {
        if error.code() == ErrorCode::DiskFull && !self.remote.is_set() {
            return error.at(Place::file(engine.spill_directory.path().to_string_lossy()));
        }
        let error = self.casts.locate(error);
        if let Some(inputs) = self.inputs.clone().filter(|inputs| inputs.may_explain(&error)) {
            let own = error.clone();
            let explained = tokio::task::spawn_blocking(move || inputs.explain_cast_error(own));
            return explained.await.unwrap_or(error);
        }
        if !error.is_nameless() {
            return error;
        }
        let in_flight = self.in_flight.clone();
        let diagnosis = tokio::task::spawn_blocking(move || in_flight.diagnose()).await;
        diagnosis.ok().flatten().unwrap_or(error)
    }
}

/// Forwards batches until the stream ends, its reader is gone, or it has to stop. `running` is dropped
/// when the work has ended.
pub(super) async fn pump(
    first: Option<RecordBatch>,
    mut batches: Batches,
    sender: mpsc::Sender<Message>,
    running: oneshot::Sender<()>,
    attempt: Attempt,
    engine: Arc<Inner>,
    lease: Arc<Lease>,
) {
    let kept_bytes = lease.allocated_bytes();
    let send = |batch| lease.pause(kept_bytes, sender.send(Message::Batch(batch)));
    if let Some(first) = first {
        let _ = send(first).await;
    }
    let rest = async {
        while let Some(batch) = batches.next().await {
            if send(batch?).await.is_err() {
                return Ok(());
            }
        }
        Ok(())
    };
    let message = match catch_panic(attempt.stop.bounded(rest)).await {
        Ok(Ok(())) => Message::End,
        Ok(Err(error)) | Err(error) => Message::Failed(attempt.locate_error(error, &engine).await),
    };
    engine.flush_caches();
    // A reader that has paused may not take the last message for a long time.
    drop((batches, running, lease));
    let _ = sender.send(message).await;
}

/// Turns a panic below into an error of the statement.
pub(super) async fn catch_panic<T>(work: impl Future<Output = T>) -> Result<T> {
    AssertUnwindSafe(work).catch_unwind().await.map_err(|panic| {
        let text = panic
            .downcast_ref::<String>()
            .cloned()
            .or_else(|| panic.downcast_ref::<&str>().map(ToString::to_string))
            .unwrap_or_default();
        Error::internal(format!("the statement failed unexpectedly: {text}"))
            .hint("this is a bug in swath or DataFusion; please report it")
    })
}

/// Waits until the process holds far more memory than the limit for all of it: no operator counts what expressions build.
pub(super) async fn memory_exceeded(engine: &Inner, lease: &Lease) -> Error {
    let is_victim = || engine.workers.choose_victim(lease);
    tokio::select! {
        error = holds_more(&engine.options, is_victim) => error,
        error = refused(engine, lease), if engine.options.is_whole_process => error,
    }
}

/// A memory limit with what the program itself takes, and what operators count too late.
pub(super) fn held_max_bytes(limit: usize) -> usize {
    limit.saturating_add(limit / 3 + (150 << 20))
}

/// Waits until a thread has asked for more than it can have.
async fn refused(engine: &Inner, lease: &Lease) -> Error {
    loop {
        tokio::time::sleep(LOOKED_AT_EVERY).await;
        if let Some(asked_bytes) = engine.workers.refused_bytes(lease) {
            let asked = format_bytes(asked_bytes as u64);
            let message =
                format!("out of memory: a single allocation of {asked} exceeds the limit");
            return Error::new(ErrorKind::Limit, message).with_code(ErrorCode::OutOfMemory).hint("a long list or string is copied for every row that uses it; use shorter values").hint("raise the limit with --memory 8GB");
        }
    }
}

async fn holds_more(engine: &EngineBuilder, is_at_fault: impl Fn() -> bool) -> Error {
    // Most statements end before that, and need not know.
    tokio::time::sleep(LOOKED_AT_EVERY).await;
    let limit = engine.process_bytes();
    while let Some((limit, mut held)) = limit.zip(resident_bytes()) {
        if let Some(release) = super::runtime::RELEASE_FREE_MEMORY.get().filter(|_| held > limit) {
            release();
            held = resident_bytes().unwrap_or(held);
        }
        if held > held_max_bytes(limit) && is_at_fault() {
            let (held, limit) = (format_bytes(held as u64), format_bytes(limit as u64));
            let message = format!("out of memory: the statement used {held} (limit: {limit})");
            return Error::new(ErrorKind::Limit, message).with_code(ErrorCode::OutOfMemory)
                .hint("long strings and lists use more memory than operators account for; use shorter or fewer values")
                .hint("raise the limit with --memory 8GB");
        }
        tokio::time::sleep(LOOKED_AT_EVERY).await;
    }
    std::future::pending().await
}

/// Tells who reads an answer if its statement does not stop when it should; `ended` is heard when it has.
pub(super) async fn run_watchdog(
    sender: mpsc::Sender<Message>,
    stop: Cancellation,
    ended: oneshot::Receiver<()>,
    engine: Arc<Inner>,
    lease: Arc<Lease>,
) {
    tokio::select! {
        biased;
        _ = ended => {}
        error = stop.ignored() => {
            lease.abandon();
            let _ = sender.send(Message::Failed(error)).await;
        }
        error = stop.after(memory_exceeded(&engine, &lease)) => {
            stop.ask().await;
            lease.abandon();
            let _ = sender.send(Message::Failed(error)).await;
        }
    }
}

/// The same columns under the answer's schema.
pub(super) fn relabel(batch: &RecordBatch, schema: &SchemaRef) -> Result<RecordBatch> {
    if batch.schema_ref() == schema {
        return Ok(batch.clone());
    }
    let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
    RecordBatch::try_new_with_options(Arc::clone(schema), batch.columns().to_vec(), &options)
        .map_err(|error| Error::new(ErrorKind::Internal, error.to_string()))
}
