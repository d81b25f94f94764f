//! Deterministic tie-breaking: rows that are equal under ORDER BY are sorted by their other
//! columns.
//!
//! Tasks emit their groups as they finish, so among groups with the same count,
//! `ORDER BY count(*) DESC LIMIT 10` would return different ones on each run. SQL allows any of
//! them; this rule picks those with the smallest keys.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Column, Result};
use datafusion::logical_expr::{Expr, FetchType, LogicalPlan, Sort, SortExpr};
use swath_common::traverse::{Traverse, TraverseSubqueries};
use swath_exec::ordered_coalesce::HEAD_ROWS_MAX;
use swath_plan::inspect::any_node;
use swath_plan::repeatable::depends_on_row_order;
use swath_plan::total_order::{group_keys, has_total_order, last_sort, position};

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
    let chooses = |node: &LogicalPlan| {
        Ok(matches!(node, LogicalPlan::Window(_)) || depends_on_row_order(node))
    };
    let is_ordered = matches!(plan.max_rows(), Some(0 | 1)) || has_total_order(plan);
    !is_ordered || any_node(plan, chooses).unwrap_or(true)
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
