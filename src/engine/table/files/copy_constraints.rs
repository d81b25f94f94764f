//! The constraints and defaults of a table that COPY writes to.
//!
//! Unlike INSERT, COPY matches columns by name, and may add, widen or replace them. So constraints
//! are bound to the columns that the table has after the write. One that is added meanwhile makes
//! the commit a conflict.

use std::sync::Arc;

use datafusion::arrow::array::{RecordBatch, new_null_array};
use datafusion::arrow::datatypes::{Field, Schema, SchemaRef};
use datafusion::catalog::TableProvider;
use futures::StreamExt;
use swath_common::error::{ErrorCode, Result};
use swath_output::commit::IfExists;
use swath_sql::binder::definition::Definition;
use swath_sql::binder::identifiers::is_same_name;
use swath_sql::locations::sources::Source;

#[cfg(feature = "delta")]
use super::delta::{define, layout_of};
use super::directory::define_directory;
use crate::table::NewRows;
use crate::table::context::{Context, with_defaults};
use crate::table::unique::OldRows;
use crate::table::validator::{Validator, conform};
use crate::write::type_guard::widen_without_strings;
use crate::write::writer::StagedWrite;
use crate::write::{Target, partition_positions};

/// Converts the rows of the query to the columns of the table.
type Convert = Box<dyn Fn(&RecordBatch) -> Result<RecordBatch>>;

/// The existing table, if it has declarations and the write adds to it. Its defaults are bound.
pub(crate) async fn open_existing(
    context: &dyn Context,
    target: &Target,
) -> Result<Option<Definition>> {
    let Some(text) = target.declarations().filter(|_| target.if_exists().keeps_existing_files())
    else {
        return Ok(None);
    };
    let Some(rows) = scan_target(context, target).await? else { return Ok(None) };
    #[cfg(feature = "delta")]
    if let Some(write) = target.as_delta() {
        let layout = layout_of(&write.table)?;
        let definition = define(&target.shown(), &write.table, &layout, &rows.schema(), false)?;
        return with_defaults(context, definition).await.map(Some);
    }
    let types = swath_dataset::columns::logical_types::logical_types_of_files(rows.as_ref());
    let definition =
        define_directory(&target.shown(), target.path(), Some(text), &rows.schema(), &types)?;
    with_defaults(context, definition).await.map(Some)
}

/// Stages a write whose rows have the columns `schema`, unless they violate a constraint.
pub(crate) async fn stage_checked(
    context: &dyn Context,
    mut target: Target,
    existing: Option<&Definition>,
    schema: SchemaRef,
    rows: NewRows<'_>,
) -> Result<StagedWrite> {
    let Some((definition, convert)) = define_written(&target, existing, &schema)? else {
        return context.write(target, schema, rows).await;
    };
    let mut validator = Validator::compile(context, &definition).await?;
    let mut old = OldRows::None;
    if validator.keys.has_keys() && target.if_exists().keeps_existing_files() {
        if context.inherited().deferred_keys.is_none() || target.if_exists() != IfExists::Append {
            target.depend_on_rows()?;
        }
        let kept = if target.if_exists() == IfExists::Append {
            OldRows::All
        } else {
            OldRows::OtherPartitions
        };
        old = scan_target(context, &target).await?.map_or(OldRows::None, kept);
    }
    let rows = rows.map(|batch| {
        let batch = batch?;
        if batch.num_rows() > 0 {
            validator.validate(convert(&batch)?)?;
        }
        Ok(batch)
    });
    let staged = context.write(target, schema, rows.boxed_local()).await?;
    validator.keys.run(context, old).await?;
    Ok(staged)
}

/// `None` if the target has no files.
async fn scan_target(
    context: &dyn Context,
    target: &Target,
) -> Result<Option<Arc<dyn TableProvider>>> {
    let source = Source::at(target.path().to_string_lossy());
    match context.without_notes().open_whole(&source).await {
        Err(error) if error.code() == ErrorCode::UndefinedFile && !error.is_transient() => Ok(None),
        opened => Ok(Some(opened?.into_provider())),
    }
}

/// The table after the write, if it has constraints or defaults.
fn define_written(
    target: &Target,
    existing: Option<&Definition>,
    given: &Schema,
) -> Result<Option<(Definition, Convert)>> {
    let names: Vec<String> = given.fields().iter().map(|field| field.name().clone()).collect();
    let keys = || partition_positions(target.partition_keys(), &names);
    #[cfg(feature = "delta")]
    if let Some(write) = target.as_delta() {
        if target.declarations().is_none() && write.table.constraints().is_empty() {
            return Ok(None);
        }
        let stored = swath_output::delta::StoredRows::new(write, given, keys()?)?;
        let layout = &stored.layout;
        let definition = define(&target.shown(), &write.table, layout, &layout.logical, true)?;
        return Ok(Some((definition, Box::new(move |rows| stored.convert(rows)))));
    }
    let Some(text) = target.declarations() else { return Ok(None) };
    let stored = || existing.into_iter().flat_map(|table| table.schema.fields());
    let widened = given.fields().iter().map(|field| {
        let data_type = match stored()
            .find(|previous| is_same_name(previous.name(), field.name()))
            .map(|previous| previous.data_type())
        {
            Some(previous) => widen_without_strings(previous, field.data_type())
                .unwrap_or_else(|| previous.clone()),
            None => field.data_type().clone(),
        };
        Field::new(field.name(), data_type, true)
    });
    let missing =
        stored().filter(|previous| !names.iter().any(|name| is_same_name(previous.name(), name)));
    let missing = missing.map(|previous| previous.as_ref().clone().with_nullable(true));
    let schema = Arc::new(Schema::new(widened.chain(missing).collect::<Vec<_>>()));
    let definition = define_directory(&target.shown(), target.path(), Some(text), &schema, &[])?;
    let convert = move |rows: &RecordBatch| {
        let missing = schema.fields()[rows.num_columns()..].iter();
        let nulls = missing.map(|field| new_null_array(field.data_type(), rows.num_rows()));
        conform(&rows.columns().iter().cloned().chain(nulls).collect::<Vec<_>>(), &schema)
    };
    Ok(Some((Definition { partition_columns: keys()?, ..definition }, Box::new(convert))))
}
