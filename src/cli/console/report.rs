//! Diagnostics on stderr: errors, notes, the summary line and timings.

use std::collections::BTreeSet;
use std::io::{IsTerminal, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use swath_common::error::Error;
use swath_common::notes::{Note, NoteKind, Notes};
use swath_common::platform::files::is_stdout;
use swath_common::terminal::{LINE_BREAK_AND_TAB, escape_control};
use swath_common::units::{format_bytes, format_count, format_counted, format_seconds};
use swath_engine::OpenOutput;
use swath_output::OutputFile;

use super::agent;
use super::debug_build::take_reminder;
use super::message;
use super::pager::terminal_width;
use super::progress::ProgressForm;
use super::run_statement::open_output;
use super::snippet::SourceSnippet;

/// Writes a line to stderr, and ignores errors such as a closed pipe.
macro_rules! say {
    ($($part:tt)*) => {{
        let _ = writeln!(std::io::stderr(), $($part)*);
    }};
}

/// The settings for diagnostics on stderr.
#[derive(Debug, Clone, Default)]
pub(crate) struct Report {
    /// Whether to use colors.
    pub color: bool,
    /// Whether to write notes and errors as JSON objects, one per line.
    pub json: bool,
    /// With `--agent`, the size limit of a result. Notes and errors then go to stdout, as JSON.
    pub agent_limit_bytes: Option<usize>,
    /// Whether to show no notes at all.
    pub hides_notes: bool,
    /// The notes about input files that were already shown, if each is to be shown only once.
    pub shown_notes: Option<Arc<Mutex<BTreeSet<Note>>>>,
    /// Whether to show the summary line.
    pub summary: bool,
    /// Whether to show only the notes that affect the result.
    pub quiet: bool,
    /// Whether to report what each statement did to tables or files.
    pub logs_outcomes: bool,
    /// Whether to show each statement's time.
    pub timer: bool,
    /// How progress is shown.
    pub progress: ProgressForm,
    /// The file that the statements come from.
    pub script: Option<String>,
}

impl Report {
    /// Shows an error, with the line of the statement or file that it points to.
    pub(crate) fn error(&self, error: &Error, sql: Option<&str>) {
        if self.json {
            let place = error.place().map(ToString::to_string);
            let mut object = serde_json::json!({
                "error": error.message(),
                "error_code": error.code().name(),
                "place": place,
                "hints": error.hints(),
            });
            if let Some(limit_bytes) = self.agent_limit_bytes {
                agent::truncate_error(&mut object, limit_bytes);
            }
            self.print_json(&object);
            return;
        }
        match SourceSnippet::from_place(
            error.place(),
            sql,
            self.script.as_deref().unwrap_or("statement"),
        ) {
            Some(snippet) => {
                let width = stderr_width();
                // The snippet indents the later lines itself.
                let room = width.map(|width| width.saturating_sub("error: ".len()));
                let message = message::wrap("", &printable(error.message()), room);
                say!("{}", snippet.draw(&message, self.color, width));
            }
            None => {
                self.say_labeled("1;31", "error:", error.message());
                if let Some(place) = error.place() {
                    say!(
                        "  {} {}",
                        self.paint("34", "-->"),
                        escape_control(&place.to_string(), &[])
                    );
                }
            }
        }
        for hint in error.hints() {
            self.say_labeled("1;36", "hint:", hint);
        }
    }

    /// Prints the output of a dot-command. With `--agent` it is a JSON object like all other output.
    pub(crate) fn print(&self, text: &str) {
        match self.agent_limit_bytes {
            Some(limit_bytes) => agent::print_text(text, limit_bytes),
            None => super::print_line(text),
        }
    }

    /// Shows a warning of the program itself.
    pub(crate) fn warn(&self, message: &str) {
        if self.json {
            self.print_json(&serde_json::json!({"warning": message}));
        } else if !self.hides_notes {
            self.say_labeled("33", "note:", message);
        }
    }

    /// Shows the notes, the summary and the time of one statement. `written` says what it wrote, for
    /// a terminal on stdout, and takes the place of the summary.
    pub(crate) fn statement(
        &self,
        notes: &Notes,
        row_count: u64,
        elapsed: Duration,
        written: Option<&str>,
    ) {
        if let Some(written) = written {
            let line = format!("{} in {}", escape_control(written, &[]), format_seconds(elapsed));
            super::print_line(&message::wrap("", &line, terminal_width()));
        }
        if self.json {
            self.print_json(&summary_object(notes, row_count, elapsed));
            return;
        }
        self.show_notes(&notes.list());
        let is_repeated = written.is_some() && std::io::stderr().is_terminal();
        if self.logs_outcomes
            && !self.hides_notes
            && !is_repeated
            && let Some(outcome) = notes.outcome()
        {
            say!("{}", escape_control(&outcome, &[]));
        }
        if self.summary
            && written.is_none()
            && let Some(summary) = summary(notes, elapsed)
        {
            say!("{}", self.paint("2", &message::wrap("", &summary, stderr_width())));
        }
        self.time(elapsed);
        if self.summary
            && !self.hides_notes
            && let Some(reminder) = take_reminder(elapsed)
        {
            say!("{}", self.paint("2", &message::wrap("", reminder, stderr_width())));
        }
    }

    /// Shows the notes that the settings do not hide.
    pub(crate) fn show_notes(&self, notes: &[Note]) {
        for note in notes {
            let is_wanted = self.summary || note.kind.is_about_the_cluster() && !self.quiet;
            if (note.kind.changes_the_answer() || is_wanted)
                && !self.hides_notes
                && self.is_new(note)
            {
                self.warn(&note.message);
            }
        }
    }

    /// Records a note as shown. Notes on what a statement did, or on rows it dropped, always count
    /// as new.
    fn is_new(&self, note: &Note) -> bool {
        use NoteKind::{Lost, NotKept, NotWritten, Rejected, Replaced, Trace};
        note.kind.is_about_the_cluster()
            || matches!(note.kind, Rejected | NotWritten | Lost | NotKept | Trace | Replaced)
            || self.shown_notes.as_ref().is_none_or(|shown| shown.lock().insert(note.clone()))
    }

    /// Shows an elapsed time, if the timer is on.
    pub(crate) fn time(&self, elapsed: Duration) {
        if self.timer {
            say!("Time: {}", format_seconds(elapsed));
        }
    }

    fn print_json(&self, object: &serde_json::Value) {
        match self.agent_limit_bytes {
            Some(_) => drop(agent::print_line(&object.to_string())),
            None => say!("{object}"),
        }
    }

    fn say_labeled(&self, code: &str, label: &str, text: &str) {
        let text = message::wrap(label, &printable(text), stderr_width());
        say!("{} {text}", self.paint(code, label));
    }

    fn paint(&self, code: &str, text: &str) -> String {
        if self.color { format!("\x1b[{code}m{text}\x1b[0m") } else { text.to_string() }
    }
}

impl OpenOutput for Report {
    fn open(&self, file: &OutputFile) -> Box<dyn Write + Send> {
        match self.agent_limit_bytes {
            Some(limit_bytes) if is_stdout(file.target()) => {
                Box::new(agent::Text::new(limit_bytes))
            }
            _ => open_output(file),
        }
    }
}

/// The object of `--notes json` for a statement that succeeded.
pub(super) fn summary_object(
    notes: &Notes,
    row_count: u64,
    elapsed: Duration,
) -> serde_json::Value {
    let mut object = notes.to_json();
    object["rows"] = row_count.into();
    object["seconds"] = elapsed.as_secs_f64().into();
    if let Some(outcome) = notes.outcome() {
        object["outcome"] = outcome.into();
    }
    object
}

fn stderr_width() -> Option<usize> {
    std::io::stderr().is_terminal().then(terminal_width).flatten()
}

/// Messages quote file names, column names and values, which may contain control characters.
fn printable(message: &str) -> std::borrow::Cow<'_, str> {
    escape_control(message, LINE_BREAK_AND_TAB)
}

/// `read 12 of 340 files (1 of 12 partitions), 1,234 rows, 1.20 MB in 0.012 s`
fn summary(notes: &Notes, elapsed: Duration) -> Option<String> {
    let counts = notes.counts();
    let load = |count: &AtomicU64| count.load(Ordering::Relaxed);
    let total = load(&counts.files_total);
    let read = counts.distinct_files_read();
    // There is no summary if no files were to be read, as for DESCRIBE, unless all were pruned.
    let is_idle = read == 0 && load(&counts.files_reused) == 0;
    let is_pruned = counts.distinct_partitions_read() < load(&counts.partitions_total);
    if total == 0 || (is_idle && !is_pruned) {
        return None;
    }
    let partitions = match load(&counts.partitions_total) {
        0 => String::new(),
        total => format!(
            " ({} of {} partitions)",
            format_count(counts.distinct_partitions_read()),
            format_count(total)
        ),
    };
    let reused = match load(&counts.files_reused) {
        0 => String::new(),
        count => format!(", {} from the aggregate cache", format_count(count)),
    };
    let len = match (load(&counts.bytes_read), load(&counts.bytes_in_memory)) {
        (read, 0) => format_bytes(read),
        (0, cached) => format!("{} from memory", format_bytes(cached)),
        (read, cached) => {
            format!("{}, {} from memory", format_bytes(read), format_bytes(cached))
        }
    };
    Some(format!(
        "read {} of {}{partitions}{reused}, {}, {len} in {}",
        format_count(read),
        format_counted(total, "file"),
        format_counted(load(&counts.rows_read), "row"),
        format_seconds(elapsed)
    ))
}
