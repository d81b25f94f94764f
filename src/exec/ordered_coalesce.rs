//! Order-preserving coalesce: emits partitions one after another, so that rows keep the order that
//! they have in files and tables.
//!
//! DataFusion merges partitions as their batches arrive, so each run would give a different order,
//! and `LIMIT 1` a different row. Under a LIMIT the partitions can still be read in parallel: each
//! produces its first rows and waits for its turn.

use std::fmt;
use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::common::{Result, internal_err};
use datafusion::datasource::source::DataSourceExec;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::{Partitioning, PhysicalExpr};
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::common::spawn_buffered;
use datafusion::physical_plan::limit::GlobalLimitExec;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties, PlanProperties,
    replace_children_if_necessary,
};
use futures::{StreamExt, TryStreamExt, stream};
use swath_common::traverse::Traverse;
use swath_functions::registry::{Property, has_property};

use super::hash_join::SharedHashJoinExec;
use super::range_join::RangeJoinExec;
use super::shared_subplan::SharedSubplanExec;

/// Makes a plan emit its partitions one after another wherever it coalesces them.
///
/// # Errors
/// When the plan cannot be rebuilt.
pub fn preserve_partition_order(plan: Arc<dyn ExecutionPlan>) -> Result<Arc<dyn ExecutionPlan>> {
    let plan = plan
        .transform_up(|node| {
            let Some(merge) = node.downcast_ref::<CoalescePartitionsExec>() else {
                return Ok(Transformed::no(node));
            };
            let input = Arc::clone(merge.input());
            let is_concurrent = waits_for_all(&input)?;
            let rows: Arc<dyn ExecutionPlan> =
                Arc::new(OrderedCoalesceExec::new(input, is_concurrent));
            Ok(Transformed::yes(match merge.fetch() {
                Some(count) => Arc::new(GlobalLimitExec::new(rows, 0, Some(count))),
                None => rows,
            }))
        })
        .data()?;
    match plan.output_partitioning().partition_count() {
        0 | 1 => Ok(plan),
        _ => {
            let is_concurrent = waits_for_all(&plan)?;
            Ok(Arc::new(OrderedCoalesceExec::new(plan, is_concurrent)))
        }
    }
}

/// Whether a partition may wait for the others to start, as those of a hash join do before they
/// update its dynamic filter.
fn waits_for_all(plan: &Arc<dyn ExecutionPlan>) -> Result<bool> {
    plan.exists(|node| {
        Ok(SharedHashJoinExec::original(node).is_some() || node.is::<RangeJoinExec>())
    })
}

/// Preserves file order where DataFusion would take whichever rows arrive first: under a LIMIT, and
/// in order-sensitive aggregates such as `list` and `first`.
///
/// # Errors
/// When the plan cannot be rebuilt.
pub fn preserve_order_where_observable(
    plan: Arc<dyn ExecutionPlan>,
) -> Result<Arc<dyn ExecutionPlan>> {
    let in_order = |node: Arc<dyn ExecutionPlan>| {
        let is_exchange = node.is::<CoalescePartitionsExec>() || node.is::<RepartitionExec>();
        let (&[input], true) = (&node.children()[..], is_exchange) else {
            return Ok(Transformed::no(node));
        };
        Ok(match node.fetch() {
            Some(count) if count <= HEAD_ROWS_MAX && comes_from_files(input) => Transformed::yes(
                Arc::new(GlobalLimitExec::new(coalesce_concurrently(input)?, 0, Some(count))) as _,
            ),
            None if input.downcast_ref().is_some_and(has_ordered_states) => {
                let states = coalesce_concurrently(input)?;
                Transformed::yes(match node.is::<RepartitionExec>() {
                    true => replace_children_if_necessary(node, vec![states])?,
                    false => states,
                })
            }
            _ => Transformed::no(node),
        })
    };
    plan.transform_up(in_order).data()
}

/// Whether a partial aggregate over files has states that must be merged in input order.
pub(crate) fn has_ordered_states(partial: &AggregateExec) -> bool {
    let mut functions = partial.aggr_expr().iter();
    *partial.mode() == AggregateMode::Partial
        && partial.properties().output_ordering().is_none()
        && functions.any(|call| {
            call.order_bys().is_empty() && has_property(call.fun().name(), Property::OrderSensitive)
        })
        && comes_from_files(partial.input())
}

/// Runs the partitions concurrently, and emits them one after another.
fn coalesce_concurrently(plan: &Arc<dyn ExecutionPlan>) -> Result<Arc<dyn ExecutionPlan>> {
    Ok(Arc::new(OrderedCoalesceExec::new(pin_files_to_partitions(plan)?, true)))
}

/// The same plan, in which each partition returns only the rows of its own files.
///
/// # Errors
/// When the plan cannot be rebuilt.
pub(crate) fn pin_files_to_partitions(
    plan: &Arc<dyn ExecutionPlan>,
) -> Result<Arc<dyn ExecutionPlan>> {
    let pin_files = |node: Arc<dyn ExecutionPlan>| {
        // Otherwise batches are redistributed, or a finished task steals files from another.
        let exchange_input = node
            .downcast_ref::<RepartitionExec>()
            .map(|repartition| Arc::clone(repartition.input()));
        Ok(match exchange_input.or_else(|| node.with_preserve_order(true)) {
            Some(rows) => Transformed::yes(rows),
            None => Transformed::no(node),
        })
    };
    Arc::clone(plan).transform_up(pin_files).data()
}

/// The rows of a plan in the order of its files, with all partitions running at once. `None` unless
/// it only scans, filters and projects.
///
/// # Errors
/// When the plan cannot be rebuilt.
pub fn gather_in_file_order(
    plan: &Arc<dyn ExecutionPlan>,
) -> Result<Option<Arc<dyn ExecutionPlan>>> {
    comes_from_files(plan).then(|| coalesce_concurrently(plan)).transpose()
}

/// If a plan only scans, filters and projects, its partitions in sequence have the order of its
/// files.
///
/// # Errors
/// When the plan cannot be rebuilt.
pub fn preserve_file_order(plan: Arc<dyn ExecutionPlan>) -> Result<Arc<dyn ExecutionPlan>> {
    if comes_from_files(&plan) { pin_files_to_partitions(&plan) } else { Ok(plan) }
}

/// The input of an ordered coalesce that runs its partitions concurrently.
pub(crate) fn concurrent_input(plan: &Arc<dyn ExecutionPlan>) -> Option<&Arc<dyn ExecutionPlan>> {
    let coalesce = plan.downcast_ref::<OrderedCoalesceExec>()?;
    coalesce.is_concurrent.then_some(&coalesce.input)
}

/// Whether each partition returns its rows in the order in which its files store them.
fn comes_from_files(plan: &Arc<dyn ExecutionPlan>) -> bool {
    match plan.children()[..] {
        [] => match plan.downcast_ref::<SharedSubplanExec>() {
            Some(shared) => comes_from_files(shared.inner()),
            None => plan.is::<DataSourceExec>(),
        },
        [input] => {
            let keeps_order = match plan.downcast_ref::<RepartitionExec>() {
                Some(repartition) => {
                    matches!(repartition.partitioning(), Partitioning::RoundRobinBatch(_))
                        && !repartition.preserve_order()
                }
                None => plan.maintains_input_order() == [true],
            };
            keeps_order && comes_from_files(input)
        }
        _ => false,
    }
}

/// A LIMIT of up to this many rows returns the same rows each time. Each partition may have to
/// buffer that many.
pub const HEAD_ROWS_MAX: usize = 100_000;
/// A partition buffers at most this many batches, and resumes when its turn comes.
const WAITING_BATCHES_MAX: usize = 64;

/// The operator.
#[derive(Debug)]
struct OrderedCoalesceExec {
    input: Arc<dyn ExecutionPlan>,
    /// Whether all partitions start at once.
    is_concurrent: bool,
    properties: Arc<PlanProperties>,
}

impl OrderedCoalesceExec {
    fn new(input: Arc<dyn ExecutionPlan>, is_concurrent: bool) -> Self {
        // Operators above rely on the constants of the `CoalescePartitionsExec` that this replaces.
        let mut equivalences = input.equivalence_properties().clone();
        equivalences.clear_orderings();
        equivalences.clear_per_partition_constants();
        let properties = PlanProperties::new(
            equivalences,
            Partitioning::UnknownPartitioning(1),
            input.pipeline_behavior(),
            input.boundedness(),
        );
        OrderedCoalesceExec { input, is_concurrent, properties: Arc::new(properties) }
    }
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
            Ok([input]) => Ok(Arc::new(OrderedCoalesceExec::new(input, self.is_concurrent))),
            Err(_) => internal_err!("OrderedCoalesceExec requires one input"),
        }
    }

    fn execute(&self, _: usize, context: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        let input = Arc::clone(&self.input);
        let partitions = 0..input.output_partitioning().partition_count();
        if self.is_concurrent {
            // One batch of states can be as large as the memory of its task.
            let capacity = if input.is::<AggregateExec>() { 1 } else { WAITING_BATCHES_MAX };
            let begin = |partition| {
                let rows = input.execute(partition, Arc::clone(&context))?;
                Ok(spawn_buffered(rows, capacity))
            };
            let streams: Vec<_> = partitions.map(begin).collect::<Result<_>>()?;
            let rows = stream::iter(streams).flatten();
            return Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), rows)));
        }
        // Each partition starts when the one before it has ended.
        let rows = stream::iter(partitions)
            .map(move |partition| input.execute(partition, Arc::clone(&context)))
            .try_flatten();
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), rows)))
    }
}
