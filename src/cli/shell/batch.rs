//! The runner of all scripts: arguments, `-c`, `-f`, stdin, `.read` and rc.sql.
//!
//! Scripts without dot-commands are parsed in full before any statement runs. In the others, a
//! syntax error is reported when its turn comes, as if the lines had been typed.

use std::path::PathBuf;

use swath_common::error::{Detail, Error, ErrorKind};
use swath_engine::{Session, Statement};
use swath_output::OutputFormat;

use super::command::{self, CONTINUE, Outcome};
use super::lexer::{self, Terminator};
use super::{OpenedTable, Output, Shell, StatementRole, script};
use crate::console::{Failure, Interrupt, Script, Settings};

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
    pub findings: Option<Findings>,
    /// A hint for a script that does not start like SQL.
    pub suggest: Option<fn(&str) -> Option<String>>,
    /// They are described if there is no statement.
    pub tables: Vec<OpenedTable>,
}

/// The file of `-o`, which gets the last result.
#[derive(Debug, Clone)]
pub(crate) struct ResultFile {
    pub path: PathBuf,
    pub format: Option<OutputFormat>,
    /// The result of a queued job is outside the sandbox, and need not exist.
    pub is_for_job: bool,
}

/// The first statements, each of whose rows is a problem or a difference.
#[derive(Clone, Copy)]
pub(crate) struct Findings {
    pub statement_count: usize,
    pub is_diff: bool,
    /// Whether a row makes the run fail.
    pub fails: bool,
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
    fn is_read(&self) -> bool {
        let name = self.text.split_whitespace().next().unwrap_or_default();
        self.statement.is_none() && command::canonical_name(name) == ".read"
    }

    fn may_give_rows(&self) -> bool {
        match &self.statement {
            Some(statement) => statement.gives_rows(),
            None => {
                self.is_read()
                    || !command::is_command(self.text) && lexer::split_pipe(self.text).is_none()
            }
        }
    }
}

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
/// and stops.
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
    let mut shell = Shell::new(session.clone(), settings, interrupt);
    shell.has_pager = false;
    shell.has_commands = scripts.iter().any(|script| has_commands(&script.text));
    if !shell.has_commands {
        shell.settings.report.shown_notes = None;
    }
    if batch.discards_results {
        shell.output = Output::Nowhere;
    }
    match shell.run_batch(scripts, batch) {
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
            return batch.tables.iter().try_for_each(|table| self.show_overview(table));
        }
        self.result_file = batch.result_file.take();
        self.control("BEGIN", &batch)?;
        self.run_steps(&steps, &batch)?;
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
                Some(Err(error)) if !self.has_commands => {
                    let is_misspelled = error.has_detail(&Detail::ExpectedStatement);
                    let hint = suggest.filter(|_| is_misspelled).and_then(|suggest| suggest(text));
                    self.settings.report.script.clone_from(&script.file);
                    self.report_sql_error(hint.into_iter().fold(error, Error::hint), text);
                    return None;
                }
                _ => steps.push(step(None)),
            }
        }
        Some(steps)
    }

    fn run_steps(&mut self, steps: &[Step<'_>], batch: &Batch) -> Option<Outcome> {
        let (last, mut file) =
            (steps.iter().rposition(Step::may_give_rows), self.result_file.take());
        if let (None, Some(file @ ResultFile { is_for_job: false, .. })) = (last, &file) {
            let message = format!("no statement returns rows to write to {}", file.path.display());
            let hint = "-o writes the result of the last query; add a query or remove -o";
            return self.fail(Error::usage(message).hint(hint));
        }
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
                Some(file) if step.is_read() => self.result_file = Some(file),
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
            let findings = batch.findings.filter(|it| idx < it.statement_count);
            let role = StatementRole {
                stage_page: batch
                    .stage_page
                    .as_deref()
                    .filter(|_| idx == last.unwrap_or(steps.len() - 1)),
                is_hidden: hides_counts && statement.gives_count(),
                is_diff: findings.is_some_and(|it| it.is_diff),
            };
            let fails = findings.is_some_and(|it| it.fails);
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
                Err(Failure::Error(error)) => {
                    self.report_sql_error(error, step.text);
                    return None;
                }
            }
        }
        Some(Outcome::Continue)
    }
}
