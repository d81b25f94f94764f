//! Header search: finds the last line of names above the longest run of typed rows, below any
//! titles, details and further header rows. A sheet is searched through its outline.
//!
//! Invariant: the lines above the header are skipped only if they cannot be rows of the table.
//! Otherwise they stay, and the caller records a doubt if a later line stands apart from them.

use std::cell::OnceCell;
use std::ops::Range;

use super::header::{has_header, is_series_of_integers};
use super::header_rows::{has_names_over_values, is_name, merge_header_rows};
use super::sample::Record;
use super::votes::{Votes, has_typed_value};
use crate::csv::dialect::CsvOptions;
use crate::csv::shape::other_tables::has_uniform_column;
use crate::csv::shape::{is_mostly_typed, is_typed_value, is_units_row};
use crate::csv::table_words::{is_description, is_sentence};

/// Longer preambles are not looked for.
pub(super) const PREAMBLE_RECORDS_MAX: usize = 50;
const RECORDS_MAX: usize = 3 * PREAMBLE_RECORDS_MAX;
/// This many typed rows are a table, unless they are pairs of a key and a value.
const LONG_RUN_LEN: usize = 10;
/// More typed rows below names are a table of their own, if the table after them is shorter.
const DETAILS_RUN_LEN_MAX: usize = 3;
/// The number of records after a line that show the form of its table.
const NEAR_RECORDS_MAX: usize = 6;

/// Where the table starts, as positions of records.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct TableStart {
    /// The records before the table.
    pub(super) preamble_len: usize,
    /// A later line that may be the real header.
    pub(super) later_header: Option<usize>,
    /// Whether more than its words sets that line apart from the rows above it.
    pub(super) is_in_doubt: bool,
}

/// A line of names.
#[derive(Debug, Clone, Copy)]
struct Names {
    idx: usize,
    votes: Votes,
    /// The typed rows between it and the next line of names.
    run_len: usize,
}

/// `short_count` is the number of first records that have fewer fields than most.
pub(super) fn find_table_start(
    sample: &[Record<'_>],
    short_count: usize,
    options: &CsvOptions,
) -> TableStart {
    let records = &sample[..sample.len().min(RECORDS_MAX)];
    let names = (options.header != Some(false)).then(|| find_names(records)).flatten();
    let preamble_len = names
        .and_then(|names| count_preamble(records, names))
        .unwrap_or_else(|| count_titles(records, short_count, options));
    let later = names.filter(|it| it.idx > preamble_len && is_convincing(sample, *it));
    let is_in_doubt = later.is_some_and(|names| stands_apart(sample, preamble_len, names));
    TableStart { preamble_len, later_header: later.map(|names| names.idx), is_in_doubt }
}

fn count_filled(row: &Record<'_>) -> usize {
    row.filled().count()
}

fn count_typed(row: &Record<'_>) -> usize {
    row.filled().filter(|(_, cell)| is_typed_value(cell)).count()
}

/// The line of names that has the most cells below it.
fn find_names(records: &[Record<'_>]) -> Option<Names> {
    let typed_counts = vec![OnceCell::new(); records.len()];
    let typed = |idx: usize| *typed_counts[idx].get_or_init(|| count_typed(&records[idx]));
    let (mut found, mut typed_len) = (Vec::<Names>::new(), 0);
    for (idx, row) in records.iter().enumerate() {
        // Most rows are ruled out by having as many typed cells as their neighbors.
        let mut below = (idx + 1..records.len()).take(NEAR_RECORDS_MAX);
        let stands_out = match typed(idx) {
            _ if idx >= PREAMBLE_RECORDS_MAX => false,
            0 => below.any(|other| typed(other) > 0),
            count if typed_len == 0 || count > typed(idx - 1) => true,
            count => below.any(|other| typed(other) > count),
        };
        if let Some(votes) = stands_out.then(|| weigh_line(records, idx)).flatten() {
            if found.last().is_none_or(|last| !belongs_to_header(records, *last, idx)) {
                found.push(Names { idx, votes, run_len: 0 });
                typed_len = 0;
            }
        } else if typed(idx) > 0 {
            typed_len += 1;
            if let Some(last) = found.last_mut() {
                let width = records[last.idx].values.len();
                last.run_len += usize::from(row.filled().all(|(column, _)| column < width));
            }
            if typed_len >= LONG_RUN_LEN && count_filled(row) > 2 {
                return found.pop().filter(|last| last.run_len > 0);
            }
        } else if idx >= PREAMBLE_RECORDS_MAX && found.is_empty() {
            break;
        }
    }
    let found = found.into_iter().rev().filter(|names| names.run_len > 0);
    found.max_by_key(|names| names.run_len * count_filled(&records[names.idx]))
}

/// The votes for a record, if it is a line of names.
fn weigh_line(records: &[Record<'_>], idx: usize) -> Option<Votes> {
    let (above, table) = records.split_at(idx);
    let votes = (count_filled(&table[0]) > 1).then(|| Votes::count(table))?;
    // Between rows, numbers look like years by chance.
    let has_numeric_names = || {
        let is_first = above.iter().all(|row| is_sparse(row, table));
        (is_first || is_series_of_integers(&table[0]))
            && has_header(&table[..table.len().min(LONG_RUN_LEN)])
            || is_first && idx > 0 && merge_header_rows(&records[idx - 1..]).is_some()
    };
    // Below titles, a tie is enough: the table starts there, with a header or without.
    let starts_table =
        || votes.names > 0 && idx > 0 && above.iter().all(|row| is_sparse(row, table));
    let is_tie = votes.names == votes.values;
    (votes.are_for_names()
        || is_tie && starts_table()
        || votes.are_numeric() && has_numeric_names())
    .then_some(votes)
}

/// Whether a later line repeats the names, or is a further row of their header.
fn belongs_to_header(records: &[Record<'_>], names: Names, idx: usize) -> bool {
    let (header, row) = (&records[names.idx], &records[idx]);
    // Two cells may be a key and its value, with the real header below them.
    let is_subheader = is_units_row(row) && !has_typed_value(row)
        || row.filled().all(|(_, cell)| is_description(cell))
        || count_filled(header) > 2
            && header.values.len() == row.values.len()
            && !has_typed_value(row);
    header.values == row.values
        || names.run_len == 0
            && is_subheader
            && count_filled(header) >= count_filled(row)
            && !has_break(&records[names.idx..=idx])
}

/// Whether a later line is more than a row with a word in place of a number.
fn is_convincing(records: &[Record<'_>], names: Names) -> bool {
    let (above, [row, below @ ..]) = records.split_at(names.idx) else { return false };
    let (Some(previous), Some(next)) = (above.last(), below.first()) else { return false };
    let recurs = |other: &Record<'_>| {
        other.values != row.values
            && row.filled().any(|(idx, cell)| other.cell(idx) == cell && !is_typed_value(cell))
    };
    let typed_count = below.iter().take(NEAR_RECORDS_MAX).map(count_typed).max().unwrap_or(0);
    let follows_details = above.len() > 1
        && (above.iter().all(|other| count_typed(other) < typed_count)
            || count_filled(row) == 2 && names.run_len >= LONG_RUN_LEN);
    let starts_anew = previous.values.len() != row.values.len()
        || count_filled(previous) < count_filled(row)
        || previous.end < row.start
        || previous.cell(0).ends_with(':');
    (names.votes.names != 1
        || count_filled(row) >= count_filled(next) && (follows_details || starts_anew))
        && !below.iter().any(recurs)
}

/// Whether a later line differs from a row that has words in place of some numbers. The table that
/// is read begins at `start`.
fn stands_apart(records: &[Record<'_>], start: usize, names: Names) -> bool {
    let above = &records[start..names.idx];
    let [row, below @ ..] = &records[names.idx..] else { return false };
    let (Some(previous), Some(next)) = (above.last(), below.first()) else { return false };
    let starts_anew = previous.values.len() != row.values.len()
        || previous.is_empty()
        || previous.end < row.start && row.end == next.start
        || previous.cell(0).ends_with(':')
        || above.iter().all(|other| count_filled(other) < count_filled(row));
    let has_no_key =
        is_mostly_typed(below, 0) || row.cell(0).is_empty() && !next.cell(0).is_empty();
    // The values of details are both words and numbers.
    let follows_details = || {
        let typed_count = above.iter().filter(|other| has_typed_value(other)).count();
        count_filled(row) == 2
            && names.run_len >= LONG_RUN_LEN
            && typed_count > 0
            && above.len() - typed_count > 2
            && below.iter().take(names.run_len).all(has_typed_value)
    };
    let starts_typed_keys = above.len() > 1
        && is_mostly_typed(below, 0)
        && above.iter().chain([row]).all(|other| !is_typed_value(other.cell(0)));
    starts_anew || names.votes.names > 1 && has_no_key || starts_typed_keys || follows_details()
}

/// Whether the records above some names are pairs of a key and a value, as instruments write them.
/// They may be as wide as the table, so it must be long, and have numbers or dates as its keys.
fn has_details_above(records: &[Record<'_>], names: Names) -> bool {
    let (above, table) = records.split_at(names.idx);
    let is_pair = |row: &Record<'_>| count_filled(row) <= 2 && !is_typed_value(row.cell(0));
    let is_word = |(_, cell): (usize, &str)| !cell.starts_with(|c: char| c.is_ascii_digit());
    above.len() > 1
        && names.run_len >= LONG_RUN_LEN
        && names.votes.names == table[0].values.len()
        && table[0].filled().all(is_word)
        && !is_units_row(&table[0])
        && above.iter().all(is_pair)
        && above.iter().any(has_typed_value)
        && !has_uniform_column(&above[1..])
}

/// The number of records before the first row of a header that ends with `names`. `None` if they
/// may be data.
fn count_preamble(records: &[Record<'_>], names: Names) -> Option<usize> {
    let is_start = |idx: &usize| is_preamble(records, *idx, names.run_len);
    let is_header_row = |idx: &usize| {
        let (row, next) = (&records[*idx], &records[idx + 1]);
        row.end == next.start && row.values.len() == next.values.len() && !has_typed_value(row)
    };
    let labels = names.idx.checked_sub(1).filter(|idx| starts_with_group_labels(&records[*idx..]));
    let earlier = (0..names.idx).rev().take_while(is_header_row);
    let start = labels.into_iter().chain([names.idx]).chain(earlier).find(is_start);
    start.or_else(|| has_details_above(records, names).then_some(names.idx))
}

/// Whether the first record labels groups of the names in the second, and is not a title or detail.
fn starts_with_group_labels(records: &[Record<'_>]) -> bool {
    let [labels, names, ..] = records else { return false };
    let is_title = count_filled(labels) == 1
        && count_filled(names) == names.values.len()
        && (starts_with_sentence(labels) || labels.end < names.start);
    !is_title && !labels.cell(0).ends_with(':') && merge_header_rows(records).is_some()
}

/// Whether the first `count` records cannot be rows of the table that follows them.
fn is_preamble(records: &[Record<'_>], count: usize, run_len: usize) -> bool {
    let (above, table) = records.split_at(count);
    let is_title =
        |row: &Record<'_>| count_filled(row) <= 1 || row.values.len() * 2 <= table[0].values.len();
    let other_len = find_longest_table(above).map_or(0, |table| table.len() - 1);
    if other_len > run_len.max(DETAILS_RUN_LEN_MAX) {
        return false;
    }
    let Some(last) = above.iter().rposition(|row| !is_title(row)) else { return true };
    if above.iter().all(|row| is_sparse(row, table)) {
        return has_break(&records[last..=count]) || above[last].cell(0).ends_with(':');
    }
    // Lines as wide as the table need an empty line, and must not have the types of its rows.
    let typed_count = table.iter().take(NEAR_RECORDS_MAX).map(count_typed).max().unwrap_or(0);
    let follows_empty_line = |idx: usize| records[idx - 1].end < records[idx].start;
    follows_empty_line(count)
        && !follows_empty_line(count + 1)
        && (count == 1 || other_len < 2 && above.iter().all(|row| count_typed(row) < typed_count))
}

/// Whether a record has too few cells for a row of a table.
fn is_sparse(row: &Record<'_>, table: &[Record<'_>]) -> bool {
    let filled_max = table.iter().take(NEAR_RECORDS_MAX).map(count_filled).max().unwrap_or(0);
    row.values.len() < table[0].values.len()
        || count_filled(row) < filled_max && count_filled(row) <= (filled_max / 2).max(2)
}

/// The positions of the longest table among some records: a line of names and typed rows below it.
fn find_longest_table(records: &[Record<'_>]) -> Option<Range<usize>> {
    let headers = (0..records.len()).filter(|idx| Votes::count(&records[*idx..]).are_for_names());
    let count_rows = |idx: usize| records[idx + 1..].iter().take_while(|it| has_typed_value(it));
    let tables = headers.map(|idx| idx..idx + 1 + count_rows(idx).count());
    tables.filter(|table| table.len() > 1).max_by_key(|table| table.len())
}

/// The number of titles above a table in which the types do not show a header.
fn count_titles(records: &[Record<'_>], short_count: usize, options: &CsvOptions) -> usize {
    let may_have_header = options.header != Some(false);
    // Spreadsheets pad a title to the width of the table. Then it may as well be a sparse row.
    let padded_count = || records.iter().take_while(|row| count_filled(row) <= 1).count();
    let count = match short_count {
        _ if !may_have_header && options.takes_any_width() => 0,
        0 if may_have_header => padded_count(),
        count => count,
    };
    let Some((above @ [_, ..], table @ [first, ..])) = records.split_at_checked(count) else {
        return 0;
    };
    let has_names = may_have_header && first.filled().all(|(_, cell)| is_name(cell));
    let is_apart = has_break(&records[..=count]);
    let is_table =
        may_have_header && (has_names_over_values(table) || merge_header_rows(table).is_some());
    let are_titles = if short_count > 0 {
        let is_title = |row: &Record<'_>| {
            let breaks_type = !is_typed_value(row.cell(0)) && is_mostly_typed(table, 0);
            starts_with_sentence(row) || row.values.len() == 1 && (has_names || breaks_type)
        };
        is_apart || above.iter().all(is_title)
    } else {
        let width = above[0].values.len();
        width > 2
            && first.values.len() == width
            && count_filled(first) == width
            && (is_apart || has_names && above.iter().all(starts_with_sentence))
    };
    if (is_table || are_titles) && count <= PREAMBLE_RECORDS_MAX { count } else { 0 }
}

/// Whether an empty line or row comes before the last record.
fn has_break(records: &[Record<'_>]) -> bool {
    records.windows(2).any(|pair| pair[0].is_empty() || pair[0].end < pair[1].start)
}

fn starts_with_sentence(record: &Record<'_>) -> bool {
    record.filled().next().is_some_and(|(_, cell)| is_sentence(cell))
}

/// The first record that is as wide as most, if the first of all is narrower.
pub(super) fn find_wider_rows(records: &[Record<'_>]) -> Option<usize> {
    let records = &records[..records.len().min(RECORDS_MAX)];
    let mut widths: Vec<usize> = records.iter().map(|row| row.values.len()).collect();
    let first = *widths.first()?;
    widths.sort_unstable();
    let median = Some(widths[widths.len() / 2]).filter(|median| *median > first)?;
    records.iter().position(|row| row.values.len() == median)
}
