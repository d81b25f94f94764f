//! Dot-commands: the command table, aliases from other shells, and dispatch.
//!
//! `.help`, completion and the reference in `docs/shell.md` are all generated from the table.

mod handlers;
mod help;

use std::path::Path;
use std::rc::Rc;

use self::handlers::{switch, unquoted};
use self::help::help;
use super::{Output, Shell};
use crate::common::error::{Error, ErrorCode, Result, nearest};
use crate::console::chart::Picture;
use crate::console::{Pipe, Screen, inspect_queries};
use crate::output::OutputFormat;

/// The assumed size of a terminal that does not report one.
const DEFAULT_SCREEN: Screen = Screen { width: 80, height: 24 };

/// What happens after a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Outcome {
    Stay,
    Leave,
    /// The next line begins with this text.
    Edit(String),
}

/// None stands for an error that was shown.
type Done = Result<Option<Outcome>>;

struct Command {
    name: &'static str,
    arguments: &'static str,
    help: &'static str,
    run: fn(&mut Shell<'_>, &str) -> Done,
}

/// All commands, in groups.
const COMMANDS: [(&str, &[Command]); 4] = [
    (
        "Looking at files",
        &[
            command(
                ".schema",
                "[NAME or 'PATH']",
                "shows columns and types, without a name of all tables",
                |shell, name| shell.schema(name),
            ),
            command(
                ".files",
                "'PATH'",
                "lists the files, their sizes and formats",
                |shell, path| shell.inspect(path, inspect_queries::FILES, ".files 'data/sales'"),
            ),
            command(".partitions", "'PATH'", "lists the partitions", |shell, path| {
                shell.inspect(path, "SELECT * FROM partitions({})", ".partitions 'data/sales'")
            }),
            command(
                ".sniff",
                "'PATH'",
                "shows how files are written, and the call that reads them so",
                |shell, path| {
                    shell.upright(|shell| {
                        shell.inspect(path, inspect_queries::SNIFF, ".sniff 'data.csv'")
                    })
                },
            ),
            command(".check", "'PATH'", "lists all that is wrong with files", |shell, path| {
                shell.inspect(path, inspect_queries::CHECK, ".check 'data/sales'")
            }),
            command(".tables", "", "lists tables and views", |shell, _| shell.tables()),
            command(
                ".functions",
                "[TEXT]",
                "lists functions, with their arguments",
                |shell, text| shell.functions(text),
            ),
        ],
    ),
    (
        "Results",
        &[
            command(".last", "", "shows all of the last result; FROM _ queries it", |shell, _| {
                shell.last()
            }),
            command(
                ".chart",
                "[bar|line|scatter|histogram] [X] [Y...] [> FILE]",
                "draws the last result; FILE is .svg, .png or .html",
                |shell, request| shell.chart(request),
            ),
            command(
                ".notes",
                "",
                "shows what there is to be known about the last answer",
                |shell, _| shell.show_notes(),
            ),
            command(".mode", "[FORMAT]", "sets the output format", |shell, format| {
                shell.mode(format)
            }),
            command(
                ".output",
                "[FILE or |COMMAND]",
                "sends answers there, one behind the other, or to the terminal again",
                |shell, to| {
                    let output = shell.output_to(to)?;
                    // First: the next program may read what this one writes.
                    shell.end_output()?;
                    shell.output = match output {
                        Output::File(path) => Output::Answers(path),
                        Output::Command(line) => {
                            Output::Pipe(Rc::new(Pipe::open(&line, shell.session.roots())?))
                        }
                        other => other,
                    };
                    STAY
                },
            ),
            command(".once", "FILE or |COMMAND", "sends the next answer there", |shell, to| {
                if to.is_empty() {
                    return Err(Error::usage("no file given").hint(".once totals.parquet"));
                }
                shell.once = Some(shell.output_to(to)?);
                STAY
            }),
            command(".rows", "[COUNT]", "sets how many rows a table shows", |shell, count| {
                shell.rows(count)
            }),
            command(".headers", "[on|off]", "shows the names of columns", |shell, word| {
                switch(".headers", word, &mut shell.settings.table.header)
            }),
            command(".nullvalue", "[TEXT]", "sets what is shown for NULL", |shell, text| {
                shell.settings.table.null = (!text.is_empty()).then(|| unquoted(text));
                STAY
            }),
            command(
                ".pager",
                "[on|off]",
                "shows what does not fit through a pager",
                |shell, word| switch(".pager", word, &mut shell.has_pager),
            ),
            command(".timer", "[on|off]", "shows each statement's time", |shell, word| {
                switch(".timer", word, &mut shell.settings.report.timer)
            }),
        ],
    ),
    (
        "Statements",
        &[
            command(
                ".explain",
                "[SELECT ...]",
                "shows the stages of a query, else of the last one",
                |shell, sql| {
                    let sql = if sql.is_empty() { shell.last_sql.clone() } else { sql.to_string() };
                    let sql = sql.trim_end().trim_end_matches(';');
                    if sql.is_empty() {
                        return Err(Error::usage("no query given")
                            .hint(".explain SELECT count(*) FROM 'logs'"));
                    }
                    Ok(shell.run_sql(&format!("EXPLAIN STAGES {sql}")).then_some(Outcome::Stay))
                },
            ),
            command(
                ".watch",
                "[TIME] [SELECT ...]",
                "answers again whenever files change, until Ctrl-C; the last statement if none",
                |shell, sql| shell.watch(sql),
            ),
            #[cfg(feature = "cluster")]
            command(
                ".connect",
                "[ADDRESS|off]",
                "runs statements on the cluster of a scheduler, or here again",
                |shell, address| shell.connect(address),
            ),
            command(".print", "TEXT", "prints a text", |_, text| {
                println!("{}", unquoted(text));
                STAY
            }),
            command(".shell", "COMMAND", "runs a command of the system", |shell, line| {
                let status = crate::console::users_command(line, shell.session.roots())?.status();
                match status {
                    Ok(status) if status.success() => STAY,
                    Ok(status) => Err(Error::usage(format!("{line}: {status}"))),
                    Err(error) => Err(Error::usage(format!("cannot run {line}: {error}"))),
                }
            }),
            command(".edit", "", "opens the last statement in $EDITOR", |shell, _| shell.edit()),
            command(
                ".read",
                "FILE",
                "runs the statements and commands in a file",
                |shell, path| shell.read(path),
            ),
            command(
                ".import",
                "FILE TABLE",
                "reads a file into a table, behind the rows that it has",
                |shell, words| shell.import(words),
            ),
        ],
    ),
    (
        "The shell",
        &[
            command(
                ".set",
                "[NAME [VALUE]]",
                "shows the settings, or changes one",
                |shell, words| shell.set(words),
            ),
            command(
                ".cd",
                "FOLDER",
                "changes the folder that relative paths begin in",
                |shell, path| shell.cd(path),
            ),
            command(".keys", "[emacs|vi]", "sets the keys", |shell, name| shell.keys(name)),
            command(".colors", "[dark|light|off]", "sets the colours", |shell, name| {
                shell.colors(name)
            }),
            command(".help", "[COMMAND]", "shows this list", |shell, name| {
                help(name, shell.screen())
            }),
            command(".quit", "", "leaves, as Ctrl-D does", |_, _| Ok(Some(Outcome::Leave))),
            command(".exit", "", "leaves", |_, _| Ok(Some(Outcome::Leave))),
        ],
    ),
];

pub(super) const STAY: Done = Ok(Some(Outcome::Stay));

const fn command(
    name: &'static str,
    arguments: &'static str,
    help: &'static str,
    run: fn(&mut Shell<'_>, &str) -> Done,
) -> Command {
    Command { name, arguments, help, run }
}

fn commands() -> impl Iterator<Item = &'static Command> {
    COMMANDS.iter().flat_map(|(_, commands)| commands.iter())
}

/// What other shells call commands of ours; any of them may be written with a backslash as well.
const ALIASES: [(&str, &str); 17] = [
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
    ("\\i", ".read"),
    ("\\l", ".tables"),
    ("\\o", ".output"),
    ("\\q", ".quit"),
    ("\\timing", ".timer"),
];

/// Whether a line is a command, and no SQL.
pub(super) fn is_command(line: &str) -> bool {
    line.trim_start().starts_with(['.', '\\', '|'])
}

/// The command that a word stands for by which people leave other programs, or ask them; else the line.
pub(super) fn of_word(line: &str) -> &str {
    match line.trim_end_matches(';').trim_end() {
        "exit" | "quit" => ".quit",
        "help" => ".help",
        _ => line,
    }
}

/// The name of a command as it stands in the table.
pub(super) fn canonical_name(name: &str) -> String {
    let lower = name.to_lowercase();
    match ALIASES.iter().find(|(elsewhere, _)| *elsewhere == lower) {
        Some((_, own)) => own.to_string(),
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
    /// When there is none of that name, or it fails.
    pub(super) fn command(&mut self, line: &str) -> Done {
        if let Some(to) = line.strip_prefix('|') {
            return self.pipe_last(to.trim());
        }
        let line = line.trim_end_matches(';').trim_end();
        let (name, argument) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
        let own = match (name, argument.trim()) {
            // Without a name it lists what there is to be described.
            ("\\d", "") => ".tables".to_string(),
            ("\\x", "") => return self.expanded(),
            _ => canonical_name(name),
        };
        let command =
            commands().find(|command| command.name == own).ok_or_else(|| unknown(name))?;
        (command.run)(self, argument.trim())
    }
}

/// Whether the name of a file says what is written into it; `.txt` takes any text.
pub(super) fn tells_format(path: &Path) -> bool {
    Picture::of_path(path).is_some()
        || OutputFormat::of_path(path).is_ok_and(|format| format != OutputFormat::Table)
}

/// Whether nothing can stand behind an answer in a file.
pub(super) fn holds_one(path: &Path) -> bool {
    Picture::of_path(path).is_some()
        || OutputFormat::of_path(path).is_ok_and(OutputFormat::fills_file)
}

fn unknown(name: &str) -> Error {
    let error = Error::usage(format!("no command named {name}"));
    if [".open", ".save", ".backup", ".dump"].contains(&name) {
        return error
            .hint("tables are files here: FROM 'sales.parquet', COPY sales TO 'sales.parquet'");
    }
    match nearest(name, names()) {
        Some(nearest) => error.hint(format!("did you mean {nearest}?")),
        None => error.hint(".help lists all commands"),
    }
}
