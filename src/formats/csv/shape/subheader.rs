//! Subheaders: rows of dashes, units or further labels between the header and the data.

use super::columns::{find_gap, is_typed, is_typed_value, is_vacant};
use super::totals::Verdict;
use super::words::{is_dashes, is_missing, is_unit};
use crate::formats::csv::sniff::sample::Record;

const ROWS_MAX: usize = 3;

/// Whether every value of a record is made of dashes.
pub(in crate::formats::csv) fn is_dash_row(row: &Record<'_>) -> bool {
    !row.is_empty() && row.filled().all(|(_, cell)| is_dashes(cell))
}

/// Whether most values of a record are units.
pub(in crate::formats::csv) fn is_units_row(row: &Record<'_>) -> bool {
    row.filled().filter(|(_, cell)| is_unit(cell) || is_dashes(cell)).count() * 2
        > row.filled().count()
}

/// How many of the first rows may be subheaders, because they have no number or date.
pub(super) fn count_candidates(rows: &[&Record<'_>]) -> usize {
    let has_no_values = |row: &Record<'_>| !row.filled().any(|(_, cell)| is_typed_value(cell));
    match rows.iter().take(ROWS_MAX + 1).position(|row| !has_no_values(row)) {
        Some(count) => count,
        // In a table of strings, only dashes stand out.
        None => rows.iter().take(1).filter(|row| is_dash_row(row)).count(),
    }
}

/// Decides whether a candidate is a subheader. `data` are the rows below all candidates.
pub(super) fn judge_subheader(row: &Record<'_>, data: &[&Record<'_>]) -> Verdict {
    if is_dash_row(row) {
        // `-` alone is also how a missing value is written.
        let is_drawn = row.filled().any(|(_, cell)| cell.len() > 1);
        let is_rule = is_drawn || row.values.len() > 1 && find_gap(row, data).is_some();
        return if is_rule { Verdict::Skip } else { Verdict::Data };
    }
    let cells = row.filled().filter(|(_, cell)| !is_vacant(cell));
    let (over_typed, over_strings): (Vec<_>, Vec<_>) =
        cells.partition(|(idx, _)| is_typed(data, *idx));
    // A value that is merely malformed has digits, and a row that lost its delimiters is short.
    let is_value = |cell: &str| {
        is_missing(cell) || cell.contains(|c: char| c.is_ascii_digit()) && !is_unit(cell)
    };
    let is_ragged = data.first().is_some_and(|first| first.values.len() != row.values.len());
    if is_ragged || over_typed.is_empty() || over_typed.iter().any(|(_, cell)| is_value(cell)) {
        return Verdict::Data;
    }
    let unit_count = over_typed.iter().filter(|(_, cell)| is_unit(cell)).count();
    let has_no_data = over_strings.iter().all(|(_, cell)| is_unit(cell));
    // A data row may have words in place of measurements, but hardly in place of its key as well.
    let labels_key = over_typed.len() >= 2 && over_typed[0].0 == 0;
    if labels_key || has_no_data && (unit_count > 0 || find_gap(row, data).is_some()) {
        Verdict::Skip
    } else if data.len() >= 2 && (unit_count > 0 || over_typed.len() >= 2) {
        Verdict::Doubtful
    } else {
        Verdict::Data
    }
}
