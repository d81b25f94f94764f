//! Terminal input and output shared by one-shot execution and the shell.
//!
//! This module runs a statement with Ctrl-C handling, writes its result, and reports on stderr. The
//! terminal settings come from `cli`.

mod agent;
pub(crate) mod chart;
mod debug_build;
mod diff_counts;
mod explain_html;
mod findings;
pub(crate) mod inspect_queries;
mod interrupt;
mod last_result;
mod message;
mod open_transaction;
mod pager;
mod pipe;
pub(crate) mod platform;
mod progress;
mod report;
mod run_statement;
mod snippet;
mod terminal_writer;
mod watch;

use std::io::Write;

pub(crate) use last_result::LastResult;
pub(crate) use progress::{Bar, ProgressForm};
pub(crate) use run_statement::{
    Destination, Failure, RunSummary, StatementRunner, query_with_notes, query_with_progress,
    show_rows, show_text,
};
use swath_common::error::{Error, Result};
use swath_engine::Params;
use swath_output::{OutputFormat, TableOptions};

pub(crate) use self::debug_build::VERSION;
pub(crate) use self::interrupt::{Interrupt, next_stop};
pub(crate) use self::open_transaction::OpenTransaction;
pub(crate) use self::pager::{Screen, is_dumb, terminal_width};
pub(crate) use self::pipe::{Pipe, external_command};
#[cfg(feature = "server")]
pub(crate) use self::platform::signals::StopSignals;
pub(crate) use self::report::Report;
pub(crate) use self::watch::watch;

/// The output settings, from the flags and the terminal.
#[derive(Debug, Clone)]
pub(crate) struct Settings {
    /// The settings for diagnostics on stderr.
    pub report: Report,
    pub table: TableOptions,
    /// The requested output format.
    pub format: Option<OutputFormat>,
    /// Bound parameters.
    pub params: Params,
}

impl Settings {
    /// The width of the terminal, if results go there as tables for people.
    pub(crate) fn shown_width(&self) -> Option<usize> {
        let is_table = self.format.is_none() && self.report.agent_limit_bytes.is_none();
        if is_table { self.table.width } else { None }
    }
}

/// Statements and dot-commands to run.
#[derive(Debug)]
pub(crate) struct Script {
    pub text: String,
    /// The file that holds them, for the positions of errors.
    pub file: Option<String>,
}

/// Prints a line to stdout at once, because another program may wait for it. Unlike `println!`, it
/// does not panic if the reader has closed the pipe.
pub(crate) fn print_line(line: &str) {
    let mut stdout = std::io::stdout().lock();
    let _ = stdout.write_all(format!("{line}\n").as_bytes()).and_then(|()| stdout.flush());
}

/// Parses the name of an output format, or the name that DuckDB's shell has for it.
///
/// # Errors
/// When there is no format of that name.
pub(crate) fn parse_format(name: &str) -> Result<OutputFormat> {
    match name.to_lowercase().as_str() {
        "column" | "columns" => Ok(OutputFormat::Table),
        "duckbox" => Ok(OutputFormat::Box),
        "jsonlines" | "ndjson" => Ok(OutputFormat::Jsonl),
        "lines" => Ok(OutputFormat::Line),
        "tabs" => Ok(OutputFormat::Tsv),
        _ => OutputFormat::parse(name),
    }
}

/// Parses the character between the values of a row.
///
/// # Errors
/// When it cannot separate values.
pub(crate) fn parse_separator(text: &str) -> Result<u8> {
    swath_output::parse_delimiter(text).ok_or_else(|| {
        Error::usage(format!("invalid separator '{text}'"))
            .hint("use one ASCII character, such as ';', or \\t for a tab")
    })
}
