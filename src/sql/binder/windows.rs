//! The plan nodes that compute window functions.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use datafusion::execution::FunctionRegistry;
use datafusion::functions_window::expr_fn::row_number;
use datafusion::logical_expr::expr::WindowFunction;
use datafusion::logical_expr::{
    Expr, LogicalPlan, LogicalPlanBuilder, SortExpr, Window, WindowFrame,
};
use swath_plan::input_order::follows_input_order;

use super::plans::{
    HelperNames, helper_column, is_window, last_column, plan_columns, project, with_name,
};
use super::select::Clauses;
use super::{Binder, Result};

impl Binder<'_> {
    /// Adds a column with `row_number()`.
    pub(super) fn number_rows(
        &self,
        plan: LogicalPlan,
        keys: Vec<Expr>,
        order: Vec<SortExpr>,
        name: &str,
    ) -> Result<LogicalPlan> {
        add_window(plan, self.window_call("row_number", Vec::new(), keys, order)?, name)
    }

    /// A call of a built-in window function, with the default frame.
    pub(super) fn window_call(
        &self,
        name: &str,
        args: Vec<Expr>,
        keys: Vec<Expr>,
        order: Vec<SortExpr>,
    ) -> Result<Expr> {
        let mut call = WindowFunction::new(self.state.udwf(name)?, args);
        call.params.window_frame = default_frame(&order);
        (call.params.partition_by, call.params.order_by) = (keys, order);
        Ok(Expr::from(call))
    }
}

pub(super) fn default_frame(order: &[SortExpr]) -> WindowFrame {
    WindowFrame::new((!order.is_empty()).then_some(false))
}

/// Adds one window call to a plan, as a column with this name.
pub(super) fn add_window(plan: LogicalPlan, call: Expr, name: &str) -> Result<LogicalPlan> {
    let mut exprs = plan_columns(&plan);
    let is_taken = plan.schema().has_column_with_unqualified_name(&call.schema_name().to_string());
    let call = if is_taken { call.alias(name) } else { call };
    let window = LogicalPlan::Window(Window::try_new(vec![call], Arc::new(plan))?);
    exprs.push(with_name(last_column(&window), name));
    project(window, exprs)
}

/// Computes the window calls of the clauses. `order` is that of the subquery that the SELECT reads.
pub(super) fn plan_windows(
    mut plan: LogicalPlan,
    clauses: &mut Clauses,
    order: &[SortExpr],
) -> Result<LogicalPlan> {
    let calls = clauses.find(is_window);
    if calls.is_empty() {
        return Ok(plan);
    }
    let (mut helper_names, mut order) = (HelperNames::new(&plan, "window"), order.to_vec());
    if order.is_empty() && loses_input_order(&calls) {
        let name = helper_names.take();
        plan = add_window(plan, row_number(), &name)?;
        order.push(helper_column(&name).sort(true, false));
    }
    let mut names: HashSet<String> =
        plan.schema().fields().iter().map(|field| field.name().clone()).collect();
    let (mut first, mut others, mut computed) = (Vec::new(), Vec::new(), HashMap::new());
    for written in calls {
        let Expr::WindowFunction(mut call) = written.clone() else { continue };
        let reads_input_order = follows_input_order(&written);
        if reads_input_order && !order.is_empty() {
            call.params.order_by = order.to_vec();
        }
        // The other windows sort the rows, so `row_number() OVER ()` must come before them.
        let is_first = reads_input_order && order.is_empty() && call.params.partition_by.is_empty();
        let call = Expr::WindowFunction(call);
        let mut name = call.schema_name().to_string();
        if !names.insert(name.clone()) {
            name = helper_names.take();
            plan = add_window(plan, call, &name)?;
        } else if is_first {
            first.push(call);
        } else {
            others.push(call);
        }
        computed.insert(written, helper_column(&name));
    }
    clauses.replace(&computed)?;
    Ok(LogicalPlanBuilder::window_plan(LogicalPlanBuilder::window_plan(plan, first)?, others)?)
}

/// Whether a call takes the rows of each partition in input order, while another sorts them.
fn loses_input_order(calls: &[Expr]) -> bool {
    let keys = |call: &Expr| match call {
        Expr::WindowFunction(it) => (it.params.partition_by.clone(), it.params.order_by.len()),
        _ => (Vec::new(), 0),
    };
    let sorts: HashSet<_> = calls.iter().map(keys).filter(|it| *it != (Vec::new(), 0)).collect();
    sorts.len() > 1 && calls.iter().any(|it| follows_input_order(it) && !keys(it).0.is_empty())
}
