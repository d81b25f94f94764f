//! The mark of a data row in a file that was written with `FORCE_QUOTE`, where quotes on a word
//! mean nothing. One number of the row is quoted unlike its column:
//!
//! ```text
//! "item","n"        "item",n
//! "pen","4"         "pen",4
//! "Total",4         "Total","4"
//! ```
//!
//! A column counts only if its name is quoted like its values. So there is no mark in a file that
//! quotes all names and no numbers, whose total a program may have written as a string.

use serde::{Deserialize, Serialize};

use super::columns::is_typed_value;
use super::quoting::needs_quotes;
use super::totals::find_label;
use crate::csv::sniff::sample::Record;

/// Later columns have no mark.
const COLUMNS_MAX: usize = u64::BITS as usize;

/// The columns whose values have quotes, and those whose values have none, as one bit each.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct ForcedQuotes {
    delimiter: u8,
    quoted_columns: u64,
    bare_columns: u64,
}

impl ForcedQuotes {
    /// Examines the first rows of a file.
    pub(super) fn detect(delimiter: u8, header: &[Record<'_>], rows: &[Record<'_>]) -> Self {
        let mut seen = ForcedQuotes { delimiter, ..ForcedQuotes::default() };
        for row in rows.iter().filter(|row| !row.cell(0).is_empty() && find_label(row).is_none()) {
            seen.add_row(row);
        }
        let mut names = ForcedQuotes { delimiter, ..ForcedQuotes::default() };
        for row in header {
            names.add_row(row);
        }
        ForcedQuotes {
            delimiter,
            quoted_columns: seen.quoted_columns & !seen.bare_columns & !names.bare_columns,
            bare_columns: seen.bare_columns & !seen.quoted_columns & names.bare_columns,
        }
    }

    fn add_row(&mut self, row: &Record<'_>) {
        for (idx, value) in row.values.iter().enumerate().take(COLUMNS_MAX) {
            if needs_quotes(value, self.delimiter) {
                continue;
            }
            if row.quoted.contains(&idx) {
                self.quoted_columns |= 1_u64 << idx;
            } else {
                self.bare_columns |= 1_u64 << idx;
            }
        }
    }

    /// Whether exactly one number of a row is quoted unlike its column, and no word lacks quotes.
    pub(super) fn is_marked(self, row: &Record<'_>) -> bool {
        if self.quoted_columns == 0 {
            return false;
        }
        let mut own = ForcedQuotes { delimiter: self.delimiter, ..ForcedQuotes::default() };
        own.add_row(row);
        let lacking = own.bare_columns & self.quoted_columns;
        let unlike = lacking | (own.quoted_columns & self.bare_columns);
        let columns = (0..COLUMNS_MAX).filter(|idx| unlike & (1_u64 << *idx) != 0);
        let (numbers, words): (Vec<usize>, Vec<usize>) =
            columns.partition(|idx| is_typed_value(row.cell(*idx)));
        numbers.len() == 1 && words.iter().all(|idx| lacking & (1_u64 << *idx) == 0)
    }
}
