//! The command line: flags, subcommands, one-shot execution, the [`shell`] and exit codes.
//!
//! The library never reads HOME, the environment or the terminal. That happens here, along with the
//! choice of colors and exit codes.

#![forbid(unsafe_code)]

mod args;
#[cfg(feature = "cluster")]
mod cluster;
mod compact;
mod console;
mod duckdb_flags;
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

use subcommands::Task;
use swath_common::command_line;
use swath_common::error::{Error, ErrorCode, ErrorKind, Result};
use swath_common::platform::root::PINS_DIRECTORIES;
use swath_common::units::format_bytes;
use swath_dataset::metadata_cache::MetadataCache;
use swath_engine::Engine;
use swath_exec::aggregate_cache::AggregateCache;
use swath_output::{TableOptions, VERTICAL_LINES_MAX};
use swath_storage::disk_cache::DiskCacheStats;

use self::args::{Args, Color, NotesForm, ProgressArg};
use crate::console::platform::process::{home, run_main};
use crate::console::{
    Interrupt, OpenTransaction, ProgressForm, Report, Settings, is_dumb, parse_separator,
    terminal_width, watch,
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
    #[cfg(feature = "cluster")]
    if let Some(code) = cluster::main(minimize_retained_memory) {
        return code;
    }
    #[cfg(feature = "server")]
    if let Some(code) = serve::main(minimize_retained_memory) {
        return code;
    }
    let words: Vec<String> = command_line::words()
        .iter()
        .skip(1)
        .map(|word| word.to_string_lossy().into_owned())
        .collect();
    if let Some(help) = subcommands::find_help(&words) {
        let _ = std::io::stdout().write_all(help.as_bytes());
        return ExitCode::SUCCESS;
    }
    let args = match Args::from_command_line() {
        Ok(args) => args,
        Err(error) => {
            let _ = error.print();
            let usage = error.use_stderr();
            return ExitCode::from(if usage { ErrorKind::Usage.exit_code() } else { 0 });
        }
    };
    if args.memory.is_some() {
        minimize_retained_memory();
    }
    let kind = match settings(&args) {
        Ok(settings) => run(&args, &settings).err(),
        Err(error) => {
            report(&args).error(&error, None);
            Some(error.kind())
        }
    };
    kind.map_or(ExitCode::SUCCESS, |kind| ExitCode::from(kind.exit_code()))
}

fn report_error(settings: &Settings, error: &Error) -> ErrorKind {
    settings.report.error(error, None);
    error.kind()
}

fn run(args: &Args, settings: &Settings) -> Result<(), ErrorKind> {
    let report_error = |error| report_error(settings, &error);
    if let Some(caveat) = SANDBOX_CAVEAT
        && !args.allowed_dirs.is_empty()
        && !settings.report.json
    {
        settings.report.warn(caveat);
    }
    let task = subcommands::parse_task(args, &settings.table).map_err(report_error)?;
    let locations = if task.is_none() { locations::find_leading(&args.sql) } else { &[] };
    if args.single_transaction && matches!(task, Some(Task::Compact(_) | Task::Watch(_))) {
        let message = "--single-transaction does not apply to `swath compact` and `swath watch`";
        return Err(report_error(Error::usage(message)));
    }
    let has_statement = args.sql.len() > locations.len() || args.has_script_flags();
    let sql_from_stdin = !has_statement && !std::io::stdin().is_terminal();
    let runs_statements = match task {
        Some(Task::Statements { .. } | Task::Check { .. } | Task::Diff { .. }) => true,
        Some(_) => false,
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
    match &task {
        Some(Task::MetadataCache(what)) => return run_cache_command(what).map_err(report_error),
        Some(Task::Completions(shell)) => {
            return subcommands::write_completions(*shell).map_err(report_error);
        }
        Some(Task::Manual) => return subcommands::write_manual().map_err(report_error),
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
        task => run_task(task, locations, args, &engine, settings, &interrupt),
    };
    if matches!(result, Err(ErrorKind::Interrupted | ErrorKind::Limit)) {
        engine.wait_for_stopped();
    }
    result
}

/// Runs a subcommand or the statements.
fn run_task(
    task: Option<Task>,
    locations: &[String],
    args: &Args,
    engine: &Engine,
    settings: &Settings,
    interrupt: &Interrupt,
) -> Result<(), ErrorKind> {
    let report_error = |error| report_error(settings, &error);
    if let Some(Task::Compact(location)) = &task {
        return compact::run(location, args, engine, settings, interrupt).map_err(report_error);
    }
    if let Some(Task::Watch(sql)) = &task {
        let every = swath_common::units::parse_duration(&args.every).map_err(report_error)?;
        if args.output.is_some() {
            let error = Error::usage("`swath watch` does not support -o");
            return Err(report_error(
                error.hint("redirect stdout instead: swath watch \"SELECT ...\" > FILE"),
            ));
        }
        let session = engine.default_session();
        let _end = OpenTransaction { session, report: &settings.report };
        let settings = one_shot::run_before_watch(args, session, settings, interrupt)?;
        return watch(session, sql, every, &settings, interrupt).map_err(|error| {
            settings.report.error(&error, Some(sql));
            error.kind()
        });
    }
    one_shot::run(args, task, locations, engine.default_session(), settings, interrupt)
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
fn run_cache_command(action: &str) -> Result<()> {
    let directory = cache_dir().ok_or_else(|| {
        Error::usage("cannot determine the cache directory").hint("set XDG_CACHE_HOME or HOME")
    })?;
    let stores = [
        ("file statistics", MetadataCache::new(&directory).store().clone()),
        ("partial aggregates", AggregateCache::new(&directory).store().clone()),
    ];
    match action {
        "stats" => {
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
        "clear" => stores.iter().try_for_each(|(_, store)| {
            store.clear().map_err(|error| {
                Error::data(format!("cannot delete {}: {error}", store.directory().display()))
                    .with_code(ErrorCode::IoError)
            })
        }),
        _ => Err(Error::usage(format!("unknown cache action '{action}'"))
            .hint("valid actions: stats, clear")),
    }
}

/// The engine with the limits that the flags give.
fn engine(args: &Args, sql_from_stdin: bool) -> Result<Engine> {
    let mut builder = Engine::builder().credentials_from_env().whole_process();
    builder.has_fatal_notes = args.fatal_notes;
    builder.allowed_notes.clone_from(&args.allow_notes);
    builder.has_duckdb_names = args.duckdb_names;
    builder.embeds_json = args.embed_json || args.agent;
    builder.open_output = Some(crate::console::open_output);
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

fn settings(args: &Args) -> Result<Settings> {
    let terminal = std::io::stdout().is_terminal();
    let defaults = TableOptions::default();
    let rows_max = if terminal { defaults.rows_max } else { usize::MAX };
    Ok(Settings {
        report: report(args),
        table: TableOptions {
            rows_max: args.max_rows.unwrap_or(rows_max),
            width: terminal.then(terminal_width).flatten(),
            color: wants_color(args, terminal),
            vertical_lines_max: if terminal && args.format.is_none() {
                VERTICAL_LINES_MAX
            } else {
                0
            },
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
    Some(xdg_directory("XDG_CONFIG_HOME", ".config")?.join("rc.sql"))
}

fn cache_dir() -> Option<PathBuf> {
    xdg_directory("XDG_CACHE_HOME", ".cache")
}

/// The `swath` directory in the XDG directory that `variable` names, or else in `~/below_home`.
fn xdg_directory(variable: &str, below_home: &str) -> Option<PathBuf> {
    let base = std::env::var_os(variable)
        .map(PathBuf::from)
        .filter(|path| path.is_absolute())
        .or_else(|| Some(home()?.join(below_home)))?;
    Some(base.join("swath"))
}

#[cfg(test)]
#[cfg(all(feature = "cluster", feature = "server"))]
mod reference;
