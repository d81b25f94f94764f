//! Checkpoints, which save readers the replay of all earlier commits.

use std::sync::Arc;

use delta_kernel::Snapshot;
use swath_common::error::Result;

use super::DeltaTable;

const CHECKPOINT_INTERVAL_DEFAULT: u64 = 10;

impl DeltaTable {
    pub(super) fn is_checkpoint_due(&self, version: u64) -> bool {
        let interval = self.property("delta.checkpointInterval").and_then(|text| text.parse().ok());
        self.log.pending().is_none()
            && version.is_multiple_of(interval.unwrap_or(CHECKPOINT_INTERVAL_DEFAULT))
    }

    /// Writes a checkpoint of the version that follows this one, if the table asks for it.
    pub(super) fn checkpoint_if_due(&self, version: u64) -> Result<()> {
        let is_due = self.is_checkpoint_due(version);
        let Some(previous) = self.snapshot.as_ref().filter(|_| is_due) else { return Ok(()) };
        self.check_checkpoint_retention()?;
        let engine = self.log.engine();
        let committed = Snapshot::builder_from(Arc::clone(previous)).at_version(version);
        let written = committed.build(engine).and_then(|one| one.checkpoint(engine, None));
        written.map(drop).map_err(|error| self.log.error(error))
    }
}
