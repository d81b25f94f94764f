//! COPY INTO: appends the files of a source that the load record of the target does not have.
//!
//! The source is listed once, and the query sees only the new files, in the versions of that
//! listing. Invariant: a file is recorded in the commit that adds its rows, and only then.

mod rejects;

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use datafusion::arrow::datatypes::Field;

use super::copy::PlannedWrite;
use super::insert::{append, assign};
use crate::common::error::{Error, ErrorCode, Place, Result};
use crate::common::notes::{NoteKind, Notes};
use crate::common::units::format_counted;
use crate::dataset::listing::{StorageContext, canonical_address, list_loadable};
use crate::dataset::subset::FileSubset;
use crate::engine::catalog::temporary_tables::shown_name;
use crate::engine::planner::assignment::Conversion;
use crate::engine::planner::load_source::LoadSource;
use crate::engine::planner::{Planned, Planner, Request};
use crate::engine::table::create::plan_new_rows;
use crate::engine::table::{find_table, names_files};
use crate::engine::write::Target;
use crate::engine::write::load::{LoadedColumns, path_of};
use crate::engine::write::options::OptionValue;
use crate::engine::write::writer::counted;
use crate::formats::csv::reject::OnError;
use crate::formats::source_file::SourceFile;
use crate::sql::ast::{ObjectName, Query};
use crate::sql::binder::identifiers::view_key;
use crate::sql::locations::sources::{Purpose, Source};
use crate::sql::locations::view_location::only_table;
use crate::sql::statement::copy::{CopyInto, WrittenOptions};
use crate::sql::statement::table_names::as_location;
use crate::storage::load_record::{FileKey, Load, LoadRecord};

type KeyedFile = (Arc<SourceFile>, FileKey);

#[derive(Default, Clone, Copy, PartialEq)]
enum OnChanged {
    #[default]
    Error,
    Skip,
    Reload,
}

#[derive(Default)]
struct LoadOptions {
    on_changed: OnChanged,
    on_error: Option<OnError>,
    rejects: Option<String>,
    allows_new_columns: bool,
    is_forced: bool,
}

impl LoadOptions {
    /// Removes the options that COPY ... TO does not have.
    fn take(written: &mut WrittenOptions) -> Result<Self> {
        let mut options = LoadOptions::default();
        for (name, given) in std::mem::take(&mut written.values) {
            let value = OptionValue { name: &name, value: &given };
            match (name.trim_start_matches("format."), value.text().to_lowercase().as_str()) {
                ("on_changed", "error") => options.on_changed = OnChanged::Error,
                ("on_changed", "skip") => options.on_changed = OnChanged::Skip,
                ("on_changed", "reload") => options.on_changed = OnChanged::Reload,
                ("on_changed", _) => return Err(value.wrong("'error', 'skip' or 'reload'")),
                ("on_error", "error") => options.on_error = Some(OnError::Error),
                ("on_error", "reject") => options.on_error = Some(OnError::Reject),
                ("on_error", _) => return Err(value.wrong("'error' or 'reject'")),
                ("rejects", "true" | "") => return Err(value.wrong("a directory")),
                ("rejects", _) => options.rejects = Some(value.text()),
                ("allow_new_columns", _) => options.allows_new_columns = value.flag()?,
                ("force", _) => options.is_forced = value.flag()?,
                (
                    "append"
                    | "batch"
                    | "date_format"
                    | "dateformat"
                    | "error"
                    | "overwrite"
                    | "overwrite_or_ignore"
                    | "replace_partitions"
                    | "return_stats"
                    | "timestamp_format"
                    | "timestampformat",
                    _,
                ) => {
                    let message = format!("{} does not apply to COPY INTO", name.to_uppercase());
                    return Err(Error::sql(message).hint("remove it, or use COPY ... TO"));
                }
                _ => written.values.push((name.clone(), given.clone())),
            }
        }
        Ok(options)
    }
}

/// The new files of the source.
struct NewFiles {
    source: Source,
    files: Vec<KeyedFile>,
    /// The parts of the record when they were chosen.
    record: HashSet<String>,
    rejects: PathBuf,
}

pub(super) async fn run_load(
    planner: &mut Planner<'_>,
    copy: &CopyInto,
    request: Request<'_>,
) -> Result<Planned> {
    let mut written = copy.options.clone();
    let options = LoadOptions::take(&mut written)?;
    planner.resolve(&mut Query::clone(&copy.query).into(), request).await?;
    let loaded = match names_files(planner, &copy.table) {
        true => load_files(planner, copy, &options, written, request).await?,
        false => load_table(planner, copy, &options, &written, request).await?,
    };
    loaded.map_or_else(|| counted(0).map(Planned::from_batch), Ok)
}

/// Loads into a directory or a Delta table, which need not exist. `None` if there is nothing to load.
async fn load_files(
    planner: &mut Planner<'_>,
    copy: &CopyInto,
    options: &LoadOptions,
    written: WrittenOptions,
    request: Request<'_>,
) -> Result<Option<Planned>> {
    let (runtime, stored) =
        (Arc::clone(&planner.executor.runtime), resolve_target(planner, &copy.table)?);
    let mut target = Target::for_load(&stored, written, runtime.places())?;
    let (source, reads_target) =
        find_source(&planner.inputs.sources, Some(target.path()), runtime.places())?;
    let record = target.begin_load(reads_target)?;
    let mut new = NewFiles::list(
        planner,
        source,
        record,
        options,
        (&target.path().to_string_lossy(), Some(target.path())),
    )?;
    if new.files.is_empty() {
        return Ok(None);
    }
    let fields = target.stored_fields(planner, &stored).await?;
    // A view may declare the types of a directory that is still empty.
    let declared = stored.options.types.iter().map(|(name, it)| Field::new(name, it.clone(), true));
    new.bind(planner, fields.iter().cloned().chain(declared).collect(), options);
    target.load = Some(LoadedColumns { stored: fields, allows_new: options.allows_new_columns });
    let mut write = PlannedWrite::new(planner, &copy.query, target, request).await?;
    write.target.match_loaded_columns(&write.schema, &planner.executor.notes)?;
    let Some(load) = new.into_load(planner).await? else { return Ok(None) };
    write.target.set_load(load);
    write.run(planner).await.map(Some)
}

/// Loads into a table in memory or in the catalog.
async fn load_table(
    planner: &mut Planner<'_>,
    copy: &CopyInto,
    options: &LoadOptions,
    written: &WrittenOptions,
    request: Request<'_>,
) -> Result<Option<Planned>> {
    let to_create_files = "to load into a directory or a Delta table, put its location in quotes";
    let table =
        find_table(planner, &copy.table).await.map_err(|error| error.hint(to_create_files))?;
    let partitioned = (!written.partition_by.is_empty()).then_some("partition_by");
    let widened = options.allows_new_columns.then_some("allow_new_columns");
    if let Some(option) =
        written.values.first().map(|(name, _)| name.as_str()).or(partitioned).or(widened)
    {
        let message =
            format!("{} does not apply to the table {}", option.to_uppercase(), copy.table);
        return Err(Error::sql(message).hint(to_create_files));
    }
    let mut target = table.append(planner).await?;
    let (source, _) =
        find_source(&planner.inputs.sources, None, planner.executor.runtime.places())?;
    let (name, catalog) = (shown_name(&copy.table), planner.catalog.catalog_directory());
    let mut new = NewFiles::list(
        planner,
        source,
        target.writer.load_record()?,
        options,
        (&name, catalog.as_deref()),
    )?;
    if new.files.is_empty() {
        return Ok(None);
    }
    let definition = &target.definition;
    new.bind(planner, definition.columns.iter().map(|it| it.field.clone()).collect(), options);
    let plan = planner
        .plan_with(&Query::clone(&copy.query).into(), request, async |planner, bound| {
            let query = planner.bind_plan(&bound.statement).await?;
            LoadSource::check_plan(&query.plan)?;
            let assigned =
                definition.find_assigned(&bound.column_names(&query.plan)).map_err(|error| {
                    error.hint(
                        "to load only some columns: COPY INTO ... FROM (SELECT a, b FROM ...)",
                    )
                })?;
            let missing =
                definition.assignable_columns().into_iter().filter(|idx| !assigned.contains(idx));
            for column in
                missing.map(|idx| &definition.columns[idx]).filter(|it| it.default.is_none())
            {
                let message = format!("the new files have no column `{}`", column.field.name());
                planner.executor.notes.add(NoteKind::MissingColumn, message);
            }
            let rows = assign(planner, query, definition, &assigned, Conversion::Parse)?;
            plan_new_rows(planner, &rows, definition.kind, bound.keeps_order).await
        })
        .await?;
    let Some(load) = new.into_load(planner).await? else { return Ok(None) };
    let (staged, count) = append(planner, (table.as_ref(), target), plan, Some(load), None).await?;
    staged.commit().await?;
    counted(count as i64).map(Planned::from_batch).map(Some)
}

/// How a location or a view of one is read.
fn resolve_target(planner: &Planner<'_>, name: &ObjectName) -> Result<Source> {
    if let Some(location) = as_location(name) {
        return Ok(Source::at(location));
    }
    let view = planner.resolver().view_definition(&view_key(name));
    if let Some(view) = view.filter(|it| !it.is_materialized && only_table(&it.query).is_some())
        && let [source] = &planner.resolver().bind(&mut view.query.into())?[..]
        && let ([_], Purpose::Read) = (&source.locations[..], source.purpose)
        // New files would not be written in the way that such options read them.
        && source.options.format_specific.is_empty()
        && source.options.as_of.is_none()
    {
        return Ok(source.clone());
    }
    Err(Error::sql(format!(
        "cannot load into {name}: it is not a view of one location without format options"
    ))
    .with_code(ErrorCode::FeatureNotSupported)
    .hint("name a directory or a Delta table in quotes: COPY INTO 'lake' FROM ...")
    .hint(format!("to add all rows to a table: INSERT INTO {name} BY NAME FROM ...")))
}

impl NewFiles {
    /// `target` has the name after which rejected rows are saved, and a directory that is not loaded.
    fn list(
        planner: &Planner<'_>,
        source: Source,
        record: HashSet<String>,
        options: &LoadOptions,
        target: (&str, Option<&Path>),
    ) -> Result<Self> {
        let (places, notes) = (planner.executor.runtime.places(), &planner.executor.notes);
        let rejects = match &options.rejects {
            Some(directory) => path_of(directory, places),
            None => format!("{}_rejects", target.0.trim_end_matches('/')).into(),
        };
        let outputs: Vec<&Path> = target.1.into_iter().chain([rejects.as_path()]).collect();
        let mut files = list_loadable(&source.locations, &source.options, &outputs, places, notes)?;
        if !options.is_forced {
            keep_new_files(&mut files, &LoadRecord::decode(&record)?, options.on_changed, notes)?;
        }
        Ok(NewFiles { source, files, record, rejects })
    }

    /// Makes the query read only these files, for a target with these columns.
    fn bind(&mut self, planner: &mut Planner<'_>, columns: Vec<Field>, options: &LoadOptions) {
        let input = LoadSource {
            locations: self.source.locations.clone(),
            files: FileSubset::new(self.files.iter().map(|(file, _)| Arc::clone(file)).collect()),
            on_error: options.on_error,
        };
        input.apply(&mut self.source);
        (planner.expected_columns, planner.has_target, planner.load) = (columns, true, Some(input));
        planner.executor.files.forbid_provisional_layouts();
    }

    /// The files that the planned query reads, if any. Saves the rows of them that it rejects.
    async fn into_load(mut self, planner: &Planner<'_>) -> Result<Option<Load>> {
        let scanned =
            planner.load.as_ref().map(|input| input.files.take_scanned()).unwrap_or_default();
        self.files.retain(|(file, _)| scanned.contains(&file.name));
        if self.files.is_empty() {
            return Ok(None);
        }
        rejects::save_rejects(planner, self.source, &self.files, &self.rejects).await?;
        Ok(Some(Load {
            base: self.record,
            files: self.files.iter().map(|(_, key)| *key).collect(),
        }))
    }
}

/// The one location that is loaded, and whether the query also reads the target.
fn find_source(
    sources: &[Source],
    target: Option<&Path>,
    places: &StorageContext,
) -> Result<(Source, bool)> {
    let address = |path: &Path| canonical_address(path).unwrap_or_else(|| path.to_path_buf());
    let is_target =
        |location: &String| Some(address(&path_of(location, places))) == target.map(address);
    let read = sources.iter().filter(|source| source.purpose == Purpose::Read);
    let (own, others): (Vec<&Source>, Vec<&Source>) =
        read.partition(|source| source.locations.iter().all(is_target));
    match others.first() {
        Some(&first) if others.iter().all(|source| source.locations == first.locations) => {
            Ok((first.clone(), !own.is_empty()))
        }
        _ => Err(Error::sql("COPY INTO must read exactly one location besides its target")
            .hint(
                "to join other files, make them a table first: CREATE TEMP TABLE t AS FROM 'file'",
            )
            .hint("to add the rows of any query: COPY (SELECT ...) TO 'target' (APPEND)")),
    }
}

fn keep_new_files(
    files: &mut Vec<KeyedFile>,
    record: &LoadRecord,
    on_changed: OnChanged,
    notes: &Notes,
) -> Result<()> {
    files.retain(|(_, key)| !record.has_version(key));
    if on_changed == OnChanged::Reload {
        return Ok(());
    }
    let changed: Vec<_> = files.extract_if(.., |(_, key)| record.has_address(key)).collect();
    let Some(((first, _), others)) = changed.split_first() else { return Ok(()) };
    let mut message = format!("{} has changed since it was loaded", first.name);
    if !others.is_empty() {
        message = format!("{message}, like {}", format_counted(others.len() as u64, "other file"));
    }
    if on_changed == OnChanged::Skip {
        notes.add(NoteKind::Skipped, format!("{message}; skipped"));
        return Ok(());
    }
    Err(Error::data(message)
        .at(Place::file(&first.name))
        .hint("to ignore changed files, add the option ON_CHANGED 'skip'")
        .hint("to add all their rows to those that were loaded before: ON_CHANGED 'reload'"))
}
