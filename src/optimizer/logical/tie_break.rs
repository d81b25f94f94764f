//! Deterministic tie-breaking: rows that are equal under ORDER BY are sorted by their other
//! columns.
//!
//! Tasks emit their groups as they finish, so among groups with the same count,
//! `ORDER BY count(*) DESC LIMIT 10` would return different ones on each run. SQL allows any of
//! them; this rule picks those with the smallest keys.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::common::{Column, Result};
use datafusion::logical_expr::{Distinct, Expr, FetchType, LogicalPlan, Sort, SortExpr};
use swath_common::traverse::{Traverse, TraverseSubqueries};
use swath_exec::ordered_coalesce::HEAD_ROWS_MAX;
use swath_functions::registry::{Property, has_property};
use swath_plan::inspect::any_node;

/// Which ties are broken. Each additional sort key costs time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ties {
    /// Only those among groups below a small LIMIT.
    OfFirstGroups,
    All,
}

/// Adds sort keys to an unoptimized plan to break the given ties.
///
/// # Errors
/// When the plan cannot be rebuilt.
pub fn break_ties(plan: LogicalPlan, ties: Ties) -> Result<LogicalPlan> {
    let below_limits = |node: LogicalPlan| {
        let LogicalPlan::Limit(limit) = &node else { return Ok(Transformed::no(node)) };
        match (limit.get_fetch_type(), ties) {
            // A correlated limit becomes part of a join, which supports few kinds of sort.
            _ if !node.all_out_ref_exprs().is_empty() => Ok(Transformed::no(node)),
            (Ok(FetchType::Literal(Some(..=HEAD_ROWS_MAX))), _) | (_, Ties::All) => {
                node.map_children(|rows| add_tie_breakers(rows, ties))
            }
            _ => Ok(Transformed::no(node)),
        }
    };
    let plan = match any_node(&plan, |node| Ok(matches!(node, LogicalPlan::Limit(_))))? {
        true => plan.transform_up_deep(below_limits).data()?,
        false => plan,
    };
    if ties == Ties::All { add_tie_breakers(plan, ties).data() } else { Ok(plan) }
}

/// Whether all ties must be broken and some remain that only a single task breaks repeatably.
pub fn needs_single_task(plan: &LogicalPlan, ties: Ties) -> bool {
    ties == Ties::All && has_unbroken_ties(plan)
}

/// Whether the result, or the order of its rows, may depend on which task finishes first.
fn has_unbroken_ties(plan: &LogicalPlan) -> bool {
    let is_order_sensitive = |expr: &Expr| {
        Ok(
            matches!(expr, Expr::AggregateFunction(call) if !has_property(call.func.name(), Property::OrderInsensitive)),
        )
    };
    let seen = plan.apply_deep(|node| {
        let chooses = match node {
            LogicalPlan::Limit(limit) => !has_total_order(&limit.input),
            LogicalPlan::Aggregate(groups) => {
                groups.aggr_expr.iter().any(|call| call.exists(is_order_sensitive).unwrap_or(true))
            }
            LogicalPlan::Window(_) | LogicalPlan::Distinct(Distinct::On(_)) => true,
            _ => false,
        };
        Ok(if chooses { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue })
    });
    !matches!(seen, Ok(TreeNodeRecursion::Continue)) || !has_total_order(plan)
}

fn has_total_order(plan: &LogicalPlan) -> bool {
    let is_total = |sort: &Sort| {
        tie_breaking_keys(&sort.input, &sort.expr, Ties::All).is_some_and(|keys| keys.is_empty())
    };
    matches!(plan.max_rows(), Some(0 | 1)) || last_sort(plan).is_some_and(is_total)
}

/// The sort that determines the output order of a plan.
fn last_sort(plan: &LogicalPlan) -> Option<&Sort> {
    match plan {
        LogicalPlan::Sort(sort) => Some(sort),
        LogicalPlan::Projection(projection) => last_sort(&projection.input),
        LogicalPlan::Limit(limit) => last_sort(&limit.input),
        LogicalPlan::SubqueryAlias(alias) => last_sort(&alias.input),
        _ => None,
    }
}

fn add_tie_breakers(plan: LogicalPlan, ties: Ties) -> Result<Transformed<LogicalPlan>> {
    let (input, written, fetch, ties) = match &plan {
        LogicalPlan::Sort(sort) => (Arc::clone(&sort.input), &sort.expr[..], sort.fetch, ties),
        _ if last_sort(&plan).is_some() => {
            return plan.map_children(|rows| add_tie_breakers(rows, ties));
        }
        // Without ORDER BY only groups are sorted, because other rows may be in file order.
        _ => (Arc::new(plan.clone()), &[][..], None, Ties::OfFirstGroups),
    };
    Ok(match tie_breaking_keys(&input, written, ties).filter(|keys| !keys.is_empty()) {
        Some(keys) => {
            crate::trace::record_rule("tie_break");
            let expr = [written, &keys].concat();
            Transformed::yes(LogicalPlan::Sort(Sort { expr, input, fetch }))
        }
        None => Transformed::no(plan),
    })
}

/// The additional sort keys that order all distinct rows; `None` if `ties` excludes these rows, or
/// a key would be nested.
fn tie_breaking_keys(rows: &LogicalPlan, order: &[SortExpr], ties: Ties) -> Option<Vec<SortExpr>> {
    let schema = rows.schema();
    let keys = group_keys(rows);
    if keys.is_none() && ties != Ties::All {
        return None;
    }
    let projected: Option<Vec<usize>> = keys.and_then(|keys| keys.into_iter().collect());
    let mut candidates = projected.unwrap_or_else(|| (0..schema.fields().len()).collect());
    let ordered: Vec<_> = order.iter().filter_map(|key| position(&key.expr, rows)).collect();
    candidates.retain(|idx| !ordered.contains(idx) && !schema.field(*idx).data_type().is_null());
    let key = |idx: usize| {
        let column = Expr::Column(Column::from(schema.qualified_field(idx)));
        (!schema.field(idx).data_type().is_nested()).then(|| column.sort(true, false))
    };
    candidates.into_iter().map(key).collect()
}

/// If the rows of a plan are groups, the output position of each group key, or `None` for one that
/// is projected away.
fn group_keys(plan: &LogicalPlan) -> Option<Vec<Option<usize>>> {
    match plan {
        // Groups without aggregate functions are emitted before all rows are read; a sort would
        // wait.
        LogicalPlan::Aggregate(groups) if !groups.aggr_expr.is_empty() => {
            Some((0..groups.group_expr_len().ok()?).map(Some).collect())
        }
        LogicalPlan::Filter(filter) => group_keys(&filter.input),
        LogicalPlan::SubqueryAlias(alias) => group_keys(&alias.input),
        LogicalPlan::Projection(projection) => {
            let (input, exprs) = (&projection.input, &projection.expr);
            let projected =
                |key: usize| exprs.iter().position(|expr| position(expr, input) == Some(key));
            Some(group_keys(input)?.into_iter().map(|key| projected(key?)).collect())
        }
        _ => None,
    }
}

/// The index of the column of a plan that an expression refers to, if it is a column.
fn position(expr: &Expr, plan: &LogicalPlan) -> Option<usize> {
    match expr {
        Expr::Alias(alias) => position(&alias.expr, plan),
        _ => plan.schema().maybe_index_of_column(expr.try_as_col()?),
    }
}
