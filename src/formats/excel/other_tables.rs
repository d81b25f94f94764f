//! Other tables on a sheet, below, beside or above the one that is read.
//!
//! Data can look like the header of another table, so no row is skipped. The rows of the sheet are
//! in doubt instead, and the range of each table settles that.

use std::collections::HashSet;
use std::ops::Range;

use swath_common::error::Suits;
use swath_common::notes::{Doubt, Doubted, FileNote, NoteKind, NoteTag};
use swath_common::units::quote_literal;

use super::SheetLayout;
use super::cells::{Cell, Kind};
use super::range::CellRange;
use super::sheet::{Sheet, find_cell, without_remarks};
use crate::text::type_inference::ValueKind;

/// A doubt names at most this many ranges.
const RANGES_SHOWN_MAX: usize = 12;

/// A doubt if the sheet has several tables. The rows above the header count only if they were
/// skipped as titles, and not at the user's request.
pub(super) fn report(
    sheet: &Sheet,
    layout: &SheetLayout,
    names: &[String],
    later_header: Option<u32>,
    has_detected_titles: bool,
) -> Option<FileNote> {
    let (first, last) = layout.rows.first().zip(layout.rows.last())?;
    let all_rows = split_into_rows(sheet.cells_in_rows(first.start, last.end - 1));
    let (rows, mut top) = skip_to_header(&all_rows, later_header);
    let mut tables = Vec::new();
    if has_detected_titles && let Some((skipped, start)) = find_skipped(sheet, first.start) {
        tables = skipped;
        top = top.max(start);
    }
    let has_skipped = !tables.is_empty();
    // The end of a given range says where the table ends.
    let end = layout.options.range.map_or((u32::MAX, u32::MAX), |range| range.last());
    let mut read = Vec::new();
    if end.0 == u32::MAX {
        read = split_by_rows(sheet, layout, names, rows, top);
    }
    if read.len() < 2 && end.1 == u32::MAX {
        read = split_by_columns(sheet, layout, rows, top);
    }
    if read.len() >= 2 {
        tables.append(&mut read);
    } else if has_skipped {
        tables.extend(find_bounds(sheet, top, u32::MAX));
    }
    let [one, other, ..] = tables[..] else { return None };
    let mut doubt = Doubt::new(Doubted::Contents).at_line(u64::from(other.first().0) + 1);
    for (idx, range) in tables.iter().take(RANGES_SHOWN_MAX).enumerate() {
        doubt = with_range(doubt, sheet, layout, &format!("to read table {}", idx + 1), *range);
    }
    if !has_skipped && let Some(all) = find_bounds(sheet, 0, u32::MAX) {
        doubt = with_range(doubt, sheet, layout, "if they are one table", all);
    }
    let mut message = format!("has one table in {one} and another in {other}");
    if let Some(next) = tables.get(RANGES_SHOWN_MAX) {
        message += &format!("; more tables follow from {next} on");
    }
    // The header of a table makes the columns above it VARCHAR, so type errors show this note.
    Some(FileNote {
        tag: Some(NoteTag::OtherRange),
        ..sheet.doubt(NoteKind::Layout, doubt, &message)
    })
}

fn with_range(
    doubt: Doubt,
    sheet: &Sheet,
    layout: &SheetLayout,
    purpose: &str,
    range: CellRange,
) -> Doubt {
    let name = quote_literal(&sheet.name);
    let range = format!("'{range}'");
    let mut options = vec![("range", range.as_str())];
    // A range applies to all sheets that are read.
    if !layout.options.more_sheets.is_empty() {
        options.insert(0, ("sheet", name.as_str()));
    }
    doubt.with_options(purpose, &options, Suits::OneFile)
}

fn split_into_rows(cells: &[Cell]) -> Vec<&[Cell]> {
    cells.chunk_by(|a, b| a.position.0 == b.position.0).collect()
}

/// The range of the cells in the rows from `first` to `last`.
fn find_bounds(sheet: &Sheet, first: u32, last: u32) -> Option<CellRange> {
    CellRange::around(sheet.cells_in_rows(first, last).iter().map(|cell| cell.position))
}

/// The rows to search, and the row in which their first table starts. Those up to `later_header`
/// have a note of their own, unless they are a table too.
fn skip_to_header<'r, 'c>(
    rows: &'r [&'c [Cell]],
    later_header: Option<u32>,
) -> (&'r [&'c [Cell]], u32) {
    let Some(header) = later_header else { return (rows, 0) };
    let (above, below) = rows.split_at(rows.partition_point(|row| row[0].position.0 <= header));
    let with_values = above.iter().filter(|row| row.iter().any(|cell| cell.kind != Kind::Text));
    if with_values.count() < 2 { (below, header) } else { (rows, 0) }
}

/// The tables that were taken for titles of a wider one, whose data starts in row `data_start`.
/// Also returns the row in which that one starts.
fn find_skipped(sheet: &Sheet, data_start: u32) -> Option<(Vec<CellRange>, u32)> {
    let rows = split_into_rows(sheet.cells_in_rows(0, data_start.checked_sub(1)?));
    let mut blocks = rows.chunk_by(|a, b| a[0].position.0 + 1 == b[0].position.0);
    // The last block ends with the header.
    let start = blocks.next_back()?[0][0].position.0;
    let mut tables = Vec::new();
    for block in blocks {
        let wide: Vec<&[Cell]> = block.iter().copied().filter(|row| row.len() > 1).collect();
        if let [header, body @ ..] = &wide[..]
            && has_only_names(sheet, header)
            && has_typed_column(sheet, header, body)
        {
            let cells = block.iter().copied().flatten();
            tables.extend(CellRange::around(cells.map(|cell| cell.position)));
        }
    }
    (!tables.is_empty()).then_some((tables, start))
}

fn has_only_names(sheet: &Sheet, row: &[Cell]) -> bool {
    !has_caption(sheet, row) && row.iter().all(|cell| sheet.is_name(cell))
}

/// Whether a row starts like a remark, as with `Source:`.
fn has_caption(sheet: &Sheet, row: &[Cell]) -> bool {
    sheet.strings.text(&row[0]).trim_end().ends_with(':')
}

/// Whether some column has several values, all of one type. A list of properties has several types.
fn has_typed_column(sheet: &Sheet, header: &[Cell], body: &[&[Cell]]) -> bool {
    header.iter().any(|name| {
        let cells =
            body.iter().filter_map(|row| find_cell(row, (row[0].position.0, name.position.1)));
        let values: Vec<&Cell> =
            cells.filter(|cell| sheet.value_kind(cell) != ValueKind::Null).collect();
        let is_like_first =
            |cell: &Cell| cell.kind == values[0].kind && sheet.value_kind(cell) == ValueKind::Typed;
        values.len() > 1 && values.iter().copied().all(is_like_first)
    })
}

/// Where one table ends and the next begins.
struct Boundary<'a> {
    /// The last row of the upper table.
    end: u32,
    header: &'a [Cell],
}

/// The ranges of tables that are below each other.
fn split_by_rows(
    sheet: &Sheet,
    layout: &SheetLayout,
    names: &[String],
    rows: &[&[Cell]],
    top: u32,
) -> Vec<CellRange> {
    let mut boundaries = find_boundaries(sheet, layout, names, rows);
    remove_data_rows(sheet, layout, rows, &mut boundaries);
    let mut tables = Vec::new();
    let mut start = top;
    for Boundary { end, header } in boundaries {
        tables.extend(find_bounds(sheet, start, end));
        start = header[0].position.0;
    }
    let rest = without_remarks(&rows[rows.partition_point(|row| row[0].position.0 < start)..]);
    tables.extend(rest.last().and_then(|last| find_bounds(sheet, start, last[0].position.0)));
    tables
}

/// The rows of names that follow an empty row and perhaps a title, or that repeat a name of the
/// first header.
fn find_boundaries<'a>(
    sheet: &Sheet,
    layout: &SheetLayout,
    names: &[String],
    rows: &[&'a [Cell]],
) -> Vec<Boundary<'a>> {
    let number = |idx: usize| rows[idx][0].position.0;
    let follows_gap = |idx: &usize| number(*idx) > number(*idx - 1) + 1;
    let has_one_gap = (1..rows.len()).filter(follows_gap).count() == 1;
    let is_column_name = |cell: &Cell| {
        let name = names.get((cell.position.1 - layout.columns.start) as usize);
        name.is_some_and(|name| name == sheet.strings.text(cell))
    };
    // Rows with one cell are titles and remarks.
    let wide: Vec<usize> = (0..rows.len()).filter(|idx| rows[*idx].len() > 1).collect();
    let changes_width_at = |start: usize| {
        let mut changes = wide.windows(2).filter(|pair| rows[pair[0]].len() != rows[pair[1]].len());
        changes.next().is_some_and(|pair| pair[1] == start) && changes.next().is_none()
    };
    let mut boundaries = Vec::new();
    for window in wide.windows(3) {
        let &[above, idx, below] = window else { continue };
        let header = rows[idx];
        let gap = (above + 1..=idx).find(follows_gap);
        let repeats_name = header.iter().any(is_column_name);
        let follows_values = || rows[above].iter().any(|cell| cell.kind != Kind::Text);
        let may_start = gap.is_some() || repeats_name && follows_values();
        // A repeated header has been skipped, and starts another table only with a title.
        if !may_start || !(gap.unwrap_or(idx)..=idx).any(|it| layout.is_data_row(number(it))) {
            continue;
        }
        // An empty row alone does not tell a table of strings from a group of rows.
        let is_apart = repeats_name
            || has_one_gap && (number(idx) > number(above) + 2 || changes_width_at(idx));
        if is_header(sheet, header, [rows[above], rows[below]], is_apart) {
            let end = number(gap.map_or(above, |gap| gap - 1));
            boundaries.push(Boundary { end, header });
        }
    }
    boundaries
}

/// Removes the boundaries at rows whose strings are also values in their columns.
fn remove_data_rows(
    sheet: &Sheet,
    layout: &SheetLayout,
    rows: &[&[Cell]],
    boundaries: &mut Vec<Boundary<'_>>,
) {
    if boundaries.is_empty() {
        return;
    }
    let header_rows: HashSet<u32> = boundaries.iter().map(|it| it.header[0].position.0).collect();
    let is_data = |row: u32| layout.is_data_row(row) && !header_rows.contains(&row);
    let data = rows.iter().copied().filter(|row| row.len() > 1 && is_data(row[0].position.0));
    let strings = data.flatten().filter(|cell| cell.kind == Kind::Text);
    let values: HashSet<(u32, &str)> =
        strings.map(|cell| (cell.position.1, sheet.strings.text(cell))).collect();
    boundaries.retain(|Boundary { header, .. }| {
        let known = header
            .iter()
            .filter(|cell| values.contains(&(cell.position.1, sheet.strings.text(cell))));
        known.count() * 2 < header.len()
    });
}

/// Whether a row has only names or a series of years, unlike the rows above and below it. Between
/// other rows of strings, it must be set apart from them.
fn is_header(sheet: &Sheet, row: &[Cell], neighbors: [&[Cell]; 2], is_apart: bool) -> bool {
    let is_name = |cell: &Cell| sheet.is_name(cell);
    let year = |cell: &Cell| sheet.year(cell);
    let years: Vec<u32> = row.iter().filter_map(year).collect();
    let is_series = years.len() > 1 && years.windows(2).all(|pair| pair[0].abs_diff(pair[1]) == 1);
    if has_caption(sheet, row)
        || !row.iter().all(|cell| is_name(cell) || is_series && year(cell).is_some())
    {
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
        || is_apart && others().all(is_name)
}

/// The ranges of tables that are beside each other, separated by empty columns. Reading them as
/// one adds rows of NULLs to the shorter, so tables of the same length are not reported.
fn split_by_columns(
    sheet: &Sheet,
    layout: &SheetLayout,
    rows: &[&[Cell]],
    top: u32,
) -> Vec<CellRange> {
    let blocks = find_column_blocks(layout, rows);
    let [first, others @ ..] = &blocks[..] else { return Vec::new() };
    if others.is_empty() {
        return Vec::new();
    }
    let last_row = |block: &Range<u32>, cell_count: usize| {
        rows.iter().rposition(|row| cells_in_columns(row, block).len() >= cell_count)
    };
    let all_rows = split_into_rows(sheet.cells_in_rows(top, u32::MAX));
    let end = last_row(first, 2);
    let is_other_table = |block: &Range<u32>| {
        let own_end = last_row(block, 2);
        own_end != end
            && last_row(block, 1) != end
            && is_table(sheet, &all_rows, block, own_end > end)
    };
    if !others.iter().take(RANGES_SHOWN_MAX).any(is_other_table) {
        return Vec::new();
    }
    let bounds = |block: &Range<u32>| {
        let cells = all_rows.iter().flat_map(|row| cells_in_columns(row, block));
        CellRange::around(cells.map(|cell| cell.position))
    };
    blocks.iter().take(RANGES_SHOWN_MAX + 1).filter_map(bounds).collect()
}

/// The runs of two or more columns that have values.
fn find_column_blocks(layout: &SheetLayout, rows: &[&[Cell]]) -> Vec<Range<u32>> {
    let mut is_used = vec![false; layout.columns.len()];
    for cell in rows.iter().copied().flatten() {
        if let Some(is_used) = is_used.get_mut((cell.position.1 - layout.columns.start) as usize) {
            *is_used = true;
        }
    }
    let mut blocks = Vec::new();
    let mut start = layout.columns.start;
    for run in is_used.chunk_by(|a, b| a == b) {
        let end = start + run.len() as u32;
        blocks.extend((run[0] && run.len() > 1).then_some(start..end));
        start = end;
    }
    blocks
}

/// Whether some columns have a header and rows of their own. Strings alone are remarks, unless
/// they add rows to the table beside them.
fn is_table(sheet: &Sheet, rows: &[&[Cell]], columns: &Range<u32>, adds_rows: bool) -> bool {
    let wide = rows.iter().map(|row| cells_in_columns(row, columns)).filter(|row| row.len() > 1);
    let head: Vec<&[Cell]> = wide.skip_while(|row| !has_only_names(sheet, row)).take(3).collect();
    let [header, first, second] = head[..] else { return false };
    // Blocks that start with an amount are groups of columns, which statistical tables set apart.
    let integer = |row: &[Cell]| sheet.strings.text(&row[0]).parse::<u32>().ok().map(u64::from);
    let is_numbered = integer(first).is_some_and(|it| Some(it + 1) == integer(second));
    let has_key = is_numbered || first[0].kind == Kind::Date || sheet.is_name(&first[0]);
    has_key
        && first[0].position.0 + 1 == second[0].position.0
        && (adds_rows || has_typed_column(sheet, header, &[first, second]))
}

fn cells_in_columns<'a>(row: &'a [Cell], columns: &Range<u32>) -> &'a [Cell] {
    let rest = &row[row.partition_point(|cell| cell.position.1 < columns.start)..];
    &rest[..rest.partition_point(|cell| cell.position.1 < columns.end)]
}
