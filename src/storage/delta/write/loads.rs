//! The load record of a table: one `txn` action for each part.
//!
//! These need no table feature, and every writer copies them into its checkpoints. Under
//! `delta.setTransactionRetentionDuration`, Spark keeps only those with a recent `lastUpdated`, so
//! theirs is far in the future.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use datafusion::arrow::array::{Array, AsArray, RecordBatch};
use datafusion::arrow::datatypes::{Int64Type, Schema};
use delta_kernel::engine::arrow_data::EngineDataArrowExt;
use delta_kernel::schema::{DataType, StructField, StructType};
use delta_kernel::{KernelError, KernelResult, Snapshot};
use serde_json::{Value, json};
use swath_common::error::Result;
use swath_common::nested_types::merge_fields;

use super::actions::now_ms;
use super::{DeltaTable, Operation, Transaction};
use crate::delta::DeltaLog;
use crate::load_record::is_version_1;

const PREFIX: &str = "swath-load:";
const PART_LEN_MAX_BYTES: usize = 6144;
/// The start of the year 9999.
const NEVER_EXPIRES_MS: i64 = 253_370_764_800_000;
/// The time of the parts that a table inherits from the tables that a write has read.
const INHERITED_MS: i64 = NEVER_EXPIRES_MS + 1;
/// The versions of a transaction. An action can be superseded, but not deleted.
const LOADED: i64 = 1;
const FORGOTTEN: i64 = 0;

impl DeltaTable {
    /// The parts of the record, from one pass over the log.
    ///
    /// # Errors
    /// When the log cannot be read.
    pub fn load_record(&self) -> Result<HashSet<String>> {
        let Some(snapshot) = &self.snapshot else { return Ok(HashSet::new()) };
        self.log.load_record(snapshot)
    }

    /// The lines by which a commit after this version changes the record.
    pub(super) fn record_load(&self, transaction: &Transaction) -> Result<String> {
        let actions = match &self.pending_load {
            Some(load) if load.base.is_none() => self.replace_load_record(
                &load.added.encode(PART_LEN_MAX_BYTES).into_iter().collect(),
            )?,
            Some(load) => {
                let latest = self.load_record()?;
                let mut parts = load.new_parts(&latest, PART_LEN_MAX_BYTES)?;
                // The actions of version 1 have no `lastUpdated`.
                if latest.iter().all(|part| is_version_1(part)) {
                    parts.extend(latest);
                }
                let updated = if load.is_inherited { INHERITED_MS } else { NEVER_EXPIRES_MS };
                parts.iter().map(|part| action(part, LOADED, updated)).collect()
            }
            // Rows that are computed from the table are still those of their files.
            None if transaction.operation == Operation::Overwrite && !transaction.reads_table => {
                self.replace_load_record(&HashSet::new())?
            }
            None => Vec::new(),
        };
        Ok(actions.iter().fold(String::new(), |lines, action| lines + &format!("{action}\n")))
    }

    /// The actions after which the record has exactly these parts.
    pub(super) fn replace_load_record(&self, parts: &HashSet<String>) -> Result<Vec<Value>> {
        let current = self.load_record()?;
        let forgotten = current.difference(parts).map(|part| action(part, FORGOTTEN, now_ms()));
        Ok(forgotten
            .chain(parts.difference(&current).map(|part| action(part, LOADED, NEVER_EXPIRES_MS)))
            .collect())
    }

    /// Makes the next write add columns to the table, in the same commit as its rows. A column that
    /// it has gets the fields that it lacks.
    ///
    /// # Errors
    /// When the table uses column mapping, or Delta does not allow the columns.
    pub fn add_columns_on_write(&mut self, new: &Schema) -> Result<()> {
        let Some(old) = self.layout()?.filter(|_| !new.fields().is_empty()) else { return Ok(()) };
        if self.maps_columns() {
            return Err(self
                .invalid("a load cannot add columns to a table with column mapping")
                .hint("add them first: ALTER TABLE 'table' ADD COLUMN name type"));
        }
        let schema = Schema::new(merge_fields(old.logical.fields(), new.fields()));
        let keeps =
            |name: &str| !new.fields().iter().any(|it| it.name().eq_ignore_ascii_case(name));
        self.pending_layout = Some(Arc::new(self.new_layout(&schema, old.keys, keeps)?));
        Ok(())
    }
}

impl DeltaLog {
    pub(crate) fn load_record(&self, snapshot: &Snapshot) -> Result<HashSet<String>> {
        read_parts(self, snapshot).map_err(|error| self.error(error))
    }
}

fn read_parts(log: &DeltaLog, snapshot: &Snapshot) -> KernelResult<HashSet<String>> {
    let txn = DataType::try_struct_type([
        StructField::nullable("appId", DataType::STRING),
        StructField::nullable("version", DataType::LONG),
    ])?;
    let schema = Arc::new(StructType::try_new([StructField::nullable("txn", txn)])?);
    let mut versions = HashMap::new();
    // The newest actions come first.
    for batch in snapshot.log_segment().read_actions(log.engine(), schema)? {
        add_versions(&batch?.actions.try_into_record_batch()?, &mut versions)
            .ok_or_else(|| KernelError::generic("the `txn` actions have unexpected types"))?;
    }
    versions.retain(|_, version| *version == LOADED);
    Ok(versions.into_keys().collect())
}

/// Whether an action is a `txn` of a load or a BATCH. Two transactions with such actions conflict.
pub(super) fn is_load_or_batch(action: &Value) -> bool {
    action["txn"]["appId"].as_str().is_some_and(|id| id.starts_with("swath-"))
        && action["txn"]["lastUpdated"] != INHERITED_MS
}

fn action(part: &str, version: i64, updated: i64) -> Value {
    json!({"txn": {"appId": format!("{PREFIX}{part}"), "version": version, "lastUpdated": updated}})
}

/// Adds the versions of the parts that have none yet.
fn add_versions(batch: &RecordBatch, known: &mut HashMap<String, i64>) -> Option<()> {
    let actions = batch.column_by_name("txn")?.as_struct_opt()?;
    let ids = actions.column_by_name("appId")?.as_string_opt::<i32>()?;
    let versions = actions.column_by_name("version")?.as_primitive_opt::<Int64Type>()?;
    for row in (0..ids.len()).filter(|row| actions.is_valid(*row) && ids.is_valid(*row)) {
        if let Some(part) = ids.value(row).strip_prefix(PREFIX) {
            known.entry(part.to_string()).or_insert(versions.value(row));
        }
    }
    Some(())
}
