//! Repeatability: whether all evaluations of a plan return the same rows, in whatever order.
//!
//! The copies of a plan are optimized separately and run on different tasks, so their operators
//! receive rows in different orders. A plan is repeatable if no node depends on that order or calls
//! a volatile function. Unknown nodes, aggregates and window functions are not repeatable, and
//! neither are the views and queries that another database evaluates.
//!
//! A rewrite that reads a plan twice must copy the result of [`make_repeatable`].

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::logical_expr::expr::{AggregateFunction, WindowFunction};
use datafusion::logical_expr::{
    Distinct, Expr, LogicalPlan, SortExpr, TableType, WindowFrameUnits, WindowFunctionDefinition,
};
use swath_common::traverse::TraverseSubqueries;
use swath_common::units::HIDDEN;
use swath_functions::registry::{Property, has_property, is_built_in};
use swath_functions::window::general::GeneralWindow;

use super::builders::{columns_of, projected};
use super::cte_marker::{Marker, Sharing, is_dependent};
use super::expr_properties::is_volatile_call;
use super::input_order::is_order_sensitive;
use super::inspect::{any_expr, any_node, unaliased};
use super::outer_refs::{lateral_of, outer_columns, subquery_of};
use super::total_order::{has_total_order, identifies_rows};
use super::using_key::has_key;

/// Whether all evaluations of a plan within a statement return the same rows.
pub fn is_repeatable(plan: &LogicalPlan) -> bool {
    let mut visited = HashSet::new();
    let walk = plan.apply_deep(|node| {
        Ok(match (node, Marker::from_plan(node)) {
            (LogicalPlan::SubqueryAlias(alias), Some(marker))
                if marker.sharing == Sharing::Required
                    || !visited.insert(Arc::as_ptr(&alias.input)) =>
            {
                TreeNodeRecursion::Jump
            }
            _ if may_vary(node)? => TreeNodeRecursion::Stop,
            _ => TreeNodeRecursion::Continue,
        })
    });
    walk.is_ok_and(|end| end != TreeNodeRecursion::Stop)
}

/// Whether a plan calls a volatile function, as a sample does. Two such plans that a statement
/// spells alike are meant to differ, so they must not be merged.
pub fn is_volatile(plan: &LogicalPlan) -> bool {
    any_node(plan, has_volatile_call).unwrap_or(true)
}

/// Whether each mention of a plan needs an evaluation of its own.
pub fn varies_by_mention(plan: &LogicalPlan) -> bool {
    any_node(plan, |node| Ok(is_foreign_view(node) || has_volatile_call(node)?)).unwrap_or(true)
}

/// Our own views are inlined. The functions that those of another database call are not known.
fn is_foreign_view(node: &LogicalPlan) -> bool {
    matches!(node, LogicalPlan::TableScan(scan) if scan.source.table_type() == TableType::View)
}

/// Whether a plan has a call such as `nextval`, which must run even if its result is not needed.
pub fn has_side_effects(plan: &LogicalPlan) -> bool {
    let has_effect = |expr: &Expr| {
        let is_draw = matches!(expr, Expr::ScalarFunction(call) if call.args.is_empty() && is_built_in(call.name()));
        Ok(is_volatile_call(expr) && !is_draw)
    };
    any_node(plan, |node| any_expr(node, has_effect)).unwrap_or(true)
}

/// Prepares a plan for being read twice: marks the highest nodes that are not repeatable, so that
/// all copies share their rows. The nodes above them are copied, and so keep the filters of each
/// reader, which may guard a cast. The markers get ids after `last_id`.
pub fn make_repeatable(plan: LogicalPlan, last_id: &mut usize) -> Result<LogicalPlan> {
    if is_repeatable(&plan) {
        return Ok(plan);
    }
    plan.transform_down_deep(|node| {
        Ok(if must_be_shared(&node)? {
            *last_id += 1;
            Transformed::new(mark_as_shared(node, *last_id)?, true, TreeNodeRecursion::Jump)
        } else if Marker::from_plan(&node).is_some() {
            // All copies of a marked plan must stay equal.
            Transformed::new(node, false, TreeNodeRecursion::Jump)
        } else {
            Transformed::no(node)
        })
    })
    .data()
}

/// Whether the shared part of a plan ends with this node.
fn must_be_shared(node: &LogicalPlan) -> Result<bool> {
    if let Some(marker) = Marker::from_plan(node) {
        return Ok(marker.sharing != Sharing::Dependent && !is_repeatable(node));
    }
    let varies_by_row = |subquery: &LogicalPlan| -> Result<bool> {
        Ok(!is_repeatable(subquery) && !outer_columns(subquery)?.is_empty())
    };
    let is_varying_subquery =
        |expr: &Expr| subquery_of(expr).map_or(Ok(false), |it| varies_by_row(&it.subquery));
    if may_vary(node)? || any_expr(node, is_varying_subquery)? {
        return Ok(true);
    }
    match node {
        LogicalPlan::RecursiveQuery(_) => Ok(!is_repeatable(node)),
        LogicalPlan::Join(join) => {
            lateral_of(&join.right).map_or(Ok(false), |(subquery, _)| varies_by_row(subquery))
        }
        // These reduce what is kept: the rows of a sample, or the lists of `quantile_disc`.
        LogicalPlan::Filter(filter) if !node.contains_outer_reference() => {
            must_be_shared(&filter.input)
        }
        LogicalPlan::Projection(projection) if !node.contains_outer_reference() => {
            let (input, schema) = (&projection.input, projection.input.schema());
            let computed = projection.expr.iter().filter(|it| unaliased(it).try_as_col().is_none());
            let mut operands = computed
                .flat_map(Expr::column_refs)
                .filter_map(|column| schema.maybe_index_of_column(column));
            Ok(operands.any(|idx| schema.field(idx).data_type().is_list())
                && must_be_shared(input)?)
        }
        _ => Ok(false),
    }
}

/// Marks a plan without changing the names of its columns.
fn mark_as_shared(plan: LogicalPlan, id: usize) -> Result<LogicalPlan> {
    let sharing = if is_dependent(&plan)? { Sharing::Dependent } else { Sharing::Required };
    let schema = Arc::clone(plan.schema());
    let numbered = columns_of(&schema).into_iter().enumerate();
    let numbered = numbered.map(|(idx, item)| item.alias(format!("{HIDDEN}shared{id}_{idx}")));
    let marked = Marker { id, sharing }.mark(projected(plan, numbered.collect())?)?;
    let items = columns_of(marked.schema()).into_iter().zip(schema.iter());
    let items =
        items.map(|(item, (table, field))| item.alias_qualified(table.cloned(), field.name()));
    projected(marked, items.collect())
}

/// Whether one node may return different rows for the same rows of its inputs.
fn may_vary(node: &LogicalPlan) -> Result<bool> {
    Ok(depends_on_row_order(node)
        || accumulates_floats(node)
        || is_foreign_view(node)
        || has_volatile_call(node)?)
}

fn has_volatile_call(node: &LogicalPlan) -> Result<bool> {
    any_expr(node, |expr| Ok(is_volatile_call(expr)))
}

/// Whether the rows of one node depend on the order of its input, by more than rounding.
pub fn depends_on_row_order(node: &LogicalPlan) -> bool {
    match node {
        LogicalPlan::Limit(limit) => !has_total_order(&limit.input),
        LogicalPlan::Sort(sort) => sort.fetch.is_some() && !has_total_order(node),
        LogicalPlan::TableScan(scan) => scan.fetch.is_some(),
        LogicalPlan::Distinct(Distinct::On(on)) => {
            has_ties(&on.input, &on.on_expr, on.sort_expr.as_deref().unwrap_or_default())
        }
        LogicalPlan::Aggregate(groups) => !groups.aggr_expr.iter().all(|call| {
            matches!(unaliased(call), Expr::AggregateFunction(call)
                if is_determined_aggregate(call, &groups.input, &groups.group_expr))
        }),
        LogicalPlan::Window(window) => !window.window_expr.iter().all(|call| {
            matches!(unaliased(call), Expr::WindowFunction(call) if is_determined_window(call, &window.input))
        }),
        // The last row of a key wins.
        LogicalPlan::RecursiveQuery(_) => has_key(node.schema().inner()),
        LogicalPlan::Distinct(Distinct::All(_))
        | LogicalPlan::EmptyRelation(_)
        | LogicalPlan::Filter(_)
        | LogicalPlan::Join(_)
        | LogicalPlan::Projection(_)
        | LogicalPlan::Subquery(_)
        | LogicalPlan::SubqueryAlias(_)
        | LogicalPlan::Union(_)
        | LogicalPlan::Unnest(_)
        | LogicalPlan::Values(_) => false,
        _ => true,
    }
}

fn is_determined_aggregate(call: &AggregateFunction, rows: &LogicalPlan, keys: &[Expr]) -> bool {
    let (name, order) = (call.func.name(), &call.params.order_by);
    if !is_order_sensitive(name, None) {
        // `grouping` reads no rows.
        return ignores_order(name) || name == "grouping";
    }
    let is_sorted =
        |arg: &Expr| arg.as_literal().is_some() || order.iter().any(|key| key.expr == *arg);
    call.params.args.iter().all(is_sorted) || !has_ties(rows, keys, order)
}

fn is_determined_window(call: &WindowFunction, rows: &LogicalPlan) -> bool {
    let (name, frame) = (call.fun.name(), &call.params.window_frame);
    let treats_ties_alike = if GeneralWindow::in_call(call).is_some() {
        false
    } else if matches!(call.fun, WindowFunctionDefinition::AggregateUDF(_)) {
        // Only a ROWS frame can end between ties.
        let frame = (frame.units == WindowFrameUnits::Rows).then_some(frame);
        ignores_order(name) && !is_order_sensitive(name, frame)
    } else {
        !is_order_sensitive(name, None)
    };
    is_built_in(name)
        && (treats_ties_alike || !has_ties(rows, &call.params.partition_by, &call.params.order_by))
}

fn ignores_order(aggregate: &str) -> bool {
    has_property(aggregate, Property::OrderInsensitive)
        || has_property(aggregate, Property::Holistic)
}

/// Whether different rows of a group may be equal in an order.
fn has_ties(rows: &LogicalPlan, group: &[Expr], order: &[SortExpr]) -> bool {
    !identifies_rows(group.iter().chain(order.iter().map(|key| &key.expr)), rows)
}

/// Whether a node sums floating-point numbers. The last digits depend on the order of the terms, and
/// decide whether the result is equal to its copy.
fn accumulates_floats(node: &LogicalPlan) -> bool {
    let calls = match node {
        LogicalPlan::Aggregate(groups) => &groups.aggr_expr,
        LogicalPlan::Window(window) => &window.window_expr,
        _ => return false,
    };
    calls.iter().rev().zip(node.schema().fields().iter().rev()).any(|(call, result)| {
        let name = match unaliased(call) {
            Expr::AggregateFunction(call) => call.func.name(),
            Expr::WindowFunction(call) => call.fun.name(),
            _ => return true,
        };
        result.data_type().is_floating()
            && ignores_order(name)
            && !has_property(name, Property::PicksValue)
            && !has_property(name, Property::Quantile)
    })
}

#[cfg(test)]
mod tests {
    use datafusion::logical_expr::{LogicalPlanBuilder, col, lit};

    use super::*;

    #[test]
    fn only_the_part_that_varies_is_marked() -> Result<()> {
        let rows = LogicalPlanBuilder::values(vec![vec![lit(1), lit(2)], vec![lit(1), lit(3)]])?;
        for (keys, marker_count) in [(&["column1"][..], 1), (&["column1", "column2"][..], 0)] {
            let sorted = rows.clone().sort(keys.iter().map(|key| col(*key).sort(true, false)))?;
            let plan = sorted.limit(0, Some(1))?.project([col("column2") + lit(1)])?.build()?;
            assert_eq!(is_repeatable(&plan), marker_count == 0);
            let mut last_id = 0;
            let marked = make_repeatable(plan.clone(), &mut last_id)?;
            assert!(is_repeatable(&marked));
            assert_eq!((last_id, marked.expressions()), (marker_count, plan.expressions()));
        }
        Ok(())
    }
}
