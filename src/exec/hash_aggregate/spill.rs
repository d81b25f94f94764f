//! Spilling for hash aggregation: groups that do not fit in memory are written to disk by hash
//! partition.
//!
//! Each partition is read back separately; one that still does not fit is partitioned again with
//! another hash. This is hybrid hashing (Graefe, "Query Evaluation Techniques for Large Databases",
//! 1993, section 4.3).
//! Sorting and merging the groups, as DataFusion does, stalls under small limits.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch, UInt32Array};
use datafusion::arrow::compute::take_record_batch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::{Result, resources_err};
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::logical_expr::EmitTo;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::metrics::SpillMetrics;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use swath_functions::aggregate::grouped;

use super::input::Input;
use super::large_group;
use super::partitioning::{HashPartitions, chunks};
use super::rows::Rows;
use super::spec::GroupingSpec;
use super::table::{FinishedGroups, Table};
use super::table_keys::TableKeys;
use crate::YieldTimer;
use crate::spill::{LowMemoryMode, RowWriter, SpilledRows};

/// The minimum number of hash partitions that groups are spilled to.
const PARTITIONS_MIN: usize = 64;
/// The deepest level of repartitioning. Only a single group that is too large can exceed it.
const LEVEL_MAX: u32 = 8;

/// What an aggregation needs in order to create tables, spill them and read them back.
pub(super) struct SpillContext {
    pub(super) spec: Arc<GroupingSpec>,
    pub(super) task_context: Arc<TaskContext>,
    pub(super) metrics: SpillMetrics,
    pub(super) memory: Arc<MemoryReservation>,
    pub(super) batch_size: usize,
}

impl SpillContext {
    pub(super) fn new(
        spec: Arc<GroupingSpec>,
        task_context: &Arc<TaskContext>,
        metrics: SpillMetrics,
    ) -> Self {
        let consumer = MemoryConsumer::new("HashAggregateExec").with_can_spill(true);
        let memory = Arc::new(consumer.register(task_context.memory_pool()));
        let batch_size = task_context.session_config().batch_size();
        SpillContext { spec, task_context: Arc::clone(task_context), metrics, memory, batch_size }
    }

    pub(super) fn writer(&self) -> RowWriter {
        RowWriter::new(&self.task_context, self.metrics.clone())
    }
}

/// Writes partial states and rows to disk by hash partition.
pub(super) struct SpillWriter {
    partitions: HashPartitions,
    /// The partial states of each hash partition, and its rows that were not aggregated.
    states: Vec<SpilledRows>,
    rows: Vec<SpilledRows>,
}

/// A hash partition that is completely written.
pub(super) struct SpilledPartition {
    /// The level at which it is repartitioned if it does not fit in memory.
    level: u32,
    states: SpilledRows,
    rows: SpilledRows,
}

impl SpillWriter {
    /// For all groups of an aggregation with this many output partitions.
    pub(super) fn new(output_count: usize) -> Self {
        SpillWriter::with_level(0, output_count)
    }

    /// For groups of one output partition. They may already share a hash partition of level 0, so
    /// this starts at level 1.
    pub(super) fn for_one_output() -> Self {
        SpillWriter::with_level(1, 1)
    }

    fn with_level(level: u32, output_count: usize) -> Self {
        let partitions = HashPartitions {
            output_count,
            per_output: PARTITIONS_MIN.div_ceil(output_count),
            level,
        };
        let empty = vec![SpilledRows::default(); partitions.count()];
        SpillWriter { partitions, states: empty.clone(), rows: empty }
    }

    /// Spills the groups of a table, which leaves it empty and frees its memory.
    pub(super) fn spill_table(&mut self, table: &mut Table, context: &SpillContext) -> Result<()> {
        let full = std::mem::replace(table, Table::new(&context.spec, &context.memory)?);
        self.write_states(&full.into_states()?, context)
    }

    pub(super) fn write_states(
        &mut self,
        groups: &FinishedGroups,
        context: &SpillContext,
    ) -> Result<()> {
        let indices = self.partitions.split_indices(&groups.hashes(&context.spec)?);
        let mut writer = context.writer();
        for (partition, indices) in self.states.iter_mut().zip(indices) {
            for indices in chunks(&indices, context.batch_size) {
                let schema = Arc::clone(context.spec.state_schema());
                writer
                    .write(&RecordBatch::try_new(schema, groups.gather(&indices)?)?, partition)?;
            }
        }
        Ok(())
    }

    /// Writes rows as they are, where aggregating them first would hardly reduce them.
    pub(super) fn write_rows(&mut self, rows: &Rows, context: &SpillContext) -> Result<()> {
        let (batch, mut writer) = (rows.to_batch()?, context.writer());
        for (partition, indices) in
            self.rows.iter_mut().zip(self.partitions.split_indices(&context.spec.hashes(rows)?))
        {
            for indices in chunks(&indices, context.batch_size) {
                writer.write(&take_record_batch(&batch, &indices)?, partition)?;
            }
        }
        Ok(())
    }

    /// Adds what another writer of the same partitions has written.
    pub(super) fn append(&mut self, other: SpillWriter) {
        self.states.iter_mut().zip(other.states).for_each(|(all, rows)| all.append(rows));
        self.rows.iter_mut().zip(other.rows).for_each(|(all, rows)| all.append(rows));
    }

    /// The hash partitions, some of which may be empty.
    pub(super) fn finish(self) -> Vec<SpilledPartition> {
        let level = self.partitions.level + 1;
        self.states
            .into_iter()
            .zip(self.rows)
            .map(|(states, rows)| SpilledPartition { level, states, rows })
            .collect()
    }

    /// The hash partitions of each output partition.
    pub(super) fn finish_by_output(self) -> Vec<Vec<SpilledPartition>> {
        let HashPartitions { output_count, per_output, .. } = self.partitions;
        let mut partitions = self.finish().into_iter();
        (0..output_count).map(|_| partitions.by_ref().take(per_output).collect()).collect()
    }
}

/// Streams the final results of spilled partitions, merging one at a time.
pub(super) fn read_results(
    partitions: Vec<SpilledPartition>,
    context: Arc<SpillContext>,
    schema: SchemaRef,
) -> BoxStream<'static, Result<RecordBatch>> {
    let next = async |(mut partitions, context, schema): (
        Vec<SpilledPartition>,
        Arc<SpillContext>,
        SchemaRef,
    )| {
        let Some(partition) = partitions.pop() else { return Ok(None) };
        let batches = partition.read(&context, &schema, &mut partitions).await?;
        Ok::<_, datafusion::error::DataFusionError>(Some((batches, (partitions, context, schema))))
    };
    let all = futures::stream::try_unfold((partitions, context, schema), next);
    all.try_flatten().boxed()
}

/// Aggregates one stream of rows or states. Each group receives them in input order.
pub(super) async fn aggregate_in_order(
    phase: Arc<AggregateExec>,
    input: SendableRecordBatchStream,
    context: Arc<SpillContext>,
) -> Result<BoxStream<'static, Result<RecordBatch>>> {
    let (mut table, mut yield_timer) =
        (Table::new(&context.spec, &context.memory)?, YieldTimer::new());
    let mut spilled = LowMemoryMode::is_on(&context.task_context).then(SpillWriter::for_one_output);
    let mut input = Input::new(&context.spec, input);
    while let Some(rows) = input.next_rows().await? {
        yield_timer.rest().await;
        table.groups.update(&rows)?;
        if !table.try_reserve() {
            spilled
                .get_or_insert_with(SpillWriter::for_one_output)
                .spill_table(&mut table, &context)?;
        }
    }
    let Some(mut spilled) = spilled else {
        return table.into_results(&phase.schema(), context.batch_size);
    };
    spilled.spill_table(&mut table, &context)?;
    Ok(read_results(spilled.finish(), context, phase.schema()))
}

impl SpilledPartition {
    /// Merges the groups of a partition. If they do not fit, adds smaller partitions to `pending`.
    async fn read(
        self,
        context: &SpillContext,
        schema: &SchemaRef,
        pending: &mut Vec<SpilledPartition>,
    ) -> Result<BoxStream<'static, Result<RecordBatch>>> {
        if self.states.is_empty() && self.rows.is_empty() {
            return Ok(futures::stream::empty().boxed());
        }
        let (mut table, mut yield_timer) =
            (Table::new(&context.spec, &context.memory)?, YieldTimer::new());
        let mut spilled: Option<SpillWriter> = None;
        let states = self.states.clone().read().map(|batch| (batch, true));
        for (batch, has_states) in
            states.chain(self.rows.clone().read().map(|batch| (batch, false)))
        {
            yield_timer.rest().await;
            match has_states {
                true => table.groups.merge(batch?.columns())?,
                false => table.groups.update(&context.spec.rows_from_batch(&batch?))?,
            }
            if table.try_reserve() {
                continue;
            }
            if spilled.is_none()
                && self.rows.is_empty()
                && table.groups.len() == 1
                && let Some(key) = self.find_only_key(context).await?
            {
                drop(table);
                let row = self.finalize_single_group(key, context, schema).await;
                return Ok(futures::stream::iter([row]).boxed());
            }
            if self.level > LEVEL_MAX {
                return resources_err!("a single group of an aggregation exceeds the memory limit");
            }
            spilled
                .get_or_insert_with(|| SpillWriter::with_level(self.level, 1))
                .spill_table(&mut table, context)?;
        }
        let Some(mut spilled) = spilled else {
            return table.into_results(schema, context.batch_size);
        };
        spilled.spill_table(&mut table, context)?;
        pending.extend(spilled.finish());
        Ok(futures::stream::empty().boxed())
    }

    /// The key of the partition's group, if it has exactly one.
    async fn find_only_key(&self, context: &SpillContext) -> Result<Option<Vec<ArrayRef>>> {
        let types = context.spec.key_types();
        let (mut keys, mut yield_timer) = (TableKeys::new(&types)?, YieldTimer::new());
        for states in self.states.clone().read() {
            yield_timer.rest().await;
            keys.intern(&states?.columns()[..types.len()], &mut Vec::new())?;
            if keys.len() > 1 {
                return Ok(None);
            }
        }
        keys.finish()?.gather(&UInt32Array::from(vec![0_u32])).map(Some)
    }

    /// Appends the results of the only group to its key, one aggregate at a time.
    async fn finalize_single_group(
        &self,
        mut columns: Vec<ArrayRef>,
        context: &SpillContext,
        schema: &SchemaRef,
    ) -> Result<RecordBatch> {
        let SpillContext { spec, task_context, metrics, .. } = context;
        let memory = MemoryConsumer::new("HashAggregateExec").register(task_context.memory_pool());
        let (mut start, mut yield_timer) = (columns.len(), YieldTimer::new());
        for call in &spec.aggregates {
            let (rows, end) = (self.states.clone(), start + call.state_fields()?.len());
            if large_group::supports(call, &spec.input) {
                let value =
                    large_group::evaluate(call, &spec.input, rows, start, task_context, metrics)
                        .await?;
                columns.push(value.to_array()?);
            } else {
                let mut accumulator = grouped::create_accumulator(call, &spec.input)?;
                for states in rows.read() {
                    yield_timer.rest().await;
                    let states = states?;
                    accumulator.merge_batch(
                        &states.columns()[start..end],
                        &vec![0; states.num_rows()],
                        1,
                    )?;
                    memory.try_resize(accumulator.size())?;
                }
                columns.push(accumulator.evaluate(EmitTo::All)?);
            }
            start = end;
        }
        Ok(RecordBatch::try_new(Arc::clone(schema), columns)?)
    }
}
