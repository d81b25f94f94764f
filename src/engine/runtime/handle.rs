//! The handle that cancels a statement and reports its progress.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use datafusion::execution::memory_pool::MemoryPool;
use datafusion::physical_plan::ExecutionPlan;
use parking_lot::Mutex;
use swath_common::notes::Notes;
use swath_exec::progress::{Progress, RemoteProgress};
use swath_exec::stage_graph::StageGraph;
use tokio::sync::watch;

use super::allocations::Account;
use super::shared::Inner;

/// The longest that a handle keeps a plan that has ended. Most handles are dropped sooner, and then their
/// metrics need not be collected.
const RELEASE_DELAY: Duration = Duration::from_millis(20);

/// Cancels a statement and reports its progress, from any thread. Cheap to clone.
///
/// A canceled handle stays canceled. Dropping an unfinished stream or future cancels its handle.
#[derive(Clone)]
pub struct Handle(Arc<HandleState>);

struct HandleState {
    stop: watch::Sender<bool>,
    /// The value of `stop` without its lock, for a caller that asks for each row.
    is_cancelled: AtomicBool,
    running: Mutex<Option<Running>>,
    /// The `refused_bytes` of each account, which close when its last task has ended.
    accounts: Mutex<Vec<watch::Receiver<Option<usize>>>>,
    step: Mutex<Option<String>>,
    text_width: OnceLock<usize>,
    output_file: OnceLock<OutputPath>,
}

/// The file to which the caller writes the result.
pub(crate) struct OutputPath {
    pub(crate) path: PathBuf,
    /// Whether it gets the rows only if the statement succeeds.
    pub(crate) is_atomic: bool,
}

/// The source of a statement's progress.
pub(crate) struct Running {
    pub(crate) plan: WatchedPlan,
    pub(crate) notes: Notes,
    pub(crate) memory: Arc<dyn MemoryPool>,
    pub(crate) started: Instant,
    /// Its progress, if it runs on a cluster.
    pub(crate) remote: RemoteProgress,
}

pub(crate) enum WatchedPlan {
    Live(Arc<dyn ExecutionPlan>),
    Ended(StageGraph),
}

impl WatchedPlan {
    fn stages(&self) -> StageGraph {
        match self {
            WatchedPlan::Live(plan) => swath_exec::explain::stages::split(plan, true),
            WatchedPlan::Ended(stages) => stages.clone(),
        }
    }
}

/// Dropping it makes a handle replace a plan by its last metrics. Operators such as joins own the
/// tasks that compute their shared input, so those run for as long as the plan exists.
pub(crate) struct PlanRelease {
    plan: EndedPlan,
    engine: Arc<Inner>,
}

#[derive(Debug, Clone)]
struct EndedPlan {
    handle: Weak<HandleState>,
    plan: Weak<dyn ExecutionPlan>,
    pool: tokio::runtime::Handle,
}

/// The plans of an engine that wait for their release. They share one timer, because starting it
/// wakes a thread.
#[derive(Debug, Clone, Default)]
pub(crate) struct EndedPlans(Arc<Mutex<Vec<EndedPlan>>>);

impl PlanRelease {
    pub(crate) fn new(handle: &Handle, plan: &Arc<dyn ExecutionPlan>, engine: &Arc<Inner>) -> Self {
        let plan = EndedPlan {
            handle: Arc::downgrade(&handle.0),
            plan: Arc::downgrade(plan),
            pool: tokio::runtime::Handle::current(),
        };
        PlanRelease { plan, engine: Arc::clone(engine) }
    }
}

impl Drop for PlanRelease {
    fn drop(&mut self) {
        let mut waiting = self.engine.ended_plans.0.lock();
        waiting.push(self.plan.clone());
        if waiting.len() == 1 {
            drop(self.engine.workers.wait(self.engine.ended_plans.clone().release_soon()));
        }
    }
}

impl EndedPlans {
    async fn release_soon(self) {
        tokio::time::sleep(RELEASE_DELAY).await;
        let waiting = std::mem::take(&mut *self.0.lock());
        for EndedPlan { handle, plan, pool } in waiting {
            if plan.strong_count() > 0
                && let Some(handle) = handle.upgrade()
            {
                drop(pool.spawn_blocking(move || release_plan(&handle, &plan)));
            }
        }
    }
}

fn release_plan(handle: &HandleState, ended: &Weak<dyn ExecutionPlan>) {
    // This keeps the plan until the lock is released, because freeing it may take long.
    let Some(ended) = ended.upgrade() else { return };
    let mut running = handle.running.lock();
    if let Some(running) = running.as_mut()
        && matches!(&running.plan, WatchedPlan::Live(plan) if Arc::ptr_eq(plan, &ended))
    {
        running.plan = WatchedPlan::Ended(running.plan.stages());
    }
}

impl Default for Handle {
    fn default() -> Self {
        Handle(Arc::new(HandleState {
            is_cancelled: AtomicBool::new(false),
            stop: watch::Sender::new(false),
            running: Mutex::default(),
            accounts: Mutex::default(),
            step: Mutex::default(),
            text_width: OnceLock::new(),
            output_file: OnceLock::new(),
        }))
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
        self.0.is_cancelled.store(true, Ordering::Relaxed);
        self.0.stop.send_replace(true);
    }

    /// Sets the width of the terminal that will show the plan of an EXPLAIN.
    #[doc(hidden)]
    pub fn set_text_width(&self, width: usize) {
        self.0.text_width.get_or_init(|| width);
    }

    pub(crate) fn text_width(&self) -> Option<usize> {
        self.0.text_width.get().copied()
    }

    /// Names the file that the caller writes the result to. The statement then fails where a COPY
    /// to that file would. If the file `is_atomic`, the caller must restart the statement after an
    /// error, as far as [`crate::Restart`] allows.
    #[doc(hidden)]
    pub fn set_output_file(&self, path: &Path, is_atomic: bool) {
        self.0.output_file.get_or_init(|| OutputPath { path: path.to_path_buf(), is_atomic });
    }

    pub(crate) fn output_file(&self) -> Option<&OutputPath> {
        self.0.output_file.get()
    }

    /// Whether [`Handle::cancel`] has been called.
    pub fn is_cancelled(&self) -> bool {
        self.0.is_cancelled.load(Ordering::Relaxed)
    }

    /// Whether a task of the statement still exists. One that ignores its cancellation can outlive
    /// the error that the statement has returned.
    pub fn has_running_tasks(&self) -> bool {
        self.0.accounts.lock().iter().any(is_running)
    }

    /// Waits until [`Handle::has_running_tasks`] is false.
    pub async fn wait_for_tasks(&self) {
        let running = || self.0.accounts.lock().iter().find(|it| is_running(it)).cloned();
        while let Some(mut account) = running() {
            let _ = account.wait_for(Option::is_some).await;
        }
    }

    pub(crate) fn add_account(&self, account: &Account) {
        let mut accounts = self.0.accounts.lock();
        accounts.retain(is_running);
        accounts.push(account.refused_bytes.subscribe());
    }

    /// The stages of the statement's plan with their metrics so far, or `None` before it is
    /// planned.
    pub fn stages(&self) -> Option<StageGraph> {
        let running = self.0.running.lock();
        running.as_ref().map(|running| running.plan.stages())
    }

    /// The progress of the statement, or `None` before it is planned or if it has no plan.
    pub fn progress(&self) -> Option<Progress> {
        let running = self.0.running.lock();
        let running = running.as_ref()?;
        let graph = running.plan.stages();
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
        running.remote.merge_into(&mut progress);
        Some(progress)
    }

    /// What [`Handle::progress`] is about, such as `table 2 of 9: orders`.
    #[doc(hidden)]
    pub fn step(&self) -> Option<String> {
        self.0.step.lock().clone()
    }

    pub(crate) fn set_step(&self, step: Option<String>) {
        *self.0.step.lock() = step;
    }

    /// Sets the source of progress from now on.
    pub(crate) fn watch(&self, running: Option<Running>) {
        *self.0.running.lock() = running;
    }

    /// Waits until the statement is canceled.
    pub(crate) async fn cancelled(&self) {
        let mut receiver = self.0.stop.subscribe();
        if receiver.wait_for(|cancelled| *cancelled).await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

/// Whether an account still has tasks. The thread of a refused allocation sleeps forever, so it
/// does not count.
fn is_running(refused_bytes: &watch::Receiver<Option<usize>>) -> bool {
    let is_open = refused_bytes.has_changed().is_ok();
    is_open && refused_bytes.borrow().is_none()
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn the_wait_ends_when_each_account_is_dropped_or_refused() {
        let handle = Handle::default();
        let [dropped, refused] = [(); 2].map(|()| Account::default());
        handle.add_account(&dropped);
        handle.add_account(&refused);
        let mut wait = Box::pin(handle.wait_for_tasks());
        assert_eq!(wait.as_mut().now_or_never(), None);

        drop(dropped);
        assert!(handle.has_running_tasks());
        assert_eq!(wait.as_mut().now_or_never(), None);

        refused.refused_bytes.send_replace(Some(1));
        assert!(!handle.has_running_tasks());
        assert_eq!(wait.now_or_never(), Some(()));
    }
}
