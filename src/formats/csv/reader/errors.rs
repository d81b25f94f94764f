//! CSV read errors: their messages, hints and positions (file, line and column).
//!
//! A line number requires counting the newlines before this reader's byte range, so it is computed
//! only when an error or a note needs it.

use swath_common::error::{
    Detail, Error, ErrorCode, ErrorKind, Place, ReadHint, Suits, TypeMismatch,
};
use swath_common::units::{format_bytes, format_count, format_counted};

use super::CsvReader;
use super::table_end::TrailingLines;
use crate::csv::decode::{ColumnSpec, ValueIssue};
use crate::csv::sniff::findings::has_escaped_quote;
use crate::csv::tokenizer::{FIELDS_MAX, Field, Malformed};
use crate::text::encoding::encoding_hint;

impl CsvReader {
    /// The 1-based line number of a position in the buffer.
    pub(super) fn line_number(&self, position: usize) -> u64 {
        *self.input.lines_before + self.lines_before_buffer + self.newlines_before(position) + 1
    }

    /// The line and column of byte `at` of the record that starts at `record` in the buffer.
    pub(super) fn locate(&self, record: usize, at: usize) -> Place {
        let text = &self.buffer[record..(record + at).min(self.filled)];
        let line_start =
            memchr::memrchr(self.input.dialect.newline, text).map_or(0, |found| found + 1);
        Place::File {
            path: self.input.name.clone(),
            line: Some(self.line_number(record + at)),
            column: Some((at - line_start) as u64 + 1),
        }
    }

    pub(super) fn value_error(
        &self,
        issue: ValueIssue,
        spec: &ColumnSpec,
        field: Field,
        text: &str,
    ) -> Error {
        let place = self.locate(self.position, field.start);
        let (name, file) = (&spec.name, &self.input.name);
        if issue == ValueIssue::NotUtf8 {
            return Error::data(format!("column `{name}` contains invalid UTF-8: {text:?}"))
                .with_code(ErrorCode::BadFileFormat)
                .at(place)
                .with_detail(Detail::UnprovenDialect(self.request.dataset))
                .read_hint(encoding_hint("read_csv", file))
                .hint("if the rest of the file is UTF-8, skip such rows: on_error => 'reject'");
        }
        let wanted = spec.type_name();
        let error =
            Error::data(format!("cannot read `{name}` as {wanted}: found {:?}", shorten(text)))
                .at(place);
        let error = spec.mark_mismatch(error, text);
        let error = spec.add_mismatch_hints(error, "read_csv", file, text);
        if spec.guessed {
            error.with_mismatch(TypeMismatch {
                dataset: self.request.dataset,
                column: name.clone(),
                text: text.to_string(),
            })
        } else {
            error
        }
    }

    /// The error for a record with more or fewer fields than the header.
    pub(super) fn width_error(&self) -> Error {
        let (found, width) = (self.fields.len(), self.input.width);
        let at = self.fields.get(width).map_or(0, |field| field.start);
        let error = Error::data(format!(
            "row has {}, but the header has {width}",
            format_counted(found as u64, "field")
        ))
        .with_code(ErrorCode::BadFileFormat)
        .at(self.locate(self.position, at));
        let error = self.mark_unproven_escape(error);
        let file = &self.input.name;
        let for_all = |purpose: &str, name: &str, value: &str| {
            ReadHint::new(purpose, "read_csv", file, Suits::AllFiles).with(name, value)
        };
        let skip = |purpose: &str, count: usize| file_hint(purpose, file).with("skip", count);
        let skip_rest =
            |purpose: &str, count: usize| file_hint(purpose, file).with("skip_footer", count);
        let line = self.line_number(self.position);
        let is_comment = self.buffer[self.position..self.filled].starts_with(b"#");
        let delimiter = self.input.dialect.delimiter_text().unwrap_or_default();
        let quoting = format!("values that contain '{delimiter}' must be quoted");
        let shape = &self.input.shape;
        let is_before = |count: &usize| line <= *count as u64 + 1;
        let wider_rows = shape.wider_rows.filter(|count| found > width || is_before(count));
        if let Some(count) = wider_rows.or(shape.later_header.filter(is_before)) {
            // Skipping the rows of another width would skip the whole table.
            let error =
                error.read_hint(skip(&format!("if the table starts in line {}", count + 1), count));
            return if found > width && count == 1 { error.hint(quoting) } else { error };
        }
        let rest = self.find_table_end();
        if let Some(TrailingLines { line_count, header_line: Some(header) }) = rest {
            // Padding its rows would mix the two tables.
            let purpose = format!("another table starts in line {header}; to read the first");
            return error
                .read_hint(skip_rest(&purpose, line_count))
                .read_hint(skip("to read the other", header as usize - 1));
        }
        let hint = if is_comment && self.has_hash_rows() {
            for_all("to skip the lines that are not rows", "ragged", "'reject'")
        } else if is_comment {
            for_all("to skip comment lines", "comment", "'#'")
        } else if found < width {
            for_all("to pad short rows with NULL", "ragged", "'pad'")
        } else {
            for_all(&format!("{quoting}; to skip such rows"), "ragged", "'reject'")
        };
        let skip_hint = if line == 1 || line == 2 && (found > width || found == 1) {
            Some(skip("if line 1 is a title", 1))
        } else {
            rest.map(|rest| skip_rest("if this is a footer", rest.line_count))
        };
        skip_hint.into_iter().chain([hint]).fold(error, Error::read_hint)
    }

    pub(super) fn malformed_error(&self, malformed: Malformed) -> Error {
        let file = &self.input.name;
        let error = match malformed {
            Malformed::TooWide => return too_wide(file).at(self.locate(self.position, 0)),
            Malformed::UnclosedQuote(at) => {
                Error::data("unterminated quoted field").at(self.locate(self.position, at))
            }
            Malformed::TextAfterQuote(at) => {
                let error = Error::data("unexpected character after a closing quote")
                    .at(self.locate(self.position, at));
                match self.buffer[self.position + at..self.filled] {
                    [delimiter @ (b',' | b';' | b'|'), b'"', ..] => error.read_hint(
                        file_hint("if this is the delimiter", file)
                            .with("delim", format!("'{}'", char::from(delimiter))),
                    ),
                    _ => error,
                }
            }
        };
        self.mark_unproven_escape(error)
            .with_code(ErrorCode::BadFileFormat)
            .read_hint(quote_hint(file))
    }

    /// A record with `\"` in it may be malformed only because the sample had no such escape.
    fn mark_unproven_escape(&self, error: Error) -> Error {
        if self.input.dialect.escape.is_none()
            && has_escaped_quote(&self.buffer[self.position..self.filled])
        {
            return error.with_detail(Detail::UnprovenDialect(self.request.dataset));
        }
        error
    }

    pub(super) fn too_long_error(&self) -> Error {
        too_long(&self.input.name, self.input.record_len_max_bytes)
            .at(self.locate(self.position, 0))
    }
}

fn file_hint(purpose: &str, file: &str) -> ReadHint {
    ReadHint::new(purpose, "read_csv", file, Suits::OneFile)
}

pub(crate) fn quote_hint(file: &str) -> ReadHint {
    file_hint("if quotes are ordinary characters in this file", file).with("quote", "''")
}

/// The error for a record that exceeds the maximum length, without a position.
pub(crate) fn too_long(name: &str, len_max_bytes: usize) -> Error {
    let len_max = format_bytes(len_max_bytes as u64);
    let longer = ReadHint::new("to allow longer records", "read_csv", name, Suits::AllFiles);
    Error::new(ErrorKind::Limit, format!("record exceeds the maximum size of {len_max}"))
        .hint("check for a missing quote")
        .read_hint(quote_hint(name))
        .read_hint(longer.with("max_line_size", 1_000_000_000))
}

/// The error for [`Malformed::TooWide`], without a position.
pub(crate) fn too_wide(file_name: &str) -> Error {
    Error::data(format!("record has more than {} fields", format_count(FIELDS_MAX as u64)))
        .with_code(ErrorCode::BadFileFormat)
        .read_hint(file_hint("if the file uses another delimiter", file_name).with("delim", "';'"))
}

pub(crate) fn shorten(text: &str) -> String {
    const SHOWN_CHARS_MAX: usize = 60;
    if text.chars().count() <= SHOWN_CHARS_MAX {
        return text.to_string();
    }
    text.chars().take(SHOWN_CHARS_MAX).chain(['…']).collect()
}
