//! Quoted fields that may have swallowed rows. In a file without quoting, a field that starts with a
//! quote and a later one that ends with one make valid CSV, of which each line still has the width of
//! the table.

use std::ops::Range;

use swath_common::notes::NoteKind;

use super::CsvReader;

/// Text with line breaks has commas too, so it takes this many of them in the right places.
const COMMAS_MIN: usize = 6;

/// So many records with line breaks in ordinary text show that a file quotes its fields.
const QUOTED_TEXTS_MAX: usize = 100;

impl CsvReader {
    /// Whether the records that the scanner accepts still need the check, which is a second pass.
    pub(super) fn may_swallow_rows(&self) -> bool {
        self.quoted_text_count < QUOTED_TEXTS_MAX
    }

    /// Warns if each line of the record at this range of the buffer would be a row.
    pub(super) fn report_swallowed_rows(&mut self, record: Range<usize>) {
        let dialect = &self.input.dialect;
        let Some(delimiter) = dialect.delimiter else { return };
        let text = &self.buffer[record.clone()];
        let text = text.strip_suffix(&[dialect.newline]).unwrap_or(text);
        if memchr::memchr(dialect.newline, text).is_none() {
            return;
        }
        let mut lines = text.split(|byte| *byte == dialect.newline);
        let is_row =
            |line: &[u8]| memchr::memchr_iter(delimiter, line).count() + 1 == self.input.width;
        if self.input.width < 2 || !lines.all(is_row) {
            self.quoted_text_count += 1;
            return;
        }
        let count = memchr::memchr_iter(dialect.newline, text).count();
        if delimiter == b',' && count * (self.input.width - 1) < COMMAS_MIN {
            return;
        }
        // A later `count(*)` must read the file, and repeat the note.
        self.zones = None;
        let event = "read lines that look like rows as part of a quoted field";
        let first = || {
            let line = self.line_number(record.start) + 1;
            format!("line {line}; if quotes are ordinary characters: quote => ''")
        };
        self.request.notes.tally_in_file(
            NoteKind::Dialect,
            &self.input.name,
            event,
            count as u64,
            first,
        );
    }
}
