//! Row filter: recognizes repeated headers, empty rows, comments and subtotals anywhere in a file.
//!
//! Inspection chooses the rules and lists the subtotals. Each rule then looks at one record alone,
//! so every task of a scan, and every later sample, skips the same rows.

use serde::{Deserialize, Serialize};
use swath_common::units::BOM_BYTES;

use super::{quote_record, trim_line_ending};
use crate::csv::dialect::Dialect;
use crate::csv::sniff::sample::Record;

/// The rules for the rows of one file. The default skips nothing.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct RowFilter {
    /// The lines of the header as written, without line endings.
    pub(super) header_lines: Vec<Vec<u8>>,
    /// If empty rows are skipped, how to recognize them.
    pub(super) empty_rows: Option<EmptyRows>,
    /// If the file starts with a comment: its number of columns, which a comment does not have.
    pub(super) commented_width: Option<usize>,
    /// With `totals => 'skip'`, their offsets in the decoded file, in ascending order.
    pub(super) subtotals: Vec<u64>,
}

/// Why a record is not a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Skipped {
    RepeatedHeader,
    Empty,
    Comment,
    Subtotal,
}

impl Skipped {
    /// The start of the note that counts such records in all files.
    pub(crate) fn subject(self) -> &'static str {
        match self {
            Skipped::RepeatedHeader => "skipped repeated header lines",
            Skipped::Empty => "skipped rows in which every field is empty",
            Skipped::Comment => "skipped comment lines",
            Skipped::Subtotal => "skipped totals",
        }
    }

    /// What that note says about the first record.
    pub(crate) fn describe_first(self, file_name: &str, line: u64, record: &[u8]) -> String {
        match self {
            Skipped::Subtotal => format!("line {line} of {file_name}, {}", quote_record(record)),
            _ => format!("line {line} of {file_name}; to keep every row: skip_footer => 0"),
        }
    }
}

/// Recognizes rows that have nothing but delimiters and spaces.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct EmptyRows {
    /// The bytes that such a row consists of.
    bytes: Vec<u8>,
    /// Its quote, if the file quotes every field. Otherwise `""` is an empty string, not padding.
    quote: Option<u8>,
    len_max: usize,
}

impl EmptyRows {
    pub(super) fn new(dialect: &Dialect, width: usize, quotes_all: bool) -> Self {
        let delimiter = dialect.delimiter_bytes();
        EmptyRows {
            len_max: (width + 2) * (delimiter.len() + 3),
            bytes: [&delimiter[..], b" \t"].concat(),
            quote: dialect.quote.filter(|_| quotes_all),
        }
    }

    fn matches(&self, line: &[u8]) -> bool {
        let mut rest = line;
        loop {
            rest = match rest {
                [] => return line.len() <= self.len_max && line.iter().any(|byte| *byte != b' '),
                [byte, rest @ ..] if self.bytes.contains(byte) => rest,
                // Four quotes in a row are a field that holds one.
                [open, close, rest @ ..]
                    if Some(*open) == self.quote && open == close && rest.first() != Some(open) =>
                {
                    rest
                }
                _ => return false,
            };
        }
    }
}

impl RowFilter {
    /// Why the record at an offset of the file is skipped, if it is.
    pub(crate) fn classify(&self, record: &[u8], offset: u64, width: usize) -> Option<Skipped> {
        if self.subtotals.binary_search(&offset).is_ok() {
            Some(Skipped::Subtotal)
        } else if record.starts_with(b"#") && self.commented_width.is_some_and(|it| it != width) {
            Some(Skipped::Comment)
        } else {
            self.classify_text(record)
        }
    }

    /// The records of an excerpt that are rows, or else totals.
    pub(in crate::csv) fn select<'r, 't>(
        &self,
        records: &'r [Record<'t>],
        text: &[u8],
    ) -> Vec<&'r Record<'t>> {
        let mut rows = Vec::with_capacity(records.len());
        for row in records {
            if self.keeps(row, text) {
                rows.push(row);
            }
        }
        rows
    }

    /// Whether a sampled record of `text` is a row or a total.
    pub(super) fn keeps(&self, record: &Record<'_>, text: &[u8]) -> bool {
        self.classify(&text[record.start..record.end], u64::MAX, record.values.len()).is_none()
    }

    /// Whether comments were detected, so that each must prove that it is not a row.
    pub(crate) fn checks_comments(&self) -> bool {
        self.commented_width.is_some()
    }

    /// The offset of the first subtotal from `offset` on.
    pub(crate) fn next_subtotal(&self, offset: u64) -> Option<u64> {
        self.subtotals.get(self.subtotals.partition_point(|other| *other < offset)).copied()
    }

    /// The same rules for a byte range of the file, with offsets relative to its start.
    pub(crate) fn for_range(&self, start: u64, end: u64) -> RowFilter {
        let inside = self.subtotals.iter().filter(|offset| (start..end).contains(*offset));
        RowFilter {
            header_lines: self.header_lines.clone(),
            empty_rows: self.empty_rows.clone(),
            commented_width: self.commented_width,
            subtotals: inside.map(|offset| offset - start).collect(),
        }
    }

    fn classify_text(&self, record: &[u8]) -> Option<Skipped> {
        let line = trim_line_ending(record);
        // Concatenated files keep their byte order marks.
        let is_marked = line.first() == BOM_BYTES.first() && line.starts_with(BOM_BYTES);
        let unmarked = if is_marked { &line[BOM_BYTES.len()..] } else { line };
        if self.header_lines.iter().any(|header| header == unmarked) {
            return Some(Skipped::RepeatedHeader);
        }
        self.empty_rows.as_ref().filter(|rule| rule.matches(line)).map(|_| Skipped::Empty)
    }
}

/// The rules for headers and empty rows, prepared for the reader's loop over scanned records. One
/// table lookup clears nearly every data row, by its first byte and its length.
pub(crate) struct QuickFilter {
    filter: RowFilter,
    /// For each first byte, the shortest record that may be skipped and how many lengths may be.
    lengths: Box<[(u32, u32); 256]>,
    /// The second bytes of such records, for files in which every row starts with a quote.
    second_bytes: Box<[bool; 256]>,
}

impl QuickFilter {
    pub(crate) fn new(filter: &RowFilter) -> Self {
        const LINE_ENDING_LEN_MAX: usize = "\r\r\n".len();
        let mut lengths = Box::new([(0_u32, 0_u32); 256]);
        let mut allow = |first: u8, min: usize, max: usize| {
            let (start, end) = (min as u32, (max + LINE_ENDING_LEN_MAX + 1) as u32);
            let entry = &mut lengths[usize::from(first)];
            *entry = match *entry {
                (_, 0) => (start, end - start),
                (old, count) => (old.min(start), end.max(old + count) - old.min(start)),
            };
        };
        for line in &filter.header_lines {
            if let Some(first) = line.first() {
                allow(*first, line.len(), line.len());
                allow(BOM_BYTES[0], line.len(), line.len() + BOM_BYTES.len());
            }
        }
        if let Some(rule) = &filter.empty_rows {
            rule.bytes.iter().chain(&rule.quote).for_each(|first| allow(*first, 0, rule.len_max));
        }
        let mut second_bytes = Box::new([false; 256]);
        let of_headers = filter.header_lines.iter().filter_map(|line| line.get(1));
        let of_empty = filter.empty_rows.iter().flat_map(|it| it.bytes.iter().chain(&it.quote));
        for byte in of_headers.chain(of_empty).copied().chain([BOM_BYTES[1], b'\r', b'\n']) {
            second_bytes[usize::from(byte)] = true;
        }
        QuickFilter { filter: filter.for_range(0, 0), lengths, second_bytes }
    }

    /// Whether the record in `text[start..end]` is skipped.
    #[inline(always)]
    pub(crate) fn skips(&self, text: &[u8], start: u32, end: u32) -> bool {
        let (min, count) = self.lengths[usize::from(text[start as usize])];
        end.wrapping_sub(start).wrapping_sub(min) < count
            && text.get(start as usize + 1).is_none_or(|it| self.second_bytes[usize::from(*it)])
            && self.filter.classify_text(&text[start as usize..end as usize]).is_some()
    }
}
