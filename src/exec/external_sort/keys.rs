//! Sort keys as columns. A key that is an expression is appended to its batch, so that a sort
//! evaluates it once, and a volatile key keeps its value from a run to the merge.

use std::cmp::Ordering;
use std::sync::Arc;

use datafusion::arrow::array::{Array, DynComparator, RecordBatch, make_comparator};
use datafusion::arrow::compute::SortOptions;
use datafusion::arrow::datatypes::{Field, Schema, SchemaRef};
use datafusion::common::Result;
use datafusion::physical_expr::LexOrdering;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_plan::metrics::Time;

use crate::Expr;
use crate::expr::accelerate;

/// The index of a column, and its order.
pub(crate) type KeyColumn = (usize, SortOptions);

pub(super) struct SortKeys {
    pub(super) columns: Vec<KeyColumn>,
    /// The compute time of the task that sorts by these keys.
    pub(super) time: Time,
    computed: Vec<Expr>,
    schema: SchemaRef,
}

impl SortKeys {
    pub(super) fn new(order: &LexOrdering, schema: SchemaRef, time: Time) -> Result<Self> {
        let (mut columns, mut computed) = (Vec::new(), Vec::new());
        for key in order.iter() {
            if let Some(column) = key.expr.downcast_ref::<Column>() {
                columns.push((column.index(), key.options));
            } else {
                columns.push((schema.fields().len() + computed.len(), key.options));
                computed.push(accelerate(&key.expr, &schema)?);
            }
        }
        Ok(SortKeys { columns, time, computed, schema })
    }

    /// Columns in ascending order with NULLs first, for batches that need no [`Self::append_to`].
    pub(super) fn ascending(columns: &[usize]) -> Self {
        let columns = columns.iter().map(|column| (*column, SortOptions::default())).collect();
        let schema = Arc::new(Schema::empty());
        SortKeys { columns, time: Time::new(), computed: Vec::new(), schema }
    }

    /// Appends the computed keys to an input batch.
    pub(super) fn append_to(&self, mut batch: RecordBatch) -> Result<RecordBatch> {
        let _timer = self.time.timer();
        // The inputs of a union can differ in which columns are nullable.
        if *batch.schema_ref() != self.schema && self.schema.contains(batch.schema_ref()) {
            batch = batch.with_schema(Arc::clone(&self.schema))?;
        }
        if self.computed.is_empty() {
            return Ok(batch);
        }
        let mut fields = batch.schema_ref().fields().to_vec();
        let mut columns = batch.columns().to_vec();
        for key in &self.computed {
            let values = key.evaluate(&batch)?.into_array(batch.num_rows())?;
            fields.push(Arc::new(Field::new("key", values.data_type().clone(), true)));
            columns.push(values);
        }
        let schema = Schema::new_with_metadata(fields, self.schema.metadata().clone());
        Ok(RecordBatch::try_new(Arc::new(schema), columns)?)
    }
}

/// Compares the rows of a batch with the last row of another one, the bound.
pub(super) struct BoundComparator {
    comparators: Vec<DynComparator>,
    bound_row: usize,
}

impl BoundComparator {
    pub(super) fn new(
        keys: &[KeyColumn],
        batch: &RecordBatch,
        bound: &RecordBatch,
    ) -> Result<Self> {
        let mut comparators = Vec::with_capacity(keys.len());
        for &(column, options) in keys {
            comparators.push(make_comparator(batch.column(column), bound.column(column), options)?);
        }
        Ok(BoundComparator { comparators, bound_row: bound.num_rows() - 1 })
    }

    pub(super) fn compare(&self, row: usize) -> Ordering {
        let mut orders = self.comparators.iter().map(|compare| compare(row, self.bound_row));
        orders.find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
    }
}

/// Compares the last rows of two batches, which must not be empty.
pub(super) fn compare_last_rows(
    keys: &[KeyColumn],
    left: &RecordBatch,
    right: &RecordBatch,
) -> Result<Ordering> {
    Ok(BoundComparator::new(keys, left, right)?.compare(left.num_rows() - 1))
}
