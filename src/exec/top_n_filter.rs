//! Top-N prefilter: drops the rows whose first sort key is already beaten by N earlier rows.
//!
//! A top-N sorts and copies its rows whenever it tightens its bound. For a large N, such as that of
//! a reservoir sample, selecting among the keys alone is cheaper. This operator passes on a
//! superset of the top N rows, in few and full batches. Unless a scan gains from an early bound of
//! the top-N, it holds its candidates and filters them again at the end. When memory is short, it
//! drops fewer rows.

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::{Array, BooleanArray, RecordBatch};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::compute::{BatchCoalescer, SortOptions};
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::utils::memory::get_record_batch_memory_size;
use datafusion::common::{DataFusionError, Result};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_plan::metrics::{BaselineMetrics, ExecutionPlanMetricsSet, MetricsSet};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use futures::TryStreamExt;

use super::spill::MemoryBudget;
use crate::common::normalized_key::prefix_words;

/// Held rows are filtered again once there are this many times N.
const HELD_FACTOR: usize = 4;
/// More is not held, so that the top-N itself does not run short of memory.
const HELD_BYTES_MAX: usize = 32 << 20;
/// A batch of wide rows is complete at about this size.
const BATCH_BYTES_MAX: usize = 4 << 20;

/// Keeps, in each partition, the rows that may be among the first `count` by one column.
#[derive(Debug)]
pub(crate) struct TopNFilterExec {
    input: Arc<dyn ExecutionPlan>,
    column: usize,
    options: SortOptions,
    count: usize,
    holds_rows: bool,
    metrics: ExecutionPlanMetricsSet,
}

impl TopNFilterExec {
    /// `count` must be positive, and the column a number or a temporal value of up to 64 bits.
    pub(crate) fn new(
        input: Arc<dyn ExecutionPlan>,
        column: usize,
        options: SortOptions,
        count: usize,
    ) -> Self {
        let metrics = ExecutionPlanMetricsSet::new();
        TopNFilterExec { input, column, options, count, holds_rows: false, metrics }
    }

    /// Whether candidates are held until the input ends, as far as memory allows.
    pub(crate) fn with_holding(self, holds_rows: bool) -> Self {
        TopNFilterExec { holds_rows, ..self }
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
    fn keys(&self, column: &dyn Array) -> Vec<u64> {
        prefix_words(column, self.options).0
    }

    /// Adds keys, and returns which are within the bound. Ties pass, because later keys order them.
    fn update(&mut self, column: &dyn Array) -> BooleanArray {
        let keys = self.keys(column);
        let passes = BooleanBuffer::collect_bool(keys.len(), |row| keys[row] <= self.bound);
        self.smallest.extend(passes.set_indices().map(|row| keys[row]));
        if self.smallest.len() >= self.count + self.count / 2 {
            self.tighten();
        }
        BooleanArray::from(passes)
    }

    fn tighten(&mut self) {
        if self.smallest.len() >= self.count {
            self.bound = *self.smallest.select_nth_unstable(self.count - 1).1;
            self.smallest.truncate(self.count);
        }
    }
}

/// The rows of one partition that have passed and are not yet emitted.
struct Candidates {
    column: usize,
    threshold: Threshold,
    coalescer: BatchCoalescer,
    batches: VecDeque<RecordBatch>,
    is_holding: bool,
    /// The rows and the bytes that `batches` has received while it is held.
    held_rows: usize,
    held_bytes: usize,
    /// An estimate of the size of the incomplete batch in `coalescer`.
    coalesced_bytes: usize,
    memory: MemoryBudget,
}

impl Candidates {
    fn push(&mut self, batch: RecordBatch) -> Result<()> {
        let passes = self.threshold.update(batch.column(self.column).as_ref());
        self.coalesce(batch, &passes)?;
        let count = self.threshold.count;
        if self.is_holding && self.held_rows > HELD_FACTOR * count {
            self.filter_again()?;
            // Ties cannot be dropped.
            self.is_holding = self.held_rows <= HELD_FACTOR / 2 * count;
        }
        let key_bytes = self.threshold.smallest.capacity() * size_of::<u64>();
        self.is_holding = self.is_holding
            && self.held_bytes <= HELD_BYTES_MAX
            && self.memory.try_resize(key_bytes + self.held_bytes);
        if !self.is_holding && !self.memory.try_resize(key_bytes) {
            // The bound stays valid, and later keys can still lower it.
            self.threshold.tighten();
            self.threshold.smallest = Vec::new();
            self.memory.resize(0);
        }
        Ok(())
    }

    fn coalesce(&mut self, batch: RecordBatch, passes: &BooleanArray) -> Result<()> {
        let row_bytes = batch.get_array_memory_size() / batch.num_rows().max(1);
        self.coalesced_bytes += row_bytes * passes.true_count();
        self.coalescer.push_batch_with_filter(batch, passes)?;
        if self.coalesced_bytes > BATCH_BYTES_MAX {
            self.coalescer.finish_buffered_batch()?;
        }
        self.collect_batches();
        Ok(())
    }

    fn finish(&mut self) -> Result<()> {
        self.filter_again()?;
        self.coalescer.finish_buffered_batch()?;
        self.collect_batches();
        self.is_holding = false;
        self.threshold.smallest = Vec::new();
        self.memory.resize(0);
        Ok(())
    }

    fn collect_batches(&mut self) {
        while let Some(batch) = self.coalescer.next_completed_batch() {
            self.coalesced_bytes = 0;
            self.held_rows += batch.num_rows();
            self.held_bytes += get_record_batch_memory_size(&batch);
            self.batches.push_back(batch);
        }
    }

    /// Drops the rows that later ones have beaten. Rows stay in their order.
    fn filter_again(&mut self) -> Result<()> {
        self.coalescer.finish_buffered_batch()?;
        self.collect_batches();
        self.threshold.tighten();
        (self.held_rows, self.held_bytes) = (0, 0);
        for batch in std::mem::take(&mut self.batches) {
            let keys = self.threshold.keys(batch.column(self.column).as_ref());
            let bound = self.threshold.bound;
            let passes = BooleanBuffer::collect_bool(keys.len(), |row| keys[row] <= bound);
            self.coalesce(batch, &passes.into())?;
        }
        Ok(())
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
        let filter = Self::new(children.swap_remove(0), self.column, self.options, self.count);
        Ok(Arc::new(filter.with_holding(self.holds_rows)))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let memory = MemoryBudget::shared("TopNFilterExec", &context);
        let (options, count) = (self.options, self.count);
        let candidates = Candidates {
            column: self.column,
            threshold: Threshold { options, count, smallest: Vec::new(), bound: u64::MAX },
            coalescer: BatchCoalescer::new(self.schema(), context.session_config().batch_size()),
            batches: VecDeque::new(),
            is_holding: self.holds_rows,
            held_rows: 0,
            held_bytes: 0,
            coalesced_bytes: 0,
            memory,
        };
        let state = (Some(self.input.execute(partition, context)?), candidates);
        let batches =
            futures::stream::try_unfold(state, |(mut input, mut candidates)| async move {
                while (candidates.is_holding || candidates.batches.is_empty())
                    && let Some(batches) = &mut input
                {
                    if let Some(batch) = batches.try_next().await? {
                        candidates.push(batch)?;
                    } else {
                        input = None;
                        candidates.finish()?;
                    }
                }
                let batch = candidates.batches.pop_front();
                Ok::<_, DataFusionError>(batch.map(|batch| (batch, (input, candidates))))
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
