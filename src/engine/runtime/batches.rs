//! Streams of batches, as plans produce them and as the reader of a result receives them.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use datafusion::arrow::array::{RecordBatch, RecordBatchOptions};
use datafusion::arrow::datatypes::SchemaRef;
use futures::FutureExt;
use swath_common::error::{Error, ErrorKind, Result};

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

/// The same columns under the schema of the result.
pub(crate) fn relabel(batch: &RecordBatch, schema: &SchemaRef) -> Result<RecordBatch> {
    if batch.schema_ref() == schema {
        return Ok(batch.clone());
    }
    let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
    RecordBatch::try_new_with_options(Arc::clone(schema), batch.columns().to_vec(), &options)
        .map_err(|error| Error::new(ErrorKind::Internal, error.to_string()))
}
