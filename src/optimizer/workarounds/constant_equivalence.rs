//! Workaround: equivalence properties keep constants across outer joins, unions and grouping sets.
//!
//! A column that is constant in one input is not constant in the output of these operators:
//!
//! ```text
//! LEFT JOIN t ON ... AND t.c = 'x'            t.c is NULL in unmatched rows
//! SELECT 'a' AS l ... UNION ALL SELECT 'b'    l has two values
//! GROUP BY ROLLUP (y) over y = 1              y is NULL in the total, and so is a literal
//! ```
//!
//! Likewise, columns that are equal below grouping sets differ where only one of them is grouped.
//! And an aggregate takes a constant key for a sorted one, but fails to compare it if it is nested.
//!
//! The rule hides such properties with a [`swath_exec::property_barrier`], which describes the
//! effects. The same barrier fixes another ordering defect of DataFusion 55: a sort above an
//! OFFSET without LIMIT replaces the sort below it, so that other rows are skipped. The rule must
//! run before all rules that use orderings.

use std::sync::Arc;

use datafusion::common::config::ConfigOptions;
use datafusion::common::{JoinType, Result};
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::execution_plan::replace_children_if_necessary;
use datafusion::physical_plan::joins::{HashJoinExec, NestedLoopJoinExec};
use datafusion::physical_plan::limit::GlobalLimitExec;
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::union::{InterleaveExec, UnionExec};
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties};
use swath_exec::property_barrier::PropertyBarrierExec;

use crate::OperatorRule;

/// The rule.
pub(crate) const RULE: OperatorRule = OperatorRule { name: "constant_equivalence", replacement };

fn replacement(
    plan: &Arc<dyn ExecutionPlan>,
    _: &ConfigOptions,
) -> Result<Option<Arc<dyn ExecutionPlan>>> {
    if let Some(limit) = plan.downcast_ref::<GlobalLimitExec>() {
        return if limit.fetch().is_none() { pin_offset_ordering(limit) } else { Ok(None) };
    }
    let has_stale_properties = |side: &Arc<dyn ExecutionPlan>| {
        let properties = side.equivalence_properties();
        !properties.constants().is_empty()
            || plan.is::<AggregateExec>() && !properties.eq_group().is_empty()
    };
    let has_keys =
        plan.downcast_ref::<AggregateExec>().is_some_and(|it| !it.group_expr().expr().is_empty());
    let needs_barrier = |idx: usize, input: &Arc<dyn ExecutionPlan>| {
        adds_other_values(plan, idx) && has_stale_properties(input)
            || has_keys && has_nested_constant(input)
    };
    let mut changed = false;
    let inputs: Vec<Arc<dyn ExecutionPlan>> = plan
        .children()
        .into_iter()
        .enumerate()
        .map(|(idx, input)| match needs_barrier(idx, input) {
            true => {
                changed = true;
                Arc::new(PropertyBarrierExec::new(Arc::clone(input)))
            }
            false => Arc::clone(input),
        })
        .collect();
    let new = match changed {
        true => replace_children_if_necessary(Arc::clone(plan), inputs)?,
        false => Arc::clone(plan),
    };
    if plan.is::<AggregateExec>() && adds_other_values(plan, 0) && has_stale_properties(&new) {
        return Ok(Some(Arc::new(PropertyBarrierExec::new(new))));
    }
    Ok(changed.then_some(new))
}

fn has_nested_constant(plan: &Arc<dyn ExecutionPlan>) -> bool {
    let (schema, constants) = (plan.schema(), plan.equivalence_properties().constants());
    constants
        .iter()
        .any(|it| it.expr.data_type(&schema).is_ok_and(|data_type| data_type.is_nested()))
}

/// Makes an OFFSET require the order of its input. Projections move above it, because they may drop
/// the sort keys.
fn pin_offset_ordering(limit: &GlobalLimitExec) -> Result<Option<Arc<dyn ExecutionPlan>>> {
    let (mut input, mut projections) = (Arc::clone(limit.input()), Vec::new());
    while let Some(projection) = input.downcast_ref::<ProjectionExec>() {
        let below = Arc::clone(projection.input());
        projections.push(std::mem::replace(&mut input, below));
    }
    let Some(order) = input.output_ordering().cloned() else { return Ok(None) };
    let limit = Arc::new(GlobalLimitExec::new(input, limit.skip(), None));
    let mut plan: Arc<dyn ExecutionPlan> = Arc::new(PropertyBarrierExec::in_order(limit, order));
    for projection in projections.into_iter().rev() {
        plan = replace_children_if_necessary(projection, vec![plan])?;
    }
    Ok(Some(plan))
}

/// Whether an operator can add other values, such as NULL, to the columns of an input.
fn adds_other_values(plan: &Arc<dyn ExecutionPlan>, input: usize) -> bool {
    if plan.is::<UnionExec>() || plan.is::<InterleaveExec>() {
        return true;
    }
    if let Some(aggregate) = plan.downcast_ref::<AggregateExec>() {
        return !aggregate.group_expr().is_single();
    }
    let hash = plan.downcast_ref::<HashJoinExec>().map(|join| *join.join_type());
    let loops = || plan.downcast_ref::<NestedLoopJoinExec>().map(|join| *join.join_type());
    match hash.or_else(loops) {
        Some(JoinType::Left) => input == 1,
        Some(JoinType::Right) => input == 0,
        Some(JoinType::Full) => true,
        _ => false,
    }
}
