//! The one commit of a transaction, with the net effect of the commits of its statements.
//!
//! It can follow the same commits of other writers as each of those could.

use std::collections::{BTreeMap, HashSet};

use serde_json::{Map, Value, json};
use swath_common::commit_point::CommitPoint;
use swath_common::error::Result;
use swath_common::notes::Notes;

use super::DeltaTable;
use super::loads::is_load_or_batch;
use super::maintain::Change;
use crate::delta::paths::file_id;
use crate::delta::pending::PendingLog;

pub struct CombinedCommit {
    base: DeltaTable,
    /// The fields of `commitInfo` that describe the change.
    details: Map<String, Value>,
    actions: Vec<Value>,
    /// The names of the data files that the transaction has written and not removed again.
    new_files: Vec<String>,
    is_exclusive: bool,
    /// Whether it conflicts with any change of rows by another writer.
    searches_rows: bool,
}

impl CombinedCommit {
    /// `None` if the transaction has only read the table.
    ///
    /// # Errors
    /// When another writer has made a conflicting commit.
    pub fn prepare(log: &PendingLog) -> Result<Option<Self>> {
        let (base, commits) = (log.base.clone(), log.commits.lock().clone());
        let (mut infos, mut latest) = (Vec::new(), BTreeMap::new());
        for (text, _) in &commits.strings {
            for action in serde_json::Deserializer::from_slice(text).into_iter::<Value>() {
                let action = action.map_err(|error| base.invalid(error))?;
                match action.get("commitInfo") {
                    Some(info) => infos.push(info.clone()),
                    None => drop(latest.insert(subject_of(&action), action)),
                }
            }
        }
        if infos.is_empty() {
            return Ok(None);
        }
        let written = log.new_files.lock();
        let find_written = |file: &Value| written.get(file["path"].as_str()?);
        let actions: Vec<Value> = latest
            .into_values()
            .filter(|action| find_written(&action["remove"]).is_none())
            .collect();
        let new_files =
            actions.iter().filter_map(|it| Some(find_written(&it["add"])?.name.clone()));
        let (new_files, details) = (new_files.collect(), describe(&infos, &actions));
        let searches_rows = infos.iter().filter(|info| info["isBlindAppend"] != true).count()
            > commits.upsert_count;
        let is_exclusive = commits.is_exclusive;
        let commit =
            CombinedCommit { base, details, actions, new_files, is_exclusive, searches_rows };
        let mut latest = commit.base.clone();
        latest.refresh()?;
        commit.check_conflict(&latest).map(|()| Some(commit))
    }

    pub fn shown(&self) -> &str {
        self.base.shown()
    }

    pub fn new_files(&self) -> &[String] {
        &self.new_files
    }

    /// It cannot be canceled.
    pub fn commit(&self, notes: &Notes) -> Result<()> {
        self.base.commit_change(&CommitPoint::default(), notes, |latest, _| {
            self.check_conflict(latest)?;
            let (details, actions) = (self.details.clone(), self.actions.clone());
            Ok(Change { details, actions, ..Change::default() })
        })
    }

    fn check_conflict(&self, latest: &DeltaTable) -> Result<()> {
        self.base.check_conflict(latest, self.is_exclusive)?;
        let versions = self.base.version().zip(latest.version());
        let Some((read, newest)) = versions.filter(|(read, newest)| read < newest) else {
            return Ok(());
        };
        if self.searches_rows {
            latest.check_commits_after(Some(read))?;
        }
        let removed_file = |action: &Value| {
            Some(file_id(action["remove"]["path"].as_str()?, self.base.url()).into_owned())
        };
        let removed: HashSet<String> = self.actions.iter().filter_map(removed_file).collect();
        let has_txn = self.actions.iter().any(is_load_or_batch);
        latest.visit_commits(read + 1..=newest, |_, _, action| {
            if removed_file(action).is_some_and(|file| removed.contains(&file)) {
                return Err(latest.conflict("another writer changed a file that was read"));
            }
            match has_txn && is_load_or_batch(action) {
                true => Err(latest.conflict("another writer loaded files or committed a BATCH")),
                false => Ok(()),
            }
        })
    }
}

/// What an action is about. A later action with the same subject replaces it.
fn subject_of(action: &Value) -> (u8, String) {
    if let Some(file) = action.get("add").or_else(|| action.get("remove")) {
        let vector = &file["deletionVector"];
        return (3, format!("{} {} {}", file["path"], vector["pathOrInlineDv"], vector["offset"]));
    }
    match action.as_object().and_then(|fields| fields.iter().next()) {
        Some((kind, _)) if kind == "protocol" => (0, String::new()),
        Some((kind, _)) if kind == "metaData" => (1, String::new()),
        Some((kind, fields)) if kind == "txn" => (2, fields["appId"].to_string()),
        _ => (4, action.to_string()),
    }
}

/// The operation of the statement if there is one, or if all append.
fn describe(infos: &[Value], actions: &[Value]) -> Map<String, Value> {
    let is_blind_append = infos.iter().all(|info| info["isBlindAppend"] == true);
    let (operation, parameters) = match infos {
        [first, rest @ ..] if rest.is_empty() || is_blind_append => {
            (first["operation"].clone(), first["operationParameters"].clone())
        }
        _ => {
            let names = Value::from_iter(infos.iter().map(|info| info["operation"].clone()));
            ("TRANSACTION".into(), json!({"operations": names.to_string()}))
        }
    };
    let added = || actions.iter().filter_map(|action| action.get("add"));
    let count_rows = |file: &Value| {
        serde_json::from_str::<Value>(file["stats"].as_str()?).ok()?["numRecords"].as_u64()
    };
    let metrics = json!({
        "numFiles": added().count().to_string(),
        "numRemovedFiles": actions.iter().filter_map(|it| it.get("remove")).count().to_string(),
        "numOutputRows": added().filter_map(count_rows).sum::<u64>().to_string(),
        "numOutputBytes": added().filter_map(|it| it["size"].as_u64()).sum::<u64>().to_string(),
    });
    let fields = [
        ("operation", operation),
        ("operationParameters", parameters),
        ("operationMetrics", metrics),
        ("isBlindAppend", is_blind_append.into()),
    ];
    fields.into_iter().map(|(name, value)| (name.to_string(), value)).collect()
}
