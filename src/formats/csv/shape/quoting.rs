//! Needless quotes, by which the CSV writer marks a data row that looks like a total or a remark.
//!
//! A file that quotes all of its strings has another mark, in `forced_quotes.rs`. The writer also
//! quotes a header that looks like data, and a number of a total whose label needs quotes anyway. A
//! small result is marked only if a row would be lost or, in a file, be in doubt.

use serde::{Deserialize, Serialize};

use super::columns::is_typed_value;
use super::forced_quotes::ForcedQuotes;
use super::totals::find_label;
use crate::csv::dialect::Dialect;
use crate::csv::sniff::sample::Record;
use crate::csv::table_words::total_label;

/// The writer marks the first and the last row, however few there are.
const MARKED_ROWS_MIN: usize = 2;
/// The number of rows that show whether a file quotes all of its strings.
const ROWS_MAX: usize = 100;

/// How the rows of one file are marked as data. By default, none is.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct Quoting {
    /// The delimiter, if the file has double quotes only where they are needed, or as a mark.
    delimiter: Option<u8>,
    forced: ForcedQuotes,
}

impl Quoting {
    pub(super) fn detect(
        dialect: &Dialect,
        header: &[Record<'_>],
        rows: &[Record<'_>],
        text: &[u8],
    ) -> Self {
        let is_usual = dialect.quote == Some(b'"') && dialect.has_plain_delimiter();
        let Some(delimiter) = dialect.delimiter.filter(|_| is_usual) else {
            return Quoting::default();
        };
        let quoting = Quoting { delimiter: Some(delimiter), ..Quoting::default() };
        let is_quoted = |row: &&Record<'_>| quoting.has_quoted_word(row, text);
        let rows = &rows[..rows.len().min(ROWS_MAX)];
        let quoted_rows = rows.iter().filter(is_quoted).filter(|row| find_label(row).is_none());
        let quotes_all = header.iter().any(|row| is_quoted(&row))
            || quoted_rows.count() > MARKED_ROWS_MIN.max(rows.len() / 2);
        if quotes_all {
            Quoting { delimiter: None, forced: ForcedQuotes::detect(delimiter, header, rows) }
        } else {
            quoting
        }
    }

    pub(super) fn can_mark(self) -> bool {
        self.delimiter.is_some()
    }

    /// Whether a record of `text` has a word or an empty field in needless quotes, or a number
    /// beside a label that needs them.
    pub(super) fn is_marked(self, row: &Record<'_>, text: &[u8]) -> bool {
        let Some(delimiter) = self.delimiter else {
            return find_label(row).is_some() && self.forced.is_marked(row);
        };
        let line = super::trim_line_ending(&text[row.start..row.end]);
        self.has_quoted_word(row, text)
            || has_marked_number(row, delimiter)
            || line.split(|byte| *byte == delimiter).any(|field| field == b"\"\"")
    }

    /// Like [`Quoting::is_marked`] for a row with a label, but without an empty string in quotes,
    /// which other programs write too.
    pub(super) fn marks_label(self, row: &Record<'_>, text: &[u8]) -> bool {
        self.has_quoted_word(row, text)
            || self.delimiter.is_some_and(|delimiter| has_marked_number(row, delimiter))
            || self.forced.is_marked(row)
    }

    /// Whether a row has no key and one number in needless quotes, as the total of a ROLLUP does.
    pub(super) fn marks_grand_total(self, row: &Record<'_>) -> bool {
        if !row.cell(0).is_empty() {
            return false;
        }
        let (Some(delimiter), [idx]) = (self.delimiter, &row.quoted[..]) else {
            return self.forced.is_marked(row);
        };
        let value = row.cell(*idx);
        !needs_quotes(value, delimiter) && is_typed_value(value)
    }

    /// Whether any of the first rows has a mark. Without words, that is one number in quotes.
    pub(super) fn has_mark(self, rows: &[Record<'_>], text: &[u8]) -> bool {
        let Some(delimiter) = self.delimiter else { return false };
        let quoted =
            rows.iter().flat_map(|row| row.quoted.iter().filter_map(|at| row.values.get(*at)));
        let numbers = quoted.filter(|it| !needs_quotes(it, delimiter) && is_typed_value(it));
        numbers.take(2).count() == 1 || rows.iter().any(|row| self.is_marked(row, text))
    }

    /// Whether the writer would have marked a row in a way that shows, if it had reason to.
    pub(super) fn lacks_mark(self, row: &Record<'_>, text: &[u8]) -> bool {
        let Some(delimiter) = self.delimiter else { return true };
        row.values.iter().any(|value| is_plain_word(value, delimiter)) && !self.is_marked(row, text)
    }

    fn has_quoted_word(self, row: &Record<'_>, text: &[u8]) -> bool {
        let line = &text[row.start..row.end];
        let Some(delimiter) = self.delimiter.filter(|_| memchr::memchr(b'"', line).is_some())
        else {
            return false;
        };
        row.values.iter().any(|value| {
            memchr::memmem::find(line, format!("\"{value}\"").as_bytes()).is_some()
                && is_plain_word(value, delimiter)
        })
    }
}

fn has_marked_number(row: &Record<'_>, delimiter: u8) -> bool {
    let quoted = || row.quoted.iter().filter_map(|idx| row.values.get(*idx));
    quoted().any(|value| is_unmarkable_label(value, delimiter))
        && quoted().any(|value| !needs_quotes(value, delimiter) && is_typed_value(value))
}

/// Whether a value is the label of a total whose quotes are no mark, because it needs them.
pub fn is_unmarkable_label(value: &str, delimiter: u8) -> bool {
    needs_quotes(value, delimiter) && total_label(value.trim()).is_some()
}

/// Whether a value is a string that needs no quotes.
pub fn is_plain_word(value: &str, delimiter: u8) -> bool {
    !needs_quotes(value, delimiter) && !is_typed_value(value)
}

pub(super) fn needs_quotes(value: &str, delimiter: u8) -> bool {
    is_lost_without_quotes(value.as_bytes())
        || value.bytes().any(|byte| [delimiter, b'"', b'\n', b'\r'].contains(&byte))
}

/// Whether a field without quotes would be read as NULL or as a comment, or lose its spaces or its
/// byte order mark.
#[inline]
pub fn is_lost_without_quotes(value: &[u8]) -> bool {
    matches!(value, [] | [b' ' | b'#', ..] | [0xef, 0xbb, 0xbf, ..] | [.., b' '])
}
