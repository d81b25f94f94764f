//! Finds totals anywhere in a table, also if they are nested and their terms are rounded, as in the
//! tables of statistics offices. [`super::sum_search`] tries only runs of rows that start at a boundary.
//!
//! Among all runs, some match by chance. So each match is weighed in bits, by how unlikely it is,
//! and groups that contain or follow each other add up their weights.

use std::collections::BTreeMap;
use std::ops::Range;

use super::sums::{Amount, EPSILON, ROUNDING_SHARE};

/// The weight that is needed for each row of the table that could have matched.
const BITS_MIN: f64 = 18.0;
/// What each term can add to the weight of a column. Logarithms, converted currencies and other
/// computed values have many digits, but so few distinct values that two often add up to a third.
const TERM_BITS_MAX: f64 = 6.0;
/// What a column that does not add up takes from the weight, unless another one does add up.
const DISAGREEMENT_BITS: f64 = 2.0;
const TERMS_MAX: usize = 1000;
/// The magnitudes of the terms may exceed their total by this factor, if some are negative.
const MAGNITUDE_FACTOR_MAX: f64 = 1.25;

/// A cell as read with a decimal point and with a decimal comma.
pub(super) type Cell = Option<[Amount; 2]>;

/// The positions of the rows that are totals of the rows below or above them, each with its weight
/// for the whole table. Each row is a range of `cells`.
pub(super) fn find_totals(cells: &[Cell], rows: &[Range<usize>]) -> BTreeMap<usize, f64> {
    let is_ambiguous = cells.iter().flatten().any(|[point, comma]| point.value != comma.value);
    let mut totals = BTreeMap::new();
    for notation in 0..=usize::from(is_ambiguous) {
        let rows = rows.iter().map(|row| &cells[row.clone()]).collect();
        let Some(mut table) = Table::new(rows, notation) else { continue };
        totals.extend(table.find_headings());
        table.rows.reverse();
        table.values.reverse();
        let last = table.rows.len() - 1;
        totals.extend(table.find_headings().into_iter().map(|(row, bits)| (last - row, bits)));
    }
    totals
}

/// The rows below a heading that add up to it.
#[derive(Clone, Copy)]
struct Group {
    end: usize,
    /// Whether the headings among them stand for their own groups.
    is_nested: bool,
    bits: f64,
}

struct Table<'a> {
    rows: Vec<&'a [Cell]>,
    notation: usize,
    /// The column in which groups are looked for. The others only confirm them.
    column: usize,
    values: Vec<f64>,
    /// For each row, the group that it heads.
    groups: Vec<Option<Group>>,
}

impl<'a> Table<'a> {
    /// Chooses the column whose largest value stands out most. `None` if none could be a total.
    fn new(rows: Vec<&'a [Cell]>, notation: usize) -> Option<Self> {
        let mut columns = vec![(0.0_f64, 0.0, 0); rows.iter().map(|row| row.len()).max()?];
        for row in &rows {
            for ((max, sum, count), cell) in columns.iter_mut().zip(*row) {
                let value = cell.map_or(0.0, |readings| readings[notation].value.abs());
                (*max, *sum) = (max.max(value), *sum + value);
                *count += usize::from(value > 0.0);
            }
        }
        let filled = columns.iter().enumerate().filter(|(_, (.., count))| count * 2 > rows.len());
        let ratios = filled.map(|(idx, (max, sum, count))| (idx, max / sum * *count as f64));
        let (column, _) = ratios.filter(|it| it.1 > 1.4).max_by(|a, b| a.1.total_cmp(&b.1))?;
        let mut table = Table { rows, notation, column, values: Vec::new(), groups: Vec::new() };
        table.values = (0..table.rows.len()).map(|row| table.value(row, column)).collect();
        Some(table)
    }

    fn amount(&self, row: usize, column: usize) -> Option<Amount> {
        Some((*self.rows[row].get(column)?)?[self.notation])
    }

    fn value(&self, row: usize, column: usize) -> f64 {
        self.amount(row, column).map_or(0.0, |amount| amount.value)
    }

    fn find_headings(&mut self) -> Vec<(usize, f64)> {
        let row_count = self.rows.len();
        self.groups = vec![None; row_count];
        // For each row, the weight of its group and of those that directly follow it.
        let mut chain_bits = vec![0.0; row_count + 1];
        for row in (0..row_count).rev() {
            self.groups[row] = self.find_group(row, row + 1);
            if let Some(group) = self.groups[row].filter(|group| group.bits > 0.0) {
                chain_bits[row] = group.bits + chain_bits[group.end];
            }
        }
        let bits_min = BITS_MIN + (row_count as f64).log2();
        let (mut headings, mut row, mut is_chained) = (Vec::new(), 0, false);
        while row < row_count {
            is_chained = chain_bits[row] > if is_chained { 0.0 } else { bits_min };
            let Some(group) = self.groups[row].filter(|_| is_chained) else {
                row += 1;
                continue;
            };
            self.collect_headings(row, &mut headings);
            // A finer division of the same total shows that the first rows are totals too.
            if self.find_group(row, group.end).is_some_and(|finer| {
                finer.bits > bits_min && finer.end - group.end > 2 * (group.end - row)
            }) {
                headings.extend(row + 1..group.end);
            }
            row = group.end;
        }
        let bits = chain_bits.into_iter().fold(0.0, f64::max) - (row_count as f64).log2();
        headings.into_iter().map(|row| (row, bits)).collect()
    }

    fn collect_headings(&self, first: usize, headings: &mut Vec<usize>) {
        let mut pending = vec![first];
        while let Some(row) = pending.pop() {
            let Some(group) = self.groups[row] else { continue };
            headings.push(row);
            if group.is_nested {
                pending.extend(self.terms(row + 1, true).take_while(|term| *term < group.end));
            }
        }
    }

    /// The row after a term.
    fn next(&self, term: usize, is_nested: bool) -> usize {
        self.groups[term].filter(|_| is_nested).map_or(term + 1, |group| group.end)
    }

    fn terms(&self, start: usize, is_nested: bool) -> impl Iterator<Item = usize> {
        let is_row = |row: &usize| *row < self.rows.len();
        let next = move |term: &usize| Some(self.next(*term, is_nested)).filter(is_row);
        std::iter::successors(Some(start).filter(is_row), next).take(TERMS_MAX)
    }

    /// The most convincing run of rows from `start` on that adds up to `heading`.
    fn find_group(&self, heading: usize, start: usize) -> Option<Group> {
        if *self.values.get(start)? > self.values[heading] {
            return None;
        }
        let total = self.amount(heading, self.column).filter(|total| total.value > 0.0)?;
        let (flat, has_heading) = self.match_terms(heading, total, start, false);
        // Without a heading among the terms, a second search would find the same.
        let nested = has_heading.then(|| self.match_terms(heading, total, start, true).0);
        flat.into_iter().chain(nested.flatten()).max_by(|a, b| a.bits.total_cmp(&b.bits))
    }

    /// The terms from `start` on that come closest to a total, and whether any term that was tried
    /// heads a group.
    fn match_terms(
        &self,
        heading: usize,
        total: Amount,
        start: usize,
        is_nested: bool,
    ) -> (Option<Group>, bool) {
        let (mut sum, mut magnitude, mut best) = (0.0, 0.0, None::<(f64, usize)>);
        let mut has_heading = false;
        for (idx, term) in self.terms(start, is_nested).enumerate() {
            (sum, magnitude) = (sum + self.values[term], magnitude + self.values[term].abs());
            if magnitude > total.value * MAGNITUDE_FACTOR_MAX {
                break;
            }
            has_heading |= self.groups[term].is_some();
            let error = rounding_error(total, sum, idx + 1);
            if let Some(error) = error.filter(|it| best.is_none_or(|(least, _)| *it < least)) {
                best = Some((error, idx + 1));
            }
        }
        let group = best.and_then(|(_, count)| {
            let terms = Vec::from_iter(self.terms(start, is_nested).take(count));
            let inner_bits = if is_nested { self.weigh_inner_groups(&terms) } else { 0.0 };
            let (end, bits) = (self.next(*terms.last()?, is_nested), self.weigh(heading, &terms));
            Some(Group { end, is_nested, bits: bits + inner_bits })
        });
        (group, has_heading)
    }

    /// A group counts less for each row before it at which it could have started too.
    fn weigh_inner_groups(&self, terms: &[usize]) -> f64 {
        let runs = terms.split_inclusive(|term| self.groups[*term].is_some());
        let bits =
            |run: &[usize]| Some(self.groups[*run.last()?]?.bits - (run.len() as f64).log2());
        runs.filter_map(bits).map(|bits| bits.max(0.0)).sum()
    }

    /// The weight of all columns in which the terms add up to the heading.
    fn weigh(&self, heading: usize, terms: &[usize]) -> f64 {
        if terms.len() < 2 {
            return 0.0;
        }
        let (mut bits, mut equal_count, mut other_count) = (0.0, 0_usize, 0_usize);
        for column in 0..self.rows[heading].len() {
            let Some(total) = self.amount(heading, column) else { continue };
            match weigh_column(total, terms.iter().map(|term| self.value(*term, column))) {
                Some(own) => (bits, equal_count) = (bits + own, equal_count + 1),
                None if is_like_key(total.value, self.value(terms[0], column)) => {}
                None => other_count += 1,
            }
        }
        // In a wide table, some columns match by chance.
        let chosen_count = equal_count.saturating_sub(1).min(other_count);
        bits -= chosen_count as f64 * ((equal_count + other_count) as f64).log2();
        bits - 1.0 - other_count.saturating_sub(equal_count) as f64 * DISAGREEMENT_BITS
    }
}

/// Whether two adjacent values are those of a key or of a row number, which no total adds up.
fn is_like_key(one: f64, other: f64) -> bool {
    one.fract() == 0.0 && other.fract() == 0.0 && (one - other).abs() <= 1.0
}

/// How far a total is from the sum of `count` terms, if rounding them explains it.
fn rounding_error(total: Amount, sum: f64, count: usize) -> Option<f64> {
    let (error, size) = ((total.value - sum).abs(), total.value.abs());
    // The errors of the terms mostly cancel out.
    let is_rounded = || {
        count > 1
            && error <= size * ROUNDING_SHARE
            && error <= total.last_digit * (0.5 + 0.7 * (count as f64).sqrt())
    };
    (error <= total.last_digit / 2.0 + size * EPSILON || is_rounded()).then_some(error)
}

/// How unlikely it is that a running sum comes this close to a total. `None` if it does not match.
fn weigh_column(total: Amount, terms: impl Iterator<Item = f64> + Clone) -> Option<f64> {
    let terms = terms.filter(|term| *term != 0.0);
    let (mut sum, mut count, mut last) = (0.0, 0, 0.0_f64);
    for term in terms.clone() {
        (sum, count, last) = (sum + term, count + 1, term.abs());
    }
    let error = rounding_error(total, sum, count)?;
    // Doses and sizes double, and values repeat.
    if terms.clone().all(|term| term.abs() == last) || terms.clone().any(|term| term == total.value)
    {
        return Some(0.0);
    }
    // Round numbers and multiples of one price match more often.
    let units = terms.map(|term| (term.abs() / total.last_digit).round() as u64);
    let divisor = units.fold(0, greatest_common_divisor);
    let precision = total.last_digit * divisor.max(1) as f64;
    let window = (2.0 * error + precision).max(total.value.abs() * EPSILON);
    let step = (total.value.abs() / count.max(1) as f64).min(2.0 * last);
    Some((step / window).log2().max(0.0).min(TERM_BITS_MAX * count as f64))
}

fn greatest_common_divisor(mut one: u64, mut other: u64) -> u64 {
    while other != 0 {
        (one, other) = (other, one % other);
    }
    one
}
