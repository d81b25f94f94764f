//! `--agent`: each statement as one line of JSON on stdout, with a limited size.
//!
//! Invariant: the line is valid JSON, has only complete values, and says if any are missing.
//!
//! Types are named more exactly than in DESCRIBE (JSON, UUID and ENUM), repeated column names are
//! numbered, and JSON values are embedded. A statement without a result, or whose rows go to a
//! file, has no `columns`, `data` or `truncated`.

use std::io::{self, IsTerminal, Write};
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use serde_json::{Value, json};
use swath_engine::AnswerStream;
use swath_output::{OutputFormat, RowWriter, TableOptions, with_unique_names};

use super::terminal_writer::TerminalWriter;

/// Rows are encoded in slices of this size, so that few are encoded after the limit is reached.
const SLICE_ROWS: usize = 64;
/// An error may be this long even if the limit is lower, so that an ordinary one is complete.
const ERROR_MIN_BYTES: usize = 1000;

/// The columns and the first rows of a result.
#[derive(Debug)]
pub(super) struct Preview {
    schema: SchemaRef,
    budget: Budget,
    columns: Vec<String>,
    rows: Vec<String>,
}

/// The bytes that are left for the elements of JSON arrays.
#[derive(Debug)]
struct Budget {
    remaining_bytes: usize,
    is_exceeded: bool,
}

impl Budget {
    fn new(limit_bytes: usize) -> Self {
        Budget { remaining_bytes: limit_bytes, is_exceeded: false }
    }

    /// Whether an element and its comma fit. After one that does not, none does, so there is no gap.
    fn admit(&mut self, element: &str) -> bool {
        self.is_exceeded |= element.len() >= self.remaining_bytes;
        if !self.is_exceeded {
            self.remaining_bytes -= element.len() + 1;
        }
        !self.is_exceeded
    }
}

impl Preview {
    pub(super) fn new(result: &AnswerStream, limit_bytes: usize) -> Self {
        let (named, mut budget) = (with_unique_names(result.schema()), Budget::new(limit_bytes));
        let types = named.fields().iter().zip(result.type_names());
        let columns =
            types.map(|(field, name)| json!({"name": field.name(), "type": name}).to_string());
        let columns = columns.take_while(|column| budget.admit(column)).collect();
        Preview { schema: Arc::clone(result.schema()), budget, columns, rows: Vec::new() }
    }
}

impl RowWriter for &mut Preview {
    fn write(&mut self, batch: &RecordBatch) -> io::Result<()> {
        for start in (0..batch.num_rows()).step_by(SLICE_ROWS) {
            if self.budget.is_exceeded {
                break;
            }
            let (mut lines, options) = (Vec::new(), TableOptions::default());
            let mut writer =
                OutputFormat::Jsonl.writer(Box::new(&mut lines), &self.schema, &options, false)?;
            writer.write(&batch.slice(start, SLICE_ROWS.min(batch.num_rows() - start)))?;
            writer.finish()?;
            let Preview { budget, rows, .. } = &mut **self;
            let lines = String::from_utf8_lossy(&lines);
            rows.extend(lines.lines().take_while(|row| budget.admit(row)).map(str::to_string));
        }
        Ok(())
    }

    fn finish(self: Box<Self>) -> io::Result<()> {
        Ok(())
    }
}

/// Prints a statement. `summary` is its object of `--notes json`.
pub(super) fn print_statement(
    preview: Option<&Preview>,
    mut summary: Value,
    limit_bytes: usize,
) -> io::Result<()> {
    if let Some(notes) = summary["notes"].as_array_mut() {
        let (total, mut budget) = (notes.len(), Budget::new(limit_bytes));
        notes.retain(|note| budget.admit(&note.to_string()));
        let omitted = total - notes.len();
        if omitted > 0 {
            summary["notes_omitted"] = omitted.into();
        }
    }
    let summary = summary.to_string();
    match preview {
        None => print_line(&summary),
        // The rows are not parsed into a `Value`, which would round large numbers.
        Some(Preview { columns, rows, budget, .. }) => print_line(&format!(
            r#"{{"columns":[{}],"data":[{}],"truncated":{},{}"#,
            columns.join(","),
            rows.join(","),
            budget.is_exceeded,
            &summary[1..]
        )),
    }
}

/// Limits the size of an error object of `--notes json`. Its message may quote a value of any
/// length, and loses its middle, because the cause can be at either end.
pub(super) fn truncate_error(error: &mut Value, limit_bytes: usize) {
    let mut budget = Budget::new(limit_bytes.max(ERROR_MIN_BYTES));
    if !budget.admit(&error["error"].to_string()) {
        let message = error["error"].as_str().unwrap_or_default();
        // JSON needs up to six bytes for a control character.
        let len = budget.remaining_bytes / 6 / 2;
        let start = &message[..message.floor_char_boundary(len)];
        let end = &message[message.ceil_char_boundary(message.len().saturating_sub(len))..];
        error["error"] = format!("{start} ... {end}").into();
    }
    if let Some(hints) = error["hints"].as_array_mut() {
        hints.retain(|hint| budget.admit(&hint.to_string()));
    }
    if budget.is_exceeded {
        error["truncated"] = true.into();
    }
}

/// Collects what COPY writes to stdout, and prints it as one line at the end.
pub(super) struct Text {
    bytes: Vec<u8>,
    limit_bytes: usize,
}

impl Text {
    pub(super) fn new(limit_bytes: usize) -> Self {
        Text { bytes: Vec::new(), limit_bytes }
    }
}

impl Write for Text {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.bytes.len() <= self.limit_bytes {
            self.bytes.extend_from_slice(bytes);
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Drop for Text {
    fn drop(&mut self) {
        print_text(&String::from_utf8_lossy(&self.bytes), self.limit_bytes);
    }
}

/// Prints output that is not a result.
pub(super) fn print_text(text: &str, limit_bytes: usize) {
    let shown = &text[..text.floor_char_boundary(limit_bytes)];
    let _ = print_line(&json!({"text": shown, "truncated": shown != text}).to_string());
}

pub(super) fn print_line(line: &str) -> io::Result<()> {
    let mut out: Box<dyn Write> = match io::stdout().is_terminal() {
        true => Box::new(TerminalWriter::new(io::stdout())),
        false => Box::new(io::stdout()),
    };
    writeln!(out, "{line}")?;
    out.flush()
}
