//! The executor: runs the plans of one attempt at a statement under its limits, locally or on a
//! cluster, and decides whether the statement takes effect.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::execution::TaskContext;
use datafusion::physical_plan::{ExecutionPlan, collect_partitioned, execute_stream};
use futures::StreamExt;

use super::answer::{AnswerKind, AnswerStream, Handle, Running};
use super::cancel::Cancellation;
use super::forward::{Batches, relabel};
use super::planning_timeout::PlanningTimer;
use super::remote::Remote;
use super::session_runtime::SessionRuntime;
use super::statements::copy::Target;
use crate::common::error::{Error, Result};
use crate::common::notes::Notes;
use crate::common::scan_budget::ScanBudget;
use crate::dataset::file_selection::FileSelection;
use crate::exec::progress::RemoteProgress;
use crate::explain::stages;
use crate::formats::parquet::InFlight;
use crate::functions::bounds::Bounds;

/// The runtime state of one attempt. Cheap to clone.
#[derive(Clone)]
pub(super) struct Executor {
    pub(super) runtime: Arc<SessionRuntime>,
    pub(super) cancellation: Cancellation,
    pub(super) bounds: Bounds,
    pub(super) scan_budget: Arc<ScanBudget>,
    pub(super) timer: PlanningTimer,
    pub(super) started: std::time::Instant,
    /// Where plans run.
    pub(super) remote: Remote,
    pub(super) notes: Notes,
    /// Which files are inspected, and whether scans have confirmed their layouts.
    pub(super) files: FileSelection,
    pub(super) in_flight: InFlight,
    /// Keeps the data files of the catalog that the statement reads.
    pub(super) catalog_lease: Option<Arc<crate::storage::catalog::Lease>>,
}

impl Executor {
    /// A local executor with its own notes and no time limit.
    pub(super) fn new(runtime: &Arc<SessionRuntime>) -> Self {
        Executor {
            runtime: Arc::clone(runtime),
            cancellation: Cancellation::default(),
            bounds: runtime.bounds(),
            scan_budget: Arc::default(),
            timer: PlanningTimer::new(None, Handle::default()),
            started: std::time::Instant::now(),
            remote: Remote::default(),
            notes: Notes::default(),
            files: FileSelection::default(),
            in_flight: InFlight::default(),
            catalog_lease: None,
        }
    }

    /// What the plans of the statement are executed with.
    pub(super) fn task_context(&self) -> Arc<TaskContext> {
        self.runtime.task_context_within(self.bounds.clone(), Arc::clone(&self.scan_budget))
    }

    /// The point of no return for a change of the session. Fails if the statement was canceled.
    pub(super) fn commit(&self) -> Result<()> {
        self.timer.check()?;
        self.cancellation.gate.pass()
    }

    pub(super) async fn execute(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        schema: SchemaRef,
    ) -> Result<Batches> {
        let plan = self.prepare_to_run(plan).await?;
        let batches = execute_stream(plan, self.task_context())?;
        Ok(batches.map(move |batch| relabel(&batch?, &schema)).boxed())
    }

    /// Writes all batches. Until the target is published, any error can still be retried.
    pub(super) async fn write(
        &self,
        target: Target,
        schema: SchemaRef,
        batches: Batches,
        has_emitted_rows: &mut bool,
    ) -> Result<AnswerStream> {
        if target.is_stdout() {
            self.runtime.check_unrestricted("write to the standard output of the process")?;
        }
        // Rows on stdout are the result, so no count follows them.
        let kind = if target.is_stdout() { AnswerKind::Done } else { AnswerKind::Rows };
        let mut batches = batches.peekable();
        if target.is_pipe() {
            // A pipe gets its header before the first row, after which there is no retry.
            if let Some(Err(error)) = std::pin::Pin::new(&mut batches).peek().await {
                return Err(error.clone());
            }
            *has_emitted_rows = true;
        }
        let target = target
            .with_resources(self.runtime.thread_count(), self.runtime.row_group_len_max_bytes());
        let written = target.write(schema, self, batches).await?;
        self.runtime.engine().flush_caches();
        Ok(AnswerStream::finished(written.schema(), kind, vec![written], self))
    }

    /// Starts the scan budget of a plan, and charges it with the scans of datasets.
    pub(super) fn check_scan(&self, plan: &Arc<dyn ExecutionPlan>) -> Result<()> {
        let max_bytes = self.runtime.settings().max_scan_bytes;
        self.scan_budget.start(max_bytes);
        if max_bytes.is_none() {
            return Ok(());
        }
        let graph = stages::split(plan, false);
        let scans = || graph.stages.iter().flat_map(|stage| &stage.scans);
        let len_bytes = scans().map(|scan| scan.len_bytes).sum();
        self.scan_budget.charge(len_bytes, scans().map(|scan| scan.file_count).sum())
    }

    /// Checks the scan limit of a plan, attaches progress reporting, and sends it to the cluster if
    /// there is one.
    async fn prepare_to_run(
        &self,
        physical: Arc<dyn ExecutionPlan>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        self.check_scan(&physical)?;
        let progress = RemoteProgress::default();
        self.cancellation.handle.watch(Some(Running {
            plan: Arc::clone(&physical),
            notes: self.notes.clone(),
            memory: Arc::clone(self.runtime.task_context().memory_pool()),
            started: self.started,
            remote: progress.clone(),
        }));
        self.remote.submit(physical, &self.notes, &progress).await
    }

    /// Runs a plan while its statement is being planned. Returns the batches of each partition.
    pub(super) async fn collect(
        &self,
        physical: Arc<dyn ExecutionPlan>,
    ) -> Result<Vec<Vec<RecordBatch>>> {
        // This is execution, so it does not count as planning time.
        let _paused = self.timer.pause();
        let plan = self.prepare_to_run(physical).await?;
        let batches = collect_partitioned(plan, self.task_context());
        self.cancellation.bounded(async { Ok(batches.await?) }).await
    }

    /// Starts a plan whose rows the statement itself consumes.
    pub(super) async fn stream_rows(&self, plan: Arc<dyn ExecutionPlan>) -> Result<Batches> {
        let _paused = self.timer.pause();
        let plan = self.prepare_to_run(plan).await?;
        let rows = execute_stream(plan, self.task_context())?;
        Ok(rows.map(|batch| batch.map_err(Error::from)).boxed())
    }
}
