//! The scan of a frame that is not in memory, such as a lazy frame or a spooled result.

use std::sync::Arc;

use pyo3::prelude::*;
use swath::Error;
use swath::arrow::datatypes::SchemaRef;
use swath::datafusion::execution::{SendableRecordBatchStream, TaskContext};
use swath::datafusion::physical_plan::stream::RecordBatchReceiverStreamBuilder;
use swath::datafusion::physical_plan::streaming::PartitionStream;

use crate::error::call_python;
use crate::frame::{copy_batch, split};
use crate::table::next_batches;

const BATCHES_WAITING_MAX: usize = 2;

#[derive(Debug)]
pub(crate) struct FrameStream {
    pub(crate) schema: SchemaRef,
    /// Returns an iterator of `Table`s that starts at the first row, each time that it is called.
    pub(crate) open: Arc<Py<PyAny>>,
}

impl PartitionStream for FrameStream {
    fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    fn execute(&self, _: Arc<TaskContext>) -> SendableRecordBatchStream {
        let (schema, open) = (Arc::clone(&self.schema), Arc::clone(&self.open));
        let mut builder =
            RecordBatchReceiverStreamBuilder::new(Arc::clone(&schema), BATCHES_WAITING_MAX);
        let sender = builder.tx();
        builder.spawn_blocking(move || {
            let tables = call_python(|py| open.call0(py)).map_err(Error::data)?;
            while !sender.is_closed()
                && let Some(batches) = next_batches(&tables).map_err(Error::data)?
            {
                for batch in batches.iter().flat_map(split) {
                    if sender.blocking_send(copy_batch(&batch, &schema)).is_err() {
                        break;
                    }
                }
            }
            Ok(())
        });
        builder.build()
    }
}
