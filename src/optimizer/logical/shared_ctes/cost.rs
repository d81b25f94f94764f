//! Whether computing a CTE once is cheaper than computing it for each reference.
//!
//! Copies stream their rows, and each gets its own filters. A shared CTE holds all its rows until
//! the statement ends.

use datafusion::common::Result;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::datasource::source_as_provider;
use datafusion::execution::SessionState;
use datafusion::logical_expr::{LogicalPlan, TableScan};
use swath_common::traverse::TraverseSubqueries;
use swath_exec::shared_subplan::SharedTable;
use swath_plan::cte_marker::{self, Marker};
use swath_plan::inspect::any_node;

use super::{SharedCte, pushdown};
use crate::cardinality::estimate;
use crate::thresholds::Threshold;

/// A join with more rows than this is usually cheaper to repeat than to keep.
const STREAMED_ROWS_MAX: Threshold = Threshold::new(4_000_000);

/// Whether a bound plan does more than scan, filter and project.
pub(super) fn has_expensive_operator(plan: &LogicalPlan) -> Result<bool> {
    Ok(any_node(plan, |node| Ok(cte_marker::is_expensive(node)))? || multiplies_copies(plan)?)
}

/// Whether the rows of an optimized plan cost more to compute again than to keep.
pub(super) fn is_worth_keeping(plan: &LogicalPlan) -> Result<bool> {
    let is_small = || estimate(plan).is_some_and(|it| it.row_count <= STREAMED_ROWS_MAX.get());
    Ok(is_blocking(plan) || !may_be_endless(plan)? && (is_small() || multiplies_copies(plan)?))
}

/// Whether a plan streams the rows of a recursion, which only a LIMIT above it may end.
pub(super) fn may_be_endless(plan: &LogicalPlan) -> Result<bool> {
    Ok(!is_blocking(plan) && any_node(plan, |it| Ok(matches!(it, LogicalPlan::RecursiveQuery(_))))?)
}

/// Whether a plan reads all its input before it returns a row.
fn is_blocking(plan: &LogicalPlan) -> bool {
    match plan {
        // Under a LIMIT, DISTINCT returns rows as it finds them.
        LogicalPlan::Aggregate(aggregate) if !aggregate.aggr_expr.is_empty() => true,
        LogicalPlan::Aggregate(_) | LogicalPlan::Window(_) => {
            !any_node(plan, |it| Ok(matches!(it, LogicalPlan::RecursiveQuery(_)))).unwrap_or(true)
        }
        LogicalPlan::Projection(_)
        | LogicalPlan::Filter(_)
        | LogicalPlan::SubqueryAlias(_)
        | LogicalPlan::Union(_) => plan.inputs().into_iter().all(is_blocking),
        _ => false,
    }
}

/// Whether a plan reads repeated CTEs more than once. A chain of such plans would be exponential.
fn multiplies_copies(plan: &LogicalPlan) -> Result<bool> {
    let mut count = 0;
    for input in plan.inputs() {
        input.apply_deep(|node| {
            let is_cte = match node {
                LogicalPlan::TableScan(scan) => is_shared(scan),
                other => Marker::from_plan(other).is_some(),
            };
            count += usize::from(is_cte);
            Ok(if count > 1 { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue })
        })?;
    }
    Ok(count > 1)
}

pub(super) fn is_shared(scan: &TableScan) -> bool {
    source_as_provider(&scan.source).is_ok_and(|table| table.is::<SharedTable>())
}

/// Whether copies that each have the filters of one scan read fewer rows together than the shared
/// plan, as for two lookups by different columns.
pub(super) fn are_copies_cheaper(
    cte: &SharedCte,
    scans: &[&TableScan],
    state: &SessionState,
) -> Result<bool> {
    if scans.iter().any(|scan| scan.filters.is_empty()) {
        return Ok(false);
    }
    let cost = |filters| -> Result<Option<f64>> {
        scanned_rows(&pushdown::with_filters(cte, filters, &cte.columns, state)?)
    };
    let Some(shared) = cost(pushdown::common_filters(scans))? else { return Ok(false) };
    let mut copies = 0.0;
    for scan in scans {
        copies += cost(scan.filters.clone())?.unwrap_or(f64::INFINITY);
        // The estimates are rough, and copies also cost time to plan.
        if 2.0 * copies >= shared {
            return Ok(false);
        }
    }
    Ok(true)
}

/// The estimated number of rows that pass the filters of the scans of an optimized plan.
fn scanned_rows(plan: &LogicalPlan) -> Result<Option<f64>> {
    let mut sum = Some(0.0);
    plan.apply_deep(|node| {
        if matches!(node, LogicalPlan::TableScan(_)) {
            sum = sum.zip(estimate(node)).map(|(sum, scan)| sum + scan.row_count);
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(sum)
}
