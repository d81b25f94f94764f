//! Subheaders: rows of dashes, units or further labels between the header and the data.

use super::Verdict;
use super::columns::{has_gap, is_typed, is_typed_value, is_vacant};
use crate::csv::sniff::sample::Record;
use crate::csv::table_words::{is_dashes, is_description, is_missing, is_unit, is_units_label};

const ROWS_MAX: usize = 3;
/// Words that are not units are a header only above this many columns of numbers or dates.
const LABELED_COLUMNS_MIN: usize = 3;
/// Words that columns are often named, and that few values are.
pub(in crate::csv) const COLUMN_NAMES: &str = "name id key code word text line value label title \
    item type tag category status city country email url path file description comment note \
    message column";

/// Whether every value of a record is made of dashes.
pub(in crate::csv) fn is_dash_row(row: &Record<'_>) -> bool {
    !row.is_empty() && row.filled().all(|(_, cell)| is_dashes(cell))
}

/// Whether a row of dashes is a drawn line. Dashes are also how missing values are written, so it
/// must cross the whole table, and have a cell that no row of `data` has.
pub(super) fn is_rule(row: &Record<'_>, data: &[&Record<'_>]) -> bool {
    let is_new = |(idx, cell): (usize, &str)| {
        cell.len() > 1 && data.iter().all(|other| other.cell(idx) != cell)
    };
    let is_ragged = data.first().is_some_and(|first| first.values.len() != row.values.len());
    is_dash_row(row)
        && row.filled().any(is_new)
        && (is_ragged || row.filled().count() == row.values.len())
}

/// Whether most values of a record are units.
pub(in crate::csv) fn is_units_row(row: &Record<'_>) -> bool {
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
    let lacks_key = is_vacant(row.cell(0))
        && !data.is_empty()
        && data.iter().all(|other| !is_vacant(other.cell(0)));
    if is_dash_row(row) {
        // A dash is also the unit of a count, and such a row has no value to lose.
        let has_only_units = row.cell(0).is_empty() && lacks_key;
        return if is_rule(row, data) || has_only_units { Verdict::Skip } else { Verdict::Data };
    }
    let cells = row.filled().filter(|(_, cell)| !is_vacant(cell));
    let (over_typed, over_strings): (Vec<_>, Vec<_>) =
        cells.partition(|(idx, _)| is_typed(data, *idx));
    // A value that is merely malformed has digits, and a row that lost its delimiters is short.
    let is_value = |cell: &str| {
        is_missing(cell)
            || cell.contains(|c: char| c.is_ascii_digit())
                && !is_unit(cell)
                && !is_description(cell)
    };
    let is_ragged = data.first().is_some_and(|first| first.values.len() != row.values.len());
    let value_count = over_typed.iter().filter(|(_, cell)| is_value(cell)).count();
    let has_key = over_strings.iter().any(|(idx, cell)| is_like_column(cell, data, *idx));
    let is_withheld = has_key && over_typed.iter().all(|(_, cell)| is_footnote_mark(cell));
    if is_ragged || value_count * 2 >= over_typed.len() || is_withheld {
        return Verdict::Data;
    }
    let units: Vec<&str> =
        over_typed.iter().map(|(_, cell)| *cell).filter(|cell| is_unit(cell)).collect();
    let has_no_data =
        value_count == 0 && !has_key && over_strings.iter().all(|(_, cell)| is_unit(cell));
    // A data row may have words in place of measurements, but hardly in place of its key as well.
    let labels_key = over_typed[0].0 == 0 && !is_value(over_typed[0].1);
    let label_count = over_typed.len() - value_count;
    let labels_all =
        || (0..row.values.len()).all(|idx| !is_vacant(row.cell(idx)) || !is_typed(data, idx));
    let is_proven = match units[..] {
        _ if labels_key && label_count >= LABELED_COLUMNS_MIN && labels_all() => true,
        [] => false,
        // One letter may as well be a size or a grade.
        [unit] => {
            let is_letter = unit.len() == 1 && unit.starts_with(char::is_alphabetic);
            !is_letter && has_no_data && has_gap(row, data)
        }
        _ => has_no_data,
    };
    let has_labels = !units.is_empty() || over_typed.len() >= 2 || is_description(over_typed[0].1);
    // One word in place of a number is ordinary, unless the row also lacks its key.
    let has_long_units = units.iter().filter(|unit| unit.len() > 1).count() >= 2;
    let is_name = |cell: &str| COLUMN_NAMES.split(' ').any(|name| name.eq_ignore_ascii_case(cell));
    let names_keys = value_count == 0
        && is_name(row.cell(0))
        && !data.iter().any(|other| is_name(other.cell(0)));
    let is_unlike_data = lacks_key && has_labels
        || labels_key && label_count >= 2
        || has_long_units && !has_key
        || names_keys;
    if is_proven {
        Verdict::Skip
    } else if is_unlike_data && (has_no_data || data.len() >= 2) {
        Verdict::Doubtful
    } else {
        Verdict::Data
    }
}

/// Whether a word has the length and the case of the strings in its column, as `MA` above `NY`.
fn is_like_column(cell: &str, data: &[&Record<'_>], idx: usize) -> bool {
    let form = |text: &str| {
        let has = |test: fn(char) -> bool| text.contains(test);
        (text.chars().count(), has(char::is_uppercase), has(char::is_lowercase))
    };
    cell.chars().all(char::is_alphabetic)
        && !is_units_label(cell)
        && data.iter().any(|row| form(row.cell(idx)) == form(cell))
}

/// Whether a cell is a mark such as `(D)` or `[x]`, which statistical tables put for a withheld value.
fn is_footnote_mark(cell: &str) -> bool {
    matches!(cell.as_bytes(), [b'(' | b'[', _, b')' | b']'] | [b'(' | b'[', _, _, b')' | b']'])
}
