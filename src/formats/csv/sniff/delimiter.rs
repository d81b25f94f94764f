//! Unusual delimiters: spaces, strings of several bytes, and spaces around a delimiter.
//!
//! These also occur inside ordinary values, so they do not compete with the usual delimiters by
//! score. One is chosen only if it splits the sample into something that is clearly a table.

use swath_common::notes::{FileNote, NoteKind};
use swath_common::units::quote_literal;

use super::dialect::{DELIMITERS, Score, score};
use super::header::{begins_with_names, is_never_a_name};
use super::sample::{Record, is_text_value, read_records, walk_records};
use crate::csv::dialect::{Dialect, Padding};
use crate::csv::shape::{is_dash_row, is_mostly_typed, is_typed_value};
use crate::csv::tokenizer::Field;

/// A candidate comes before those that it contains.
const RARE_DELIMITERS: [&str; 17] = [
    "|~|", "~|~", "|^|", "^|^", "|*|", "|#|", "||", "::", ";;", "@@", "~~", "~", "§", "¦", "þ",
    "；", "\x1f",
];
/// The number of records that are examined.
const RECORDS_MAX: usize = 200;

/// The best of the usual delimiters, which an unusual one has to beat.
pub(super) struct Usual<'a> {
    pub(super) dialect: &'a Dialect,
    /// `None` if it cannot read the first record.
    pub(super) score: Option<Score>,
    /// The sample, from the first record on.
    pub(super) body: &'a [u8],
    pub(super) truncated: bool,
}

impl Usual<'_> {
    fn fits_well(&self) -> bool {
        self.score.is_some_and(|it| it.width > 1 && it.even > 0.99 && it.preamble == 0)
    }

    fn records(&self, dialect: &Dialect) -> Vec<Record<'_>> {
        read_records(dialect, self.body, self.truncated, RECORDS_MAX)
    }

    /// Columns of a fixed width, which a row of dashes below the header marks, as sqlcmd and
    /// SQL*Plus print them. Their values may contain spaces and any delimiter.
    pub(super) fn find_fixed_widths(&self) -> Option<Dialect> {
        let lines = self.body.split(|byte| *byte == self.dialect.newline);
        let mut lines = lines.map(<[u8]>::trim_ascii_end).filter(|line| !line.is_empty());
        let (header, rule) = (lines.next()?, lines.next()?);
        if !rule.starts_with(b"-") || !rule.iter().all(|byte| matches!(byte, b'-' | b' ')) {
            return None;
        }
        let gaps = rule.windows(2).enumerate().filter(|(_, pair)| *pair == b" -");
        let column_starts: Vec<usize> = [0].into_iter().chain(gaps.map(|(at, _)| at + 1)).collect();
        let width = column_starts.len();
        let unsplit = self.dialect.with_delimiter(b"", Padding::None);
        let dialect = Dialect { column_starts, quote: None, escape: None, ..unsplit };
        let records = self.records(&dialect);
        // psql indents a single column. Other dashes below a single line underline a title.
        let is_table = width > 1 || header.starts_with(b" ") && !self.fits_well();
        let is_even = records.iter().all(|row| row.values.len() == width);
        let has_names = records.first()?.filled().count() == width;
        (is_table && is_even && has_names && is_dash_row(records.get(1)?)).then_some(dialect)
    }

    /// A delimiter such as `::`, `||` or `§`.
    pub(super) fn find_rare_delimiter(&self) -> Option<Dialect> {
        let start = &self.body[..self.body.len().min(4096)];
        let usual = self.dialect.delimiter?;
        RARE_DELIMITERS.iter().map(|text| text.as_bytes()).find_map(|bytes| {
            if self.fits_well() && !bytes.contains(&usual) {
                return None;
            }
            memchr::memmem::find(start, bytes)?;
            let dialect = self.dialect.with_delimiter(bytes, Padding::None);
            let found = score(&dialect, self.body, self.truncated, false)?;
            let records = self.records(&dialect);
            let table = records.get(found.preamble..).filter(|table| table.len() > 1)?;
            // In `a||c|d`, the bars enclose an empty field.
            let is_partial = bytes.contains(&usual)
                && table[0].values.iter().any(|value| value.as_bytes().contains(&usual));
            let is_table = begins_with_names(table) || found.width > 2 && found.preamble == 0;
            let is_even = found.even > if self.fits_well() { 0.99 } else { 0.9 };
            (found.width > 1 && is_even && is_table && !is_partial).then_some(dialect)
        })
    }

    /// One space or a run of spaces as the delimiter; no delimiter if the lines are a log that the
    /// usual delimiter would split inside quotes.
    pub(super) fn find_space_delimiter(&self, file_name: &str) -> Option<Dialect> {
        let candidates: [(&[u8], Padding); 3] =
            [(b" ", Padding::Around), (b" ", Padding::None), (b"  ", Padding::Around)];
        candidates.into_iter().find_map(|(bytes, padding)| {
            let dialect = self.dialect.with_delimiter(bytes, padding);
            let mut is_possible = false;
            walk_records(&dialect, self.body, self.truncated, 1, |fields, _, bytes| {
                let is_split = |field: &Field| {
                    let text = &bytes[field.start..field.end];
                    !field.quoted && text.iter().any(|byte| DELIMITERS.contains(byte))
                };
                is_possible = fields.len() > 1 && !fields.iter().any(is_split);
            });
            if !is_possible {
                return None;
            }
            let records = self.records(&dialect);
            let width = records.first()?.values.len();
            if records.len() < 2 || records.iter().any(|row| row.values.len() != width) {
                return None;
            }
            self.judge_spaces(dialect, &records, file_name)
        })
    }

    /// Runs of spaces, if the user specified a space and only runs give an even table.
    pub(super) fn find_space_runs(&self) -> Option<Dialect> {
        if self.dialect.delimiter != Some(b' ') || !self.dialect.has_plain_delimiter() {
            return None;
        }
        let runs = self.dialect.with_delimiter(b" ", Padding::Around);
        let has_unnamed = || {
            self.records(self.dialect).first().is_some_and(|header| {
                header.filled().count() < header.values.len()
                    && header.filled().all(|(_, name)| is_text_value(name))
            })
        };
        let is_even =
            score(&runs, self.body, self.truncated, false).is_some_and(|it| it.even > 0.99);
        (is_even && (!self.fits_well() || has_unnamed())).then_some(runs)
    }

    /// Names, addresses and timestamps contain spaces too, so an even split is not enough.
    fn judge_spaces(
        &self,
        dialect: Dialect,
        records: &[Record<'_>],
        file: &str,
    ) -> Option<Dialect> {
        let (first, below) = records.split_first()?;
        let width = first.values.len();
        let line = |row: &Record<'_>| String::from_utf8_lossy(&self.body[row.start..row.end]);
        if !is_text_value(line(&below[0]).trim()) {
            return None;
        }
        let typed_count = (0..width).filter(|idx| is_mostly_typed(below, *idx)).count();
        let has_runs = records.iter().any(|row| line(row).trim().contains("  "));
        let has_names = first.filled().all(|(_, cell)| is_text_value(cell));
        let is_table = match has_names {
            _ if typed_count == width => true,
            true if typed_count == 0 => has_runs && width > 2 && records.len() > 2,
            true => {
                width > 2
                    || has_runs
                    || self.score.is_none()
                    || !file.to_lowercase().contains(".csv")
            }
            false if is_never_a_name(&line(first)) && !has_runs => {
                let is_split = self.score.is_none_or(|it| it.width > 1);
                return is_split.then_some(Dialect { delimiter: None, ..self.dialect.clone() });
            }
            false => typed_count >= 2 || typed_count == 1 && has_runs,
        };
        // Single spaces keep the SIMD scanner, and two in a row enclose an empty field.
        let is_plain = |row: &Record<'_>| {
            let line = line(row);
            !line.contains("  ") && line.trim_end_matches(['\r', '\n']) == line.trim()
        };
        let padding = if records.iter().all(is_plain) { Padding::None } else { dialect.padding };
        is_table.then_some(Dialect { padding, ..dialect })
    }
}

/// Reports lines that are read as one column, although most are numbers that spaces align. Their
/// titles or their uneven lengths have kept them from being split.
pub(super) fn report_aligned_rows(
    dialect: &Dialect,
    body: &[u8],
    truncated: bool,
    file_name: &str,
) -> Option<FileNote> {
    memchr::memmem::find(body, b"  ")?;
    let runs = Dialect { quote: None, ..dialect.with_delimiter(b" ", Padding::Around) };
    let records = read_records(&runs, body, truncated, usize::MAX);
    let is_row = |row: &Record<'_>| {
        let typed_count = row.filled().filter(|(_, cell)| is_typed_value(cell)).count();
        typed_count > 1 && typed_count * 2 > row.values.len()
    };
    let (above, rows) = records.split_at(records.iter().position(is_row)?);
    let row_count = rows.iter().filter(|row| is_row(row)).count();
    if row_count <= above.len().max(2) || row_count * 10 < rows.len() * 9 {
        return None;
    }
    let header = above.iter().rev().take(3).find(|it| it.values.len() == rows[0].values.len());
    let names = (0..rows.iter().map(|row| row.values.len()).max()?).map(|idx| {
        let own = header.map(|header| header.cell(idx)).filter(|name| !name.is_empty());
        quote_literal(&own.map_or_else(|| format!("column{}", idx + 1), String::from))
    });
    let skipped = memchr::memchr_iter(dialect.newline, &body[..rows[0].start]).count();
    let message =
        format!("{file_name}: read as one column, because the lines differ in their fields");
    let options = format!(
        "delim => {}, skip => {}, header => false, ragged => 'pad', names => [{}]",
        quote_literal(&runs.delimiter_option()?),
        dialect.skip_lines + skipped,
        Vec::from_iter(names).join(", ")
    );
    Some(FileNote::new(NoteKind::Dialect, message).with_options("to split them at spaces", options))
}

/// Detects spaces that belong to the delimiter, as in `a, b` or in the output of psql.
///
/// Numbers and dates are parsed with spaces around them anyway, so a file in which only these are
/// padded is left to the SIMD scanner.
pub(super) fn detect_padding(dialect: &Dialect, body: &[u8], truncated: bool) -> Padding {
    if !may_have_padding(dialect, body) {
        return Padding::None;
    }
    let (mut leading, mut trailing) = (Share::default(), Share::default());
    let (mut pads_strings, mut is_aligned, mut has_borders) = (false, true, true);
    let mut header: Option<Vec<usize>> = None;
    walk_records(dialect, body, truncated, RECORDS_MAX, |fields, _, bytes| {
        let text = |field: &Field| &bytes[field.start..field.end];
        let is_rule = |field: &Field| text(field).iter().all(|byte| b"-=+:".contains(byte));
        let [first, .., last] = fields else { return };
        if fields.iter().all(is_rule) {
            return;
        }
        has_borders &= text(first).is_empty() && text(last).trim_ascii().is_empty();
        let char_count = |field| text(field).iter().filter(|byte| **byte & 0xc0 != 0x80).count();
        let lengths = fields[..fields.len() - 1].iter().map(char_count);
        match &header {
            Some(header) => is_aligned = is_aligned && lengths.eq(header.iter().copied()),
            None => {
                header = Some(lengths.collect());
                return;
            }
        }
        for (idx, field) in fields.iter().enumerate().filter(|(_, it)| it.start < it.end) {
            let value = if field.quoted { &[] } else { text(field) };
            let (starts, ends) = (value.starts_with(b" "), value.ends_with(b" "));
            leading.add(idx > 0, starts);
            trailing.add(idx + 1 < fields.len(), ends);
            pads_strings = pads_strings
                || (starts || ends) && is_text_value(String::from_utf8_lossy(value).trim());
        }
    });
    match leading.is_most() {
        true if trailing.is_most() && has_borders => Padding::Bordered,
        _ if !pads_strings => Padding::None,
        _ if trailing.is_most() || is_aligned && trailing.hits > 0 => Padding::Around,
        true => Padding::After,
        false => Padding::None,
    }
}

/// Whether a field can start or end with a space, judging by the bytes next to each space.
fn may_have_padding(dialect: &Dialect, body: &[u8]) -> bool {
    let Some(delimiter) = dialect.delimiter.filter(|_| dialect.delimiter_rest.is_empty()) else {
        return true;
    };
    // Without short-circuit operators, so that the loop is vectorized.
    let is_edge = |byte: u8| (byte == delimiter) | (byte == b'\n') | (byte == b'\r');
    let pairs = body.iter().zip(body.get(1..).unwrap_or_default());
    !dialect.column_starts.is_empty()
        || body.starts_with(b" ")
        || body.ends_with(b" ")
        || pairs.fold(false, |found, (&left, &right)| {
            found | ((left == b' ') & is_edge(right)) | (is_edge(left) & (right == b' '))
        })
}

#[derive(Default)]
struct Share {
    hits: usize,
    total: usize,
}

impl Share {
    fn add(&mut self, counts: bool, is_hit: bool) {
        self.total += usize::from(counts);
        self.hits += usize::from(counts && is_hit);
    }

    /// Files that were typed by hand miss a space now and then.
    fn is_most(&self) -> bool {
        self.hits > 0 && self.hits * 4 >= self.total * 3
    }
}
