//! Plans the rows of a load. Its columns are compared with those of the target in one way, and
//! then written as files or assigned to the columns of a table.

use std::sync::Arc;

use datafusion::arrow::datatypes::{Field, SchemaRef};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, Projection, lit};
use datafusion::physical_plan::ExecutionPlan;
use swath_common::error::Result;
use swath_optimizer::logical::tie_break;
use swath_sql::binder::BoundPlan;
use swath_sql::binder::definition::Definition;
use swath_sql::binder::identifiers::is_same_name;
use swath_sql::types::assignment::TargetColumn;

use super::columns::TargetKind;
use super::outputs::{fill_defaults, find_source_column};
use super::query::LoadQuery;
use crate::planner::assignment::{self, AssignedQuery, Conversion};
use crate::planner::needs::Planning;
use crate::planner::{Bound, Planner};
use crate::write::Target;
use crate::write::plan::WrittenRows;

/// The new rows with all columns of a table.
pub(super) struct AssignedRows {
    pub(super) plan: Arc<dyn ExecutionPlan>,
    /// The table with the columns and fields that the rows add to it.
    pub(super) table: Definition,
    /// Whether there are any.
    pub(super) has_additions: bool,
    /// For each column of the query, its position in the table.
    pub(super) positions: Vec<usize>,
}

/// A bound query whose columns the target takes.
struct Compared {
    query: BoundPlan,
    names: Vec<String>,
    additions: Vec<Field>,
}

impl LoadQuery {
    async fn bind_and_compare(
        &self,
        planner: &Planner<'_>,
        bound: &Bound<'_>,
        is_filled: impl Fn(&str) -> bool,
    ) -> Planning<Compared> {
        let query = planner.bind_plan(&bound.statement).await?;
        self.select_files(planner, &query.plan).await?;
        let names = bound.column_names(&query.plan);
        let find_stored = |(idx, name): (usize, &String)| {
            let field = self.target.existing().iter().find(|it| is_same_name(it.name(), name))?;
            if field.data_type().is_nested() {
                return None;
            }
            Some((find_source_column(&query.plan, idx)?, field.clone()))
        };
        self.selection.lock().first_stored = names.iter().enumerate().find_map(find_stored);
        let additions = self.target.find_additions(&names, query.plan.schema().fields());
        let (selection, notes) = (self.selection.lock().clone(), &planner.executor.notes);
        self.target.check((&names, &additions), is_filled, &selection, notes)?;
        Ok(Compared { query, names, additions })
    }

    /// The rows for a table that is changed through [`crate::table::Table`].
    pub(super) async fn plan_assigned(
        &self,
        planner: &Planner<'_>,
        bound: &Bound<'_>,
        table: &Definition,
    ) -> Planning<AssignedRows> {
        let is_filled = |name: &str| {
            table.find_column(name).is_ok_and(|idx| {
                table.columns[idx].default.is_some() || table.declared.is_generated(idx)
            })
        };
        let Compared { query, names, additions } =
            self.bind_and_compare(planner, bound, is_filled).await?;
        let mut table = table.clone();
        for addition in &additions {
            let given = names.iter().position(|name| name == addition.name());
            table.extend(addition, given.and_then(|idx| query.logical_types.get(idx)?.clone()));
        }
        let positions = table.find_assigned(&names)?;
        positions.iter().try_for_each(|position| table.check_takes_values(*position))?;
        let rows = planner.assign(query, &table, &positions, Conversion::Parse)?;
        let stored = Vec::from_iter(table.columns.iter().map(|it| it.field.name().clone()));
        let rows = match self.restrict_scans(rows)? {
            LogicalPlan::Projection(rows) => fill_defaults(planner, rows, &stored, &table.columns)?,
            rows => rows,
        };
        let plan = planner.runnable(&rows, planner.keeps_new_order(table.kind)).await?;
        Ok(AssignedRows { plan, table, has_additions: !additions.is_empty(), positions })
    }

    /// The rows for new files of a directory or a Delta table. `defaults` has the columns of a
    /// table with declarations.
    pub(super) async fn plan_written(
        &self,
        planner: &Planner<'_>,
        bound: &Bound<'_>,
        (target, defaults): (&Target, &[TargetColumn]),
    ) -> Planning<(Arc<dyn ExecutionPlan>, SchemaRef)> {
        let is_filled = |name: &str| {
            defaults.iter().any(|it| it.default.is_some() && is_same_name(it.field.name(), name))
        };
        let Compared { query, names, additions } =
            self.bind_and_compare(planner, bound, is_filled).await?;
        let stored = target.find_stored_types(planner).await?;
        let find_column = |name: &String| {
            let is_named = |it: &&Field| is_same_name(it.name(), name);
            let field = self.target.stored.iter().find(is_named)?;
            let logical = stored.as_ref().and_then(|(types, schema)| {
                types.get(schema.index_of(field.name()).ok()?)?.clone()
            });
            Some(TargetColumn::declared(additions.iter().find(is_named).unwrap_or(field), logical))
        };
        let columns = Vec::from_iter(names.iter().map(find_column));
        let to_target = |column: &TargetColumn| assignment::Target::new(column, Conversion::Parse);
        let targets = columns.iter().map(|column| column.as_ref().map(to_target)).collect();
        let assigned = AssignedQuery { plan: query.plan.clone(), targets };
        let (plan, types) = planner.review(query, &[assigned])?;
        let mut plan = tie_break::break_ties(self.restrict_scans(plan)?, planner.ties)?;
        if !defaults.is_empty() {
            let schema = Arc::clone(plan.schema());
            let rows = Projection::new_from_schema(Arc::new(plan), schema);
            plan = fill_defaults(planner, rows, &names, defaults)?;
        }
        let mut rows = WrittenRows { plan, names, types };
        if self.target.kind == TargetKind::Delta {
            rows = assign_nested(planner, rows, &columns)?;
        }
        let rows = target.convert_rows(planner, rows, stored, defaults).await?;
        let rows =
            put_in_order(add_missing(rows, self.target.existing())?, self.target.existing())?;
        target.finish_rows(planner, rows).await
    }
}

/// Converts nested columns as a table in the catalog does, whose errors name the whole type that a
/// value needs.
fn assign_nested(
    planner: &Planner<'_>,
    mut rows: WrittenRows,
    columns: &[Option<TargetColumn>],
) -> Result<WrittenRows> {
    let (schema, state) = (Arc::clone(rows.plan.schema()), planner.executor.borrow_state());
    let mut values = Vec::from_iter(schema.iter().map(Expr::from));
    rows.types.resize(values.len(), None);
    for (idx, column) in columns.iter().enumerate() {
        let (table, given) = schema.qualified_field(idx);
        if let Some(column) = column
            && column.field.data_type().is_nested()
            && given.data_type().is_nested()
        {
            let source = std::mem::replace(&mut rows.types[idx], column.logical_type.clone());
            let column = TargetColumn { is_exact: true, ..column.clone() };
            let value = column.assign(values[idx].clone(), source.as_ref(), &schema, &state)?;
            values[idx] = value.unalias().alias_qualified(table.cloned(), given.name());
        }
    }
    if values.iter().any(|value| value.try_as_col().is_none()) {
        rows.plan = LogicalPlanBuilder::from(rows.plan).project(values)?.build()?;
    }
    Ok(rows)
}

/// Adds the columns of the target that the rows lack, as NULL.
fn add_missing(mut rows: WrittenRows, existing: &[Field]) -> Result<WrittenRows> {
    let mut values = Vec::from_iter(rows.plan.schema().columns().into_iter().map(Expr::Column));
    let given_count = values.len();
    for field in existing {
        if !rows.names.iter().any(|name| is_same_name(name, field.name())) {
            let null = lit(ScalarValue::try_from(field.data_type())?);
            values.push(null.alias(format!("__swath_missing_{}", values.len())));
            rows.names.push(field.name().clone());
        }
    }
    if values.len() > given_count {
        rows.plan = LogicalPlanBuilder::from(rows.plan).project(values)?.build()?;
    }
    Ok(rows)
}

/// Orders the columns as in the target. A directory takes its order from whichever file sorts
/// first.
fn put_in_order(rows: WrittenRows, existing: &[Field]) -> Result<WrittenRows> {
    let WrittenRows { plan, names, types } = &rows;
    let mut order = Vec::from_iter(0..names.len());
    order.sort_by_cached_key(|at| {
        let stored = existing.iter().position(|it| it.name().eq_ignore_ascii_case(&names[*at]));
        stored.unwrap_or(usize::MAX)
    });
    if order.is_sorted() {
        return Ok(rows);
    }
    Ok(WrittenRows {
        names: order.iter().map(|at| names[*at].clone()).collect(),
        types: order.iter().map(|at| types.get(*at).cloned().flatten()).collect(),
        plan: LogicalPlanBuilder::from(plan.clone()).select(order)?.build()?,
    })
}
