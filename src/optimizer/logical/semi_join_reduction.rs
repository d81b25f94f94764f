//! Semi join reduction: on a cluster, the keys of a small input filter the other before its shuffle.
//!
//! ```text
//! few LEFT JOIN many ON few.id = many.id
//! few LEFT JOIN (many SEMI JOIN few USING (id)) ON few.id = many.id
//! ```
//!
//! A join that returns the rows of its build side by whether they have a match cannot broadcast it,
//! because no task sees all matches. The added join can. It reads the small input once more.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::common::{NullEquality, Result};
use datafusion::logical_expr::{Expr, Join, JoinConstraint, JoinType, LogicalPlan};
use swath_common::traverse::TraverseSubqueries;
use swath_plan::builders::projected;
use swath_plan::repeatable::is_repeatable;

use crate::cardinality::estimate;

/// More keys may be too large for a broadcast.
const KEY_COUNT_MAX: f64 = 1e6;
/// The probe side must have this many keys for each that is kept, and rows for each that is read again.
const REDUCTION_MIN: f64 = 4.0;

/// Filters the probe sides of the joins of a plan whose build sides have been chosen.
///
/// # Errors
/// When the plan cannot be rebuilt.
pub(crate) fn filter_probe_sides(plan: LogicalPlan) -> Result<LogicalPlan> {
    plan.transform_up_deep(|mut node| {
        let LogicalPlan::Join(join) = &mut node else { return Ok(Transformed::no(node)) };
        let Some(pairs) = find_selective_keys(join) else { return Ok(Transformed::no(node)) };
        let mut keys = Vec::new();
        for (key, _) in &pairs {
            if !keys.contains(key) {
                keys.push(key.clone());
            }
        }
        join.right = Arc::new(LogicalPlan::Join(Join::try_new(
            Arc::new(projected(join.left.as_ref().clone(), keys)?),
            Arc::clone(&join.right),
            pairs,
            None,
            JoinType::RightSemi,
            JoinConstraint::On,
            NullEquality::NullEqualsNothing,
            false,
        )?));
        Ok(Transformed::yes(node))
    })
    .data()
}

/// The keys that are columns, if filtering by them saves more than it costs.
fn find_selective_keys(join: &Join) -> Option<Vec<(Expr, Expr)>> {
    use JoinType::{Left, LeftAnti, LeftMark, LeftSemi};
    if !matches!(join.join_type, Left | LeftSemi | LeftAnti | LeftMark)
        || join.null_aware
        || join.null_equality != NullEquality::NullEqualsNothing
    {
        return None;
    }
    let mut pairs = join.on.clone();
    pairs.retain(|(left, right)| left.try_as_col().is_some() && right.try_as_col().is_some());
    let (build, probe) = (estimate(&join.left)?, estimate(&join.right)?);
    let probe_key_count = probe.group_count(pairs.iter().filter_map(|(_, key)| key.try_as_col()));
    let is_selective = !pairs.is_empty()
        && build.row_count <= KEY_COUNT_MAX.min(probe_key_count / REDUCTION_MIN)
        && count_scanned_rows(&join.left)? * REDUCTION_MIN <= probe.row_count
        && is_repeatable(&join.left);
    is_selective.then_some(pairs)
}

fn count_scanned_rows(plan: &LogicalPlan) -> Option<f64> {
    let mut total = Some(0.0);
    let visited = plan.apply_deep(|node| {
        if matches!(node, LogicalPlan::TableScan(_)) {
            total = total.zip(estimate(node)).map(|(total, scan)| total + scan.unfiltered);
        }
        Ok(TreeNodeRecursion::Continue)
    });
    visited.ok().and(total)
}
