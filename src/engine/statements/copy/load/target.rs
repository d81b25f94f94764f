//! The target of a load: a Delta table or a local directory, with its record and its columns.

use std::collections::HashSet;
use std::path::Path;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, Schema};
use datafusion::sql::parser::CopyToStatement;
use datafusion::sql::sqlparser::ast::Value;

use super::path_of;
use crate::common::error::{Error, ErrorCode, Result};
use crate::common::notes::{NoteKind, Notes};
use crate::common::platform::paths::path_text;
use crate::dataset::listing::StorageContext;
use crate::dataset::options::ReadOptions;
use crate::dataset::{Dataset, hive_partitions};
use crate::engine::planner::Planner;
use crate::engine::statements::append_check::first_data_file;
use crate::engine::statements::copy::{Directory, DirectoryKind, Target};
use crate::engine::statements::insert::{is_plain_location, open_dataset};
use crate::formats::InputFormat;
use crate::output::commit::{Version, read_load_record};
use crate::output::partition::names::is_varchar_key;
use crate::sql::ast::build;
use crate::sql::binder::tables::{Purpose, Source};
use crate::sql::statement::copy::loaded_table;
use crate::storage::load_record::Load;
use crate::storage::table_format::TableFormat;

/// How the target is read. The name of a view in the statement is replaced by its location.
pub(super) fn resolve(planner: &Planner<'_>, copy: &mut CopyToStatement) -> Result<Source> {
    let Some(name) = loaded_table(copy) else {
        let (locations, options) = (vec![copy.target.clone()], ReadOptions::default());
        return Ok(Source {
            id: 0,
            table: String::new(),
            locations,
            options,
            purpose: Purpose::Read,
        });
    };
    let view = planner.resolver().view_definition(&planner.catalog.resolve_key(&name));
    if let Some(view) = view.filter(|it| !it.is_materialized && is_plain_location(&it.query))
        && let [source] = &planner.resolver().bind(&mut build::statement(view.query))?[..]
        && let ([location], Purpose::Read) = (&source.locations[..], source.purpose)
        // New files would not be written in the way that such options read them.
        && source.options.format_specific.is_empty()
        && source.options.as_of.is_none()
    {
        copy.target.clone_from(location);
        return Ok(source.clone());
    }
    Err(Error::sql(format!(
        "cannot load into {name}: it is not a view of one location without format options"
    ))
    .with_code(ErrorCode::FeatureNotSupported)
    .hint("name a directory or a Delta table in quotes: COPY INTO 'lake' FROM ...")
    .hint(format!("to add all rows to a table: INSERT INTO {name} BY NAME FROM ...")))
}

/// Opens a dataset whose notes do not concern the statement.
pub(super) async fn open_quietly(planner: &Planner<'_>, source: &Source) -> Result<Arc<Dataset>> {
    let mut quiet = planner.detached();
    quiet.executor.timer = planner.executor.timer.clone();
    quiet.runner.read_set = None;
    open_dataset(&quiet, source).await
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
    pub(super) fn for_load(
        mut copy: CopyToStatement,
        stored: &Source,
        places: &StorageContext,
    ) -> Result<Self> {
        let path = path_of(&copy.target, places);
        places.roots.check_target(&path)?;
        if copy.target.contains(['*', '?', '[', '{']) && !path.is_dir() {
            return Err(Error::sql("cannot load into a pattern").hint("name one directory"));
        }
        if copy.partitioned_by.is_empty() {
            copy.partitioned_by = existing_keys(&path).unwrap_or_default();
        }
        copy.stored_as = match stored.options.format.format {
            _ if stored.options.is_delta => Some("delta".to_string()),
            None | Some(InputFormat::Parquet) => None,
            Some(_) if first_data_file(&path).is_some() => None,
            Some(InputFormat::Json) => Some("jsonl".to_string()),
            Some(format) => Some(format.reader().label().to_string()),
        };
        copy.options.push(("append".to_string(), Value::Boolean(true)));
        Target::from_copy(&copy, places)
    }

    /// Returns the parts of the record.
    pub(super) fn begin_load(&mut self, reads_target: bool) -> Result<HashSet<String>> {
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

    pub(super) fn set_load(&mut self, load: Load) {
        let Some(folder) = &mut self.folder else { return };
        folder.options.load = Some(Arc::new(load));
        #[cfg(feature = "delta")]
        if let DirectoryKind::Delta(write) = &mut folder.kind {
            write.table.pending_load = folder.options.load.take();
        }
    }

    /// The columns of the target; none if it is new.
    pub(super) async fn stored_fields(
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
        let dataset = match open_quietly(planner, stored).await {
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
    pub(in crate::engine::statements::copy) fn match_loaded_columns(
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
