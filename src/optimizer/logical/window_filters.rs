//! Moves the FILTER clause of each window aggregate into its arguments.
//!
//! A physical window expression does not expose its filter. Our window operator, column pruning and
//! the plan codec of a cluster rely on this pass, and would ignore one.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::expr::Case;
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan, WindowFunctionDefinition};
use swath_functions::aggregate::moving::MovingAggregate;
use swath_functions::registry::{Property, has_property};
use swath_functions::window::filtered;

use crate::tree::rewrite_exprs;

/// Rewrites `sum(x) FILTER (WHERE c) OVER w` to `sum(CASE WHEN c THEN x END) OVER w`, which has a
/// kernel, and likewise the other aggregates that skip NULLs. The rest become [`filtered`] calls.
///
/// # Errors
/// When the plan cannot be rebuilt.
pub(crate) fn move_into_arguments(plan: LogicalPlan) -> Result<LogicalPlan> {
    let has_filter =
        |expr: &Expr| matches!(expr, Expr::WindowFunction(call) if call.params.filter.is_some());
    rewrite_exprs(plan, has_filter, move_filter)
}

fn move_filter(mut expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
    let Expr::WindowFunction(call) = &mut expr else { return Ok(Transformed::no(expr)) };
    let WindowFunctionDefinition::AggregateUDF(function) = &mut call.fun else {
        return Ok(Transformed::no(expr));
    };
    let Some(filter) = call.params.filter.take() else { return Ok(Transformed::no(expr)) };
    let (condition, args) = (filter.cast_to(&DataType::Boolean, schema)?, &mut call.params.args);
    // All functions that ignore the row order also skip NULLs.
    let skips_nulls = MovingAggregate::exists_for(function.name())
        || args.len() == 1 && has_property(function.name(), Property::OrderInsensitive);
    if skips_nulls && args[0].get_type(schema).is_ok_and(|it| it.is_primitive() || it.is_string()) {
        let branch = (Box::new(condition), Box::new(std::mem::take(&mut args[0])));
        args[0] = Expr::Case(Case::new(None, vec![branch], None));
    } else {
        *function = filtered::function(Arc::clone(function));
        args.push(condition);
    }
    Ok(Transformed::yes(expr))
}
