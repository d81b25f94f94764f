//! A Delta table in a two-phase commit. The `txnId` of its version is the ID of that commit, so the
//! log shows whether the step has happened, and no step happens twice.

use serde_json::{Map, Value, json};
use swath_common::commit_point::CommitPoint;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::notes::Notes;

use super::maintain::Change;
use super::{CombinedCommit, DECLARATIONS, DeltaTable};
use crate::delta::DeltaLog;
use crate::table_format::TableFormat;
use crate::two_phase::{Access, Effect, Outcome, Participant};

/// The operation of an empty version that keeps a delayed request from committing.
const ROLLBACK: &str = "ROLLBACK";
/// How many data files a hint names.
const SHOWN_FILES_MAX: usize = 10;

impl Participant {
    fn open_table(&self, access: &Access) -> Result<DeltaTable> {
        let objects = access.objects.clone().unwrap_or_default();
        let log = DeltaLog::at(&self.path, &objects, &access.sandbox)?.for_commit();
        let table = DeltaTable::from_log(&self.name, log)?;
        let is_same = match (&self.base, table.id_and_version()) {
            (Some((id, version)), Some(now)) => *id == now.0 && *version <= now.1,
            (Some(_), None) => false,
            (None, _) => self.is_remote() || self.path.is_dir(),
        };
        match is_same {
            true => Ok(table),
            false => Err(Error::data(format!("{} was deleted or replaced", self.name))),
        }
    }

    /// Whether the log has committed or rolled back the transaction; `None` if it has done neither.
    fn find_decision(&self, latest: &DeltaTable, id: &str) -> Result<Option<bool>> {
        let next = |version: u64| version.saturating_add(1);
        for version in
            self.base.as_ref().map_or(0, |it| next(it.1))..latest.version().map_or(0, next)
        {
            let commit = latest.read_commit(&latest.commit_url(version)?);
            let commit = commit.map_err(|error| latest.log.error(error))?.ok_or_else(|| {
                Error::data(format!("version {version} was removed from the log of {}", self.name))
            })?;
            if let Some(decision) = read_decision(&commit, id) {
                return Ok(Some(decision));
            }
        }
        Ok(None)
    }

    /// Whether the version after the validated one is that of the transaction, as it is unless
    /// another writer came between. It takes one request.
    pub(crate) fn has_next_version(&self, id: &str, access: &Access) -> bool {
        let version = self.base.as_ref().map_or(0, |(_, version)| version.saturating_add(1));
        let log = TableFormat::Delta.log_directory();
        let url = format!("{}/{log}/{version:020}.json", self.path.display());
        let commit = access.require_objects().and_then(|objects| objects.get_bytes(&url, None));
        matches!(commit, Ok(Some(commit)) if read_decision(&commit, id) == Some(true))
    }

    /// Whether the table has the version of a transaction. The last request of one that
    /// `is_abandoned` may still reach a store, so an empty commit takes its version.
    pub(crate) fn has_version(
        &self,
        id: &str,
        is_abandoned: bool,
        access: &Access,
    ) -> Result<bool> {
        let table = self.open_table(access)?;
        let mut decision = self.find_decision(&table, id)?;
        if decision.is_none() && is_abandoned && self.is_remote() && self.base.is_some() {
            let fenced =
                table.commit_change(&CommitPoint::default(), &Notes::default(), |latest, _| {
                    decision = self.find_decision(latest, id)?;
                    if decision.is_some() {
                        return Err(latest.conflict("the transaction has ended"));
                    }
                    let details = Map::from_iter([("txnId".to_string(), id.into())]);
                    Ok(Change {
                        operation: ROLLBACK,
                        parameters: json!({}),
                        details,
                        ..Change::default()
                    })
                });
            // A late version that only adds rows loses none.
            if decision.is_none() && self.effect != Effect::Adds {
                fenced?;
            }
        }
        Ok(decision == Some(true))
    }

    /// Commits the `change` from the record of this table, if nobody has done so.
    pub(crate) fn publish_version(
        &self,
        id: &str,
        change: Option<Value>,
        access: &Access,
        notes: &Notes,
    ) -> Result<Outcome> {
        let mut table = self.open_table(access)?;
        if self.find_decision(&table, id)? == Some(true) {
            return Ok(Outcome::Committed);
        }
        let refusal = Error::data(format!("another writer has changed {}", self.name));
        let Some(change) = change else { return Ok(Outcome::Refused(refusal)) };
        match &self.base {
            Some((_, version)) => table.rewind_to(*version)?,
            None => table.snapshot = None,
        }
        let (commit, mut is_done) = (CombinedCommit::from_record(table, change)?, false);
        let committed = commit.commit(Some(id), notes, |latest, is_new| {
            is_done = self.find_decision(latest, id)?.is_some();
            if is_done {
                return Err(latest.conflict("the transaction has ended"));
            }
            if is_new { commit.check_new_files() } else { Ok(()) }
        });
        match committed {
            Err(_) if is_done => Ok(Outcome::Committed),
            Err(error) if error.is_conflict() => {
                let hint = describe_kept_files(commit.new_files());
                Ok(Outcome::Refused(hint.into_iter().fold(refusal, Error::hint)))
            }
            committed => Ok(committed?.map_or(Outcome::Committed, Outcome::Pending)),
        }
    }
}

/// Whether a version commits a transaction or rolls it back; `None` if it belongs to another.
fn read_decision(commit: &[u8], id: &str) -> Option<bool> {
    let action = serde_json::Deserializer::from_slice(commit).into_iter::<Value>().next()?.ok()?;
    let info = &action["commitInfo"];
    (info["txnId"] == id).then(|| info["operation"] != ROLLBACK)
}

fn describe_kept_files(names: &[String]) -> Option<String> {
    let shown = names.chunks(SHOWN_FILES_MAX).next()?.join(", ");
    let rest = if names.len() > SHOWN_FILES_MAX { " and others" } else { "" };
    Some(format!(
        "VACUUM keeps the files that were written to that table for a week: {shown}{rest}"
    ))
}

impl DeltaTable {
    pub(super) fn id_and_version(&self) -> Option<(String, u64)> {
        let snapshot = self.snapshot.as_ref()?;
        Some((snapshot.table_configuration().metadata().id().to_string(), snapshot.version()))
    }

    /// Fails if the `actions` of the next version could make a prepared append invalid, whose
    /// transaction may already be committed in another table.
    pub(super) fn check_definition_change(&self, actions: &[Value]) -> Result<()> {
        let is_definition =
            |action: &Value| action.get("metaData").is_some() || action.get("protocol").is_some();
        if self.log.is_awaiting_version() && actions.iter().any(is_definition) {
            return Err(self
                .invalid("its definition cannot change while a transaction commits to it")
                .with_code(ErrorCode::SerializationFailure)
                .hint("nothing was written; run the statement again")
                .hint("a transaction that was killed during its COMMIT expires after an hour"));
        }
        Ok(())
    }

    /// Whether data files that were written for this version are also valid in `latest`.
    pub(super) fn has_compatible_definition(&self, latest: &DeltaTable) -> Result<bool> {
        let (Some(old), Some(new)) = (&self.snapshot, &latest.snapshot) else { return Ok(false) };
        Ok(old.table_configuration().protocol() == new.table_configuration().protocol()
            && is_compatible(&self.metadata_json()?, &latest.metadata_json()?) == Some(true))
    }
}

/// Whether a `metaData` action keeps the columns and the rules of an older one, and adds only
/// columns that may be NULL. `None` if one cannot be parsed.
fn is_compatible(old: &Value, new: &Value) -> Option<bool> {
    let columns = |metadata: &Value| {
        let schema: Value = serde_json::from_str(metadata["schemaString"].as_str()?).ok()?;
        schema["fields"].as_array().cloned()
    };
    let rules = |metadata: &Value| {
        let mut properties = metadata["configuration"].as_object()?.clone();
        properties.retain(|name, _| {
            name.starts_with("delta.constraints.")
                || name == "delta.columnMapping.mode"
                || name == DECLARATIONS
        });
        Some(properties)
    };
    let may_be_null = |column: &Value| {
        column["nullable"] == true
            && column["metadata"]["delta.invariants"].is_null()
            && column["metadata"]["delta.generationExpression"].is_null()
    };
    let old_columns = columns(old)?;
    let new_columns = columns(new)?;
    Some(
        old["partitionColumns"] == new["partitionColumns"]
            && rules(old)? == rules(new)?
            && new_columns.starts_with(&old_columns)
            && new_columns[old_columns.len()..].iter().all(may_be_null),
    )
}
