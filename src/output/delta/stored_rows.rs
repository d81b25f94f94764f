//! The rows of a write as the table will have them, which is what its constraints apply to.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::Schema;
use datafusion::error::DataFusionError;
use swath_common::error::Result;
use swath_common::notes::Notes;
use swath_storage::delta::write::Layout;

use super::convert::Converter;
use super::{DeltaWrite, choose_layout, find_column};
use crate::encode::json::with_unique_names;

/// Converts rows to the types of a table, under the names that users see.
#[derive(Debug)]
pub struct StoredRows {
    pub layout: Layout,
    /// The columns of the query that the table has. The write adds or rejects the others.
    columns: Vec<usize>,
    converter: Converter,
}

impl StoredRows {
    /// `schema` and `keys` are as for [`DeltaWrite::begin`].
    pub fn new(write: &DeltaWrite, schema: &Schema, keys: Vec<usize>) -> Result<Self> {
        let schema = with_unique_names(schema);
        let mut layout = choose_layout(&write.table, &write.operation, &schema, keys)?;
        layout.physical = Arc::clone(&layout.logical);
        let is_known =
            |at: &usize| find_column(&layout.logical, schema.field(*at).name()).is_some();
        let columns: Vec<usize> = (0..schema.fields().len()).filter(is_known).collect();
        let known = schema.project(&columns).map_err(DataFusionError::from)?;
        let converter = Converter::new(&known, &layout, &Notes::default())?;
        Ok(StoredRows { layout, columns, converter })
    }

    pub fn convert(&self, rows: &RecordBatch) -> Result<RecordBatch> {
        self.converter.convert(&rows.project(&self.columns).map_err(DataFusionError::from)?)
    }
}
