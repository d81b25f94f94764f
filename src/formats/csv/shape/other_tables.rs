//! Other tables in a CSV file, above or below the one that is read.
//!
//! Data can look like the header of another table, so no row below the header is skipped. The rows
//! of the file are in doubt instead, and `skip` and `skip_footer` select one table.

use std::collections::HashSet;

use swath_common::error::Suits;
use swath_common::notes::{Doubt, Doubted, FileNote};
use swath_common::units::BOM;

use super::Excerpt;
use super::columns::is_typed_value;
use crate::csv::dialect::{CsvOptions, Dialect};
use crate::csv::sniff::sample::Record;
use crate::csv::table_words::is_missing;

/// At most this many lines are considered as the header of another table.
const HEADERS_MAX: usize = 12;
/// Fewer pairs of a word and a number are details, such as the balances of an account.
const PAIRS_MIN: usize = 3;

/// The rows of a sample, which may belong to several tables.
pub(in crate::csv) struct Stack<'a> {
    pub(in crate::csv) excerpt: &'a Excerpt<'a>,
    pub(in crate::csv) dialect: &'a Dialect,
    /// Whether the file continues after the excerpt.
    pub(in crate::csv) truncated: bool,
    pub(in crate::csv) header: Option<&'a Record<'a>>,
    pub(in crate::csv) rows: &'a [Record<'a>],
    /// The offset of a line that another doubt takes for the real header.
    pub(in crate::csv) later_header: Option<usize>,
}

/// Where one table ends and the next begins, as offsets in the excerpt.
#[derive(Clone, Copy)]
struct Boundary {
    end: usize,
    header: usize,
}

impl Stack<'_> {
    /// A doubt if the rows include the header of another table of the same width. Rows of another
    /// width are an error of the reader.
    pub(in crate::csv) fn report(&self, options: &CsvOptions) -> Option<FileNote> {
        // A sheet has its own search, and a footer may start anywhere in a truncated sample.
        if options.quotes_all_strings
            || options.skip_footer.is_some_and(|count| count == 0 || self.truncated)
        {
            return None;
        }
        let boundaries = self.find_boundaries(options);
        let first = boundaries.first()?;
        let above = &self.rows[..self.rows.partition_point(|row| row.start < first.header)];
        let follows_details = self.later_header == Some(first.header) && !has_uniform_column(above);
        if follows_details || self.later_header.is_some_and(|at| at < first.header) {
            return None;
        }
        let mut doubt = Doubt::new(Doubted::Contents);
        for idx in 0..=boundaries.len() {
            let start = idx.checked_sub(1).map(|previous| boundaries[previous].header);
            let end = boundaries.get(idx).map(|next| next.end);
            let purpose = format!("to read table {}", idx + 1);
            doubt = with_table(doubt, &purpose, self.excerpt, (start, end), self.truncated);
        }
        let message = format!("{} starts another table", self.excerpt.describe_line(first.header));
        Some(self.excerpt.doubt(first.header, &message, with_one_table(doubt)))
    }

    fn find_boundaries(&self, options: &CsvOptions) -> Vec<Boundary> {
        let null_words = options.null_words.as_deref().unwrap_or_default();
        let has_null = |row: &Record<'_>| {
            row.filled().any(|(_, cell)| null_words.iter().any(|word| word == cell))
        };
        // Rows with one cell are titles and remarks.
        let wide: Vec<&Record<'_>> =
            self.rows.iter().filter(|row| row.filled().nth(1).is_some()).collect();
        let mut found = Vec::new();
        for window in wide.windows(3) {
            let &[above, row, below] = window else { continue };
            let gap = self.find_gap(above.end, row.start);
            if self.starts_table([above, row, below], gap.is_some()) && !has_null(row) {
                found.push((row, Boundary { end: gap.unwrap_or(row.start), header: row.start }));
            }
            if found.len() == HEADERS_MAX {
                break;
            }
        }
        let is_data = |row: &&Record<'_>| found.iter().all(|(_, it)| it.header != row.start);
        let headers = found
            .iter()
            .filter(|(row, _)| !has_recurring_values(row, wide.iter().copied().filter(is_data)));
        headers.map(|(_, boundary)| *boundary).collect()
    }

    /// The offset of the first line without values between two offsets.
    fn find_gap(&self, mut start: usize, end: usize) -> Option<usize> {
        let newline = self.dialect.newline;
        for line in self.excerpt.text[start..end].split_inclusive(|byte| *byte == newline) {
            if is_gap(line, self.dialect) {
                return Some(start);
            }
            start += line.len();
        }
        None
    }

    /// Whether the second of three rows is a header. Without a gap above it, it must repeat a name
    /// of the first header, or the types must change.
    fn starts_table(&self, [above, row, below]: [&Record<'_>; 3], has_gap: bool) -> bool {
        let is_name_again = |(idx, cell): (usize, &str)| {
            let cell = cell.trim_start_matches(BOM);
            self.header.is_some_and(|header| header.cell(idx).eq_ignore_ascii_case(cell))
        };
        if row.end != below.start
            || row.values.len() != above.values.len()
            || !has_only_names(row)
            || row.filled().all(is_name_again)
        {
            return false;
        }
        let repeats_name = row.filled().any(is_name_again);
        let above_count = count_named_values(row, above);
        if has_gap {
            return repeats_name || above_count > 0 || count_named_values(row, below) > 0;
        }
        let changes_type = |(idx, cell): (usize, &str)| {
            let other = below.cell(idx);
            !is_missing(cell) && !is_missing(other) && is_typed_value(cell) != is_typed_value(other)
        };
        above_count > 0
            && match count_named_values(row, below) {
                0 => false,
                1 => repeats_name,
                _ => repeats_name || above.filled().any(changes_type),
            }
    }
}

/// A doubt if the records that were skipped as titles include a table. `end` is the offset after
/// them.
pub(in crate::csv) fn report_skipped_table(
    skipped: &[Record<'_>],
    excerpt: &Excerpt<'_>,
    end: usize,
    truncated: bool,
) -> Option<FileNote> {
    let is_wide = |row: &Record<'_>| row.filled().nth(1).is_some();
    let mut blocks =
        skipped.chunk_by(|one, next| one.end == next.start && is_wide(one) && is_wide(next));
    let table = blocks.find(|block| is_table(block))?;
    let start = table.first()?.start;
    let lines = (Some(start), Some(table.last()?.end));
    let doubt = with_table(Doubt::new(Doubted::Contents), "to read it", excerpt, lines, truncated);
    let doubt = with_table(doubt, "to read the table below", excerpt, (Some(end), None), truncated);
    let message = format!("{} starts another table above the header", excerpt.describe_line(start));
    Some(excerpt.doubt(start, &message, doubt))
}

/// Adds the options that read the lines between two offsets.
fn with_table(
    doubt: Doubt,
    purpose: &str,
    excerpt: &Excerpt<'_>,
    (start, end): (Option<usize>, Option<usize>),
    truncated: bool,
) -> Doubt {
    if truncated && end.is_some() {
        return doubt.with_advice(format!("{purpose}, copy its lines to a separate file"));
    }
    let skip = start.and_then(|at| excerpt.line_number(at)).map(|line| (line - 1).to_string());
    let skip_footer = end.map(|at| excerpt.count_lines_from(at).to_string());
    let mut options = Vec::new();
    options.extend(skip.as_deref().map(|count| ("skip", count)));
    options.extend(skip_footer.as_deref().map(|count| ("skip_footer", count)));
    doubt.with_options(purpose, &options, Suits::OneFile)
}

/// Adds the option that reads all lines below the header as rows.
pub(in crate::csv) fn with_one_table(doubt: Doubt) -> Doubt {
    doubt.with_options("to read all lines as one table", &[("skip_footer", "0")], Suits::OneFile)
}

/// Whether a line has nothing but delimiters, quotes and spaces.
pub(in crate::csv) fn is_gap(line: &[u8], dialect: &Dialect) -> bool {
    line.iter().all(|byte| {
        byte.is_ascii_whitespace() || [dialect.delimiter, dialect.quote].contains(&Some(*byte))
    })
}

/// Whether the first of the rows after a gap has names above numbers or dates.
pub(in crate::csv) fn starts_with_header(rows: &[&Record<'_>]) -> bool {
    let [header, first, ..] = rows else { return false };
    header.end == first.start
        && has_only_names(header)
        && count_named_values(header, first) > 0
        && !has_recurring_values(header, rows[1..].iter().copied())
}

/// Whether some column of several rows has only numbers or dates, all written alike. The values of
/// a list of details differ in their form.
pub(in crate::csv) fn has_uniform_column(rows: &[Record<'_>]) -> bool {
    let [first, _, ..] = rows else { return false };
    let form = |cell: &str| -> String {
        cell.trim_start_matches('-').chars().filter(|c| !c.is_ascii_digit()).collect()
    };
    first.filled().any(|(idx, cell)| {
        rows.iter().all(|row| is_typed_value(row.cell(idx)) && form(row.cell(idx)) == form(cell))
    })
}

/// Whether adjacent records are a header and its rows, and not pairs of a key and a value.
fn is_table(block: &[Record<'_>]) -> bool {
    let [header, rows @ ..] = block else { return false };
    let is_typed = |idx: usize| rows.iter().all(|row| is_typed_value(row.cell(idx)));
    if rows.len() < 2 || !has_only_names(header) {
        return false;
    }
    if header.filled().count() > 2 || is_typed(0) {
        header.filled().any(|(idx, _)| is_typed(idx))
    } else {
        rows.len() >= PAIRS_MIN && has_uniform_column(rows)
    }
}

/// Whether a row has several different words, and does not start like a remark such as `Source:`.
fn has_only_names(row: &Record<'_>) -> bool {
    let count_distinct = || row.filled().map(|(_, cell)| cell).collect::<HashSet<_>>().len();
    row.filled().all(|(_, cell)| !is_typed_value(cell) && !is_missing(cell))
        && !row.cell(0).ends_with(':')
        && row.filled().nth(1).is_some()
        && count_distinct() == row.filled().count()
}

/// How many numbers and dates a row has in the columns that a header names.
fn count_named_values(header: &Record<'_>, row: &Record<'_>) -> usize {
    header.filled().filter(|(idx, _)| is_typed_value(row.cell(*idx))).count()
}

/// Whether at least half of the words of a row are also values in their columns.
fn has_recurring_values<'r, 't: 'r>(
    row: &Record<'_>,
    others: impl Iterator<Item = &'r Record<'t>> + Clone,
) -> bool {
    let recurs = |(idx, cell): &(usize, &str)| others.clone().any(|it| it.cell(*idx) == *cell);
    row.filled().filter(recurs).count() * 2 >= row.filled().count()
}
