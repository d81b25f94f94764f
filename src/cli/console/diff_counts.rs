//! Counts the rows of `diff` as they are written, so that the tables are compared only once.

use std::collections::BTreeMap;
use std::fmt;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, RecordBatch};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::DataType;
use swath_common::error::{Error, Result};
use swath_common::units::{format_count, format_counted, format_first};

const COLUMNS_SHOWN_MAX: usize = 10;

#[derive(Default)]
pub(super) struct DiffCounts {
    added: u64,
    removed: u64,
    changed: u64,
    /// The number of changed values in each column.
    cells: BTreeMap<String, u64>,
    /// Such as "column added: price".
    columns: Vec<String>,
    /// The key of the last changed value. The values of one row are consecutive.
    last_key: Vec<ArrayRef>,
}

impl DiffCounts {
    /// The columns are `change`, the key, `column_name`, `old_value` and `new_value`.
    pub(super) fn add(&mut self, batch: &RecordBatch) -> Result<()> {
        let [change, key @ .., name, _, _] = batch.columns() else { return Ok(()) };
        let text =
            |it| cast(it, &DataType::Utf8).map_err(|error| Error::internal(error.to_string()));
        let (changes, names) = (text(change)?, text(name)?);
        let (changes, names) = (changes.as_string::<i32>(), names.as_string::<i32>());
        for row in 0..batch.num_rows() {
            match changes.value(row) {
                "added" => self.added += 1,
                "removed" => self.removed += 1,
                "changed" => {
                    let key = Vec::from_iter(key.iter().map(|column| column.slice(row, 1)));
                    self.changed += u64::from(key != self.last_key);
                    self.last_key = key;
                    *self.cells.entry(names.value(row).to_string()).or_default() += 1;
                }
                other => self.columns.push(format!("{other}: {}", names.value(row))),
            }
        }
        Ok(())
    }
}

impl fmt::Display for DiffCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.added + self.removed + self.changed == 0 && self.columns.is_empty() {
            return write!(f, "no differences");
        }
        let [removed, changed] = [self.removed, self.changed].map(format_count);
        write!(
            f,
            "{} added, {removed} removed, {changed} changed",
            format_counted(self.added, "row")
        )?;
        if !self.cells.is_empty() {
            let cells =
                self.cells.iter().map(|(name, it)| format!("{name} in {}", format_count(*it)));
            write!(f, " ({})", format_first(cells, COLUMNS_SHOWN_MAX))?;
        }
        if !self.columns.is_empty() {
            write!(f, "; {}", format_first(self.columns.iter().cloned(), COLUMNS_SHOWN_MAX))?;
        }
        Ok(())
    }
}
