//! Detects whether a row with the wrong number of fields marks the end of the table, so that its
//! error can suggest `skip_footer` or `skip`.
//!
//! Invariant: a hint never skips later rows without saying that they belong to another table.

use super::CsvReader;
use crate::csv::shape::trim_line_ending;
use crate::csv::sniff::sample::{Record, read_records};
use crate::csv::sniff::votes::has_typed_value;

/// The number of records that are searched for the header of another table.
const TITLE_RECORDS_MAX: usize = 5;

/// The lines from the current record to the end of the file.
pub(super) struct TrailingLines {
    /// The value of `skip_footer` that skips them.
    pub(super) line_count: usize,
    /// The line of the header, if the lines contain another table. Otherwise they are a footer.
    pub(super) header_line: Option<u64>,
}

impl CsvReader {
    /// The value of `skip_footer` that skips the current record and all after it. `None` if no row
    /// comes before it, or if the end of the file is not in the buffer.
    pub(super) fn count_trailing_lines(&self) -> Option<usize> {
        let text = &self.buffer[self.position..self.filled];
        let newline = self.input.dialect.newline;
        let count_newlines = |text: &[u8]| memchr::memchr_iter(newline, text).count();
        match self.input.shape.footer.line_count()? {
            _ if !self.at_end && self.filled == self.buffer.len() => None,
            _ if self.offset() == self.input.start => None,
            0 => Some(count_newlines(trim_line_ending(text)) + 1),
            skipped_count => Some(count_newlines(text) + skipped_count),
        }
    }

    /// Returns `None` if the table may continue, or if its trailing lines cannot be counted.
    pub(super) fn find_table_end(&self) -> Option<TrailingLines> {
        let dialect = &self.input.dialect;
        let text = &self.buffer[self.position..self.filled];
        let line_count = self.count_trailing_lines()?;
        let records = read_records(dialect, text, false, usize::MAX);
        let first = records.first()?;
        let is_separated =
            first.cell(0).trim().is_empty() && first.values.len() == 1 || self.follows_empty_line();
        if let Some(header) = find_header(&records).filter(|_| is_separated) {
            let header_line = Some(self.line_number(self.position + header.start));
            return Some(TrailingLines { line_count, header_line });
        }
        let has_words = first.cell(0).contains(char::is_alphabetic)
            && (first.values.len() == 1 || first.cell(0).contains(' '));
        let malformed = &text[records.last()?.end..];
        let has_later_row = records[1..].iter().any(|row| row.values.len() >= self.input.width)
            || malformed.split(|byte| *byte == dialect.newline).any(|line| self.may_be_row(line));
        let is_footer = has_words || is_separated && first.values.len() < self.input.width;
        (is_footer && !has_later_row).then_some(TrailingLines { line_count, header_line: None })
    }

    /// Whether an empty line comes before the current record, apart from comments.
    fn follows_empty_line(&self) -> bool {
        let dialect = &self.input.dialect;
        let mut lines =
            self.buffer[..self.position].rsplit(|byte| *byte == dialect.newline).skip(1);
        let previous =
            lines.find(|line| line.is_empty() || line.first() != dialect.comment.as_ref());
        previous.is_some_and(|line| line.trim_ascii().is_empty())
    }

    /// Whether a line has enough delimiters for a row, without those that punctuate a sentence.
    fn may_be_row(&self, line: &[u8]) -> bool {
        let parts = line.split(|byte| Some(*byte) == self.input.dialect.delimiter).skip(1);
        let fields = parts.filter(|part| !matches!(part, [b' ', b'a'..=b'z', ..]));
        fields.count() + 1 >= self.input.width && !line.is_empty()
    }
}

/// A line of names above a typed row of the same width, after any titles.
fn find_header<'a>(records: &'a [Record<'a>]) -> Option<&'a Record<'a>> {
    let idx = records.iter().take(TITLE_RECORDS_MAX).position(|row| row.filled().count() > 1)?;
    let (names, row) = (&records[idx], records.get(idx + 1)?);
    (!has_typed_value(names) && has_typed_value(row) && names.values.len() == row.values.len())
        .then_some(names)
}
