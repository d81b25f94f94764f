//! The text of the partition keys of changed rows, which RETURNING reads: a row has that of the
//! directory that it was in or is written to.

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

use datafusion::arrow::array::{ArrayRef, AsArray, RecordBatch, StringViewBuilder};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Schema};
use datafusion::catalog::TableProvider;
use datafusion::common::{Result, ScalarValue};
use swath_common::row_edits::split_row_id;

use crate::Dataset;
use crate::provider::DatasetTable;

/// The keys of a directory in which some have text, such as `month=01`.
#[derive(Debug, Clone)]
pub struct KeyText {
    dataset: Arc<Dataset>,
    /// The position of each key in the dataset's keys and in a changed row.
    keys: Vec<(usize, usize)>,
    /// The text of each directory, by its value and those of its parents.
    directories: OnceLock<HashMap<Vec<ScalarValue>, String>>,
}

impl KeyText {
    /// `None` if no key among the columns of the changed `rows` has text.
    pub fn find(dataset: &Arc<Dataset>, rows: &Schema) -> Option<Self> {
        let keys = dataset.partitions.fields.iter().enumerate();
        let keys = keys.filter_map(|(idx, key)| Some((idx, rows.column_with_name(key.name())?.0)));
        let (keys, directories) = (keys.collect(), OnceLock::new());
        let found = KeyText { dataset: Arc::clone(dataset), keys, directories };
        (!found.names().is_empty()).then_some(found)
    }

    /// A table with these keys.
    pub fn table(&self) -> Arc<dyn TableProvider> {
        Arc::new(DatasetTable::new(Arc::clone(&self.dataset)))
    }

    /// The keys that have text.
    pub fn names(&self) -> Vec<&str> {
        self.depths().map(|depth| self.name(depth)).collect()
    }

    /// The text of each of [`KeyText::names`]. New rows have no `row_ids`.
    pub fn spell(&self, rows: &RecordBatch, row_ids: &[u64]) -> Result<Vec<ArrayRef>> {
        self.depths().map(|depth| self.spell_key(depth, rows, row_ids)).collect()
    }

    fn name(&self, depth: usize) -> &str {
        self.dataset.partitions.fields[self.keys[depth].0].name()
    }

    fn depths(&self) -> impl Iterator<Item = usize> {
        (0..self.keys.len()).filter(|depth| self.dataset.partitions.is_converted(self.name(*depth)))
    }

    fn values_of(&self, file: usize) -> Vec<ScalarValue> {
        let values = &self.dataset.files[file].partition_values;
        self.keys.iter().map(|(key, _)| values[*key].clone()).collect()
    }

    fn spell_key(&self, depth: usize, rows: &RecordBatch, row_ids: &[u64]) -> Result<ArrayRef> {
        let (key, column) = self.keys[depth];
        let printed = cast(rows.column(column), &DataType::Utf8View)?;
        let width = if rows.column(column).data_type().is_integer() { "01".len() } else { 0 };
        let (mut spelled, mut known) = (StringViewBuilder::new(), HashMap::new());
        for (row, printed) in printed.as_string_view().iter().enumerate() {
            let values =
                self.keys.iter().map(|it| ScalarValue::try_from_array(rows.column(it.1), row));
            let file = row_ids.get(row).map(|id| split_row_id(*id).0);
            let entry = known.entry((file, values.collect::<Result<Vec<_>>>()?));
            let text: &Option<String> = entry.or_insert_with_key(|(file, values)| match file {
                Some(file) if self.values_of(*file) == *values => self.dataset.key_text(*file, key),
                _ => {
                    let directories = self.directories.get_or_init(|| self.list_directories());
                    let existing = directories.get(&values[..=depth]).cloned();
                    existing.or_else(|| printed.map(|text| format!("{text:0>width$}")))
                }
            });
            spelled.append_option(text.as_deref());
        }
        Ok(Arc::new(spelled.finish()))
    }

    /// Of two spellings, a writer chooses the first, or an integer without its leading zero.
    fn list_directories(&self) -> HashMap<Vec<ScalarValue>, String> {
        let mut directories = HashMap::new();
        for file in 0..self.dataset.files.len() {
            let values = self.values_of(file);
            for depth in self.depths() {
                let Some(text) = self.dataset.key_text(file, self.keys[depth].0) else { continue };
                let path = values[..=depth].to_vec();
                let chosen = directories.entry(path).or_insert_with(|| text.clone());
                if chosen.strip_prefix('0') == Some(text.as_str()) {
                    *chosen = text;
                }
            }
        }
        directories
    }
}
