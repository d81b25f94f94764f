//! Formulas without a stored result. swath does not calculate formulas, so their cells are empty,
//! and their columns are in doubt.

use std::collections::BTreeSet;

use swath_common::error::Suits;
use swath_common::notes::{Doubt, Doubted, FileNote, NoteKind};
use swath_common::units::format_counted;

use super::SheetLayout;
use super::range::{Position, cell_name};
use super::sheet::Sheet;
use crate::csv::dialect::CsvOptions;
use crate::csv::reject::OnError;

/// A doubt about the formulas in the table, or else a remark on those around it.
pub(super) fn report(
    sheet: &Sheet,
    layout: &SheetLayout,
    names: &[String],
    options: &CsvOptions,
) -> Option<FileNote> {
    let first = *sheet.uncomputed.first()?;
    let in_table = find_in_table(sheet, layout, options);
    let Some(&first_in_table) = in_table.first() else {
        let message = format!("{} outside its table", describe(sheet.uncomputed.len(), first));
        return Some(sheet.note(NoteKind::NullWord, &message));
    };
    let columns: BTreeSet<u32> = in_table.iter().map(|(_, column)| *column).collect();
    let name_of = |column: u32| names[(column - layout.columns.start) as usize].as_str();
    let names: Vec<&str> = columns.into_iter().map(name_of).collect();
    let finding =
        format!("{} in `{}`", describe(in_table.len(), first_in_table), names.join("`, `"));
    if options.on_error == OnError::Null {
        let message = format!("{finding}, read as NULL");
        return Some(sheet.note(NoteKind::NullWord, &message).about(names));
    }
    let doubt = Doubt::new(Doubted::Contents)
        .at_line(u64::from(first_in_table.0) + 1)
        .with_advice(
            "to compute them, open the workbook in a spreadsheet program, recalculate it and \
             save it",
        )
        .with_options("to read them as NULL", &[("on_error", "'null'")], Suits::AllFiles);
    let note = sheet.doubt(NoteKind::NullWord, doubt, &finding);
    // A row that has nothing but such formulas is skipped like an empty one.
    let is_lost = |row: u32| !layout.is_data_row(row) && sheet.cells_in_rows(row, row).is_empty();
    let loses_rows = in_table.iter().any(|(row, _)| is_lost(*row));
    Some(if loses_rows { note } else { note.about(names) })
}

fn describe(count: usize, first: Position) -> String {
    let formulas = format_counted(count as u64, "formula");
    format!("has {formulas} without a stored result (first in cell {})", cell_name(first))
}

/// The formulas whose results could change the table. Those in titles, in skipped totals and in the
/// rows that an option cuts off cannot.
fn find_in_table(sheet: &Sheet, layout: &SheetLayout, options: &CsvOptions) -> Vec<Position> {
    let data_start = layout.rows.first().map_or(0, |run| run.start);
    let above = sheet.rows().map(|row| row[0].position.0).take_while(|row| *row < data_start);
    let header_row = above.last().unwrap_or(0);
    let start = header_row.max(options.skip_lines.map_or(0, |count| count as u32));
    let is_cut =
        layout.options.stops_at_empty || options.skip_footer.is_some_and(|count| count > 0);
    let end = layout.rows.last().filter(|_| is_cut).map_or(u32::MAX, |run| run.end);
    let is_skipped_total =
        |row: u32| !layout.is_data_row(row) && sheet.total_rows.binary_search(&row).is_ok();
    let is_in_table = |&(row, column): &Position| {
        (start..end).contains(&row) && layout.columns.contains(&column) && !is_skipped_total(row)
    };
    sheet.uncomputed.iter().copied().filter(is_in_table).collect()
}
