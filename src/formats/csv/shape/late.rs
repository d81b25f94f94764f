//! Totals beyond the sample. Each reader looks for labels in its buffer before it decodes any row
//! of it. If a labeled row may be a total, the whole file is checked, and the reader reports the
//! doubt before it returns that row.
//!
//! Invariant: a row whose neighbors are not known may be a total.

use std::ops::Range;

use super::Shape;
use super::columns::is_vacant;
use super::labels::LabelFinder;
use super::quoting::Quoting;
use super::sum_search::NEIGHBOR_COUNT;
use super::summary::Suspects;
use super::sums::is_amount;
use super::totals::{add_up, find_label, includes_group_name, is_beside};
use crate::csv::dialect::Dialect;
use crate::csv::sniff::sample::{Record, read_records};
use crate::csv::table_words::{Label, total_label};

/// Looks for the first row that may be a total.
pub(in crate::csv) struct LabelWatch {
    labels: LabelFinder,
    dialect: Dialect,
    width: usize,
    quoting: Quoting,
    /// The last lines of the previous search.
    earlier: Vec<u8>,
}

impl LabelWatch {
    pub(in crate::csv) fn new(dialect: &Dialect, width: usize, shape: &Shape) -> Self {
        let labels = LabelFinder::new(dialect, &shape.categories);
        LabelWatch {
            labels,
            dialect: dialect.clone(),
            width,
            quoting: shape.quoting,
            earlier: Vec::new(),
        }
    }

    /// Searches some whole lines of a text, which follow those of the previous search. Returns the
    /// offset of the row, and what to check.
    pub(in crate::csv) fn find(
        &mut self,
        text: &[u8],
        lines: Range<usize>,
    ) -> Option<(usize, Suspects)> {
        let searched = text.get(lines.clone())?;
        if lines.start > 0 {
            self.earlier.clear();
        }
        for cell in self.labels.find(searched) {
            if self.labels.is_category(searched, &cell) {
                continue;
            }
            let start = self.find_line_start(text, lines.start + cell.start, 0);
            // The adjacent rows rule out most labels.
            if self.compare(text, start, 1).is_some()
                && let Some(row) = self.compare(text, start, NEIGHBOR_COUNT)
            {
                return Some((start, Suspects::new(self.width, [&row])));
            }
            self.labels.add_data(searched, cell);
        }
        let start = self.find_line_start(searched, searched.len(), NEIGHBOR_COUNT);
        searched[start..].clone_into(&mut self.earlier);
        None
    }

    /// The start of the line that is `count` lines above an offset.
    fn find_line_start(&self, text: &[u8], at: usize, count: usize) -> usize {
        memchr::memrchr_iter(self.dialect.newline, &text[..at]).nth(count).map_or(0, |it| it + 1)
    }

    /// The row at an offset, unless `count` rows on each side show that it is no total.
    fn compare<'t>(&self, text: &'t [u8], start: usize, count: usize) -> Option<Record<'t>> {
        let mut below = read_records(&self.dialect, &text[start..], false, count + 1);
        let row = (!below.is_empty()).then(|| below.remove(0))?;
        if self.quoting.is_marked(&row, &text[start..]) {
            return None;
        }
        // The text may end inside a row.
        below.retain(|other| start + other.end < text.len());
        let before = match self.find_line_start(text, start, count) {
            0 => [&self.earlier[..], &text[..start]].concat(),
            first => text[first..start].to_vec(),
        };
        let before = &before[self.find_line_start(&before, before.len(), count)..];
        let mut above = read_records(&self.dialect, before, false, count);
        above.reverse();
        let is_possible = [above, below].iter().any(|side| {
            let is_row =
                |other: &&Record<'_>| other.values.len() == self.width && !other.is_empty();
            may_be_total_of(&row, &Vec::from_iter(side.iter().filter(is_row)))
        });
        is_possible.then_some(row)
    }
}

fn find_any_label(row: &Record<'_>) -> Option<(usize, Label)> {
    let mut labels = row.filled().filter_map(|(idx, cell)| Some((idx, total_label(cell)?)));
    labels.find(|(_, label)| *label != Label::Statistic)
}

/// Whether a row may be the total of a group that starts with its neighbors on one side.
fn may_be_total_of(row: &Record<'_>, side: &[&Record<'_>]) -> bool {
    let Some((column, label)) = find_any_label(row) else { return may_be_statistic_of(row, side) };
    let cells = row.filled().filter(|(idx, cell)| *idx != column && !is_vacant(cell));
    let (amounts, words): (Vec<_>, Vec<_>) = cells.partition(|(_, cell)| is_amount(cell));
    let is_data = |other: &&&Record<'_>| find_any_label(other).is_none();
    if amounts.is_empty() || side.len() == NEIGHBOR_COUNT && !side.iter().any(|it| is_data(&it)) {
        return false;
    }
    let group = add_up(&side[..side.iter().take_while(is_data).count()]);
    if side.is_empty() || label == Label::Explicit || includes_group_name(row.cell(column), &group)
    {
        return true;
    }
    let is_key = |&(idx, cell): &(usize, &str)| side.iter().any(|other| other.cell(idx) == cell);
    let may_be_sum = |&(idx, cell): &(usize, &str)| {
        is_beside(idx, column, cell) && group.may_be_part_of(idx, cell)
    };
    (label != Label::Affixed || words.iter().all(is_key))
        && (group.row_count() == 0
            || group.has_gap(&row.values)
            || group.is_typed(column)
            || amounts.iter().any(may_be_sum))
}

/// The same for a row such as `Average`. Any number may be a statistic, so `Max,30` must also
/// differ from its neighbors, or be next to another labeled row.
fn may_be_statistic_of(row: &Record<'_>, side: &[&Record<'_>]) -> bool {
    let Some((column, _)) = find_label(row) else { return false };
    let mut cells =
        row.filled().filter(|(idx, cell)| *idx != column && !is_vacant(cell)).peekable();
    if cells.peek().is_none() || !cells.all(|(idx, cell)| idx > column && is_amount(cell)) {
        return false;
    }
    let group = add_up(side);
    side.first().is_none_or(|next| find_label(next).is_some())
        || group.has_gap(&row.values)
        || group.is_typed(column)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_neighbors_of_a_row_rule_out_a_total_also_across_buffers() {
        let rows = "East,shop,50\n".repeat(2 * NEIGHBOR_COUNT);
        for (row, expected) in [
            ("East,Total Wine,70", false),
            ("West,Total Recall,9000", false),
            ("East,Total,70", false),
            ("East,Total,9000", true),
            ("East,Subtotal,70", true),
            ("Total,,70", true),
            ("Max,shop,70", false),
            ("Average,,50", true),
        ] {
            let mut watch = LabelWatch::new(&Dialect::default(), 3, &Shape::default());
            let found = [rows.clone(), format!("{row}\n{rows}")]
                .map(|text| watch.find(text.as_bytes(), 0..text.len()).is_some());
            assert_eq!(found, [false, expected], "{row}");
        }
    }
}
