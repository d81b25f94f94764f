//! Common subplan elimination: finds aggregates to plan separately from the rest of a statement.
//! [`swath_exec::shared_subplan`] computes each of them once.
//!
//! Two kinds qualify: aggregates that are used more than once, as in a view that is read
//! twice, and very wide aggregates without GROUP BY. Every output of the latter is a constant, and
//! DataFusion (55) searches for each constant in all operators above, which takes ten seconds for
//! SUMMARIZE over 70 columns.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::catalog::TableProvider;
use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::logical_expr::LogicalPlan;
use swath_common::traverse::TraverseSubqueries;
use swath_plan::inspect::any_node;
use swath_plan::repeatable::varies_by_mention;

use crate::synthetic_scan::{ScanId, scan_in_place_of};

/// An aggregate with more constant outputs than this is hidden from the operators above it.
const CONSTANTS_MAX: usize = 64;

/// Whether an aggregate has so many constant outputs that planning would be slow.
pub(crate) fn is_wide(plan: &LogicalPlan) -> bool {
    matches!(plan, LogicalPlan::Aggregate(aggregate)
        if aggregate.group_expr.is_empty() && aggregate.aggr_expr.len() > CONSTANTS_MAX)
}

/// The largest aggregates of an optimized plan that appear more than once, or are wide. They
/// include a HAVING clause that all uses have in common.
///
/// # Errors
/// When traversing the plan fails.
pub(crate) fn shared_aggregates(plan: &LogicalPlan) -> Result<Vec<LogicalPlan>> {
    let mut counts: HashMap<LogicalPlan, usize> = HashMap::new();
    let mut is_recursive = false;
    plan.apply_deep(|node| {
        is_recursive |= matches!(node, LogicalPlan::RecursiveQuery(_));
        if aggregate_of(node).is_some() && can_merge(node)? {
            *counts.entry(node.clone()).or_default() += 1;
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    let mut found = Vec::new();
    counts.retain(|node, count| *count > 1 || is_wide(node));
    // A recursion reads a different work table in each iteration.
    if is_recursive || counts.is_empty() {
        return Ok(found);
    }
    plan.apply_deep(|node| {
        // A filter is included if every use of the aggregate has it.
        let count = aggregate_of(node).and_then(|aggregate| counts.get(aggregate));
        if count.is_some() && count == counts.get(node) {
            if !found.contains(node) {
                found.push(node.clone());
            }
            return Ok(TreeNodeRecursion::Jump);
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(found)
}

/// The aggregate that a plan is, or that it filters.
fn aggregate_of(plan: &LogicalPlan) -> Option<&LogicalPlan> {
    let mut input = plan;
    if let LogicalPlan::Filter(filter) = plan {
        input = &filter.input;
        while let LogicalPlan::Projection(projection) = input {
            input = &projection.input;
        }
    }
    matches!(input, LogicalPlan::Aggregate(_)).then_some(input)
}

/// Whether one evaluation can serve all plans that are equal to this one.
pub(super) fn can_merge(plan: &LogicalPlan) -> Result<bool> {
    let has_parameters = any_node(plan, |node| {
        // Calls of one table function have one name, whatever their arguments: `range()`.
        let is_call =
            matches!(node, LogicalPlan::TableScan(scan) if scan.table_name.table().contains('('));
        Ok(is_call || node.contains_outer_reference())
    })?;
    Ok(!has_parameters && !varies_by_mention(plan))
}

/// Replaces each copy of a subplan by a scan of a table.
///
/// # Errors
/// When the plan cannot be rebuilt.
pub fn replace_with_table(
    plan: LogicalPlan,
    subplan: &LogicalPlan,
    id_of_copy: impl Fn(usize) -> ScanId,
    table: Arc<dyn TableProvider>,
) -> Result<LogicalPlan> {
    let mut use_count = 0;
    let plan = plan.transform_down_deep(|node| {
        if node != *subplan {
            return Ok(Transformed::no(node));
        }
        use_count += 1;
        Ok(Transformed::new(
            scan_in_place_of(&node, id_of_copy(use_count), Arc::clone(&table))?,
            true,
            TreeNodeRecursion::Jump,
        ))
    })?;
    Ok(plan.data)
}
