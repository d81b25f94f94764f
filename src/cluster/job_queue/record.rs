//! The record of a queued job. It is stored as JSON and sent to clients as postcard, so both the
//! serialized names and the order of the fields are part of its format.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// What a client submits to the queue.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Submission {
    /// The statements.
    pub sql: String,
    /// The working directory, against which relative paths are resolved.
    #[serde(rename = "folder")]
    pub directory: PathBuf,
    /// The output file. By default the scheduler stores the result.
    pub output: Option<String>,
}

/// The state of a queued job.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum JobState {
    /// Waiting to start, or to be retried.
    Queued,
    /// Started by the scheduler.
    Running,
    /// Ended without an error.
    Done,
    /// Ended with an error, and will not be retried.
    Failed,
    /// Stopped by a user.
    Cancelled,
}

impl JobState {
    /// The name shown to the user.
    pub fn name(self) -> &'static str {
        match self {
            JobState::Queued => "queued",
            JobState::Running => "running",
            JobState::Done => "done",
            JobState::Failed => "failed",
            JobState::Cancelled => "cancelled",
        }
    }

    /// Whether the state is final.
    pub fn has_ended(self) -> bool {
        !matches!(self, JobState::Queued | JobState::Running)
    }
}

/// A job as it is stored: one JSON file in the queue's directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobRecord {
    /// The number by which users name the job.
    pub id: u64,
    /// What the job runs.
    pub submission: Submission,
    /// How far it has come.
    pub state: JobState,
    /// The number of times that it was started.
    pub attempt_count: u32,
    /// The notes and errors of the last attempt.
    #[serde(rename = "said")]
    pub messages: String,
    /// The submission time, in seconds since the Unix epoch.
    pub submitted: u64,
    /// The time at which it reached a final state.
    pub ended: Option<u64>,
}
