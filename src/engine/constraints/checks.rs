//! CHECK constraints. Their conditions are planned as a query, so that they mean what they would in
//! one, and its projections are then evaluated on each batch of new rows.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, RecordBatch, RecordBatchOptions};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::TableProvider;
use datafusion::common::TableReference;
use datafusion::datasource::empty::EmptyTable;
use datafusion::error::DataFusionError;
use datafusion::execution::SessionState;
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::sql::sqlparser::ast::DataType as SqlType;

use super::unique::format_row;
use super::{Check, Declarations};
use crate::common::error::{Error, ErrorCode, Result};
use crate::engine::planner::{Planner, Request};
use crate::sql::ast::build;
use crate::sql::ast::inspect::is_subquery;
use crate::sql::ast::visit::has;
use crate::sql::binder::has_columns;
use crate::sql::parser::markers::as_written;
use crate::sql::types::logical::LogicalTypes;

/// The compiled CHECK constraints of a table.
#[derive(Debug, Clone, Default)]
pub(in crate::engine) struct RowChecks {
    /// How errors name each constraint.
    labels: Vec<String>,
    used_columns: Vec<usize>,
    /// Each with the schema of its input. The last one gives a column for each constraint.
    projections: Vec<(SchemaRef, Vec<Arc<dyn PhysicalExpr>>)>,
}

impl RowChecks {
    pub(in crate::engine) async fn compile(
        planner: &Planner<'_>,
        table: &str,
        schema: &SchemaRef,
        checks: &[Check],
        request: Request<'_>,
    ) -> Result<Self> {
        let (catalog, name) = (planner.catalog, TableReference::parse_str(table));
        let types = match catalog.stored_table(&name) {
            Ok(Some(stored)) => stored.logical_types(),
            _ => {
                let provider = catalog.context().table_provider(name).await;
                provider
                    .map(|it| catalog.default_schema().logical_types.get(&it))
                    .unwrap_or_default()
            }
        };
        Self::compile_with_types(planner, table, schema, types, checks, request).await
    }

    /// For a table that does not exist yet.
    pub(in crate::engine) async fn compile_with_types(
        planner: &Planner<'_>,
        table: &str,
        schema: &SchemaRef,
        types: LogicalTypes,
        checks: &[Check],
        request: Request<'_>,
    ) -> Result<Self> {
        if checks.is_empty() {
            return Ok(Self::default());
        }
        if checks.iter().any(|it| has(&it.condition, is_subquery) || has_columns(&it.condition)) {
            return Err(not_row_condition());
        }
        // NOT NULL may be checked later.
        let nullable = Arc::new(Declarations::default().with_nullability(schema));
        let rows: Arc<dyn TableProvider> = Arc::new(EmptyTable::new(nullable));
        planner.catalog.default_schema().logical_types.set(&rows, types);
        let mut own = planner.detached();
        let rows = build::table(own.add_hidden_table(rows), None, None);
        let items = checks.iter().enumerate().map(|(idx, check)| {
            let value = build::cast(check.condition.clone(), SqlType::Boolean);
            build::item(value, build::name(format!("swath_check{idx}")))
        });
        let query = build::statement(build::select_from(items, rows));
        let plan = own
            .plan_with(&query, request, async |planner, bound| {
                planner.logical(&bound.statement).await
            })
            .await?;
        let labels =
            checks.iter().map(|it| format!("{} of table {table}", as_written(&it.to_sql())));
        let mut compiled = RowChecks { labels: labels.collect(), ..Self::default() };
        let state = planner.executor.bounds.apply(planner.catalog.context().state());
        compiled.add_plan(&state.optimize(&plan)?, &state)?;
        Ok(compiled)
    }

    fn add_plan(&mut self, plan: &LogicalPlan, state: &SessionState) -> Result<()> {
        match plan {
            LogicalPlan::TableScan(scan) => {
                let all = || (0..plan.schema().fields().len()).collect();
                self.used_columns = scan.projection.clone().unwrap_or_else(all);
            }
            LogicalPlan::SubqueryAlias(alias) => self.add_plan(&alias.input, state)?,
            LogicalPlan::Projection(projection) => {
                self.add_plan(&projection.input, state)?;
                let schema = projection.input.schema();
                let exprs =
                    projection.expr.iter().map(|it| state.create_physical_expr(it.clone(), schema));
                let exprs = exprs.collect::<Result<Vec<_>, DataFusionError>>()?;
                self.projections.push((Arc::clone(schema.inner()), exprs));
            }
            _ => return Err(not_row_condition()),
        }
        Ok(())
    }

    /// Fails if a condition is false for one of these whole rows. NULL passes.
    pub(in crate::engine) fn check(&self, rows: &RecordBatch) -> Result<()> {
        for (label, values) in self.labels.iter().zip(self.evaluate(rows)?) {
            let values = values.as_boolean_opt().ok_or_else(not_row_condition)?;
            if let Some(row) = values.iter().position(|value| value == Some(false)) {
                let message = format!("row ({}) violates {label}", format_row(rows.columns(), row));
                return Err(Error::data(message).with_code(ErrorCode::CheckViolation));
            }
        }
        Ok(())
    }

    fn evaluate(&self, rows: &RecordBatch) -> Result<Vec<ArrayRef>, DataFusionError> {
        let options = RecordBatchOptions::new().with_row_count(Some(rows.num_rows()));
        let mut columns = rows.project(&self.used_columns)?.columns().to_vec();
        for (schema, exprs) in &self.projections {
            // The rows may differ in representation, such as their time zone.
            let inputs = columns.iter().zip(schema.fields().iter());
            let inputs = inputs.map(|(column, field)| cast(column, field.data_type()));
            let inputs = inputs.collect::<Result<Vec<_>, _>>()?;
            let input = RecordBatch::try_new_with_options(Arc::clone(schema), inputs, &options)?;
            let values = exprs.iter().map(|it| it.evaluate(&input)?.into_array(rows.num_rows()));
            columns = values.collect::<Result<_, DataFusionError>>()?;
        }
        Ok(columns)
    }
}

fn not_row_condition() -> Error {
    Error::sql("a CHECK constraint must be a condition on one row")
        .hint("remove subqueries, aggregates, window functions, unnest and COLUMNS")
}
