//! The target of COPY INTO: a Delta table or a local directory, with its record and its columns.

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, Schema};
use datafusion::logical_expr::{LogicalPlan, LogicalPlanBuilder};

use super::append_check::first_data_file;
use super::{Directory, DirectoryKind, Target};
use crate::common::error::{Error, ErrorCode, Result};
use crate::common::notes::{NoteKind, Notes};
use crate::common::platform::paths::path_text;
use crate::dataset::hive_partitions;
use crate::dataset::listing::{self, StorageContext};
use crate::engine::planner::Planner;
use crate::formats::InputFormat;
use crate::output::commit::{Version, read_load_record};
use crate::output::partition::names::is_varchar_key;
use crate::sql::locations::sources::Source;
use crate::sql::statement::copy::{CopyValue, WrittenOptions};
use crate::storage::load_record::Load;
use crate::storage::table_format::TableFormat;

/// The columns that the rows of a load may have.
#[derive(Debug, Clone)]
pub(in crate::engine) struct LoadedColumns {
    /// Empty if the target is new.
    pub(in crate::engine) stored: Vec<Field>,
    pub(in crate::engine) allows_new: bool,
}

impl LoadedColumns {
    /// Orders the columns of a query as in the target. A directory takes its order from whichever
    /// file sorts first.
    pub(in crate::engine) fn put_in_order(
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
pub(in crate::engine) fn path_of(location: &str, places: &StorageContext) -> PathBuf {
    listing::resolve(location, places).unwrap_or_else(|_| location.to_string()).into()
}

/// The partition keys of a local directory of plain files.
fn existing_keys(path: &Path) -> Option<Vec<String>> {
    if path.join(TableFormat::Delta.log_directory()).exists() {
        return None;
    }
    let keys =
        hive_partitions::keys_in(&path_text(first_data_file(path)?.strip_prefix(path).ok()?));
    Some(keys.into_iter().map(|(key, _)| key).collect())
}

impl Target {
    /// `stored` is how the target is read. It has one location.
    pub(in crate::engine) fn for_load(
        stored: &Source,
        mut options: WrittenOptions,
        places: &StorageContext,
    ) -> Result<Self> {
        let (location, path) = (&stored.locations[0], path_of(&stored.locations[0], places));
        places.roots.check_target(&path)?;
        if location.contains(['*', '?', '[', '{']) && !path.is_dir() {
            return Err(Error::sql("cannot load into a pattern").hint("name one directory"));
        }
        if options.partition_by.is_empty() {
            options.partition_by = existing_keys(&path).unwrap_or_default();
        }
        let format = match stored.options.format.format {
            _ if stored.options.is_delta => Some("delta"),
            None | Some(InputFormat::Parquet) => None,
            Some(_) if first_data_file(&path).is_some() => None,
            Some(InputFormat::Json) => Some("jsonl"),
            Some(format) => Some(format.reader().label()),
        };
        // An option of the statement comes later, and takes precedence.
        options.values.splice(
            ..0,
            format.map(|name| ("format".to_string(), CopyValue::Text(name.to_string()))),
        );
        options.values.push(("append".to_string(), CopyValue::Omitted));
        Target::from_copy(location, &options, places)
    }

    /// Returns the parts of the record.
    pub(in crate::engine) fn begin_load(&mut self, reads_target: bool) -> Result<HashSet<String>> {
        let path = &self.path;
        // The directory may have been replaced in the meantime.
        let fail = |error: std::io::Error| Error::cannot_write(path, &error).transient();
        match &mut self.folder {
            Some(Directory { kind: DirectoryKind::Local, options, .. }) => {
                if reads_target && path.is_dir() {
                    options.made_from = Some(Version::of(path).map_err(fail)?);
                }
                read_load_record(path).map_err(fail)
            }
            #[cfg(feature = "delta")]
            Some(Directory { kind: DirectoryKind::Delta(write), .. }) => write.table.load_record(),
            _ => Err(Error::unsupported("COPY INTO a plain directory in an object store")
                .hint("it has no atomic commit; load into a new Delta table with FORMAT delta")),
        }
    }

    pub(in crate::engine) fn set_load(&mut self, load: Load) {
        let Some(folder) = &mut self.folder else { return };
        folder.options.load = Some(Arc::new(load));
        #[cfg(feature = "delta")]
        if let DirectoryKind::Delta(write) = &mut folder.kind {
            write.table.pending_load = folder.options.load.take();
        }
    }

    /// The columns of the target; none if it is new.
    pub(in crate::engine) async fn stored_fields(
        &self,
        planner: &Planner<'_>,
        stored: &Source,
    ) -> Result<Vec<Field>> {
        #[cfg(feature = "delta")]
        if let Some(Directory { kind: DirectoryKind::Delta(write), .. }) = &self.folder {
            let Some(layout) = write.table.layout()? else { return Ok(Vec::new()) };
            let zone = planner.catalog.time_zone();
            let schema = crate::common::time_zone::schema_in_time_zone(&layout.logical, &zone);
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

    /// Compares the columns of the query with those of an existing target.
    pub(in crate::engine) fn match_loaded_columns(
        &mut self,
        given: &Schema,
        notes: &Notes,
    ) -> Result<()> {
        let Some(load) = self.load.as_ref().filter(|it| !it.stored.is_empty()) else {
            return Ok(());
        };
        let stored = &load.stored;
        let is_same = |one: &Field, other: &Field| one.name().eq_ignore_ascii_case(other.name());
        let mut new = given.fields().to_vec();
        new.retain(|field| !stored.iter().any(|it| is_same(it, field)));
        if let Some(field) = new.first().filter(|_| !load.allows_new) {
            return Err(Error::sql(format!("the target has no column `{}`", field.name()))
                .with_code(ErrorCode::DatatypeMismatch)
                .hint("to add new columns to it, add the option ALLOW_NEW_COLUMNS")
                .hint("to load only some columns: COPY INTO ... FROM (SELECT a, b FROM ...)"));
        }
        #[cfg(feature = "delta")]
        if let Some(Directory { kind: DirectoryKind::Delta(write), .. }) = &mut self.folder {
            let new = crate::output::delta::storable_schema(&Schema::new(new))?;
            // The writer reports missing columns.
            return write.table.add_columns_on_write(&new);
        }
        for field in stored.iter().filter(|it| !given.fields().iter().any(|one| is_same(it, one))) {
            let message = format!("the new files have no column `{}`", field.name());
            notes.add(NoteKind::MissingColumn, message);
        }
        Ok(())
    }
}
