//! Streams of batches, as plans produce them and as the reader of a result receives them.

use std::panic::AssertUnwindSafe;

use datafusion::arrow::array::RecordBatch;
use futures::FutureExt;
use swath_common::error::{Error, Result};

pub(crate) type Batches = futures::stream::BoxStream<'static, Result<RecordBatch>>;

/// What the task that runs a statement sends; a stream without `End` was cut off.
pub(crate) enum Message {
    Batch(RecordBatch),
    Failed(swath_common::error::Error),
    End,
}

/// Turns a panic below into an error of the statement.
pub(crate) async fn catch_panic<T>(work: impl Future<Output = T>) -> Result<T> {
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
