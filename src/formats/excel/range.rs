//! Cell references in A1 notation, and the `range` option.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The row and the column of a cell, counted from 0.
pub(super) type Position = (u32, u32);

/// A rectangle of cells. Rows and columns count from 0, and both ends are included.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct CellRange {
    rows: (u32, u32),
    columns: (u32, u32),
}

impl CellRange {
    /// Parses `B3:F100`. A missing row, column or end is unbounded: `B:F`, `3:100`, `B3:F`, `B3`.
    pub fn parse(text: &str) -> Option<Self> {
        let (first, last) = match text.split_once(':') {
            Some((first, last)) => (parse_cell(first)?, parse_cell(last)?),
            None => (parse_cell(text)?, (None, None)),
        };
        let rows = (first.0.unwrap_or(0), last.0.unwrap_or(u32::MAX));
        let columns = (first.1.unwrap_or(0), last.1.unwrap_or(u32::MAX));
        (rows.0 <= rows.1 && columns.0 <= columns.1).then_some(CellRange { rows, columns })
    }

    pub(super) fn first(&self) -> Position {
        (self.rows.0, self.columns.0)
    }

    pub(super) fn last(&self) -> Position {
        (self.rows.1, self.columns.1)
    }
}

#[cfg(feature = "excel")]
impl CellRange {
    pub(super) fn new(first: Position, last: Position) -> Self {
        CellRange { rows: (first.0, last.0), columns: (first.1, last.1) }
    }

    /// The smallest range that contains all positions.
    pub(super) fn around(positions: impl Iterator<Item = Position>) -> Option<Self> {
        positions.map(|position| CellRange::new(position, position)).reduce(|a, b| CellRange {
            rows: (a.rows.0.min(b.rows.0), a.rows.1.max(b.rows.1)),
            columns: (a.columns.0.min(b.columns.0), a.columns.1.max(b.columns.1)),
        })
    }

    pub(super) fn contains(&self, (row, column): Position) -> bool {
        (self.rows.0..=self.rows.1).contains(&row)
            && (self.columns.0..=self.columns.1).contains(&column)
    }
}

/// The notation that [`CellRange::parse`] reads.
impl fmt::Display for CellRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let first = cell_name(self.first());
        match self.last() {
            (u32::MAX, u32::MAX) => f.write_str(&first),
            (u32::MAX, column) => write!(f, "{first}:{}", column_name(column)),
            (row, u32::MAX) => write!(f, "{first}:{}", row + 1),
            last => write!(f, "{first}:{}", cell_name(last)),
        }
    }
}

/// The row and column of a reference such as `$B$3`, which must have at least one of them.
fn parse_cell(text: &str) -> Option<(Option<u32>, Option<u32>)> {
    let text = text.trim().replace('$', "").to_ascii_uppercase();
    let digits = text.trim_start_matches(|c: char| c.is_ascii_uppercase());
    let letters = &text[..text.len() - digits.len()];
    if text.is_empty() || letters.len() > 3 {
        return None;
    }
    let column = letters.bytes().fold(0, |sum, letter| sum * 26 + u32::from(letter - b'A') + 1);
    let row = match digits {
        "" => None,
        digits => Some(digits.parse::<u32>().ok()?.checked_sub(1)?),
    };
    Some((row, column.checked_sub(1)))
}

/// The name of a cell, such as `AB12`.
pub(super) fn cell_name((row, column): Position) -> String {
    format!("{}{}", column_name(column), u64::from(row) + 1)
}

fn column_name(column: u32) -> String {
    let mut name = String::new();
    let mut rest = u64::from(column) + 1;
    while rest > 0 {
        name.insert(0, char::from(b'A' + ((rest - 1) % 26) as u8));
        rest = (rest - 1) / 26;
    }
    name
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_may_be_open() {
        let parse = |text| CellRange::parse(text).map(|range| (range.rows, range.columns));
        assert_eq!(parse("$b$3:AA10"), Some(((2, 9), (1, 26))));
        assert_eq!(parse("B:C"), Some(((0, u32::MAX), (1, 2))));
        assert_eq!(parse("3:5"), Some(((2, 4), (0, u32::MAX))));
        assert_eq!(parse("B3"), Some(((2, u32::MAX), (1, u32::MAX))));
        for invalid in ["", "A0:B2", "C1:A1", "Sheet1!A1", "A1:", "A1B"] {
            assert_eq!(parse(invalid), None, "{invalid}");
        }
    }

    #[test]
    fn a_displayed_range_selects_the_same_cells() {
        for text in ["B3:AA10", "B:C", "3:5", "B3"] {
            let range = CellRange::parse(text).expect("a range");
            assert_eq!(CellRange::parse(&range.to_string()), Some(range), "{text}");
        }
    }

    #[test]
    fn cells_are_named_as_in_excel() {
        assert_eq!(
            [(0, 0), (11, 25), (2, 26), (0, 702)].map(cell_name),
            ["A1", "Z12", "AA3", "AAA1"]
        );
    }
}
