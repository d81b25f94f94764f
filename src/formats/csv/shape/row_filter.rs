//! Row filter: recognizes repeated headers, empty rows and subtotals anywhere in a file.
//!
//! The sniffer chooses the rules from a sample. Each rule then looks at one record alone, so every
//! task of a scan, and every later sample, skips the same rows.

use serde::{Deserialize, Serialize};

use super::columns::is_vacant;
use super::trim_line_ending;
use super::words::{Label, total_label};
use crate::formats::csv::dialect::Dialect;
use crate::formats::csv::sniff::sample::Record;

const BOM: &[u8] = b"\xef\xbb\xbf";

/// The rules for the rows of one file. The default skips nothing.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct RowFilter {
    /// The lines of the header as written, without line endings.
    pub(super) header_lines: Vec<Vec<u8>>,
    /// If empty rows are skipped, how to recognize them.
    pub(super) empty_rows: Option<EmptyRows>,
    pub(super) subtotals: Option<SubtotalPattern>,
}

/// Why a record is not a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Skipped {
    RepeatedHeader,
    Empty,
    Subtotal,
}

impl Skipped {
    /// The plural that notes use.
    pub(crate) fn describe(self) -> &'static str {
        match self {
            Skipped::RepeatedHeader => "repeated header lines",
            Skipped::Empty => "rows in which every field is empty",
            Skipped::Subtotal => "subtotal rows",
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
    pub(super) fn new(dialect: &Dialect, width: usize, first_line: &[u8]) -> Self {
        let delimiter = dialect.delimiter_bytes();
        EmptyRows {
            len_max: (width + 2) * (delimiter.len() + 3),
            bytes: [&delimiter[..], b" \t"].concat(),
            quote: dialect.quote.filter(|quote| first_line.first() == Some(quote)),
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

/// Recognizes the subtotal rows of one file.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct SubtotalPattern {
    /// The column of the label.
    pub(super) column: usize,
    /// The kind of label, if nothing else tells these rows from data.
    pub(super) label: Option<Label>,
    /// A column that is empty in these rows only.
    pub(super) gap: Option<usize>,
}

impl SubtotalPattern {
    fn matches<S: AsRef<str>>(&self, cell: impl Fn(usize) -> S) -> bool {
        self.gap.is_none_or(|gap| is_vacant(cell(gap).as_ref().trim()))
            && total_label(cell(self.column).as_ref())
                .is_some_and(|found| self.label.is_none_or(|label| label == found))
    }

    pub(super) fn matches_record(&self, record: &Record<'_>) -> bool {
        self.matches(|idx| record.cell(idx))
    }
}

impl RowFilter {
    /// Why a record is skipped, if it is. `record` is its text, and `cell` returns its values.
    pub(crate) fn classify<S: AsRef<str>>(
        &self,
        record: &[u8],
        cell: impl Fn(usize) -> S,
    ) -> Option<Skipped> {
        self.classify_text(record).or_else(|| {
            self.subtotals.as_ref().filter(|rule| rule.matches(cell)).map(|_| Skipped::Subtotal)
        })
    }

    /// Whether a sampled record of `text` is a row.
    pub(super) fn keeps(&self, record: &Record<'_>, text: &[u8]) -> bool {
        self.classify(&text[record.start..record.end], |idx| record.cell(idx)).is_none()
    }

    fn classify_text(&self, record: &[u8]) -> Option<Skipped> {
        let line = trim_line_ending(record);
        // Concatenated files keep their byte order marks.
        let is_marked = line.first() == BOM.first() && line.starts_with(BOM);
        let unmarked = if is_marked { &line[BOM.len()..] } else { line };
        if self.header_lines.iter().any(|header| header == unmarked) {
            return Some(Skipped::RepeatedHeader);
        }
        self.empty_rows.as_ref().filter(|rule| rule.matches(line)).map(|_| Skipped::Empty)
    }

    /// Whether a rule needs the fields of every record, which the SIMD scanner does not provide.
    pub(crate) fn needs_fields(&self) -> bool {
        self.subtotals.is_some()
    }
}

/// The rules that need no fields, prepared for the reader's loop over scanned records. One table
/// lookup clears nearly every data row, by its first byte and its length.
pub(crate) struct QuickFilter {
    filter: RowFilter,
    /// For each first byte, the shortest record that may be skipped and how many lengths may be.
    lengths: Box<[(u32, u32); 256]>,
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
                allow(BOM[0], line.len(), line.len() + BOM.len());
            }
        }
        if let Some(rule) = &filter.empty_rows {
            rule.bytes.iter().chain(&rule.quote).for_each(|first| allow(*first, 0, rule.len_max));
        }
        QuickFilter { filter: filter.clone(), lengths }
    }

    /// Whether the record in `text[start..end]` is skipped.
    #[inline(always)]
    pub(crate) fn skips(&self, text: &[u8], start: u32, end: u32) -> bool {
        let (min, count) = self.lengths[usize::from(text[start as usize])];
        end.wrapping_sub(start).wrapping_sub(min) < count
            && self.filter.classify_text(&text[start as usize..end as usize]).is_some()
    }
}
