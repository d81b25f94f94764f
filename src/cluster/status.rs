//! What `swath cluster status` shows. The names of the fields are those of its JSON output.

use serde::{Deserialize, Serialize};

/// The executors and the running statements of a cluster.
#[derive(Debug, Serialize, Deserialize)]
pub struct ClusterStatus {
    /// The version of the scheduler.
    pub version: String,
    /// Ordered by address.
    pub executors: Vec<ExecutorStatus>,
    /// The oldest first. A statement with subqueries may have several jobs.
    pub jobs: Vec<JobStatus>,
}

/// An executor that is registered with the scheduler.
#[derive(Debug, Serialize, Deserialize)]
pub struct ExecutorStatus {
    /// Its host and the port on which it serves data.
    pub address: String,
    /// The number of tasks that it runs concurrently.
    pub cores: u32,
    /// The time since its last heartbeat.
    pub heartbeat_age_seconds: Option<u64>,
    /// `None` if it does not answer.
    pub process: Option<ExecutorProcess>,
}

/// What an executor says about itself.
#[derive(Debug, Serialize, Deserialize)]
pub struct ExecutorProcess {
    /// Its name in error messages.
    pub name: String,
    /// Its version of swath.
    pub version: String,
    /// The limit of all its tasks together.
    pub memory_limit_bytes: Option<u64>,
    /// What the process holds, where the system tells.
    pub memory_used_bytes: Option<u64>,
    /// The number of its running tasks.
    pub task_count: usize,
}

/// A running job.
#[derive(Debug, Serialize, Deserialize)]
pub struct JobStatus {
    /// Its ID in the log of the scheduler.
    pub id: String,
    /// The start of its statement, without secrets. Empty in the first moments.
    pub statement: String,
    /// The time since it began.
    pub elapsed_seconds: f64,
    /// Ordered by ID.
    pub stages: Vec<StageProgress>,
}

/// The progress of a stage.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StageProgress {
    /// Its number within the job.
    pub id: usize,
    /// The number of its partitions, or 1 while it waits for its inputs.
    pub partition_count: usize,
    /// The number of completed partitions.
    pub done_count: usize,
}
