//! What a Delta table does for each row: converts it, and keeps the statistics of its file. This
//! needs nothing of the log, so a task can do it.

use std::collections::HashMap;

use datafusion::arrow::array::RecordBatch;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use swath_common::error::Result;

use super::convert::Converter;
use super::statistics::Statistics;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct TableEncoder {
    pub(super) converter: Converter,
    /// The physical names of the columns that get statistics in the log.
    pub(super) indexed_columns: Vec<String>,
    /// By the number of the file.
    #[serde(skip)]
    statistics: Mutex<HashMap<usize, Statistics>>,
}

impl TableEncoder {
    pub(super) fn new(converter: Converter, indexed_columns: Vec<String>) -> Self {
        TableEncoder { converter, indexed_columns, statistics: Mutex::default() }
    }

    pub(crate) fn convert(&self, batch: &RecordBatch) -> Result<RecordBatch> {
        self.converter.convert(batch)
    }

    /// Adds converted rows to the statistics of a file.
    pub(crate) fn observe(&self, number: usize, rows: &RecordBatch) -> Result<()> {
        let observed = Statistics::compute(rows, &self.indexed_columns)?;
        self.statistics.lock().entry(number).or_default().merge(observed);
        Ok(())
    }

    /// The statistics of a complete file, as the log has them.
    pub(crate) fn take_statistics(&self, number: usize, row_count: u64) -> String {
        let statistics = self.statistics.lock().remove(&number).unwrap_or_default();
        statistics.to_json(row_count, &self.indexed_columns)
    }
}
