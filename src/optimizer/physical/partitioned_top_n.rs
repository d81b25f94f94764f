//! Per-group top-N: `row_number() ... <= n` and `rank() ... <= n` keep only the first rows of each
//! group before sorting. The operator is in [`swath_exec::partitioned_top_n`].
//!
//! DataFusion has a rule for this, which is off by default and must stay off. It mistakes any
//! column after those of the window's input for the row number (55.2: an index is not mapped
//! through the projection), and it drops rows that another function of the same window, such as
//! `lead`, needs.

use std::sync::Arc;

use datafusion::common::config::ConfigOptions;
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::{BinaryExpr, Column, Literal};
use datafusion::physical_expr::window::StandardWindowExpr;
use datafusion::physical_expr::{PhysicalExpr, split_conjunction};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::execution_plan::replace_children_if_necessary;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::windows::{BoundedWindowAggExec, WindowUDFExpr};
use swath_common::normalized_key;
use swath_exec::partitioned_top_n::{GroupLimit, PartitionedTopNExec};

use crate::rule::OperatorRule;

/// For more rows of each group, sorting is faster.
const COUNT_MAX: usize = 64;

/// The rule. It runs before exchanges are inserted.
pub(crate) const RULE: OperatorRule = OperatorRule { name: "partitioned_top_n", replacement };

fn replacement(
    plan: &Arc<dyn ExecutionPlan>,
    _: &ConfigOptions,
) -> Result<Option<Arc<dyn ExecutionPlan>>> {
    let Some(filter) = plan.downcast_ref::<FilterExec>() else { return Ok(None) };
    for (column, count) in split_conjunction(filter.predicate()).into_iter().filter_map(limit_of) {
        if let Some(input) = push_limit(filter.input(), column, count)? {
            return replace_children_if_necessary(Arc::clone(plan), vec![input]).map(Some);
        }
    }
    Ok(None)
}

/// The index of a column and the upper limit that a condition puts on it.
fn limit_of(condition: &Arc<dyn PhysicalExpr>) -> Option<(usize, usize)> {
    let binary = condition.downcast_ref::<BinaryExpr>()?;
    let (column, value, op) = match (binary.left(), binary.right()) {
        (left, right) if left.is::<Column>() => (left, right, *binary.op()),
        (left, right) => (right, left, binary.op().swap()?),
    };
    let value = value.downcast_ref::<Literal>()?.value();
    let ScalarValue::UInt64(Some(value)) = value else { return None };
    let count = match op {
        Operator::LtEq | Operator::Eq => *value,
        Operator::Lt => value.checked_sub(1)?,
        _ => return None,
    };
    let count = usize::try_from(count).ok().filter(|count| (1..=COUNT_MAX).contains(count))?;
    Some((column.downcast_ref::<Column>()?.index(), count))
}

/// The plan with only the first rows of each group below the window that numbers them.
fn push_limit(
    plan: &Arc<dyn ExecutionPlan>,
    column: usize,
    count: usize,
) -> Result<Option<Arc<dyn ExecutionPlan>>> {
    if let Some(projection) = plan.downcast_ref::<ProjectionExec>() {
        let Some(below) = projection.expr()[column].expr.downcast_ref::<Column>() else {
            return Ok(None);
        };
        let Some(input) = push_limit(projection.input(), below.index(), count)? else {
            return Ok(None);
        };
        return replace_children_if_necessary(Arc::clone(plan), vec![input]).map(Some);
    }
    let Some(window) = plan.downcast_ref::<BoundedWindowAggExec>() else { return Ok(None) };
    let input = window.input();
    // Another function of this window may look at any row.
    let [function] = window.window_expr() else { return Ok(None) };
    let is_rank = match function_name(function.as_any()) {
        Some("rank") => true,
        Some("row_number") => false,
        _ => return Ok(None),
    };
    let (keys, [order, further @ ..]) = (function.partition_by(), function.order_by()) else {
        return Ok(None);
    };
    if column != input.schema().fields().len()
        || keys.is_empty()
        || !normalized_key::is_supported(&order.expr.data_type(&input.schema())?)
    {
        return Ok(None);
    }
    let limit = GroupLimit { count, keeps_ties: is_rank || !further.is_empty() };
    let top = |input, is_final| -> Arc<dyn ExecutionPlan> {
        Arc::new(PartitionedTopNExec::new(input, keys.to_vec(), order.clone(), limit, is_final))
    };
    let input = top(top(Arc::clone(input), false), true);
    replace_children_if_necessary(Arc::clone(plan), vec![input]).map(Some)
}

fn function_name(function: &dyn std::any::Any) -> Option<&str> {
    let function = function.downcast_ref::<StandardWindowExpr>()?.get_standard_func_expr();
    Some(function.as_any().downcast_ref::<WindowUDFExpr>()?.fun().name())
}
