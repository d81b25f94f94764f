//! An empty Delta table, which gets its columns, constraints and defaults in one version.

use datafusion::arrow::array::RecordBatch;
use swath_common::error::{Error, Result};
use swath_output::delta::storable_schema;
use swath_sql::binder::definition::Definition;

use super::delta_alter::declare;
use crate::runtime::shared::blocking;
use crate::table::context::{Context, with_defaults};
use crate::table::validator::Validator;
use crate::write::{Target, partition_positions};

/// Returns the result of the statement. A replaced table loses its constraints and defaults.
pub(crate) async fn create_empty(
    context: &dyn Context,
    mut target: Target,
    definition: Definition,
) -> Result<RecordBatch> {
    let mut definition = with_defaults(context, definition).await?;
    let schema = definition.nullable_schema();
    let names: Vec<String> = schema.fields().iter().map(|field| field.name().clone()).collect();
    let keys = partition_positions(target.partition_keys(), &names)?;
    let write = target.as_delta_mut().ok_or_else(|| Error::internal("expected a Delta table"))?;
    let mut log = write.table.redefine(&storable_schema(&schema)?, keys)?;
    declare(&mut log, &mut definition, &write.table, false)?;
    write.table = log.into_rewritten()?;
    // A condition that does not bind would fail every later write.
    Validator::compile(context, &definition).await?;
    let staged = context.write(target, schema, Box::pin(futures::stream::empty())).await?;
    blocking(move || staged.commit()).await
}
