//! Conflict detection for statements that change rows, at Delta's level WriteSerializable.
//!
//! A blind append has read nothing, so it can be ordered after the statement although it was
//! committed first. Any other change of the data may contradict what the statement has read.

use serde::Deserialize;
use serde_json::Value;
use swath_common::error::Result;

use super::DeltaTable;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Action {
    commit_info: Option<Value>,
    add: Option<FileAction>,
    remove: Option<FileAction>,
    txn: Option<Value>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct FileAction {
    data_change: Option<bool>,
}

impl DeltaTable {
    /// Bases a write on the version that a statement has read.
    pub fn rewind_to(&mut self, version: u64) -> Result<()> {
        if self.version() != Some(version) {
            self.snapshot = Some(self.log.snapshot(Some(version))?);
        }
        Ok(())
    }

    /// Fails if the table has a change data feed. Readers derive that from the data files only
    /// where a commit adds new rows or removes whole files.
    pub fn check_no_change_feed(&self) -> Result<()> {
        match self.is_enabled("delta.enableChangeDataFeed") {
            true => {
                Err(self.unsupported("this change needs change files (feature `changeDataFeed`)"))
            }
            false => Ok(()),
        }
    }

    /// Fails if a commit after the version `checked`, up to this one, conflicts with a row change.
    pub(super) fn check_commits_after(&self, checked: Option<u64>) -> Result<()> {
        match self.all_commits_after(checked, is_compatible)? {
            true => Ok(()),
            false => Err(self.conflict("another writer changed it after the statement read it")),
        }
    }

    /// Whether this version follows `read` through commits such as OPTIMIZE and VACUUM alone.
    pub(crate) fn is_maintained_version_of(&self, read: &DeltaTable) -> Result<bool> {
        Ok(read.version() < self.version()
            && read.check_conflict(self, false).is_ok()
            && self.is_only_maintained_after(read.version())?)
    }

    pub(super) fn is_only_maintained_after(&self, version: Option<u64>) -> Result<bool> {
        self.all_commits_after(version, is_maintenance)
    }

    /// Whether each commit after the version `checked`, up to this one, exists and passes a test.
    fn all_commits_after(
        &self,
        checked: Option<u64>,
        test: fn(&[u8]) -> Option<bool>,
    ) -> Result<bool> {
        let Some((checked, latest)) = checked.zip(self.version()) else { return Ok(true) };
        for version in checked..latest {
            let commit = self.read_commit(&self.commit_url(version + 1)?);
            let commit = commit.map_err(|error| self.log.error(error))?;
            if commit.and_then(|bytes| test(&bytes)) != Some(true) {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

fn changes_data(action: Option<FileAction>) -> bool {
    action.is_some_and(|it| it.data_change != Some(false))
}

/// Whether a commit changes no data and records no load or batch; `None` if it cannot be parsed.
fn is_maintenance(commit: &[u8]) -> Option<bool> {
    for action in serde_json::Deserializer::from_slice(commit).into_iter::<Action>() {
        let action = action.ok()?;
        if changes_data(action.add) || changes_data(action.remove) || action.txn.is_some() {
            return Some(false);
        }
    }
    Some(true)
}

/// Whether a commit is a blind append or changes no data; `None` if it cannot be parsed.
fn is_compatible(commit: &[u8]) -> Option<bool> {
    let (mut info, mut adds, mut removes) = (Value::Null, false, false);
    for action in serde_json::Deserializer::from_slice(commit).into_iter::<Action>() {
        let action = action.ok()?;
        info = action.commit_info.unwrap_or(info);
        adds |= changes_data(action.add);
        removes |= changes_data(action.remove);
    }
    // Not all writers record `isBlindAppend`.
    let is_append = info["operation"] == "WRITE" && info["operationParameters"]["mode"] == "Append";
    Some(!removes && (!adds || info["isBlindAppend"].as_bool().unwrap_or(is_append)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_blind_appends_may_change_data() {
        let append = r#""operation":"WRITE","operationParameters":{"mode":"Append"}"#;
        for (info, action, changes_data, expected) in [
            (r#""isBlindAppend":true"#, "add", true, true),
            (r#""isBlindAppend":false"#, "add", true, false),
            (r#""operation":"MERGE""#, "add", true, false),
            (append, "add", true, true),
            (append, "remove", true, false),
            ("", "remove", false, true),
        ] {
            let commit = format!(
                r#"{{"commitInfo":{{{info}}}}} {{"{action}":{{"dataChange":{changes_data}}}}}"#
            );
            assert_eq!(is_compatible(commit.as_bytes()), Some(expected), "{commit}");
        }
    }
}
