//! The key by which a spilling range join sorts an input: a bound, or NULL where it fails.
//!
//! The error may come from a row that a key or another conjunct excludes. If not, the filter of the
//! join reports it.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch, new_null_array};
use datafusion::arrow::compute::concat;
use datafusion::arrow::datatypes::{DataType, Schema};
use datafusion::common::Result;
use datafusion::logical_expr::ColumnarValue;
use datafusion::physical_expr::PhysicalExpr;
use swath_functions::bounds::is_out_of_bounds;

use crate::Expr;

#[derive(Debug)]
pub(super) struct SortKey {
    pub(super) bound: Expr,
}

impl SortKey {
    /// Bisects a failing batch, so that the key of a row does not depend on its batch.
    fn values(&self, batch: &RecordBatch) -> Result<ArrayRef> {
        let len = batch.num_rows();
        match self.bound.evaluate(batch) {
            Ok(values) => values.into_array(len),
            Err(error) if is_out_of_bounds(&error) => Err(error),
            Err(_) if len <= 1 => {
                Ok(new_null_array(&self.bound.data_type(batch.schema_ref())?, len))
            }
            Err(_) => {
                let first = self.values(&batch.slice(0, len / 2))?;
                let second = self.values(&batch.slice(len / 2, len - len / 2))?;
                Ok(concat(&[first.as_ref(), second.as_ref()])?)
            }
        }
    }
}

as_wrapped!(SortKey, bound);

impl PhysicalExpr for SortKey {
    fn data_type(&self, input_schema: &Schema) -> Result<DataType> {
        self.bound.data_type(input_schema)
    }

    fn nullable(&self, _input_schema: &Schema) -> Result<bool> {
        Ok(true)
    }

    fn evaluate(&self, batch: &RecordBatch) -> Result<ColumnarValue> {
        self.values(batch).map(ColumnarValue::Array)
    }

    fn children(&self) -> Vec<&Expr> {
        vec![&self.bound]
    }

    fn with_new_children(self: Arc<Self>, children: Vec<Expr>) -> Result<Expr> {
        let [bound] = &children[..] else { return Ok(self) };
        Ok(Arc::new(SortKey { bound: Arc::clone(bound) }))
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.bound.fmt_sql(f)
    }
}
