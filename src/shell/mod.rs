//! The interactive shell (REPL): reads lines and runs them as statements or dot-commands.
//!
//! Ctrl-C cancels the running statement or clears the line; Ctrl-D exits. The history is in the XDG
//! state directory and the startup script in the XDG config directory.
#![expect(clippy::print_stdout, reason = "the shell talks to its user")]

mod command;
mod complete;
mod highlight;
mod history;
mod input;
mod lexer;
mod script;

use std::cell::RefCell;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use rustyline::config::Configurer;
use rustyline::error::ReadlineError;
use rustyline::history::FileHistory;
use rustyline::{CompletionType, Config, EditMode, Editor};

use self::command::{Outcome, STAY};
use self::complete::Completion;
use self::highlight::Palette;
use self::history::FuzzyHistory;
use self::input::EditorHelper;
use crate::common::error::{Error, ErrorKind, Place, Result};
use crate::common::notes::Note;
use crate::common::terminal::is_control;
use crate::console::{
    Destination, Failure, Interrupt, LastResult, OpenTransaction, Pipe, Screen, Script, Settings,
    StatementRunner, is_dumb, terminal_width,
};
use crate::engine::{Engine, Session};
use crate::output::{OutputFormat, TableOptions};
use lexer::Ending;

const HISTORY_LEN_MAX: usize = 10_000;
/// Lines of a screen that are not the rows': names, the count, a summary, the prompt.
const ROOM_LINES: usize = 5;
/// The table of the last result.
const LAST: &str = "_";

/// Where the shell keeps its things.
#[derive(Debug, Clone, Default)]
pub(crate) struct Files {
    /// What was typed.
    pub history: Option<PathBuf>,
    /// Statements and dot-commands that run at the start.
    pub rc: Option<PathBuf>,
}

/// Runs the shell until its user leaves.
///
/// # Errors
/// When the terminal cannot be used.
pub(crate) fn run(
    engine: &Engine,
    settings: Settings,
    interrupt: &Interrupt,
    files: &Files,
) -> Result<()> {
    let mut shell = Shell::new(engine.session(), settings, interrupt);
    let (session, report) = (shell.session.clone(), shell.settings.report.clone());
    let _end = OpenTransaction { session: &session, report: &report };
    interrupt.stay();
    let terminal = |error: ReadlineError| {
        Error::new(ErrorKind::Usage, format!("cannot use the terminal: {error}"))
    };
    let config = Config::builder()
        .auto_add_history(false)
        .max_history_size(HISTORY_LEN_MAX)
        .and_then(|builder| builder.history_ignore_dups(true))
        .map_err(terminal)?
        .completion_type(CompletionType::List)
        // As many are offered as the screen has room for.
        .completion_prompt_limit(usize::MAX)
        .build();
    let typed = FuzzyHistory(FileHistory::with_config(&config));
    let mut editor = Editor::with_history(config, typed).map_err(terminal)?;
    if shell.settings.table.color {
        shell.palette = Some(Palette::of_terminal());
    }
    editor.set_helper(Some(EditorHelper::new(Completion::new(shell.session.clone()))));
    if let Some(path) = &files.history {
        if let Some(directory) = path.parent() {
            let _ = std::fs::create_dir_all(directory);
        }
        // No history yet is no error.
        let _ = editor.load_history(path);
    }
    println!(
        "swath {}: SQL over files. Type .help for help, Ctrl-D to exit.",
        env!("CARGO_PKG_VERSION")
    );
    let mut outcome = match &files.rc {
        Some(rc) if rc.exists() => {
            let done = shell.run_file(rc);
            shell.shown(done).unwrap_or(Outcome::Stay)
        }
        _ => Outcome::Stay,
    };
    let from_rc = shell.session.temporary_names();
    // Until it fails.
    let mut history = files.history.as_ref();
    loop {
        editor.set_edit_mode(shell.edit_mode);
        if let Some(helper) = editor.helper_mut() {
            helper.palette = shell.palette;
        }
        let initial = match std::mem::replace(&mut outcome, Outcome::Stay) {
            Outcome::Leave => break,
            Outcome::Edit(text) => text,
            Outcome::Stay => String::new(),
        };
        match editor.readline_with_initial(&prompt(&shell.session), (&initial, "")) {
            Ok(line) => {
                if line.trim().is_empty() {
                    continue;
                }
                let _ = editor.add_history_entry(crate::common::secrets::mask_secrets(line.trim()));
                // At once: a terminal may be closed while something runs.
                if let Some(Err(error)) = history.map(|path| editor.append_history(path)) {
                    history = None;
                    let message = format!("cannot save the history: {error}");
                    shell.settings.report.warn(&message);
                }
                outcome = shell.take(&line);
            }
            Err(ReadlineError::Interrupted) => {}
            Err(ReadlineError::Eof) => break,
            Err(error) => return Err(terminal(error)),
        }
    }
    report_lost_objects(&shell, &from_rc);
    shell.end_output()
}

/// Names what ends with a session that has no catalog, except what rc.sql creates again.
fn report_lost_objects(shell: &Shell<'_>, from_rc: &[String]) {
    let mut lost = shell.session.temporary_names();
    lost.retain(|name| name != LAST && !from_rc.contains(name));
    if !lost.is_empty() && shell.session.catalog_directory().is_none() {
        shell.settings.report.warn(&format!(
            "not saved: {}; to keep tables, views and macros, start swath with --catalog DIR",
            lost.join(", ")
        ));
    }
}

/// Whether dot-commands stand between the statements of a text.
pub(crate) fn has_commands(text: &str) -> bool {
    // Most texts need not be cut into tokens for that.
    text.lines().any(|line| command::is_command(line.trim()))
        && script::items(text).iter().any(|(_, item)| command::is_command(item))
}

/// Runs texts of statements and dot-commands without a terminal, up to the first error, which is shown.
///
/// # Errors
/// The kind of that error.
pub(crate) fn run_scripts(
    engine: &Engine,
    settings: Settings,
    interrupt: &Interrupt,
    scripts: &[Script],
) -> Result<(), ErrorKind> {
    let mut shell = Shell::new(engine.session(), settings, interrupt);
    let (session, report) = (shell.session.clone(), shell.settings.report.clone());
    let _end = OpenTransaction { session: &session, report: &report };
    shell.has_pager = false;
    let items = scripts.iter().flat_map(|one| std::iter::repeat(one).zip(script::items(&one.text)));
    for (source, (line, item)) in items {
        shell.settings.report.script.clone_from(&source.file);
        shell.lines_before = line - 1;
        match shell.run_item(item) {
            Some(Outcome::Leave) => break,
            Some(_) => {}
            None => return Err(shell.failure.unwrap_or(ErrorKind::Sql)),
        }
    }
    let ended = shell.end_output().and(STAY);
    match shell.shown(ended) {
        Some(_) => Ok(()),
        None => Err(shell.failure.unwrap_or(ErrorKind::Sql)),
    }
}

/// The prompt says where relative paths begin, and where statements run if that is elsewhere.
fn prompt(session: &Session) -> String {
    let here = std::env::current_dir().ok();
    let name =
        here.as_deref().and_then(Path::file_name).map(|name| name.to_string_lossy().into_owned());
    let places = name.into_iter().chain(session.cluster_address());
    let places = places.filter(|place| !place.contains(is_control));
    places.map(|place| place + " ").collect::<String>() + "swath> "
}

/// What lasts from line to line.
struct Shell<'a> {
    session: Session,
    settings: Settings,
    interrupt: &'a Interrupt,
    output: Output,
    /// Whether an answer has gone into the file of `output`.
    has_answers: bool,
    /// Where the next answer goes, if not to `output`.
    once: Option<Output>,
    has_pager: bool,
    /// The width of tables, if it is not that of the terminal.
    width_max: Option<usize>,
    palette: Option<Palette>,
    edit_mode: EditMode,
    /// The rows of the last result.
    kept: RefCell<LastResult>,
    /// The notes of the last statement.
    notes: Vec<Note>,
    /// The last text of SQL.
    last_sql: String,
    /// What went wrong last.
    failure: Option<ErrorKind>,
    /// How many scripts run within each other.
    depth: usize,
    /// Lines of the script before the statements that run.
    lines_before: usize,
}

/// Where answers go.
#[derive(Debug, Clone)]
enum Output {
    Terminal,
    File(PathBuf),
    /// One behind the other into a file.
    Answers(PathBuf),
    Command(String),
    /// One behind the other to a program.
    Pipe(Rc<Pipe>),
}

impl Output {
    /// Waits for its program, if nobody else holds it.
    fn end(self) -> Result<()> {
        match self {
            Output::Pipe(pipe) => Rc::into_inner(pipe).map_or(Ok(()), Pipe::close),
            _ => Ok(()),
        }
    }

    /// What has no room for a second answer: a file of some kinds, or what reads one.
    fn holds_one(&self, format: Option<OutputFormat>) -> Option<String> {
        match self {
            Output::Answers(path) => command::holds_one(path).then(|| path.display().to_string()),
            Output::Pipe(_) => {
                let format = format.filter(|format| format.is_binary())?;
                Some(format!("a pipe in {} format", format.name()))
            }
            _ => None,
        }
    }
}

impl<'a> Shell<'a> {
    fn new(session: Session, mut settings: Settings, interrupt: &'a Interrupt) -> Self {
        settings.report.shown_notes = Some(Default::default());
        Shell {
            session,
            settings,
            interrupt,
            output: Output::Terminal,
            has_answers: false,
            once: None,
            has_pager: !is_dumb() || std::env::var_os("PAGER").is_some(),
            width_max: None,
            palette: None,
            edit_mode: EditMode::Emacs,
            kept: RefCell::default(),
            notes: Vec::new(),
            last_sql: String::new(),
            failure: None,
            depth: 0,
            lines_before: 0,
        }
    }

    /// Runs what was typed or pasted: dot-commands and statements, up to the first error, which is shown.
    fn take(&mut self, text: &str) -> Outcome {
        for (_, item) in script::items(text) {
            match self.run_item(item) {
                Some(Outcome::Stay) => {}
                outcome => return outcome.unwrap_or(Outcome::Stay),
            }
        }
        Outcome::Stay
    }

    /// [`Shell::take`]; None after an error.
    fn run_item(&mut self, line: &str) -> Option<Outcome> {
        let line = command::of_word(line.trim());
        if command::is_command(line) {
            let done = self.command(line);
            return self.shown(done);
        }
        if let Some((sql, ending)) = lexer::ended(line) {
            return match ending {
                Ending::Edit => {
                    self.last_sql = sql.trim_end().to_string();
                    let done = self.edit();
                    self.shown(done)
                }
                Ending::Run => self.run_item(sql),
                Ending::Upright => self.upright(|shell| shell.run_item(sql)),
            };
        }
        let (sql, done) = match lexer::piped(line) {
            Some((_, "")) => {
                let done = self.pipe_last("");
                return self.shown(done);
            }
            Some((sql, to)) => {
                let to = Output::Command(to.to_string());
                (sql, self.run_sql_to(sql, &mut None, &to))
            }
            None => (line, self.run_sql(line)),
        };
        self.last_sql = sql.trim_end().to_string();
        done.then_some(Outcome::Stay)
    }

    /// What a command came to, its error shown.
    fn shown(&mut self, done: Result<Option<Outcome>>) -> Option<Outcome> {
        done.unwrap_or_else(|error| {
            self.failure = Some(error.kind());
            self.settings.report.error(&error, None);
            None
        })
    }

    /// Runs statements; whether all went well.
    fn run_sql(&mut self, text: &str) -> bool {
        let (mut once, output) = (self.once.take(), self.output.clone());
        let is_done = self.run_sql_to(text, &mut once, &output);
        self.once = once;
        // Nobody holds it any more if it reads no more: whether it failed is known now.
        is_done & self.shown(output.end().and(STAY)).is_some()
    }

    /// Shows answers here again, and waits for the program that took them.
    fn end_output(&mut self) -> Result<()> {
        self.has_answers = false;
        std::mem::replace(&mut self.output, Output::Terminal).end()
    }

    /// Runs statements with their answers to `rest`, but for the first if it goes elsewhere, which is then taken.
    fn run_sql_to(&mut self, text: &str, once: &mut Option<Output>, rest: &Output) -> bool {
        let mut rest = rest.clone();
        let statements = match self.session.parse(text) {
            Ok(statements) => statements,
            Err(error) => {
                self.report_sql_error(error, text);
                return false;
            }
        };
        for statement in statements {
            let output = &once.clone().unwrap_or_else(|| rest.clone());
            let full = output.holds_one(self.settings.format).filter(|_| self.has_answers);
            if let Some(full) = full {
                let error = Error::usage(format!("{full} can hold only one result"));
                self.failure = Some(error.kind());
                self.settings
                    .report
                    .error(&error.hint("to send results to the terminal again: .output"), None);
                return false;
            }
            // Windows change their size.
            let width = self.width_max.or_else(|| self.settings.table.width.and(terminal_width()));
            let height = Screen::of_terminal().map_or(usize::MAX, |screen| screen.height);
            let upright = self.settings.table.upright.min(height.saturating_sub(ROOM_LINES));
            let destination = match output {
                Output::Terminal => self.screen().map_or(Destination::Stdout, Destination::Screen),
                Output::File(path) => Destination::File(path),
                Output::Answers(path) if self.has_answers => Destination::Append(path),
                Output::Answers(path) => Destination::File(path),
                Output::Command(line) => Destination::Command(line),
                Output::Pipe(pipe) => Destination::Pipe(pipe),
            };
            let job = StatementRunner {
                session: &self.session,
                params: &self.settings.params,
                destination,
                format: match output {
                    Output::File(path) | Output::Answers(path) => {
                        self.settings.format.filter(|_| !command::tells_format(path))
                    }
                    _ => self.settings.format,
                },
                table: TableOptions { width, upright, ..self.settings.table.clone() },
                stage_page: None,
                kept: Some(&self.kept),
            };
            let result = job.run(&statement, &self.settings.report, self.interrupt);
            // Also after an error: what is no last result any more must not answer as one.
            self.name_last_result();
            match result {
                Ok(ran) => {
                    self.notes = ran.notes.list();
                    if ran.has_answer {
                        *once = None;
                    }
                    self.has_answers |= matches!(output, Output::Answers(_) | Output::Pipe(_));
                }
                // It has seen enough.
                Err(Failure::ClosedPipe) => match output {
                    Output::Command(_) => {}
                    Output::Pipe(_) => {
                        let said = "the command closed its input; results go to the terminal again";
                        self.settings.report.warn(said);
                        (self.output, self.has_answers) = (Output::Terminal, false);
                        rest = Output::Terminal;
                    }
                    _ => return true,
                },
                Err(Failure::Error(error)) => {
                    self.report_sql_error(error, text);
                    return false;
                }
            }
        }
        true
    }

    /// Shows an error in `text`, with its line number in the whole script.
    fn report_sql_error(&mut self, mut error: Error, text: &str) {
        if let Some(&Place::Sql { line, column }) = error.place() {
            let line = line + self.lines_before as u64;
            error = error.at(Place::Sql { line, column });
        }
        self.failure = Some(error.kind());
        self.settings.report.error(&error, Some(&("\n".repeat(self.lines_before) + text)));
    }

    /// Makes the last result a table, so that `FROM _` reads it.
    fn name_last_result(&self) {
        self.session.deregister(LAST);
        if let Some(batches) = self.kept.borrow().table() {
            // A result that cannot be a table is none.
            let _ = self.session.register_batches(LAST, batches);
        }
    }
}
