//! Stale shuffle outputs: what a stage wrote before it had to run again.
//!
//! When an executor is lost, Ballista rolls back the stages that read from it, and runs all their
//! tasks again. It keeps the earlier outputs of such a stage among the inputs of the next one,
//! which would read those rows twice. Each task names its files with a random ID, so an output is
//! current exactly if a successful task of the last attempt has reported its ID.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use ballista_core::error::BallistaError;
use ballista_core::serde::protobuf::task_status::Status;
use ballista_scheduler::planner::{
    find_unresolved_shuffles, remove_unresolved_shuffles, rollback_resolved_shuffles,
};
use ballista_scheduler::state::execution_graph::ExecutionGraphBox;
use ballista_scheduler::state::execution_stage::{ExecutionStage, RunningStage, SuccessfulStage};

pub(super) type FileIds = HashSet<Option<u64>>;

pub(super) fn current_files(stage: &SuccessfulStage) -> FileIds {
    let outputs = stage.task_infos.iter().flat_map(|task| match &task.task_status {
        Status::Successful(done) => done.partitions.as_slice(),
        _ => &[],
    });
    outputs.map(|output| output.file_id).collect()
}

/// The files that hold the result of a finished job.
pub(super) fn result_files(graph: &ExecutionGraphBox) -> FileIds {
    let files = graph.stages().values().filter_map(|stage| match stage {
        ExecutionStage::Successful(stage) if stage.output_links.is_empty() => {
            Some(current_files(stage))
        }
        _ => None,
    });
    files.flatten().collect()
}

/// Starts a running stage again without its stale inputs. Returns whether it had any, in which case
/// its tasks so far must not run.
pub(super) fn drop_stale_inputs(
    graph: &mut ExecutionGraphBox,
    stage_id: usize,
) -> Result<bool, BallistaError> {
    let Some(ExecutionStage::Running(stage)) = graph.stages().get(&stage_id) else {
        return Ok(false);
    };
    let current = inputs_with_stale_files(graph, stage);
    if current.is_empty() {
        return Ok(false);
    }
    // Statistics may have replaced a reader, and would then have counted the stale rows.
    let readers = find_unresolved_shuffles(&rollback_resolved_shuffles(Arc::clone(&stage.plan))?)?;
    if !current.keys().all(|id| readers.iter().any(|reader| reader.stage_id == *id)) {
        return Ok(false);
    }
    // The graph lends out a stage only while it has tasks to assign.
    graph.rollback_running_stage(stage_id, HashSet::new())?;
    graph.resolve_stage(stage_id)?;
    let others = Vec::from_iter(graph.stages().keys().copied().filter(|id| *id != stage_id));
    let Some(stage) = graph.fetch_running_stage(&others) else { return Ok(true) };
    let mut locations = HashMap::new();
    for (id, input) in &mut stage.inputs {
        if let Some(files) = current.get(id) {
            for blocks in input.partition_locations.values_mut() {
                blocks.retain(|block| files.contains(&block.file_id));
            }
        }
        locations.insert(*id, input.partition_locations.clone());
    }
    let unresolved = rollback_resolved_shuffles(Arc::clone(&stage.plan))?;
    stage.plan = remove_unresolved_shuffles(unresolved, &locations)?;
    Ok(true)
}

/// For each input of a stage that has stale files, its current ones.
fn inputs_with_stale_files(
    graph: &ExecutionGraphBox,
    stage: &RunningStage,
) -> HashMap<usize, FileIds> {
    let mut found = HashMap::new();
    for (id, input) in &stage.inputs {
        if let Some(ExecutionStage::Successful(source)) = graph.stages().get(id)
            && source.stage_attempt_num > 0
        {
            let files = current_files(source);
            let mut blocks = input.partition_locations.values().flatten();
            if blocks.any(|block| !files.contains(&block.file_id)) {
                found.insert(*id, files);
            }
        }
    }
    found
}
