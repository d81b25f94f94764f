//! The step before a change runs, is explained or is described: its table is opened, and the
//! statement is bound against that version.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::catalog::TableProvider;
use datafusion::datasource::provider_as_source;
use datafusion::logical_expr::dml::InsertOp;
use datafusion::logical_expr::{DmlStatement, LogicalPlan, WriteOp};
use swath_common::error::Result;
use swath_dataset::provider::row_ids::add_filename;
use swath_sql::binder::change::ChangedTable;
use swath_sql::binder::definition::Definition;
use swath_sql::binder::identifiers::table_reference;
use swath_sql::statement::change::{Change, ChangeKind};
use swath_sql::statement::on_conflict::{OnConflict, Resolution};

use super::change::insert::run_insert;
use super::change::{PlannedChange, run_edits};
use super::find_table::find_table;
use super::identity::check_no_identity;
use super::inherited_record::Inheritance;
use super::untyped_columns::check_typed;
use crate::planner::{Planned, Planner, Request};
use crate::runtime::read_set::ReadSet;
use crate::runtime::remote::Remote;
use crate::table::change::ChangeTarget;
use crate::table::{AppendTarget, Table};

pub(super) struct OpenChange<'a> {
    written: &'a Change,
    table: Box<dyn Table>,
    target: Target,
}

enum Target {
    Append(AppendTarget),
    Change(ChangeTarget),
    /// The table of a program, which may also implement OR REPLACE.
    Foreign(Definition, Arc<dyn TableProvider>, InsertOp),
}

impl<'a> OpenChange<'a> {
    pub(super) async fn new(planner: &mut Planner<'_>, written: &'a Change) -> Result<Self> {
        let table = find_table(planner, &written.table).await?;
        let operation = written.as_insert().and_then(|insert| match &insert.on_conflict {
            None => Some(InsertOp::Append),
            Some(OnConflict { resolution, is_shorthand, .. }) => {
                (*is_shorthand && *resolution == Resolution::Replace).then_some(InsertOp::Replace)
            }
        });
        let target = if let Some(operation) = operation.filter(|_| written.returning.is_none())
            && let Some((definition, provider)) = table.as_foreign(planner)
        {
            Target::Foreign(definition, provider, operation)
        } else if operation == Some(InsertOp::Append) {
            let target = table.append(planner).await?;
            planner.inherited.read_set = Some(ReadSet::default());
            Target::Append(target)
        } else {
            // Row IDs and spools exist only in this process.
            planner.executor.remote = Remote::default();
            planner.inherited.read_set = Some(ReadSet::default());
            let mut target = table.change(planner, written.verb()).await?;
            match &written.kind {
                ChangeKind::Filtered(it) if it.restarts_identity => {
                    check_no_identity(planner.catalog, &target.definition.declared)?;
                }
                // Beside other tables, the name may be that of one of their columns.
                ChangeKind::Filtered(it) if it.others.is_empty() => {
                    target.rows = add_filename(&target.rows);
                }
                _ => {}
            }
            Target::Change(target)
        };
        Ok(OpenChange { written, table, target })
    }

    /// The files that an INSERT adds to.
    pub(super) fn appended_files(&mut self) -> Option<&mut crate::write::Target> {
        match &mut self.target {
            Target::Append(target) => target.writer.target(),
            Target::Change(_) | Target::Foreign(..) => None,
        }
    }

    pub(super) fn table(&self) -> ChangedTable<'_> {
        let (definition, rows) = match &self.target {
            Target::Append(target) => (&target.definition, None),
            Target::Change(target) => (&target.definition, Some(&target.rows)),
            Target::Foreign(definition, ..) => (definition, None),
        };
        ChangedTable { definition, rows, written: self.written }
    }

    pub(super) async fn plan(
        &self,
        planner: &mut Planner<'_>,
        request: Request<'_>,
    ) -> Result<PlannedChange> {
        let planned = planner.plan_change(self.table(), request, async |planner, change| {
            let (first, is_dry_run) = (&change.queries[0], planner.inherited.is_dry_run);
            let plan = match &self.target {
                Target::Foreign(_, table, operation) if !is_dry_run => {
                    let name = table_reference(&self.written.table)?;
                    let (table, rows) = (provider_as_source(Arc::clone(table)), first.plan.clone());
                    let dml =
                        DmlStatement::new(name, table, WriteOp::Insert(*operation), rows.into());
                    planner.runnable(&LogicalPlan::Dml(dml), false).await?
                }
                _ => planner.plan_step(first, &first.plan).await?,
            };
            Ok((change, plan))
        });
        Box::pin(planned).await
    }
}

pub(super) async fn run_change(
    planner: &mut Planner<'_>,
    change: &Change,
    request: Request<'_>,
) -> Result<Planned> {
    let mut open = OpenChange::new(planner, change).await?;
    let (planned, inputs) =
        Inheritance::find(planner, async |planner| open.plan(planner, request).await).await?;
    let read_record = || match &mut open.target {
        Target::Append(target) => target.writer.load_record(),
        Target::Change(target) => target.writer.load_record(),
        Target::Foreign(..) => Ok(HashSet::new()),
    };
    Box::pin(check_typed(planner, &change.table, read_record)).await?;
    let table = open.table.as_ref();
    match open.target {
        Target::Foreign(..) => Ok(Planned::from_plan(planned.1, None)),
        Target::Append(target) => {
            Box::pin(run_insert(planner, (table, target), planned, inputs)).await
        }
        Target::Change(target) => {
            let (result, count) =
                Box::pin(run_edits(planner, (table, target), planned, inputs)).await?;
            let has_matched_nothing = count == 0 && matches!(change.kind, ChangeKind::Filtered(_));
            Ok(Planned { has_matched_nothing, ..result })
        }
    }
}
