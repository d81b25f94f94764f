//! CSV and TSV writer: NULL is an empty field and an empty string is `""`, so both round-trip.

use std::io::{self, Write};
use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, RecordBatch, StringViewArray};
use datafusion::arrow::buffer::NullBuffer;
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Schema, SchemaRef};
use swath_common::error::{Error, ErrorCode};
use swath_common::string_view::INLINE_LEN_MAX;
use swath_common::units::BOM;
use swath_common::values::display::digits::append_prefix;
use swath_common::values::display::scalar_text::{Scalars, TimestampStyle};
use swath_common::values::display::{Values, names};
use swath_formats::csv::shape::quoting::is_lost_without_quotes;
use swath_formats::csv::sniff::may_be_value;

use super::csv_header_check::{HeaderCheck, Headers};
use super::csv_marks::{Mark, Marker, Marks, is_scalar, is_typed};
use super::csv_short_result::ShortResult;
use super::parallel_encoder::ParallelEncoder;
use crate::format::{FileOptions, RowWriter};

/// The characters in the text of numbers, dates, timestamps and booleans, besides alphanumerics.
const SCALAR_PUNCTUATION: &[u8] = b"+-.: ";

/// Writes delimited text with a header.
pub(crate) struct CsvWriter<W> {
    out: ShortResult<HeaderCheck<W>>,
    encoder: ParallelEncoder,
    dialect: Dialect,
    /// Finds the rows that a reader of the file might skip.
    marker: Option<Marker>,
    /// The last row without and with a mark, until the next batch decides between them.
    undecided: Option<(Vec<u8>, Vec<u8>)>,
}

impl<W: Write> CsvWriter<W> {
    /// Quotes the rows that the reader would skip, unless there is no header: scripts ask for that
    /// to get bare values.
    pub(crate) fn new(
        out: W,
        delimiter: u8,
        schema: &SchemaRef,
        options: &FileOptions,
    ) -> io::Result<Self> {
        CsvWriter::start(out, delimiter, schema, options, false)
    }

    /// Always quotes such rows, and also the names that would be read back as values.
    pub(crate) fn for_file(
        out: W,
        delimiter: u8,
        schema: &SchemaRef,
        options: &FileOptions,
    ) -> io::Result<Self> {
        CsvWriter::start(out, delimiter, schema, options, true)
    }

    fn start(
        mut out: W,
        delimiter: u8,
        schema: &SchemaRef,
        options: &FileOptions,
        is_file: bool,
    ) -> io::Result<Self> {
        let dialect = Dialect {
            delimiter: options.delimiter.unwrap_or(delimiter),
            null_text: options.null_text.clone().unwrap_or_default(),
            escapes_formulas: options.escapes_formulas,
            is_quoted: find_quoted_columns(schema, options)?,
        };
        if options.has_byte_order_mark {
            write!(out, "{BOM}")?;
        }
        let is_marked = |name: &str| is_file && may_be_value(name);
        let header = (!options.no_header).then(|| dialect.header(schema, &is_marked));
        let has_only_strings = !schema.fields().iter().any(|field| is_scalar(field.data_type()));
        let headers =
            header.as_ref().filter(|_| is_file && has_only_strings).map(|plain| Headers {
                plain_len: plain.len(),
                quoted: dialect.header(schema, &|_| true),
                delimiter: dialect.delimiter,
            });
        let marker =
            (is_file || header.is_some()).then(|| Marker::new(dialect.delimiter, options, is_file));
        let (out, column_count) = (HeaderCheck::new(out, headers), schema.fields().len());
        let out =
            ShortResult::new(out, header, column_count, options.has_byte_order_mark, is_file)?;
        let shared = dialect.clone();
        let encode = move |batch: &RecordBatch, out: &mut Vec<u8>| shared.write_rows(batch, out);
        let encoder = ParallelEncoder::new(options.thread_count, encode);
        Ok(CsvWriter { out, encoder, dialect, marker, undecided: None })
    }

    fn write_undecided(&mut self, needs_mark: bool) -> io::Result<()> {
        let Some((plain, marked)) = self.undecided.take() else { return Ok(()) };
        let text = if needs_mark { marked } else { plain };
        let no_rows = RecordBatch::new_empty(Arc::new(Schema::empty()));
        let encode = move |_: &RecordBatch, out: &mut Vec<u8>| out.write_all(&text);
        let CsvWriter { out, encoder, .. } = self;
        encoder.push_with(&no_rows, encode, &mut |text| out.write_marked(text))
    }
}

impl<W: Write + Send> RowWriter for CsvWriter<W> {
    fn write(&mut self, batch: &RecordBatch) -> io::Result<()> {
        let Some(marker) = self.marker.as_mut().filter(|_| batch.num_rows() > 0) else {
            return self.encoder.push(batch, &mut |text| self.out.write_marked(text));
        };
        self.out.add_plain(batch.num_rows(), |text| self.dialect.write_rows(batch, text))?;
        let Marks { rows: marks, is_all_null, is_last_undecided } =
            marker.find_marks(batch, self.out.is_short())?;
        self.write_undecided(is_all_null)?;
        let decided_count = batch.num_rows() - usize::from(is_last_undecided);
        if is_last_undecided {
            let (last, mut plain, mut marked) =
                (batch.slice(decided_count, 1), Vec::new(), Vec::new());
            self.dialect.write_rows(&last, &mut plain)?;
            self.dialect.write_marked(&last, &[Mark::new(0)], &mut marked)?;
            self.undecided = Some((plain, marked));
        }
        let batch = &batch.slice(0, decided_count);
        let CsvWriter { out, encoder, dialect, .. } = self;
        if marks.is_empty() {
            return encoder.push(batch, &mut |text| out.write_marked(text));
        }
        let dialect = dialect.clone();
        let encode =
            move |batch: &RecordBatch, out: &mut Vec<u8>| dialect.write_marked(batch, &marks, out);
        encoder.push_with(batch, encode, &mut |text| out.write_marked(text))
    }

    fn finish(mut self: Box<Self>) -> io::Result<()> {
        self.write_undecided(false)?;
        let CsvWriter { out, encoder, .. } = &mut *self;
        encoder.finish(&mut |text| out.write_marked(text))?;
        out.finish()
    }
}

#[derive(Clone)]
struct Dialect {
    delimiter: u8,
    null_text: String,
    escapes_formulas: bool,
    /// For each column, whether FORCE_QUOTE names it. Empty without that option.
    is_quoted: Arc<[bool]>,
}

fn find_quoted_columns(schema: &SchemaRef, options: &FileOptions) -> io::Result<Arc<[bool]>> {
    let Some(wanted) = &options.quoted_columns else { return Ok(Arc::default()) };
    let names = names(schema);
    let has = |names: &[&str], name: &str| {
        names.iter().any(|it| it.to_lowercase() == name.to_lowercase())
    };
    let wanted = Vec::from_iter(wanted.iter().map(String::as_str));
    if let Some(name) = wanted.iter().find(|name| !has(&names, name)) {
        return Err(Error::sql(format!("FORCE_QUOTE column `{name}` does not exist"))
            .with_code(ErrorCode::UndefinedColumn)
            .hint(format!("available columns: {}", names.join(", ")))
            .into());
    }
    Ok(names.iter().map(|name| wanted.is_empty() || has(&wanted, name)).collect())
}

/// One column of a batch.
struct Column<'a> {
    values: Values<'a>,
    fast: Option<FastColumn>,
    nulls: Option<&'a NullBuffer>,
    is_numeric: bool,
    is_quoted: bool,
}

/// The values of a column that can be written without formatting each into a `String`.
enum FastColumn {
    /// Values that never need quotes.
    Scalars(Scalars),
    /// Strings, and whether each is written as it is.
    Strings(StringViewArray, Vec<bool>),
}

impl Dialect {
    fn header(&self, schema: &SchemaRef, is_marked: &dyn Fn(&str) -> bool) -> Vec<u8> {
        // A name that equals the text of NULL needs no quotes.
        let dialect = Dialect { null_text: String::new(), ..self.clone() };
        let mut line = Vec::new();
        for (idx, name) in names(schema).into_iter().enumerate() {
            line.extend((idx > 0).then_some(self.delimiter));
            let is_quoted = self.is_quoted.get(idx) == Some(&true);
            dialect.write_text(name, false, is_quoted || is_marked(name), &mut line);
        }
        line.push(b'\n');
        line
    }

    fn column<'a>(&self, array: &'a ArrayRef, is_quoted: bool) -> io::Result<Column<'a>> {
        let needs_no_quotes = !self.delimiter.is_ascii_alphanumeric()
            && !SCALAR_PUNCTUATION.contains(&self.delimiter)
            && matches!(self.null_text.as_str(), "" | "NULL" | "NA" | "\\N");
        let fast = if is_quoted {
            None
        } else if array.data_type().is_string() {
            let strings = cast(array, &DataType::Utf8View).map_err(io::Error::other)?;
            let strings = strings.as_string_view();
            // In a loop of its own, the cache misses of scattered strings overlap.
            let is_plain =
                (0..strings.len()).map(|row| strings.is_valid(row) && self.is_plain(strings, row));
            Some(FastColumn::Strings(strings.clone(), is_plain.collect()))
        } else {
            let scalars = Scalars::new(array, TimestampStyle::Sql).filter(|_| needs_no_quotes);
            scalars.map(FastColumn::Scalars)
        };
        let is_numeric = array.data_type().is_numeric();
        Ok(Column {
            values: Values::new(array)?,
            fast,
            nulls: array.nulls(),
            is_numeric,
            is_quoted,
        })
    }

    fn columns<'a>(&self, batch: &'a RecordBatch) -> io::Result<Vec<Column<'a>>> {
        let columns = batch.columns().iter().enumerate();
        columns
            .map(|(idx, array)| self.column(array, self.is_quoted.get(idx) == Some(&true)))
            .collect()
    }

    fn write_rows(&self, batch: &RecordBatch, out: &mut Vec<u8>) -> io::Result<()> {
        self.write_range(&self.columns(batch)?, 0..batch.num_rows(), out)
    }

    /// Writes a batch, with redundant quotes in the marked rows.
    fn write_marked(
        &self,
        batch: &RecordBatch,
        marks: &[Mark],
        out: &mut Vec<u8>,
    ) -> io::Result<()> {
        let columns = self.columns(batch)?;
        let mut start = 0;
        for mark in marks {
            self.write_range(&columns, start..mark.row, out)?;
            start = mark.row + 1;
            for (idx, column) in columns.iter().enumerate() {
                out.extend((idx > 0).then_some(self.delimiter));
                match column.values.get(mark.row)? {
                    Some(text) => {
                        let is_word = !is_scalar(batch.column(idx).data_type()) && !is_typed(&text);
                        let is_marked = if mark.inverted_column == Some(idx) {
                            !column.is_quoted
                        } else {
                            is_word || column.is_quoted || mark.number_column == Some(idx)
                        };
                        self.write_text(&text, column.is_numeric, is_marked, out);
                    }
                    None => {
                        let is_quoted = columns.len() == 1 || mark.null_column == Some(idx);
                        out.extend_from_slice(self.null(is_quoted));
                    }
                }
            }
            out.push(b'\n');
        }
        self.write_range(&columns, start..batch.num_rows(), out)
    }

    fn null(&self, is_quoted: bool) -> &[u8] {
        if is_quoted && self.null_text.is_empty() { b"\"\"" } else { self.null_text.as_bytes() }
    }

    fn write_range(
        &self,
        columns: &[Column<'_>],
        rows: Range<usize>,
        out: &mut Vec<u8>,
    ) -> io::Result<()> {
        // An empty line would not be a row.
        let null = self.null(columns.len() == 1);
        for row in rows {
            for (idx, column) in columns.iter().enumerate() {
                if idx > 0 {
                    out.push(self.delimiter);
                }
                match &column.fast {
                    Some(_) if column.nulls.is_some_and(|nulls| nulls.is_null(row)) => {
                        out.extend_from_slice(null);
                    }
                    Some(FastColumn::Strings(strings, is_plain)) if is_plain[row] => {
                        append_string(strings, row, out);
                    }
                    Some(FastColumn::Strings(strings, _)) => {
                        self.write_text(strings.value(row), false, false, out);
                    }
                    Some(FastColumn::Scalars(scalars)) if scalars.write(row, out) => {}
                    _ => match column.values.get(row)? {
                        Some(text) => {
                            self.write_text(&text, column.is_numeric, column.is_quoted, out)
                        }
                        None => out.extend_from_slice(null),
                    },
                }
            }
            out.push(b'\n');
        }
        Ok(())
    }

    /// Whether a string is sure to need no quotes. It is checked in blocks of a fixed size.
    #[inline]
    fn is_plain(&self, strings: &StringViewArray, row: usize) -> bool {
        let bytes = strings.value(row).as_bytes();
        if self.escapes_formulas || self.is_ambiguous(bytes) {
            false
        } else if bytes.len() <= INLINE_LEN_MAX {
            !self.has_special(&(strings.views()[row] >> 32).to_le_bytes())
        } else if let Some(last) = bytes.last_chunk::<16>() {
            let (blocks, _) = bytes.as_chunks::<16>();
            !self.has_special(last) && !blocks.iter().any(|block| self.has_special(block))
        } else {
            !self.has_special(bytes)
        }
    }

    fn write_text(&self, text: &str, is_numeric: bool, is_marked: bool, out: &mut Vec<u8>) {
        let is_escaped = self.escapes_formulas && !is_numeric && is_formula(text);
        let is_quoted =
            is_marked || self.is_ambiguous(text.as_bytes()) || self.has_special(text.as_bytes());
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

    /// Whether a string would be trimmed without quotes, or read as NULL or as a comment.
    #[inline]
    fn is_ambiguous(&self, text: &[u8]) -> bool {
        is_lost_without_quotes(text) || text == b"\\N" || text == self.null_text.as_bytes()
    }

    /// Whether a string has a delimiter, a quote or a line break.
    #[inline]
    fn has_special(&self, text: &[u8]) -> bool {
        // Without branches, so that the loop is vectorized.
        let is_special = |byte: u8| {
            (byte == self.delimiter) | (byte == b'"') | (byte == b'\n') | (byte == b'\r')
        };
        text.iter().fold(false, |found, byte| found | is_special(*byte))
    }
}

#[inline]
fn append_string(strings: &StringViewArray, row: usize, out: &mut Vec<u8>) {
    let view = strings.views()[row];
    let len = view as u32 as usize;
    if len <= INLINE_LEN_MAX {
        append_prefix((view >> 32).to_le_bytes(), len, out);
    } else {
        out.extend_from_slice(strings.value(row).as_bytes());
    }
}

/// One ASCII character that can separate fields, or `\t` for a tab.
pub fn parse_delimiter(text: &str) -> Option<u8> {
    match text.as_bytes() {
        [byte] if byte.is_ascii() && !b"\"\r\n".contains(byte) => Some(*byte),
        br"\t" => Some(b'\t'),
        _ => None,
    }
}

/// Whether a spreadsheet would evaluate a string.
pub fn is_formula(text: &str) -> bool {
    text.trim_start().starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠'])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_special_byte_is_quoted_at_any_position() {
        let dialect = Dialect {
            delimiter: b',',
            null_text: String::new(),
            escapes_formulas: false,
            is_quoted: Arc::default(),
        };
        for len in 1..40 {
            for at in 0..=len {
                let text: String = (0..len).map(|idx| if idx == at { ',' } else { 'a' }).collect();
                let mut out = Vec::new();
                let column: ArrayRef = Arc::new(StringViewArray::from(vec![text.as_str()]));
                let batch = RecordBatch::try_from_iter([("text", column)]).expect("a batch");
                dialect.write_rows(&batch, &mut out).expect("written");
                assert_eq!(out.pop(), Some(b'\n'));
                let expected = if at < len { format!("\"{text}\"") } else { text };
                assert_eq!(out, expected.as_bytes());
            }
        }
    }
}
