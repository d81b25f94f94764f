//! Adaptive filters: a pushed-down filter is switched off while it is not selective.
//!
//! Evaluating a filter before all columns are decoded can save nearly all the work, or cost more
//! than it saves. That depends on its selectivity, which is not known in advance. So the filter
//! counts rows, and if it keeps too many, it lets all rows through for a while before it is tried
//! again, with a longer pause each time. This is correct only for filters that are also evaluated
//! elsewhere.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::{DataType, FieldRef, Schema};
use datafusion::common::cast::as_boolean_array;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::ColumnarValue;
use datafusion::physical_expr::PhysicalExpr;

use crate::common::traverse::Traverse;

/// A filter that keeps more than this share of the rows is suspended. The share is low because
/// DataFusion's Parquet source decodes scattered rows slowly.
const KEPT_SHARE_MAX: f64 = 0.05;
/// Rows after which it is judged.
const TRIAL_ROWS: u64 = 32 * 1024;
/// Rows that pass before the second trial; twice as many before each further one.
const PASSING_ROWS_MIN: u64 = 1 << 19;

/// What a filter has kept so far.
#[derive(Debug, Default)]
struct SelectivityStats {
    seen: AtomicU64,
    kept: AtomicU64,
    /// Rows that still pass unseen.
    passing: AtomicU64,
    /// Rows that passed unseen the last time.
    passed: AtomicU64,
}

impl SelectivityStats {
    /// Whether these rows pass without a look.
    fn lets_pass(&self, rows: u64) -> bool {
        let passing = self.passing.load(Ordering::Relaxed);
        if passing == 0 {
            return false;
        }
        self.passing.store(passing.saturating_sub(rows), Ordering::Relaxed);
        true
    }

    /// Tasks share a trial; a count that is lost between them does no harm.
    fn judge(&self, rows: u64, kept: u64) {
        let seen = self.seen.fetch_add(rows, Ordering::Relaxed) + rows;
        let kept = self.kept.fetch_add(kept, Ordering::Relaxed) + kept;
        if seen < TRIAL_ROWS {
            return;
        }
        self.seen.store(0, Ordering::Relaxed);
        self.kept.store(0, Ordering::Relaxed);
        if kept as f64 > seen as f64 * KEPT_SHARE_MAX {
            let passing = (self.passed.load(Ordering::Relaxed) * 2).max(PASSING_ROWS_MIN);
            self.passed.store(passing, Ordering::Relaxed);
            self.passing.store(passing, Ordering::Relaxed);
        }
    }
}

/// An adaptive filter: true for all rows while it is switched off.
#[derive(Debug)]
pub(crate) struct AdaptiveFilterExpr {
    filter: Arc<dyn PhysicalExpr>,
    trial: Arc<SelectivityStats>,
}

impl AdaptiveFilterExpr {
    /// Puts a filter on trial.
    pub(crate) fn new(filter: Arc<dyn PhysicalExpr>) -> Self {
        AdaptiveFilterExpr { filter, trial: Arc::default() }
    }
}

/// Replaces each adaptive filter in an expression by the filter that it wraps.
///
/// # Errors
/// Those of rebuilding the expression.
pub(crate) fn strip_adaptive_filters(expr: Arc<dyn PhysicalExpr>) -> Result<Arc<dyn PhysicalExpr>> {
    expr.transform_up(|expr| {
        Ok(match expr.downcast_ref::<AdaptiveFilterExpr>() {
            Some(tried) => Transformed::yes(Arc::clone(&tried.filter)),
            None => Transformed::no(expr),
        })
    })
    .data()
}

as_wrapped!(AdaptiveFilterExpr, filter);

impl PhysicalExpr for AdaptiveFilterExpr {
    fn data_type(&self, _input_schema: &Schema) -> Result<DataType> {
        Ok(DataType::Boolean)
    }

    fn nullable(&self, input_schema: &Schema) -> Result<bool> {
        self.filter.nullable(input_schema)
    }

    fn return_field(&self, input_schema: &Schema) -> Result<FieldRef> {
        self.filter.return_field(input_schema)
    }

    fn evaluate(&self, batch: &RecordBatch) -> Result<ColumnarValue> {
        let rows = batch.num_rows() as u64;
        if self.trial.lets_pass(rows) {
            return Ok(ColumnarValue::Scalar(ScalarValue::Boolean(Some(true))));
        }
        // The filter above reports the error, unless another conjunct keeps that row from it.
        let Ok(holds) = self.filter.evaluate(batch) else {
            self.trial.judge(rows, rows);
            return Ok(ColumnarValue::Scalar(ScalarValue::Boolean(Some(true))));
        };
        let holds = holds.into_array(batch.num_rows())?;
        let kept = as_boolean_array(&holds)?;
        self.trial.judge(rows, kept.true_count() as u64);
        Ok(ColumnarValue::Array(holds))
    }

    fn children(&self) -> Vec<&Arc<dyn PhysicalExpr>> {
        vec![&self.filter]
    }

    fn with_new_children(
        self: Arc<Self>,
        mut children: Vec<Arc<dyn PhysicalExpr>>,
    ) -> Result<Arc<dyn PhysicalExpr>> {
        let trial = Arc::clone(&self.trial);
        let filter = children.pop().unwrap_or_else(|| Arc::clone(&self.filter));
        Ok(Arc::new(AdaptiveFilterExpr { filter, trial }))
    }

    /// What row groups and pages are left out by.
    fn snapshot(&self) -> Result<Option<Arc<dyn PhysicalExpr>>> {
        Ok(Some(Arc::clone(&self.filter)))
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.filter.fmt_sql(f)
    }
}
