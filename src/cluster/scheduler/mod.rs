//! The scheduler process: Ballista's scheduler, our Flight actions and the job queue on one port.

mod dispatch;
mod grpc;
mod shuffle_audit;
mod stale_outputs;
mod supervisor;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use arrow_flight::flight_service_server::FlightServiceServer;
use ballista_core::JobId;
use ballista_core::config::TaskSchedulingPolicy;
use ballista_core::error::BallistaError;
use ballista_core::extension::BallistaConfigGrpcEndpoint;
use ballista_core::flight_proxy_service::BallistaFlightProxyService;
use ballista_core::serde::protobuf::job_status::Status as JobStatus;
use ballista_core::serde::protobuf::scheduler_grpc_server::SchedulerGrpcServer;
use ballista_core::serde::protobuf::task_status::Status as TaskStatus;
use ballista_scheduler::cluster::{BallistaCluster, JobState};
use ballista_scheduler::config::{SchedulerConfig, TaskDistributionPolicy};
use ballista_scheduler::scheduler_process::create_scheduler;
use ballista_scheduler::scheduler_server::SchedulerServer;
use ballista_scheduler::state::execution_graph::ExecutionGraphBox;
use ballista_scheduler::state::execution_stage::ExecutionStage;
use datafusion::common::runtime::SpawnedTask;
use datafusion::physical_plan::metrics::{MetricValue, MetricsSet};
use datafusion_proto::protobuf::{LogicalPlanNode, PhysicalPlanNode};
use futures::FutureExt;
use futures::StreamExt;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::notes::Record;
use swath_exec::explain::metrics::summarize_metrics;
use swath_exec::stage_graph::Measured;
use swath_storage::sandbox::Sandbox;
use tonic::Status;
use tonic::service::RoutesBuilder;
use tonic::service::interceptor::InterceptedService;

use self::dispatch::{Dispatch, Events};
use self::grpc::SchedulerService;
use self::supervisor::AwaitedJobs;
use crate::MESSAGE_LEN_MAX;
use crate::codec::Codec;
use crate::codec::functions;
use crate::executor::task::note_from_metric_name;
use crate::job_queue::{JobEnvironment, JobQueue};
use crate::network::address::{Running, advertised_host};
use crate::network::flight_actions::{
    ActionRequest, ActionResponse, ActionService, JobSummary, Member,
};
use crate::network::key::Key;
use crate::network::version::{self, VERSION};
use crate::status::{self, ClusterStatus, ExecutorStatus, StageProgress};

type Scheduler = SchedulerServer<LogicalPlanNode, PhysicalPlanNode>;

/// The interval at which the scheduler looks for silent peers.
const CHECK_SECONDS: u64 = 2;
/// An executor without a heartbeat for this long is considered dead.
const EXECUTOR_TIMEOUT_SECONDS: u64 = 12;
/// How long jobs wait for executors, if there are none.
const NO_EXECUTORS_GRACE_SECONDS: u64 = 30;
/// How long the state of a finished job is kept. Fetching and deleting its result do not need it.
const JOB_STATE_TTL_SECONDS: u64 = 300;
/// How long the scheduler may take to store the execution graph of a finished job.
const GRAPH_TIMEOUT: Duration = Duration::from_secs(20);

/// How long a request waits for the end of a job. The client then asks for its progress.
const LONG_POLL_TIMEOUT: Duration = Duration::from_millis(100);

/// Options for [`run_scheduler`].
#[derive(Debug, Clone)]
pub struct SchedulerOptions {
    /// The address to listen on. Port 0 selects a free port.
    pub listen: SocketAddr,
    /// The host name that executors and clients connect to, if it differs from the listen address.
    pub advertise: Option<String>,
    /// The directory of the job queue. `None` disables the queue.
    pub jobs_dir: Option<PathBuf>,
    /// The directories that jobs may access. Empty means no restriction.
    pub allowed_dirs: Vec<PathBuf>,
    /// The cluster key that peers must present.
    pub key: Key,
}

/// Runs a scheduler until `stop` completes. `started` is called once it is listening.
///
/// # Errors
/// When it cannot listen, or cannot read or create its key.
pub async fn run_scheduler(
    options: SchedulerOptions,
    started: impl FnOnce(Running),
    stop: impl Future<Output = ()> + Send + 'static,
) -> Result<()> {
    // The library does not read the environment, so it cannot rule out a catalog.
    serve_scheduler(options, true, started, stop).await
}

/// Like [`run_scheduler`], for a caller that knows whether jobs inherit `SWATH_CATALOG`.
pub async fn serve_scheduler(
    options: SchedulerOptions,
    has_catalog: bool,
    started: impl FnOnce(Running),
    stop: impl Future<Output = ()> + Send + 'static,
) -> Result<()> {
    if options.jobs_dir.is_some() && !options.key.is_set() {
        return Err(Error::usage(
            "a job queue needs a key file, because jobs run in other processes",
        )
        .hint("use Key::from_env or Key::read"));
    }
    // An executor that is waiting reads the key as soon as the port is open.
    options.key.load_or_create()?;
    let listen_error = |error: std::io::Error| {
        Error::usage(format!("cannot listen on {}: {error}", options.listen))
            .hint("check that the port is free and that the address belongs to this machine")
    };
    let listener = tokio::net::TcpListener::bind(options.listen).await.map_err(listen_error)?;
    let address = listener.local_addr().map_err(listen_error)?;
    let host = advertised_host(options.advertise.as_deref(), address.ip())?;
    let queue = options.jobs_dir.as_deref().map(JobQueue::open).transpose()?.map(Arc::new);
    let external_address = format!("{host}:{}", address.port());
    let events = Events::default();
    let config = Arc::new(scheduler_config(host, address, &options.key, events.clone()));
    let scheduler_error =
        |error: BallistaError| Error::data(format!("the scheduler failed: {error}"));
    let cluster = BallistaCluster::new_from_config(&config).await.map_err(scheduler_error)?;
    let jobs = cluster.job_state();
    let scheduler = create_scheduler::<LogicalPlanNode, PhysicalPlanNode>(cluster, config)
        .await
        .map_err(scheduler_error)?;
    let mut job_events = jobs.job_state_events().await.map_err(scheduler_error)?;
    let dispatch = Arc::new(Dispatch::new(scheduler.clone(), events.clone()));
    // The tasks of a job that has ended are canceled.
    let _announcer = SpawnedTask::spawn(async move {
        while job_events.next().await.is_some() {
            events.announce();
        }
    });
    let grpc = SchedulerService { scheduler: scheduler.clone(), dispatch: Arc::clone(&dispatch) };
    let grpc = SchedulerGrpcServer::new(grpc)
        .max_encoding_message_size(MESSAGE_LEN_MAX)
        .max_decoding_message_size(MESSAGE_LEN_MAX);
    let grpc = InterceptedService::new(grpc, version::check_request);
    let endpoint = Arc::new(BallistaConfigGrpcEndpoint::new(options.key.endpoint_override()));
    let proxy =
        BallistaFlightProxyService::new(MESSAGE_LEN_MAX, MESSAGE_LEN_MAX, false, Some(endpoint));
    let awaited = Arc::<AwaitedJobs>::default();
    let supervision = supervisor::supervise(scheduler.clone(), Arc::clone(&awaited));
    let _supervisor = SpawnedTask::spawn(supervision);
    let handler =
        Arc::new(ActionHandler { scheduler, dispatch, jobs, awaited, queue: queue.clone() });
    let service = ActionService::new(proxy, move |request| {
        let handler = Arc::clone(&handler);
        async move { handler.handle(request).await }.boxed()
    });
    let mut routes = RoutesBuilder::default();
    routes.add_service(grpc).add_service(
        FlightServiceServer::new(service)
            .max_encoding_message_size(MESSAGE_LEN_MAX)
            .max_decoding_message_size(MESSAGE_LEN_MAX),
    );
    let sandbox = Sandbox::from_flags(&options.allowed_dirs)?;
    // Otherwise the first job would wait for this.
    drop(functions::registry());
    started(Running { address });
    if let Some(jobs) = queue {
        let key = options.key.clone();
        drop(tokio::spawn(jobs.run_queued(JobEnvironment {
            scheduler: external_address,
            sandbox,
            key,
            has_catalog,
        })));
    }
    let incoming = tonic::transport::server::TcpIncoming::from(listener).with_nodelay(Some(true));
    let server = options.key.configure_server(tonic::transport::Server::builder());
    let mut server = server.map_err(|error| Error::data(format!("cannot set up TLS: {error}")))?;
    let server = server.add_routes(routes.routes());
    let served = server.serve_with_incoming_shutdown(incoming, stop).await;
    served.map_err(|error| {
        Error::data(format!("the scheduler stopped: {error}"))
            .with_code(ErrorCode::ConnectionFailure)
    })
}

fn scheduler_config(
    host: String,
    address: SocketAddr,
    key: &Key,
    events: Events,
) -> SchedulerConfig {
    SchedulerConfig {
        external_host: host,
        bind_host: address.ip().to_string(),
        bind_port: address.port(),
        scheduling_policy: TaskSchedulingPolicy::PullStaged,
        on_work_available: Some(Arc::new(move |_| events.announce())),
        task_distribution: TaskDistributionPolicy::RoundRobin,
        // Zero disables the timer, which would delete a result even while it is being fetched. The
        // client deletes its result, and executors sweep those of clients that died.
        finished_job_data_clean_up_interval_seconds: 0,
        finished_job_state_clean_up_interval_seconds: JOB_STATE_TTL_SECONDS,
        grpc_server_max_decoding_message_size: MESSAGE_LEN_MAX as u32,
        grpc_server_max_encoding_message_size: MESSAGE_LEN_MAX as u32,
        grpc_client_max_message_size: MESSAGE_LEN_MAX as u32,
        executor_timeout_seconds: EXECUTOR_TIMEOUT_SECONDS,
        executor_termination_grace_period: 0,
        expire_dead_executor_interval_seconds: CHECK_SECONDS,
        no_executors_grace_period_seconds: NO_EXECUTORS_GRACE_SECONDS,
        override_physical_codec: Some(Arc::new(Codec::default())),
        override_session_builder: Some(Arc::new(|config| Ok(functions::session_state(config)))),
        override_create_grpc_client_endpoint: Some(key.endpoint_override()),
        ..SchedulerConfig::default()
    }
}

/// Handles our Flight actions on the scheduler.
struct ActionHandler {
    scheduler: Scheduler,
    dispatch: Arc<Dispatch>,
    jobs: Arc<dyn JobState>,
    awaited: Arc<AwaitedJobs>,
    queue: Option<Arc<JobQueue>>,
}

impl ActionHandler {
    async fn handle(&self, request: ActionRequest) -> Result<ActionResponse, Status> {
        let (scheduler, jobs) = (&self.scheduler, self.jobs.as_ref());
        match request {
            ActionRequest::Members => {
                let executors = scheduler.state.executor_manager.get_executors_state().await;
                let executors = executors.map_err(|error| Status::internal(error.to_string()))?;
                let mut members: Vec<Member> = executors
                    .into_iter()
                    .map(|(executor, ..)| Member {
                        id: executor.id,
                        host: executor.host,
                        port: executor.port,
                        cores: executor.specification.vcores,
                    })
                    .collect();
                members.sort_by(|a, b| (&a.host, a.port).cmp(&(&b.host, b.port)));
                Ok(ActionResponse::Members(members))
            }
            ActionRequest::Progress(job) => {
                let jobs = scheduler.state.task_manager.get_running_job_cache();
                let Some(job) = jobs.get(job.as_str()) else {
                    return Ok(ActionResponse::Progress(Vec::new()));
                };
                Ok(ActionResponse::Progress(job_progress(&*job.execution_graph.read().await)))
            }
            ActionRequest::Ended(job) => {
                let graph = await_execution_graph(jobs, &job).await?;
                let mut stages: Vec<_> = graph.stages().iter().collect();
                stages.sort_by_key(|(id, _)| **id);
                Ok(ActionResponse::Ended(JobSummary {
                    notes: stages.iter().flat_map(|(_, stage)| stage_notes(stage)).collect(),
                    fault: shuffle_audit::find_inconsistency(&graph),
                    result_files: stale_outputs::result_files(&graph),
                    stages: stages.iter().filter_map(|(_, stage)| stage_metrics(stage)).collect(),
                    has_retries: stages.last().is_none_or(|(_, stage)| has_retries(stage)),
                }))
            }
            ActionRequest::AwaitEnd { job, statement } => {
                self.awaited.record_poll(&job, statement);
                let _ = tokio::time::timeout(LONG_POLL_TIMEOUT, await_end(jobs, &job.into())).await;
                Ok(ActionResponse::Done)
            }
            ActionRequest::LogRestart { job, cause } => {
                let line = format!("job {job} must start again: {cause}");
                supervisor::log(&line.replace(char::is_control, " "));
                Ok(ActionResponse::Done)
            }
            ActionRequest::Version => Ok(ActionResponse::Version(VERSION.to_string())),
            ActionRequest::Status => self.status().await.map(ActionResponse::Status),
            ActionRequest::Watch(watch) => {
                Ok(ActionResponse::Changes(self.dispatch.watch(watch).await))
            }
            ActionRequest::Submit(_)
            | ActionRequest::Jobs
            | ActionRequest::Cancel(_)
            | ActionRequest::ResultChunk(..) => handle_queue_action(self.queue.as_deref(), request),
            ActionRequest::CheckFiles(_)
            | ActionRequest::Activity(_)
            | ActionRequest::Describe
            | ActionRequest::CheckWrite { .. } => {
                Err(Status::unimplemented("this request must be sent to an executor"))
            }
        }
    }

    async fn status(&self) -> Result<ClusterStatus, Status> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let states = self.scheduler.state.executor_manager.get_executors_state().await;
        let mut executors = Vec::new();
        for (executor, heartbeat, _) in states.map_err(|it| Status::internal(it.to_string()))? {
            executors.push(ExecutorStatus {
                address: format!("{}:{}", executor.host, executor.port),
                cores: executor.specification.vcores,
                heartbeat_age_seconds: heartbeat.map(|at| now.saturating_sub(at).as_secs()),
                process: None,
            });
        }
        executors.sort_by(|a, b| a.address.cmp(&b.address));
        let mut jobs = Vec::new();
        for (id, job) in self.scheduler.state.task_manager.get_running_job_cache().iter() {
            let graph = job.execution_graph.read().await;
            let elapsed = now.saturating_sub(Duration::from_millis(graph.start_time()));
            jobs.push(status::JobStatus {
                id: id.to_string(),
                statement: self.awaited.statement(id.as_str()).unwrap_or_default(),
                elapsed_seconds: elapsed.as_secs_f64(),
                stages: job_progress(&graph),
            });
        }
        jobs.sort_by(|a, b| b.elapsed_seconds.total_cmp(&a.elapsed_seconds));
        Ok(ClusterStatus { version: VERSION.to_string(), executors, jobs })
    }
}

fn handle_queue_action(
    queue: Option<&JobQueue>,
    request: ActionRequest,
) -> Result<ActionResponse, Status> {
    let Some(queue) = queue else {
        let error = Error::usage("the job queue is not enabled on this scheduler").hint(
            "start it with --jobs DIR; anyone who has the key can then write files on its machine",
        );
        return Err(Status::failed_precondition(error.to_token()));
    };
    let response = match request {
        ActionRequest::Submit(submission) => {
            queue.submit(submission).map(ActionResponse::Submitted)
        }
        ActionRequest::Cancel(id) => queue.cancel(id).map(|()| ActionResponse::Done),
        ActionRequest::ResultChunk(id, offset) => {
            queue.read_result_chunk(id, offset).map(ActionResponse::ResultChunk)
        }
        _ => Ok(ActionResponse::Jobs(queue.list())),
    };
    response.map_err(|error| Status::failed_precondition(error.to_token()))
}

fn job_progress(graph: &ExecutionGraphBox) -> Vec<StageProgress> {
    let stages = graph.stages().iter().map(|(id, stage)| stage_progress(*id, stage));
    let mut stages = Vec::from_iter(stages);
    stages.sort_by_key(|stage| stage.id);
    stages
}

fn stage_progress(id: usize, stage: &ExecutionStage) -> StageProgress {
    let (partition_count, done_count) = match stage {
        ExecutionStage::Successful(stage) => (stage.partitions, stage.partitions),
        ExecutionStage::Running(stage) => {
            let unfinished = stage.available_tasks() + stage.running_tasks().len();
            (stage.partitions, stage.partitions.saturating_sub(unfinished))
        }
        ExecutionStage::Resolved(stage) => (stage.partitions, 0),
        ExecutionStage::UnResolved(_) | ExecutionStage::Failed(_) => (1, 0),
    };
    StageProgress { id, partition_count, done_count }
}

/// Returns when a job has ended, or if it is unknown.
async fn await_end(jobs: &dyn JobState, job: &JobId) -> Result<(), BallistaError> {
    let mut events = jobs.job_state_events().await?;
    while let Some(JobStatus::Queued(_) | JobStatus::Running(_)) =
        jobs.get_job_status(job).await?.and_then(|job| job.status)
    {
        if events.next().await.is_none() {
            break;
        }
    }
    Ok(())
}

/// Waits for the execution graph of a finished job. Ballista reports the job as finished before it
/// has stored the graph.
async fn await_execution_graph(
    jobs: &dyn JobState,
    job: &str,
) -> Result<ExecutionGraphBox, Status> {
    let started = Instant::now();
    loop {
        let graph = jobs.get_execution_graph(&job.to_string().into()).await;
        match graph.map_err(|error| Status::internal(error.to_string()))? {
            Some(graph) => return Ok(graph),
            None if started.elapsed() > GRAPH_TIMEOUT => {
                return Err(Status::not_found("the job does not exist"));
            }
            None => tokio::time::sleep(Duration::from_millis(1)).await,
        }
    }
}

/// The notes of a stage's tasks, which are sent as metrics.
fn stage_notes(stage: &ExecutionStage) -> Vec<(Record, u64)> {
    let ExecutionStage::Successful(stage) = stage else { return Vec::new() };
    let metrics = stage.stage_metrics.iter().flat_map(MetricsSet::iter);
    metrics
        .filter_map(|metric| match metric.value() {
            MetricValue::Count { name, count } => {
                Some((note_from_metric_name(name)?, count.value() as u64))
            }
            _ => None,
        })
        .collect()
}

fn has_retries(stage: &ExecutionStage) -> bool {
    let ExecutionStage::Successful(stage) = stage else { return true };
    stage.stage_attempt_num > 0
        || stage.task_infos.iter().any(|it| !matches!(it.task_status, TaskStatus::Successful(_)))
}

/// The metrics of a successful stage.
fn stage_metrics(stage: &ExecutionStage) -> Option<Measured> {
    let ExecutionStage::Successful(stage) = stage else { return None };
    // The first operator is the shuffle writer.
    let rows = stage.stage_metrics.first().and_then(MetricsSet::output_rows);
    let tasks = stage.task_infos.iter().filter_map(|task| match &task.task_status {
        TaskStatus::Successful(done) => Some((task, done)),
        _ => None,
    });
    let outputs = tasks.clone().flat_map(|(_, done)| &done.partitions);
    let slowest_ms =
        tasks.map(|(task, _)| task.end_exec_time.saturating_sub(task.start_exec_time)).max();
    Some(Measured {
        shuffled_bytes: Some(outputs.map(|output| output.num_bytes).sum()),
        slowest_task_seconds: slowest_ms.map(|ms| ms as f64 / 1e3),
        task_done_count: stage.partitions,
        row_count: rows.unwrap_or(0) as u64,
        ..summarize_metrics(stage.stage_metrics.iter().cloned(), stage.partitions)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn job_state_expires_but_results_do_not() {
        let address = SocketAddr::from(([127, 0, 0, 1], 0));
        let config =
            scheduler_config("localhost".into(), address, &Key::default(), Events::default());
        assert_eq!(config.finished_job_data_clean_up_interval_seconds, 0);
        assert_ne!(config.finished_job_state_clean_up_interval_seconds, 0);
    }
}
