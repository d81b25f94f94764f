//! Two-row headers: labels for groups of columns above the column names.

use std::collections::HashSet;

use super::sample::{Record, is_text_value};
use super::votes::{Votes, is_year};
use crate::csv::shape::{is_mostly_typed, is_units_row};
use crate::csv::table_words::is_missing;

pub(super) fn is_name(cell: &str) -> bool {
    (is_year(cell) || is_text_value(cell)) && !is_missing(cell)
}

/// Whether the first record has only names, and one of them is above a typed column.
pub(super) fn has_names_over_values(records: &[Record<'_>]) -> bool {
    let Some(first) = records.first() else { return false };
    first.filled().count() > 1 && first.filled().all(|(_, cell)| is_name(cell)) && {
        let votes = Votes::count(records);
        votes.names + votes.numeric_names > 0
    }
}

/// Whether the second record has the choices of a survey: it names several columns that the first
/// leaves unnamed, and lacks the number or date with which each row starts.
fn has_choices(records: &[Record<'_>]) -> bool {
    const ROWS_MAX: usize = 20;
    let [questions, choices, below @ ..] = records else { return false };
    let has_key = |row: &Record<'_>| row.cell(0).starts_with(|c: char| c.is_ascii_digit());
    let name_count = || choices.filled().filter(|(_, cell)| is_name(cell)).count();
    choices.cell(0).is_empty()
        && !questions.cell(0).is_empty()
        && choices.filled().filter(|(idx, _)| questions.cell(*idx).is_empty()).count() > 1
        && name_count() * 4 >= choices.filled().count() * 3
        && !below.is_empty()
        && below.iter().take(ROWS_MAX).all(has_key)
}

/// The column names, if the first record has labels for groups of the names in the second.
///
/// A name from the second row is used as it is, unless it is empty or occurs in several groups.
pub(super) fn merge_header_rows(records: &[Record<'_>]) -> Option<Vec<String>> {
    let [groups, names, below @ ..] = records else { return None };
    let width = names.values.len();
    // A label spans columns by empty cells after it, or by repeating itself.
    let is_spanned = |idx: usize| {
        let label = groups.cell(idx);
        !names.cell(idx).is_empty() && (label.is_empty() || label == groups.cell(idx - 1))
    };
    let is_named = |idx: usize| !names.cell(idx).is_empty() || !groups.cell(idx).is_empty();
    let is_two_rows = groups.values.len() == width
        && (1..width).any(is_spanned)
        && !groups.is_empty()
        && groups.filled().all(|(_, cell)| is_name(cell))
        && (has_names_over_values(&records[1..]) || has_choices(records))
        && (0..width).all(|idx| idx == 0 || is_named(idx) || !is_mostly_typed(below, idx));
    let has_all_names = || (0..width).all(|idx| !groups.cell(idx).is_empty());
    if !is_two_rows || is_units_row(names) && has_all_names() {
        return None;
    }
    let mut seen = HashSet::new();
    let repeated: HashSet<&str> =
        names.filled().map(|(_, name)| name).filter(|name| !seen.insert(*name)).collect();
    let mut group = "";
    let merged = (0..width).map(|idx| {
        let (label, name) = (groups.cell(idx), names.cell(idx));
        if !label.is_empty() {
            group = label;
        }
        let is_alone = !label.is_empty()
            && label != groups.cell(idx + 1)
            && (idx + 1 == width || !groups.cell(idx + 1).is_empty())
            && (idx == 0 || label != groups.cell(idx - 1));
        match name {
            // Surveys write `Response` below each question.
            _ if is_alone && repeated.contains(name) => label.to_string(),
            "" => label.to_string(),
            _ if repeated.contains(name) && !group.is_empty() => format!("{group}_{name}"),
            _ => name.to_string(),
        }
    });
    Some(merged.collect())
}

/// Whether the second record fills the gaps of the first with strings, and lacks the key that all
/// rows have. Without a typed column below them, these may be names or data.
pub(super) fn may_have_two_rows(records: &[Record<'_>]) -> bool {
    let [first, second, below @ ..] = records else { return false };
    let mut gaps = (1..first.values.len()).filter(|idx| first.cell(*idx).is_empty()).peekable();
    gaps.peek().is_some()
        && gaps.all(|idx| !second.cell(idx).is_empty())
        && second.filled().all(|(_, cell)| is_name(cell))
        && second.cell(0).is_empty()
        && !below.is_empty()
        && below.iter().all(|row| !row.cell(0).is_empty())
}
