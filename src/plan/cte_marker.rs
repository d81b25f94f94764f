//! Common table expressions that must be computed once, because two evaluations could return different
//! rows: those that are volatile, sampled or limited.
//!
//! The binder puts a marker on each copy of such a plan. Before optimization, which would change the
//! copies in different ways, the engine replaces them by one shared subplan.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Result, TableReference};
use datafusion::datasource::source_as_provider;
use datafusion::logical_expr::{Expr, LogicalPlan, SubqueryAlias};

use super::inspect::{any_expr, any_node};
use super::work_table::WorkTable;
use crate::common::traverse::TraverseSubqueries;
use crate::functions::registry::{Property, has_property};

const PREFIX: &str = "__swath_cte_";

pub(crate) fn is_volatile_call(expr: &Expr) -> bool {
    expr.is_volatile_node()
        && !matches!(expr, Expr::ScalarFunction(call) if has_property(call.name(), Property::ScanMetadata))
}

pub(crate) fn is_volatile(plan: &LogicalPlan) -> bool {
    any_node(plan, |node| any_expr(node, |expr| Ok(is_volatile_call(expr)))).unwrap_or_default()
}

/// Whether a plan is volatile or limited, other than through the marked plans in it.
pub(crate) fn may_vary(plan: &LogicalPlan) -> bool {
    let mut varies = false;
    // The closure does not fail.
    let _ = plan.apply_deep(|node| {
        varies |= matches!(node, LogicalPlan::Limit(_))
            || any_expr(node, |expr| Ok(is_volatile_call(expr)))?;
        Ok(if marker_id(node).is_some() {
            TreeNodeRecursion::Jump
        } else {
            TreeNodeRecursion::Continue
        })
    });
    varies
}

/// Whether a plan reads the previous iteration of a recursion around it.
pub(crate) fn reads_work_table(plan: &LogicalPlan) -> bool {
    let mut own = HashSet::new();
    let found = any_node(plan, |node| {
        if let LogicalPlan::RecursiveQuery(recursion) = node {
            own.insert(recursion.name.clone());
        }
        Ok(matches!(node, LogicalPlan::TableScan(scan)
            if !own.contains(scan.table_name.table()) && source_as_provider(&scan.source)?.is::<WorkTable>()))
    });
    found.unwrap_or_default()
}

/// Marks a plan. Its `id` is greater than those of the marked plans in it.
pub(crate) fn mark(plan: LogicalPlan, id: usize) -> Result<LogicalPlan> {
    SubqueryAlias::try_new(Arc::new(plan), TableReference::bare(format!("{PREFIX}{id}")))
        .map(LogicalPlan::SubqueryAlias)
}

fn marker_id(node: &LogicalPlan) -> Option<usize> {
    let LogicalPlan::SubqueryAlias(marker) = node else { return None };
    marker.alias.table().strip_prefix(PREFIX)?.parse().ok()
}

/// The innermost marked plan that would be evaluated more than once, and its id.
pub(crate) fn next_repeated(plan: &LogicalPlan) -> Result<Option<(usize, LogicalPlan)>> {
    let (mut copies, mut has_loop) = (BTreeMap::new(), false);
    plan.apply_deep(|node| {
        has_loop |= matches!(node, LogicalPlan::RecursiveQuery(_))
            || node.contains_outer_reference()
            || any_expr(node, |expr| {
                Ok(matches!(expr, Expr::InSubquery(_) | Expr::SetComparison(_)))
            })?;
        let Some(id) = marker_id(node) else { return Ok(TreeNodeRecursion::Continue) };
        let (count, _) = copies.entry(id).or_insert_with(|| (0, node.clone()));
        *count += 1;
        Ok(if *count > 1 { TreeNodeRecursion::Jump } else { TreeNodeRecursion::Continue })
    })?;
    // Recursion, decorrelation and IN also evaluate a single reference repeatedly.
    let mut repeated =
        copies.into_iter().filter(|(_, (count, cte))| *count > 1 || has_loop && is_volatile(cte));
    Ok(repeated.next().map(|(id, (_, cte))| (id, cte)))
}

/// Whether a node is a copy of the marked plan with this id.
pub(crate) fn is_copy(node: &LogicalPlan, id: usize) -> bool {
    marker_id(node) == Some(id)
}
