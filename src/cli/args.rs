//! The flags of the command and of the subcommands that run statements. Their doc comments are the
//! help text, the man page and the flag reference in `docs/reference/cli.md`.

use std::path::PathBuf;

use clap::{Arg, ArgMatches, Command, FromArgMatches, ValueEnum};
use swath_common::error::{Error, Result};
use swath_common::notes::NoteKind;
use swath_common::units::parse_bytes;
use swath_dataset::options::{OPTIONS, OptionDoc};
use swath_engine::{Param, Params};
use swath_output::OutputFormat;

use crate::console::chart::ImageFormat;
use crate::console::parse_format;

const STATEMENTS: &str = "Statements";
const OUTPUT: &str = "Output";
const MESSAGES: &str = "Notes and progress";
const RESOURCES: &str = "Limits and caches";
#[cfg(feature = "cluster")]
const CLUSTER: &str = "Cluster";
pub(super) const CSV: &str = "CSV input (defaults for all files; read_csv arguments override them)";

// A doc comment would replace the description of each command that has these flags.
#[derive(Debug, Clone, clap::Args)]
pub(super) struct Args {
    /// Run a statement (same as passing it as an argument)
    #[arg(short = 'c', long = "command", value_name = "SQL", help_heading = STATEMENTS)]
    pub(super) commands: Vec<String>,

    /// Run the statements in a file (- for stdin)
    #[arg(short = 'f', long = "file", value_name = "FILE", help_heading = STATEMENTS)]
    pub(super) files: Vec<PathBuf>,

    /// Bind $NAME, as in day=2024-01-01 or code:VARCHAR=7
    #[arg(short = 'P', long = "param", value_name = "NAME=VALUE", help_heading = STATEMENTS)]
    pub(super) params: Vec<String>,

    /// Run all statements in one transaction, which commits only if none fails
    #[arg(long, help_heading = STATEMENTS)]
    pub(super) single_transaction: bool,

    /// Keep views, macros and tables in this directory between runs [default: $SWATH_CATALOG]
    #[arg(long, value_name = "DIR", help_heading = STATEMENTS)]
    pub(super) catalog: Option<PathBuf>,

    /// Give DuckDB's names to new columns and tables, and its form to DESCRIBE and the metadata
    #[arg(long, help_heading = STATEMENTS)]
    pub(super) duckdb_names: bool,

    /// Do not run rc.sql when the shell starts
    #[arg(long, help_heading = STATEMENTS)]
    pub(super) no_rc: bool,

    /// Write the last result to a file; its extension sets the format
    #[arg(short = 'o', long, value_name = "FILE", help_heading = OUTPUT)]
    pub(super) output: Option<PathBuf>,

    /// Output format: table, box, csv, tsv, json, jsonl, markdown, arrow, parquet, line, html, insert, xlsx, list
    #[arg(long, value_name = "NAME", help_heading = OUTPUT)]
    pub(super) format: Option<String>,

    /// Show at most this many rows in a table, half from each end [default: 40 on a terminal]
    #[arg(long, value_name = "COUNT", help_heading = OUTPUT)]
    pub(super) max_rows: Option<usize>,

    /// Omit the column names from CSV, table, list and xlsx output; does not affect COPY
    #[arg(long, help_heading = OUTPUT)]
    pub(super) no_header: bool,

    /// Character between the values of CSV, TSV and list output; without a format, it selects CSV
    #[arg(long, value_name = "CHARACTER", help_heading = OUTPUT)]
    pub(super) separator: Option<String>,

    /// Print this string for NULL values in text formats other than json, jsonl and insert; does not affect COPY
    #[arg(long, value_name = "TEXT", help_heading = OUTPUT)]
    pub(super) null: Option<String>,

    /// In CSV and TSV output, put ' before strings that spreadsheets would take for formulas; does not affect COPY
    #[arg(long, help_heading = OUTPUT)]
    pub(super) escape_formulas: bool,

    /// When to use colors
    #[arg(long, value_name = "WHEN", default_value = "auto", help_heading = OUTPUT)]
    pub(super) color: Color,

    /// Print each statement as one line of JSON on stdout: its columns, first rows and notes, or its error
    #[arg(long, conflicts_with_all = ["format", "notes"], help_heading = OUTPUT)]
    pub(super) agent: bool,

    /// Size limit of each result with --agent [default: 20kB]
    #[arg(long, value_name = "SIZE", value_parser = parse_size, requires = "agent", help_heading = OUTPUT)]
    pub(super) max_result_bytes: Option<usize>,

    /// Hide the summary line and informational notes; notes that affect the result are still shown
    #[arg(short, long, help_heading = MESSAGES)]
    pub(super) quiet: bool,

    /// Format of notes, errors and the summary on stderr, or off to hide all notes
    #[arg(long, value_name = "FORMAT", default_value = "text", help_heading = MESSAGES)]
    pub(super) notes: NotesForm,

    /// Fail a statement that has a warning note, before it commits anything
    #[arg(long, help_heading = MESSAGES)]
    pub(super) fatal_notes: bool,

    /// Kinds of notes that --fatal-notes lets through, such as renamed,missing_column
    #[arg(long, value_name = "KINDS", value_delimiter = ',', value_parser = parse_note_kind, requires = "fatal_notes", help_heading = MESSAGES)]
    pub(super) allow_notes: Vec<NoteKind>,

    /// How to report progress on stderr for statements that take more than a second
    #[arg(long, value_name = "FORMAT", default_value = "auto", help_heading = MESSAGES)]
    pub(super) progress: ProgressArg,

    /// Print the run time of each statement to stderr
    #[arg(long, help_heading = MESSAGES)]
    pub(super) timer: bool,

    /// Write the stages and metrics of the last statement that returns rows or a row count to an HTML file
    #[arg(long, value_name = "FILE", help_heading = MESSAGES)]
    pub(super) explain_html: Option<PathBuf>,

    /// Log each object store request to stderr, with its size and duration
    #[arg(long, help_heading = MESSAGES)]
    pub(super) trace_requests: bool,

    /// Limit memory use, e.g. 2GB [default: 70% of system memory]
    #[arg(long, value_name = "SIZE", help_heading = RESOURCES)]
    pub(super) memory: Option<String>,

    /// Number of threads [default: all cores]
    #[arg(long, value_name = "COUNT", help_heading = RESOURCES)]
    pub(super) threads: Option<usize>,

    /// Cancel any statement that runs longer than this, e.g. 30s
    #[arg(long, value_name = "TIME", help_heading = RESOURCES)]
    pub(super) timeout: Option<String>,

    /// Reject statements that would read more than this from files, e.g. 10GB
    #[arg(long, value_name = "SIZE", help_heading = RESOURCES)]
    pub(super) max_scan_bytes: Option<String>,

    /// Directory for spill files [default: the system temporary directory]
    #[arg(long, value_name = "DIR", help_heading = RESOURCES)]
    pub(super) spill_dir: Option<PathBuf>,

    /// Restrict file access to this directory; can be repeated
    #[arg(long = "allow-dir", value_name = "DIR", help_heading = RESOURCES)]
    pub(super) allowed_dirs: Vec<PathBuf>,

    /// Cache partial aggregates per file, so that later runs read only new and changed files
    #[arg(long, conflicts_with = "no_cache", help_heading = RESOURCES)]
    pub(super) reuse: bool,

    /// Disable the file statistics cache (see `swath cache`)
    #[arg(long, help_heading = RESOURCES)]
    pub(super) no_cache: bool,

    /// Run statements on the cluster with this scheduler, e.g. df://localhost:50050
    #[cfg(feature = "cluster")]
    #[arg(long, value_name = "ADDRESS", help_heading = CLUSTER)]
    pub(super) cluster: Option<String>,

    /// Cluster key file for mutual TLS [default: $SWATH_CLUSTER_KEY, or ~/.config/swath/cluster.key]
    #[cfg(feature = "cluster")]
    #[arg(long, value_name = "FILE", help_heading = CLUSTER)]
    pub(super) cluster_key: Option<PathBuf>,

    /// Also run this fraction of the file splits locally and fail if the results differ, e.g. 0.01
    #[cfg(feature = "cluster")]
    #[arg(long, value_name = "SHARE", requires = "cluster", help_heading = CLUSTER)]
    pub(super) verify_local: Option<f64>,

    /// Polling interval, at least 50ms; a query that reads no files reruns at each interval
    #[arg(long, value_name = "TIME", default_value = "2s", hide = true)]
    pub(super) every: String,

    /// Cancel the statement when stdin closes, which happens when the parent process exits
    #[arg(long, hide = true)]
    pub(super) until_stdin_ends: bool,

    /// Accept -o even if no statement returns rows; used for the result file of a job
    #[arg(long, hide = true)]
    pub(super) rows_if_any: bool,

    /// Number of rows per batch; does not affect results
    #[arg(long, value_name = "COUNT", hide = true)]
    pub(super) batch_rows: Option<usize>,

    /// The positional arguments, if there is no subcommand
    #[arg(skip)]
    pub(super) sql: Vec<String>,

    /// The options of `read_csv` that the `--csv-*` flags set, with their values
    #[arg(skip)]
    pub(super) csv_options: Vec<(&'static str, String)>,

    /// The positions of `sql`, `commands` and `files` among the arguments
    #[arg(skip)]
    pub(super) positions: [Vec<usize>; 3],
}

fn positions_of(matches: &ArgMatches, id: &str) -> Vec<usize> {
    matches.indices_of(id).into_iter().flatten().collect()
}

fn given_csv_options(matches: &ArgMatches) -> Vec<(&'static str, String)> {
    csv_options()
        .filter_map(|option| Some((option.name, matches.get_one::<String>(option.name)?.clone())))
        .collect()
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
    /// Adds the flags to a command, with those of `read_csv`.
    pub(super) fn add_to(command: Command) -> Command {
        let csv_flags = csv_options().map(|option| {
            Arg::new(option.name)
                .long(format!("csv-{}", option.name.replace('_', "-")))
                .value_name(option.value)
                .help(option.help)
                .allow_hyphen_values(true)
                .help_heading(CSV)
        });
        <Args as clap::Args>::augment_args(command).args(csv_flags)
    }

    /// Reads the flags of a command to which they were added.
    ///
    /// # Errors
    /// When a value is invalid.
    pub(super) fn from_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut args = Args::from_arg_matches(matches)?;
        args.csv_options = given_csv_options(matches);
        args.positions[1] = positions_of(matches, "commands");
        args.positions[2] = positions_of(matches, "files");
        // Rows go to stdout by default.
        let _ = args.output.take_if(|path| matches!(path.to_str(), Some("-" | "/dev/stdout")));
        Ok(args)
    }

    /// Takes the positional arguments of a command without a subcommand.
    pub(super) fn with_statements(mut self, matches: &ArgMatches, id: &str) -> Self {
        self.sql = matches.get_many(id).into_iter().flatten().cloned().collect();
        self.positions[0] = positions_of(matches, id);
        self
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
