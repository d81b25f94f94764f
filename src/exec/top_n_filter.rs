//! Top-N prefilter: drops the rows whose first sort key is already beaten by N earlier rows.
//!
//! DataFusion's top-N keeps a heap in row format and sorts it again whenever it holds many input
//! batches. For a large N, such as that of a reservoir sample, this takes most of the time. This
//! operator passes on a superset of the top N rows, in few and full batches.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::{Array, BooleanArray, RecordBatch};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::compute::{BatchCoalescer, SortOptions};
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{DataFusionError, Result};
use datafusion::execution::memory_pool::MemoryConsumer;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_plan::metrics::{BaselineMetrics, ExecutionPlanMetricsSet, MetricsSet};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use futures::{StreamExt, TryStreamExt};

use super::normalized_key::ascending_words;

/// Keeps, in each partition, the rows that may be among the first `count` by one column.
#[derive(Debug)]
pub(crate) struct TopNFilterExec {
    input: Arc<dyn ExecutionPlan>,
    column: usize,
    options: SortOptions,
    count: usize,
    metrics: ExecutionPlanMetricsSet,
}

impl TopNFilterExec {
    /// `count` must be positive, and the column a number or a time of up to 64 bits.
    pub(crate) fn new(
        input: Arc<dyn ExecutionPlan>,
        column: usize,
        options: SortOptions,
        count: usize,
    ) -> Self {
        TopNFilterExec { input, column, options, count, metrics: ExecutionPlanMetricsSet::new() }
    }

    /// The operator as a line of EXPLAIN.
    pub(crate) fn describe(&self) -> String {
        let schema = self.input.schema();
        format!("Top-N filter: {}, top {}", schema.field(self.column).name(), self.count)
    }
}

/// The smallest keys so far.
struct Threshold {
    options: SortOptions,
    count: usize,
    smallest: Vec<u64>,
    /// At least `count` rows have a key that is no greater.
    bound: u64,
}

impl Threshold {
    /// Adds keys, and returns which are within the bound. Ties pass, because later keys order them.
    fn update(&mut self, column: &dyn Array) -> Result<BooleanArray> {
        let mut keys = ascending_words(column)?;
        if self.options.descending {
            keys.iter_mut().for_each(|key| *key = !*key);
        }
        if let Some(nulls) = column.nulls() {
            let null = if self.options.nulls_first { 0 } else { u64::MAX };
            (!nulls.inner()).set_indices().for_each(|row| keys[row] = null);
        }
        let passes = BooleanBuffer::collect_bool(keys.len(), |row| keys[row] <= self.bound);
        self.smallest.extend(passes.set_indices().map(|row| keys[row]));
        if self.smallest.len() >= self.count + self.count / 2 {
            self.bound = *self.smallest.select_nth_unstable(self.count - 1).1;
            self.smallest.truncate(self.count);
        }
        Ok(BooleanArray::from(passes))
    }
}

impl DisplayAs for TopNFilterExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.describe())
    }
}

impl ExecutionPlan for TopNFilterExec {
    fn name(&self) -> &'static str {
        "TopNFilterExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.input.properties()
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        vec![&self.input]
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
        Ok(Arc::new(Self::new(children.swap_remove(0), self.column, self.options, self.count)))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let memory = MemoryConsumer::new("TopNFilterExec").register(context.memory_pool());
        let output = BatchCoalescer::new(self.schema(), context.session_config().batch_size());
        let (column, options, count) = (self.column, self.options, self.count);
        let threshold = Threshold { options, count, smallest: Vec::new(), bound: u64::MAX };
        let input = self.input.execute(partition, context)?.fuse();
        let state = (input, threshold, output, memory);
        let batches = futures::stream::try_unfold(state, move |mut state| async move {
            let (input, threshold, output, memory) = &mut state;
            while !output.has_completed_batch() {
                let Some(batch) = input.try_next().await? else {
                    output.finish_buffered_batch()?;
                    break;
                };
                let passes = threshold.update(batch.column(column).as_ref())?;
                output.push_batch_with_filter(batch, &passes)?;
                memory.try_resize(threshold.smallest.capacity() * size_of::<u64>())?;
            }
            let batch = output.next_completed_batch();
            Ok::<_, DataFusionError>(batch.map(|batch| (batch, state)))
        });
        let metrics = BaselineMetrics::new(&self.metrics, partition);
        let batches =
            batches.inspect_ok(move |batch: &RecordBatch| metrics.record_output(batch.num_rows()));
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), batches)))
    }

    fn metrics(&self) -> Option<MetricsSet> {
        Some(self.metrics.clone_inner())
    }
}
