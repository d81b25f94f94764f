//! Reads the small inputs of the joins below an aggregate before the plan is made.
//!
//! With those rows fixed, the partial aggregate of a file depends only on that file and on their
//! hash, so it can be cached. That holds for joins that treat each row of the large input on its
//! own; an outer join that preserves the small input does not.
//!
//! So a join must be on equal keys, and be an inner join, a left join from the large input, `IN` or
//! `EXISTS`. The large input is the one with more files. If the join has further conditions, the
//! small one may have 1,000 rows.

use std::sync::Arc;

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::datasource::source_as_provider;
use datafusion::logical_expr::{JoinType, LogicalPlan};
use swath_common::error::Result;
use swath_common::relabel::relabel;
use swath_common::traverse::TraverseSubqueries;
use swath_dataset::provider::{file_bytes, file_count};
use swath_exec::aggregate_cache::{SMALL_INPUT_LEN_MAX_BYTES, is_row_by_row};
use swath_exec::shared_subplan::{SharedTable, numbered_schema};
use swath_optimizer::logical::common_subplan::replace_with_table;
use swath_optimizer::synthetic_scan::ScanId;
use swath_plan::cte_marker::reads_work_table;

use super::memory_table;
use crate::planner::Planner;
use crate::planner::needs::Planning;
use crate::planner::single_task::Tasks;

/// Replaces the small inputs of joins in an optimized plan by their rows.
pub(super) async fn read_small_inputs(
    planner: &Planner<'_>,
    mut plan: LogicalPlan,
) -> Planning<LogicalPlan> {
    let mut inputs = Vec::new();
    plan.apply_deep(|node| {
        if let LogicalPlan::Aggregate(aggregate) = node {
            find_small_inputs(&aggregate.input, &mut inputs);
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    let mut plain = planner.clone();
    plain.inherited.reuses_aggregates = false;
    for (idx, input) in inputs.iter().enumerate() {
        let physical = Box::pin(plain.plan_subplan(Tasks::One, input.clone(), &mut 0)).await?;
        let batches = planner.executor.collect(physical).await?.concat();
        let written =
            batches.first().map_or_else(|| Arc::clone(input.schema().inner()), |it| it.schema());
        let schema = numbered_schema(&written);
        let batches = batches.iter().map(|batch| relabel(batch, &schema)).collect::<Result<_>>()?;
        let id = |copy| ScanId::JoinInput { number: idx, copy };
        plan = replace_with_table(plan, input, id, memory_table(schema, batches)?)?;
    }
    Ok(plan)
}

/// Follows the input with the most files down from an aggregate, and collects the other inputs.
fn find_small_inputs(mut node: &LogicalPlan, found: &mut Vec<LogicalPlan>) {
    loop {
        node = match node {
            LogicalPlan::Projection(_) | LogicalPlan::Filter(_) | LogicalPlan::SubqueryAlias(_) => {
                node.inputs()[0]
            }
            LogicalPlan::Join(join) => {
                let is_left_large = size(&join.left) >= size(&join.right);
                let (large, small) = if is_left_large {
                    (&join.left, &join.right)
                } else {
                    (&join.right, &join.left)
                };
                let is_cross_join = join.on.is_empty() && join.join_type == JoinType::Inner;
                if size(large).0 == 0
                    || size(small).1 > SMALL_INPUT_LEN_MAX_BYTES
                    || is_cross_join
                    || reads_work_table(small)
                    || !is_row_by_row(join.join_type, is_left_large)
                {
                    return;
                }
                found.push(small.as_ref().clone());
                large
            }
            _ => return,
        };
    }
}

/// The number of files of the largest table in a plan, and the bytes of all its files.
fn size(plan: &LogicalPlan) -> (usize, u64) {
    let (mut count, mut len_bytes) = (0, 0_u64);
    let _ = plan.apply_deep(|node| {
        if let LogicalPlan::TableScan(scan) = node
            && let Ok(table) = source_as_provider(&scan.source)
        {
            count = count.max(file_count(table.as_ref()).unwrap_or(0));
            let shared = table.downcast_ref::<SharedTable>().map(SharedTable::estimated_len_bytes);
            len_bytes = len_bytes.saturating_add(shared.or(file_bytes(&*table)).unwrap_or(0));
        }
        Ok(TreeNodeRecursion::Continue)
    });
    (count, len_bytes)
}
