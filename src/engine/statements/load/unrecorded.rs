//! Finds the new files whose rows the target may have already, because another statement than a
//! load has added them.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use datafusion::common::ScalarValue;
use datafusion::datasource::provider_as_source;
use datafusion::logical_expr::{LogicalPlanBuilder, ident, lit, try_cast};
use futures::TryStreamExt;
use swath_common::error::Result;
use swath_common::notes::Notes;
use swath_dataset::Dataset;
use swath_dataset::listing::LoadableFile;
use swath_dataset::provider::DatasetTable;
use swath_sql::ast::ObjectName;
use swath_storage::load_record::{Backfill, LoadRecord, Trace};

use super::query::Selection;
use crate::planner::Planner;
use crate::statements::find_table::{find_table, has_matching_row};

/// The rows of a target that no entry of its record explains.
#[derive(Default)]
pub(super) struct UnrecordedRows {
    may_be_from_any_file: bool,
    /// They may be from any file that is older than this.
    backfill: Option<Backfill>,
    /// Set if this load is the first to meet them.
    pub(super) new_backfill: Option<Backfill>,
    traces: HashSet<Trace>,
}

impl UnrecordedRows {
    pub(super) fn new(record: &LoadRecord) -> Self {
        let mut traces: HashSet<Trace> = record.traces.iter().copied().collect();
        // An entry supersedes the trace of its file.
        for trace in record.file_traces() {
            traces.remove(&trace);
        }
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        UnrecordedRows {
            may_be_from_any_file: record.is_incomplete(),
            backfill: record.backfills.iter().max().copied(),
            new_backfill: record.is_incomplete().then_some(Backfill(now.as_nanos() as u64)),
            traces,
        }
    }

    pub(super) fn may_be_from(&self, listed: &LoadableFile) -> bool {
        let modified_ns = listed.file.outermost().identity.modified_ns;
        self.may_be_from_any_file
            || self.backfill.is_some_and(|time| u64::try_from(modified_ns).unwrap_or(0) < time.0)
            || listed.entry.traces().iter().any(|it| self.traces.contains(it))
    }

    /// Whether the table is known to have been loaded since it got them.
    pub(super) fn are_settled(&self) -> bool {
        !self.may_be_from_any_file
    }

    /// Leaves only the files with a trace in doubt, if the rows of the target show that they are
    /// not from the selected files.
    pub(super) async fn compare(
        &mut self,
        planner: &Planner<'_>,
        table: &ObjectName,
        selection: &Selection,
    ) -> Result<()> {
        let is_open = self.may_be_from_any_file || self.backfill.is_some();
        if is_open && !may_overlap(planner, table, selection).await? {
            self.may_be_from_any_file = false;
            self.backfill = None;
        }
        Ok(())
    }
}

/// False only if no row of the target lies in the range that the selected files have in their first
/// stored column. Further columns are not compared, because the target may have been updated.
async fn may_overlap(
    planner: &Planner<'_>,
    table: &ObjectName,
    selection: &Selection,
) -> Result<bool> {
    let Some(dataset) = &selection.dataset else { return Ok(false) };
    let Some((column, stored)) = &selection.first_stored else { return Ok(true) };
    let names: HashSet<String> = selection.files().map(|it| it.source.name.clone()).collect();
    let mut dataset = Dataset::clone(dataset);
    // The scan that loads the rows gives the notes.
    dataset.notes = Notes::default();
    let files = provider_as_source(Arc::new(DatasetTable::with_files(&dataset, &names)));
    let value = try_cast(ident(column), stored.data_type().clone()).alias("__swath_value");
    let values = LogicalPlanBuilder::scan("files", files, None)?.project([value])?;
    let quiet = planner.quiet();
    let mut bounds = Vec::new();
    for is_ascending in [true, false] {
        let order = ident("__swath_value").sort(is_ascending, true);
        let first = values.clone().sort([order])?.limit(0, Some(1))?.build()?;
        let rows = quiet.executor.stream_rows(quiet.plan_declared(&first).await?).await?;
        let batches: Vec<_> = rows.try_collect().await?;
        let Some(batch) = batches.iter().find(|it| it.num_rows() > 0) else { return Ok(false) };
        let bound = ScalarValue::try_from_array(batch.column(0), 0)?;
        if bound.is_null() {
            return Ok(true);
        }
        bounds.push(lit(bound));
    }
    let is_above_min = ident(stored.name()).gt_eq(bounds[0].clone());
    let is_below_max = ident(stored.name()).lt_eq(bounds[1].clone());
    let target = find_table(&quiet, table).await?;
    has_matching_row(planner, target.as_ref(), is_above_min.and(is_below_max)).await
}
