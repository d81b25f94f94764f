//! Details: rows between the header and the data that describe a series. They are in doubt.

use super::columns::is_vacant;
use super::sums::is_amount;
use crate::csv::sniff::sample::Record;
use crate::csv::table_words::is_missing;

const DETAIL_ROWS_MAX: usize = 10;
/// Fewer rows do not show that the first ones are different.
const DATA_ROWS_MIN: usize = 10;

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
        let is_word = !is_vacant(cell) && !is_missing(cell) && !is_amount(cell);
        idx > 0 && is_word && data.iter().all(is_number)
    };
    if details.iter().flat_map(Record::filled).any(is_unlike_data) { count } else { 0 }
}
