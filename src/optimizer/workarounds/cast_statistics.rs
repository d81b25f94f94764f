//! Workaround: a projection passes the minimum and maximum of a column through any cast.
//!
//! DataFusion 55 does so even if the cast changes the order of values, as one from numbers to
//! strings does. Aggregates are answered from those bounds, and a filter fails on them or takes the
//! column for a constant. A function around the column hides its statistics. The physical planner
//! also computes join keys in a projection.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan};
use swath_common::traverse::TraverseSubqueries;
use swath_functions::cast::opaque;
use swath_plan::inspect::{any_expr, any_node, schema_within};

/// Runs on the optimized plan, so that the other rules still see the casts of columns.
pub(crate) fn hide_statistics(plan: LogicalPlan) -> Result<LogicalPlan> {
    if !any_node(&plan, projects_cast)? {
        return Ok(plan);
    }
    plan.transform_up_deep(|node| {
        if !projects_cast(&node)? {
            return Ok(Transformed::no(node));
        }
        let schema = schema_within(&node)?;
        node.map_expressions(|mut expr| {
            let is_changed = hide_column(&mut expr, &schema, false);
            Ok(Transformed::new_transformed(expr, is_changed))
        })
    })
    .data()
}

fn projects_cast(node: &LogicalPlan) -> Result<bool> {
    Ok(matches!(node, LogicalPlan::Projection(_) | LogicalPlan::Join(_))
        && any_expr(node, |expr| Ok(matches!(expr, Expr::Cast(_))))?)
}

/// Wraps the column below a chain of casts if one of them reorders. Returns whether it did.
fn hide_column(expr: &mut Expr, schema: &DFSchema, is_reordered: bool) -> bool {
    match expr {
        Expr::Alias(alias) => hide_column(&mut alias.expr, schema, is_reordered),
        Expr::Cast(cast) if matches!(*cast.expr, Expr::Column(_) | Expr::Cast(_)) => {
            let source = cast.expr.get_type(schema);
            let is_ordered =
                source.is_ok_and(|source| keeps_order(&source, cast.field.data_type()));
            hide_column(&mut cast.expr, schema, is_reordered || !is_ordered)
        }
        Expr::Column(_) if is_reordered => {
            *expr = opaque::function().call(vec![std::mem::take(expr)]);
            true
        }
        _ => false,
    }
}

fn keeps_order(source: &DataType, target: &DataType) -> bool {
    let is_linear = |data_type: &DataType| {
        data_type.is_numeric()
            || matches!(data_type, DataType::Date32 | DataType::Date64 | DataType::Timestamp(..))
    };
    match (source, target) {
        (DataType::Dictionary(_, values), other) => keeps_order(values, other),
        // Nested values have no bounds.
        _ if source == target || source.is_nested() || source.is_null() => true,
        _ => is_linear(source) && is_linear(target) || source.is_string() && target.is_string(),
    }
}
