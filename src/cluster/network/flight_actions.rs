//! Custom Arrow Flight actions: requests between cluster processes that Ballista's protocol lacks,
//! served alongside its own.

use std::collections::HashSet;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use arrow_flight::flight_service_client::FlightServiceClient;
use arrow_flight::flight_service_server::FlightService;
use arrow_flight::{
    Action, Criteria, Empty, FlightData, FlightDescriptor, FlightInfo, HandshakeRequest, PollInfo,
    SchemaResult, Ticket,
};
use ballista_core::utils::{GrpcClientConfig, create_grpc_client_endpoint};
use futures::Stream;
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};
use swath_common::notes::Record;
use swath_exec::stage_graph::Measured;
use tonic::transport::Channel;
use tonic::{Request, Response, Status, Streaming};

use super::key::Key;
use crate::MESSAGE_LEN_MAX;
use crate::codec::file_version::FileVersion;
use crate::job_queue::{JobRecord, Submission};
use crate::status::{ClusterStatus, ExecutorProcess, StageProgress};

/// A request to the scheduler or an executor. The encoding is positional, so new variants go last.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum ActionRequest {
    /// Lists the executors: [`ActionResponse::Members`].
    Members,
    /// The progress of a Ballista job: [`ActionResponse::Progress`].
    Progress(String),
    /// The summary of a finished Ballista job: [`ActionResponse::Ended`].
    Ended(String),
    /// The activity of an executor, for one job or for all: [`ActionResponse::Activity`].
    Activity(Option<String>),
    /// Has the scheduler log why a statement may start again: [`ActionResponse::Done`].
    LogRestart { job: String, cause: String },
    /// Adds a job to the queue: [`ActionResponse::Submitted`].
    Submit(Submission),
    /// Lists the job queue: [`ActionResponse::Jobs`].
    Jobs,
    /// Cancels a job of the queue: [`ActionResponse::Done`].
    Cancel(u64),
    /// Reads the result of a job of the queue, by ID and offset: [`ActionResponse::ResultChunk`].
    ResultChunk(u64, u64),
    /// Checks that an executor sees these file versions: [`ActionResponse::Missing`].
    CheckFiles(Vec<FileVersion>),
    /// Waits until a Ballista job has finished, or for a short time: [`ActionResponse::Done`]. The
    /// job is canceled if its client stops asking.
    AwaitEnd { job: String, statement: String },
    /// Checks that an executor may create files in a directory: [`ActionResponse::WriteAccess`].
    CheckWrite { location: String, must_exist: bool },
    /// The version of the scheduler: [`ActionResponse::Version`].
    Version,
    /// What the scheduler knows about executors and jobs: [`ActionResponse::Status`].
    Status,
    /// What an executor says about itself: [`ActionResponse::Process`].
    Describe,
    /// Waits until an executor has something to do, or for a second: [`ActionResponse::Changes`].
    Watch(Watch),
}

/// The response to an [`ActionRequest`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum ActionResponse {
    /// The executors that are registered with the scheduler.
    Members(Vec<Member>),
    /// The stages of a job; empty if it is not running.
    Progress(Vec<StageProgress>),
    Ended(JobSummary),
    Activity(Activity),
    /// The ID of the job in the queue.
    Submitted(u64),
    /// The job queue, ordered by ID.
    Jobs(Vec<JobRecord>),
    ResultChunk(Vec<u8>),
    Done,
    /// The error for the first missing or changed file, and the number of such files.
    Missing(Option<(swath_common::error::Error, u64)>),
    WriteAccess(WriteAccess),
    Version(String),
    Status(ClusterStatus),
    Process(ExecutorProcess),
    Changes(Changes),
}

/// A task as the scheduler names it. A later attempt of its stage uses the name again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TaskName {
    pub(crate) job: String,
    pub(crate) stage: usize,
    pub(crate) task: usize,
}

/// The heartbeat of an executor.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Watch {
    pub(crate) executor: String,
    /// That of the last response.
    pub(crate) event_count: u64,
    /// Its running tasks, each with the ID of its files.
    pub(crate) tasks: Vec<(u64, TaskName)>,
}

/// What an executor must know.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Changes {
    pub(crate) is_registered: bool,
    /// There may be new tasks if this has changed.
    pub(crate) event_count: u64,
    /// The file IDs of the tasks to cancel.
    pub(crate) obsolete: Vec<u64>,
}

/// Whether executors write to a location, or else why not.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum WriteAccess {
    /// They write there.
    Allowed,
    /// They write nowhere.
    Disabled(String),
    /// They write only elsewhere.
    Refused(String),
}

/// What the scheduler reports about a finished job.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct JobSummary {
    /// The notes of its tasks, each with its count.
    pub(crate) notes: Vec<(Record, u64)>,
    /// Why the shuffle consistency check failed, if it did.
    pub(crate) fault: Option<String>,
    /// The IDs of the files with its result. Its status also lists those of earlier attempts.
    pub(crate) result_files: HashSet<Option<u64>>,
    /// The metrics of its stages, ordered by stage ID.
    pub(crate) stages: Vec<Measured>,
    /// Whether a task of its last stage may have run more than once.
    pub(crate) has_retries: bool,
}

/// The activity of an executor, for one job or for all.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Activity {
    /// The number of running tasks.
    pub(crate) task_count: usize,
    /// The rows that scans have produced.
    pub(crate) rows_read: u64,
    /// The file bytes that scans have processed.
    pub(crate) bytes_read: u64,
}

/// An executor that is registered with a scheduler.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// Its unique ID.
    pub id: String,
    /// Its host name.
    pub host: String,
    /// The port on which it serves data.
    pub port: u16,
    /// The number of tasks that it runs concurrently.
    pub cores: u32,
}

impl Member {
    /// Its address as `host:port`.
    pub fn address(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }
}

/// The Flight action type of all our requests.
const ACTION_TYPE: &str = "swath";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

type ResponseStream<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send + 'static>>;
type Handler =
    dyn Fn(ActionRequest) -> BoxFuture<'static, Result<ActionResponse, Status>> + Send + Sync;

/// A Flight service that handles our actions and forwards all other calls to `inner`.
pub(crate) struct ActionService<S> {
    inner: S,
    handler: Arc<Handler>,
}

impl<S> ActionService<S> {
    pub(crate) fn new(
        inner: S,
        handler: impl Fn(ActionRequest) -> BoxFuture<'static, Result<ActionResponse, Status>>
        + Send
        + Sync
        + 'static,
    ) -> Self {
        ActionService { inner, handler: Arc::new(handler) }
    }
}

fn to_bytes(message: &impl Serialize) -> Vec<u8> {
    postcard::to_vec(message).unwrap_or_default()
}

fn from_bytes<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, Status> {
    postcard::from_bytes(bytes).map_err(|_| {
        Status::invalid_argument(
            "cannot decode the message: the processes run different versions of swath",
        )
    })
}

/// Connects to a scheduler or an executor.
///
/// # Errors
/// The root cause of the failure, as a string.
pub(crate) async fn connect(address: &str, key: &Key) -> Result<Channel, String> {
    let config = GrpcClientConfig {
        connect_timeout_seconds: CONNECT_TIMEOUT.as_secs(),
        max_message_size: MESSAGE_LEN_MAX,
        ..GrpcClientConfig::default()
    };
    let address = format!("https://{address}");
    let endpoint =
        create_grpc_client_endpoint(address, Some(&config)).map_err(|error| error.to_string())?;
    let endpoint = key.configure_client(endpoint).map_err(|error| error.to_string())?;
    endpoint.connect().await.map_err(|error| {
        let mut cause: &dyn std::error::Error = &error;
        while let Some(source) = cause.source() {
            cause = source;
        }
        cause.to_string()
    })
}

/// Sends a request to a scheduler or an executor, and waits for the response.
///
/// # Errors
/// The status of the peer or of the transport.
pub(crate) async fn send_action(
    channel: Channel,
    request: &ActionRequest,
) -> Result<ActionResponse, Status> {
    let mut client = FlightServiceClient::new(channel)
        .max_encoding_message_size(MESSAGE_LEN_MAX)
        .max_decoding_message_size(MESSAGE_LEN_MAX);
    let action = Action { r#type: ACTION_TYPE.to_string(), body: to_bytes(request).into() };
    let mut results = client.do_action(action).await?.into_inner();
    match results.message().await? {
        Some(result) => from_bytes(&result.body),
        None => Err(Status::internal("empty response")),
    }
}

#[tonic::async_trait]
impl<S> FlightService for ActionService<S>
where
    S: FlightService<DoActionStream = ResponseStream<arrow_flight::Result>>,
{
    type DoActionStream = S::DoActionStream;
    type DoExchangeStream = S::DoExchangeStream;
    type DoGetStream = S::DoGetStream;
    type DoPutStream = S::DoPutStream;
    type HandshakeStream = S::HandshakeStream;
    type ListActionsStream = S::ListActionsStream;
    type ListFlightsStream = S::ListFlightsStream;

    async fn do_action(
        &self,
        request: Request<Action>,
    ) -> Result<Response<Self::DoActionStream>, Status> {
        if request.get_ref().r#type != ACTION_TYPE {
            crate::executor::job_ids::check_request(&request.get_ref().body)?;
            return self.inner.do_action(request).await;
        }
        let action = from_bytes(&request.get_ref().body)?;
        let response = (self.handler)(action).await?;
        let result = arrow_flight::Result { body: to_bytes(&response).into() };
        Ok(Response::new(Box::pin(futures::stream::iter([Ok(result)]))))
    }

    async fn do_get(
        &self,
        request: Request<Ticket>,
    ) -> Result<Response<Self::DoGetStream>, Status> {
        crate::executor::job_ids::check_request(&request.get_ref().ticket)?;
        self.inner.do_get(request).await
    }

    async fn get_schema(
        &self,
        request: Request<FlightDescriptor>,
    ) -> Result<Response<SchemaResult>, Status> {
        self.inner.get_schema(request).await
    }

    async fn get_flight_info(
        &self,
        request: Request<FlightDescriptor>,
    ) -> Result<Response<FlightInfo>, Status> {
        self.inner.get_flight_info(request).await
    }

    async fn poll_flight_info(
        &self,
        request: Request<FlightDescriptor>,
    ) -> Result<Response<PollInfo>, Status> {
        self.inner.poll_flight_info(request).await
    }

    async fn handshake(
        &self,
        request: Request<Streaming<HandshakeRequest>>,
    ) -> Result<Response<Self::HandshakeStream>, Status> {
        self.inner.handshake(request).await
    }

    async fn list_flights(
        &self,
        request: Request<Criteria>,
    ) -> Result<Response<Self::ListFlightsStream>, Status> {
        self.inner.list_flights(request).await
    }

    async fn do_put(
        &self,
        request: Request<Streaming<FlightData>>,
    ) -> Result<Response<Self::DoPutStream>, Status> {
        self.inner.do_put(request).await
    }

    async fn do_exchange(
        &self,
        request: Request<Streaming<FlightData>>,
    ) -> Result<Response<Self::DoExchangeStream>, Status> {
        self.inner.do_exchange(request).await
    }

    async fn list_actions(
        &self,
        request: Request<Empty>,
    ) -> Result<Response<Self::ListActionsStream>, Status> {
        self.inner.list_actions(request).await
    }
}
