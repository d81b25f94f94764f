//! What a table may ask of the statement that uses it.

use std::sync::Arc;

use async_trait::async_trait;
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::TableProvider;
use datafusion::logical_expr::LogicalPlan;
use swath_common::error::Result;
use swath_dataset::Dataset;
use swath_sql::binder::declared::Declared;
use swath_sql::binder::definition::Definition;
use swath_sql::locations::sources::Source;

use super::NewRows;
use crate::catalog::session_catalog::SessionCatalog;
use crate::planner::nested::Inherited;
use crate::planner::open::OpenTable;
use crate::runtime::executor::Executor;
use crate::write::Target;
use crate::write::writer::StagedWrite;

#[async_trait(?Send)]
pub(crate) trait Context {
    fn catalog(&self) -> &SessionCatalog;

    fn executor(&self) -> &Executor;

    fn inherited(&self) -> &Inherited;

    /// A context that reports nothing about the files that it opens.
    fn without_notes(&self) -> Box<dyn Context + '_>;

    /// Opens all files of a source, from a new listing.
    async fn open_whole(&self, source: &Source) -> Result<OpenTable>;

    /// Opens plain files that get more rows.
    async fn open_appended(&self, source: &Source) -> Result<Arc<Dataset>>;

    /// The rows of a table with a declared schema, in order.
    async fn read_all(&self, table: Arc<dyn TableProvider>) -> Result<Vec<RecordBatch>>;

    /// Runs a query over complete tables, without notes.
    async fn query(&self, query: &LogicalPlan) -> Result<Vec<RecordBatch>>;

    async fn write(&self, to: Target, schema: SchemaRef, rows: NewRows<'_>) -> Result<StagedWrite>;

    /// The bound expressions of one kind that a table declares, if there are any.
    async fn declared(&self, table: &Definition, kind: Declared) -> Result<Option<LogicalPlan>>;
}

pub(crate) async fn with_defaults(
    context: &dyn Context,
    mut table: Definition,
) -> Result<Definition> {
    if let Some(plan) = context.declared(&table, Declared::Defaults).await? {
        for (field, value) in plan.schema().fields().iter().zip(plan.expressions()) {
            let column = table.find_column(field.name())?;
            table.columns[column].set_default(Some(value.unalias()))?;
        }
    }
    Ok(table)
}
