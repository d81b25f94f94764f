//! Range join: a join on inequalities in O(n log n) plus its output, with or without equality keys.
//!
//! The build side is sorted into an index (`index`), and each task streams its part of the probe
//! side through it (`probe`), so the probe side is neither sorted nor kept. An ASOF join arrives
//! here as a join with intervals that do not overlap. `spill` takes over if memory runs out.
//!
//! The operator takes the place of a hash join or nested loop join in a finished plan, and keeps
//! the inputs, partitioning and row order of that join. If the build side turns out to have only a
//! few rows for each key, the original join is faster and runs instead, with its dynamic filter.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::compute::concat_batches;
use datafusion::arrow::datatypes::{DataType, SchemaRef};
use datafusion::common::JoinSide;
use datafusion::common::runtime::SpawnedTask;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{DataFusionError, JoinType, Result};
use datafusion::datasource::memory::MemorySourceConfig;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_plan::execute_stream;
use datafusion::physical_plan::joins::{HashJoinExec, PartitionMode};
use datafusion::physical_plan::metrics::SpillMetrics;
use datafusion::physical_plan::metrics::{
    BaselineMetrics, ExecutionPlanMetricsSet, MetricsSet, Time,
};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    ChildStats, DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties,
    InputDistributionRequirements, PlanProperties, Statistics, StatisticsArgs,
    replace_children_if_necessary,
};
use futures::future::{BoxFuture, Shared};
use futures::stream::{self};
use futures::{FutureExt, StreamExt, TryFutureExt, TryStreamExt};
use parking_lot::Mutex;

mod band;
mod condition;
mod index;
mod key_groups;
mod min_tree;
mod order_keys;
mod probe;
mod sort_key;
mod spill;

pub use condition::JoinSpec;
pub(crate) use condition::over_input;
use index::{BUILD_BYTES_PER_ROW, RangeIndex};
use probe::{Probe, ProbeOptions, build_side_output};
use swath_common::parallel::{map_in_parallel, split_rows};
use swath_common::string_view::compact_batch;

use super::YieldTimer;
use super::shared_subplan::finished;
use super::spill::{Batches, LowMemoryMode, MemoryBudget, SpilledRows, stream_source};
use crate::concat::concat_in_parallel;

type Plan = Arc<dyn ExecutionPlan>;
type SharedBuild = Shared<BoxFuture<'static, Result<Arc<BuildSide>, Arc<DataFusionError>>>>;

/// Up to this many build rows for each key, filtering all pairs is faster than an index.
const UNINDEXED_ROWS_PER_KEY_MAX: f64 = 4.0;

/// The range join whose build side is in memory.
pub struct RangeJoinExec {
    /// The join that it replaces, which holds the inputs and the plan properties.
    original: Plan,
    spec: Arc<JoinSpec>,
    /// The build side that all tasks share, unless the join is partitioned.
    shared_build: Mutex<Option<SharedBuild>>,
    metrics: ExecutionPlanMetricsSet,
}

enum BuildSide {
    Indexed {
        index: Arc<RangeIndex>,
        /// The tasks that are still probing. The last one outputs the build rows.
        running: AtomicUsize,
        _memory: MemoryBudget,
    },
    /// The original join, over the build rows that have been read.
    Unindexed(Plan),
    /// The rows on disk, sorted.
    Spilled(SpilledRows),
}

impl RangeJoinExec {
    /// Replaces a hash join or nested loop join that `spec` describes.
    pub fn plan(original: Plan, spec: Arc<JoinSpec>) -> Plan {
        let (shared_build, metrics) = (Mutex::default(), ExecutionPlanMetricsSet::new());
        Arc::new(RangeJoinExec { original, spec, shared_build, metrics })
    }

    pub(crate) fn spec(&self) -> &JoinSpec {
        &self.spec
    }

    /// Whether all tasks use the whole build side, rather than one partition each.
    pub(crate) fn broadcasts(&self) -> bool {
        let join = self.original.downcast_ref::<HashJoinExec>();
        join.is_none_or(|join| *join.partition_mode() != PartitionMode::Partitioned)
    }

    fn build_side(
        &self,
        partition: usize,
        context: &Arc<TaskContext>,
        time: Time,
        spills: SpillMetrics,
    ) -> SharedBuild {
        let start = |partition: Option<usize>| {
            let (original, spec) = (Arc::clone(&self.original), Arc::clone(&self.spec));
            let build =
                read_build_side(original, spec, partition, Arc::clone(context), time, spills);
            build.map_ok(Arc::new).map_err(Arc::new).boxed().shared()
        };
        match self.broadcasts() {
            true => self.shared_build.lock().get_or_insert_with(|| start(None)).clone(),
            false => start(Some(partition)),
        }
    }
}

/// An inner hash join promises the order of its build side within that of its probe side.
fn keeps_build_order(original: &Plan, spec: &JoinSpec) -> bool {
    original.is::<HashJoinExec>()
        && spec.join_type == JoinType::Inner
        && original.children().iter().all(|input| input.output_ordering().is_some())
}

/// The original join with other build rows.
fn unindexed(original: Plan, rows: Plan, is_partitioned: bool) -> Result<BuildSide> {
    let right = Arc::clone(original.children()[1]);
    let join = replace_children_if_necessary(original, vec![rows, right])?;
    // The dynamic filter of a partitioned join would wait for partitions that use an index.
    let join = if is_partitioned { join.reset_state()? } else { join };
    let ours = super::hash_join::replacement(&join, false)?
        .or_else(|| super::loop_join::replacement(&join));
    Ok(BuildSide::Unindexed(ours.unwrap_or(join)))
}

/// Reads one partition of the build side, or all of it for `None`, and indexes it if that pays.
async fn read_build_side(
    original: Plan,
    spec: Arc<JoinSpec>,
    partition: Option<usize>,
    context: Arc<TaskContext>,
    time: Time,
    spills: SpillMetrics,
) -> Result<BuildSide> {
    let (left, right) = (Arc::clone(original.children()[0]), Arc::clone(original.children()[1]));
    let (input_partition, partition_count) =
        (partition.unwrap_or(0), left.output_partitioning().partition_count());
    let may_use_original = !keeps_build_order(&original, &spec);
    let memory = MemoryBudget::shared("RangeJoinExec", &context);
    let mut input = left.execute(input_partition, Arc::clone(&context))?;
    let (mut batches, mut batch_bytes, mut row_count) = (Vec::new(), 0, 0);
    while let Some(batch) = input.try_next().await? {
        let batch = compact_batch(&batch)?;
        batch_bytes += used_bytes(&batch);
        row_count += batch.num_rows();
        batches.push(batch);
        if !LowMemoryMode::is_on(&context)
            && memory.try_resize(batch_bytes + batch_bytes.max(row_count * BUILD_BYTES_PER_ROW))
        {
            continue;
        }
        drop(memory);
        let rows = stream::iter(batches).map(Ok).chain(input).boxed();
        // A single inequality keeps a large share of the pairs with equal keys, so sorting gains
        // little.
        if may_use_original && !spec.on.is_empty() && !spec.has_two_bounds() {
            let mut streams: Vec<Batches> =
                (0..partition_count).map(|_| stream::empty().boxed()).collect();
            streams[input_partition] = rows;
            return unindexed(
                original,
                stream_source(&left.schema(), streams, None)?,
                partition.is_some(),
            );
        }
        return spill::write_build_side(&spec, rows, &context, spills)
            .await
            .map(BuildSide::Spilled);
    }
    drop(input);
    if may_use_original
        && key_groups::estimate_rows_per_key(&spec, &batches)? <= UNINDEXED_ROWS_PER_KEY_MAX
    {
        let mut partitions = vec![Vec::new(); partition_count];
        partitions[input_partition] = batches;
        let rows = MemorySourceConfig::try_new_exec(&partitions, left.schema(), None)?;
        return unindexed(original, rows, partition.is_some());
    }
    let task_count = partition.map_or(right.output_partitioning().partition_count(), |_| 1);
    let thread_count = task_count.min(context.session_config().target_partitions());
    let index = finished(SpawnedTask::spawn_blocking(move || {
        let _timer = time.timer();
        let batch = concat_columns(&spec.build_schema, &batches, thread_count)?;
        drop(batches);
        RangeIndex::new(&spec, batch, thread_count)
    }));
    let index = Arc::new(index.await?);
    memory.resize(batch_bytes + index.size());
    Ok(BuildSide::Indexed { index, running: AtomicUsize::new(task_count), _memory: memory })
}

fn concat_columns(
    schema: &SchemaRef,
    batches: &[RecordBatch],
    thread_count: usize,
) -> Result<RecordBatch> {
    let row_count = batches.iter().map(RecordBatch::num_rows).sum();
    let thread_count = split_rows(row_count, thread_count).len();
    if thread_count == 1 || schema.fields().is_empty() {
        return Ok(concat_batches(schema, batches)?);
    }
    let columns = map_in_parallel((0..schema.fields().len()).collect(), thread_count, |idx| {
        concat_in_parallel(
            &Vec::from_iter(batches.iter().map(|batch| batch.column(idx).as_ref())),
            thread_count,
        )
    });
    Ok(RecordBatch::try_new(Arc::clone(schema), columns.into_iter().collect::<Result<_, _>>()?)?)
}

/// The size of the rows of a batch. A slice of a large batch counts only for its own part.
fn used_bytes(batch: &RecordBatch) -> usize {
    let column_bytes = batch.columns().iter().map(|column| {
        let data = column.to_data();
        if matches!(data.data_type(), DataType::Utf8View | DataType::BinaryView) {
            let strings = data.buffers().iter().skip(1).map(|buffer| buffer.len());
            return data.len() * size_of::<u128>() + strings.sum::<usize>();
        }
        data.get_slice_memory_size().unwrap_or_else(|_| data.get_array_memory_size())
    });
    column_bytes.sum()
}

/// The output of one probe batch after another, without the output for the build rows.
fn probe_stream(
    spec: Arc<JoinSpec>,
    index: Arc<RangeIndex>,
    input: SendableRecordBatchStream,
    options: ProbeOptions,
    time: Time,
) -> Batches {
    let outputs = input.map(move |batch| {
        let (spec, index, time) = (Arc::clone(&spec), Arc::clone(&index), time.clone());
        let timer = time.timer();
        let mut probe = Probe::new(&spec, &index, batch?, options)?;
        timer.done();
        let steps = std::iter::from_fn(move || {
            let _timer = time.timer();
            (!probe.is_finished()).then(|| probe.step(&spec, &index))
        });
        Ok::<_, DataFusionError>(stream::iter(steps))
    });
    outputs.try_flatten().boxed()
}

/// Drops empty batches, splits long ones, ends at the first error, and yields regularly.
fn bounded_output(batches: Batches, batch_rows: usize, metrics: BaselineMetrics) -> Batches {
    let paced =
        stream::try_unfold((batches, YieldTimer::new()), |(mut batches, mut pace)| async move {
            pace.rest().await;
            let batch = batches.try_next().await?;
            Ok::<_, DataFusionError>(batch.map(|batch| (batch, (batches, pace))))
        });
    let slices = paced.map_ok(move |batch: RecordBatch| {
        let count = batch.num_rows();
        metrics.record_output(count);
        let slice = move |start: usize| -> Result<RecordBatch> {
            Ok(batch.slice(start, batch_rows.min(count - start)))
        };
        stream::iter((0..count).step_by(batch_rows).map(slice))
    });
    slices.try_flatten().boxed()
}

impl fmt::Debug for RangeJoinExec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("RangeJoinExec").field(&self.original).finish()
    }
}

impl DisplayAs for RangeJoinExec {
    fn fmt_as(&self, format: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RangeJoinExec for ")?;
        self.original.fmt_as(format, f)
    }
}

impl ExecutionPlan for RangeJoinExec {
    fn name(&self) -> &'static str {
        "RangeJoinExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        self.original.properties()
    }

    fn children(&self) -> Vec<&Plan> {
        self.original.children()
    }

    fn input_distribution_requirements(&self) -> InputDistributionRequirements {
        self.original.input_distribution_requirements()
    }

    fn maintains_input_order(&self) -> Vec<bool> {
        self.original.maintains_input_order()
    }

    fn apply_expressions(
        &self,
        visit: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        self.original.apply_expressions(visit)
    }

    fn with_new_children(self: Arc<Self>, children: Vec<Plan>) -> Result<Plan> {
        let original = replace_children_if_necessary(Arc::clone(&self.original), children)?;
        Ok(RangeJoinExec::plan(original, Arc::clone(&self.spec)))
    }

    fn reset_state(self: Arc<Self>) -> Result<Plan> {
        Ok(RangeJoinExec::plan(Arc::clone(&self.original).reset_state()?, Arc::clone(&self.spec)))
    }

    fn child_stats_requests(&self, partition: Option<usize>) -> Vec<ChildStats> {
        self.original.child_stats_requests(partition)
    }

    fn statistics_from_inputs(
        &self,
        inputs: &[Arc<Statistics>],
        args: &StatisticsArgs,
    ) -> Result<Arc<Statistics>> {
        self.original.statistics_from_inputs(inputs, args)
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let metrics = BaselineMetrics::new(&self.metrics, partition);
        let time = metrics.elapsed_compute().clone();
        let spills = SpillMetrics::new(&self.metrics, partition);
        let build = self.build_side(partition, &context, time.clone(), spills.clone());
        let (broadcasts, order) = (self.broadcasts(), self.properties().output_ordering().cloned());
        let (spec, right) = (Arc::clone(&self.spec), Arc::clone(self.children()[1]));
        let batch_rows = context.session_config().batch_size();
        let keeps_build_order = keeps_build_order(&self.original, &self.spec);
        let options = ProbeOptions { batch_rows, keeps_build_order, is_index_complete: true };
        let batches = async move {
            let build = build.await.map_err(DataFusionError::Shared)?;
            let index = match build.as_ref() {
                BuildSide::Indexed { index, .. } => Arc::clone(index),
                BuildSide::Unindexed(join) => return Ok(join.execute(partition, context)?.boxed()),
                BuildSide::Spilled(rows) => {
                    // Only a task that sees all probe rows knows which build rows have no match.
                    let probe = match broadcasts && probe::outputs_by_match(&spec, JoinSide::Left) {
                        true if partition > 0 => return Ok(stream::empty().boxed()),
                        true => execute_stream(right, Arc::clone(&context))?,
                        false => right.execute(partition, Arc::clone(&context))?,
                    };
                    return spill::join(&spec, rows.clone(), probe, order, &context, spills);
                }
            };
            let input = right.execute(partition, context)?;
            let pairs = probe_stream(Arc::clone(&spec), Arc::clone(&index), input, options, time);
            let build_rows = async move {
                // This also makes the matches of the other tasks visible.
                let is_last = matches!(build.as_ref(), BuildSide::Indexed { running, .. }
                    if running.fetch_sub(1, Ordering::AcqRel) == 1);
                match is_last {
                    true => stream::iter(build_side_output(spec, index, batch_rows)).boxed(),
                    false => stream::empty().boxed(),
                }
            };
            Ok::<Batches, DataFusionError>(pairs.chain(build_rows.flatten_stream()).boxed())
        };
        let batches = bounded_output(batches.try_flatten_stream().boxed(), batch_rows, metrics);
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), batches)))
    }

    fn metrics(&self) -> Option<MetricsSet> {
        Some(self.metrics.clone_inner())
    }
}
