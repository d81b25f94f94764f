//! The history of a Delta Lake table: one entry for each commit that the log still has.

use delta_kernel::FileMeta;
use delta_kernel::KernelError;
use serde::Deserialize;
use serde_json::Value;
use swath_common::error::Result;

use super::DeltaLog;

/// One commit. Writers are free to omit everything but the version and the time.
#[derive(Debug)]
pub struct Commit {
    pub version: u64,
    /// The time that time travel uses, in milliseconds since 1970.
    pub timestamp_ms: i64,
    pub operation: Option<String>,
    /// A JSON object.
    pub parameters: Option<String>,
    /// The program that wrote it.
    pub engine: Option<String>,
    pub files_added: u64,
    pub files_removed: u64,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Action {
    commit_info: Option<Value>,
    add: Option<serde::de::IgnoredAny>,
    remove: Option<serde::de::IgnoredAny>,
}

impl DeltaLog {
    /// The commits, newest first.
    pub fn history(&self) -> Result<Vec<Commit>> {
        let (versions, files): (Vec<u64>, Vec<FileMeta>) = self.list_commits()?.into_iter().unzip();
        let mut commits: Vec<Commit> = Vec::with_capacity(files.len());
        for ((version, file), read) in
            versions.iter().zip(&files).zip(self.engine.read_each(&files))
        {
            let (_, bytes) = read.map_err(|error| self.error(error))?;
            let (mut info, mut files_added, mut files_removed) = (Value::Null, 0, 0);
            for action in serde_json::Deserializer::from_slice(&bytes).into_iter::<Action>() {
                let action = action.map_err(|error| self.error(KernelError::from(error)))?;
                info = action.commit_info.unwrap_or(info);
                files_added += u64::from(action.add.is_some());
                files_removed += u64::from(action.remove.is_some());
            }
            // As in time travel, file times are adjusted so that they increase with the version.
            let earliest =
                commits.last().map_or(i64::MIN, |last| last.timestamp_ms.saturating_add(1));
            let string = |key: &str| info[key].as_str().map(str::to_string);
            let parameters = &info["operationParameters"];
            commits.push(Commit {
                version: *version,
                timestamp_ms: info["inCommitTimestamp"]
                    .as_i64()
                    .unwrap_or(file.last_modified.max(earliest)),
                operation: string("operation"),
                parameters: parameters.is_object().then(|| parameters.to_string()),
                engine: string("engineInfo"),
                files_added,
                files_removed,
            });
        }
        commits.reverse();
        Ok(commits)
    }
}
