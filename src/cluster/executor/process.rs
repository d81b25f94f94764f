//! The executor process: Ballista's executor with our task engine and Flight actions.
//!
//! Once it has registered, an executor outlives its scheduler: it reconnects until it is stopped.

use std::io::Write;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use arrow_flight::flight_service_server::FlightServiceServer;
use ballista_core::ConfigProducer;
use ballista_core::config::TaskSchedulingPolicy;
use ballista_core::error::BallistaError;
use ballista_core::extension::SessionConfigExt;
use ballista_core::utils::{create_grpc_server, create_grpc_server_incoming};
use ballista_executor::ArrowFlightServerProvider;
use ballista_executor::executor_process::{ExecutorProcessConfig, start_executor_process};
use ballista_executor::executor_server::TERMINATING;
use ballista_executor::flight_service::BallistaFlightService;
use datafusion::execution::memory_pool::UnboundedMemoryPool;
use datafusion::prelude::SessionConfig;
use futures::FutureExt;
use swath_common::commit_point::CommitPoint;
use swath_common::error::{Error, ErrorCode, Result};
use swath_dataset::listing::StorageContext;
use swath_dataset::listing::places::Places;
use swath_dataset::{REQUESTS_MAX, in_parallel};
use swath_exec::resources::{self, default_memory_bytes, held_max_bytes};
use swath_functions::bounds::Bounds;
use swath_storage::sandbox::Sandbox;
use tokio::task::spawn_blocking;
use tonic::Status;

use super::TaskEngine;
use super::state::ExecutorState;
use crate::codec::Codec;
use crate::codec::file_version::FileVersion;
use crate::codec::functions;
use crate::network::address::{Running, advertised_host, free_port};
use crate::network::flight_actions::{ActionRequest, ActionResponse, ActionService, WriteAccess};
use crate::network::tls::Key;
use crate::network::version;
use crate::{HEARTBEAT_SECONDS, MESSAGE_LEN_MAX};

/// Where Ballista's task server, which has no TLS, listens if there is a key. It must use the
/// advertised port, so it needs an address of its own.
const PLAINTEXT_TASK_HOST: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);
/// How long a starting executor waits for its scheduler.
/// Limit (Cluster): Wait of a starting executor for its scheduler
const SCHEDULER_TIMEOUT: Duration = Duration::from_secs(30);
/// The delay between two attempts to reach the scheduler.
const RECONNECT_DELAY: Duration = Duration::from_secs(1);
/// How long an executor may take to shut down, including its running tasks.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(20);
/// The interval at which an executor checks whether it has registered or should stop.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The age at which job data in the work directory is deleted, and the interval between sweeps.
/// Nothing else deletes the result of a client that died, and no fetch can take longer than this.
/// Limit (Cluster): Seconds for which executors keep a result that is not yet fetched
const JOB_DATA_TTL_SECONDS: u64 = 24 * 3600;
const JOB_DATA_SWEEP_SECONDS: u64 = 600;

/// Options for [`run_executor`].
#[derive(Debug, Clone)]
pub struct ExecutorOptions {
    /// Host and port of the scheduler.
    pub scheduler: String,
    /// The address that it listens on.
    pub listen: IpAddr,
    /// The ports for serving shuffle data and for receiving tasks. 0 selects a free port.
    pub ports: (u16, u16),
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
    /// The directories and object stores that tasks may read.
    pub places: Places,
    /// The cluster key that peers must present.
    pub key: Key,
}

/// Runs an executor until `is_stopped` returns true, reconnecting if the scheduler drops it.
///
/// `started` is called with the address on which it serves data, once the scheduler has accepted it.
///
/// # Errors
/// When it cannot listen, cannot use its work directory, or finds no scheduler.
pub async fn run_executor(
    options: ExecutorOptions,
    started: impl FnOnce(Running),
    is_stopped: impl Fn() -> bool,
) -> Result<()> {
    run_executor_with_writes(options, &[], started, is_stopped).await
}

/// Like [`run_executor`], for an executor whose tasks may create files below these directories and
/// object store URLs. Tasks never replace a file.
///
/// # Errors
/// As [`run_executor`], and when a path is not a directory.
pub async fn run_executor_with_writes(
    options: ExecutorOptions,
    writable: &[PathBuf],
    started: impl FnOnce(Running),
    is_stopped: impl Fn() -> bool,
) -> Result<()> {
    let writable = (!writable.is_empty()).then(|| Sandbox::new(writable)).transpose()?;
    std::fs::create_dir_all(&options.work_dir)
        .map_err(|error| Error::cannot_write(&options.work_dir, &error))?;
    let Some(work_dir) = options.work_dir.to_str().map(str::to_string) else {
        return Err(Error::usage("the path of the work directory is not valid UTF-8"));
    };
    let endpoints = Endpoints::resolve(&options)?;
    let task_address = internal_task_address(&options.key, endpoints.tasks)?;
    options.key.spawn_proxy(endpoints.tasks, task_address).await?;
    let default_name = || format!("{}:{}", endpoints.external_host, endpoints.data.port());
    let name = options.name.clone().unwrap_or_else(default_name);
    let memory_bytes =
        options.memory_bytes.map_or_else(default_memory_bytes, |bytes| bytes as usize);
    let memory_limit = (memory_bytes > 0).then_some(memory_bytes);
    let mut resources = resources::runtime(memory_bytes, Some(options.work_dir.as_path()))?;
    if memory_limit.is_none() {
        Arc::make_mut(&mut resources.environment).memory_pool =
            Arc::new(UnboundedMemoryPool::default());
    }
    let mut storage = options.places.clone().confined().into_context();
    storage.objects =
        storage.objects.with_memory_pool(Arc::clone(&resources.environment.memory_pool));
    let writable = writable.map(|sandbox| {
        let uploads = Some(resources.spill_directory.path().to_path_buf());
        let objects = storage.objects.within(&sandbox).with_temp_dir(uploads);
        StorageContext { sandbox, objects, ..StorageContext::default() }
    });
    let executor = Arc::new(ExecutorState {
        name,
        storage,
        writable,
        footers: resources.footer_cache.clone(),
        key: options.key.clone(),
        cores: options.cores,
        memory_bytes: memory_limit,
        jobs: Default::default(),
    });
    let has_registered = Arc::new(AtomicBool::new(false));
    let flight = flight_service(
        Arc::clone(&executor),
        options.key.clone(),
        endpoints.data,
        Arc::clone(&has_registered),
    );
    let engine = TaskEngine {
        executor,
        resources,
        // Compression costs more time than it saves unless the rows cross a network.
        compression: if options.listen.is_loopback() { "none" } else { "lz4" },
    };
    let config = process_config(&options, &endpoints, task_address, work_dir, engine, flight);
    let started = || started(Running { address: endpoints.data });
    run_until_stopped(config, &options, &has_registered, started, is_stopped).await
}

/// The addresses of an executor and of its scheduler.
struct Endpoints {
    scheduler_host: String,
    scheduler_port: u16,
    /// The host name that other processes use for this executor.
    external_host: String,
    /// Where it serves shuffle data.
    data: SocketAddr,
    /// Where it accepts tasks.
    tasks: SocketAddr,
}

impl Endpoints {
    fn resolve(options: &ExecutorOptions) -> Result<Self> {
        let Some((scheduler_host, port)) = options.scheduler.rsplit_once(':') else {
            return Err(Error::usage(format!("invalid scheduler address '{}'", options.scheduler))
                .hint("use HOST:PORT, for example localhost:50050"));
        };
        let scheduler_port = port.parse().map_err(|_| {
            Error::usage(format!("invalid port '{port}'"))
                .hint("use a number up to 65535, for example localhost:50050")
        })?;
        let data_port = free_port(options.listen, options.ports.0)?;
        let task_port = free_port(options.listen, options.ports.1)?;
        Ok(Endpoints {
            scheduler_host: scheduler_host.to_string(),
            scheduler_port,
            external_host: advertised_host(options.advertise.as_deref(), options.listen)?,
            data: SocketAddr::new(options.listen, data_port),
            tasks: SocketAddr::new(options.listen, task_port),
        })
    }
}

/// The address that Ballista's task server binds: with a key, one that only the TLS proxy uses.
fn internal_task_address(key: &Key, public: SocketAddr) -> Result<SocketAddr> {
    match key.is_set() {
        true if public.ip().is_unspecified() => {
            Err(Error::usage("an executor with a cluster key must listen on a specific address")
                .hint("use --listen ADDRESS with the address at which other machines reach it"))
        }
        true => Ok(SocketAddr::new(PLAINTEXT_TASK_HOST.into(), public.port())),
        false => Ok(public),
    }
}

/// The Flight service for shuffle data and our actions.
///
/// Ballista starts it once a scheduler has accepted the executor. It binds its port and then sets
/// `has_registered`.
fn flight_service(
    executor: Arc<ExecutorState>,
    key: Key,
    address: SocketAddr,
    has_registered: Arc<AtomicBool>,
) -> Arc<ArrowFlightServerProvider> {
    Arc::new(
        move |work_dir: String,
              _: SocketAddr,
              mut stop: ballista_executor::shutdown::Shutdown,
              config| {
            let incoming = create_grpc_server_incoming(address, &config);
            has_registered.store(true, Ordering::Relaxed);
            let executor = Arc::clone(&executor);
            let service =
                ActionService::new(BallistaFlightService::new(work_dir), move |request| {
                    let executor = Arc::clone(&executor);
                    async move { handle_action(executor, request).await }.boxed()
                });
            let service = FlightServiceServer::new(service)
                .max_encoding_message_size(MESSAGE_LEN_MAX)
                .max_decoding_message_size(MESSAGE_LEN_MAX);
            let server = key.configure_server(create_grpc_server(&config));
            tokio::spawn(async move {
                let server = server.map_err(BallistaError::TonicError)?.add_service(service);
                let served = server.serve_with_incoming_shutdown(incoming?, stop.recv()).await;
                served.map_err(BallistaError::TonicError)
            })
        },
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

fn process_config(
    options: &ExecutorOptions,
    endpoints: &Endpoints,
    task_address: SocketAddr,
    work_dir: String,
    engine: TaskEngine,
    flight: Arc<ArrowFlightServerProvider>,
) -> ExecutorProcessConfig {
    let configs = config_producer(&engine.executor);
    ExecutorProcessConfig {
        bind_host: match task_address.ip() {
            IpAddr::V4(host) => host.to_string(),
            IpAddr::V6(host) => format!("[{host}]"),
        },
        external_host: Some(endpoints.external_host.clone()),
        port: endpoints.data.port(),
        grpc_port: task_address.port(),
        scheduler_host: endpoints.scheduler_host.clone(),
        scheduler_port: endpoints.scheduler_port,
        scheduler_connect_timeout_seconds: 30,
        vcores: options.cores,
        task_scheduling_policy: TaskSchedulingPolicy::PushStaged,
        work_dir: Some(work_dir),
        job_data_ttl_seconds: JOB_DATA_TTL_SECONDS,
        job_data_clean_up_interval_seconds: JOB_DATA_SWEEP_SECONDS,
        grpc_max_decoding_message_size: MESSAGE_LEN_MAX as u32,
        grpc_max_encoding_message_size: MESSAGE_LEN_MAX as u32,
        executor_heartbeat_interval_seconds: HEARTBEAT_SECONDS,
        // Tasks use the pool of the engine instead.
        memory_pool_size: Some(0),
        override_execution_engine: Some(Arc::new(engine)),
        override_function_registry: Some(functions::registry()),
        override_config_producer: Some(configs),
        override_create_grpc_client_endpoint: Some(options.key.endpoint_override()),
        override_physical_codec: Some(Arc::new(Codec::default())),
        override_arrow_flight_service: Some(flight),
        ..ExecutorProcessConfig::default()
    }
}

/// Waits for the scheduler, then runs Ballista's executor and restarts it when it is disconnected.
async fn run_until_stopped(
    config: ExecutorProcessConfig,
    options: &ExecutorOptions,
    has_registered: &AtomicBool,
    started: impl FnOnce(),
    is_stopped: impl Fn() -> bool,
) -> Result<()> {
    let scheduler = &options.scheduler;
    let stopped = async {
        let mut started = Some(started);
        while !is_stopped() {
            // A client that is started next must find the executor.
            if let Some(started) = started.take_if(|_| has_registered.load(Ordering::Relaxed)) {
                started();
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        // Ballista shuts down by itself if it is already listening for the signal, which it starts
        // to do some time after it has registered.
        if has_registered.load(Ordering::Relaxed) {
            tokio::time::sleep(SHUTDOWN_TIMEOUT).await;
        }
    };
    tokio::pin!(stopped);
    tokio::select! {
        found = wait_for_scheduler(scheduler) => found?,
        () = &mut stopped => return Ok(()),
    }
    let config = Arc::new(config);
    let mut ever_registered = false;
    loop {
        version::check_scheduler(scheduler, &options.key).await?;
        // Ballista sets this process-wide flag when an executor ends.
        TERMINATING.store(false, Ordering::Release);
        let result = tokio::select! {
            result = start_executor_process(Arc::clone(&config)) => result,
            () = &mut stopped => return Ok(()),
        };
        if is_stopped() {
            return Ok(());
        }
        ever_registered |= has_registered.swap(false, Ordering::Relaxed);
        if let (Err(error), false) = (&result, ever_registered) {
            return Err(Error::data(format!(
                "cannot register with the scheduler at {scheduler}: {error}"
            ))
            .with_code(ErrorCode::ConnectionFailure)
            .hint("start the scheduler first: swath scheduler"));
        }
        // The scheduler considered the executor dead, as after the machine was suspended, or has
        // stopped itself and may be restarted.
        let reason = result.map_or_else(
            |error| error.to_string(),
            |()| "the scheduler removed the executor".to_string(),
        );
        let _ = writeln!(
            std::io::stderr(),
            "note: lost the connection to the scheduler ({reason}); reconnecting"
        );
        tokio::time::sleep(RECONNECT_DELAY).await;
    }
}

/// Waits until a scheduler can be reached.
async fn wait_for_scheduler(scheduler: &str) -> Result<()> {
    let started = Instant::now();
    loop {
        match tokio::net::TcpStream::connect(scheduler).await {
            Ok(_) => return Ok(()),
            Err(error) if started.elapsed() > SCHEDULER_TIMEOUT => {
                return Err(Error::data(format!(
                    "cannot reach the scheduler at {scheduler}: {error}"
                ))
                .with_code(ErrorCode::ConnectionFailure)
                .hint("start it first: swath scheduler"));
            }
            Err(_) => tokio::time::sleep(RECONNECT_DELAY).await,
        }
    }
}

async fn handle_action(
    executor: Arc<ExecutorState>,
    request: ActionRequest,
) -> Result<ActionResponse, Status> {
    let response = match request {
        ActionRequest::CheckFiles(files) => {
            spawn_blocking(move || ActionResponse::Missing(find_changed_files(&executor, &files)))
        }
        ActionRequest::CheckWrite { location, must_exist } => spawn_blocking(move || {
            ActionResponse::WriteAccess(check_write(&executor, &location, must_exist))
        }),
        ActionRequest::Activity(job) => {
            return Ok(ActionResponse::Activity(executor.activity(job.as_deref())));
        }
        ActionRequest::StopKernels(job) => {
            executor.stop_kernels(&job);
            return Ok(ActionResponse::Done);
        }
        ActionRequest::Describe => return Ok(ActionResponse::Process(executor.describe())),
        _ => return Err(Status::unimplemented("this request must be sent to the scheduler")),
    };
    response.await.map_err(|error| Status::internal(error.to_string()))
}

fn check_write(executor: &ExecutorState, location: &str, must_exist: bool) -> WriteAccess {
    let (name, path) = (&executor.name, Path::new(location));
    let reason = match &executor.writable {
        None => return WriteAccess::Disabled(format!("executor {name} has no --allow-write")),
        Some(storage) if storage.sandbox.check_target(path).is_err() => match must_exist {
            true => format!(
                "--allow-write of executor {name} does not include the parent of the target"
            ),
            false => format!("--allow-write of executor {name} does not include the target"),
        },
        Some(_) if must_exist && !path.is_dir() => {
            format!("executor {name} does not share the directory of the target")
        }
        Some(_) => return WriteAccess::Allowed,
    };
    WriteAccess::Refused(reason)
}

/// The error for the first file that differs from what the client saw, and the number of such
/// files.
fn find_changed_files(executor: &ExecutorState, files: &[FileVersion]) -> Option<(Error, u64)> {
    let are_remote = files.first().is_some_and(|file| file.is_object);
    let thread_count = if are_remote { REQUESTS_MAX } else { 1 };
    let checked = in_parallel(files.len(), thread_count, |idx| files[idx].resolve(executor).err());
    let mut errors = checked.into_iter().flatten().flatten();
    let first = errors.next()?;
    Some((first, 1 + errors.count() as u64))
}
