//! An expression that fails once its statement has stopped, for operators that evaluate it in a
//! loop that never yields.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::{FieldRef, Schema};
use datafusion::common::Result;
use datafusion::logical_expr::ColumnarValue;
use datafusion::physical_expr::PhysicalExpr;
use swath_functions::bounds::Bounds;

use crate::Expr;

pub(crate) fn cancelable(inner: &Expr, bounds: &Bounds) -> Expr {
    Arc::new(CancelableExpr { inner: Arc::clone(inner), bounds: bounds.clone() })
}

#[derive(Debug)]
pub(crate) struct CancelableExpr {
    inner: Expr,
    bounds: Bounds,
}

as_wrapped!(CancelableExpr, inner);

impl PhysicalExpr for CancelableExpr {
    fn return_field(&self, input_schema: &Schema) -> Result<FieldRef> {
        self.inner.return_field(input_schema)
    }

    fn evaluate(&self, batch: &RecordBatch) -> Result<ColumnarValue> {
        self.bounds.check_running()?;
        self.inner.evaluate(batch)
    }

    fn children(&self) -> Vec<&Expr> {
        vec![&self.inner]
    }

    fn with_new_children(self: Arc<Self>, children: Vec<Expr>) -> Result<Expr> {
        Ok(cancelable(children.first().unwrap_or(&self.inner), &self.bounds))
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.fmt_sql(f)
    }
}
