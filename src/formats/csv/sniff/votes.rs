//! Weighs whether a record is a line of names: each cell is compared with the column below it.
//!
//! No cell has a veto, because a header may have a number among its names, and a row may have a
//! word in place of a number.

use std::collections::BTreeSet;
use std::ops::Range;

use super::header::is_never_a_name;
use super::sample::Record;
use crate::csv::shape::{is_amount, is_typed_value};
use crate::csv::table_words::is_missing;

/// At most this many rows of units or labels lie between the names and the values.
const LABEL_ROWS_MAX: usize = 5;
const ROWS_MAX: usize = 20;
/// The number of values that show what a column holds.
const VALUES_MAX: usize = 10;
/// A row may have words in place of its measurements, but a header hardly starts with a key.
const KEY_VOTES: usize = 3;
/// Fewer consecutive integers occur in data by chance.
const SERIES_LEN_MIN: usize = 3;

/// The kinds of typed cells that may be names: years, percentiles, and dates or times.
const KINDS: [fn(&str) -> bool; 3] = [is_year, |it| it.ends_with('%'), |it| !is_amount(it)];

fn value_votes(column: usize) -> usize {
    if column == 0 { KEY_VOTES } else { 1 }
}

/// What the cells of a record suggest. A string above other strings suggests nothing.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Votes {
    /// Different words above columns of numbers or dates.
    pub(super) names: usize,
    /// Numbers and dates that are unlike their column, such as years, percentiles or `1,2,3`.
    pub(super) numeric_names: usize,
    /// Cells that are like the rest of their column.
    pub(super) values: usize,
}

impl Votes {
    /// Compares the first record with those below it.
    pub(super) fn count(records: &[Record<'_>]) -> Self {
        let mut votes = Votes::default();
        let Some((row, below)) = records.split_first() else { return votes };
        let label_count = below.iter().take(LABEL_ROWS_MAX + 1).position(has_typed_value);
        let below = &below[label_count.unwrap_or(0)..];
        let starts_table =
            |pair: &[Record<'_>]| pair[0].end < pair[1].start && !has_typed_value(&pair[1]);
        let len =
            below.windows(2).take(ROWS_MAX).position(starts_table).map_or(ROWS_MAX, |idx| idx + 1);
        let others = below.iter().take(len).filter(|other| other.values != row.values);
        let mut below = Vec::with_capacity(len);
        below.extend(others);
        let series = find_series(row);
        let (mut words, mut column) = (BTreeSet::new(), Vec::with_capacity(VALUES_MAX));
        for (idx, cell) in row.filled().filter(|(_, cell)| !is_missing(cell)) {
            let values = below.iter().map(|other| other.cell(idx));
            let mut values = values.filter(|it| !is_missing(it)).take(VALUES_MAX);
            let is_typed = is_typed_value(cell);
            let is_in_series = series.as_ref().is_some_and(|it| it.contains(&idx));
            // Most cells of rows are plain numbers, which one value below them decides.
            if is_typed && !is_in_series && !KINDS.iter().any(|is_of_kind| is_of_kind(cell)) {
                votes.values += usize::from(values.any(is_typed_value)) * value_votes(idx);
                continue;
            }
            column.clear();
            column.extend(values);
            if !is_typed {
                if column.contains(&cell) || is_never_a_name(cell) {
                    votes.values += 1;
                } else if is_typed_column(&column) && words.insert(cell) {
                    votes.names += 1;
                }
            } else if column.iter().any(|value| is_typed_value(value)) {
                if is_in_series || is_unlike(cell, &column) {
                    votes.numeric_names += 1;
                } else {
                    votes.values += value_votes(idx);
                }
            }
        }
        if votes.names == 0 && series.is_some_and(|series| is_by_chance(series, &below)) {
            votes.values += std::mem::take(&mut votes.numeric_names);
        }
        votes
    }

    pub(super) fn are_for_names(self) -> bool {
        self.names > self.values
    }

    /// Whether the only evidence is numbers that may be names.
    pub(super) fn are_numeric(self) -> bool {
        self.names == 0 && self.values == 0 && self.numeric_names > 0
    }
}

pub(in crate::csv) fn has_typed_value(row: &Record<'_>) -> bool {
    row.filled().any(|(_, cell)| is_typed_value(cell))
}

pub(super) fn is_year(cell: &str) -> bool {
    cell.parse::<u32>().is_ok_and(|year| (1500..=2200).contains(&year))
}

/// The positions of the first cells that count up from 0 or 1, as the numbers of weeks do.
fn find_series(row: &Record<'_>) -> Option<Range<usize>> {
    let number = |idx: usize| row.cell(idx).parse::<usize>().ok();
    (0..row.values.len()).find_map(|start| {
        let first = number(start).filter(|first| *first <= 1)?;
        let len = (0..).take_while(|step| number(start + step) == Some(first + step)).count();
        (len >= SERIES_LEN_MIN).then_some(start..start + len)
    })
}

/// Whether the rows below a series count up too, or have small integers such as grades.
fn is_by_chance(series: Range<usize>, below: &[&Record<'_>]) -> bool {
    let is_similar = |row: &&&Record<'_>| {
        let numbers: Vec<usize> =
            series.clone().filter_map(|idx| row.cell(idx).parse().ok()).collect();
        numbers.len() == series.len()
            && (numbers.iter().all(|number| *number <= 2 * series.len())
                || numbers.windows(2).all(|pair| pair[1].checked_sub(pair[0]) == Some(1)))
    };
    below.iter().filter(is_similar).count() * 2 >= below.len()
}

/// Words may precede or follow the values, as units and footers do. One between them shows that
/// the column has words too.
fn is_typed_column(column: &[&str]) -> bool {
    let (mut typed_count, mut run_count, mut follows_typed) = (0, 0, false);
    for cell in column {
        let is_typed = is_typed_value(cell);
        typed_count += usize::from(is_typed);
        run_count += usize::from(is_typed && !follows_typed);
        follows_typed = is_typed;
    }
    typed_count * 2 >= column.len() && run_count == 1
}

/// Whether a typed cell is of another kind than most values of its column.
fn is_unlike(cell: &str, column: &[&str]) -> bool {
    KINDS.into_iter().any(|is_of_kind| {
        is_of_kind(cell) && column.iter().filter(|it| is_of_kind(it)).count() * 2 < column.len()
    })
}
