//! Writes to the tables of a catalog: CREATE TABLE and INSERT.
//!
//! A statement streams its rows into one new Parquet file, and then commits a definition that
//! lists it. It runs while it is planned, on a thread that may block.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::{Schema, SchemaRef};
use datafusion::catalog::{MemTable, TableProvider};
use datafusion::common::TableReference;
use datafusion::logical_expr::{CreateMemoryTable, LogicalPlan};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::sql::sqlparser::ast::{Insert, Statement as SqlStatement, TableObject};
use futures::{StreamExt, TryStreamExt, stream};

use super::Catalog;
use super::ddl::{IfExists, stored_name, table_text};
use super::table::{StoredTable, stored_schema};
use crate::common::error::{Error, Result};
use crate::common::platform::files::sync_file;
use crate::common::time_zone::schema_in_time_zone;
use crate::common::traverse::Traverse;
use crate::common::units::unique_names;
use crate::engine::constraints::{Declarations, RowChecks, check_unique};
use crate::engine::executor::Executor;
use crate::engine::forward::Batches;
use crate::engine::planner::rebind::Planning;
use crate::engine::planner::{Planned, Planner, Request};
use crate::engine::session_catalog::SessionCatalog;
use crate::engine::statements::dml::{conform, row_count};
use crate::optimizer::logical::tie_break::{self, Ties};
use crate::output::{FileOptions, OutputFormat};
use crate::sql::ast::build;
use crate::sql::types::logical::LogicalTypes;
use crate::storage::catalog::{Change, Kind, StagedFile, with_data_files};

/// An INSERT merges the last files of a table into its own if there are this many small ones.
const MERGED_FILES_MIN: usize = 8;
/// The most that an INSERT rewrites.
const MERGED_LEN_MAX_BYTES: u64 = 8 << 20;

/// The plan for the rows of a new table, or `None` if an existing table is kept.
pub(in crate::engine) async fn plan_stored_table(
    planner: &Planner<'_>,
    create: &CreateMemoryTable,
    keeps_order: bool,
) -> Planning<Option<Arc<dyn ExecutionPlan>>> {
    let name = stored_name(&create.name)?.to_string();
    let if_exists = IfExists::new(create.or_replace, create.if_not_exists);
    if !if_exists.creates(
        Kind::Table,
        &name,
        planner.catalog.relation_kind(&name.to_lowercase()),
    )? {
        return Ok(None);
    }
    plan_stored_rows(planner, &create.input, keeps_order).await.map(Some)
}

/// CREATE TABLE.
pub(in crate::engine) async fn create_stored_table(
    planner: &Planner<'_>,
    create: &CreateMemoryTable,
    types: &LogicalTypes,
    declared: &Declarations,
    plan: Arc<dyn ExecutionPlan>,
    request: Request<'_>,
) -> Result<Planned> {
    let (catalog, executor) = (planner.catalog, &planner.executor);
    let (reference, persistent) = (stored_name(&create.name)?, &catalog.open_snapshot()?.catalog);
    let name = &reference.to_string();
    let key = name.to_lowercase();
    let if_exists = IfExists::new(create.or_replace, create.if_not_exists);
    let (schema, rows) = (plan.schema(), executor.stream_rows(plan).await?);
    let names = unique_names(schema.fields().iter().map(|field| field.name().clone()));
    let fields = schema.fields().iter().zip(names);
    let fields = fields.map(|(field, name)| field.as_ref().clone().with_name(name));
    let schema = stored_schema(&Schema::new(fields.collect::<Vec<_>>()), declared)?;
    let definition = table_text(&reference, &schema, types, declared, &persistent.store)?;
    let checks = RowChecks::compile_with_types(
        planner,
        name,
        &schema,
        types.clone(),
        &declared.checks,
        request,
    )
    .await?;
    let rows = rows.map(move |batch| batch.and_then(|it| checks.check(&it).map(|()| it))).boxed();
    let (staged, _) = write_data_file(executor, persistent, name, &schema, rows).await?;
    let files: Vec<String> = staged.iter().map(|file| file.name().to_string()).collect();
    if !declared.keys.is_empty() {
        check_unique(planner, name, &declared.keys, persistent.scan(&schema, &files)?, None)
            .await?;
    }
    let text = with_data_files(&definition, &files);
    persistent
        .commit(staged, executor, |now| now.create_relation(Kind::Table, name, text, if_exists))?;
    catalog.drop_own_relation(&key)?;
    Ok(Planned::done())
}

/// Checks that the rows of a table meet the constraints that it is about to get.
pub(in crate::engine) async fn check_stored_rows(
    planner: &Planner<'_>,
    table: &StoredTable,
    rows: Arc<dyn TableProvider>,
    declared: &Declarations,
    request: Request<'_>,
) -> Result<()> {
    let schema = Arc::new(declared.with_nullability(&rows.schema()));
    let checks =
        RowChecks::compile(planner, &table.name, &schema, &declared.checks, request).await?;
    let plan = planner.plan_full_scan(Arc::clone(&rows)).await?;
    let mut batches = planner.executor.stream_rows(plan).await?;
    let paused = planner.executor.timer.pause();
    while let Some(batch) = batches.try_next().await? {
        checks.check(&conform(batch.columns(), &schema)?)?;
        tokio::task::yield_now().await;
    }
    drop(paused);
    check_unique(planner, &table.name, &declared.keys, rows, None).await
}

/// The table of the catalog that an INSERT names.
pub(in crate::engine) fn stored_target(
    catalog: &SessionCatalog,
    insert: &Insert,
) -> Result<Option<Arc<StoredTable>>> {
    let TableObject::TableName(name) = &insert.table else { return Ok(None) };
    catalog.stored_table(&TableReference::parse_str(&name.to_string()))
}

pub(in crate::engine) async fn insert_stored(
    planner: &mut Planner<'_>,
    mut insert: Insert,
    table: &StoredTable,
    request: Request<'_>,
) -> Result<Planned> {
    // DataFusion matches the values to the columns, casts them and adds the defaults.
    let target = empty_copy(planner, table, request).await?;
    insert.table = TableObject::TableName(planner.add_hidden_table(target));
    let statement = build::statement(SqlStatement::Insert(insert));
    let plan = planner
        .plan_with(&statement, request, async |planner, bound| {
            let LogicalPlan::Dml(insertion) = planner.logical(&bound.statement).await? else {
                return Err(Error::internal("expected INSERT").into());
            };
            plan_stored_rows(planner, &insertion.input, bound.keeps_order).await
        })
        .await?;
    let rows = planner.executor.stream_rows(plan).await?;
    row_count(write_stored(planner, table, rows).await?)
}

/// A table in memory with the columns, constraints and defaults of a stored one, and no rows.
pub(in crate::engine) async fn empty_copy(
    planner: &Planner<'_>,
    table: &StoredTable,
    request: Request<'_>,
) -> Result<Arc<dyn TableProvider>> {
    let schema =
        schema_in_time_zone(table.schema()?.as_ref(), &planner.catalog.open_snapshot()?.time_zone);
    let defaults =
        table.declared.bind_defaults(planner, &schema, request).await?.into_iter().collect();
    let copy: Arc<dyn TableProvider> =
        Arc::new(MemTable::try_new(schema, vec![Vec::new()])?.with_column_defaults(defaults));
    planner.catalog.default_schema().logical_types.set(&copy, table.logical_types());
    Ok(copy)
}

pub(super) async fn read_data_files(
    planner: &Planner<'_>,
    table: &StoredTable,
    files: &[String],
) -> Result<Vec<RecordBatch>> {
    if files.is_empty() {
        return Ok(Vec::new());
    }
    let snapshot = planner.catalog.open_snapshot()?;
    let schema = schema_in_time_zone(table.schema()?.as_ref(), &snapshot.time_zone);
    let plan = planner.plan_full_scan(snapshot.catalog.scan(&schema, files)?).await?;
    Ok(planner.executor.collect(plan).await?.concat())
}

/// Writes rows and commits them. Returns their number.
async fn write_stored(planner: &Planner<'_>, table: &StoredTable, rows: Batches) -> Result<u64> {
    let persistent = &planner.catalog.open_snapshot()?.catalog;
    let (kept, small) = table.files.split_at(kept_file_count(persistent, &table.files));
    let merged = read_data_files(planner, table, small).await?;
    let merged_count: usize = merged.iter().map(RecordBatch::num_rows).sum();
    let rows = stream::iter(merged).map(Ok).chain(rows).boxed();
    let (staged, count) =
        write_data_file(&planner.executor, persistent, &table.name, &table.schema()?, rows).await?;
    let mut files = kept.to_vec();
    files.extend(staged.iter().map(|file| file.name().to_string()));
    let text = Some(with_data_files(&table.definition, &files));
    persistent.commit(staged, &planner.executor, |now| {
        Ok(vec![Change { file: now.unchanged(table)?, text }])
    })?;
    Ok(count - merged_count as u64)
}

pub(in crate::engine) async fn plan_stored_rows(
    planner: &Planner<'_>,
    query: &LogicalPlan,
    keeps_order: bool,
) -> Planning<Arc<dyn ExecutionPlan>> {
    let query = tie_break::break_ties(query.clone(), planner.ties)?;
    let keeps_order = keeps_order || planner.ties == Ties::All || !reorders_rows(&query)?;
    planner.runnable(&query, keeps_order).await
}

/// Writes a data file, unless there are no rows. Also returns the number of rows.
async fn write_data_file(
    executor: &Executor,
    persistent: &Catalog,
    table: &str,
    schema: &SchemaRef,
    rows: Batches,
) -> Result<(Option<StagedFile>, u64)> {
    let _paused = executor.timer.pause();
    let failed = |error: std::io::Error| persistent.store.cannot_write(&error);
    let mut rows = rows.try_filter(|batch| std::future::ready(batch.num_rows() > 0));
    let Some(first) = rows.try_next().await? else { return Ok((None, 0)) };
    let options = data_file_options(executor, schema);
    let (staged, file) = persistent.store.stage(table).map_err(failed)?;
    let mut writer =
        OutputFormat::Parquet.file_writer(Box::new(&file), schema, &options).map_err(failed)?;
    let (mut next, mut count) = (Some(first), 0);
    while let Some(batch) = next {
        writer.write(&conform(batch.columns(), schema)?).map_err(failed)?;
        count += batch.num_rows() as u64;
        // A stream that is always ready would keep a cancellation from being noticed.
        tokio::task::yield_now().await;
        next = rows.try_next().await?;
    }
    writer.finish().and_then(|()| sync_file(&file)).map_err(failed)?;
    // A file that would not read back with the types of its table must not be committed.
    persistent.scan(schema, &[staged.name().to_string()])?;
    Ok((Some(staged), count))
}

/// Whether the rows of a query come in another order than those of its input.
fn reorders_rows(query: &LogicalPlan) -> Result<bool> {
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

/// How many files of a table an INSERT leaves as they are. A file is merged only with later ones
/// that are together at least half as large, so each row is rewritten a logarithmic number of times.
pub(super) fn kept_file_count(catalog: &Catalog, files: &[String]) -> usize {
    let mut total = 0;
    let is_merged = |name: &&String| {
        let Ok(metadata) = std::fs::metadata(catalog.store.data_path(name)) else { return false };
        let is_small = total == 0 || metadata.len() <= 2 * total;
        total += metadata.len();
        is_small && total <= MERGED_LEN_MAX_BYTES
    };
    match files.iter().rev().take_while(is_merged).count() {
        count if count >= MERGED_FILES_MIN => files.len() - count,
        _ => files.len(),
    }
}

pub(super) fn data_file_options(executor: &Executor, schema: &Schema) -> FileOptions {
    FileOptions {
        row_group_len_bytes: Some(executor.runtime.row_group_len_max_bytes()),
        nanosecond_types: schema.fields().iter().map(|it| it.data_type().clone()).collect(),
        thread_count: executor.runtime.thread_count(),
        ..FileOptions::default()
    }
}
