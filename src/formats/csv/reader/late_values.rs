//! Values that do not fit the inferred types of their columns. Each makes the statement start
//! again, so the reader looks for those of the other columns before it fails.

use datafusion::arrow::array::RecordBatch;
use swath_common::error::{Error, Result};

use super::{Column, CsvReader};

/// How far it reads beyond the first such value.
const LOOKAHEAD_BYTES: u64 = 64 << 20;

impl CsvReader {
    /// Returns the next batch, or `None` after the last row.
    pub(crate) fn next_batch(&mut self) -> Result<Option<RecordBatch>> {
        let mut batch = self.read_batch();
        let end = self.offset() + LOOKAHEAD_BYTES;
        while !self.late_values.is_empty()
            && self.has_other_guesses()
            && matches!(batch, Ok(Some(_)))
            && self.offset() < end
        {
            batch = self.read_batch();
        }
        let errors = std::mem::take(&mut self.late_values).into_iter().map(|(_, error)| error);
        errors.reduce(|first, later| first.with_later_mismatch(&later)).map_or(batch, Err)
    }

    /// Keeps the error of a value until the end of [`CsvReader::next_batch`], if it is a type
    /// mismatch. A pipe could make the search for others wait.
    pub(super) fn defer_mismatch(&mut self, column_idx: usize, error: Error) -> Result<()> {
        if error.type_mismatch().is_none() || self.input.len_max.is_none() {
            return Err(error);
        }
        self.zones = None;
        self.late_values.push((column_idx, error));
        Ok(())
    }

    pub(super) fn has_late_value(&self, column_idx: usize) -> bool {
        self.late_values.iter().any(|(known, _)| *known == column_idx)
    }

    fn has_other_guesses(&self) -> bool {
        self.columns.iter().enumerate().any(|(column_idx, column)| {
            matches!(column, Column::Field { builder, .. } if builder.spec().guessed && !builder.is_text())
                && !self.has_late_value(column_idx)
        })
    }
}
