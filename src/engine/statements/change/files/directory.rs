//! A local directory of Parquet files as the target of a row change.
//!
//! Only its files record the columns of a directory, and only their paths the partition keys. So a
//! change that removes the last file with a column leaves a file without rows.

use std::collections::HashSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::compute::kernels::cmp::distinct;
use datafusion::arrow::compute::{CastOptions, cast_with_options};
use datafusion::arrow::datatypes::{DataType, FieldRef, Schema};
use datafusion::common::ScalarValue;
use datafusion::error::DataFusionError;

use super::directory_checks::{find_obstacle, find_unwritable_column, is_parquet, stored_fields};
use super::writer::{FileTable, FileWriter, Removed, count_rows};
use super::{IsReopened, watch_reads};
use super::{open_whole, refusal, run_untimed, unsupported_location, write_options};
use crate::common::error::{Error, ErrorCode, Place, Result};
use crate::common::platform::paths::{canonicalize, path_text};
use crate::dataset::row_ids::with_row_ids;
use crate::dataset::{Dataset, DatasetFile, hive_partitions};
use crate::engine::constraints::TableRules;
use crate::engine::planner::Planner;
use crate::engine::statements::change::target::ChangeTarget;
use crate::formats::parquet::viewed;
use crate::formats::source_file::Identity;
use crate::output::commit::Version;
use crate::output::commit::{CreateFile, DirectoryChange, NewFiles, Turn};
use crate::output::partition::names;
use crate::output::{PartitionedWriter, Written, has_nanoseconds};
use crate::sql::binder::tables::Source;
use crate::storage::catalog::check_no_catalog_below;
use crate::storage::table_format::check_no_table_below;

/// Waits for other changes of the directory `path`, and opens it. Messages call it `shown`.
pub(super) async fn open(
    planner: &Planner<'_>,
    source: &Source,
    path: &Path,
    shown: String,
) -> Result<ChangeTarget> {
    let top = canonicalize(path).map_err(|error| Error::cannot_write(path, &error))?;
    if !Turn::exists(&top) {
        // A directory that is refused must not get a lock file.
        let mut quiet = planner.detached();
        quiet.executor.timer = planner.executor.timer.clone();
        open_checked(&quiet, source, path, &shown).await?;
    }
    let roots = planner.executor.runtime.places().roots.clone();
    let gate = planner.executor.cancellation.gate.clone();
    let take = move || {
        check_no_table_below(&top, &roots)?;
        check_no_catalog_below(&top, &top, &roots)?;
        Turn::take(&top, &roots, &gate)
    };
    let turn = run_untimed(planner, take).await?;
    let version =
        Version::of(path).map_err(|error| Error::cannot_write(path, &error).transient())?;
    let is_reopened = watch_reads(planner, path.to_path_buf());
    let dataset = open_checked(planner, source, path, &shown).await?;
    let (schema, rows) = (Arc::clone(&dataset.schema), with_row_ids(&dataset)?);
    let partition_columns = (dataset.columns.len()..schema.fields().len()).collect();
    let new = plan_new_files(planner, &dataset, path);
    let table = Directory {
        change: None,
        turn,
        version,
        is_reopened,
        path: path.to_path_buf(),
        shown,
        dataset,
        new,
    };
    let writer = Box::new(FileWriter::new(table, &planner.executor));
    Ok(ChangeTarget { schema, rows, partition_columns, rules: TableRules::default(), writer })
}

async fn open_checked(
    planner: &Planner<'_>,
    source: &Source,
    path: &Path,
    shown: &str,
) -> Result<Arc<Dataset>> {
    let opened = open_whole(planner, source).await?;
    let dataset = opened.as_dataset().map(|table| table.dataset()).filter(|it| is_parquet(it));
    let dataset =
        dataset.ok_or_else(|| unsupported_location(planner, &source.locations[0], shown))?;
    match find_obstacle(dataset, path) {
        Some(reason) => Err(refusal(shown, &reason)),
        None => Ok(Arc::clone(dataset)),
    }
}

/// New files have the columns of the table, except for the partition keys in `path` itself.
fn plan_new_files(planner: &Planner<'_>, dataset: &Dataset, path: &Path) -> NewFiles {
    let (mut file, mut options) = write_options(planner);
    let exact = stored_fields(dataset).filter(|field| has_nanoseconds(field.data_type()));
    let exact: HashSet<String> = exact.map(|field| field.name().to_lowercase()).collect();
    let columns = dataset.columns.iter().filter(|it| exact.contains(&it.name.to_lowercase()));
    file.nanosecond_types = columns.map(|column| column.data_type.clone()).collect();
    let mut fields = dataset.schema.fields()[..dataset.columns.len()].to_vec();
    let (above, mut is_padded) = (format!("{}/", path.display()), Vec::new());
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
        is_padded.push(is_integer && dataset.partitions.is_converted(key.name()));
    }
    let keys = (dataset.columns.len()..fields.len()).collect();
    NewFiles { schema: Arc::new(Schema::new(fields)), keys, is_padded, file, options }
}

struct Directory {
    /// Begun by the first change.
    change: Option<DirectoryChange>,
    turn: Turn,
    version: Version,
    is_reopened: IsReopened,
    path: PathBuf,
    shown: String,
    dataset: Arc<Dataset>,
    new: NewFiles,
}

impl Directory {
    fn change(&mut self) -> Result<&DirectoryChange> {
        let change = self.change.take().map_or_else(|| self.begin(), Ok)?;
        Ok(self.change.insert(change))
    }

    fn begin(&self) -> Result<DirectoryChange> {
        let read = self.dataset.files.iter().map(|file| {
            let path = self.relative_path(file)?;
            let full = self.path.join(&path);
            match fs::metadata(&full) {
                Ok(now) if Identity::of(&full, &now) == file.source.identity => Ok((path, now)),
                _ => Err(Error::data("another writer changed the file after it was listed")
                    .with_code(ErrorCode::SerializationFailure)
                    .at(Place::file(&file.source.name))
                    .transient()),
            }
        });
        let read = read.collect::<Result<_>>()?;
        DirectoryChange::begin(&self.path, read, &self.turn, self.new.clone())
    }

    fn relative_path(&self, file: &DatasetFile) -> Result<PathBuf> {
        let relative = file.source.path().and_then(|path| {
            let (path, base) =
                (std::path::absolute(path).ok()?, std::path::absolute(&self.path).ok()?);
            path.strip_prefix(base).map(Path::to_path_buf).ok()
        });
        relative.ok_or_else(|| refusal(&self.shown, "it has files outside its directory"))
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
        let folders = keys.map(|key| {
            let zero = ScalarValue::new_default(key.data_type())?.cast_to(&DataType::Utf8)?;
            let value = zero.try_as_str().flatten().filter(|text| !text.is_empty());
            Ok(names::format(key.name(), value))
        });
        Ok(Some(folders.collect::<Result<Vec<_>>>()?.join("/")))
    }
}

impl FileTable for Directory {
    fn stored_fields(&self) -> Vec<Option<FieldRef>> {
        let fields = self.dataset.schema.fields().iter().enumerate();
        let count = self.dataset.columns.len();
        fields.map(|(idx, field)| (idx < count).then(|| Arc::clone(field))).collect()
    }

    fn replace(&mut self, file: usize) -> Result<(DatasetFile, Vec<u64>, CreateFile)> {
        Ok((self.dataset.files[file].clone(), Vec::new(), self.change()?.replace(file)?))
    }

    fn remove_all(&mut self) -> Result<Vec<u64>> {
        (0..self.dataset.files.len()).map(|idx| count_rows(&self.replace(idx)?.0)).collect()
    }

    fn convert_rows(&self, rows: RecordBatch) -> Result<RecordBatch> {
        let strict = CastOptions { safe: false, ..CastOptions::default() };
        let mut columns = Vec::new();
        for (idx, (field, column)) in
            self.dataset.schema.fields().iter().zip(rows.columns()).enumerate()
        {
            let name = field.name();
            if let Some((_, stored)) = self.new.schema.column_with_name(name) {
                let stored = cast_with_options(column, stored.data_type(), &strict);
                columns.push(stored.map_err(DataFusionError::from)?);
                continue;
            }
            let value = &self.dataset.files[0].partition_values[idx - self.dataset.columns.len()];
            if distinct(column, &value.to_scalar()?).map_err(DataFusionError::from)?.true_count()
                > 0
            {
                let (shown, value) = (&self.shown, hive_partitions::format_value(value));
                return Err(Error::data(format!(
                    "`{name}` must be {value} in all rows of {shown}"
                ))
                .hint("to write to other partitions, name the directory above them"));
            }
        }
        Ok(RecordBatch::try_new(Arc::clone(&self.new.schema), columns)
            .map_err(DataFusionError::from)?)
    }

    fn row_writer(&mut self) -> Result<PartitionedWriter> {
        if let Some(name) = find_unwritable_column(&self.dataset) {
            let reason =
                format!("new or moved rows cannot keep the Parquet type of column `{name}`");
            return Err(refusal(&self.shown, &reason));
        }
        self.change()?.row_writer()
    }

    fn commit(mut self, removed: Vec<Removed>, added: Vec<Written>) -> Result<()> {
        if added.is_empty()
            && let Some(partition) = self.place_empty_file(&removed)?
        {
            self.change()?.add_empty_file(&partition)?;
        }
        let version = (self.is_reopened)().then(|| self.version.clone());
        self.change()?.publish(version)
    }
}
