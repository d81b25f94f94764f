//! One sheet in memory: its selected cells in row order, and the ranges that are merged.

use std::collections::HashSet;

use calamine::DataRef;
use swath_common::error::Result;
use swath_common::notes::{Doubt, FileNote, NoteKind};
use swath_common::units::quote_literal;

use super::ExcelOptions;
use super::cells::{Cell, Kind, Strings};
use super::number_format::NumberFormat;
use super::range::{CellRange, Position, cell_name};
use super::workbook::Workbook;
use super::written::WrittenTable;
use crate::text::type_inference::ValueKind;

/// The cells of one sheet.
#[derive(Default)]
pub(super) struct Sheet {
    pub(super) file_name: String,
    pub(super) name: String,
    pub(super) strings: Strings,
    /// The cells within the `range` option that have values, sorted by position.
    pub(super) cells: Vec<Cell>,
    /// The merged ranges that have a value, with their first cell, which need not be selected.
    pub(super) merged: Vec<(CellRange, Cell)>,
    /// The selected rows that have a formula which adds up its column, in ascending order.
    pub(super) total_rows: Vec<u32>,
    /// Set if swath wrote the sheet, and no rows have been added or removed since.
    pub(super) written: Option<WrittenTable>,
    /// The selected formulas that have no stored result, sorted by position.
    pub(super) uncomputed: Vec<Position>,
    /// The first selected date that is stored as a negative number of days since 1900.
    early_date: Option<Position>,
}

impl Sheet {
    /// Reads the sheet with this name. `merged` may stay empty unless `needs_merged` is set.
    pub(super) fn read(
        workbook: &mut Workbook,
        file_name: &str,
        name: &str,
        options: &ExcelOptions,
        needs_merged: bool,
    ) -> Result<Self> {
        let metadata = workbook.read_metadata(name, needs_merged)?;
        let is_selected = |position| options.range.is_none_or(|range| range.contains(position));
        let origins: HashSet<Position> = metadata.merged.iter().map(CellRange::first).collect();
        let (mut strings, mut cells) = (Strings::default(), Vec::<Cell>::new());
        let mut uncomputed = metadata.uncomputed.clone();
        let mut zeros = Vec::new();
        let mut computed_columns = HashSet::new();
        let doubts_zeros = workbook.asks_for_recalculation;
        let (mut early_date, mut total_rows) = (None, Vec::new());
        workbook.visit_cells(name, |parsed| {
            let (position, value) = (parsed.cell.get_position(), parsed.cell.get_value());
            match value {
                _ if !parsed.is_formula => {}
                DataRef::Empty => uncomputed.push(position),
                _ if !doubts_zeros => {}
                _ if is_zero(value) => zeros.push(position),
                _ => _ = computed_columns.insert(position.1),
            }
            total_rows.extend((parsed.is_total && is_selected(position)).then_some(position.0));
            if is_selected(position) || origins.contains(&position) {
                let format = match value {
                    DataRef::SharedString(_) | DataRef::String(_) => NumberFormat::Other,
                    _ => parsed.format.unwrap_or_else(|| metadata.format_at(position)),
                };
                let cell = strings.add(position, value, format)?;
                if is_before_1900(value) && cell.is_some_and(|cell| cell.kind == Kind::Date) {
                    early_date.get_or_insert(position);
                }
                cells.extend(cell);
            }
            Ok(true)
        })?;
        if !cells.is_sorted_by(|a, b| a.position < b.position) {
            cells.sort_by_key(|cell| cell.position);
            cells.dedup_by_key(|cell| cell.position);
        }
        // A writer that computes nothing stores 0 as the result of every formula. Among other
        // results in its column, 0 is a result too.
        zeros.retain(|(_, column)| !computed_columns.contains(column));
        if !zeros.is_empty() {
            zeros.sort_unstable();
            cells.retain(|cell| zeros.binary_search(&cell.position).is_err());
            uncomputed.append(&mut zeros);
        }
        uncomputed.retain(|position| is_selected(*position));
        uncomputed.sort_unstable();
        let with_value = |range: &CellRange| Some((*range, *find_cell(&cells, range.first())?));
        let merged = metadata.merged.iter().filter_map(with_value).collect();
        if options.range.is_some() {
            cells.retain(|cell| is_selected(cell.position));
        }
        total_rows.sort_unstable();
        total_rows.dedup();
        let filled_row_count = cells.last().map_or(0, |cell| cell.position.0 + 1);
        let written = workbook.find_written_table(name);
        let written =
            written.filter(|it| options.range.is_none() && it.filled_row_count == filled_row_count);
        let (file_name, name) = (file_name.to_string(), name.to_string());
        Ok(Sheet {
            file_name,
            name,
            strings,
            cells,
            merged,
            total_rows,
            written,
            uncomputed,
            early_date,
        })
    }

    /// The cells of each row that has some.
    pub(super) fn rows(&self) -> impl Iterator<Item = &[Cell]> {
        self.cells.chunk_by(|a, b| a.position.0 == b.position.0)
    }

    /// The cells in the rows from `first` to `last`.
    pub(super) fn cells_in_rows(&self, first: u32, last: u32) -> &[Cell] {
        let rest = &self.cells[self.cells.partition_point(|cell| cell.position.0 < first)..];
        &rest[..rest.partition_point(|cell| cell.position.0 <= last)]
    }

    /// What a cell would be as a CSV field: NULL, a string, or a value of another type.
    pub(super) fn value_kind(&self, cell: &Cell) -> ValueKind {
        match cell.kind {
            Kind::Text => ValueKind::classify(self.strings.text(cell).trim()),
            _ => ValueKind::Typed,
        }
    }

    /// Whether a cell could be the name of a column.
    pub(super) fn is_name(&self, cell: &Cell) -> bool {
        self.value_kind(cell) == ValueKind::Text
            && self.strings.text(cell).contains(char::is_alphabetic)
    }

    /// The value of a cell that could be a year, perhaps with a footnote mark.
    pub(super) fn year(&self, cell: &Cell) -> Option<u32> {
        self.strings
            .text(cell)
            .trim_end_matches('*')
            .parse()
            .ok()
            .filter(|year| (1900..2100).contains(year))
    }

    /// A note that starts with the names of the file and the sheet.
    #[track_caller]
    pub(super) fn note(&self, kind: NoteKind, predicate: &str) -> FileNote {
        let sheet = quote_literal(&self.name);
        FileNote::new(kind, format!("{}: sheet {sheet} {predicate}", self.file_name))
    }

    /// The same for a doubt.
    #[track_caller]
    pub(super) fn doubt(&self, kind: NoteKind, doubt: Doubt, predicate: &str) -> FileNote {
        let message = format!("sheet {} {predicate}", quote_literal(&self.name));
        FileNote::doubting(kind, doubt, message).named(&self.file_name)
    }

    pub(super) fn report_early_dates(&self) -> Option<FileNote> {
        let message = format!(
            "has dates before 1900 (first in cell {}), which Excel does not support; they are read \
             as LibreOffice shows them",
            cell_name(self.early_date?)
        );
        Some(self.note(NoteKind::DateOrder, &message))
    }
}

/// The rows of a table without the remarks and stray cells below its last values.
pub(super) fn without_remarks<'r, 'c>(rows: &'r [&'c [Cell]]) -> &'r [&'c [Cell]] {
    // The first cell of a footnote may be its number.
    let has_values = |row: &&[Cell]| row[1..].iter().any(|cell| cell.kind != Kind::Text);
    let Some(last) = rows.iter().rposition(has_values) else { return rows };
    let starts_remarks = |idx: &usize| {
        let ((above, left), (row, column)) = (rows[*idx - 1][0].position, rows[*idx][0].position);
        let is_at_end = rows.get(*idx + 1).is_none_or(|next| next[0].position.0 > row + 1);
        row > above + 1 && rows[*idx].len() == 1 || column > left && is_at_end
    };
    &rows[..(last + 1..rows.len()).find(starts_remarks).unwrap_or(rows.len())]
}

/// The cell at a position, among cells that are sorted by position.
pub(super) fn find_cell(cells: &[Cell], position: Position) -> Option<&Cell> {
    // In a row without gaps, the column gives the index.
    let guess = cells.get(position.1.wrapping_sub(cells.first()?.position.1) as usize);
    guess
        .filter(|cell| cell.position == position)
        .or_else(|| cells.get(cells.binary_search_by_key(&position, |cell| cell.position).ok()?))
}

fn is_before_1900(value: &DataRef) -> bool {
    // For a negative number, calamine gives the epoch of the workbook.
    matches!(value, DataRef::DateTime(serial)
        if serial.as_f64() < 0.0 && serial.to_ymd_hms_milli().0 != 1904)
}

fn is_zero(value: &DataRef) -> bool {
    match value {
        DataRef::Float(number) => *number == 0.0,
        DataRef::DateTime(serial) => serial.as_f64() == 0.0,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each line is a row, in which `s` is a string, `1` a number and a period an empty cell.
    fn count_table_rows(layout: &str) -> usize {
        let mut sheet = Sheet::default();
        for (line, row) in layout.split('/').zip(0..) {
            for (kind, column) in line.chars().zip(0..).filter(|(kind, _)| *kind != '.') {
                let value = if kind == 's' { DataRef::SharedString("s") } else { DataRef::Int(1) };
                let cell = sheet.strings.add((row, column), &value, NumberFormat::Other);
                sheet.cells.extend(cell.expect("fits"));
            }
        }
        without_remarks(&sheet.rows().collect::<Vec<_>>()).len()
    }

    #[test]
    fn a_suggested_range_ends_before_remarks_and_not_before_sparse_rows() {
        assert_eq!(count_table_rows("ss/s1/s1//s/1s/1s"), 3);
        assert_eq!(count_table_rows("sss/111/.ss//...1"), 2);
        assert_eq!(count_table_rows("ss/s1/s/ss//ss"), 5);
        assert_eq!(count_table_rows("ss/1s//s/1s"), 4);
    }
}
