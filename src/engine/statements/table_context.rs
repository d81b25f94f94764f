//! The planner as the context of a table.

use std::sync::Arc;

use async_trait::async_trait;
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::TableProvider;
use datafusion::logical_expr::LogicalPlan;
use swath_common::error::Result;
use swath_dataset::Dataset;
use swath_dataset::inspect::file_selection::FileSelection;
use swath_sql::binder::declared::Declared;
use swath_sql::binder::definition::Definition;
use swath_sql::locations::sources::Source;

use crate::catalog::session_catalog::SessionCatalog;
use crate::planner::Planner;
use crate::planner::needs::Unplanned;
use crate::planner::nested::Inherited;
use crate::planner::open::OpenTable;
use crate::runtime::direct;
use crate::runtime::executor::Executor;
use crate::table::NewRows;
use crate::table::context::Context;
use crate::write::Target;
use crate::write::writer::StagedWrite;

#[async_trait(?Send)]
impl Context for Planner<'_> {
    fn catalog(&self) -> &SessionCatalog {
        self.catalog
    }

    fn executor(&self) -> &Executor {
        &self.executor
    }

    fn inherited(&self) -> &Inherited {
        &self.inherited
    }

    fn without_notes(&self) -> Box<dyn Context + '_> {
        Box::new(self.quiet())
    }

    async fn open_whole(&self, source: &Source) -> Result<OpenTable> {
        let mut planner = self.clone();
        planner.executor.files = FileSelection::default();
        planner.executor.files.select_all();
        planner.inherited.read_set = None;
        let table = planner.open_table(source).await?;
        table.as_dataset().map_or(Ok(()), |table| table.dataset().check_no_conflicts())?;
        Ok(table)
    }

    async fn open_appended(&self, source: &Source) -> Result<Arc<Dataset>> {
        self.open_dataset(source).await
    }

    async fn read_all(&self, table: Arc<dyn TableProvider>) -> Result<Vec<RecordBatch>> {
        Ok(self.executor.collect(self.plan_full_scan(table).await?).await?.concat())
    }

    async fn query(&self, query: &LogicalPlan) -> Result<Vec<RecordBatch>> {
        let mut detached = self.detached();
        detached.executor.cancellation = self.executor.cancellation.clone();
        let plan = detached.physical(query).await;
        Ok(detached.executor.collect(plan.map_err(Unplanned::into_error)?).await?.concat())
    }

    async fn write(&self, to: Target, schema: SchemaRef, rows: NewRows<'_>) -> Result<StagedWrite> {
        to.stage(self, schema, rows).await
    }

    async fn declared(&self, table: &Definition, kind: Declared) -> Result<Option<LogicalPlan>> {
        let values = table.unbound(kind, &self.catalog.context().state_ref().read())?;
        let Some(values) = values else { return Ok(None) };
        // They may call any function, and no plan shows that.
        direct::abandon()?;
        // Only a default can read files.
        let is_default = kind == Declared::Defaults;
        let mut planner = if is_default { self.with_inferred_types() } else { self.detached() };
        Box::pin(planner.bind_part(values)).await.map(Some)
    }
}
