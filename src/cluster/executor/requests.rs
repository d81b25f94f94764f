//! The Flight actions that clients send to an executor.

use std::path::Path;
use std::sync::Arc;

use swath_common::error::Error;
use swath_dataset::{REQUESTS_MAX, in_parallel};
use tokio::task::spawn_blocking;
use tonic::Status;

use super::state::ExecutorState;
use crate::codec::file_version::FileVersion;
use crate::network::flight_actions::{ActionRequest, ActionResponse, WriteAccess};

pub(super) async fn handle_action(
    executor: Arc<ExecutorState>,
    request: ActionRequest,
) -> Result<ActionResponse, Status> {
    let response = match request {
        ActionRequest::CheckFiles(files) => {
            spawn_blocking(move || ActionResponse::Missing(find_changed_files(&executor, &files)))
        }
        ActionRequest::CheckWrite { location, must_exist } => spawn_blocking(move || {
            ActionResponse::WriteAccess(check_write(&executor, &location, must_exist))
        }),
        ActionRequest::Activity(job) => {
            return Ok(ActionResponse::Activity(executor.activity(job.as_deref())));
        }
        ActionRequest::Describe => return Ok(ActionResponse::Process(executor.describe())),
        _ => return Err(Status::unimplemented("this request must be sent to the scheduler")),
    };
    response.await.map_err(|error| Status::internal(error.to_string()))
}

fn check_write(executor: &ExecutorState, location: &str, must_exist: bool) -> WriteAccess {
    let (name, path) = (&executor.name, Path::new(location));
    let reason = match &executor.writable {
        None => return WriteAccess::Disabled(format!("executor {name} has no --allow-write")),
        Some(storage) if storage.sandbox.check_target(path).is_err() => match must_exist {
            true => format!(
                "--allow-write of executor {name} does not include the parent of the target"
            ),
            false => format!("--allow-write of executor {name} does not include the target"),
        },
        Some(_) if must_exist && !path.is_dir() => {
            format!("executor {name} does not share the directory of the target")
        }
        Some(_) => return WriteAccess::Allowed,
    };
    WriteAccess::Refused(reason)
}

/// The error for the first file that differs from what the client saw, and the number of such
/// files.
fn find_changed_files(executor: &ExecutorState, files: &[FileVersion]) -> Option<(Error, u64)> {
    let are_remote = files.first().is_some_and(|file| file.is_object);
    let thread_count = if are_remote { REQUESTS_MAX } else { 1 };
    let checked = in_parallel(files.len(), thread_count, |idx| files[idx].resolve(executor).err());
    let mut errors = checked.into_iter().flatten().flatten();
    let first = errors.next()?;
    Some((first, 1 + errors.count() as u64))
}
