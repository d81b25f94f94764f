//! Writes the rows of one partition to the staging area of a write.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use futures::TryStreamExt;
use swath_common::commit_point::interrupted;
use swath_exec::external_sort::BlockingSortFactory;
use swath_output::PartitionedWriteOptions;
use swath_output::partition::tasks::TaskWriter;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use super::{TaskResources, run_blocking};
use crate::codec::packing;

/// Returns the packed report. The input runs on the thread of the writer, so that a partition takes
/// one core, and its batches stay in the cache.
pub(super) async fn write_partition(
    spec: Arc<[u8]>,
    mut input: SendableRecordBatchStream,
    task: Arc<TaskResources>,
    context: Arc<TaskContext>,
) -> Result<Vec<u8>> {
    let (runtime, (_cancel_on_drop, mut canceled)) = (Handle::current(), oneshot::channel::<()>());
    run_blocking(move |commit_point| {
        let (executor, storage) = (&task.executor, task.executor.writable()?);
        let options = PartitionedWriteOptions {
            sandbox: storage.sandbox.clone(),
            commit_point: commit_point.clone(),
            spill: Some(Arc::new(BlockingSortFactory(context))),
            memory_bytes: executor.writer_memory_bytes(),
            ..PartitionedWriteOptions::default()
        };
        let mut writer =
            TaskWriter::new(packing::unpack(&spec)?, options, &storage.objects, &task.notes)?;
        while let Some(batch) = runtime.block_on(async {
            tokio::select! {
                biased;
                _ = &mut canceled => Err(interrupted().into()),
                batch = input.try_next() => batch,
            }
        })? {
            writer.write(&batch)?;
        }
        drop(input);
        packing::pack(&writer.finish()?)
    })
    .await
}
