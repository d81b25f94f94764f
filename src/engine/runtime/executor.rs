//! The executor: runs the plans of one attempt at a statement under its limits, locally or on a
//! cluster, and decides whether the statement takes effect.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::datasource::memory::MemorySourceConfig;
use datafusion::datasource::source::DataSourceExec;
use datafusion::execution::TaskContext;
use datafusion::physical_plan::{ExecutionPlan, collect_partitioned, execute_stream};
use futures::{StreamExt, TryFutureExt, stream};
use swath_common::error::{Error, Result};
use swath_common::notes::{DoubtCheck, Notes};
use swath_common::relabel::relabel;
use swath_common::scan_budget::ScanBudget;
use swath_dataset::inspect::file_selection::FileSelection;
use swath_dataset::listing::StorageContext;
use swath_exec::explain::stages;
use swath_exec::progress::RemoteProgress;
use swath_exec::spool::SpoolWriter;
use swath_formats::parquet::InFlight;
use swath_functions::bounds::Bounds;
use swath_optimizer::trace;

use super::batches::Batches;
use super::borrowed_state::BorrowedState;
use super::cancel::Cancellation;
use super::direct;
use super::handle::{Handle, PlanRelease, Running, WatchedPlan};
use super::moment::Moment;
use super::planning_timeout::PlanningTimer;
use super::remote::Remote;
use super::sampling::announce_scans;
use super::session_runtime::SessionRuntime;

/// Keeps the data files of a catalog from being deleted.
pub(crate) trait CatalogLease: Send + Sync {
    /// Ends the lease early, so that the commit of its statement can delete the replaced files.
    fn release(&self);
}

/// The runtime state of one attempt. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Executor {
    pub(crate) runtime: Arc<SessionRuntime>,
    /// Where locations are looked up, in the transaction in which the statement has started.
    pub(crate) storage: StorageContext,
    pub(crate) cancellation: Cancellation,
    pub(crate) bounds: Bounds,
    pub(crate) scan_budget: Arc<ScanBudget>,
    pub(crate) timer: PlanningTimer,
    pub(crate) started: std::time::Instant,
    /// Where plans run.
    pub(crate) remote: Remote,
    pub(crate) notes: Notes,
    pub(crate) doubts: DoubtCheck,
    /// Which files are inspected, and whether scans have confirmed their layouts.
    pub(crate) files: FileSelection,
    pub(crate) in_flight: InFlight,
    pub(crate) moment: Moment,
    /// Set once rows have been written to a pipe, after which the statement cannot run again.
    pub(crate) has_emitted_rows: Arc<AtomicBool>,
    /// Keeps the data files of the catalog that the statement reads.
    pub(crate) catalog_lease: Option<Arc<dyn CatalogLease>>,
}

impl Executor {
    /// A local executor with its own notes and no time limit.
    pub(crate) fn new(runtime: &Arc<SessionRuntime>) -> Self {
        Executor {
            runtime: Arc::clone(runtime),
            storage: StorageContext {
                transaction: runtime
                    .transaction
                    .lock()
                    .as_ref()
                    .map(|it| it.for_statement(Default::default())),
                ..runtime.storage().clone()
            },
            cancellation: Cancellation::default(),
            bounds: runtime.bounds(),
            scan_budget: Arc::default(),
            timer: PlanningTimer::new(None, Handle::default()),
            started: std::time::Instant::now(),
            remote: Remote::default(),
            notes: Notes::default(),
            doubts: DoubtCheck::default(),
            files: FileSelection::default(),
            in_flight: InFlight::default(),
            moment: Moment::default(),
            has_emitted_rows: Arc::default(),
            catalog_lease: None,
        }
    }

    /// The state of the session, for binding and for evaluating expressions.
    pub(crate) fn borrow_state(&self) -> BorrowedState<'_> {
        self.runtime.borrow_state(&self.bounds)
    }

    /// What a plan of the statement is executed with. Copying the functions takes long, and a plan
    /// that only returns batches, or runs on the direct path, cannot need them.
    pub(crate) fn task_context(&self, plan: &Arc<dyn ExecutionPlan>) -> Arc<TaskContext> {
        let source = plan.downcast_ref::<DataSourceExec>().map(DataSourceExec::data_source);
        let has_functions =
            !direct::is_on() && !source.is_some_and(|source| source.is::<MemorySourceConfig>());
        let (bounds, budget) = (self.bounds.clone(), Arc::clone(&self.scan_budget));
        self.runtime.task_context_within(bounds, budget, has_functions)
    }

    /// A statement has up to four spools at once, beside the operators that fill them.
    pub(crate) fn new_spool(&self) -> SpoolWriter {
        SpoolWriter::new(&self.runtime.task_context(), self.runtime.memory_limit_bytes() / 32)
    }

    /// The point of no return for a change of the session. Fails if the statement was canceled.
    pub(crate) fn commit(&self) -> Result<()> {
        self.timer.check()?;
        self.cancellation.commit_point.pass()
    }

    pub(crate) async fn execute(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        schema: SchemaRef,
    ) -> Result<Batches> {
        Ok(self.start_plan(plan)?.map(move |batch| relabel(&batch?, &schema)).boxed())
    }

    fn start_plan(&self, plan: Arc<dyn ExecutionPlan>) -> Result<Batches> {
        let (plan, release) = self.prepare_to_run(plan)?;
        self.doubts.check()?;
        let batches = execute_stream(Arc::clone(&plan), self.task_context(&plan))?;
        // A scan can find a doubt at any time, also after the last row that it returns.
        let doubts = self.doubts.clone();
        let batches = batches.map(move |batch| {
            let _held = &release;
            let batch = batch.map_err(Error::from)?;
            doubts.check().map(|()| batch)
        });
        let doubts = self.doubts.clone();
        let end = std::iter::once_with(move || doubts.check().err().map(Err));
        Ok(batches.chain(stream::iter(end.flatten())).boxed())
    }

    /// The rows of a plan that a statement writes. It starts when the first of them is needed.
    pub(crate) fn execute_lazily(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        schema: SchemaRef,
    ) -> Batches {
        trace::record_operators(&plan);
        let executor = self.clone();
        async move { executor.execute(plan, schema).await }.try_flatten_stream().boxed()
    }

    /// Starts the scan budget of a plan, and charges it with the scans of datasets.
    pub(crate) fn check_scan(&self, plan: &Arc<dyn ExecutionPlan>) -> Result<()> {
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

    /// Checks the scan limit of a plan, and attaches progress reporting.
    pub(crate) fn watch(
        &self,
        physical: &Arc<dyn ExecutionPlan>,
        progress: &RemoteProgress,
    ) -> Result<PlanRelease> {
        self.check_scan(physical)?;
        self.doubts.start(&self.notes);
        announce_scans(physical, self);
        self.cancellation.handle.watch(Some(Running {
            plan: WatchedPlan::Live(Arc::clone(physical)),
            notes: self.notes.clone(),
            memory: self.runtime.memory_pool(),
            started: self.started,
            remote: progress.clone(),
        }));
        Ok(PlanRelease::new(&self.cancellation.handle, physical, self.runtime.engine()))
    }

    /// Watches a plan, and sends it to the cluster if there is one.
    fn prepare_to_run(
        &self,
        physical: Arc<dyn ExecutionPlan>,
    ) -> Result<(Arc<dyn ExecutionPlan>, PlanRelease)> {
        direct::require_bounded()?;
        let progress = RemoteProgress::default();
        let release = self.watch(&physical, &progress)?;
        Ok((self.remote.submit(physical, &self.runtime, &self.notes, &progress)?, release))
    }

    /// Runs a plan while its statement is being planned. Returns the batches of each partition.
    pub(crate) async fn collect(
        &self,
        physical: Arc<dyn ExecutionPlan>,
    ) -> Result<Vec<Vec<RecordBatch>>> {
        // This is execution, so it does not count as planning time.
        let _paused = self.timer.pause();
        let (plan, _release) = self.prepare_to_run(physical)?;
        let batches = collect_partitioned(Arc::clone(&plan), self.task_context(&plan));
        self.cancellation.bounded(async { Ok(batches.await?) }).await
    }

    /// Starts a plan whose rows the statement itself consumes.
    pub(crate) async fn stream_rows(&self, plan: Arc<dyn ExecutionPlan>) -> Result<Batches> {
        let _paused = self.timer.pause();
        self.start_plan(plan)
    }
}
