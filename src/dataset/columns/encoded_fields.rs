//! Fields of text files that hold BLOB or JSON values. No inferred type decodes them: in a JSON
//! file, `"6162"` is the BLOB `ab`, and the quotes of `"ab"` are part of a JSON value.

use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::datasource::source_as_provider;
use datafusion::logical_expr::TableScan;
use swath_common::nested_types::{contains_type, element_of};
use swath_common::values::nested::find_field;
use swath_common::values::rounding::may_round;

use crate::Dataset;
use crate::provider::DatasetTable;

impl Dataset {
    /// Whether a scan reads this dataset.
    pub fn is_read_by(&self, scan: &TableScan) -> bool {
        let Ok(table) = source_as_provider(&scan.source) else { return false };
        table.downcast_ref::<DatasetTable>().is_some_and(|table| table.dataset().id == self.id)
    }

    /// The type with which a column must be read to be assigned to `target`, if that has encoded
    /// values. `has_json` says whether some of its strings are JSON.
    pub fn find_decoding_type(
        &self,
        column: usize,
        target: &DataType,
        has_json: bool,
    ) -> Option<DataType> {
        let own = &self.columns.get(column)?.data_type;
        let is_json = || self.distinct_layouts().all(|layout| layout.json().is_some());
        let is_needed = match contains_type(target, DataType::is_binary) {
            // A cast decodes the strings of other formats.
            true => !own.is_string() || is_json(),
            false => has_json && is_json(),
        };
        is_needed.then(|| merge_types(own, target))
    }
}

/// The target type, with the fields that only the files have and the digits that it would round.
fn merge_types(own: &DataType, target: &DataType) -> DataType {
    if let Some((own, target)) = element_of(own).zip(element_of(target)) {
        return DataType::new_list(merge_types(own, target), true);
    }
    let (DataType::Struct(found), DataType::Struct(wanted)) = (own, target) else {
        return if may_round(own, target) { own.clone() } else { target.clone() };
    };
    let merge = |field: &FieldRef| {
        let own = find_field(found, field.name()).map_or(field, |at| &found[at]);
        let merged = merge_types(own.data_type(), field.data_type());
        FieldRef::new(field.as_ref().clone().with_data_type(merged))
    };
    let others = found.iter().filter(|field| find_field(wanted, field.name()).is_none());
    DataType::Struct(wanted.iter().map(merge).chain(others.cloned()).collect())
}
