//! Forwards the batches of a running statement to the reader of its result.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use futures::StreamExt;
use tokio::sync::{mpsc, oneshot};

use crate::planner::bound_inputs::BoundInputs;
use crate::runtime::batches::{Batches, Message, catch_panic};
use crate::runtime::executor::Executor;
use crate::runtime::workers::Lease;

/// Forwards batches until the stream ends, its reader is gone, or it has to stop. `running` is
/// dropped when the work has ended.
pub(crate) async fn forward_batches(
    first: Option<RecordBatch>,
    mut batches: Batches,
    sender: mpsc::Sender<Message>,
    running: oneshot::Sender<()>,
    executor: Executor,
    inputs: BoundInputs,
    lease: Arc<Lease>,
) {
    let kept_bytes = lease.allocated_bytes();
    let send = |batch| lease.pause(kept_bytes, sender.send(Message::Batch(batch)));
    if let Some(first) = first {
        let _ = send(first).await;
    }
    let rest = async {
        while let Some(batch) = batches.next().await {
            if send(batch?).await.is_err() {
                return Ok(());
            }
        }
        Ok(())
    };
    let message = match catch_panic(executor.cancellation.bounded(rest)).await {
        Ok(Ok(())) => Message::End,
        Ok(Err(error)) | Err(error) => {
            Message::Failed(inputs.locate_error(lease.explain(error), &executor).await)
        }
    };
    executor.moment.end();
    executor.runtime.engine().flush_caches();
    // A reader that has paused may not take the last message for a long time.
    drop((batches, running, lease));
    let _ = sender.send(message).await;
}
