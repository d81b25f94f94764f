//! Plans the query of a COPY for its target.

use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder};
use datafusion::physical_plan::ExecutionPlan;
use swath_common::error::Result;
use swath_optimizer::logical::tie_break;
use swath_output::OutputFormat;
use swath_sql::binder::identifiers::is_same_name;
use swath_sql::types::assignment::TargetColumn;
use swath_sql::types::logical::LogicalTypes;

use super::Target;
use super::append_check::check_appended_numbers;
use super::logical_types::{Stored, assign_logical_types, unquote_variants};
use super::time_formats::format_times;
use super::time_zones::cast_appended_times;
use crate::planner::needs::Planning;
use crate::planner::{Bound, Planned, Planner};

/// A query on its way to files.
pub(crate) struct WrittenRows {
    pub(crate) plan: LogicalPlan,
    /// The names under which its columns are written.
    pub(crate) names: Vec<String>,
    pub(crate) types: LogicalTypes,
}

impl Target {
    /// The rows to write. `defaults` has columns that they get if the query lacks them.
    pub(crate) async fn plan_rows(
        &self,
        planner: &Planner<'_>,
        bound: &Bound<'_>,
        defaults: &[TargetColumn],
    ) -> Planning<(Arc<dyn ExecutionPlan>, SchemaRef)> {
        let query = planner.bind_plan(&bound.statement).await?;
        let names = bound.column_names(&query.plan);
        let stored = self.find_stored_types(planner).await?;
        let (plan, types) = planner.review(query, &[])?;
        let rows = WrittenRows { plan: tie_break::break_ties(plan, planner.ties)?, names, types };
        self.finish_rows(planner, self.convert_rows(planner, rows, stored, defaults).await?).await
    }

    /// Gives rows the logical types and the defaults of the table that they join.
    pub(crate) async fn convert_rows(
        &self,
        planner: &Planner<'_>,
        WrittenRows { mut plan, mut names, mut types }: WrittenRows,
        stored: Stored,
        defaults: &[TargetColumn],
    ) -> Result<WrittenRows> {
        if let (Some(existing), OutputFormat::Csv | OutputFormat::Tsv) =
            (&self.existing, self.format)
        {
            check_appended_numbers(planner, &existing.directory, &plan, &names).await?;
        }
        plan = unquote_variants(self, (plan, &names[..]), &mut types)?;
        plan = assign_logical_types(planner, stored, (plan, &names[..]), &mut types)?;
        plan = add_defaults(plan, &mut names, defaults, &planner.catalog.context().state())?;
        Ok(WrittenRows { plan, names, types })
    }

    /// The physical plan of rows that have all their columns, and the schema of the files.
    pub(crate) async fn finish_rows(
        &self,
        planner: &Planner<'_>,
        WrittenRows { plan, names, types }: WrittenRows,
    ) -> Planning<(Arc<dyn ExecutionPlan>, SchemaRef)> {
        let plan = cast_appended_times(planner, self, plan, &names).await?;
        let physical = planner.runnable(&format_times(planner, self, plan, &names)?, false).await?;
        let planned =
            Planned::from_plan(Arc::clone(&physical), Some(names.into_iter().map(Some).collect()));
        Ok((physical, self.mark_json(&planned.schema, &types)))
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
