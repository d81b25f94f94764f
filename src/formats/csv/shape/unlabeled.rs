//! Rows that may not be data, but have no label that says so. They are kept, with a note.

use super::columns::{is_typed_value, is_vacant};
use super::sums::{Sums, count_significant_digits, is_amount};
use super::totals::find_label;
use crate::formats::csv::sniff::sample::Record;

const DETAIL_ROWS_MAX: usize = 10;
/// Fewer rows do not show that the first ones are different.
const DATA_ROWS_MIN: usize = 10;
/// Sums with this many significant digits hardly match by chance.
const SUBTOTAL_DIGITS_MIN: usize = 4;

/// The number of first rows that describe a series, as `Last update,27/01/2022` does. They start
/// with a word where all others have a period or a number, and have strings above numbers.
pub(super) fn count_detail_rows(rows: &[Record<'_>]) -> usize {
    let count = rows
        .iter()
        .take(DETAIL_ROWS_MAX)
        .take_while(|row| row.cell(0).starts_with(char::is_alphabetic))
        .count();
    let (details, data) = rows.split_at(count);
    let has_numeric_key = |row: &Record<'_>| row.cell(0).starts_with(|c: char| c.is_ascii_digit());
    if count < 2 || data.len() < DATA_ROWS_MIN || !data.iter().all(has_numeric_key) {
        return 0;
    }
    let is_unlike_data = |(idx, cell): (usize, &str)| {
        let is_number = |row: &Record<'_>| is_amount(row.cell(idx));
        idx > 0 && !is_vacant(cell) && !is_amount(cell) && data.iter().all(is_number)
    };
    if details.iter().flat_map(Record::filled).any(is_unlike_data) { count } else { 0 }
}

/// The first row before a gap that has the sums of its block, with the column of its name.
pub(super) fn find_subtotal<'r, 't>(rows: &'r [Record<'t>]) -> Option<(&'r Record<'t>, usize)> {
    let mut blocks = rows.chunk_by(|a, b| a.end == b.start && !b.is_empty());
    // The end of the last block is judged as a footer.
    blocks.next_back();
    blocks.filter(|block| block.len() > 2).find_map(|block| {
        let (last, others) = block.split_last().filter(|(last, _)| find_label(last).is_none())?;
        let mut sums = Sums::default();
        others.iter().for_each(|row| _ = sums.add(&row.values));
        let totals = last.filled().filter(|(idx, cell)| sums.count_terms(*idx, cell) > Some(1));
        let digit_count: usize = totals.map(|(_, cell)| count_significant_digits(cell)).sum();
        let is_name = |(idx, cell): &(usize, &str)| {
            !is_typed_value(cell) && others.iter().all(|row| row.cell(*idx) != *cell)
        };
        let (column, _) = last.filled().find(is_name)?;
        (digit_count >= SUBTOTAL_DIGITS_MIN).then_some((last, column))
    })
}
