//! Range join selection: a join whose filter compares its inputs by `<`, `<=`, `>` or `>=` uses
//! [`crate::exec::range_join`] instead of filtering every pair of rows with equal keys.
//!
//! The rule runs on a finished plan, so a replacement has the properties of the join it replaces.

use std::sync::Arc;

use datafusion::common::tree_node::TreeNode;
use datafusion::common::{JoinSide, Result};
use datafusion::physical_expr::expressions::{Column, UnKnownColumn};
use datafusion::physical_expr::{Partitioning, PhysicalExpr};
use datafusion::physical_plan::ExecutionPlanProperties;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::coop::CooperativeExec;
use datafusion::physical_plan::joins::{HashJoinExec, PartitionMode, SortMergeJoinExec};
use datafusion::physical_plan::limit::LocalLimitExec;
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::repartition::RepartitionExec;

use crate::exec::external_sort::ExternalSortExec;
use crate::exec::property_barrier::PropertyBarrierExec;
use crate::exec::range_join::{JoinSpec, RangeJoinExec, SpillingRangeJoinExec};
use crate::optimizer::tree::{Plan, replace_operators};

/// Replaces joins by range joins. With `spills`, their inputs need not fit in memory.
///
/// # Errors
/// Those of putting the plan together.
pub(crate) fn use_range_joins(plan: Plan, spills: bool) -> Result<Plan> {
    replace_operators(plan, |join| {
        let Some(spec) = JoinSpec::from_join(join)? else { return Ok(None) };
        let &[left, right] = &join.children()[..] else { return Ok(None) };
        if has_unique_keys(left, &spec, JoinSide::Left)
            || has_unique_keys(right, &spec, JoinSide::Right)
        {
            return Ok(None);
        }
        let (spec, left_count) = (Arc::new(spec), left.output_partitioning().partition_count());
        if join.is::<SortMergeJoinExec>() {
            // A single inequality keeps a large share of the pairs, so sorting again gains little.
            return Ok(spec.has_two_bounds().then(|| {
                let (left, right) = (without_sort(left), without_sort(right));
                with_properties_of(join, SpillingRangeJoinExec::plan(spec, left, right))
            }));
        }
        let is_partitioned = match join.downcast_ref::<HashJoinExec>() {
            Some(hash_join) => *hash_join.partition_mode() == PartitionMode::Partitioned,
            None if spills && left_count == 1 => return spilling_broadcast(join, spec),
            None => false,
        };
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

/// The spilling join sorts by more columns than a sort-merge join.
fn without_sort(input: &Plan) -> Plan {
    Arc::clone(if input.is::<ExternalSortExec>() { input.children()[0] } else { input })
}

/// Replaces a nested loop join by a spilling join in one task, and restores its partitioning.
fn spilling_broadcast(join: &Plan, spec: Arc<JoinSpec>) -> Result<Option<Plan>> {
    let (left, right) = (Arc::clone(join.children()[0]), Arc::clone(join.children()[1]));
    let is_known = |key: &Arc<dyn PhysicalExpr>| {
        key.exists(|expr| Ok(expr.is::<UnKnownColumn>())).is_ok_and(|is_unknown| !is_unknown)
    };
    let partitioning = match join.output_partitioning() {
        Partitioning::Range(_) => return Ok(None),
        hash @ Partitioning::Hash(keys, _) if keys.iter().all(is_known) => hash.clone(),
        other => Partitioning::RoundRobinBatch(other.partition_count()),
    };
    let rows = match partitioning.partition_count() {
        1 => SpillingRangeJoinExec::plan(spec, left, right),
        _ => {
            let right = Arc::new(CoalescePartitionsExec::new(right));
            let rows = SpillingRangeJoinExec::plan(spec, left, right);
            Arc::new(RepartitionExec::try_new(rows, partitioning)?)
        }
    };
    Ok(Some(with_properties_of(join, rows)))
}

/// Gives the rows of a join the order and the properties that the operators above rely on.
fn with_properties_of(join: &Plan, rows: Plan) -> Plan {
    let rows = match join.output_ordering() {
        Some(order) => ExternalSortExec::plan(order.clone(), rows),
        None => rows,
    };
    Arc::new(PropertyBarrierExec::like(rows, join.properties()))
}
