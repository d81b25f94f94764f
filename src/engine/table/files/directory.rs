//! Directories of plain files. Their journal holds their constraints and defaults.

use std::path::Path;
use std::sync::Arc;

use async_trait::async_trait;
use datafusion::arrow::datatypes::{DataType, FieldRef, Schema};
use datafusion::catalog::TableProvider;
use swath_common::error::Result;
use swath_dataset::Dataset;
use swath_dataset::partitions::key_text::KeyText;
use swath_dataset::provider::row_ids::with_row_ids;
use swath_formats::csv::decode::ColumnSpec;
use swath_output::commit::declarations_directory;
use swath_sql::binder::definition::{Definition, TableKind};
use swath_sql::locations::sources::Source;
use swath_sql::statement::change::Verb;
use swath_sql::types::logical::{LogicalType, LogicalTypes};
use swath_storage::table_format::check_outside_table;

use super::directory_writer::ChangedDirectory;
use super::writer::FileWriter;
use super::{FileAppender, Location, parse_declarations};
use crate::table::alter::BindAlter;
use crate::table::change::ChangeTarget;
use crate::table::context::{Context, with_defaults};
use crate::table::{AppendTarget, Staged, Table};
use crate::write::Target;

pub(super) struct Directory(pub(super) Location);

/// The definition of a directory with these columns and the declarations in `text`.
pub(super) fn define_directory(
    name: &str,
    path: &Path,
    text: Option<&str>,
    schema: &Schema,
    types: &[Option<LogicalType>],
) -> Result<Definition> {
    let reset = format!("delete {}", declarations_directory(path).display());
    let declared = parse_declarations(text, name, schema, &reset)?;
    Ok(Definition::new(name.to_string(), TableKind::Files, schema, types, declared))
}

#[async_trait(?Send)]
impl Table for Directory {
    async fn scan(&self, context: &dyn Context) -> Result<Arc<dyn TableProvider>> {
        Ok(context.without_notes().open_whole(&self.0.source).await?.into_provider())
    }

    async fn append(&self, context: &dyn Context) -> Result<AppendTarget> {
        let (Location { shown, source, path, .. }, storage) =
            (&self.0, &context.executor().storage);
        // Before the directory is opened: the log of a table may not be readable as data.
        check_outside_table(path, &storage.objects, &storage.sandbox)?;
        let inferred = context.open_appended(source).await?;
        let dataset = open_as_written(context, source, &inferred).await?;
        let target = Target::from_dataset(path.clone(), &dataset, Arc::clone(&inferred), storage)?;

        let mut fields = dataset.schema.fields()[..dataset.columns.len()].to_vec();
        let keys = dataset
            .partitions
            .fields
            .iter()
            .filter(|key| target.partition_keys().contains(key.name()));
        fields.extend(keys.cloned().map(Arc::new));
        let all = inferred.logical_types();
        let find_type = |it: &FieldRef| all.get(inferred.schema.index_of(it.name()).ok()?)?.clone();
        let types: LogicalTypes = fields.iter().map(find_type).collect();
        let mut definition =
            define_directory(shown, path, target.declarations(), &Schema::new(fields), &types)?;
        for (idx, column) in definition.columns.iter_mut().enumerate() {
            column.is_in_path = idx >= dataset.columns.len();
            column.is_inferred = inferred.columns.get(idx).is_none_or(|inferred_column| {
                inferred_column.guessed || inferred_column.is_converted
            });
        }
        definition.key_text = KeyText::find(&dataset, &definition.schema);
        let has_commas = |(_, column): &(usize, &ColumnSpec)| {
            column.is_converted && column.notation.decimal == b','
        };
        definition.decimal_comma_columns =
            inferred.columns.iter().enumerate().filter(has_commas).map(|(idx, _)| idx).collect();
        FileAppender::open(context, definition, target).await
    }

    async fn change(&self, context: &dyn Context, verb: Verb) -> Result<ChangeTarget> {
        let (directory, definition) = ChangedDirectory::open(context, &self.0, Some(verb)).await?;
        let rows = with_row_ids(&directory.dataset)?;
        let writer = Box::new(FileWriter::new(directory, context.executor()));
        Ok(ChangeTarget { definition: with_defaults(context, definition).await?, rows, writer })
    }

    async fn alter(&self, context: &dyn Context, bind: BindAlter<'_>) -> Result<Staged> {
        super::directory_alter::alter(context, &self.0, bind).await
    }
}

/// Opens a directory with its converted columns as VARCHAR. Writers cannot produce notations such
/// as `$1,200`, so strings are added as they are given.
async fn open_as_written(
    context: &dyn Context,
    source: &Source,
    dataset: &Arc<Dataset>,
) -> Result<Arc<Dataset>> {
    let (converted, others): (Vec<_>, Vec<_>) =
        dataset.columns.iter().partition(|column| column.is_converted);
    if converted.is_empty() {
        return Ok(Arc::clone(dataset));
    }
    dataset.notes.use_columns(others.iter().map(|column| column.name.as_str()));
    let mut source = source.clone();
    source
        .options
        .types
        .extend(converted.iter().map(|column| (column.name.to_lowercase(), DataType::Utf8View)));
    context.open_appended(&source).await
}
