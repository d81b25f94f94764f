//! Forwards the batches of a running statement to the reader of its result.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use datafusion::arrow::array::{RecordBatch, RecordBatchOptions};
use datafusion::arrow::datatypes::SchemaRef;
use futures::{FutureExt, StreamExt};
use tokio::sync::{mpsc, oneshot};

use super::answer::Message;
use super::executor::Executor;
use super::planner::bound_inputs::BoundInputs;
use super::runtime::Lease;
use crate::common::error::{Error, ErrorKind, Result};

pub(super) type Batches = futures::stream::BoxStream<'static, Result<RecordBatch>>;

/// Forwards batches until the stream ends, its reader is gone, or it has to stop. `running` is dropped
/// when the work has ended.
pub(super) async fn forward_batches(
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
    executor.runtime.engine().flush_caches();
    // A reader that has paused may not take the last message for a long time.
    drop((batches, running, lease));
    let _ = sender.send(message).await;
}

/// Turns a panic below into an error of the statement.
pub(super) async fn catch_panic<T>(work: impl Future<Output = T>) -> Result<T> {
    AssertUnwindSafe(work).catch_unwind().await.map_err(|panic| {
        let text = panic
            .downcast_ref::<String>()
            .cloned()
            .or_else(|| panic.downcast_ref::<&str>().map(ToString::to_string))
            .unwrap_or_default();
        Error::internal(format!("the statement failed unexpectedly: {text}"))
            .hint("this is a bug in swath or DataFusion; please report it")
    })
}

/// The same columns under the answer's schema.
pub(super) fn relabel(batch: &RecordBatch, schema: &SchemaRef) -> Result<RecordBatch> {
    if batch.schema_ref() == schema {
        return Ok(batch.clone());
    }
    let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
    RecordBatch::try_new_with_options(Arc::clone(schema), batch.columns().to_vec(), &options)
        .map_err(|error| Error::new(ErrorKind::Internal, error.to_string()))
}
