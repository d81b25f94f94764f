//! Plans the query of a COPY for its target.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, Projection};
use datafusion::physical_plan::ExecutionPlan;
use swath_common::error::Result;
use swath_optimizer::logical::tie_break;
use swath_output::OutputFormat;
use swath_sql::binder::identifiers::is_same_name;
use swath_sql::types::assignment::TargetColumn;

use super::Target;
use super::append_check::check_appended_numbers;
use super::logical_types::{assign_logical_types, find_stored_types, unquote_variants};
use super::time_formats::format_times;
use super::time_zones::cast_appended_times;
use crate::planner::assignment::{self, AssignedQuery, Conversion};
use crate::planner::load_outputs::fill_defaults;
use crate::planner::rebind::Planning;
use crate::planner::{Bound, Planned, Planner};

impl Target {
    /// The rows to write. `defaults` has columns that they get if the query lacks them.
    pub(crate) async fn plan_rows(
        &self,
        planner: &Planner<'_>,
        bound: &Bound<'_>,
        defaults: &[TargetColumn],
    ) -> Planning<(Arc<dyn ExecutionPlan>, SchemaRef)> {
        let query = planner.bind_plan(&bound.statement).await?;
        let mut names = bound.column_names(&query.plan);
        let (mut writes, stored) = (Vec::new(), find_stored_types(planner, self).await?);
        let load = self.load.as_ref().zip(planner.destination.as_load());
        if load.is_some() {
            let named = |name: &String| {
                let found = planner
                    .destination
                    .expected_columns()
                    .iter()
                    .find(|it| it.name().eq_ignore_ascii_case(name));
                let logical = stored.as_ref().and_then(|(types, schema)| {
                    types.get(schema.index_of(found?.name()).ok()?)?.clone()
                });
                found.map(|it| assignment::Target::new(it.data_type(), logical, Conversion::Parse))
            };
            writes.push(AssignedQuery {
                plan: query.plan.clone(),
                targets: names.iter().map(named).collect(),
            });
        }
        let (mut logical, mut types) = planner.review(query, &writes)?;
        if let Some((_, source)) = load {
            source.select_files(planner, &logical).await?;
            logical = source.restrict_scans(logical)?;
        }
        if let (Some(existing), OutputFormat::Csv | OutputFormat::Tsv) =
            (&self.existing, self.format)
        {
            check_appended_numbers(planner, &existing.directory, &logical, &names).await?;
        }
        let mut logical = tie_break::break_ties(logical, planner.ties)?;
        if load.is_some() && !defaults.is_empty() {
            let schema = Arc::clone(logical.schema());
            let rows = Projection::new_from_schema(Arc::new(logical), schema);
            logical = fill_defaults(planner, rows, &names, defaults)?;
        }
        logical = unquote_variants(self, (logical, &names[..]), &mut types)?;
        logical = assign_logical_types(planner, stored, (logical, &names[..]), &mut types)?;
        let mut logical =
            add_defaults(logical, &mut names, defaults, &planner.catalog.context().state())?;
        if let Some((columns, source)) = load {
            let (selection, notes) = (source.selection.lock().clone(), &planner.executor.notes);
            logical = columns.complete(
                (logical, &mut names),
                self.partition_keys(),
                &selection,
                notes,
            )?;
        }
        let logical = cast_appended_times(planner, self, logical, &names).await?;
        let mut logical = format_times(planner, self, logical, &names)?;
        if let Some(load) = &self.load {
            let mut by_name: HashMap<_, _> = names.iter().cloned().zip(types).collect();
            logical = load.put_in_order(logical, &mut names)?;
            types = names.iter().map(|name| by_name.remove(name).flatten()).collect();
        }
        let physical = planner.runnable(&logical, false).await?;
        let planned =
            Planned::from_plan(Arc::clone(&physical), Some(names.into_iter().map(Some).collect()));
        Ok((physical, self.mark_json(&planner.executor.runtime, &planned.schema, &types)))
    }
}

fn add_defaults(
    plan: LogicalPlan,
    names: &mut Vec<String>,
    columns: &[TargetColumn],
    state: &SessionState,
) -> Result<LogicalPlan> {
    let mut values: Vec<Expr> = Vec::new();
    for column in columns {
        if let Some(default) = &column.default
            && !names.iter().any(|name| is_same_name(name, column.field.name()))
        {
            values.push(column.assign(default.clone(), None, plan.schema(), state)?);
            names.push(column.field.name().clone());
        }
    }
    if values.is_empty() {
        return Ok(plan);
    }
    let given = plan.schema().columns().into_iter().map(Expr::Column);
    Ok(LogicalPlanBuilder::from(plan).project(given.chain(values))?.build()?)
}
