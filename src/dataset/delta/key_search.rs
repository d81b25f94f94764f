//! Finds the files of a Delta table whose logged bounds contain one of some keys.
//!
//! Each key counts by itself, so one late correction among new keys adds one file, and not all the
//! files in between.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, make_comparator};
use datafusion::arrow::compute::{SortOptions, cast, sort_to_indices};
use datafusion::catalog::TableProvider;
use datafusion::common::stats::Precision;
use datafusion::error::Result;
use datafusion::scalar::ScalarValue;

use super::DeltaTable;
use crate::provider::row_ids::RowIdTable;

/// A search in one column.
pub struct KeySearch {
    mins: ArrayRef,
    maxes: ArrayRef,
    /// For each file, whether it may have one of the keys so far.
    candidates: Vec<bool>,
}

impl KeySearch {
    /// `None` if the table has no such column, or no files.
    pub fn new(table: &DeltaTable, column: &str) -> Option<Self> {
        let columns = &table.version().columns;
        let idx = columns.iter().position(|it| it.name == column)?;
        let files = table.logged_statistics(&Vec::from_iter(0..table.files().len()), &[idx]);
        let unknown = ScalarValue::try_new_null(&columns[idx].data_type).ok()?;
        let value = |bound: &Precision<ScalarValue>| bound.get_value().unwrap_or(&unknown).clone();
        let bounds = files.iter().map(|file| &file.column_statistics[idx]);
        let mins =
            ScalarValue::iter_to_array(bounds.clone().map(|it| value(&it.min_value))).ok()?;
        let maxes = ScalarValue::iter_to_array(bounds.map(|it| value(&it.max_value))).ok()?;
        let candidates = (0..files.len()).map(|it| mins.is_null(it) || maxes.is_null(it)).collect();
        Some(KeySearch { mins, maxes, candidates })
    }

    /// The keys may have a wider type than the column. NULL matches nothing.
    pub fn add_keys(&mut self, keys: &ArrayRef) -> Result<()> {
        // A key that is out of range becomes NULL, and NULL sorts before any bound.
        let keys = cast(keys, self.mins.data_type())?;
        let order = sort_to_indices(&keys, None, None)?;
        let order: &[u32] = order.values();
        let to_min = make_comparator(&keys, &self.mins, SortOptions::default())?;
        let to_max = make_comparator(&keys, &self.maxes, SortOptions::default())?;
        for (file, is_candidate) in self.candidates.iter_mut().enumerate().filter(|(_, it)| !**it) {
            let first = order.partition_point(|key| to_min(*key as usize, file).is_lt());
            *is_candidate = order.get(first).is_some_and(|key| to_max(*key as usize, file).is_le());
        }
        Ok(())
    }

    pub fn skips_files(&self) -> bool {
        self.candidates.contains(&false)
    }

    /// For each file, whether it may have one of the keys.
    pub fn into_candidates(self) -> Vec<bool> {
        self.candidates
    }
}

impl DeltaTable {
    /// The table that a provider reads, with or without row IDs.
    pub fn from_provider(rows: &Arc<dyn TableProvider>) -> Option<&Self> {
        rows.downcast_ref::<RowIdTable>().map_or(rows, |it| &it.table).downcast_ref::<DeltaTable>()
    }

    /// Makes such a provider scan only the flagged files. Their row IDs stay the same.
    pub fn restrict(
        rows: &Arc<dyn TableProvider>,
        files: Vec<bool>,
    ) -> Option<Arc<dyn TableProvider>> {
        let version = Arc::clone(&Self::from_provider(rows)?.0);
        let table: Arc<dyn TableProvider> = Arc::new(DeltaTable(version, Some(files.into())));
        let Some(mut with_ids) = rows.downcast_ref::<RowIdTable>().cloned() else {
            return Some(table);
        };
        with_ids.table = table;
        Some(Arc::new(with_ids))
    }
}
