//! The plan nodes that compare values.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::{
    Aggregate, Distinct, DistinctOn, Expr, ExprSchemable, Join, LogicalPlan,
};
use swath_functions::comparison::keyed::Comparison;
use swath_plan::builders::add_column;
use swath_plan::builders::columns_of;
use swath_plan::inspect::any_node;

use super::{aggregates, is_compared_directly, nan, use_key, use_sort_keys};

/// Rewrites one node, whose expressions have been rewritten.
pub(super) fn rewrite(plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    match plan {
        LogicalPlan::Sort(mut sort) => {
            let is_changed = use_sort_keys(&mut sort.expr, sort.input.schema());
            Ok(Transformed::new_transformed(LogicalPlan::Sort(sort), is_changed))
        }
        LogicalPlan::Join(join) => Ok(rewrite_join(join)),
        LogicalPlan::Distinct(Distinct::On(distinct)) => rewrite_distinct_on(distinct),
        LogicalPlan::Distinct(Distinct::All(input))
            if !input
                .schema()
                .fields()
                .iter()
                .all(|field| is_compared_directly(field.data_type())) =>
        {
            let keys = columns_of(input.schema());
            aggregates::rewrite_aggregate(Aggregate::try_new(input, keys, Vec::new())?)
        }
        LogicalPlan::Aggregate(aggregate) => aggregates::rewrite_aggregate(aggregate),
        LogicalPlan::Window(window) => aggregates::rewrite_window(window),
        LogicalPlan::Unnest(unnest) => nan::canonicalize_elements(unnest),
        other => Ok(Transformed::no(other)),
    }
}

fn rewrite_join(mut join: Join) -> Transformed<LogicalPlan> {
    let mut is_changed = false;
    for (left, right) in &mut join.on {
        if left
            .get_type(join.left.schema())
            .is_ok_and(|data_type| !is_compared_directly(&data_type))
        {
            is_changed |= use_key(left, Comparison::Equality, join.left.schema());
            is_changed |= use_key(right, Comparison::Equality, join.right.schema());
        }
    }
    Transformed::new_transformed(LogicalPlan::Join(join), is_changed)
}

/// The keys become columns, because DataFusion also sorts the groups by them.
fn rewrite_distinct_on(mut distinct: DistinctOn) -> Result<Transformed<LogicalPlan>> {
    let schema = Arc::clone(distinct.input.schema());
    let mut is_changed = false;
    if let Some(order) = &mut distinct.sort_expr {
        let written = order.clone();
        is_changed = use_sort_keys(order, &schema);
        for (key, _) in order.iter_mut().zip(&written).filter(|(new, old)| new.expr != old.expr) {
            key.expr = add_column(&mut distinct.input, std::mem::take(&mut key.expr))?;
        }
        // The sort keys start with the ON keys.
        for (key, sorted) in distinct.on_expr.iter_mut().zip(order.iter()) {
            key.clone_from(&sorted.expr);
        }
    } else {
        for key in &mut distinct.on_expr {
            if !is_compared_directly(&key.get_type(&schema)?) {
                use_key(key, Comparison::Equality, &schema);
                *key = add_column(&mut distinct.input, std::mem::take(key))?;
                is_changed = true;
            }
        }
    }
    Ok(Transformed::new_transformed(LogicalPlan::Distinct(Distinct::On(distinct)), is_changed))
}

/// Whether a plan has a join on plain floats. The dynamic filter of such a join would compare the
/// bits of its keys, if it has several.
///
/// # Errors
/// When traversing the plan fails.
pub(crate) fn joins_floats(plan: &LogicalPlan) -> Result<bool> {
    any_node(plan, |node| {
        let LogicalPlan::Join(join) = node else { return Ok(false) };
        let is_float = |(left, _): &(Expr, Expr)| {
            left.get_type(join.left.schema()).is_ok_and(|data_type| data_type.is_floating())
        };
        Ok(join.on.iter().any(is_float))
    })
}
