//! Batch compaction and cooperative yielding on executors.
//!
//! Batches are compacted before a shuffle write. String views point into shared buffers, and after
//! a sort each batch references all buffers of its input, which would all be written with it.
//!
//! After a scan, tasks yield periodically; otherwise they could not be canceled.

use std::fmt;
use std::sync::Arc;
use std::task::Poll;
use std::time::{Duration, Instant};

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Result, internal_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties, replace_children_if_necessary,
};
use futures::StreamExt;

use crate::common::string_view;

/// How often a task lets go of its thread at least, as far as single batches allow it.
const PAUSE_EVERY: Duration = Duration::from_millis(10);

/// The plan of a stage, whose root writes, with compact batches below the root.
///
/// # Errors
/// Those of putting the plan together.
pub(super) fn compacted(writer: Arc<dyn ExecutionPlan>) -> Result<Arc<dyn ExecutionPlan>> {
    let inputs = writer.children().into_iter().map(|input| {
        let properties = Arc::clone(input.properties());
        let (input, step) = (Arc::clone(input), Step::Compact);
        Arc::new(StepExec { input, properties, step }) as Arc<dyn ExecutionPlan>
    });
    let inputs = inputs.collect();
    replace_children_if_necessary(writer, inputs)
}

/// A scan whose tasks can be stopped between two batches.
pub(super) fn pausing(scan: Arc<dyn ExecutionPlan>) -> Arc<dyn ExecutionPlan> {
    let properties = Arc::clone(scan.properties());
    Arc::new(StepExec { input: scan, properties, step: Step::Pause })
}

#[derive(Debug, Clone, Copy)]
enum Step {
    Compact,
    Pause,
}

#[derive(Debug)]
struct StepExec {
    input: Arc<dyn ExecutionPlan>,
    properties: Arc<PlanProperties>,
    step: Step,
}

impl DisplayAs for StepExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.step)
    }
}

impl ExecutionPlan for StepExec {
    fn name(&self) -> &'static str {
        "StepExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        vec![&self.input]
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(
        self: Arc<Self>,
        children: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        match <[_; 1]>::try_from(children) {
            Ok([input]) => {
                let properties = Arc::clone(input.properties());
                Ok(Arc::new(StepExec { input, properties, step: self.step }))
            }
            Err(_) => internal_err!("StepExec requires exactly one input"),
        }
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let mut batches = self.input.execute(partition, context)?;
        if let Step::Pause = self.step {
            let mut since = Instant::now();
            let paused = futures::stream::poll_fn(move |context| {
                if since.elapsed() < PAUSE_EVERY {
                    return batches.poll_next_unpin(context);
                }
                since = Instant::now();
                context.waker().wake_by_ref();
                Poll::Pending
            });
            return Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), paused)));
        }
        let batches = batches.map(|batch| Ok(string_view::compact_batch(&batch?)?));
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), batches)))
    }
}
