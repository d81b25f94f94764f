//! CSV and TSV writer: NULL is an empty field and an empty string is `""`, so both round-trip.

use std::borrow::Cow;
use std::io::{self, Write};

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;

use super::format::{FileOptions, RowWriter};
use super::value::{Values, names};

/// Writes delimited text with a header.
pub(super) struct CsvWriter<W> {
    out: W,
    delimiter: u8,
    /// What stands for NULL.
    null_text: String,
    escapes_formulas: bool,
    line: Vec<u8>,
}

impl<W: Write> CsvWriter<W> {
    pub(super) fn new(
        out: W,
        delimiter: u8,
        schema: &SchemaRef,
        options: &FileOptions,
    ) -> io::Result<Self> {
        let delimiter = options.delimiter.unwrap_or(delimiter);
        let (null_text, escapes_formulas) = (options.null_text.clone(), options.escapes_formulas);
        let mut new = CsvWriter { out, delimiter, null_text, escapes_formulas, line: Vec::new() };
        if !options.no_header {
            for (idx, name) in names(schema).into_iter().enumerate() {
                if idx > 0 {
                    new.line.push(delimiter);
                }
                let name = if escapes_formulas { escape_formula(name) } else { name.into() };
                push_field(&mut new.line, &name, delimiter);
            }
            new.line.push(b'\n');
            new.out.write_all(&new.line)?;
        }
        Ok(new)
    }
}

/// Puts an apostrophe before a string that a spreadsheet would evaluate.
fn escape_formula(text: &str) -> Cow<'_, str> {
    match text.trim_start().starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠']) {
        true => format!("'{text}").into(),
        false => text.into(),
    }
}

fn push_field(line: &mut Vec<u8>, text: &str, delimiter: u8) {
    let special = |byte: u8| byte == delimiter || matches!(byte, b'"' | b'\n' | b'\r');
    let edge_blank = text.starts_with(' ') || text.ends_with(' ');
    // Unquoted, these would be read as NULL or as a comment.
    let is_marker = text.is_empty() || text == "\\N" || text.starts_with('#');
    if !is_marker && !edge_blank && !text.bytes().any(special) {
        line.extend_from_slice(text.as_bytes());
        return;
    }
    line.push(b'"');
    for byte in text.bytes() {
        if byte == b'"' {
            line.push(b'"');
        }
        line.push(byte);
    }
    line.push(b'"');
}

impl<W: Write + Send> RowWriter for CsvWriter<W> {
    fn write(&mut self, batch: &RecordBatch) -> io::Result<()> {
        let columns = Values::of(batch)?;
        for row in 0..batch.num_rows() {
            self.line.clear();
            for (idx, column) in columns.iter().enumerate() {
                if idx > 0 {
                    self.line.push(self.delimiter);
                }
                match column.get(row)? {
                    // A text that is the same as that of NULL is told from it by its quotes.
                    Some(text) if *text == *self.null_text => {
                        self.line.push(b'"');
                        self.line.extend_from_slice(text.replace('"', "\"\"").as_bytes());
                        self.line.push(b'"');
                    }
                    Some(text)
                        if self.escapes_formulas && !batch.column(idx).data_type().is_numeric() =>
                    {
                        push_field(&mut self.line, &escape_formula(&text), self.delimiter);
                    }
                    Some(text) => push_field(&mut self.line, &text, self.delimiter),
                    // An empty line would be no row.
                    None if columns.len() == 1 && self.null_text.is_empty() => {
                        self.line.extend_from_slice(b"\"\"");
                    }
                    None => self.line.extend_from_slice(self.null_text.as_bytes()),
                }
            }
            self.line.push(b'\n');
            self.out.write_all(&self.line)?;
        }
        Ok(())
    }

    fn finish(mut self: Box<Self>) -> io::Result<()> {
        self.out.flush()
    }
}
