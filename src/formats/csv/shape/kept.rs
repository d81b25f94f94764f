//! Rows that may be totals but are read as data: the note that quotes them, and the filter that
//! excludes them.
//!
//! Invariant: the note is made once it is known which rows are skipped, and covers all others.

use std::collections::BTreeSet;

use swath_common::notes::{FileNote, RowsNote, TotalLabels, TotalRows};
use swath_common::table_words::total_label;
use swath_common::units::format_counted;

use super::columns::is_typed_value;
use super::footer::Ending;
use super::{Excerpt, quote_name, quote_record};
use crate::csv::sniff::sample::Record;
use crate::text::type_inference::ValueKind;

/// Further doubtful rows of a file are not recorded.
pub(super) const TOTALS_MAX: usize = 100_000;
const QUOTED_ROWS_MAX: usize = 3;
/// More than a note shows of a line.
const QUOTED_LEN_MAX_BYTES: usize = 256;
/// A filter lists at most this many values.
const LISTED_VALUES_MAX: usize = 30;
const LISTED_ROW_NUMBERS_MAX: usize = 100;

/// A row that may be a total.
#[derive(Debug, Clone)]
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
    /// See [`FileNote::chance_bits`]. It is the maximum if more than sums suggest a total.
    pub(super) chance_bits: u8,
}

impl Total {
    pub(super) fn with_chance(self, bits: f64) -> Self {
        Total { chance_bits: bits as u8, ..self }
    }

    fn describe(&self) -> String {
        format!("line {} ({})", self.line_number, quote_record(&self.line_start))
    }

    fn value(&self, idx: usize) -> &str {
        self.cells.get(idx).map_or("", String::as_str)
    }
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
            chance_bits: u8::MAX,
            line_number: self.line_number,
            line_start: record[..line_len].to_vec(),
            cells: row.values.iter().map(|value| String::from(&**value)).collect(),
            has_quoted_empty: row.quoted.iter().any(|idx| row.cell(*idx).is_empty()),
        }
    }
}

/// The doubtful totals of a file, with what is known of its other rows.
pub(super) struct Kept<'a> {
    /// In the order of the file.
    pub(super) totals: &'a [Total],
    /// The offsets of the totals that are skipped.
    pub(super) skipped: &'a [u64],
    /// The rows of the excerpt.
    pub(super) rows: &'a [&'a Record<'a>],
    pub(super) excerpt: &'a Excerpt<'a>,
    pub(super) names: &'a [String],
}

impl Kept<'_> {
    /// The note, unless that of the ending covers the same rows. Otherwise this one replaces it.
    pub(super) fn report(mut self, ending: &mut Ending) -> Option<FileNote> {
        let absolute = |offset: usize| self.excerpt.offset + offset as u64;
        let end = ending.footer.map_or(u64::MAX, absolute);
        let doubtful = ending.doubtful.map(|it| (absolute(it.start), absolute(it.row)));
        self.totals = &self.totals[..self.totals.partition_point(|it| it.offset < end)];
        let first = self.totals.first()?;
        let chance_bits = self.totals.iter().map(|it| it.chance_bits).max();
        let filter = self.find_filter();
        let labels = filter.as_ref().and_then(|(_, column)| self.labels_in((*column)?));
        let totals = Some(TotalRows::Kept { count: self.totals.len() as u64, labels });
        match doubtful {
            Some((start, _)) if first.offset >= start => {
                ending.totals = totals;
                ending.chance_bits = ending.chance_bits.max(chance_bits);
                return None;
            }
            Some((_, row)) if self.contains(row) => ending.doubtful = None,
            _ => {}
        }
        let mut lines: Vec<String> =
            self.totals.iter().take(QUOTED_ROWS_MAX).map(Total::describe).collect();
        let more_count = (self.totals.len() - lines.len()) as u64;
        lines.extend((more_count > 0).then(|| format_counted(more_count, "more row")));
        let (message, pronoun) = match lines.split_last()? {
            (only, []) => (format!("{only} may be a total, but was read as data"), "it"),
            (last, others) => {
                let others = others.join(", ");
                (format!("{others} and {last} may be totals, but were read as data"), "them")
            }
        };
        let note = FileNote {
            chance_bits,
            totals,
            ..self.excerpt.rows_note(RowsNote::KeptTotal, &message)
        };
        Some(match filter {
            Some((filter, _)) => note.with_filter(format!("to exclude {pronoun}"), filter),
            None => note,
        })
    }

    fn contains(&self, offset: u64) -> bool {
        self.totals.binary_search_by_key(&offset, |it| it.offset).is_ok()
    }

    /// The values that the totals have in a column, if all are words for totals.
    fn labels_in(&self, idx: usize) -> Option<TotalLabels> {
        let values = BTreeSet::from_iter(self.totals.iter().map(|it| it.value(idx).to_string()));
        let are_labels =
            values.len() <= LISTED_VALUES_MAX && values.iter().all(|it| total_label(it).is_some());
        are_labels.then(|| TotalLabels { column: quote_name(&self.names[idx]), values })
    }

    /// A condition that is false for the totals, and true for the other rows that are known. Also
    /// returns the position of its column.
    fn find_filter(&self) -> Option<(String, Option<usize>)> {
        let is_data = |row: &&Record<'_>| {
            let offset = self.excerpt.offset + row.start as u64;
            !self.contains(offset) && self.skipped.binary_search(&offset).is_err()
        };
        let data: Vec<&Record<'_>> = self.rows.iter().copied().filter(is_data).collect();
        // An unknown row is less likely to have the label of a total than to have a gap.
        let mut columns: Vec<usize> = (0..self.names.len()).collect();
        columns.sort_by_cached_key(|idx| {
            let values = || self.totals.iter().map(|it| it.value(*idx));
            (values().any(|it| total_label(it).is_none()), values().any(str::is_empty))
        });
        columns
            .into_iter()
            .find_map(|idx| Some((self.filter_by_column(idx, &data)?, Some(idx))))
            .or_else(|| {
                let numbers = self.totals.iter().map(|total| {
                    let skipped_count = self.skipped.partition_point(|it| *it < total.offset);
                    total.index.saturating_sub(skipped_count).to_string()
                });
                (self.totals.len() <= LISTED_ROW_NUMBERS_MAX).then(|| {
                    (
                        format!(
                            "file_row_number NOT IN ({})",
                            numbers.collect::<Vec<_>>().join(", ")
                        ),
                        None,
                    )
                })
            })
    }

    fn filter_by_column(&self, idx: usize, data: &[&Record<'_>]) -> Option<String> {
        let values: BTreeSet<&str> = self.totals.iter().map(|it| it.value(idx)).collect();
        let mut others = data.iter().map(|row| row.values.get(idx).map_or("", |it| &**it));
        let is_string =
            |it: &str| ValueKind::classify(it) == ValueKind::Text && !is_typed_value(it);
        if !values.iter().all(|it| it.is_empty() || is_string(it))
            || others.clone().any(|it| values.contains(it))
        {
            return None;
        }
        let name = quote_name(&self.names[idx]);
        let has_empty_strings = self.totals.iter().any(|it| it.has_quoted_empty);
        Some(match Vec::from_iter(values)[..] {
            [""] if has_empty_strings && others.clone().any(is_string) => format!("{name} <> ''"),
            [""] => format!("{name} IS NOT NULL"),
            ref labels if labels.len() <= LISTED_VALUES_MAX => {
                let values = labels.iter().map(ToString::to_string).collect();
                TotalLabels { column: name, values }.to_filter()
            }
            ref labels => {
                let mut words = labels[0].split(|c: char| !c.is_alphabetic());
                let word = words.find(|word| {
                    total_label(word).is_some() && labels.iter().all(|it| it.contains(word))
                })?;
                if others.any(|it| it.contains(word)) {
                    return None;
                }
                format!("coalesce({name}, '') NOT LIKE '%{word}%'")
            }
        })
    }
}
