//! The footer of a file that is longer than the sample.
//!
//! Inspection reads the last bytes if the file is seekable; otherwise the reader holds them back
//! until it reaches the end. Both look at the same bytes, and read the file once more if these may
//! include a total, so the rows do not depend on compression or on how a file is split.

use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_common::notes::FileNote;
use swath_common::units::{format_bytes, format_counted};

use super::footer::{Ending, Table, count_candidates, is_candidate};
use super::sum_search::{NEIGHBOR_COUNT, may_be_sum};
use super::summary::Suspects;
use super::total_rows::report_unchecked_total;
use super::totals::{Totals, find_label, may_be_total};
use super::{Excerpt, Shape};
use crate::csv::dialect::{Dialect, TotalRows};
use crate::csv::sniff::sample::{Record, read_records};
use crate::csv::table_words::is_row_count;

/// How many lines of a tail are tried as the start of a record.
const ALIGNMENT_TRIES: usize = 8;

/// The last bytes of a file, and how its records are read.
pub(in crate::csv) struct Tail<'a> {
    pub(in crate::csv) excerpt: Excerpt<'a>,
    /// Whether the text is all data of the file. Otherwise it may start inside a record.
    pub(in crate::csv) is_complete: bool,
    pub(in crate::csv) dialect: &'a Dialect,
    pub(in crate::csv) names: &'a [String],
}

impl<'a> Tail<'a> {
    /// Resolves the pending footer of `shape`, and returns the notes on it.
    /// [`Shape::report_totals`] must follow.
    ///
    /// `check_totals` reads all rows, unless that is impossible. It is called only if the footer may
    /// have a total, and `first_line` only for a note.
    ///
    /// # Errors
    /// When `skip_footer` has more lines than the tail holds, or the file cannot be read.
    pub(in crate::csv) fn resolve(
        mut self,
        shape: &mut Shape,
        check_totals: impl FnOnce(&Shape) -> Result<Option<Totals>>,
        first_line: impl FnOnce() -> Option<u64>,
    ) -> Result<Vec<FileNote>> {
        let text = self.excerpt.text;
        shape.is_longer_than_sample = true;
        let specified = shape.footer.line_count().map(|count| self.find_last_lines(count));
        let specified = specified.transpose()?;
        let records = match specified {
            Some(end) => self.read(&text[..end], shape),
            None if self.ends_with_full_row() => None,
            None => self.read(text, shape),
        };
        let records = records.unwrap_or_default();
        let rows = shape.filter.select(&records, text);
        let mut notes = Vec::new();
        if shape.may_have_late_totals()
            && let Some(start) = self.find_possible_total(&rows)
        {
            let last = &rows[rows.partition_point(|row| row.start < start)..];
            shape.suspects = Suspects::new(self.names.len(), last.iter().copied());
            if let Some(totals) = check_totals(shape)? {
                shape.add_totals(totals);
                shape.has_checked_totals = true;
            } else {
                notes.push(report_unchecked_total(&self.excerpt, start));
            }
        }
        let ending = match specified {
            Some(end) => Ending::specified(end),
            None => self.find_ending(&rows, shape),
        };
        if ending.has_notes() {
            self.excerpt.first_line = first_line();
            notes.extend(ending.notes(&self.excerpt));
        }
        ending.apply(&self.excerpt, shape);
        Ok(notes)
    }

    fn find_ending(&self, rows: &[&Record<'_>], shape: &Shape) -> Ending {
        let mut ending =
            self.table(shape).find_ending(rows, &self.excerpt, &shape.unreported_totals);
        ending.footer = ending.footer.filter(|at| !self.is_quoted(*at));
        ending.doubtful = ending.doubtful.filter(|it| !self.is_quoted(it.start));
        ending
    }

    fn table(&self, shape: &Shape) -> Table<'a> {
        Table {
            dialect: self.dialect,
            width: self.names.len(),
            quoting: shape.quoting,
            keeps_totals: shape.total_rows == Some(TotalRows::Keep),
        }
    }

    fn find_last_lines(&self, count: usize) -> Result<usize> {
        let Excerpt { text, newline, file_name, .. } = self.excerpt;
        Ending::find_last_lines(text, newline, count).or(self.is_complete.then_some(0)).ok_or_else(
            || {
                Error::data(format!(
                    "cannot skip a footer of {}: it is longer than {}",
                    format_counted(count as u64, "line"),
                    format_bytes(text.len() as u64)
                ))
                .with_code(ErrorCode::InvalidParameterValue)
                .at(Place::file(file_name))
            },
        )
    }

    /// Whether the last line is an ordinary row, as in most files. This saves parsing the tail.
    fn ends_with_full_row(&self) -> bool {
        let (text, width) = (self.excerpt.text, self.names.len());
        let read_last = |count: usize| {
            let start = Ending::find_last_lines(text, self.dialect.newline, count)?;
            Some(read_records(self.dialect, &text[start..], false, count))
        };
        let Some(last) = read_last(1) else { return true };
        last.first().is_some_and(|row| {
            row.values.len() == width
                && !is_candidate(row, width)
                && read_last(NEIGHBOR_COUNT + 1)
                    .is_none_or(|rows| !may_be_sum(row, rows.iter().rev().skip(1)))
        })
    }

    /// The records of a prefix of the tail, from the first line that starts one.
    fn read(&self, text: &'a [u8], shape: &Shape) -> Option<Vec<Record<'a>>> {
        if self.is_complete {
            return self.read_from(text, 0, shape);
        }
        let mut newlines = memchr::memchr_iter(self.dialect.newline, text).take(ALIGNMENT_TRIES);
        newlines.find_map(|at| self.read_from(text, at + 1, shape))
    }

    /// `None` if no record starts at `start`, because it is inside a quoted field.
    fn read_from(&self, text: &'a [u8], start: usize, shape: &Shape) -> Option<Vec<Record<'a>>> {
        let mut records = read_records(self.dialect, &text[start..], false, usize::MAX);
        for record in &mut records {
            (record.start, record.end) = (start + record.start, start + record.end);
        }
        let is_read_to_end = self.table(shape).is_end(&text[records.last()?.end..]);
        let (rows, width) = (shape.filter.select(&records, text), self.names.len());
        let data = &rows[..rows.len() - count_candidates(&rows, width)];
        let fitting_count = data.iter().filter(|row| row.values.len() == width).count();
        let is_aligned = self.is_complete || fitting_count * 10 >= data.len() * 8;
        (is_read_to_end && is_aligned).then_some(records)
    }

    /// The offset of the lines that may be a footer, if they may include a total.
    fn find_possible_total(&self, rows: &[&Record<'_>]) -> Option<usize> {
        let (data, candidates) =
            rows.split_at(rows.len() - count_candidates(rows, self.names.len()));
        let group_len = data.iter().rev().take_while(|row| find_label(row).is_none()).count();
        let group = &data[data.len() - group_len..];
        let is_possible = |row: &&Record<'_>| match find_label(row) {
            Some((idx, _)) => {
                data.iter().all(|other| other.cell(idx) != row.cell(idx))
                    && may_be_total(row, group)
            }
            None => row.values.len() == self.names.len() && is_row_count(row.cell(0)),
        };
        candidates.iter().any(is_possible).then(|| candidates[0].start).or_else(|| {
            let (last, others) = data.split_last()?;
            may_be_sum(last, others.iter().rev().copied()).then_some(last.start)
        })
    }

    /// Whether an unpaired quote shows that the lines from an offset on end a quoted field.
    fn is_quoted(&self, offset: usize) -> bool {
        let count = |quote| memchr::memchr_iter(quote, &self.excerpt.text[offset..]).count();
        self.dialect.quote.is_some_and(|quote| count(quote) % 2 == 1)
    }
}
