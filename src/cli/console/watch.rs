//! Watch mode: shows the result of a query, and a new result whenever its files change.

use std::io::{IsTerminal, Write};
use std::time::{Duration, Instant};

use swath_common::error::{Error, ErrorCode, ErrorKind, Result};
use swath_common::notes::{Note, NoteKind};
use swath_common::terminal::{LINE_BREAK_AND_TAB, escape_control};
use swath_engine::{Answer, Handle, Session};
use swath_output::{OutputFormat, Table, TableOptions};

use super::platform::terminal::wait_for_closed_stdout;
use super::{Interrupt, Screen, Settings, message};

/// The screen lines below the table and its notes: an empty one, the time and the cursor.
const RESERVED_LINES: usize = 3;

/// Watches until Ctrl-C, or until stdout is closed. A terminal gets a table that is redrawn, and a
/// pipe one JSON object per result.
///
/// # Errors
/// When the format is binary, or the statement fails.
pub(crate) fn watch(
    session: &Session,
    sql: &str,
    interval: Duration,
    settings: &Settings,
    interrupt: &Interrupt,
) -> Result<()> {
    if let Some(format) = settings.format.filter(|format| format.is_binary()) {
        let message = format!("cannot watch a query in the binary format {}", format.name());
        return Err(Error::usage(message).hint("use a text format, such as csv or jsonl"));
    }
    let handle = interrupt.start();
    if !std::io::stdout().is_terminal() {
        cancel_when_stdout_closes(&handle);
    }
    let answers = session.watch(sql, &settings.params, interval, &handle);
    let result = answers.and_then(|answers| show_results(answers, settings));
    interrupt.end();
    result
}

/// Cancels the statement once the reader closes stdout, even while there is nothing to write.
fn cancel_when_stdout_closes(handle: &Handle) {
    let handle = handle.clone();
    let wait = move || wait_for_closed_stdout().map(|()| handle.cancel());
    let _ = std::thread::Builder::new().name("reader".into()).spawn(wait);
}

fn show_results(answers: impl Iterator<Item = Result<Answer>>, settings: &Settings) -> Result<()> {
    let is_drawn = std::io::stdout().is_terminal() && settings.format.is_none();
    let mut started = Instant::now();
    for answer in answers {
        let answer = match answer {
            Err(error) if error.kind() == ErrorKind::Data => {
                settings.report.error(&error, None);
                settings.report.warn("waiting for the files to change; press Ctrl-C to stop");
                continue;
            }
            answer => answer?,
        };
        let mut notes = answer.notes().to_vec();
        let text = if is_drawn {
            render_table(&answer, settings)
        } else {
            render_formatted(&answer, &mut notes, settings)?
        };
        let mut out = std::io::stdout().lock();
        if out.write_all(text.as_bytes()).and_then(|()| out.flush()).is_err() {
            return Ok(());
        }
        drop(out);
        // The drawn table and the JSON object contain their notes.
        if settings.format.is_some_and(|format| format != OutputFormat::Json) {
            settings.report.show_notes(&notes);
        }
        settings.report.time(started.elapsed());
        started = Instant::now();
    }
    Ok(())
}

/// Renders a table that replaces the previous one on the screen.
fn render_table(answer: &Answer, settings: &Settings) -> String {
    let notes = answer.notes().iter().filter(|_| !settings.report.hides_notes);
    let screen = Screen::from_terminal();
    let width = screen.map(|screen| screen.width);
    let wrap = |note: &Note| message::wrap("note:", &escape_control(&note.message, &[]), width);
    let notes: String = notes.map(|note| format!("note: {}\n", wrap(note))).collect();
    // Limit the rows to the screen: lines that scroll away cannot be redrawn.
    let reserved = notes.lines().count() + RESERVED_LINES;
    let height = screen.map(|screen| screen.height.saturating_sub(reserved));
    let options = TableOptions { height, hint: None, ..settings.table.clone() };
    let table = Table::format_batches(answer.schema(), answer.batches(), &options);
    let now = chrono::DateTime::<chrono::Utc>::from(std::time::SystemTime::now());
    let now = now.format("%H:%M:%S");
    let clear = if super::pager::is_dumb() { "\n" } else { "\x1b[H\x1b[2J" };
    format!("{clear}{table}\n{notes}updated at {now} UTC; press Ctrl-C to stop\n")
}

/// Renders a result in the requested format. JSON, the default, is one object with rows and notes.
/// What the format loses is added to `notes`.
fn render_formatted(answer: &Answer, notes: &mut Vec<Note>, settings: &Settings) -> Result<String> {
    let format = settings.format.unwrap_or(OutputFormat::Json);
    let loss = answer.batches().iter().find_map(|batch| format.describe_loss(batch));
    notes.extend(loss.map(|loss| Note { kind: NoteKind::Lost, message: loss.to_string() }));
    let mut bytes = Vec::new();
    let fail = |error: std::io::Error| {
        Error::data(format!("cannot write the result: {error}")).with_code(ErrorCode::IoError)
    };
    {
        let schema = answer.schema();
        let mut writer =
            format.writer(Box::new(&mut bytes), schema, &settings.table, false).map_err(fail)?;
        for batch in answer.batches() {
            writer.write(batch).map_err(fail)?;
        }
        writer.finish().map_err(fail)?;
    }
    let text = String::from_utf8_lossy(&bytes).into_owned();
    let text = match std::io::stdout().is_terminal() && format.is_data() {
        true => escape_control(&text, LINE_BREAK_AND_TAB).into_owned(),
        false => text,
    };
    if format != OutputFormat::Json {
        return Ok(text);
    }
    let notes: Vec<&str> = notes.iter().map(|note| note.message.as_str()).collect();
    let notes = serde_json::Value::from(notes);
    Ok(format!("{{\"rows\":{},\"notes\":{notes}}}\n", text.trim_end()))
}
