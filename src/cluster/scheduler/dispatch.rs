//! What Ballista's pull scheduling leaves to us. Executors poll for tasks and report their own free
//! cores, so the scheduler cannot lose count of them, and never has to connect to an executor.
//!
//! Besides polling, each executor keeps one `Watch` request open. That is its heartbeat, wakes it
//! when there are tasks, and tells it which of its tasks to cancel.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use ballista_core::serde::protobuf::failed_task::FailedReason;
use ballista_core::serde::protobuf::scheduler_grpc_server::SchedulerGrpc;
use ballista_core::serde::protobuf::task_status::Status as TaskState;
use ballista_core::serde::protobuf::{PollWorkParams, PollWorkResult, TaskDefinition, TaskStatus};
use ballista_scheduler::state::execution_stage::ExecutionStage;
use parking_lot::Mutex;
use swath_common::error::Error;
use tokio::sync::watch;
use tonic::{Request, Response, Status};

use super::supervisor::log;
use super::{Scheduler, stale_outputs};
use crate::network::flight_actions::{Changes, TaskName, Watch};

/// How long a `Watch` request stays open if nothing happens.
const WATCH_TIMEOUT: Duration = Duration::from_secs(1);

/// Counts the events after which executors must poll again or check their tasks.
#[derive(Debug, Clone, Default)]
pub(super) struct Events(watch::Sender<u64>);

impl Events {
    pub(super) fn announce(&self) {
        self.0.send_modify(|count| *count += 1);
    }
}

pub(super) struct Dispatch {
    scheduler: Scheduler,
    events: Events,
    /// For each job, the executors on which a task has failed for a fault of the machine.
    faulty: Mutex<HashMap<String, HashSet<String>>>,
}

impl Dispatch {
    pub(super) fn new(scheduler: Scheduler, events: Events) -> Self {
        Dispatch { scheduler, events, faulty: Mutex::default() }
    }

    pub(super) async fn poll_work(
        &self,
        mut request: Request<PollWorkParams>,
    ) -> Result<Response<PollWorkResult>, Status> {
        let poll = request.get_mut();
        let executor = poll.metadata.as_ref().map(|it| it.id.clone()).unwrap_or_default();
        for status in &poll.task_status {
            self.record_fault(&executor, status);
        }
        if self.must_sit_out(&executor).await {
            poll.num_free_vcores = 0;
        }
        let mut response = self.scheduler.poll_work(request).await?;
        let tasks = &mut response.get_mut().tasks;
        if !tasks.is_empty() {
            self.check_new_tasks(tasks).await?;
        }
        Ok(response)
    }

    fn record_fault(&self, executor: &str, status: &TaskStatus) {
        if let Some(TaskState::Failed(failure)) = &status.status
            && matches!(failure.failed_reason, Some(FailedReason::IoError(_)))
            && let Some(error) = Error::from_token(&failure.error)
            && self.faulty.lock().entry(status.job_id.clone()).or_default().insert(executor.into())
        {
            log(&format!("a task of job {} is tried again: {}", status.job_id, error.message()));
        }
    }

    /// An executor with a fault gets no tasks until that job ends, unless all have one. It fails
    /// quickly, so it would otherwise use up the attempts of a task while the others are busy.
    async fn must_sit_out(&self, executor: &str) -> bool {
        if self.faulty.lock().is_empty() {
            return false;
        }
        let state = &self.scheduler.state;
        let executors = state.executor_manager.get_executors_state().await.unwrap_or_default();
        let running = state.task_manager.get_running_job_cache();
        let mut faulty = self.faulty.lock();
        faulty.retain(|job, _| running.contains_key(job.as_str()));
        faulty.values().any(|faulty| {
            faulty.contains(executor) && executors.iter().any(|(it, ..)| !faulty.contains(&it.id))
        })
    }

    /// Withdraws the tasks that would read stale outputs, and announces those that remain for
    /// others. Ballista does not announce a stage that a poll has started.
    async fn check_new_tasks(&self, tasks: &mut Vec<TaskDefinition>) -> Result<(), Status> {
        let running = self.scheduler.state.task_manager.get_running_job_cache();
        let stages: HashSet<(String, u32)> =
            tasks.iter().map(|task| (task.job_id.clone(), task.stage_id)).collect();
        for (job_id, stage_id) in stages {
            let Some(job) = running.get(job_id.as_str()) else { continue };
            let mut graph = job.execution_graph.write().await;
            let was_stale = stale_outputs::drop_stale_inputs(&mut graph, stage_id as usize)
                .map_err(|error| Status::internal(error.to_string()))?;
            if was_stale {
                tasks.retain(|task| task.job_id != job_id || task.stage_id != stage_id);
            }
            if graph.available_tasks() > 0 {
                self.events.announce();
            }
        }
        Ok(())
    }

    pub(super) async fn watch(&self, watch: Watch) -> Changes {
        let manager = &self.scheduler.state.executor_manager;
        let is_registered = match manager.get_executor_metadata(&watch.executor).await {
            // This records a heartbeat, which a busy executor does not send with its polls.
            Ok(metadata) => manager.save_executor_metadata(metadata).await.is_ok(),
            Err(_) => false,
        };
        let mut events = self.events.0.subscribe();
        let mut obsolete = self.find_obsolete(&watch).await;
        if is_registered && obsolete.is_empty() {
            let event = events.wait_for(|count| *count != watch.event_count);
            drop(tokio::time::timeout(WATCH_TIMEOUT, event).await);
            obsolete = self.find_obsolete(&watch).await;
        }
        let event_count = *events.borrow();
        Changes { is_registered, event_count, obsolete }
    }

    /// The file IDs of the tasks whose result is not needed: their job has ended, their stage was
    /// rolled back, or they were given to another executor.
    async fn find_obsolete(&self, watch: &Watch) -> Vec<u64> {
        let mut obsolete = Vec::new();
        for (file_id, task) in &watch.tasks {
            if !self.is_assigned(task, &watch.executor).await {
                obsolete.push(*file_id);
            }
        }
        obsolete
    }

    async fn is_assigned(&self, task: &TaskName, executor: &str) -> bool {
        let running = self.scheduler.state.task_manager.get_running_job_cache();
        let Some(job) = running.get(task.job.as_str()) else { return false };
        let graph = job.execution_graph.read().await;
        let Some(ExecutionStage::Running(stage)) = graph.stages().get(&task.stage) else {
            return false;
        };
        let state = stage.task_infos.get(task.task).map(|info| &info.task_status);
        matches!(state, Some(TaskState::Running(running)) if running.executor_id == executor)
    }
}
