//! Checkpoints, which save readers the replay of all earlier commits.

use std::collections::BTreeSet;
use std::sync::Arc;

use delta_kernel::table_configuration::TableConfiguration;
use delta_kernel::{KernelResult, Snapshot, SnapshotRef};
use serde_json::json;
use swath_common::error::Result;

use super::DeltaTable;
use super::features::{all_features, names};
use crate::delta::cause;

const CHECKPOINT_INTERVAL_DEFAULT: u64 = 10;
/// The features that restrict new rows, and add nothing to a checkpoint.
const ROW_RULES: [&str; 4] =
    ["checkConstraints", "generatedColumns", "identityColumns", "invariants"];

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
        let committed = committed.build(engine).map_err(|error| self.log.error(error))?;
        let writable = without_row_rules(&committed).map_err(|error| self.log.error(error))?;
        let written = writable.checkpoint(engine, None);
        written.map(drop).map_err(|error| self.log.error(error))
    }
}

/// The kernel refuses a checkpoint of a table with rules that it cannot enforce on rows, so it gets
/// a snapshot without them. The protocol and the metadata in the checkpoint come from the log.
fn without_row_rules(snapshot: &Snapshot) -> KernelResult<SnapshotRef> {
    let table = snapshot.table_configuration();
    let stored = serde_json::to_value(table.protocol())?;
    let mut writers = all_features(&stored);
    writers.retain(|name| !ROW_RULES.contains(name));
    let mut readers: BTreeSet<&str> = names(&stored["readerFeatures"]).collect();
    readers.extend(writers.get("columnMapping").copied());
    let protocol = json!({
        "minReaderVersion": 3,
        "minWriterVersion": 7,
        "readerFeatures": readers,
        "writerFeatures": writers,
    });
    let mut metadata = serde_json::to_value(table.metadata())?;
    if let Some(properties) = metadata["configuration"].as_object_mut() {
        properties.retain(|key, _| !key.to_lowercase().starts_with("delta.constraints."));
    }
    let table = TableConfiguration::try_new(
        serde_json::from_value(metadata)?,
        serde_json::from_value(protocol)?,
        table.table_root().clone(),
        snapshot.version(),
    )
    .map_err(cause)?;
    Ok(Arc::new(Snapshot::new(snapshot.log_segment().clone(), table).map_err(cause)?))
}

#[cfg(test)]
mod tests {
    use delta_kernel::table_features::Operation;

    use super::*;

    /// Once this fails, the kernel may no longer need [`without_row_rules`].
    #[test]
    fn the_kernel_refuses_to_write_with_check_constraints() -> Result<(), Box<dyn std::error::Error>>
    {
        let column = json!({"name": "n", "type": "long", "nullable": true, "metadata": {}});
        let metadata = serde_json::from_value(json!({
            "id": "id", "format": {"provider": "parquet", "options": {}},
            "schemaString": json!({"type": "struct", "fields": [column]}).to_string(),
            "partitionColumns": [], "configuration": {},
        }))?;
        let protocol =
            serde_json::from_value(json!({"minReaderVersion": 1, "minWriterVersion": 3}))?;
        let table =
            TableConfiguration::try_new(metadata, protocol, url::Url::parse("file:///t/")?, 0)?;
        assert!(table.ensure_operation_supported(Operation::Write).is_err());
        Ok(())
    }
}
