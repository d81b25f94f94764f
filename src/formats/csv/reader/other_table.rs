//! Finds another table that starts after the sample, below a line without values.
//!
//! Only the tokenizer reads such lines, so a file without them costs nothing.

use swath_common::error::Suits;
use swath_common::notes::{Doubt, Doubted, FileNote, NoteKind};

use super::CsvReader;
use crate::csv::SAMPLE_LEN_BYTES;
use crate::csv::shape::footer::Footer;
use crate::csv::shape::other_tables::{is_gap, starts_with_header, with_one_table};
use crate::csv::sniff::sample::read_records;

/// So many lines without values show that they separate rows or groups, and not tables.
const GAPS_MAX: usize = 1000;
/// The number of records after a gap that are searched for a header and its rows.
const RECORDS_MAX: usize = 8;

impl CsvReader {
    /// Records a doubt if the record at `position` is a gap, and a header follows it.
    pub(super) fn report_other_table(&mut self, record_len: usize) {
        let shape = &self.input.shape;
        let dialect = &self.input.dialect;
        let text = &self.buffer[self.position..self.filled];
        let is_long = shape.is_longer_than_sample || matches!(shape.footer, Footer::Pending { .. });
        if !is_long
            || self.gap_count >= GAPS_MAX
            || self.offset() < SAMPLE_LEN_BYTES as u64
            || !is_gap(&text[..record_len], dialect)
        {
            return;
        }
        self.gap_count += 1;
        let records = read_records(dialect, text, !self.at_end, RECORDS_MAX);
        let mut rows = shape.filter.select(&records, text);
        // Rows with one cell are titles.
        rows.retain(|row| row.filled().nth(1).is_some());
        if !starts_with_header(&rows) || rows[0].values.len() != self.input.width {
            return;
        }
        let line = self.line_number(self.position + rows[0].start);
        let doubt = Doubt::new(Doubted::Contents).at_line(line);
        let doubt = match self.count_trailing_lines().map(|count| count.to_string()) {
            Some(count) => {
                doubt.with_options("to read table 1", &[("skip_footer", &count)], Suits::OneFile)
            }
            None => doubt.with_advice("to read table 1, copy its lines to a separate file"),
        };
        let skip = (line - 1).to_string();
        let doubt = doubt.with_options("to read table 2", &[("skip", &skip)], Suits::OneFile);
        let message = format!("{}: line {line} starts another table", self.input.name);
        self.gap_count = GAPS_MAX;
        self.add_file_note(&FileNote::doubting(NoteKind::Dialect, with_one_table(doubt), message));
    }
}
