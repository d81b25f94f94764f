//! Table shape: the lines below a CSV header that are not data, such as units, totals and footers.
//!
//! ```text
//! header
//! rows of dashes or units         -> the data starts after them (body, subheader)
//! data, with repeated headers     -> the reader skips them by a RowFilter
//!   and empty rows
//!   and totals                    -> they are rows in doubt (total_rows)
//! totals, row counts, footnotes   -> the data ends before them (footer)
//! ```
//!
//! Invariant: a line is skipped only on evidence that data could not give, and always with a note.
//! A total is skipped only if it ends the file, or on request. A word alone is no evidence.
//! `skip_footer => 0` keeps every row below the header, unless totals are skipped on request.

pub(super) mod body;
mod columns;
mod details;
pub(super) mod footer;
mod forced_quotes;
mod hierarchy;
pub mod labels;
pub(super) mod late;
pub mod lookalikes;
pub(super) mod other_tables;
pub mod quoting;
pub(crate) mod row_filter;
pub(super) mod screen;
mod stride_sums;
mod subheader;
mod sum_search;
pub(super) mod summary;
mod sums;
pub(super) mod tail;
pub(super) mod total_rows;
pub(super) mod totals;

use serde::{Deserialize, Serialize};
use swath_common::notes::{Doubt, FileNote, NoteKind, NoteTag, RowsNote};
use swath_common::units::quote_literal;

pub(super) use self::columns::{is_mostly_typed, is_typed_value};
use self::footer::Footer;
use self::labels::Category;
use self::lookalikes::Lookalikes;
use self::quoting::Quoting;
use self::row_filter::RowFilter;
pub(super) use self::subheader::{COLUMN_NAMES, is_dash_row, is_units_row};
use self::summary::Suspects;
pub(super) use self::sums::is_amount;
use self::total_rows::Total;
use super::dialect::TotalRows;
use super::reader::shorten;

/// Which lines of one file, from the start of its data on, are not rows.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Shape {
    pub(crate) filter: RowFilter,
    pub footer: Footer,
    pub lookalikes: Lookalikes,
    /// Whether the dataset has overruled the filter for empty rows.
    pub(crate) keeps_empty_rows: bool,
    pub(crate) quoting: Quoting,
    /// Whether all rows were compared with their totals, and not only those of the sample.
    pub(crate) has_checked_totals: bool,
    /// Whether a pending footer was resolved, so that rows lie between the sample and the footer.
    pub(crate) is_longer_than_sample: bool,
    /// What a check of all rows has to look for.
    pub(crate) suspects: Suspects,
    /// The labels that are frequent in the data of the sample.
    pub(crate) categories: Vec<Category>,
    /// The option `totals`.
    pub(crate) total_rows: Option<TotalRows>,
    /// The totals of which it is not yet known whether they are rows, in the order of the file.
    pub(crate) unreported_totals: Vec<Total>,
    /// Whether the search for totals has found a mark of swath's writer.
    pub(crate) is_own_output: bool,
    /// See [`CsvOptions::formula_totals`](super::dialect::CsvOptions::formula_totals).
    pub(crate) formula_totals: Vec<u64>,
    /// The value of `skip` for a later line that may be the real header.
    pub(crate) later_header: Option<usize>,
    /// The same for the first of the rows, if most of them are wider than the header.
    pub(crate) wider_rows: Option<usize>,
    /// The list of a `#Fields:` line, which later ones must repeat.
    pub(crate) field_list: Option<Vec<u8>>,
}

impl Shape {
    /// Whether rows that inspection has not seen may be totals.
    pub(super) fn may_have_late_totals(&self) -> bool {
        !self.has_checked_totals
            && self.total_rows.is_none()
            && (self.is_longer_than_sample || matches!(self.footer, Footer::Pending { .. }))
    }
}

/// What a row is taken for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Data,
    /// Read as data, with a doubt.
    Doubtful,
    Skip,
}

/// A part of a decoded file, for notes that quote its lines.
pub(super) struct Excerpt<'a> {
    pub(super) file_name: &'a str,
    pub(super) text: &'a [u8],
    pub(super) newline: u8,
    /// The offset of the text in the decoded file.
    pub(super) offset: u64,
    /// The line number of the first byte, if it is known.
    pub(super) first_line: Option<u64>,
}

impl Excerpt<'_> {
    pub(super) fn line_number(&self, offset: usize) -> Option<u64> {
        let newlines = memchr::memchr_iter(self.newline, &self.text[..offset]).count();
        Some(self.first_line? + newlines as u64)
    }

    /// The lines from an offset to the end, without trailing empty lines.
    pub(super) fn count_lines_from(&self, offset: usize) -> usize {
        let rest = trim_line_ending(&self.text[offset..]);
        memchr::memchr_iter(self.newline, rest).count() + usize::from(!rest.is_empty())
    }

    /// The line at an offset as a string literal.
    pub(super) fn quote_line(&self, offset: usize) -> String {
        let line = self.text[offset..].split(|byte| *byte == self.newline).next();
        quote_record(line.unwrap_or_default())
    }

    /// Names and quotes the line at an offset: `line 5 ('Total,,7.75')`.
    pub(super) fn describe_line(&self, offset: usize) -> String {
        let quoted = self.quote_line(offset);
        match self.line_number(offset) {
            Some(number) => format!("line {number} ({quoted})"),
            None => format!("line {} from the end ({quoted})", self.count_lines_from(offset)),
        }
    }

    #[track_caller]
    pub(super) fn note(&self, message: &str) -> FileNote {
        FileNote::new(NoteKind::Dialect, format!("{}: {message}", self.file_name))
    }

    /// A doubt about the line at an offset. Such lines make columns VARCHAR, so type errors show it
    /// as their hint.
    #[track_caller]
    pub(super) fn doubt(&self, offset: usize, message: &str, mut doubt: Doubt) -> FileNote {
        if let Some(line) = self.line_number(offset) {
            doubt = doubt.at_line(line);
        }
        FileNote { tag: Some(NoteTag::OtherRange), doubt: Some(doubt), ..self.note(message) }
    }

    /// A note that many files of a directory may get alike.
    pub(super) fn rows_note(&self, kind: RowsNote, message: &str) -> FileNote {
        FileNote { tag: Some(NoteTag::Rows(kind)), ..self.note(message) }
    }
}

/// Adds the hint that turns off the detection of lines that are not rows.
fn with_keep_hint(note: FileNote) -> FileNote {
    note.with_options("to keep every row", "skip_footer => 0")
}

/// The start of a record as a string literal.
fn quote_record(record: &[u8]) -> String {
    quote_literal(&shorten(&String::from_utf8_lossy(trim_line_ending(record))))
}

/// Removes trailing carriage returns and line feeds. Tabs and spaces stay: they may be delimiters.
pub(super) fn trim_line_ending(mut line: &[u8]) -> &[u8] {
    while let [rest @ .., b'\r' | b'\n'] = line {
        line = rest;
    }
    line
}
