//! Total rows: a row is a total if it has a label and its numbers are the sums of a group of rows.
//!
//! The rows are seen once, in order, so the result is the same for a sample and for a file that is
//! read in chunks. Small sums also match by chance, and count only in a table whose other labeled
//! rows are totals too. A row that falls short of this proof is still in doubt if it has a label
//! and is about as large as a sum, if its sums are too exact for chance, or if it has a formula.

use std::collections::{HashMap, HashSet};

use super::Excerpt;
use super::columns::is_vacant;
use super::footer::LINES_MAX;
use super::labels::{COUNTED_LABELS_MAX, LABEL_CELLS_MAX};
use super::quoting::Quoting;
use super::sum_search::{CATEGORY_FACTOR, DOUBT_BITS_MIN, SumSearch};
use super::summary::Block;
use super::sums::{Sums, count_significant_digits, is_amount};
use super::total_rows::{Locator, Total};
use crate::csv::sniff::sample::Record;
use crate::csv::table_words::{Label, is_row_count, total_label};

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
    /// Those that are proven and those that are in doubt, in the order of the file.
    pub(super) rows: Vec<Total>,
    /// Whether a labeled row matched a sum, even if that did not prove it a total.
    pub(super) has_matches: bool,
    /// Whether any row that is not proven may be a total, however slight the evidence is.
    pub(super) has_doubts: bool,
    /// Whether only its sums show that some row between others is a total.
    pub(in crate::csv) has_inner_sums: bool,
    /// Whether only the first rows of the file were searched.
    pub(in crate::csv) is_partial: bool,
    /// Whether a row has a mark of swath's writer.
    pub(in crate::csv) is_own_output: bool,
}

impl Totals {
    /// Whether nothing calls for a search of more rows.
    pub(in crate::csv) fn is_empty(&self) -> bool {
        self.rows.is_empty() && !self.has_matches
    }
}

/// How well the numbers of a labeled row prove that it is a total.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Proof {
    /// The row has values that only data would have, and chance explains its sum.
    Coincidental,
    /// A sum matches, but the row also has values that only data would have.
    Conflicting,
    /// The row repeats a single row, or has statistics.
    Trivial,
    /// The sums are small.
    Weak,
    Strong,
}

/// How large a labeled row is beside a group that it does not add up.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Size {
    Ordinary,
    AboveEachRow,
    AboutTheSum,
}

struct Labeled {
    cells: Vec<String>,
    label: Label,
    /// The position of the label.
    column: usize,
    total: Total,
    /// Whether the writer has marked it as data.
    is_marked: bool,
    /// The largest size that a comparison has shown.
    size: Size,
    /// Whether its label includes a value of a group that it was compared with.
    names_group: bool,
}

impl Labeled {
    /// The cells that have a value, without the label.
    fn values(&self) -> impl Iterator<Item = (usize, &str)> {
        let cells = self.cells.iter().map(String::as_str).enumerate();
        cells.filter(|(idx, cell)| *idx != self.column && !is_vacant(cell))
    }

    /// Compares the row with a group that it does not add up.
    fn measure(&mut self, group: &Sums) {
        let amounts = self.values().filter(|(idx, cell)| *idx > self.column && is_amount(cell));
        let amounts = Vec::from_iter(amounts);
        let sum_count =
            amounts.iter().filter(|(idx, cell)| group.is_reached_by(*idx, cell)).count();
        let size = if amounts.is_empty() {
            Size::Ordinary
        } else if sum_count * 2 >= amounts.len() {
            Size::AboutTheSum
        } else if amounts.iter().all(|(idx, cell)| group.is_exceeded_by(*idx, cell)) {
            Size::AboveEachRow
        } else {
            Size::Ordinary
        };
        self.size = self.size.max(size);
        self.names_group |= includes_group_name(&self.cells[self.column], group);
    }
}

/// A labeled row that is in doubt if a total has the same label.
struct Possible {
    total: Total,
    /// Whether it is also in doubt as the first row, or after the last row of data.
    counts_outside: bool,
}

struct Match {
    total: Total,
    proof: Proof,
    /// Whether the row covers all rows above it, or all below it.
    is_grand_total: bool,
    /// Whether it is a statistic that looks like a row of data, as `Max,30` does. Between the rows,
    /// it counts only next to another total.
    needs_neighbor: bool,
    is_statistic: bool,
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
    possible: Vec<Possible>,
    /// The last labeled rows that are no sums. They are in doubt if they follow a final total.
    trailing: Vec<Total>,
    search: SumSearch,
    formula_totals: Vec<u64>,
    /// Whether a row such as `Total Wine,44` has turned out to be data.
    has_affixed_data: bool,
    /// The same for a row such as `Total,44`.
    has_labeled_data: bool,
    /// Whether a row with a label such as `Total` is too small to be one.
    has_small_total: bool,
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
            possible: Vec::new(),
            trailing: Vec::new(),
            search: SumSearch::default(),
            formula_totals: formula_totals.to_vec(),
            has_affixed_data: false,
            has_labeled_data: false,
            has_small_total: false,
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
                self.doubtful.push(locator.locate(row, self.record_count));
            }
            let quoting = self.quoting;
            self.has_marks |= quoting.marks_grand_total(row);
            let is_marked = || quoting.is_marked(row, excerpt.text);
            let label = find_label(row).filter(|_| row.filled().any(|(_, cell)| is_amount(cell)));
            if let Some((column, label)) = label {
                let (total, is_marked) = (locator.locate(row, self.record_count), is_marked());
                let cells = (0..row.values.len()).map(|idx| row.cell(idx).to_string()).collect();
                self.has_marks |= is_marked && quoting.marks_label(row, excerpt.text);
                self.add_labeled(Labeled {
                    cells,
                    label,
                    column,
                    total,
                    is_marked,
                    size: Size::Ordinary,
                    names_group: false,
                });
            } else if counts_rows(row, self.record_count) && !is_marked() {
                let total = locator.locate(row, self.record_count);
                self.matches.push(Match {
                    total,
                    proof: Proof::Weak,
                    is_grand_total: true,
                    needs_neighbor: false,
                    is_statistic: false,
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

    fn add_labeled(&mut self, mut row: Labeled) {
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
            row.measure(if group.row_count() > 0 { &group } else { &self.unlabeled });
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
        let Some(mut row) = self.heading.take() else { return group };
        let is_first = self.first_offset == Some(row.total.offset);
        match prove(&row, &group).filter(|proof| *proof != Proof::Trivial) {
            Some(proof) => {
                self.close_level(0);
                self.add_match(row, proof, is_first && is_last);
            }
            None => {
                self.levels[0].add(&row.cells);
                row.measure(&group);
                if is_first { self.leading = Some(row) } else { self.add_data(row) }
            }
        }
        group
    }

    fn add_match(&mut self, row: Labeled, proof: Proof, is_grand_total: bool) {
        if proof == Proof::Coincidental || proof == Proof::Trivial && row.is_marked {
            self.possible.push(Possible { total: row.total, counts_outside: false });
        } else if proof == Proof::Conflicting || row.is_marked {
            self.doubtful.push(row.total);
        } else {
            let is_statistic = row.label == Label::Statistic;
            let needs_neighbor = is_statistic && !stands_out(&row, &self.unlabeled);
            let total = row.total;
            self.matches.push(Match { total, proof, is_grand_total, needs_neighbor, is_statistic });
        }
    }

    /// Records a labeled row that is not the sum of any group.
    fn add_data(&mut self, row: Labeled) {
        let is_bare = row.values().all(|(idx, cell)| idx > row.column && is_amount(cell));
        let is_plain = matches!(row.label, Label::Plain | Label::Explicit);
        self.has_affixed_data |= is_bare && row.label == Label::Affixed;
        self.has_labeled_data |= is_bare && is_plain;
        let is_odd = row.label != Label::Statistic && stands_out(&row, &self.unlabeled);
        let is_certain = row.label == Label::Explicit
            || row.names_group
            || is_plain && self.unlabeled.is_typed(row.column);
        let is_large = row.size == Size::AboutTheSum;
        if is_certain && row.size != Size::Ordinary || is_plain && is_odd && is_large {
            self.doubtful.push(row.total);
            return;
        }
        self.has_small_total |= is_plain && !is_large;
        if !is_odd && self.data_counts.len() < COUNTED_LABELS_MAX {
            *self.data_counts.entry((row.column, row.cells[row.column].clone())).or_default() += 1;
        }
        if is_large && (is_plain || is_odd) {
            self.possible.push(Possible { total: row.total, counts_outside: true });
        } else if row.total.offset > self.last_data_offset {
            if self.trailing.len() == LINES_MAX {
                self.trailing.remove(0);
            }
            self.trailing.push(row.total);
        }
    }

    /// Among the many rows of a category such as `Total`, a few equal a short sum by chance.
    fn drop_coincidences(&mut self, searched: &mut Vec<(Total, f64)>) {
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
        searched.retain(|(total, _)| !is_chance(total));
    }

    /// Whether a row is the first, or comes after the last row of data.
    fn is_outside(&self, total: &Total) -> bool {
        total.offset > self.last_data_offset || self.first_offset == Some(total.offset)
    }

    /// Returns the matches that are proven, and keeps the others as doubts.
    fn prove_matches(&mut self) -> Vec<Total> {
        let mut matches = std::mem::take(&mut self.matches);
        matches.sort_by_key(|found| found.total.offset);
        let is_regular = matches.iter().any(|found| found.proof != Proof::Trivial)
            && matches.len() > 1
            && !self.has_labeled_data
            && !self.has_affixed_data;
        let positions: Vec<usize> = matches.iter().map(|found| found.total.index).collect();
        let has_neighbor = |at: usize| {
            [at.wrapping_sub(1), at + 1].iter().any(|it| positions.binary_search(it).is_ok())
        };
        let is_distinctive = |cell: &String| {
            is_amount(cell) && count_significant_digits(cell) >= DISTINCTIVE_DIGITS_MIN
        };
        let mut proven = Vec::new();
        for Match { mut total, proof, is_grand_total, needs_neighbor, is_statistic } in matches {
            let is_outside = self.is_outside(&total);
            let is_alone = is_outside && is_grand_total && !self.has_labeled_data;
            let is_isolated = needs_neighbor && !is_outside && !has_neighbor(total.index);
            if proof == Proof::Strong || is_regular && !is_isolated || is_alone {
                // A line of a footer can have a number too.
                total.may_be_footer = total.offset > self.last_data_offset
                    || total.index + LINES_MAX >= self.record_count;
                proven.push(total);
            } else if proof == Proof::Weak {
                self.doubtful.push(total);
            } else {
                let counts_outside = !is_statistic || total.cells.iter().any(is_distinctive);
                self.possible.push(Possible { total, counts_outside });
            }
        }
        proven
    }

    /// Adds the labeled rows that their position or the other totals put in doubt.
    fn add_supported(&mut self, totals: &mut Vec<Total>) {
        let is_label = |cell: &&String| total_label(cell).is_some_and(|it| it != Label::Statistic);
        let labels: HashSet<String> =
            totals.iter().flat_map(|total| &total.cells).filter(is_label).cloned().collect();
        let offsets = totals.iter().map(|total| total.offset);
        let final_total = offsets.filter(|offset| *offset > self.last_data_offset).min();
        let is_after_final = |total: &Total| final_total.is_some_and(|at| total.offset > at);
        for Possible { total, counts_outside } in std::mem::take(&mut self.possible) {
            if total.cells.iter().any(|cell| labels.contains(cell))
                || is_after_final(&total)
                || counts_outside && self.is_outside(&total) && !self.has_small_total
            {
                totals.push(total);
            }
        }
        totals.extend(std::mem::take(&mut self.trailing).into_iter().filter(is_after_final));
    }

    /// Decides which rows are totals.
    pub(in crate::csv) fn finish(mut self) -> Totals {
        self.close_group(true);
        if let Some(mut row) = self.leading.take() {
            row.measure(&self.unlabeled);
            match prove(&row, &self.unlabeled).filter(|proof| *proof != Proof::Trivial) {
                Some(proof) => self.add_match(row, proof, true),
                None => self.add_data(row),
            }
        }
        let mut searched = std::mem::take(&mut self.search).finish();
        self.drop_coincidences(&mut searched);
        let has_sums = self.matches.iter().any(|found| found.proof != Proof::Trivial);
        let mut rows = self.prove_matches();
        let proven_count = rows.len();
        rows.append(&mut self.doubtful);
        let known: HashSet<u64> = rows.iter().map(|total| total.offset).collect();
        searched.retain(|(total, _)| !known.contains(&total.offset));
        let has_other_sums = !searched.is_empty();
        searched.retain(|(_, bits)| *bits >= DOUBT_BITS_MIN);
        let has_inner_sums = searched
            .iter()
            .any(|(total, _)| !self.is_outside(total) && total.offset != self.last_data_offset);
        rows.extend(searched.into_iter().map(|(total, _)| total));
        self.add_supported(&mut rows);
        // The sort is stable, so a row that was found twice stays proven.
        rows.sort_by_key(|total| total.offset);
        rows.dedup_by_key(|total| total.offset);
        Totals {
            has_matches: has_sums || proven_count > 0,
            has_doubts: has_other_sums || rows.len() > proven_count,
            has_inner_sums,
            is_partial: false,
            is_own_output: self.has_marks,
            rows,
        }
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
    let is_telling = term_count > 1 && (!is_affixed || is_distinctive || names_group);
    Some(match term_count {
        _ if is_like_data && !is_telling => Proof::Coincidental,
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
