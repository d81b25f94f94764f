//! The state that outlives a task on an executor: storage, cached footers and the running tasks.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use swath_common::commit_point::CommitPoint;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::notes::Notes;
use swath_common::platform::usage::resident_bytes;
use swath_dataset::listing::StorageContext;
use swath_formats::parquet::FooterCache;
use tokio::sync::{Notify, watch};

use super::task_errors::Stop;
use crate::network::flight_actions::{Activity, TaskName};
use crate::network::key::Key;
use crate::network::version::VERSION;
use crate::status::ExecutorProcess;

/// Once this many jobs are tracked, those without running tasks are evicted.
const TRACKED_JOBS_MAX: usize = 64;

/// The state that all tasks of an executor share.
#[derive(Debug, Default)]
pub(crate) struct ExecutorState {
    /// The name of the executor in error messages.
    pub(crate) name: String,
    pub(crate) storage: StorageContext,
    /// The locations that tasks may write to, if there are any.
    pub(crate) writable: Option<StorageContext>,
    pub(crate) footers: FooterCache,
    pub(crate) key: Key,
    pub(crate) cores: usize,
    /// The memory limit of all tasks together.
    pub(crate) memory_bytes: Option<usize>,
    /// The progress of each job, by job ID.
    pub(crate) jobs: Mutex<BTreeMap<String, JobProgress>>,
    /// Makes the executor report its finished tasks and ask for new ones.
    pub(crate) poll_now: Arc<Notify>,
    /// Wakes the watchdog, which rests while there is no task.
    pub(crate) task_started: Notify,
}

impl ExecutorState {
    /// # Errors
    /// When the executor refuses all writes.
    pub(crate) fn writable(&self) -> Result<&StorageContext> {
        self.writable.as_ref().ok_or_else(|| {
            Error::data(format!("executor {} does not allow writes", self.name))
                .with_code(ErrorCode::InsufficientPrivilege)
                .hint("start all executors with the same --allow-write locations")
        })
    }

    /// The memory for the buffers of one partition's writer, and likewise for its row groups.
    pub(crate) fn writer_memory_bytes(&self) -> usize {
        let limit = self.memory_bytes.unwrap_or_else(swath_exec::resources::default_memory_bytes);
        (limit / (8 * self.cores.max(1))).max(1 << 20)
    }

    pub(crate) fn describe(&self) -> ExecutorProcess {
        ExecutorProcess {
            name: self.name.clone(),
            version: VERSION.to_string(),
            memory_limit_bytes: self.memory_bytes.map(|bytes| bytes as u64),
            memory_used_bytes: resident_bytes().map(|bytes| bytes as u64),
            task_count: self.activity(None).task_count,
        }
    }

    /// The running tasks that have not been told to stop, each with the ID of its files.
    pub(crate) fn tasks(&self) -> Vec<(u64, TaskName)> {
        let jobs = self.jobs.lock();
        let tasks = jobs.values().flat_map(|job| &job.running);
        let tasks = tasks.filter(|task| task.stop.borrow().is_none());
        tasks.map(|task| (task.file_id, task.name.clone())).collect()
    }

    /// Stops the tasks that are selected by the ID of their files.
    pub(crate) fn stop_tasks(&self, is_selected: impl Fn(u64) -> bool, reason: &Stop) {
        let jobs = self.jobs.lock();
        for task in jobs.values().flat_map(|job| &job.running) {
            if is_selected(task.file_id) {
                task.request_stop(reason);
            }
        }
    }

    /// The activity of this executor, for one job or for all.
    pub(crate) fn activity(&self, job: Option<&str>) -> Activity {
        let jobs = self.jobs.lock();
        let selected = jobs.iter().filter(|(id, _)| job.is_none_or(|job| job == id.as_str()));
        let mut activity = Activity::default();
        for (_, JobProgress { running, rows_read, bytes_read }) in selected {
            let counts = || running.iter().map(|task| task.notes.counts());
            activity.task_count += running.len();
            activity.rows_read +=
                rows_read + counts().map(|counts| load(&counts.rows_read)).sum::<u64>();
            activity.bytes_read +=
                bytes_read + counts().map(|counts| load(&counts.bytes_passed)).sum::<u64>();
        }
        activity
    }
}

fn load(count: &AtomicU64) -> u64 {
    count.load(Ordering::Relaxed)
}

/// The progress of one job on this executor.
#[derive(Debug, Default)]
pub(crate) struct JobProgress {
    running: Vec<Arc<TaskHandles>>,
    /// The totals of the finished tasks.
    rows_read: u64,
    bytes_read: u64,
}

#[derive(Debug)]
pub(crate) struct TaskHandles {
    pub(crate) name: TaskName,
    /// Names its shuffle files. It is random, so no two attempts of a stage have a file in common.
    pub(crate) file_id: u64,
    /// They hold its scan counters.
    pub(crate) notes: Notes,
    /// Its long kernels fail once this is closed.
    kernels: Arc<CommitPoint>,
    pub(crate) stop: watch::Sender<Option<Stop>>,
}

impl TaskHandles {
    fn request_stop(&self, reason: &Stop) {
        self.stop.send_modify(|first| {
            first.get_or_insert_with(|| reason.clone());
        });
        self.kernels.close_if_open();
    }
}

/// Counts a task as running until it is dropped.
#[derive(Debug)]
pub(crate) struct RunningTask {
    pub(crate) handles: Arc<TaskHandles>,
    executor: Arc<ExecutorState>,
}

impl RunningTask {
    pub(crate) fn new(
        name: TaskName,
        executor: Arc<ExecutorState>,
        kernels: Arc<CommitPoint>,
    ) -> Self {
        let handles = Arc::new(TaskHandles {
            name,
            file_id: rand::random::<u64>() as usize as u64,
            notes: Notes::default(),
            kernels,
            stop: watch::Sender::default(),
        });
        let mut jobs = executor.jobs.lock();
        if jobs.len() >= TRACKED_JOBS_MAX {
            jobs.retain(|_, job| !job.running.is_empty());
        }
        let running = &mut jobs.entry(handles.name.job.clone()).or_default().running;
        // The scheduler cannot tell a task of an earlier attempt from this one.
        for earlier in running.iter().filter(|task| task.name == handles.name) {
            earlier.request_stop(&Stop::Canceled);
        }
        running.push(Arc::clone(&handles));
        drop(jobs);
        executor.task_started.notify_one();
        RunningTask { handles, executor }
    }
}

impl Drop for RunningTask {
    fn drop(&mut self) {
        let task = &self.handles;
        if let Some(job) = self.executor.jobs.lock().get_mut(&task.name.job) {
            job.running.retain(|running| !Arc::ptr_eq(running, task));
            job.rows_read += load(&task.notes.counts().rows_read);
            job.bytes_read += load(&task.notes.counts().bytes_passed);
        }
        self.executor.poll_now.notify_one();
    }
}
