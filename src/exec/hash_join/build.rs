//! The build side of a hash join: its rows in one piece, and their index.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize};

use datafusion::arrow::array::{Array, ArrayRef, RecordBatch, new_empty_array};
use datafusion::arrow::compute::concat;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::runtime::SpawnedTask;
use datafusion::common::utils::memory::RecordBatchMemoryCounter;
use datafusion::common::{JoinSide, NullEquality, Result, resources_err};
use datafusion::execution::TaskContext;
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::physical_expr::expressions::{Column, DynamicFilterPhysicalExpr, lit};
use datafusion::physical_expr_common::utils::evaluate_expressions_to_arrays;
use datafusion::physical_plan::metrics::Time;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties};
use futures::TryStreamExt;

use super::Spec;
use super::index::JoinIndex;
use super::key_filter::build_filter;
use super::keys::KeyEncoder;
use crate::exec::shared_subplan::finished;

/// The memory for each row while the index is built.
const INDEX_BYTES_PER_ROW: usize = 36;
/// Fewer rows are indexed without leaving the task.
const INLINE_ROWS_MAX: usize = 1 << 17;

pub(super) struct BuildSide {
    pub(super) row_count: usize,
    /// The columns that the output or the join filter needs.
    pub(super) columns: Vec<Option<ArrayRef>>,
    /// The key columns, if equal codes do not imply equal keys.
    pub(super) keys: Vec<ArrayRef>,
    pub(super) encoder: KeyEncoder,
    pub(super) index: JoinIndex,
    /// For each row, whether it has a match; empty if the join type does not need to know.
    pub(super) matched: Vec<AtomicBool>,
    /// The tasks that are still probing. The last one outputs the build rows.
    pub(super) running: AtomicUsize,
    _memory: MemoryReservation,
}

/// Reads and indexes the build side, and updates the dynamic filter of the join.
pub(super) async fn build(
    spec: Arc<Spec>,
    context: Arc<TaskContext>,
    time: Time,
) -> Result<BuildSide> {
    let memory = MemoryConsumer::new("HashJoinInput").register(context.memory_pool());
    let mut input = spec.join.left().execute(0, Arc::clone(&context))?;
    let (mut batches, mut counter, mut row_count) =
        (Vec::new(), RecordBatchMemoryCounter::new(), 0);
    while let Some(batch) = input.try_next().await? {
        memory.try_grow(counter.count_batch(&batch) + batch.num_rows() * INDEX_BYTES_PER_ROW)?;
        row_count += batch.num_rows();
        batches.push(batch);
    }
    drop(input);
    if row_count >= u32::MAX as usize {
        return resources_err!("the build side of a hash join has more than four billion rows");
    }
    let thread_count = context.session_config().target_partitions();
    let index = move || {
        let _timer = time.timer();
        BuildSide::new(&spec, batches, memory, thread_count)
    };
    match row_count {
        ..INLINE_ROWS_MAX => index(),
        _ => finished(SpawnedTask::spawn_blocking(index)).await,
    }
}

impl BuildSide {
    fn new(
        spec: &Spec,
        batches: Vec<RecordBatch>,
        memory: MemoryReservation,
        thread_count: usize,
    ) -> Result<Self> {
        let (join, schema) = (&spec.join, spec.join.left().schema());
        let row_count = batches.iter().map(RecordBatch::num_rows).sum();
        let mut key_parts = vec![Vec::new(); spec.build_keys.len()];
        let mut column_parts = vec![Vec::new(); schema.fields().len()];
        for batch in batches {
            let keys = evaluate_expressions_to_arrays(&spec.build_keys, &batch)?;
            key_parts.iter_mut().zip(keys).for_each(|(parts, key)| parts.push(key));
            column_parts
                .iter_mut()
                .zip(batch.into_parts().1)
                .for_each(|(parts, it)| parts.push(it));
        }
        // One column at a time, so that few rows are in memory twice.
        let columns = column_parts.into_iter().enumerate().map(|(idx, parts)| {
            spec.uses_build_column(idx)
                .then(|| merge(parts, schema.field(idx).data_type()))
                .transpose()
        });
        let columns = columns.collect::<Result<Vec<_>>>()?;
        let keys = spec.build_keys.iter().zip(key_parts).map(|(key, parts)| {
            match key.downcast_ref::<Column>().and_then(|column| columns[column.index()].clone()) {
                Some(column) => Ok(column),
                None => merge(parts, &key.data_type(&schema)?),
            }
        });
        let mut keys = keys.collect::<Result<Vec<_>>>()?;
        for filter in join.dynamic_expressions_produced() {
            let Some(filter) = filter.downcast_ref::<DynamicFilterPhysicalExpr>() else { continue };
            filter.update(match join.null_equality() {
                NullEquality::NullEqualsNothing => {
                    build_filter(&spec.probe_keys, &join.right().schema(), &keys)?
                }
                NullEquality::NullEqualsNull => lit(true),
            })?;
            filter.mark_complete();
        }
        let encoder = KeyEncoder::new(&keys, join.null_equality());
        let codes = encoder.encode(&keys)?;
        keys.retain(|_| !encoder.is_exact());
        let index = JoinIndex::new(codes, encoder.code_count(), thread_count)?;
        let tracked_count = if spec.outputs_by_match(JoinSide::Left) { row_count } else { 0 };
        memory.try_resize(
            memory.size() - row_count * INDEX_BYTES_PER_ROW + index.size() + tracked_count,
        )?;
        Ok(BuildSide {
            row_count,
            columns,
            keys,
            encoder,
            index,
            matched: (0..tracked_count).map(|_| AtomicBool::new(false)).collect(),
            running: AtomicUsize::new(join.right().output_partitioning().partition_count()),
            _memory: memory,
        })
    }
}

/// Concatenates the parts of a column, and frees them.
#[expect(clippy::needless_pass_by_value, reason = "the parts must not outlive the call")]
fn merge(parts: Vec<ArrayRef>, data_type: &DataType) -> Result<ArrayRef> {
    Ok(match &parts[..] {
        [] => new_empty_array(data_type),
        _ => concat(&parts.iter().map(AsRef::as_ref).collect::<Vec<&dyn Array>>())?,
    })
}
