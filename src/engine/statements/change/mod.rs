//! UPDATE, DELETE, MERGE, TRUNCATE and INSERT ... ON CONFLICT, on every kind of table.
//!
//! ```text
//! collect   queries find the rows of each clause, and spool their IDs and new values
//! apply     the changes are sorted by row ID, checked, and passed to the writer of the table
//! ```
//!
//! Invariant: all queries read the table as it was before the statement, and nothing that can fail
//! because of the data comes after the commit.

mod apply;
mod assigned_column;
mod collect;
mod merge;
mod on_conflict;

use std::sync::Arc;

use datafusion::catalog::TableProvider;
use swath_common::error::Result;
use swath_dataset::row_ids::add_filename;
use swath_sql::ast::TableFactor;
use swath_sql::statement::change::{Change, ChangeKind, value_items};
use swath_sql::statement::merge::Side;

use self::collect::Changes;
use super::changed_table::{register, target_side};
use super::inherited_record::Inheritance;
use crate::planner::{Planned, Planner, Request};
use crate::runtime::read_set::ReadSet;
use crate::runtime::remote::Remote;
use crate::table::change::ChangeTarget;
use crate::table::definition::Definition;
use crate::table::find_table;

/// A statement and one version of its table.
#[derive(Clone)]
struct BoundChange<'a> {
    statement: &'a Change,
    request: Request<'a>,
    table: Definition,
    /// The rows of the table, with their IDs.
    rows: Arc<dyn TableProvider>,
    /// The names by which the statement refers to the table and its columns.
    side: Side,
}

pub(super) async fn run_change(
    planner: &mut Planner<'_>,
    statement: &Change,
    request: Request<'_>,
) -> Result<Planned> {
    // Row IDs and spools exist only in this process.
    planner.executor.remote = Remote::default();
    planner.inherited.read_set = Some(ReadSet::default());
    let table = find_table(planner, &statement.table).await?;
    let ChangeTarget { definition: table, rows, mut writer } =
        table.change(planner, statement.verb()).await?;
    if matches!(&statement.kind, ChangeKind::Filtered(it) if it.restarts_identity) {
        super::identity::check_no_identity(planner.catalog, &table.declared)?;
    }
    let side = target_side(planner, statement, &table);
    let change = BoundChange { statement, request, table, rows, side };
    Inheritance::watch(planner);
    let changes = match &statement.kind {
        ChangeKind::Filtered(filtered) if filtered.deletes_all_rows() && !change.returns_rows() => {
            return apply::truncate(planner, statement, writer).await;
        }
        ChangeKind::Filtered(filtered) => {
            let mut changes = Changes::new(planner, &change, vec![filtered.clause.clone()])?;
            // Beside other tables, the name may be that of one of their columns.
            let rows = match filtered.others.is_empty() {
                true => add_filename(&change.rows),
                false => Arc::clone(&change.rows),
            };
            let target = register(planner, rows, &change.side, &change.table.logical_types());
            let query = |values| statement.select_affected(target, value_items(values));
            changes.collect(planner, &change, filtered.clause.rows, query, None).await?;
            changes
        }
        ChangeKind::Merge(merge) => Box::pin(merge::collect_merge(planner, &change, merge)).await?,
        ChangeKind::Insert(insert) => {
            Box::pin(on_conflict::collect_insert(planner, &change, insert)).await?
        }
    };
    if let Some(inputs) = Inheritance::take(planner, None)
        && changes.inserts.to_table(&change.table.nullable_schema()).batch_lens().any(|len| len > 0)
    {
        let (table, base) = ((Some(&statement.table), change.table.kind), writer.load_record()?);
        let load = inputs.into_load(planner, table, Some(base)).await?;
        load.map_or(Ok(()), |load| writer.set_load(load))?;
    }
    Box::pin(apply::apply(&planner.with_independent_types(), change, changes, writer)).await
}

impl BoundChange<'_> {
    fn returns_rows(&self) -> bool {
        self.statement.returning.is_some()
    }

    fn register_target(&self, planner: &mut Planner<'_>) -> TableFactor {
        register(planner, Arc::clone(&self.rows), &self.side, &self.table.logical_types())
    }
}
