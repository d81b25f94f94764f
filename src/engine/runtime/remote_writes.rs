//! Whether the executors of a cluster may write to a location.

use std::path::Path;

use swath_cluster::{JobClient, WriteAccess};
use swath_common::error::{Error, Result};
use swath_common::notes::{NoteKind, NoteTag};
use swath_output::commit::StagingArea;
use swath_storage::object_store;

/// Whether the executors may create files in a location.
pub(crate) async fn check_access(client: &JobClient, location: &Path) -> Result<WriteAccess> {
    let location = match object_store::is_url(&location.to_string_lossy()) {
        true => location.to_path_buf(),
        false => std::path::absolute(location).map_err(|it| Error::cannot_write(location, &it))?,
    };
    client.cluster.check_write(&location.to_string_lossy(), false).await
}

/// Whether the executors see a staging area, and may create files in it.
pub(crate) async fn can_use_stage(client: &JobClient, stage: &StagingArea) -> Result<bool> {
    let Some(directory) = stage.address().directory() else { return Ok(true) };
    Ok(is_allowed(client, client.cluster.check_write(directory, true).await?))
}

/// Adds a note if executors that write elsewhere leave this write to the client.
pub(crate) fn is_allowed(client: &JobClient, access: WriteAccess) -> bool {
    if let WriteAccess::Refused(reason) = &access {
        let message = format!("the client writes instead of the executors: {reason}");
        client.notes.add_tagged(NoteKind::RanHere, NoteTag::Routine, message);
    }
    access == WriteAccess::Allowed
}
