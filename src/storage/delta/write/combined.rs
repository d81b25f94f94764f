//! The one commit of a transaction, with the net effect of the commits of its statements.
//!
//! It can follow the same commits of other writers as each of those could.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use delta_kernel::KernelError;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use swath_common::commit_point::CommitPoint;
use swath_common::error::{Error, Result};
use swath_common::notes::Notes;

use super::DeltaTable;
use super::loads::is_load_or_batch;
use super::maintain::Change;
use crate::delta::lock::root_path;
use crate::delta::paths::{encode, file_id};
use crate::delta::pending::PendingLog;
use crate::two_phase::{Effect, Kind, Participant};

pub struct CombinedCommit {
    base: DeltaTable,
    /// The latest version at the check for conflicts.
    checked: DeltaTable,
    effect: Effect,
    /// The fields of `commitInfo` that describe the change.
    details: Map<String, Value>,
    actions: Vec<Value>,
    /// The names of the data files that the transaction has written and not removed again.
    new_files: Vec<String>,
    is_exclusive: bool,
    /// Whether it conflicts with any change of rows by another writer.
    searches_rows: bool,
    /// Whether it adds values of a unique key, which another writer could add too.
    adds_keys: bool,
    /// Whether it is a step after the decision of a two-phase commit.
    is_recorded: bool,
}

/// A commit in the record of a two-phase commit. Its JSON form is a stored format.
#[derive(Serialize, Deserialize)]
struct RecordedCommit {
    effect: Effect,
    details: Map<String, Value>,
    actions: Vec<Value>,
    new_files: Vec<String>,
    /// Set only by releases in which a later step in a store could conflict.
    is_exclusive: bool,
    searches_rows: bool,
}

impl CombinedCommit {
    /// `None` if the transaction has only read the table.
    ///
    /// # Errors
    /// When another writer has made a conflicting commit.
    pub fn prepare(log: &PendingLog) -> Result<Option<Self>> {
        CombinedCommit::combine(log, log.base.clone())
    }

    /// Like [`CombinedCommit::prepare`], for a caller that holds the commit lock of a local table.
    pub fn prepare_locked(log: &PendingLog) -> Result<Option<Self>> {
        let mut base = log.base.clone();
        if !base.is_remote() {
            base.log = Arc::new(base.log.for_commit());
        }
        CombinedCommit::combine(log, base)
    }

    fn combine(log: &PendingLog, base: DeltaTable) -> Result<Option<Self>> {
        let commits = log.commits.lock().clone();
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
            > commits.keyed_change_count;
        let is_exclusive = commits.is_exclusive;
        let (mut checked, effect) = (base.clone(), find_effect(&infos, &actions));
        checked.refresh()?;
        let commit = CombinedCommit {
            base,
            checked,
            effect,
            details,
            actions,
            new_files,
            is_exclusive,
            searches_rows,
            adds_keys: commits.adds_keys,
            is_recorded: false,
        };
        commit.check_conflict(&commit.checked).map(|()| Some(commit))
    }

    pub fn participant(&self) -> Result<Participant> {
        let participant = Participant::new(Kind::Delta, self.effect, root_path(self.base.url())?);
        Ok(Participant { base: self.checked.id_and_version(), ..participant })
    }

    /// Whether rows that another writer adds, changes or loads can make the commit fail.
    pub fn can_conflict(&self) -> bool {
        let is_append = |action: &Value| {
            action.get("add").is_some() || action.get("txn").is_some() && !is_load_or_batch(action)
        };
        self.is_exclusive
            || self.searches_rows
            || self.adds_keys
            || !self.actions.iter().all(is_append)
    }

    /// The commit as a step after the decision. It is an append, or its table is locked.
    pub fn to_record(&self) -> Value {
        let (details, actions, new_files) =
            (self.details.clone(), self.actions.clone(), self.new_files.clone());
        let recorded = RecordedCommit {
            effect: self.effect,
            details,
            actions,
            new_files,
            is_exclusive: false,
            searches_rows: self.searches_rows,
        };
        json!(recorded)
    }

    pub(super) fn from_record(base: DeltaTable, record: Value) -> Result<Self> {
        let RecordedCommit { effect, details, actions, new_files, is_exclusive, searches_rows } =
            serde_json::from_value(record).map_err(|error| base.invalid(error))?;
        Ok(CombinedCommit {
            checked: base.clone(),
            base,
            effect,
            details,
            actions,
            new_files,
            is_exclusive,
            searches_rows,
            adds_keys: false,
            is_recorded: true,
        })
    }

    /// Fails if the table would already refuse the commit as a step after the decision.
    pub fn check_record(&self) -> Result<()> {
        let mut latest = self.checked.clone();
        latest.refresh()?;
        CombinedCommit::from_record(self.checked.clone(), self.to_record())?.check_conflict(&latest)
    }

    /// Fails if VACUUM has deleted a data file while the commit waited for recovery.
    pub(super) fn check_new_files(&self) -> Result<()> {
        let (base, storage) = (&self.base, self.base.log.engine().storage_handler());
        for name in &self.new_files {
            let url = base
                .url()
                .join(&format!("./{}", encode(name)))
                .map_err(|error| base.invalid(error))?;
            storage.head(&url).map_err(|error| match error {
                KernelError::FileNotFound(_) => base.conflict("another writer deleted a new file"),
                error => base.log.error(error),
            })?;
        }
        Ok(())
    }

    pub fn new_files(&self) -> &[String] {
        &self.new_files
    }

    /// Commits, as the two-phase commit `id` if there is one. Each attempt first calls `validate` with
    /// the latest version, and with whether that is new since the check for conflicts.
    ///
    /// It cannot be canceled. An error means that nothing is committed; if that is unknown, the cause is
    /// returned.
    pub fn commit(
        &self,
        id: Option<&str>,
        notes: &Notes,
        mut validate: impl FnMut(&DeltaTable, bool) -> Result<()>,
    ) -> Result<Option<Error>> {
        let commit_point = CommitPoint::default();
        let committed = self.checked.commit_change(&commit_point, notes, |latest, _| {
            validate(latest, latest.version() != self.checked.version())?;
            self.check_conflict(latest)?;
            let (mut details, actions) = (self.details.clone(), self.actions.clone());
            details.extend(id.map(|id| ("txnId".to_string(), Value::from(id))));
            Ok(Change { details, actions, ..Change::default() })
        });
        match committed {
            Err(cause) if commit_point.is_passed() => Ok(Some(cause)),
            committed => committed.map(|()| None),
        }
    }

    fn check_conflict(&self, latest: &DeltaTable) -> Result<()> {
        // The other tables have their changes, so an append goes wherever its files are valid.
        if self.is_recorded
            && !self.can_conflict()
            && self.base.has_compatible_definition(latest)?
        {
            return Ok(());
        }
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

fn find_effect(infos: &[Value], actions: &[Value]) -> Effect {
    let has = |kind: &str| actions.iter().any(|action| action.get(kind).is_some());
    // A DELETE adds files with the rows that stay.
    let has_new_rows = has("add") && infos.iter().any(|info| info["operation"] != "DELETE");
    match (has("remove"), has_new_rows) {
        (false, _) => Effect::Adds,
        (true, true) => Effect::Changes,
        (true, false) => Effect::Removes,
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
