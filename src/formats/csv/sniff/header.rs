//! CSV header detection: decides whether the first record contains column names, by comparing it
//! with the records below it, and makes the names non-empty and unique.

use std::borrow::Cow;
use std::collections::HashSet;

use datafusion::arrow::datatypes::DataType;
use swath_common::notes::{FileNote, NoteKind, NoteTag};
use swath_common::units;
use swath_common::values::parse::{DateOrder, parse_date};

use super::sample::{Record, evidence_for, gather_evidence, is_text, is_text_value, values_of};
use super::votes::Votes;
use crate::csv::dialect::CsvOptions;
use crate::csv::reader::shorten;
use crate::csv::shape::{Excerpt, is_mostly_typed, is_typed_value};
use crate::text::type_inference::Evidence;

/// Survey questions serve as names; longer text is prose.
const NAME_LEN_MAX_BYTES: usize = 1000;

/// A single number counts as a year only in this range.
const RECENT_YEARS: std::ops::RangeInclusive<u32> = 1900..=2100;

/// Whether a string is above a column of another type.
fn is_over_values((name, column): (&Evidence, &Evidence)) -> bool {
    is_text(name) && !name.is_empty() && !column.is_empty() && !is_text(column)
}

/// Whether the records start with names, at least one of which is above a typed column.
pub(super) fn begins_with_names(records: &[Record<'_>]) -> bool {
    let Some((first, below)) = records.split_first() else { return false };
    let kinds: Vec<Evidence> = first.values.iter().map(|value| evidence_for(value)).collect();
    let below = gather_evidence(below, first.values.len(), &CsvOptions::default());
    kinds.iter().all(|kind| is_text(kind) && !kind.is_empty())
        && kinds.iter().zip(&below).any(is_over_values)
}

/// Whether the values of `first` are short, not all the same, and not repeated in their columns.
fn are_distinct_names(first: &Record<'_>, records: &[Record<'_>]) -> bool {
    let are_different = first.values.windows(2).any(|pair| pair[0] != pair[1]);
    let short = first.values.iter().all(|value| value.len() <= NAME_LEN_MAX_BYTES);
    // Values that recur in their own columns are not names, although one of many may recur
    // (`from,to` above `Rome,to`). A whole header that is repeated, as in concatenated files, is
    // still a header.
    let width = first.values.len();
    let has_name =
        |row: &Record<'_>| first.values.iter().zip(&row.values).any(|(name, it)| name == it);
    if !records[1..].iter().any(has_name) {
        return short && (are_different || width == 1);
    }
    let is_header_again = |record: &&Record<'_>| {
        let pairs = first.values.iter().zip(&record.values);
        pairs.filter(|(name, value)| name == value).count() * 2 > width.max(2)
    };
    let rows: Vec<&Record<'_>> =
        records[1..].iter().filter(|record| !is_header_again(record)).collect();
    let comes_again = |(idx, name): &(usize, &Cow<'_, str>)| {
        !name.is_empty()
            && rows.iter().any(|row| row.values.get(*idx).is_some_and(|value| value == *name))
    };
    // A long list of different words has the name among them by chance.
    let is_list = width == 1 && rows.len() >= 100 && {
        let values = rows.iter().filter_map(|row| row.values.first());
        values.collect::<HashSet<_>>().len() == rows.len()
    };
    let again_count = first.values.iter().enumerate().filter(comes_again).count();
    let repeats = again_count * 2 > width && !is_list;
    short && !repeats && (are_different || first.values.len() == 1)
}

/// Whether the first record names the columns.
pub(super) fn has_header(records: &[Record<'_>]) -> bool {
    has_only_names(records) || has_column_numbers(records) || Votes::count(records).are_for_names()
}

/// Whether the first record is `,0,1,2`, as pandas writes it above an index and unnamed columns.
fn has_column_numbers(records: &[Record<'_>]) -> bool {
    let Some((first, below @ [second, ..])) = records.split_first() else { return false };
    let width = first.values.len();
    first.cell(0).is_empty()
        && (width > 2 || width == 2 && second.cell(0) == "0")
        && (1..width).all(|idx| first.cell(idx).parse::<usize>() == Ok(idx - 1))
        && below.iter().all(|row| !row.cell(0).is_empty())
}

/// Reports a first record that has evidence both for names and for values.
pub(super) fn report_mixed_votes(
    records: &[Record<'_>],
    is_header: bool,
    excerpt: &Excerpt<'_>,
) -> Option<FileNote> {
    let first = records.first().filter(|first| first.filled().any(|(_, it)| may_be_value(it)))?;
    let votes = Votes::count(records);
    let line = || excerpt.describe_line(first.start);
    if is_header {
        let is_doubtful = votes.values > 0 && !has_only_names(records);
        let message = format!("treated {} as the header; if it is data: header => false", line());
        return is_doubtful
            .then(|| FileNote { tag: Some(NoteTag::Routine), ..excerpt.note(&message) });
    }
    let has_numeric_names = votes.are_numeric() && votes.numeric_names > 2 && records.len() > 2;
    let message = || format!("{} was read as data; if it is the header: header => true", line());
    (votes.names > 0 || has_numeric_names)
        .then(|| FileNote { tag: Some(NoteTag::OtherRange), ..excerpt.note(&message()) })
}

/// Whether a name would make its line look like a row.
pub fn may_be_value(name: &str) -> bool {
    is_typed_value(name) || is_never_a_name(name)
}

/// Whether all cells of the first record are names: strings above a typed column, distinct strings
/// above other strings, or years and dates above numbers.
fn has_only_names(records: &[Record<'_>]) -> bool {
    let Some(first) = records.first() else { return true };
    let text_count = first.values.iter().filter(|value| is_text_value(value)).count();
    let has_names = first.values.iter().any(|value| !value.trim().is_empty());
    let is_rule = |cell: &str| cell.len() > 1 && cell.bytes().all(|byte| b"-=+:".contains(&byte));
    let is_underlined = records
        .get(1)
        .is_some_and(|row| !row.is_empty() && row.filled().all(|(_, it)| is_rule(it)));
    if has_names && is_underlined && text_count > 0 {
        return true;
    }
    if is_line_of_data(records) {
        return false;
    }
    if !has_names || first.values.iter().any(|value| is_never_a_name(value)) {
        return false;
    }
    if is_alike(records) {
        return are_consecutive_years(first) && judge_years(records) == Some(true);
    }
    if records.len() == 1 {
        let years: Vec<u32> = first.values.iter().filter_map(|it| it.trim().parse().ok()).collect();
        let are_years = years.len() > 1
            && text_count + years.len() == first.values.len()
            && years
                .windows(2)
                .all(|pair| (1500..2200).contains(&pair[0]) && pair[0] + 1 == pair[1]);
        return text_count == first.values.len() || are_years;
    }
    // The usual case, which needs no type inference of the rows below.
    let are_all_text = text_count == first.values.len();
    if are_all_text && are_distinct_names(first, records) {
        return true;
    }
    let first_kinds: Vec<Evidence> = first.values.iter().map(|value| evidence_for(value)).collect();
    let below = gather_evidence(&records[1..], first.values.len(), &CsvOptions::default());
    let contrast = first_kinds.iter().zip(&below).any(is_over_values);
    // `state,2018` above `Alabama,R+27`: a number above a column that has no numbers.
    let holds_others =
        |idx: usize| values_of(&records[1..], idx).any(|value| !is_text_value(value));
    let number_over_text =
        first_kinds.iter().zip(&below).enumerate().any(|(idx, (name, column))| {
            !is_text(name) && !column.is_empty() && is_text(column) && !holds_others(idx)
        });
    if number_over_text && text_count > 0 {
        return true;
    }
    if are_all_text {
        return contrast;
    }
    // `Country,2024-01-01` over `Italy,3`: a date over numbers.
    let is_date = |evidence: &Evidence| {
        matches!(evidence.decide().data_type, DataType::Date32 | DataType::Timestamp(..))
    };
    let mut typed = first_kinds.iter().zip(&below).filter(|(name, _)| !is_text(name)).peekable();
    if typed.peek().is_some()
        && typed.all(|(name, column)| {
            let is_other = !is_date(column) && (text_count > 0 || !is_text(column));
            is_date(name) && !column.is_empty() && is_other
        })
    {
        return true;
    }
    judge_years(records) == Some(true)
}

/// Whether a record has several integers, each of which differs from the last by one.
pub(super) fn are_consecutive_years(record: &Record<'_>) -> bool {
    let years: Vec<u32> = record.filled().filter_map(|(_, cell)| cell.parse().ok()).collect();
    years.len() > 1 && years.windows(2).all(|pair| pair[0].abs_diff(pair[1]) == 1)
}

/// Whether the numbers in the first record are years that name their columns. `None` unless they
/// are all different years.
fn judge_years(records: &[Record<'_>]) -> Option<bool> {
    let (first, below) = records.split_first()?;
    let parse_year = |text: &str| text.parse::<u32>().ok().filter(|it| (1500..=2200).contains(it));
    let numbers = first.filled().filter(|(_, cell)| !is_text_value(cell));
    let years: Vec<(usize, u32)> =
        numbers.map(|(idx, cell)| Some((idx, parse_year(cell)?))).collect::<Option<_>>()?;
    let distinct: HashSet<u32> = years.iter().map(|(_, year)| *year).collect();
    if years.is_empty() || distinct.len() < years.len() {
        return None;
    }
    let are_consecutive = are_consecutive_years(first);
    let are_recent = distinct.iter().all(|year| RECENT_YEARS.contains(year));
    // Some values look like years by chance.
    let differs = |&(idx, _): &(usize, u32)| {
        let count = below.iter().filter_map(|row| parse_year(row.cell(idx))).count();
        count * if are_consecutive { 2 } else { 5 } <= below.len()
    };
    let has_words = years.len() < first.values.len();
    Some(
        years.iter().all(differs)
            && (are_consecutive || has_words && (are_recent || years.len() > 1)),
    )
}

/// Reports a first record with years that may be either names or values.
pub(super) fn report_years(
    records: &[Record<'_>],
    is_header: bool,
    excerpt: &Excerpt<'_>,
) -> Option<FileNote> {
    let (first, below) = records.split_first()?;
    let are_names = judge_years(records)?;
    let years = first.filled().filter_map(|(idx, cell)| Some((idx, cell.parse::<u32>().ok()?)));
    let years: Vec<(usize, u32)> = years.collect();
    let line = || excerpt.describe_line(first.start);
    let has_other_name =
        || first.filled().any(|(idx, cell)| is_text_value(cell) && is_mostly_typed(below, idx));
    let message = match years[..] {
        [(idx, _)]
            if is_header && are_names && is_mostly_typed(below, idx) && !has_other_name() =>
        {
            format!("treated {} as the header; if it is data: header => false", line())
        }
        [(_, one), (_, next), ..] if !is_header && one.abs_diff(next) == 1 => {
            format!("{} was read as data; if it is the header: header => true", line())
        }
        _ => return None,
    };
    Some(FileNote::tagged(
        NoteKind::Dialect,
        NoteTag::Routine,
        format!("{}: {message}", excerpt.file_name),
    ))
}

/// Whether the first record has its numbers, dates and addresses in quotes, unlike the rows below.
/// The CSV writer marks such names in this way.
pub(super) fn has_quoted_name(records: &[Record<'_>]) -> bool {
    let [first, below @ ..] = records else { return false };
    let is_plain_value = |cell: &str| may_be_value(cell) && !cell.contains([',', ';']);
    let mut values = first.filled().filter(|(_, cell)| is_plain_value(cell)).peekable();
    !first.quoted.is_empty()
        && values.peek().is_some()
        && values.all(|(idx, _)| {
            let is_quoted = |row: &Record<'_>| row.quoted.binary_search(&idx).is_ok();
            is_quoted(first)
                && below.iter().any(|row| !row.cell(idx).is_empty() && !is_quoted(row))
                && below.iter().all(|row| !is_quoted(row) || !is_plain_value(row.cell(idx)))
        })
}

/// Whether the first record is all in quotes that it does not need, unlike most rows below. The CSV
/// writer marks a header in this way if it looks like its rows.
pub(super) fn has_only_quoted_names(records: &[Record<'_>]) -> bool {
    let [first, below @ ..] = records else { return false };
    let needs_no_quotes = |cell: &str| {
        cell.starts_with(|start| !matches!(start, ' ' | '#' | '\\'))
            && !cell.ends_with(' ')
            && !cell.contains([',', ';', '|', '\t', '"', '\n', '\r'])
    };
    let has_bare_cell = |row: &&Record<'_>| row.filled().any(|(idx, _)| !row.quoted.contains(&idx));
    first.quoted.len() == first.values.len()
        && first.values.iter().any(|cell| needs_no_quotes(cell))
        && below.iter().filter(has_bare_cell).count() * 2 > below.len()
}

/// Whether the first line of a one-column file is like the lines below it, as in a log or a list of
/// identifiers, paths or sentences.
fn is_line_of_data(records: &[Record<'_>]) -> bool {
    const ID_LEN_MIN_BYTES: usize = 8;
    const SENTENCE_WORDS_MIN: usize = 5;
    let [first, below @ ..] = records else { return false };
    let [line] = &first.values[..] else { return false };
    let most = |test: &dyn Fn(&str) -> bool| {
        below.iter().filter(|row| test(row.cell(0))).count() * 2 > below.len()
    };
    let has_digit = |text: &str| text.bytes().any(|byte| byte.is_ascii_digit());
    let has_time = |text: &str| {
        let mut windows = text.as_bytes().windows(4);
        windows.any(|it| matches!(it, [b'0'..=b'9', b':', b'0'..=b'9', b'0'..=b'9']))
    };
    let has_words = |text: &str, count: usize| text.split_whitespace().nth(count - 1).is_some();
    let is_path = |text: &str| text.starts_with('/') || text.starts_with("./");
    let is_id =
        |text: &str| text.len() == line.len() && text.len() >= ID_LEN_MIN_BYTES && has_digit(text);
    let is_message = |text: &str| has_digit(text) && has_words(text, 3);
    let is_sentence = |text: &str| has_words(text, SENTENCE_WORDS_MIN);
    let kinds: [&dyn Fn(&str) -> bool; 5] =
        [&has_time, &is_path, &is_id, &is_message, &is_sentence];
    // A survey question can be a name, and so can words above lines with numbers.
    !line.ends_with(['?', ':'])
        && (has_digit(line) || is_path(line) || !most(&has_digit))
        && kinds.into_iter().any(|kind| kind(line) && most(kind))
        && most(&|text| is_text_value(text))
}

/// Reports a header that nothing confirms: one without rows, or the first of a list of strings.
pub(super) fn report_unconfirmed_header(
    header: &Record<'_>,
    rows: &[Record<'_>],
    evidence: &[Evidence],
    line_number: u64,
    file_name: &str,
) -> Option<FileNote> {
    const USUAL_NAMES: &str = "name id key code word text line value label title item type tag \
        category status city country email url path file description comment note message column";
    let message = match (&header.values[..], evidence) {
        _ if rows.is_empty() => {
            format!(
                "found a header but no rows, so the column types are unknown; if line {line_number} is data"
            )
        }
        ([name], [column]) if is_text(column) => {
            let lower = name.to_lowercase();
            let stem = lower.trim_end_matches(|c: char| c == 's' || c.is_ascii_digit());
            let style = |text: &str| (text.starts_with(char::is_lowercase), text.contains('_'));
            let is_name = name.len() <= 2
                || USUAL_NAMES.split(' ').any(|it| stem.ends_with(it) || lower.ends_with(it))
                || values_of(rows, 0).all(|value| style(value) != style(name));
            if is_name {
                return None;
            }
            let name = units::quote_literal(&shorten(name));
            format!("treated line {line_number} ({name}) as the header; if it is data")
        }
        _ => return None,
    };
    let message = format!("{file_name}: {message}: header => false");
    Some(FileNote::tagged(NoteKind::Dialect, NoteTag::Routine, message))
}

/// Whether all records have the same pattern of letters and digits. `line 1` above `line 2` is not
/// a name.
fn is_alike(records: &[Record<'_>]) -> bool {
    const RECORDS_MIN: usize = 4;
    let shape = |record: &Record<'_>| -> Vec<String> {
        let kind = |c: char| {
            if c.is_ascii_digit() {
                '0'
            } else if c.is_alphabetic() {
                'a'
            } else {
                c
            }
        };
        let shape = |value: &Cow<'_, str>| {
            let mut kinds: Vec<char> = value.chars().map(kind).collect();
            kinds.dedup();
            kinds.into_iter().collect()
        };
        record.values.iter().map(shape).collect()
    };
    let has_digit = |text: &str| text.bytes().any(|byte| byte.is_ascii_digit());
    if records.len() < RECORDS_MIN || !records[0].values.iter().any(|value| has_digit(value)) {
        return false;
    }
    let first = shape(&records[0]);
    records[1..].iter().all(|record| shape(record) == first)
}

/// Whether a string is a value even in the first row: an address, or a line that starts with a
/// timestamp.
pub(super) fn is_never_a_name(text: &str) -> bool {
    if text.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b' ' | b'_'))
        && !text.starts_with(|c: char| c == ' ' || c.is_ascii_digit())
    {
        return false;
    }
    let text = text.trim_start_matches(['[', ' ']);
    let first = text.split(' ').next().unwrap_or_default();
    let begins_with_date = text.get(..10).is_some_and(|date| {
        text.len() > 10 && parse_date(date.as_bytes(), DateOrder::Iso).is_some()
    });
    // `12,50`
    let is_number = text.contains(',')
        && text.bytes().all(|byte| byte.is_ascii_digit() || matches!(byte, b',' | b'.'));
    begins_with_date
        || is_number
        || ["http://", "https://", "ftp://", "s3://"].iter().any(|start| text.starts_with(start))
        || first.parse::<std::net::IpAddr>().is_ok()
        || first.split_once('@').is_some_and(|(name, host)| !name.is_empty() && host.contains('.'))
}

/// Names every column and renames exact duplicates. Names that differ only by case stay, because
/// schema merging matches them across files by their spelling.
pub(super) fn unique_names(
    names: Vec<String>,
    header: bool,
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
    let unique = names.iter().enumerate().map(|(idx, name)| {
        let wanted = if name.is_empty() { format!("column{}", idx + 1) } else { name.clone() };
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
        true => "; if the table starts after line n: skip => n",
        false => "",
    };
    let message = match &nameless[..] {
        [] => None,
        [(idx, (_, name))] => Some(format!("column {} has no name; named it `{name}`", idx + 1)),
        [(_, (_, first)), .., (_, (_, last))] => Some(format!(
            "{} columns have no name; named them `{first}` to `{last}`{hint}",
            nameless.len()
        )),
    };
    let invented = nameless.iter().map(|(_, (_, name))| name.as_str());
    notes.extend(message.map(|message| note(message).about(invented)));
    for (idx, (name, candidate)) in doubled {
        let message = format!(
            "column {} has the duplicate name `{name}`; renamed it to `{candidate}`",
            idx + 1
        );
        notes.push(note(message).about([name.as_str(), candidate.as_str()]));
    }
    unique
}
