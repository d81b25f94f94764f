//! Range join selection: a join whose filter compares its inputs by `<`, `<=`, `>` or `>=` uses
//! [`swath_exec::range_join`] instead of filtering every pair of rows with equal keys.
//!
//! The rule runs on a finished plan, so a replacement has the properties of the join it replaces.

use std::sync::Arc;

use datafusion::common::{JoinSide, JoinType, Result};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_plan::ExecutionPlanProperties;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::coop::CooperativeExec;
use datafusion::physical_plan::joins::{HashJoinExec, PartitionMode};
use datafusion::physical_plan::limit::LocalLimitExec;
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::repartition::RepartitionExec;
use swath_exec::hash_join::{Alternative, find_alternatives};
use swath_exec::range_join::{JoinSpec, RangeJoinExec};

use crate::tree::{Plan, replace_operators};

/// Replaces joins by range joins.
///
/// # Errors
/// When the plan cannot be rebuilt.
pub(crate) fn use_range_joins(plan: Plan) -> Result<Plan> {
    replace_operators(plan, |join| {
        let Some(spec) = JoinSpec::from_join(join)? else { return Ok(None) };
        let &[left, right] = &join.children()[..] else { return Ok(None) };
        if has_better_keys(&spec)
            || has_unique_keys(left, &spec, JoinSide::Left)
            || has_unique_keys(right, &spec, JoinSide::Right)
        {
            return Ok(None);
        }
        let (spec, left_count) = (Arc::new(spec), left.output_partitioning().partition_count());
        let is_partitioned = join
            .downcast_ref::<HashJoinExec>()
            .is_some_and(|join| *join.partition_mode() == PartitionMode::Partitioned);
        if !is_partitioned && left_count != 1 {
            return Ok(None);
        }
        let range_join = RangeJoinExec::plan(Arc::clone(join), spec);
        Ok(Some(match join.fetch() {
            Some(count) => Arc::new(LocalLimitExec::new(range_join, count)),
            None => range_join,
        }))
    })
}

/// Whether the hash join lists fewer pairs, as for `a.id < b.id AND (a.x = b.x OR a.y = b.y)`.
fn has_better_keys(spec: &JoinSpec) -> bool {
    (spec.join_type == JoinType::Inner || spec.join_type.is_outer())
        && !spec.has_two_bounds()
        && find_alternatives(&spec.filter).is_some_and(|all| all.iter().all(Alternative::has_keys))
}

/// Whether an input is grouped by the join keys. Each row of the other input then has at most one
/// candidate, so the join is already linear.
fn has_unique_keys(input: &Plan, spec: &JoinSpec, side: JoinSide) -> bool {
    let index = |expr: &Arc<dyn PhysicalExpr>| expr.downcast_ref::<Column>().map(Column::index);
    let mut columns: Vec<usize> = spec.key_exprs(side).filter_map(index).collect();
    let mut node = input;
    loop {
        if let Some(aggregate) = node.downcast_ref::<AggregateExec>() {
            let groups = aggregate.group_expr();
            return *aggregate.mode() != AggregateMode::Partial
                && !groups.has_grouping_set()
                && (0..groups.expr().len()).all(|key| columns.contains(&key));
        }
        if let Some(projection) = node.downcast_ref::<ProjectionExec>() {
            let source = |column: usize| index(&projection.expr()[column].expr);
            columns = columns.into_iter().filter_map(source).collect();
        } else if !(node.is::<RepartitionExec>()
            || node.is::<CoalescePartitionsExec>()
            || node.is::<CooperativeExec>())
        {
            return false;
        }
        node = node.children()[0];
    }
}
