//! Cluster subcommands: `scheduler`, `executor`, `cluster up` (which starts both locally), `cluster
//! key`, `cluster status`, and the job queue clients `submit`, `jobs` and `job`.
//!
//! Programs parse the first line that a server prints. Its address is the second word for
//! `scheduler` and `executor`, and the first for `cluster up`, whose line contains "Ctrl-C".

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use clap::Subcommand;
use swath_cluster::{
    Cluster, ExecutorOptions, JobRecord, JobState, Key, PORT_DEFAULT, Running, SchedulerOptions,
    Submission, key_file_from_env, run_executor, serve_scheduler,
};
use swath_common::command_line;
use swath_common::error::{Error, ErrorCode, ErrorKind, Result};
use swath_common::platform::threads::shut_down_runtime;
use swath_common::units::parse_bytes;
use swath_exec::resources::{SpillDirectory, default_memory_bytes, default_threads};
use swath_storage::object_store::Objects;

use super::cluster_status;
use super::network::address;
use crate::console::print_line;

/// How often `cluster up` checks whether its processes are still running.
const PROCESS_POLL: Duration = Duration::from_millis(500);
/// An executor that exits sooner is not restarted, because it would exit again.
const UPTIME_MIN: Duration = Duration::from_secs(5);
/// How often `job --wait` polls the scheduler.
const JOB_POLL: Duration = Duration::from_millis(200);

#[derive(Debug, Subcommand)]
pub(super) enum Role {
    /// Start a scheduler, which assigns tasks to executors
    Scheduler {
        /// Address to listen on; anyone who has the key can read all files that executors can read
        #[arg(long, value_name = "HOST:PORT", value_parser = address, default_value_t = SocketAddr::from(([127, 0, 0, 1], PORT_DEFAULT)))]
        listen: SocketAddr,
        /// Host name that executors and clients connect to [default: the listen address]
        #[arg(long, value_name = "HOST")]
        advertise: Option<String>,
        /// Enable the job queue and store it in this directory; anyone who has the key can then write files
        #[arg(long, value_name = "DIR")]
        jobs: Option<PathBuf>,
        /// Restrict the file access of jobs to this directory; can be repeated
        #[arg(long = "allow-dir", value_name = "DIR")]
        allowed_dirs: Vec<PathBuf>,
        #[command(flatten)]
        common: Common,
    },
    /// Start an executor, which runs the tasks of a scheduler
    Executor {
        /// Address of the scheduler
        #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:50050")]
        scheduler: String,
        /// Address to listen on; anyone who has the key can read all files that the executor can read
        #[arg(long, value_name = "HOST", value_parser = host, default_value = "127.0.0.1")]
        listen: IpAddr,
        /// Port for serving shuffle data and results [default: any free port]
        #[arg(long, value_name = "PORT", default_value_t = 0, hide_default_value = true)]
        port: u16,
        /// Host name that other processes connect to [default: the listen address]
        #[arg(long, value_name = "HOST")]
        advertise: Option<String>,
        /// Name of the executor in error messages [default: its address]
        #[arg(long, value_name = "NAME")]
        name: Option<String>,
        #[command(flatten)]
        limits: Limits,
        #[command(flatten)]
        common: Common,
    },
    /// Queue a statement as a job on a scheduler, and print its ID
    Submit {
        /// Statement to run; relative paths use the current directory, on the scheduler's machine
        sql: String,
        /// Write the result to a file on the scheduler's machine, in the format given by its extension
        #[arg(short = 'o', long, value_name = "FILE")]
        output: Option<String>,
        #[command(flatten)]
        at: At,
    },
    /// List the jobs of a scheduler.
    Jobs {
        #[command(flatten)]
        at: At,
    },
    /// Show the result of a job, or cancel it.
    Job {
        /// Job ID, as printed by `swath submit`
        id: u64,
        /// Wait for the job to finish
        #[arg(long)]
        wait: bool,
        /// Cancel the job
        #[arg(long, conflicts_with = "wait")]
        cancel: bool,
        /// Output format; accepts the same names as `swath --format`
        #[arg(long, value_name = "NAME")]
        format: Option<String>,
        #[command(flatten)]
        at: At,
    },
    /// Start a local cluster, show the status of one, or generate a cluster key.
    Cluster {
        #[command(subcommand)]
        action: ClusterAction,
    },
}

#[derive(Debug, Subcommand)]
pub(super) enum ClusterAction {
    /// Start a scheduler and executors on this machine; press Ctrl-C to stop them.
    Up {
        /// Number of executors
        #[arg(long, value_name = "COUNT", default_value_t = 2)]
        executors: usize,
        /// Port of the scheduler
        #[arg(long, value_name = "PORT", default_value_t = PORT_DEFAULT)]
        port: u16,
        /// Enable the job queue and store it in this directory
        #[arg(long, value_name = "DIR")]
        jobs: Option<PathBuf>,
        #[command(flatten)]
        limits: Limits,
        #[command(flatten)]
        key: KeyFile,
    },
    /// List the executors and the running statements; fails without executors, or if one does not answer.
    Status {
        /// Print JSON
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        at: At,
    },
    /// Generate a cluster key, with which processes authenticate each other and encrypt traffic.
    Key {
        /// File to create; copy it to every machine of the cluster and to every client
        file: PathBuf,
    },
}

#[derive(Debug, Clone, clap::Args)]
pub(super) struct At {
    /// Address of the scheduler
    #[arg(long, value_name = "ADDRESS", default_value = "df://127.0.0.1:50050")]
    cluster: String,
    #[command(flatten)]
    key: KeyFile,
}

impl At {
    fn cluster(&self) -> Result<Cluster> {
        // A client without a home learns from the connection that it needs a key.
        let key = self.key.read_named()?.unwrap_or_else(|| Key::from_env().unwrap_or_default());
        Ok(Cluster::new(&self.cluster)?.with_key(key))
    }
}

#[derive(Debug, Clone, clap::Args)]
pub(super) struct KeyFile {
    /// Cluster key file for mutual TLS [default: $SWATH_CLUSTER_KEY, or ~/.config/swath/cluster.key]
    #[arg(long, value_name = "FILE")]
    cluster_key: Option<PathBuf>,
}

impl KeyFile {
    fn read_named(&self) -> Result<Option<Key>> {
        key_file(self.cluster_key.as_deref()).map(|path| Key::read(&path)).transpose()
    }

    /// The key of a scheduler or an executor.
    fn read(&self) -> Result<Key> {
        self.read_named()?.map_or_else(Key::from_env, Ok)
    }
}

/// The file that a flag names, or else the environment. Without one, the user's key applies.
pub(super) fn key_file(flag: Option<&Path>) -> Option<PathBuf> {
    flag.map(Path::to_path_buf).or_else(key_file_from_env)
}

#[derive(Debug, Clone, clap::Args)]
pub(super) struct Limits {
    /// Concurrent tasks per executor [default: all cores, divided among executors by `cluster up`]
    #[arg(long, value_name = "COUNT")]
    cores: Option<usize>,
    /// Memory limit per executor, e.g. 8GB [default: 70% of system memory, divided among executors by `cluster up`]
    #[arg(long, value_name = "SIZE")]
    memory: Option<String>,
    /// Directory for shuffle files [default: the system temporary directory]
    #[arg(long, value_name = "DIR")]
    work_dir: Option<PathBuf>,
    /// Restrict the file access of tasks to this directory; can be repeated
    #[arg(long = "allow-dir", value_name = "DIR")]
    allowed_dirs: Vec<PathBuf>,
    /// Let tasks create files below this directory or object store URL, for anyone who has the key; can be repeated [default: the client writes]
    #[arg(long = "allow-write", value_name = "DIR")]
    writable_dirs: Vec<PathBuf>,
}

#[derive(Debug, Clone, clap::Args)]
pub(super) struct Common {
    #[command(flatten)]
    key: KeyFile,
    /// Log to stderr at this level: error, warn, info, debug
    #[arg(long, value_name = "LEVEL", value_parser = level)]
    log: Option<log::LevelFilter>,
    /// Exit when stdin closes, which happens when the parent process exits
    #[arg(long, hide = true)]
    until_stdin_ends: bool,
}

/// Runs a cluster subcommand.
pub(super) fn run(role: Role, minimize_retained_memory: fn()) -> Result<()> {
    if let Role::Executor { limits: Limits { memory: Some(_), .. }, .. } = &role {
        minimize_retained_memory();
    }
    match role {
        Role::Cluster { action: ClusterAction::Up { executors, port, jobs, limits, key } } => {
            up(executors, port, jobs.as_deref(), &limits, &key)
        }
        Role::Cluster { action: ClusterAction::Key { file } } => Key::create(&file).inspect(|()| {
            if cfg!(windows) {
                let note = "note: whoever can read the directory can read the key\n";
                let _ = std::io::stderr().write_all(note.as_bytes());
            }
        }),
        Role::Cluster { action: ClusterAction::Status { json, at } } => {
            let cluster = at.cluster()?;
            cluster_status::report(cluster.address(), &runtime()?.block_on(cluster.status())?, json)
        }
        Role::Submit { sql, output, at } => submit(sql, output, &at),
        Role::Jobs { at } => jobs(&at),
        Role::Job { id, wait, cancel, format, at } => job(id, wait, cancel, format, &at),
        role => serve(role),
    }
}

fn runtime() -> Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
        .map_err(|error| Error::new(ErrorKind::Limit, format!("cannot start threads: {error}")))
}

fn host(text: &str) -> Result<IpAddr, String> {
    text.parse().or_else(|_| address(&format!("{text}:0")).map(|found| found.ip()))
}

fn level(text: &str) -> Result<log::LevelFilter, String> {
    text.parse().map_err(|_| "valid levels: error, warn, info, debug".to_string())
}

/// Writes what Ballista logs to stderr.
struct Log;

impl log::Log for Log {
    fn enabled(&self, _: &log::Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &log::Record<'_>) {
        let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
        let now = now.map_or(0.0, |now| now.as_secs_f64());
        let (level, target, what) = (record.level(), record.target(), record.args());
        let _ = writeln!(std::io::stderr(), "{now:.3} {level} {target}: {what}");
    }

    fn flush(&self) {}
}

impl Common {
    fn start_log(&self) {
        if let Some(level) = self.log
            && log::set_logger(&Log).is_ok()
        {
            log::set_max_level(level);
        }
    }
}

fn serve(role: Role) -> Result<()> {
    let runtime = runtime()?;
    if let Role::Scheduler { common, .. } | Role::Executor { common, .. } = &role {
        common.start_log();
    }
    match role {
        Role::Scheduler { listen, advertise, jobs: jobs_dir, allowed_dirs, common } => {
            let stop = stopped(common.until_stdin_ends);
            let started =
                |running: Running| print_line(&format!("scheduler df://{}", running.address));
            let key = common.key.read()?;
            let options = SchedulerOptions { listen, advertise, jobs_dir, allowed_dirs, key };
            let has_catalog = super::catalog_directory(None).is_some();
            let done = runtime.block_on(serve_scheduler(options, has_catalog, started, stop));
            // Do not wait for the remaining connections.
            shut_down_runtime(runtime, Duration::ZERO);
            done
        }
        Role::Executor { scheduler, listen, port, advertise, name, limits, common } => {
            let parent = limits.work_dir.clone().unwrap_or_else(std::env::temp_dir);
            std::fs::create_dir_all(&parent)
                .map_err(|error| Error::cannot_write(&parent, &error))?;
            let directory = SpillDirectory::below(&parent);
            let options = ExecutorOptions {
                scheduler: scheduler.trim_start_matches("df://").to_string(),
                listen,
                port,
                advertise,
                name,
                cores: limits.cores.unwrap_or_else(default_threads),
                memory_bytes: limits
                    .memory
                    .as_deref()
                    .map(|size| parse_bytes(size).map(|bytes| bytes as u64))
                    .transpose()?,
                work_dir: directory.path().to_path_buf(),
                is_whole_process: true,
                allowed_dirs: limits.allowed_dirs,
                writable_dirs: limits.writable_dirs,
                objects: Objects::default().with_env(),
                key: common.key.read()?,
            };
            let started = |running: Running| print_line(&format!("executor {}", running.address));
            let is_stopped = Arc::new(AtomicBool::new(false));
            let heard = Arc::clone(&is_stopped);
            drop(runtime.spawn(async move {
                crate::console::next_stop().await;
                heard.store(true, Ordering::Relaxed);
            }));
            let is_stopped = || is_stopped.load(Ordering::Relaxed);
            let work = run_executor(options, started, is_stopped);
            let parent_gone = stdin_ended(common.until_stdin_ends);
            let done = runtime.block_on(async {
                tokio::select! {
                    done = work => done,
                    () = parent_gone => Ok(()),
                }
            });
            let _ = std::fs::remove_dir_all(directory.path());
            // Do not wait for the remaining tasks.
            shut_down_runtime(runtime, Duration::ZERO);
            done
        }
        _ => Ok(()),
    }
}

fn submit(sql: String, output: Option<String>, at: &At) -> Result<()> {
    let directory = std::env::current_dir().map_err(|error| {
        Error::usage(format!("cannot determine the current directory: {error}"))
            .with_code(ErrorCode::IoError)
    })?;
    let cluster = at.cluster()?;
    let submission = Submission { sql, directory, output };
    let id = runtime()?.block_on(cluster.submit_job(submission))?;
    print_line(&id.to_string());
    Ok(())
}

fn jobs(at: &At) -> Result<()> {
    let cluster = at.cluster()?;
    for JobRecord { id, submission, state, attempt_count, .. } in
        runtime()?.block_on(cluster.jobs())?
    {
        let sql = swath_common::secrets::mask_secrets(&submission.sql);
        let sql = sql.split_whitespace().collect::<Vec<_>>().join(" ");
        let attempts = match attempt_count {
            0 | 1 => String::new(),
            count => format!(" (attempt {count})"),
        };
        print_line(&format!("{id:>5}  {:<9}  {sql}{attempts}", state.name()));
    }
    Ok(())
}

fn job(id: u64, wait: bool, cancel: bool, format: Option<String>, at: &At) -> Result<()> {
    let runtime = runtime()?;
    let cluster = at.cluster()?;
    if cancel {
        return runtime.block_on(cluster.cancel_job(id));
    }
    let record = runtime.block_on(async {
        loop {
            let found = cluster.jobs().await?.into_iter().find(|record| record.id == id);
            let record = found.ok_or_else(|| {
                Error::usage(format!("job {id} does not exist"))
                    .with_code(ErrorCode::UndefinedObject)
                    .hint("to list jobs: swath jobs")
            })?;
            if record.state.has_ended() || !wait {
                return Ok::<_, Error>(record);
            }
            tokio::time::sleep(JOB_POLL).await;
        }
    })?;
    let _ = std::io::stderr().write_all(record.messages.as_bytes());
    match (record.state, &record.submission.output) {
        (JobState::Done, None) => {}
        (JobState::Done, Some(output)) => {
            print_line(&format!("result written to {output}"));
            return Ok(());
        }
        (JobState::Failed, _) => return Err(Error::data(format!("job {id} failed"))),
        (state, _) => {
            print_line(state.name());
            return Ok(());
        }
    }
    let cannot = |error: std::io::Error| {
        Error::data(format!("cannot show the result: {error}")).with_code(ErrorCode::IoError)
    };
    let mut file = tempfile::Builder::new().suffix(".arrow").tempfile().map_err(cannot)?;
    runtime.block_on(cluster.fetch_job(id, file.as_file_mut()))?;
    if file.as_file().metadata().map_err(cannot)?.len() == 0 {
        print_line("done");
        return Ok(());
    }
    let path = swath_common::units::quote_literal(&file.path().to_string_lossy());
    let mut shown = command_line::new_process().map_err(cannot)?;
    shown.args(["--quiet", "--no-cache", "--command", &format!("SELECT * FROM {path}")]);
    if let Some(format) = format {
        shown.args(["--format", &format]);
    }
    match shown.status().map_err(cannot)?.success() {
        true => Ok(()),
        false => Err(Error::data("cannot show the result")),
    }
}

/// Waits until the process is asked to stop.
async fn stopped(until_stdin_ends: bool) {
    tokio::select! {
        _ = crate::console::next_stop() => {}
        () = stdin_ended(until_stdin_ends) => {}
    }
}

/// Waits for the end of stdin, or forever if it is not watched.
async fn stdin_ended(is_watched: bool) {
    if !is_watched {
        return std::future::pending().await;
    }
    let (sender, receiver) = tokio::sync::oneshot::channel();
    // A read cannot be canceled, so the thread may run until the process exits.
    std::thread::spawn(move || {
        let _ = std::io::stdin().read_to_end(&mut Vec::new());
        let _ = sender.send(());
    });
    let _ = receiver.await;
}

/// A scheduler or an executor in a child process, which exits with this one.
struct RoleProcess {
    child: Child,
    arguments: Vec<String>,
    started: Instant,
    /// The first line that it printed.
    line: String,
}

impl RoleProcess {
    fn start(arguments: Vec<String>) -> Result<Self> {
        let cannot = |error: std::io::Error| {
            Error::data(format!("cannot start a cluster process: {error}"))
                .with_code(ErrorCode::IoError)
        };
        let mut child = command_line::new_process()
            .map_err(cannot)?
            .args(&arguments)
            .arg("--until-stdin-ends")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .map_err(cannot)?;
        let mut line = String::new();
        if let Some(stdout) = child.stdout.take() {
            BufReader::new(stdout).read_line(&mut line).map_err(cannot)?;
        }
        match line.trim() {
            // It has reported the cause on stderr.
            "" => Err(Error::data("a cluster process failed to start")),
            line => Ok(RoleProcess {
                line: line.to_string(),
                child,
                arguments,
                started: Instant::now(),
            }),
        }
    }

    fn exit_status(&mut self) -> Option<std::process::ExitStatus> {
        self.child.try_wait().ok().flatten()
    }
}

impl Drop for RoleProcess {
    fn drop(&mut self) {
        drop(self.child.stdin.take());
        let _ = self.child.wait();
    }
}

fn up(
    executor_count: usize,
    port: u16,
    jobs: Option<&std::path::Path>,
    limits: &Limits,
    key: &KeyFile,
) -> Result<()> {
    let listen = SocketAddr::from(([127, 0, 0, 1], port));
    let words = |words: &[&str]| words.iter().map(ToString::to_string).collect::<Vec<_>>();
    let mut arguments = words(&["scheduler", "--listen", &listen.to_string()]);
    if let Some(directory) = jobs {
        arguments.extend(words(&["--jobs", &directory.to_string_lossy()]));
        for directory in &limits.allowed_dirs {
            arguments.extend(words(&["--allow-dir", &directory.to_string_lossy()]));
        }
    }
    let key: Vec<String> = match key_file(key.cluster_key.as_deref()) {
        Some(path) => words(&["--cluster-key", &path.to_string_lossy()]),
        None => Vec::new(),
    };
    arguments.extend(key.clone());
    let mut scheduler = RoleProcess::start(arguments)?;
    let address = scheduler.line.split_whitespace().nth(1).unwrap_or_default().to_string();
    let core_count = limits.cores.unwrap_or(default_threads().div_ceil(executor_count.max(1)));
    // The executors share this machine.
    let executor_memory = default_memory_bytes() / executor_count.max(1);
    let memory = limits.memory.clone().unwrap_or_else(|| executor_memory.to_string());
    let mut executors = Vec::new();
    for number in 1..=executor_count {
        let mut arguments = words(&["executor", "--scheduler", &address]);
        arguments.extend(words(&[
            "--name",
            &number.to_string(),
            "--cores",
            &core_count.to_string(),
        ]));
        arguments.extend(words(&["--memory", &memory]));
        arguments.extend(key.clone());
        for (flag, directories) in [
            ("--work-dir", limits.work_dir.as_slice()),
            ("--allow-dir", limits.allowed_dirs.as_slice()),
            ("--allow-write", limits.writable_dirs.as_slice()),
        ] {
            for directory in directories {
                arguments.extend(words(&[flag, &directory.to_string_lossy()]));
            }
        }
        executors.push(RoleProcess::start(arguments)?);
    }
    let counted = swath_common::units::format_counted(executor_count as u64, "executor");
    let cores = swath_common::units::format_counted(core_count as u64, "core");
    print_line(&format!("{address} with {counted} ({cores} each); press Ctrl-C to stop"));
    let key = key.iter().map(|word| format!("{word} ")).collect::<String>();
    print_line(&format!("try: swath --cluster {address} {key}\"SELECT 42\""));
    let done = runtime()?.block_on(async {
        let mut stop = std::pin::pin!(crate::console::next_stop());
        loop {
            tokio::select! {
                _ = &mut stop => return Ok(()),
                () = tokio::time::sleep(PROCESS_POLL) => restart_exited(&mut scheduler, &mut executors)?,
            }
        }
    });
    // Executors first, so that they can deregister from the scheduler.
    drop(executors);
    drop(scheduler);
    done
}

/// Replaces the executors that have exited.
///
/// # Errors
/// When the scheduler has ended, or an executor does not start.
fn restart_exited(scheduler: &mut RoleProcess, executors: &mut [RoleProcess]) -> Result<()> {
    if let Some(status) = scheduler.exit_status() {
        return Err(Error::data(format!("the scheduler exited ({status})"))
            .with_code(ErrorCode::ConnectionFailure)
            .hint("for details, start it separately: swath scheduler --log info"));
    }
    for executor in executors {
        if let Some(status) = executor.exit_status() {
            if executor.started.elapsed() < UPTIME_MIN {
                return Err(Error::data(format!(
                    "an executor exited right after starting ({status})"
                )));
            }
            let note = format!("note: an executor exited ({status}); starting a replacement");
            let _ = writeln!(std::io::stderr(), "{note}");
            *executor = RoleProcess::start(executor.arguments.clone())?;
        }
    }
    Ok(())
}
