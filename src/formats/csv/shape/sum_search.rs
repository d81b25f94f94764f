//! Finds the rows that equal the sum of their neighbors, with or without a label.
//!
//! Such a row is only in doubt. Data can have the same sums, by chance or as the result of
//! `ROLLUP`, so a footer needs the proof of [`super::totals`].
//!
//! The rows are seen once. The sum of any run of them is the difference of two running sums, and
//! only runs that start at a boundary are tried, because some other run nearly always matches.

use std::ops::Range;

use super::Excerpt;
use super::columns::is_vacant;
use super::hierarchy::{self, Cell};
use super::summary::Block;
use super::sums::{
    Amount, EPSILON, ROUNDING_SHARE, Sums, count_significant_digits, is_amount, parse_readings,
};
use super::total_rows::{Locator, Total};
use super::totals::{DISTINCTIVE_DIGITS_MIN, add_up};
use crate::csv::sniff::sample::Record;
use crate::csv::table_words::{Label, is_missing, total_label};

/// This many digits match so rarely that an empty line after the row is evidence enough.
const SET_APART_DIGITS_MIN: usize = 4;
/// This many digits in several columns are evidence alone.
const CONVINCING_DIGITS_MIN: usize = 5;
/// A label is a category if fewer than one in this many of its rows match a sum.
pub(super) const CATEGORY_FACTOR: usize = 3;
/// A table has about eight runs of rows that could match, which costs this many bits.
const TRIES_BITS: f64 = 3.0;
/// What a label or an empty first cell adds to the weight of a match.
const ODD_KEY_BITS: f64 = 10.0;
/// What each doubling of a run adds: a row of data is seldom as large as many others together.
const DOUBLING_BITS: f64 = 4.0;
/// A match of less weight is a coincidence, which a directory of small files is likely to have.
pub(super) const DOUBT_BITS_MIN: f64 = 14.0;
/// The squares of some terms as a share of the square of the only large one.
const REPEAT_SHARES: Range<f64> = 1.0 - SHARE_ERROR..1.01;
const SHARE_ERROR: f64 = 1e-10;
/// A chain of slight matches must cover at least one in this many rows.
const CHAIN_SHARE_MIN: usize = 4;
const HEADINGS_MAX: usize = 4;
const OUTLIERS_MAX: usize = 64;
/// The number of neighbors that rule out most rows as a total of the whole file.
pub(super) const NEIGHBOR_COUNT: usize = 8;

/// What a run of rows has in one column.
#[derive(Clone, Copy, Default)]
struct Column {
    sums: [f64; 2],
    /// The sum of the squares, with a decimal point. Blocks do not add to it.
    squares: f64,
    /// The numbers that are not zero.
    term_count: usize,
    filled_count: usize,
    word_count: usize,
}

/// The rows with numbers from the start of the table to some position, without subtotals.
#[derive(Clone, Default)]
struct Prefix {
    columns: Vec<Column>,
    row_count: usize,
}

impl Prefix {
    fn add(&mut self, cells: &[impl AsRef<str>], amounts: &[Cell]) {
        self.row_count += 1;
        self.columns.resize(self.columns.len().max(cells.len()), Column::default());
        for (idx, amount) in amounts.iter().enumerate() {
            let (column, cell) = (&mut self.columns[idx], cells[idx].as_ref().trim_ascii());
            column.filled_count += usize::from(!is_vacant(cell));
            let is_word = amount.is_none() && !matches!(cell.as_bytes(), [] | [b'0'..=b'9', ..]);
            column.word_count += usize::from(is_word);
            if let Some([point, comma]) = amount {
                column.sums = [column.sums[0] + point.value, column.sums[1] + comma.value];
                column.term_count += usize::from(point.value != 0.0);
                column.squares += point.value * point.value;
            }
        }
    }

    /// A column of the rows that `start` does not include.
    #[inline]
    fn since(&self, start: &Prefix, idx: usize) -> Column {
        let Some(end) = self.columns.get(idx) else { return Column::default() };
        let Some(start) = start.columns.get(idx) else { return *end };
        Column {
            sums: [end.sums[0] - start.sums[0], end.sums[1] - start.sums[1]],
            term_count: end.term_count - start.term_count,
            squares: end.squares - start.squares,
            filled_count: end.filled_count - start.filled_count,
            word_count: end.word_count - start.word_count,
        }
    }
}

/// How well a row matches a run of rows.
#[derive(Clone, Copy)]
struct Evidence {
    /// Whether it merely repeats a single row.
    is_trivial: bool,
    is_convincing: bool,
    /// The digits of the sums, less one for each column that does not add up.
    digit_count: usize,
    /// Whether it has a label, or a word in a column of numbers or dates.
    is_named: bool,
    /// Whether nothing but a short sum in one column speaks for it, as among the readings of a sensor.
    is_slight: bool,
}

impl Evidence {
    /// How unlikely it is that a row of data matches a run of `len` rows so well.
    fn bits(self, row: &Total, len: usize) -> f64 {
        let is_only_label = |cell: &String| {
            is_all(cell) || matches!(total_label(cell), Some(Label::Plain | Label::Explicit))
        };
        let is_distinctive = self.digit_count >= DISTINCTIVE_DIGITS_MIN;
        if self.is_named && (is_distinctive || row.cells.iter().any(is_only_label)) {
            return f64::INFINITY;
        }
        let digit_bits = self.digit_count as f64 * std::f64::consts::LOG2_10;
        let key_bits = if self.is_named || row.cells[0].is_empty() { ODD_KEY_BITS } else { 0.0 };
        let len_bits = DOUBLING_BITS * (len.max(2) as f64 / 2.0).log2();
        digit_bits + key_bits + len_bits + f64::from(u8::from(self.is_convincing))
    }
}

/// A row that may be the sum of rows that are still to come.
#[derive(Clone)]
struct Candidate {
    total: Total,
    amounts: Vec<Cell>,
}

/// A row that may be the sum of the rows directly below it.
struct Heading {
    row: Candidate,
    start: Prefix,
    /// The chain of the heading whose rows end where this one is.
    chain: Option<usize>,
}

struct Match {
    row: Candidate,
    evidence: Evidence,
    is_heading: bool,
    /// Matches whose runs follow each other have the same number, and confirm each other.
    chain: usize,
    /// The number of rows in its run.
    len: usize,
    /// Whether its run starts with the table.
    is_from_start: bool,
    /// The row count of the prefix at the end of its run.
    end: usize,
}

/// The state of the search in one table.
#[derive(Default)]
pub(super) struct SumSearch {
    rows: Prefix,
    /// For each column, the sum of the absolute values, which bounds the error of its running sum.
    magnitudes: Vec<f64>,
    /// The positions of the last break, the last subtotal, the last total of subtotals and the
    /// start of the table.
    starts: [Prefix; 4],
    headings: Vec<Heading>,
    /// The chain that the next row continues as a heading.
    next_chain: Option<usize>,
    /// The rows that may be the total of all others.
    outliers: Vec<Candidate>,
    last: Option<Candidate>,
    /// Whether the last subtotal has a label or an empty cell, as the next one then does.
    has_odd_subtotal: bool,
    matches: Vec<Match>,
    /// What [`hierarchy`] has found in each chunk of the file.
    nested: Vec<(Total, f64)>,
    record_count: usize,
    /// The rows that have the value `all`.
    all_count: usize,
    /// Whether a row with numbers has a label of any kind.
    has_label: bool,
    /// The offset at which the last row with a number ends.
    end: u64,
}

impl SumSearch {
    /// Adds the next rows of the file, whose offsets refer to the excerpt.
    pub(super) fn add_rows(&mut self, rows: &[&Record<'_>], excerpt: &Excerpt<'_>) {
        let (mut locator, mut last) = (Locator::new(excerpt), None);
        let mut cells = Vec::with_capacity(rows.iter().map(|row| row.values.len()).sum());
        // The cells of each row that has a number, and its position.
        let (mut ranges, mut positions) =
            (Vec::with_capacity(rows.len()), Vec::with_capacity(rows.len()));
        let first_index = self.record_count;
        for &row in rows {
            let index = self.record_count;
            self.record_count += 1;
            let start = cells.len();
            cells.extend(row.values.iter().map(|value| parse_readings(value.trim_ascii())));
            let amounts = &cells[start..];
            if amounts.iter().all(Option::is_none) {
                continue;
            }
            ranges.push(start..cells.len());
            positions.push(index);
            let follows_break = excerpt.offset + row.start as u64 > self.end;
            self.end = excerpt.offset + row.end as u64;
            if follows_break {
                self.add_break();
            }
            let locate =
                || Candidate { total: locator.locate(row, index), amounts: amounts.to_vec() };
            last = self.add_row(row, amounts, follows_break, locate).then_some((row, index));
        }
        self.last = last.map(|(row, index)| Candidate {
            total: locator.locate(row, index),
            amounts: (0..row.values.len()).map(|idx| parse_readings(row.cell(idx))).collect(),
        });
        let mut locator = Locator::new(excerpt);
        for (idx, bits) in hierarchy::find_totals(&cells, &ranges) {
            let index = positions[idx];
            self.nested.push((locator.locate(rows[index - first_index], index), bits));
        }
    }

    /// Adds the next rows of the file, of which none is a total.
    pub(super) fn add_block(&mut self, Block { sums, record_count, last_row }: &Block) {
        self.record_count += record_count;
        if sums.row_count == 0 {
            return;
        }
        let width = self.magnitudes.len().max(sums.columns.len());
        self.magnitudes.resize(width, 0.0);
        self.rows.columns.resize(width, Column::default());
        self.rows.row_count += sums.row_count;
        for (idx, more) in sums.columns.iter().enumerate() {
            let (column, [point, comma]) = (&mut self.rows.columns[idx], more.readings);
            column.sums = [column.sums[0] + point.sum, column.sums[1] + comma.sum];
            column.term_count += point.nonzero_count.max(comma.nonzero_count);
            column.filled_count += more.filled_count;
            column.word_count += usize::from(more.has_words);
            self.magnitudes[idx] +=
                if point.count < comma.count { comma.magnitude } else { point.magnitude };
        }
        (self.last, self.next_chain, self.end) = (None, None, last_row.end);
        self.close_heading();
    }

    /// Whether a row so far has a label, or was not searched for one because it has no number.
    pub(super) fn may_have_label(&self) -> bool {
        self.has_label || self.rows.row_count < self.record_count
    }

    fn add_break(&mut self) {
        self.starts[0].clone_from(&self.rows);
        if let Some(last) = self.matches.last_mut().filter(|it| it.end == self.rows.row_count) {
            last.evidence.is_convincing |= last.evidence.digit_count >= SET_APART_DIGITS_MIN;
        }
    }

    /// Returns whether the row was added to the running sums, because it is not a subtotal.
    fn add_row(
        &mut self,
        row: &Record<'_>,
        amounts: &[Cell],
        follows_break: bool,
        mut locate: impl FnMut() -> Candidate,
    ) -> bool {
        self.magnitudes.resize(self.magnitudes.len().max(amounts.len()), 0.0);
        let is_labeled =
            row.values.iter().any(|cell| is_all(cell) || total_label(cell.trim_ascii()).is_some());
        let has_label = is_labeled && find_wide_label(&row.values).is_some();
        self.has_label |= is_labeled;
        self.all_count += usize::from(has_label && row.values.iter().any(|cell| is_all(cell)));
        let is_odd = || has_label || row.values.iter().any(|cell| is_vacant(cell.trim_ascii()));
        // Between such subtotals, an ordinary row matches by chance, unless it is their total.
        if let Some((level, evidence)) = self.compare_with_rows_above(row, amounts, has_label)
            && (!self.has_odd_subtotal || level > 1 || evidence.is_named || is_odd())
        {
            self.has_odd_subtotal = is_odd();
            self.add_subtotal(locate(), level, evidence);
            return false;
        }
        let mut is_outlier = false;
        for (idx, amount) in amounts.iter().enumerate() {
            let value = amount.map_or(0.0, |[point, _]| point.value.abs());
            is_outlier |= value > 0.0 && value >= self.magnitudes[idx];
            self.magnitudes[idx] += value;
        }
        if is_outlier {
            if self.outliers.len() == OUTLIERS_MAX {
                self.outliers.remove(1);
            }
            self.outliers.push(locate());
        }
        self.rows.add(&row.values, amounts);
        let has_terms = amounts.iter().flatten().any(|[point, _]| point.value != 0.0);
        let chain = self.next_chain.take_if(|_| has_terms);
        self.close_heading();
        // The second row may head the first group below a grand total.
        if chain.is_some() || follows_break || has_label || self.rows.row_count <= 2 {
            if self.headings.len() == HEADINGS_MAX {
                self.headings.remove(0);
            }
            self.headings.push(Heading { row: locate(), start: self.rows.clone(), chain });
        }
        // A subtotal that does not add up must not hide the later ones.
        if has_label || self.has_odd_subtotal && is_odd() {
            self.starts[0].clone_from(&self.rows);
        }
        true
    }

    /// The nearest start from which the rows add up to this one.
    fn compare_with_rows_above(
        &self,
        row: &Record<'_>,
        amounts: &[Cell],
        has_label: bool,
    ) -> Option<(usize, Evidence)> {
        let may_be_rounded = has_label || row.cell(0).is_empty();
        let mut tried_count = self.rows.row_count;
        self.starts.iter().enumerate().find_map(|(level, start)| {
            if std::mem::replace(&mut tried_count, start.row_count) == start.row_count {
                return None;
            }
            let evidence = self.compare(&row.values, amounts, start, may_be_rounded)?;
            let continues = start.row_count > 0 && start.row_count == self.starts[1].row_count;
            (!evidence.is_trivial || continues || row.cell(0).is_empty())
                .then_some((level, evidence))
        })
    }

    fn add_subtotal(&mut self, row: Candidate, level: usize, evidence: Evidence) {
        let start = self.starts[level].row_count;
        let previous = self.matches.last().filter(|it| !it.is_heading && it.end >= start);
        let chain = previous.map_or(self.matches.len(), |it| it.chain);
        let (is_from_start, end) = (start == 0, self.rows.row_count);
        self.matches.push(Match {
            row,
            evidence,
            is_heading: false,
            chain,
            len: end - start,
            is_from_start,
            end,
        });
        for start in &mut self.starts[..=level.clamp(1, 2)] {
            start.clone_from(&self.rows);
        }
    }

    /// Ends the group of the latest heading that has the sums of the rows since.
    fn close_heading(&mut self) {
        let found = self.headings.iter().enumerate().rev().find_map(|(idx, heading)| {
            let Candidate { total, amounts } = &heading.row;
            let evidence = self.compare(&total.cells, amounts, &heading.start, false)?;
            (!evidence.is_trivial || heading.chain.is_some()).then_some((idx, evidence))
        });
        let Some((idx, evidence)) = found else { return };
        let Heading { row, start, chain } = self.headings.remove(idx);
        let chain = chain.unwrap_or(self.matches.len());
        let (is_from_start, end) = (start.row_count == 1, self.rows.row_count);
        self.next_chain = Some(chain);
        self.matches.push(Match {
            row,
            evidence,
            is_heading: true,
            chain,
            len: end - start.row_count,
            is_from_start,
            end,
        });
    }

    /// Compares a row with the rows since `start`. `None` if chance explains any sum that matches.
    #[inline]
    fn compare(
        &self,
        cells: &[impl AsRef<str>],
        amounts: &[Cell],
        start: &Prefix,
        may_be_rounded: bool,
    ) -> Option<Evidence> {
        let mut equal = Vec::new();
        for (idx, amount) in amounts.iter().enumerate() {
            let Some(readings) = amount else { continue };
            let noise = self.magnitudes[idx] * EPSILON;
            if is_sum(readings, &self.rows.since(start, idx), noise, may_be_rounded) {
                equal.push(idx);
            }
        }
        if equal.is_empty() { None } else { self.weigh(cells, amounts, start, &equal) }
    }

    /// The evidence of a row that has the sums since `start` in the columns `equal`.
    #[cold]
    fn weigh(
        &self,
        cells: &[impl AsRef<str>],
        amounts: &[Cell],
        start: &Prefix,
        equal: &[usize],
    ) -> Option<Evidence> {
        let column = |idx: usize| self.rows.since(start, idx);
        let cell = |idx: usize| cells.get(idx).map_or("", |it| it.as_ref().trim_ascii());
        let (label, row_count) = (find_wide_label(cells), self.rows.row_count - start.row_count);
        let digits = |idx: &usize| count_significant_digits(cell(*idx));
        // In the first column or before the label, a small number is more likely an id.
        let is_beside =
            |idx: &usize| *idx > label.unwrap_or(0) || digits(idx) >= DISTINCTIVE_DIGITS_MIN;
        // A value that repeats one term is their sum if the others are tiny or cancel out. The
        // square of a real sum exceeds the squares of its terms.
        let repeats = |idx: usize| {
            let share = |value: f64| column(idx).squares / (value * value);
            amounts[idx].is_some_and(|[it, _]| REPEAT_SHARES.contains(&share(it.value)))
        };
        let is_term = |idx: &usize| column(*idx).term_count > 1 && is_beside(idx) && !repeats(*idx);
        let sums: Vec<usize> = equal.iter().copied().filter(is_term).collect();
        let amount_count = amounts.iter().flatten().filter(|[it, _]| it.value != 0.0).count();
        let has_only_sums = equal.len() == amount_count;
        if sums.is_empty() {
            let trivial = Evidence {
                is_trivial: true,
                is_convincing: false,
                digit_count: 0,
                is_named: false,
                is_slight: false,
            };
            return (has_only_sums && row_count == 1).then_some(trivial);
        }
        // A column that doubles has such sums, and one that counts up from zero: 37, 74 and 111.
        let is_series = |idx: &usize| {
            let Column { sums: [sum, _], squares, term_count, .. } = column(*idx);
            let has_share = |share: f64| (squares / (sum * sum) - share).abs() <= SHARE_ERROR;
            term_count == 2 && (has_share(1.0 / 2.0) || has_share(5.0 / 9.0))
        };
        // A copy of a column is no further evidence.
        let mut telling: Vec<usize> = sums.iter().copied().filter(|idx| !is_series(idx)).collect();
        telling.sort_by_key(|idx| cell(*idx));
        telling.dedup_by_key(|idx| cell(*idx));
        // A total may have the key or the mean of its rows, and the next row number.
        let disagrees = |idx: &usize| {
            let mean = column(*idx).sums[0] / row_count as f64;
            let differs = |[it, _]: [Amount; 2]| {
                let distance = (it.value - mean).abs();
                it.value != 0.0
                    && distance > it.last_digit / 2.0
                    && distance != (row_count + 1) as f64 / 2.0
            };
            amounts[*idx].is_some_and(differs) && equal.binary_search(idx).is_err()
        };
        let other_count = (label.unwrap_or(0) + 1..amounts.len()).filter(disagrees).count();
        // Few terms with many digits may be computed from few distinct values.
        let credited = |idx: &usize| digits(idx).min(2 * column(*idx).term_count + 1);
        let digit_count = telling.iter().map(credited).sum::<usize>().saturating_sub(other_count);
        let is_distinctive = digit_count >= DISTINCTIVE_DIGITS_MIN;
        let has_gap = (0..self.rows.columns.len())
            .any(|idx| is_vacant(cell(idx)) && column(idx).filled_count == row_count);
        let is_bare = (0..cells.len()).all(|idx| is_vacant(cell(idx)) || equal.contains(&idx));
        let breaks_type = cell(0).starts_with(char::is_alphabetic)
            && !is_missing(cell(0))
            && column(0).word_count == 0
            && column(0).filled_count == row_count;
        // In a wide table, some column matches by chance.
        let is_broad = sums.len() * 4 >= amount_count;
        let has_several = telling.len() > 1;
        let is_named = label.is_some() || breaks_type;
        let is_convincing = is_named && (other_count <= sums.len() || digit_count > 1)
            || has_gap && (is_bare || is_distinctive && is_broad)
            || has_several && is_broad && digit_count >= CONVINCING_DIGITS_MIN;
        let is_slight =
            !is_named && !has_gap && !has_several && digit_count < CONVINCING_DIGITS_MIN;
        (is_convincing || is_distinctive && is_broad || has_gap && has_only_sums).then_some(
            Evidence { is_trivial: false, is_convincing, digit_count, is_named, is_slight },
        )
    }

    /// The rows that may be totals, each with its weight in bits. They have no particular order,
    /// and some occur twice.
    pub(super) fn finish(mut self) -> Vec<(Total, f64)> {
        // A chain needs one convincing match, or two others.
        let mut weights = vec![0; self.matches.len()];
        let mut bits = vec![-TRIES_BITS; self.matches.len()];
        let has_all = |row: &Candidate| row.total.cells.iter().any(|cell| is_all(cell));
        let matched_count = self.matches.iter().filter(|it| has_all(&it.row)).count();
        let is_category = self.all_count > CATEGORY_FACTOR * (matched_count + 1);
        self.matches.retain(|it| !(is_category && has_all(&it.row)));
        let mut covered_counts = vec![0; weights.len()];
        self.matches.iter().for_each(|it| covered_counts[it.chain] += it.len);
        for Match { row, evidence, chain, len, is_from_start, end, .. } in &self.matches {
            // Real subtotals go on through the table, and coincidences soon end.
            let is_short = covered_counts[*chain] * CHAIN_SHARE_MIN < self.rows.row_count;
            let covers_all = *is_from_start && *end == self.rows.row_count;
            bits[*chain] += evidence.bits(&row.total, *len);
            weights[*chain] += match evidence.is_trivial {
                // The total of a table of one row shows only by its empty key.
                true if covers_all && row.total.cells[0].is_empty() => 2,
                true => 0,
                false if evidence.is_slight && !evidence.is_convincing && is_short => 0,
                false if covers_all && evidence.digit_count >= DISTINCTIVE_DIGITS_MIN => 2,
                false => 1 + usize::from(evidence.is_convincing),
            };
        }
        self.matches.retain(|it| weights[it.chain] >= 2);
        let mut headings = Prefix::default();
        for Match { row, .. } in self.matches.iter().filter(|it| it.is_heading) {
            headings.add(&row.total.cells, &row.amounts);
        }
        let is_new = |row: &&Candidate| {
            self.matches.iter().all(|it| it.row.total.offset != row.total.offset)
        };
        let grand_total = self.outliers.iter().chain(&self.last).filter(is_new).find_map(|row| {
            let mut excluded = headings.clone();
            excluded.add(&row.total.cells, &row.amounts);
            let len = self.rows.row_count.saturating_sub(excluded.row_count);
            self.compare(&row.total.cells, &row.amounts, &excluded, true)
                .filter(|it| it.is_convincing || it.digit_count >= DISTINCTIVE_DIGITS_MIN)
                .map(|it| (row.total.clone(), it.bits(&row.total, len) - TRIES_BITS))
        });
        let matches = self.matches.into_iter().map(|it| (it.row.total, bits[it.chain]));
        matches.chain(grand_total).chain(self.nested).collect()
    }
}

/// Whether a number is the sum of a column, in either notation. `noise` is the error of that sum.
#[inline]
fn is_sum(readings: &[Amount; 2], column: &Column, noise: f64, may_be_rounded: bool) -> bool {
    const NOISE_SHARE_MAX: f64 = 1e-6;
    let matches = |Amount { value, last_digit }, sum: f64| {
        let rounding = match column.term_count {
            count @ 3.. if may_be_rounded => {
                (last_digit / 2.0 * count as f64).min(sum.abs() * ROUNDING_SHARE)
            }
            _ => 0.0,
        };
        (value - sum).abs() <= rounding.max(last_digit / 2.0) + noise
            && value != 0.0
            && noise <= value.abs() * NOISE_SHARE_MAX
    };
    matches(readings[0], column.sums[0]) || matches(readings[1], column.sums[1])
}

/// `All` is what pandas calls its margins.
#[inline]
fn is_all(cell: &str) -> bool {
    cell.eq_ignore_ascii_case("all")
}

/// The position of a word for a total in any cell.
fn find_wide_label(cells: &[impl AsRef<str>]) -> Option<usize> {
    cells
        .iter()
        .map(AsRef::as_ref)
        .position(|cell| is_all(cell) || total_label(cell).is_some_and(|it| it != Label::Statistic))
}

/// Whether a row at one end of a table may be the sum of its nearest `others`, or of these and
/// further rows. This spares most files the pass over all rows.
pub(super) fn may_be_sum<'r, 't: 'r>(
    row: &Record<'_>,
    others: impl Iterator<Item = &'r Record<'t>> + Clone,
) -> bool {
    let amounts: Vec<(usize, &str)> = row.filled().filter(|(_, cell)| is_amount(cell)).collect();
    // In a wide table, some column stands out by chance.
    let are_enough = |count: usize, sums: &Sums| {
        count > 0 && (count * 3 >= amounts.len() || sums.has_gap(&row.values))
    };
    let stands_out = |rows: &[&Record<'_>]| {
        let has_own_key = (row.cell(0).is_empty() || row.cell(0).eq_ignore_ascii_case("all"))
            && rows.iter().all(|other| other.cell(0) != row.cell(0));
        let sums = add_up(rows);
        let outliers = amounts.iter().filter(|(idx, cell)| sums.is_outlier(*idx, cell));
        rows.len() >= NEIGHBOR_COUNT / 2 && (has_own_key || are_enough(outliers.count(), &sums))
    };
    if amounts.is_empty() || !stands_out(&Vec::from_iter(others.clone().take(NEIGHBOR_COUNT))) {
        return false;
    }
    let (others, mut sums) = (Vec::from_iter(others), Sums::default());
    stands_out(&others)
        || others.iter().any(|other| {
            sums.add(&other.values);
            let equal = amounts.iter().filter(|(idx, cell)| sums.count_terms(*idx, cell) > Some(1));
            are_enough(equal.count(), &sums)
        })
}
