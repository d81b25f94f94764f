//! Finds the labels of totals in text that is not split into fields, much faster than a scan.
//!
//! Invariant: every cell that [`total_label`] accepts is found. A part of a quoted field may be too.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::csv::dialect::Dialect;
use crate::csv::simd::stems::Stems;
use crate::csv::table_words::total_label;

/// Each label contains one of these. A capital ASCII letter must start a word.
#[rustfmt::skip]
static LATIN_STEMS: Stems = Stems::new(b'@', &[
    &["tota"], &["Sum", "summe"], &["Soma", "Somme"], &["samt", "sszesen"], &["ebnis", "Yhteen"],
    &["azem", "lkem"], &["oplam"], &["I alt"],
]);
static OTHER_STEMS: Stems =
    Stems::new(0x7f, &[&["тог"], &["ТОГ"], &["сего"], &["СЕГО"], &["計"], &["计"], &["계"]]);
#[rustfmt::skip]
static STATISTIC_STEMS: Stems = Stems::new(b'@', &[
    &["Average", "Avg"], &["Mean", "Moyenne"], &["Min", "Mittelwert"], &["Max"], &["Count"],
    &["Durchschnitt", "zahl"], &["Gemiddelde", "Promedio"], &["平均"],
]);

/// The label of a row that is skipped is in one of the first cells that have a value.
pub const LABEL_CELLS_MAX: usize = 3;
/// A label that this many rows of data have is a category.
const CATEGORY_ROWS_MIN: usize = 3;
const CATEGORIES_MAX: usize = 64;
pub(super) const COUNTED_LABELS_MAX: usize = 1024;

/// A value such as `Total Wine` that is frequent in the data, with the number of delimiters before
/// it in its line.
pub(crate) type Category = (usize, Vec<u8>);

/// Whether some bytes, in which strings need not be separated, may include the label of a total.
pub fn may_contain_label(bytes: &[u8]) -> bool {
    let mut is_found = false;
    search_stems(bytes, &mut |_, _| is_found = true);
    is_found
}

/// The floor of the Latin stems is the lowest, so text that rules them out has no others either.
fn search_stems(text: &[u8], visit: &mut dyn FnMut(usize, &str)) {
    if !LATIN_STEMS.may_occur(text) {
        return;
    }
    LATIN_STEMS.search(text, visit);
    STATISTIC_STEMS.search(text, visit);
    if !text.is_ascii() {
        OTHER_STEMS.search(text, visit);
    }
}

/// Finds the labels in the lines of one file, other than its categories.
pub(super) struct LabelFinder {
    /// The delimiter, the quote and the line ending.
    separators: [u8; 3],
    categories: Vec<Category>,
    data_counts: BTreeMap<Category, usize>,
}

impl LabelFinder {
    pub(super) fn new(dialect: &Dialect, categories: &[Category]) -> Self {
        let last_of_delimiter = dialect.delimiter_rest.last().copied();
        let quote = last_of_delimiter.or(dialect.quote).unwrap_or(dialect.newline);
        LabelFinder {
            separators: [dialect.delimiter.unwrap_or(b' '), quote, dialect.newline],
            categories: categories.to_vec(),
            data_counts: BTreeMap::new(),
        }
    }

    /// The cells that are labels, in ascending order. The text starts with a line.
    pub(super) fn find(&self, text: &[u8]) -> Vec<Range<usize>> {
        let [delimiter, quote, newline] = self.separators;
        let (mut cells, mut cell) = (Vec::new(), 0..0_usize);
        let mut visit = |at: usize, stem: &str| {
            let is_inside_word = stem.as_bytes()[0].is_ascii_uppercase()
                && text[..at].last().is_some_and(u8::is_ascii_alphabetic);
            if is_inside_word || cell.contains(&at) {
                return;
            }
            let before = memchr::memrchr3(delimiter, quote, newline, &text[..at]);
            let len = memchr::memchr3(delimiter, quote, newline, &text[at..]);
            cell = before.map_or(0, |it| it + 1)..len.map_or(text.len(), |it| at + it);
            if !self.is_category(text, &cell)
                && total_label(&String::from_utf8_lossy(text[cell.clone()].trim_ascii())).is_some()
            {
                cells.push(cell.clone());
            }
        };
        search_stems(text, &mut visit);
        cells.sort_by_key(|cell| cell.start);
        cells
    }

    pub(super) fn is_category(&self, text: &[u8], cell: &Range<usize>) -> bool {
        let mut equal = self.categories.iter().filter(|(_, it)| it[..] == text[cell.clone()]);
        equal.any(|(column, _)| *column == self.find_column(text, cell.start))
    }

    /// Counts a cell whose row is data.
    pub(super) fn add_data(&mut self, text: &[u8], cell: Range<usize>) {
        if self.data_counts.len() == COUNTED_LABELS_MAX {
            self.data_counts.clear();
        }
        let category = (self.find_column(text, cell.start), text[cell].to_vec());
        let count = self.data_counts.entry(category.clone()).or_default();
        *count += 1;
        if *count == CATEGORY_ROWS_MIN && self.categories.len() < CATEGORIES_MAX {
            self.categories.push(category);
        }
    }

    fn find_column(&self, text: &[u8], at: usize) -> usize {
        let [delimiter, _, newline] = self.separators;
        let line = text[..at].iter().rev().take_while(|byte| **byte != newline);
        line.filter(|byte| **byte == delimiter).count()
    }
}

/// The labels that are frequent in lines of data.
pub(super) fn find_categories(dialect: &Dialect, text: &[u8]) -> Vec<Category> {
    let mut finder = LabelFinder::new(dialect, &[]);
    for cell in finder.find(text) {
        finder.add_data(text, cell);
    }
    finder.categories
}

#[cfg(test)]
mod tests {
    use crate::csv::table_words::{EXPLICIT_LABELS, PLAIN_LABELS, STATISTIC_LABELS};

    use super::*;

    #[test]
    fn every_label_is_found() {
        let finder = LabelFinder::new(&Dialect::default(), &[]);
        for label in [PLAIN_LABELS, EXPLICIT_LABELS, STATISTIC_LABELS].concat() {
            for cell in [label.to_string(), label.to_ascii_uppercase(), format!("\"* {label}:\"")] {
                let text = format!("Consumer,Totally\n7,{cell}\r\n");
                let found = finder.find(text.as_bytes());
                assert_eq!(found.len(), 1, "{cell}");
            }
        }
    }

    #[test]
    fn a_category_is_no_label_in_its_own_column() {
        let text = b"a,Total,1\nb,Total,2\nc,Total,4\nTotal,,7\n";
        let categories = find_categories(&Dialect::default(), text);
        let found = LabelFinder::new(&Dialect::default(), &categories).find(text);
        assert_eq!(Vec::from_iter(found.iter().map(|cell| cell.start)), [30]);
    }
}
