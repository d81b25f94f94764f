//! The cross join of a left input in memory.
//!
//! For each right batch, each left row is paired with all of its rows, in order. A short right
//! batch, such as a series of ten numbers, is repeated for as many left rows as fill a batch.

use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch, RecordBatchOptions, UInt32Array};
use datafusion::arrow::compute::take;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::Result;
use datafusion::physical_plan::metrics::BaselineMetrics;
use futures::{StreamExt, TryStreamExt, stream};
use swath_common::string_view;
use swath_functions::bounds::size::{Views, array_bytes};

use crate::spill::Batches;

/// The most that a join without keys copies for one batch, unless a single left row needs more.
pub(crate) const COPIED_BYTES_MAX: usize = 16 << 20;

/// What the tasks of a cross join share.
pub(crate) struct CrossJoin {
    pub(crate) schema: SchemaRef,
    pub(crate) left: Vec<RecordBatch>,
    /// The rows of an output batch, unless a right batch has more.
    pub(crate) batch_rows: usize,
}

impl CrossJoin {
    /// The output of the task that reads `right`.
    pub(crate) fn run(self: Arc<Self>, right: Batches, metrics: BaselineMetrics) -> Batches {
        if self.left.iter().all(|batch| batch.num_rows() == 0) {
            return stream::empty().boxed();
        }
        let metrics = Arc::new(metrics);
        let pair_with_left = move |right: RecordBatch| {
            let join = Arc::clone(&self);
            let metrics = Arc::clone(&metrics);
            stream::iter(self.left_runs(&right)).map(move |(batch, rows)| {
                let _timer = metrics.elapsed_compute().timer();
                let pairs = join.pair(&join.left[batch], rows, &right)?;
                metrics.record_output(pairs.num_rows());
                Ok(pairs)
            })
        };
        right.map_ok(pair_with_left).try_flatten().boxed()
    }

    /// For each output batch, the index of a left batch and its rows.
    fn left_runs(
        self: &Arc<Self>,
        right: &RecordBatch,
    ) -> impl Iterator<Item = (usize, Range<usize>)> + use<> {
        let sizes = right.columns().iter().map(|column| array_bytes(column, Views::Shared));
        let repeats_max = COPIED_BYTES_MAX / sizes.sum::<usize>().max(1);
        let run_len = (self.batch_rows / right.num_rows().max(1)).min(repeats_max).max(1);
        let join = Arc::clone(self);
        (0..self.left.len()).flat_map(move |batch| {
            let len = join.left[batch].num_rows();
            (0..len).step_by(run_len).map(move |start| (batch, start..len.min(start + run_len)))
        })
    }

    fn pair(
        &self,
        left: &RecordBatch,
        rows: Range<usize>,
        right: &RecordBatch,
    ) -> Result<RecordBatch> {
        let right_len = right.num_rows();
        let mut columns = Vec::with_capacity(self.schema.fields().len());
        let mut left_rows = Vec::with_capacity(rows.len() * right_len);
        for row in rows.clone() {
            left_rows.resize(left_rows.len() + right_len, row as u32);
        }
        take_columns(left, left_rows, &mut columns)?;
        if rows.len() == 1 {
            columns.extend_from_slice(right.columns());
        } else {
            let right_rows = Vec::from_iter(0..right_len as u32).repeat(rows.len());
            take_columns(right, right_rows, &mut columns)?;
        }
        let options = RecordBatchOptions::new().with_row_count(Some(rows.len() * right_len));
        Ok(RecordBatch::try_new_with_options(Arc::clone(&self.schema), columns, &options)?)
    }
}

fn take_columns(batch: &RecordBatch, rows: Vec<u32>, output: &mut Vec<ArrayRef>) -> Result<()> {
    let rows = UInt32Array::from(rows);
    for column in batch.columns() {
        output.push(string_view::release_unused_buffers(take(column, &rows, None)?));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use datafusion::physical_plan::collect;
    use datafusion::physical_plan::joins::CrossJoinExec;
    use datafusion::prelude::SessionContext;
    use swath_testing::operators::{Compare, Input, Plan, compare_with_datafusion};

    use super::*;
    use crate::loop_join::replacement;
    use crate::testing::configs;

    fn cross_join(left: &Input, right: &Input) -> Plan {
        Arc::new(CrossJoinExec::new(left.scan(), right.scan()))
    }

    fn replace(theirs: Plan) -> Plan {
        replacement(&theirs).expect("a cross join")
    }

    #[test]
    fn rows_and_their_order_are_those_of_datafusion() {
        for left_len in [0, 1, 2, 23] {
            for right_len in [0, 1, 3, 40] {
                let left = Input::random(1, left_len, 9, 1);
                let right = Input::random(2, right_len, 9, 2);
                let theirs = || cross_join(&left, &right);
                compare_with_datafusion(theirs, replace, &configs(), Compare::Rows);
                // The order depends on the size of the right batches.
                compare_with_datafusion(theirs, replace, &configs()[..1], Compare::RowsInOrder);
            }
        }
    }

    #[tokio::test]
    async fn a_short_right_input_gives_no_batch_for_each_left_row() {
        let left = Input::random(1, 500, 500, 1);
        let join = replace(cross_join(&left, &Input::random(2, 4, 4, 1)));
        let context = SessionContext::new().task_ctx();
        let batches = collect(Arc::clone(&join), context).await.expect("rows");
        assert!(batches.len() < 100, "{} batches", batches.len());
        assert_eq!(join.metrics().and_then(|metrics| metrics.output_rows()), Some(2000));
    }
}
