//! Filter pushdown for CSV: evaluates a predicate on its own columns before the other columns are
//! decoded.
//!
//! Invariant: this is only an optimization. The operator that owns the predicate still applies it
//! to the output, so all rows are kept whenever the predicate cannot be evaluated here or is not
//! worth its cost.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, RecordBatch, RecordBatchOptions,
};
use datafusion::arrow::compute::{filter, filter_record_batch, prep_null_mask_filter};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::arrow::error::ArrowError;
use datafusion::physical_expr::expressions::DynamicFilterTracking;
use datafusion::physical_expr::utils::{collect_columns, reassign_expr_columns};
use datafusion::physical_expr::{PhysicalExpr, conjunction, split_conjunction};
use datafusion::physical_expr_common::physical_expr::is_volatile;
use swath_common::string_view;

use crate::{ReadRequest, Wanted};

/// Filtering a run does not pay if more than this share of its rows passes.
const KEPT_SHARE_MAX: f64 = 0.7;
/// The initial and maximum number of runs that are not filtered after an unselective one. Each
/// further unselective run doubles the pause.
const PAUSE_RUNS: (u32, u32) = (4, 64);

/// Finds the rows for which the other columns are worth decoding.
pub(crate) struct Prefilter {
    predicate: Arc<dyn PhysicalExpr>,
    /// The columns of the request that the predicate reads, in order.
    columns: Vec<usize>,
    schema: SchemaRef,
    pause_runs: u32,
    /// The number of runs to pass unfiltered before the next attempt.
    wait_runs: u32,
}

impl Prefilter {
    /// Returns the prefilter of a request, or `None` if it would not save decoding any column.
    pub(crate) fn new(request: &ReadRequest) -> Option<Self> {
        let prefilter = Prefilter::from_predicate(&request.schema, request.predicate.as_ref()?)?;
        let is_decoded = |idx: &usize| matches!(request.columns[*idx], Wanted::Column(_));
        let decoded_count = (0..request.columns.len()).filter(is_decoded).count();
        let columns = &prefilter.columns;
        (columns.iter().all(is_decoded) && columns.len() != decoded_count).then_some(prefilter)
    }

    /// A prefilter with only the dynamic filters of a request, such as those of joins, for rows
    /// that are already decoded. Operators above the scan apply the other filters anyway.
    pub(crate) fn from_dynamic_filters(request: &ReadRequest) -> Option<Self> {
        let parts = split_conjunction(request.predicate.as_ref()?);
        let dynamic = parts
            .into_iter()
            .filter(|part| DynamicFilterTracking::classify(part).contains_dynamic_filter());
        Prefilter::from_predicate(&request.schema, &conjunction(dynamic.map(Arc::clone)))
    }

    fn from_predicate(schema: &SchemaRef, predicate: &Arc<dyn PhysicalExpr>) -> Option<Self> {
        let columns: BTreeSet<usize> =
            collect_columns(predicate).iter().map(|column| column.index()).collect();
        let columns: Vec<usize> = columns.into_iter().collect();
        if columns.is_empty() || is_volatile(predicate) {
            return None;
        }
        let schema = Arc::new(schema.project(&columns).ok()?);
        let predicate = reassign_expr_columns(Arc::clone(predicate), &schema).ok()?;
        Some(Prefilter { predicate, columns, schema, pause_runs: PAUSE_RUNS.0, wait_runs: 0 })
    }

    /// Returns the rows of a batch that may pass.
    pub(crate) fn filter_batch(&mut self, batch: RecordBatch) -> RecordBatch {
        if !self.should_filter() {
            return batch;
        }
        let arrays = self.columns.iter().map(|&idx| Arc::clone(batch.column(idx))).collect();
        let passing = self.passing(arrays, batch.num_rows());
        let filtered = passing.map(|passing| filter_record_batch(&batch, &passing));
        filtered.and_then(Result::ok).unwrap_or(batch)
    }

    /// The columns to decode first.
    pub(crate) fn columns(&self) -> &[usize] {
        &self.columns
    }

    /// Whether the next run should be filtered. Each call counts down the pause.
    pub(crate) fn should_filter(&mut self) -> bool {
        let should_filter = self.wait_runs == 0;
        self.wait_runs = self.wait_runs.saturating_sub(1);
        should_filter
    }

    /// Which of `row_count` rows may pass, given the arrays of [`Self::columns`]. `None` keeps all.
    pub(crate) fn passing(
        &mut self,
        arrays: Vec<ArrayRef>,
        row_count: usize,
    ) -> Option<BooleanArray> {
        let options = RecordBatchOptions::new().with_row_count(Some(row_count));
        let batch =
            RecordBatch::try_new_with_options(Arc::clone(&self.schema), arrays, &options).ok()?;
        // Errors are left to the filter above, where short-circuit evaluation may avoid them.
        let mask = self.predicate.evaluate(&batch).and_then(|value| value.into_array(row_count));
        let mask = mask.ok()?;
        let mask = mask.as_boolean_opt()?;
        let passing = match mask.nulls() {
            Some(_) => prep_null_mask_filter(mask),
            None => mask.clone(),
        };
        if passing.true_count() as f64 > KEPT_SHARE_MAX * row_count as f64 {
            self.wait_runs = self.pause_runs;
            self.pause_runs = (self.pause_runs * 2).min(PAUSE_RUNS.1);
            return None;
        }
        self.pause_runs = PAUSE_RUNS.0;
        Some(passing)
    }
}

/// Filters an array and compacts its strings, so that the dropped rows use no memory.
pub(crate) fn filter_and_compact(
    array: &dyn Array,
    passing: &BooleanArray,
) -> Result<ArrayRef, ArrowError> {
    Ok(string_view::compact(&filter(array, passing)?, 1.0))
}
