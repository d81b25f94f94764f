//! A dataset whose categorical columns are read as their values, for the optimizer's
//! `decode_dictionaries`.

use std::sync::Arc;

use datafusion::arrow::datatypes::Schema;
use datafusion::catalog::TableProvider;
use swath_formats::parquet::categorical_values;

use super::DatasetTable;

/// `None` unless the table is a dataset.
pub fn decode_categoricals(table: &dyn TableProvider) -> Option<Arc<dyn TableProvider>> {
    let mut dataset = table.downcast_ref::<DatasetTable>()?.dataset.as_ref().clone();
    let mut fields = dataset.schema.fields().to_vec();
    for (column, field) in dataset.columns.iter_mut().zip(&mut fields) {
        if let Some(values) = categorical_values(&column.data_type) {
            Arc::make_mut(field).set_data_type(values.clone());
            column.data_type = values;
        }
    }
    dataset.schema = Arc::new(Schema::new_with_metadata(fields, dataset.schema.metadata().clone()));
    Some(Arc::new(DatasetTable::new(Arc::new(dataset))))
}
