//! Footers: the totals, row counts, footnotes and empty rows after the last data row.
//!
//! A file that is longer than the sample is judged by its last bytes alone. Inspection reads them
//! if the file is seekable; otherwise the reader holds them back until it reaches the end. Both
//! look at the same bytes, so the rows do not depend on compression or on how a file is split.

use serde::{Deserialize, Serialize};

use super::columns::{find_gap, is_typed, is_typed_value};
use super::row_filter::RowFilter;
use super::subheader::is_dash_row;
use super::totals::{Verdict, find_label, judge_total};
use super::words::{Label, is_dashes, is_footnote, is_row_count, is_statistic, total_label};
use super::{Excerpt, trim_line_ending};
use crate::common::error::{Error, ErrorCode, Place, Result};
use crate::common::notes::FileNote;
use crate::common::units::{format_bytes, format_counted};
use crate::formats::csv::dialect::Dialect;
use crate::formats::csv::reader::RECORD_LEN_MAX_BYTES;
use crate::formats::csv::sniff::sample::{Record, read_records};

/// The end of a file in which a footer is looked for.
const TAIL_LEN_BYTES: usize = 16 * 1024;
/// The average length that is allowed for each line of `skip_footer`.
const LINE_LEN_MAX_BYTES: usize = 16 * 1024;
/// A detected footer has at most this many lines that are not empty.
const LINES_MAX: usize = 50;
/// How many lines of a tail are tried as the start of a record.
const ALIGNMENT_TRIES: usize = 8;

/// What is known about the footer of a file.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Footer {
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
    pub(crate) fn offset(self) -> Option<u64> {
        match self {
            Footer::At { offset, .. } => Some(offset),
            Footer::None | Footer::Pending { .. } => None,
        }
    }

    /// The number of lines, if it is known.
    pub(crate) fn line_count(self) -> Option<usize> {
        match self {
            Footer::None => Some(0),
            Footer::At { line_count, .. } => Some(line_count),
            Footer::Pending { line_count } => line_count,
        }
    }
}

/// How a text ends, as offsets in it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::formats::csv) struct Ending {
    /// The start of the footer.
    pub(in crate::formats::csv) footer: Option<usize>,
    /// A row that may belong to the footer, but is kept.
    pub(in crate::formats::csv) doubtful: Option<usize>,
    /// The user specified the footer, so it needs no note.
    is_specified: bool,
}

impl Ending {
    /// The ending that `skip_footer` specifies; `None` if the text has too few lines.
    pub(in crate::formats::csv) fn specified(
        text: &[u8],
        newline: u8,
        count: usize,
    ) -> Option<Self> {
        let last = memchr::memrchr_iter(newline, trim_line_ending(text)).nth(count.checked_sub(1)?);
        Some(Ending::specified_at(last? + 1))
    }

    pub(super) fn specified_at(offset: usize) -> Self {
        Ending { footer: Some(offset), doubtful: None, is_specified: true }
    }

    pub(in crate::formats::csv) fn has_notes(&self) -> bool {
        !self.is_specified && self.footer.or(self.doubtful).is_some()
    }

    /// The footer of a file in which the excerpt starts at `start`.
    pub(in crate::formats::csv) fn to_footer(self, excerpt: &Excerpt<'_>, start: u64) -> Footer {
        self.footer.map_or(Footer::None, |at| Footer::At {
            offset: start + at as u64,
            line_count: excerpt.count_lines_from(at),
        })
    }

    pub(in crate::formats::csv) fn notes(&self, excerpt: &Excerpt<'_>) -> Vec<FileNote> {
        let skipped = self.footer.filter(|_| !self.is_specified).map(|at| {
            let line = excerpt.describe_line(at);
            let lines = match excerpt.count_lines_from(at) {
                0 | 1 => line,
                count => format!("{line} and {}", format_counted(count as u64 - 1, "more line")),
            };
            format!("skipped {lines} as a footer; to keep every row: skip_footer => 0")
        });
        let kept = self.doubtful.map(|at| {
            format!(
                "{} may be a total or a footnote, but was read as data; to skip it: skip_footer \
                 => {}",
                excerpt.describe_line(at),
                excerpt.count_lines_from(at)
            )
        });
        skipped.iter().chain(&kept).map(|message| excerpt.note(message)).collect()
    }
}

/// A whole file without the last lines that read like a footer, which would distort the scores of
/// dialects. What is skipped is decided later, once the fields are known.
pub(in crate::formats::csv) fn strip_likely_footer(
    text: &[u8],
    newline: u8,
    line_count: Option<usize>,
) -> &[u8] {
    if let Some(count) = line_count {
        let footer = Ending::specified(text, newline, count).and_then(|ending| ending.footer);
        return &text[..footer.unwrap_or(text.len())];
    }
    let mut rest = text;
    for _ in 0..LINES_MAX {
        let Some(at) = memchr::memrchr(newline, rest.trim_ascii_end()) else { break };
        let line = String::from_utf8_lossy(rest[at + 1..].trim_ascii());
        let first_word = line.split(|c: char| !c.is_alphanumeric()).next().unwrap_or_default();
        let is_footer = is_row_count(&line)
            || is_footnote(&line)
            || is_dashes(&line)
            || total_label(first_word).is_some();
        if !is_footer || line.matches('"').count() % 2 == 1 {
            break;
        }
        rest = &rest[..=at];
    }
    rest
}

/// The last bytes of a file, and how its records are read.
pub(in crate::formats::csv) struct Tail<'a> {
    pub(in crate::formats::csv) text: &'a [u8],
    /// Whether the text is all data of the file. Otherwise it may start inside a record.
    pub(in crate::formats::csv) is_complete: bool,
    pub(in crate::formats::csv) dialect: &'a Dialect,
    pub(in crate::formats::csv) width: usize,
    pub(in crate::formats::csv) filter: &'a RowFilter,
}

impl Tail<'_> {
    /// Resolves a pending footer.
    ///
    /// # Errors
    /// When `skip_footer` has more lines than the tail holds.
    pub(in crate::formats::csv) fn resolve(&self, footer: Footer, file: &str) -> Result<Ending> {
        let Some(count) = footer.line_count() else { return Ok(self.detect()) };
        let ending = Ending::specified(self.text, self.dialect.newline, count);
        ending.or(self.is_complete.then(|| Ending::specified_at(0))).ok_or_else(|| {
            Error::data(format!(
                "cannot skip a footer of {}: it is longer than {}",
                format_counted(count as u64, "line"),
                format_bytes(self.text.len() as u64)
            ))
            .with_code(ErrorCode::InvalidParameterValue)
            .at(Place::file(file))
        })
    }

    fn detect(&self) -> Ending {
        if self.is_complete {
            return self.detect_from(0).unwrap_or_default();
        }
        if self.ends_with_full_row() {
            return Ending::default();
        }
        let starts = memchr::memchr_iter(self.dialect.newline, self.text).take(ALIGNMENT_TRIES);
        starts.map(|at| at + 1).find_map(|start| self.detect_from(start)).unwrap_or_default()
    }

    /// Whether the last line is an ordinary row, as in most files. This saves parsing the tail.
    fn ends_with_full_row(&self) -> bool {
        let Some(at) = memchr::memrchr(self.dialect.newline, trim_line_ending(self.text)) else {
            return true;
        };
        read_records(self.dialect, &self.text[at + 1..], false, 1).first().is_some_and(|row| {
            row.filled().count() == self.width
                && !row.values.iter().any(|cell| cell == "-")
                && classify(row, self.width).is_none()
        })
    }

    /// `None` if no record starts at `start`, because it is inside a quoted field.
    fn detect_from(&self, start: usize) -> Option<Ending> {
        let text = &self.text[start..];
        let records = read_records(self.dialect, text, false, usize::MAX);
        let rest = &text[records.last()?.end..];
        let is_read_to_end = rest.trim_ascii().is_empty() || self.dialect.comment.is_some();
        let rows: Vec<&Record<'_>> =
            records.iter().filter(|row| self.filter.keeps(row, text)).collect();
        let data = &rows[..rows.len() - count_candidates(&rows, self.width)];
        let fitting_count = data.iter().filter(|row| row.values.len() == self.width).count();
        if !is_read_to_end || !self.is_complete && fitting_count * 10 < data.len() * 8 {
            return None;
        }
        let ending = find_ending(&rows, self.width, self.is_complete);
        // An unpaired quote shows that these lines are the end of a quoted field.
        let is_quoted = |at: usize| {
            let quotes = self.dialect.quote.map(|quote| memchr::memchr_iter(quote, &text[at..]));
            quotes.is_some_and(|quotes| quotes.count() % 2 == 1)
        };
        let shift = |at: Option<usize>| at.filter(|at| !is_quoted(*at)).map(|at| start + at);
        Some(Ending { footer: shift(ending.footer), doubtful: shift(ending.doubtful), ..ending })
    }
}

/// The ways in which a record can look like a part of a footer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Empty,
    Rule,
    RowCount,
    Total,
    Statistic,
    Footnote,
    /// Words and nothing else.
    Prose,
}

fn classify(row: &Record<'_>, width: usize) -> Option<Kind> {
    let Some((_, first)) = row.filled().next() else { return Some(Kind::Empty) };
    let is_alone = row.filled().count() == 1;
    let is_short = row.values.len() < width;
    // Where spaces are delimiters, a row count has several fields.
    let may_be_split = row.values.len() != width || first.starts_with('(') || row.cell(1) == "rows";
    if is_dash_row(row) && first.len() > 1 {
        Some(Kind::Rule)
    } else if is_row_count(first) && is_alone || may_be_split && is_row_count(&row.values.join(" "))
    {
        Some(Kind::RowCount)
    } else if is_footnote(first) {
        Some(Kind::Footnote)
    } else if width > 1 && find_label(row).is_some() {
        Some(Kind::Total)
    } else if is_statistic(first) {
        Some(Kind::Statistic)
    } else if (is_alone || is_short && first.contains(' ')) && !is_typed_value(first) {
        Some(Kind::Prose)
    } else {
        None
    }
}

/// How many of the last rows look like parts of a footer.
pub(super) fn count_candidates(rows: &[&Record<'_>], width: usize) -> usize {
    let mut line_count = 0;
    let kinds = rows.iter().rev().map_while(|row| classify(row, width));
    kinds
        .take_while(|kind| {
            line_count += usize::from(*kind != Kind::Empty);
            line_count <= LINES_MAX
        })
        .count()
}

/// Finds the footer in the last rows of a file, which are all its rows if `is_complete`.
///
/// The footer starts at the first candidate that cannot be data, and includes the rules before it.
pub(super) fn find_ending(rows: &[&Record<'_>], width: usize, is_complete: bool) -> Ending {
    let first_candidate = rows.len() - count_candidates(rows, width);
    if first_candidate == rows.len()
        && let Some((last, others)) = rows.split_last()
        && judge_total(last, others, is_complete) == Verdict::Data
    {
        return Ending::default();
    }
    // A total without a label looks like data, so the last data row is judged as well.
    let first_judged = first_candidate.saturating_sub(1);
    let is_labeled =
        |row: &&Record<'_>| find_label(row).is_some_and(|(_, it)| it != Label::Affixed);
    let (mut labeled, mut data): (Vec<&Record<'_>>, Vec<&Record<'_>>) =
        rows[..first_judged].iter().copied().filter(|row| !row.is_empty()).partition(is_labeled);
    let (mut start, mut doubtful) = (None, None);
    for (idx, &row) in rows.iter().enumerate().skip(first_judged) {
        let is_category = find_label(row).is_some_and(|(column, _)| {
            labeled.iter().any(|other| other.cell(column) == row.cell(column))
        });
        let verdict = match classify(row, width) {
            Some(Kind::Empty | Kind::Rule) => continue,
            Some(Kind::RowCount) => Verdict::Skip,
            Some(Kind::Total) if is_category => Verdict::Data,
            Some(Kind::Total) | None => judge_total(row, &data, is_complete),
            Some(kind) => {
                let above = idx.checked_sub(1).map(|above| rows[above]);
                let is_apart = above.is_some_and(|above| above.is_empty() || above.end < row.start);
                judge_remark(row, kind, &data, width, is_apart)
            }
        };
        match verdict {
            Verdict::Skip => {
                start = Some(idx);
                break;
            }
            Verdict::Doubtful => doubtful = doubtful.or(Some(row.start)),
            Verdict::Data => {}
        }
        if is_labeled(&row) { labeled.push(row) } else { data.push(row) }
    }
    let end = start.unwrap_or(rows.len());
    let is_rule = |row: &Record<'_>| classify(row, width) == Some(Kind::Rule);
    let rule_count = match start.is_some() || width > 1 && !data.is_empty() {
        true => rows[..end].iter().rev().take_while(|row| is_rule(row)).count(),
        false => 0,
    };
    let footer = rows.get(end - rule_count).map(|row| row.start);
    Ending { footer, doubtful, is_specified: false }
}

/// Decides whether words after the data are a remark. A short or sparse data row must stay, and so
/// must a truncated one, so that it is reported as an error.
fn judge_remark(
    row: &Record<'_>,
    kind: Kind,
    data: &[&Record<'_>],
    width: usize,
    is_apart: bool,
) -> Verdict {
    let Some((idx, first)) = row.filled().next() else { return Verdict::Data };
    let breaks_type = is_typed(data, idx);
    let has_gap = find_gap(row, data).is_some();
    let is_short = row.values.len() < width;
    let word_count = first.split_whitespace().count();
    let number_count =
        first.split_whitespace().filter(|word| word.contains(|c: char| c.is_ascii_digit())).count();
    let is_remark = match kind {
        Kind::Statistic => breaks_type && width > 1,
        Kind::Footnote => {
            let has_values = row.filled().skip(1).any(|(_, cell)| is_typed_value(cell));
            breaks_type || is_short || has_gap && !has_values
        }
        // A row that lost its delimiters has many numbers, or starts with one.
        _ if !is_apart && (number_count > 2 || first.starts_with(|c: char| c.is_ascii_digit())) => {
            false
        }
        _ if breaks_type => width > 1 && (word_count >= 3 || is_apart),
        _ => is_apart && (has_gap || is_short) && word_count >= 3,
    };
    match is_remark {
        true => Verdict::Skip,
        false if has_gap && !is_short && word_count >= 4 => Verdict::Doubtful,
        false => Verdict::Data,
    }
}
