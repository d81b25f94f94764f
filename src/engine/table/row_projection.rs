//! Expressions on single rows: CHECK constraints and generated columns.
//!
//! They are planned as a query, so that they mean what they would in one, and its projections are
//! then evaluated on each batch of new rows.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch, RecordBatchOptions};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::error::DataFusionError;
use datafusion::execution::SessionState;
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_expr::PhysicalExpr;
use swath_common::error::Result;
use swath_sql::binder::declared::{Declared, not_on_one_row};
use swath_sql::binder::definition::Definition;

use super::context::Context;

#[derive(Debug)]
pub(super) struct RowProjection {
    used_columns: Vec<usize>,
    /// Each with the schema of its input. The last one gives the result.
    projections: Vec<(SchemaRef, Vec<Arc<dyn PhysicalExpr>>)>,
}

impl RowProjection {
    pub(super) async fn compile(
        context: &dyn Context,
        table: &Definition,
        kind: Declared,
    ) -> Result<Option<Self>> {
        let Some(plan) = context.declared(table, kind).await? else { return Ok(None) };
        let mut compiled = RowProjection { used_columns: Vec::new(), projections: Vec::new() };
        let state = context.executor().bounds.apply(context.catalog().context().state());
        compiled.add_plan(&swath_optimizer::analyze_and_optimize(&state, plan)?, &state)?;
        if kind == Declared::Generated {
            let inputs = table.assignable_columns();
            compiled.used_columns.iter_mut().for_each(|idx| *idx = inputs[*idx]);
        }
        Ok(Some(compiled))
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
            _ => return Err(not_on_one_row()),
        }
        Ok(())
    }

    /// The values for rows that start with the columns of the table.
    pub(super) fn evaluate(&self, rows: &RecordBatch) -> Result<Vec<ArrayRef>, DataFusionError> {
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
