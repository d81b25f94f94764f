//! Semi join reduction: on a cluster, the keys of a small input filter the other before its shuffle.
//!
//! ```text
//! few LEFT JOIN many ON few.id = many.id
//! few LEFT JOIN (many SEMI JOIN few USING (id)) ON few.id = many.id
//! ```
//!
//! A join that returns the rows of its build side by whether they have a match cannot broadcast it,
//! because no task sees all matches. The added join can. Both joins read the small input from a
//! shared table, so it is computed once.

use std::sync::Arc;

use datafusion::catalog::TableProvider;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{NullEquality, Result};
use datafusion::logical_expr::{Expr, Join, JoinConstraint, JoinType, LogicalPlan};
use swath_common::traverse::TraverseSubqueries;
use swath_plan::builders::projected;
use swath_plan::inspect::any_node;

use crate::cardinality::estimate;
use crate::synthetic_scan::{ScanId, scan_in_place_of};
use crate::thresholds::Threshold;

/// More keys may be too large for a broadcast.
const KEY_COUNT_MAX: f64 = 1e6;
/// The probe side must have this many keys for each that is kept.
const REDUCTION_MIN: f64 = 4.0;
/// Shuffling fewer rows takes less time than the job that computes the small input.
const PROBE_ROWS_MIN: Threshold = Threshold::new(10_000);

/// The build side of the next join to reduce, in a plan whose build sides have been chosen.
pub(crate) fn find_small_input(plan: &LogicalPlan) -> Result<Option<LogicalPlan>> {
    let mut found = None;
    // A recursion reads a different work table in each iteration.
    if !any_node(plan, |node| Ok(matches!(node, LogicalPlan::RecursiveQuery(_))))? {
        edit_next_join(plan.clone(), |join, _| {
            found = Some(join.left.as_ref().clone());
            Ok(())
        })?;
    }
    Ok(found)
}

/// Reduces that join. `table` has the rows of its build side.
pub(crate) fn filter_probe_side(
    plan: LogicalPlan,
    number: usize,
    table: &Arc<dyn TableProvider>,
) -> Result<LogicalPlan> {
    edit_next_join(plan, |join, pairs| {
        let mut keys = Vec::new();
        for (key, _) in &pairs {
            if !keys.contains(key) {
                keys.push(key.clone());
            }
        }
        let small = scan_in_place_of(&join.left, ScanId::SmallInput(number), Arc::clone(table))?;
        join.left = Arc::new(small.clone());
        join.right = Arc::new(LogicalPlan::Join(Join::try_new(
            Arc::new(projected(small, keys)?),
            Arc::clone(&join.right),
            pairs,
            None,
            JoinType::RightSemi,
            JoinConstraint::On,
            NullEquality::NullEqualsNothing,
            false,
        )?));
        Ok(())
    })
}

/// Passes the lowest join that has selective keys to `edit`, with these keys.
fn edit_next_join(
    plan: LogicalPlan,
    mut edit: impl FnMut(&mut Join, Vec<(Expr, Expr)>) -> Result<()>,
) -> Result<LogicalPlan> {
    let mut is_done = false;
    plan.transform_up_deep(|mut node| {
        let (LogicalPlan::Join(join), false) = (&mut node, is_done) else {
            return Ok(Transformed::no(node));
        };
        let Some(pairs) = find_selective_keys(join) else { return Ok(Transformed::no(node)) };
        is_done = true;
        edit(join, pairs).map(|()| Transformed::yes(node))
    })
    .data()
}

fn is_reduced(join: &Join) -> bool {
    matches!(join.left.inputs()[..], [LogicalPlan::TableScan(scan)] if ScanId::is_small_input(scan))
}

/// The keys that are columns, if filtering by them saves more than it costs.
fn find_selective_keys(join: &Join) -> Option<Vec<(Expr, Expr)>> {
    use JoinType::{Left, LeftAnti, LeftMark, LeftSemi};
    if !matches!(join.join_type, Left | LeftSemi | LeftAnti | LeftMark)
        || join.null_aware
        || is_reduced(join)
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
        && probe.row_count >= PROBE_ROWS_MIN.get();
    is_selective.then_some(pairs)
}
