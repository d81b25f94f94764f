//! Coalescing of batches up to a number of bytes as well as of rows.
//!
//! DataFusion's filter collects a full batch of rows, however long those are. Below this operator
//! it passes each batch on as it comes. The rule is `optimizer::physical::long_rows`.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::{Array, AsArray, RecordBatch};
use datafusion::arrow::compute::BatchCoalescer;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Result, Statistics, internal_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_plan::statistics::{ChildStats, StatisticsArgs};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use futures::{TryStreamExt, stream};

type Plan = Arc<dyn ExecutionPlan>;

/// The rows so far become a batch once their values have this size.
const FULL_LEN_BYTES: usize = 8 << 20;

/// The operator.
#[derive(Debug)]
pub struct ByteCoalesceExec {
    input: Plan,
    batch_rows: usize,
}

impl ByteCoalesceExec {
    /// Collects up to `batch_rows` rows.
    pub fn new_plan(input: Plan, batch_rows: usize) -> Plan {
        Arc::new(ByteCoalesceExec { input, batch_rows })
    }
}

struct Collector {
    /// `None` once it has ended.
    input: Option<SendableRecordBatchStream>,
    coalescer: BatchCoalescer,
    /// At least the size of the rows that wait in `coalescer`.
    len_bytes: usize,
}

impl Collector {
    async fn next_batch(&mut self) -> Result<Option<RecordBatch>> {
        while !self.coalescer.has_completed_batch()
            && let Some(input) = &mut self.input
        {
            match input.try_next().await? {
                Some(batch) => self.push(batch)?,
                None => {
                    self.input = None;
                    self.coalescer.finish_buffered_batch()?;
                }
            }
        }
        Ok(self.coalescer.next_completed_batch())
    }

    fn push(&mut self, batch: RecordBatch) -> Result<()> {
        self.coalescer.push_batch(batch.clone())?;
        if self.coalescer.has_completed_batch() {
            self.len_bytes = 0;
        }
        if self.coalescer.get_buffered_rows() > 0 {
            self.len_bytes += batch.columns().iter().map(|it| used_bytes(it)).sum::<usize>();
        }
        if self.len_bytes >= FULL_LEN_BYTES {
            self.coalescer.finish_buffered_batch()?;
            self.len_bytes = 0;
        }
        Ok(())
    }
}

/// The size of the values of a column, without the strings of other rows that share its buffers.
fn used_bytes(column: &dyn Array) -> usize {
    match column.as_string_view_opt() {
        Some(strings) => strings.total_buffer_bytes_used() + size_of_val(&strings.views()[..]),
        None => column.to_data().get_slice_memory_size().unwrap_or_default(),
    }
}

impl DisplayAs for ByteCoalesceExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl ExecutionPlan for ByteCoalesceExec {
    fn name(&self) -> &'static str {
        "ByteCoalesceExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.input.properties()
    }

    fn children(&self) -> Vec<&Plan> {
        vec![&self.input]
    }

    fn maintains_input_order(&self) -> Vec<bool> {
        vec![true]
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(self: Arc<Self>, children: Vec<Plan>) -> Result<Plan> {
        match <[_; 1]>::try_from(children) {
            Ok([input]) => Ok(Self::new_plan(input, self.batch_rows)),
            Err(_) => internal_err!("ByteCoalesceExec requires one input"),
        }
    }

    fn child_stats_requests(&self, partition: Option<usize>) -> Vec<ChildStats> {
        vec![ChildStats::At(partition)]
    }

    fn statistics_from_inputs(
        &self,
        inputs: &[Arc<Statistics>],
        _: &StatisticsArgs,
    ) -> Result<Arc<Statistics>> {
        match inputs {
            [input] => Ok(Arc::clone(input)),
            _ => internal_err!("ByteCoalesceExec requires one input"),
        }
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let input = self.input.execute(partition, context)?;
        let coalescer = BatchCoalescer::new(self.schema(), self.batch_rows)
            .with_biggest_coalesce_batch_size(Some(self.batch_rows / 2));
        let collector = Collector { input: Some(input), coalescer, len_bytes: 0 };
        let batches = stream::try_unfold(collector, |mut collector| async move {
            Ok(collector.next_batch().await?.map(|batch| (batch, collector)))
        });
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), batches)))
    }
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::{ArrayRef, StringViewArray};
    use datafusion::datasource::memory::MemorySourceConfig;
    use datafusion::physical_plan::collect;

    use super::*;

    /// The lengths of the batches that ten batches of ten strings become.
    fn batch_lens(string_len: usize) -> Vec<usize> {
        let strings: ArrayRef = Arc::new(StringViewArray::from(vec!["x".repeat(string_len); 10]));
        let batch = RecordBatch::try_from_iter([("text", strings)]).expect("a batch");
        let input =
            MemorySourceConfig::try_new_exec(&[vec![batch.clone(); 10]], batch.schema(), None);
        let input = input.expect("a scan");
        let plan = ByteCoalesceExec::new_plan(input, 64);
        let batches = futures::executor::block_on(collect(plan, Arc::default())).expect("rows");
        batches.iter().map(RecordBatch::num_rows).collect()
    }

    #[test]
    fn a_batch_ends_at_its_rows_or_its_bytes() {
        assert_eq!(batch_lens(20), [64, 36]);
        assert_eq!(batch_lens(FULL_LEN_BYTES / 25), [30, 30, 30, 10]);
    }
}
