//! The target of COPY INTO: a Delta table or a local directory, with its record and its columns.

use std::collections::HashSet;
use std::path::Path;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, Schema};
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::platform::paths::path_text;
use swath_dataset::listing::StorageContext;
use swath_dataset::partitions::hive_partitions;
use swath_formats::InputFormat;
use swath_output::OutputFormat;
use swath_output::commit::{DirectoryChanges, DirectoryVersion};
use swath_output::partition::names::is_varchar_key;
use swath_sql::locations::sources::Source;
use swath_sql::statement::copy::{CopyValue, WrittenOptions};
use swath_storage::load_record::{ColumnEntry, Load};
use swath_storage::table_format::TableFormat;

use super::append_check::first_data_file;
use super::{Directory, DirectoryKind, Target};
use crate::planner::Planner;
use crate::planner::load_records::path_of;

/// Whether a load creates its target.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum LoadTurn {
    First,
    Later,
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

    /// Adds the entries of the columns of a new table that have no type yet.
    pub(crate) fn record_untyped_columns(&mut self, columns: Vec<ColumnEntry>) {
        if columns.is_empty() || !self.can_inherit_record() {
            return;
        }
        let inherited = self.directory.as_ref().and_then(|it| it.options.load.as_deref());
        #[cfg(feature = "delta")]
        let inherited = inherited.or_else(|| self.as_delta()?.table.pending_load.as_deref());
        let base = inherited.and_then(|load| load.base.clone());
        let mut added = inherited.map(|load| load.added.clone()).unwrap_or_default();
        added.columns.extend(columns);
        self.set_load(Load { base, added, is_inherited: true, ..Load::default() });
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

    pub(crate) fn is_parquet(&self) -> bool {
        self.format == OutputFormat::Parquet
    }

    pub(crate) fn is_delta(&self) -> bool {
        #[cfg(feature = "delta")]
        return self.as_delta().is_some();
        #[cfg(not(feature = "delta"))]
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

    /// Adds columns and fields to an existing Delta table. A directory gets them with its new files.
    #[cfg_attr(not(feature = "delta"), expect(unused_variables))]
    pub(crate) fn add_columns(&mut self, written: &Schema) -> Result<()> {
        #[cfg(feature = "delta")]
        if let Some(write) = self.as_delta_mut() {
            return swath_output::delta::add_columns(&mut write.table, written);
        }
        Ok(())
    }
}
