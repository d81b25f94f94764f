//! The interactive shell (REPL): reads lines and runs them as statements or dot-commands.
//!
//! Ctrl-C cancels the running statement or clears the line; Ctrl-D exits. The history is in the XDG
//! state directory and the startup script in the XDG config directory.

mod batch;
mod command;
mod complete;
mod highlight;
mod history;
mod input;
mod lexer;
mod overview;
mod result_file;
mod script;
mod table_files;
mod table_list;

use std::cell::RefCell;
use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;

use datafusion::catalog::TableProvider;
use lexer::Terminator;
use rustyline::config::Configurer;
use rustyline::error::ReadlineError;
use rustyline::history::FileHistory;
use rustyline::{CompletionType, Config, EditMode, Editor, KeyCode, KeyEvent, Modifiers};
use swath_common::error::{Error, ErrorKind, Place, Result};
use swath_common::notes::Note;
use swath_common::terminal::is_control;
use swath_engine::{OutcomeKind, Session, Statement};
use swath_output::{OutputFormat, TableContent, TableOptions};

pub(crate) use self::batch::{Batch, Generated, run_scripts, without_statement};
use self::command::Outcome;
pub(crate) use self::command::is_known_command;
use self::complete::Completion;
pub use self::complete::{KEYWORDS, completions};
use self::highlight::Palette;
use self::history::FuzzyHistory;
use self::input::{EditorHelper, indent_under};
pub(crate) use self::overview::{OpenedTable, to_identifier};
pub(crate) use self::result_file::ResultFile;
use crate::console::{
    Destination, Failure, Interrupt, LastResult, OpenTransaction, Pipe, RunSummary, Screen,
    Settings, StatementRunner, is_dumb, print_line, terminal_width,
};

const HISTORY_LEN_MAX: usize = 10_000;
/// A list of tables or settings is useful only in full, so it may exceed the screen.
const SHOW_ROWS_MAX: usize = 200;
/// The table name of the last result.
const LAST: &str = "_";

/// The paths of the shell's own files.
#[derive(Debug, Clone, Default)]
pub(crate) struct Files {
    /// The command history.
    pub history: Option<PathBuf>,
    /// The startup script.
    pub rc: Option<PathBuf>,
}

/// Runs the shell until the user exits.
///
/// # Errors
/// When the terminal cannot be used.
pub(crate) fn run(
    session: Session,
    tables: &[OpenedTable],
    settings: Settings,
    interrupt: &Interrupt,
    files: &Files,
) -> Result<()> {
    let mut shell = Shell::new(session, settings, interrupt);
    let (session, report) = (shell.session.clone(), shell.settings.report.clone());
    let _end = OpenTransaction { session: &session, report: &report };
    interrupt.set_interactive();
    shell.is_interactive = true;
    if !is_dumb() || std::env::var_os("PAGER").is_some() {
        shell.paging = Paging::OnRequest;
    }
    let terminal = |error: ReadlineError| {
        Error::new(ErrorKind::Usage, format!("cannot use the terminal: {error}"))
    };
    let config = Config::builder()
        .auto_add_history(false)
        .max_history_size(HISTORY_LEN_MAX)
        .and_then(|builder| builder.history_ignore_dups(true))
        .map_err(terminal)?
        .completion_type(CompletionType::List)
        // The helper already limits the candidates to one screen.
        .completion_prompt_limit(usize::MAX)
        .build();
    let entries = FuzzyHistory(FileHistory::with_config(&config));
    let mut editor = Editor::with_history(config, entries).map_err(terminal)?;
    if shell.settings.table.color {
        shell.palette = Some(Palette::from_terminal());
    }
    editor.set_helper(Some(EditorHelper::new(Completion::new(shell.session.clone()))));
    if let Some(path) = &files.history {
        if let Some(directory) = path.parent() {
            let _ = std::fs::create_dir_all(directory);
        }
        // The file may not exist yet.
        let _ = editor.load_history(path);
    }
    print_line(&format!(
        "swath {}: SQL over files. Type .help for help, Ctrl-D to exit.",
        crate::console::VERSION
    ));
    let mut outcome = match &files.rc {
        Some(rc) if rc.exists() => {
            let done = shell.run_file(rc);
            shell.report_outcome(done).unwrap_or(Outcome::Continue)
        }
        _ => Outcome::Continue,
    };
    let _ = shell.show_overview(tables);
    let from_rc = shell.session.temporary_names();
    // Set to `None` after the first failure to save.
    let mut history = files.history.as_ref();
    loop {
        editor.set_edit_mode(shell.edit_mode);
        if let Some(helper) = editor.helper_mut() {
            helper.palette = shell.palette;
        }
        let initial = match std::mem::replace(&mut outcome, Outcome::Continue) {
            Outcome::Exit => break,
            Outcome::Edit(text) => text,
            Outcome::Continue => String::new(),
        };
        let prompt = prompt(&shell.session);
        editor.bind_sequence(KeyEvent(KeyCode::Enter, Modifiers::NONE), indent_under(&prompt));
        match editor.readline_with_initial(&prompt, (&initial, "")) {
            Ok(line) => {
                if line.trim().is_empty() {
                    continue;
                }
                let _ = editor.add_history_entry(swath_common::secrets::mask_secrets(line.trim()));
                // Save it now: the terminal may be closed while the statement runs.
                if let Some(Err(error)) = history.map(|path| editor.append_history(path)) {
                    history = None;
                    let message = format!("cannot save the history: {error}");
                    shell.settings.report.warn(&message);
                }
                outcome = shell.run_input(&line);
            }
            Err(ReadlineError::Interrupted) => {}
            Err(ReadlineError::Eof) => break,
            Err(error) => return Err(terminal(error)),
        }
    }
    report_lost_objects(&shell, &from_rc);
    shell.end_output()
}

/// Warns about the objects that are lost when a session without a catalog ends, except those that
/// rc.sql creates again.
fn report_lost_objects(shell: &Shell<'_>, from_rc: &[String]) {
    let mut lost = shell.session.temporary_names();
    lost.retain(|name| !shell.is_last_result(name) && !from_rc.contains(name));
    if !lost.is_empty() && shell.session.catalog_directory().is_none() {
        shell.settings.report.warn(&format!(
            "not saved: {}; to keep tables, views and macros, start swath with --catalog DIR",
            lost.join(", ")
        ));
    }
}

/// The prompt shows the working directory, and the cluster if one is connected.
fn prompt(session: &Session) -> String {
    let directory = std::env::current_dir().ok();
    let name = directory
        .as_deref()
        .and_then(Path::file_name)
        .map(|name| name.to_string_lossy().into_owned());
    let parts = name.into_iter().chain(session.cluster_address());
    let parts = parts.filter(|part| !part.contains(is_control));
    parts.map(|part| part + " ").collect::<String>() + "swath> "
}

/// The state of a shell session.
struct Shell<'a> {
    session: Session,
    settings: Settings,
    interrupt: &'a Interrupt,
    output: Output,
    /// Whether a result has already been written to `output`.
    has_results: bool,
    /// The destination of the next result only, set by `.once`.
    once: Option<Output>,
    /// The file of `-o`, while it is passed to the script that has the last result.
    result_file: Option<ResultFile>,
    /// Whether dot-commands can run. Only then is the last result kept.
    has_commands: bool,
    /// Whether `swath check` or `swath diff` has found a reason to fail.
    has_findings: bool,
    is_interactive: bool,
    paging: Paging,
    /// The maximum table width, if it is not that of the terminal.
    width_max: Option<usize>,
    palette: Option<Palette>,
    edit_mode: EditMode,
    last_result: RefCell<LastResult>,
    /// The last result as the table `_`, unless the user has taken that name.
    last_table: Option<Arc<dyn TableProvider>>,
    /// The notes of the last statement.
    notes: Vec<Note>,
    /// The most recent SQL input.
    last_sql: String,
    /// The kind of the most recent error.
    failure: Option<ErrorKind>,
    /// The nesting depth of `.read`.
    depth: usize,
    /// The number of script lines before the current statements, for error positions.
    lines_before: usize,
}

/// When output that does not fit the screen goes to a pager.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Paging {
    Never,
    /// Only for `.last`.
    OnRequest,
    Always,
}

/// The destination of results.
#[derive(Debug, Clone)]
enum Output {
    Terminal,
    Nowhere,
    Result(ResultFile),
    File(PathBuf),
    /// A file to which successive results are appended.
    Append(PathBuf),
    Command(String),
    /// A running command that receives successive results.
    Pipe(Rc<Pipe>),
}

/// What a script asks of one statement.
#[derive(Clone, Copy, Default)]
struct StatementRole<'a> {
    stage_page: Option<&'a Path>,
    /// Whether its rows are discarded instead of going to stdout.
    is_hidden: bool,
    is_diff: bool,
    is_check: bool,
}

impl Output {
    /// Closes a pipe and waits for its command, if this is the last reference to it.
    fn end(self) -> Result<()> {
        match self {
            Output::Pipe(pipe) => Rc::into_inner(pipe).map_or(Ok(()), Pipe::close),
            _ => Ok(()),
        }
    }

    /// Describes the destination if its format cannot hold a second result.
    fn single_result_name(&self, format: Option<OutputFormat>) -> Option<String> {
        match self {
            Output::Append(path) => {
                let is_full =
                    command::holds_one_result(path) || format.is_some_and(OutputFormat::is_binary);
                is_full.then(|| path.display().to_string())
            }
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
            has_results: false,
            once: None,
            result_file: None,
            has_commands: true,
            has_findings: false,
            is_interactive: false,
            paging: Paging::Never,
            width_max: None,
            palette: None,
            edit_mode: EditMode::Emacs,
            last_result: RefCell::default(),
            last_table: None,
            notes: Vec::new(),
            last_sql: String::new(),
            failure: None,
            depth: 0,
            lines_before: 0,
        }
    }

    /// Runs typed or pasted statements and dot-commands. Shows the first error and stops.
    fn run_input(&mut self, text: &str) -> Outcome {
        for (_, item) in script::items(text) {
            match self.run_item(item) {
                Some(Outcome::Continue) => {}
                outcome => return outcome.unwrap_or(Outcome::Continue),
            }
        }
        Outcome::Continue
    }

    /// Runs one dot-command or one piece of SQL input. Returns `None` after an error.
    fn run_item(&mut self, line: &str) -> Option<Outcome> {
        let line = command::expand_bare_word(line.trim());
        if command::is_command(line) {
            let done = self.command(line);
            return self.report_outcome(done);
        }
        if let Some((sql, terminator)) = lexer::split_terminator(line) {
            return match terminator {
                Terminator::Edit => {
                    self.last_sql = sql.trim_end().to_string();
                    let done = self.edit();
                    self.report_outcome(done)
                }
                Terminator::Run => self.run_item(sql),
                Terminator::Expanded => self.with_expanded_output(|shell| shell.run_item(sql)),
            };
        }
        let (sql, done) = match lexer::split_pipe(line) {
            Some((_, "")) => {
                let done = self.pipe_last("");
                return self.report_outcome(done);
            }
            Some((sql, to)) => (sql, self.run_sql_to(sql, to)),
            None => (line, self.run_sql(line)),
        };
        self.last_sql = sql.trim_end().to_string();
        done.then_some(Outcome::Continue)
    }

    /// Returns the outcome of a command, or shows its error and returns `None`.
    fn report_outcome(&mut self, done: Result<Option<Outcome>>) -> Option<Outcome> {
        done.unwrap_or_else(|error| {
            self.failure = Some(error.kind());
            self.settings.report.error(&error, None);
            None
        })
    }

    fn bold(&self, text: &str) -> String {
        if self.settings.table.color { format!("\x1b[1m{text}\x1b[0m") } else { text.to_string() }
    }

    /// Shows an error that has no position.
    fn fail<T>(&mut self, error: Error) -> Option<T> {
        self.report_outcome(Err(error));
        None
    }

    /// Runs statements, and returns whether all succeeded.
    fn run_sql(&mut self, text: &str) -> bool {
        self.run_sql_as(text, StatementRole::default())
    }

    fn run_sql_as(&mut self, text: &str, role: StatementRole<'_>) -> bool {
        self.run_each(text, |shell, it| shell.run_next(it, role).map(drop))
    }

    /// Runs statements, and sends each result to a command.
    fn run_sql_to(&mut self, text: &str, command: &str) -> bool {
        let output = Output::Command(command.to_string());
        self.run_each(text, |shell, it| {
            let outcome = shell.session.outcome_kind(it, std::iter::empty());
            shell.execute(it, outcome, &output, StatementRole::default()).map(drop)
        })
    }

    fn run_each(
        &mut self,
        text: &str,
        run: impl Fn(&mut Self, &Statement) -> Result<(), Failure>,
    ) -> bool {
        let done = self.session.parse(text).and_then(|statements| {
            statements.iter().try_for_each(|statement| match run(self, statement) {
                Err(Failure::Error(error)) => Err(error),
                Ok(()) | Err(Failure::ClosedPipe) => Ok(()),
            })
        });
        done.map_err(|error| self.report_sql_error(error, text)).is_ok()
    }

    /// Sends results to the terminal again, and waits for the command that was receiving them.
    fn end_output(&mut self) -> Result<()> {
        self.has_results = false;
        std::mem::replace(&mut self.output, Output::Terminal).end()
    }

    /// Runs a statement and returns its row count. Its rows go to `once` if that is set, which clears
    /// it, and otherwise to `output`.
    fn run_next(&mut self, statement: &Statement, role: StatementRole<'_>) -> Result<u64, Failure> {
        let outcome = self.session.outcome_kind(statement, std::iter::empty());
        if outcome != OutcomeKind::Rows {
            let output = self.take_count_output(statement);
            return self.execute(statement, outcome, &output, role).map(|ran| ran.row_count);
        }
        let output = self.once.clone().unwrap_or_else(|| self.output.clone());
        if let Some(full) =
            output.single_result_name(self.settings.format).filter(|_| self.has_results)
        {
            let error = Error::usage(format!("{full} can hold only one result"));
            return Err(error.hint("to send results to the terminal again: .output").into());
        }
        match self.execute(statement, outcome, &output, role) {
            Ok(ran) => {
                if ran.has_result {
                    self.once = None;
                    self.has_results |= matches!(output, Output::Append(_) | Output::Pipe(_));
                }
                Ok(ran.row_count)
            }
            // The reader has closed the pipe, as `head` does.
            Err(Failure::ClosedPipe) if matches!(output, Output::Pipe(_)) => {
                self.settings
                    .report
                    .warn("the command closed its input; results go to the terminal again");
                drop(output);
                self.end_output()?;
                Ok(0)
            }
            Err(failure) => Err(failure),
        }
    }

    /// Where the count of a write goes. It is no data, so it stays out of what collects rows. A
    /// terminal gets a sentence instead.
    fn take_count_output(&mut self, statement: &Statement) -> Output {
        let takes_count = |once: &mut Output| matches!(once, Output::Result(file) if file.accepts_count() && statement.gives_rows());
        if let Some(file) = self.once.take_if(takes_count) {
            return file;
        }
        let is_redirected = self.once.is_some() || !matches!(self.output, Output::Terminal);
        let is_shown = std::io::stdout().is_terminal() && !self.is_agent();
        if is_redirected || is_shown { Output::Nowhere } else { Output::Terminal }
    }

    /// The options of the table for a statement. The terminal may have been resized.
    fn table_options(&self, statement: &Statement) -> TableOptions {
        let mut table = self.settings.table.clone();
        table.width = self.width_max.or_else(|| table.width.and(terminal_width()));
        table.height = table.height.and(Screen::from_terminal()).map(Screen::result_height);
        if table.height.is_some() && statement.is_show() {
            table.height = None;
            table.rows_max = SHOW_ROWS_MAX;
        }
        if statement.is_describe() {
            table.content = TableContent::Columns;
        } else if statement.is_summary() {
            table.content = TableContent::Summary;
        }
        table
    }

    fn execute(
        &mut self,
        statement: &Statement,
        outcome: OutcomeKind,
        output: &Output,
        role: StatementRole<'_>,
    ) -> Result<RunSummary, Failure> {
        self.free_last_name(statement);
        let destination = match output {
            Output::Terminal if role.is_hidden => Destination::Nowhere,
            Output::Terminal => {
                self.screen(Paging::Always).map_or(Destination::Stdout, Destination::Screen)
            }
            Output::Nowhere => Destination::Nowhere,
            Output::Result(file) if file.is_for_job => Destination::JobResult(&file.path),
            Output::Result(file) => Destination::File(&file.path),
            Output::File(path) => Destination::File(path),
            Output::Append(path) if self.has_results => Destination::Append(path),
            Output::Append(path) => Destination::File(path),
            Output::Command(line) => Destination::Command(line),
            Output::Pipe(pipe) => Destination::Pipe(pipe),
        };
        let keeps_file =
            || matches!(output, Output::Result(file) if file.is_written(&self.session));
        let has_rows = outcome == OutcomeKind::Rows;
        let job = StatementRunner {
            session: &self.session,
            params: &self.settings.params,
            outcome,
            destination,
            keeps_file: (!has_rows).then_some(&keeps_file as _),
            format: match output {
                Output::Nowhere => None,
                Output::Result(file) => file.format,
                Output::File(path) | Output::Append(path) => {
                    self.settings.format.filter(|_| !command::implies_format(path))
                }
                _ => self.settings.format,
            },
            table: self.table_options(statement),
            stage_page: role.stage_page,
            last_result: (self.has_commands && has_rows).then_some(&self.last_result),
            is_diff: role.is_diff,
            is_check: role.is_check,
            is_interactive: self.is_interactive,
        };
        let result = job.run(statement, &self.settings.report, self.interrupt);
        if self.has_commands {
            // Also after an error, so that `_` never refers to an outdated result.
            self.register_last_result(statement.changes_table());
        }
        result.inspect(|ran| self.notes = ran.notes.list())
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

    /// Frees the name `_` for a statement that gives it to a table or a view of the user.
    fn free_last_name(&mut self, statement: &Statement) {
        if statement.needs_free_name(LAST)
            && !statement.table_names().iter().any(|name| name == LAST)
            && self.last_table.take().is_some()
        {
            self.session.deregister(LAST);
        }
    }

    /// Registers the last result as a table, so that `FROM _` reads it, unless the user has a table
    /// or view of that name. A statement that changes a table may have put a copy in its place.
    fn register_last_result(&mut self, may_be_copy: bool) {
        if let Some(table) = self.last_table.take()
            && (may_be_copy || self.session.is_registered(LAST, &table))
        {
            self.session.deregister(LAST);
        }
        if !self.session.table_names().iter().any(|name| name == LAST)
            && let Some(table) = self.last_result.borrow().table(&self.session)
            // If that fails, `_` stays undefined.
            && self.session.register_table(LAST, Arc::clone(&table)).is_ok()
        {
            self.last_table = Some(table);
        }
    }

    /// Whether this is the name of the last result, and not of a table of the user.
    fn is_last_result(&self, name: &str) -> bool {
        name == LAST && self.last_table.is_some()
    }
}
