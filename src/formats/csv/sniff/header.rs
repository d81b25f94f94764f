//! CSV header detection: the rules that decide whether the first record has the column names, by
//! comparing it with the records below it.

use std::borrow::Cow;
use std::collections::HashSet;

use datafusion::arrow::datatypes::DataType;
use swath_common::values::parse::{DateOrder, parse_date};

use super::sample::{Record, evidence_for, gather_evidence, is_text, is_text_value, values_of};
use super::votes::Votes;
use crate::csv::dialect::CsvOptions;
use crate::csv::shape::is_typed_value;
use crate::text::type_inference::Evidence;

/// Survey questions serve as names; longer text is prose.
const NAME_LEN_MAX_BYTES: usize = 1000;

/// A single number counts as a year only in this range.
const RECENT_YEARS: std::ops::RangeInclusive<u32> = 1900..=2100;

/// Fewer signs of a scale of numbers are common in rows.
const SCALE_SIGNS_MIN: usize = 3;

/// What the first record is taken for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Names,
    /// Names, unless the siblings of the file have no header.
    LikelyNames,
    Data,
}

/// A test of some records, of which there is at least one.
type Rule = fn(&[Record<'_>]) -> bool;

/// Evidence for a header that holds even if some of its cells look like values.
const PROOFS: [Rule; 2] = [has_column_numbers, has_mostly_words_above_values];

/// Without a proof, the first rule that applies decides. If none does, the record is data.
const RULES: [(Rule, Verdict); 12] = [
    (is_underlined, Verdict::Names),
    (is_line_of_data, Verdict::Data),
    (is_blank_or_has_address, Verdict::Data),
    (has_series_of_years, Verdict::Names),
    (is_alike, Verdict::Data),
    (is_lone_line_of_words, Verdict::LikelyNames),
    (is_lone_line, Verdict::Data),
    (has_distinct_words, Verdict::LikelyNames),
    (has_number_above_words, Verdict::LikelyNames),
    (has_only_words_above_values, Verdict::LikelyNames),
    (has_dates_above_other_values, Verdict::Names),
    (has_years_above_other_values, Verdict::LikelyNames),
];

/// Reasons for a note on a first record that is read as data.
const DOUBTS: [Rule; 3] = [has_names_among_values, has_scale_of_numbers, has_codes_of_its_own];

fn apply_rules(records: &[Record<'_>]) -> Verdict {
    RULES.iter().find(|(applies, _)| applies(records)).map_or(Verdict::Data, |rule| rule.1)
}

/// Whether all cells of the first record are names.
pub(super) fn has_only_names(records: &[Record<'_>]) -> bool {
    records.is_empty() || apply_rules(records) != Verdict::Data
}

/// Whether the first record names the columns.
pub(super) fn has_header(records: &[Record<'_>]) -> bool {
    has_only_names(records) || PROOFS.iter().any(|applies| applies(records))
}

/// Whether a first record that is read as data has some evidence for names.
pub(super) fn may_be_header(records: &[Record<'_>]) -> bool {
    records.len() > 1 && DOUBTS.iter().any(|applies| applies(records))
}

/// Whether the decision on the first record holds whatever the siblings of the file have.
pub(super) fn is_proven(records: &[Record<'_>], is_header: bool) -> bool {
    if !is_header || records.is_empty() {
        return !may_be_header(records);
    }
    PROOFS.iter().any(|applies| applies(records))
        || has_quoted_name(records)
        || apply_rules(records) == Verdict::Names
}

/// Whether nothing suggests that the first record is a header.
pub(super) fn starts_with_row(records: &[Record<'_>]) -> bool {
    let rules: [Rule; 4] = [has_header, has_quoted_name, has_only_quoted_names, may_be_header];
    !rules.iter().any(|applies| applies(records))
}

fn count_words(record: &Record<'_>) -> usize {
    record.values.iter().filter(|value| is_text_value(value)).count()
}

fn has_only_words(record: &Record<'_>) -> bool {
    record.values.iter().all(|value| is_text_value(value))
}

/// The type evidence of each cell of the first record, and of the column below it.
fn compare_columns(records: &[Record<'_>]) -> impl Iterator<Item = (Evidence, Evidence)> {
    let below = gather_evidence(&records[1..], records[0].values.len(), &CsvOptions::default());
    records[0].values.iter().map(|value| evidence_for(value)).zip(below)
}

/// `id,name,2024` above `1,Ada,7`.
fn has_mostly_words_above_values(records: &[Record<'_>]) -> bool {
    Votes::count(records).are_for_names()
}

/// `id,name` above `--,----`.
fn is_underlined(records: &[Record<'_>]) -> bool {
    let [first, second, ..] = records else { return false };
    let is_rule = |cell: &str| cell.len() > 1 && cell.bytes().all(|byte| b"-=+:".contains(&byte));
    !first.is_empty()
        && !second.is_empty()
        && second.filled().all(|(_, cell)| is_rule(cell))
        && count_words(first) > 0
}

/// `10.0.0.1,up`.
fn is_blank_or_has_address(records: &[Record<'_>]) -> bool {
    let values = &records[0].values;
    values.iter().all(|it| it.trim().is_empty()) || values.iter().any(|it| is_never_a_name(it))
}

/// `country,2023,2024`.
fn has_series_of_years(records: &[Record<'_>]) -> bool {
    is_series_of_integers(&records[0]) && has_years_above_other_values(records)
}

/// `country,2024` above `Italy,3`.
fn has_years_above_other_values(records: &[Record<'_>]) -> bool {
    judge_years(records) == Some(true)
}

fn is_lone_line(records: &[Record<'_>]) -> bool {
    records.len() == 1
}

fn is_lone_line_of_words(records: &[Record<'_>]) -> bool {
    is_lone_line(records) && has_only_words(&records[0])
}

/// `from,to` above `Berlin,Rome`.
fn has_distinct_words(records: &[Record<'_>]) -> bool {
    has_only_words(&records[0]) && are_distinct_names(&records[0], records)
}

/// `state,2018` above `Alabama,R+27`.
fn has_number_above_words(records: &[Record<'_>]) -> bool {
    let is_above_words = |(idx, cell): (usize, &str)| {
        let below = || values_of(&records[1..], idx);
        !is_text_value(cell)
            && below().all(is_text_value)
            && below().any(|value| !evidence_for(value).is_empty())
    };
    count_words(&records[0]) > 0 && records[0].filled().any(is_above_words)
}

/// `x,x` above `1,2`.
fn has_only_words_above_values(records: &[Record<'_>]) -> bool {
    has_only_words(&records[0])
        && compare_columns(records).any(|(name, column)| is_over_values((&name, &column)))
}

/// `country,2024-01-01` above `Italy,3`.
fn has_dates_above_other_values(records: &[Record<'_>]) -> bool {
    let is_date = |evidence: &Evidence| {
        matches!(evidence.decide().data_type, DataType::Date32 | DataType::Timestamp(..))
    };
    let first = &records[0];
    first.values.iter().all(|cell| is_text_value(cell) || is_date(&evidence_for(cell)))
        && !has_only_words(first)
        && compare_columns(records).filter(|(name, _)| !is_text(name)).all(|(_, column)| {
            !column.is_empty() && !is_date(&column) && (!is_text(&column) || count_words(first) > 0)
        })
}

/// `7,Ada,score` above `8,Bo,55`, or `5%,50%,95%` above plain numbers.
fn has_names_among_values(records: &[Record<'_>]) -> bool {
    let votes = Votes::count(records);
    (votes.names > 0 || votes.are_numeric() && votes.numeric_names > 2 && records.len() > 2)
        && records[0].filled().any(|(_, cell)| may_be_value(cell))
}

/// `dose,0.5,1,2`: words that do not recur, and then round numbers in order.
fn has_scale_of_numbers(records: &[Record<'_>]) -> bool {
    let (first, below) = (&records[0], &records[1..]);
    let start = first.values.iter().take_while(|cell| is_text_value(cell)).count();
    let columns = start..first.values.len();
    let number = |row: &Record<'_>, idx: usize| row.cell(idx).parse::<f64>().ok();
    let ordered = |row: &Record<'_>| {
        let numbers: Vec<f64> =
            columns.clone().map(|idx| number(row, idx)).collect::<Option<_>>()?;
        (numbers.is_sorted_by(|a, b| a < b) || numbers.is_sorted_by(|a, b| a > b))
            .then_some(numbers)
    };
    let Some(scale) = ordered(first).filter(|scale| start > 0 && scale.len() > 1) else {
        return false;
    };
    let is_round = |row: &Record<'_>| {
        columns.clone().all(|idx| {
            let digits = row.cell(idx).trim_matches(['0', '.', '-']).replace('.', "");
            digits.len() <= 1 || digits.len() <= 3 && digits.ends_with('5')
        })
    };
    let is_only_fraction = |idx: usize| {
        first.cell(idx).contains('.') && below.iter().all(|row| !row.cell(idx).contains('.'))
    };
    let is_apart = |(idx, own): (usize, &f64)| {
        let values = || below.iter().filter_map(|row| number(row, idx));
        values().all(|value| value > *own) || values().all(|value| value < *own)
    };
    let style = |text: &str| {
        let has_digit = text.contains(|c: char| c.is_ascii_digit());
        (text.starts_with(char::is_lowercase), has_digit, text.len().min(2))
    };
    // Rows often have two numbers in order, or numbers that count up.
    let is_long = scale.len() > 2 && scale.windows(2).any(|pair| pair[1] - pair[0] != 1.0);
    let signs = [
        is_long,
        is_long && below.iter().filter_map(ordered).count() * 2 <= below.len(),
        is_long && is_round(first) && !below.iter().all(is_round),
        is_round(first),
        columns.clone().any(is_only_fraction),
        columns.clone().zip(&scale).all(is_apart),
        below.iter().all(|row| style(row.cell(0)) != style(first.cell(0))),
    ];
    signs.into_iter().filter(|sign| *sign).count() >= SCALE_SIGNS_MIN
        && (0..start).all(|idx| below.iter().all(|row| row.cell(idx) != first.cell(idx)))
}

/// `Q1,Q2` above `A2,B2`: numbered words that no row has, although words recur.
fn has_codes_of_its_own(records: &[Record<'_>]) -> bool {
    fn stem<'a>(row: &'a Record<'_>, idx: usize) -> &'a str {
        row.cell(idx).trim_end_matches(|c: char| c.is_ascii_digit())
    }
    let (first, below) = (&records[0], &records[1..]);
    let mut columns = 0..first.values.len();
    let is_series = |idx: usize| {
        stem(first, idx) != first.cell(idx)
            && (stem(first, idx) == stem(first, idx + 1)
                || below.iter().filter(|row| stem(row, idx) == stem(&below[0], idx)).count() > 1)
    };
    has_only_words(first)
        && !is_blank_or_has_address(records)
        && columns.clone().any(is_series)
        && columns.all(|idx| below.iter().all(|row| stem(row, idx) != stem(first, idx)))
}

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

/// Whether the first record is `,0,1,2`, as pandas writes it above an index and unnamed columns.
fn has_column_numbers(records: &[Record<'_>]) -> bool {
    let Some((first, below @ [second, ..])) = records.split_first() else { return false };
    let width = first.values.len();
    first.cell(0).is_empty()
        && (width > 2 || width == 2 && second.cell(0) == "0")
        && (1..width).all(|idx| first.cell(idx).parse::<usize>() == Ok(idx - 1))
        && below.iter().all(|row| !row.cell(0).is_empty())
}

/// Whether a name would make its line look like a row.
pub fn may_be_value(name: &str) -> bool {
    is_typed_value(name) || is_never_a_name(name)
}

/// Whether a record has several integers, each of which differs from the last by one, or
/// many in order, of which at least every other does.
pub(super) fn is_series_of_integers(record: &Record<'_>) -> bool {
    let years: Vec<u32> = record.filled().filter_map(|(_, cell)| cell.parse().ok()).collect();
    let step_count = years.windows(2).filter(|pair| pair[0].abs_diff(pair[1]) == 1).count();
    step_count > 0 && step_count + 1 == years.len()
        || step_count > 2 && step_count * 2 >= years.len() && years.is_sorted()
}

/// Whether the numbers in the first record are years that name their columns. `None` unless they
/// are all different years.
pub(super) fn judge_years(records: &[Record<'_>]) -> Option<bool> {
    let (first, below) = records.split_first()?;
    let parse_year = |text: &str| text.parse::<u32>().ok().filter(|it| (1500..=2200).contains(it));
    let numbers = first.filled().filter(|(_, cell)| !is_text_value(cell));
    let years: Vec<(usize, u32)> =
        numbers.map(|(idx, cell)| Some((idx, parse_year(cell)?))).collect::<Option<_>>()?;
    let distinct: HashSet<u32> = years.iter().map(|(_, year)| *year).collect();
    if years.is_empty() || distinct.len() < years.len() {
        return None;
    }
    let is_series = is_series_of_integers(first);
    let are_recent = distinct.iter().all(|year| RECENT_YEARS.contains(year));
    // Some values look like years by chance.
    let differs = |&(idx, _): &(usize, u32)| {
        let count = below.iter().filter_map(|row| parse_year(row.cell(idx))).count();
        count * if is_series { 2 } else { 5 } <= below.len()
    };
    let has_words = years.len() < first.values.len();
    Some(years.iter().all(differs) && (is_series || has_words && (are_recent || years.len() > 1)))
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
