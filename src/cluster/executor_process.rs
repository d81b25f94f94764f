//! The executor process: Ballista's executor with our task engine and Flight actions.
//!
//! Once it has registered, an executor outlives its scheduler: it reconnects until it is stopped.

use std::io::Write;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use arrow_flight::flight_service_server::FlightServiceServer;
use ballista_core::config::TaskSchedulingPolicy;
use ballista_core::error::BallistaError;
use ballista_core::extension::SessionConfigExt;
use ballista_core::utils::create_grpc_server;
use ballista_executor::ArrowFlightServerProvider;
use ballista_executor::executor_process::{ExecutorProcessConfig, start_executor_process};
use ballista_executor::executor_server::TERMINATING;
use ballista_executor::flight_service::BallistaFlightService;
use datafusion::execution::memory_pool::UnboundedMemoryPool;
use datafusion::prelude::SessionConfig;
use futures::FutureExt;
use tonic::Status;

use super::address::{Running, advertised_host, free_port};
use super::codec::Codec;
use super::executor::{Host, TaskEngine};
use super::flight_actions::{Answer, Question, Service};
use super::scan_codec::FileVersion;
use super::tls::Key;
use super::{HEARTBEAT_SECONDS, MESSAGE_LEN_MAX, functions};
use crate::common::error::{Error, ErrorCode, Result};
use crate::dataset::listing::places::Places;
use crate::dataset::{REQUESTS_MAX, in_parallel};
use crate::exec::resources::{self, default_memory_bytes};

/// Where Ballista takes tasks if there is a key: it speaks no TLS there. The port must be that which others know.
const GUARDED_HOST: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);
/// How long an executor waits for its scheduler when it starts, ...
const SCHEDULER_WAIT: Duration = Duration::from_secs(30);
/// ... and between two tries.
const RETURN_PAUSE: Duration = Duration::from_secs(1);
/// How long an executor may take to stop, with the tasks that it has.
const STOP_MAX: Duration = Duration::from_secs(20);
/// How often an executor that waits looks whether it is to stop.
const STOP_LOOK: Duration = Duration::from_millis(100);
/// What was left in a work directory is deleted after this time, looked for at this interval.
/// Nothing else deletes the result of a client that died, and no fetch can take longer than this.
const WORK_KEPT_SECONDS: u64 = 24 * 3600;
const WORK_SWEEP_SECONDS: u64 = 600;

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
/// `started` is called with the address on which it serves data, once the scheduler is reachable.
///
/// # Errors
/// When it cannot listen, cannot use its work directory, or finds no scheduler.
pub async fn run_executor(
    options: ExecutorOptions,
    started: impl FnOnce(Running),
    is_stopped: impl Fn() -> bool,
) -> Result<()> {
    std::fs::create_dir_all(&options.work_dir)
        .map_err(|error| Error::cannot_write(&options.work_dir, &error))?;
    let Some(work_dir) = options.work_dir.to_str().map(str::to_string) else {
        return Err(Error::usage("the path of the work directory is not valid UTF-8"));
    };
    let endpoints = Endpoints::resolve(&options)?;
    let task_address = internal_task_address(&options.key, endpoints.tasks)?;
    options.key.guard(endpoints.tasks, task_address).await?;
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
    let mut places = options.places.clone().confined().into_context();
    places.objects =
        places.objects.with_memory_pool(Arc::clone(&resources.environment.memory_pool));
    let host = Arc::new(Host::new(name, places, memory_limit));
    let has_joined = Arc::new(AtomicBool::new(false));
    let flight = flight_service(
        Arc::clone(&host),
        options.key.clone(),
        endpoints.data,
        Arc::clone(&has_joined),
    );
    let engine = TaskEngine {
        host,
        resources,
        cores: options.cores,
        // Compression costs more time than it saves unless the rows cross a network.
        compression: if options.listen.is_loopback() { "none" } else { "lz4" },
    };
    let config = process_config(&options, &endpoints, task_address, work_dir, engine, flight);
    let started = || started(Running { address: endpoints.data });
    run_until_stopped(config, &options.scheduler, &has_joined, started, is_stopped).await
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
        true => Ok(SocketAddr::new(GUARDED_HOST.into(), public.port())),
        false => Ok(public),
    }
}

/// The Flight service for shuffle data and our actions.
///
/// Ballista starts it once a scheduler has accepted the executor, which sets `has_joined`.
fn flight_service(
    host: Arc<Host>,
    key: Key,
    address: SocketAddr,
    has_joined: Arc<AtomicBool>,
) -> Arc<ArrowFlightServerProvider> {
    Arc::new(
        move |work_dir: String,
              _: SocketAddr,
              mut stop: ballista_executor::shutdown::Shutdown,
              config| {
            has_joined.store(true, Ordering::Relaxed);
            let host = Arc::clone(&host);
            let service = Service::new(BallistaFlightService::new(work_dir), move |question| {
                let host = Arc::clone(&host);
                async move { handle_action(host, question).await }.boxed()
            });
            let service = FlightServiceServer::new(service)
                .max_encoding_message_size(MESSAGE_LEN_MAX)
                .max_decoding_message_size(MESSAGE_LEN_MAX);
            let server = key.asked_by(create_grpc_server(&config));
            tokio::spawn(async move {
                let server = server.map_err(BallistaError::TonicError)?.add_service(service);
                let served = server.serve_with_shutdown(address, stop.recv()).await;
                served.map_err(BallistaError::TonicError)
            })
        },
    )
}

fn process_config(
    options: &ExecutorOptions,
    endpoints: &Endpoints,
    task_address: SocketAddr,
    work_dir: String,
    engine: TaskEngine,
    flight: Arc<ArrowFlightServerProvider>,
) -> ExecutorProcessConfig {
    let customized = options.key.of_ballista();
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
        job_data_ttl_seconds: WORK_KEPT_SECONDS,
        job_data_clean_up_interval_seconds: WORK_SWEEP_SECONDS,
        grpc_max_decoding_message_size: MESSAGE_LEN_MAX as u32,
        grpc_max_encoding_message_size: MESSAGE_LEN_MAX as u32,
        executor_heartbeat_interval_seconds: HEARTBEAT_SECONDS,
        // Tasks use the pool of the engine instead.
        memory_pool_size: Some(0),
        override_execution_engine: Some(Arc::new(engine)),
        override_function_registry: Some(functions::registry()),
        override_config_producer: Some(Arc::new(move || match &customized {
            Some(key) => SessionConfig::new_with_ballista()
                .with_ballista_override_create_grpc_client_endpoint(Arc::clone(key)),
            None => SessionConfig::new_with_ballista(),
        })),
        override_create_grpc_client_endpoint: options.key.of_ballista(),
        override_physical_codec: Some(Arc::new(Codec::default())),
        override_arrow_flight_service: Some(flight),
        ..ExecutorProcessConfig::default()
    }
}

/// Waits for the scheduler, then runs Ballista's executor and restarts it when it is disconnected.
async fn run_until_stopped(
    config: ExecutorProcessConfig,
    scheduler: &str,
    has_joined: &AtomicBool,
    started: impl FnOnce(),
    is_stopped: impl Fn() -> bool,
) -> Result<()> {
    let stopped = async {
        while !is_stopped() {
            tokio::time::sleep(STOP_LOOK).await;
        }
        // Ballista ends it by itself, if it has listened by then: that is some time after it has joined.
        if has_joined.load(Ordering::Relaxed) {
            tokio::time::sleep(STOP_MAX).await;
        }
    };
    tokio::pin!(stopped);
    tokio::select! {
        found = wait_for_scheduler(scheduler) => found?,
        () = &mut stopped => return Ok(()),
    }
    started();
    let config = Arc::new(config);
    let mut was_in = false;
    loop {
        // Set where one ends, for all of the process.
        TERMINATING.store(false, Ordering::Release);
        let done = tokio::select! {
            done = start_executor_process(Arc::clone(&config)) => done,
            () = &mut stopped => return Ok(()),
        };
        if is_stopped() {
            return Ok(());
        }
        was_in |= has_joined.swap(false, Ordering::Relaxed);
        if let (Err(error), false) = (&done, was_in) {
            return Err(Error::data(format!(
                "cannot register with the scheduler at {scheduler}: {error}"
            ))
            .with_code(ErrorCode::ConnectionFailure)
            .hint("start the scheduler first: swath scheduler"));
        }
        // The scheduler took it for dead, as after a pause of the machine, or is gone itself: another one may come.
        let reason = done.map_or_else(
            |error| error.to_string(),
            |()| "the scheduler removed the executor".to_string(),
        );
        let _ = writeln!(
            std::io::stderr(),
            "note: lost the connection to the scheduler ({reason}); reconnecting"
        );
        tokio::time::sleep(RETURN_PAUSE).await;
    }
}

/// Waits until a scheduler can be reached.
async fn wait_for_scheduler(scheduler: &str) -> Result<()> {
    let started = Instant::now();
    loop {
        match tokio::net::TcpStream::connect(scheduler).await {
            Ok(_) => return Ok(()),
            Err(error) if started.elapsed() > SCHEDULER_WAIT => {
                return Err(Error::data(format!(
                    "cannot reach the scheduler at {scheduler}: {error}"
                ))
                .with_code(ErrorCode::ConnectionFailure)
                .hint("start it first: swath scheduler"));
            }
            Err(_) => tokio::time::sleep(RETURN_PAUSE).await,
        }
    }
}

async fn handle_action(host: Arc<Host>, question: Question) -> Result<Answer, Status> {
    let files = match question {
        Question::Look(files) => files,
        Question::Busy(job) => return Ok(Answer::Busy(host.busy(job.as_deref()))),
        _ => return Err(Status::unimplemented("this request must be sent to the scheduler")),
    };
    let looked = tokio::task::spawn_blocking(move || find_changed_files(&host, &files)).await;
    looked.map(Answer::Missing).map_err(|error| Status::internal(error.to_string()))
}

/// What is wrong with the first file that is not as the client saw it, and how many there are.
fn find_changed_files(host: &Host, files: &[FileVersion]) -> Option<(Error, u64)> {
    let are_far = files.first().is_some_and(|file| file.is_object);
    let thread_count = if are_far { REQUESTS_MAX } else { 1 };
    let looked = in_parallel(files.len(), thread_count, |idx| files[idx].found(host).err());
    let mut wrong = looked.into_iter().flatten().flatten();
    let first = wrong.next()?;
    Some((first, 1 + wrong.count() as u64))
}
