//! Workaround: a window retains all `Utf8View` buffers of a partition.
//!
//! DataFusion 55 appends each batch to the rows that a window still needs. A view array keeps every
//! buffer that it has ever pointed into, so no string is freed before the partition ends, and each
//! batch takes longer than the one before. Strings therefore pass through a window without
//! `PARTITION BY` as `LargeUtf8`. For other windows, `exec::window` compacts the views instead.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Column, DFSchema, Result};
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan, Projection, Window, cast};
use swath_common::traverse::Traverse;

/// Copies the strings that pass through the unpartitioned windows of an optimized plan.
///
/// # Errors
/// When the plan cannot be rebuilt.
pub(crate) fn copy_window_strings(plan: LogicalPlan) -> Result<LogicalPlan> {
    let is_unpartitioned = |expr: &Expr| {
        let is_over_all = |part: &Expr| {
            Ok(matches!(part, Expr::WindowFunction(call) if call.params.partition_by.is_empty()))
        };
        expr.exists(is_over_all).unwrap_or(false)
    };
    let has_views = |schema: &DFSchema| {
        schema.fields().iter().any(|field| *field.data_type() == DataType::Utf8View)
    };
    plan.transform_up(|node| match &node {
        LogicalPlan::Window(window)
            if has_views(window.input.schema())
                && window.window_expr.iter().any(is_unpartitioned) =>
        {
            without_views(window).map(Transformed::yes)
        }
        _ => Ok(Transformed::no(node)),
    })
    .data()
}

fn without_views(window: &Window) -> Result<LogicalPlan> {
    let before = window.input.schema();
    let is_view = |expr: &Expr| {
        matches!(expr, Expr::Column(_))
            && expr.get_type(before).is_ok_and(|of| of == DataType::Utf8View)
    };
    let with_strings_as = |data_type: DataType, input: Arc<LogicalPlan>| {
        let column = |column: Column| match Expr::Column(column.clone()) {
            expr if is_view(&expr) => {
                cast(expr, data_type.clone()).alias_qualified(column.relation, column.name)
            }
            expr => expr,
        };
        let columns = input.schema().columns().into_iter().map(column).collect();
        Projection::try_new(columns, input).map(LogicalPlan::Projection)
    };
    let as_before = |expr: Expr| {
        Ok(match is_view(&expr) {
            true => Transformed::yes(cast(expr, DataType::Utf8View)),
            false => Transformed::no(expr),
        })
    };
    let names = window.schema.fields().iter().skip(before.fields().len());
    let calls = window.window_expr.iter().zip(names).map(|(call, field)| {
        Ok(call.clone().unalias_nested().data.transform_up(as_before)?.data.alias(field.name()))
    });
    let input = with_strings_as(DataType::LargeUtf8, Arc::clone(&window.input))?;
    let window = Window::try_new(calls.collect::<Result<_>>()?, Arc::new(input))?;
    with_strings_as(DataType::Utf8View, Arc::new(LogicalPlan::Window(window)))
}
