//! Other tables on a sheet, below, beside or above the one that is read.
//!
//! Data can look like the header of another table, so no row is skipped. A note gives the range of
//! each table instead.

use std::ops::Range;

use swath_common::notes::{FileNote, Hint, NoteKind};

use super::SheetLayout;
use super::cells::{Cell, Kind};
use super::range::CellRange;
use super::sheet::{Sheet, without_remarks};
use crate::text::type_inference::ValueKind;

/// A note names at most this many ranges.
const RANGES_SHOWN_MAX: usize = 12;

/// A note if the data `rows` seem to hold several tables, of which the first starts in row `top`.
pub(super) fn report(
    sheet: &Sheet,
    layout: &SheetLayout,
    rows: &[&[Cell]],
    top: u32,
) -> Option<FileNote> {
    let (mut tables, mut effect) = (split_by_rows(sheet, layout, rows, top), "rows");
    if tables.len() < 2 {
        (tables, effect) = (split_by_columns(sheet, layout, rows), "columns");
    }
    let second = tables.get(1)?;
    let more =
        tables.get(RANGES_SHOWN_MAX).map(|next| format!("; more tables follow from {next} on"));
    let more = more.unwrap_or_default();
    let note = sheet.range_note(&format!(
        "seems to have another table in {second}, which was read as {effect} of the first{more}"
    ));
    let shown = tables.iter().take(RANGES_SHOWN_MAX).enumerate();
    Some(shown.fold(note, |note, (idx, range)| {
        with_range_hint(note, sheet, format!("to read table {}", idx + 1), range)
    }))
}

fn with_range_hint(
    mut note: FileNote,
    sheet: &Sheet,
    purpose: String,
    range: &CellRange,
) -> FileNote {
    let (options, sheet) = (Some(format!("range => '{range}'")), Some(sheet.name.clone()));
    note.hints.push(Hint { purpose, options, filter: None, sheet });
    note
}

/// A note if a table was taken for the title of a wider one, whose data starts in row `data_start`.
pub(super) fn report_skipped(sheet: &Sheet, data_start: u32) -> Option<FileNote> {
    let rows: Vec<&[Cell]> =
        sheet.rows().take_while(|row| row[0].position.0 < data_start).collect();
    let is_table = |window: &[&[Cell]]| {
        let is_value = |cell: &Cell| sheet.value_kind(cell) == ValueKind::Typed;
        window[0].len() > 1
            && window[0].iter().all(|cell| sheet.is_name(cell))
            && window[1..].iter().all(|row| row.iter().any(is_value))
    };
    let mut blocks = rows.chunk_by(|a, b| a[0].position.0 + 1 == b[0].position.0);
    // The last block ends with the header.
    blocks.next_back();
    let block = blocks.find(|block| block.windows(3).any(is_table))?;
    let range = CellRange::around(block.iter().copied().flatten().map(|cell| cell.position))?;
    let message = format!("seems to have another table in {range}, which was skipped as a title");
    Some(with_range_hint(
        sheet.note(NoteKind::Layout, &message),
        sheet,
        "to read it".into(),
        &range,
    ))
}

/// The ranges of tables that are below each other. Each later one starts with a row of names
/// after an empty row, and perhaps a title.
fn split_by_rows(
    sheet: &Sheet,
    layout: &SheetLayout,
    rows: &[&[Cell]],
    top: u32,
) -> Vec<CellRange> {
    let number = |idx: usize| rows[idx][0].position.0;
    let follows_gap = |idx: &usize| number(*idx) > number(*idx - 1) + 1;
    let has_one_gap = (1..rows.len()).filter(follows_gap).count() == 1;
    // Rows with one cell are titles and remarks.
    let wide: Vec<usize> = (0..rows.len()).filter(|idx| rows[*idx].len() > 1).collect();
    let (mut tables, mut start) = (Vec::new(), top);
    let bounds = |first, last| {
        CellRange::around(sheet.cells_in_rows(first, last).iter().map(|cell| cell.position))
    };
    for window in wide.windows(3) {
        let (above, idx, below) = (window[0], window[1], window[2]);
        let Some(gap) = (above + 1..=idx).find(follows_gap) else { continue };
        // A repeated header has been skipped, and starts another table only with a title.
        let is_new = is_data_row(layout, number(idx)) || idx > above + 1;
        let is_far = has_one_gap || number(gap) > number(gap - 1) + 2;
        if is_new && is_header(sheet, rows[idx], [rows[above], rows[below]], is_far) {
            tables.extend(bounds(start, number(gap - 1)));
            start = number(idx);
        }
    }
    let rest = without_remarks(&rows[rows.partition_point(|row| row[0].position.0 < start)..]);
    tables.extend(rest.last().and_then(|last| bounds(start, last[0].position.0)));
    tables
}

fn is_data_row(layout: &SheetLayout, row: u32) -> bool {
    let run = layout.rows.get(layout.rows.partition_point(|run| run.end <= row));
    run.is_some_and(|run| run.contains(&row))
}

/// Whether a row has only names or a series of years, unlike the rows above and below it. Between
/// other rows of strings, it must be `is_far` from them.
fn is_header(sheet: &Sheet, row: &[Cell], neighbors: [&[Cell]; 2], is_far: bool) -> bool {
    let is_name = |cell: &Cell| sheet.is_name(cell);
    let year = |cell: &Cell| sheet.year(cell);
    let years: Vec<u32> = row.iter().filter_map(year).collect();
    let is_series = years.len() > 1 && years.windows(2).all(|pair| pair[0].abs_diff(pair[1]) == 1);
    if !row.iter().all(|cell| is_name(cell) || is_series && year(cell).is_some()) {
        return false;
    }
    let shares_column =
        |cell: &Cell| row.binary_search_by_key(&cell.position.1, |it| it.position.1).is_ok();
    let others = || neighbors.into_iter().flatten();
    let is_value = |cell: &Cell| {
        sheet.value_kind(cell) == ValueKind::Typed && !(is_series && year(cell).is_some())
    };
    others().any(|cell| is_value(cell) && shares_column(cell))
        && (!is_series || others().all(|cell| year(cell).is_none()))
        || is_far && others().all(is_name)
}

/// The ranges of tables that are beside each other, separated by empty columns. Reading them as
/// one adds rows of NULLs to the shorter, so tables of the same length are not reported.
fn split_by_columns(sheet: &Sheet, layout: &SheetLayout, rows: &[&[Cell]]) -> Vec<CellRange> {
    let mut is_used = vec![false; layout.columns.len()];
    for cell in rows.iter().copied().flatten() {
        if let Some(is_used) = is_used.get_mut((cell.position.1 - layout.columns.start) as usize) {
            *is_used = true;
        }
    }
    let (mut blocks, mut start) = (Vec::<Range<u32>>::new(), layout.columns.start);
    for run in is_used.chunk_by(|a, b| a == b) {
        let end = start + run.len() as u32;
        blocks.extend((run[0] && run.len() > 1).then_some(start..end));
        start = end;
    }
    if blocks.len() < 2 {
        return Vec::new();
    }
    // Blocks that start with a number are groups of columns, which statistical tables set apart.
    let has_key = |block: &Range<u32>| {
        let first = rows.first().and_then(|row| cells_in_columns(row, block).first());
        first.is_some_and(|cell| cell.kind == Kind::Date || sheet.is_name(cell))
    };
    let last_row =
        |block: &Range<u32>| rows.iter().rposition(|row| cells_in_columns(row, block).len() > 1);
    if !has_key(&blocks[1]) || last_row(&blocks[0]) == last_row(&blocks[1]) {
        return Vec::new();
    }
    let bounds = |block: &Range<u32>| {
        let cells = sheet.rows().flat_map(|row| cells_in_columns(row, block));
        CellRange::around(cells.map(|cell| cell.position))
    };
    blocks.iter().take(RANGES_SHOWN_MAX).filter_map(bounds).collect()
}

fn cells_in_columns<'a>(row: &'a [Cell], columns: &Range<u32>) -> &'a [Cell] {
    let rest = &row[row.partition_point(|cell| cell.position.1 < columns.start)..];
    &rest[..rest.partition_point(|cell| cell.position.1 < columns.end)]
}
