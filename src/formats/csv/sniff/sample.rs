//! CSV sampling: splits a sample into records and collects type inference evidence from them.
//!
//! A sample can end inside a record (`cut`); only complete records are used. A sample from the
//! middle of a file can start inside a quoted field, so it counts only if most of its records have
//! the expected number of fields.

use std::borrow::Cow;

use crate::formats::csv::dialect::{CsvOptions, Dialect};
use crate::formats::csv::shape::row_filter::RowFilter;
use crate::formats::csv::tokenizer::{Field, Malformed, Tokenizer, is_blank_line};
use crate::formats::text::type_inference::{Evidence, Quoting, ValueKind};
use crate::values::parse::Notation;

/// Evidence from a piece in the middle or at the end of a file.
///
/// `text` begins with a record, as far as can be told. Records of another width than `width` say nothing.
pub(crate) fn sniff_piece(
    dialect: &Dialect,
    text: &[u8],
    cut: bool,
    width: usize,
    filter: &RowFilter,
    options: &CsvOptions,
) -> Vec<Evidence> {
    let piece = sample_piece(dialect, text, cut, width, filter, options);
    // Inside quotes the fields are nonsense: take the piece only if it looks like the file.
    if piece.fitting_count * 10 < piece.record_count * 9 {
        return vec![Evidence::default(); width];
    }
    piece.evidence
}

/// Evidence from text that begins with a record, and how much of it whole records make up.
pub(crate) fn sniff_records(
    dialect: &Dialect,
    text: &[u8],
    cut: bool,
    width: usize,
    filter: &RowFilter,
    options: &CsvOptions,
) -> (Vec<Evidence>, usize) {
    let piece = sample_piece(dialect, text, cut, width, filter, options);
    (piece.evidence, if cut { piece.end } else { text.len() })
}

/// What a piece of a file shows.
#[derive(Default)]
struct Piece {
    /// Of the records that have the file's width.
    evidence: Vec<Evidence>,
    fitting_count: usize,
    record_count: usize,
    /// Offset behind the last record.
    end: usize,
}

fn sample_piece(
    dialect: &Dialect,
    text: &[u8],
    cut: bool,
    width: usize,
    filter: &RowFilter,
    options: &CsvOptions,
) -> Piece {
    let tokenizer = Tokenizer::new(dialect);
    let mut piece = Piece { evidence: gather_evidence(&[], width, options), ..Piece::default() };
    walk_records(dialect, text, cut, usize::MAX, |fields, end, bytes| {
        (piece.record_count, piece.end) = (piece.record_count + 1, end);
        if fields.len() != width {
            return;
        }
        piece.fitting_count += 1;
        let record = &bytes[..end - (text.len() - bytes.len())];
        if filter.classify(record, (text.len() - bytes.len()) as u64, width).is_some() {
            return;
        }
        for (column, field) in piece.evidence.iter_mut().zip(fields) {
            let value = tokenizer.value(bytes, *field);
            let quoting = if field.quoted { Quoting::Quoted } else { Quoting::Unquoted };
            observe(column, &String::from_utf8_lossy(&value), quoting, options);
        }
    });
    piece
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
    cut: bool,
    count_max: usize,
) -> Vec<Record<'a>> {
    let tokenizer = Tokenizer::new(dialect);
    let mut records = Vec::with_capacity(count_max.min(32));
    walk_records(dialect, text, cut, count_max, |fields, end, bytes| {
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

/// Shows the complete records of a sample one by one, without blank and comment lines: the fields,
/// where the record ends in the sample, and the bytes in which the fields stand. Returns what keeps
/// the rest of the sample from being cut into records, if anything does.
pub(super) fn walk_records(
    dialect: &Dialect,
    text: &[u8],
    cut: bool,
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
        let used = match tokenizer.record(rest, !cut, &mut fields) {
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

fn observe(column: &mut Evidence, value: &str, quoting: Quoting, options: &CsvOptions) {
    if !options.null_words.iter().flatten().any(|word| word == value) {
        column.observe_field(value, quoting, &options.notation);
    }
}

pub(super) fn gather_evidence(
    records: &[Record<'_>],
    width: usize,
    options: &CsvOptions,
) -> Vec<Evidence> {
    let mut evidence: Vec<Evidence> = (0..width).map(|_| Evidence::default()).collect();
    let has_quotes = records.iter().any(|record| !record.quoted.is_empty());
    let unquoted = if has_quotes { Quoting::Unquoted } else { Quoting::Unused };
    for record in records {
        let mut quoted = record.quoted.iter().peekable();
        for (idx, (column, value)) in evidence.iter_mut().zip(&record.values).enumerate() {
            let quoting = quoted.next_if(|at| **at == idx).map_or(unquoted, |_| Quoting::Quoted);
            observe(column, value, quoting, options);
        }
    }
    if options.all_varchar {
        evidence.iter_mut().for_each(Evidence::force_text);
    }
    evidence
}

/// The values of a column that are not blank, without blanks around them.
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

/// What one value alone allows.
pub(crate) fn evidence_for(value: &str) -> Evidence {
    let mut evidence = Evidence::default();
    evidence.observe(value, &Notation::default());
    evidence
}

/// Whether one value alone is not a number, a date, a time or a boolean.
pub(crate) fn is_text_value(value: &str) -> bool {
    ValueKind::of(value) != ValueKind::Typed
}

pub(crate) fn is_text(evidence: &Evidence) -> bool {
    evidence.is_text()
}
