//! Insertion order: decides which queries run in one partition so that rows keep the order of their
//! files.

use datafusion::arrow::array::RecordBatch;
use datafusion::catalog::MemTable;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::datasource::source_as_provider;
use datafusion::logical_expr::{Expr, LogicalPlan, TableScan};
use swath_common::traverse::{Traverse, TraverseSubqueries, contains_subquery};
use swath_dataset::provider::file_bytes;
use swath_functions::registry::{Property, has_property};
use swath_optimizer::logical::tie_break::{Ties, needs_single_task};
use swath_plan::cte_marker::Marker;

/// Up to this many bytes are read by one task if that preserves the row order ...
const IN_ORDER_LEN_MAX_BYTES: u64 = 32 * 1024 * 1024;
/// ... and up to this many rows of a table in memory.
const IN_ORDER_ROWS_MAX: usize = 1_000_000;
/// Smaller files are read by one task, whatever is computed for their rows.
const EXPENSIVE_LEN_MIN_BYTES: u64 = 1024 * 1024;

/// Whether a query returns its rows in the order of their files. An unfiltered LIMIT always does.
/// Other queries do if their input is small enough to read with one task, or if the user has asked
/// for a deterministic order.
pub(crate) fn preserves_file_order(plan: &LogicalPlan, ties: Ties) -> bool {
    let share = share_in_order(plan, false, false);
    share.or_else(|| share_if_ordered(plan)).is_some_and(|share| share <= 1.0)
        || needs_single_task(plan, ties)
}

/// Whether a plan only filters and projects the rows of files, and is expensive enough to use
/// several tasks although their output must then be put back in order.
pub(super) fn is_expensive_scan(mut plan: &LogicalPlan) -> bool {
    let (mut is_expensive, mut is_plain) = (false, true);
    loop {
        let seen = plan.apply_expressions(|expr| {
            is_plain &= !expr.is_volatile() && !contains_subquery(expr);
            is_expensive |= expr.exists(|part| {
                Ok(matches!(part, Expr::ScalarFunction(call) if has_property(call.name(), Property::Expensive)))
            })?;
            Ok(TreeNodeRecursion::Continue)
        });
        plan = match plan {
            _ if seen.is_err() || !is_plain || Marker::from_plan(plan).is_some() => return false,
            LogicalPlan::Projection(projection) => &projection.input,
            LogicalPlan::SubqueryAlias(alias) => &alias.input,
            LogicalPlan::Filter(filter) => &filter.input,
            LogicalPlan::TableScan(scan) => {
                let len_bytes =
                    source_as_provider(&scan.source).ok().and_then(|it| file_bytes(&*it));
                return is_expensive && len_bytes >= Some(EXPENSIVE_LEN_MIN_BYTES);
            }
            _ => return false,
        };
    }
}

/// The size of all inputs as a fraction of the single-task limit, if the plan has an
/// order-sensitive call without an ORDER BY.
fn share_if_ordered(plan: &LogicalPlan) -> Option<f64> {
    let (mut asks, mut share) = (false, Some(0.0));
    let seen = plan.apply_deep(|node| {
        if let LogicalPlan::TableScan(scan) = node {
            share = share.and_then(|share| Some(share + share_of(scan)?));
        }
        node.apply_expressions(|expr| {
            expr.apply(|expr| {
                asks |= match expr {
                    Expr::AggregateFunction(call) => {
                        call.params.order_by.is_empty()
                            && has_property(call.func.name(), Property::OrderSensitive)
                    }
                    Expr::WindowFunction(call) => {
                        call.params.order_by.is_empty()
                            && has_property(call.fun.name(), Property::OrderSensitive)
                    }
                    _ => false,
                };
                Ok(TreeNodeRecursion::Continue)
            })
        })
    });
    share.filter(|_| asks && seen.is_ok())
}

/// The size of the input as a fraction of the single-task limit, or `None` if the plan does not
/// preserve the row order.
fn share_in_order(plan: &LogicalPlan, is_head: bool, is_filtered: bool) -> Option<f64> {
    let input = match plan {
        LogicalPlan::Projection(projection) => &projection.input,
        LogicalPlan::SubqueryAlias(alias) => &alias.input,
        LogicalPlan::Limit(limit) => return share_in_order(&limit.input, true, is_filtered),
        LogicalPlan::Filter(filter) => return share_in_order(&filter.input, is_head, true),
        LogicalPlan::Union(union) => {
            let shares =
                union.inputs.iter().map(|input| share_in_order(input, is_head, is_filtered));
            return shares.sum();
        }
        LogicalPlan::EmptyRelation(_) | LogicalPlan::Values(_) => return Some(0.0),
        LogicalPlan::TableScan(_) if is_head && !is_filtered => return Some(0.0),
        LogicalPlan::TableScan(scan) => return share_of(scan),
        _ => return None,
    };
    share_in_order(input, is_head, is_filtered)
}

fn share_of(scan: &TableScan) -> Option<f64> {
    let provider = source_as_provider(&scan.source).ok()?;
    if let Some(len_bytes) = file_bytes(provider.as_ref()) {
        return Some(len_bytes as f64 / IN_ORDER_LEN_MAX_BYTES as f64);
    }
    if let Some(table) = provider.downcast_ref::<MemTable>() {
        let rows = table.batches.iter().map(|partition| {
            let batches = partition.try_read().ok()?;
            Some(batches.iter().map(RecordBatch::num_rows).sum::<usize>())
        });
        return Some(rows.sum::<Option<usize>>()? as f64 / IN_ORDER_ROWS_MAX as f64);
    }
    Some(0.0)
}
