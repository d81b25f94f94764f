//! Total rows: tells a total from a data row by its label, its empty cells and its sums.

use super::columns::{find_gap, is_typed, is_typed_value, is_vacant};
use super::row_filter::SubtotalPattern;
use super::words::{Label, total_label};
use crate::formats::csv::sniff::sample::Record;

/// A label is in one of the first cells that have a value.
const LABEL_CELLS_MAX: usize = 3;
/// A value that reaches the sum of this many rows is out of the ordinary.
const OUTLIER_ROWS_MIN: usize = 8;
/// How far a total of rounded values may be from their sum, as a share of it.
const ROUNDING_SHARE: f64 = 0.005;

/// What a row is taken for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    Data,
    /// Read as data, with a note.
    Doubtful,
    Skip,
}

/// The position and kind of the total label of a row.
pub(super) fn find_label(row: &Record<'_>) -> Option<(usize, Label)> {
    let mut cells = row.filled().take(LABEL_CELLS_MAX);
    cells.find_map(|(idx, cell)| Some((idx, total_label(cell)?)))
}

/// Decides whether `row` is the total of `others`, which are all rows of the table if
/// `is_complete` and a sample otherwise.
pub(super) fn judge_total(row: &Record<'_>, others: &[&Record<'_>], is_complete: bool) -> Verdict {
    let has_gap = find_gap(row, others).is_some();
    let Some((idx, label)) = find_label(row) else {
        return judge_unlabeled(row, others, is_complete, has_gap);
    };
    let sums = Sums::compare(row, others);
    let adds_up = match is_complete {
        true => sums.term_count >= 2 || sums.is_close,
        false => sums.reaches_sum && others.len() >= OUTLIER_ROWS_MIN,
    };
    // `2024,Total,22` and `Total,France,30` look like any other row of their tables.
    let is_bare = row
        .filled()
        .all(|(other, cell)| other == idx || is_vacant(cell) || other > idx && is_amount(cell));
    let is_short = others.first().is_some_and(|other| row.values.len() < other.values.len());
    let is_total = match label {
        _ if is_typed(others, idx) => true,
        Label::Explicit => has_gap || adds_up,
        Label::Plain if has_gap => adds_up || sums.reaches_max || is_short && is_bare,
        Label::Plain => adds_up && is_bare,
        Label::Affixed if has_gap => adds_up || is_short && row.cell(idx).contains(':'),
        Label::Affixed => is_complete && is_bare && sums.term_count >= 3,
    };
    match label {
        _ if is_total => Verdict::Skip,
        Label::Affixed if !adds_up => Verdict::Data,
        _ => Verdict::Doubtful,
    }
}

/// Without a known label, only the sums can show a total, and small ones match by chance.
fn judge_unlabeled(
    row: &Record<'_>,
    others: &[&Record<'_>],
    is_complete: bool,
    has_gap: bool,
) -> Verdict {
    let nearest = &others[others.len().saturating_sub(OUTLIER_ROWS_MIN)..];
    if !has_gap && !Sums::compare(row, nearest).reaches_sum {
        return Verdict::Data;
    }
    let sums = Sums::compare(row, others);
    if !is_complete {
        let stands_out = has_gap && sums.reaches_sum && others.len() >= OUTLIER_ROWS_MIN;
        return if stands_out { Verdict::Doubtful } else { Verdict::Data };
    }
    let has_only_sums = sums.equal_count == row.filled().count();
    let is_distinctive = sums.equal_count >= 2 || sums.has_many_digits;
    let breaks_type =
        || row.filled().any(|(idx, cell)| !is_typed_value(cell) && is_typed(others, idx));
    match sums.term_count {
        0 | 1 => Verdict::Data,
        2 if has_gap && has_only_sums && is_distinctive => Verdict::Skip,
        2 if has_gap && has_only_sums => Verdict::Doubtful,
        2 => Verdict::Data,
        _ if has_only_sums && (has_gap || sums.equal_count >= 2) => Verdict::Skip,
        _ if is_distinctive && (has_gap || breaks_type()) => Verdict::Skip,
        _ if is_distinctive => Verdict::Doubtful,
        _ => Verdict::Data,
    }
}

/// What the labeled rows between the data rows of a sample are.
pub(super) enum Subtotals {
    None,
    /// Each row that matches the pattern is the sum of a group of rows.
    Skip(SubtotalPattern),
    /// This row is a sum or out of place, but nothing tells it from a category of the data.
    Doubtful {
        row: usize,
        column: usize,
    },
}

/// Looks for subtotals between the data rows.
pub(super) fn find_subtotals(rows: &[&Record<'_>]) -> Subtotals {
    let labels: Vec<_> = rows.iter().map(|row| find_label(row)).collect();
    if labels.iter().all(Option::is_none) {
        return Subtotals::None;
    }
    // Footnotes have no numbers, and would hide that a column is always filled.
    let is_plain = |idx: &usize| {
        labels[*idx].is_none() && rows[*idx].filled().any(|(_, cell)| is_amount(cell))
    };
    let positions: Vec<usize> = (0..rows.len()).filter(is_plain).collect();
    let plain: Vec<&Record<'_>> = positions.iter().map(|idx| rows[*idx]).collect();
    let (Some(&first), Some(&last)) = (positions.first(), positions.last()) else {
        return Subtotals::None;
    };
    let count_terms = |idx: usize| {
        let start = labels[..idx].iter().rposition(Option::is_some).map_or(0, |at| at + 1);
        let len = labels[idx + 1..].iter().take_while(|label| label.is_none()).count();
        let above = Sums::compare(rows[idx], &rows[start..idx]);
        let below = Sums::compare(rows[idx], &rows[idx + 1..][..len]);
        above.term_count.max(below.term_count)
    };
    let mut inner = (first..last).filter_map(|idx| Some((idx, labels[idx]?)));
    let Some((row, (column, label))) =
        inner.find(|(idx, (column, _))| count_terms(*idx) > 0 || is_typed(&plain, *column))
    else {
        return Subtotals::None;
    };
    let gap = find_gap(rows[row], &plain);
    let breaks_type = is_typed(&plain, column);
    let is_marked = gap.is_some() || breaks_type;
    let group = rows[row - 1].cell(column);
    let names_group = label == Label::Affixed && rows[row].cell(column).contains(group);
    let pattern = SubtotalPattern { column, label: (!is_marked).then_some(label), gap };
    let is_sum = |idx: usize| {
        idx > last || count_terms(idx) > 0 || Sums::compare(rows[idx], &plain).term_count > 0
    };
    if (is_marked || label == Label::Explicit || names_group && !group.is_empty())
        && (0..rows.len()).filter(|idx| pattern.matches_record(rows[*idx])).all(is_sum)
    {
        return Subtotals::Skip(pattern);
    }
    match breaks_type || count_terms(row) >= 2 {
        true => Subtotals::Doubtful { row, column },
        false => Subtotals::None,
    }
}

/// How the numbers of one row relate to the same columns of other rows.
#[derive(Default)]
struct Sums {
    /// The number of columns in which the row equals the sum.
    equal_count: usize,
    /// The most nonzero terms that such a sum has.
    term_count: usize,
    /// Such a sum has at least three digits.
    has_many_digits: bool,
    /// A value differs from a sum of several terms only as rounding would explain.
    is_close: bool,
    /// A value is at least the sum of the magnitudes in its column.
    reaches_sum: bool,
    /// A value is at least the largest magnitude in its column, which is not a constant.
    reaches_max: bool,
}

impl Sums {
    fn compare(row: &Record<'_>, others: &[&Record<'_>]) -> Self {
        let mut sums = Sums::default();
        for (idx, cell) in row.filled() {
            if !is_amount(cell) {
                continue;
            }
            // The notation is not known yet: `1.200` is tried as 1.2 and as 1200.
            let has_mark = |cell: &str| cell.bytes().any(|byte| matches!(byte, b'.' | b','));
            let has_marks = has_mark(cell) || others.iter().any(|other| has_mark(other.cell(idx)));
            let is_equal = ['.', ','].into_iter().take(1 + usize::from(has_marks)).any(|decimal| {
                let terms =
                    others.iter().filter_map(|other| parse_amount(other.cell(idx), decimal));
                parse_amount(cell, decimal).is_some_and(|total| sums.add_column(total, terms))
            });
            sums.equal_count += usize::from(is_equal);
        }
        sums
    }

    /// Compares one column, and returns whether `total` is the sum of `terms`.
    fn add_column(&mut self, total: Amount, terms: impl Iterator<Item = Amount>) -> bool {
        let (mut sum, mut magnitude, mut max, mut count) = (0.0, 0.0, 0.0_f64, 0);
        for Amount { value, .. } in terms.filter(|term| term.value != 0.0) {
            sum += value;
            magnitude += value.abs();
            max = max.max(value.abs());
            count += 1;
        }
        if count == 0 || total.value == 0.0 {
            return false;
        }
        let tolerance = total.last_digit / 2.0 + magnitude * 1e-12;
        // One huge value, such as a sentinel, would equal any sum that contains it.
        let count = if magnitude - max <= magnitude * 1e-12 { 1 } else { count };
        let error = (total.value - sum).abs();
        self.is_close |= count >= 3 && error <= sum.abs() * ROUNDING_SHARE;
        self.reaches_sum |= total.value.abs() + tolerance >= magnitude;
        self.reaches_max |= total.value.abs() > max || count == 1 && error <= tolerance;
        if error <= tolerance {
            self.term_count = self.term_count.max(count);
            self.has_many_digits |= total.value.abs() >= 99.5 * total.last_digit;
        }
        error <= tolerance
    }
}

/// A number as a report shows it.
#[derive(Clone, Copy)]
struct Amount {
    value: f64,
    /// The place value of the last digit.
    last_digit: f64,
}

/// Whether a cell is a number in any common notation.
pub(super) fn is_amount(cell: &str) -> bool {
    parse_amount(cell, '.').or_else(|| parse_amount(cell, ',')).is_some()
}

/// Parses a number approximately, ignoring currency signs and thousands separators. The result is
/// evidence about a row and never becomes a value.
fn parse_amount(cell: &str, decimal: char) -> Option<Amount> {
    if cell.as_bytes().first()?.is_ascii_alphabetic() {
        return None;
    }
    if cell.bytes().all(|byte| byte.is_ascii_digit()) {
        let value = cell.bytes().fold(0.0, |value, digit| value * 10.0 + f64::from(digit - b'0'));
        return Some(Amount { value, last_digit: 1.0 });
    }
    let digits = cell.trim_matches(|c: char| !c.is_alphanumeric() && c != decimal);
    let (integer, fraction) = digits.split_once(decimal).unwrap_or((digits, ""));
    let mut groups = integer.split([',', '.', ' ', '\'', '\u{a0}', '\u{202f}']);
    let first = groups.next()?;
    if groups.clone().any(|group| group.len() != 3) {
        return None;
    }
    let mut value = None;
    for c in first.chars().chain(groups.flat_map(str::chars)).chain(fraction.chars()) {
        value = Some(value.unwrap_or(0.0) * 10.0 + f64::from(c.to_digit(10)?));
    }
    let last_digit = 0.1_f64.powi(i32::try_from(fraction.len()).ok()?);
    let sign = if cell.contains(['-', '−', '(']) { -1.0 } else { 1.0 };
    Some(Amount { value: sign * value? * last_digit, last_digit })
}
