//! Metadata cleanup, as the Delta protocol defines it: the log files that no retained version needs.
//!
//! Invariant: the log keeps a readable checkpoint from before the retention period, its commit and
//! all later files. That checkpoint has the batch IDs and the load record of the deleted commits.
//!
//! The log is kept for at least a day, and for the retention period of the VACUUM. The sidecar
//! files of other tools' checkpoints are not deleted.

use std::time::Duration;

use delta_kernel::FileMeta;
use serde_json::Value;
use swath_common::error::Result;
use swath_common::notes::{NoteKind, Notes};

use super::DAY_MS;
use super::inventory::StoredFile;
use crate::delta::commit_version;
use crate::delta::paths::has_needless_escape;
use crate::delta::write::actions::now_ms;
use crate::delta::write::{DeltaTable, LiveFile};
use crate::table_format::{ABANDONED_AGE, LEASE_PREFIX, TableFormat};

pub(super) const LOG_CLEANUP: &str = "delta.enableExpiredLogCleanup";

impl DeltaTable {
    /// The expired files of the log, oldest first. `retention` is that of the data files.
    pub(super) fn find_expired_log(
        &self,
        retention: Duration,
        live: &[LiveFile],
        notes: &Notes,
    ) -> Result<Vec<StoredFile>> {
        if !self.is_enabled(LOG_CLEANUP) {
            return Ok(Vec::new());
        }
        // Old commits decide whether such a file belongs to the table; see `paths`.
        if let Some(file) = live.iter().find(|file| has_needless_escape(&file.path)) {
            let message = format!(
                "kept the old log files, because tools disagree on the spelling of the path {}; rewrite the table with OVERWRITE",
                file.path
            );
            notes.add(NoteKind::Skipped, message);
            return Ok(Vec::new());
        }
        // A writer that is about to create a version must find it taken, so commits stay for a day.
        let retention_ms = i64::try_from(retention.max(self.log_retention()?).as_millis());
        let cutoff_ms = now_ms().saturating_sub(retention_ms.unwrap_or(i64::MAX).max(DAY_MS));
        let files = self.log.list_files(0)?;
        let Some(first_kept) = self.find_cutoff_checkpoint(&files, cutoff_ms)? else {
            return Ok(Vec::new());
        };
        let expired = files.iter().filter(|file| {
            split_name(file).is_some_and(|(version, kind)| match kind {
                "json" | "crc" => version < first_kept,
                _ if kind.starts_with("checkpoint.") => version < first_kept,
                _ => kind.ends_with(".compacted.json") && version <= first_kept,
            })
        });
        let expired = Vec::from_iter(expired.map(to_stored_file));
        if !expired.is_empty() {
            let snapshot =
                self.log.build_snapshot(Some(first_kept)).map_err(|error| self.log.error(error))?;
            // The kernel ignores a checkpoint that lacks a part.
            if snapshot.log_segment().checkpoint_version != Some(first_kept) {
                return Ok(Vec::new());
            }
            DeltaTable { snapshot: Some(snapshot), ..self.clone() }.files()?;
        }
        Ok(expired)
    }

    /// The leases that killed clients of a cluster have left.
    pub(super) fn find_abandoned_leases(&self) -> Result<Vec<StoredFile>> {
        let cutoff_ms = now_ms().saturating_sub(ABANDONED_AGE.as_millis() as i64);
        let mut files = self.log.list_files(self.snapshot.as_ref().map_or(0, |it| it.version()))?;
        files.retain(|it| file_name(it).starts_with(LEASE_PREFIX) && it.last_modified < cutoff_ms);
        Ok(files.iter().map(to_stored_file).collect())
    }

    /// The last checkpoint up to the version that was current at `cutoff_ms`.
    fn find_cutoff_checkpoint(&self, files: &[FileMeta], cutoff_ms: i64) -> Result<Option<u64>> {
        let commits =
            files.iter().filter_map(|it| Some((commit_version(file_name(it))?, it.last_modified)));
        let mut last =
            commits.take_while(|(_, time_ms)| *time_ms <= cutoff_ms).map(|it| it.0).max();
        if let Some(kept) = self.kept_version.as_ref().and_then(|it| it.snapshot.as_ref()) {
            last = last.min(kept.log_segment().checkpoint_version);
        }
        // Readers start at the checkpoint that the hint names, even if there are later ones.
        if let Some(hint) = files.iter().find(|file| file_name(file) == "_last_checkpoint") {
            let hint = self.log.engine.storage.read(&hint.location, None);
            let hint = serde_json::from_slice::<Value>(&hint.map_err(|it| self.log.error(it))?);
            last = last.min(hint.unwrap_or_default()["version"].as_u64());
        }
        let checkpoints =
            files.iter().filter_map(split_name).filter(|(_, kind)| kind.starts_with("checkpoint."));
        Ok(checkpoints.map(|(version, _)| version).filter(|version| Some(*version) <= last).max())
    }
}

fn to_stored_file(file: &FileMeta) -> StoredFile {
    StoredFile {
        name: format!("{}/{}", TableFormat::Delta.log_directory(), file_name(file)),
        size: file.size,
        modified_ms: file.last_modified,
    }
}

fn file_name(file: &FileMeta) -> &str {
    file.location.path().rsplit('/').next().unwrap_or_default()
}

/// The version with which the name of a file starts, and the rest.
fn split_name(file: &FileMeta) -> Option<(u64, &str)> {
    let (digits, kind) =
        file_name(file).split_once('.').filter(|(digits, _)| digits.len() == 20)?;
    Some((digits.parse().ok()?, kind))
}
