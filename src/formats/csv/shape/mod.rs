//! Table shape: the lines below a CSV header that are not data, such as units, totals and footers.
//!
//! ```text
//! header
//! rows of dashes or units, a total   -> the data starts after them (body)
//! data, with repeated headers,       -> the reader skips them by a RowFilter
//!   empty rows and subtotals
//! totals, row counts, footnotes      -> the data ends before them (footer)
//! ```
//!
//! Invariant: a row is skipped only on strong evidence, and always with a note. A doubtful row is
//! kept, with a note. `skip_footer => 0` keeps every row below the header.

pub(super) mod body;
mod columns;
pub(super) mod footer;
pub(super) mod row_filter;
mod subheader;
mod totals;
pub(super) mod words;

use serde::{Deserialize, Serialize};

pub(super) use self::columns::is_mostly_typed;
use self::footer::Footer;
use self::row_filter::RowFilter;
pub(super) use self::subheader::{is_dash_row, is_units_row};
use super::reader::shorten;
use crate::common::notes::{FileNote, NoteKind};
use crate::common::units::quote_literal;

/// Which lines of one file, from the start of its data on, are not rows.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Shape {
    pub(crate) filter: RowFilter,
    pub(crate) footer: Footer,
    /// The list of a `#Fields:` line, which later ones must repeat.
    pub(crate) field_list: Option<Vec<u8>>,
}

/// A part of a decoded file, for notes that quote its lines.
pub(super) struct Excerpt<'a> {
    pub(super) file_name: &'a str,
    pub(super) text: &'a [u8],
    pub(super) newline: u8,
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

    /// Names and quotes the line at an offset: `line 5 ('Total,,7.75')`.
    pub(super) fn describe_line(&self, offset: usize) -> String {
        let line = self.text[offset..].split(|byte| *byte == self.newline).next();
        let line = String::from_utf8_lossy(trim_line_ending(line.unwrap_or_default()));
        let quoted = quote_literal(&shorten(&line));
        match self.line_number(offset) {
            Some(number) => format!("line {number} ({quoted})"),
            None => format!("line {} from the end ({quoted})", self.count_lines_from(offset)),
        }
    }

    pub(super) fn note(&self, message: &str) -> FileNote {
        FileNote::new(NoteKind::Dialect, format!("{}: {message}", self.file_name))
    }
}

/// Removes trailing carriage returns and line feeds. Tabs and spaces stay: they may be delimiters.
pub(super) fn trim_line_ending(mut line: &[u8]) -> &[u8] {
    while let [rest @ .., b'\r' | b'\n'] = line {
        line = rest;
    }
    line
}
