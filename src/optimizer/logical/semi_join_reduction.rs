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
//!
//! The added join goes below an aggregate that groups by its keys, as a dynamic filter does within
//! one process. There it also serves an inner join, since only the needed groups are computed.

use std::sync::Arc;

use datafusion::catalog::TableProvider;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Column, NullEquality, Result};
use datafusion::logical_expr::{Expr, ExprSchemable, Join, JoinConstraint, JoinType, LogicalPlan};
use swath_common::traverse::{Traverse, TraverseSubqueries};
use swath_plan::builders::projected;
use swath_plan::inspect::{any_node, unaliased};

use crate::cardinality::estimate;
use crate::synthetic_scan::{ScanId, scan_in_place_of};
use crate::thresholds::Threshold;

/// More keys may be too large for a broadcast.
const KEY_COUNT_MAX: f64 = 1e6;
/// The probe side must have this many keys for each that is kept.
const REDUCTION_MIN: f64 = 4.0;
/// Shuffling fewer rows takes less time than the job that computes the small input.
const PROBE_ROWS_MIN: Threshold = Threshold::new(10_000);

/// A node of the probe side that the keys of the build side can filter.
struct Target<'a> {
    plan: &'a LogicalPlan,
    /// The number of nodes above it in the probe side.
    depth: usize,
    /// Columns of the build side, and of `plan`.
    keys: Vec<(Column, Column)>,
}

/// The build side of the next join to reduce, in a plan whose build sides have been chosen.
pub(crate) fn find_small_input(plan: &LogicalPlan) -> Result<Option<LogicalPlan>> {
    let mut found = None;
    // A recursion reads a different work table in each iteration.
    if !any_node(plan, |node| Ok(matches!(node, LogicalPlan::RecursiveQuery(_))))? {
        edit_next_join(plan.clone(), |join, _, _| {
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
    edit_next_join(plan, |join, depth, pairs| {
        let mut keys = Vec::new();
        for (key, _) in &pairs {
            if !keys.contains(key) {
                keys.push(key.clone());
            }
        }
        let small = scan_in_place_of(&join.left, ScanId::SmallInput(number), Arc::clone(table))?;
        join.left = Arc::new(small.clone());
        let keys = Arc::new(projected(small, keys)?);
        let filter = |input: LogicalPlan| {
            let semi_join = Join::try_new(
                Arc::clone(&keys),
                Arc::new(input),
                pairs.clone(),
                None,
                JoinType::RightSemi,
                JoinConstraint::On,
                NullEquality::NullEqualsNothing,
                false,
            );
            semi_join.map(LogicalPlan::Join)
        };
        join.right = Arc::new(replace_at(join.right.as_ref().clone(), depth, &filter)?);
        Ok(())
    })
}

fn replace_at(
    plan: LogicalPlan,
    depth: usize,
    replace: &dyn Fn(LogicalPlan) -> Result<LogicalPlan>,
) -> Result<LogicalPlan> {
    if depth == 0 {
        return replace(plan);
    }
    plan.map_children(|input| replace_at(input, depth - 1, replace).map(Transformed::yes)).data()
}

/// Passes the lowest join that has selective keys to `edit`, with the depth and keys of its target.
fn edit_next_join(
    plan: LogicalPlan,
    mut edit: impl FnMut(&mut Join, usize, Vec<(Expr, Expr)>) -> Result<()>,
) -> Result<LogicalPlan> {
    let mut is_done = false;
    plan.transform_up_deep(|mut node| {
        let (LogicalPlan::Join(join), false) = (&mut node, is_done) else {
            return Ok(Transformed::no(node));
        };
        let Some(Target { depth, keys, .. }) = find_target(join) else {
            return Ok(Transformed::no(node));
        };
        is_done = true;
        let pairs = keys.into_iter().map(|(left, right)| (Expr::Column(left), Expr::Column(right)));
        edit(join, depth, pairs.collect()).map(|()| Transformed::yes(node))
    })
    .data()
}

fn is_small_input(plan: &LogicalPlan) -> bool {
    match plan {
        LogicalPlan::Projection(projection) => is_small_input(&projection.input),
        LogicalPlan::TableScan(scan) => ScanId::is_small_input(scan),
        _ => false,
    }
}

/// The lowest place at which filtering by the keys saves more than it costs.
fn find_target(join: &Join) -> Option<Target<'_>> {
    use JoinType::{Inner, Left, LeftAnti, LeftMark, LeftSemi, RightSemi};
    let is_shuffled = matches!(join.join_type, Left | LeftSemi | LeftAnti | LeftMark);
    if !(is_shuffled || matches!(join.join_type, Inner | RightSemi))
        || join.null_aware
        || is_small_input(&join.left)
        || join.null_equality != NullEquality::NullEqualsNothing
    {
        return None;
    }
    let columns = |(left, right): &(Expr, Expr)| {
        Some((left.try_as_col()?.clone(), right.try_as_col()?.clone()))
    };
    let keys = join.on.iter().filter_map(columns).collect();
    let mut targets = Vec::new();
    let mut next = Some(Target { plan: &join.right, depth: 0, keys });
    let mut is_useful = is_shuffled;
    while let Some(target) = next.take_if(|target| !target.keys.is_empty()) {
        next = descend(&target);
        let is_aggregate = matches!(target.plan, LogicalPlan::Aggregate(_));
        if std::mem::replace(&mut is_useful, is_aggregate) {
            targets.push(target);
        }
    }
    targets.into_iter().rfind(|target| is_selective(&join.left, target).unwrap_or(false))
}

/// The input of a node, with the keys that it passes on unchanged. Dropping the rows of a key from
/// that input changes only the output rows of the same key.
fn descend<'a>(target: &Target<'a>) -> Option<Target<'a>> {
    let [input] = target.plan.inputs()[..] else { return None };
    let source = |position: usize| match target.plan {
        LogicalPlan::Projection(it) => unaliased(&it.expr[position]).try_as_col().cloned(),
        LogicalPlan::Filter(_) | LogicalPlan::SubqueryAlias(_) => {
            Some(Column::from(input.schema().qualified_field(position)))
        }
        // A grouping set is no column, and its keys have no positions of their own.
        LogicalPlan::Aggregate(it) if it.group_expr_len().ok()? == it.group_expr.len() => {
            let key = it.group_expr.get(position)?;
            // A group may stand for several values, such as 0.0 and -0.0.
            let data_type = key.get_type(input.schema()).ok()?;
            let is_exact = !data_type.is_floating() && !data_type.is_nested();
            if is_exact { key.try_as_col().cloned() } else { None }
        }
        _ => None,
    };
    let keys = target.keys.iter().filter_map(|(left, right)| {
        Some((left.clone(), source(target.plan.schema().maybe_index_of_column(right)?)?))
    });
    Some(Target { plan: input, depth: target.depth + 1, keys: keys.collect() })
}

fn is_selective(build: &LogicalPlan, target: &Target<'_>) -> Option<bool> {
    let build = estimate(build)?;
    let probe = estimate(target.plan)?;
    let build_key_count = build.group_count(target.keys.iter().map(|(key, _)| key));
    let probe_key_count = probe.group_count(target.keys.iter().map(|(_, key)| key));
    Some(
        build.row_count <= KEY_COUNT_MAX.min(probe.row_count / REDUCTION_MIN)
            && build_key_count <= probe_key_count / REDUCTION_MIN
            && probe.row_count >= PROBE_ROWS_MIN.get(),
    )
}
