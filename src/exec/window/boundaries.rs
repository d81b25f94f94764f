//! Finds where partitions or peer groups start in batches in which their rows are adjacent.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::compute::partition;
use datafusion::common::utils::get_row_at_idx;
use datafusion::common::{Result, ScalarValue};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::window::WindowExpr;
use datafusion::physical_expr_common::utils::evaluate_expressions_to_arrays;

use super::Window;

pub(super) struct Boundaries {
    keys: Vec<Arc<dyn PhysicalExpr>>,
    last_key: Option<Vec<ScalarValue>>,
}

impl Boundaries {
    pub(super) fn new(window: &Window) -> Self {
        Boundaries { keys: window.partition_by().to_vec(), last_key: None }
    }

    /// For the peer groups of a single partition.
    pub(super) fn for_peers(expr: &dyn WindowExpr) -> Self {
        let keys = expr.order_by().iter().map(|key| Arc::clone(&key.expr)).collect();
        Boundaries { keys, last_key: None }
    }

    /// The rows of the next batch that start a partition or a peer group.
    pub(super) fn find_starts(&mut self, batch: &RecordBatch) -> Result<Vec<usize>> {
        let mut starts = Vec::new();
        let Some(last_row) = batch.num_rows().checked_sub(1) else { return Ok(starts) };
        let keys = evaluate_expressions_to_arrays(&self.keys, batch)?;
        let previous = self.last_key.replace(get_row_at_idx(&keys, last_row)?);
        if previous != Some(get_row_at_idx(&keys, 0)?) {
            starts.push(0);
        }
        if !keys.is_empty() {
            starts.extend(partition(&keys)?.ranges().iter().skip(1).map(|rows| rows.start));
        }
        Ok(starts)
    }
}
