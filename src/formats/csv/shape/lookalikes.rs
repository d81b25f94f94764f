//! Rows that look like totals or spacing in a small file, but that the other files of a dataset can
//! show to be data. Inspection records them, and the dataset may then restore them.

use serde::{Deserialize, Serialize};
use swath_common::notes::{NoteTag, RowsNote};

use super::Excerpt;
use super::columns::{has_gap, is_typed};
use super::footer::{Ending, Footer};
use super::sums::{count_significant_digits, is_amount};
use super::total_rows::{Total, find_total};
use super::totals::find_label;
use crate::csv::sniff::sample::Record;
use crate::csv::table_words::{Label, is_sentence};
use crate::{FileLayout, FormatDetails};

/// A file records at most this many labels of each kind.
const LABELS_MAX: usize = 8;

/// What a file says about rows that only a word, a sum or their emptiness sets apart.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Lookalikes {
    /// The labels of rows between others that are no sums.
    pub data_labels: Vec<String>,
    /// If all totals and doubtful rows have the form of data: their labels, each with the number of
    /// digits of its row if that has a sum.
    pub total_labels: Vec<(String, usize)>,
    /// Whether the file is a bare table with a rule for empty rows, or with such rows.
    pub may_have_null_rows: bool,
    /// Whether nothing but empty rows sets the footer or the doubtful last lines apart.
    has_empty_ending: bool,
}

impl Lookalikes {
    /// For a file whose sample has only data rows.
    pub(super) fn for_sibling(&self) -> Self {
        Lookalikes { may_have_null_rows: self.may_have_null_rows, ..Lookalikes::default() }
    }

    /// Examines all rows of a file, including its totals and its footer.
    pub(super) fn find(
        rows: &[&Record<'_>],
        totals: &[Total],
        ending: &Ending,
        excerpt: &Excerpt<'_>,
    ) -> Self {
        let end = ending.doubtful.map(|it| it.start).or(ending.footer).unwrap_or(usize::MAX);
        let is_sum =
            |row: &Record<'_>| find_total(totals, excerpt.offset + row.start as u64).is_some();
        let (suspects, data): (Vec<&Record<'_>>, Vec<&Record<'_>>) =
            rows.iter().copied().partition(|row| row.start >= end || is_sum(row));
        let describe = |row: &&Record<'_>| {
            let (column, label) = find_label(row)?;
            let amounts = row.filled().filter(|(_, cell)| is_sum(row) && is_amount(cell));
            let digit_count = amounts.map(|(_, cell)| count_significant_digits(cell)).max();
            (label != Label::Explicit && !has_gap(row, &data) && !is_typed(&data, column))
                .then(|| (row.cell(column).to_string(), digit_count.unwrap_or(0)))
        };
        let mut data_labels: Vec<String> = (data.iter().rev().skip(1))
            .filter_map(|row| Some(row.cell(find_label(row)?.0).to_string()))
            .take(LABELS_MAX)
            .collect();
        data_labels.sort();
        data_labels.dedup();
        let total_labels: Option<Vec<_>> = if suspects.len() > LABELS_MAX {
            None
        } else {
            suspects.iter().map(describe).collect()
        };
        let is_sparse_data = |row: &Record<'_>| {
            ending.footer.is_none()
                && !is_sum(row)
                && find_label(row).is_none()
                && row.filled().all(|(idx, cell)| !is_sentence(cell) && !is_typed(&data, idx))
        };
        let has_empty_ending = !suspects.is_empty()
            && suspects.iter().all(|row| row.is_empty() || is_sparse_data(row));
        Lookalikes {
            data_labels,
            total_labels: total_labels.unwrap_or_default(),
            may_have_null_rows: false,
            has_empty_ending,
        }
    }
}

impl FileLayout {
    /// Reads the rows of [`Lookalikes::total_labels`] as data, without a note.
    pub fn restore_labeled_rows(&mut self) {
        let FormatDetails::Csv(csv) = &mut self.details else { return };
        csv.shape.filter.subtotals.clear();
        csv.shape.footer = Footer::None;
        self.remove_notes([RowsNote::KeptTotal, RowsNote::SkippedFooter, RowsNote::KeptFooter]);
    }

    /// Reads the rows in which every field is empty as data, without a note.
    pub fn restore_empty_rows(&mut self) {
        let has_note = |kind| self.notes.iter().any(|it| it.tag == Some(NoteTag::Rows(kind)));
        let has_totals = has_note(RowsNote::KeptTotal);
        let has_doubtful_footer = has_note(RowsNote::KeptFooter);
        let FormatDetails::Csv(csv) = &mut self.details else { return };
        // A file with totals or remarks is a report, whose empty rows are spacing.
        let has_footer = has_doubtful_footer || csv.shape.footer.offset().is_some();
        let has_remarks = has_footer && !csv.shape.lookalikes.has_empty_ending;
        if has_remarks || has_totals || !csv.shape.filter.subtotals.is_empty() {
            return;
        }
        csv.shape.keeps_empty_rows = true;
        if csv.shape.lookalikes.has_empty_ending {
            csv.shape.footer = Footer::None;
        }
        self.remove_notes([RowsNote::KeptEmpty, RowsNote::SkippedFooter, RowsNote::KeptFooter]);
    }

    fn remove_notes<const N: usize>(&mut self, kinds: [RowsNote; N]) {
        self.notes.retain(|it| !matches!(&it.tag, Some(NoteTag::Rows(own)) if kinds.contains(own)));
    }
}
