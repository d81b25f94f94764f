//! A view of a table whose TIMESTAMPTZ columns are stored with another zone than the session's.
//!
//! Datasets get the session time zone when they are opened. Tables in memory and those that a
//! program registers keep their types, and are wrapped each time that a statement looks them up.

use std::borrow::Cow;
use std::sync::Arc;

use async_trait::async_trait;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::{Session, TableFunctionArgs, TableFunctionImpl, TableProvider};
use datafusion::common::{Column, TableReference};
use datafusion::datasource::{ViewTable, provider_as_source};
use datafusion::error::Result;
use datafusion::logical_expr::dml::InsertOp;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, TableType, cast};
use datafusion::physical_expr::{PhysicalExpr, expressions};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::projection::ProjectionExec;
use swath_common::forward_scan;
use swath_common::time_zone::{UTC, schema_in_time_zone};

#[derive(Debug)]
pub(crate) struct ZonedTable {
    stored: Arc<dyn TableProvider>,
    schema: SchemaRef,
    /// The casts over a scan. The planner inlines it, so filters and projections reach the table.
    view: Box<dyn TableProvider>,
}

impl ZonedTable {
    /// The table as a session with this time zone sees it.
    pub(crate) fn wrap(
        name: &str,
        stored: Arc<dyn TableProvider>,
        zone: &str,
    ) -> Result<Arc<dyn TableProvider>> {
        let stored_schema = stored.schema();
        let schema = schema_in_time_zone(&stored_schema, zone);
        if schema.fields() == stored_schema.fields() {
            return Ok(stored);
        }
        let source = provider_as_source(Arc::clone(&stored));
        let scan = LogicalPlanBuilder::scan(TableReference::bare(name), source, None)?;
        let mut columns = Vec::with_capacity(schema.fields().len());
        for ((qualifier, field), seen) in scan.schema().iter().zip(schema.fields().iter()) {
            let column = Expr::Column(Column::from((qualifier, field)));
            columns.push(match field.data_type() == seen.data_type() {
                true => column,
                false => cast(column, seen.data_type().clone()).alias(field.name()),
            });
        }
        let view = Box::new(ViewTable::new(scan.project(columns)?.build()?, None));
        Ok(Arc::new(ZonedTable { stored, schema, view }))
    }

    /// The table that holds the rows of one that [`ZonedTable::wrap`] has returned.
    pub(crate) fn stored(table: &Arc<dyn TableProvider>) -> &Arc<dyn TableProvider> {
        table.downcast_ref::<ZonedTable>().map_or(table, |zoned| &zoned.stored)
    }
}

#[async_trait]
impl TableProvider for ZonedTable {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.schema)
    }

    fn table_type(&self) -> TableType {
        self.stored.table_type()
    }

    fn get_table_definition(&self) -> Option<&str> {
        self.stored.get_table_definition()
    }

    fn get_logical_plan(&self) -> Option<Cow<'_, LogicalPlan>> {
        self.view.get_logical_plan()
    }

    fn get_column_default(&self, column: &str) -> Option<&Expr> {
        self.stored.get_column_default(column)
    }

    forward_scan!(ZonedTable);

    async fn insert_into(
        &self,
        state: &dyn Session,
        input: Arc<dyn ExecutionPlan>,
        insert_op: InsertOp,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let (given, stored) = (input.schema(), self.stored.schema());
        let mut columns: Vec<(Arc<dyn PhysicalExpr>, String)> = Vec::new();
        for (idx, (from, to)) in given.fields().iter().zip(stored.fields().iter()).enumerate() {
            let column = Arc::new(expressions::Column::new(from.name(), idx));
            let converted = expressions::cast(column, &given, to.data_type().clone())?;
            columns.push((converted, to.name().clone()));
        }
        let rows = Arc::new(ProjectionExec::try_new(columns, input)?);
        self.stored.insert_into(state, rows, insert_op).await
    }
}

impl ZonedTable {
    async fn plan_scan(
        &self,
        state: &dyn Session,
        projection: Option<&Vec<usize>>,
        filters: &[Expr],
        limit: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        self.view.scan(state, projection, filters, limit).await
    }
}

/// A program's table function, whose tables are wrapped like those that it registers.
#[derive(Debug)]
pub(crate) struct ZonedFunction {
    pub(crate) name: String,
    pub(crate) function: Arc<dyn TableFunctionImpl>,
}

impl TableFunctionImpl for ZonedFunction {
    fn call_with_args(&self, args: TableFunctionArgs<'_, '_>) -> Result<Arc<dyn TableProvider>> {
        let zone = args.session().config_options().execution.time_zone.as_deref();
        ZonedTable::wrap(&self.name, self.function.call_with_args(args)?, zone.unwrap_or(UTC))
    }
}
