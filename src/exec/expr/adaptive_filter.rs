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
use swath_common::traverse::Traverse;

/// A filter that keeps more than this share of the rows is suspended. The share is low because
/// DataFusion's Parquet source decodes scattered rows slowly.
const KEPT_SHARE_MAX: f64 = 0.05;
/// Selectivity is measured over this many rows.
const SAMPLE_ROWS: u64 = 32 * 1024;
/// The length of the first pause; each further one is twice as long.
const PAUSE_ROWS_MIN: u64 = 1 << 19;

/// The observed selectivity of a filter.
#[derive(Debug, Default)]
struct SelectivityStats {
    seen: AtomicU64,
    kept: AtomicU64,
    /// The rows that remain of the current pause.
    paused_rows: AtomicU64,
    /// The length of the last pause.
    last_pause_rows: AtomicU64,
}

impl SelectivityStats {
    /// Whether these rows pass without being evaluated.
    fn skips(&self, rows: u64) -> bool {
        let paused_rows = self.paused_rows.load(Ordering::Relaxed);
        if paused_rows == 0 {
            return false;
        }
        self.paused_rows.store(paused_rows.saturating_sub(rows), Ordering::Relaxed);
        true
    }

    /// Records how many of `rows` were kept. Tasks share the counts, and a lost update does no
    /// harm.
    fn record(&self, rows: u64, kept: u64) {
        let seen = self.seen.fetch_add(rows, Ordering::Relaxed) + rows;
        let kept = self.kept.fetch_add(kept, Ordering::Relaxed) + kept;
        if seen < SAMPLE_ROWS {
            return;
        }
        self.seen.store(0, Ordering::Relaxed);
        self.kept.store(0, Ordering::Relaxed);
        if kept as f64 > seen as f64 * KEPT_SHARE_MAX {
            let paused_rows =
                (self.last_pause_rows.load(Ordering::Relaxed) * 2).max(PAUSE_ROWS_MIN);
            self.last_pause_rows.store(paused_rows, Ordering::Relaxed);
            self.paused_rows.store(paused_rows, Ordering::Relaxed);
        }
    }
}

/// An adaptive filter: true for all rows while it is switched off.
#[derive(Debug)]
pub struct AdaptiveFilterExpr {
    filter: Arc<dyn PhysicalExpr>,
    stats: Arc<SelectivityStats>,
}

impl AdaptiveFilterExpr {
    /// Wraps a filter, which is initially switched on.
    pub fn new(filter: Arc<dyn PhysicalExpr>) -> Self {
        AdaptiveFilterExpr { filter, stats: Arc::default() }
    }
}

/// Replaces each adaptive filter in an expression by the filter that it wraps.
///
/// # Errors
/// When the expression cannot be rebuilt.
pub(crate) fn strip_adaptive_filters(expr: Arc<dyn PhysicalExpr>) -> Result<Arc<dyn PhysicalExpr>> {
    expr.transform_up(|expr| {
        Ok(match expr.downcast_ref::<AdaptiveFilterExpr>() {
            Some(adaptive) => Transformed::yes(Arc::clone(&adaptive.filter)),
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
        if self.stats.skips(rows) {
            return Ok(ColumnarValue::Scalar(ScalarValue::Boolean(Some(true))));
        }
        // The filter above reports the error, unless another conjunct keeps that row from it.
        let Ok(holds) = self.filter.evaluate(batch) else {
            self.stats.record(rows, rows);
            return Ok(ColumnarValue::Scalar(ScalarValue::Boolean(Some(true))));
        };
        let holds = holds.into_array(batch.num_rows())?;
        let kept = as_boolean_array(&holds)?;
        self.stats.record(rows, kept.true_count() as u64);
        Ok(ColumnarValue::Array(holds))
    }

    fn children(&self) -> Vec<&Arc<dyn PhysicalExpr>> {
        vec![&self.filter]
    }

    fn with_new_children(
        self: Arc<Self>,
        mut children: Vec<Arc<dyn PhysicalExpr>>,
    ) -> Result<Arc<dyn PhysicalExpr>> {
        let stats = Arc::clone(&self.stats);
        let filter = children.pop().unwrap_or_else(|| Arc::clone(&self.filter));
        Ok(Arc::new(AdaptiveFilterExpr { filter, stats }))
    }

    /// The predicate by which row groups and pages are pruned.
    fn snapshot(&self) -> Result<Option<Arc<dyn PhysicalExpr>>> {
        Ok(Some(Arc::clone(&self.filter)))
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.filter.fmt_sql(f)
    }
}
