//! Merged cells: a sheet shows one value across a range, but stores it only in the first cell.
//!
//! A label fills each of its rows, and an amount counts once. Only data rows are affected, so
//! titles and headers are detected alike with and without `fill_merged`.

use std::collections::BTreeMap;
use std::ops::Range;

use swath_common::error::Suits;
use swath_common::notes::{Doubt, Doubted, FileNote, NoteKind};
use swath_common::units::quote_literal;

use super::cells::{Cell, TooLarge};
use super::merged_role::{Role, find_role};
use super::range::{CellRange, Position};
use super::sheet::{Sheet, find_cell};
use super::{MergedFill, SheetLayout};

/// The limit for the data cells that the merged ranges of a sheet cover.
///
/// Limit (Reading): Merged cells of one sheet that `fill_merged` fills
const COVERED_CELLS_MAX: usize = 1 << 25;

/// Chooses the columns to fill, records them in the layout and fills them. Reports the others.
pub(super) fn resolve(
    sheet: &mut Sheet,
    layout: &mut SheetLayout,
    names: &[String],
    notes: &mut Vec<FileNote>,
) -> Result<(), TooLarge> {
    if sheet.merged.is_empty() {
        return Ok(());
    }
    let mut filled = Vec::new();
    let mut unclear = BTreeMap::new();
    match &layout.options.fill_merged {
        MergedFill::All => filled.extend(layout.columns.clone()),
        MergedFill::Columns(listed) => {
            let is_listed = |column: &u32| {
                let name = name_of(layout, names, *column).to_lowercase();
                listed.iter().any(|it| it.to_lowercase() == name)
            };
            filled.extend(layout.columns.clone().filter(is_listed));
        }
        MergedFill::Labels => {
            for (column, ranges) in find_ranges_across_rows(sheet, layout) {
                let values: Vec<Cell> = ranges.iter().map(|(_, origin)| *origin).collect();
                match find_role(sheet, layout, column, name_of(layout, names, column), &values) {
                    Role::Label => filled.push(column),
                    Role::Amount => {}
                    Role::Unclear => _ = unclear.insert(column, ranges[0].0),
                }
            }
        }
    }
    layout.filled_columns = filled;
    fill(sheet, layout)?;
    for (column, range) in &unclear {
        notes.push(report_unclear(sheet, layout, names, *column, *range));
    }
    notes.extend(report_unfilled(sheet, layout, names, &unclear));
    Ok(())
}

/// Gives the value of each merged range to its empty cells in the columns that the layout fills.
pub(super) fn fill(sheet: &mut Sheet, layout: &SheetLayout) -> Result<(), TooLarge> {
    if layout.filled_columns.is_empty() {
        return Ok(());
    }
    let fills_all = layout.options.fill_merged == MergedFill::All;
    let mut added = Vec::new();
    for (count, (range, origin, position)) in covered_cells(sheet, layout).enumerate() {
        if count == COVERED_CELLS_MAX {
            return Err(TooLarge);
        }
        let is_filled = layout.filled_columns.binary_search(&position.1).is_ok();
        if fills_all || is_filled && is_below_value(layout, range, position) {
            let mut copy = origin;
            copy.position = position;
            added.push(copy);
        }
    }
    // The sort is stable, so a cell that has a value of its own keeps it.
    sheet.cells.append(&mut added);
    sheet.cells.sort_by_key(|cell| cell.position);
    sheet.cells.dedup_by_key(|cell| cell.position);
    Ok(())
}

/// Totals are found before any cell is filled. A filter on a filled column must not seem to remove
/// a total because its field was empty.
pub(super) fn forget_filled_fields(layout: &SheetLayout, names: &[String], notes: &mut [FileNote]) {
    let is_filled = |name: &str| {
        let mut filled = layout.filled_columns.iter();
        filled.any(|column| name_of(layout, names, *column).eq_ignore_ascii_case(name))
    };
    for doubt in notes.iter_mut().filter_map(|note| note.doubt.as_mut()) {
        let Doubted::Totals(rows) = &mut doubt.doubted else { continue };
        for row in rows {
            row.fields.retain(|(name, text)| text.is_some() || !is_filled(name));
        }
    }
}

fn name_of<'a>(layout: &SheetLayout, names: &'a [String], column: u32) -> &'a str {
    &names[(column - layout.columns.start) as usize]
}

/// For each column, the ranges that leave cells below their value empty.
fn find_ranges_across_rows(
    sheet: &Sheet,
    layout: &SheetLayout,
) -> BTreeMap<u32, Vec<(CellRange, Cell)>> {
    let mut columns = BTreeMap::<u32, Vec<(CellRange, Cell)>>::new();
    for (range, origin, position) in covered_cells(sheet, layout).take(COVERED_CELLS_MAX) {
        if is_below_value(layout, range, position) && find_cell(&sheet.cells, position).is_none() {
            let ranges = columns.entry(position.1).or_default();
            if ranges.last().is_none_or(|(last, _)| *last != range) {
                ranges.push((range, origin));
            }
        }
    }
    columns
}

/// Whether a cell is in the first column of a range that starts with a value, not with a title or
/// the name of a column. The value may lie above the cells that `range` selects.
fn is_below_value(layout: &SheetLayout, range: CellRange, position: Position) -> bool {
    let first = range.first();
    let is_selected = layout.options.range.is_none_or(|selected| selected.contains(first));
    let is_above_data = layout.rows.first().is_some_and(|run| first.0 < run.start);
    position.1 == first.1 && !(is_selected && is_above_data)
}

/// A doubt about a column whose first merged number is in `range`. Both readings keep the labels of
/// the other columns.
fn report_unclear(
    sheet: &Sheet,
    layout: &SheetLayout,
    names: &[String],
    column: u32,
    range: CellRange,
) -> FileNote {
    let format_list = |columns: &[u32]| {
        let quoted = columns.iter().map(|column| quote_literal(name_of(layout, names, *column)));
        format!("[{}]", Vec::from_iter(quoted).join(", "))
    };
    let labels = layout.filled_columns.as_slice();
    let repeated = format_list(&[labels, &[column]].concat());
    let once = if labels.is_empty() { "false".to_string() } else { format_list(labels) };
    let doubt = Doubt::new(Doubted::Contents)
        .at_line(u64::from(range.first().0) + 1)
        .with_options(
            "if it holds for each row",
            &[("fill_merged", repeated.as_str())],
            Suits::OneFile,
        )
        .with_options("if it counts once", &[("fill_merged", once.as_str())], Suits::OneFile);
    let name = name_of(layout, names, column);
    let message = format!(
        "has a number in `{name}` that is merged across rows (first {range}), and may be a label \
         or an amount"
    );
    sheet.doubt(NoteKind::Layout, doubt, &message).about([name])
}

/// A remark on the columns in which merged cells stay NULL, other than the `unclear` ones.
fn report_unfilled(
    sheet: &Sheet,
    layout: &SheetLayout,
    names: &[String],
    unclear: &BTreeMap<u32, CellRange>,
) -> Option<FileNote> {
    let mut first = None;
    let mut is_affected = vec![false; names.len()];
    for (range, _, position) in covered_cells(sheet, layout).take(COVERED_CELLS_MAX) {
        if !unclear.contains_key(&position.1) && find_cell(&sheet.cells, position).is_none() {
            first = first.or(Some(range));
            is_affected[(position.1 - layout.columns.start) as usize] = true;
        }
    }
    let range = first?;
    let across = if range.first().0 < range.last().0 { "rows" } else { "columns" };
    let message = format!(
        "has cells merged across {across} (first {range}), whose value is read once; to repeat \
         it: fill_merged => true"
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
