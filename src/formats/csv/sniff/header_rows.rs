//! Rows above the column names: titles, and the group labels of a two-row header.
//!
//! Spreadsheets pad every row to the same width, so these rows are recognized by their empty cells.

use std::collections::HashSet;

use super::header::begins_with_names;
use super::sample::{Record, is_text_value, read_records};
use crate::common::table_words::{is_missing, is_sentence};
use crate::formats::csv::dialect::{CsvOptions, Dialect};
use crate::formats::csv::shape::{is_mostly_typed, is_typed_value, is_units_row};

/// Longer preambles are not looked for.
pub(super) const PREAMBLE_RECORDS_MAX: usize = 50;
/// The number of records that decide whether a table starts after a title.
const TITLED_RECORDS_MAX: usize = 10;

/// The number of records before the header that hold a title or nothing, such as `Sales,,,`.
pub(super) fn count_title_rows(dialect: &Dialect, body: &[u8], cut: bool) -> usize {
    let filled = |record: &Record<'_>| record.filled().count();
    let Some(first) = read_records(dialect, body, cut, 1).pop() else { return 0 };
    let width = first.values.len();
    if filled(&first) > 1 && is_followed_by_blank_line(dialect, body, 1) {
        // `Sales, 2024`, a blank line, and the names after it.
        let records = read_records(dialect, body, cut, TITLED_RECORDS_MAX);
        if records.get(1..).is_some_and(begins_with_names) {
            return 1;
        }
    }
    if filled(&first) == width || filled(&first) > 2 {
        return 0;
    }
    let records = read_records(dialect, body, cut, PREAMBLE_RECORDS_MAX + TITLED_RECORDS_MAX);
    // Pairs such as `Exported:,2024-01-31,,` count as titles if an empty row sets them apart.
    let sparse_count = records.iter().take_while(|row| filled(row) <= 2.min(width - 1)).count();
    let is_set_apart = |idx: &usize| {
        let (above, row) = (&records[idx - 1], &records[*idx]);
        let is_apart = above.is_empty() || above.end < row.start || above.cell(0).ends_with(':');
        is_apart && starts_table(&records[*idx..])
    };
    let count = records.iter().take_while(|row| filled(row) <= 1).count();
    if let Some(start) = (count + 1..records.len().min(sparse_count + 1)).find(is_set_apart) {
        return start;
    }
    let is_full = |record: &Record<'_>| record.values.len() == width && filled(record) == width;
    let has_names = || records[count].filled().all(|(_, cell)| is_name(cell));
    // Without numbers below the names, `Ana,,` may as well be a row and `name,` a header.
    let is_title = width > 2
        && records.get(count).is_some_and(is_full)
        && (has_break(&records[..=count])
            || has_names() && records[..count].iter().all(starts_with_sentence));
    match count.checked_sub(1) {
        // A single label over names with gaps or duplicates belongs to a two-row header.
        Some(last) if !is_title && merge_header_rows(&records[last..]).is_some() => last,
        _ if is_title || starts_table(&records[count..]) => count,
        _ => 0,
    }
}

/// Whether the first `count` records, which are shorter than the rest, are not rows of the table.
pub(super) fn is_preamble(
    dialect: &Dialect,
    body: &[u8],
    cut: bool,
    count: usize,
    options: &CsvOptions,
) -> bool {
    if options.header == Some(false) && options.takes_any_width() {
        return false;
    }
    let records = read_records(dialect, body, cut, count + TITLED_RECORDS_MAX);
    let Some((above, table @ [first, ..])) = records.split_at_checked(count) else { return false };
    let may_have_header = options.header != Some(false);
    let has_names = may_have_header && first.filled().all(|(_, cell)| is_name(cell));
    let is_title = |row: &Record<'_>| {
        let breaks_type = !is_typed_value(row.cell(0)) && is_mostly_typed(table, 0);
        starts_with_sentence(row) || row.values.len() == 1 && (has_names || breaks_type)
    };
    has_break(&records[..=count])
        || may_have_header && starts_table(table)
        || above.iter().all(is_title)
}

/// The number of records before a wider table that are set apart from it and have details such as
/// `Account:,12-345`. Records that may be a table of their own do not count.
pub(super) fn count_detail_rows(dialect: &Dialect, body: &[u8], cut: bool) -> usize {
    let records = read_records(dialect, body, cut, PREAMBLE_RECORDS_MAX + TITLED_RECORDS_MAX);
    let Some(header) = find_later_header(&records) else { return 0 };
    let count = records.partition_point(|row| row.start < header.start);
    let caption_count =
        records[..count].iter().rev().take_while(|row| row.filled().count() <= 1).count();
    let is_apart = has_break(&records[count.saturating_sub(caption_count + 1)..=count]);
    let has_label = records[..count].iter().any(|row| row.cell(0).ends_with(':'));
    if is_apart && has_label { count } else { 0 }
}

/// Whether an empty line or row comes before the last record.
fn has_break(records: &[Record<'_>]) -> bool {
    records.windows(2).any(|pair| pair[0].is_empty() || pair[0].end < pair[1].start)
}

fn starts_with_sentence(record: &Record<'_>) -> bool {
    record.filled().next().is_some_and(|(_, cell)| is_sentence(cell))
}

/// A later record that is wider than the first and has names above values.
pub(super) fn find_later_header<'r, 't>(records: &'r [Record<'t>]) -> Option<&'r Record<'t>> {
    let width = records.first()?.values.len();
    let start =
        records.iter().take(PREAMBLE_RECORDS_MAX).position(|row| row.values.len() > width)?;
    has_names_over_values(&records[start..]).then(|| &records[start])
}

/// Whether a blank line follows the first `count` records.
pub(super) fn is_followed_by_blank_line(dialect: &Dialect, body: &[u8], count: usize) -> bool {
    let end = read_records(dialect, body, true, count).last().map_or(0, |record| record.end);
    matches!(body.get(end..), Some([b'\r', b'\n', ..] | [b'\n', ..]))
}

fn starts_table(records: &[Record<'_>]) -> bool {
    has_names_over_values(records) || merge_header_rows(records).is_some()
}

fn is_name(cell: &str) -> bool {
    let is_year = cell.parse::<u32>().is_ok_and(|year| (1500..=2200).contains(&year));
    (is_year || is_text_value(cell)) && !is_missing(cell)
}

/// Whether the first record has only names, and one of them is above a typed column.
fn has_names_over_values(records: &[Record<'_>]) -> bool {
    let Some((first, below)) = records.split_first() else { return false };
    let is_contrast = |(idx, name): (usize, &str)| {
        let is_alike = |row: &Record<'_>| is_name(row.cell(idx)) && !row.cell(idx).is_empty();
        let is_repeated = below.iter().any(|row| row.cell(idx) == name);
        // A word between the values shows that the first may be a value too.
        let values = below.iter().map(|row| row.cell(idx)).filter(|cell| !is_missing(cell));
        let kinds: Vec<bool> = values.take(TITLED_RECORDS_MAX).map(is_typed_value).collect();
        let is_mixed = kinds.chunk_by(|a, b| a == b).filter(|run| run[0]).count() > 1;
        !is_repeated
            && !is_mixed
            && is_mostly_typed(below, idx)
            && !below.iter().take(3).all(is_alike)
    };
    first.filled().count() > 1
        && first.filled().all(|(_, cell)| is_name(cell))
        && first.filled().any(is_contrast)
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
        && has_names_over_values(&records[1..])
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

/// Whether the second record fills the gaps of the first with strings. Without a typed column
/// below them, these may be names or data.
pub(super) fn may_have_two_rows(records: &[Record<'_>]) -> bool {
    let [first, second, ..] = records else { return false };
    let mut gaps = (1..first.values.len()).filter(|idx| first.cell(*idx).is_empty()).peekable();
    gaps.peek().is_some()
        && gaps.all(|idx| !second.cell(idx).is_empty())
        && second.filled().all(|(_, cell)| is_name(cell))
}
