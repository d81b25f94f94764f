//! Planning for the statements that write rows to a table.
//!
//! A change is bound as a whole, but a query that reads a spool is optimized only once that is
//! filled, so that its rows can choose the build side of a join and rule out files.

use std::borrow::Cow;
use std::sync::Arc;

use datafusion::catalog::TableProvider;
use datafusion::logical_expr::{Expr, LogicalPlan};
use datafusion::physical_plan::ExecutionPlan;
use swath_common::error::{Error, Result};
use swath_common::notes::NoteKind;
use swath_common::traverse::{Traverse, contains_subquery};
use swath_optimizer::logical::tie_break::{self, Ties};
use swath_sql::binder::change::{BoundChange, ChangeQuery, ChangedTable, Role, find_source};
use swath_sql::binder::definition::{Definition, TableKind};
use swath_sql::binder::{BoundPlan, BoundStatement};
use swath_sql::locations::copy_from::CopiedColumns;
use swath_sql::statement::Statement as SqlStatement;
use swath_sql::statement::change::Verb;

use super::assignment::{AssignedQuery, Conversion, Target};
use super::column_use::decimal_comma_error;
use super::destination::Destination;
use super::needs::{Need, Planning, Unplanned};
use super::{Planner, Request};

/// A table up to this size is read by one task, so that `nextval` numbers its rows in order.
const IN_ORDER_ROWS_MAX: usize = 100_000;

impl Planner<'_> {
    /// Like [`Planner::plan_with`], for a change. `make_plan` gets it with its values converted.
    pub(crate) async fn plan_change<T>(
        &mut self,
        changed: ChangedTable<'_>,
        request: Request<'_>,
        make_plan: impl AsyncFn(&Planner<'_>, BoundChange) -> Planning<T>,
    ) -> Result<T> {
        let mut table = Cow::Borrowed(changed.definition);
        let destination = find_destination(changed)?;
        self.changed_table = Some(table.name.clone());
        if changed.written.verb() == Verb::Merge {
            // A sample of the files of a location may lack some of its columns.
            self.executor.files.select_all();
        }
        let mut numbered = Vec::from_iter(0..table.columns.len());
        numbered.retain(|idx| table.columns[*idx].default.as_ref().is_some_and(Expr::is_volatile));
        // EXPLAIN ANALYZE must not use up the values of an identity column.
        for idx in numbered.iter().filter(|_| self.inherited.is_dry_run) {
            table.to_mut().columns[*idx].default = None;
        }
        let changed = ChangedTable { definition: &table, ..changed };
        let row_count = changed.rows.and_then(|it| it.statistics()?.num_rows.get_value().copied());
        let statement = SqlStatement::Change(Box::new(changed.written.clone()));
        self.plan_for(destination, &statement, request, async |planner, bound| {
            let change = planner.bind_against(&bound.statement, Some(changed)).await?;
            let BoundStatement::Change(mut change) = change else {
                return Err(Error::internal("expected a change").into());
            };
            planner.review_change(&mut change, changed.definition)?;
            for query in &mut change.queries {
                query.keeps_order |= match query.role {
                    // A sequence numbers the rows in the order in which they are stored.
                    Role::NewRows => {
                        numbered.iter().any(|idx| !query.targets.contains(&Some(*idx)))
                            && !reorders_rows(&query.plan)?
                            || planner.keeps_new_order(changed.definition.kind)
                    }
                    _ => row_count.is_some_and(|count| count <= IN_ORDER_ROWS_MAX),
                };
            }
            make_plan(planner, *change).await
        })
        .await
    }

    /// Asks for the files and the types that the queries need, and converts their values.
    fn review_change(&self, change: &mut BoundChange, table: &Definition) -> Planning<()> {
        change.note.iter().for_each(|it| self.executor.notes.add(NoteKind::Layout, it.clone()));
        for query in change.queries[1..].iter().chain(&change.returning) {
            // It is optimized too late to request files.
            if self.executor.files.is_partial()
                && query.plan.exists(|node| Ok(node.expressions().iter().any(contains_subquery)))?
            {
                return Err(Unplanned::Needs(Need::AllFiles));
            }
        }
        change.queries.iter().rev().try_for_each(|query| self.add_read_tables(&query.plan))?;
        let clauses = change.queries.iter().filter(|query| query.has_clauses());
        let queries =
            clauses.map(|it| assigned_query(&it.plan, &it.targets, table, Conversion::Cast));
        let writes = Vec::from_iter(queries);
        let mut exact = writes.iter().map(|query| query.find_exact_columns(self));
        for query in change.queries.iter_mut().chain(&mut change.returning) {
            let plan = std::mem::take(&mut query.plan);
            let rows = BoundPlan { plan, logical_types: query.logical_types.clone() };
            query.plan = match query.role {
                Role::NewRows => {
                    let assigned = Vec::from_iter(query.targets.iter().flatten().copied());
                    let is_copy = matches!(self.destination, Destination::Copy(_));
                    let conversion = if is_copy { Conversion::Parse } else { Conversion::Cast };
                    self.assign(rows, table, &assigned, conversion)?
                }
                Role::Returning => {
                    let plan = self.review(rows, &[])?.0;
                    self.with_field_text(&plan)?.unwrap_or(plan)
                }
                _ => self.review(rows, &writes)?.0,
            };
            if query.has_clauses() {
                let exact = exact.next().unwrap_or_default();
                query.convert(table, &exact, &self.executor.borrow_state())?;
            }
        }
        let (source, clauses) = change.queries.split_at_mut(1);
        for query in clauses.iter_mut().filter(|query| query.role != Role::TargetOnly) {
            // The spool must have the text of the fields that a clause reads as strings.
            if source[0].role == Role::Source
                && let Some(plan) = self.with_field_text(&query.plan)?
            {
                (source[0].plan, query.plan) = (find_source(&plan)?, plan);
            }
        }
        Ok(())
    }

    /// Converts the columns of a query to the columns `assigned` of a table, and adds the defaults
    /// of the others.
    pub(crate) fn assign(
        &self,
        query: BoundPlan,
        table: &Definition,
        assigned: &[usize],
        conversion: Conversion,
    ) -> Planning<LogicalPlan> {
        let targets = Vec::from_iter(assigned.iter().copied().map(Some));
        let writes = [assigned_query(&query.plan, &targets, table, conversion)];
        let (rows, types) = self.review(query, &writes)?;
        for (field, column) in rows.schema().fields().iter().zip(assigned) {
            // 1.125 would read back as 1125.
            if (field.data_type().is_floating() || field.data_type().is_decimal())
                && table.decimal_comma_columns.contains(column)
            {
                return Err(decimal_comma_error(table.schema.field(*column).name()).into());
            }
        }
        let exact = writes[0].find_exact_columns(self);
        let (rows, state) = (tie_break::break_ties(rows, self.ties)?, self.executor.borrow_state());
        Ok(table.assign_rows((rows, &types), assigned, &exact, &state)?)
    }

    /// Whether one task must compute the new rows of a table, whose order later reads show.
    pub(crate) fn keeps_new_order(&self, kind: TableKind) -> bool {
        kind != TableKind::Files && self.ties == Ties::All
    }

    /// The physical plan of a query of a change, from `plan`.
    pub(crate) async fn plan_step(
        &self,
        query: &ChangeQuery,
        plan: &LogicalPlan,
    ) -> Planning<Arc<dyn ExecutionPlan>> {
        match query.keeps_order || query.role == Role::NewRows {
            true => self.runnable(plan, query.keeps_order).await,
            false => self.physical(plan).await,
        }
    }

    /// The same for a query that reads a spool.
    pub(crate) async fn plan_over(
        &self,
        query: &ChangeQuery,
        spool: Arc<dyn TableProvider>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let _timer = self.executor.timer.run();
        self.plan_step(query, &query.read_from(spool)?).await.map_err(Unplanned::into_error)
    }
}

fn find_destination(changed: ChangedTable<'_>) -> Result<Destination> {
    let table = changed.definition;
    if changed.written.verb() == Verb::Merge {
        // A few corrections may all look like numbers, and `upper(code)` must still bind.
        let strings = table.schema.fields().iter().filter(|it| it.data_type().is_string());
        return Ok(Destination::Merge(strings.map(|field| field.as_ref().clone()).collect()));
    }
    let Some(copy) = changed.written.as_insert().filter(|it| it.is_copy) else {
        return Ok(Destination::Table);
    };
    let listed = changed.listed_columns(copy)?.into_iter().map(|idx| &table.columns[idx]);
    let columns = listed.map(|it| (it.field.clone(), it.logical_type.clone())).collect();
    Ok(Destination::Copy(Arc::new(CopiedColumns { columns })))
}

fn assigned_query(
    plan: &LogicalPlan,
    columns: &[Option<usize>],
    table: &Definition,
    conversion: Conversion,
) -> AssignedQuery {
    let targets = (0..plan.schema().fields().len())
        .map(|idx| Some(Target::new(&table.columns[(*columns.get(idx)?)?], conversion)));
    AssignedQuery { plan: plan.clone(), targets: targets.collect() }
}

/// Whether the rows of a query come in another order than those of its input.
fn reorders_rows(query: &LogicalPlan) -> Result<bool> {
    use LogicalPlan::{Aggregate, Distinct, Join, Sort, Window};
    Ok(query.exists(|it| {
        Ok(matches!(it, Aggregate(_) | Distinct(_) | Join(_) | Sort(_) | Window(_)))
    })?)
}
