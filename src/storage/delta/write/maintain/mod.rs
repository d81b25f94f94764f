//! Commits that write no data file: ALTER TABLE, RESTORE and VACUUM.
//!
//! Invariant: each is computed from, or checked against, the very version that it follows.

mod alter;
mod inventory;
mod last_uses;
mod log_cleanup;
mod restore;
mod retention;
mod vacuum;

use std::ops::{Bound, RangeBounds};

use delta_kernel::FileMeta;
use serde_json::{Map, Value, json};
use swath_common::commit_point::CommitPoint;
use swath_common::error::Result;
use swath_common::notes::{NoteKind, Notes};

pub use self::alter::{Alteration, DECLARATIONS};
use super::actions::now_ms;
use super::commit::{Race, back_off};
use super::{DeltaTable, Files, LiveFile};

const ATTEMPTS_MAX: u32 = 200;
const DAY_MS: i64 = 24 * 60 * 60 * 1000;

/// The contents of a commit.
#[derive(Default)]
pub(super) struct Change {
    pub(super) operation: &'static str,
    /// An object of strings.
    pub(super) parameters: Value,
    /// Fields of `commitInfo` that replace the usual ones.
    pub(super) details: Map<String, Value>,
    pub(super) actions: Vec<Value>,
}

impl DeltaTable {
    /// Commits what `prepare` makes of the latest version and its files. It is called again
    /// whenever another writer was faster.
    pub(super) fn commit_change(
        &self,
        commit_point: &CommitPoint,
        notes: &Notes,
        mut prepare: impl FnMut(&DeltaTable, &[LiveFile]) -> Result<Change>,
    ) -> Result<()> {
        let mut latest = self.clone();
        for attempt in 0..ATTEMPTS_MAX {
            commit_point.check()?;
            latest.refresh()?;
            let Files { live, mut superseded } = latest.files()?;
            let Change { operation, parameters, details, mut actions } = prepare(&latest, &live)?;
            latest.check_definition_change(&actions)?;
            // Other tools still read these files, and a checkpoint would keep them.
            superseded.retain(|file| {
                actions
                    .iter()
                    .all(|it| it["add"]["path"] != file.path && it["remove"]["path"] != file.path)
            });
            actions.extend(superseded.iter().map(|file| remove_action(file, false)));
            let mut info = json!({
                "timestamp": now_ms(),
                "operation": operation,
                "operationParameters": parameters,
                "readVersion": latest.version(),
                "isBlindAppend": false,
                "engineInfo": concat!("swath/", env!("CARGO_PKG_VERSION")),
                "txnId": uuid::Uuid::new_v4().to_string(),
            });
            details.into_iter().for_each(|(name, value)| info[name] = value);
            if let Some(timestamp) = latest.next_timestamp()? {
                info["inCommitTimestamp"] = timestamp.into();
            }
            actions.insert(0, json!({"commitInfo": info}));
            let text: String = actions.iter().map(|action| format!("{action}\n")).collect();
            let version = latest.next_version();
            let url = self.commit_url(version)?;
            match self.race(&url, text.into(), commit_point)? {
                Race::Won => {
                    self.set_exclusive();
                    if let Err(error) = latest.checkpoint_if_due(version) {
                        let message =
                            format!("the checkpoint was not written: {}", error.message());
                        notes.add(NoteKind::Skipped, message);
                    }
                    return Ok(());
                }
                Race::Unknown(cause) => return Err(self.unknown(version, &cause)),
                Race::Lost => commit_point.reopen(),
            }
            back_off(attempt);
        }
        Err(self.conflict(&format!("other writers took each of the next {ATTEMPTS_MAX} versions")))
    }

    fn next_version(&self) -> u64 {
        self.version().map_or(0, |version| version.saturating_add(1))
    }

    /// The contents of the `metaData` action.
    pub(super) fn metadata_json(&self) -> Result<Value> {
        let metadata = self.snapshot.as_ref().map(|one| one.table_configuration().metadata());
        serde_json::to_value(metadata).map_err(|error| self.invalid(error))
    }

    /// Calls `visit` with the version, the file time and each action of the commits in the log.
    pub(super) fn visit_commits(
        &self,
        versions: impl RangeBounds<u64>,
        visit: impl FnMut(u64, i64, &Value) -> Result<()>,
    ) -> Result<()> {
        let first = if let Bound::Included(first) = versions.start_bound() { *first } else { 0 };
        let mut commits = self.log.list_commits_from(first)?;
        commits.retain(|(version, _)| versions.contains(version));
        self.visit_listed(commits, visit)
    }

    /// The same for commits that are already listed.
    fn visit_listed(
        &self,
        commits: Vec<(u64, FileMeta)>,
        mut visit: impl FnMut(u64, i64, &Value) -> Result<()>,
    ) -> Result<()> {
        let (versions, files): (Vec<u64>, Vec<FileMeta>) = commits.into_iter().unzip();
        for (idx, read) in self.log.engine.read_each(&files).enumerate() {
            let (_, bytes) = read.map_err(|error| self.log.error(error))?;
            for action in serde_json::Deserializer::from_slice(&bytes).into_iter::<Value>() {
                let action = action.map_err(|error| self.invalid(error))?;
                visit(versions[idx], files[idx].last_modified, &action)?;
            }
        }
        Ok(())
    }
}

/// The fields that `add` and `remove` actions share.
fn file_fields(file: &LiveFile, changes_data: bool) -> Value {
    let mut fields = json!({
        "path": file.path,
        "partitionValues": file.partition_values,
        "size": file.size,
        "dataChange": changes_data,
    });
    if let Some(vector) = &file.deletion_vector {
        fields["deletionVector"] = json!(vector);
    }
    fields
}

fn remove_action(file: &LiveFile, changes_data: bool) -> Value {
    let mut remove = file_fields(file, changes_data);
    remove["deletionTimestamp"] = now_ms().into();
    remove["extendedFileMetadata"] = true.into();
    json!({"remove": remove})
}
