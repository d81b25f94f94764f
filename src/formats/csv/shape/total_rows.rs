//! What becomes of the totals of a file. Proven ones that end it are its footer. All others are
//! rows in doubt, unless the option `totals` decides.
//!
//! Invariant: `totals => 'skip'` and the doubt get their rows from the same list.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use swath_common::error::Suits;
use swath_common::notes::{Doubt, Doubted, DoubtfulRow, FileNote, NoteKind, NoteTag, RowsNote};
use swath_common::units::format_counted;

use super::footer::Footer;
use super::totals::Totals;
use super::{Excerpt, Shape, quote_record};
use crate::csv::dialect::TotalRows;
use crate::csv::sniff::sample::Record;
use crate::csv::table_words::total_label;
use crate::part_names::has_own_name;

/// More than a note shows of a line.
const QUOTED_LEN_MAX_BYTES: usize = 256;
/// A doubt describes at most this many distinct rows.
const DESCRIBED_ROWS_MAX: usize = 200;
const ROW_NUMBER_COLUMN: &str = "file_row_number";

/// A row that may be a total.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Total {
    pub(super) offset: u64,
    /// The number of rows before it, including totals.
    pub(super) index: usize,
    line_number: u64,
    /// Enough of its first line to quote it.
    line_start: Vec<u8>,
    /// Its values as they are read.
    pub(super) cells: Vec<String>,
    has_quoted_empty: bool,
    /// Whether it has a label, adds up, and is among the last rows.
    pub(super) may_be_footer: bool,
}

impl Total {
    /// The fields of the row whose text is accepted.
    fn describe(&self, names: &[String], accepts: fn(&str) -> bool) -> DoubtfulRow {
        let fields = names.iter().zip(&self.cells).filter(|(_, cell)| accepts(cell));
        // An empty field is NULL unless it has quotes.
        let known = fields.filter(|(_, cell)| !cell.is_empty() || !self.has_quoted_empty);
        let fields =
            known.map(|(name, cell)| (name.clone(), (!cell.is_empty()).then(|| cell.clone())));
        DoubtfulRow { fields: fields.collect() }
    }
}

/// The total that starts at an offset, among totals in the order of the file.
pub(super) fn find_total(totals: &[Total], offset: u64) -> Option<&Total> {
    totals.binary_search_by_key(&offset, |total| total.offset).ok().map(|idx| &totals[idx])
}

/// Describes rows of an excerpt, which it must be given in the order of the file.
pub(super) struct Locator<'a> {
    excerpt: &'a Excerpt<'a>,
    counted_len: usize,
    line_number: u64,
}

impl<'a> Locator<'a> {
    pub(super) fn new(excerpt: &'a Excerpt<'a>) -> Self {
        Locator { excerpt, counted_len: 0, line_number: excerpt.first_line.unwrap_or(1) }
    }

    pub(super) fn locate(&mut self, row: &Record<'_>, index: usize) -> Total {
        let text = &self.excerpt.text[self.counted_len..row.start];
        self.line_number += memchr::memchr_iter(self.excerpt.newline, text).count() as u64;
        self.counted_len = row.start;
        let record = &self.excerpt.text[row.start..row.end.min(row.start + QUOTED_LEN_MAX_BYTES)];
        let line_len = memchr::memchr(self.excerpt.newline, record).unwrap_or(record.len());
        Total {
            offset: self.excerpt.offset + row.start as u64,
            index,
            line_number: self.line_number,
            line_start: record[..line_len].to_vec(),
            cells: row.values.iter().map(|value| String::from(&**value)).collect(),
            has_quoted_empty: row.quoted.iter().any(|idx| row.cell(*idx).is_empty()),
            may_be_footer: false,
        }
    }
}

impl Shape {
    /// Takes the result of a search. [`Shape::report_totals`] must follow.
    pub(in crate::csv) fn add_totals(&mut self, totals: Totals) {
        if self.total_rows == Some(TotalRows::Skip) {
            self.filter.subtotals = totals.rows.iter().map(|total| total.offset).collect();
        }
        self.is_own_output = totals.is_own_output;
        self.unreported_totals = totals.rows;
    }

    /// The doubt about the totals that are known to be rows. Those that a pending footer may
    /// include are left for a later call.
    pub(in crate::csv) fn report_totals(
        &mut self,
        file_name: &str,
        names: &[String],
    ) -> Option<FileNote> {
        let footer = self.footer;
        let is_undecided = |total: &Total| match footer {
            Footer::Pending { line_count } => line_count.is_some() || total.may_be_footer,
            Footer::None | Footer::At { .. } => false,
        };
        let all = std::mem::take(&mut self.unreported_totals);
        let (undecided, mut totals): (Vec<Total>, Vec<Total>) =
            all.into_iter().partition(is_undecided);
        self.unreported_totals = undecided;
        totals.retain(|total| footer.offset().is_none_or(|end| total.offset < end));
        let first = totals.first()?;
        // What swath wrote are the rows of a query, even if that has a ROLLUP.
        if self.total_rows.is_some() || self.is_own_output || has_own_name(file_name) {
            return None;
        }
        let line = format!("line {} ({})", first.line_number, quote_record(&first.line_start));
        let message = match totals.len() as u64 - 1 {
            0 => format!("{line} looks like a total of other rows"),
            count => {
                let others = format_counted(count, "later row");
                format!("{line} and {others} look like totals of other rows")
            }
        };
        let doubt = Doubt::new(Doubted::Totals(describe_rows(&totals, names)));
        Some(note_doubt(doubt.at_line(first.line_number), file_name, &message))
    }
}

/// The doubt about a row that cannot be compared with the others, which a stream has not kept.
pub(in crate::csv) fn report_unchecked_total(excerpt: &Excerpt<'_>, offset: usize) -> FileNote {
    let line = excerpt.quote_line(offset);
    let message = format!("{line} looks like a total, and the stream is too long to add it up");
    note_doubt(Doubt::new(Doubted::Totals(Vec::new())), excerpt.file_name, &message)
}

fn note_doubt(doubt: Doubt, file_name: &str, message: &str) -> FileNote {
    let doubt = doubt
        .with_options("to skip totals", &[("totals", "'skip'")], Suits::AllFiles)
        .with_options("to read them as data", &[("totals", "'keep'")], Suits::AllFiles);
    let note = FileNote::doubting(NoteKind::Dialect, doubt, format!("{file_name}: {message}"));
    FileNote { tag: Some(NoteTag::Rows(RowsNote::KeptTotal)), ..note }
}

/// All fields of a few totals, or the labels and NULLs of many. Empty if even those are too many.
fn describe_rows(totals: &[Total], names: &[String]) -> Vec<DoubtfulRow> {
    if totals.len() <= DESCRIBED_ROWS_MAX {
        let describe = |total: &Total| {
            let mut row = total.describe(names, |_| true);
            row.fields.push((ROW_NUMBER_COLUMN.to_string(), Some(total.index.to_string())));
            row
        };
        return totals.iter().map(describe).collect();
    }
    let mut rows = BTreeSet::new();
    for total in totals {
        rows.insert(total.describe(names, is_label_or_empty));
        if rows.len() > DESCRIBED_ROWS_MAX {
            return Vec::new();
        }
    }
    Vec::from_iter(rows)
}

fn is_label_or_empty(cell: &str) -> bool {
    cell.is_empty() || cell.eq_ignore_ascii_case("all") || total_label(cell.trim_ascii()).is_some()
}
