//! The result of a statement that changes rows: their number, or the values of RETURNING.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch, StringViewArray, UInt64Array};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::TableProvider;
use futures::TryStreamExt;
use swath_common::error::Result;
use swath_dataset::partitions::key_text::KeyText;
use swath_exec::spool::SpoolWriter;
use swath_sql::binder::change::{BoundChange, ChangeQuery};
use swath_sql::binder::definition::{Definition, TableKind};

use crate::planner::{Planned, Planner};
use crate::runtime::remote::Remote;
use crate::table::validator::conform;
use crate::write::writer::counted;

/// The result of a statement that changed this many rows.
pub(super) fn row_count(count: u64) -> Result<Planned> {
    let counts: ArrayRef = Arc::new(UInt64Array::from(vec![count]));
    Ok(Planned::from_batch(RecordBatch::try_from_iter([("count", counts)])?))
}

/// The same for an INSERT, whose count is a BIGINT if it writes files.
pub(super) fn inserted_count(count: u64, kind: TableKind) -> Result<Planned> {
    match kind {
        TableKind::Files => {
            Ok(Planned { is_written: true, ..Planned::from_batch(counted(count as i64)?) })
        }
        _ => row_count(count),
    }
}

/// The changed rows of a statement with RETURNING, each with its action.
pub(crate) struct ReturnedRows {
    query: ChangeQuery,
    headers: Option<Vec<Option<String>>>,
    schema: SchemaRef,
    key_text: Option<KeyText>,
    spool: SpoolWriter,
}

impl ReturnedRows {
    pub(crate) fn take(
        planner: &Planner<'_>,
        from: &mut BoundChange,
        table: &Definition,
    ) -> Option<Self> {
        let (query, headers) = (from.returning.take()?, from.headers.take());
        let (schema, spool) = (table.returned_schema(), planner.executor.new_spool());
        Some(ReturnedRows { query, headers, schema, key_text: table.key_text.clone(), spool })
    }

    /// Adds rows that start with the columns of the table. New rows have no IDs.
    pub(super) fn push(
        &mut self,
        rows: &RecordBatch,
        ids: &[u64],
        action: impl Fn(usize) -> &'static str,
    ) -> Result<()> {
        let text = self.key_text.as_ref().map_or(Ok(Vec::new()), |it| it.spell(rows, ids))?;
        let mut columns = rows.columns()[..self.schema.fields().len() - text.len() - 1].to_vec();
        columns.push(Arc::new(StringViewArray::from_iter_values((0..rows.num_rows()).map(action))));
        columns.extend(text);
        Ok(self.spool.push(&conform(&columns, &self.schema)?)?)
    }

    pub(crate) async fn plan(&self, planner: &Planner<'_>) -> Result<Planned> {
        let rows = Arc::new(self.spool.to_table(&self.schema));
        let plan = planner.plan_over(&self.query, rows).await?;
        let types = self.query.logical_types.clone();
        Ok(Planned { types, ..Planned::from_plan(plan, self.headers.clone()) })
    }

    /// Computes the whole result, so that no error can come after the commit.
    pub(super) async fn evaluate(self, planner: &Planner<'_>) -> Result<Planned> {
        let mut planner = planner.clone();
        planner.executor.remote = Remote::default();
        let mut planned = self.plan(&planner).await?;
        let Some(plan) = planned.plan.take() else { return Ok(planned) };
        let (schema, mut spool) = (plan.schema(), planner.executor.new_spool());
        let mut batches = planner.executor.stream_rows(plan).await?;
        while let Some(batch) = batches.try_next().await? {
            spool.push(&batch)?;
        }
        let mut state = planner.executor.borrow_state();
        state.config_mut().options_mut().execution.target_partitions = 1;
        let columns = (0..schema.fields().len()).collect();
        planned.plan =
            Some(spool.to_table(&schema).scan(&*state, Some(&columns), &[], None).await?);
        Ok(planner.with_types(planned, &self.query.logical_types))
    }
}
