//! CSV sampling: splits a sample into records and collects type inference evidence from them.
//!
//! A sample can end inside a record (`truncated`); only complete records are used. A sample from
//! the middle of a file can start inside a quoted field, so it counts only if most of its records
//! have the expected number of fields.

use std::borrow::Cow;

use swath_common::values::parse::Notation;

use super::grid::Grid;
use crate::csv::dialect::{CsvOptions, Dialect};
use crate::csv::shape::row_filter::RowFilter;
use crate::csv::tokenizer::{Field, Malformed, Tokenizer, is_blank_line};
use crate::text::type_inference::{ColumnObserver, Evidence, Quoting, ValueKind};

/// Collects evidence from a sample in the middle or at the end of a file.
///
/// `text` is assumed to start with a record. Records that do not have `width` fields are ignored.
pub(crate) fn sniff_inner_sample(
    dialect: &Dialect,
    text: &[u8],
    truncated: bool,
    width: usize,
    filter: &RowFilter,
    options: &CsvOptions,
) -> Vec<Evidence> {
    let sampled = collect_evidence(dialect, text, truncated, width, filter, options);
    // A sample that starts inside quotes is garbage, so it must resemble the rest of the file.
    if sampled.fitting_count * 10 < sampled.record_count * 9 {
        return vec![Evidence::default(); width];
    }
    sampled.evidence
}

/// Collects evidence from text that starts with a record. Also returns the length of its complete
/// records.
pub(crate) fn sniff_records(
    dialect: &Dialect,
    text: &[u8],
    truncated: bool,
    width: usize,
    filter: &RowFilter,
    options: &CsvOptions,
) -> (Vec<Evidence>, usize) {
    let sampled = collect_evidence(dialect, text, truncated, width, filter, options);
    (sampled.evidence, if truncated { sampled.end } else { text.len() })
}

/// The evidence from one sample.
#[derive(Default)]
struct SampleEvidence {
    /// From the records that have the expected number of fields.
    evidence: Vec<Evidence>,
    fitting_count: usize,
    record_count: usize,
    /// The offset after the last record.
    end: usize,
}

fn collect_evidence(
    dialect: &Dialect,
    text: &[u8],
    truncated: bool,
    width: usize,
    filter: &RowFilter,
    options: &CsvOptions,
) -> SampleEvidence {
    if let Some(grid) = Grid::scan(dialect, text, width)
        && grid.is_regular
        && (truncated || grid.end() == text.len())
        && grid
            .rows()
            .all(|row| filter.classify(&text[row.clone()], row.start as u64, width).is_none())
    {
        let (evidence, count, end) = (grid.gather_evidence(options), grid.row_count(), grid.end());
        return SampleEvidence { evidence, fitting_count: count, record_count: count, end };
    }
    let tokenizer = Tokenizer::new(dialect);
    let mut sampled = SampleEvidence {
        evidence: gather_evidence(&[], width, options),
        ..SampleEvidence::default()
    };
    walk_records(dialect, text, truncated, usize::MAX, |fields, end, bytes| {
        (sampled.record_count, sampled.end) = (sampled.record_count + 1, end);
        if fields.len() != width {
            return;
        }
        sampled.fitting_count += 1;
        let record = &bytes[..end - (text.len() - bytes.len())];
        if filter.classify(record, (text.len() - bytes.len()) as u64, width).is_some() {
            return;
        }
        for (column, field) in sampled.evidence.iter_mut().zip(fields) {
            let value = tokenizer.value(bytes, *field);
            let quoting = if field.quoted { Quoting::Quoted } else { Quoting::Unquoted };
            observe(column, &String::from_utf8_lossy(&value), quoting, options);
        }
    });
    sampled
}

pub(crate) struct Record<'a> {
    pub(crate) values: Vec<Cow<'a, str>>,
    /// The positions of the values that are in quotes, in ascending order.
    pub(crate) quoted: Vec<usize>,
    /// The offset of the record in the sample.
    pub(crate) start: usize,
    /// The offset after the record.
    pub(crate) end: usize,
}

impl Record<'_> {
    /// A value without surrounding spaces; empty if the record is too short to have it.
    #[inline]
    pub(crate) fn cell(&self, idx: usize) -> &str {
        self.values.get(idx).map_or("", |value| value.trim_ascii())
    }

    /// The cells that are not empty, with their positions.
    pub(crate) fn filled(&self) -> impl Iterator<Item = (usize, &str)> {
        let cells = self.values.iter().map(|value| value.trim_ascii()).enumerate();
        cells.filter(|(_, cell)| !cell.is_empty())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.filled().next().is_none()
    }
}

/// Reads the complete records of a sample, without blank and comment lines.
pub(crate) fn read_records<'a>(
    dialect: &Dialect,
    text: &'a [u8],
    truncated: bool,
    count_max: usize,
) -> Vec<Record<'a>> {
    let tokenizer = Tokenizer::new(dialect);
    let mut records = Vec::with_capacity(count_max.min(32));
    walk_records(dialect, text, truncated, count_max, |fields, end, bytes| {
        let start = text.len() - bytes.len();
        let line = std::str::from_utf8(&text[start..end]).ok();
        let value = |&field: &Field| match line.and_then(|line| line.get(field.start..field.end)) {
            Some(value) if !field.escaped => Cow::Borrowed(value),
            _ => Cow::Owned(String::from_utf8_lossy(&tokenizer.value(bytes, field)).into_owned()),
        };
        let (mut values, mut quoted) = (Vec::with_capacity(fields.len()), Vec::new());
        for (idx, field) in fields.iter().enumerate() {
            values.push(value(field));
            if field.quoted {
                quoted.push(idx);
            }
        }
        records.push(Record { values, quoted, start, end });
    });
    records
}

/// Visits the complete records of a sample, without blank and comment lines. `visit` gets the
/// fields, the end of the record in the sample, and the bytes that the fields refer to. Returns the
/// error that stopped tokenizing, if any.
pub(super) fn walk_records(
    dialect: &Dialect,
    text: &[u8],
    truncated: bool,
    count_max: usize,
    mut visit: impl FnMut(&[Field], usize, &[u8]),
) -> Option<Malformed> {
    let mut tokenizer = Tokenizer::new(dialect);
    let mut fields: Vec<Field> = Vec::new();
    let (mut position, mut count) = (0, 0);
    while position < text.len() && count < count_max {
        let rest = &text[position..];
        if dialect.comment.is_some() && rest.first().copied() == dialect.comment {
            position += memchr::memchr(dialect.newline, rest).map_or(rest.len(), |at| at + 1);
            continue;
        }
        let used = match tokenizer.record(rest, !truncated, &mut fields) {
            Ok(Some(used)) => used,
            // The sample ends inside a record.
            Ok(None) => break,
            Err(malformed) => return Some(malformed),
        };
        position += used;
        if !is_blank_line(rest, &fields) {
            if count == 0 {
                tokenizer = Tokenizer::for_width(dialect, fields.len());
            }
            visit(&fields, position, rest);
            count += 1;
        }
    }
    None
}

pub(super) fn is_null_word(value: &str, options: &CsvOptions) -> bool {
    options.null_words.as_ref().is_some_and(|words| words.iter().any(|word| word == value))
}

fn observe(column: &mut Evidence, value: &str, quoting: Quoting, options: &CsvOptions) {
    if !is_null_word(value, options) {
        column.observe_field(value, quoting, &options.notation);
    }
}

pub(super) fn gather_evidence(
    records: &[Record<'_>],
    width: usize,
    options: &CsvOptions,
) -> Vec<Evidence> {
    let has_quotes = records.iter().any(|record| !record.quoted.is_empty());
    let unquoted = if has_quotes { Quoting::Unquoted } else { Quoting::Unused };
    let (mut rows, mut text) = (Vec::from_iter(records), String::new());
    let mut evidence = Vec::with_capacity(width);
    for idx in 0..width {
        rows.retain(|row| idx < row.values.len());
        // The observer loads whole vectors, so it is fast only where more text follows a value.
        text.clear();
        text.extend(rows.iter().map(|row| &*row.values[idx]));
        let (mut observer, mut end) = (ColumnObserver::new(&options.notation, has_quotes), 0_usize);
        for row in &rows {
            let (value, start) = (&row.values[idx], end);
            end += value.len();
            if !is_null_word(value, options) {
                let quoting = row.quoted.binary_search(&idx).map_or(unquoted, |_| Quoting::Quoted);
                observer.observe(&text, start..end, quoting);
            }
        }
        let mut column = observer.finish();
        column.compare_fractions(values_of(records, idx));
        evidence.push(column);
    }
    if options.all_varchar {
        evidence.iter_mut().for_each(Evidence::force_text);
    }
    evidence
}

/// The trimmed values of a column that are not blank.
pub(super) fn values_of<'a>(
    records: &'a [Record<'a>],
    idx: usize,
) -> impl Iterator<Item = &'a str> {
    let values = records.iter().filter_map(move |record| record.values.get(idx));
    values.map(|value| value.trim()).filter(|value| !value.is_empty())
}

pub(super) fn skip_lines(body: &[u8], count: usize, newline: u8) -> usize {
    if count == 0 {
        return 0;
    }
    memchr::memchr_iter(newline, body).nth(count - 1).map_or(body.len(), |at| at + 1)
}

/// The type evidence of a single value.
pub(crate) fn evidence_for(value: &str) -> Evidence {
    let mut evidence = Evidence::default();
    evidence.observe(value, &Notation::default());
    evidence
}

/// Whether one value alone is not a number, a date, a time or a boolean.
pub(crate) fn is_text_value(value: &str) -> bool {
    ValueKind::classify(value) != ValueKind::Typed
}

pub(crate) fn is_text(evidence: &Evidence) -> bool {
    evidence.is_text()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parquet::decode::fuzzing::sample::Random;

    /// `#` is any digit.
    const FORMS: &str = "#|###|-##|####|#.#|-#.##|#.###|###.###|####.###|#,#|-#,#|##,##|#,###|\
        ####,####|#######.#######|.#|,#|#E#|$#|NA||word|t|202#-0#-2#|2#2#-01-1# 1#:00:0#|\
        2024-01-0#T0#:00:00.##0Z|2024-01-01 00:00:0#+0#:00|1#:3#";

    #[test]
    fn columns_give_the_evidence_of_single_fields() {
        let dialect = Dialect { delimiter: Some(b';'), ..Dialect::default() };
        let forms = Vec::from_iter(FORMS.split('|'));
        for seed in 0..2000 {
            let (mut random, mut options) = (Random::new(seed), CsvOptions::default());
            options.notation.decimal = random.pick(b"..,");
            let (usual, rare) = (random.pick(&forms), random.pick(&forms));
            let has_quotes = seed % 3 == 0;
            let unquoted = if has_quotes { Quoting::Unquoted } else { Quoting::Unused };
            let (mut text, mut expected) = ("short\n".to_string(), Evidence::default());
            for row in 0..80 {
                let form = random.pick(&[usual, usual, rare]);
                let fill =
                    |it: char| if it == '#' { char::from(random.pick(b"01259")) } else { it };
                let value: String = form.chars().map(fill).collect();
                let is_quoted = has_quotes && row % 4 == 1;
                let (quote, quoting) =
                    if is_quoted { ("\"", Quoting::Quoted) } else { ("", unquoted) };
                text += &format!("a;{quote}{value}{quote}\n");
                observe(&mut expected, &value, quoting, &options);
            }
            let records = read_records(&dialect, text.as_bytes(), false, usize::MAX);
            expected.compare_fractions(values_of(&records, 1));
            assert_eq!(gather_evidence(&records, 2, &options)[1], expected, "{usual} and {rare}");
        }
    }
}
