//! A cheap test that a sample has only data rows, which spares most files [`super::body`].
//!
//! It looks for what each kind of other line needs at least. A false alarm only costs time.

use std::ops::Range;

use swath_common::values::parse::digits::Digits;

use super::Shape;
use super::body::count_searched_rows;
use super::columns::{is_typed_value, is_vacant};
use super::footer::{Footer, is_candidate};
use super::hierarchy::{self, Cell};
use super::labels::LabelFinder;
use super::subheader::is_dash_row;
use super::sum_search::{NEIGHBOR_COUNT, may_be_sum};
use super::sums::{Amount, EPSILON, ROUNDING_SHARE, count_significant_digits, parse_readings};
use super::totals::DISTINCTIVE_DIGITS_MIN;
use crate::csv::dialect::Dialect;
use crate::csv::sniff::grid::Grid;
use crate::csv::table_words::total_label;

impl Shape {
    /// The rules of this shape, for another file whose sample has only data rows.
    pub(in crate::csv) fn for_sibling(&self, truncated: bool) -> Shape {
        Shape {
            filter: self.filter.for_range(0, 0),
            footer: if truncated { Footer::Pending { line_count: None } } else { Footer::None },
            lookalikes: self.lookalikes.for_sibling(),
            quoting: self.quoting,
            total_rows: self.total_rows,
            categories: self.categories.clone(),
            ..Shape::default()
        }
    }
}

/// False if the rows may include units, empty rows, totals or a footer.
pub(in crate::csv) fn has_only_data(grid: &Grid<'_>, dialect: &Dialect, truncated: bool) -> bool {
    let (count, width) = (grid.row_count(), grid.width);
    if count == 0 {
        return true;
    }
    let cells = |row: usize| (0..width).map(move |column| grid.cell(row, column));
    let has_values = |row: usize| cells(row).any(is_typed_value);
    let text = grid.text.as_bytes();
    let is_empty = |(row, line): (usize, Range<usize>)| {
        !text[line.start].is_ascii_alphanumeric() && cells(row).all(str::is_empty)
    };
    let stands_out = |row: usize, others: Range<usize>| {
        let mut others: Vec<_> = others.map(|other| grid.record(other)).collect();
        if row > 0 {
            others.reverse();
        }
        may_be_sum(&grid.record(row), others.iter())
    };
    let (last, searched_count) = (count - 1, count_searched_rows(width).min(count));
    let has_subheader = !has_values(0)
        && ((1..count.min(NEIGHBOR_COUNT)).any(has_values) || is_dash_row(&grid.record(0)));
    !(has_subheader
        || is_candidate(&grid.record(last), width)
        || count == 2 && grid.cell(last, 0).is_empty()
        || grid.rows().enumerate().any(is_empty)
        || !LabelFinder::new(dialect, &[]).find(text).is_empty()
        || (truncated || searched_count < count) && stands_out(0, 1..count.min(NEIGHBOR_COUNT + 1))
        || !truncated && searched_count < count && stands_out(last, last - NEIGHBOR_COUNT..last)
        || may_have_sums(grid, searched_count, width))
}

/// A faster [`parse_readings`] for short numbers that have one reading.
#[inline(always)]
fn read_plain(text: &[u8], start: usize, end: usize) -> Cell {
    const LAST_DIGITS: [f64; 3] = [1.0, 0.1, 0.1 * 0.1];
    let digits = Digits::read(text, start, end, b'.')?;
    let last_digit = *LAST_DIGITS.get(digits.fraction_len as usize)?;
    let size = digits.number.cast_signed() as f64 * last_digit;
    Some([Amount { value: if digits.negative { -size } else { size }, last_digit }; 2])
}

/// Whether one of the first rows may be the sum of others.
fn may_have_sums(grid: &Grid<'_>, count: usize, width: usize) -> bool {
    if count < 3 {
        return false;
    }
    let (mut cells, mut is_ambiguous): (Vec<Cell>, bool) = (vec![None; count * width], false);
    let text = grid.text.as_bytes();
    for column in 0..width {
        for row in 0..count {
            let Range { start, end } = grid.locate_cell(row, column);
            // Words and ISO dates are no amounts.
            if let []
            | [b'A'..=b'Z' | b'a'..=b'z', ..]
            | [b'1' | b'2', _, _, _, b'-', _, _, b'-', ..] = &text[start..end]
            {
                continue;
            }
            cells[row * width + column] = read_plain(text, start, end).or_else(|| {
                let [point, comma] = parse_readings(grid.cell(row, column))?;
                is_ambiguous |= point.value != comma.value;
                Some([point, comma])
            });
        }
    }
    let is_set_apart = |row: usize| {
        (0..width).map(|column| grid.cell(row, column)).any(|cell| {
            is_vacant(cell) || cell.eq_ignore_ascii_case("all") || total_label(cell).is_some()
        })
    };
    // For each row, the digits of its numbers that are sums.
    let mut digit_counts = vec![0_usize; count];
    let mut terms: Vec<(usize, Amount)> = Vec::with_capacity(count);
    for (column, notation) in (0..width).flat_map(|column| [(column, 0), (column, 1)]) {
        if notation == 1 && !is_ambiguous {
            continue;
        }
        terms.clear();
        let (mut all, mut largest, mut has_negatives) = (0.0_f64, 0.0_f64, false);
        for (row, own) in cells.chunks_exact(width).enumerate() {
            if let Some(readings) = &own[column] {
                let term = readings[notation];
                all += term.value;
                largest = if term.value > largest { term.value } else { largest };
                has_negatives |= term.value < 0.0;
                terms.push((row, term));
            }
        }
        let mut weigh = |at: usize, sum: f64, is_of_all: bool| {
            let (row, total) = terms[at];
            let (error, half) = ((total.value - sum).abs(), total.last_digit / 2.0);
            let is_equal = error <= half + sum.abs() * EPSILON;
            if (is_equal || error <= half * count as f64) && total.value != 0.0 {
                digit_counts[row] += match is_set_apart(row) {
                    true => DISTINCTIVE_DIGITS_MIN,
                    false if is_equal || is_of_all => {
                        count_significant_digits(grid.cell(row, column))
                    }
                    false => 0,
                };
            }
        };
        let mut above = 0.0_f64;
        for (at, (_, term)) in terms.iter().enumerate() {
            let below_first = above + term.value - terms[0].1.value;
            let below_second = if at > 2 { below_first - terms[1].1.value } else { 0.0 };
            // A total of all others, of those above it, or of those below one of the first two.
            let sums = [(at, all - term.value), (at, above), (0, below_first), (1, below_second)];
            for (kind, &(total, sum)) in sums[..if at > 1 { 4 } else { 1 }].iter().enumerate() {
                let Amount { value, last_digit } = terms[total].1;
                if (value - sum).abs() <= last_digit / 2.0 + sum.abs() * ROUNDING_SHARE {
                    weigh(total, sum, kind == 0);
                }
            }
            above += term.value;
            // From here on, each of these sums exceeds every value.
            if !has_negatives && above > 4.0 * largest + 1.0 {
                break;
            }
        }
    }
    let rows = (0..count).map(|row| row * width..(row + 1) * width);
    let rows: Vec<_> = rows.filter(|row| cells[row.clone()].iter().any(Option::is_some)).collect();
    // A row without numbers starts a new group.
    (1..count).contains(&rows.len())
        || digit_counts.iter().any(|count| *count >= DISTINCTIVE_DIGITS_MIN)
        || !hierarchy::find_totals(&cells, &rows).is_empty()
}
