//! The executor process: Ballista's poll loop and Flight service, our heartbeat and our watchdog.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use arrow_flight::flight_service_server::FlightServiceServer;
use ballista_core::ConfigProducer;
use ballista_core::extension::SessionConfigExt;
use ballista_core::serde::protobuf::ExecutorStoppedParams;
use ballista_core::serde::protobuf::scheduler_grpc_client::SchedulerGrpcClient;
use ballista_core::serde::{BallistaCodec, BallistaLogicalExtensionCodec};
use ballista_core::utils::{GrpcServerConfig, create_grpc_server};
use ballista_executor::execution_loop::poll_loop;
use ballista_executor::executor::Executor;
use ballista_executor::executor_process::{ExecutorProcessConfig, structure_executor_metadata};
use ballista_executor::flight_service::BallistaFlightService;
use ballista_executor::health::ExecutorHealth;
use ballista_executor::metrics::LoggingMetricsCollector;
use datafusion::common::runtime::SpawnedTask;
use datafusion::execution::memory_pool::UnboundedMemoryPool;
use datafusion::prelude::SessionConfig;
use futures::FutureExt;
use swath_common::commit_point::CommitPoint;
use swath_common::error::{Error, ErrorCode, Result};
use swath_dataset::listing::StorageContext;
use swath_exec::resources::{self, default_memory_bytes, default_threads, held_max_bytes};
use swath_functions::bounds::Bounds;
use swath_storage::object_store::Objects;
use swath_storage::sandbox::Sandbox;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tonic::transport::Channel;
use tonic::transport::server::TcpIncoming;

use super::heartbeat::{connect_to_scheduler, send_heartbeats};
use super::requests::handle_action;
use super::state::ExecutorState;
use super::task_errors::Stop;
use super::work_dir::WorkDir;
use super::{TaskEngine, watchdog};
use crate::MESSAGE_LEN_MAX;
use crate::codec::{Codec, functions};
use crate::network::address::{Running, advertised_host};
use crate::network::flight_actions::ActionService;
use crate::network::key::Key;

/// How long an executor may take to say goodbye and to end its tasks.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);
/// The interval at which an executor checks whether it should stop.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Options for [`run_executor`].
#[derive(Debug, Clone)]
pub struct ExecutorOptions {
    /// Host and port of the scheduler.
    pub scheduler: String,
    /// The address that it listens on.
    pub listen: IpAddr,
    /// The port for serving shuffle data, where 0 selects a free one.
    pub port: u16,
    /// The host name that other processes connect to, if it differs from the listen address.
    pub advertise: Option<String>,
    /// Its name in error messages. The default is its address.
    pub name: Option<String>,
    /// The number of concurrent tasks.
    pub cores: usize,
    /// The memory limit for all tasks together, in bytes. 0 means no limit.
    pub memory_bytes: Option<u64>,
    /// The directory for shuffle files.
    pub work_dir: PathBuf,
    /// Whether the executor is the whole process. If so, its tasks also fail when the process holds
    /// far more than the memory limit.
    pub is_whole_process: bool,
    /// The directories and object store URLs that tasks may read. If it is empty, they may read all.
    pub allowed_dirs: Vec<PathBuf>,
    /// The directories and object store URLs below which tasks may create files. Tasks never
    /// replace a file.
    pub writable_dirs: Vec<PathBuf>,
    /// The configuration of object stores.
    pub objects: Objects,
    /// The cluster key that peers must present.
    pub key: Key,
}

/// Runs an executor until `is_stopped` returns true, reconnecting if the scheduler drops it.
///
/// `started` is called with the address on which it serves data, once the scheduler has accepted it.
///
/// # Errors
/// When it cannot listen, cannot use one of its directories, or finds no scheduler.
pub async fn run_executor(
    options: ExecutorOptions,
    started: impl FnOnce(Running),
    is_stopped: impl Fn() -> bool,
) -> Result<()> {
    check_scheduler_address(&options.scheduler)?;
    let host = advertised_host(options.advertise.as_deref(), options.listen)?;
    let requested = SocketAddr::new(options.listen, options.port);
    let listen_error = |error: std::io::Error| {
        Error::usage(format!("cannot listen on {requested}: {error}"))
            .hint("use an address of this machine and a free port; port 0 picks one")
    };
    let listener = TcpListener::bind(requested).await.map_err(listen_error)?;
    let address = listener.local_addr().map_err(listen_error)?;
    let engine = new_engine(&options, format!("{host}:{}", address.port()))?;
    let stopped = async {
        while !is_stopped() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    tokio::pin!(stopped);
    let channel = tokio::select! {
        channel = connect_to_scheduler(&options.scheduler, &options.key) => channel?,
        () = &mut stopped => return Ok(()),
    };
    let ballista = Arc::new(ballista_executor(&engine, host, address.port()));
    let id = ballista.metadata.id.clone();
    let executor = engine.executor.as_ref();
    let codec: BallistaCodec = BallistaCodec::new(
        Arc::new(BallistaLogicalExtensionCodec::default()),
        Arc::new(Codec::default()),
    );
    // It decodes plans, which must not delay the heartbeat or the watchdog.
    let mut polling = SpawnedTask::spawn(poll_loop(
        scheduler_client(channel.clone()),
        ballista,
        codec,
        Some(Arc::clone(&executor.poll_now)),
        Some(Arc::clone(&engine.free_cores)),
        ExecutorHealth::new(),
    ));
    let registered = || started(Running { address });
    let heartbeats =
        send_heartbeats(executor, &id, &options.scheduler, channel.clone(), registered);
    let memory = async {
        match executor.memory_bytes {
            Some(limit) if options.is_whole_process => {
                watchdog::watch_memory(executor, limit).await
            }
            _ => std::future::pending().await,
        }
    };
    let result = tokio::select! {
        error = heartbeats => Err(error),
        served = serve_shuffle_files(&engine, listener) => served,
        ended = &mut polling => Err(Error::internal(format!("polling has ended: {ended:?}"))),
        () = memory => Ok(()),
        () = engine.work_dir.sweep_regularly() => Ok(()),
        () = &mut stopped => Ok(()),
    };
    drop(polling);
    let _ = tokio::time::timeout(SHUTDOWN_TIMEOUT, leave(executor, id, channel)).await;
    engine.work_dir.delete_older_than(Duration::ZERO).await;
    result
}

fn check_scheduler_address(address: &str) -> Result<()> {
    let Some((_, port)) = address.rsplit_once(':') else {
        return Err(Error::usage(format!("invalid scheduler address '{address}'"))
            .hint("use HOST:PORT, for example localhost:50050"));
    };
    port.parse::<u16>().map(drop).map_err(|_| {
        Error::usage(format!("invalid port '{port}'"))
            .hint("use a number up to 65535, for example localhost:50050")
    })
}

fn new_engine(options: &ExecutorOptions, address: String) -> Result<TaskEngine> {
    let sandbox = Sandbox::from_flags(&options.allowed_dirs)?;
    let writable = &options.writable_dirs;
    let writable = (!writable.is_empty()).then(|| Sandbox::new(writable)).transpose()?;
    std::fs::create_dir_all(&options.work_dir)
        .map_err(|error| Error::cannot_write(&options.work_dir, &error))?;
    let Some(work_dir) = options.work_dir.to_str().map(str::to_string) else {
        return Err(Error::usage("the path of the work directory is not valid UTF-8"));
    };
    let memory_bytes =
        options.memory_bytes.map_or_else(default_memory_bytes, |bytes| bytes as usize);
    let memory_limit = (memory_bytes > 0).then_some(memory_bytes);
    let mut resources = resources::runtime(memory_bytes, Some(options.work_dir.as_path()))?;
    if memory_limit.is_none() {
        Arc::make_mut(&mut resources.environment).memory_pool =
            Arc::new(UnboundedMemoryPool::default());
    }
    let memory_pool = Arc::clone(&resources.environment.memory_pool);
    let objects = options.objects.within(&sandbox).with_memory_pool(memory_pool);
    let storage = StorageContext { sandbox, objects, ..StorageContext::default() };
    let writable = writable.map(|sandbox| {
        let uploads = Some(resources.spill_directory.path().to_path_buf());
        let objects = storage.objects.within(&sandbox).with_temp_dir(uploads);
        StorageContext { sandbox, objects, ..StorageContext::default() }
    });
    let cores = if options.cores == 0 { default_threads() } else { options.cores };
    let executor = ExecutorState {
        name: options.name.clone().unwrap_or(address),
        storage,
        writable,
        footers: resources.footer_cache.clone(),
        key: options.key.clone(),
        cores,
        memory_bytes: memory_limit,
        ..ExecutorState::default()
    };
    Ok(TaskEngine {
        executor: Arc::new(executor),
        resources: Arc::new(resources),
        work_dir: Arc::new(WorkDir::new(work_dir)),
        connections: Arc::default(),
        free_cores: Arc::new(Semaphore::new(cores)),
        // Compression costs more time than it saves unless the rows cross a network.
        compression: if options.listen.is_loopback() { "none" } else { "lz4" },
    })
}

fn ballista_executor(engine: &TaskEngine, host: String, port: u16) -> Executor {
    let cores = engine.executor.cores;
    // Ballista also sends its cancellations to `grpc_port`. They are refused there, because the
    // heartbeat brings them more reliably.
    let address = ExecutorProcessConfig {
        external_host: Some(host),
        port,
        grpc_port: port,
        ..ExecutorProcessConfig::default()
    };
    let environment = Arc::clone(&engine.resources.environment);
    Executor::new(
        structure_executor_metadata(&Arc::new(address), cores as u32),
        &engine.work_dir.path,
        Arc::new(move |_| Ok(Arc::clone(&environment))),
        config_producer(&engine.executor),
        functions::registry(),
        Arc::new(LoggingMetricsCollector::default()),
        cores,
        Arc::new(engine.clone()),
    )
}

/// Makes the configuration with which a task is decoded, and which its expressions therefore keep.
fn config_producer(executor: &ExecutorState) -> ConfigProducer {
    let base = SessionConfig::new_with_ballista()
        .with_ballista_override_create_grpc_client_endpoint(executor.key.endpoint_override());
    let limit = executor.memory_bytes.unwrap_or(usize::MAX);
    let alive = Arc::new(());
    Arc::new(move || {
        let stop = CommitPoint::default();
        let bounds = Bounds::new(limit, held_max_bytes(limit)).until(stop.clone(), &alive);
        let mut config = base.clone().with_extension(Arc::new(stop));
        config.options_mut().extensions.insert(bounds);
        config
    })
}

fn scheduler_client(channel: Channel) -> SchedulerGrpcClient<Channel> {
    SchedulerGrpcClient::new(channel)
        .max_encoding_message_size(MESSAGE_LEN_MAX)
        .max_decoding_message_size(MESSAGE_LEN_MAX)
}

/// Serves shuffle files and our actions until it is dropped.
async fn serve_shuffle_files(engine: &TaskEngine, listener: TcpListener) -> Result<()> {
    let executor = Arc::clone(&engine.executor);
    let files = BallistaFlightService::new(engine.work_dir.path.clone());
    let service = ActionService::new(files, move |request| {
        handle_action(Arc::clone(&executor), request).boxed()
    });
    let service = FlightServiceServer::new(service)
        .max_encoding_message_size(MESSAGE_LEN_MAX)
        .max_decoding_message_size(MESSAGE_LEN_MAX);
    let failed = |error: tonic::transport::Error| {
        Error::data(format!("the executor stopped serving: {error}"))
            .with_code(ErrorCode::ConnectionFailure)
    };
    let server = create_grpc_server(&GrpcServerConfig::default());
    let mut server = engine.executor.key.configure_server(server).map_err(failed)?;
    let incoming = TcpIncoming::from(listener).with_nodelay(Some(true));
    server.add_service(service).serve_with_incoming(incoming).await.map_err(failed)
}

/// Hands the tasks back to the scheduler, and waits until they have deleted their partial writes.
async fn leave(executor: &ExecutorState, id: String, channel: Channel) {
    executor.stop_tasks(|_| true, &Stop::Canceled);
    let stopped = ExecutorStoppedParams { executor_id: id, reason: "it was stopped".into() };
    let _ = scheduler_client(channel).executor_stopped(stopped).await;
    while executor.activity(None).task_count > 0 {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
