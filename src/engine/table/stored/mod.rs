//! The tables of a catalog.
//!
//! A statement streams its rows into one new Parquet file, and then commits a definition that
//! lists it. It holds the lock of the table, and runs on a thread that may block.

mod writer;

use std::collections::HashSet;
use std::sync::Arc;

use async_trait::async_trait;
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::TableProvider;
use datafusion::common::TableReference;
use futures::{StreamExt, TryStreamExt, stream};
use swath_common::error::Result;
use swath_common::time_zone::schema_in_time_zone;
use swath_output::{Compression, FileOptions, OutputFormat};
use swath_sql::binder::definition::{Definition, TableKind};
use swath_sql::statement::change::Verb;
use swath_sql::statement::create::IfExists;
use swath_storage::catalog::{Change, Kind, with_data_files};
use swath_storage::load_record::Load;

use super::change::ChangeTarget;
use super::create::NewTable;
use super::validator::conform;
use super::{AppendTarget, Appender, NewRows, Staged, Table};
use crate::catalog::ddl::{redeclare_stored, stored_name, table_text};
use crate::catalog::definitions::Object;
use crate::catalog::store::StagedFile;
use crate::catalog::stored::Catalog;
use crate::catalog::table::{StoredTable, stored_schema, with_load_record};
use crate::runtime::executor::Executor;
use crate::table::alter::BindAlter;
use crate::table::context::{Context, with_defaults};

/// An INSERT merges the last files of a table into its own if there are this many small ones.
const MERGED_FILES_MIN: usize = 8;
/// The most that an INSERT rewrites.
const MERGED_LEN_MAX_BYTES: u64 = 8 << 20;
/// The length of one line of the load record, before Base64.
const PART_LEN_MAX_BYTES: usize = 6144;

#[derive(Clone)]
pub(crate) struct CatalogTable {
    pub(crate) name: TableReference,
    pub(crate) shown: String,
    pub(crate) table: Arc<StoredTable>,
}

impl CatalogTable {
    fn definition(&self, context: &dyn Context) -> Result<Definition> {
        let (table, zone) = (&self.table, &context.catalog().open_snapshot()?.time_zone);
        let schema = schema_in_time_zone(table.schema()?.as_ref(), zone);
        Ok(Definition::new(
            self.shown.clone(),
            TableKind::Catalog,
            &schema,
            &table.logical_types(),
            table.declared.clone(),
        ))
    }

    async fn stage_alteration(&self, context: &dyn Context, bind: BindAlter<'_>) -> Result<Staged> {
        let (name, rows) = (self.name.clone(), self.scan(context).await?);
        let bound = bind(self.definition(context)?, rows, false).await?;
        let (new, loaded) = (bound.table, self.table.load_record());
        if bound.changes_columns {
            return create_stored(context, &name, new, IfExists::Replace, &loaded).await;
        }
        if bound.adds_constraint {
            new.validate(context).await?;
        }
        let (catalog, executor) =
            (Arc::clone(&context.catalog().open_snapshot()?.catalog), context.executor().clone());
        let table = Arc::clone(&self.table);
        Ok(Staged::new(move || {
            redeclare_stored(&catalog, &executor, &table, &name, &new.definition.declared)
        }))
    }
}

/// Stages a new list of data files, and more parts of the load record.
fn stage_files(
    (catalog, executor, table): (Arc<Catalog>, Executor, Arc<StoredTable>),
    (files, staged): (&[String], Vec<StagedFile>),
    load: Option<Load>,
) -> Staged {
    let files = files.to_vec();
    Staged::new(move || {
        let loaded = load.map(|it| it.new_parts(&table.load_record(), PART_LEN_MAX_BYTES));
        let definition = with_load_record(&table.definition, loaded.transpose()?.iter().flatten());
        let text = Some(with_data_files(&definition, &files));
        catalog.commit(staged, &executor, |now| {
            Ok(vec![Change { file: now.unchanged(&table)?, text }])
        })
    })
}

#[async_trait(?Send)]
impl Table for CatalogTable {
    async fn scan(&self, context: &dyn Context) -> Result<Arc<dyn TableProvider>> {
        context
            .catalog()
            .open_snapshot()?
            .catalog
            .scan(&self.definition(context)?.schema, &self.table.files)
    }

    async fn append(&self, context: &dyn Context) -> Result<AppendTarget> {
        let definition = with_defaults(context, self.definition(context)?).await?;
        Ok(AppendTarget { definition, writer: Box::new(self.clone()) })
    }

    async fn change(&self, context: &dyn Context, _: Verb) -> Result<ChangeTarget> {
        let definition = with_defaults(context, self.definition(context)?).await?;
        writer::open_stored(context, Arc::clone(&self.table), definition).await
    }

    async fn alter(&self, context: &dyn Context, bind: BindAlter<'_>) -> Result<Staged> {
        self.stage_alteration(context, bind).await
    }
}

#[async_trait(?Send)]
impl Appender for CatalogTable {
    fn load_record(&mut self) -> Result<HashSet<String>> {
        Ok(self.table.load_record())
    }

    async fn stage(
        self: Box<Self>,
        context: &dyn Context,
        _: SchemaRef,
        rows: NewRows<'_>,
        load: Option<Load>,
    ) -> Result<Staged> {
        let catalog = Arc::clone(&context.catalog().open_snapshot()?.catalog);
        let (executor, table) = (context.executor().clone(), self.table);
        let (kept, small) = table.files.split_at(kept_file_count(&catalog, &table.files));
        let rows = stream::iter(read_data_files(context, &table, small).await?).map(Ok).chain(rows);
        let (schema, rows, mut files) = (table.schema()?, rows.boxed_local(), kept.to_vec());
        let staged = write_data_file(&executor, &catalog, &table.name, &schema, rows).await?;
        files.extend(staged.iter().map(|file| file.name().to_string()));
        Ok(stage_files((catalog, executor, table), (&files[..], Vec::from_iter(staged)), load))
    }
}

/// Merges the small files at the end of a table, as an INSERT does. Requires the lock of the table,
/// and a refreshed catalog.
pub(crate) async fn merge_small_files(context: &dyn Context, key: &str) -> Result<()> {
    let snapshot = context.catalog().open_snapshot()?;
    let object = snapshot.definitions.relations.get(key).map(|entry| &entry.object);
    let Some(Ok(Object::Table(table))) = object else { return Ok(()) };
    if kept_file_count(&snapshot.catalog, &table.files) == table.files.len() {
        return Ok(());
    }
    let appender = CatalogTable {
        name: TableReference::bare(key),
        shown: key.into(),
        table: Arc::clone(table),
    };
    let no_rows = stream::empty().boxed_local();
    Box::new(appender).stage(context, table.schema()?, no_rows, None).await?.commit().await
}

/// Stages a new table with these parts of a load record.
pub(crate) async fn create_stored(
    context: &dyn Context,
    name: &TableReference,
    table: NewTable,
    if_exists: IfExists,
    load_record: &HashSet<String>,
) -> Result<Staged> {
    let (catalog, executor) =
        (Arc::clone(&context.catalog().open_snapshot()?.catalog), context.executor().clone());
    let (reference, Definition { schema, declared, .. }) = (stored_name(name)?, &table.definition);
    let (name, schema) = (reference.to_string(), stored_schema(schema, declared)?);
    let definition = table_text(
        &reference,
        &schema,
        &table.definition.logical_types(),
        declared,
        &catalog.store,
    )?;
    let staged = table
        .write(context, async |rows| {
            write_data_file(&executor, &catalog, &name, &schema, rows).await
        })
        .await?;
    let files: Vec<String> = staged.iter().map(|file| file.name().to_string()).collect();
    let text = with_data_files(&with_load_record(&definition, load_record), &files);
    Ok(Staged::new(move || {
        catalog.commit(staged, &executor, |now| {
            now.create_relation(Kind::Table, &name, text, if_exists)
        })
    }))
}

async fn read_data_files(
    context: &dyn Context,
    table: &StoredTable,
    files: &[String],
) -> Result<Vec<RecordBatch>> {
    if files.is_empty() {
        return Ok(Vec::new());
    }
    let snapshot = context.catalog().open_snapshot()?;
    let schema = schema_in_time_zone(table.schema()?.as_ref(), &snapshot.time_zone);
    context.read_all(snapshot.catalog.scan(&schema, files)?).await
}

/// Writes a data file, unless there are no rows.
async fn write_data_file(
    executor: &Executor,
    persistent: &Catalog,
    table: &str,
    schema: &SchemaRef,
    rows: NewRows<'_>,
) -> Result<Option<StagedFile>> {
    let failed = |error: std::io::Error| persistent.store.cannot_write(&error);
    let mut rows = rows.try_filter(|batch| std::future::ready(batch.num_rows() > 0));
    let Some(first) = rows.try_next().await? else { return Ok(None) };
    let options = data_file_options(executor, persistent);
    let (staged, file) = persistent.store.stage(table, &executor.runtime)?;
    let mut writer = OutputFormat::Parquet
        .file_writer(Box::new(file.clone()), schema, &options)
        .map_err(failed)?;
    let mut next = Some(first);
    while let Some(batch) = next {
        writer.write(&conform(batch.columns(), schema)?).map_err(failed)?;
        // A stream that is always ready would keep a cancellation from being noticed.
        tokio::task::yield_now().await;
        next = rows.try_next().await?;
    }
    writer.finish().and_then(|()| file.finish()).map_err(failed)?;
    // A file that would not read back with the types of its table must not be committed.
    persistent.scan(schema, &[staged.name().to_string()])?;
    Ok(Some(staged))
}

/// How many files of a table an INSERT leaves as they are. A file is merged only with later ones
/// that are together at least half as large, so each row is rewritten a logarithmic number of
/// times.
fn kept_file_count(catalog: &Catalog, files: &[String]) -> usize {
    let mut total = 0;
    let is_merged = |name: &&String| {
        let Ok(file) = catalog.store.open_data_file(name) else { return false };
        let is_small = total == 0 || file.identity.len <= 2 * total;
        total += file.identity.len;
        is_small && total <= MERGED_LEN_MAX_BYTES && catalog.may_merge(name)
    };
    match files.iter().rev().take_while(is_merged).count() {
        count if count >= MERGED_FILES_MIN => files.len() - count,
        _ => files.len(),
    }
}

fn data_file_options(executor: &Executor, catalog: &Catalog) -> FileOptions {
    // In memory, the default codec would take a third of the time of a small change.
    let is_in_memory = catalog.store.as_directory().is_none();
    FileOptions {
        compression: is_in_memory.then_some(Compression::Snappy),
        row_group_len_bytes: Some(executor.runtime.row_group_len_max_bytes()),
        has_exact_intervals: true,
        thread_count: executor.runtime.thread_count(),
        ..FileOptions::default()
    }
}
