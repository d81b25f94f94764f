//! Unnest of one list column: the items are the child array of the list, so they need no copy.
//!
//! DataFusion's operator aligns several lists and pads them with NULLs, row by row. It remains in
//! use for that. An output batch has at most the batch size, and nothing is held between batches.

use std::fmt;
use std::iter::repeat_n;
use std::sync::Arc;

use datafusion::arrow::array::{Array, AsArray, RecordBatch, UInt32Array};
use datafusion::arrow::compute::take;
use datafusion::arrow::datatypes::{DataType, SchemaRef};
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{DataFusionError, NullHandling, Result};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_plan::coop::cooperative;
use datafusion::physical_plan::metrics::{BaselineMetrics, ExecutionPlanMetricsSet, MetricsSet};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::unnest::UnnestExec;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use futures::{StreamExt, TryStreamExt, stream};
use swath_functions::bounds::Bounds;

/// Operators account for the whole array behind a slice, so the items of longer arrays are copied.
const SLICED_BATCHES_MAX: usize = 4;

/// The operator. NULL and empty lists produce no rows.
#[derive(Debug)]
pub struct ListUnnestExec {
    /// The operator that this one replaces, which has the input and the properties.
    original: UnnestExec,
    column: usize,
    metrics: ExecutionPlanMetricsSet,
}

impl ListUnnestExec {
    /// The replacement for one of DataFusion's operators, if it unnests one level of one list.
    pub fn from_plan(unnest: &UnnestExec) -> Option<Self> {
        let ([list], []) = (unnest.list_column_indices(), unnest.struct_column_indices()) else {
            return None;
        };
        let (column, schema) = (list.index_in_input_schema, unnest.input().schema());
        let is_supported = list.depth == 1
            && unnest.options().null_handling == NullHandling::Drop
            && matches!(schema.field(column).data_type(), DataType::List(_))
            && schema.fields().len() == unnest.schema().fields().len();
        let metrics = ExecutionPlanMetricsSet::new();
        is_supported.then(|| ListUnnestExec { original: unnest.clone(), column, metrics })
    }
}

/// The output batches of one input batch.
struct Items {
    batch: RecordBatch,
    column: usize,
    schema: SchemaRef,
    batch_size: usize,
    /// The next row, and the next item in the child array.
    row: usize,
    item: usize,
}

impl Items {
    fn next_batch(&mut self, bounds: &Bounds) -> Result<Option<RecordBatch>> {
        let lists = self.batch.column(self.column).as_list::<i32>();
        let (offsets, values) = (lists.value_offsets(), lists.values());
        // A NULL list may have items in the child array, which must be skipped.
        let is_hidden = |row: usize| lists.is_null(row) && offsets[row] < offsets[row + 1];
        let has_gaps = lists.null_count() > 0;
        let mut rows: Vec<u32> = Vec::new();
        let mut items: Vec<u32> = Vec::new();
        let repeats_rows = self.batch.num_columns() > 1;
        let (mut start, mut len) = (self.item, 0);
        while self.row < lists.len() && len < self.batch_size {
            let end = offsets[self.row + 1] as usize;
            if has_gaps && is_hidden(self.row) {
                items.extend(start as u32..self.item as u32);
                (start, self.item) = (end, end);
            }
            let count = (end - self.item).min(self.batch_size - len);
            if repeats_rows {
                rows.extend(repeat_n(self.row as u32, count));
            }
            (self.item, len) = (self.item + count, len + count);
            self.row += usize::from(self.item == end);
        }
        if len == 0 {
            return Ok(None);
        }
        let values = if items.is_empty() && values.len() <= SLICED_BATCHES_MAX * self.batch_size {
            values.slice(start, len)
        } else {
            items.extend(start as u32..self.item as u32);
            take(values, &UInt32Array::from(items), None)?
        };
        let rows = UInt32Array::from(rows);
        let mut columns = Vec::with_capacity(self.batch.num_columns());
        for (index, column) in self.batch.columns().iter().enumerate() {
            columns.push(match index == self.column {
                true => Arc::clone(&values),
                false => {
                    bounds.check_take("unnest", column.as_ref(), &rows)?;
                    take(column, &rows, None)?
                }
            });
        }
        Ok(Some(RecordBatch::try_new(Arc::clone(&self.schema), columns)?))
    }
}

impl DisplayAs for ListUnnestExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl ExecutionPlan for ListUnnestExec {
    fn name(&self) -> &'static str {
        "ListUnnestExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.original.properties()
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        self.original.children()
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(
        self: Arc<Self>,
        mut children: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let original = UnnestExec::new(
            children.swap_remove(0),
            self.original.list_column_indices().to_vec(),
            Vec::new(),
            self.schema(),
            self.original.options().clone(),
        )?;
        let metrics = ExecutionPlanMetricsSet::new();
        Ok(Arc::new(ListUnnestExec { original, column: self.column, metrics }))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let (column, schema) = (self.column, self.schema());
        let batch_size = context.session_config().batch_size().max(1);
        let metrics = BaselineMetrics::new(&self.metrics, partition);
        let compute_time = metrics.elapsed_compute().clone();
        let bounds = Bounds::from_options(context.session_config().options()).clone();
        let unnest = move |batch: RecordBatch| {
            let item = batch.column(column).as_list::<i32>().value_offsets()[0] as usize;
            let (schema, compute_time) = (Arc::clone(&schema), compute_time.clone());
            let mut items = Items { batch, column, schema, batch_size, row: 0, item };
            let bounds = bounds.clone();
            stream::iter(std::iter::from_fn(move || {
                let _timer = compute_time.timer();
                items.next_batch(&bounds).transpose()
            }))
        };
        let input = self.original.input().execute(partition, context)?;
        let batches: stream::BoxStream<'static, Result<RecordBatch, DataFusionError>> = input
            .map_ok(unnest)
            .try_flatten()
            .inspect_ok(move |batch| metrics.record_output(batch.num_rows()))
            .boxed();
        Ok(Box::pin(cooperative(RecordBatchStreamAdapter::new(self.schema(), batches))))
    }

    fn metrics(&self) -> Option<MetricsSet> {
        Some(self.metrics.clone_inner())
    }
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::{ArrayRef, Int32Array, ListArray};
    use datafusion::arrow::buffer::OffsetBuffer;
    use datafusion::arrow::datatypes::{Field, Int32Type, Schema};

    use super::*;

    #[test]
    fn items_of_null_lists_are_skipped_at_any_batch_size() {
        let lists = ListArray::new(
            Arc::new(Field::new_list_field(DataType::Int32, true)),
            OffsetBuffer::from_lengths([1, 2, 0, 2, 5, 0, 1]),
            Arc::new(Int32Array::from_iter_values(0..11)),
            Some(vec![true, true, true, false, true, false, false].into()),
        );
        let ids: ArrayRef = Arc::new(Int32Array::from_iter_values(0..7));
        let batch = RecordBatch::try_from_iter([("id", ids), ("list", Arc::new(lists) as _)]);
        let batch = batch.expect("a batch").slice(1, 6);
        let fields = ["id", "item"].map(|name| Field::new(name, DataType::Int32, true));
        let bounds = Bounds::new(usize::MAX, usize::MAX);
        for batch_size in 1..9 {
            let (batch, schema) = (batch.clone(), Arc::new(Schema::new(fields.to_vec())));
            let mut items = Items { batch, column: 1, schema, batch_size, row: 0, item: 1 };
            let mut found = Vec::new();
            while let Some(batch) = items.next_batch(&bounds).expect("a batch") {
                assert!(batch.num_rows() <= batch_size);
                let values = |at: usize| batch.column(at).as_primitive::<Int32Type>().values();
                found.extend(values(0).iter().copied().zip(values(1).iter().copied()));
            }
            assert_eq!(found, [(1, 1), (1, 2), (4, 5), (4, 6), (4, 7), (4, 8), (4, 9)]);
        }
    }
}
