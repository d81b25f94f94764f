//! Command-line flags. Their doc comments are the help text, the man page and the flag reference in
//! `docs/reference/cli.md`.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{Arg, ArgMatches, Command, CommandFactory, FromArgMatches, Parser, ValueEnum};
use swath_common::error::{Error, Result};
use swath_common::notes::NoteKind;
use swath_common::units::parse_bytes;
use swath_dataset::options::{OPTIONS, OptionDoc};
use swath_engine::{Param, Params};
use swath_output::OutputFormat;

use super::duckdb_flags;
use crate::console::chart::ImageFormat;
use crate::console::parse_format;

/// Run SQL on directories of CSV, Parquet, JSON, Arrow and Excel files.
///
/// With no statement, swath starts an interactive shell, or reads SQL from stdin if that is not a
/// terminal. Results go to stdout; errors, notes and progress go to stderr.
#[derive(Debug, Clone, Parser)]
#[command(name = "swath", version = crate::console::VERSION, max_term_width = 100)]
pub(super) struct Args {
    /// SQL statements to run in order, after any locations to open as tables; or a subcommand and its arguments
    #[arg(value_name = "SQL")]
    pub(super) sql: Vec<String>,

    /// Run a statement (same as passing it as an argument)
    #[arg(short = 'c', long = "command", value_name = "SQL")]
    pub(super) commands: Vec<String>,

    /// Run the statements in a file (- for stdin)
    #[arg(short = 'f', long = "file", value_name = "FILE")]
    pub(super) files: Vec<PathBuf>,

    /// Write the last result to a file, in the format given by its extension
    #[arg(short = 'o', long, value_name = "FILE")]
    pub(super) output: Option<PathBuf>,

    /// Output format: table, box, csv, tsv, json, jsonl, markdown, arrow, parquet, line, html, insert, xlsx, list
    #[arg(long, value_name = "NAME")]
    pub(super) format: Option<String>,

    /// Bind a value to the parameter $NAME, e.g. -P day=2024-01-01 or -P day:DATE=2024-01-01
    #[arg(short = 'P', long = "param", value_name = "NAME=VALUE")]
    pub(super) params: Vec<String>,

    /// Print the run time of each statement to stderr
    #[arg(long)]
    pub(super) timer: bool,

    /// Log each object store request to stderr, with its size and duration
    #[arg(long)]
    pub(super) trace_requests: bool,

    /// Hide the summary line and informational notes; notes that affect the result are still shown
    #[arg(short, long)]
    pub(super) quiet: bool,

    /// Format of notes, errors and the summary on stderr, or off to hide all notes
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    pub(super) notes: NotesForm,

    /// Print each statement as one line of JSON on stdout: its columns, first rows and notes, or its error
    #[arg(long, conflicts_with_all = ["format", "notes"])]
    pub(super) agent: bool,

    /// Size limit of each result with --agent [default: 20kB]
    #[arg(long, value_name = "SIZE", value_parser = parse_size, requires = "agent")]
    pub(super) max_result_bytes: Option<usize>,

    /// Run all statements in one transaction, which commits only if none fails
    #[arg(long)]
    pub(super) single_transaction: bool,

    /// Fail a statement that has a warning note, before it commits anything
    #[arg(long)]
    pub(super) fatal_notes: bool,

    /// Kinds of notes that --fatal-notes lets through, such as renamed,missing_column
    #[arg(long, value_name = "KINDS", value_delimiter = ',', value_parser = parse_note_kind, requires = "fatal_notes")]
    pub(super) allow_notes: Vec<NoteKind>,

    /// When to use colors
    #[arg(long, value_name = "WHEN", default_value = "auto")]
    pub(super) color: Color,

    /// Show at most this many rows in a table, half from each end [default: 40 on a terminal]
    #[arg(long, value_name = "COUNT")]
    pub(super) max_rows: Option<usize>,

    /// Omit the column names from CSV, table, list and xlsx output; does not affect COPY
    #[arg(long)]
    pub(super) no_header: bool,

    /// Character between the values of CSV, TSV and list output; without a format, it selects CSV
    #[arg(long, value_name = "CHARACTER")]
    pub(super) separator: Option<String>,

    /// In CSV and TSV output, put ' before strings that spreadsheets would take for formulas; does not affect COPY
    #[arg(long)]
    pub(super) escape_formulas: bool,

    /// In JSON output and exports, write values of type JSON as they are, not as strings
    #[arg(long)]
    pub(super) embed_json: bool,

    /// Print this string for NULL values in text formats other than json, jsonl and insert; does not affect COPY
    #[arg(long, value_name = "TEXT")]
    pub(super) null: Option<String>,

    /// Keep views, macros and tables in this directory between runs [default: $SWATH_CATALOG]
    #[arg(long, value_name = "DIR")]
    pub(super) catalog: Option<PathBuf>,

    /// Give DuckDB's names to new columns and tables, and its form to DESCRIBE and the metadata
    #[arg(long)]
    pub(super) duckdb_names: bool,

    /// Limit memory use, e.g. 2GB [default: 70% of system memory]
    #[arg(long, value_name = "SIZE")]
    pub(super) memory: Option<String>,

    /// Number of threads [default: all cores]
    #[arg(long, value_name = "COUNT")]
    pub(super) threads: Option<usize>,

    /// Cancel any statement that runs longer than this, e.g. 30s
    #[arg(long, value_name = "TIME")]
    pub(super) timeout: Option<String>,

    /// Reject statements that would read more than this from files, e.g. 10GB
    #[arg(long, value_name = "SIZE")]
    pub(super) max_scan_bytes: Option<String>,

    /// Directory for spill files [default: the system temporary directory]
    #[arg(long, value_name = "DIR")]
    pub(super) spill_dir: Option<PathBuf>,

    /// Restrict file access to this directory; can be repeated
    #[arg(long = "allow-dir", value_name = "DIR")]
    pub(super) allowed_dirs: Vec<PathBuf>,

    /// Run statements on the cluster with this scheduler, e.g. df://localhost:50050
    #[cfg(feature = "cluster")]
    #[arg(long, value_name = "ADDRESS")]
    pub(super) cluster: Option<String>,

    /// Cluster key file for mutual TLS [default: $SWATH_CLUSTER_KEY]
    #[cfg(feature = "cluster")]
    #[arg(long, value_name = "FILE")]
    pub(super) cluster_key: Option<PathBuf>,

    /// Also run this fraction of the file splits locally and fail if the results differ, e.g. 0.01
    #[cfg(feature = "cluster")]
    #[arg(long, value_name = "SHARE", requires = "cluster")]
    pub(super) verify_local: Option<f64>,

    /// How to report progress on stderr for statements that take more than a second
    #[arg(long, value_name = "FORMAT", default_value = "auto")]
    pub(super) progress: ProgressArg,

    /// Write the stages and metrics of the last statement that returns rows or a row count to an HTML file
    #[arg(long, value_name = "FILE")]
    pub(super) explain_html: Option<PathBuf>,

    /// Cache partial aggregates per file, so that later runs read only new and changed files
    #[arg(long, conflicts_with = "no_cache")]
    pub(super) reuse: bool,

    /// Polling interval for `swath watch`, at least 50ms; a query that reads no files reruns at each interval
    #[arg(long, value_name = "TIME", default_value = "2s")]
    pub(super) every: String,

    /// Number of rows that `swath head` shows [default: 10]
    #[arg(short = 'n', long, value_name = "COUNT")]
    pub(super) lines: Option<u64>,

    /// Columns by which `swath diff` matches rows, such as id or day,region
    #[arg(long, value_name = "COLUMNS", value_delimiter = ',')]
    pub(super) key: Vec<String>,

    /// Version of the Delta or Iceberg table OLD for `swath diff` [default: the latest]
    #[arg(long, value_name = "VERSION")]
    pub(super) old_version: Option<u64>,

    /// Version of the table NEW for `swath diff` [default: the latest]
    #[arg(long, value_name = "VERSION")]
    pub(super) new_version: Option<u64>,

    /// Make `swath diff` exit with code 3 if there is a difference
    #[arg(long)]
    pub(super) exit_code: bool,

    /// Size limit of the files that `swath compact` writes [default: 128MB]
    #[arg(long, value_name = "SIZE")]
    pub(super) target_size: Option<String>,

    /// Report what `swath compact` would merge, and change nothing
    #[arg(long)]
    pub(super) dry_run: bool,

    /// Disable the file statistics cache (see `swath cache`)
    #[arg(long)]
    pub(super) no_cache: bool,

    /// Do not run rc.sql when the shell starts
    #[arg(long)]
    pub(super) no_rc: bool,

    /// Cancel the statement when stdin closes, which happens when the parent process exits
    #[arg(long, hide = true)]
    pub(super) until_stdin_ends: bool,

    /// Accept -o even if no statement returns rows; used for the result file of a job
    #[arg(long, hide = true)]
    pub(super) rows_if_any: bool,

    /// Number of rows per batch; does not affect results
    #[arg(long, value_name = "COUNT", hide = true)]
    pub(super) batch_rows: Option<usize>,

    /// The options of `read_csv` that the `--csv-*` flags set, with their values
    #[arg(skip)]
    pub(super) csv_options: Vec<(&'static str, String)>,

    /// The positions of `sql`, `commands` and `files` among the arguments
    #[arg(skip)]
    pub(super) positions: [Vec<usize>; 3],
}

/// The subcommands come before the flags, of which there are many.
const HELP_TEMPLATE: &str =
    "{about-with-newline}\n{usage-heading} {usage}\n\n{before-help}{all-args}{after-help}";

pub(super) const EXAMPLES: &str = "\
Examples:
  swath ./sales
  swath \"SELECT region, sum(amount) FROM 'sales/**/*.csv' GROUP BY ALL\"
  swath -o totals.parquet \"SELECT * FROM read_csv('a.csv', delim => ';')\"
  swath -o sales.svg \"SELECT day, sum(amount) FROM 'sales' GROUP BY day\"
  zcat log.csv.gz | swath \"SELECT count(*) FROM stdin\"

Exit codes:
  0    Success, also if the output pipe was closed early
  1    SQL error
  2    Invalid flag or dot-command
  3    Invalid or unreadable data
  4    Resource limit reached
  130  Interrupted";

fn given_csv_options(matches: &ArgMatches) -> Vec<(&'static str, String)> {
    csv_options()
        .filter_map(|option| Some((option.name, matches.get_one::<String>(option.name)?.clone())))
        .collect()
}

/// Prefixes a space to a statement that begins with a `--` comment, so that it is not parsed as a
/// flag. `--command=SELECT ...` stays a flag, even if it has several lines.
fn escape_comment(argument: OsString) -> OsString {
    let first_line = argument.to_str().and_then(|text| text.strip_prefix("--")?.split_once('\n'));
    let is_comment = first_line.is_some_and(|(line, _)| {
        line.split_once('=').is_none_or(|(name, _)| name.contains(char::is_whitespace))
    });
    if !is_comment {
        return argument;
    }
    let mut escaped = OsString::from(" ");
    escaped.push(argument);
    escaped
}

/// How notes are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum NotesForm {
    /// Plain text.
    Text,
    /// One JSON object per statement.
    Json,
    /// No notes; errors are plain text.
    Off,
}

/// How progress is shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum ProgressArg {
    /// Show a progress bar if stderr is a terminal.
    Auto,
    /// Do not report progress.
    Never,
    /// Print one JSON object per second.
    Json,
}

/// When colors are used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum Color {
    /// Use colors on a terminal, unless NO_COLOR is set.
    Auto,
    /// Always use colors.
    Always,
    /// Never use colors.
    Never,
}

/// The options of `read_csv` that are flags: `--csv-delim ';'`.
fn csv_options() -> impl Iterator<Item = &'static OptionDoc> {
    OPTIONS
        .iter()
        .filter(|option| option.csv || ["types", "columns", "schema"].contains(&option.name))
        // It has a flag of its own.
        .filter(|option| option.name != "duckdb_names")
}

impl Args {
    /// All flags, with those of `read_csv`.
    pub(super) fn full_command() -> Command {
        let flags = csv_options().map(|option| {
            Arg::new(option.name)
                .long(format!("csv-{}", option.name.replace('_', "-")))
                .value_name(option.value)
                .help(option.help)
                .allow_hyphen_values(true)
                .hide_short_help(true)
                .help_heading(
                    "CSV options (defaults for all files; read_csv arguments override them)",
                )
        });
        Args::command()
            .args(flags)
            .help_template(HELP_TEMPLATE)
            .before_help(super::subcommands::help().trim_end().to_string())
            .after_help(EXAMPLES)
    }

    /// Reads the process's arguments.
    ///
    /// # Errors
    /// When they are invalid, or ask for help.
    pub(super) fn from_command_line() -> Result<Self, clap::Error> {
        let mut command = Args::full_command();
        let words = duckdb_flags::translate(
            &mut command,
            swath_common::command_line::words().into_iter().map(escape_comment),
        )?;
        let matches = command.try_get_matches_from_mut(words)?;
        let mut args =
            Args::from_arg_matches(&matches).map_err(|error| error.format(&mut command))?;
        args.csv_options = given_csv_options(&matches);
        args.positions = ["sql", "commands", "files"]
            .map(|name| matches.indices_of(name).map_or_else(Vec::new, Iterator::collect));
        // Rows go to stdout by default.
        let _ = args.output.take_if(|path| matches!(path.to_str(), Some("-" | "/dev/stdout")));
        Ok(args)
    }

    /// Whether `-c` or `-f` is given.
    pub(super) fn has_script_flags(&self) -> bool {
        !(self.commands.is_empty() && self.files.is_empty())
    }

    /// The bound parameters.
    ///
    /// # Errors
    /// When one is not of the form NAME=VALUE.
    pub(super) fn parse_params(&self) -> Result<Params> {
        self.params
            .iter()
            .map(|pair| match pair.split_once('=') {
                Some((name, value)) if !name.is_empty() => {
                    let (name, type_name) = match name.split_once(':') {
                        Some((name, type_name)) => (name, Some(type_name.to_string())),
                        None => (name, None),
                    };
                    let param = Param::Input { text: value.to_string(), type_name };
                    Ok((name.trim_start_matches('$').to_string(), param))
                }
                _ => Err(Error::usage(format!("invalid parameter '{pair}': expected NAME=VALUE"))
                    .hint("use -P day=2024-01-01 and refer to it as $day")),
            })
            .collect()
    }

    /// The requested output format.
    ///
    /// # Errors
    /// When the name, or the extension of the output file, is not that of a format.
    pub(super) fn output_format(&self) -> Result<Option<OutputFormat>> {
        match (&self.format, &self.output) {
            (Some(name), _) => parse_format(name).map(Some),
            // An image gets a chart instead of rows.
            (None, Some(path)) if ImageFormat::from_path(path).is_some() => Ok(None),
            (None, Some(path)) => OutputFormat::from_path(path).map(Some),
            (None, None) => Ok(self.separator.is_some().then_some(OutputFormat::Csv)),
        }
    }
}

fn parse_size(text: &str) -> Result<usize, String> {
    parse_bytes(text).map_err(|error| error.message().to_string())
}

fn parse_note_kind(name: &str) -> Result<NoteKind, String> {
    let names = NoteKind::WARNINGS.map(NoteKind::name).join(", ");
    let kind = NoteKind::WARNINGS.into_iter().find(|kind| kind.name() == name.trim());
    kind.ok_or_else(|| format!("expected one of {names}"))
}
