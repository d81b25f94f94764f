//! Gives each operator that needs the order of its input ([`order_need`]) the rows in the order in
//! which they are stored. It runs last, and changes only exchanges and scans.
//!
//! ```text
//! Window: row_number()         Window: row_number()
//!   Gather                 ->    Gather in order
//!     Filter                       Filter
//!       Scan                         Morsels of the scan
//! ```
//!
//! Order passes through filters, projections, `unnest`, limits, UNION ALL and windows without keys.
//! The partitions of a join or an aggregate have none, and are gathered as before.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::datasource::memory::MemorySourceConfig;
use datafusion::datasource::physical_plan::FileGroup;
use datafusion::datasource::source::DataSourceExec;
use datafusion::physical_expr::Partitioning;
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::limit::GlobalLimitExec;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::scalar_subquery::ScalarSubqueryExec;
use datafusion::physical_plan::union::UnionExec;
use datafusion::physical_plan::{ExecutionPlanProperties, replace_children_if_necessary};
use swath_common::traverse::Traverse;
use swath_exec::input_order::{
    OrderNeed, is_full_sort, is_pipelined, order_need, waits_for_all, windows,
};
use swath_exec::ordered_coalesce::{HEAD_ROWS_MAX, MorselExec, OrderedCoalesceExec, file_scan};
use swath_exec::parquet_scan::divide_row_groups;
use swath_exec::shared_subplan::SharedSubplanExec;

use crate::trace;
use crate::tree::{Plan, recurse, replace_operators};

/// Where rows must be in order. Each level includes those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// In the operators that need it.
    Operators,
    /// In the result.
    Result,
    /// Wherever partitions meet, in a plan for a single task.
    Everywhere,
}

/// Orders the rows of a finished plan that runs in this process.
///
/// # Errors
/// When the plan cannot be rebuilt.
pub fn enforce(plan: &Plan, scope: Scope, task_count: usize) -> Result<Plan> {
    let rewriter = Rewriter { task_count, is_distributed: false };
    let plan = trace::physical("row_order", Arc::clone(plan), |plan| match scope {
        Scope::Operators => rewriter.visit(&plan),
        Scope::Result | Scope::Everywhere => rewriter.gather(&plan),
    })?;
    if scope != Scope::Everywhere {
        return Ok(plan);
    }
    concatenate(replace_operators(plan, |node| {
        let Some(merge) = node.downcast_ref::<CoalescePartitionsExec>() else { return Ok(None) };
        Ok(Some(with_limit(concatenate(Arc::clone(merge.input()))?, node.fetch())))
    })?)
}

/// Orders the inputs of windows and offsets on a cluster. A shuffle keeps no order between tasks,
/// so one task scans such an input.
///
/// # Errors
/// When the plan cannot be rebuilt.
pub fn enforce_on_cluster(plan: &Plan) -> Result<Plan> {
    let rewriter = Rewriter { task_count: 1, is_distributed: true };
    // Several partitions of a result are fetched in order, but a window has gathered them before.
    let is_gathered = partition_count(plan) == 1
        && plan.exists(|node| Ok(!windows(node).is_empty()))?
        && !plan.exists(|node| Ok(node.is::<UnionExec>()))?;
    if is_gathered { rewriter.gather(plan) } else { rewriter.visit(plan) }
}

struct Rewriter {
    task_count: usize,
    is_distributed: bool,
}

impl Rewriter {
    /// Rewrites a plan whose own order is not needed. It keeps its partitioning.
    fn visit(&self, plan: &Plan) -> Result<Plan> {
        recurse(|| match (order_need(plan), self.is_distributed) {
            (Some(OrderNeed::Offset), _) | (Some(OrderNeed::Limit), false) => self.gather(plan),
            // One task reads no more rows than such a limit returns.
            (Some(OrderNeed::Limit), true)
                if !plan
                    .exists(|node| Ok(node.is::<FilterExec>() || node.is::<UnionExec>()))? =>
            {
                self.gather(plan)
            }
            _ => self.visit_inputs(plan),
        })
    }

    fn visit_inputs(&self, plan: &Plan) -> Result<Plan> {
        let is_exchange = plan.is::<CoalescePartitionsExec>() || plan.is::<RepartitionExec>();
        if let [input] = plan.children()[..]
            && is_exchange
            && !self.is_distributed
            && has_ordered_states(input)
        {
            let states = gather_parts(self.pin(input)?);
            return match plan.is::<RepartitionExec>() {
                true => with_input(plan, states),
                false => Ok(with_limit(states, plan.fetch())),
            };
        }
        let need = order_need(plan);
        map_inputs(plan, |input| match (need, self.is_distributed) {
            (Some(OrderNeed::Window), _) | (Some(OrderNeed::Aggregate), false) => {
                self.order_each_partition(input)
            }
            _ => self.visit(input),
        })
    }

    /// Keeps the partitioning. An exchange with one input keeps its order, and so does a sort among
    /// rows with equal keys.
    fn order_each_partition(&self, plan: &Plan) -> Result<Plan> {
        if plan.is::<RepartitionExec>() {
            map_inputs(plan, |input| self.gather(input))
        } else if is_full_sort(plan) || is_pipelined(plan) || !windows(plan).is_empty() {
            map_inputs(plan, |input| recurse(|| self.order_each_partition(input)))
        } else if partition_count(plan) == 1 {
            self.gather(plan)
        } else {
            self.visit(plan)
        }
    }

    /// One partition with the rows in order, if they have one.
    fn gather(&self, plan: &Plan) -> Result<Plan> {
        if has_order(plan) { self.divide(plan).map(gather_parts) } else { self.visit_inputs(plan) }
    }

    /// The rows of a plan that [`has_order`], as consecutive morsels or partitions. A single
    /// partition stays one, because its limits count all rows.
    fn divide(&self, plan: &Plan) -> Result<Plan> {
        recurse(|| match plan.children()[..] {
            [] => Ok(self.divide_source(plan)),
            [input] if is_pipelined(plan) => with_input(plan, self.divide(input)?),
            [input] if is_round_robin(plan) => Ok(self.spread(self.gather(input)?)),
            [input] if plan.is::<CoalescePartitionsExec>() => {
                Ok(with_limit(self.gather(input)?, plan.fetch()))
            }
            [input] if passes_single_partition(plan) => with_input(plan, self.gather(input)?),
            [input, ..] if plan.is::<ScalarSubqueryExec>() => map_inputs(plan, |child| {
                if Arc::ptr_eq(child, input) { self.gather(child) } else { self.visit(child) }
            }),
            _ if plan.is::<UnionExec>() => {
                let union = map_inputs(plan, |input| self.gather(input).map(coalesce))?;
                // A branch with several partitions occupies as many tasks.
                let task_count = (self.task_count * partition_count(&union))
                    .div_ceil(partition_count(plan).max(1));
                Ok(self.spread(OrderedCoalesceExec::new_plan(union, task_count)))
            }
            _ => self.visit_inputs(plan),
        })
    }

    fn divide_source(&self, plan: &Plan) -> Plan {
        let scan = plan.downcast_ref::<DataSourceExec>();
        let is_in_memory = scan.is_some_and(|it| it.data_source().is::<MemorySourceConfig>());
        match file_scan(plan) {
            _ if partition_count(plan) <= 1 => Arc::clone(plan),
            Some(config) if self.task_count == 1 => {
                let mut merged = config.clone();
                let files = config.file_groups.iter().flat_map(FileGroup::iter).cloned();
                merged.file_groups = vec![FileGroup::new(files.collect())];
                merged.preserve_order = true;
                DataSourceExec::from_data_source(merged)
            }
            Some(config) if config.limit.is_none_or(|count| count > HEAD_ROWS_MAX) => {
                MorselExec::from_files(divide_row_groups(config).as_ref().unwrap_or(config))
            }
            None if let Some(shared) = plan.downcast_ref::<SharedSubplanExec>() => {
                Arc::new(shared.new_consumer(1))
            }
            None if is_in_memory || self.task_count == 1 => self.spread(Arc::clone(plan)),
            _ => pin_files(plan),
        }
    }

    /// Lets all tasks work on rows that one task reads.
    fn spread(&self, plan: Plan) -> Plan {
        match self.task_count {
            1 => gather_with(plan, 1),
            count => MorselExec::from_batches(plan, count),
        }
    }

    /// Like [`Rewriter::divide`], with one long run of rows for each partition, because a partial
    /// aggregate has a state for each.
    fn pin(&self, plan: &Plan) -> Result<Plan> {
        let is_partial = order_need(plan) == Some(OrderNeed::PartialAggregate);
        recurse(|| match plan.children()[..] {
            [] => Ok(pin_files(plan)),
            [input] if is_round_robin(plan) => self.pin(input),
            _ if is_partial || is_pipelined(plan) || plan.is::<UnionExec>() => {
                map_inputs(plan, |input| self.pin(input))
            }
            _ => self.gather(plan).map(coalesce),
        })
    }
}

/// Whether the rows of a plan have an order that its exchanges would lose or have lost.
fn has_order(plan: &Plan) -> bool {
    let passes_order = is_pipelined(plan)
        || is_round_robin(plan)
        || passes_single_partition(plan)
        || plan.is::<CoalescePartitionsExec>()
        || plan.is::<ScalarSubqueryExec>();
    recurse(|| match plan.children()[..] {
        [] => true,
        [input, ..] if passes_order => has_order(input),
        _ if plan.is::<UnionExec>() => plan.children().into_iter().any(has_order),
        _ => partition_count(plan) == 1,
    })
}

/// Whether a plan returns the states of an aggregate, which must be merged in order.
fn has_ordered_states(plan: &Plan) -> bool {
    let [input] = plan.children()[..] else { return false };
    match order_need(plan) {
        Some(OrderNeed::PartialAggregate) => plan.output_ordering().is_none() && has_order(input),
        _ => is_pipelined(plan) && recurse(|| has_ordered_states(input)),
    }
}

/// Whether an operator, such as a limit or a window without keys, keeps the order of its only
/// partition.
fn passes_single_partition(plan: &Plan) -> bool {
    matches!(plan.children()[..], [input] if partition_count(input) == 1)
        && partition_count(plan) == 1
        && plan.maintains_input_order() == [true]
        && windows(plan).iter().all(|call| call.partition_by().is_empty())
}

pub(super) fn is_round_robin(plan: &Plan) -> bool {
    let partitioning = plan.downcast_ref::<RepartitionExec>().map(RepartitionExec::partitioning);
    matches!(partitioning, Some(Partitioning::RoundRobinBatch(_)))
}

/// Keeps a task that has finished from taking files of another.
fn pin_files(source: &Plan) -> Plan {
    let divided = file_scan(source).and_then(divide_row_groups);
    let source =
        &divided.map_or_else(|| Arc::clone(source), |it| DataSourceExec::from_data_source(it));
    source.with_preserve_order(true).unwrap_or_else(|| Arc::clone(source))
}

fn gather_parts(parts: Plan) -> Plan {
    match MorselExec::batch_input(&parts) {
        // Nothing is computed for the morsels.
        Some(input) => gather_with(Arc::clone(input), 1),
        None => gather_with(Arc::clone(&parts), partition_count(&parts)),
    }
}

fn gather_with(plan: Plan, task_count: usize) -> Plan {
    if partition_count(&plan) == 1 { plan } else { OrderedCoalesceExec::new_plan(plan, task_count) }
}

fn concatenate(plan: Plan) -> Result<Plan> {
    let count = partition_count(&plan);
    let task_count =
        if count > 1 && plan.exists(|node| Ok(waits_for_all(node)))? { count } else { 1 };
    Ok(gather_with(plan, task_count))
}

fn coalesce(plan: Plan) -> Plan {
    if partition_count(&plan) == 1 { plan } else { Arc::new(CoalescePartitionsExec::new(plan)) }
}

fn with_limit(plan: Plan, count: Option<usize>) -> Plan {
    if count.is_none() { plan } else { Arc::new(GlobalLimitExec::new(plan, 0, count)) }
}

fn partition_count(plan: &Plan) -> usize {
    plan.output_partitioning().partition_count()
}

fn with_input(plan: &Plan, input: Plan) -> Result<Plan> {
    replace_children_if_necessary(Arc::clone(plan), vec![input])
}

fn map_inputs(plan: &Plan, rewrite: impl Fn(&Plan) -> Result<Plan>) -> Result<Plan> {
    let inputs = plan.children().into_iter().map(rewrite).collect::<Result<Vec<_>>>()?;
    match inputs.is_empty() {
        true => Ok(Arc::clone(plan)),
        false => replace_children_if_necessary(Arc::clone(plan), inputs),
    }
}
