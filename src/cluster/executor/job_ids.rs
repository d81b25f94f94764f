//! Job ID validation against path traversal. Ballista uses the ID it receives as the name of the
//! shuffle directory without checking it, even if it is `/home`.

use std::sync::Arc;

use ballista_core::JobId;
use ballista_core::execution_plans::{RangeShuffleReaderExec, ShuffleReaderExec};
use ballista_core::serde::decode_protobuf;
use ballista_core::serde::scheduler::Action;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Result, plan_err};
use datafusion::physical_plan::ExecutionPlan;
use swath_common::traverse::Traverse;
use tonic::Status;

/// Rejects a task that would write or read shuffle files outside the executor's work directory.
pub(crate) fn check_task(job_id: &JobId, plan: &Arc<dyn ExecutionPlan>) -> Result<()> {
    plan.apply(|node| {
        let by_hash = node.downcast_ref::<ShuffleReaderExec>().map(|reader| &reader.partition);
        let by_range =
            node.downcast_ref::<RangeShuffleReaderExec>().map(|reader| &reader.partition);
        for location in by_hash.or(by_range).into_iter().flatten().flatten() {
            check_job_id(&location.partition_id.job_id)?;
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    check_job_id(job_id)
}

/// Rejects a shuffle fetch with an invalid job ID. Any other request is left to Ballista.
pub(crate) fn check_request(body: &[u8]) -> Result<(), Status> {
    let Ok(Action::FetchPartition { job_id, .. }) = decode_protobuf(body) else { return Ok(()) };
    check_job_id(&job_id).map_err(|error| Status::invalid_argument(error.message()))
}

fn check_job_id(job_id: &JobId) -> Result<()> {
    let is_allowed =
        |character: char| character.is_ascii_alphanumeric() || matches!(character, '-' | '_');
    if job_id.to_string().chars().all(is_allowed) {
        Ok(())
    } else {
        plan_err!("invalid job ID '{job_id}'")
    }
}

#[cfg(test)]
mod tests {
    use ballista_core::serde::protobuf::{self, FetchPartition, action::ActionType};
    use prost::Message;

    use super::*;

    #[test]
    fn paths_are_rejected_as_job_ids() {
        for (id, is_valid) in [("Ab3xK9z", true), ("/home", false), ("..", false), ("a/b", false)] {
            let fetch = FetchPartition { job_id: id.into(), ..Default::default() };
            let action = protobuf::Action {
                action_type: Some(ActionType::FetchPartition(fetch)),
                ..Default::default()
            };
            assert_eq!(check_request(&action.encode_to_vec()).is_ok(), is_valid, "{id}");
        }
    }
}
