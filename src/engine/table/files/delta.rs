//! Delta tables. The scan of a change and its commit use the same version.
//!
//! NOT NULL and CHECK are stored as Delta defines them. Keys, defaults and comments are in a table
//! property, which other tools ignore.

use std::collections::HashSet;
use std::sync::Arc;

use async_trait::async_trait;
use datafusion::arrow::array::{ArrayRef, UInt64Array};
use datafusion::arrow::compute::take;
use datafusion::arrow::datatypes::{FieldRef, Schema};
use datafusion::catalog::TableProvider;
use datafusion::error::DataFusionError;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::row_edits::ColumnEdits;
use swath_common::time_zone::schema_in_time_zone;
use swath_dataset::DatasetFile;
use swath_dataset::delta::DeltaTable as TableReader;
use swath_dataset::provider::row_ids::add_row_ids;
use swath_output::commit::CreateFile;
use swath_output::delta::{DeltaChange, storable_schema};
use swath_output::{PartitionedWriter, WrittenFile};
use swath_sql::binder::definition::{Definition, TableKind};
use swath_sql::statement::change::Verb;
use swath_sql::statement::spark_conditions::parse_checks;
use swath_storage::delta::write::{DECLARATIONS, DeltaTable, Layout, Operation};
use swath_storage::load_record::Load;
use swath_storage::object_store::Objects;

use super::writer::{FileTable, FileWriter, Removed};
use super::{
    FileAppender, IsReopened, Location, cannot_modify, parse_declarations, watch_reads,
    write_options,
};
use crate::runtime::shared::blocking;
use crate::table::alter::BindAlter;
use crate::table::change::{ChangeTarget, ChangeWriter};
use crate::table::context::{Context, with_defaults};
use crate::table::{AppendTarget, Staged, Table};
use crate::write::Target;

pub(super) struct DeltaLocation(pub(super) Location);

impl DeltaLocation {
    /// Opens the latest version for reading and for writing.
    pub(super) async fn open(&self, context: &dyn Context) -> Result<(TableReader, DeltaTable)> {
        self.0.check_changeable()?;
        let reader = context.open_whole(&self.0.source).await?.as_delta_table().cloned();
        let reader = reader
            .ok_or_else(|| cannot_modify(&self.0.shown, "it is not read as a Delta table"))?;
        let (location, version) =
            (self.0.path.to_string_lossy().into_owned(), reader.version().number());
        let storage = context.executor().storage.clone();
        let load = move || {
            let mut table = storage.open_delta_table(&location)?;
            table.rewind_to(version).map(|()| table)
        };
        Ok((reader, blocking(load).await?))
    }
}

/// The definition of a table whose columns have the types of `seen`.
pub(super) fn define(
    name: &str,
    table: &DeltaTable,
    layout: &Layout,
    seen: &Schema,
    needs_checks: bool,
) -> Result<Definition> {
    let fields = seen.fields().iter().zip(layout.logical.fields());
    let fields =
        fields.map(|(seen, logged)| seen.as_ref().clone().with_nullable(logged.is_nullable()));
    let schema = Schema::new(fields.collect::<Vec<_>>());
    let reset = format!("use ALTER TABLE {name} UNSET TBLPROPERTIES ('{DECLARATIONS}')");
    let mut declared = parse_declarations(table.property(DECLARATIONS), name, &schema, &reset)?;
    if needs_checks {
        declared.checks = parse_checks(table.constraints(), table.shown(), &layout.logical)?;
    }
    let types = layout.logical_types();
    let definition = Definition::new(name.into(), TableKind::Files, &schema, &types, declared);
    Ok(Definition { partition_columns: layout.keys.clone(), ..definition })
}

pub(super) fn layout_of(table: &DeltaTable) -> Result<Layout> {
    table.layout()?.ok_or_else(|| {
        Error::sql(format!("the Delta table {} has no version yet", table.shown()))
            .with_code(ErrorCode::UndefinedTable)
            .hint("create it with COPY ... TO 'table' (FORMAT delta)")
    })
}

#[async_trait(?Send)]
impl Table for DeltaLocation {
    async fn scan(&self, context: &dyn Context) -> Result<Arc<dyn TableProvider>> {
        let mut source = self.0.source.clone();
        source.options.as_of = None;
        Ok(context.without_notes().open_whole(&source).await?.into_provider())
    }

    async fn append(&self, context: &dyn Context) -> Result<AppendTarget> {
        let storage = &context.executor().storage;
        let table = storage.open_delta_table(&self.0.path.to_string_lossy())?;
        table.check_writable(&Operation::Append)?;
        let layout = layout_of(&table)?;
        let schema =
            schema_in_time_zone(&storable_schema(&layout.logical)?, &context.catalog().time_zone());
        let definition = define(&self.0.shown, &table, &layout, &schema, true)?;
        FileAppender::open(
            context,
            definition,
            Target::for_delta_insert(self.0.path.clone(), table, storage),
        )
        .await
    }

    async fn change(&self, context: &dyn Context, verb: Verb) -> Result<ChangeTarget> {
        let (reader, table) = self.open(context).await?;
        let definition =
            define(&self.0.shown, &table, &layout_of(&table)?, &reader.schema(), true)?;
        let operation = match verb {
            Verb::Delete => "DELETE",
            Verb::Insert | Verb::Merge => "MERGE",
            Verb::Truncate => "TRUNCATE",
            Verb::Update => "UPDATE",
        };
        let rows = add_row_ids(Arc::new(reader.clone()))?;
        let is_reopened = watch_reads(context, self.0.path.clone(), &definition);
        let writer =
            open_writer(context, (reader, table), operation, &definition.schema, is_reopened)?;
        Ok(ChangeTarget { definition: with_defaults(context, definition).await?, rows, writer })
    }

    async fn alter(&self, context: &dyn Context, bind: BindAlter<'_>) -> Result<Staged> {
        super::delta_alter::alter(context, self, bind).await
    }
}

/// `operation` is for the history of the table. New rows have the columns `schema`.
pub(super) fn open_writer(
    context: &dyn Context,
    (reader, table): (TableReader, DeltaTable),
    operation: &'static str,
    schema: &Schema,
    is_reopened: IsReopened,
) -> Result<Box<dyn ChangeWriter>> {
    let (executor, options) = (context.executor(), write_options(context));
    let change = DeltaChange::new(
        table,
        operation,
        schema,
        options,
        &executor.storage.objects,
        &executor.notes,
    )?;
    let objects = executor.storage.objects.clone();
    Ok(Box::new(FileWriter::new(ChangedTable { reader, change, objects, is_reopened }, executor)))
}

struct ChangedTable {
    reader: TableReader,
    change: DeltaChange,
    objects: Objects,
    is_reopened: IsReopened,
}

impl FileTable for ChangedTable {
    fn stored_fields(&self) -> Vec<Option<FieldRef>> {
        let layout = self.change.layout();
        let fields = layout.physical.fields().iter().enumerate();
        fields
            .map(|(idx, field)| (!layout.keys.contains(&idx)).then(|| Arc::clone(field)))
            .collect()
    }

    fn matches_field_ids(&self) -> bool {
        self.change.matches_field_ids()
    }

    fn replace(&mut self, file: usize) -> Result<(DatasetFile, Vec<u64>, CreateFile)> {
        let file = &self.reader.files()[file];
        let (stored, deleted_rows) = self.reader.open_stored(file)?;
        Ok((stored, deleted_rows, self.change.replace(&file.path)?))
    }

    fn remove_all(&mut self) -> Result<Vec<u64>> {
        self.change.check_removable()?;
        let counts = self.reader.files().iter().map(|file| {
            let stored = match file.stored_row_count {
                Some(count) => count,
                None => self.reader.open_stored(file)?.0.parquet_row_count()?,
            };
            Ok(stored.saturating_sub(file.deleted_row_count))
        });
        counts.collect()
    }

    fn convert_values(&self, edits: &ColumnEdits) -> Result<ArrayRef> {
        // A value that is not assigned must not fail the conversion.
        let rows = edits.is_assigned.iter().zip(0_u64..);
        let rows: UInt64Array = rows.map(|(is_assigned, row)| is_assigned.then_some(row)).collect();
        let values = take(&edits.values, &rows, None).map_err(DataFusionError::from)?;
        self.change.convert(edits.column, &values)
    }

    fn row_writer(&mut self) -> Result<PartitionedWriter> {
        self.change.row_writer()
    }

    fn add_columns(&mut self, schema: &Schema) -> Result<()> {
        self.change.add_columns(schema, &self.objects)
    }

    fn load_record(&self) -> Result<HashSet<String>> {
        self.reader.version().load_record()
    }

    fn set_load(&mut self, load: Load) -> Result<()> {
        self.change.set_load(load);
        Ok(())
    }

    fn commit(self, removed: Vec<Removed>, added: Vec<WrittenFile>) -> Result<()> {
        let files = self.reader.files();
        let removed = removed.into_iter().map(|(idx, new)| (files[idx].path.as_str(), new));
        self.change.commit(removed.collect(), added, (self.is_reopened)())
    }
}
