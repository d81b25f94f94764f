//! CSV and TSV writer: NULL is an empty field and an empty string is `""`, so both round-trip.

use std::io::{self, Write};

use datafusion::arrow::array::{Array, ArrayRef, AsArray, RecordBatch, StringViewArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, SchemaRef};

use super::format::{FileOptions, RowWriter};
use super::parallel_encoder::ParallelEncoder;
use super::scalar_text::{Scalars, TimestampStyle};
use super::value::{Values, names};

/// The characters in the text of numbers, dates, timestamps and booleans, besides alphanumerics.
const SCALAR_PUNCTUATION: &[u8] = b"+-.: ";

/// Writes delimited text with a header.
pub(super) struct CsvWriter<W> {
    out: W,
    encoder: ParallelEncoder,
}

impl<W: Write> CsvWriter<W> {
    pub(super) fn new(
        mut out: W,
        delimiter: u8,
        schema: &SchemaRef,
        options: &FileOptions,
    ) -> io::Result<Self> {
        let dialect = Dialect {
            delimiter: options.delimiter.unwrap_or(delimiter),
            null_text: options.null_text.clone(),
            escapes_formulas: options.escapes_formulas,
        };
        if !options.no_header {
            out.write_all(&dialect.header(schema))?;
        }
        let encode = move |batch: &RecordBatch, out: &mut Vec<u8>| dialect.write_rows(batch, out);
        Ok(CsvWriter { out, encoder: ParallelEncoder::new(options.thread_count, encode) })
    }
}

impl<W: Write + Send> RowWriter for CsvWriter<W> {
    fn write(&mut self, batch: &RecordBatch) -> io::Result<()> {
        self.encoder.push(batch, &mut |text| self.out.write_all(text))
    }

    fn finish(mut self: Box<Self>) -> io::Result<()> {
        let CsvWriter { out, encoder } = &mut *self;
        encoder.finish(&mut |text| out.write_all(text))?;
        out.flush()
    }
}

#[derive(Clone)]
struct Dialect {
    delimiter: u8,
    null_text: String,
    escapes_formulas: bool,
}

/// One column of a batch.
struct Column<'a> {
    values: Values<'a>,
    fast: Option<FastColumn>,
    is_numeric: bool,
}

/// The values of a column that can be written without formatting each into a `String`.
enum FastColumn {
    /// Values that never need quotes.
    Scalars(Scalars, ArrayRef),
    Strings(StringViewArray),
}

impl Dialect {
    fn header(&self, schema: &SchemaRef) -> Vec<u8> {
        // A name that equals the text of NULL needs no quotes.
        let dialect = Dialect { null_text: String::new(), ..self.clone() };
        let mut line = Vec::new();
        for (idx, name) in names(schema).into_iter().enumerate() {
            line.extend((idx > 0).then_some(self.delimiter));
            dialect.write_field(name, false, &mut line);
        }
        line.push(b'\n');
        line
    }

    fn column<'a>(&self, array: &'a ArrayRef) -> io::Result<Column<'a>> {
        let needs_no_quotes = !self.delimiter.is_ascii_alphanumeric()
            && !SCALAR_PUNCTUATION.contains(&self.delimiter)
            && matches!(self.null_text.as_str(), "" | "NULL" | "NA" | "\\N");
        let fast = if array.data_type().is_string() {
            let strings = cast(array, &DataType::Utf8View).map_err(io::Error::other)?;
            Some(FastColumn::Strings(strings.as_string_view().clone()))
        } else {
            let scalars = Scalars::new(array, TimestampStyle::Sql).filter(|_| needs_no_quotes);
            scalars.map(|scalars| FastColumn::Scalars(scalars, array.clone()))
        };
        Ok(Column { values: Values::new(array)?, fast, is_numeric: array.data_type().is_numeric() })
    }

    fn write_rows(&self, batch: &RecordBatch, out: &mut Vec<u8>) -> io::Result<()> {
        let columns = batch.columns().iter().map(|array| self.column(array));
        let columns = columns.collect::<io::Result<Vec<_>>>()?;
        // An empty line would not be a row.
        let is_blank = columns.len() == 1 && self.null_text.is_empty();
        let null = if is_blank { b"\"\"" } else { self.null_text.as_bytes() };
        for row in 0..batch.num_rows() {
            for (idx, column) in columns.iter().enumerate() {
                if idx > 0 {
                    out.push(self.delimiter);
                }
                match &column.fast {
                    Some(FastColumn::Strings(strings)) if strings.is_valid(row) => {
                        self.write_field(strings.value(row), false, out);
                    }
                    Some(FastColumn::Scalars(scalars, array))
                        if array.is_valid(row) && scalars.write(row, out) => {}
                    _ => match column.values.get(row)? {
                        Some(text) => self.write_field(&text, column.is_numeric, out),
                        None => out.extend_from_slice(null),
                    },
                }
            }
            out.push(b'\n');
        }
        Ok(())
    }

    #[inline]
    fn write_field(&self, text: &str, is_numeric: bool, out: &mut Vec<u8>) {
        let is_escaped = self.escapes_formulas && !is_numeric && is_formula(text);
        let is_quoted = self.needs_quotes(text.as_bytes());
        if !is_escaped && !is_quoted {
            return out.extend_from_slice(text.as_bytes());
        }
        let is_quoted = is_quoted || self.delimiter == b'\'';
        out.extend(is_quoted.then_some(b'"'));
        out.extend(is_escaped.then_some(b'\''));
        for part in text.as_bytes().split_inclusive(|byte| *byte == b'"') {
            out.extend_from_slice(part);
            out.extend(part.ends_with(b"\"").then_some(b'"'));
        }
        out.extend(is_quoted.then_some(b'"'));
    }

    #[inline]
    fn needs_quotes(&self, text: &[u8]) -> bool {
        // Without branches, so that the loop is vectorized.
        let is_special = |byte: u8| {
            (byte == self.delimiter) | (byte == b'"') | (byte == b'\n') | (byte == b'\r')
        };
        // Unquoted, these would be trimmed, or read as NULL or as a comment.
        matches!(text, [] | [b' ' | b'#', ..] | [.., b' '] | b"\\N")
            || text == self.null_text.as_bytes()
            || text.iter().fold(false, |found, byte| found | is_special(*byte))
    }
}

/// Whether a spreadsheet would evaluate a string.
fn is_formula(text: &str) -> bool {
    text.trim_start().starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠'])
}
