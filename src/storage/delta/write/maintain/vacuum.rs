//! VACUUM: deletes the files that no retained version uses.
//!
//! A file that the log has removed can come back only through RESTORE. So VACUUM first commits the
//! oldest version that stays complete, and RESTORE respects that. A file that the log does not know
//! may belong to a running writer of any tool, and stays for a week whatever the retention is.

use std::collections::HashSet;
use std::path::Path;
use std::time::Duration;

use serde_json::json;
use swath_common::commit_point::CommitPoint;
use swath_common::error::Result;
use swath_common::notes::{NoteKind, Notes};
use swath_common::units::format_counted;

use super::inventory::{Inventory, identify};
use super::last_uses::LastUses;
use super::{Change, DAY_MS, file_fields};
use crate::delta::paths::is_plain;
use crate::delta::write::actions::now_ms;
use crate::delta::write::{DeltaTable, LiveFile, Operation};

/// The parameter of a commit that says from which version on no file is deleted.
pub(super) const OLDEST_VERSION: &str = "oldestCompleteVersion";
const WEEK_MS: i64 = 7 * DAY_MS;
/// How many files are deleted between two checks of the log.
const BATCH_FILES: usize = 1000;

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
        let cutoff_ms = match i64::try_from(retention.as_millis()).unwrap_or(i64::MAX) {
            // Even if the clock of the store or of another writer is ahead.
            0 => i64::MAX,
            retention_ms => now_ms().saturating_sub(retention_ms),
        };
        let live = self.files()?.live;
        report_deletion_vectors(&live, notes);
        // Most files are listed under their path in the log, and need no closer inspection.
        let is_simple = |file: &LiveFile| is_plain(&file.path) && file.deletion_vector.is_none();
        let mut unseen: HashSet<&str> =
            live.iter().filter(|file| is_simple(file)).map(|file| file.path.as_str()).collect();
        let mut expired = self.take_inventory(&mut |name| !unseen.remove(name))?;
        let others = Vec::from_iter(
            live.iter().filter(|file| !is_simple(file) || unseen.contains(file.path.as_str())),
        );
        let uses = self.find_last_uses(&others, &expired, cutoff_ms)?;
        keep_expired(&mut expired, &uses, cutoff_ms, notes);
        if let Some(kept) = &self.kept_version {
            for file in kept.files()?.live {
                for url in self.referenced_files(&file_fields(&file, false))? {
                    expired.remove(&identify(&url)?);
                }
            }
        }
        let mut old_log = self.find_expired_log(retention, &live, notes)?;
        old_log.extend(self.find_abandoned_leases()?);
        let mut deleted: Vec<(String, u64)> = match is_dry_run || expired.is_empty() {
            true => expired.into_values().map(|file| (file.name, file.size)).collect(),
            false => self.delete_expired(expired, &uses, retention, commit_point, notes)?,
        };
        // The log comes last, because it identifies the data files if VACUUM has to be repeated.
        for files in old_log.chunks(BATCH_FILES).filter(|_| !is_dry_run) {
            commit_point.check()?;
            self.delete_stored(files)?;
        }
        deleted.extend(old_log.into_iter().map(|file| (file.name, file.size)));
        if !is_dry_run && !deleted.is_empty() {
            commit_point.pass()?;
        }
        Ok(deleted)
    }

    /// Commits the oldest version that stays complete, and then deletes the files.
    fn delete_expired(
        &self,
        mut expired: Inventory,
        uses: &LastUses,
        retention: Duration,
        commit_point: &CommitPoint,
        notes: &Notes,
    ) -> Result<Vec<(String, u64)>> {
        let mut unread = self.next_version();
        self.commit_change(commit_point, notes, |latest, _| {
            latest.check_writable(&Operation::Optimize(Vec::new()))?;
            self.spare_added(&mut unread, &mut expired)?;
            let oldest = expired.keys().filter_map(|id| uses.get(id)?.removed_in).max();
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
        Ok(deleted)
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
}

fn report_deletion_vectors(live: &[LiveFile], notes: &Notes) {
    let marked_count = live.iter().filter(|file| file.deletion_vector.is_some()).count();
    if marked_count > 0 {
        let files = format_counted(marked_count as u64, "data file");
        let message = format!(
            "deleted rows remain in {files}, hidden by deletion vectors; to erase them, run OPTIMIZE before VACUUM"
        );
        notes.add(NoteKind::Skipped, message);
    }
}

/// Reduces `files` to those that may be deleted.
fn keep_expired(files: &mut Inventory, uses: &LastUses, cutoff_ms: i64, notes: &Notes) {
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
