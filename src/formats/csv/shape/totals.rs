//! Total rows: a row is a total if it has a label and its numbers are the sums of a group of rows.
//!
//! The rows are seen once, in order, so the result is the same for a sample and for a file that is
//! read in chunks. Small sums also match by chance, and count only in a table whose other labeled
//! rows are totals too.

use std::cmp::Reverse;
use std::collections::HashMap;

use swath_common::table_words::{Label, is_row_count, total_label};

use super::Excerpt;
use super::columns::is_vacant;
use super::kept::{Locator, TOTALS_MAX, Total};
use super::labels::{COUNTED_LABELS_MAX, LABEL_CELLS_MAX};
use super::quoting::Quoting;
use super::sum_search::{CATEGORY_FACTOR, SumSearch};
use super::summary::Block;
use super::sums::{Sums, count_significant_digits, is_amount};
use crate::csv::sniff::sample::Record;

/// Subtotals may be nested this deep, including the grand total.
const LEVEL_COUNT: usize = 5;
/// Sums with this many significant digits hardly match by chance.
pub(super) const DISTINCTIVE_DIGITS_MIN: usize = 3;

/// The position and kind of the total label of a row.
pub(super) fn find_label(row: &Record<'_>) -> Option<(usize, Label)> {
    let mut cells = row.filled().take(LABEL_CELLS_MAX);
    cells.find_map(|(idx, cell)| Some((idx, total_label(cell)?)))
}

/// Whether a labeled row may be the total of a group that includes `part` and other rows. This
/// spares most files the pass over all rows.
pub(super) fn may_be_total(row: &Record<'_>, part: &[&Record<'_>]) -> bool {
    let Some((column, label)) = find_label(row) else { return false };
    let sums = add_up(part);
    let mut amounts = row.filled().filter(|(_, cell)| is_amount(cell));
    match label {
        _ if sums.row_count() == 0 => amounts.next().is_some(),
        Label::Statistic => sums.has_gap(&row.values) || sums.is_typed(column),
        _ => amounts
            .any(|(idx, cell)| is_beside(idx, column, cell) && sums.may_be_part_of(idx, cell)),
    }
}

pub(super) fn add_up(rows: &[&Record<'_>]) -> Sums {
    let mut sums = Sums::default();
    for row in rows {
        sums.add(&row.values);
    }
    sums
}

/// Whether a number is where a sum can be. Before the label, a small one is more likely an id.
pub(super) fn is_beside(idx: usize, label_idx: usize, cell: &str) -> bool {
    idx > label_idx || count_significant_digits(cell) >= DISTINCTIVE_DIGITS_MIN
}

/// The totals of a file.
#[derive(Debug, Clone, Default)]
pub(crate) struct Totals {
    /// In the order of the file.
    pub(in crate::csv) rows: Vec<Total>,
    /// The rows that may be totals but are not proven to be, in the order of the file.
    pub(in crate::csv) doubtful: Vec<Total>,
    /// Whether a labeled row matched a sum, even if that did not prove it a total.
    pub(in crate::csv) has_matches: bool,
    /// Whether any row did.
    pub(in crate::csv) has_sums: bool,
    /// Whether only the first rows of the file were searched.
    pub(in crate::csv) is_partial: bool,
    /// Whether a mark or the name of the file suggests that swath wrote it.
    pub(in crate::csv) is_own_output: bool,
    /// The offset of the last row that has a number and no label.
    last_data_offset: u64,
}

impl Totals {
    /// For a file whose sample has no total: makes the totals before `passed` doubtful, which a
    /// reader has already returned. Our own output keeps its subtotals too, as not every version of
    /// the writer marks them all.
    pub(super) fn keep_unwatched(mut self, passed: u64) -> Self {
        let (skipped, kept): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.rows).into_iter().partition(|total| {
                total.offset >= passed
                    && (total.offset > self.last_data_offset || !self.is_own_output)
            });
        self.rows = skipped;
        self.doubtful.extend(kept);
        self.doubtful.sort_by_key(|total| total.offset);
        self
    }

    pub(super) fn contains(&self, offset: u64) -> bool {
        self.rows.binary_search_by_key(&offset, |total| total.offset).is_ok()
    }
}

/// How well the numbers of a labeled row prove that it is a total.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Proof {
    /// A sum matches, but the row also has values that only data would have.
    Conflicting,
    /// The row repeats a single row, or has statistics.
    Trivial,
    /// The sums are small.
    Weak,
    Strong,
}

struct Labeled {
    cells: Vec<String>,
    label: Label,
    /// The position of the label.
    column: usize,
    total: Total,
    /// Whether the writer has marked it as data.
    is_marked: bool,
}

impl Labeled {
    /// The cells that have a value, without the label.
    fn values(&self) -> impl Iterator<Item = (usize, &str)> {
        let cells = self.cells.iter().map(String::as_str).enumerate();
        cells.filter(|(idx, cell)| *idx != self.column && !is_vacant(cell))
    }
}

struct Match {
    total: Total,
    proof: Proof,
    /// Whether the row covers all rows above it, or all below it.
    is_grand_total: bool,
    /// Whether it is a statistic that looks like a row of data, as `Max,30` does. Between the rows,
    /// it counts only next to another total.
    needs_neighbor: bool,
}

/// Compares each labeled row with the rows above it, and else with those below it.
pub(in crate::csv) struct TotalScan {
    quoting: Quoting,
    /// The rows since the last labeled row.
    group: Sums,
    /// For each level, the earlier rows that no total of that level has covered yet.
    levels: [Sums; LEVEL_COUNT],
    /// The rows without a label, except for those of `group`.
    unlabeled: Sums,
    /// The labeled row above `group`, if it is not the total of earlier rows.
    heading: Option<Labeled>,
    /// The first row, if it may be the total of all others.
    leading: Option<Labeled>,
    matches: Vec<Match>,
    doubtful: Vec<Total>,
    search: SumSearch,
    formula_totals: Vec<u64>,
    /// Whether a row such as `Total Wine,44` has turned out to be data.
    has_affixed_data: bool,
    /// The same for a row such as `Total,44`.
    has_labeled_data: bool,
    /// For each label and its column, the number of rows that have turned out to be ordinary data.
    data_counts: HashMap<(usize, String), usize>,
    has_marks: bool,
    record_count: usize,
    first_offset: Option<u64>,
    /// The offset of the last row that has a number and no label.
    last_data_offset: u64,
}

impl TotalScan {
    pub(in crate::csv) fn new(quoting: Quoting, formula_totals: &[u64]) -> Self {
        TotalScan {
            quoting,
            group: Sums::default(),
            levels: Default::default(),
            unlabeled: Sums::default(),
            heading: None,
            leading: None,
            matches: Vec::new(),
            doubtful: Vec::new(),
            search: SumSearch::default(),
            formula_totals: formula_totals.to_vec(),
            has_affixed_data: false,
            has_labeled_data: false,
            data_counts: HashMap::new(),
            has_marks: false,
            record_count: 0,
            first_offset: None,
            last_data_offset: 0,
        }
    }

    /// Adds the next rows of the file, whose offsets refer to the excerpt.
    pub(in crate::csv) fn add_rows(&mut self, rows: &[&Record<'_>], excerpt: &Excerpt<'_>) {
        self.search.add_rows(rows, excerpt);
        let mut locator = Locator::new(excerpt);
        for &row in rows {
            let offset = excerpt.offset + row.start as u64;
            self.first_offset.get_or_insert(offset);
            if self.formula_totals.binary_search(&offset).is_ok() {
                self.add_doubt(locator.locate(row, self.record_count));
            }
            let quoting = self.quoting;
            let is_marked = || quoting.is_marked(row, excerpt.text);
            let label = find_label(row).filter(|_| row.filled().any(|(_, cell)| is_amount(cell)));
            if let Some((column, label)) = label {
                let (total, is_marked) = (locator.locate(row, self.record_count), is_marked());
                let cells = (0..row.values.len()).map(|idx| row.cell(idx).to_string()).collect();
                self.add_labeled(Labeled { cells, label, column, total, is_marked });
            } else if counts_rows(row, self.record_count) && !is_marked() {
                let total = locator.locate(row, self.record_count);
                self.matches.push(Match {
                    total,
                    proof: Proof::Weak,
                    is_grand_total: true,
                    needs_neighbor: false,
                });
            } else if self.group.add(&row.values) {
                self.last_data_offset = offset;
            }
            self.record_count += 1;
        }
    }

    /// Adds the next rows of the file, of which none is a total.
    pub(in crate::csv) fn add_block(&mut self, block: &Block) {
        self.search.add_block(block);
        self.record_count += block.record_count;
        if block.sums.row_count() > 0 {
            self.group.merge(&block.sums);
            self.first_offset.get_or_insert(block.last_row.start);
            self.last_data_offset = block.last_row.start;
        }
    }

    fn add_labeled(&mut self, row: Labeled) {
        self.has_marks |= row.is_marked;
        let group = self.close_group(false);
        let row_count: usize = self.levels.iter().map(Sums::row_count).sum();
        let mut covered = Sums::default();
        let mut found = None;
        for (level, sums) in self.levels.iter().enumerate() {
            let later = std::mem::replace(&mut covered, sums.clone());
            covered.merge(&later);
            if sums.row_count() > 0
                && let Some(proof) = prove(&row, &covered)
            {
                found = Some((level, proof, covered.row_count()));
                break;
            }
        }
        // Labeled rows that were taken for data may be totals that could not be proven.
        let others = [(0, &group), (LEVEL_COUNT - 1, &self.unlabeled)];
        let found = found.or_else(|| {
            let mut others = others.into_iter();
            others.find_map(|(level, sums)| Some((level, prove(&row, sums)?, sums.row_count())))
        });
        let Some((level, proof, covered_count)) = found else {
            self.heading = Some(row);
            return;
        };
        let is_grand_total = covered_count == row_count
            && row.label != Label::Statistic
            && (proof != Proof::Trivial || stands_out(&row, &self.unlabeled));
        if row.label != Label::Statistic {
            self.close_level(level);
        }
        self.add_match(row, proof, is_grand_total);
    }

    /// Moves the rows up to `level` to the next one.
    fn close_level(&mut self, level: usize) {
        let next = (level + 1).min(LEVEL_COUNT - 1);
        for lower in (0..next).rev() {
            let sums = std::mem::take(&mut self.levels[lower]);
            self.levels[next].merge(&sums);
        }
    }

    /// Ends the group, and decides whether the row above it is its total.
    fn close_group(&mut self, is_last: bool) -> Sums {
        let group = std::mem::take(&mut self.group);
        self.levels[0].merge(&group);
        self.unlabeled.merge(&group);
        let Some(row) = self.heading.take() else { return group };
        let is_first = self.first_offset == Some(row.total.offset);
        match prove(&row, &group).filter(|proof| *proof != Proof::Trivial) {
            Some(proof) => {
                self.close_level(0);
                self.add_match(row, proof, is_first && is_last);
            }
            None => {
                self.levels[0].add(&row.cells);
                if is_first { self.leading = Some(row) } else { self.add_data(row) }
            }
        }
        group
    }

    fn add_match(&mut self, row: Labeled, proof: Proof, is_grand_total: bool) {
        if proof == Proof::Conflicting || row.is_marked {
            if proof != Proof::Trivial {
                self.add_doubt(row.total);
            }
        } else {
            let needs_neighbor =
                row.label == Label::Statistic && !stands_out(&row, &self.unlabeled);
            self.matches.push(Match { total: row.total, proof, is_grand_total, needs_neighbor });
        }
    }

    /// Records a labeled row that is not the sum of any group.
    fn add_data(&mut self, row: Labeled) {
        let is_bare = row.values().all(|(idx, cell)| idx > row.column && is_amount(cell));
        self.has_affixed_data |= is_bare && row.label == Label::Affixed;
        self.has_labeled_data |= is_bare && matches!(row.label, Label::Plain | Label::Explicit);
        if row.label != Label::Statistic && stands_out(&row, &self.unlabeled) {
            self.add_doubt(row.total);
        } else if self.data_counts.len() < COUNTED_LABELS_MAX {
            *self.data_counts.entry((row.column, row.cells[row.column].clone())).or_default() += 1;
        }
    }

    /// Among the many rows of a category such as `Total`, a few equal a short sum by chance.
    fn drop_coincidences(&mut self, searched: &mut Vec<Total>) {
        let found_count = searched.len().max(self.matches.len() + self.doubtful.len());
        self.data_counts.retain(|_, count| *count > CATEGORY_FACTOR * (found_count + 1));
        let is_chance = |total: &Total| {
            let cells = || total.cells.iter().map(|cell| cell.trim_ascii());
            self.data_counts.iter().any(|((column, label), count)| {
                let digits_max = count.ilog10() as usize + DISTINCTIVE_DIGITS_MIN - 1;
                let mut amounts = cells().skip(*column).filter(|cell| is_amount(cell));
                cells().nth(*column) == Some(label.as_str())
                    && !cells().any(is_vacant)
                    && amounts.all(|cell| count_significant_digits(cell) <= digits_max)
            })
        };
        self.matches.retain(|found| !is_chance(&found.total));
        self.doubtful.retain(|total| !is_chance(total));
        searched.retain(|total| !is_chance(total));
    }

    fn add_doubt(&mut self, total: Total) {
        if self.doubtful.len() < TOTALS_MAX {
            self.doubtful.push(total);
        }
    }

    /// Decides which of the rows that match a sum are totals.
    pub(in crate::csv) fn finish(mut self) -> Totals {
        self.close_group(true);
        if let Some(row) = self.leading.take() {
            match prove(&row, &self.unlabeled).filter(|proof| *proof != Proof::Trivial) {
                Some(proof) => self.add_match(row, proof, true),
                None => self.add_data(row),
            }
        }
        let mut doubtful = std::mem::take(&mut self.search).finish();
        self.drop_coincidences(&mut doubtful);
        let mut matches = std::mem::take(&mut self.matches);
        matches.sort_by_key(|found| found.total.offset);
        let has_sums = matches.iter().any(|found| found.proof != Proof::Trivial);
        let is_regular =
            has_sums && matches.len() > 1 && !self.has_labeled_data && !self.has_affixed_data;
        let mut rows = Vec::new();
        let positions: Vec<usize> = matches.iter().map(|found| found.total.index).collect();
        let has_neighbor = |at: usize| {
            [at.wrapping_sub(1), at + 1].iter().any(|it| positions.binary_search(it).is_ok())
        };
        for Match { total, proof, is_grand_total, needs_neighbor } in matches {
            let is_outside =
                total.offset > self.last_data_offset || self.first_offset == Some(total.offset);
            let is_alone = is_outside && is_grand_total && !self.has_labeled_data;
            let is_isolated = needs_neighbor && !is_outside && !has_neighbor(total.index);
            if proof == Proof::Strong || is_regular && !is_isolated || is_alone {
                rows.push(total);
            } else {
                self.add_doubt(total);
            }
        }
        let mut totals = Totals {
            has_matches: has_sums || !rows.is_empty(),
            has_sums: !doubtful.is_empty(),
            is_partial: false,
            is_own_output: self.has_marks,
            rows,
            doubtful: Vec::new(),
            last_data_offset: self.last_data_offset,
        };
        doubtful.append(&mut self.doubtful);
        doubtful.retain(|total| !totals.contains(total.offset));
        doubtful.sort_by_key(|total| (total.offset, Reverse(total.chance_bits)));
        doubtful.dedup_by_key(|total| total.offset);
        totals.doubtful = doubtful;
        totals
    }
}

/// Whether a row is a line such as `(2 rows)` with the right number.
fn counts_rows(row: &Record<'_>, count: usize) -> bool {
    let text = row.cell(0);
    text.starts_with('(')
        && row.filled().count() == 1
        && is_row_count(text)
        && text[1..].split(' ').next().is_some_and(|number| number.parse::<usize>() == Ok(count))
}

/// Whether a row differs from the rows of a group by more than a word that data may have too.
fn stands_out(row: &Labeled, group: &Sums) -> bool {
    row.label == Label::Explicit || group.has_gap(&row.cells) || group.is_typed(row.column)
}

/// Compares a labeled row with a group. Returns `None` if none of its numbers is a sum.
fn prove(row: &Labeled, group: &Sums) -> Option<Proof> {
    let column = row.column;
    let mut cells = row.values();
    if row.label == Label::Statistic {
        let is_right = cells.all(|(idx, cell)| idx > column && group.is_statistic(idx, cell));
        return is_right.then_some(if group.is_typed(column) {
            Proof::Strong
        } else {
            Proof::Trivial
        });
    }
    let (mut term_count, mut digit_count) = (0, 0);
    let (mut has_key, mut has_other_number, mut has_other_value) = (false, false, false);
    for (idx, cell) in cells {
        let is_number = is_amount(cell) && is_beside(idx, column, cell);
        let is_rounded = || row.label != Label::Affixed && group.is_rounded_sum(idx, cell);
        let terms = group.count_terms(idx, cell).or_else(|| is_rounded().then_some(2));
        match terms.filter(|_| is_number) {
            Some(count) if count > 1 || idx > column => {
                term_count = term_count.max(count);
                digit_count += if count > 1 { count_significant_digits(cell) } else { 0 };
            }
            _ if is_number && idx > column => has_other_number |= !group.is_mean(idx, cell),
            _ if group.first_row().get(idx).is_some_and(|key| key == cell) => has_key = true,
            _ => has_other_value = true,
        }
    }
    if term_count == 0 {
        return None;
    }
    let is_affixed = row.label == Label::Affixed;
    let names_group = is_affixed && includes_group_name(&row.cells[column], group);
    let stands_out = names_group || stands_out(row, group);
    let is_distinctive = digit_count >= DISTINCTIVE_DIGITS_MIN;
    // One of several small numbers matches by chance.
    if has_other_number && (has_other_value || is_affixed) && !is_distinctive && !stands_out {
        return None;
    }
    let is_certain = row.label == Label::Explicit || group.is_typed(column);
    // `2024,Total,22` and `Total,France,30` look like any other row of their tables.
    let is_like_data = (has_key || has_other_value) && !stands_out
        || has_other_value && (!is_distinctive || is_affixed && !names_group)
        || has_other_number && !is_distinctive && !is_certain
        || is_affixed && !stands_out && term_count < 3;
    Some(match term_count {
        _ if is_like_data => Proof::Conflicting,
        _ if is_distinctive || names_group => Proof::Strong,
        1 => Proof::Trivial,
        _ if is_certain => Proof::Strong,
        _ => Proof::Weak,
    })
}

/// Whether a label such as `East Total` includes a value of the group.
pub(super) fn includes_group_name(label: &str, group: &Sums) -> bool {
    let label = label.trim();
    let mut names = group.first_row().iter().filter(|name| !name.is_empty());
    names.any(|name| {
        let rest = label.strip_prefix(name.as_str()).or_else(|| label.strip_suffix(name.as_str()));
        rest.is_some_and(|rest| matches!(total_label(rest), Some(Label::Plain | Label::Explicit)))
    })
}
