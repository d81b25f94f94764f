//! The state that outlives a task on an executor: storage, cached footers and the progress of jobs.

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

use crate::network::flight_actions::Activity;
use crate::network::tls::Key;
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

    /// Ends the long kernels of a job. Ballista cancels a task only between two batches.
    pub(crate) fn stop_kernels(&self, job: &str) {
        for task in self.jobs.lock().get(job).into_iter().flat_map(|job| &job.running) {
            task.stop.close_if_open();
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
    running: Vec<TaskHandles>,
    /// The totals of the finished tasks.
    rows_read: u64,
    bytes_read: u64,
}

#[derive(Debug)]
struct TaskHandles {
    /// They hold its scan counters.
    notes: Notes,
    /// Its kernels fail once this is closed.
    stop: Arc<CommitPoint>,
}

/// Counts a task as running until it is dropped.
#[derive(Debug)]
pub(crate) struct RunningTask {
    job: String,
    pub(crate) executor: Arc<ExecutorState>,
    notes: Notes,
}

impl RunningTask {
    pub(crate) fn new(
        job: String,
        executor: Arc<ExecutorState>,
        notes: Notes,
        stop: Arc<CommitPoint>,
    ) -> Self {
        let mut jobs = executor.jobs.lock();
        if jobs.len() >= TRACKED_JOBS_MAX {
            jobs.retain(|_, job| !job.running.is_empty());
        }
        jobs.entry(job.clone())
            .or_default()
            .running
            .push(TaskHandles { notes: notes.clone(), stop });
        drop(jobs);
        RunningTask { job, executor, notes }
    }
}

impl Drop for RunningTask {
    fn drop(&mut self) {
        if let Some(job) = self.executor.jobs.lock().get_mut(&self.job) {
            job.running.retain(|running| !running.notes.is_same(&self.notes));
            job.rows_read += load(&self.notes.counts().rows_read);
            job.bytes_read += load(&self.notes.counts().bytes_passed);
        }
    }
}
