//! Starts the build sides of a chain of joins together.
//!
//! Each join runs its probe side only after its own build side, so the small tables of a star join
//! would be read one after another, each by one task. A build side still waits if it gets the dynamic
//! filter of a join above it.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::runtime::SpawnedTask;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::execution::TaskContext;
use datafusion::physical_expr::expressions::DynamicFilterPhysicalExpr;
use datafusion::physical_plan::ExecutionPlan;
use futures::{FutureExt, TryFutureExt};
use swath_common::traverse::Traverse;

use super::{Expr, Plan, SharedHashJoinExec, Spec, build};
use crate::input_order::is_pipelined;
use crate::shared_subplan::finished;

/// The joins through which the probe rows of a join stream, from the top.
fn joins_below(spec: &Spec) -> impl Iterator<Item = &SharedHashJoinExec> {
    let probe_side = std::iter::successors(Some(spec.join.right()), |plan| {
        let is_streaming = is_pipelined(plan) || plan.is::<SharedHashJoinExec>();
        if is_streaming { plan.children().pop() } else { None }
    });
    probe_side.filter_map(|plan| plan.downcast_ref())
}

/// Starts the independent build sides below a join. Their operators own the tasks.
pub(super) fn start(top: &Spec, context: &Arc<TaskContext>) -> Result<()> {
    if !top.runs_all_partitions || context.session_config().target_partitions() < 2 {
        return Ok(());
    }
    let mut above = top;
    let mut pending = HashSet::new();
    for join in joins_below(top) {
        let filters = above.join.dynamic_expressions_produced();
        pending.extend(filters.iter().filter_map(|filter| filter.expression_id()));
        above = &join.spec;
        let mut slot = join.build.lock();
        if slot.build.is_some() || above.is_partitioned() || uses_any(above.join.left(), &pending)?
        {
            continue;
        }
        let task = SpawnedTask::spawn(build::build(join.context(0, Arc::clone(context)), 0));
        slot.build = Some(finished(task).map_err(Arc::new).boxed().shared());
    }
    Ok(())
}

/// Stops the build sides below a join that does not run its probe side.
pub(super) fn cancel(top: &Spec) {
    joins_below(top).for_each(|join| drop(join.build.lock().build.take()));
}

/// Whether a plan has one of these dynamic filters.
fn uses_any(plan: &Plan, ids: &HashSet<u64>) -> Result<bool> {
    let is_listed = |expr: &Expr| {
        Ok(expr.is::<DynamicFilterPhysicalExpr>()
            && expr.expression_id().is_some_and(|id| ids.contains(&id)))
    };
    plan.exists(|node| {
        let end = node.apply_expressions(&mut |expr| {
            Ok(if expr.exists(is_listed)? {
                TreeNodeRecursion::Stop
            } else {
                TreeNodeRecursion::Continue
            })
        })?;
        Ok(end == TreeNodeRecursion::Stop)
    })
}
