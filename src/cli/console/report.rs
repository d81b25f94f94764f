//! Diagnostics on stderr: errors, notes, the summary line and timings.

use std::collections::BTreeSet;
use std::io::{IsTerminal, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use swath_common::error::Error;
use swath_common::notes::{Note, NoteKind, Notes};
use swath_common::terminal::{LINE_BREAK_AND_TAB, escape_control};
use swath_common::units::{format_bytes, format_count, format_counted, format_seconds};

use super::agent;
use super::debug_build::take_reminder;
use super::pager::terminal_width;
use super::progress::ProgressForm;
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
        let message = printable(error.message());
        match SourceSnippet::from_place(
            error.place(),
            sql,
            self.script.as_deref().unwrap_or("statement"),
        ) {
            Some(snippet) => {
                let width = std::io::stderr().is_terminal().then(terminal_width).flatten();
                say!("{}", snippet.draw(&message, self.color, width));
            }
            None => {
                say!("{} {}", self.paint("1;31", "error:"), message);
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
            say!("{} {}", self.paint("1;36", "hint:"), printable(hint));
        }
    }

    /// Prints the output of a dot-command. With `--agent` it is a JSON object like all other output.
    pub(crate) fn print(&self, text: &str) {
        let Some(limit_bytes) = self.agent_limit_bytes else { return super::print_line(text) };
        let shown = &text[..text.floor_char_boundary(limit_bytes)];
        self.print_json(&serde_json::json!({"text": shown, "truncated": shown != text}));
    }

    /// Shows a warning of the program itself.
    pub(crate) fn warn(&self, message: &str) {
        if self.json {
            self.print_json(&serde_json::json!({"warning": message}));
        } else if !self.hides_notes {
            say!("{} {}", self.paint("33", "note:"), printable(message));
        }
    }

    /// Shows the notes, the summary and the time of one statement.
    pub(crate) fn statement(&self, notes: &Notes, row_count: u64, elapsed: Duration) {
        if self.json {
            self.print_json(&summary_object(notes, row_count, elapsed));
            return;
        }
        self.show_notes(&notes.list());
        if let Some(outcome) = notes.outcome().filter(|_| self.logs_outcomes && !self.hides_notes) {
            say!("{}", escape_control(&outcome, &[]));
        }
        if self.summary
            && let Some(summary) = summary(notes, elapsed)
        {
            say!("{}", self.paint("2", &summary));
        }
        self.time(elapsed);
        if self.summary
            && !self.hides_notes
            && let Some(reminder) = take_reminder(elapsed)
        {
            say!("{}", self.paint("2", reminder));
        }
    }

    /// Shows the notes that the settings do not hide.
    pub(super) fn show_notes(&self, notes: &[Note]) {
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
        use NoteKind::{Lost, NotKept, NotWritten, RanHere, Rejected, Replaced, Trace, Verified};
        matches!(
            note.kind,
            Rejected | Verified | RanHere | NotWritten | Lost | NotKept | Trace | Replaced
        ) || self.shown_notes.as_ref().is_none_or(|shown| shown.lock().insert(note.clone()))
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

    fn paint(&self, code: &str, text: &str) -> String {
        if self.color { format!("\x1b[{code}m{text}\x1b[0m") } else { text.to_string() }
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
    // There is no summary if no files were to be read, as for DESCRIBE.
    let is_idle = read == 0 && load(&counts.files_reused) == 0;
    if total == 0 || (is_idle && load(&counts.partitions_total) == 0) {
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
