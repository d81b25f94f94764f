//! UPDATE, DELETE and TRUNCATE of tables. All new rows are computed before any is replaced.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, BooleanArray, RecordBatch, UInt64Array};
use datafusion::arrow::compute::{self, concat_batches, filter_record_batch, interleave};
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef, UInt64Type};
use datafusion::catalog::{MemTable, TableProvider};
use datafusion::common::{Column, TableReference};
use datafusion::datasource::{provider_as_source, source_as_provider};
use datafusion::error::DataFusionError;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, TableSource, cast};
use datafusion::sql::parser::Statement as DfStatement;
use futures::StreamExt;
use tokio::sync::RwLockWriteGuard;

use super::copy::rewrite_options;
use crate::common::error::{Error, ErrorCode, Result, nearest};
use crate::common::units::unique_names;
use crate::engine::forward::relabel;
use crate::engine::logical_types::convert_rows;
use crate::engine::names::relation_key;
use crate::engine::planner::{Planned, Planner, Request};
use crate::engine::session_catalog::SessionCatalog;
use crate::engine::stored::rows::{empty_copy, read_stored, write_stored};
use crate::engine::stored::{NewRows, StoredTable};
use crate::engine::zoned_table::ZonedTable;
use crate::sql::statement::dml;

/// A table whose rows a statement replaces.
pub(super) struct LoadedTable {
    name: String,
    /// The table in memory or, for a table of the catalog, an empty one with the same columns.
    pub(super) provider: Arc<dyn TableProvider>,
    stored: Option<Arc<StoredTable>>,
    /// In the session time zone, like the schema of `provider`.
    pub(super) rows: Vec<RecordBatch>,
    /// The same rows as a table in memory holds them.
    original: Vec<RecordBatch>,
}

pub(super) async fn plan_change(
    planner: &mut Planner<'_>,
    mut statement: DfStatement,
    request: Request<'_>,
) -> Result<Planned> {
    let change = dml::as_query(&mut statement)?
        .ok_or_else(|| Error::internal("expected UPDATE, DELETE or TRUNCATE"))?;
    let table = load_table(planner, &change.table, request).await?;
    let (schema, plan, assigned) = planner
        .plan_with(&statement, request, async |planner, bound| {
            let rows = planner.logical(&bound.statement).await?;
            let schema = table.provider.schema();
            let assigned = change.assigned.as_deref().map(|names| positions(names, &schema));
            let assigned = assigned.transpose()?;
            let rows = typed(rows, &schema, assigned.as_deref().unwrap_or_default())?;
            Ok((Arc::clone(rows.schema().inner()), planner.plan_in_order(&rows).await?, assigned))
        })
        .await?;
    let changes = planner.executor.collect(plan).await?.concat();
    let changes = concat_batches(&schema, &changes).map_err(DataFusionError::from)?;
    let count = changes.num_rows();
    let after = (count > 0).then(|| changed(&table.rows, &changes, assigned.as_deref()));
    save_table(planner, &table, after.transpose()?, Vec::new()).await?;
    row_count(count as u64)
}

pub(super) fn check_not_view(catalog: &SessionCatalog, table: &str) -> Result<()> {
    let key = relation_key(&TableReference::parse_str(table));
    if catalog.is_view(&key) { Err(not_a_table(table)) } else { Ok(()) }
}

/// Takes the rows of a table that a statement is going to change.
pub(super) async fn load_table(
    planner: &Planner<'_>,
    name: &str,
    request: Request<'_>,
) -> Result<LoadedTable> {
    check_not_view(planner.catalog, name)?;
    if let Some(location) = name.strip_prefix('\'').and_then(|name| name.strip_suffix('\'')) {
        return Err(Error::location_as_target(
            location,
            &rewrite_options(&planner.executor.runtime, location),
        ));
    }
    let (reference, name) = (TableReference::parse_str(name), name.to_string());
    if let Some(table) = planner.catalog.stored_table(&reference)? {
        let provider = empty_copy(planner, &table, request).await?;
        let rows = read_stored(planner, &table).await?;
        return Ok(LoadedTable { name, provider, stored: Some(table), rows, original: Vec::new() });
    }
    let provider = planner.catalog.context().table_provider(reference.clone()).await;
    let provider = provider.map_err(|_| Error::undefined_table(reference.table()))?;
    let table = as_mem_table(&provider).ok_or_else(|| not_a_table(&name))?;
    // Rows are counted through one partition. Nothing waits between taking them out and
    // putting them back.
    let mut partitions = locked(table).await;
    let original: Vec<RecordBatch> =
        partitions.iter_mut().flat_map(|batches| std::mem::take(&mut **batches)).collect();
    **partitions.first_mut().ok_or_else(|| not_a_table(&name))? = original.clone();
    drop(partitions);
    let rows = change_time_zone(original.clone(), &table.schema(), &provider.schema())?;
    Ok(LoadedTable { name, provider, stored: None, rows, original })
}

/// Replaces the loaded rows by `replaced`, if there is a change, and appends `added`.
pub(super) async fn save_table(
    planner: &Planner<'_>,
    table: &LoadedTable,
    mut replaced: Option<Vec<RecordBatch>>,
    mut added: Vec<RecordBatch>,
) -> Result<()> {
    let types = planner.catalog.default_schema().logical_types.get(&table.provider);
    for rows in replaced.iter_mut().chain([&mut added]).filter(|_| !types.is_empty()) {
        convert_rows(rows, &types, &planner.catalog.context().state())?;
    }

    if let Some(stored) = &table.stored {
        let stream = |batches: Vec<RecordBatch>| futures::stream::iter(batches).map(Ok).boxed();
        let rows = match replaced {
            Some(replaced) => NewRows::All(stream([replaced, added].concat())),
            None if added.is_empty() => return Ok(()),
            None => NewRows::Appended(stream(added)),
        };
        return write_stored(planner, stored, rows).await.map(drop);
    }
    let in_memory = as_mem_table(&table.provider).ok_or_else(|| not_a_table(&table.name))?;
    let (seen, held) = (table.provider.schema(), in_memory.schema());
    let replaced = replaced.map(|rows| change_time_zone(rows, &seen, &held)).transpose()?;
    let added = change_time_zone(added, &seen, &held)?;
    let mut partitions = locked(in_memory).await;
    // The numbers are those of the rows that were there.
    let now: Vec<&RecordBatch> = partitions.iter().flat_map(|batches| batches.iter()).collect();
    let is_same = |(old, new): (&RecordBatch, &&RecordBatch)| {
        old.columns().iter().zip(new.columns()).all(|(old, new)| Arc::ptr_eq(old, new))
    };
    if now.len() != table.original.len() || !table.original.iter().zip(&now).all(is_same) {
        let message = format!("table {} was changed by a concurrent statement", table.name);
        return Err(Error::data(message)
            .with_code(ErrorCode::SerializationFailure)
            .hint("this statement changed nothing; run it again"));
    }
    planner.executor.cancellation.gate.pass()?;
    if let Some(first) = partitions.first_mut() {
        if let Some(replaced) = replaced {
            **first = replaced;
        }
        first.extend(added);
    }
    Ok(())
}

/// The result of a statement that changed this many rows.
pub(in crate::engine) fn row_count(count: u64) -> Result<Planned> {
    let counts: ArrayRef = Arc::new(UInt64Array::from(vec![count]));
    let batch = RecordBatch::try_from_iter([("count", counts)]).map_err(DataFusionError::from)?;
    Ok(Planned::from_batch(batch))
}

pub(in crate::engine) fn check_not_null(field: &Field, column: &ArrayRef) -> Result<()> {
    if field.is_nullable() || column.logical_null_count() == 0 {
        return Ok(());
    }
    Err(Error::data(format!("NULL in column `{}` violates its NOT NULL constraint", field.name()))
        .with_code(ErrorCode::NotNullViolation)
        .hint("to replace NULL by another value: coalesce(x, 0)"))
}

/// Whether a table is one of the session's own.
pub(crate) fn is_in_memory(table: &Arc<dyn TableSource>) -> bool {
    source_as_provider(table).is_ok_and(|table| as_mem_table(&table).is_some())
}

fn as_mem_table(table: &Arc<dyn TableProvider>) -> Option<&MemTable> {
    ZonedTable::stored(table).downcast_ref()
}

/// Converts rows between two schemas that differ at most in their time zones.
fn change_time_zone(
    rows: Vec<RecordBatch>,
    from: &SchemaRef,
    to: &SchemaRef,
) -> Result<Vec<RecordBatch>, DataFusionError> {
    if from == to {
        return Ok(rows);
    }
    let convert = |batch: &RecordBatch| -> Result<RecordBatch, DataFusionError> {
        let columns = batch.columns().iter().zip(to.fields().iter());
        let columns = columns.map(|(column, field)| compute::cast(column, field.data_type()));
        Ok(RecordBatch::try_new(Arc::clone(to), columns.collect::<Result<_, _>>()?)?)
    };
    rows.iter().map(convert).collect()
}

/// A plan that gives these partitions, with columns as a table has them: those of a join are `id` and `id_1`, and that
/// they have no NULL is no rule for rows to come.
pub(crate) fn scan_of(schema: &Schema, partitions: &[Vec<RecordBatch>]) -> Result<LogicalPlan> {
    let names = unique_names(schema.fields().iter().map(|field| field.name().clone()));
    let fields = schema.fields().iter().zip(names);
    let fields =
        fields.map(|(field, name)| field.as_ref().clone().with_name(name).with_nullable(true));
    let schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
    let relabelled =
        |batches: &Vec<_>| batches.iter().map(|batch| relabel(batch, &schema)).collect();
    let mut partitions: Vec<_> = partitions.iter().map(relabelled).collect::<Result<_>>()?;
    partitions.resize(partitions.len().max(1), Vec::new());
    let table = provider_as_source(Arc::new(MemTable::try_new(schema, partitions)?));
    Ok(LogicalPlanBuilder::scan("rows", table, None)?.build()?)
}

/// All rows of a table, which nothing else reads or changes meanwhile.
async fn locked(table: &MemTable) -> Vec<RwLockWriteGuard<'_, Vec<RecordBatch>>> {
    let mut partitions = Vec::with_capacity(table.batches.len());
    for partition in &table.batches {
        partitions.push(partition.write().await);
    }
    partitions
}

/// The error for a change of something else than a table in memory.
pub(crate) fn not_a_table(name: &str) -> Error {
    Error::sql(format!("cannot modify {name}: it is not a table created by CREATE TABLE"))
        .with_code(ErrorCode::FeatureNotSupported)
        .hint("to write changed rows to a file: COPY (SELECT ...) TO 'file'")
}

/// Where the columns stand that get new values.
pub(super) fn positions(names: &[String], schema: &SchemaRef) -> Result<Vec<usize>> {
    let fields = || schema.fields().iter().map(|field| field.name().as_str());
    let position = |name: &String| {
        fields().position(|field| field.eq_ignore_ascii_case(name)).ok_or_else(|| {
            let error = Error::undefined_column(name);
            match nearest(name, fields()) {
                Some(nearest) => error.hint(format!("did you mean {nearest}?")),
                None => error,
            }
        })
    };
    let positions: Vec<usize> = names.iter().map(position).collect::<Result<_>>()?;
    match (1..positions.len()).find(|&idx| positions[..idx].contains(&positions[idx])) {
        Some(twice) => {
            Err(Error::sql(format!("column `{}` is assigned more than once", names[twice]))
                .hint("remove one of the assignments"))
        }
        None => Ok(positions),
    }
}

/// Casts the new values to the types of their columns, as INSERT does.
fn typed(rows: LogicalPlan, schema: &SchemaRef, positions: &[usize]) -> Result<LogicalPlan> {
    let types = positions.iter().map(|position| schema.field(*position).data_type());
    let types = std::iter::once(&DataType::UInt64).chain(types);
    let columns: Vec<Expr> = rows
        .schema()
        .iter()
        .zip(types)
        .map(|((qualifier, field), wanted)| {
            let column = Expr::Column(Column::from((qualifier, field)));
            cast(column, wanted.clone()).alias(field.name())
        })
        .collect();
    Ok(LogicalPlanBuilder::from(rows).project(columns)?.build()?)
}

/// The rows of the table after the change: its first column has their numbers from 1, the others new values.
pub(super) fn changed(
    before: &[RecordBatch],
    changes: &RecordBatch,
    assigned: Option<&[usize]>,
) -> Result<Vec<RecordBatch>, DataFusionError> {
    let row_count = before.iter().map(RecordBatch::num_rows).sum();
    // Where the new values of each row stand.
    let mut places = vec![None; row_count];
    for (place, number) in
        changes.column(0).as_primitive::<UInt64Type>().values().iter().enumerate()
    {
        // It meets the condition with several rows of UPDATE .. FROM.
        if places[*number as usize - 1].replace(place).is_some() {
            let message = format!("row {number} matches more than one row with different values");
            let hint = "choose one value with a subquery: SET x = (SELECT max(...) ...)";
            return Err(Error::data(message)
                .with_code(ErrorCode::CardinalityViolation)
                .hint(hint)
                .into());
        }
    }
    let mut places = &places[..];
    let mut after = Vec::with_capacity(before.len());
    for batch in before {
        let (own, rest) = places.split_at(batch.num_rows());
        places = rest;
        let Some(assigned) = assigned else {
            let stays: BooleanArray = own.iter().map(|place| Some(place.is_none())).collect();
            after.push(filter_record_batch(batch, &stays)?);
            continue;
        };
        let sources: Vec<(usize, usize)> = own
            .iter()
            .enumerate()
            .map(|(row, place)| place.map_or((0, row), |place| (1, place)))
            .collect();
        let mut columns = batch.columns().to_vec();
        for (value, position) in assigned.iter().enumerate() {
            let arrays = [batch.column(*position).as_ref(), changes.column(value + 1).as_ref()];
            let column = interleave(&arrays, &sources)?;
            check_not_null(batch.schema_ref().field(*position), &column)?;
            columns[*position] = column;
        }
        after.push(RecordBatch::try_new(batch.schema(), columns)?);
    }
    Ok(after)
}
