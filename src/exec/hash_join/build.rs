//! The build side of a hash join: its rows in one piece, and their index.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use datafusion::arrow::array::{Array, ArrayRef, RecordBatch, new_empty_array};
use datafusion::arrow::buffer::NullBuffer;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::runtime::SpawnedTask;
use datafusion::common::utils::memory::RecordBatchMemoryCounter;
use datafusion::common::utils::normalize_float_zero;
use datafusion::common::{JoinSide, NullEquality, Result};
use datafusion::physical_expr::expressions::{Column, DynamicFilterPhysicalExpr, lit};
use datafusion::physical_plan::ExecutionPlan;
use futures::{StreamExt, TryStreamExt, stream};
use swath_common::parallel::map_in_parallel;

use super::index::JoinIndex;
use super::key_filter::build_filter;
use super::keys::KeyEncoder;
use super::secondary::SecondaryIndexes;
use super::spill::{SpilledBuild, partition_build};
use super::{JoinContext, Spec};
use crate::build_dictionaries::BuildDictionaries;
use crate::concat::concat_in_parallel;
use crate::parquet_scan;
use crate::shared_subplan::finished;
use crate::spill::{LowMemoryMode, MemoryBudget, SpilledRows};

/// The memory for each row while the index is built.
const INDEX_BYTES_PER_ROW: usize = 36;
/// Fewer rows are indexed without leaving the task.
const INLINE_ROWS_MAX: usize = 1 << 17;

pub(super) struct BuildSide {
    pub(super) row_count: usize,
    /// The columns that the output or the join filter needs.
    pub(super) columns: Vec<Option<ArrayRef>>,
    pub(super) dictionaries: BuildDictionaries,
    /// The key columns, if equal codes do not imply equal keys.
    pub(super) keys: Vec<ArrayRef>,
    pub(super) encoder: KeyEncoder,
    pub(super) index: JoinIndex,
    pub(super) secondary: Option<Arc<SecondaryIndexes>>,
    /// For each row, whether it has a match; empty if the join type does not need to know.
    pub(super) matched: Vec<AtomicBool>,
    /// The tasks that are still probing. The last one outputs the build rows.
    pub(super) running: AtomicUsize,
    /// For NOT IN: the rows whose key is NULL, and what the probe side has.
    pub(super) key_nulls: Option<NullBuffer>,
    pub(super) summary: Arc<ProbeSummary>,
    _memory: MemoryBudget,
}

/// What NOT IN must know about the whole probe side.
#[derive(Default)]
pub(super) struct ProbeSummary {
    pub(super) has_rows: AtomicBool,
    pub(super) has_null: AtomicBool,
}

impl ProbeSummary {
    pub(super) fn record(&self, spec: &Spec, keys: &[ArrayRef]) {
        if spec.join.null_aware {
            self.has_rows.fetch_or(!keys[0].is_empty(), Ordering::Relaxed);
            self.has_null.fetch_or(keys[0].logical_null_count() > 0, Ordering::Relaxed);
        }
    }
}

#[derive(Clone)]
pub(super) enum Build {
    InMemory(Arc<BuildSide>),
    Spilled(Arc<SpilledBuild>),
}

/// The memory for indexing spilled rows. Strings keep the buffers alive that other columns are
/// copied from.
pub(super) fn loaded_bytes(rows: &SpilledRows) -> usize {
    2 * rows.len_bytes() + rows.row_count() * INDEX_BYTES_PER_ROW
}

/// Reads the build side of a task. If it fits in memory, indexes it and updates the dynamic filter.
pub(super) async fn build(join: JoinContext, partition: usize) -> Result<Build> {
    let (spec, context) = (&join.spec, &join.task);
    let memory = MemoryBudget::shared("HashJoinInput", context);
    let is_low_memory = LowMemoryMode::is_on(context);
    let fits = |len_bytes, row_count| {
        !is_low_memory && row_count < u32::MAX as usize && memory.try_resize(len_bytes)
    };
    let mut input = spec
        .join
        .left()
        .execute(if spec.is_partitioned() { partition } else { 0 }, Arc::clone(context))?;
    if spec.runs_all_partitions {
        parquet_scan::prefetch(spec.join.right());
    }
    let (mut batches, mut counter, mut row_count) =
        (Vec::new(), RecordBatchMemoryCounter::new(), 0);
    let rest = loop {
        let Some(batch) = input.try_next().await? else {
            drop(input);
            break None;
        };
        let len_bytes =
            memory.size() + counter.count_batch(&batch) + batch.num_rows() * INDEX_BYTES_PER_ROW;
        row_count += batch.num_rows();
        batches.push(batch);
        if !fits(len_bytes, row_count) {
            break Some(input);
        }
    };
    if let Some(rest) = rest {
        // The rows in memory are written first, before the input can use their reservation.
        memory.resize(0);
        let partitions =
            partition_build(stream::iter(batches).map(Ok).chain(rest).boxed(), &join).await?;
        // The operators below have now released their memory, and unused strings are gone.
        row_count = partitions.iter().map(SpilledRows::row_count).sum();
        if !fits(partitions.iter().map(loaded_bytes).sum(), row_count) {
            update_dynamic_filter(spec, &[])?;
            return Ok(Build::Spilled(Arc::new(SpilledBuild::new(partitions, &join).await?)));
        }
        let read = move || partitions.into_iter().flat_map(SpilledRows::read).collect();
        batches = finished(SpawnedTask::spawn_blocking(read)).await?;
    }
    let index = move || {
        let _timer = join.time.timer();
        Ok(Build::InMemory(Arc::new(BuildSide::new(&join, batches, memory, None)?)))
    };
    match row_count {
        ..INLINE_ROWS_MAX => index(),
        _ => finished(SpawnedTask::spawn_blocking(index)).await,
    }
}

/// Completes the filter of the probe side. Without `keys`, it keeps all rows.
fn update_dynamic_filter(spec: &Spec, keys: &[ArrayRef]) -> Result<()> {
    let join = &spec.join;
    // Pruning needs the keys as they were written.
    let probe_keys = Vec::from_iter(join.on().iter().map(|(_, probe)| Arc::clone(probe)));
    let keys = &keys[..keys.len().min(probe_keys.len())];
    let can_filter = join.null_equality() == NullEquality::NullEqualsNothing
        && !join.null_aware
        && !spec.is_partitioned()
        && keys.iter().all(|key| !key.data_type().is_nested() && !key.data_type().is_floating());
    for filter in join.dynamic_expressions_produced() {
        let Some(filter) = filter.downcast_ref::<DynamicFilterPhysicalExpr>() else { continue };
        filter.update(match can_filter {
            true => build_filter(&probe_keys, &join.right().schema(), keys)?,
            false => lit(true),
        })?;
        filter.mark_complete();
    }
    Ok(())
}

impl BuildSide {
    /// With the summary of a `spilled` probe side, the batches are a part of the build side for one
    /// task.
    pub(super) fn new(
        context: &JoinContext,
        batches: Vec<RecordBatch>,
        memory: MemoryBudget,
        spilled: Option<Arc<ProbeSummary>>,
    ) -> Result<Self> {
        let spec = context.spec.as_ref();
        let (join, schema) = (&spec.join, spec.join.left().schema());
        let (task_count, thread_count) = match spilled.is_some() || spec.is_partitioned() {
            true => (1, 1),
            false => (spec.task_count(), context.task.session_config().target_partitions()),
        };
        let row_count = batches.iter().map(RecordBatch::num_rows).sum();
        let mut key_parts = vec![Vec::new(); spec.build_keys.len()];
        let mut column_parts = vec![Vec::new(); schema.fields().len()];
        for batch in batches {
            let keys = spec.evaluate_keys(JoinSide::Left, &batch)?;
            key_parts.iter_mut().zip(keys).for_each(|(parts, key)| parts.push(key));
            column_parts
                .iter_mut()
                .zip(batch.into_parts().1)
                .for_each(|(parts, it)| parts.push(it));
        }
        // Unless memory is ample, one column at a time, so that few rows are in memory twice.
        let held_bytes = memory.size();
        let is_parallel = row_count >= INLINE_ROWS_MAX && memory.try_resize(2 * held_bytes);
        let (column_parts, merge_count) = (
            column_parts.into_iter().enumerate().collect(),
            if is_parallel { thread_count } else { 1 },
        );
        let columns = map_in_parallel(column_parts, merge_count, |(idx, parts)| {
            spec.uses_build_column(idx)
                .then(|| merge(parts, schema.field(idx).data_type(), thread_count))
                .transpose()
        });
        memory.resize(held_bytes);
        let columns = columns.into_iter().collect::<Result<Vec<_>>>()?;
        let keys = spec.build_keys.iter().zip(key_parts).map(|(key, parts)| {
            match key.downcast_ref::<Column>().and_then(|column| columns[column.index()].clone()) {
                Some(column) => Ok(normalize_float_zero(&column)),
                None => merge(parts, &key.data_type(&schema)?, thread_count),
            }
        });
        let mut keys = keys.collect::<Result<Vec<_>>>()?;
        if spilled.is_none() {
            update_dynamic_filter(spec, &keys)?;
        }
        let key_nulls = keys[0].logical_nulls().filter(|_| join.null_aware);
        let encoder = KeyEncoder::new(&keys, &spec.nulls);
        let codes = encoder.encode_all(&keys, thread_count)?;
        let may_index_again =
            spec.alternatives.is_some() || !(spec.outputs_pairs() || spec.marks_by_key(&encoder));
        keys.retain(|_| !encoder.is_exact() || may_index_again);
        let index = JoinIndex::new(codes, encoder.code_count(), thread_count)?;
        let tracked_count = if spec.outputs_by_match(JoinSide::Left) { row_count } else { 0 };
        memory
            .resize(memory.size() - row_count * INDEX_BYTES_PER_ROW + index.size() + tracked_count);
        let secondary = match may_index_again {
            true => SecondaryIndexes::new(spec, &index, &keys, &columns, &memory),
            false => None,
        };
        // The index of an alternative may hash the keys that the primary index packs.
        keys.retain(|_| !encoder.is_exact() || secondary.is_some() && spec.alternatives.is_some());
        let has_null = spec.outputs_pairs() && spec.keeps_unmatched_probe_rows();
        Ok(BuildSide {
            row_count,
            dictionaries: BuildDictionaries::new(columns.iter().map(Option::as_ref), has_null)?,
            columns,
            keys,
            encoder,
            index,
            secondary,
            matched: (0..tracked_count).map(|_| AtomicBool::new(false)).collect(),
            running: AtomicUsize::new(task_count),
            key_nulls,
            summary: spilled.unwrap_or_default(),
            _memory: memory,
        })
    }
}

/// Concatenates the parts of a column, and frees them.
#[expect(clippy::needless_pass_by_value, reason = "the parts must not outlive the call")]
fn merge(parts: Vec<ArrayRef>, data_type: &DataType, thread_count: usize) -> Result<ArrayRef> {
    Ok(match &parts[..] {
        [] => new_empty_array(data_type),
        _ => concat_in_parallel(&Vec::from_iter(parts.iter().map(AsRef::as_ref)), thread_count)?,
    })
}
