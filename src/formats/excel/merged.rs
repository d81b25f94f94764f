//! Merged cells: a sheet shows one value across a range, but stores it only in the first cell.
//!
//! Only data rows are affected, so titles and headers are detected alike with and without
//! `fill_merged`.

use std::ops::Range;

use swath_common::notes::{FileNote, NoteKind};

use super::SheetLayout;
use super::cells::{Cell, TooLarge};
use super::range::{CellRange, Position};
use super::sheet::{Sheet, find_cell};

/// The limit for the data cells that the merged ranges of a sheet cover.
///
/// Limit (Reading): Merged cells of one sheet that `fill_merged` fills
const COVERED_CELLS_MAX: usize = 1 << 25;

/// Gives the value of each merged range to its empty cells.
pub(super) fn fill(sheet: &mut Sheet, layout: &SheetLayout) -> Result<(), TooLarge> {
    let mut added = Vec::new();
    for (count, (_, origin, position)) in covered_cells(sheet, layout).enumerate() {
        if count == COVERED_CELLS_MAX {
            return Err(TooLarge);
        }
        let mut copy = origin;
        copy.position = position;
        added.push(copy);
    }
    // The sort is stable, so a cell that has a value of its own keeps it.
    sheet.cells.append(&mut added);
    sheet.cells.sort_by_key(|cell| cell.position);
    sheet.cells.dedup_by_key(|cell| cell.position);
    Ok(())
}

/// A note for the columns in which merged cells are read as NULL.
pub(super) fn report(sheet: &Sheet, layout: &SheetLayout, names: &[String]) -> Option<FileNote> {
    let (mut first, mut is_affected) = (None, vec![false; names.len()]);
    for (range, _, position) in covered_cells(sheet, layout).take(COVERED_CELLS_MAX) {
        if find_cell(&sheet.cells, position).is_none() {
            first = first.or(Some(range));
            is_affected[(position.1 - layout.columns.start) as usize] = true;
        }
    }
    let range = first?;
    let across = if range.first().0 < range.last().0 { "rows" } else { "columns" };
    let message = format!(
        "has cells merged across {across} (first {range}); only the first cell of each has the \
         value, and the others are NULL; to give it to all: fill_merged => true"
    );
    let columns = names.iter().zip(is_affected).filter(|(_, is_affected)| *is_affected);
    Some(sheet.note(NoteKind::Layout, &message).about(columns.map(|(name, _)| name.as_str())))
}

/// Each data cell within a merged range, with that range and its first cell.
fn covered_cells<'a>(
    sheet: &'a Sheet,
    layout: &'a SheetLayout,
) -> impl Iterator<Item = (CellRange, Cell, Position)> + 'a {
    let merged =
        sheet.merged.iter().copied().filter(move |(range, _)| !is_heading(sheet, layout, range));
    merged.flat_map(move |(range, origin)| {
        let (first, last) = (range.first(), range.last());
        let columns = clip(&layout.columns, first.1, last.1);
        let runs = &layout.rows[layout.rows.partition_point(|run| run.end <= first.0)..];
        let runs = runs.iter().take_while(move |run| run.start <= last.0);
        let rows = runs.flat_map(move |run| clip(run, first.0, last.0));
        rows.flat_map(move |row| columns.clone().map(move |column| (range, origin, (row, column))))
    })
}

/// Whether a range is all that its row holds, like the heading of a section. It is not a value of
/// the columns that it spans.
fn is_heading(sheet: &Sheet, layout: &SheetLayout, range: &CellRange) -> bool {
    let (first, last) = (range.first(), range.last());
    first.1 < last.1
        && layout.columns.len() > 1
        && matches!(sheet.cells_in_rows(first.0, last.0), [only] if only.position == first)
}

fn clip(range: &Range<u32>, first: u32, last: u32) -> Range<u32> {
    range.start.max(first)..range.end.min(last.saturating_add(1))
}
