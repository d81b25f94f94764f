//! EXPLAIN STAGES for a cluster: the stages that the scheduler will create.

use std::sync::Arc;

use ballista_core::execution_plans::UnresolvedShuffleExec;
use datafusion::common::config::ConfigOptions;
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::sorts::sort_preserving_merge::SortPreservingMergeExec;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties, Partitioning};
use swath_common::error::Result;
use swath_exec::explain::stages::{describe_planned_stage, format_keys, format_merge_order};
use swath_exec::stage_graph::{Exchange, StageGraph};

use super::distribute::{self, Placement};
use super::stage_plan::{Stages, plan_jobs};

type Plan = Arc<dyn ExecutionPlan>;

/// The stages of a plan on a cluster, starting with those of its scalar subqueries. Returns `None`
/// if the plan would run locally.
///
/// # Errors
/// When Ballista cannot plan them.
pub fn stages(plan: &Plan, options: &ConfigOptions) -> Result<Option<StageGraph>> {
    if let Placement::Local(_) = distribute::distribute(plan, options)? {
        return Ok(None);
    }
    let mut graph = StageGraph::default();
    for stages in plan_jobs(&distribute::rewrite_for_stages(plan)?, options)? {
        add_job_stages(&stages, &mut graph);
    }
    Ok(Some(graph))
}

/// Adds the stages of one job.
fn add_job_stages(stages: &Stages, graph: &mut StageGraph) {
    let id_offset = graph.stages.len();
    let input = |node: &Plan| {
        node.downcast_ref::<UnresolvedShuffleExec>().map(|input| id_offset + input.stage_id)
    };
    for writer in stages {
        let Some(top) = writer.children().first().map(|top| Arc::clone(top)) else { continue };
        let exchange = match writer.shuffle_output_partitioning() {
            Some(Partitioning::Hash(keys, into)) => {
                Exchange::Hash { keys: format_keys(keys), into: *into }
            }
            Some(other) => Exchange::Deal { into: other.partition_count() },
            None => stages
                .iter()
                .flat_map(|reader| reader.children())
                .find_map(|reader| find_exchange(reader, writer.stage_id()))
                .unwrap_or(Exchange::Answer),
        };
        graph.stages.push(describe_planned_stage(
            &top,
            id_offset + writer.stage_id(),
            exchange,
            &input,
        ));
    }
}

/// The exchange through which a plan reads the output of a stage, if it reads it.
fn find_exchange(plan: &Plan, stage_id: usize) -> Option<Exchange> {
    for child in plan.children() {
        let input = child.downcast_ref::<UnresolvedShuffleExec>();
        if let Some(input) = input.filter(|input| input.stage_id == stage_id) {
            return Some(match plan.downcast_ref::<SortPreservingMergeExec>() {
                _ if input.broadcast => Exchange::Broadcast,
                Some(merge) => Exchange::Merge { order: format_merge_order(merge) },
                None if plan.is::<CoalescePartitionsExec>() => Exchange::Gather,
                None => Exchange::Deal { into: child.output_partitioning().partition_count() },
            });
        }
        if let Some(found) = find_exchange(child, stage_id) {
            return Some(found);
        }
    }
    None
}
