//! Order-preserving coalesce: runs the parts of its input in parallel, and emits them one after
//! another. DataFusion merges partitions as their batches arrive, in another order each time.
//!
//! The parts are the morsels of the [`MorselExec`] at the start of the input's pipeline, or else
//! the partitions of the input. `read_ahead` bounds the rows that wait for their turn.

mod morsels;
mod read_ahead;

use std::fmt;
use std::sync::Arc;

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Result, internal_err};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::{Partitioning, PhysicalExpr};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties, PlanProperties,
};
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt, stream};
pub use morsels::{MorselExec, file_scan};

type Plan = Arc<dyn ExecutionPlan>;
/// Consecutive runs of rows. Each is opened when it is taken.
type Parts = BoxStream<'static, Result<SendableRecordBatchStream>>;

/// A LIMIT of up to this many rows is small: each task may produce that many.
pub const HEAD_ROWS_MAX: usize = 100_000;

/// The input of an ordered coalesce that runs it in several tasks.
pub(crate) fn concurrent_input(plan: &Plan) -> Option<&Plan> {
    let coalesce = plan.downcast_ref::<OrderedCoalesceExec>()?;
    (coalesce.task_count > 1).then_some(&coalesce.input)
}

/// The operator.
#[derive(Debug)]
pub struct OrderedCoalesceExec {
    input: Plan,
    /// How many parts run at once.
    task_count: usize,
    properties: Arc<PlanProperties>,
}

impl OrderedCoalesceExec {
    /// If partitions of the input wait for each other, there must be a task for each.
    pub fn new_plan(input: Plan, task_count: usize) -> Plan {
        // Operators above rely on the constants of the `CoalescePartitionsExec` that this replaces.
        let mut equivalences = input.equivalence_properties().clone();
        let source = MorselExec::find(&input).map_or(&input, MorselExec::input);
        if source.output_partitioning().partition_count() > 1 {
            equivalences.clear_orderings();
            equivalences.clear_per_partition_constants();
        }
        let properties = PlanProperties::new(
            equivalences,
            Partitioning::UnknownPartitioning(1),
            input.pipeline_behavior(),
            input.boundedness(),
        );
        Arc::new(OrderedCoalesceExec { input, task_count, properties: Arc::new(properties) })
    }
}

fn open_partitions(plan: &Plan, context: &Arc<TaskContext>) -> Parts {
    let (plan, context) = (Arc::clone(plan), Arc::clone(context));
    let partitions = stream::iter(0..plan.output_partitioning().partition_count());
    partitions.map(move |partition| plan.execute(partition, Arc::clone(&context))).boxed()
}

impl DisplayAs for OrderedCoalesceExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Gather in order")
    }
}

impl ExecutionPlan for OrderedCoalesceExec {
    fn name(&self) -> &'static str {
        "OrderedCoalesceExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Plan> {
        vec![&self.input]
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(self: Arc<Self>, children: Vec<Plan>) -> Result<Plan> {
        match <[_; 1]>::try_from(children) {
            Ok([input]) => Ok(Self::new_plan(input, self.task_count)),
            Err(_) => internal_err!("OrderedCoalesceExec requires one input"),
        }
    }

    fn execute(&self, _: usize, context: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        let (parts, tasks_max) = match MorselExec::find(&self.input) {
            Some(source) => (source.open(&self.input, &context), source.tasks_max()),
            None => (open_partitions(&self.input, &context), self.task_count),
        };
        let rows = match self.task_count {
            0 | 1 => parts.try_flatten().boxed(),
            count => read_ahead::flatten(parts, count, tasks_max, &context),
        };
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), rows)))
    }
}
