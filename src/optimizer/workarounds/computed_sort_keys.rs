//! Workaround: rows that are sorted by `sqrt(x)` or `abs(f(x))` do not count as sorted by it.
//!
//! DataFusion 55 derives the range of each part of a key before it looks at the known orderings,
//! and gives up if a function rejects that range. An operator that needs the order then fails the
//! sanity check. Such keys of windows and ordered aggregates become columns of the input.

use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, DFSchema, Result};
use datafusion::logical_expr::execution_props::ExecutionProps;
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::physical_planning_context::PhysicalPlanningContext;
use datafusion::logical_expr::{Expr, LogicalPlan};
use datafusion::optimizer::optimizer::ApplyOrder;
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};
use datafusion::physical_expr::{EquivalenceProperties, PhysicalSortExpr, create_physical_expr};
use swath_common::traverse::Traverse;
use swath_common::units::HIDDEN;
use swath_plan::builders::{columns_of, projected};

use crate::tree::map_named_expressions;

/// The rule. It runs after expressions have been simplified.
#[derive(Debug)]
pub(crate) struct ComputedSortKeys;

impl OptimizerRule for ComputedSortKeys {
    fn name(&self) -> &str {
        "computed_sort_keys"
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::BottomUp)
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        _: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        let mut moved: Vec<(Expr, Column)> = Vec::new();
        let mut added = Vec::new();
        for key in sort_keys(&plan) {
            let input = Arc::clone(plan.inputs()[0].schema());
            if moved.iter().any(|(known, _)| known == key) || is_recognized(key, &input) {
                continue;
            }
            let name = format!("{HIDDEN}{key}");
            added.push(key.clone().unalias().alias(&name));
            moved.push((key.clone(), Column::from_name(name)));
        }
        if moved.is_empty() {
            return Ok(Transformed::no(plan));
        }
        let (output, names) = (columns_of(plan.schema()), NamePreserver::new(&plan));
        let plan = map_named_expressions(plan, |expr| {
            let name = names.save(&expr);
            let changed = expr.transform_down(|part| {
                Ok(match moved.iter().find(|(key, _)| *key == part) {
                    Some((_, column)) => Transformed::yes(Expr::Column(column.clone())),
                    None => Transformed::no(part),
                })
            })?;
            Ok(changed.update_data(|expr| name.restore(expr)))
        })?;
        let plan = plan.data.map_children(|input| {
            let mut items = columns_of(input.schema());
            items.append(&mut added);
            projected(input, items).map(Transformed::yes)
        })?;
        projected(plan.data.recompute_schema()?, output).map(Transformed::yes)
    }
}

/// The keys by which a node needs its input sorted.
fn sort_keys(plan: &LogicalPlan) -> Vec<&Expr> {
    let calls = match plan {
        LogicalPlan::Window(window) => &window.window_expr,
        LogicalPlan::Aggregate(aggregate) => &aggregate.aggr_expr,
        _ => return Vec::new(),
    };
    calls.iter().flat_map(call_keys).collect()
}

fn call_keys(call: &Expr) -> Vec<&Expr> {
    match call {
        Expr::Alias(alias) => call_keys(&alias.expr),
        Expr::WindowFunction(call) => {
            let order = call.params.order_by.iter().map(|key| &key.expr);
            call.params.partition_by.iter().chain(order).collect()
        }
        Expr::AggregateFunction(call) if call.func.order_sensitivity().hard_requires() => {
            call.params.order_by.iter().map(|key| &key.expr).collect()
        }
        _ => Vec::new(),
    }
}

/// Whether an ordering by the key is known to satisfy itself. A key with a subquery has no physical
/// form yet, so it is not.
fn is_recognized(key: &Expr, input: &DFSchema) -> bool {
    if matches!(key, Expr::Column(_) | Expr::Literal(..)) {
        return true;
    }
    let context = PhysicalPlanningContext::default();
    create_physical_expr(key, input, &ExecutionProps::new(), &context).is_ok_and(|key| {
        let order = [PhysicalSortExpr::new_default(key)];
        EquivalenceProperties::new_with_orderings(Arc::clone(input.inner()), [order.clone()])
            .ordering_satisfy(order)
            .unwrap_or(false)
    })
}
