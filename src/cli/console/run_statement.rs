//! Statement execution for the console: runs one statement and writes its result to stdout, a
//! pager, a file or a command.

use std::cell::RefCell;
use std::io::{self, IsTerminal, Write};
use std::path::Path;
use std::time::{Duration, Instant};

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use swath_common::error::{Error, ErrorCode, ErrorKind, Result};
use swath_common::notes::{NoteKind, Notes};
use swath_common::terminal::{LINE_BREAK_AND_TAB, escape_control};
use swath_common::units::{format_counted, quote_literal};
use swath_engine::{
    Answer, AnswerKind, AnswerStream, Handle, OutcomeKind, Params, Session, Statement,
};
use swath_output::{
    FileOptions, OutputFile, OutputFormat, RowWriter, Table, TableOptions, TableStyle,
};
use swath_storage::object_store::shown;
use swath_storage::sandbox::Sandbox;

use super::agent::{self, Preview};
use super::chart::{self, Chart, Request};
use super::diff_counts::DiffCounts;
use super::explain_html::render_stage_page;
use super::findings::Findings;
use super::interrupt::Interrupt;
use super::last_result::LastResult;
use super::pager::{Paged, Screen};
use super::pipe::Pipe;
use super::progress::{Bar, ProgressForm};
use super::report::{Report, summary_object};
use super::terminal_writer::TerminalWriter;

/// The options for running one statement.
pub(crate) struct StatementRunner<'a> {
    pub session: &'a Session,
    pub params: &'a Params,
    pub outcome: OutcomeKind,
    pub destination: Destination<'a>,
    /// Tells, once a write has run, whether the file for its count must stay as it is.
    pub keeps_file: Option<&'a dyn Fn() -> bool>,
    /// The requested output format. By default it depends on the destination.
    pub format: Option<OutputFormat>,
    pub table: TableOptions,
    /// The output file of `--explain-html`.
    pub stage_page: Option<&'a Path>,
    /// Where the shell retains the rows for later commands.
    pub last_result: Option<&'a RefCell<LastResult>>,
    /// Whether the rows are those of `diff`, and get a note that counts them.
    pub is_diff: bool,
    /// Whether the rows are those of `check`, which a terminal gets as sentences.
    pub is_check: bool,
    /// Whether the user is at the prompt, and can type `.last`.
    pub is_interactive: bool,
}

/// Where a result is written.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Destination<'a> {
    /// To stdout, as it is produced.
    Stdout,
    /// It is discarded.
    Nowhere,
    /// To a terminal, in full: through a pager if it does not fit.
    Screen(Screen),
    /// To a file, atomically.
    File(&'a Path),
    /// Like `File`, for the result file of a scheduler's job, which is outside the sandbox.
    JobResult(&'a Path),
    /// To the end of a file.
    Append(&'a Path),
    /// To a command that is started for this result.
    Command(&'a str),
    /// To a running command that receives several results.
    Pipe(&'a Pipe),
}

/// The summary of a successful statement.
#[derive(Debug)]
pub(crate) struct RunSummary {
    /// Whether the statement returned a result.
    pub has_result: bool,
    pub row_count: u64,
    pub notes: Notes,
    /// The time until the last row. Time spent in a pager does not count.
    pub elapsed: Duration,
    /// What `--agent` prints of the result.
    preview: Option<Preview>,
}

/// Why a statement did not complete.
#[derive(Debug)]
pub(crate) enum Failure {
    /// An error to show.
    Error(Error),
    /// The reader has closed the pipe, which is not an error.
    ClosedPipe,
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Failure::Error(error)
    }
}

impl StatementRunner<'_> {
    /// Runs the statement, writes its result, and reports its notes and summary.
    ///
    /// # Errors
    /// When it fails; an output file is then as it was before.
    pub(crate) fn run(
        &self,
        statement: &Statement,
        report: &Report,
        interrupt: &Interrupt,
    ) -> Result<RunSummary, Failure> {
        let started = Instant::now();
        let handle = interrupt.start();
        // A command that reads the result may be using the terminal, as a pager does.
        let may_share_terminal =
            matches!(self.destination, Destination::Command(_) | Destination::Pipe(_));
        let progress = match report.progress {
            ProgressForm::Bar if may_share_terminal => ProgressForm::Off,
            form => form,
        };
        if let (Some(width), Destination::Stdout | Destination::Screen(_)) =
            (self.table.width, self.destination)
        {
            handle.set_text_width(width);
        }
        if let Destination::File(path) | Destination::Append(path) = self.destination {
            handle.set_output_file(path, self.shows_rows_at_end(report));
        }
        let table =
            TableOptions { thread_count: self.session.thread_count(), ..self.table.clone() };
        let result = StatementRunner { table, ..*self }
            .execute(statement, &handle, progress, started, report);
        interrupt.end();
        if let (Err(_), Some(last_result)) = (&result, self.last_result) {
            last_result.borrow_mut().discard_incomplete();
        }
        let ran = result?;
        if let Some(last_result) = self.last_result {
            last_result.borrow_mut().finish();
        }
        if let Some(path) = self.stage_page {
            match handle.stages() {
                Some(stages) => {
                    let page = render_stage_page(&statement.to_string(), &stages);
                    self.session.output(path)?.publish_bytes(page.as_bytes())?;
                }
                // Only a warning, because the statement has already taken effect.
                None => report.warn(
                    "--explain-html: no file was written because the statement has no stages",
                ),
            }
        }
        match report.agent_limit_bytes {
            Some(limit_bytes) => {
                let summary = summary_object(&ran.notes, ran.row_count, ran.elapsed);
                agent::print_statement(ran.preview.as_ref(), summary, limit_bytes)
                    .map_err(write_failure)?;
            }
            None => {
                let written = self.describe_write(&ran);
                report.statement(&ran.notes, ran.row_count, ran.elapsed, written.as_deref());
            }
        }
        Ok(ran)
    }

    /// What a terminal shows instead of a count, or of rows that went to a file.
    fn describe_write(&self, ran: &RunSummary) -> Option<String> {
        match (self.outcome, self.destination) {
            _ if !io::stdout().is_terminal() => None,
            (OutcomeKind::Write, _) => ran.notes.outcome(),
            (OutcomeKind::Rows, Destination::File(path) | Destination::Append(path)) => {
                let target = quote_literal(&shown(&path.to_string_lossy()));
                Some(format!("wrote {} to {target}", format_counted(ran.row_count, "row")))
            }
            _ => None,
        }
    }

    fn execute(
        &self,
        statement: &Statement,
        handle: &Handle,
        progress: ProgressForm,
        started: Instant,
        report: &Report,
    ) -> Result<RunSummary, Failure> {
        let mut bar = Bar::start(progress, handle);
        let mut answer = self.session.run(statement, self.params, handle)?;
        if self.keeps_file.is_some_and(|keeps_file| keeps_file()) {
            let table = self.table.clone();
            let runner = StatementRunner { destination: Destination::Nowhere, table, ..*self };
            return runner.deliver(answer, bar, started, report);
        }
        loop {
            let restart = answer.restart();
            match self.deliver(answer, bar, started, report) {
                Err(Failure::Error(error)) if self.shows_rows_at_end(report) => {
                    bar = Bar::start(progress, handle);
                    answer = restart.after(error)?;
                }
                done => return done,
            }
        }
    }

    /// Whether nobody sees a row unless the statement succeeds, so that it can start again.
    fn shows_rows_at_end(&self, report: &Report) -> bool {
        match self.destination {
            Destination::Nowhere => true,
            Destination::File(path) | Destination::JobResult(path) => OutputFile::is_atomic(path),
            Destination::Stdout => {
                report.agent_limit_bytes.is_some()
                    || io::stdout().is_terminal() && self.preview_style().is_some()
            }
            _ => false,
        }
    }

    fn deliver(
        &self,
        answer: AnswerStream,
        bar: Bar,
        started: Instant,
        report: &Report,
    ) -> Result<RunSummary, Failure> {
        let is_shown = match self.destination {
            Destination::Stdout => io::stdout().is_terminal(),
            Destination::Screen(_) => true,
            Destination::Nowhere
            | Destination::File(_)
            | Destination::JobResult(_)
            | Destination::Append(_) => false,
            Destination::Command(_) | Destination::Pipe(_) => false,
        };
        let notes = answer.notes().clone();
        let timed = |row_count| (row_count, started.elapsed());
        let has_result = answer.kind() != AnswerKind::Done;
        let is_previewed = has_result && matches!(self.destination, Destination::Stdout);
        let preview_limit = report.agent_limit_bytes.filter(|_| is_previewed);
        let mut preview = preview_limit.map(|limit_bytes| Preview::new(&answer, limit_bytes));
        if let Some(last_result) = self.last_result
            && !matches!(answer.kind(), AnswerKind::Done | AnswerKind::Text)
        {
            last_result.borrow_mut().start(&answer);
        }
        let (row_count, elapsed) = match answer.kind() {
            _ if let Some(preview) = &mut preview => {
                timed(self.write_rows(Box::new(preview), answer, OutputFormat::Jsonl)?)
            }
            AnswerKind::Done => {
                answer.collect_all()?;
                timed(0)
            }
            AnswerKind::Text => {
                let answer = answer.collect_all()?;
                let row_count = answer.row_count() as u64;
                if let Destination::File(path)
                | Destination::JobResult(path)
                | Destination::Append(path) = self.destination
                {
                    notes.check_fatal()?;
                    self.text_to_file(&answer, path)?;
                    timed(row_count)
                } else {
                    bar.hide();
                    let text = answer.to_string();
                    let text = escape_control(&text, LINE_BREAK_AND_TAB);
                    self.with_output(|mut out| {
                        let written = out.write_all(text.as_bytes()).and_then(|()| out.flush());
                        written.map_err(write_failure).map(|()| timed(row_count))
                    })?
                }
            }
            _ => match self.destination {
                Destination::File(path) | Destination::JobResult(path) => {
                    timed(self.to_file(answer, path)?)
                }
                Destination::Append(path) => timed(self.append_to_file(answer, path)?),
                Destination::Stdout if is_shown && let Some(style) = self.preview_style() => {
                    timed(self.to_terminal(answer, style, &bar)?)
                }
                _ => self.with_output(|out| {
                    let resumes = matches!(self.destination, Destination::Stdout);
                    let out = if is_shown { Box::new(bar.beside(out, resumes)) } else { out };
                    let done = self.to_output(answer, out).map(timed);
                    bar.hide();
                    done
                })?,
            },
        };
        notes.check_fatal()?;
        Ok(RunSummary { has_result, row_count, notes, elapsed, preview })
    }

    /// Runs `work` with a writer for a destination that is not a file.
    fn with_output<T>(
        &self,
        work: impl FnOnce(Box<dyn Write + Send + '_>) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        match self.destination {
            Destination::Command(line) => {
                let pipe = Pipe::open(line, self.session.sandbox())?;
                let result = work(pipe.stdin());
                match (&result, pipe.close()) {
                    // A closed pipe is harmless, unless the command failed.
                    (Ok(_) | Err(Failure::ClosedPipe), Err(error)) => Err(error.into()),
                    _ => result,
                }
            }
            Destination::Pipe(pipe) => work(pipe.stdin()),
            Destination::Screen(screen) => {
                let format = self.format.unwrap_or(OutputFormat::Table);
                let mut paged = Paged::for_rows(screen, format, &self.table);
                let result = work(Box::new(&mut paged))?;
                paged.finish().map_err(write_failure)?;
                Ok(result)
            }
            Destination::Nowhere => work(Box::new(io::sink())),
            Destination::Stdout
            | Destination::File(_)
            | Destination::JobResult(_)
            | Destination::Append(_) => work(Box::new(io::stdout())),
        }
    }

    fn to_output(
        &self,
        answer: AnswerStream,
        out: Box<dyn Write + Send + '_>,
    ) -> Result<u64, Failure> {
        // Another program needs plain rows, not a drawn table.
        let plain = match self.destination {
            Destination::Command(_) | Destination::Pipe(_) => OutputFormat::Tsv,
            _ => OutputFormat::Table,
        };
        let format = self.format.unwrap_or(plain);
        let is_terminal = match self.destination {
            Destination::Nowhere | Destination::Command(_) | Destination::Pipe(_) => false,
            _ => io::stdout().is_terminal(),
        };
        if format.is_binary() && is_terminal {
            return Err(Error::usage(format!("cannot write {} to a terminal", format.name()))
                .hint("use -o FILE, or redirect stdout")
                .into());
        }
        let out = if is_terminal { for_terminal(out, format) } else { out };
        let schema = std::sync::Arc::clone(answer.schema());
        let table = match self.destination {
            Destination::Command(_) | Destination::Pipe(_) => self.untruncated_table(),
            Destination::Screen(_) => self.table.without_limits(),
            _ => self.table.clone(),
        };
        let writer = if format == OutputFormat::Parquet {
            format.file_writer(out, &answer.schema_for(format), &answer.file_options())
        } else {
            format.writer(out, &schema, &table, false)
        };
        self.write_rows(writer.map_err(write_failure)?, answer, format)
    }

    fn file_options(&self) -> FileOptions {
        FileOptions {
            row_group_len_bytes: Some(self.session.row_group_len_max_bytes()),
            thread_count: self.table.thread_count,
            ..FileOptions::default()
        }
    }

    fn output(&self, path: &Path, format: OutputFormat) -> Result<OutputFile> {
        let file = match self.destination {
            Destination::JobResult(_) => {
                OutputFile::create(path, self.session.objects(), &Sandbox::default())
            }
            // A binary file holds only one result.
            Destination::Append(_) if !format.is_binary() => {
                OutputFile::open_for_append(path, self.session.objects(), self.session.sandbox())
            }
            _ => self.session.output(path),
        }?;
        file.configure_compression(format, &self.file_options())?;
        Ok(file)
    }

    /// The table options for a file or a pipe: no colors and no truncation.
    fn untruncated_table(&self) -> TableOptions {
        TableOptions { color: false, ..self.table.without_limits() }
    }

    /// Writes a text result unchanged if the file's format can hold it, and otherwise as one row
    /// per line.
    fn text_to_file(&self, answer: &Answer, path: &Path) -> Result<()> {
        let text = answer.to_string();
        let format = self.format.map_or_else(|| OutputFormat::from_path(path), Ok)?;
        let is_verbatim = match format {
            OutputFormat::Table | OutputFormat::Markdown => true,
            OutputFormat::Json => text.starts_with('{'),
            _ => false,
        };
        let file = self.output(path, format)?;
        let mut out = open_output(&file);
        let written = match is_verbatim {
            true => out.write_all(text.as_bytes()),
            false => {
                let table = self.untruncated_table();
                write_rows(out, answer.schema(), answer.batches(), format, &table, true)
            }
        };
        written.map_err(|error| Error::cannot_write(path, &error))?;
        file.check(format, answer.row_count() as u64)?;
        file.publish()
    }

    fn to_file(&self, answer: AnswerStream, path: &Path) -> Result<u64, Failure> {
        if self.format.is_none()
            && let Some(image_format) = chart::ImageFormat::from_path(path)
        {
            return Ok(self.draw(answer, image_format, path)?);
        }
        let format = match self.format {
            Some(format) => format,
            None => OutputFormat::from_path(path)?,
        };
        let file = self.output(path, format)?;
        let schema = std::sync::Arc::clone(answer.schema());
        let table = self.untruncated_table();
        let fail = |error: io::Error| Failure::Error(Error::cannot_write(path, &error));
        let out = open_output(&file);
        let writer = if format == OutputFormat::Parquet {
            format.file_writer(out, &answer.schema_for(format), &answer.file_options())
        } else {
            format.writer(out, &schema, &table, true)
        };
        let row_count = match self.write_rows(writer.map_err(fail)?, answer, format) {
            Err(Failure::ClosedPipe) => {
                return Err(fail(io::ErrorKind::BrokenPipe.into()));
            }
            result => result?,
        };
        file.check(format, row_count)?;
        file.publish()?;
        Ok(row_count)
    }

    /// The style of the table, if the result is one with a limit on its rows.
    fn preview_style(&self) -> Option<TableStyle> {
        match self.format {
            _ if self.table.rows_max == usize::MAX => None,
            None | Some(OutputFormat::Table) => Some(TableStyle::Light),
            Some(OutputFormat::Box) => Some(TableStyle::Box),
            Some(_) => None,
        }
    }

    /// Prints a table that fits the terminal. Whether `.last` can show the rest is known only after
    /// the last row.
    fn to_terminal(
        &self,
        answer: AnswerStream,
        style: TableStyle,
        bar: &Bar,
    ) -> Result<u64, Failure> {
        let mut table = Table::new(answer.schema(), TableOptions { style, ..self.table.clone() });
        let mut findings = (self.is_check && self.format.is_none()).then(Findings::default);
        let writer: Box<dyn RowWriter> = match &mut findings {
            Some(findings) => Box::new(findings),
            None => Box::new(&mut table),
        };
        let row_count = self.write_rows(writer, answer, OutputFormat::Table)?;
        bar.hide();
        if self.is_interactive {
            let is_kept = self.last_result.is_some_and(|kept| kept.borrow().rows().is_ok());
            table.options.hint = Some(if is_kept {
                "Type .last to page through all."
            } else {
                "To see all, end the query with | less -S"
            });
        }
        let text = findings.map_or_else(|| table.to_string(), |it| it.format(&table.options));
        let mut out = io::stdout().lock();
        write!(out, "{text}").and_then(|()| out.flush()).map_err(write_failure)?;
        Ok(row_count)
    }

    /// Appends a result to a file in a text format.
    fn append_to_file(&self, answer: AnswerStream, path: &Path) -> Result<u64, Failure> {
        let format = match self.format.map_or_else(|| OutputFormat::from_path(path), Ok) {
            Ok(format) if !format.is_binary() => format,
            _ => return self.to_file(answer, path),
        };
        let fail = |error: io::Error| Failure::Error(Error::cannot_write(path, &error));
        let file = self.output(path, format)?;
        let schema = std::sync::Arc::clone(answer.schema());
        let out = Box::new(io::BufWriter::new(open_output(&file)));
        let writer = format.writer(out, &schema, &self.untruncated_table(), true).map_err(fail)?;
        let row_count = self.write_rows(writer, answer, format)?;
        file.publish()?;
        Ok(row_count)
    }

    /// Renders the result as a chart in a file, and returns its row count.
    fn draw(
        &self,
        answer: AnswerStream,
        image_format: chart::ImageFormat,
        path: &Path,
    ) -> Result<u64> {
        let notes = answer.notes().clone();
        let answer = answer.collect_all()?;
        if let Some(last_result) = self.last_result {
            answer.batches().iter().for_each(|batch| last_result.borrow_mut().push(batch));
        }
        notes.check_fatal()?;
        let chart = Chart::from_result(answer.schema(), answer.batches(), &Request::default())?;
        if let Some(note) = chart.write(image_format, self.session.output(path)?)? {
            // The image is already published, so the note must not fail the statement.
            notes.set_fatal(false);
            notes.add(NoteKind::Lost, note);
        }
        Ok(answer.row_count() as u64)
    }

    fn write_rows(
        &self,
        mut writer: Box<dyn RowWriter + '_>,
        mut answer: AnswerStream,
        format: OutputFormat,
    ) -> Result<u64, Failure> {
        let notes = answer.notes().clone();
        let mut row_count = 0;
        let mut counts = self.is_diff.then(DiffCounts::default);
        while let Some(batch) = answer.next() {
            let batch = batch?;
            counts.iter_mut().try_for_each(|counts| counts.add(&batch))?;
            row_count += batch.num_rows() as u64;
            if let Some(loss) = format.describe_loss(&batch) {
                notes.add(NoteKind::Lost, loss);
            }
            if let Some(last_result) = self.last_result {
                last_result.borrow_mut().push(&batch);
            }
            let batch = answer.to_stored(batch, format)?;
            writer.write(&batch).map_err(write_failure)?;
        }
        if let Some(counts) = counts {
            notes.add(NoteKind::Compared, counts.to_string());
        }
        notes.check_fatal()?;
        writer.finish().map_err(write_failure)?;
        Ok(row_count)
    }
}

/// Runs one statement of our own, and returns its rows. It shows progress and can be cancelled.
///
/// # Errors
/// When the statement fails.
pub(crate) fn query_with_progress(
    session: &Session,
    sql: &str,
    report: &Report,
    interrupt: &Interrupt,
) -> Result<Answer> {
    query_with_notes(session, sql, report, interrupt).map(|(answer, _)| answer)
}

/// Like [`query_with_progress`], with the notes and their tags.
///
/// # Errors
/// When the statement fails.
pub(crate) fn query_with_notes(
    session: &Session,
    sql: &str,
    report: &Report,
    interrupt: &Interrupt,
) -> Result<(Answer, Notes)> {
    let statement = session.parse(sql)?.remove(0);
    let handle = interrupt.start();
    let _bar = Bar::start(report.progress, &handle);
    let answer = session.run(&statement, &Params::new(), &handle).and_then(|stream| {
        let notes = stream.notes().clone();
        Ok((stream.collect_all()?, notes))
    });
    interrupt.end();
    answer
}

/// Data formats write strings unchanged. The others escape control characters themselves.
fn for_terminal<'a>(
    out: Box<dyn Write + Send + 'a>,
    format: OutputFormat,
) -> Box<dyn Write + Send + 'a> {
    if format.is_data() { Box::new(TerminalWriter::new(out)) } else { out }
}

/// The writer for the content of a file, which may be a terminal, such as `/dev/stdout`.
pub(super) fn open_output(file: &OutputFile) -> Box<dyn Write + Send> {
    match file.direct_file().is_some_and(IsTerminal::is_terminal) {
        true => Box::new(TerminalWriter::new(file.handle())),
        false => Box::new(file.handle()),
    }
}

/// Shows text, through a pager if it does not fit on the screen.
///
/// # Errors
/// When stdout cannot be written to.
pub(crate) fn show_text(text: &str, screen: Option<Screen>) -> Result<()> {
    let written = match screen {
        Some(screen) => {
            let mut paged = Paged::new(screen, true);
            paged.write_all(text.as_bytes()).and_then(|()| paged.finish())
        }
        None => io::stdout().write_all(text.as_bytes()),
    };
    ignore_closed_pipe(written)
}

/// Shows rows that are in memory, through a pager if they do not fit on the screen.
///
/// # Errors
/// When stdout cannot be written to.
pub(crate) fn show_rows(
    schema: &SchemaRef,
    batches: &[RecordBatch],
    format: OutputFormat,
    table: &TableOptions,
    screen: Option<Screen>,
) -> Result<()> {
    let write = |out: Box<dyn Write + Send + '_>| {
        let out = if io::stdout().is_terminal() { for_terminal(out, format) } else { out };
        write_rows(out, schema, batches, format, table, false)
    };
    let written = match screen {
        Some(screen) if !format.is_binary() => {
            let mut paged = Paged::for_rows(screen, format, table);
            write(Box::new(&mut paged)).and_then(|()| paged.finish())
        }
        _ => write(Box::new(io::stdout())),
    };
    ignore_closed_pipe(written)
}

/// Maps a write error, and ignores it if the reader has closed the pipe.
fn ignore_closed_pipe(written: io::Result<()>) -> Result<()> {
    match written.map_err(write_failure) {
        Err(Failure::Error(error)) => Err(error),
        Ok(()) | Err(Failure::ClosedPipe) => Ok(()),
    }
}

fn write_rows(
    out: Box<dyn Write + Send + '_>,
    schema: &SchemaRef,
    batches: &[RecordBatch],
    format: OutputFormat,
    table: &TableOptions,
    seekable: bool,
) -> io::Result<()> {
    let mut writer = format.writer(out, schema, table, seekable)?;
    batches.iter().try_for_each(|batch| writer.write(batch))?;
    writer.finish()
}

fn write_failure(error: io::Error) -> Failure {
    let mut cause: Option<&(dyn std::error::Error + 'static)> = Some(&error);
    while let Some(current) = cause {
        if current
            .downcast_ref::<io::Error>()
            .is_some_and(|error| error.kind() == io::ErrorKind::BrokenPipe)
        {
            return Failure::ClosedPipe;
        }
        cause = match current.downcast_ref::<io::Error>().and_then(io::Error::get_ref) {
            Some(inner) => Some(inner),
            None => current.source(),
        };
    }
    if let Some(inner_error) = error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()) {
        return Failure::Error(inner_error.clone());
    }
    Failure::Error(
        Error::new(ErrorKind::Data, format!("cannot write the result: {error}"))
            .with_code(ErrorCode::IoError),
    )
}
