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

use crate::common::traverse::{Traverse, TraverseSubqueries};
use crate::exec::ordered_coalesce::HEAD_ROWS_MAX;
use crate::functions::registry::{Property, has_property};
use crate::plan::inspect::any_node;

/// Which ties are broken: each further key of a sort takes time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ties {
    /// Those among groups of which a LIMIT takes few.
    OfFirstGroups,
    All,
}

/// Adds sort keys to an unoptimized plan to break the given ties.
///
/// # Errors
/// Those of putting the plan together.
pub(crate) fn break_ties(plan: LogicalPlan, ties: Ties) -> Result<LogicalPlan> {
    let below_limits = |node: LogicalPlan| {
        let LogicalPlan::Limit(limit) = &node else { return Ok(Transformed::no(node)) };
        match (limit.get_fetch_type(), ties) {
            // It becomes part of a join, which few sorts can.
            _ if !node.all_out_ref_exprs().is_empty() => Ok(Transformed::no(node)),
            (Ok(FetchType::Literal(Some(..=HEAD_ROWS_MAX))), _) | (_, Ties::All) => {
                node.map_children(|rows| in_one_order(rows, ties))
            }
            _ => Ok(Transformed::no(node)),
        }
    };
    let plan = match any_node(&plan, |node| Ok(matches!(node, LogicalPlan::Limit(_))))? {
        true => plan.transform_up_deep(below_limits).data()?,
        false => plan,
    };
    if ties == Ties::All { in_one_order(plan, ties).data() } else { Ok(plan) }
}

/// Whether all ties must be broken and some remain that only a single task breaks repeatably.
pub(crate) fn needs_single_task(plan: &LogicalPlan, ties: Ties) -> bool {
    ties == Ties::All && are_left(plan)
}

/// Whether an answer, or the order of its rows, may depend on which task is done first.
fn are_left(plan: &LogicalPlan) -> bool {
    let minds_order = |expr: &Expr| {
        Ok(
            matches!(expr, Expr::AggregateFunction(call) if !has_property(call.func.name(), Property::OrderInsensitive)),
        )
    };
    let seen = plan.apply_deep(|node| {
        let chooses = match node {
            LogicalPlan::Limit(limit) => !has_one_order(&limit.input),
            LogicalPlan::Aggregate(groups) => {
                groups.aggr_expr.iter().any(|call| call.exists(minds_order).unwrap_or(true))
            }
            LogicalPlan::Window(_) | LogicalPlan::Distinct(Distinct::On(_)) => true,
            _ => false,
        };
        Ok(if chooses { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue })
    });
    !matches!(seen, Ok(TreeNodeRecursion::Continue)) || !has_one_order(plan)
}

fn has_one_order(plan: &LogicalPlan) -> bool {
    let lacks_none = |sort: &Sort| {
        further_keys(&sort.input, &sort.expr, Ties::All).is_some_and(|keys| keys.is_empty())
    };
    matches!(plan.max_rows(), Some(0 | 1)) || last_sort(plan).is_some_and(lacks_none)
}

/// The sort whose order the rows of a plan have.
fn last_sort(plan: &LogicalPlan) -> Option<&Sort> {
    match plan {
        LogicalPlan::Sort(sort) => Some(sort),
        LogicalPlan::Projection(projection) => last_sort(&projection.input),
        LogicalPlan::Limit(limit) => last_sort(&limit.input),
        LogicalPlan::SubqueryAlias(alias) => last_sort(&alias.input),
        _ => None,
    }
}

fn in_one_order(plan: LogicalPlan, ties: Ties) -> Result<Transformed<LogicalPlan>> {
    let (input, written, fetch, ties) = match &plan {
        LogicalPlan::Sort(sort) => (Arc::clone(&sort.input), &sort.expr[..], sort.fetch, ties),
        _ if last_sort(&plan).is_some() => {
            return plan.map_children(|rows| in_one_order(rows, ties));
        }
        // Other rows than groups may have the order of their files.
        _ => (Arc::new(plan.clone()), &[][..], None, Ties::OfFirstGroups),
    };
    Ok(match further_keys(&input, written, ties).filter(|keys| !keys.is_empty()) {
        Some(keys) => {
            crate::optimizer::trace::record_rule("tie_break");
            let expr = [written, &keys].concat();
            Transformed::yes(LogicalPlan::Sort(Sort { expr, input, fetch }))
        }
        None => Transformed::no(plan),
    })
}

/// The keys that an order lacks to tell all different rows apart; None if it is not to have them, or cannot.
fn further_keys(rows: &LogicalPlan, order: &[SortExpr], ties: Ties) -> Option<Vec<SortExpr>> {
    let schema = rows.schema();
    let keys = group_keys(rows);
    if keys.is_none() && ties != Ties::All {
        return None;
    }
    let shown: Option<Vec<usize>> = keys.and_then(|keys| keys.into_iter().collect());
    let mut telling = shown.unwrap_or_else(|| (0..schema.fields().len()).collect());
    let ordered: Vec<_> = order.iter().filter_map(|key| position(&key.expr, rows)).collect();
    telling.retain(|idx| !ordered.contains(idx) && !schema.field(*idx).data_type().is_null());
    let key = |idx: usize| {
        let column = Expr::Column(Column::from(schema.qualified_field(idx)));
        (!schema.field(idx).data_type().is_nested()).then(|| column.sort(true, false))
    };
    telling.into_iter().map(key).collect()
}

/// If the rows of a plan are groups, where each of their keys is among its columns, if it is.
fn group_keys(plan: &LogicalPlan) -> Option<Vec<Option<usize>>> {
    match plan {
        // Groups without functions are out before all rows are read, which a sort would wait for.
        LogicalPlan::Aggregate(groups) if !groups.aggr_expr.is_empty() => {
            Some((0..groups.group_expr_len().ok()?).map(Some).collect())
        }
        LogicalPlan::Filter(filter) => group_keys(&filter.input),
        LogicalPlan::SubqueryAlias(alias) => group_keys(&alias.input),
        LogicalPlan::Projection(projection) => {
            let (input, exprs) = (&projection.input, &projection.expr);
            let shown =
                |key: usize| exprs.iter().position(|expr| position(expr, input) == Some(key));
            Some(group_keys(input)?.into_iter().map(|key| shown(key?)).collect())
        }
        _ => None,
    }
}

/// Which column of a plan an expression is, if it is one.
fn position(expr: &Expr, plan: &LogicalPlan) -> Option<usize> {
    match expr {
        Expr::Alias(alias) => position(&alias.expr, plan),
        _ => plan.schema().maybe_index_of_column(expr.try_as_col()?),
    }
}
