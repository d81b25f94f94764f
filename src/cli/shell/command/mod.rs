//! Dot-commands: the command table, aliases from other shells, and dispatch.
//!
//! `.help`, completion and the reference in `docs/reference/shell.md` are all generated from the table.

mod handlers;
mod help;
mod statements;

use std::path::Path;
use std::rc::Rc;

use swath_common::error::{Error, ErrorCode, Result, nearest};
use swath_output::OutputFormat;

use self::handlers::unquoted;
use super::{Output, Shell};
use crate::console::chart::ImageFormat;
use crate::console::{Pipe, inspect_queries};

/// What happens after a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Outcome {
    Continue,
    Exit,
    /// The next input line is prefilled with this text.
    Edit(String),
}

/// `Ok(None)` means that the command failed and its error has been shown.
type CommandResult = Result<Option<Outcome>>;

struct Command {
    name: &'static str,
    arguments: &'static str,
    help: &'static str,
    run: fn(&mut Shell<'_>, &str) -> CommandResult,
}

/// All commands, in groups.
const COMMANDS: [(&str, &[Command]); 4] = [
    (
        "Inspecting data",
        &[
            command(
                ".schema",
                "[NAME or 'PATH']",
                "Show columns and types (of all tables if no name is given)",
                |shell, name| shell.schema(name),
            ),
            command(
                ".files",
                "'PATH'",
                "List the files with their sizes and formats",
                |shell, path| {
                    let is_shown = matches!((&shell.output, &shell.once), (Output::Terminal, None));
                    let sql =
                        inspect_queries::files(shell.settings.shown_width().filter(|_| is_shown));
                    shell.inspect(path, sql, ".files 'data/sales'")
                },
            ),
            command(".partitions", "'PATH'", "List the partitions", |shell, path| {
                shell.inspect(path, "SELECT * FROM partitions({})", ".partitions 'data/sales'")
            }),
            command(
                ".sniff",
                "'PATH'",
                "Show the detected format and, for CSV, a call that reads it explicitly",
                |shell, path| {
                    shell.with_expanded_output(|shell| {
                        shell.inspect(path, inspect_queries::SNIFF, ".sniff 'data.csv'")
                    })
                },
            ),
            command(
                ".check",
                "'PATH'",
                "Validate the files and list all problems",
                |shell, path| shell.inspect(path, inspect_queries::CHECK, ".check 'data/sales'"),
            ),
            command(".tables", "", "List tables and views, or else data files", |shell, _| {
                shell.tables()
            }),
            command(
                ".functions",
                "[NAME]",
                "List all functions, describe one, or search by part of a name",
                |shell, text| shell.functions(text),
            ),
        ],
    ),
    (
        "Results",
        &[
            command(
                ".last",
                "",
                "Show all rows of the last result (query it with `FROM _`)",
                |shell, _| shell.last(),
            ),
            command(
                ".chart",
                "[bar|line|scatter|histogram] [X] [Y...] [by SERIES] [> FILE]",
                "Plot the last result, in the terminal or to a .svg, .png or .html file",
                |shell, request| shell.chart(request),
            ),
            command(
                ".notes",
                "[on|off]",
                "Show all notes of the last statement, or turn notes on or off",
                |shell, word| shell.notes(word),
            ),
            command(".mode", "[FORMAT]", "Show or set the output format", |shell, format| {
                shell.mode(format)
            }),
            command(
                ".output",
                "[FILE or |COMMAND]",
                "Send all following results to a file or command (no argument: back to the terminal)",
                |shell, to| {
                    let output = shell.output_to(to)?;
                    // Close the previous output first: the next command may read what it writes.
                    shell.end_output()?;
                    shell.output = match output {
                        Output::File(path) => Output::Append(path),
                        Output::Command(line) => {
                            Output::Pipe(Rc::new(Pipe::open(&line, shell.session.sandbox())?))
                        }
                        other => other,
                    };
                    CONTINUE
                },
            ),
            command(
                ".once",
                "FILE or |COMMAND",
                "Send the next result to a file or command",
                |shell, to| {
                    if to.is_empty() {
                        return Err(
                            Error::usage("no file given").hint("example: .once totals.parquet")
                        );
                    }
                    shell.once = Some(shell.output_to(to)?);
                    CONTINUE
                },
            ),
            command(
                ".rows",
                "[COUNT]",
                "Show or set the maximum number of rows in a table",
                |shell, count| shell.rows(count),
            ),
            command(
                ".maxwidth",
                "[COUNT]",
                "Show or set the maximum width of a table (0: the width of the terminal)",
                |shell, count| shell.max_width(count),
            ),
            command(".headers", "[on|off]", "Show or hide column names", |shell, word| {
                shell.settings.table.header =
                    shell.switch(".headers", word, shell.settings.table.header)?;
                CONTINUE
            }),
            command(
                ".separator",
                "[CHARACTER]",
                "Set the character between the values of CSV, TSV and lists; a table becomes CSV",
                |shell, text| shell.separator(text),
            ),
            command(".nullvalue", "[TEXT]", "Set the string shown for NULL", |shell, text| {
                shell.settings.table.null = (!text.is_empty()).then(|| unquoted(text));
                CONTINUE
            }),
            command(
                ".pager",
                "[on|off]",
                "Page all output that does not fit the screen, or none (default: only .last)",
                |shell, word| shell.pager(word),
            ),
            command(".timer", "[on|off]", "Show the run time of each statement", |shell, word| {
                shell.settings.report.timer =
                    shell.switch(".timer", word, shell.settings.report.timer)?;
                CONTINUE
            }),
        ],
    ),
    (
        "Statements",
        &[
            command(
                ".explain",
                "[SELECT ...]",
                "Show the stages of a query (default: the last statement)",
                |shell, sql| shell.explain(sql),
            ),
            command(
                ".watch",
                "[TIME] [SELECT ...]",
                "Rerun a query whenever its files change, until Ctrl-C (default: the last statement)",
                |shell, sql| shell.watch(sql),
            ),
            #[cfg(feature = "cluster")]
            command(
                ".connect",
                "[ADDRESS|off]",
                "Run statements on the cluster with this scheduler (off: run locally)",
                |shell, address| shell.connect(address),
            ),
            command(".print", "TEXT", "Print a line of text", |shell, text| {
                shell.print(&unquoted(text));
                CONTINUE
            }),
            command(".shell", "COMMAND", "Run a command in the system shell", |shell, line| {
                shell.run_external(line)
            }),
            command(".edit", "", "Open the last statement in $EDITOR", |shell, _| shell.edit()),
            command(
                ".read",
                "FILE",
                "Run the statements and dot-commands in a file",
                |shell, path| shell.read(path),
            ),
            command(
                ".import",
                "FILE TABLE",
                "Append the rows of a file to a table, creating the table if needed",
                |shell, words| shell.import(words),
            ),
        ],
    ),
    (
        "Shell",
        &[
            command(
                ".set",
                "[NAME [VALUE]]",
                "Show all settings, or show or change one",
                |shell, words| shell.set(words),
            ),
            command(
                ".open",
                "[DIR]",
                "Keep views, macros and tables in a catalog directory, or show the open one",
                |shell, path| shell.open(path),
            ),
            command(".cd", "DIR", "Change the working directory", |shell, path| shell.cd(path)),
            command(".keys", "[emacs|vi]", "Show or set the key bindings", |shell, name| {
                shell.keys(name)
            }),
            command(".colors", "[dark|light|off]", "Set the color theme", |shell, name| {
                shell.colors(name)
            }),
            command(
                ".help",
                "[NAME]",
                "List all commands, or describe a command, statement or function",
                |shell, name| shell.help(name),
            ),
            command(".quit", "", "Exit the shell", |_, _| Ok(Some(Outcome::Exit))),
            command(".exit", "", "Exit the shell", |_, _| Ok(Some(Outcome::Exit))),
        ],
    ),
];

pub(super) const CONTINUE: CommandResult = Ok(Some(Outcome::Continue));

const fn command(
    name: &'static str,
    arguments: &'static str,
    help: &'static str,
    run: fn(&mut Shell<'_>, &str) -> CommandResult,
) -> Command {
    Command { name, arguments, help, run }
}

fn commands() -> impl Iterator<Item = &'static Command> {
    COMMANDS.iter().flat_map(|(_, commands)| commands.iter())
}

/// The names of our commands in other shells. Any command may also be written with a backslash.
const ALIASES: [(&str, &str); 18] = [
    (".databases", ".tables"),
    (".header", ".headers"),
    (".maxrows", ".rows"),
    (".show", ".set"),
    (".system", ".shell"),
    ("\\!", ".shell"),
    ("\\echo", ".print"),
    ("\\?", ".help"),
    ("\\d", ".schema"),
    ("\\df", ".functions"),
    ("\\dt", ".tables"),
    ("\\e", ".edit"),
    ("\\h", ".help"),
    ("\\i", ".read"),
    ("\\l", ".tables"),
    ("\\o", ".output"),
    ("\\q", ".quit"),
    ("\\timing", ".timer"),
];

/// Whether a line is a command rather than SQL.
pub(super) fn is_command(line: &str) -> bool {
    line.trim_start().starts_with(['.', '\\', '|'])
}

/// Whether a line starts with the name of one of our commands.
pub(crate) fn is_known_command(line: &str) -> bool {
    let name = canonical_name(line.split([' ', ';']).next().unwrap_or_default());
    commands().any(|command| command.name == name)
}

/// Maps the bare words `exit`, `quit` and `help` to their commands. Other lines are unchanged.
pub(super) fn expand_bare_word(line: &str) -> &str {
    match line.trim_end_matches(';').trim_end() {
        "exit" | "quit" => ".quit",
        "help" => ".help",
        _ => line,
    }
}

/// The name under which a command is listed in [`COMMANDS`].
pub(super) fn canonical_name(name: &str) -> String {
    let lower = name.to_lowercase();
    match ALIASES.iter().find(|(alias, _)| *alias == lower) {
        Some((_, canonical)) => canonical.to_string(),
        None => lower.replacen('\\', ".", 1),
    }
}

/// The names of all commands.
pub(super) fn names() -> Vec<&'static str> {
    commands().map(|command| command.name).collect()
}

impl Shell<'_> {
    /// Runs a dot-command.
    ///
    /// # Errors
    /// When the command does not exist or fails.
    pub(super) fn command(&mut self, line: &str) -> CommandResult {
        if let Some(to) = line.strip_prefix('|') {
            return self.pipe_last(to.trim());
        }
        let is_separator = line.split_whitespace().eq([".separator", ";"]);
        let line = if is_separator { line } else { line.trim_end_matches(';').trim_end() };
        let (name, argument) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
        let canonical = match (name, argument.trim()) {
            // As in psql, `\d` without a name lists the tables.
            ("\\d", "") => ".tables".to_string(),
            ("\\x", "") => return self.expanded(),
            _ => canonical_name(name),
        };
        let command =
            commands().find(|command| command.name == canonical).ok_or_else(|| unknown(name))?;
        (command.run)(self, argument.trim())
    }
}

/// Whether the extension of a file determines its format. `.txt` accepts any text format.
pub(super) fn implies_format(path: &Path) -> bool {
    ImageFormat::from_path(path).is_some()
        || OutputFormat::from_path(path).is_ok_and(|format| format != OutputFormat::Table)
}

/// Whether the format of a file allows only one result, so that nothing can be appended.
pub(super) fn holds_one_result(path: &Path) -> bool {
    ImageFormat::from_path(path).is_some()
        || OutputFormat::from_path(path).is_ok_and(OutputFormat::is_single_result)
}

fn unknown(name: &str) -> Error {
    let error =
        Error::usage(format!("unknown command `{name}`")).with_code(ErrorCode::UndefinedObject);
    if [".save", ".backup", ".dump"].contains(&name) {
        return error
            .hint("swath has no database file; keep tables in a catalog with .open DIR, or write files: COPY sales TO 'sales.parquet'");
    }
    match nearest(name, names()) {
        Some(nearest) => error.hint(format!("did you mean {nearest}?")),
        None => error.hint("to list all commands: .help"),
    }
}
