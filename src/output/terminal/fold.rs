//! Fits a long list of columns and their types on a screen, by putting its parts side by side.

use super::table::{Row, Table, TableContent, TableOptions};

/// A name and a type.
pub(super) const FOLDED_COLUMN_COUNT: usize = 2;
/// More than this fit no screen.
pub(super) const FOLDED_ROWS_MAX: usize = 1000;

impl Table {
    /// The first columns of all rows, without a header, in as few parts as fit the height.
    pub(super) fn fold(&self, height: usize) -> Option<Table> {
        if self.hidden_row_count() > 0 || self.columns.len() < FOLDED_COLUMN_COUNT {
            return None;
        }
        let options =
            TableOptions { header: false, content: TableContent::Data, ..self.options.clone() };
        let room = height.checked_sub(options.frame_height()).filter(|room| *room > 0)?;
        let part_count = self.row_count.div_ceil(room);
        let line_count = self.row_count.div_ceil(part_count);
        let rows = Vec::from_iter(self.rows());
        let cell = |row: usize, column: usize| {
            rows.get(row).map_or_else(|| Some(String::new()), |row| row[column].clone())
        };
        let line = |line: usize| -> Row {
            let rows = (0..part_count).map(|part| part * line_count + line);
            rows.flat_map(|row| (0..FOLDED_COLUMN_COUNT).map(move |column| cell(row, column)))
                .collect()
        };
        let columns = self.columns[..FOLDED_COLUMN_COUNT].iter().cycle();
        Some(Table {
            columns: columns.take(part_count * FOLDED_COLUMN_COUNT).cloned().collect(),
            head: (0..line_count).map(line).collect(),
            tail: Default::default(),
            row_count: line_count,
            options,
        })
    }

    /// The table as it would be without folding: only its first and last rows.
    pub(super) fn without_middle(&self, rows_max: usize) -> Table {
        let rows = Vec::from_iter(self.rows());
        let end_count = rows_max / 2;
        Table {
            columns: self.columns.clone(),
            head: rows[..end_count].iter().copied().cloned().collect(),
            tail: rows[rows.len() - end_count..].iter().copied().cloned().collect(),
            row_count: self.row_count,
            options: TableOptions { content: TableContent::Data, ..self.options.clone() },
        }
    }
}
