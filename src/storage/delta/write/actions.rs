//! The contents of a commit: one JSON action per line, as the Delta protocol defines them.

use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};

use super::{Layout, LiveFile, PartitionValues};
use crate::delta::paths;

/// Which files a commit removes.
#[derive(Debug, Clone, PartialEq)]
pub enum Operation {
    /// None.
    Append,
    /// All that the table has at the time of the commit.
    Overwrite,
    /// Those in the partitions of the new files.
    ReplacePartitions,
    /// These, whose rows the new files contain. They must still be in the table, unchanged.
    Optimize(Vec<LiveFile>),
    /// These, whose rows a statement such as `MERGE` has changed. The same condition applies.
    Change(&'static str, Vec<LiveFile>),
}

impl Operation {
    pub(super) fn changes_data(&self) -> bool {
        !matches!(self, Operation::Optimize(_))
    }
}

/// A data file that is complete and durable.
#[derive(Debug)]
pub struct NewFile {
    /// Relative to the table.
    pub path: String,
    pub size: u64,
    pub row_count: u64,
    pub partition_values: PartitionValues,
    /// As JSON.
    pub statistics: String,
}

/// A change to a table.
#[derive(Debug)]
pub struct Transaction {
    pub operation: Operation,
    pub layout: Layout,
    pub files: Vec<NewFile>,
    /// The name that makes the change idempotent.
    pub batch: Option<String>,
    /// Whether the new rows were computed from the table, so that any other commit is a conflict.
    pub reads_table: bool,
}

impl Transaction {
    /// The commit that follows `read_version`. Its random ID makes it differ from any other.
    /// The rows of `superseded` have already left the table, so removing those changes no data.
    pub(super) fn serialize(
        &self,
        removed: &[LiveFile],
        superseded: &[LiveFile],
        read_version: Option<u64>,
        in_commit_timestamp: Option<i64>,
    ) -> String {
        let (now, changes_data) = (now_ms(), self.operation.changes_data());
        let mut info = self.describe(removed, now);
        if !superseded.is_empty() {
            info["isBlindAppend"] = false.into();
        }
        if let Some(version) = read_version {
            info["readVersion"] = version.into();
        }
        if let Some(timestamp) = in_commit_timestamp {
            info["inCommitTimestamp"] = timestamp.into();
        }
        let batch = self.batch.iter().map(
            |batch| json!({"txn": {"appId": app_id(batch), "version": 0, "lastUpdated": now}}),
        );
        let removed = removed.iter().map(|file| (file, changes_data));
        let removed = removed.chain(superseded.iter().map(|file| (file, false)));
        let removes = removed.map(|(file, changes_data)| {
            let mut remove = json!({
                "path": file.path,
                "deletionTimestamp": now,
                "dataChange": changes_data,
                "extendedFileMetadata": true,
                "partitionValues": file.partition_values,
                "size": file.size,
            });
            if let Some(vector) = &file.deletion_vector {
                remove["deletionVector"] = json!(vector);
            }
            json!({"remove": remove})
        });
        let adds = self.files.iter().map(|file| {
            json!({"add": {
                "path": paths::encode(&file.path),
                "partitionValues": file.partition_values,
                "size": file.size,
                "modificationTime": now,
                "dataChange": changes_data,
                "stats": file.statistics,
            }})
        });
        // With in-commit timestamps, `commitInfo` must be the first action.
        let first = [json!({"commitInfo": info})].into_iter().chain(self.layout.actions.clone());
        first.chain(batch).chain(removes).chain(adds).map(|action| format!("{action}\n")).collect()
    }

    fn describe(&self, removed: &[LiveFile], now: i64) -> Value {
        let keys = self.layout.keys.iter().map(|key| self.layout.logical.field(*key).name());
        let keys = json!(keys.collect::<Vec<_>>()).to_string();
        let (operation, parameters) = match self.operation {
            Operation::Append => ("WRITE", json!({"mode": "Append", "partitionBy": keys})),
            Operation::Overwrite | Operation::ReplacePartitions => {
                ("WRITE", json!({"mode": "Overwrite", "partitionBy": keys}))
            }
            Operation::Optimize(_) => ("OPTIMIZE", json!({})),
            Operation::Change(name, _) => (name, json!({})),
        };
        let sum = |number: fn(&NewFile) -> u64| self.files.iter().map(number).sum::<u64>();
        json!({
            "timestamp": now,
            "operation": operation,
            "operationParameters": parameters,
            "operationMetrics": {
                "numFiles": self.files.len().to_string(),
                "numRemovedFiles": removed.len().to_string(),
                "numOutputRows": sum(|file| file.row_count).to_string(),
                "numOutputBytes": sum(|file| file.size).to_string(),
            },
            "isBlindAppend": self.operation == Operation::Append && !self.reads_table,
            "engineInfo": concat!("swath/", env!("CARGO_PKG_VERSION")),
            "txnId": uuid::Uuid::new_v4().to_string(),
        })
    }
}

/// The application ID under which the log records a batch.
pub(super) fn app_id(batch: &str) -> String {
    format!("swath-batch:{batch}")
}

pub(in crate::delta) fn now_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}
