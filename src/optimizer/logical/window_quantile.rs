//! `quantile_disc` over a window selects its value without building a list of each frame.
//!
//! The macro expands to a function of `array_agg`, whose lists have quadratic size. This rule adds
//! a call of [`frame_quantile`] beside it; projection pushdown then drops the unused lists.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, Result, ScalarValue};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{
    Expr, Filter, LogicalPlan, Projection, Window, WindowFunctionDefinition, lit,
};
use datafusion::optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule};
use swath_common::traverse::Traverse;
use swath_functions::aggregate::frame_quantile;
use swath_functions::window::general::GeneralWindow;

/// The rule.
#[derive(Debug)]
pub(crate) struct WindowQuantile;

impl OptimizerRule for WindowQuantile {
    fn name(&self) -> &str {
        "window_quantile"
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::BottomUp)
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        _: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        let mut input = match &plan {
            LogicalPlan::Projection(projection) if is_window(&projection.input) => {
                Arc::clone(&projection.input)
            }
            _ => return Ok(Transformed::no(plan)),
        };
        let names = NamePreserver::new(&plan);
        let rewritten = plan.map_expressions(|expr| {
            let name = names.save(&expr);
            let expr = expr.transform_up(|part| replace_quantile(part, &mut input))?;
            Ok(expr.update_data(|expr| name.restore(expr)))
        })?;
        rewritten.map_data(|plan| match plan {
            LogicalPlan::Projection(Projection { expr, schema, .. }) => {
                Projection::try_new_with_schema(expr, input, schema).map(LogicalPlan::Projection)
            }
            other => Ok(other),
        })
    }
}

/// QUALIFY puts a filter above the window, and `comparison_keys` a projection.
fn is_window(plan: &LogicalPlan) -> bool {
    match plan {
        LogicalPlan::Filter(filter) => is_window(&filter.input),
        LogicalPlan::Projection(projection) => is_window(&projection.input),
        other => matches!(other, LogicalPlan::Window(_)),
    }
}

/// Replaces a quantile by a column, which it adds to `input`.
fn replace_quantile(expr: Expr, input: &mut Arc<LogicalPlan>) -> Result<Transformed<Expr>> {
    let Some((list, fraction)) = as_quantile(&expr) else { return Ok(Transformed::no(expr)) };
    let name = format!("quantile_disc({}, {fraction})", list.name);
    if !input.schema().has_column_with_unqualified_name(&name) {
        match add_call(input, list, fraction, &name)? {
            Some(extended) => *input = extended,
            None => return Ok(Transformed::no(expr)),
        }
    }
    Ok(Transformed::yes(Expr::Column(Column::new_unqualified(name))))
}

/// The list and the signed fraction of a quantile whose fraction is constant and valid.
fn as_quantile(expr: &Expr) -> Option<(&Column, f64)> {
    if let Expr::ScalarFunction(call) = expr
        && call.name() == "swath_quantile_disc"
        && let [Expr::Column(list), Expr::Literal(fraction, _), descends] = &call.args[..]
        && let Expr::Literal(ScalarValue::Boolean(Some(descends)), _) = descends
        && let Ok(ScalarValue::Float64(Some(fraction))) = fraction.cast_to(&DataType::Float64)
        && fraction.abs() <= 1.0
    {
        let is_ascending = *descends == (fraction < 0.0);
        return Some((list, if is_ascending { fraction.abs() } else { -fraction.abs() }));
    }
    None
}

/// Adds the quantile to the window that computes `list`.
fn add_call(
    plan: &LogicalPlan,
    list: &Column,
    fraction: f64,
    name: &str,
) -> Result<Option<Arc<LogicalPlan>>> {
    let extended = match plan {
        LogicalPlan::Filter(filter) => {
            let Some(input) = add_call(&filter.input, list, fraction, name)? else {
                return Ok(None);
            };
            LogicalPlan::Filter(Filter::try_new(filter.predicate.clone(), input)?)
        }
        LogicalPlan::Projection(projection)
            if projection.expr.iter().any(|expr| expr.try_as_col() == Some(list))
                && !projection.input.schema().has_column_with_unqualified_name(name) =>
        {
            let Some(input) = add_call(&projection.input, list, fraction, name)? else {
                return Ok(None);
            };
            let mut exprs = projection.expr.clone();
            exprs.push(Expr::Column(Column::new_unqualified(name)));
            LogicalPlan::Projection(Projection::try_new(exprs, input)?)
        }
        LogicalPlan::Window(window) => {
            let (mut calls, index) =
                (window.window_expr.clone(), window.schema.index_of_column(list)?);
            let input = match index.checked_sub(window.input.schema().fields().len()) {
                Some(list_idx) => {
                    let is_flat = matches!(window.schema.field(index).data_type(), DataType::List(item)
                        if item.data_type().is_primitive() || item.data_type().is_string());
                    let Some(call) = quantile_call(&calls[list_idx], fraction).filter(|_| is_flat)
                    else {
                        return Ok(None);
                    };
                    calls.push(call.alias(name));
                    Some(Arc::clone(&window.input))
                }
                None => add_call(&window.input, list, fraction, name)?,
            };
            let Some(input) = input else { return Ok(None) };
            LogicalPlan::Window(Window::try_new(calls, input)?)
        }
        _ => return Ok(None),
    };
    Ok(Some(Arc::new(extended)))
}

/// The quantile over the same frames as a call of `array_agg`.
fn quantile_call(list: &Expr, fraction: f64) -> Option<Expr> {
    let Expr::WindowFunction(mut call) = list.clone().unalias_nested().data else { return None };
    let function = WindowFunctionDefinition::AggregateUDF(Arc::new(frame_quantile::function()));
    call.fun = match GeneralWindow::in_call(&call) {
        Some(general) if general.function_name == "array_agg" => {
            GeneralWindow::from_function(&function, general.spec.clone())?
        }
        None if call.fun.name() == "array_agg" && !call.params.distinct => function,
        _ => return None,
    };
    call.params.args.push(lit(fraction));
    Some(Expr::WindowFunction(call))
}
