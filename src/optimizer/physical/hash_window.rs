//! Replaces DataFusion's window operators, and the sorts below them, by
//! [`swath_exec::window`].
//!
//! The plan is complete by now, so operators above a window may rely on its sorted output, and
//! users expect it too. The rule therefore tracks from the root whether the row order is needed.
//! Only where it is not does a window leave its rows unsorted.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::physical_expr::{LexOrdering, PhysicalExpr, PhysicalSortExpr};
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::coop::CooperativeExec;
use datafusion::physical_plan::execution_plan::replace_children_if_necessary;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::joins::HashJoinExec;
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::sorts::sort_preserving_merge::SortPreservingMergeExec;
use datafusion::physical_plan::union::UnionExec;
use datafusion::physical_plan::{ExecutionPlanProperties, InputOrderMode};
use swath_exec::property_barrier::PropertyBarrierExec;
use swath_exec::window::{HashWindowExec, OutputOrder, Window};
use swath_functions::registry::{Property, has_property};

use crate::tree::{Plan, has_windows, recurse};

/// Replaces the windows of a plan that [`HashWindowExec`] supports.
///
/// # Errors
/// When the plan cannot be rebuilt.
pub(crate) fn use_hash_windows(plan: Plan) -> Result<Plan> {
    if has_windows(&plan)? { rewrite(&plan, true) } else { Ok(plan) }
}

fn rewrite(plan: &Plan, needs_order: bool) -> Result<Plan> {
    // Plans of many joins or unions are deep.
    recurse(|| {
        if let (Some(window), &[input]) = (Window::from_plan(plan), &plan.children()[..]) {
            return replace_window(window, input, needs_order);
        }
        if let (Some(window), &[input]) = (Window::without_kernels(plan), &plan.children()[..]) {
            let input = rewrite(input, true)?;
            return Ok(Arc::new(HashWindowExec::new(window, input, OutputOrder::Input)) as Plan);
        }
        if let Some((_, input)) = as_sort(plan).filter(|_| !needs_order) {
            let input = rewrite(input, false)?;
            let gathers = input.output_partitioning().partition_count()
                != plan.output_partitioning().partition_count();
            return Ok(if gathers {
                Arc::new(CoalescePartitionsExec::new(input)) as Plan
            } else {
                input
            });
        }
        let needs_input_order = needs_input_order(plan, needs_order);
        let inputs = plan.children().into_iter().map(|input| rewrite(input, needs_input_order));
        let rebuilt =
            replace_children_if_necessary(Arc::clone(plan), inputs.collect::<Result<_>>()?)?;
        if needs_order && plan.is::<AggregateExec>() {
            return restore_order(plan, rebuilt);
        }
        Ok(rebuilt)
    })
}

/// Sorts the groups of an aggregate whose input is no longer sorted. They are fewer than its rows.
fn restore_order(original: &Plan, rebuilt: Plan) -> Result<Plan> {
    let Some(order) = original.output_ordering() else { return Ok(rebuilt) };
    if rebuilt.equivalence_properties().ordering_satisfy(order.clone())? {
        return Ok(rebuilt);
    }
    Ok(Arc::new(SortExec::new(order.clone(), rebuilt).with_preserve_partitioning(true)))
}

fn replace_window(window: Window, input: &Plan, needs_order: bool) -> Result<Plan> {
    let depends_on_input_order = window.depends_on_input_order();
    let sort = as_sort(input);
    let input_sort =
        sort.and_then(|(keys, unsorted)| Some((partition_order(&window, keys, input)?, unsorted)));
    let (order, input) = match (input_sort, needs_order) {
        (Some((keys, unsorted)), true) => {
            (OutputOrder::Sorted(keys), rewrite(unsorted, depends_on_input_order)?)
        }
        (Some((_, unsorted)), false) => {
            (OutputOrder::Unspecified, rewrite(unsorted, depends_on_input_order)?)
        }
        (None, true) => (OutputOrder::Input, rewrite(input, true)?),
        (None, false) => (OutputOrder::Unspecified, rewrite(input, depends_on_input_order)?),
    };
    Ok(Arc::new(HashWindowExec::new(window, input, order)))
}

/// The keys and the input of a sort or merge without a limit.
fn as_sort(plan: &Plan) -> Option<(&LexOrdering, &Plan)> {
    if plan.fetch().is_some() {
        return None;
    }
    match plan.downcast_ref::<SortExec>() {
        Some(sort) => Some((sort.expr(), sort.input())),
        None => {
            let merge = plan.downcast_ref::<SortPreservingMergeExec>()?;
            Some((merge.expr(), merge.input()))
        }
    }
}

/// The partition keys with which a sort starts, if it sorts by exactly the keys of the window.
fn partition_order(
    window: &Window,
    keys: &LexOrdering,
    sort: &Plan,
) -> Option<Vec<PhysicalSortExpr>> {
    let varies = |expr: &Arc<dyn PhysicalExpr>| {
        sort.equivalence_properties().is_expr_constant(expr).is_none()
    };
    let is_partition_key = |key: &PhysicalSortExpr| window.partition_by().contains(&key.expr);
    let keys: Vec<PhysicalSortExpr> =
        keys.iter().filter(|key| varies(&key.expr)).cloned().collect();
    let (first, rest) = keys.split_at(keys.iter().take_while(|key| is_partition_key(key)).count());
    let is_covered =
        |expr: &Arc<dyn PhysicalExpr>| !varies(expr) || first.iter().any(|key| key.expr.eq(expr));
    let order_by =
        window.order_by().iter().filter(|key| varies(&key.expr) && !is_partition_key(key));
    (window.partition_by().iter().all(is_covered) && order_by.eq(rest)).then(|| first.to_vec())
}

/// Whether an operator needs its input in order, given whether its output is needed in order.
fn needs_input_order(plan: &Plan, needs_order: bool) -> bool {
    if plan.is::<SortExec>() {
        return false;
    }
    if let Some(aggregate) = plan.downcast_ref::<AggregateExec>() {
        let ignores_order = aggregate.aggr_expr().iter().all(|call| {
            call.order_bys().is_empty()
                && has_property(call.fun().name(), Property::OrderInsensitive)
        });
        // An aggregate over sorted input is rebuilt for unsorted input where that is possible.
        let must_stay_sorted = match aggregate.mode() {
            // One sort of the groups cannot restore several orders.
            AggregateMode::Single | AggregateMode::SinglePartitioned => {
                needs_order && plan.equivalence_properties().oeq_class().len() > 1
            }
            AggregateMode::Partial => needs_order,
            _ => true,
        };
        let uses_order =
            *aggregate.input_order_mode() != InputOrderMode::Linear && must_stay_sorted;
        return !ignores_order || uses_order || aggregate.limit_options().is_some();
    }
    let only_passes_order = plan.is::<ProjectionExec>()
        || plan.is::<FilterExec>()
        || plan.is::<CooperativeExec>()
        || plan.is::<CoalescePartitionsExec>()
        || plan.is::<UnionExec>()
        || plan.is::<HashJoinExec>()
        || plan.downcast_ref::<RepartitionExec>().is_some_and(|exchange| !exchange.preserve_order())
        // A barrier may keep reporting the order that its input had.
        || (plan.is::<PropertyBarrierExec>() && plan.output_ordering().is_none());
    needs_order || !only_passes_order || plan.fetch().is_some()
}
