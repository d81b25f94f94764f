//! Runs the jobs of the queue as child processes, and decides whether a failed one is retried.

use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use swath_common::error::{Error, ErrorCode, ErrorKind, Result};
use swath_storage::object_store;
use swath_storage::sandbox::Sandbox;
use tokio::io::AsyncReadExt;

use super::idempotence::is_idempotent;
use super::{JobQueue, JobRecord, JobState, Submission, now};
use crate::client::Cluster;
use crate::network::key::Key;

/// The number of attempts of an idempotent job that fails with a data or cluster error.
const ATTEMPTS_MAX: u32 = 3;
/// The delay before a retry, multiplied by the number of attempts so far.
const RETRY_DELAY: Duration = Duration::from_secs(2);
/// How long a job that cannot be retried waits for an executor.
/// Limit (Cluster): Wait for an executor by a queued job that cannot be retried
const EXECUTOR_TIMEOUT: Duration = Duration::from_secs(30);
/// How often it checks.
const EXECUTOR_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Appended to the error of a failed job that is not idempotent.
const NOT_RETRIED_NOTE: &str = "\
    note: the job is not run again, because some of its writes may already have taken effect\n\
    hint: check the files and tables that it writes, then submit only the statements that \
    are missing\n\
    hint: to make an append safe to retry: COPY ... TO 'directory' (APPEND, BATCH 'name')\n";
/// How much of a job's standard error is stored.
const STDERR_MAX_BYTES: u64 = 64 * 1024;

/// The settings of the child processes that run jobs.
pub(crate) struct JobEnvironment {
    /// The address of the scheduler that owns the queue.
    pub(crate) scheduler: String,
    /// The directories that jobs may access.
    pub(crate) sandbox: Sandbox,
    pub(crate) key: Key,
    /// Whether the environment that jobs inherit may name a catalog.
    pub(crate) has_catalog: bool,
}

impl JobQueue {
    /// Runs queued jobs in the order of their IDs. Never returns.
    pub(crate) async fn run_queued(self: Arc<Self>, environment: JobEnvironment) {
        loop {
            let changed = self.changed.notified();
            let next = {
                let records = self.records.lock();
                records.values().find(|record| record.state == JobState::Queued).cloned()
            };
            let has_run = match next {
                Some(record) => self.run_job(record, &environment).await.is_ok(),
                None => false,
            };
            // If the record could not be saved, retry at the next submission or cancellation.
            if !has_run {
                changed.await;
            }
        }
    }

    async fn run_job(&self, record: JobRecord, environment: &JobEnvironment) -> Result<()> {
        let (sql, has_catalog) = (record.submission.sql.clone(), environment.has_catalog);
        let may_retry = tokio::task::spawn_blocking(move || is_idempotent(&sql, has_catalog))
            .await
            .unwrap_or(false);
        if !may_retry {
            if record.attempt_count > 0 {
                let messages = format!(
                    "error: the scheduler stopped before the job finished\n{NOT_RETRIED_NOTE}"
                );
                let (state, ended) = (JobState::Failed, Some(now()));
                let record = JobRecord { state, messages, ended, ..record };
                return self.save_unless_cancelled(record).map(drop);
            }
            // After the timeout the attempt itself reports what is wrong with the cluster.
            let executor = self.wait_for_executor(record.id, environment);
            let _ = tokio::time::timeout(EXECUTOR_TIMEOUT, executor).await;
        }
        let attempt_count = record.attempt_count + 1;
        let record = JobRecord { state: JobState::Running, attempt_count, ..record };
        if !self.save_unless_cancelled(record.clone())? {
            return Ok(());
        }
        let (code, mut messages) = match self.run_attempt(&record, environment).await {
            Ok(Some(ended)) => ended,
            // The cancellation has already been saved.
            Ok(None) => return Ok(()),
            Err(error) => (i32::from(error.kind().exit_code()), format!("error: {error}\n")),
        };
        let is_data_error = code == i32::from(ErrorKind::Data.exit_code());
        let state = match code {
            0 => JobState::Done,
            // Data and cluster errors may be transient.
            _ if is_data_error && may_retry && attempt_count < ATTEMPTS_MAX => JobState::Queued,
            _ => JobState::Failed,
        };
        if state == JobState::Failed && !may_retry {
            messages.push_str(NOT_RETRIED_NOTE);
        }
        if state == JobState::Queued {
            tokio::time::sleep(RETRY_DELAY * attempt_count).await;
        }
        let ended = state.has_ended().then(now);
        self.save_outcome(JobRecord { state, messages, ended, ..record }).await;
        Ok(())
    }

    /// Saves the state after an attempt, and retries while that fails, as on a full disk. Otherwise
    /// the job would count as running until the scheduler restarts.
    pub(super) async fn save_outcome(&self, record: JobRecord) {
        while self.save_unless_cancelled(record.clone()).is_err() && self.get(record.id).is_ok() {
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    /// Waits until an executor has joined or the job is cancelled, so that a job's only attempt is
    /// not spent on a cluster that is still starting.
    async fn wait_for_executor(&self, id: u64, environment: &JobEnvironment) {
        let Ok(cluster) = Cluster::new(&environment.scheduler) else { return };
        let cluster = cluster.with_key(environment.key.clone());
        while self.get(id).is_ok_and(|record| record.state == JobState::Queued) {
            if cluster.members().await.is_ok_and(|members| !members.is_empty()) {
                return;
            }
            tokio::time::sleep(EXECUTOR_POLL_INTERVAL).await;
        }
    }

    /// Runs one attempt. Returns its exit code and standard error, or `None` if it was canceled.
    async fn run_attempt(
        &self,
        record: &JobRecord,
        environment: &JobEnvironment,
    ) -> Result<Option<(i32, String)>> {
        let JobEnvironment { scheduler, sandbox, key, .. } = environment;
        let io_error = |error: std::io::Error| {
            Error::data(format!("cannot run the job: {error}")).with_code(ErrorCode::IoError)
        };
        let program = swath_common::command_line::new_process().map_err(io_error)?;
        let Submission { sql, directory, output } = &record.submission;
        if let Some(output) = output {
            let checked = match object_store::is_url(output) {
                true => sandbox.check_url(output),
                false => sandbox.check(&directory.join(output)),
            };
            if let Err(error) = checked {
                return Ok(Some((error.kind().exit_code().into(), format!("error: {error}\n"))));
            }
        }
        let mut command = tokio::process::Command::from(program);
        command.args(["--cluster", scheduler, "--until-stdin-ends", "--no-rc"]);
        match output {
            Some(output) => command.arg("-o").arg(output),
            None => command.arg("--rows-if-any").arg("-o").arg(self.reset_result(record.id)?),
        };
        for directory in sandbox.paths() {
            command.arg("--allow-dir").arg(directory);
        }
        if let Some(path) = key.path() {
            command.arg("--cluster-key").arg(path);
        }
        command
            .arg(format!("--command={sql}"))
            .current_dir(directory)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::piped());
        let mut child = command.spawn().map_err(io_error)?;
        // Closing stdin stops the child, and its job on the cluster.
        let stdin = child.stdin.take();
        let stderr = child.stderr.take();
        let messages = async move {
            let mut messages = Vec::new();
            if let Some(stderr) = stderr {
                let mut stderr = stderr;
                let _ = (&mut stderr).take(STDERR_MAX_BYTES).read_to_end(&mut messages).await;
                // Drain the rest, or the child would block on a full pipe.
                let _ = tokio::io::copy(&mut stderr, &mut tokio::io::sink()).await;
            }
            String::from_utf8_lossy(&messages).into_owned()
        };
        let ended = async { tokio::join!(child.wait(), messages) };
        let cancelled = async {
            loop {
                let changed = self.changed.notified();
                if self.get(record.id).is_ok_and(|current| current.state == JobState::Cancelled) {
                    return;
                }
                changed.await;
            }
        };
        tokio::pin!(ended);
        let (status, messages) = tokio::select! {
            ended = &mut ended => ended,
            () = cancelled => {
                drop(stdin);
                let _ = ended.await;
                return Ok(None);
            }
        };
        let code = status.map_err(io_error)?.code().unwrap_or(1);
        Ok(Some((code, messages)))
    }
}
