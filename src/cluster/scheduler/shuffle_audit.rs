//! Shuffle consistency check: verifies that a finished job read every shuffle output exactly once.
//!
//! Before the result is fetched, the inputs of each stage must equal the outputs of the successful
//! tasks. If [`super::stale_outputs`] could not ensure that, the statement runs again.

use std::collections::BTreeSet;

use ballista_core::serde::protobuf::task_status::Status;
use ballista_scheduler::state::execution_graph::ExecutionGraphBox;
use ballista_scheduler::state::execution_stage::{ExecutionStage, SuccessfulStage};

use super::stale_outputs::current_files;

/// One output of a task: its partition ID, task ID and file ID.
type TaskOutput = (usize, usize, Option<u64>);

/// Describes the first inconsistency in the execution graph of a job, if there is one.
pub(super) fn find_inconsistency(graph: &ExecutionGraphBox) -> Option<String> {
    let stages: Option<Vec<&SuccessfulStage>> = graph
        .stages()
        .values()
        .map(|stage| match stage {
            ExecutionStage::Successful(stage) => Some(stage),
            _ => None,
        })
        .collect();
    let Some(stages) = stages else { return Some("a stage has not finished".into()) };
    for stage in &stages {
        let id = stage.stage_id;
        let expected = match task_outputs(stage) {
            Ok(outputs) => outputs,
            Err(fault) => return Some(format!("stage {id}: {fault}")),
        };
        let read_by_client = stage.output_links.is_empty().then(|| {
            let files = current_files(stage);
            let mut locations = graph.output_locations();
            locations.retain(|location| files.contains(&location.file_id));
            locations
        });
        let read_by_stages = stages.iter().filter_map(|reader| {
            let input = reader.inputs.get(&id)?;
            Some(input.partition_locations.values().flatten().cloned().collect::<Vec<_>>())
        });
        for inputs in read_by_stages.chain(read_by_client) {
            let count = inputs.len();
            let inputs: BTreeSet<TaskOutput> = inputs
                .into_iter()
                .map(|location| {
                    let partition = location.partition_id.partition_id;
                    (partition, location.map_partition_id, location.file_id)
                })
                .collect();
            if inputs.len() != count {
                return Some(format!("the output of stage {id} was read twice"));
            }
            if inputs != expected {
                return Some(format!(
                    "the output of stage {id} differs from what was read from it"
                ));
            }
        }
    }
    None
}

/// The outputs of a stage's successful tasks. Exactly one of them must cover each input partition.
fn task_outputs(stage: &SuccessfulStage) -> Result<BTreeSet<TaskOutput>, &'static str> {
    let mut partitions = BTreeSet::new();
    let mut outputs = BTreeSet::new();
    for task in &stage.task_infos {
        let Status::Successful(done) = &task.task_status else { continue };
        for partition in &task.global_input_partition_ids {
            if !partitions.insert(*partition) {
                return Err("two successful tasks cover the same partition");
            }
        }
        for written in &done.partitions {
            outputs.insert((written.partition_id as usize, task.task_id, written.file_id));
        }
    }
    if partitions.len() != stage.partitions {
        return Err("a partition is missing");
    }
    Ok(outputs)
}
