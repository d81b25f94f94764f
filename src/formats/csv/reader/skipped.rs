//! Lines that are not rows: applies the shape of a file while it is read.
//!
//! Invariant: a range in which the reader skips a line is not recorded in the zone map, so a later
//! `count(*)` reads it again and repeats the note.

use super::CsvReader;
use crate::common::error::{Error, ErrorCode, Result};
use crate::common::notes::NoteKind;
use crate::formats::csv::shape::footer::Tail;
use crate::formats::csv::shape::{Excerpt, trim_line_ending};
use crate::formats::csv::sniff::directives::field_list;

/// A malformed row may be a footer if at most this many lines are left.
const FOOTER_LINES_MAX: usize = 10;

impl CsvReader {
    /// Whether the row filter skips the record at `position`, which is then counted in a note.
    pub(super) fn skip_by_filter(&mut self, record_len: usize) -> bool {
        let record = &self.buffer[self.position..self.position + record_len];
        let cell = |idx| self.tokenizer.text_at(record, &self.fields, idx);
        let Some(skipped) = self.input.shape.filter.classify(record, cell) else { return false };
        if let Some(ranges) = &mut self.ranges {
            ranges.spoil();
        }
        let subject = format!("{}: skipped {}", self.input.name, skipped.describe());
        self.request.notes.tally(NoteKind::Dialect, &subject, 1, || {
            format!("line {}; to keep every row: skip_footer => 0", self.line_of(self.position))
        });
        true
    }

    /// At the end of the input, makes the bytes that were held back readable, up to the footer.
    pub(super) fn release_tail(&mut self) -> Result<()> {
        let text = &self.buffer[self.filled..self.filled + self.held_len];
        let (input, dialect) = (&self.input, &self.input.dialect);
        let is_complete = self.buffer_start + self.filled as u64 == input.start;
        let filter = &input.shape.filter;
        let tail = Tail { text, is_complete, dialect, width: input.width, filter };
        let ending = tail.resolve(input.shape.footer, &input.name)?;
        let first_line = ending.has_notes().then(|| self.line_of(self.filled));
        let excerpt =
            Excerpt { file_name: &input.name, text, newline: dialect.newline, first_line };
        for note in ending.notes(&excerpt) {
            self.request.notes.add_file_note(&note);
        }
        let footer = ending.to_footer(&excerpt, self.buffer_start + self.filled as u64);
        if let Some(ranges) = self.ranges.as_mut().filter(|_| ending.has_notes()) {
            ranges.spoil();
        }
        self.filled += ending.footer.unwrap_or(self.held_len);
        self.held_len = 0;
        self.input.shape.footer = footer;
        Ok(())
    }

    /// The value of `skip_footer` that skips the record at `position`, if it looks like a footer.
    pub(super) fn count_footer_lines(&self) -> Option<usize> {
        let rest = trim_line_ending(&self.buffer[self.position..self.filled]);
        let first = self.fields.first().and_then(|field| rest.get(field.start..field.end))?;
        let is_near_end = self.at_end || self.filled < self.buffer.len();
        let count = memchr::memchr_iter(self.input.dialect.newline, rest).count() + 1;
        let has_words = first.iter().any(u8::is_ascii_alphabetic)
            && (self.fields.len() == 1 || first.contains(&b' '));
        let skipped_count = self.input.shape.footer.line_count()?;
        let is_footer =
            is_near_end && has_words && count <= FOOTER_LINES_MAX && !self.has_later_row(rest);
        is_footer.then_some(count + skipped_count)
    }

    /// Whether a line after the first has enough fields for a row, which `skip_footer` would lose.
    fn has_later_row(&self, text: &[u8]) -> bool {
        let dialect = &self.input.dialect;
        let Some(delimiter) = dialect.delimiter else { return false };
        let mut later = text.split(|byte| *byte == dialect.newline).skip(1);
        later.any(|line| memchr::memchr_iter(delimiter, line).count() + 1 >= self.input.width)
    }

    /// Refuses a `#Fields:` comment that changes the columns in the middle of a log.
    pub(super) fn check_field_list(&self, comment: &[u8]) -> Result<()> {
        match (&self.input.shape.field_list, field_list(comment)) {
            (Some(first), Some(list)) if first != list => Err(Error::data(
                "the log changes its columns: this #Fields line differs from the first",
            )
            .with_code(ErrorCode::BadFileFormat)
            .at(self.place(self.position, 0))
            .hint("split the file before this line, and read the parts together")),
            _ => Ok(()),
        }
    }
}
