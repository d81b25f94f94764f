//! Tables of files: Delta tables and directories.
//!
//! Any directory can be appended to. Only Delta tables and local directories of Parquet files can
//! be changed atomically, and without reinterpreting values.

pub(crate) mod copy_constraints;
#[cfg(feature = "delta")]
mod delta;
#[cfg(feature = "delta")]
mod delta_alter;
#[cfg(feature = "delta")]
pub(crate) mod delta_create;
mod directory;
mod directory_alter;
mod directory_checks;
mod directory_rewriter;
mod directory_writer;
mod writer;

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;
use datafusion::arrow::datatypes::{Schema, SchemaRef};
use futures::{StreamExt, TryStreamExt};
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::notes::NoteTag;
use swath_common::relabel::relabel;
use swath_common::units::quote_literal;
use swath_dataset::listing::{self, StorageContext};
use swath_exec::external_sort::BlockingSortFactory;
use swath_output::commit::IfExists;
use swath_output::{FileOptions, OutputFormat, PartitionedWriteOptions};
use swath_sql::binder::definition::Definition;
use swath_sql::locations::sources::Source;
use swath_sql::statement::declarations::Declarations;
use swath_sql::types::logical::LogicalTypes;
use swath_storage::load_record::Load;
use swath_storage::object_store::{self, Objects};
use swath_storage::table_format::TableFormat;

use super::change::ChangeWriter;
use super::create::NewTable;
use super::validator::conform;
use super::{AppendTarget, Appender, NewRows, Staged, Table};
use crate::runtime::shared::blocking;
use crate::table::context::{Context, with_defaults};
use crate::write::writer::StagedWrite;
use crate::write::{Target, rewrite_options};

/// A location, or a view that is nothing but one.
#[derive(Clone)]
struct Location {
    /// The name of the view, or the location in quotes.
    shown: String,
    source: Source,
    /// A path or a URL.
    path: PathBuf,
}

/// The table that a source reads. `name` is that of a view, or the location as it is written.
pub(crate) fn find_files(
    storage: &StorageContext,
    mut source: Source,
    (name, is_view): (String, bool),
) -> Result<Box<dyn Table>> {
    (source.options.filename, source.options.file_row_number) = (false, false);
    let [location] = &source.locations[..] else {
        return Err(cannot_modify(&name, "it is a list of locations"));
    };
    let shown = if is_view { name } else { quote_literal(&object_store::shown(location)) };
    if source.options.path_keys.is_some() {
        return Err(cannot_modify(&shown, "its partition keys come from `path_keys`"));
    }
    #[cfg(feature = "iceberg")]
    if source.options.table_format == Some(TableFormat::Iceberg)
        || swath_storage::attachments::is_attached_location(location)
    {
        return Err(read_only_iceberg(&shown));
    }
    let path = PathBuf::from(match object_store::is_url(location) {
        true => Objects::check_writable(location).map(|()| location.clone())?,
        false => listing::resolve(location, storage)?,
    });
    storage.sandbox.check_target(&path)?;
    let location = Location { shown, source, path };
    let (path, formats) = (location.path.to_string_lossy(), TableFormat::READABLE);
    match TableFormat::find_at(&path, formats, &storage.objects, &storage.sandbox)? {
        #[cfg(feature = "delta")]
        Some(TableFormat::Delta) => Ok(Box::new(delta::DeltaLocation(location))),
        Some(TableFormat::Iceberg) => Err(read_only_iceberg(&location.shown)),
        _ => Ok(Box::new(directory::Directory(location))),
    }
}

/// `table` is a name or a quoted location.
pub(crate) fn read_only_iceberg(table: &str) -> Error {
    cannot_modify(table, "Iceberg tables and catalogs are read-only")
}

impl Location {
    /// Fails if its options show anything other than the latest rows with all their columns.
    fn check_changeable(&self) -> Result<()> {
        let options = &self.source.options;
        if options.as_of.is_some() {
            return Err(cannot_modify(&self.shown, "it is a fixed version of a table"));
        }
        if options.first_schema || options.no_partitions || options.ignore_table_log {
            return Err(cannot_modify(&self.shown, "its options hide columns or a table log"));
        }
        Ok(())
    }
}

/// Adds new files to a directory or a Delta table.
struct FileAppender {
    target: Target,
    types: LogicalTypes,
}

impl FileAppender {
    async fn open(
        context: &dyn Context,
        definition: Definition,
        mut target: Target,
    ) -> Result<AppendTarget> {
        if !definition.declared.keys.is_empty() && context.inherited().deferred_keys.is_none() {
            target.depend_on_rows()?;
        }
        let writer = Box::new(FileAppender { target, types: definition.logical_types() });
        Ok(AppendTarget { definition: with_defaults(context, definition).await?, writer })
    }
}

fn into_staged(written: StagedWrite) -> Staged {
    let written_count = Some(written.row_count());
    Staged { written_count, ..Staged::new(move || written.commit().map(drop)) }
}

#[async_trait(?Send)]
impl Appender for FileAppender {
    fn load_record(&mut self) -> Result<HashSet<String>> {
        self.target.load_record()
    }

    fn target(&mut self) -> Option<&mut Target> {
        Some(&mut self.target)
    }

    async fn stage(
        self: Box<Self>,
        context: &dyn Context,
        schema: SchemaRef,
        rows: NewRows<'_>,
        load: Option<Load>,
    ) -> Result<Staged> {
        let FileAppender { mut target, types } = *self;
        if let Some(load) = load {
            target.set_load(load);
        }
        let schema = target.mark_json(&schema, &types);
        let rows = rows.map(|batch| relabel(&batch?, &schema));
        context.write(target, Arc::clone(&schema), rows.boxed_local()).await.map(into_staged)
    }
}

/// The declarations that a table stores as text, if it has any. `reset` says how to remove them.
fn parse_declarations(
    text: Option<&str>,
    table: &str,
    schema: &Schema,
    reset: &str,
) -> Result<Declarations> {
    let Some(text) = text else { return Ok(Declarations::default()) };
    Declarations::from_text(text, schema).map_err(|cause| {
        Error::data(format!(
            "the constraints and defaults of {table} do not fit its columns: {}",
            cause.message()
        ))
        .with_code(cause.code())
        .hint(format!("to remove all of them, {reset}"))
    })
}

/// Writes a table again with other columns.
async fn rewrite(
    context: &dyn Context,
    table: &NewTable,
    mut writer: Box<dyn ChangeWriter>,
) -> Result<Staged> {
    let schema = &table.definition.schema;
    let write = async |mut rows: NewRows<'_>| {
        writer = blocking(move || writer.truncate().map(|_| writer)).await?;
        while let Some(batch) = rows.try_next().await? {
            let batch = conform(batch.columns(), schema)?;
            writer = blocking(move || writer.insert(batch).map(|()| writer)).await?;
        }
        blocking(move || writer.stage()).await
    };
    let staged = table.write(context, write).await?;
    match context.executor().notes.tagged(&NoteTag::LossyRead).first() {
        Some(note) => Err(cannot_modify(&table.definition.name, &note.message)),
        None => Ok(staged),
    }
}

pub(crate) fn check_not_generated(declared: &Declarations) -> Result<()> {
    if declared.columns.iter().all(|column| column.generated.is_none()) {
        return Ok(());
    }
    Err(Error::unsupported("a generated column in a directory or a Delta table")
        .hint("compute the column in a view"))
}

/// Called once the queries of a statement have run: whether one has opened the target again. It may
/// then have seen appended rows that the scan with row IDs lacks, so any commit is a conflict.
type IsReopened = Box<dyn Fn() -> bool + Send>;

/// Appended rows may also have the keys of new ones.
fn watch_reads(context: &dyn Context, path: PathBuf, table: &Definition) -> IsReopened {
    let has_keys = !table.declared.keys.is_empty() && context.inherited().deferred_keys.is_none();
    let (reads, storage) =
        (context.inherited().read_set.clone(), context.executor().storage.clone());
    Box::new(move || {
        has_keys || reads.as_ref().is_some_and(|reads| reads.includes(&path, &storage))
    })
}

fn write_options(context: &dyn Context) -> (FileOptions, PartitionedWriteOptions) {
    let runtime = &context.executor().runtime;
    let memory_bytes = runtime.row_group_len_max_bytes();
    let file = FileOptions {
        row_group_len_bytes: Some(memory_bytes),
        thread_count: runtime.thread_count(),
        ..FileOptions::default()
    };
    let options = PartitionedWriteOptions {
        sandbox: runtime.storage().sandbox.clone(),
        commit_point: context.executor().cancellation.commit_point.clone(),
        transaction: context.executor().storage.pending_writes(),
        if_exists: IfExists::Append,
        spill: Some(Arc::new(BlockingSortFactory(runtime.task_context()))),
        memory_bytes,
        ..PartitionedWriteOptions::default()
    };
    (file, options)
}

/// `table` is a view or a quoted location.
fn cannot_modify(table: &str, reason: &str) -> Error {
    Error::sql(format!("cannot modify {table}: {reason}"))
        .with_code(ErrorCode::FeatureNotSupported)
        .hint(conversion_hint(table))
}

fn unsupported_location(context: &dyn Context, location: &str, table: &str) -> Error {
    let path = Path::new(location);
    // No COPY could rewrite such a file as what it is.
    if path.is_file() && OutputFormat::from_path(path).is_err() {
        return cannot_modify(table, "its name has no format that swath writes");
    }
    let options = rewrite_options(&context.executor().runtime, location);
    Error::location_as_target(&object_store::shown(location), &options)
        .hint("only Delta tables and local directories of Parquet files can be modified")
        .hint(conversion_hint(table))
}

fn conversion_hint(table: &str) -> String {
    let format = if cfg!(feature = "delta") { "delta" } else { "parquet" };
    format!("to convert it: COPY (FROM {table}) TO 'new_table/' (FORMAT {format})")
}
