//! Job monitoring: status polling, progress, and stall detection.
//!
//! Ballista can lose a task together with its executor and then never finish the job. A job that
//! makes no progress while no executor works on it fails with a transient error, unless it is
//! waiting for other jobs.

use std::time::{Duration, Instant};

use ballista_core::serde::protobuf::job_status::Status as JobStatus;
use ballista_core::serde::protobuf::{GetJobStatusParams, PartitionLocation};

use super::errors::job_error;
use super::job::Job;
use super::{Cluster, POLL_LAST};
use crate::cluster::flight_actions::{Answer, Busy, Question, StageProgress};
use crate::common::error::{Error, ErrorCode, Result};
use crate::exec::progress::RemoteProgress;

/// The first interval between two status requests.
const POLL_FIRST: Duration = Duration::from_millis(4);
/// How long a scheduler may be away before the statement is given up.
const AWAY_MAX: Duration = Duration::from_secs(30);
/// Nothing happens to a job for this long: is it still worked at?
const STALL_TIMEOUT: Duration = Duration::from_secs(5);
/// How long executors may take to register anew.
const RECOUNT_WAIT: Duration = Duration::from_secs(3);
/// How often executors are asked what they have read.
const READ_POLL: Duration = Duration::from_millis(500);
/// How long a statement waits for executors when all of them are gone.
const MEMBERS_WAIT: Duration = Duration::from_secs(30);

impl Job {
    pub(super) async fn wait_until_finished(
        &mut self,
        elsewhere: &RemoteProgress,
    ) -> Result<Vec<PartitionLocation>> {
        let mut pause = POLL_FIRST;
        let mut away_since: Option<Instant> = None;
        let started = Instant::now();
        let mut asked = started;
        let mut still = StallDetector::new();
        loop {
            let polled = Instant::now();
            // An older scheduler rejects this request, and is only polled.
            let _ = self.cluster.ask_scheduler(Question::AwaitEnd(self.id.clone())).await;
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
                    let since = *away_since.get_or_insert_with(Instant::now);
                    if since.elapsed() > AWAY_MAX {
                        self.is_open = false;
                        return Err(error);
                    }
                }
                Ok(status) => {
                    let was_away = away_since.take().is_some();
                    match status.into_inner().status.and_then(|status| status.status) {
                        Some(JobStatus::Successful(job)) => return Ok(job.partition_location),
                        Some(JobStatus::Failed(job)) => {
                            self.is_open = false;
                            return Err(job_error(&job.error));
                        }
                        // A scheduler that was started anew knows nothing of the job.
                        None if was_away || pause == POLL_LAST => {
                            self.is_open = false;
                            return Err(Error::data("the scheduler no longer knows the job")
                                .with_code(ErrorCode::ConnectionFailure)
                                .hint("the scheduler was restarted; run the statement again")
                                .transient());
                        }
                        Some(JobStatus::Running(_)) if asked.elapsed() > POLL_LAST => {
                            asked = Instant::now();
                            self.follow(&mut still, elsewhere).await?;
                        }
                        _ => {}
                    }
                }
            }
            tokio::time::sleep(pause.saturating_sub(polled.elapsed())).await;
            // Polling delays a statement by a small fraction of its time.
            pause = (started.elapsed() / 32).clamp(POLL_FIRST, POLL_LAST);
        }
    }

    /// Learns how far the job has come, and gives it up where nobody works at it.
    async fn follow(&self, still: &mut StallDetector, elsewhere: &RemoteProgress) -> Result<()> {
        let question = Question::Progress(self.id.clone());
        let Ok(Answer::Progress(stages)) = self.cluster.ask_scheduler(question).await else {
            return Ok(());
        };
        if still.is_stuck(&self.cluster, &self.id, &stages).await? {
            self.cluster.ask_scheduler(Question::Recount).await?;
            tokio::time::sleep(RECOUNT_WAIT).await;
            return Err(Error::data("the job has stalled on the cluster")
                .with_code(ErrorCode::ConnectionFailure)
                .hint("executors were lost; run the statement again")
                .transient());
        }
        elsewhere.set(stages.iter().map(|stage| (stage.done_count, stage.partition_count)));
        if still.read_at.elapsed() > READ_POLL {
            still.read_at = Instant::now();
            let Ok(members) = self.cluster.members_now().await else { return Ok(()) };
            let question = Question::Busy(Some(self.id.clone()));
            let answers = self.cluster.ask_members(&members, &question).await;
            let busy = answers.iter().filter_map(|answer| match answer {
                Answer::Busy(busy) => Some(busy),
                _ => None,
            });
            let (rows, bytes) = busy.fold((0, 0), |(rows, bytes), busy| {
                (rows + busy.rows_read, bytes + busy.bytes_read)
            });
            elsewhere.set_read(rows, bytes);
        }
        Ok(())
    }
}

/// Watches for a job that nobody works at: where executors are lost, Ballista may lose a task, too.
struct StallDetector {
    stages: Vec<StageProgress>,
    since: Instant,
    /// Whether nobody worked at it when it was last looked at.
    was_idle: bool,
    /// When executors were asked what they have read.
    read_at: Instant,
    /// When there were executors.
    has_members_at: Instant,
}

impl StallDetector {
    fn new() -> Self {
        let now = Instant::now();
        StallDetector {
            stages: Vec::new(),
            since: now,
            was_idle: false,
            read_at: now,
            has_members_at: now,
        }
    }

    /// Whether, twice in a row, the job has made no progress and has no task although an executor
    /// is idle.
    async fn is_stuck(
        &mut self,
        cluster: &Cluster,
        job: &str,
        stages: &[StageProgress],
    ) -> Result<bool> {
        if self.stages != stages {
            self.stages = stages.to_vec();
            (self.since, self.was_idle) = (Instant::now(), false);
            self.has_members_at = self.since;
        }
        if self.since.elapsed() < STALL_TIMEOUT {
            return Ok(false);
        }
        self.since = Instant::now();
        let members = cluster.members_now().await?;
        let has_tasks =
            |answer: &Answer| matches!(answer, Answer::Busy(Busy { task_count: 1.., .. }));
        let of_job = cluster.ask_members(&members, &Question::Busy(Some(job.to_string()))).await;
        let of_all_jobs = cluster.ask_members(&members, &Question::Busy(None)).await;
        let is_queued = !of_all_jobs.is_empty() && of_all_jobs.iter().all(has_tasks);
        let is_busy = is_queued || of_job.iter().any(has_tasks);
        let was_idle = std::mem::replace(&mut self.was_idle, !is_busy);
        if !members.is_empty() {
            self.has_members_at = Instant::now();
        } else if self.has_members_at.elapsed() > MEMBERS_WAIT {
            return Err(Error::data("the cluster has no executors left")
                .with_code(ErrorCode::ConnectionFailure)
                .hint("to start one: swath executor --scheduler HOST:PORT"));
        }
        // Without executors the scheduler waits for some, and then gives the job up, or does not.
        Ok(was_idle && !is_busy && !members.is_empty())
    }
}
