//! A sheet as CSV in memory, and the mapping from positions in that text back to cells.

use std::sync::Arc;

use bytes::Bytes;

use super::range::cell_name;
use crate::common::error::{Error, Place};
use crate::common::units::quote_literal;
use crate::formats::source_file::SourceFile;

/// The cells of one sheet. There is one record for each row from the top of the sheet, empty if the
/// row has no values, and all other records have the same number of fields.
pub(super) struct SheetText {
    pub(super) file_name: String,
    pub(super) name: String,
    /// The column of the first field of each record.
    pub(super) first_column: u32,
    pub(super) text: Bytes,
}

impl SheetText {
    pub(super) fn file(&self) -> Arc<SourceFile> {
        SourceFile::from_bytes(self.file_name.clone(), self.text.clone())
    }

    /// Makes an error of the CSV reader name the sheet and the cell.
    pub(super) fn locate(&self, error: Error) -> Error {
        let sheet = format!("sheet {}", quote_literal(&self.name));
        let (position, row) = match error.place() {
            Some(Place::File { line: Some(line), column, .. }) => {
                let cell = self.cell_at(*line, column.unwrap_or(1));
                (format!("cell {} of {sheet}", cell_name(cell)), Some(u64::from(cell.0) + 1))
            }
            _ => (sheet, None),
        };
        let place = Place::File { path: self.file_name.clone(), line: row, column: None };
        let message = format!("{} in {position}", error.message());
        error.reworded(message, |hint| self.reword(hint)).at(place)
    }

    /// Makes the calls that a hint or note suggests read this sheet.
    pub(super) fn reword(&self, advice: &str) -> String {
        let (file, sheet) = (quote_literal(&self.file_name), quote_literal(&self.name));
        advice
            .replace(&format!("read_csv({file}"), &format!("read_xlsx({file}, sheet => {sheet}"))
            .replace("read_csv(", "read_xlsx(")
    }

    /// The cell at a line and byte of the text, both counted from 1. Cells may span lines.
    fn cell_at(&self, line: u64, byte: u64) -> (u32, u32) {
        let (mut row, mut column, mut is_quoted) = (0, self.first_column, false);
        let mut position = (1, 1);
        for character in &self.text {
            if position >= (line, byte) {
                break;
            }
            match character {
                b'"' => is_quoted = !is_quoted,
                b',' if !is_quoted => column += 1,
                b'\n' if !is_quoted => (row, column) = (row + 1, self.first_column),
                _ => {}
            }
            position = match character {
                b'\n' => (position.0 + 1, 1),
                _ => (position.0, position.1 + 1),
            };
        }
        (row, column)
    }
}
