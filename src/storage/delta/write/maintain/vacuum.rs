//! VACUUM: deletes the files that no retained version uses.
//!
//! A file that the log has removed can come back only through RESTORE. So VACUUM first commits the
//! oldest version that stays complete, and RESTORE respects that. A file that the log does not know
//! may belong to a running writer of any tool, and stays for a week whatever the retention is.

use std::collections::{HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use datafusion::arrow::json::ArrayWriter;
use delta_kernel::KernelResult;
use delta_kernel::actions::deletion_vector::DeletionVectorDescriptor;
use delta_kernel::engine::arrow_data::EngineDataArrowExt;
use delta_kernel::schema::{DataType, StructField, StructType, ToSchema};
use serde_json::{Value, json};
use swath_common::commit_point::CommitPoint;
use swath_common::error::Result;
use swath_common::notes::{NoteKind, Notes};
use swath_common::units::format_counted;

use super::inventory::{Inventory, identify};
use super::{Change, DAY_MS, file_fields};
use crate::delta::write::actions::now_ms;
use crate::delta::write::{DeltaTable, Operation};

/// The parameter of a commit that says from which version on no file is deleted.
pub(super) const OLDEST_VERSION: &str = "oldestCompleteVersion";
const WEEK_MS: i64 = 7 * DAY_MS;
/// How many files are deleted between two checks of the log.
const BATCH_FILES: usize = 1000;

/// When a file was last in use.
#[derive(Default)]
struct LastUse {
    /// `i64::MAX` if it still is.
    time_ms: i64,
    /// The version that removed it; 0 if no version in the log reads it.
    removed_in: u64,
}

impl DeltaTable {
    /// Returns the names and sizes of the files that were deleted, or would be.
    pub fn vacuum(
        &self,
        retention: Duration,
        is_dry_run: bool,
        commit_point: &CommitPoint,
        notes: &Notes,
    ) -> Result<Vec<(String, u64)>> {
        self.check_writable(&Operation::Optimize(Vec::new()))?;
        let uses = self.find_last_uses(notes)?;
        let mut expired = self.take_inventory()?;
        keep_expired(&mut expired, &uses, retention, notes);
        if let Some(kept) = &self.kept_version {
            for file in kept.files()?.live {
                for url in self.referenced_files(&file_fields(&file, false))? {
                    expired.remove(&identify(&url)?);
                }
            }
        }
        if is_dry_run || expired.is_empty() {
            return Ok(expired.into_values().map(|file| (file.name, file.size)).collect());
        }
        let mut unread = self.next_version();
        self.commit_change(commit_point, notes, |latest, _| {
            latest.check_writable(&Operation::Optimize(Vec::new()))?;
            self.spare_added(&mut unread, &mut expired)?;
            let oldest = expired.keys().filter_map(|id| Some(uses.get(id)?.removed_in)).max();
            let parameters = json!({
                "retentionMillis": retention.as_millis().to_string(),
                OLDEST_VERSION: oldest.unwrap_or(0).to_string(),
            });
            Ok(Change { operation: "VACUUM", parameters, ..Change::default() })
        })?;
        // Deleting can take long, and stopping it does no harm.
        commit_point.reopen();
        let mut deleted = Vec::new();
        while !expired.is_empty() {
            commit_point.check()?;
            // The RESTORE of another tool does not look for our commit.
            self.spare_added(&mut unread, &mut expired)?;
            let files = std::iter::from_fn(|| Some(expired.pop_first()?.1));
            let files: Vec<_> = files.take(BATCH_FILES).collect();
            self.delete_stored(&files)?;
            deleted.extend(files.into_iter().map(|file| (file.name, file.size)));
        }
        commit_point.pass().map(|()| deleted)
    }

    /// Takes the files that were added since the version `unread` out of `expired`.
    fn spare_added(&self, unread: &mut u64, expired: &mut Inventory) -> Result<()> {
        self.visit_commits(*unread.., |version, _, action| {
            *unread = version.saturating_add(1);
            for url in self.referenced_files(&action["add"])? {
                expired.remove(&identify(&url)?);
            }
            Ok(())
        })
    }

    fn find_last_uses(&self, notes: &Notes) -> Result<HashMap<PathBuf, LastUse>> {
        let mut uses: HashMap<PathBuf, LastUse> = HashMap::new();
        let mut record = |fields: &Value, time_ms: i64, version: u64| -> Result<()> {
            let time_ms = time_ms.max(fields["deletionTimestamp"].as_i64().unwrap_or(0));
            for url in self.referenced_files(fields)? {
                let last = uses.entry(identify(&url)?).or_default();
                last.time_ms = last.time_ms.max(time_ms);
                last.removed_in = last.removed_in.max(version);
            }
            Ok(())
        };
        // A checkpoint drops old removals, and old commits are cleaned up, so both are needed.
        for action in self.read_tombstones().map_err(|error| self.log.error(error))? {
            record(&action["remove"], 0, 0)?;
        }
        self.visit_commits(..self.next_version(), |version, time_ms, action| {
            record(&action["remove"], time_ms, version)?;
            record(&action["cdc"], time_ms, 0)
        })?;
        let live = self.files()?.live;
        live.iter().try_for_each(|file| record(&file_fields(file, false), i64::MAX, 0))?;
        let marked_count = live.iter().filter(|file| file.deletion_vector.is_some()).count();
        if marked_count > 0 {
            let files = format_counted(marked_count as u64, "data file");
            let message = format!(
                "deleted rows remain in {files}, hidden by deletion vectors; to erase them, run OPTIMIZE before VACUUM"
            );
            notes.add(NoteKind::Skipped, message);
        }
        Ok(uses)
    }

    /// The `remove` actions of the checkpoint.
    fn read_tombstones(&self) -> KernelResult<Vec<Value>> {
        let Some(snapshot) = &self.snapshot else { return Ok(Vec::new()) };
        let remove = DataType::try_struct_type([
            StructField::nullable("path", DataType::STRING),
            StructField::nullable("deletionTimestamp", DataType::LONG),
            StructField::nullable("deletionVector", DeletionVectorDescriptor::to_schema()),
        ])?;
        let schema = Arc::new(StructType::try_new([StructField::nullable("remove", remove)])?);
        let mut json = ArrayWriter::new(Vec::new());
        for batch in snapshot.log_segment().read_actions(self.log.engine(), schema)? {
            let batch = batch?;
            if !batch.is_log_batch {
                json.write(&batch.actions.try_into_record_batch()?)?;
            }
        }
        json.finish()?;
        Ok(serde_json::from_slice(&json.into_inner())?)
    }
}

/// Reduces `files` to those that may be deleted.
fn keep_expired(
    files: &mut Inventory,
    uses: &HashMap<PathBuf, LastUse>,
    retention: Duration,
    notes: &Notes,
) {
    let cutoff_ms = match i64::try_from(retention.as_millis()).unwrap_or(i64::MAX) {
        // Even if the clock of the store or of another writer is ahead.
        0 => i64::MAX,
        retention_ms => now_ms().saturating_sub(retention_ms),
    };
    let untracked_cutoff_ms = cutoff_ms.min(now_ms() - WEEK_MS);
    // A needed file that is not listed may be here under another path, as after a move of the
    // table.
    let name = |id: &Path| id.file_name().map(|name| name.to_ascii_lowercase());
    let needed = uses.iter().filter(|(_, last)| last.time_ms >= cutoff_ms);
    let unlisted: HashSet<_> =
        needed.filter(|(id, _)| !files.contains_key(*id)).map(|(id, _)| name(id)).collect();
    let (mut young, mut unknown) = (Vec::new(), Vec::new());
    files.retain(|id, file| {
        let kept = match uses.get(id) {
            Some(last) if last.time_ms >= cutoff_ms => return false,
            _ if unlisted.contains(&name(id)) => &mut unknown,
            None if !file.looks_like_data() => &mut unknown,
            None if file.modified_ms >= untracked_cutoff_ms => &mut young,
            _ => return true,
        };
        kept.push(file.name.clone());
        false
    });
    for (names, reason) in [
        (young, "that a running writer may still commit"),
        (unknown, "that VACUUM cannot identify as unused data of the table"),
    ] {
        if let Some(first) = names.first() {
            let files = format_counted(names.len() as u64, "file");
            notes.add(NoteKind::Skipped, format!("kept {files} {reason}, such as {first}"));
        }
    }
}
