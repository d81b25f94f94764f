//! Decides which of our operators, if any, replaces a DataFusion `AggregateExec`.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::logical_expr::utils::AggregateOrderSensitivity;
use datafusion::physical_expr::Partitioning;
use datafusion::physical_expr::aggregate::AggregateFunctionExpr;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::{ExecutionPlan, InputOrderMode};
use swath_functions::aggregate::grouped;
use swath_functions::aggregate::partial_state::is_combinator;
use swath_functions::registry::{Property, has_property};

use super::filters::Filters;
use super::group_keys::GroupKeys;
use super::input::GroupingSet;
use super::operator::{HashAggregateExec, Phases};
use super::single_phase::AggregatePhaseExec;
use super::{Plan, large_group, merges_states, top_keys};
use crate::expr::accelerate;
use crate::phase;
use crate::property_barrier::PropertyBarrierExec;

/// The replacement for an aggregate, or for a top-N above a replaced one, if it is supported.
///
/// # Errors
/// If rebuilding a DataFusion operator fails.
pub fn replacement(plan: &Plan) -> Result<Option<Plan>> {
    if let Some(sort) = plan.downcast_ref::<SortExec>() {
        return top_keys::push_down(plan, sort);
    }
    let Some(aggregate) = plan.downcast_ref::<AggregateExec>() else { return Ok(None) };
    if aggregate.group_expr().expr().is_empty() {
        return replace_ungrouped(aggregate);
    }
    if let Some(replaced) = replace_both_phases(aggregate)? {
        return Ok(Some(replaced));
    }
    // A partial phase stays, so that the final phase above it can replace both.
    let is_supported = (merges_states(aggregate)
        || matches!(aggregate.mode(), AggregateMode::Single | AggregateMode::SinglePartitioned))
        && supports_table(aggregate);
    Ok(is_supported.then(|| AggregatePhaseExec::new_plan(aggregate.clone())))
}

/// Like [`replacement`], for a stage of a cluster plan. No partition depends on another.
///
/// # Errors
/// If rebuilding the aggregate fails.
pub fn replacement_in_task(plan: &Plan) -> Result<Option<Plan>> {
    let Some(aggregate) = plan.downcast_ref::<AggregateExec>() else { return Ok(None) };
    let has_keys = !aggregate.group_expr().expr().is_empty();
    if has_keys && (merges_states(aggregate) || *aggregate.mode() == AggregateMode::Partial) {
        return Ok(
            supports_table(aggregate).then(|| AggregatePhaseExec::new_plan(aggregate.clone()))
        );
    }
    replacement(plan)
}

fn replace_ungrouped(aggregate: &AggregateExec) -> Result<Option<Plan>> {
    let reads_rows = matches!(aggregate.mode(), AggregateMode::Partial | AggregateMode::Single);
    let fast = if reads_rows { with_fast_arguments(aggregate)? } else { None };
    let (calls, input) = (aggregate.aggr_expr(), aggregate.input_schema());
    let has_large_state = calls.iter().any(|call| {
        large_group::supports(call, &input) || grouped::one_group::is_faster(call, &input)
    });
    let is_pivot = reads_rows
        && Filters::new(aggregate.filter_expr().to_vec(), &aggregate.input().schema())
            .uses_lookups();
    let is_supported =
        (reads_rows || merges_states(aggregate)) && !aggregate.group_expr().has_grouping_set();
    if !(is_supported && (has_large_state || is_pivot)) {
        return Ok(fast);
    }
    let fast = fast.as_ref().and_then(|plan| plan.downcast_ref::<AggregateExec>());
    Ok(Some(AggregatePhaseExec::new_plan(fast.unwrap_or(aggregate).clone())))
}

/// A [`HashAggregateExec`] for an aggregate and its partial phase.
fn replace_both_phases(aggregate: &AggregateExec) -> Result<Option<Plan>> {
    match aggregate.mode() {
        AggregateMode::FinalPartitioned => {
            let Some(exchange) = aggregate.input().downcast_ref::<RepartitionExec>() else {
                return Ok(None);
            };
            if exchange.preserve_order() {
                return Ok(None);
            }
            Ok(replace_pair(aggregate, exchange.input(), Some(exchange.partitioning().clone())))
        }
        // A barrier has kept the rules from combining the phases of one partition.
        AggregateMode::Final if aggregate.input().is::<PropertyBarrierExec>() => {
            Ok(replace_pair(aggregate, aggregate.input(), None))
        }
        AggregateMode::Single | AggregateMode::SinglePartitioned
            if supports_shared_tables(aggregate) =>
        {
            let (partial, final_phase) = split_into_phases(aggregate)?;
            Ok(Phases::new(final_phase, partial, None).map(HashAggregateExec::new_plan))
        }
        _ => Ok(None),
    }
}

fn replace_pair(
    final_phase: &AggregateExec,
    partial: &Plan,
    exchange: Option<Partitioning>,
) -> Option<Plan> {
    let partial = as_aggregate(partial).filter(|it| *it.mode() == AggregateMode::Partial)?;
    if !supports_shared_tables(partial) || !has_no_order_or_limit(final_phase) {
        return None;
    }
    Phases::new(final_phase.clone(), partial.clone(), exchange).map(HashAggregateExec::new_plan)
}

/// The aggregate that an input is. One with a constant key is behind a barrier, which only grouping
/// sets still need in a finished plan.
fn as_aggregate(input: &Plan) -> Option<&AggregateExec> {
    if !input.is::<PropertyBarrierExec>() {
        return input.downcast_ref::<AggregateExec>();
    }
    let aggregate = input.children().pop()?.downcast_ref::<AggregateExec>()?;
    aggregate.group_expr().is_single().then_some(aggregate)
}

/// An aggregate without GROUP BY whose arguments are accelerated, if any can be.
fn with_fast_arguments(aggregate: &AggregateExec) -> Result<Option<Plan>> {
    let (schema, mut calls) = (aggregate.input().schema(), aggregate.aggr_expr().to_vec());
    let mut is_changed = false;
    for call in calls.iter_mut().filter(|call| call.order_bys().is_empty() && !call.is_reversed()) {
        let old = call.expressions();
        let new = old.iter().map(|arg| accelerate(arg, &schema)).collect::<Result<Vec<_>>>()?;
        if old.iter().zip(&new).any(|(old, new)| !Arc::ptr_eq(old, new))
            && let Some(fast) = call.with_new_expressions(new, Vec::new())
        {
            (*call, is_changed) = (Arc::new(fast), true);
        }
    }
    Ok(is_changed.then(|| Arc::new(aggregate.with_new_aggr_exprs(calls)) as Plan))
}

/// The partial and final phases of a single-phase aggregate.
fn split_into_phases(single: &AggregateExec) -> Result<(AggregateExec, AggregateExec)> {
    let partial = phase(single, AggregateMode::Partial, Arc::clone(single.input()))?;
    let final_phase = phase(single, AggregateMode::FinalPartitioned, Arc::new(partial.clone()))?;
    Ok((partial, final_phase))
}

/// Whether the aggregate has neither an order to preserve nor a limit that ends it early.
fn has_no_order_or_limit(aggregate: &AggregateExec) -> bool {
    // A constant key also counts as sorted, although the rows have no order.
    let is_unordered = |plan: &dyn ExecutionPlan| plan.properties().output_ordering().is_none();
    (*aggregate.input_order_mode() == InputOrderMode::Linear
        || is_unordered(aggregate.input().as_ref()) && is_unordered(aggregate))
        && aggregate.limit_options().is_none()
}

/// Whether the two-phase driver can run the aggregate. It freezes tables, which requires packed
/// keys, and it reorders rows.
pub(super) fn supports_shared_tables(aggregate: &AggregateExec) -> bool {
    let (schema, input) = (aggregate.schema(), aggregate.input_schema());
    let keys = schema.fields()[..aggregate.group_expr().num_group_exprs()].iter();
    let types: Vec<DataType> = keys.map(|field| field.data_type().clone()).collect();
    supports_table(aggregate)
        && GroupKeys::can_pack(&types)
        && aggregate
            .aggr_expr()
            .iter()
            .all(|call| grouped::has_accumulator(call, &input) && accepts_any_order(call))
}

/// Whether our hash table can run the aggregate.
pub(super) fn supports_table(aggregate: &AggregateExec) -> bool {
    let keys = aggregate.group_expr();
    has_no_order_or_limit(aggregate)
        && !keys.is_empty()
        && (keys.is_single() || keys.expr().len() <= GroupingSet::KEYS_MAX)
}

/// Whether rows and states may reach an aggregate in any order. With ORDER BY, their order only
/// breaks ties.
fn accepts_any_order(call: &AggregateFunctionExpr) -> bool {
    let has = |property| has_property(call.fun().name(), property);
    if has(Property::Holistic) || is_combinator(call.fun()) {
        return true;
    }
    match call.order_bys() {
        [] => {
            has(Property::OrderInsensitive) || call.is_distinct() && has(Property::CollectsValues)
        }
        _ => call.order_sensitivity() != AggregateOrderSensitivity::HardRequirement,
    }
}
