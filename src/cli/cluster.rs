//! The processes of a cluster: `swath scheduler`, `swath executor`, and `swath cluster up`, which
//! starts both on this machine.

use std::ffi::OsString;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use clap::{Parser, Subcommand};

use crate::cluster::{
    Cluster, ExecutorOptions, JobRecord, JobState, Key, PORT_DEFAULT, Running, SchedulerOptions,
    Submission, run_executor, run_scheduler,
};
use crate::common::error::{Error, ErrorKind, Result};
use crate::common::units::parse_bytes;
use crate::dataset::listing::StorageContext;
use crate::exec::resources::{SpillFolder, default_memory_bytes, default_threads};
use crate::storage::sandbox::Sandbox;

/// How often the processes of a cluster are looked after by the one that started them.
const PARTS_LOOK: Duration = Duration::from_millis(500);
/// An executor that ends sooner would do so again.
const LIFE_MIN: Duration = Duration::from_secs(5);
/// How often a job is asked after that someone waits for.
const JOB_POLL: Duration = Duration::from_millis(200);

/// Words that this module answers to, with arguments and meaning.
pub(super) const ROLES: [(&str, &str, &str); 6] = [
    ("scheduler", "[--help]", "plans the work of a cluster and hands it out"),
    ("executor", "[--help]", "does the work that a scheduler gives it"),
    (
        "cluster",
        "up | key FILE [--help]",
        "starts a cluster on this machine, to try it out; makes a key for one",
    ),
    ("submit", "SQL [--help]", "leaves a statement with a scheduler, which keeps its result"),
    ("jobs", "[--help]", "lists what was left with a scheduler"),
    ("job", "NUMBER [--help]", "shows the result of a job, or stops it"),
];

#[derive(Debug, Parser)]
#[command(name = "swath", max_term_width = 100)]
struct Args {
    #[command(subcommand)]
    role: Role,
}

#[derive(Debug, Subcommand)]
enum Role {
    /// Plans the work of a cluster and hands it out to executors.
    Scheduler {
        /// Address to listen on; whoever reaches it can read what executors can read
        #[arg(long, value_name = "HOST:PORT", value_parser = address, default_value_t = SocketAddr::from(([127, 0, 0, 1], PORT_DEFAULT)))]
        listen: SocketAddr,
        /// Name by which executors and clients reach it [default: the address it listens on]
        #[arg(long, value_name = "HOST")]
        advertise: Option<String>,
        /// Folder in which jobs are kept; whoever reaches the scheduler may then write files
        #[arg(long, value_name = "DIR")]
        jobs: Option<PathBuf>,
        /// Confines jobs to this folder; may be given several times
        #[arg(long = "allow-dir", value_name = "DIR")]
        allowed_dirs: Vec<PathBuf>,
        #[command(flatten)]
        common: Common,
    },
    /// Does the work that a scheduler gives it.
    Executor {
        /// The scheduler
        #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:50050")]
        scheduler: String,
        /// Address to listen on; whoever reaches it can read what it can read
        #[arg(long, value_name = "HOST", value_parser = host, default_value = "127.0.0.1")]
        listen: IpAddr,
        /// Port on which it gives out rows [default: a free one]
        #[arg(long, value_name = "PORT", default_value_t = 0, hide_default_value = true)]
        port: u16,
        /// Port on which it takes tasks [default: a free one]
        #[arg(long, value_name = "PORT", default_value_t = 0, hide_default_value = true)]
        task_port: u16,
        /// Name by which others reach it [default: the address it listens on]
        #[arg(long, value_name = "HOST")]
        advertise: Option<String>,
        /// What errors call it [default: its address]
        #[arg(long, value_name = "NAME")]
        name: Option<String>,
        #[command(flatten)]
        limits: Limits,
        #[command(flatten)]
        common: Common,
    },
    /// Leaves a statement with a scheduler, which queues it, runs it and keeps its result.
    Submit {
        /// The statement; relative paths begin in this folder, on the scheduler's machine
        sql: String,
        /// Writes the rows into a file on the scheduler's machine, in the format of its extension
        #[arg(short = 'o', long, value_name = "FILE")]
        output: Option<String>,
        #[command(flatten)]
        at: At,
    },
    /// Lists what was left with a scheduler.
    Jobs {
        #[command(flatten)]
        at: At,
    },
    /// Shows the result of a job.
    Job {
        /// Its number, which `swath submit` has written
        id: u64,
        /// Waits until it has ended
        #[arg(long)]
        wait: bool,
        /// Stops it
        #[arg(long, conflicts_with = "wait")]
        cancel: bool,
        /// Output format: table, csv, json and so on, as of swath itself
        #[arg(long, value_name = "NAME")]
        format: Option<String>,
        #[command(flatten)]
        at: At,
    },
    /// Clusters on this machine.
    Cluster {
        #[command(subcommand)]
        verb: Verb,
    },
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Starts a scheduler and executors on this machine; Ctrl-C stops them.
    Up {
        /// How many executors
        #[arg(long, value_name = "COUNT", default_value_t = 2)]
        executors: usize,
        /// Port of the scheduler
        #[arg(long, value_name = "PORT", default_value_t = PORT_DEFAULT)]
        port: u16,
        /// Folder in which jobs are kept [default: none are taken]
        #[arg(long, value_name = "DIR")]
        jobs: Option<PathBuf>,
        #[command(flatten)]
        limits: Limits,
        #[command(flatten)]
        key: KeyFile,
    },
    /// Makes a key; processes that have it talk to each other only, and encrypted.
    Key {
        /// The file to write; copy it to all machines of the cluster, and to those who use it
        file: PathBuf,
    },
}

#[derive(Debug, Clone, clap::Args)]
struct At {
    /// The scheduler
    #[arg(long, value_name = "ADDRESS", default_value = "df://127.0.0.1:50050")]
    cluster: String,
    #[command(flatten)]
    key: KeyFile,
}

impl At {
    fn cluster(&self) -> Result<Cluster> {
        Ok(Cluster::new(&self.cluster)?.with_key(self.key.read()?))
    }
}

#[derive(Debug, Clone, clap::Args)]
struct KeyFile {
    /// The key that all processes of the cluster share [default: the file that SWATH_CLUSTER_KEY names]
    #[arg(long, value_name = "FILE")]
    cluster_key: Option<PathBuf>,
}

impl KeyFile {
    fn read(&self) -> Result<Key> {
        key_file(self.cluster_key.as_deref()).map_or(Ok(Key::default()), |path| Key::read(&path))
    }
}

/// The file that a flag names, or else the environment.
pub(super) fn key_file(flag: Option<&Path>) -> Option<PathBuf> {
    let named = || std::env::var_os("SWATH_CLUSTER_KEY").filter(|path| !path.is_empty());
    flag.map(Path::to_path_buf).or_else(|| named().map(PathBuf::from))
}

#[derive(Debug, Clone, clap::Args)]
struct Limits {
    /// Tasks that an executor runs at once [default: all cores]
    #[arg(long, value_name = "COUNT")]
    cores: Option<usize>,
    /// Memory of all its tasks together, as in 8GB [default: 70 % of the machine's, or its share]
    #[arg(long, value_name = "SIZE")]
    memory: Option<String>,
    /// Folder for rows between stages [default: the system's]
    #[arg(long, value_name = "DIR")]
    work_dir: Option<PathBuf>,
    /// Confines tasks to this folder; may be given several times
    #[arg(long = "allow-dir", value_name = "DIR")]
    allowed_dirs: Vec<PathBuf>,
}

#[derive(Debug, Clone, clap::Args)]
struct Common {
    #[command(flatten)]
    key: KeyFile,
    /// Writes what happens to stderr, down to this level: error, warn, info, debug
    #[arg(long, value_name = "LEVEL", value_parser = level)]
    log: Option<log::LevelFilter>,
    /// Ends when standard input does, as it does when the process that started it is gone
    #[arg(long, hide = true)]
    until_stdin_ends: bool,
}

/// Runs a role if the arguments ask for one; the process's exit code.
pub(super) fn main(give_back_at_once: fn()) -> Option<std::process::ExitCode> {
    let mut words: Vec<OsString> = std::env::args_os().collect();
    // The address may come first, as it does before a statement.
    let address_len = match words.get(1).and_then(|word| word.to_str()) {
        Some("--cluster") => 2,
        Some(word) if word.starts_with("--cluster=") => 1,
        _ => 0,
    };
    let role = words.get(1 + address_len)?;
    if !ROLES.iter().any(|(name, ..)| role == name) {
        return None;
    }
    words[1..=1 + address_len].rotate_right(1);
    let args = match Args::try_parse_from(words) {
        Ok(args) => args,
        Err(error) => {
            let _ = error.print();
            let usage = error.use_stderr();
            return Some(if usage { ErrorKind::Usage.exit_code() } else { 0 }.into());
        }
    };
    if let Role::Executor { limits: Limits { memory: Some(_), .. }, .. } = &args.role {
        give_back_at_once();
    }
    let done = match args.role {
        Role::Cluster { verb: Verb::Up { executors, port, jobs, limits, key } } => {
            up(executors, port, jobs.as_deref(), &limits, &key)
        }
        Role::Cluster { verb: Verb::Key { file } } => Key::create(&file),
        Role::Submit { sql, output, at } => submit(sql, output, &at),
        Role::Jobs { at } => jobs(&at),
        Role::Job { id, wait, cancel, format, at } => job(id, wait, cancel, format, &at),
        role => serve(role),
    };
    Some(match done {
        Ok(()) => std::process::ExitCode::SUCCESS,
        Err(error) => {
            let _ = writeln!(std::io::stderr(), "error: {error}");
            error.kind().exit_code().into()
        }
    })
}

fn runtime() -> Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build()
        .map_err(|error| Error::new(ErrorKind::Limit, format!("cannot start threads: {error}")))
}

/// The first line that a role writes, which says where it is reached.
fn say(line: &str) {
    let mut stdout = std::io::stdout();
    let _ = writeln!(stdout, "{line}").and_then(|()| stdout.flush());
}

/// The address of a host and port, by whatever name. Of `localhost` the one that others take for it as well.
fn address(text: &str) -> Result<SocketAddr, String> {
    let found: Vec<SocketAddr> =
        text.to_socket_addrs().map_err(|error| error.to_string())?.collect();
    let first = found.iter().find(|address| address.is_ipv4()).or(found.first());
    first.copied().ok_or_else(|| "no host is called so".to_string())
}

fn host(text: &str) -> Result<IpAddr, String> {
    text.parse().or_else(|_| address(&format!("{text}:0")).map(|found| found.ip()))
}

fn level(text: &str) -> Result<log::LevelFilter, String> {
    text.parse().map_err(|_| "one of error, warn, info, debug".to_string())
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
            let started = |running: Running| say(&format!("scheduler df://{}", running.address));
            let key = common.key.read()?;
            let options = SchedulerOptions { listen, advertise, jobs_dir, allowed_dirs, key };
            let done = runtime.block_on(run_scheduler(options, started, stop));
            // Connections that are left have nobody who waits for them.
            runtime.shutdown_background();
            done
        }
        Role::Executor { scheduler, listen, port, task_port, advertise, name, limits, common } => {
            let parent = limits.work_dir.clone().unwrap_or_else(std::env::temp_dir);
            std::fs::create_dir_all(&parent)
                .map_err(|error| Error::cannot_write(&parent, &error))?;
            let folder = SpillFolder::below(&parent);
            let options = ExecutorOptions {
                scheduler: scheduler.trim_start_matches("df://").to_string(),
                listen,
                ports: (port, task_port),
                advertise,
                name,
                cores: limits.cores.unwrap_or_else(default_threads),
                memory_bytes: limits
                    .memory
                    .as_deref()
                    .map(|size| parse_bytes(size).map(|bytes| bytes as u64))
                    .transpose()?,
                work_dir: folder.path().to_path_buf(),
                places: StorageContext {
                    roots: Sandbox::of_flags(&limits.allowed_dirs)?,
                    objects: super::credentials::objects(),
                    ..StorageContext::default()
                },
                key: common.key.read()?,
            };
            let started = |running: Running| say(&format!("executor {}", running.address));
            let is_stopped = Arc::new(AtomicBool::new(false));
            let heard = Arc::clone(&is_stopped);
            drop(runtime.spawn(async move {
                crate::console::next_stop().await;
                heard.store(true, Ordering::Relaxed);
            }));
            let work = run_executor(options, started, || is_stopped.load(Ordering::Relaxed));
            let parent_gone = stdin_ended(common.until_stdin_ends);
            let done = runtime.block_on(async {
                tokio::select! {
                    done = work => done,
                    () = parent_gone => Ok(()),
                }
            });
            let _ = std::fs::remove_dir_all(folder.path());
            // Tasks that are left have nobody who waits for them.
            runtime.shutdown_background();
            done
        }
        _ => Ok(()),
    }
}

fn submit(sql: String, output: Option<String>, at: &At) -> Result<()> {
    let folder = std::env::current_dir()
        .map_err(|error| Error::usage(format!("there is no current folder: {error}")))?;
    let cluster = at.cluster()?;
    let submission = Submission { sql, folder, output };
    let id = runtime()?.block_on(cluster.submit_job(submission))?;
    say(&id.to_string());
    Ok(())
}

fn jobs(at: &At) -> Result<()> {
    let cluster = at.cluster()?;
    for JobRecord { id, submission, state, attempt_count, .. } in
        runtime()?.block_on(cluster.jobs())?
    {
        let sql = submission.sql.split_whitespace().collect::<Vec<_>>().join(" ");
        let attempts = match attempt_count {
            0 | 1 => String::new(),
            count => format!(" (attempt {count})"),
        };
        say(&format!("{id:>5}  {:<9}  {sql}{attempts}", state.name()));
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
                Error::usage(format!("there is no job {id}")).hint("swath jobs lists them")
            })?;
            if record.state.has_ended() || !wait {
                return Ok::<_, Error>(record);
            }
            tokio::time::sleep(JOB_POLL).await;
        }
    })?;
    let _ = std::io::stderr().write_all(record.said.as_bytes());
    match (record.state, &record.submission.output) {
        (JobState::Done, None) => {}
        (JobState::Done, Some(output)) => {
            say(&format!("written: {output}"));
            return Ok(());
        }
        (JobState::Failed, _) => return Err(Error::data(format!("job {id} failed"))),
        (state, _) => {
            say(state.name());
            return Ok(());
        }
    }
    let cannot = |error: std::io::Error| Error::data(format!("cannot show the result: {error}"));
    let mut file = tempfile::Builder::new().suffix(".arrow").tempfile().map_err(cannot)?;
    runtime.block_on(cluster.fetch_job(id, file.as_file_mut()))?;
    if file.as_file().metadata().map_err(cannot)?.len() == 0 {
        say("done");
        return Ok(());
    }
    let path = crate::common::units::quote_literal(&file.path().to_string_lossy());
    let mut shown = Command::new(std::env::current_exe().map_err(cannot)?);
    shown.args(["--quiet", "--no-cache", "--command", &format!("SELECT * FROM {path}")]);
    if let Some(format) = format {
        shown.args(["--format", &format]);
    }
    match shown.status().map_err(cannot)?.success() {
        true => Ok(()),
        false => Err(Error::data("the result could not be shown")),
    }
}

/// Waits until the process is asked to stop.
async fn stopped(until_stdin_ends: bool) {
    tokio::select! {
        _ = crate::console::next_stop() => {}
        () = stdin_ended(until_stdin_ends) => {}
    }
}

/// Waits for the end of standard input, or for ever.
async fn stdin_ended(is_watched: bool) {
    if !is_watched {
        return std::future::pending().await;
    }
    let (sender, receiver) = tokio::sync::oneshot::channel();
    // A read cannot be given up: the thread goes with the process.
    std::thread::spawn(move || {
        let _ = std::io::stdin().read_to_end(&mut Vec::new());
        let _ = sender.send(());
    });
    let _ = receiver.await;
}

/// A role in a process of its own, which ends with this one.
struct Part {
    child: Child,
    arguments: Vec<String>,
    started: Instant,
    /// What it said when it had started.
    line: String,
}

impl Part {
    fn start(arguments: Vec<String>) -> Result<Self> {
        let cannot = |error: std::io::Error| {
            Error::data(format!("cannot start a process of the cluster: {error}"))
        };
        let program = std::env::current_exe().map_err(cannot)?;
        let mut child = Command::new(program)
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
            // It has said why on stderr.
            "" => Err(Error::data("a process of the cluster did not start")),
            said => Ok(Part { line: said.to_string(), child, arguments, started: Instant::now() }),
        }
    }

    /// How it ended, if it has.
    fn ended(&mut self) -> Option<std::process::ExitStatus> {
        self.child.try_wait().ok().flatten()
    }
}

impl Drop for Part {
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
    if let Some(folder) = jobs {
        arguments.extend(words(&["--jobs", &folder.to_string_lossy()]));
        for folder in &limits.allowed_dirs {
            arguments.extend(words(&["--allow-dir", &folder.to_string_lossy()]));
        }
    }
    let key: Vec<String> = match key_file(key.cluster_key.as_deref()) {
        Some(path) => words(&["--cluster-key", &path.to_string_lossy()]),
        None => Vec::new(),
    };
    arguments.extend(key.clone());
    let mut scheduler = Part::start(arguments)?;
    let address = scheduler.line.trim_start_matches("scheduler ").to_string();
    let share = limits.cores.unwrap_or(default_threads().div_ceil(executor_count.max(1)));
    // All of them are on one machine.
    let own_memory = default_memory_bytes() / executor_count.max(1);
    let memory = limits.memory.clone().unwrap_or_else(|| own_memory.to_string());
    let mut executors = Vec::new();
    for number in 1..=executor_count {
        let mut arguments = words(&["executor", "--scheduler", &address]);
        arguments.extend(words(&["--name", &number.to_string(), "--cores", &share.to_string()]));
        arguments.extend(words(&["--memory", &memory]));
        arguments.extend(key.clone());
        for (flag, folders) in [
            ("--work-dir", limits.work_dir.as_slice()),
            ("--allow-dir", limits.allowed_dirs.as_slice()),
        ] {
            for folder in folders {
                arguments.extend(words(&[flag, &folder.to_string_lossy()]));
            }
        }
        executors.push(Part::start(arguments)?);
    }
    let of = crate::common::units::format_counted(executor_count as u64, "executor");
    say(&format!("{address} with {of} of {share} cores each; Ctrl-C stops it"));
    let key = key.iter().map(|word| format!("{word} ")).collect::<String>();
    say(&format!("try: swath --cluster {address} {key}\"SELECT 42\""));
    let done = runtime()?.block_on(async {
        let mut stop = std::pin::pin!(crate::console::next_stop());
        loop {
            tokio::select! {
                _ = &mut stop => return Ok(()),
                () = tokio::time::sleep(PARTS_LOOK) => look_after(&mut scheduler, &mut executors)?,
            }
        }
    });
    // Executors first, so that they can take their leave.
    drop(executors);
    drop(scheduler);
    done
}

/// Puts new executors in the place of those that have ended.
///
/// # Errors
/// When the scheduler has ended, or an executor does not start.
fn look_after(scheduler: &mut Part, executors: &mut [Part]) -> Result<()> {
    if let Some(status) = scheduler.ended() {
        return Err(Error::data(format!("the scheduler has ended: {status}"))
            .hint("--log info on a scheduler of its own tells more"));
    }
    for executor in executors {
        if let Some(status) = executor.ended() {
            if executor.started.elapsed() < LIFE_MIN {
                return Err(Error::data(format!("executors end as soon as they start: {status}")));
            }
            let note =
                format!("note: an executor has ended ({status}), another one takes its place");
            let _ = writeln!(std::io::stderr(), "{note}");
            *executor = Part::start(executor.arguments.clone())?;
        }
    }
    Ok(())
}
