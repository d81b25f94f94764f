//! The runner of all scripts: arguments, `-c`, `-f`, stdin, `.read` and rc.sql.
//!
//! Scripts without dot-commands are parsed in full before any statement runs. In the others, a
//! syntax error is reported when its turn comes, as if the lines had been typed.

use std::path::PathBuf;

use swath_common::error::{Detail, Error, ErrorKind, Place};
use swath_common::terminal::escape_control;
use swath_engine::{OutcomeKind, Session, Statement};
use swath_output::OutputFormat;

use super::command::{self, CONTINUE, Outcome};
use super::lexer::{self, Terminator};
use super::{OpenedTable, Output, ResultFile, Shell, StatementRole, script};
use crate::console::{Failure, Interrupt, OpenTransaction, Script, Settings, print_line};

/// What the flags ask of a run.
#[derive(Default)]
pub(crate) struct Batch {
    pub result_file: Option<ResultFile>,
    /// The output file of `--explain-html`.
    pub stage_page: Option<PathBuf>,
    pub is_one_transaction: bool,
    /// Whether another program reads the output, whatever its format.
    pub is_for_program: bool,
    pub discards_results: bool,
    pub generated: Generated,
    /// A hint for a script that does not start like SQL.
    pub suggest: Option<fn(&str) -> Option<String>>,
    /// They are described if there is no statement.
    pub tables: Vec<OpenedTable>,
}

/// The first statements, which a subcommand has written. Their errors do not show the SQL.
#[derive(Default)]
pub(crate) struct Generated {
    pub statement_count: usize,
    /// A line above the result of each, if they have one.
    pub titles: Vec<String>,
    pub is_diff: bool,
    pub is_check: bool,
    /// Whether each row is a finding that makes the run fail.
    pub fails_with_rows: bool,
}

struct Step<'a> {
    /// `None` for a dot-command, and for SQL that is invalid or has a pipe or a terminator.
    statement: Option<Statement>,
    /// The text to which the positions of errors refer, and the line at which it starts.
    text: &'a str,
    line: usize,
    script: &'a Script,
}

impl Step<'_> {
    /// The argument of `.read`, if that is the step.
    fn read_argument(&self) -> Option<&str> {
        let text = self.text.trim();
        let (name, argument) = text.split_once(char::is_whitespace).unwrap_or((text, ""));
        (self.statement.is_none() && command::canonical_name(name) == ".read").then_some(argument)
    }
}

/// What a step may leave for the file of `-o`, in rising order of preference.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Yield {
    Nothing,
    Count,
    Rows,
}

/// How many levels of `.read` are searched for rows.
const READ_AHEAD_DEPTH: usize = 8;

/// Whether a script contains dot-commands between its statements, or a terminator that runs a
/// statement, such as `\G`. A stray `\e` must not open an editor, so it stays a syntax error.
fn has_commands(text: &str) -> bool {
    let needs_shell = |item: &str| {
        command::is_command(item)
            || lexer::split_terminator(item).is_some_and(|(_, action)| action != Terminator::Edit)
    };
    // The first check saves tokenizing most scripts.
    text.lines()
        .map(str::trim)
        .any(|line| command::is_command(line) || lexer::ends_with_terminator(line))
        && script::items(text).iter().any(|(_, item)| needs_shell(item))
}

/// Runs scripts non-interactively, and returns the settings that they leave. Shows the first error
/// and stops. A transaction ends with them.
///
/// # Errors
/// The kind of that error.
pub(crate) fn run_scripts(
    session: &Session,
    settings: Settings,
    interrupt: &Interrupt,
    scripts: &[Script],
    batch: Batch,
) -> Result<Settings, ErrorKind> {
    let report = settings.report.clone();
    let transaction = OpenTransaction { session, report: &report };
    let mut shell = Shell::new(session.clone(), settings, interrupt);
    shell.has_commands = scripts.iter().any(|script| has_commands(&script.text));
    if !shell.has_commands {
        shell.settings.report.shown_notes = None;
    }
    if batch.discards_results {
        shell.output = Output::Nowhere;
    }
    let mut ended = shell.run_batch(scripts, batch);
    if ended.is_some()
        && let Err(error) = transaction.end_script()
    {
        ended = shell.fail(error);
    }
    match ended {
        Some(()) if shell.has_findings => Err(ErrorKind::Data),
        Some(()) => Ok(shell.settings),
        None => Err(shell.failure.unwrap_or(ErrorKind::Sql)),
    }
}

impl Shell<'_> {
    /// Returns `None` after an error, like the methods below.
    fn run_batch(&mut self, scripts: &[Script], mut batch: Batch) -> Option<()> {
        let mut steps = Vec::new();
        for script in scripts {
            steps.extend(self.split(script, batch.suggest)?);
        }
        if steps.is_empty() && !batch.discards_results {
            if batch.tables.is_empty() || batch.result_file.is_some() {
                return self
                    .fail(Error::sql("no statement given").hint("example: swath \"SELECT 42\""));
            }
            return self.show_overview(&batch.tables);
        }
        if let Some(mut file) = batch.result_file.take() {
            if self.find_last_result(&steps, 0).is_some_and(|(_, it)| it == Yield::Count) {
                file.accept_count(&self.session);
            }
            self.result_file = Some(file);
        }
        self.control("BEGIN", &batch)?;
        self.run_steps(&steps, &batch)?;
        if let Some(Output::Result(file @ ResultFile { is_for_job: false, .. })) = &self.once {
            return self.fail(no_rows_error(file));
        }
        let ended = self.end_output().and(CONTINUE);
        self.report_outcome(ended)?;
        self.control("COMMIT", &batch)
    }

    fn control(&mut self, sql: &str, batch: &Batch) -> Option<()> {
        match batch.is_one_transaction.then(|| self.session.query(sql)) {
            Some(Err(error)) => self.fail(error),
            _ => Some(()),
        }
    }

    /// Runs the script of `.read`, or rc.sql.
    pub(super) fn run_nested(&mut self, script: &Script) -> Option<Outcome> {
        let outer = (self.settings.report.script.take(), self.lines_before);
        let steps = self.split(script, None);
        let outcome = steps.and_then(|steps| self.run_steps(&steps, &Batch::default()));
        if let (None, Some(file)) = (&outcome, &script.file) {
            self.settings
                .report
                .warn(&format!("stopped in {file}, line {}", self.lines_before + 1));
        }
        (self.settings.report.script, self.lines_before) = outer;
        outcome
    }

    fn split<'a>(
        &mut self,
        script: &'a Script,
        suggest: Option<fn(&str) -> Option<String>>,
    ) -> Option<Vec<Step<'a>>> {
        let error = match self.parse_steps(script) {
            Ok(steps) => return Some(steps),
            Err(error) => error,
        };
        let is_misspelled = error.has_detail(&Detail::ExpectedStatement);
        let hint = suggest.filter(|_| is_misspelled).and_then(|suggest| suggest(&script.text));
        self.settings.report.script.clone_from(&script.file);
        self.report_sql_error(hint.into_iter().fold(error, Error::hint), &script.text);
        None
    }

    /// # Errors
    /// When a script without dot-commands has a syntax error.
    fn parse_steps<'a>(&self, script: &'a Script) -> Result<Vec<Step<'a>>, Error> {
        let items = match self.has_commands {
            true => script::items(&script.text),
            false => vec![(1, script.text.as_str())],
        };
        let mut steps = Vec::new();
        for (line, text) in items {
            let step = |statement| Step { statement, text, line, script };
            let is_plain = !self.has_commands
                || !command::is_command(command::expand_bare_word(text))
                    && lexer::split_terminator(text).is_none()
                    && lexer::split_pipe(text).is_none();
            match is_plain.then(|| self.session.parse(text)) {
                Some(Ok(statements)) => steps.extend(statements.into_iter().map(Some).map(step)),
                Some(Err(error)) if !self.has_commands => return Err(error),
                _ => steps.push(step(None)),
            }
        }
        Ok(steps)
    }

    /// The position of the step whose result `-o` gets: the last with rows, or else the last write.
    fn find_last_result(&self, steps: &[Step<'_>], depth: usize) -> Option<(usize, Yield)> {
        let yield_of =
            |(idx, step): (usize, &Step<'_>)| match (&step.statement, step.read_argument()) {
                (Some(statement), _) => {
                    let earlier = steps[..idx].iter().filter_map(|step| step.statement.as_ref());
                    match self.session.outcome_kind(statement, earlier) {
                        OutcomeKind::Rows => Yield::Rows,
                        _ if statement.gives_rows() => Yield::Count,
                        _ => Yield::Nothing,
                    }
                }
                // A file that cannot be read yet may be written by the script.
                (None, Some(path)) => self.yield_of_file(path, depth).unwrap_or(Yield::Rows),
                _ if command::is_command(step.text) || lexer::split_pipe(step.text).is_some() => {
                    Yield::Nothing
                }
                _ => {
                    let sql = lexer::split_terminator(step.text).map_or(step.text, |(sql, _)| sql);
                    let script = Script { text: sql.to_string(), file: None };
                    self.yield_of_script(&script, depth).unwrap_or(Yield::Rows)
                }
            };
        let yields = steps.iter().enumerate().map(yield_of).enumerate();
        yields.max_by_key(|(_, found)| *found).filter(|(_, found)| *found != Yield::Nothing)
    }

    fn yield_of_file(&self, path: &str, depth: usize) -> Option<Yield> {
        let path = self.path(path);
        self.session.sandbox().check(&path).ok()?;
        // A pipe can be read only once.
        let text = std::fs::read_to_string(Some(path).filter(|path| path.is_file())?).ok()?;
        let text = text.trim_start_matches(swath_common::units::BOM).to_string();
        self.yield_of_script(&Script { text, file: None }, depth)
    }

    fn yield_of_script(&self, script: &Script, depth: usize) -> Option<Yield> {
        let steps = (depth < READ_AHEAD_DEPTH).then(|| self.parse_steps(script).ok())??;
        Some(self.find_last_result(&steps, depth + 1).map_or(Yield::Nothing, |(_, found)| found))
    }

    fn run_steps(&mut self, steps: &[Step<'_>], batch: &Batch) -> Option<Outcome> {
        let mut file = self.result_file.take();
        let last = file.as_ref().and_then(|_| self.find_last_result(steps, 0)).map(|(idx, _)| idx);
        if let (None, Some(file @ ResultFile { is_for_job: false, .. })) = (last, &file) {
            return self.fail(no_rows_error(file));
        }
        let last_with_result = steps
            .iter()
            .rposition(|step| step.statement.as_ref().is_some_and(Statement::gives_rows));
        // A program that reads the output would take the row count of a write for one more row.
        let format = self.settings.format.or(file.as_ref().and_then(|file| file.format));
        let statements = || steps.iter().filter_map(|step| step.statement.as_ref());
        let has_data = format.is_some_and(OutputFormat::is_data)
            && statements().any(|it| it.gives_rows() && !it.gives_count());
        let hides_counts = (batch.is_for_program || has_data)
            && !self.has_commands
            && self.settings.report.agent_limit_bytes.is_none();
        for (idx, step) in steps.iter().enumerate() {
            self.settings.report.script.clone_from(&step.script.file);
            self.lines_before = step.line - 1;
            match file.take_if(|_| Some(idx) == last) {
                Some(file) if step.read_argument().is_some() => self.result_file = Some(file),
                Some(_) if self.once.is_some() || !matches!(self.output, Output::Terminal) => {
                    let error =
                        Error::usage("both -o and the script name a file for the last result");
                    return self.fail(error.hint("end the other one with .output, or remove -o"));
                }
                Some(file) => self.once = Some(Output::Result(file)),
                None => {}
            }
            let Some(statement) = &step.statement else {
                match self.run_item(step.text)? {
                    Outcome::Continue => continue,
                    Outcome::Exit if file.is_some() => {
                        let error = Error::usage("the script ended before the result for -o");
                        return self.fail(error.hint("remove the statements after .quit"));
                    }
                    Outcome::Edit(_) if self.depth == 0 => continue,
                    other => return Some(other),
                }
            };
            let is_generated = idx < batch.generated.statement_count;
            if let Some(title) = batch.generated.titles.get(idx) {
                self.print_title(title, idx == 0);
            }
            let role = StatementRole {
                stage_page: batch
                    .stage_page
                    .as_deref()
                    .filter(|_| idx == last_with_result.unwrap_or(steps.len() - 1)),
                is_hidden: hides_counts && statement.gives_count(),
                is_diff: is_generated && batch.generated.is_diff,
                is_check: is_generated && batch.generated.is_check,
            };
            let fails = is_generated && batch.generated.fails_with_rows;
            let mut result = self.run_next(statement, role);
            if fails && matches!(result, Err(Failure::ClosedPipe)) {
                // The exit code must report the findings, even if nobody reads them.
                result = self.run_next(statement, StatementRole { is_hidden: true, ..role });
            }
            if self.has_commands {
                self.last_sql = step.text.to_string();
            }
            match result {
                Ok(row_count) => self.has_findings |= fails && row_count > 0,
                // Nobody reads the rest of the output, but later statements may write or commit.
                Err(Failure::ClosedPipe) => {}
                Err(Failure::Error(error)) if is_generated && !self.settings.report.json => {
                    return self.fail(without_statement(error));
                }
                Err(Failure::Error(error)) => {
                    self.report_sql_error(error, step.text);
                    return None;
                }
            }
        }
        Some(Outcome::Continue)
    }

    fn print_title(&self, title: &str, is_first: bool) {
        let gap = if is_first { "" } else { "\n" };
        print_line(&format!("{gap}{}", self.bold(&escape_control(title, &[]))));
    }
}

fn no_rows_error(file: &ResultFile) -> Error {
    Error::usage(format!("no statement returns rows to write to {}", file.path.display()))
        .hint("-o writes the result of the last query; add a query or remove -o")
}

/// Removes a position in SQL that the user has not written.
pub(crate) fn without_statement(error: Error) -> Error {
    if matches!(error.place(), Some(Place::Sql { .. })) { error.without_place() } else { error }
}
