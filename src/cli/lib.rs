//! The command line: flags, subcommands, one-shot execution, the [`shell`] and exit codes.
//!
//! The library never reads HOME, the environment or the terminal. That happens here, along with the
//! choice of colors and exit codes.

#![forbid(unsafe_code)]

mod args;
#[cfg(feature = "cluster")]
mod cluster;
#[cfg(feature = "cluster")]
mod cluster_status;
mod compact;
mod console;
mod convert;
mod duckdb_flags;
mod help;
mod invocation;
mod locations;
#[cfg(any(feature = "cluster", feature = "server"))]
mod network;
mod one_shot;
#[cfg(feature = "server")]
mod serve;
pub mod shell;
mod subcommands;

use std::ffi::OsString;
use std::io::{IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use swath_common::command_line;
use swath_common::error::{Error, ErrorCode, ErrorKind, Result};
use swath_common::platform::root::PINS_DIRECTORIES;
use swath_common::platform::user_directories::{config_directory, home, xdg_directory};
use swath_common::units::format_bytes;
use swath_dataset::cache::metadata_cache::MetadataCache;
use swath_engine::Engine;
use swath_exec::aggregate_cache::AggregateCache;
use swath_output::TableOptions;
use swath_storage::disk_cache::DiskCacheStats;

use self::args::{Args, Color, NotesForm, ProgressArg};
use self::invocation::{Invocation, Service};
use self::subcommands::{CacheAction, Task};
use crate::console::platform::process::run_main;
use crate::console::{
    Interrupt, ProgressForm, Report, Screen, Settings, is_dumb, parse_separator, terminal_width,
    watch,
};
use crate::shell::Files;

/// The default of `--max-result-bytes`: a few thousand tokens of a language model.
const AGENT_LIMIT_BYTES: usize = 20_000;

/// What the sandbox cannot guarantee on this system.
const SANDBOX_CAVEAT: Option<&str> = match PINS_DIRECTORIES {
    true => None,
    false => Some(
        "on this system, another program that creates links in an allowed directory can make a \
         running statement leave it",
    ),
};

/// Runs the command inside another program, once, and returns its exit code. `program` is the
/// executable and the arguments that start the command in a new process.
pub fn main_hosted(
    program: Vec<OsString>,
    arguments: Vec<OsString>,
    minimize_retained_memory: fn(),
) -> u8 {
    command_line::set_hosted(program, arguments);
    let code = main(minimize_retained_memory);
    // The host does not flush our buffer. A failed write was reported where it happened.
    let _ = std::io::stdout().flush();
    (0..=u8::MAX).find(|number| ExitCode::from(*number) == code).unwrap_or(u8::MAX)
}

/// Runs the program with the arguments of the process and returns its exit code.
///
/// If the arguments set a memory limit, it calls `minimize_retained_memory`, which should make the
/// allocator return freed memory to the operating system immediately.
pub fn main(minimize_retained_memory: fn()) -> ExitCode {
    run_main(move || dispatch(minimize_retained_memory))
}

fn dispatch(minimize_retained_memory: fn()) -> ExitCode {
    // A panic is reported as an error of its statement, so the default message is not printed.
    std::panic::set_hook(Box::new(|_| {}));
    #[cfg(feature = "tls")]
    swath_common::tls::install_provider();
    let kind = match invocation::parse(command_line::words()) {
        Ok(Invocation::General(args, task)) => {
            if args.memory.is_some() {
                minimize_retained_memory();
            }
            match settings(&args, task.as_ref()) {
                Ok(settings) => run(&args, task.as_ref(), &settings).err(),
                Err(error) => {
                    report(&args).error(&error, None);
                    Some(error.kind())
                }
            }
        }
        Ok(Invocation::Service(service)) => run_service(service, minimize_retained_memory),
        Err(error) => report_usage(&error),
    };
    kind.map_or(ExitCode::SUCCESS, |kind| ExitCode::from(kind.exit_code()))
}

/// Returns the kind of its error, if it fails.
#[cfg_attr(
    not(any(feature = "cluster", feature = "server")),
    expect(unused, reason = "no service")
)]
fn run_service(service: Service, minimize_retained_memory: fn()) -> Option<ErrorKind> {
    let done: Result<()> = match service {
        #[cfg(feature = "server")]
        Service::Serve(args) => serve::run(&args, minimize_retained_memory),
        #[cfg(feature = "cluster")]
        Service::Cluster(role) => cluster::run(*role, minimize_retained_memory),
    };
    let error = done.err()?;
    let _ = writeln!(std::io::stderr(), "error: {error}");
    Some(error.kind())
}

/// Prints the help, the version or an error in the arguments, which is JSON if they ask for that.
fn report_usage(error: &clap::Error) -> Option<ErrorKind> {
    let words = command_line::words();
    let has = |flag: &[&str]| words.windows(flag.len()).any(|window| window == flag);
    let is_agent = has(&["--agent"]);
    if error.use_stderr() && (is_agent || has(&["--notes=json"]) || has(&["--notes", "json"])) {
        let text = error.to_string();
        let (message, hint) = text.split_once("\nhint: ").unwrap_or((&text, ""));
        let message = message.split("\n\n").next().unwrap_or(message).trim_start_matches("error: ");
        let error = hint.lines().take(1).fold(Error::usage(message.trim_end()), Error::hint);
        let agent_limit_bytes = is_agent.then_some(AGENT_LIMIT_BYTES);
        Report { json: true, agent_limit_bytes, ..Report::default() }.error(&error, None);
    } else {
        let _ = error.print();
    }
    error.use_stderr().then_some(ErrorKind::Usage)
}

fn report_error(settings: &Settings, error: &Error) -> ErrorKind {
    settings.report.error(error, None);
    error.kind()
}

fn run(args: &Args, task: Option<&Task>, settings: &Settings) -> Result<(), ErrorKind> {
    let report_error = |error| report_error(settings, &error);
    if let Some(caveat) = SANDBOX_CAVEAT
        && !args.allowed_dirs.is_empty()
        && !settings.report.json
    {
        settings.report.warn(caveat);
    }
    let expansion =
        task.map_or(Ok(None), |task| task.expand(args, settings)).map_err(report_error)?;
    let locations = locations::find_leading(&args.sql);
    if args.single_transaction && matches!(task, Some(Task::Compact(_) | Task::Watch { .. })) {
        let message = "--single-transaction does not apply to `swath compact` and `swath watch`";
        return Err(report_error(Error::usage(message)));
    }
    let has_statement =
        task.is_some() || args.sql.len() > locations.len() || args.has_script_flags();
    let sql_from_stdin = !has_statement && !std::io::stdin().is_terminal();
    let runs_statements = match task {
        Some(_) => expansion.is_some(),
        None => has_statement || sql_from_stdin,
    };
    if args.agent && !runs_statements {
        let error = Error::usage("--agent requires statements, or a subcommand that runs one");
        return Err(report_error(error.hint("example: swath --agent \"SELECT 42\"")));
    }
    if args.explain_html.is_some() && !runs_statements {
        settings.report.warn(
            "--explain-html: no file is written without statements or a subcommand that runs one",
        );
    }
    match task {
        Some(Task::Cache { action }) => return run_cache_command(*action).map_err(report_error),
        Some(Task::Completions { shell }) => {
            return help::write_completions(*shell).map_err(report_error);
        }
        Some(Task::Man) => return help::write_manual().map_err(report_error),
        _ => {}
    }
    let interrupt = Interrupt::install();
    if args.until_stdin_ends {
        interrupt.cancel_at_eof(std::io::stdin());
    }
    let engine = engine(args, sql_from_stdin).map_err(report_error)?;
    let _cleanup = SpillCleanup(&engine);
    let result = match task {
        None if !runs_statements => {
            run_shell(locations, args, &engine, settings, &interrupt).map_err(report_error)
        }
        Some(Task::Compact(compact)) => {
            compact::run(compact, args, &engine, settings, &interrupt).map_err(report_error)
        }
        Some(Task::Watch { query }) => run_watch(query, args, &engine, settings, &interrupt),
        _ => {
            let session = engine.default_session();
            one_shot::run(args, expansion, locations, session, settings, &interrupt)
        }
    };
    if matches!(result, Err(ErrorKind::Interrupted | ErrorKind::Limit)) {
        engine.wait_for_stopped();
    }
    result
}

fn run_watch(
    query: &str,
    args: &Args,
    engine: &Engine,
    settings: &Settings,
    interrupt: &Interrupt,
) -> Result<(), ErrorKind> {
    let report_error = |error| report_error(settings, &error);
    let every = swath_common::units::parse_duration(&args.every).map_err(report_error)?;
    if args.output.is_some() {
        let error = Error::usage("`swath watch` does not support -o");
        return Err(report_error(
            error.hint("redirect stdout instead: swath watch \"SELECT ...\" > FILE"),
        ));
    }
    let session = engine.default_session();
    let settings = one_shot::run_before_watch(args, session, settings, interrupt)?;
    watch(session, query, every, &settings, interrupt).map_err(|error| {
        settings.report.error(&error, Some(query));
        error.kind()
    })
}

fn run_shell(
    locations: &[String],
    args: &Args,
    engine: &Engine,
    settings: &Settings,
    interrupt: &Interrupt,
) -> Result<()> {
    if args.single_transaction {
        let error = Error::usage("--single-transaction requires statements to run");
        return Err(error.hint("in the shell, use BEGIN and COMMIT"));
    }
    let session = engine.session();
    let tables = locations::open(locations, &session, settings, interrupt)?;
    let files = Files { history: history_path(), rc: rc_path().filter(|_| !args.no_rc) };
    crate::shell::run(session, &tables, settings.clone(), interrupt, &files)
}

/// Deletes the spill files at exit, which the engine does not while a statement still holds it.
struct SpillCleanup<'a>(&'a Engine);

impl Drop for SpillCleanup<'_> {
    fn drop(&mut self) {
        swath_exec::resources::remove_spilled(self.0.spill_path());
    }
}

/// `swath cache stats` and `swath cache clear`.
fn run_cache_command(action: CacheAction) -> Result<()> {
    let directory = cache_dir().ok_or_else(|| {
        Error::usage("cannot determine the cache directory").hint("set XDG_CACHE_HOME or HOME")
    })?;
    let stores = [
        ("file statistics", MetadataCache::new(&directory).store().clone()),
        ("partial aggregates", AggregateCache::new(&directory).store().clone()),
    ];
    match action {
        CacheAction::Stats => {
            for (name, store) in &stores {
                let DiskCacheStats { entry_count, len_bytes } = store.stats();
                let entries =
                    format!("{entry_count} {}", if entry_count == 1 { "entry" } else { "entries" });
                let directory = store.directory().display();
                let line =
                    format!("{name}: {entries}, {} in {directory}\n", format_bytes(len_bytes));
                let _ = std::io::stdout().write_all(line.as_bytes());
            }
            Ok(())
        }
        CacheAction::Clear => stores.iter().try_for_each(|(_, store)| {
            store.clear().map_err(|error| {
                Error::data(format!("cannot delete {}: {error}", store.directory().display()))
                    .with_code(ErrorCode::IoError)
            })
        }),
    }
}

/// The engine with the limits that the flags give.
fn engine(args: &Args, sql_from_stdin: bool) -> Result<Engine> {
    let mut builder = Engine::builder().credentials_from_env().whole_process();
    builder.has_fatal_notes = args.fatal_notes;
    builder.allowed_notes.clone_from(&args.allow_notes);
    builder.has_duckdb_names = args.duckdb_names;
    builder.open_output = Some(Arc::new(report(args)));
    if args.trace_requests {
        // A stderr that is closed is no reason to stop.
        builder = builder.trace_requests(|line| drop(writeln!(std::io::stderr(), "{line}")));
    }
    if let Some(memory) = &args.memory {
        builder = builder.memory(memory)?;
    }
    if let Some(threads) = args.threads {
        builder = builder.threads(threads);
    }
    if let Some(timeout) = &args.timeout {
        builder = builder.timeout(swath_common::units::parse_duration(timeout)?);
    }
    if let Some(size) = &args.max_scan_bytes {
        builder = builder.max_scan_bytes(size)?;
    }
    if !args.allowed_dirs.is_empty() {
        builder = builder.roots(&args.allowed_dirs)?;
    }
    if let Some(dir) = catalog_directory(args.catalog.as_deref()) {
        builder = builder.catalog(dir);
    }
    if let Some(dir) = &args.spill_dir {
        builder = builder.spill_dir(dir);
    }
    #[cfg(feature = "cluster")]
    if let Some(path) = cluster::key_file(args.cluster_key.as_deref()) {
        builder = builder.cluster_key(path)?;
    }
    #[cfg(feature = "cluster")]
    if let Some(address) = &args.cluster {
        builder = builder.cluster(address)?;
        if let Some(share) = args.verify_local {
            builder = builder.verify_local(share)?;
        }
    }
    if let Some(rows) = args.batch_rows {
        builder = builder.batch_rows(rows);
    }
    for (name, value) in &args.csv_options {
        builder = builder.csv_option(name, value).map_err(|error| {
            Error::usage(format!("--csv-{}: {}", name.replace('_', "-"), error.message()))
        })?;
    }
    if let (Some(directory), false) = (cache_dir(), args.no_cache) {
        builder = builder.cache_dir(&directory);
        if args.reuse {
            builder = builder.reuse(directory);
        }
    }
    if let Some(home) = home() {
        builder = builder.home(home);
    }
    // `FROM stdin` on a terminal would wait for input that the user does not expect to type.
    if !sql_from_stdin && !std::io::stdin().is_terminal() {
        builder = match crate::console::platform::process::duplicate_stdin() {
            Ok(file) => builder.stdin_file(file),
            Err(_) => builder.stdin(std::io::stdin()),
        };
    }
    builder.build()
}

fn catalog_directory(flag: Option<&Path>) -> Option<PathBuf> {
    let named = || std::env::var_os("SWATH_CATALOG").map(PathBuf::from);
    flag.map(Path::to_path_buf).or_else(named).filter(|dir| !dir.as_os_str().is_empty())
}

fn settings(args: &Args, task: Option<&Task>) -> Result<Settings> {
    let terminal = std::io::stdout().is_terminal();
    let defaults = TableOptions::default();
    // `swath head` shows as many rows as it is asked for.
    let is_preview = terminal && !matches!(task, Some(Task::Head { .. }));
    let rows_max = if is_preview { defaults.rows_max } else { usize::MAX };
    Ok(Settings {
        report: report(args),
        table: TableOptions {
            rows_max: args.max_rows.unwrap_or(rows_max),
            width: terminal.then(terminal_width).flatten(),
            color: wants_color(args, terminal),
            height: (is_preview && args.max_rows.is_none())
                .then(Screen::from_terminal)
                .flatten()
                .map(Screen::result_height),
            hint: terminal.then_some("To see all, pipe to less -S."),
            header: !args.no_header,
            null: args.null.clone(),
            separator: args.separator.as_deref().map(parse_separator).transpose()?,
            escapes_formulas: args.escape_formulas,
            ..defaults
        },
        format: args.output_format()?,
        params: args.parse_params()?,
    })
}

fn report(args: &Args) -> Report {
    let terminal = std::io::stderr().is_terminal();
    Report {
        color: wants_color(args, terminal),
        json: args.notes == NotesForm::Json || args.agent,
        agent_limit_bytes: args.agent.then(|| args.max_result_bytes.unwrap_or(AGENT_LIMIT_BYTES)),
        hides_notes: args.notes == NotesForm::Off,
        shown_notes: None,
        script: None,
        summary: terminal && !args.quiet,
        quiet: args.quiet,
        logs_outcomes: !args.files.is_empty() && !args.quiet,
        timer: args.timer,
        progress: match args.progress {
            ProgressArg::Auto if terminal && is_dumb() => ProgressForm::Announcement,
            ProgressArg::Auto if terminal => ProgressForm::Bar,
            ProgressArg::Json => ProgressForm::Json,
            ProgressArg::Auto | ProgressArg::Never => ProgressForm::Off,
        },
    }
}

/// Whether to use colors on a stream that is or is not a terminal.
fn wants_color(args: &Args, terminal: bool) -> bool {
    match args.color {
        Color::Always => true,
        Color::Never => false,
        Color::Auto => {
            let is_disabled = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
            terminal && !is_dumb() && !is_disabled
        }
    }
}

/// The history file of the shell.
fn history_path() -> Option<PathBuf> {
    Some(xdg_directory("XDG_STATE_HOME", ".local/state")?.join("history"))
}

/// The startup script of the shell.
fn rc_path() -> Option<PathBuf> {
    Some(config_directory()?.join("rc.sql"))
}

fn cache_dir() -> Option<PathBuf> {
    xdg_directory("XDG_CACHE_HOME", ".cache")
}

#[cfg(test)]
#[cfg(all(feature = "cluster", feature = "server"))]
mod reference;
