//! The help pages, the man page and the completion scripts, all from the definitions of clap.

use std::io::{ErrorKind, Write};

use clap::{Arg, Command, Subcommand};
use clap_complete::Shell;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::word_wrap::Lines;

use super::invocation::{main_command, subcommands, with_general_flags};
use super::subcommands::Task;

/// How much the help of the command itself says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Detail {
    Summary,
    Full,
}

const ABOUT: &str = "Run SQL on directories of CSV, Parquet, JSON, Arrow and Excel files.";

const USAGE: &str = "\
swath [OPTIONS] [PATH]...         Start the shell, with paths as tables
       swath [OPTIONS] [PATH]... SQL...  Run statements, or those on stdin
       swath [OPTIONS] SUBCOMMAND ...";

const EXAMPLES: [&str; 5] = [
    "swath ./sales",
    "swath \"SELECT region, sum(amount) FROM 'sales/**/*.csv' GROUP BY ALL\"",
    "swath -o sales.svg \"SELECT day, sum(amount) FROM 'sales' GROUP BY day\"",
    "swath -o totals.parquet \"SELECT * FROM read_csv('a.csv', delim => ';')\"",
    "zcat log.csv.gz | swath \"SELECT count(*) FROM stdin\"",
];
const SUMMARY_EXAMPLE_COUNT: usize = 3;

const EXIT_CODES: &str = "\
Results go to stdout; errors, notes and progress go to stderr.

Exit codes:
  0    Success, also if the output pipe was closed early
  1    SQL error
  2    Invalid flag or dot-command
  3    Invalid or unreadable data
  4    Resource limit reached
  130  Interrupted";

/// The subcommands that the summary describes. It only names the others.
const HEADINGS: [(&str, &[&str]); 2] = [
    ("Inspect files", &["schema", "head", "summarize", "files", "sniff", "check", "diff"]),
    ("Write, watch and serve", &["convert", "compact", "watch", "serve"]),
];

/// The flags in the summary.
const COMMON_FLAGS: [&str; 10] = [
    "commands", "files", "params", "catalog", "output", "format", "timer", "memory", "help",
    "version",
];

/// The general flags on the page of a task.
fn relevant_flags(task: &str) -> &'static [&'static str] {
    match task {
        "convert" => &["format", "no_header", "separator", "null", "fatal_notes"],
        "compact" => &["format", "memory", "threads", "timeout"],
        "watch" => &["every", "commands", "files", "params", "format", "reuse"],
        "cache" | "completions" | "man" => &[],
        _ => &["output", "format", "max_rows"],
    }
}

/// Adds the help page to the command without a subcommand.
pub(super) fn describe_main(command: Command, detail: Detail) -> Command {
    let command = command
        .about(ABOUT)
        .override_usage(USAGE)
        .mut_args(|flag| if flag.is_positional() { flag.hide(true) } else { flag })
        .help_template("{about}\n\n{usage-heading} {usage}\n\n{before-help}{all-args}{after-help}")
        .before_help(format!("{}\n\n{}", examples(detail), subcommand_list(detail)));
    match detail {
        Detail::Full => command.after_help(EXIT_CODES),
        Detail::Summary => command
            .mut_args(|flag| show_only(&COMMON_FLAGS, flag))
            .after_help("For all options: swath --help. For a subcommand: swath help diff."),
    }
}

/// Adds the general flags to a task, and shows those that are most useful with it.
pub(super) fn describe_task(task: Command) -> Command {
    let general = relevant_flags(task.get_name());
    let own: Vec<clap::Id> = task.get_arguments().map(Arg::get_id).cloned().collect();
    let others = "The other options of `swath --help` also apply.";
    let after = task.get_after_help().map(ToString::to_string).into_iter();
    let after = Vec::from_iter(after.chain((!general.is_empty()).then(|| others.to_string())));
    let task = with_general_flags(task)
        .mut_args(|flag| if own.contains(flag.get_id()) { flag } else { show_only(general, flag) });
    if after.is_empty() { task } else { task.after_help(after.join("\n\n")) }
}

fn show_only(shown: &[&str], flag: Arg) -> Arg {
    let is_shown = shown.contains(&flag.get_id().as_str());
    flag.hide(!is_shown).help_heading(None)
}

fn examples(detail: Detail) -> String {
    let count = if detail == Detail::Summary { SUMMARY_EXAMPLE_COUNT } else { EXAMPLES.len() };
    format!("Examples:\n  {}", EXAMPLES[..count].join("\n  "))
}

fn subcommand_list(detail: Detail) -> String {
    let mut others = subcommands();
    let line = |command: &Command| {
        let about = command.get_about().map(ToString::to_string).unwrap_or_default();
        format!("\n  {:<12}{about}", command.get_name())
    };
    let mut sections = Vec::new();
    for (heading, names) in HEADINGS {
        let listed = others.extract_if(.., |command| names.contains(&command.get_name()));
        sections.push(format!("{heading}:{}", String::from_iter(listed.map(|it| line(&it)))));
    }
    sections.push(match detail {
        Detail::Full => format!("Other subcommands:{}", String::from_iter(others.iter().map(line))),
        Detail::Summary => {
            let mut names = Lines::new("  ", 2, 80);
            names.push_words(&Vec::from_iter(others.iter().map(Command::get_name)).join(", "));
            format!("Other subcommands:\n{}", names.finish().join("\n"))
        }
    });
    sections.join("\n\n")
}

/// Writes the script that completes flags and subcommands.
///
/// # Errors
/// When stdout cannot be written to.
pub(super) fn write_completions(shell: Shell) -> Result<()> {
    let subcommands =
        subcommands().into_iter().map(|it| match Task::has_subcommand(it.get_name()) {
            true => with_general_flags(it),
            false => it,
        });
    // The positional SQL argument cannot be completed, and would hide the subcommands.
    let mut command = with_general_flags(Command::new("swath"))
        .subcommands(subcommands)
        .disable_help_subcommand(true);
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command, "swath", &mut script);
    write_all(&script)
}

/// Writes the manual page.
///
/// # Errors
/// When stdout cannot be written to.
pub(super) fn write_manual() -> Result<()> {
    let usage = |task: Command| {
        let name = format!("swath {}", task.get_name());
        task.bin_name(name).disable_help_flag(true).term_width(72).render_help().to_string()
    };
    let pages = subcommands().into_iter().map(usage);
    let after = [examples(Detail::Full), EXIT_CODES.to_string()].into_iter().chain(pages);
    let command = main_command().about(ABOUT).after_help(Vec::from_iter(after).join("\n\n"));
    let mut page = Vec::new();
    clap_mangen::Man::new(command).render(&mut page).map_err(|error| {
        Error::data(format!("cannot render the man page: {error}")).with_code(ErrorCode::IoError)
    })?;
    write_all(&page)
}

/// Writes to stdout. A closed pipe is not an error.
fn write_all(text: &[u8]) -> Result<()> {
    match std::io::stdout().write_all(text) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => {
            Err(Error::data(format!("cannot write to stdout: {error}"))
                .with_code(ErrorCode::IoError))
        }
        _ => Ok(()),
    }
}
