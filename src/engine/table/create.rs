//! The rows of a table that is created, or written again by ALTER TABLE.

use std::sync::Arc;

use datafusion::arrow::datatypes::Schema;
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_plan::ExecutionPlan;
use futures::{StreamExt, TryStreamExt, stream};
use swath_common::error::Result;
use swath_common::traverse::Traverse;
use swath_common::units::unique_names;
use swath_optimizer::logical::tie_break::Ties;
use swath_sql::statement::declarations::Declarations;
use swath_sql::types::logical::LogicalTypes;

use super::NewRows;
use super::definition::{Definition, TableKind};
use super::unique::OldRows;
use super::validator::Validator;
use crate::planner::Planner;
use crate::planner::rebind::Planning;

/// A table that does not exist yet.
pub(crate) struct NewTable {
    pub(crate) definition: Definition,
    /// `None` if it has no rows.
    pub(crate) rows: Option<Arc<dyn ExecutionPlan>>,
}

impl NewTable {
    /// `schema` has the columns of the rows, whose names need not be unique.
    pub(crate) fn new(
        name: String,
        kind: TableKind,
        (schema, types): (&Schema, &LogicalTypes),
        declared: Declarations,
        rows: Option<Arc<dyn ExecutionPlan>>,
    ) -> Self {
        let names = unique_names(schema.fields().iter().map(|field| field.name().clone()));
        let fields = schema.fields().iter().zip(names);
        let fields =
            fields.map(|(field, name)| field.as_ref().clone().with_name(name).with_nullable(true));
        let schema = Schema::new(fields.collect::<Vec<_>>());
        NewTable { definition: Definition::new(name, kind, &schema, types, declared), rows }
    }

    /// Passes the rows to `write`, and fails if they violate a constraint.
    pub(super) async fn write<T>(
        &self,
        planner: &Planner<'_>,
        write: impl AsyncFnOnce(NewRows<'_>) -> Result<T>,
    ) -> Result<T> {
        let mut validator = Validator::compile(planner, &self.definition).await?;
        let rows = match &self.rows {
            Some(plan) => {
                planner
                    .executor
                    .execute(Arc::clone(plan), self.definition.nullable_schema())
                    .await?
            }
            None => stream::empty().boxed(),
        };
        let written = write(rows.map(|batch| validator.accept(batch?)).boxed_local()).await?;
        validator.keys.run(planner, OldRows::None).await?;
        Ok(written)
    }

    /// Only checks the constraints.
    pub(super) async fn validate(&self, planner: &Planner<'_>) -> Result<()> {
        // A stream that is always ready would keep a cancellation from being noticed.
        let skip = async |_| {
            tokio::task::yield_now().await;
            Ok(())
        };
        self.write(planner, async |rows| rows.try_for_each(skip).await).await
    }
}

/// The plan of the rows that a query adds to a table. Its ties are broken already.
pub(crate) async fn plan_new_rows(
    planner: &Planner<'_>,
    query: &LogicalPlan,
    kind: TableKind,
    keeps_order: bool,
) -> Planning<Arc<dyn ExecutionPlan>> {
    // The order of the rows is visible when the table is read later.
    let keeps_order = keeps_order
        || kind != TableKind::Files && planner.ties == Ties::All
        || kind == TableKind::Catalog && !reorders_rows(query)?;
    planner.runnable(query, keeps_order).await
}

/// Whether the rows of a query come in another order than those of its input.
pub(crate) fn reorders_rows(query: &LogicalPlan) -> Result<bool> {
    Ok(query.exists(|node| {
        Ok(matches!(
            node,
            LogicalPlan::Aggregate(_)
                | LogicalPlan::Distinct(_)
                | LogicalPlan::Join(_)
                | LogicalPlan::Sort(_)
                | LogicalPlan::Window(_)
        ))
    })?)
}
