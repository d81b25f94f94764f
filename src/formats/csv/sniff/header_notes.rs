//! Remarks on how the first record was read where the evidence is slight, and unique column names.

use std::collections::HashSet;

use swath_common::notes::{FileNote, NoteKind, NoteTag};
use swath_common::units;

use super::header::{has_only_names, judge_years, may_be_header, may_be_value};
use super::sample::{Record, is_text, is_text_value, values_of};
use super::votes::Votes;
use crate::csv::reader::shorten;
use crate::csv::shape::{COLUMN_NAMES, Excerpt, is_mostly_typed};
use crate::text::type_inference::Evidence;

/// A remark on how the first record was read, with the option for the other reading.
pub(super) fn remark_on_first(
    first: &Record<'_>,
    is_header: bool,
    excerpt: &Excerpt<'_>,
) -> FileNote {
    let line = excerpt.describe_line(first.start);
    let (message, purpose) = match is_header {
        true => (format!("treated {line} as the header"), "to read it as data"),
        false => (format!("{line} was read as data"), "to use it as the header"),
    };
    let note = excerpt.note(&message).with_options(purpose, format!("header => {}", !is_header));
    FileNote { tag: Some(NoteTag::Routine), ..note }
}

/// Reports a first record that has evidence both for names and for values.
pub(super) fn report_doubt(
    records: &[Record<'_>],
    is_header: bool,
    excerpt: &Excerpt<'_>,
) -> Option<FileNote> {
    let first = records.first()?;
    let remark = || remark_on_first(first, is_header, excerpt);
    if has_doubtful_years(records, is_header) {
        return Some(remark());
    }
    if !is_header {
        return may_be_header(records)
            .then(|| FileNote { tag: Some(NoteTag::OtherRange), ..remark() });
    }
    let is_doubtful = first.filled().any(|(_, cell)| may_be_value(cell))
        && Votes::count(records).values > 0
        && !has_only_names(records);
    is_doubtful.then(remark)
}

/// Whether the first record has years that may be either names or values.
fn has_doubtful_years(records: &[Record<'_>], is_header: bool) -> bool {
    let ([first, below @ ..], Some(are_names)) = (records, judge_years(records)) else {
        return false;
    };
    let years = first.filled().filter_map(|(idx, cell)| Some((idx, cell.parse::<u32>().ok()?)));
    let years: Vec<(usize, u32)> = years.collect();
    let has_other_name =
        || first.filled().any(|(idx, cell)| is_text_value(cell) && is_mostly_typed(below, idx));
    match years[..] {
        [(idx, _)] => is_header && are_names && is_mostly_typed(below, idx) && !has_other_name(),
        [(_, one), (_, next), ..] => !is_header && one.abs_diff(next) == 1,
        [] => false,
    }
}

/// Reports a header that nothing confirms: one without rows, or the first of a list of strings.
pub(super) fn report_unconfirmed_header(
    header: &Record<'_>,
    rows: &[Record<'_>],
    evidence: &[Evidence],
    line_number: u64,
    file_name: &str,
) -> Option<FileNote> {
    let (message, purpose) = match (&header.values[..], evidence) {
        _ if rows.is_empty() => (
            "found a header but no rows, so the column types are unknown".to_string(),
            format!("to read line {line_number} as data"),
        ),
        ([name], [column]) if is_text(column) => {
            let lower = name.to_lowercase();
            let stem = lower.trim_end_matches(|c: char| c == 's' || c.is_ascii_digit());
            let style = |text: &str| (text.starts_with(char::is_lowercase), text.contains('_'));
            let is_name = name.len() <= 2
                || COLUMN_NAMES.split(' ').any(|it| stem.ends_with(it) || lower.ends_with(it))
                || values_of(rows, 0).all(|value| style(value) != style(name));
            if is_name {
                return None;
            }
            let name = units::quote_literal(&shorten(name));
            (
                format!("treated line {line_number} ({name}) as the header"),
                "to read it as data".into(),
            )
        }
        _ => return None,
    };
    let note =
        FileNote::tagged(NoteKind::Dialect, NoteTag::Routine, format!("{file_name}: {message}"));
    Some(note.with_options(purpose, "header => false"))
}

/// Names every column and renames exact duplicates. Names that differ only by case stay, because
/// schema merging matches them across files by their spelling.
pub(super) fn unique_names(
    names: Vec<String>,
    (header, has_duckdb_names): (bool, bool),
    rows: &[Record<'_>],
    file_name: &str,
    notes: &mut Vec<FileNote>,
) -> Vec<String> {
    let mut sorted: Vec<&str> = names.iter().map(String::as_str).collect();
    sorted.sort_unstable();
    let has_unnamed = sorted.first().is_some_and(|name| name.is_empty());
    if !has_unnamed && sorted.windows(2).all(|pair| pair[0] != pair[1]) {
        return names;
    }
    let mut taken = HashSet::new();
    let digit_count = (names.len() - 1).to_string().len();
    let unique = names.iter().enumerate().map(|(idx, name)| {
        let wanted = match name.is_empty() {
            true if has_duckdb_names => format!("column{idx:0digit_count$}"),
            true => format!("column{}", idx + 1),
            false => name.clone(),
        };
        let suffixed = (1..).map(|suffix| format!("{wanted}_{suffix}"));
        let mut candidates = std::iter::once(wanted.clone()).chain(suffixed);
        candidates.find(|candidate| taken.insert(candidate.clone())).unwrap_or_default()
    });
    let unique: Vec<String> = unique.collect();
    let renamed = names.iter().zip(&unique).enumerate();
    let renamed = renamed.filter(|(_, (name, candidate))| header && candidate != name);
    let (nameless, doubled): (Vec<_>, Vec<_>) = renamed.partition(|(_, (name, _))| name.is_empty());
    let note = |text: String| FileNote::new(NoteKind::Renamed, format!("{file_name}: {text}"));
    let hint = match nameless.len() * 2 > names.len() {
        true => "; to start after line n: skip => n",
        false => "",
    };
    let message = match &nameless[..] {
        // pandas and R write their row labels under an empty name.
        [] | [(0, _)] => None,
        [(idx, (_, name))] => Some(format!("column {} has no name; named it `{name}`", idx + 1)),
        [(_, (_, first)), .., (_, (_, last))] => Some(format!(
            "{} columns have no name; named them `{first}` to `{last}`{hint}",
            nameless.len()
        )),
    };
    let invented = nameless.iter().map(|(_, (_, name))| name.as_str());
    // Most names are missing if the line is a title. Empty columns at the end are padding.
    let is_used = |idx: &usize| !names[*idx].is_empty() || values_of(rows, *idx).next().is_some();
    let used_width = (0..names.len()).rfind(is_used).map_or(0, |idx| idx + 1);
    let used_count = nameless.iter().filter(|(idx, _)| *idx < used_width).count();
    let tag = (used_count * 2 <= used_width.max(2)).then_some(NoteTag::Routine);
    notes.extend(message.map(|message| FileNote { tag, ..note(message) }.about(invented)));
    for (idx, (name, candidate)) in doubled {
        let message = format!(
            "column {} has the duplicate name `{name}`; renamed it to `{candidate}`",
            idx + 1
        );
        notes.push(note(message).about([name.as_str(), candidate.as_str()]));
    }
    unique
}
