//! EXPLAIN STAGES for a cluster: the stages that the scheduler will create.

use std::collections::HashMap;
use std::sync::Arc;

use ballista_core::execution_plans::{ShuffleWriter, UnresolvedShuffleExec};
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::sorts::sort_preserving_merge::SortPreservingMergeExec;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties};
use swath_common::error::Result;
use swath_exec::explain::Sql;
use swath_exec::explain::stages::{
    add_planned_stage, merge_exchange, partitioning_exchange, split_with_shared,
};
use swath_exec::stage_graph::{Exchange, Placement, StageGraph};

use super::placement::PlacedPlan;
use super::stage_plan::{Stages, plan_jobs};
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
            if let Some(last) =
                graph.stages.last_mut().filter(|_| last_ids.len() < self.shared.len())
            {
                last.exchange = match last.task_count {
                    count if count > 1 && part.job.is_some() => Exchange::Deal { into: count },
                    _ => Exchange::Gather,
                };
            }
            last_ids.push(graph.stages.len());
            by_identity.insert(Arc::as_ptr(&part.local).addr(), graph.stages.len());
        }
        Ok(graph)
    }
}

/// Adds the stages of the scalar subqueries of a job, and then its own.
fn add_job(job: &PlacedJob, shared_ids: &[usize], graph: &mut StageGraph) -> Result<()> {
    let (start, options) = (graph.stages.len(), job.client.context.session_config().options());
    let jobs = plan_jobs(&job.plan.staged, options)?;
    for (idx, stages) in jobs.iter().enumerate() {
        add_job_stages(stages, shared_ids, graph);
        let is_merge =
            |writer: &Arc<dyn ShuffleWriter>| writer.children()[0].is::<SortPreservingMergeExec>();
        if (job.consumer == Consumer::Client || idx + 1 < jobs.len())
            && let Some(last) =
                graph.stages.last_mut().filter(|_| stages.last().is_some_and(is_merge))
        {
            last.placement = Some(Placement::Client);
        }
    }
    let measured = graph.stages[start..].iter_mut().zip(job.measured.lock().clone());
    measured.for_each(|(stage, measured)| stage.measured = Some(measured));
    Ok(())
}

fn add_job_stages(stages: &Stages, shared_ids: &[usize], graph: &mut StageGraph) {
    let id_offset = graph.stages.len();
    let input = |node: &Plan| match node.downcast_ref::<UnresolvedShuffleExec>() {
        Some(input) => Some(id_offset + input.stage_id),
        None => shared_ids.get(WorkExec::job_read_by(node)?).copied(),
    };
    for writer in stages {
        let Some(top) = writer.children().first().map(|top| Arc::clone(top)) else { continue };
        let exchange = |columns: &[Sql]| match writer.shuffle_output_partitioning() {
            Some(partitioning) => partitioning_exchange(partitioning, columns),
            None => stages
                .iter()
                .find_map(|reader| find_exchange(reader.as_ref(), writer.stage_id(), columns))
                .unwrap_or(Exchange::Answer),
        };
        add_planned_stage(graph, &top, id_offset + writer.stage_id(), exchange, &input);
    }
}

/// The exchange through which a plan reads the output of a stage, if it reads it.
fn find_exchange(plan: &dyn ExecutionPlan, stage_id: usize, columns: &[Sql]) -> Option<Exchange> {
    for child in plan.children() {
        let input = child.downcast_ref::<UnresolvedShuffleExec>();
        if let Some(input) = input.filter(|input| input.stage_id == stage_id) {
            return Some(match plan.downcast_ref::<SortPreservingMergeExec>() {
                _ if input.broadcast => Exchange::Broadcast,
                Some(merge) => merge_exchange(merge, columns),
                None if plan.is::<CoalescePartitionsExec>() => Exchange::Gather,
                None => Exchange::Deal { into: child.output_partitioning().partition_count() },
            });
        }
        if let Some(found) = find_exchange(child.as_ref(), stage_id, columns) {
            return Some(found);
        }
    }
    None
}
