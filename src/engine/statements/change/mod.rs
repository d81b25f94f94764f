//! Runs a bound INSERT, UPDATE, DELETE, MERGE or TRUNCATE, on every kind of table.
//!
//! ```text
//! collect   queries find the rows of each clause, and spool their IDs and new values
//! apply     the changes are sorted by row ID, checked, and passed to the writer of the table
//! ```
//!
//! Invariant: all queries read the table as it was before the statement, and nothing that can fail
//! because of the data comes after the commit.

mod apply;
pub(super) mod collect;
pub(super) mod insert;
mod inserted_keys;
pub(super) mod result;

use std::sync::Arc;

use datafusion::physical_plan::ExecutionPlan;
use swath_common::error::Result;
use swath_sql::binder::change::{BoundChange, Role};

use self::collect::Collector;
use super::find_table::table_has_rows;
use super::inherited_record::Inheritance;
use crate::planner::{Planned, Planner};
use crate::runtime::shared::blocking;
use crate::table::Table;
use crate::table::change::ChangeTarget;

/// A change, with the plan of its first query.
pub(super) type PlannedChange = (BoundChange, Arc<dyn ExecutionPlan>);

/// Also returns the number of changed rows.
pub(super) async fn run_edits(
    planner: &mut Planner<'_>,
    (table, mut target): (&dyn Table, ChangeTarget),
    (change, first): PlannedChange,
    inputs: Inheritance,
) -> Result<(Planned, u64)> {
    if change.queries[0].role == Role::Truncate {
        let mut writer = target.writer;
        let (count, staged) = blocking(move || Ok((writer.truncate()?, writer.stage()?))).await?;
        staged.commit().await?;
        return Ok((result::row_count(count)?, count));
    }
    let mut collector = Collector::new(planner, &change, &target.definition).await?;
    collector.run(planner, change.queries[0].role, first).await?;
    for query in &change.queries[1..] {
        let plan = planner.plan_over(query, collector.spool_for(query.role)).await?;
        collector.run(planner, query.role, plan).await?;
    }
    let changes = collector.finish();
    if let Some(inputs) = inputs.for_rows(None)
        && changes.inserts.batch_count() > 0
    {
        let existing = (Some(table_has_rows(planner, table)), target.definition.kind);
        let load = inputs.into_load(planner, existing, Some(target.writer.load_record()?)).await?;
        load.map_or(Ok(()), |load| target.writer.set_load(load))?;
    }
    Box::pin(apply::apply(planner, change, changes, target)).await
}
