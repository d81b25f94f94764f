//! Job monitoring: status polling, progress, and stall detection.
//!
//! Ballista loses a task or its status if a poll fails, and then never finishes the job. A job that
//! makes no progress while no executor works on it fails with a transient error, unless it is
//! waiting for other jobs.

use std::time::{Duration, Instant};

use ballista_core::serde::protobuf::job_status::Status as JobStatus;
use ballista_core::serde::protobuf::{GetJobStatusParams, PartitionLocation};
use swath_common::error::{Error, ErrorCode, Result};
use swath_exec::progress::RemoteProgress;

use super::errors::job_error;
use super::job::Job;
use super::{Cluster, POLL_INTERVAL_MAX};
use crate::network::flight_actions::{ActionRequest, ActionResponse, Activity};
use crate::status::StageProgress;

/// The first interval between two status requests.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(4);
/// How long the scheduler may be unreachable before the statement fails.
const UNREACHABLE_TIMEOUT: Duration = Duration::from_secs(30);
/// The time without progress after which the client checks whether any task is running.
const STALL_TIMEOUT: Duration = Duration::from_secs(5);
/// The interval between two requests for the scan progress of the executors.
const SCAN_POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long a statement waits for executors when all of them are gone.
const NO_EXECUTORS_TIMEOUT: Duration = Duration::from_secs(30);

impl Job {
    pub(super) async fn wait_until_finished(
        &mut self,
        progress: &RemoteProgress,
    ) -> Result<Vec<PartitionLocation>> {
        let mut interval = POLL_INTERVAL_MIN;
        let mut unreachable_since: Option<Instant> = None;
        let started = Instant::now();
        let mut last_update = started;
        let mut detector = StallDetector::new();
        loop {
            let polled = Instant::now();
            let is_long = started.elapsed() > POLL_INTERVAL_MAX;
            let statement = if is_long { self.cluster.label.text() } else { "" }.to_string();
            let request = ActionRequest::AwaitEnd { job: self.id.clone(), statement };
            // If the scheduler cannot be reached, the next request says so.
            let _ = self.cluster.ask_scheduler(request).await;
            let status = match self.cluster.scheduler().await {
                Ok(mut scheduler) => {
                    let params = GetJobStatusParams { job_id: self.id.clone() };
                    let status = scheduler.get_job_status(params).await;
                    status.map_err(|status| self.cluster.reset_and_map_error(&status))
                }
                Err(error) => Err(error),
            };
            match status {
                Err(error) => {
                    let since = *unreachable_since.get_or_insert_with(Instant::now);
                    if since.elapsed() > UNREACHABLE_TIMEOUT {
                        self.cancel_on_drop = false;
                        return Err(error);
                    }
                }
                Ok(status) => {
                    let was_unreachable = unreachable_since.take().is_some();
                    match status.into_inner().status.and_then(|status| status.status) {
                        Some(JobStatus::Successful(job)) => return Ok(job.partition_location),
                        Some(JobStatus::Failed(job)) => {
                            self.cancel_on_drop = false;
                            return Err(job_error(&job.error));
                        }
                        // A restarted scheduler does not know the job.
                        None if was_unreachable || interval == POLL_INTERVAL_MAX => {
                            self.cancel_on_drop = false;
                            return Err(Error::data("the scheduler no longer knows the job")
                                .with_code(ErrorCode::ConnectionFailure)
                                .hint("the scheduler was restarted; run the statement again")
                                .transient());
                        }
                        Some(JobStatus::Running(_))
                            if last_update.elapsed() > POLL_INTERVAL_MAX =>
                        {
                            last_update = Instant::now();
                            self.update_progress(&mut detector, progress).await?;
                        }
                        _ => {}
                    }
                }
            }
            tokio::time::sleep(interval.saturating_sub(polled.elapsed())).await;
            // Polling delays a statement by a small fraction of its time.
            interval = (started.elapsed() / 32).clamp(POLL_INTERVAL_MIN, POLL_INTERVAL_MAX);
        }
    }

    /// Updates the displayed progress, and fails if the job has stalled.
    async fn update_progress(
        &self,
        detector: &mut StallDetector,
        progress: &RemoteProgress,
    ) -> Result<()> {
        let request = ActionRequest::Progress(self.id.clone());
        let Ok(ActionResponse::Progress(stages)) = self.cluster.ask_scheduler(request).await else {
            return Ok(());
        };
        if detector.is_stalled(&self.cluster, &self.id, &stages).await? {
            return Err(Error::data("the job has stalled on the cluster")
                .with_code(ErrorCode::ConnectionFailure)
                .hint("a connection of an executor was lost; run the statement again")
                .transient());
        }
        progress.set(stages.iter().map(|stage| (stage.done_count, stage.partition_count)));
        if detector.scans_polled_at.elapsed() > SCAN_POLL_INTERVAL {
            detector.scans_polled_at = Instant::now();
            let Ok(members) = self.cluster.fetch_executors().await else { return Ok(()) };
            let request = ActionRequest::Activity(Some(self.id.clone()));
            let responses = self.cluster.ask_executors(&members, &request).await;
            let activity = responses.iter().filter_map(|response| match response {
                ActionResponse::Activity(activity) => Some(activity),
                _ => None,
            });
            let (rows, bytes) = activity.fold((0, 0), |(rows, bytes), activity| {
                (rows + activity.rows_read, bytes + activity.bytes_read)
            });
            progress.set_read(rows, bytes);
        }
        Ok(())
    }
}

/// Detects a job that no executor works on.
struct StallDetector {
    stages: Vec<StageProgress>,
    since: Instant,
    /// Whether the last check found the job idle.
    was_idle: bool,
    /// When the executors were last asked for their scan progress.
    scans_polled_at: Instant,
    /// When the cluster was last known to have executors.
    executors_seen_at: Instant,
}

impl StallDetector {
    fn new() -> Self {
        let now = Instant::now();
        StallDetector {
            stages: Vec::new(),
            since: now,
            was_idle: false,
            scans_polled_at: now,
            executors_seen_at: now,
        }
    }

    /// Whether, twice in a row, the job has made no progress and has no task although an executor
    /// is idle.
    async fn is_stalled(
        &mut self,
        cluster: &Cluster,
        job: &str,
        stages: &[StageProgress],
    ) -> Result<bool> {
        if self.stages != stages {
            self.stages = stages.to_vec();
            (self.since, self.was_idle) = (Instant::now(), false);
            self.executors_seen_at = self.since;
        }
        if self.since.elapsed() < STALL_TIMEOUT {
            return Ok(false);
        }
        self.since = Instant::now();
        let members = cluster.fetch_executors().await?;
        let has_tasks = |response: &ActionResponse| {
            matches!(response, ActionResponse::Activity(Activity { task_count: 1.., .. }))
        };
        let job_activity =
            cluster.ask_executors(&members, &ActionRequest::Activity(Some(job.to_string()))).await;
        let total_activity = cluster.ask_executors(&members, &ActionRequest::Activity(None)).await;
        let is_queued = !total_activity.is_empty() && total_activity.iter().all(has_tasks);
        // The scheduler will give the tasks of a silent executor to others.
        let has_silent = job_activity.len() < members.len();
        let is_busy = has_silent || is_queued || job_activity.iter().any(has_tasks);
        let was_idle = std::mem::replace(&mut self.was_idle, !is_busy);
        if !members.is_empty() {
            self.executors_seen_at = Instant::now();
        } else if self.executors_seen_at.elapsed() > NO_EXECUTORS_TIMEOUT {
            return Err(Error::data("the cluster has no executors left")
                .with_code(ErrorCode::ConnectionFailure)
                .hint("to start one: swath executor --scheduler HOST:PORT"));
        }
        // Without executors the job is not stalled: the scheduler waits for new ones.
        Ok(was_idle && !is_busy && !members.is_empty())
    }
}
