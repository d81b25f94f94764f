//! Coordinates the two phases of one execution.
//!
//! Input partitions pre-aggregate their rows (`pre_aggregation.rs`). They send the rows that they
//! do not aggregate to the shared tables, and hand over their local tables as partial states. When
//! all have ended, each output partition merges and emits its hash partitions. The merge is
//! therefore balanced even if one input partition had most of the rows.
//!
//! Once a reservation fails in the first phase, all groups are spilled and merged from disk.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use datafusion::arrow::array::{RecordBatch, UInt32Array};
use datafusion::arrow::compute::concat_batches;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::{Result, internal_err};
use datafusion::execution::SendableRecordBatchStream;
use datafusion::physical_plan::metrics::{BaselineMetrics, Time};
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use parking_lot::Mutex;
use swath_common::parallel::map_in_parallel;

use super::deferred_rows::{DeferredRows, assign_buckets};
use super::few_groups;
use super::input::Input;
use super::partitioning::{HashPartitions, chunks, ranges};
use super::rows::Rows;
use super::scatter::PendingRows;
use super::shared_tables::{
    RowSlice, SAMPLE_PARTITION, SLICES_PER_SPILL, SharedTable, SharedTables, concat_slices,
};
use super::spill::{self, SpillContext, SpillWriter};
use super::table::{FinishedGroups, Table};
use super::top_counts::{CountBound, TopCounts};
use super::top_keys::KeyBound;
use crate::YieldTimer;
use crate::spill::LowMemoryMode;

/// The approximate number of hash partitions if only partial states are handed over.
const PARTITIONS_FOR_STATES: usize = 32;
/// The same with strings, whose tables are larger and cost more to partition.
const PARTITIONS_FOR_STRING_STATES: usize = 8;
/// The number of hash partitions if rows are partitioned. There are enough that each table stays in
/// the CPU cache even for a large input (radix partitioning, as in Manegold, Boncz and Kersten,
/// "Optimizing main-memory join", 2002).
const PARTITIONS_FOR_ROWS: usize = 256;
const PARTITIONS_FOR_STRING_ROWS: usize = 64;

pub(super) type RowStream = BoxStream<'static, Result<Rows>>;

/// One execution of an aggregation, shared by all its input and output partitions.
pub(super) struct Aggregation {
    pub(super) context: Arc<SpillContext>,
    /// The number of output partitions.
    pub(super) output_count: usize,
    pub(super) bound: Option<KeyBound>,
    pub(super) count_bound: Option<CountBound>,
    /// Created on first use.
    shared: Mutex<Option<Arc<SharedTables>>>,
    /// The local tables that were handed over.
    pub(super) partial_states: Mutex<Vec<Arc<PartialStates>>>,
    /// Those that stay whole for as long as all have [`few_groups`].
    whole_tables: Mutex<Vec<Table>>,
    /// Set when a reservation fails, and never cleared. All groups then go through spill files.
    is_spilling: AtomicBool,
    spilled: Mutex<Option<SpillWriter>>,
}

/// The groups of a local table that was handed over to the output partitions.
pub(super) struct PartialStates {
    pub(super) groups: FinishedGroups,
    /// The hash bucket of each group, if there is a [`CountBound`].
    pub(super) buckets: Vec<u32>,
    /// The indices of the groups in each hash partition.
    indices: Vec<UInt32Array>,
}

/// What the output partitions merge, once all input partitions have ended.
pub(super) enum FinalInput {
    /// The groups are in these partial states and in the shared tables.
    InMemory(Vec<Arc<PartialStates>>),
    /// The results of all groups, and the indices of those of each output partition.
    Merged(Arc<FinishedGroups>, Vec<UInt32Array>),
    /// All groups were spilled. Each output partition takes its hash partitions from here.
    OnDisk(Vec<Mutex<Vec<spill::SpilledPartition>>>),
}

impl Aggregation {
    pub(super) fn new(
        context: Arc<SpillContext>,
        output_count: usize,
        bound: Option<KeyBound>,
        top_counts: Option<TopCounts>,
    ) -> Self {
        let is_spilling = LowMemoryMode::is_on(&context.task_context);
        Aggregation {
            context,
            output_count,
            bound,
            count_bound: top_counts.filter(|_| !is_spilling).map(CountBound::new),
            shared: Mutex::default(),
            partial_states: Mutex::default(),
            whole_tables: Mutex::default(),
            is_spilling: AtomicBool::new(is_spilling),
            spilled: Mutex::new(None),
        }
    }

    /// The shared tables. The first call creates them, with more hash partitions if `for_rows`.
    pub(super) fn shared_tables(&self, for_rows: bool) -> Result<Arc<SharedTables>> {
        let mut shared = self.shared.lock();
        if let Some(shared) = shared.as_ref() {
            return Ok(Arc::clone(shared));
        }
        let count = match (for_rows, self.context.spec.has_strings()) {
            (true, false) => PARTITIONS_FOR_ROWS,
            (true, true) => PARTITIONS_FOR_STRING_ROWS,
            (false, false) => PARTITIONS_FOR_STATES,
            (false, true) => PARTITIONS_FOR_STRING_STATES,
        };
        let partitions = HashPartitions {
            output_count: self.output_count,
            per_output: count.div_ceil(self.output_count),
            level: 0,
        };
        let size_hint = Arc::default();
        let new_table = |_| Ok(Mutex::new(Some(SharedTable::new(&self.context, &size_hint)?)));
        let tables = (0..partitions.count()).map(new_table).collect::<Result<_>>()?;
        let groups_are_smaller = AtomicBool::new(false);
        Ok(Arc::clone(shared.insert(Arc::new(SharedTables {
            partitions,
            tables,
            groups_are_smaller,
        }))))
    }

    pub(super) fn is_spilling(&self) -> bool {
        self.is_spilling.load(Ordering::Relaxed)
    }

    pub(super) fn start_spilling_unless(&self, fits: bool) {
        if !fits {
            self.is_spilling.store(true, Ordering::Relaxed);
            if let Some(deferred) = self.deferred() {
                deferred.close();
            }
        }
    }

    pub(super) fn deferred(&self) -> Option<&DeferredRows> {
        self.count_bound.as_ref().map(|bound| &bound.deferred)
    }

    fn evaluate_input(&self, input: SendableRecordBatchStream) -> RowStream {
        let input = Input::new(&self.context.spec, input);
        let next = |mut input: Input| async move {
            let rows = input.next_rows().await.transpose()?;
            Some((rows, input))
        };
        futures::stream::unfold(input, next).boxed()
    }

    /// Consumes one input partition.
    pub(super) async fn run_input_partition(
        &self,
        input_partition: usize,
        input: SendableRecordBatchStream,
        metrics: BaselineMetrics,
    ) -> Result<()> {
        let input = self.evaluate_input(input);
        let table = self.aggregate_input(input_partition, input, &metrics).await?;
        let count = table.groups.len();
        if count > 0
            && self.has_only_local_tables()
            && few_groups::suits(&self.context.spec, &table, self.output_count)
        {
            self.whole_tables.lock().push(table);
        } else {
            self.hand_over(table)?;
        }
        metrics.record_output(count);
        Ok(())
    }

    fn has_only_local_tables(&self) -> bool {
        !self.is_spilling() && self.shared.lock().is_none()
    }

    /// Merges the tables that stayed whole, if they have all groups. Otherwise hands them over.
    fn merge_whole_tables(&self) -> Result<Option<FinalInput>> {
        let tables = std::mem::take(&mut *self.whole_tables.lock());
        let output_count = self.output_count;
        if tables.is_empty() || !self.has_only_local_tables() {
            let counts = map_in_parallel(tables, output_count, |table| self.hand_over(table));
            return counts.into_iter().try_for_each(|count| count.map(drop)).map(|()| None);
        }
        let groups = few_groups::merge(&self.context.spec, tables, output_count)?;
        let outputs = HashPartitions { output_count, per_output: 1, level: 0 };
        let indices = outputs.split_indices(&groups.hashes(&self.context.spec)?);
        Ok(Some(FinalInput::Merged(Arc::new(groups), indices)))
    }

    /// Runs both phases, for an aggregation with one input partition and one output partition.
    pub(super) async fn run_single_partition(
        self: Arc<Self>,
        input: SendableRecordBatchStream,
        metrics: BaselineMetrics,
        schema: SchemaRef,
    ) -> Result<BoxStream<'static, Result<RecordBatch>>> {
        let input = self.evaluate_input(input);
        let table = self.aggregate_input(0, input, &metrics.intermediate()).await?;
        let batches = if self.has_only_local_tables() {
            table.into_results(&schema, self.context.batch_size)?
        } else {
            self.hand_over(table)?;
            let input = self.finish_input(metrics.elapsed_compute()).await?;
            self.finalize_output(&input, 0, &schema)?
        };
        let batches = self.drop_incomplete_groups(batches);
        Ok(batches.inspect_ok(move |batch| metrics.record_output(batch.num_rows())).boxed())
    }

    /// Removes the groups of which a bound may have dropped rows.
    pub(super) fn drop_incomplete_groups(
        self: &Arc<Self>,
        batches: BoxStream<'static, Result<RecordBatch>>,
    ) -> BoxStream<'static, Result<RecordBatch>> {
        let aggregation = Arc::clone(self);
        let filter = move |batch: Result<RecordBatch>| match (
            &aggregation.bound,
            &aggregation.count_bound,
        ) {
            (Some(bound), _) => bound.filter_groups(batch?),
            (None, Some(bound)) => bound.filter_groups(batch?),
            (None, None) => batch,
        };
        batches.map(filter).boxed()
    }

    /// Hands a local table over to the output partitions, or spills it. Returns its group count.
    pub(super) fn hand_over(&self, mut table: Table) -> Result<usize> {
        if self.is_spilling() {
            return self.spill(&mut table);
        }
        let count = table.groups.len();
        if count > 0 {
            let groups = table.into_states()?;
            let hashes = groups.hashes(&self.context.spec)?;
            let indices = self.shared_tables(false)?.partitions.split_indices(&hashes);
            let buckets =
                if self.count_bound.is_some() { assign_buckets(&hashes) } else { Vec::new() };
            let states = Arc::new(PartialStates { groups, buckets, indices });
            self.partial_states.lock().push(states);
        }
        Ok(count)
    }

    /// Merges a local table into the shared tables at once. Returns its group count.
    pub(super) fn merge_into_shared(&self, table: Table) -> Result<usize> {
        let (count, shared) = (table.groups.len(), self.shared_tables(true)?);
        let groups = table.into_states()?;
        let indices = shared.partitions.split_indices(&groups.hashes(&self.context.spec)?);
        for (shared_table, indices) in shared.tables.iter().zip(&indices) {
            let states = groups.gather(indices)?;
            let mut shared_table = shared_table.lock();
            let Some(SharedTable { table, .. }) = shared_table.as_mut() else {
                return internal_err!("groups arrived for a finalized hash partition");
            };
            table.groups.merge(&states)?;
            self.start_spilling_unless(table.try_reserve());
        }
        Ok(count)
    }

    /// Spills a table and leaves it empty. Returns its group count.
    pub(super) fn spill(&self, table: &mut Table) -> Result<usize> {
        let count = table.groups.len();
        self.write_spill(|writer| writer.spill_table(table, &self.context))?;
        Ok(count)
    }

    fn write_spill(&self, write: impl FnOnce(&mut SpillWriter) -> Result<()>) -> Result<()> {
        // Input partitions write in parallel, outside the lock.
        let mut written = SpillWriter::new(self.output_count);
        write(&mut written)?;
        self.spilled
            .lock()
            .get_or_insert_with(|| SpillWriter::new(self.output_count))
            .append(written);
        Ok(())
    }

    fn take_partial_states(&self) -> Vec<Arc<PartialStates>> {
        std::mem::take(&mut *self.partial_states.lock())
    }

    /// Spills the partial states and the shared tables. Input partitions that have not yet noticed
    /// the memory pressure may add more, so [`Self::finish_input`] calls this again.
    pub(super) fn spill_shared(&self) -> Result<()> {
        let whole_tables = std::mem::take(&mut *self.whole_tables.lock());
        for mut table in whole_tables {
            self.spill(&mut table)?;
        }
        for states in self.take_partial_states() {
            self.write_spill(|writer| writer.write_states(&states.groups, &self.context))?;
        }
        for shared_table in &self.shared_tables(false)?.tables {
            if let Some(shared_table) = shared_table.lock().as_mut() {
                // Spilled rows are read after all spilled states, which would reorder them.
                if self.context.spec.has_order_by() {
                    shared_table.aggregate_buffer(|table| self.spill(table).map(drop))?;
                }
                for slices in shared_table.take_buffer().chunks(SLICES_PER_SPILL) {
                    self.write_spill(|writer| {
                        writer.write_rows(&concat_slices(slices)?, &self.context)
                    })?;
                }
                self.spill(&mut shared_table.table)?;
            }
        }
        Ok(())
    }

    /// Ends the first phase. All input partitions must have ended.
    pub(super) async fn finish_input(self: &Arc<Self>, time: &Time) -> Result<FinalInput> {
        let timer = time.timer();
        if let Some(merged) = self.merge_whole_tables()? {
            return Ok(merged);
        }
        timer.done();
        self.aggregate_deferred(time).await?;
        if !self.is_spilling() {
            return Ok(FinalInput::InMemory(self.take_partial_states()));
        }
        self.spill_shared()?;
        let spilled = self.spilled.lock().take();
        let Some(spilled) = spilled else {
            return internal_err!("hash aggregation has no spill files after spilling");
        };
        Ok(FinalInput::OnDisk(spilled.finish_by_output().into_iter().map(Mutex::new).collect()))
    }

    /// Whether pending rows go to spill files. Once true, it stays true.
    fn spills_rows(&self) -> bool {
        self.is_spilling() && !self.context.spec.has_order_by()
    }

    /// Collects rows for [`Self::partition_rows`], and hashes them while they are in the CPU cache.
    pub(super) fn add_pending(&self, pending: &mut PendingRows, rows: Rows) -> Result<()> {
        if rows.len() == 0 {
            return Ok(());
        }
        if self.spills_rows() {
            return pending.push_unhashed(rows);
        }
        let hashes = self.context.spec.hashes(&rows)?;
        pending.push(rows, &hashes, self.shared_tables(true)?.partitions)
    }

    /// Distributes the pending rows to the shared tables by hash, or to spill files.
    pub(super) async fn partition_rows(
        &self,
        input_partition: usize,
        pending: &mut PendingRows,
        yield_timer: &mut YieldTimer,
    ) -> Result<()> {
        if pending.is_empty() {
            return Ok(());
        }
        if self.spills_rows() {
            let rows = Rows::concat(&pending.take_batches())?;
            return self.write_spill(|writer| writer.write_rows(&rows, &self.context));
        }
        let chunk = Arc::new(pending.take_chunk()?);
        let shared = self.shared_tables(true)?;
        let SharedTables { partitions, tables, .. } = &*shared;
        let ranges: Vec<_> = ranges(&chunk.ends).collect();
        let size = chunk.rows.size();
        let row_bytes =
            (size.total() + size_of_val(chunk.string_hashes.as_slice())) / chunk.rows.len().max(1);
        let has_long_strings = size.long_strings > 2 * size.fixed;
        // Input partitions start at different tables and skip those that are locked. They block
        // only after a round without progress.
        let first = input_partition * partitions.per_output % partitions.count();
        let mut remaining: Vec<usize> = (first..partitions.count()).chain(0..first).collect();
        remaining.retain(|idx| !ranges[*idx].is_empty());
        let mut blocks = false;
        while !remaining.is_empty() {
            let count = remaining.len();
            for idx in std::mem::take(&mut remaining) {
                yield_timer.rest().await;
                let shared_table =
                    if blocks { Some(tables[idx].lock()) } else { tables[idx].try_lock() };
                let Some(mut shared_table) = shared_table else {
                    remaining.push(idx);
                    continue;
                };
                let Some(shared_table) = shared_table.as_mut() else {
                    return internal_err!(
                        "rows arrived for a hash partition that was already finalized"
                    );
                };
                let slice = RowSlice { chunk: Arc::clone(&chunk), range: ranges[idx].clone() };
                let bytes = row_bytes * slice.range.len();
                let buffer_limit = shared.buffer_limit(idx, shared_table, has_long_strings);
                self.start_spilling_unless(shared_table.push(slice, bytes, buffer_limit)?);
                if idx == SAMPLE_PARTITION {
                    // A table needs twice its size in order to grow.
                    let are_smaller =
                        2 * shared_table.table.groups.size() < shared_table.received_bytes;
                    shared.groups_are_smaller.store(are_smaller, Ordering::Relaxed);
                }
            }
            blocks = remaining.len() == count;
        }
        Ok(())
    }

    /// The results of an output partition, one hash partition at a time. A small result is
    /// concatenated into one batch.
    pub(super) fn finalize_output(
        self: &Arc<Self>,
        input: &FinalInput,
        output: usize,
        schema: &SchemaRef,
    ) -> Result<BoxStream<'static, Result<RecordBatch>>> {
        let (context, batch_size) = (Arc::clone(&self.context), self.context.batch_size);
        let partial_states = match input {
            FinalInput::InMemory(partial_states) => partial_states.clone(),
            FinalInput::Merged(groups, indices) => {
                let groups = Arc::clone(groups);
                let schema = Arc::clone(schema);
                let parts = Vec::from_iter(chunks(&indices[output], batch_size));
                let gather = move |part| {
                    Ok(RecordBatch::try_new(Arc::clone(&schema), groups.gather(&part)?)?)
                };
                return Ok(futures::stream::iter(parts).map(gather).boxed());
            }
            FinalInput::OnDisk(partitions) => {
                let mut partitions = partitions[output].lock();
                return Ok(spill::read_results(
                    std::mem::take(&mut *partitions),
                    context,
                    Arc::clone(schema),
                ));
            }
        };
        let shared_tables = self.shared_tables(false)?;
        let partitions = shared_tables.partitions.range_for_output(output);
        let tables = &shared_tables.tables;
        let shared_count =
            |idx: usize| tables[idx].lock().as_ref().map_or(0, SharedTable::group_count_max);
        let partial_count = |idx: usize| {
            partial_states.iter().map(|states| states.indices[idx].len()).sum::<usize>()
        };
        let count: usize =
            partitions.clone().map(|idx| shared_count(idx) + partial_count(idx)).sum();
        let (aggregation, output_schema) = (Arc::clone(self), Arc::clone(schema));
        let finalize = move |idx: usize| {
            let (table, spilled) = aggregation.merge_partition(idx, &partial_states)?;
            match spilled {
                None => table.into_results(&output_schema, batch_size),
                Some(spilled) => Ok(spill::read_results(
                    spilled.finish(),
                    Arc::clone(&context),
                    Arc::clone(&output_schema),
                )),
            }
        };
        let batches = futures::stream::iter(partitions.map(finalize)).try_flatten();
        if count > batch_size {
            return Ok(batches.boxed());
        }
        let output_schema = Arc::clone(schema);
        let combined = async move {
            let batches: Vec<RecordBatch> = batches.try_collect().await?;
            Ok(concat_batches(&output_schema, &batches)?)
        };
        Ok(futures::stream::once(combined).boxed())
    }

    /// Takes the shared table of a hash partition and merges the partial states into it. If it does
    /// not fit in memory, all its groups are in the returned writer instead.
    fn merge_partition(
        &self,
        idx: usize,
        partial_states: &[Arc<PartialStates>],
    ) -> Result<(Table, Option<SpillWriter>)> {
        let Some(mut shared_table) = self.shared_tables(false)?.tables[idx].lock().take() else {
            return internal_err!("a hash partition was finalized twice");
        };
        let mut spilled: Option<SpillWriter> = None;
        let mut on_full = |table: &mut Table| {
            spilled
                .get_or_insert_with(SpillWriter::for_one_output)
                .spill_table(table, &self.context)
        };
        shared_table.aggregate_buffer(&mut on_full)?;
        let SharedTable { mut table, .. } = shared_table;
        let needed = Vec::from_iter(partial_states.iter().map(|states| {
            let (all, bound) = (&states.indices[idx], self.count_bound.as_ref());
            let reaching = bound.and_then(|bound| bound.filter_states(all, &states.buckets));
            reaching.unwrap_or_else(|| all.clone())
        }));
        if partial_states.len() > self.output_count {
            table.groups.preallocate_groups(needed.iter().map(UInt32Array::len).sum());
        }
        for (states, needed) in partial_states.iter().zip(&needed) {
            for indices in chunks(needed, self.context.batch_size) {
                table.groups.merge(&states.groups.gather(&indices)?)?;
                if !table.try_reserve() {
                    on_full(&mut table)?;
                }
            }
        }
        if let Some(spilled) = &mut spilled {
            spilled.spill_table(&mut table, &self.context)?;
        }
        Ok((table, spilled))
    }
}
