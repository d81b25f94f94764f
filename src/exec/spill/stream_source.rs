//! A running stream as the input of an operator that is chosen during execution.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::{Result, internal_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::LexOrdering;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::streaming::{PartitionStream, StreamingTableExec};
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use parking_lot::Mutex;

use crate::external_sort::ExternalSortExec;

pub(crate) type Batches = BoxStream<'static, Result<RecordBatch>>;

/// A plan with one partition for each stream. It can be executed once.
pub(crate) fn stream_source(
    schema: &SchemaRef,
    streams: Vec<Batches>,
    order: Option<LexOrdering>,
) -> Result<Arc<dyn ExecutionPlan>> {
    let source = |batches| {
        Arc::new(SingleUsePartition {
            schema: Arc::clone(schema),
            batches: Mutex::new(Some(batches)),
        }) as _
    };
    let sources = streams.into_iter().map(source).collect();
    Ok(Arc::new(StreamingTableExec::try_new(
        Arc::clone(schema),
        sources,
        None,
        order,
        false,
        None,
    )?))
}

/// Sorts a stream, if there is an order.
pub(crate) fn sort_stream(
    batches: Batches,
    schema: &SchemaRef,
    order: Option<LexOrdering>,
    context: &Arc<TaskContext>,
) -> Result<Batches> {
    let Some(order) = order else { return Ok(batches) };
    let sort = ExternalSortExec::plan(order, stream_source(schema, vec![batches], None)?);
    Ok(sort.execute(0, Arc::clone(context))?.boxed())
}

struct SingleUsePartition {
    schema: SchemaRef,
    batches: Mutex<Option<Batches>>,
}

impl fmt::Debug for SingleUsePartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SingleUsePartition").finish_non_exhaustive()
    }
}

impl PartitionStream for SingleUsePartition {
    fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    fn execute(&self, _: Arc<TaskContext>) -> SendableRecordBatchStream {
        let batches = self.batches.lock().take();
        let batches = batches
            .unwrap_or_else(|| stream::iter([internal_err!("a stream was read twice")]).boxed());
        Box::pin(RecordBatchStreamAdapter::new(Arc::clone(&self.schema), batches))
    }
}
