//! Lines that are not rows: applies the shape of a file while it is read.
//!
//! Invariant: a zone in which the reader skips a line is not recorded in the zone map, so a later
//! `count(*)` reads it again and repeats the note.

use swath_common::error::{Error, ErrorCode, Result};
use swath_common::notes::NoteKind;

use super::CsvReader;
use crate::csv::shape::row_filter::Skipped;
use crate::csv::sniff::comments::count_delimiters;
use crate::csv::sniff::directives::field_list;

impl CsvReader {
    /// Whether the row filter skips the record at `position`, which is then counted in a note.
    pub(super) fn skip_by_filter(&mut self, record_len: usize) -> bool {
        let record = &self.buffer[self.position..self.position + record_len];
        let skipped = self.input.shape.filter.classify(record, self.offset(), self.fields.len());
        let Some(skipped) = skipped else { return false };
        if let Some(zones) = &mut self.zones {
            zones.discard_zone();
        }
        // The zone is discarded even so, because the file may also be read without its dataset.
        if skipped == Skipped::Empty && self.input.shape.keeps_empty_rows {
            return false;
        }
        let (name, subject) = (&self.input.name, skipped.subject());
        let order = Some((name.clone(), self.offset(), 0));
        self.request.notes.tally_in_order(NoteKind::Dialect, subject, 1, order, || {
            skipped.describe_first(name, self.line_number(self.position), record)
        });
        true
    }

    /// Whether a line that starts with a detected comment character is a row and not a comment.
    pub(super) fn is_row(&self, text: &[u8]) -> bool {
        let end = memchr::memchr(self.input.dialect.newline, text);
        let end = end.or(self.at_end.then_some(text.len()));
        self.input.shape.filter.checks_comments()
            && end.is_some_and(|end| self.has_row_fields(&text[..end]))
    }

    /// Whether a line that starts with `#` has the fields of a row.
    fn has_row_fields(&self, line: &[u8]) -> bool {
        let width = self.input.width;
        match self.input.dialect.delimiter {
            Some(delimiter) if delimiter != b' ' && width > 1 => {
                count_delimiters(line, delimiter) + 1 == width
            }
            _ => {
                width == 1
                    && line.get(1).is_some_and(u8::is_ascii_alphanumeric)
                    && !line.contains(&b' ')
            }
        }
    }

    /// Whether the buffer has a row that `comment => '#'` would lose.
    pub(super) fn has_hash_rows(&self) -> bool {
        let mut lines =
            self.buffer[..self.filled].split(|byte| *byte == self.input.dialect.newline);
        lines.any(|line| line.starts_with(b"#") && self.has_row_fields(line))
    }

    /// Rejects a `#Fields:` comment that changes the columns in the middle of a log.
    pub(super) fn check_field_list(&self, comment: &[u8]) -> Result<()> {
        match (&self.input.shape.field_list, field_list(comment)) {
            (Some(first), Some(list)) if first != list => Err(Error::data(
                "the log changes its columns: this #Fields line differs from the first",
            )
            .with_code(ErrorCode::BadFileFormat)
            .at(self.locate(self.position, 0))
            .hint("split the file before this line, and read the parts together")),
            _ => Ok(()),
        }
    }
}
