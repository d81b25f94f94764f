//! The rows of a write as the table will have them, which is what its constraints apply to.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::Schema;
use datafusion::error::DataFusionError;

use super::convert::Converter;
use super::{DeltaWrite, choose_layout, find_column};
use crate::common::error::Result;
use crate::common::notes::Notes;
use crate::output::encode::json::with_unique_names;
use crate::storage::delta::write::Layout;

/// Converts rows to the types of a table, under the names that users see.
#[derive(Debug)]
pub(crate) struct StoredRows {
    pub(crate) layout: Layout,
    /// The columns of the query that the table has. The write adds or rejects the others.
    columns: Vec<usize>,
    converter: Converter,
}

impl StoredRows {
    /// `schema` and `keys` are as for [`DeltaWrite::begin`].
    pub(crate) fn new(write: &DeltaWrite, schema: &Schema, keys: Vec<usize>) -> Result<Self> {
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

    pub(crate) fn convert(&self, rows: &RecordBatch) -> Result<RecordBatch> {
        self.converter.convert(&rows.project(&self.columns).map_err(DataFusionError::from)?)
    }
}
