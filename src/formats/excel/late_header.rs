//! Headers of many rows, as statistical tables have them, which were read as data.
//!
//! The types of the cells show where the values start. No row is skipped; a note gives the range
//! that starts with the last row of names.

use super::SheetLayout;
use super::cells::{Cell, Kind};
use super::range::CellRange;
use super::sheet::{Sheet, without_remarks};
use crate::common::notes::FileNote;

/// A header is looked for in this many rows.
const HEADER_ROWS_MAX: usize = 30;

/// If the first of the data `rows` seem to belong to the header: their number, and a note.
pub(super) fn find(
    sheet: &Sheet,
    layout: &SheetLayout,
    rows: &[&[Cell]],
) -> Option<(usize, FileNote)> {
    let index = |cell: &Cell| (cell.position.1 - layout.columns.start) as usize;
    // How many more typed cells than names each column has.
    let mut balances = vec![0_i64; layout.columns.len()];
    for cell in rows.iter().copied().flatten() {
        if let Some(balance) = balances.get_mut(index(cell)) {
            *balance += i64::from(cell.kind != Kind::Text) - i64::from(sheet.is_name(cell));
        }
    }
    let typed_count = balances.iter().filter(|balance| **balance > 0).count();
    let is_in_typed = |cell: &&Cell| balances.get(index(cell)).is_some_and(|it| *it > 0);
    // The names and the typed cells that a row has in typed columns.
    let count = |row: &[Cell]| {
        let cells = row.iter().filter(is_in_typed);
        let name_count = cells.clone().filter(|cell| sheet.is_name(cell)).count();
        let values = cells.filter(|cell| cell.kind != Kind::Text);
        let value_count = values.clone().count();
        // A row of nothing but years names their columns.
        match value_count > 1 && values.clone().all(|cell| sheet.year(cell).is_some()) {
            true => (name_count + value_count, 0),
            false => (name_count, value_count),
        }
    };
    let is_most = |count: usize| count * 2 >= typed_count.max(1);
    let counts: Vec<(usize, usize)> =
        rows.iter().take(HEADER_ROWS_MAX).map(|row| count(row)).collect();
    let start = counts.iter().position(|&(names, values)| names == 0 && is_most(values))?;
    // The sniffer reports a single row of names itself.
    let last = counts[..start].iter().rposition(|&(names, values)| values == 0 && is_most(names));
    let last = last.filter(|last| *last > 0)?;
    // Years alone may be values.
    rows[..=last].iter().copied().flatten().filter(is_in_typed).find(|cell| sheet.is_name(cell))?;
    // Remarks are set apart from the last values by an empty row.
    let mut end = rows.iter().rposition(|row| count(row).1 > 0)? + 1;
    while rows.get(end).is_some_and(|row| row[0].position.0 == rows[end - 1][0].position.0 + 1) {
        end += 1;
    }
    let table = without_remarks(&rows[last..end]);
    let range = CellRange::around(table.iter().copied().flatten().map(|cell| cell.position))?;
    let message = format!(
        "has names above numbers or dates in row {}, but that row and those before it were read \
         as data; to use it as the header: range => '{range}', header => true",
        range.first().0 + 1
    );
    Some((last + 1, sheet.range_note(&message)))
}
