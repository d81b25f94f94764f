//! Changes to a local directory of Parquet files.
//!
//! Only its files record the columns of a directory, and only their paths the partition keys. So a
//! change that removes the last file with a column leaves a file without rows. In an empty table,
//! its partition values are NULL for strings and zero for other types, such as `day=1970-01-01`.
//!
//! A replacement keeps the permissions of its file, and its name if a person has chosen that. A
//! file with moved or inserted rows takes the schema of the directory, and the permissions that all
//! its files grant. UPDATE and MERGE treat a column of Parquet's NULL type in all files as VARCHAR.

use std::collections::HashSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use datafusion::arrow::array::{RecordBatch, new_null_array};
use datafusion::arrow::compute::kernels::cmp::distinct;
use datafusion::arrow::datatypes::{DataType, FieldRef, Schema};
use datafusion::common::ScalarValue;
use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_common::platform::paths::{canonicalize, path_text};
use swath_dataset::partitions::hive_partitions;
use swath_dataset::partitions::key_text::KeyText;
use swath_dataset::provider::row_ids::with_row_ids;
use swath_dataset::{Dataset, DatasetFile, listing};
use swath_formats::parquet::viewed;
use swath_formats::source_file::Identity;
use swath_output::commit::{
    CreateFile, DeclarationsChange, DirectoryChange, DirectoryVersion, NewFiles, RowChangeLock,
    check_outside_declared, recover_target,
};
use swath_output::partition::names;
use swath_output::{
    FileOptions, ParquetTemplate, PartitionedWriteOptions, PartitionedWriter, WrittenFile,
    mark_logical_types,
};
use swath_sql::binder::definition::Definition;
use swath_sql::locations::sources::Source;
use swath_sql::statement::change::Verb;
use swath_sql::statement::table_names::quote_name;
use swath_storage::catalog::check_no_catalog_below;
use swath_storage::load_record::Load;
use swath_storage::object_store;
use swath_storage::table_format::{check_no_table_below, check_outside_table};

use super::directory::define_directory;
use super::directory_checks::{
    check_one_table, find_lossy_move, find_obstacle, find_unwritable_column, footers, is_parquet,
    stored_fields,
};
use super::writer::{FileTable, Removed};
use super::{
    IsReopened, Location, cannot_modify, unsupported_location, watch_reads, write_options,
};
use crate::runtime::shared::blocking;
use crate::table::change::lossy_move_error;
use crate::table::context::Context;
use crate::table::validator::cast_exactly;
use crate::write::padded_keys::list_padded_keys;

impl ChangedDirectory {
    /// Waits for other changes of a directory, and opens it. ALTER TABLE has no `verb`.
    pub(super) async fn open(
        context: &dyn Context,
        location: &Location,
        verb: Option<Verb>,
    ) -> Result<(Self, Definition)> {
        let (Location { shown, source, path, .. }, storage) =
            (location, &context.executor().storage);
        location.check_changeable()?;
        check_outside_table(path, &storage.objects, &storage.sandbox).map_err(|error| {
            error.hint("to change a part of a table, name the table and choose its rows with WHERE")
        })?;
        let is_remote = object_store::is_url(&source.locations[0]);
        if is_remote || !path.is_dir() {
            if !is_remote && !path.exists() {
                // Reports a misspelled path as a query does.
                listing::list(&source.locations, storage)?;
            }
            return Err(unsupported_location(context, &source.locations[0], shown));
        }
        let top = canonicalize(path).map_err(|error| Error::cannot_write(path, &error))?;
        check_outside_declared(path, &storage.sandbox)?;
        // A transaction takes its turn when it commits.
        let takes_turn = storage.transaction.is_none() && !context.inherited().is_dry_run;
        if takes_turn && !RowChangeLock::exists(&top) {
            // A directory that is refused must not get a lock file.
            open_checked(context.without_notes().as_ref(), source, path, shown).await?;
        }
        let (sandbox, commit_point) =
            (storage.sandbox.clone(), context.executor().cancellation.commit_point.clone());
        let take = move || {
            check_no_table_below(&top, &sandbox)?;
            check_no_catalog_below(&top, &top, &sandbox)?;
            takes_turn.then(|| RowChangeLock::acquire(&top, &sandbox, &commit_point)).transpose()
        };
        let turn = blocking(take).await?;
        if !context.inherited().is_dry_run {
            recover_target(path, &storage.commit_access())?;
        }
        let failed = |error| Error::cannot_write(path, &error).transient();
        let version = DirectoryVersion::read(path).map_err(failed)?;
        let text = storage.directory_changes().read_declarations(path).map_err(failed)?;
        let mut dataset = open_checked(context, source, path, shown).await?;
        let marked = mark_logical_types(&dataset.schema, &dataset.recorded_logical_types());
        let fields = marked.fields()[..dataset.columns.len()].to_vec();
        let mut untyped = fields.iter().filter(|field| field.data_type().is_null()).peekable();
        // As in a load, a column without values takes strings.
        if matches!(verb, Some(Verb::Update | Verb::Merge)) && untyped.peek().is_some() {
            let mut source = source.clone();
            source
                .options
                .types
                .extend(untyped.map(|it| (it.name().to_lowercase(), DataType::Utf8View)));
            dataset = open_checked(context, &source, path, shown).await?;
        }
        let types = context.catalog().default_schema().logical_types.get(&with_row_ids(&dataset)?);
        let mut definition =
            define_directory(shown, path, text.as_deref(), &dataset.schema, &types)?;
        // Nothing is rounded to the type of a key, which only the names of directories suggest.
        for key in definition.columns.iter_mut().skip(dataset.columns.len()) {
            key.is_exact = !dataset.options.types.contains_key(&key.field.name().to_lowercase());
        }
        definition.key_text = KeyText::find(&dataset, &definition.schema);
        definition.partition_columns =
            (dataset.columns.len()..dataset.schema.fields().len()).collect();
        let mut new = plan_new_files(write_options(context), &dataset, path, fields);
        new.options.declarations = Some(DeclarationsChange::unchanged(text));
        let is_reopened = watch_reads(context, path.clone(), &definition);
        let (path, shown) = (path.clone(), shown.clone());
        Ok((
            ChangedDirectory {
                change: None,
                only_deletes: matches!(verb, Some(Verb::Delete | Verb::Truncate)),
                has_moved_rows: false,
                turn,
                version,
                is_reopened,
                path,
                shown,
                dataset,
                new,
            },
            definition,
        ))
    }

    /// Prepares for ALTER TABLE. Rows get the columns `fields`, besides the partition keys.
    pub(super) fn redefine(
        &mut self,
        context: &dyn Context,
        fields: Vec<FieldRef>,
        declarations: Option<String>,
    ) {
        let before = self.new.options.declarations.take().and_then(|change| change.before);
        self.new = plan_new_files(write_options(context), &self.dataset, &self.path, fields);
        self.new.options.declarations = Some(DeclarationsChange { before, after: declarations });
        self.is_reopened = Box::new(|| true);
    }
}

async fn open_checked(
    context: &dyn Context,
    source: &Source,
    path: &Path,
    shown: &str,
) -> Result<Arc<Dataset>> {
    let opened = context.open_whole(source).await?;
    let dataset = opened.as_dataset().map(|table| table.dataset()).filter(|it| is_parquet(it));
    let dataset =
        dataset.ok_or_else(|| unsupported_location(context, &source.locations[0], shown))?;
    match find_obstacle(dataset, path) {
        Some(reason) => Err(cannot_modify(shown, &reason)),
        None => Ok(Arc::clone(dataset)),
    }
}

/// New files have the columns `fields`, and the partition keys that are not in `path` itself.
fn plan_new_files(
    (mut file, mut options): (FileOptions, PartitionedWriteOptions),
    dataset: &Dataset,
    path: &Path,
    mut fields: Vec<FieldRef>,
) -> NewFiles {
    let template = footers(dataset).next().map(ParquetTemplate::for_sibling);
    file.template = template.map(|it| Arc::new(it.for_types_of(&Schema::new(fields.clone()))));
    let key_start = fields.len();
    let above = format!("{}/", path.display());
    options.padded_keys = list_padded_keys(dataset);
    for key in
        dataset.partitions.fields.iter().filter(|it| !hive_partitions::has_key(&above, it.name()))
    {
        let is_integer = key.data_type().is_integer();
        let stored =
            stored_fields(dataset).find(|field| field.name().eq_ignore_ascii_case(key.name()));
        options.keeps_keys |= stored.is_some();
        // A key that files store too keeps their type, if that gives the same directory names.
        let data_type = stored.map(|field| field.data_type()).filter(|stored| {
            is_integer && stored.is_integer()
                || stored.is_string() && (is_integer || *key.data_type() == DataType::Date32)
        });
        fields.push(Arc::new(
            key.clone().with_data_type(data_type.unwrap_or(key.data_type()).clone()),
        ));
    }
    let keys = (key_start..fields.len()).collect();
    NewFiles { schema: Arc::new(Schema::new(fields)), keys, file, options }
}

pub(super) struct ChangedDirectory {
    /// Begun by the first change.
    change: Option<DirectoryChange>,
    only_deletes: bool,
    has_moved_rows: bool,
    turn: Option<RowChangeLock>,
    version: DirectoryVersion,
    is_reopened: IsReopened,
    path: PathBuf,
    shown: String,
    pub(super) dataset: Arc<Dataset>,
    new: NewFiles,
}

impl ChangedDirectory {
    pub(super) fn change(&mut self) -> Result<&DirectoryChange> {
        let change = self.change.take().map_or_else(|| self.begin(), Ok)?;
        Ok(self.change.insert(change))
    }

    /// Fails unless a file that is written from rows keeps all Parquet types.
    pub(super) fn check_writable(&self) -> Result<()> {
        let Some(name) = find_unwritable_column(&self.dataset) else { return Ok(()) };
        let reason = format!("new or moved rows cannot keep the Parquet type of column `{name}`");
        Err(cannot_modify(&self.shown, &reason))
    }

    fn begin(&self) -> Result<DirectoryChange> {
        let read = self.dataset.files.iter().map(|file| {
            let path = self.relative_path(file)?;
            let full = file.source.path().unwrap_or(&path);
            match fs::metadata(full) {
                Ok(now) if Identity::from_path(full, &now) == file.source.identity => {
                    Ok((path, now))
                }
                _ => Err(Error::data("another writer changed the file after it was listed")
                    .with_code(ErrorCode::SerializationFailure)
                    .at(Place::file(&file.source.name))
                    .transient()),
            }
        });
        let read = read.collect::<Result<_>>()?;
        DirectoryChange::begin(&self.path, read, self.turn.as_ref(), self.new.clone())
    }

    pub(super) fn relative_path(&self, file: &DatasetFile) -> Result<PathBuf> {
        let relative = file.source.path().and_then(|_| {
            // The path of a file that a transaction has staged is not its final one.
            let (path, base) = (
                std::path::absolute(&file.source.name).ok()?,
                std::path::absolute(&self.path).ok()?,
            );
            path.strip_prefix(base).map(Path::to_path_buf).ok()
        });
        relative.ok_or_else(|| cannot_modify(&self.shown, "it has files outside its directory"))
    }

    /// The partition for a file without rows, if a column or a type would be lost without one.
    fn place_empty_file(&self, removed: &[Removed]) -> Result<Option<String>> {
        let gone = removed.iter().filter(|(_, new)| new.is_none());
        let gone: HashSet<usize> = gone.map(|(idx, _)| *idx).collect();
        let files = &self.dataset.files;
        let columns = |idx: usize| {
            let footer = files[idx].layout.as_ref().ok().and_then(|layout| layout.parquet());
            let fields = footer.into_iter().flat_map(|footer| footer.schema.fields());
            fields.map(|field| (field.name(), viewed(field.data_type())))
        };
        let mut kept = (0..files.len()).filter(|idx| !gone.contains(idx));
        let kept_columns: HashSet<_> = kept.clone().flat_map(columns).collect();
        if gone.iter().copied().flat_map(columns).all(|column| kept_columns.contains(&column)) {
            return Ok(None);
        }
        if let Some(idx) = kept.next() {
            let path = self.relative_path(&files[idx])?;
            return Ok(path.parent().map(path_text));
        }
        // A zero keeps the type of a key without showing a deleted value. NULL is read as VARCHAR.
        let keys = self.dataset.partitions.fields.iter();
        let keys = keys.filter(|key| self.new.schema.column_with_name(key.name()).is_some());
        let directories = keys.map(|key| {
            let zero = ScalarValue::new_default(key.data_type())?.cast_to(&DataType::Utf8)?;
            let value = zero.try_as_str().flatten().filter(|text| !text.is_empty());
            let is_padded = self.new.options.padded_keys.contains(&key.name().to_lowercase());
            Ok(names::format(key.name(), if is_padded { Some("00") } else { value }))
        });
        Ok(Some(directories.collect::<Result<Vec<_>>>()?.join("/")))
    }
}

impl FileTable for ChangedDirectory {
    fn stored_fields(&self) -> Vec<Option<FieldRef>> {
        let marked =
            mark_logical_types(&self.dataset.schema, &self.dataset.recorded_logical_types());
        let fields = marked.fields().iter().enumerate();
        let count = self.dataset.columns.len();
        fields.map(|(idx, field)| (idx < count).then(|| Arc::clone(field))).collect()
    }

    fn replace(&mut self, file: usize) -> Result<(DatasetFile, Vec<u64>, CreateFile)> {
        let only_deletes = self.only_deletes;
        let create = self.change()?.replace(file, only_deletes)?;
        Ok((self.dataset.files[file].clone(), Vec::new(), create))
    }

    fn remove_all(&mut self) -> Result<Vec<u64>> {
        if self.only_deletes {
            check_one_table(&self.dataset, &self.path, &self.shown)?;
        }
        (0..self.dataset.files.len()).map(|idx| self.replace(idx)?.0.parquet_row_count()).collect()
    }

    fn check_delete_without_where(&self, count: u64) -> Result<()> {
        // A join in USING may select only some of the rows.
        if count < self.dataset.parquet_row_count()? {
            return Ok(());
        }
        check_one_table(&self.dataset, &self.path, &self.shown)
    }

    fn convert_rows(&self, rows: RecordBatch) -> Result<RecordBatch> {
        let keys =
            self.dataset.partitions.fields.iter().zip(&*self.dataset.files[0].partition_values);
        for (key, value) in keys.filter(|(key, _)| self.new.schema.index_of(key.name()).is_err()) {
            let name = key.name();
            if distinct(rows.column(rows.schema().index_of(name)?), &value.to_scalar()?)?
                .true_count()
                > 0
            {
                let (shown, value) = (&self.shown, hive_partitions::format_value(value));
                return Err(Error::data(format!(
                    "`{name}` must be {value} in all rows of {shown}"
                ))
                .hint("to write to other partitions, name the directory above them"));
            }
        }
        let column = |field: &FieldRef| {
            let values = rows.column(rows.schema().index_of(field.name())?);
            match field.data_type() {
                DataType::Null if values.logical_null_count() == values.len() => {
                    Ok(new_null_array(&DataType::Null, values.len()))
                }
                DataType::Null => {
                    let (name, shown) = (quote_name(field.name()), &self.shown);
                    Err(Error::data(format!("column `{}` has no type yet", field.name())).hint(
                        format!("give it one: ALTER TABLE {shown} ALTER COLUMN {name} TYPE ..."),
                    ))
                }
                data_type => cast_exactly(values, data_type),
            }
        };
        let columns = self.new.schema.fields().iter().map(column).collect::<Result<_>>()?;
        Ok(RecordBatch::try_new(Arc::clone(&self.new.schema), columns)?)
    }

    fn check_moved(&mut self, rows: &RecordBatch) -> Result<()> {
        let is_first = !std::mem::replace(&mut self.has_moved_rows, true);
        let conflict = is_first.then(|| self.dataset.find_stored_key_conflict()).flatten();
        match conflict.or_else(|| find_lossy_move(&self.dataset, rows)) {
            Some(reason) => Err(lossy_move_error(&reason)),
            None => Ok(()),
        }
    }

    fn row_writer(&mut self) -> Result<PartitionedWriter> {
        self.check_writable()?;
        self.change()?.row_writer()
    }

    fn add_columns(&mut self, schema: &Schema) -> Result<()> {
        let keys = &self.dataset.partitions.fields;
        let fields =
            schema.fields().iter().filter(|it| keys.iter().all(|key| key.name() != it.name()));
        let fields = fields.map(|it| Arc::new(it.as_ref().clone().with_nullable(true))).collect();
        let options = (self.new.file.clone(), self.new.options.clone());
        self.new = plan_new_files(options, &self.dataset, &self.path, fields);
        Ok(())
    }

    fn load_record(&self) -> Result<HashSet<String>> {
        let changes = self.new.options.transaction.as_ref().map(|it| it.directories.changes());
        let parts = changes.unwrap_or_default().read_load_record(&self.path);
        parts.map_err(|error| Error::cannot_write(&self.path, &error).transient())
    }

    fn set_load(&mut self, load: Load) -> Result<()> {
        self.change().map(|change| change.set_load(load))
    }

    fn commit(mut self, removed: Vec<Removed>, added: Vec<WrittenFile>) -> Result<()> {
        if added.is_empty()
            && let Some(partition) = self.place_empty_file(&removed)?
        {
            self.change()?.add_empty_file(&partition)?;
        }
        let version = (self.is_reopened)().then(|| self.version.clone());
        self.change()?.publish(version)
    }
}
