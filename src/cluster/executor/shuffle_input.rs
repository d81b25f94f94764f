//! How a task reads the outputs of earlier stages.
//!
//! Ballista's reader fetches several remote blocks at once and holds each in full. It gets only
//! small blocks, and only as many as the memory pool grants. The others are streamed in turn.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use ballista_core::error::BallistaError;
use ballista_core::execution_plans::{ShuffleReaderExec, stats_for_partitions};
use ballista_core::serde::scheduler::PartitionLocation;
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::arrow::error::ArrowError;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{DataFusionError, Result, internal_err};
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::coop::cooperative;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt, stream};
use swath_common::traverse::Traverse;

use super::compact::detach_buffers;
use super::connections::Connections;
use super::stage_boundary::wrap_input;
use crate::client::fetch::fetch_partition;
use crate::network::key::Key;

type Plan = Arc<dyn ExecutionPlan>;

#[derive(Debug, Clone)]
pub(super) struct ShuffleInputs {
    pub(super) work_dir: String,
    pub(super) key: Key,
    pub(super) connections: Arc<Connections>,
    /// The bytes of remote blocks that are held for one partition, ...
    pub(super) buffered_max_bytes: usize,
    /// ... and for all partitions of a reader, which a merge opens at once.
    pub(super) total_max_bytes: usize,
}

impl ShuffleInputs {
    /// Wraps the shuffle readers in the plan of a task.
    pub(super) fn wrap_readers(&self, plan: Plan) -> Result<Plan> {
        plan.transform_up(|node| {
            let Some(reader) = node.downcast_ref::<ShuffleReaderExec>() else {
                return Ok(Transformed::no(node));
            };
            let mut reader = reader
                .with_work_dir(self.work_dir.clone())
                .with_client_pool(Arc::clone(&self.connections) as _);
            let blocks = std::mem::take(&mut reader.partition);
            let input = ShuffleInput { reader, blocks, inputs: self.clone(), held_bytes: 0.into() };
            Ok(Transformed::yes(wrap_input(input)))
        })
        .data()
    }
}

#[derive(Debug)]
pub(super) struct ShuffleInput {
    /// Without its blocks.
    pub(super) reader: ShuffleReaderExec,
    /// By partition.
    pub(super) blocks: Vec<Vec<PartitionLocation>>,
    inputs: ShuffleInputs,
    /// What its partitions have asked to hold so far.
    held_bytes: AtomicUsize,
}

fn len_bytes(block: &PartitionLocation) -> usize {
    block.partition_stats.num_bytes().unwrap_or(0) as usize
}

impl ShuffleInput {
    pub(super) fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let position = if self.reader.broadcast { 0 } else { partition };
        let Some(blocks) = self.blocks.get(position) else {
            return internal_err!("a shuffle has no partition {partition}");
        };
        let is_local = |block: &PartitionLocation| {
            block.path(&self.inputs.work_dir).is_ok_and(|it| it.exists())
        };
        let (mut buffered, mut streamed): (Vec<_>, Vec<_>) =
            blocks.iter().cloned().partition(is_local);
        let is_small =
            |block: &PartitionLocation| len_bytes(block) <= self.inputs.buffered_max_bytes;
        let small_bytes = streamed.iter().filter(|it| is_small(it)).map(len_bytes).sum();
        let reservation = self.reserve(small_bytes, &context);
        if reservation.is_some() {
            buffered.extend(streamed.extract_if(.., |block| is_small(block)));
        }
        let written = stats_for_partitions(0, buffered.iter().map(|block| block.partition_stats));
        let mut reader = self.reader.clone();
        reader.partition = vec![Vec::new(); self.blocks.len()];
        reader.partition[position] = buffered;
        let row_count = written.num_rows.get_value().copied();
        let buffered = count_rows(reader.execute(partition, context)?, row_count, reservation);
        let key = self.inputs.key.clone();
        let schema = reader.schema();
        let streamed =
            stream::iter(streamed).map(move |block| stream_block(block, &key, Arc::clone(&schema)));
        let batches = buffered.chain(streamed.try_flatten());
        Ok(Box::pin(cooperative(RecordBatchStreamAdapter::new(reader.schema(), batches))))
    }

    /// The memory for the blocks that Ballista holds of a partition with these remote bytes.
    fn reserve(&self, len_bytes: usize, context: &TaskContext) -> Option<MemoryReservation> {
        let bytes = len_bytes.min(self.inputs.buffered_max_bytes);
        let total_bytes = self.held_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes;
        let reservation = MemoryConsumer::new("ShuffleReader").register(context.memory_pool());
        (total_bytes <= self.inputs.total_max_bytes && reservation.try_grow(bytes).is_ok())
            .then_some(reservation)
    }
}

/// Ballista's reader does not notice a truncated file. The reservation ends with the batches.
fn count_rows(
    batches: SendableRecordBatchStream,
    expected: Option<usize>,
    reservation: Option<MemoryReservation>,
) -> BoxStream<'static, Result<RecordBatch>> {
    let start = (batches, 0_usize, reservation);
    let batches = stream::try_unfold(start, move |(mut batches, rows, reservation)| async move {
        match batches.try_next().await? {
            Some(batch) => {
                let rows = rows + batch.num_rows();
                let batch = detach_buffers(&batch, batches.schema())?;
                Ok(Some((batch, (batches, rows, reservation))))
            }
            None if expected.is_some_and(|expected| expected != rows) => {
                let message = "a shuffle partition has the wrong number of rows";
                Err(DataFusionError::from(ArrowError::IpcError(message.into())))
            }
            None => Ok(None),
        }
    });
    batches.fuse().boxed()
}

/// A failure has the form for which Ballista computes the block again.
fn stream_block(
    block: PartitionLocation,
    key: &Key,
    schema: SchemaRef,
) -> Result<BoxStream<'static, Result<RecordBatch>>> {
    let (executor, id) = (block.executor_meta.id.clone(), block.partition_id.clone());
    let location = block.try_into().map_err(BallistaError::into_datafusion)?;
    let batches = fetch_partition(location, key.endpoint_override()).map(move |batch| {
        let batch = batch.map_err(|error| {
            let cause = error.to_string();
            BallistaError::FetchFailed(executor.clone(), id.stage_id, id.partition_id, cause)
                .into_datafusion()
        })?;
        detach_buffers(&batch, Arc::clone(&schema))
    });
    Ok(batches.boxed())
}
