//! The rows of a table that is created, or written again by ALTER TABLE.

use std::sync::Arc;

use datafusion::arrow::datatypes::Schema;
use datafusion::physical_plan::ExecutionPlan;
use futures::{StreamExt, TryStreamExt, stream};
use swath_common::error::Result;
use swath_common::units::unique_names;
use swath_sql::binder::definition::{Definition, TableKind};
use swath_sql::statement::declarations::Declarations;
use swath_sql::types::logical::LogicalTypes;

use super::NewRows;
use super::context::Context;
use super::unique::OldRows;
use super::validator::Validator;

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
        context: &dyn Context,
        write: impl AsyncFnOnce(NewRows<'_>) -> Result<T>,
    ) -> Result<T> {
        let mut validator = Validator::compile(context, &self.definition).await?;
        let rows = match &self.rows {
            Some(plan) => {
                context
                    .executor()
                    .execute(Arc::clone(plan), self.definition.nullable_schema())
                    .await?
            }
            None => stream::empty().boxed(),
        };
        let written = write(rows.map(|batch| validator.accept(batch?)).boxed_local()).await?;
        validator.keys.run(context, OldRows::None).await?;
        Ok(written)
    }

    /// Only checks the constraints.
    pub(super) async fn validate(&self, context: &dyn Context) -> Result<()> {
        // A stream that is always ready would keep a cancellation from being noticed.
        let skip = async |_| {
            tokio::task::yield_now().await;
            Ok(())
        };
        self.write(context, async |rows| rows.try_for_each(skip).await).await
    }
}
