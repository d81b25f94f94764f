//! Footers: the totals, row counts, footnotes and empty rows after the last data row.
//!
//! Invariant: every line of a detected footer has its own evidence. It is a proven total, a drawn
//! line, or a lone cell that is set apart from the table or cannot belong to its column.

use std::borrow::Cow;

use serde::{Deserialize, Serialize};
use swath_common::error::Suits;
use swath_common::notes::{Doubt, Doubted, FileNote, RowsNote};
use swath_common::units::format_counted;

use super::columns::{has_gap, is_typed, is_typed_value};
use super::quoting::Quoting;
use super::subheader::{is_dash_row, is_rule};
use super::total_rows::{Total, find_total};
use super::totals::find_label;
use super::{Excerpt, Shape, Verdict, trim_line_ending, with_keep_hint};
use crate::csv::dialect::Dialect;
use crate::csv::reader::RECORD_LEN_MAX_BYTES;
use crate::csv::sniff::sample::Record;
use crate::csv::table_words::{
    Label, is_dashes, is_description, is_row_count, is_sentence, starts_like_remark, total_label,
};

/// The end of a file in which a footer is looked for.
pub(super) const TAIL_LEN_BYTES: usize = 16 * 1024;
/// The average length that is allowed for each line of `skip_footer`.
const LINE_LEN_MAX_BYTES: usize = 16 * 1024;
/// A detected footer has at most this many lines that are not empty.
pub(super) const LINES_MAX: usize = 100;
/// A name or a title seldom has this many words.
const REMARK_WORDS_MIN: usize = 5;

/// What is known about the footer of a file.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Footer {
    #[default]
    None,
    /// It starts at this offset of the decoded file.
    At { offset: u64, line_count: usize },
    /// The end of the file has not been seen. The line count is the value of `skip_footer`.
    Pending { line_count: Option<usize> },
}

impl Footer {
    /// How many bytes at the end of the file must be seen to resolve a pending footer.
    pub(crate) fn tail_len(self) -> usize {
        match self {
            Footer::Pending { line_count: Some(count) } => {
                count.saturating_add(1).saturating_mul(LINE_LEN_MAX_BYTES).min(RECORD_LEN_MAX_BYTES)
            }
            Footer::Pending { line_count: None } => TAIL_LEN_BYTES,
            Footer::None | Footer::At { .. } => 0,
        }
    }

    /// The offset at which the data ends, if a footer is known to follow.
    pub fn offset(self) -> Option<u64> {
        match self {
            Footer::At { offset, .. } => Some(offset),
            Footer::None | Footer::Pending { .. } => None,
        }
    }

    /// The number of lines, if it is known.
    pub fn line_count(self) -> Option<usize> {
        match self {
            Footer::None => Some(0),
            Footer::At { line_count, .. } => Some(line_count),
            Footer::Pending { line_count } => line_count,
        }
    }
}

/// How a text ends, as offsets in it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(in crate::csv) struct Ending {
    /// The start of the footer.
    pub(in crate::csv) footer: Option<usize>,
    pub(in crate::csv) doubtful: Option<DoubtfulLines>,
    /// Whether `skip_footer` has decided.
    is_specified: bool,
}

/// Last lines that may be a footer, but are not all skipped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::csv) struct DoubtfulLines {
    /// The first of the lines, which may be empty or a total.
    pub(super) start: usize,
    /// The first that may as well be data.
    row: usize,
}

impl Ending {
    /// The offset of the last `count` lines; `None` if the text has no more lines than that.
    pub(in crate::csv) fn find_last_lines(text: &[u8], newline: u8, count: usize) -> Option<usize> {
        let mut newlines = memchr::memrchr_iter(newline, trim_line_ending(text));
        Some(newlines.nth(count.checked_sub(1)?)? + 1)
    }

    /// The ending that `skip_footer` specifies.
    pub(super) fn specified(footer: usize) -> Self {
        Ending { footer: Some(footer), doubtful: None, is_specified: true }
    }

    pub(in crate::csv) fn has_notes(&self) -> bool {
        !self.is_specified && (self.footer.is_some() || self.doubtful.is_some())
    }

    /// Makes this the ending of the file.
    pub(in crate::csv) fn apply(&self, excerpt: &Excerpt<'_>, shape: &mut Shape) {
        shape.footer = self.footer.map_or(Footer::None, |at| Footer::At {
            offset: excerpt.offset + at as u64,
            line_count: excerpt.count_lines_from(at),
        });
    }

    pub(in crate::csv) fn notes(&self, excerpt: &Excerpt<'_>) -> Vec<FileNote> {
        let skipped = self.footer.filter(|_| !self.is_specified).map(|at| {
            let line = excerpt.describe_line(at);
            let lines = match excerpt.count_lines_from(at) {
                0 | 1 => line,
                count => format!("{line} and {}", format_counted(count as u64 - 1, "more line")),
            };
            let message = format!("skipped {lines} as a footer");
            with_keep_hint(excerpt.rows_note(RowsNote::SkippedFooter, &message))
        });
        let kept = self.doubtful.map(|lines| self.report_doubt(lines, excerpt));
        skipped.into_iter().chain(kept).collect()
    }

    /// Like a total, such a line can be listed, but must not be counted or stored.
    fn report_doubt(&self, lines: DoubtfulLines, excerpt: &Excerpt<'_>) -> FileNote {
        let with_lines = excerpt.count_lines_from(lines.start).to_string();
        let without_lines = self.footer.map_or(0, |at| excerpt.count_lines_from(at)).to_string();
        let mut doubt = Doubt::new(Doubted::Totals(Vec::new()))
            .with_options("to skip it", &[("skip_footer", with_lines.as_str())], Suits::OneFile)
            .with_options(
                "if it is data",
                &[("skip_footer", without_lines.as_str())],
                Suits::OneFile,
            );
        if let Some(number) = excerpt.line_number(lines.row) {
            doubt = doubt.at_line(number);
        }
        let message = format!("{} looks like a footer", excerpt.describe_line(lines.row));
        FileNote { doubt: Some(doubt), ..excerpt.rows_note(RowsNote::KeptFooter, &message) }
    }
}

/// A whole file without the last lines that read like a footer, which would distort the scores of
/// dialects. What is skipped is decided later, once the fields are known.
pub(in crate::csv) fn strip_likely_footer(
    text: &[u8],
    newline: u8,
    line_count: Option<usize>,
) -> &[u8] {
    if let Some(count) = line_count {
        return &text[..Ending::find_last_lines(text, newline, count).unwrap_or(text.len())];
    }
    let count_delimiters = |line: &[u8]| line.iter().filter(|it| b",;|\t".contains(*it)).count();
    let first_count = count_delimiters(text.split(|byte| *byte == newline).next().unwrap_or(text));
    let mut rest = text;
    for _ in 0..LINES_MAX {
        let Some(at) = memchr::memrchr(newline, rest.trim_ascii_end()) else { break };
        let line = String::from_utf8_lossy(rest[at + 1..].trim_ascii());
        let first_word = line.split(|c: char| !c.is_alphanumeric()).next().unwrap_or_default();
        let count = count_delimiters(line.as_bytes());
        let is_footer = is_row_count(&line)
            || is_dashes(&line)
            || count != first_count
                && (starts_like_remark(&line)
                    || count == 0 && is_sentence(&line)
                    || total_label(first_word).is_some());
        if !is_footer || line.matches('"').count() % 2 == 1 {
            break;
        }
        rest = &rest[..=at];
    }
    rest
}

/// The position and text of a row that has only one cell with words. A line of prose counts as one
/// cell even if it contains delimiters, and so does a label with its value, as in `Source:,shop`, and
/// a numbered footnote.
fn lone_cell<'r>(row: &'r Record<'_>, width: usize) -> Option<(usize, Cow<'r, str>)> {
    let (idx, first) = row.filled().next()?;
    let joined = || row.filled().map(|(_, cell)| cell).collect::<Vec<_>>().join(" ");
    let is_ragged = row.values.len() != width;
    let is_prose = || idx == 0 && row.values[1..].iter().all(|value| value.starts_with(' '));
    if row.filled().count() == 1 {
        (!is_typed_value(first)).then_some((idx, first.into()))
    } else if row.filled().count() == 2 && first.ends_with(':') && find_label(row).is_none()
        || row.values.len() == 2 && width > 3 && first.len() <= 2 && is_description(row.cell(1))
        || starts_like_remark(first) && (is_ragged || is_prose())
        || is_ragged && is_prose() && is_sentence(first)
        // Where spaces are delimiters, a row count has several fields.
        || (is_ragged || first.starts_with('(') || row.cell(1) == "rows") && is_row_count(&joined())
    {
        Some((idx, joined().into()))
    } else {
        None
    }
}

/// Whether a row has the form of a line of a footer.
pub(super) fn is_candidate(row: &Record<'_>, width: usize) -> bool {
    row.is_empty()
        || is_dash_row(row)
        || find_label(row).is_some()
        || lone_cell(row, width).is_some()
}

/// How many of the last rows have the form of lines of a footer.
pub(super) fn count_candidates(rows: &[&Record<'_>], width: usize) -> usize {
    let mut line_count = 0;
    let candidates = rows.iter().rev().take_while(|row| {
        line_count += usize::from(!row.is_empty());
        line_count <= LINES_MAX && is_candidate(row, width)
    });
    candidates.count()
}

/// How the records of a file are written.
#[derive(Clone, Copy)]
pub(super) struct Table<'a> {
    pub(super) dialect: &'a Dialect,
    pub(super) width: usize,
    pub(super) quoting: Quoting,
    /// Whether totals are data, and so are not searched for.
    pub(super) keeps_totals: bool,
}

/// What lies between the last data row and a line.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Distance {
    Adjacent,
    /// A total, an empty line or a drawn line.
    Apart,
    /// A remark that is set apart, so that this line continues it.
    InRemarks,
}

impl Table<'_> {
    /// Whether a text has only empty lines and comments.
    pub(super) fn is_end(self, text: &[u8]) -> bool {
        let mut lines = text.split(|byte| *byte == self.dialect.newline).map(<[u8]>::trim_ascii);
        lines.all(|line| line.is_empty() || line.first() == self.dialect.comment.as_ref())
    }

    /// Finds the footer in the last rows of a file.
    pub(super) fn find_ending(
        self,
        rows: &[&Record<'_>],
        excerpt: &Excerpt<'_>,
        totals: &[Total],
    ) -> Ending {
        let first = rows.len() - count_candidates(rows, self.width);
        if first == rows.len() {
            return Ending::default();
        }
        let as_total = |row: &Record<'_>| find_total(totals, excerpt.offset + row.start as u64);
        let is_data = |row: &&Record<'_>| !row.is_empty() && as_total(row).is_none();
        let mut data: Vec<&Record<'_>> = rows[..first].iter().copied().filter(is_data).collect();
        let mut doubtful = None;
        let ending = |footer: Option<usize>, doubtful: Option<DoubtfulLines>| Ending {
            footer,
            doubtful,
            is_specified: false,
        };
        let follows_empty_line = |idx: usize| {
            let between = &excerpt.text[rows[idx - 1].end..rows[idx].start];
            !between.is_empty() && !between.iter().any(u8::is_ascii_alphanumeric)
        };
        let is_spaced = (1..first).filter(|idx| follows_empty_line(*idx)).count() * 2 > first;
        // The empty rows and drawn lines from `lead` on belong to a footer that follows them.
        let (mut footer, mut lead, mut distance) = (None, None, Distance::Adjacent);
        for (idx, &row) in rows.iter().enumerate().skip(first) {
            if idx > 0 && !is_spaced && follows_empty_line(idx) {
                distance = distance.max(Distance::Apart);
            }
            let is_marked = self.quoting.is_marked(row, excerpt.text);
            let is_line = is_rule(row, &data) && self.width > 1 && !data.is_empty();
            if !is_marked && (row.is_empty() || is_line) {
                lead.get_or_insert(row.start);
                if is_line && row.values.len() != self.width {
                    footer = footer.or(lead);
                }
                distance = distance.max(Distance::Apart);
                continue;
            }
            let is_total = as_total(row).is_some_and(|total| total.may_be_footer);
            let verdict = match lone_cell(row, self.width) {
                _ if is_total => Verdict::Skip,
                Some((idx, cell)) if !is_marked => {
                    self.judge_remark(row, idx, &cell, &data, distance)
                }
                _ => Verdict::Data,
            };
            let start = lead.take().unwrap_or(row.start);
            match verdict {
                Verdict::Skip => {
                    footer.get_or_insert(start);
                    let is_remark = !is_total && distance != Distance::Adjacent;
                    distance = if is_remark { Distance::InRemarks } else { Distance::Apart };
                }
                Verdict::Doubtful => {
                    let start = footer.take().unwrap_or(start);
                    doubtful.get_or_insert(DoubtfulLines { start, row: row.start });
                }
                // A total that is returned does not show what the rows of the table are like.
                Verdict::Data if as_total(row).is_some() || is_like_total(row, &data) => {
                    (footer, doubtful) = (None, None);
                    if self.keeps_totals {
                        distance = Distance::Apart;
                    }
                }
                Verdict::Data => {
                    (footer, doubtful, distance) = (None, None, Distance::Adjacent);
                    data.extend((!row.is_empty()).then_some(row));
                }
            }
        }
        // Empty rows and drawn lines at the very end may also be rows of missing values.
        let Some(lead) = lead.filter(|_| footer.is_none()) else {
            return ending(footer, doubtful);
        };
        let (above, trailing) = rows.split_at(rows.partition_point(|row| row.start < lead));
        let is_spacing = trailing.iter().all(|row| row.is_empty())
            && above.iter().all(|row| !row.is_empty())
            && above.last().is_some_and(|row| self.quoting.lacks_mark(row, excerpt.text))
            && has_gap(trailing[0], above);
        if is_spacing {
            return ending(Some(lead), doubtful);
        }
        let drawn_line = trailing.iter().find(|row| !row.is_empty());
        ending(
            None,
            doubtful.or(drawn_line.map(|row| DoubtfulLines { start: lead, row: row.start })),
        )
    }

    /// Decides whether a lone cell after the data is a remark. A sparse data row must stay, and so
    /// must a truncated one, so that it is reported as an error.
    fn judge_remark(
        self,
        row: &Record<'_>,
        idx: usize,
        cell: &str,
        data: &[&Record<'_>],
        distance: Distance,
    ) -> Verdict {
        let is_apart = distance != Distance::Adjacent;
        let breaks_type = is_typed(data, idx);
        let breaks_width = row.values.len() != self.width
            && data.iter().all(|other| other.values.len() == self.width);
        let has_gap = has_gap(row, data);
        let has_digit = |word: &str| word.contains(|c: char| c.is_ascii_digit());
        // A row that lost its delimiters has many numbers, or starts with one.
        let is_damaged = !starts_like_remark(cell)
            && (cell.split_whitespace().filter(|word| has_digit(word)).count() > 2
                || cell.starts_with(|c: char| c.is_ascii_digit()));
        let is_remark = if is_row_count(cell) {
            let is_printed = !self.dialect.column_starts.is_empty();
            breaks_width || breaks_type || is_apart || is_printed
        } else if self.width == 1 {
            breaks_type && is_apart && is_sentence(cell)
        } else if is_apart {
            let is_words = distance == Distance::InRemarks || is_sentence(cell);
            breaks_type && (has_gap || is_words) || is_words && (has_gap || breaks_width)
        } else if breaks_width {
            !is_damaged
                && (starts_like_remark(cell)
                    || breaks_type && (is_sentence(cell) || !has_digit(cell)))
        } else {
            idx == 0 && breaks_type && has_gap && !is_damaged && is_sentence(cell)
        };
        let is_only =
            |test: fn(&str) -> bool| test(cell) && !data.iter().any(|it| test(it.cell(idx)));
        let is_prose = cell.split_whitespace().count() >= REMARK_WORDS_MIN && is_only(is_sentence);
        let is_unusual = is_row_count(cell)
            || has_gap && (is_apart || breaks_type || is_prose || is_only(starts_like_remark));
        match is_remark {
            true => Verdict::Skip,
            false if is_unusual && !breaks_width => Verdict::Doubtful,
            false => Verdict::Data,
        }
    }
}

/// Whether a row has the label and the form of a total, whatever its numbers are.
fn is_like_total(row: &Record<'_>, data: &[&Record<'_>]) -> bool {
    let Some((column, label)) = find_label(row) else { return false };
    let is_category = data.iter().any(|other| other.cell(column) == row.cell(column));
    let stands_out = matches!(label, Label::Plain | Label::Explicit)
        || has_gap(row, data)
        || is_typed(data, column);
    stands_out && !is_category
}
