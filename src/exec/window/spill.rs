//! The fallback of a task whose input is too large: an external sort and DataFusion's operator.
//!
//! The choice is made while the task runs, because a statement cannot be planned again after
//! another task has returned rows, or if it reads standard input.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::{Result, internal_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::{LexOrdering, PhysicalSortExpr};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::streaming::{PartitionStream, StreamingTableExec};
use datafusion::physical_plan::windows::{BoundedWindowAggExec, WindowAggExec};
use datafusion::physical_plan::{ExecutionPlan, InputOrderMode};
use futures::{StreamExt, stream};
use parking_lot::Mutex;

use super::{Batches, HashWindowExec, OutputOrder};
use crate::exec::external_sort::ExternalSortExec;

/// Evaluates the window of an operator over all input of one of its tasks.
pub(super) fn evaluate(
    plan: &HashWindowExec,
    batches: Batches,
    context: Arc<TaskContext>,
) -> Result<Batches> {
    let (window, schema) = (&plan.window, plan.input.schema());
    let required = match &plan.order {
        OutputOrder::Sorted(keys) => keys.clone(),
        OutputOrder::Unspecified | OutputOrder::Input => Vec::new(),
    };
    // An ordering drops repeated expressions.
    let partition_keys = window.partition_by().iter().cloned().map(PhysicalSortExpr::new_default);
    let keys = required.into_iter().chain(partition_keys).chain(window.order_by().iter().cloned());
    let Some(ordering) = LexOrdering::new(keys) else {
        return internal_err!("a hash window requires a partition key or a sort key");
    };
    // The window operator only needs to know that the rows of each partition are adjacent, so the
    // directions of the partition keys of sorted input do not matter.
    let is_sorted = matches!(plan.order, OutputOrder::Input);
    let declared = is_sorted.then(|| ordering.clone());
    let source = Source { schema: Arc::clone(&schema), batches: Mutex::new(Some(batches)) };
    let sources: Vec<Arc<dyn PartitionStream>> = vec![Arc::new(source)];
    let mut sorted: Arc<dyn ExecutionPlan> =
        Arc::new(StreamingTableExec::try_new(schema, sources, None, declared, false, None)?);
    if !is_sorted {
        sorted = ExternalSortExec::plan(ordering, sorted);
    }
    let (exprs, input) = (window.exprs.clone(), Arc::clone(&sorted));
    let output = match window.is_streamable {
        true => BoundedWindowAggExec::try_new(exprs, input, InputOrderMode::Sorted, false)?
            .execute(0, context)?,
        false => WindowAggExec::try_new(exprs, input, false)?.execute(0, context)?,
    };
    for metric in sorted.metrics().unwrap_or_default().iter() {
        if metric.value().name().starts_with("spill") {
            plan.metrics.register(Arc::clone(metric));
        }
    }
    Ok(output.boxed())
}

/// Batches that can be read once.
struct Source {
    schema: SchemaRef,
    batches: Mutex<Option<Batches>>,
}

impl fmt::Debug for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Source").finish_non_exhaustive()
    }
}

impl PartitionStream for Source {
    fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    fn execute(&self, _: Arc<TaskContext>) -> SendableRecordBatchStream {
        let batches = self.batches.lock().take().unwrap_or_else(|| {
            stream::iter([internal_err!("the input of a window was read twice")]).boxed()
        });
        Box::pin(RecordBatchStreamAdapter::new(Arc::clone(&self.schema), batches))
    }
}
