//! The target of COPY INTO: a Delta table or a local directory, with its record and its columns.

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, Schema};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, lit};
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::notes::Notes;
use swath_common::platform::paths::path_text;
use swath_dataset::listing::{self, StorageContext};
use swath_dataset::partitions::hive_partitions;
use swath_formats::InputFormat;
use swath_output::OutputFormat;
use swath_output::commit::{DirectoryChanges, DirectoryVersion};
use swath_output::partition::names::is_varchar_key;
use swath_sql::binder::identifiers::is_same_name;
use swath_sql::locations::sources::Source;
use swath_sql::statement::copy::{CopyValue, WrittenOptions};
use swath_storage::load_record::Load;
use swath_storage::object_store::is_url;
use swath_storage::table_format::TableFormat;

use super::append_check::first_data_file;
use super::{Directory, DirectoryKind, Target};
use crate::planner::Planner;
use crate::planner::load_columns::Widening;
use crate::planner::load_source::Selection;

/// The columns that the rows of a load may have.
#[derive(Debug, Clone)]
pub(crate) struct LoadedColumns {
    /// Empty if the target is new.
    pub(crate) stored: Vec<Field>,
    pub(crate) allows_new: bool,
}

impl LoadedColumns {
    fn has(&self, name: &str) -> bool {
        self.stored.iter().any(|field| is_same_name(field.name(), name))
    }

    /// Compares the columns of the query with those of the target, and adds the missing ones as
    /// NULL.
    pub(super) fn complete(
        &self,
        (query, names): (LogicalPlan, &mut Vec<String>),
        keys: &[String],
        selection: &Selection,
        notes: &Notes,
    ) -> Result<LogicalPlan> {
        if !self.stored.is_empty() {
            selection.check_headers(names, &self.stored)?;
        }
        let is_closed = !self.stored.is_empty() && !self.allows_new;
        if let Some(name) = names.iter().find(|name| is_closed && !self.has(name)) {
            let error = Error::sql(format!("the target has no column `{name}`"))
                .with_code(ErrorCode::DatatypeMismatch)
                .hint("to add new columns to it, add the option ALLOW_NEW_COLUMNS")
                .hint("to load only some columns: COPY INTO ... FROM (SELECT a, b FROM ...)");
            return Err(selection.locate_column(name, error));
        }
        let is_missing = |name: &String| !names.iter().any(|it| is_same_name(it, name));
        if let Some(key) = keys.iter().find(|key| is_missing(key)) {
            return Err(Error::sql(format!(
                "{}, which is a partition key",
                selection.describe_missing(key)
            ))
            .with_code(ErrorCode::UndefinedColumn)
            .hint(format!("available columns: {}", names.join(", "))));
        }
        let missing: Vec<&Field> = self.stored.iter().filter(|it| is_missing(it.name())).collect();
        if missing.is_empty() {
            return Ok(query);
        }
        let mut values: Vec<Expr> =
            query.schema().columns().into_iter().map(Expr::Column).collect();
        for field in missing {
            selection.report_missing(field.name(), notes);
            let null = lit(ScalarValue::try_from(field.data_type())?);
            values.push(null.alias(format!("__swath_missing_{}", names.len())));
            names.push(field.name().clone());
        }
        Ok(LogicalPlanBuilder::from(query).project(values)?.build()?)
    }

    /// Orders the columns of a query as in the target. A directory takes its order from whichever
    /// file sorts first.
    pub(crate) fn put_in_order(
        &self,
        query: LogicalPlan,
        names: &mut Vec<String>,
    ) -> Result<LogicalPlan> {
        let mut order: Vec<usize> = (0..names.len()).collect();
        order.sort_by_cached_key(|at| {
            let stored =
                self.stored.iter().position(|it| it.name().eq_ignore_ascii_case(&names[*at]));
            stored.unwrap_or(usize::MAX)
        });
        if order.is_sorted() {
            return Ok(query);
        }
        *names = order.iter().map(|at| names[*at].clone()).collect();
        Ok(LogicalPlanBuilder::from(query).select(order)?.build()?)
    }
}

/// The path or URL that a location means.
pub(crate) fn path_of(location: &str, storage: &StorageContext) -> PathBuf {
    listing::resolve(location, storage).unwrap_or_else(|_| location.to_string()).into()
}

/// The partition keys of a local directory of plain files.
fn existing_keys(path: &Path, changes: &DirectoryChanges) -> Option<Vec<String>> {
    if path.join(TableFormat::Delta.log_directory()).exists() {
        return None;
    }
    let keys = hive_partitions::keys_in(&path_text(
        first_data_file(path, changes)?.strip_prefix(path).ok()?,
    ));
    Some(keys.into_iter().map(|(key, _)| key).collect())
}

impl Target {
    /// `stored` is how the target is read. It has one location.
    pub(crate) fn for_load(
        stored: &Source,
        mut options: WrittenOptions,
        storage: &StorageContext,
    ) -> Result<Self> {
        let (location, path) = (&stored.locations[0], path_of(&stored.locations[0], storage));
        storage.sandbox.check_target(&path)?;
        if location.contains(['*', '?', '[', '{']) && !path.is_dir() {
            return Err(Error::sql("cannot load into a pattern").hint("name one directory"));
        }
        let changes = storage.directory_changes();
        if options.partition_by.is_empty() {
            options.partition_by = existing_keys(&path, &changes).unwrap_or_default();
        }
        let format = match stored.options.format.format {
            _ if stored.options.table_format == Some(TableFormat::Delta) => Some("delta"),
            None | Some(InputFormat::Parquet) => None,
            Some(_) if first_data_file(&path, &changes).is_some() => None,
            Some(InputFormat::Json) => Some("jsonl"),
            Some(format) => Some(format.reader().label()),
        };
        // An option of the statement comes later, and takes precedence.
        options.values.splice(
            ..0,
            format.map(|name| ("format".to_string(), CopyValue::Text(name.to_string()))),
        );
        options.values.push(("append".to_string(), CopyValue::Omitted));
        Target::from_copy(location, &options, storage)
    }

    /// Returns the parts of the record.
    pub(crate) fn begin_load(&mut self, reads_target: bool) -> Result<HashSet<String>> {
        self.depend_on_columns();
        let path = &self.path;
        // The directory may have been replaced in the meantime.
        let fail = |error: std::io::Error| Error::cannot_write(path, &error).transient();
        match &mut self.directory {
            Some(Directory { kind: DirectoryKind::Local(_), options, .. }) => {
                if reads_target && path.is_dir() {
                    options.read_version = Some(DirectoryVersion::read(path).map_err(fail)?);
                }
                self.load_record()
            }
            #[cfg(feature = "delta")]
            Some(Directory { kind: DirectoryKind::Delta(write), .. }) => write.table.load_record(),
            _ => Err(Error::unsupported("COPY INTO a plain directory in an object store")
                .hint("it has no atomic commit; load into a new Delta table with FORMAT delta")),
        }
    }

    pub(crate) fn set_load(&mut self, load: Load) {
        let Some(directory) = &mut self.directory else { return };
        directory.options.load = Some(Arc::new(load));
        directory.options.skips_empty_file = self.is_insert;
        #[cfg(feature = "delta")]
        if let DirectoryKind::Delta(write) = &mut directory.kind {
            write.table.pending_load = directory.options.load.take();
        }
    }

    /// The columns of the target; none if it is new.
    pub(crate) async fn stored_fields(
        &self,
        planner: &Planner<'_>,
        stored: &Source,
    ) -> Result<Vec<Field>> {
        #[cfg(feature = "delta")]
        if let Some(Directory { kind: DirectoryKind::Delta(write), .. }) = &self.directory {
            let Some(layout) = write.table.layout()? else { return Ok(Vec::new()) };
            let zone = planner.catalog.time_zone();
            let schema = swath_common::time_zone::schema_in_time_zone(&layout.logical, &zone);
            return Ok(schema.fields().iter().map(|field| field.as_ref().clone()).collect());
        }
        if !self.path.is_dir() {
            return Ok(Vec::new());
        }
        let dataset = match planner.quiet().open_dataset(stored).await {
            Err(error) if error.code() == ErrorCode::UndefinedFile && !error.is_transient() => {
                return Ok(Vec::new());
            }
            dataset => dataset?,
        };
        let footer = dataset.files.iter().find_map(|file| file.layout.as_ref().ok()?.parquet());
        let fields = dataset.schema.fields().iter().map(|field| {
            // Such a key is read as a number only for as long as its values allow.
            match footer.is_some_and(|footer| is_varchar_key(&footer.schema, field.name())) {
                true => Field::new(field.name(), DataType::Utf8View, true),
                false => field.as_ref().clone(),
            }
        });
        Ok(fields.collect())
    }

    pub(crate) fn widening(&self) -> Widening {
        let keys = if self.is_delta() { &[] } else { self.partition_keys() };
        match self.format {
            OutputFormat::Parquet => Widening::Alter { fixed_keys: keys.to_vec() },
            _ => Widening::Append,
        }
    }

    pub(crate) fn is_delta(&self) -> bool {
        #[cfg(feature = "delta")]
        if self.as_delta().is_some() {
            return true;
        }
        false
    }

    /// Whether it can inherit a load record. An export to new text files gets none.
    pub(crate) fn can_inherit_record(&self) -> bool {
        self.directory.as_ref().is_some_and(|it| !matches!(it.kind, DirectoryKind::Store(_)))
            && (self.format == OutputFormat::Parquet || self.keeps_rows())
    }

    /// Whether the write adds to an existing table.
    pub(crate) fn keeps_rows(&self) -> bool {
        self.if_exists().keeps_existing_files() && !self.is_new()
    }

    /// The parts of its record.
    pub(crate) fn load_record(&self) -> Result<HashSet<String>> {
        match self.directory.as_ref().map(|directory| &directory.kind) {
            // The directory may have been replaced in the meantime.
            Some(DirectoryKind::Local(changes)) => changes
                .read_load_record(&self.path)
                .map_err(|error| Error::cannot_write(&self.path, &error).transient()),
            #[cfg(feature = "delta")]
            Some(DirectoryKind::Delta(write)) => write.table.load_record(),
            _ => Ok(HashSet::new()),
        }
    }

    /// Whether a write that keeps existing files finds neither data files nor a Delta table.
    fn is_new(&self) -> bool {
        #[cfg(feature = "delta")]
        if let Some(write) = self.as_delta() {
            return write.table.version().is_none();
        }
        self.existing.as_ref().is_none_or(|existing| existing.first.is_none())
    }

    /// Adds the columns of the query that an existing Delta table lacks. A directory gets them with
    /// its new files.
    #[cfg_attr(not(feature = "delta"), expect(unused_variables))]
    pub(crate) fn add_new_columns(&mut self, given: &Schema) -> Result<()> {
        #[cfg(feature = "delta")]
        if let Some(load) = self.load.as_ref().filter(|it| !it.stored.is_empty())
            && let Some(Directory { kind: DirectoryKind::Delta(write), .. }) = &mut self.directory
        {
            let new = given.fields().iter().filter(|field| !load.has(field.name())).cloned();
            let new = swath_output::delta::storable_schema(&Schema::new(Vec::from_iter(new)))?;
            return write.table.add_columns_on_write(&new);
        }
        Ok(())
    }
}

/// The parts of the record of a table that is only read. Other locations have none.
pub(crate) fn read_record_at(path: &Path, storage: &StorageContext) -> Result<HashSet<String>> {
    let location = path.to_string_lossy();
    let is_local = !is_url(&location);
    if is_local && !(storage.sandbox.allows(path) && path.is_dir()) {
        return Ok(HashSet::new());
    }
    #[cfg(feature = "delta")]
    if super::delta::is_table(path, storage).unwrap_or(false) {
        return storage.open_delta_table(&location)?.load_record();
    }
    match is_local {
        true => storage
            .directory_changes()
            .read_load_record(path)
            .map_err(|error| Error::io("read", &location, &error)),
        false => Ok(HashSet::new()),
    }
}
