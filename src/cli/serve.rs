//! `swath serve`: the flags, the credentials and the signals of the server.
//!
//! Programs parse the lines on stdout: each begins with the URL of one protocol.

use std::io::{BufRead, IsTerminal, Write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rand::distr::{Alphanumeric, SampleString};
use swath_common::error::{Error, ErrorKind, Result};
use swath_common::platform::paths::canonicalize;
use swath_common::units::{parse_bytes, parse_duration};
use swath_engine::Engine;
use swath_server::{Access, DEFAULT_PORT, Limits, Server, Users};
use swath_storage::sandbox::Sandbox;

use super::network::address;
use crate::console::{StopSignals, print_line};

const USER: &str = "swath";
const PASSWORD_VARIABLE: &str = "SWATH_PASSWORD";

/// Serve a directory to PostgreSQL and Arrow Flight SQL clients
#[derive(Debug, clap::Args)]
#[command(after_help = "\
The password of the user swath is taken from $SWATH_PASSWORD. Without that and without --users, \
one is generated and printed.")]
pub(super) struct Args {
    /// Directory to serve; paths in statements are relative to it [default: the current directory]
    #[arg(value_name = "DIR")]
    directory: Option<PathBuf>,
    /// Address for the PostgreSQL protocol
    #[arg(long, value_name = "HOST:PORT", value_parser = address, default_value_t = SocketAddr::from(([127, 0, 0, 1], DEFAULT_PORT)))]
    listen: SocketAddr,
    /// Also serve Arrow Flight SQL at this address
    #[arg(long, value_name = "HOST:PORT", value_parser = address)]
    flight: Option<SocketAddr>,
    /// Serve the views, macros and tables of this catalog [default: $SWATH_CATALOG]
    #[arg(long, value_name = "DIR")]
    catalog: Option<PathBuf>,
    /// Also allow access to this directory or URL; can be repeated
    #[arg(long = "allow-dir", value_name = "DIR")]
    allowed_dirs: Vec<PathBuf>,
    /// Let the user swath and users with write access change files and the catalog
    #[arg(long)]
    allow_writes: bool,
    /// File with one user per line: name, read or write, password verifier
    #[arg(long, value_name = "FILE")]
    users: Option<PathBuf>,
    /// Let this user see and cancel the statements of all users; can be repeated
    #[arg(long = "admin", value_name = "USER")]
    administrators: Vec<String>,
    /// Read a password from stdin, print its verifier for the users file, and exit
    #[arg(long, exclusive = true)]
    hash_password: bool,
    /// Require TLS, with the certificate chain in this PEM file
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    tls_cert: Option<PathBuf>,
    /// PEM file with the private key of the certificate
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    tls_key: Option<PathBuf>,
    /// Listen on addresses other than loopback without TLS
    #[arg(long, conflicts_with = "tls_cert")]
    allow_plaintext: bool,
    /// Maximum number of clients that are logged in, plus three for administrators
    #[arg(long, value_name = "COUNT", default_value_t = Limits::default().connections)]
    max_connections: usize,
    /// Maximum number of statements that run at once
    #[arg(long, value_name = "COUNT", default_value_t = Limits::default().running_statements)]
    max_running: usize,
    /// Maximum number of statements that wait to run
    #[arg(long, value_name = "COUNT", default_value_t = Limits::default().queued_statements)]
    max_queued: usize,
    /// Maximum size of a message from a client [default: 8MB]
    #[arg(long, value_name = "SIZE")]
    max_message_size: Option<String>,
    /// Cancel a statement after this time, which includes waiting and fetching [default: 10m]
    #[arg(long, value_name = "TIME")]
    timeout: Option<String>,
    /// Close a connection that has not logged in after this time [default: 10s]
    #[arg(long, value_name = "TIME")]
    login_timeout: Option<String>,
    /// Close a connection that is idle for this time [default: 1h]
    #[arg(long, value_name = "TIME")]
    idle_timeout: Option<String>,
    /// After SIGTERM, wait this long for running statements [default: 20s]
    #[arg(long, value_name = "TIME")]
    drain_timeout: Option<String>,
    /// Limit the memory of all statements together [default: 70% of system memory]
    #[arg(long, value_name = "SIZE")]
    memory: Option<String>,
    /// Limit the memory of each connection's statements [default: --memory divided by --max-running]
    #[arg(long, value_name = "SIZE")]
    statement_memory: Option<String>,
    /// Reject statements that would read more than this from files, e.g. 10GB
    #[arg(long, value_name = "SIZE")]
    max_scan_bytes: Option<String>,
    /// Number of threads for each statement [default: all cores]
    #[arg(long, value_name = "COUNT")]
    threads: Option<usize>,
    /// Directory for spill files [default: the system temporary directory]
    #[arg(long, value_name = "DIR")]
    spill_dir: Option<PathBuf>,
    /// Disable the file statistics cache
    #[arg(long)]
    no_cache: bool,
    /// Run statements on the cluster with this scheduler, e.g. df://localhost:50050
    #[cfg(feature = "cluster")]
    #[arg(long, value_name = "ADDRESS")]
    cluster: Option<String>,
    /// Cluster key file for mutual TLS [default: $SWATH_CLUSTER_KEY, or ~/.config/swath/cluster.key]
    #[cfg(feature = "cluster")]
    #[arg(long, value_name = "FILE")]
    cluster_key: Option<PathBuf>,
    /// Do not log statements to stderr
    #[arg(short, long)]
    quiet: bool,
}

/// Runs the server until it is stopped.
pub(super) fn run(args: &Args, minimize_retained_memory: fn()) -> Result<()> {
    if args.memory.is_some() {
        minimize_retained_memory();
    }
    if args.hash_password { hash_password() } else { serve(args) }
}

fn hash_password() -> Result<()> {
    if std::io::stdin().is_terminal() {
        eprint_line("Type the password, which will be visible, and press Enter.");
    }
    let line = std::io::stdin().lock().lines().next().transpose();
    let line = line.map_err(|error| Error::usage(format!("cannot read the password: {error}")))?;
    print_line(&Users::hash_password(&line.unwrap_or_default())?);
    Ok(())
}

fn serve(args: &Args) -> Result<()> {
    let cannot_wait =
        |error| Error::new(ErrorKind::Limit, format!("cannot listen for signals: {error}"));
    let signals =
        tokio::runtime::Builder::new_current_thread().enable_io().build().map_err(cannot_wait)?;
    let mut stops = signals.block_on(async { StopSignals::listen() }).map_err(cannot_wait)?;

    let (users, generated) = users(args)?;
    let read = |path: &PathBuf| {
        std::fs::read(path)
            .map_err(|error| Error::usage(format!("cannot read {}: {error}", path.display())))
    };
    let certificates = args.tls_cert.as_ref().map(read).transpose()?;
    let tls = certificates.zip(args.tls_key.as_ref().map(read).transpose()?);
    let limits = limits(args)?;
    let engine = engine(args, &limits)?;
    let _cleanup = super::SpillCleanup(&engine);
    let mut builder = Server::builder(engine.clone(), users)
        .listen(args.listen)
        .allow_writes(args.allow_writes)
        .allow_plaintext(args.allow_plaintext)
        .limits(limits);
    for user in &args.administrators {
        builder = builder.administrator(user);
    }
    if let Some(address) = args.flight {
        builder = builder.flight(address);
    }
    if let Some((certificates, key)) = &tls {
        builder = builder.tls(certificates, key)?;
    }
    if !args.quiet {
        builder = builder.log(eprint_line);
    }
    let server = builder.start()?;
    if let Some(caveat) = super::SANDBOX_CAVEAT {
        eprint_line(&format!("note: {caveat}"));
    }

    let access = if args.allow_writes { "writes are allowed" } else { "read-only" };
    print_line(&format!(
        "postgresql://{USER}@{}/swath ({access}; press Ctrl-C to stop)",
        server.address()
    ));
    if let Some(address) = server.flight_address() {
        print_line(&format!(
            "{}://{address} (Arrow Flight SQL)",
            if tls.is_some() { "grpc+tls" } else { "grpc" }
        ));
    }
    if let Some(password) = generated {
        print_line(&format!("password: {password}"));
    }
    signals.block_on(async {
        stops.next().await;
        // A second signal does not wait for the statements.
        let (drained, has_drained) = tokio::sync::oneshot::channel();
        std::thread::spawn(move || {
            server.shutdown();
            drained.send(())
        });
        tokio::select! {
            _ = has_drained => {}
            _ = stops.next() => {}
        }
    });
    Ok(())
}

/// The users, and the password of the default user if it had to be generated.
fn users(args: &Args) -> Result<(Users, Option<String>)> {
    let mut users = args.users.as_ref().map(Users::read).transpose()?.unwrap_or_default();
    let given = std::env::var_os(PASSWORD_VARIABLE).filter(|password| !password.is_empty());
    let given = given.map(std::ffi::OsString::into_string).transpose();
    let given =
        given.map_err(|_| Error::usage(format!("{PASSWORD_VARIABLE} is not valid UTF-8")))?;
    let generated = (given.is_none() && args.users.is_none())
        .then(|| Alphanumeric.sample_string(&mut rand::rng(), 24));
    if let Some(password) = given.as_ref().or(generated.as_ref()) {
        users.add(USER, password, Access::Write)?;
    }
    Ok((users, generated))
}

fn limits(args: &Args) -> Result<Limits> {
    let mut limits = Limits::default();
    let time = |flag: &Option<String>, default: Duration| {
        flag.as_deref().map_or(Ok(default), parse_duration)
    };
    limits.connections = args.max_connections;
    limits.running_statements = args.max_running;
    limits.queued_statements = args.max_queued;
    limits.statement_timeout = time(&args.timeout, limits.statement_timeout)?;
    limits.login_timeout = time(&args.login_timeout, limits.login_timeout)?;
    limits.idle_timeout = time(&args.idle_timeout, limits.idle_timeout)?;
    limits.drain_timeout = time(&args.drain_timeout, limits.drain_timeout)?;
    limits.statement_memory_bytes =
        args.statement_memory.as_deref().map(parse_bytes).transpose()?;
    if let Some(size) = &args.max_message_size {
        limits.message_bytes = parse_bytes(size)?;
    }
    let times = [limits.statement_timeout, limits.login_timeout, limits.idle_timeout];
    if limits.connections == 0 || limits.running_statements == 0 || times.contains(&Duration::ZERO)
    {
        return Err(Error::usage("a limit of 0 would refuse every client")
            .hint("to lift a limit, give a large value, such as --timeout 1000h"));
    }
    Ok(limits)
}

/// Builds an engine that is confined to the served directory, which becomes the current one.
fn engine(args: &Args, limits: &Limits) -> Result<Engine> {
    let absolute = |path: &Path| match path.to_string_lossy().contains("://") {
        true => path.to_path_buf(),
        false => std::path::absolute(path).unwrap_or_else(|_| path.to_path_buf()),
    };
    let directory = absolute(args.directory.as_deref().unwrap_or(Path::new(".")));
    let mut allowed = vec![directory.clone()];
    allowed.extend(args.allowed_dirs.iter().map(|path| absolute(path)));
    let mut builder = Engine::builder()
        .credentials_from_env()
        .whole_process()
        .thread_pools(limits.running_statements);
    let catalog = super::catalog_directory(args.catalog.as_deref());
    if args.directory.is_some() || catalog.is_none() {
        builder = builder.table_directory(".");
    }
    if let Some(catalog) = catalog {
        builder = builder.catalog(absolute(&catalog));
    }
    if let Some(size) = &args.memory {
        builder = builder.memory(size)?;
    }
    if let Some(size) = &args.max_scan_bytes {
        builder = builder.max_scan_bytes(size)?;
    }
    if let Some(count) = args.threads {
        builder = builder.threads(count);
    }
    if let Some(path) = &args.spill_dir {
        builder = builder.spill_dir(absolute(path));
    }
    if let Some(path) = super::cache_dir().filter(|_| !args.no_cache) {
        builder = builder.cache_dir(path);
    }
    let mut secrets: Vec<PathBuf> = args.users.iter().chain(&args.tls_key).cloned().collect();
    #[cfg(feature = "cluster")]
    if let Some(path) = super::cluster::key_file(args.cluster_key.as_deref()) {
        builder = builder.cluster_key(&path)?;
        secrets.push(path);
    }
    #[cfg(feature = "cluster")]
    if let Some(address) = &args.cluster {
        builder = builder.cluster(address)?;
    }
    let variables =
        ["AWS_SHARED_CREDENTIALS_FILE", "AWS_CONFIG_FILE", "GOOGLE_APPLICATION_CREDENTIALS"];
    secrets.extend(variables.iter().filter_map(std::env::var_os).map(PathBuf::from));
    secrets.push("/proc/self/environ".into());
    let in_home =
        [".aws", ".azure", ".config/gcloud", "AppData/Roaming/gcloud", ".ssh", ".pgpass", ".netrc"];
    secrets.extend(super::home().iter().flat_map(|home| in_home.map(|name| home.join(name))));
    let secrets: Vec<PathBuf> = secrets.iter().filter_map(|path| canonicalize(path).ok()).collect();

    std::env::set_current_dir(&directory).map_err(|error| {
        Error::usage(format!("cannot serve the directory {}: {error}", directory.display()))
            .hint("to serve an object store, add --allow-dir s3://bucket/prefix")
    })?;
    let engine = builder.roots_without_hidden(&allowed)?.build()?;
    // Hidden credentials count too: a directory that has them, such as a home, is not one to serve.
    let served = Sandbox::new(&allowed)?;
    let exposed = secrets.into_iter().find(|path| served.allows(path));
    #[cfg(feature = "cluster")]
    let exposed = exposed.or(exposed_user_key(&allowed)?);
    match exposed {
        Some(path) => Err(Error::usage(format!(
            "clients could read the credentials in {}",
            path.display()
        ))
        .hint("move them out of the served directory, or serve a subdirectory: swath serve DIR")),
        None => Ok(engine),
    }
}

/// The user's cluster key, if clients could read it. A scheduler creates it unasked, so it is no
/// reason to refuse a directory in which it is hidden.
#[cfg(feature = "cluster")]
fn exposed_user_key(allowed: &[PathBuf]) -> Result<Option<PathBuf>> {
    let served = Sandbox::without_hidden(allowed)?;
    let key = swath_cluster::Key::from_env().unwrap_or_default();
    Ok(key.path().and_then(|path| canonicalize(path).ok()).filter(|path| served.allows(path)))
}

fn eprint_line(line: &str) {
    // One write, so that the lines of different threads do not mix. A closed stderr is no reason to stop.
    let _ = std::io::stderr().write_all(format!("{line}\n").as_bytes());
}
