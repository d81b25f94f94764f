//! When the files of a table were last in use, from as few commits as possible.
//!
//! The commits of the retention period and the checkpoint say which files are needed. Older commits
//! are read, newest first, only to find the version that removed a file that is still stored.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::Arc;

use datafusion::arrow::compute::{filter_record_batch, is_not_null};
use datafusion::arrow::json::ArrayWriter;
use delta_kernel::KernelResult;
use delta_kernel::actions::deletion_vector::DeletionVectorDescriptor;
use delta_kernel::engine::arrow_data::EngineDataArrowExt;
use delta_kernel::schema::{DataType, StructField, StructType, ToSchema};
use serde_json::Value;
use swath_common::error::Result;

use super::inventory::{Inventory, identify};
use super::{DAY_MS, file_fields};
use crate::delta::write::{DeltaTable, LiveFile};

/// By [`identify`].
pub(super) type LastUses = HashMap<PathBuf, LastUse>;

#[derive(Default)]
pub(super) struct LastUse {
    /// `i64::MAX` if the file is still in use.
    pub(super) time_ms: i64,
    /// The version that removed it, if that commit was read; 0 for a change file.
    pub(super) removed_in: Option<u64>,
}

impl DeltaTable {
    /// Covers the `stored` files that the log knows, and all that were in use since `cutoff_ms`.
    pub(super) fn find_last_uses(
        &self,
        live: &[&LiveFile],
        stored: &Inventory,
        cutoff_ms: i64,
    ) -> Result<LastUses> {
        let mut uses = LastUses::new();
        for file in live {
            self.record_use(&mut uses, &file_fields(file, false), i64::MAX, None)?;
        }
        if stored.keys().all(|id| uses.contains_key(id)) {
            return Ok(uses);
        }
        // A checkpoint drops old removals, and old commits are cleaned up, so both are needed.
        for action in self.read_tombstones().map_err(|error| self.log.error(error))? {
            self.record_use(&mut uses, &action["remove"], 0, None)?;
        }
        let mut unread = self.log.list_commits()?;
        unread.retain(|(version, _)| *version < self.next_version());
        let checkpoint = self.snapshot.as_ref().and_then(|it| it.log_segment().checkpoint_version);
        let older = unread.iter().take_while(|(version, commit)| {
            Some(*version) <= checkpoint && commit.last_modified < cutoff_ms
        });
        let (mut start, mut step) = (older.count(), 2_usize);
        loop {
            self.visit_listed(unread.split_off(start), |version, time_ms, action| {
                self.record_use(&mut uses, &action["remove"], time_ms, Some(version))?;
                self.record_use(&mut uses, &action["cdc"], time_ms, Some(0))
            })?;
            let Some((_, next)) = unread.last() else { return Ok(uses) };
            let lacks_removal = stored.iter().any(|(id, file)| match uses.get(id) {
                Some(last) => last.time_ms < cutoff_ms && last.removed_in.is_none(),
                // A file is written before it is removed, but clocks differ.
                None => {
                    !file.looks_like_text()
                        && file.modified_ms.saturating_sub(DAY_MS) <= next.last_modified
                }
            });
            if !lacks_removal {
                return Ok(uses);
            }
            (start, step) = (start.saturating_sub(step), step * 2);
        }
    }

    fn record_use(
        &self,
        uses: &mut LastUses,
        fields: &Value,
        time_ms: i64,
        version: Option<u64>,
    ) -> Result<()> {
        let time_ms = time_ms.max(fields["deletionTimestamp"].as_i64().unwrap_or(0));
        for url in self.referenced_files(fields)? {
            let last = uses.entry(identify(&url)?).or_default();
            last.time_ms = last.time_ms.max(time_ms);
            last.removed_in = last.removed_in.max(version);
        }
        Ok(())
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
                let rows = batch.actions.try_into_record_batch()?;
                json.write(&filter_record_batch(&rows, &is_not_null(rows.column(0))?)?)?;
            }
        }
        json.finish()?;
        Ok(serde_json::from_slice(&json.into_inner())?)
    }
}
