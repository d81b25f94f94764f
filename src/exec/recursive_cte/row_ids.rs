//! Consecutive ids for distinct rows, which are distinguished by their comparison keys.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::{Field, Schema};
use datafusion::common::Result;
use datafusion::physical_plan::aggregates::group_values::{GroupValues, new_group_values};
use datafusion::physical_plan::aggregates::order::GroupOrdering;
use swath_common::comparison_key::{equality_key, equality_key_type};

pub(super) struct RowIds(Box<dyn GroupValues>);

impl RowIds {
    pub(super) fn new(schema: &Schema) -> Result<Self> {
        let fields = schema.fields().iter();
        let keys = fields
            .map(|field| Field::new(field.name(), equality_key_type(field.data_type()), true));
        let schema = Arc::new(Schema::new(keys.collect::<Vec<_>>()));
        Ok(RowIds(new_group_values(schema, &GroupOrdering::None)?))
    }

    /// The id of each row. A new row gets the next one.
    pub(super) fn assign(&mut self, batch: &RecordBatch) -> Result<Vec<usize>> {
        let keys = batch.columns().iter().map(equality_key).collect::<Result<Vec<_>>>()?;
        let mut ids = Vec::with_capacity(batch.num_rows());
        self.0.intern(&keys, &mut ids)?;
        Ok(ids)
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// The memory in use, in bytes.
    pub(super) fn size(&self) -> usize {
        self.0.size()
    }
}
