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
use datafusion::physical_plan::metrics::{SpillMetrics, Time};
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};

use super::input::Input;
use super::large_group;
use super::partitioning::{HashPartitions, chunks};
use super::table::{Finished, GroupingSpec, Rows, Table};
use super::table_keys::TableKeys;
use crate::exec::YieldTimer;
use crate::exec::spill::{LowMemoryMode, RowWriter, SpilledRows};
use crate::functions::aggregate::grouped;

/// At least so many parts are made of what does not fit.
const PARTS_MIN: usize = 64;
/// So often parts are cut into parts: more than any memory holds, unless a single group is too large.
const LEVEL_MAX: u32 = 8;

/// How groups are written and read again.
pub(super) struct SpillContext {
    pub(super) spec: Arc<GroupingSpec>,
    pub(super) task: Arc<TaskContext>,
    pub(super) metrics: SpillMetrics,
    pub(super) memory: Arc<MemoryReservation>,
    pub(super) batch_size: usize,
}

impl SpillContext {
    pub(super) fn new(
        spec: Arc<GroupingSpec>,
        task: &Arc<TaskContext>,
        metrics: SpillMetrics,
    ) -> Self {
        let consumer = MemoryConsumer::new("HashAggregateExec").with_can_spill(true);
        let memory = Arc::new(consumer.register(task.memory_pool()));
        let batch_size = task.session_config().batch_size();
        SpillContext { spec, task: Arc::clone(task), metrics, memory, batch_size }
    }

    pub(super) fn writer(&self) -> RowWriter {
        RowWriter::new(&self.task, self.metrics.clone())
    }
}

/// Parts that are written.
pub(super) struct SpillWriter {
    parts: HashPartitions,
    /// The groups of each partition, and its rows that were not aggregated.
    states: Vec<SpilledRows>,
    rows: Vec<SpilledRows>,
}

/// A part that is written to its end.
pub(super) struct Part {
    level: u32,
    states: SpilledRows,
    rows: SpilledRows,
}

impl SpillWriter {
    /// For parts of a whole, to be shared among so many tasks.
    pub(super) fn new(task_count: usize) -> Self {
        SpillWriter::of_level(0, task_count)
    }

    /// For parts of a part.
    pub(super) fn within() -> Self {
        SpillWriter::of_level(1, 1)
    }

    fn of_level(level: u32, task_count: usize) -> Self {
        let parts = HashPartitions { task_count, per_task: PARTS_MIN.div_ceil(task_count), level };
        let empty = vec![SpilledRows::default(); parts.count()];
        SpillWriter { parts, states: empty.clone(), rows: empty }
    }

    /// Writes the groups of a table, which is empty then and has given its memory back.
    pub(super) fn put(&mut self, table: &mut Table, context: &SpillContext) -> Result<()> {
        let taken = std::mem::replace(table, Table::new(&context.spec, &context.memory)?);
        self.write(&taken.into_states()?, context)
    }

    /// Writes groups.
    pub(super) fn write(&mut self, groups: &Finished, context: &SpillContext) -> Result<()> {
        let numbers = self.parts.deal(&groups.hashes(&context.spec)?);
        let mut writer = context.writer();
        for (partition, numbers) in self.states.iter_mut().zip(numbers) {
            for numbers in chunks(&numbers, context.batch_size) {
                let schema = Arc::clone(context.spec.states());
                writer.write(&RecordBatch::try_new(schema, groups.pick(&numbers)?)?, partition)?;
            }
        }
        Ok(())
    }

    /// Writes rows as they are, where aggregating them first would hardly reduce them.
    pub(super) fn write_rows(&mut self, rows: &Rows, context: &SpillContext) -> Result<()> {
        let (batch, mut writer) = (rows.to_batch()?, context.writer());
        for (partition, numbers) in
            self.rows.iter_mut().zip(self.parts.deal(&context.spec.hashes(rows)?))
        {
            for numbers in chunks(&numbers, context.batch_size) {
                writer.write(&take_record_batch(&batch, &numbers)?, partition)?;
            }
        }
        Ok(())
    }

    /// Adds what another writer of the same partitions has written.
    pub(super) fn append(&mut self, other: SpillWriter) {
        self.states.iter_mut().zip(other.states).for_each(|(all, rows)| all.append(rows));
        self.rows.iter_mut().zip(other.rows).for_each(|(all, rows)| all.append(rows));
    }

    /// The parts, of which some may be without a group.
    pub(super) fn finish(self) -> Vec<Part> {
        let level = self.parts.level + 1;
        self.states
            .into_iter()
            .zip(self.rows)
            .map(|(states, rows)| Part { level, states, rows })
            .collect()
    }

    /// The parts of each task.
    pub(super) fn finish_tasks(self) -> Vec<Vec<Part>> {
        let HashPartitions { task_count, per_task, .. } = self.parts;
        let mut parts = self.finish().into_iter();
        (0..task_count).map(|_| parts.by_ref().take(per_task).collect()).collect()
    }
}

/// The groups of parts with the values of their aggregates, one part after the other.
pub(super) fn answers(
    parts: Vec<Part>,
    context: Arc<SpillContext>,
    schema: SchemaRef,
) -> BoxStream<'static, Result<RecordBatch>> {
    let next = async |(mut parts, context, schema): (Vec<Part>, Arc<SpillContext>, SchemaRef)| {
        let Some(part) = parts.pop() else { return Ok(None) };
        let batches = part.read(&context, &schema, &mut parts).await?;
        Ok::<_, datafusion::error::DataFusionError>(Some((batches, (parts, context, schema))))
    };
    let all = futures::stream::try_unfold((parts, context, schema), next);
    all.try_flatten().boxed()
}

/// Aggregates one stream of rows or states. Each group receives them in input order.
pub(super) async fn in_order(
    phase: Arc<AggregateExec>,
    input: SendableRecordBatchStream,
    context: Arc<SpillContext>,
) -> Result<BoxStream<'static, Result<RecordBatch>>> {
    let (mut table, mut pace) = (Table::new(&context.spec, &context.memory)?, YieldTimer::new());
    let mut disk = LowMemoryMode::is_on(&context.task).then(SpillWriter::within);
    let mut input = Input::new(&context.spec, input, Time::new());
    while let Some(rows) = input.next_rows().await? {
        pace.rest().await;
        table.groups.update(&rows)?;
        if !table.book() {
            disk.get_or_insert_with(SpillWriter::within).put(&mut table, &context)?;
        }
    }
    let Some(mut disk) = disk else { return table.values(&phase.schema(), context.batch_size) };
    disk.put(&mut table, &context)?;
    Ok(answers(disk.finish(), context, phase.schema()))
}

impl Part {
    /// Merges the groups of a partition. If they do not fit, adds smaller partitions to `pending`.
    async fn read(
        self,
        context: &SpillContext,
        schema: &SchemaRef,
        pending: &mut Vec<Part>,
    ) -> Result<BoxStream<'static, Result<RecordBatch>>> {
        if self.states.is_empty() && self.rows.is_empty() {
            return Ok(futures::stream::empty().boxed());
        }
        let (mut table, mut pace) =
            (Table::new(&context.spec, &context.memory)?, YieldTimer::new());
        let mut disk: Option<SpillWriter> = None;
        let states = self.states.clone().read().map(|batch| (batch, true));
        for (batch, has_states) in
            states.chain(self.rows.clone().read().map(|batch| (batch, false)))
        {
            pace.rest().await;
            match has_states {
                true => table.groups.merge(batch?.columns())?,
                false => table.groups.update(&context.spec.rows_from_batch(&batch?))?,
            }
            if table.book() {
                continue;
            }
            if disk.is_none()
                && self.rows.is_empty()
                && table.groups.len() == 1
                && let Some(key) = self.only_key(context).await?
            {
                drop(table);
                let row = self.single_group(key, context, schema).await;
                return Ok(futures::stream::iter([row]).boxed());
            }
            if self.level > LEVEL_MAX {
                return resources_err!("a single group of an aggregation exceeds the memory limit");
            }
            disk.get_or_insert_with(|| SpillWriter::of_level(self.level, 1))
                .put(&mut table, context)?;
        }
        let Some(mut disk) = disk else { return table.values(schema, context.batch_size) };
        disk.put(&mut table, context)?;
        pending.extend(disk.finish());
        Ok(futures::stream::empty().boxed())
    }

    /// The key of the partition's group, if it has exactly one.
    async fn only_key(&self, context: &SpillContext) -> Result<Option<Vec<ArrayRef>>> {
        let types = context.spec.key_types();
        let (mut keys, mut pace) = (TableKeys::new(&types)?, YieldTimer::new());
        for states in self.states.clone().read() {
            pace.rest().await;
            keys.intern(&states?.columns()[..types.len()], &mut Vec::new())?;
            if keys.len() > 1 {
                return Ok(None);
            }
        }
        keys.finish()?.pick(&UInt32Array::from(vec![0_u32])).map(Some)
    }

    /// Appends the results of the only group to its key, one aggregate at a time.
    async fn single_group(
        &self,
        mut columns: Vec<ArrayRef>,
        context: &SpillContext,
        schema: &SchemaRef,
    ) -> Result<RecordBatch> {
        let SpillContext { spec, task, metrics, .. } = context;
        let memory = MemoryConsumer::new("HashAggregateExec").register(task.memory_pool());
        let (mut start, mut pace) = (columns.len(), YieldTimer::new());
        for call in &spec.aggregates {
            let (rows, end) = (self.states.clone(), start + call.state_fields()?.len());
            if large_group::supports(call, &spec.input) {
                let value =
                    large_group::evaluate(call, &spec.input, rows, start, task, metrics).await?;
                columns.push(value.to_array()?);
            } else {
                let mut accumulator = grouped::create_accumulator(call)?;
                for states in rows.read() {
                    pace.rest().await;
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
