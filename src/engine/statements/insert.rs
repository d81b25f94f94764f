//! INSERT and COPY ... FROM, into every kind of table.

use std::sync::Arc;

use datafusion::datasource::provider_as_source;
use datafusion::logical_expr::dml::InsertOp;
use datafusion::logical_expr::{DmlStatement, Expr, LogicalPlan, Projection, WriteOp};
use datafusion::physical_plan::ExecutionPlan;
use futures::StreamExt;
use swath_common::error::Result;
use swath_common::notes::NoteKind;
use swath_optimizer::logical::tie_break;
use swath_sql::ast::build;
use swath_sql::ast::inspect::inherits_column_order;
use swath_sql::binder::BoundPlan;
use swath_sql::binder::identifiers::table_reference;
use swath_sql::locations::copy_from::CopiedColumns;
use swath_sql::statement::change::{Change, Insert, InsertColumns, find_misplaced};
use swath_sql::statement::on_conflict::{OnConflict, Resolution};
use swath_sql::types::assignment::{TargetColumn, check_width};
use swath_storage::load_record::Load;

use super::change::run_change;
use super::changed_table::{ReturnedRows, inserted_count};
use super::inherited_record::Inheritance;
use crate::planner::assignment::{AssignedQuery, Conversion, Target, Writes};
use crate::planner::column_use::decimal_comma_error;
use crate::planner::rebind::Planning;
use crate::planner::{Planned, Planner, Request};
use crate::runtime::read_set::ReadSet;
use crate::table::create::{plan_new_rows, reorders_rows};
use crate::table::definition::{Definition, TableKind};
use crate::table::memory::MemoryTable;
use crate::table::unique::OldRows;
use crate::table::validator::Validator;
use crate::table::{AppendTarget, Staged, Table, find_table, names_files};

pub(super) async fn run_insert(
    planner: &mut Planner<'_>,
    statement: &Change,
    insert: &Insert,
    request: Request<'_>,
) -> Result<Planned> {
    if let Some(planned) = insert_into_foreign(planner, statement, insert, request).await? {
        return Ok(planned);
    }
    if insert.on_conflict.is_some() {
        return run_change(planner, statement, request).await;
    }
    let table = find_table(planner, &statement.table).await?;
    let mut target = table.append(planner).await?;
    planner.inherited.read_set = Some(ReadSet::default());
    let definition = target.definition.clone();
    Inheritance::watch(planner);
    let (plan, _) = plan_rows(planner, insert, &definition, request).await?;
    let mut load = None;
    if let Some(inputs) = Inheritance::take(planner, Some(&plan)) {
        let base = Some(target.writer.load_record()?);
        load = inputs.into_load(planner, (Some(&statement.table), definition.kind), base).await?;
    }
    let mut returned = ReturnedRows::new(planner, statement, &definition);
    let (staged, count) =
        append(planner, (table.as_ref(), target), plan, load, returned.as_mut()).await?;
    let result = match returned {
        Some(rows) => rows.evaluate(planner, statement, &definition, request).await?,
        None => inserted_count(count, definition.kind)?,
    };
    staged.commit().await.map(|()| result)
}

/// Stages the rows of a plan unless they violate a constraint, and counts them.
pub(super) async fn append(
    planner: &Planner<'_>,
    (table, target): (&dyn Table, AppendTarget),
    plan: Arc<dyn ExecutionPlan>,
    load: Option<Load>,
    mut returned: Option<&mut ReturnedRows>,
) -> Result<(Staged, u64)> {
    let (mut validator, mut count) = (Validator::compile(planner, &target.definition).await?, 0);
    let old = if validator.keys.has_keys() {
        OldRows::All(table.scan(planner).await?)
    } else {
        OldRows::None
    };
    let schema = plan.schema();
    planner.executor.timer.check()?;
    let rows = planner.executor.execute_lazily(plan, Arc::clone(&schema)).map(|batch| {
        let batch = validator.validate(batch?)?;
        count += batch.num_rows() as u64;
        returned.iter_mut().try_for_each(|rows| rows.push(&batch, |_| "INSERT"))?;
        Ok(batch)
    });
    let staged = target.writer.stage(planner, schema, rows.boxed_local(), load).await?;
    validator.keys.run(planner, old).await?;
    Ok((staged, count))
}

/// Plans the new rows, with all columns of the table. Also returns those that the statement
/// assigns.
pub(super) async fn plan_rows(
    planner: &mut Planner<'_>,
    insert: &Insert,
    table: &Definition,
    request: Request<'_>,
) -> Result<(Arc<dyn ExecutionPlan>, Vec<usize>)> {
    with_bound_rows(
        planner,
        insert,
        table,
        request,
        async |planner, rows, keeps_order, assigned| {
            // A sequence numbers the rows in the order in which they are stored.
            let is_numbered = |(idx, column): (usize, &TargetColumn)| {
                !assigned.contains(&idx) && column.default.as_ref().is_some_and(Expr::is_volatile)
            };
            let keeps_order = keeps_order
                || table.columns.iter().enumerate().any(is_numbered) && !reorders_rows(&rows)?;
            Ok((plan_new_rows(planner, &rows, table.kind, keeps_order).await?, assigned))
        },
    )
    .await
}

/// Binds the new rows, and passes them to `plan` with whether their order matters and with the
/// assigned columns.
async fn with_bound_rows<T>(
    planner: &mut Planner<'_>,
    insert: &Insert,
    table: &Definition,
    request: Request<'_>,
    plan: impl AsyncFn(&Planner<'_>, LogicalPlan, bool, Vec<usize>) -> Planning<T>,
) -> Result<T> {
    let listed = match &insert.columns {
        InsertColumns::Listed(names) => table.find_assigned(names)?,
        _ => table.assignable_columns(),
    };
    let mut targets: Vec<TargetColumn> =
        listed.iter().map(|idx| table.columns[*idx].clone()).collect();
    planner.has_target = true;
    planner.copied_columns = insert.is_copy.then(|| CopiedColumns {
        columns: targets.iter().map(|it| (it.field.clone(), it.logical_type.clone())).collect(),
        have_fixed_types: table.kind != TableKind::Files,
    });
    if insert.columns == InsertColumns::ByName || insert.source.is_none() {
        targets.clear();
    }
    let source =
        insert.source.as_deref().cloned().unwrap_or_else(|| build::select_value(build::null()));
    planner
        .plan_with(&source.into(), request, async |planner, bound| {
            let query = planner.bind_rows(&bound.statement, &targets).await?;
            let names = bound.column_names(&query.plan);
            let assigned = match &insert.columns {
                _ if insert.source.is_none() => Vec::new(),
                InsertColumns::ByName => table.find_assigned(&names)?,
                InsertColumns::All if are_reordered(table, &names) => {
                    let message = "the query has the columns of the directory in a different order; matched them by name";
                    planner.executor.notes.add(NoteKind::Layout, message);
                    table.find_assigned(&names)?
                }
                _ => {
                    check_width(names.len(), listed.len())?;
                    report_misplaced(planner, insert, &targets, &names);
                    listed.clone()
                }
            };
            let rows = assign(planner, query, table, &assigned, Conversion::Cast)?;
            plan(planner, rows, bound.keeps_order, assigned).await
        })
        .await
}

/// Converts the columns of a query to the columns `assigned` of a table, and adds the defaults of
/// the others.
pub(super) fn assign(
    planner: &Planner<'_>,
    query: BoundPlan,
    table: &Definition,
    assigned: &[usize],
    conversion: Conversion,
) -> Planning<LogicalPlan> {
    let target = |idx: &usize| {
        let column = &table.columns[*idx];
        Some(Target::new(
            column.field.data_type(),
            if column.is_inferred { Conversion::Lossless } else { conversion },
        ))
    };
    let mut targets: Vec<_> = assigned.iter().map(target).collect();
    targets.resize(query.plan.schema().fields().len(), None);
    let queries = vec![AssignedQuery { plan: query.plan.clone(), targets }];
    let writes = Writes { queries };
    let (rows, given_types) = planner.review(query, &writes)?;
    let unreported = writes.queries[0].find_unreported_rounding();
    let (rows, state) =
        (tie_break::break_ties(rows, planner.ties)?, planner.executor.borrow_state());
    let value = |(idx, column): (usize, &TargetColumn)| {
        let Some(given) = assigned.iter().position(|it| *it == idx) else {
            return column.assign(
                column.default.clone().unwrap_or_default(),
                None,
                rows.schema(),
                &state,
            );
        };
        let data_type = rows.schema().field(given).data_type();
        // 1.125 would read back as 1125.
        if (data_type.is_floating() || data_type.is_decimal())
            && table.decimal_comma_columns.contains(&idx)
        {
            return Err(decimal_comma_error(column.field.name()));
        }
        let value = Expr::from(rows.schema().qualified_field(given));
        let given_type = given_types.get(given).and_then(Option::as_ref);
        let mut column = column.clone();
        column.reports_rounding |= unreported.contains(&given);
        match conversion {
            Conversion::Parse => column.assign_exactly(value, given_type, rows.schema(), &state),
            _ => column.assign(value, given_type, rows.schema(), &state),
        }
    };
    let values = table.columns.iter().enumerate().map(value).collect::<Result<_>>()?;
    Ok(LogicalPlan::Projection(Projection::try_new(values, Arc::new(rows))?))
}

/// Warns if the names of the source contradict an order that the statement does not spell out.
fn report_misplaced(
    planner: &Planner<'_>,
    insert: &Insert,
    targets: &[TargetColumn],
    names: &[String],
) {
    if !insert.source.as_ref().is_some_and(|query| inherits_column_order(&query.body)) {
        return;
    }
    // VALUES and files without a header have names such as `column1`.
    let is_invented =
        |name: &str| name.strip_prefix("column").is_some_and(|it| it.parse::<usize>().is_ok());
    let targets: Vec<&String> = targets.iter().map(|it| it.field.name()).collect();
    if let Some((target, source)) = find_misplaced(&targets, names).find(|(_, it)| !is_invented(it))
    {
        let message = format!(
            "assigned `{source}` to `{target}`, because columns are matched by position; use \
             INSERT INTO ... BY NAME, or list the columns in a SELECT"
        );
        planner.executor.notes.add(NoteKind::Layout, message);
    }
}

/// Whether names are those of the columns of some files, in another order. Partition keys come last
/// in a directory, wherever they were in the query that wrote it.
fn are_reordered(table: &Definition, names: &[String]) -> bool {
    table.kind == TableKind::Files
        && names.len() == table.columns.len()
        && table.find_assigned(names).is_ok_and(|positions| !positions.is_sorted())
}

/// Streams the rows to a table of the program, which may also implement OR REPLACE. `None` for any
/// other statement.
async fn insert_into_foreign(
    planner: &mut Planner<'_>,
    statement: &Change,
    insert: &Insert,
    request: Request<'_>,
) -> Result<Option<Planned>> {
    let Ok(name) = table_reference(&statement.table) else { return Ok(None) };
    let operation = match &insert.on_conflict {
        _ if statement.returning.is_some()
            || names_files(planner, &statement.table)
            || planner.catalog.is_stored(&name) =>
        {
            return Ok(None);
        }
        None => InsertOp::Append,
        Some(OnConflict { resolution: Resolution::Replace, is_shorthand: true, .. }) => {
            InsertOp::Replace
        }
        Some(_) => return Ok(None),
    };
    let table = MemoryTable::find(planner, &statement.table).await?;
    let Some(provider) = table.as_foreign() else { return Ok(None) };
    let definition = table.definition(planner);
    let plan =
        with_bound_rows(planner, insert, &definition, request, async |planner, rows, _, _| {
            let target = provider_as_source(Arc::clone(provider));
            let insert =
                DmlStatement::new(name.clone(), target, WriteOp::Insert(operation), Arc::new(rows));
            planner.runnable(&LogicalPlan::Dml(insert), false).await
        });
    Ok(Some(Planned::from_plan(plan.await?, None)))
}
