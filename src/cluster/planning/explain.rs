//! EXPLAIN STAGES for a cluster: the stages that the scheduler will create.

use std::collections::HashMap;
use std::sync::Arc;

use ballista_core::execution_plans::UnresolvedShuffleExec;
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::sorts::sort_preserving_merge::SortPreservingMergeExec;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties};
use swath_common::error::Result;
use swath_exec::explain::Sql;
use swath_exec::explain::stages::{
    add_planned_stage, merge_exchange, partitioning_exchange, split_with_shared,
};
use swath_exec::stage_graph::{Exchange, Placement, StageGraph};

use super::broadcast::is_broadcast;
use super::distribute;
use super::placement::PlacedPlan;
use super::stage_plan::{Stage, plan_stages};
use crate::client::placed_job::{Consumer, PlacedJob};
use crate::work::WorkExec;

type Plan = Arc<dyn ExecutionPlan>;

impl PlacedPlan {
    /// Adds the stages of all parts to a graph, with their metrics if the plan `has_run`.
    ///
    /// # Errors
    /// When Ballista cannot plan them.
    pub fn add_stages(&self, mut graph: StageGraph, has_run: bool) -> Result<StageGraph> {
        // The last stage of each shared subplan, by its position and by its identity on the client.
        let (mut last_ids, mut by_identity) = (Vec::new(), HashMap::new());
        for part in self.shared.iter().chain([&self.main]) {
            let start = graph.stages.len();
            match &part.job {
                Some(job) => add_job(job, &last_ids, &mut graph)?,
                None => {
                    graph = split_with_shared(graph, &part.local, has_run, by_identity.clone());
                    graph.stages[start..]
                        .iter_mut()
                        .for_each(|it| it.placement = Some(Placement::Client));
                }
            }
            if last_ids.len() < self.shared.len() {
                keep_result(&mut graph, part.job.is_some());
            }
            last_ids.push(graph.stages.len());
            by_identity.insert(Arc::as_ptr(&part.local).addr(), graph.stages.len());
        }
        Ok(graph)
    }
}

/// Shows that the last stage gives its rows to later jobs.
fn keep_result(graph: &mut StageGraph, is_job: bool) {
    let Some(last) = graph.stages.last_mut() else { return };
    last.exchange = match last.task_count {
        count if count > 1 && is_job => Exchange::Deal { into: count },
        _ => Exchange::Gather,
    };
}

/// Adds the stages of the scalar subqueries of a job, and then its own. Each comes after the inputs
/// that were measured for it.
fn add_job(job: &PlacedJob, shared_ids: &[usize], graph: &mut StageGraph) -> Result<()> {
    let start = graph.stages.len();
    let options = job.client.context.session_config().options();
    let subqueries = distribute::subqueries(&job.plan.staged);
    let links = subqueries.iter().flat_map(|level| &level.links);
    let plans = Vec::from_iter(links.map(|link| &link.plan).chain([&job.plan.staged]));
    let measured_inputs = job.measured_inputs.lock().clone();
    let mut result_ids = shared_ids.to_vec();
    for (idx, plan) in plans.iter().enumerate() {
        let mut plan = distribute::remove_subqueries(plan)?;
        for measured in measured_inputs.get(idx).into_iter().flatten() {
            add_job_stages(&plan_stages(&measured.input.job(&plan), options)?, &result_ids, graph);
            keep_result(graph, true);
            plan = measured.replan(&plan, result_ids.len(), &[])?;
            result_ids.push(graph.stages.len());
        }
        add_job_stages(&plan_stages(&plan, options)?, &result_ids, graph);
        if (job.consumer == Consumer::Client || idx + 1 < plans.len())
            && plan.is::<SortPreservingMergeExec>()
            && let Some(last) = graph.stages.last_mut()
        {
            last.placement = Some(Placement::Client);
        }
    }
    let measured = graph.stages[start..].iter_mut().zip(job.measured.lock().clone());
    measured.for_each(|(stage, measured)| stage.measured = Some(measured));
    Ok(())
}

/// `result_ids` has the last stage of each job that they may read.
fn add_job_stages(stages: &[Stage], result_ids: &[usize], graph: &mut StageGraph) {
    let id_offset = graph.stages.len();
    let input = |node: &Plan| match node.downcast_ref::<UnresolvedShuffleExec>() {
        Some(input) => Some(id_offset + input.stage_id),
        None => result_ids.get(WorkExec::job_read_by(node)?).copied(),
    };
    for stage in stages {
        let exchange = |columns: &[Sql]| match &stage.partitioning {
            Some(partitioning) => partitioning_exchange(partitioning, columns),
            None => stages
                .iter()
                .find_map(|reader| find_exchange(&reader.operators, false, stage.id, columns))
                .unwrap_or(Exchange::Answer),
        };
        add_planned_stage(graph, &stage.operators, id_offset + stage.id, exchange, &input);
    }
}

/// The exchange through which a plan reads the output of a stage, if it reads it.
fn find_exchange(
    plan: &Plan,
    goes_to_all_tasks: bool,
    stage_id: usize,
    columns: &[Sql],
) -> Option<Exchange> {
    for (position, child) in plan.children().into_iter().enumerate() {
        if child.downcast_ref::<UnresolvedShuffleExec>().is_some_and(|it| it.stage_id == stage_id) {
            return Some(match plan.downcast_ref::<SortPreservingMergeExec>() {
                _ if goes_to_all_tasks => Exchange::Broadcast,
                Some(merge) => merge_exchange(merge, columns),
                None if plan.is::<CoalescePartitionsExec>() => Exchange::Gather,
                None => Exchange::Deal { into: child.output_partitioning().partition_count() },
            });
        }
        if let Some(found) = find_exchange(child, is_broadcast(plan, position), stage_id, columns) {
            return Some(found);
        }
    }
    None
}
