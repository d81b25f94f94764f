//! External sort that completes under any memory limit: sorted runs are written to disk and then
//! merged a few at a time (Knuth, The Art of Computer Programming, volume 3, section 5.4).
//!
//! DataFusion's sort (55) is faster, but it needs more memory in order to spill, and fails if rows
//! are wide or other operators hold the memory. Here a refused allocation only ends the current
//! run. The sort is stable.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::compute::interleave_record_batch;
use datafusion::arrow::row::{RowConverter, Rows, SortField};
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::utils::memory::get_record_batch_memory_size;
use datafusion::common::{Result, internal_err};
use datafusion::execution::memory_pool::{
    MemoryConsumer, MemoryPool, MemoryReservation, UnboundedMemoryPool,
};
use datafusion::execution::{SendableRecordBatchStream, SpillFile, TaskContext};
use datafusion::physical_expr::{LexOrdering, PhysicalExpr};
use datafusion::physical_plan::coop::cooperative;
use datafusion::physical_plan::metrics::{
    BaselineMetrics, ExecutionPlanMetricsSet, MetricsSet, SpillMetrics,
};
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::sorts::streaming_merge::StreamingMergeBuilder;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties, SpillManager,
};
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryFutureExt, TryStreamExt};

use super::YieldTimer;
use super::spill::files::MERGED_RUNS_MAX;
use crate::common::string_view::compact_batch;

/// ... of which batches of about this length are in memory then, uncounted.
const BATCH_LEN_BYTES: usize = 128 << 10;
/// A shorter run is not worth a file.
const RUN_LEN_MIN_BYTES: usize = 1 << 20;

type Batches = BoxStream<'static, Result<RecordBatch>>;

/// Sorts each partition.
#[derive(Debug)]
pub(crate) struct ExternalSortExec {
    /// What it stands for.
    sort: SortExec,
    metrics: ExecutionPlanMetricsSet,
}

impl ExternalSortExec {
    pub(crate) fn plan(
        order: LexOrdering,
        input: Arc<dyn ExecutionPlan>,
    ) -> Arc<dyn ExecutionPlan> {
        let sort = SortExec::new(order, input).with_preserve_partitioning(true);
        Arc::new(ExternalSortExec { sort, metrics: ExecutionPlanMetricsSet::new() })
    }

    pub(crate) fn order(&self) -> &LexOrdering {
        self.sort.expr()
    }
}

impl DisplayAs for ExternalSortExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ExternalSortExec: {}", self.order())
    }
}

impl ExecutionPlan for ExternalSortExec {
    fn name(&self) -> &'static str {
        "ExternalSortExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.sort.properties()
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        self.sort.children()
    }

    fn apply_expressions(
        &self,
        visit: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        self.sort.apply_expressions(visit)
    }

    fn with_new_children(
        self: Arc<Self>,
        mut children: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let Some(input) = children.pop() else {
            return internal_err!("ExternalSortExec requires one input");
        };
        Ok(ExternalSortExec::plan(self.order().clone(), input))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let schema = self.schema();
        let fields = self
            .order()
            .iter()
            .map(|key| Ok(SortField::new_with_options(key.expr.data_type(&schema)?, key.options)));
        let metrics = BaselineMetrics::new(&self.metrics, partition);
        let spilled = SpillMetrics::new(&self.metrics, partition);
        let sorter = Sorter {
            order: self.order().clone(),
            converter: RowConverter::new(fields.collect::<Result<_>>()?)?,
            files: SpillManager::new(context.runtime_env(), spilled, self.schema()),
            memory: MemoryConsumer::new("ExternalSortExec")
                .with_can_spill(true)
                .register(context.memory_pool()),
            metrics: metrics.intermediate(),
            batch_rows: context.session_config().batch_size(),
        };
        let batches = sorter.sort(self.sort.input().execute(partition, context)?);
        // What is above would count all texts that a batch points into.
        let batches = batches.try_flatten_stream().map(|batch| Ok(compact_batch(&batch?)?));
        let batches = batches.inspect_ok(move |batch| metrics.record_output(batch.num_rows()));
        Ok(Box::pin(cooperative(RecordBatchStreamAdapter::new(schema, batches.boxed()))))
    }

    fn metrics(&self) -> Option<MetricsSet> {
        Some(self.metrics.clone_inner())
    }
}

/// The sort of one partition.
struct Sorter {
    order: LexOrdering,
    converter: RowConverter,
    files: SpillManager,
    memory: MemoryReservation,
    metrics: BaselineMetrics,
    /// Goes down when long rows come.
    batch_rows: usize,
}

/// Rows in memory, with their keys as bytes that compare as they do.
#[derive(Default)]
struct Run {
    batches: Vec<RecordBatch>,
    keys: Vec<Rows>,
    len_bytes: usize,
}

/// A row of a run: the first bytes of its key, which decide most comparisons, its batch, and its number there.
type Entry = (u64, u64, u32, u32);

impl Sorter {
    async fn sort(mut self, mut input: SendableRecordBatchStream) -> Result<Batches> {
        let (mut run, mut files) = (Run::default(), Vec::new());
        while let Some(batch) = input.try_next().await? {
            self.add(&batch, &mut run)?;
            if !self.book(run.len_bytes) && run.len_bytes >= RUN_LEN_MIN_BYTES {
                let sorted = self.sorted(std::mem::take(&mut run));
                files.extend(self.write(sorted).await?);
            }
        }
        drop(input);
        // A sort that keeps much while it is read starves those above it.
        let stays = files.is_empty() && run.len_bytes < RUN_LEN_MIN_BYTES;
        let last = self.sorted(run);
        if stays {
            return Ok(last);
        }
        files.extend(self.write(last).await?);
        while files.len() > MERGED_RUNS_MAX {
            let mut rest = std::mem::take(&mut files).into_iter();
            while rest.len() > 0 {
                let merged = self.merged(rest.by_ref().take(MERGED_RUNS_MAX).collect())?;
                files.extend(self.write(merged).await?);
            }
        }
        self.merged(files)
    }

    fn add(&mut self, batch: &RecordBatch, run: &mut Run) -> Result<()> {
        let _timer = self.metrics.elapsed_compute().timer();
        let (batch, row_count) = (compact_batch(batch)?, batch.num_rows());
        if row_count == 0 {
            return Ok(());
        }
        let keys = self.order.iter().map(|key| key.expr.evaluate(&batch)?.into_array(row_count));
        let keys = self.converter.convert_columns(&keys.collect::<Result<Vec<_>>>()?)?;
        run.len_bytes +=
            get_record_batch_memory_size(&batch) + keys.size() + row_count * size_of::<Entry>();
        run.batches.push(batch);
        run.keys.push(keys);
        Ok(())
    }

    /// Books a run if as much again is left for operators that cannot spill.
    fn book(&self, len_bytes: usize) -> bool {
        let has_room = self.memory.try_resize(2 * len_bytes).is_ok();
        if has_room {
            self.memory.shrink(len_bytes);
        }
        has_room
    }

    fn sorted(&mut self, Run { batches, keys, len_bytes }: Run) -> Batches {
        let _timer = self.metrics.elapsed_compute().timer();
        let mut entries: Vec<Entry> = Vec::with_capacity(keys.iter().map(Rows::num_rows).sum());
        for (keys, batch) in keys.iter().zip(0..) {
            entries.extend(keys.iter().zip(0..).map(|(key, row)| {
                let mut head = [0; 16];
                let len = key.data().len().min(head.len());
                head[..len].copy_from_slice(&key.data()[..len]);
                let head = u128::from_be_bytes(head);
                ((head >> 64) as u64, head as u64, batch, row)
            }));
        }
        let whole =
            |&(_, _, batch, row): &Entry| (keys[batch as usize].row(row as usize), batch, row);
        entries.sort_unstable_by(|a, b| {
            (a.0, a.1).cmp(&(b.0, b.1)).then_with(|| whole(a).cmp(&whole(b)))
        });
        if len_bytes >= RUN_LEN_MIN_BYTES {
            self.batch_rows =
                (entries.len() * BATCH_LEN_BYTES / len_bytes).clamp(1, self.batch_rows);
        }
        let batch_rows = self.batch_rows;
        let sorted = (0..entries.len()).step_by(batch_rows).map(move |start| {
            let rows = entries[start..].iter().take(batch_rows);
            let rows: Vec<_> =
                rows.map(|&(.., batch, row)| (batch as usize, row as usize)).collect();
            Ok(interleave_record_batch(&batches.iter().collect::<Vec<_>>(), &rows)?)
        });
        stream::iter(sorted).boxed()
    }

    /// Writes sorted rows, whose memory is free then; None if there are none.
    async fn write(&self, mut batches: Batches) -> Result<Option<Arc<dyn SpillFile>>> {
        let (mut file, mut pace) =
            (self.files.create_in_progress_file("ExternalSortExec")?, YieldTimer::new());
        while let Some(batch) = batches.try_next().await? {
            file.append_batch(&batch)?;
            pace.rest().await;
        }
        self.memory.free();
        file.finish()
    }

    fn merged(&self, files: Vec<Arc<dyn SpillFile>>) -> Result<Batches> {
        let runs =
            files.into_iter().map(|file| self.files.read_spill_as_stream_unbuffered(file, None));
        let uncounted: Arc<dyn MemoryPool> = Arc::new(UnboundedMemoryPool::default());
        let merge = StreamingMergeBuilder::new()
            .with_streams(runs.collect::<Result<_>>()?)
            .with_schema(Arc::clone(self.files.schema()))
            .with_expressions(&self.order)
            .with_metrics(self.metrics.intermediate())
            .with_batch_size(self.batch_rows)
            .with_round_robin_tie_breaker(false)
            .with_reservation(MemoryConsumer::new("ExternalSortExec").register(&uncounted));
        Ok(merge.build()?.boxed())
    }
}
