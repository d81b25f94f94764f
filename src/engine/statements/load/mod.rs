//! COPY INTO: appends the files of a source that the load record of the target does not have.
//!
//! ```text
//! source          which location of the query is loaded
//! new_files       which of its files are new, by the `history` of the record; `report` has the notes
//! source_columns  the columns that its files have had, against which the query is bound
//! query           the query over the new files; `selection` and `paths` find those that it selects
//! columns         whether the target takes its columns
//! rows            the plan of the rows; `outputs` follows its columns back to the files
//! ambiguity       the errors of a load that may double or forget rows
//! loader          these steps in order
//! commit          what the commit adds to the record; `outcome` says what became of each file
//! replace         the rows of changed files
//! ```
//!
//! The source is listed once, and the query sees only the new files, in the versions of that
//! listing. Invariant: a file is first recorded in the commit that adds its rows.

mod ambiguity;
mod columns;
mod commit;
mod history;
mod loader;
mod lookups;
mod new_files;
mod options;
mod outcome;
mod outputs;
mod paths;
mod query;
mod rejects;
mod replace;
mod report;
mod rewritten_partitions;
mod rows;
mod selection;
mod sheets;
mod source;
mod source_columns;
mod unrecorded;

use std::sync::Arc;

use datafusion::arrow::datatypes::{Field, Schema};
use swath_common::error::{Error, ErrorCode, Result};
use swath_sql::ast::{ObjectName, Query};
use swath_sql::binder::definition::Definition;
use swath_sql::binder::identifiers::view_key;
use swath_sql::locations::sources::{Purpose, Source};
use swath_sql::locations::view_location::only_table;
use swath_sql::statement::copy::{CopyInto, WrittenOptions};
use swath_sql::statement::table_names::as_location;

use self::ambiguity::WrittenLoad;
use self::columns::{TargetColumns, TargetKind};
use self::loader::{LoadTarget, Loader};
use self::options::{LoadOptions, OnChanged};
pub(super) use self::outcome::describe_files;
use self::query::LoadQuery;
use self::replace::{reads_target_error, replace_rows};
use self::rows::AssignedRows;
use self::source::find_source;
use super::change::insert::append;
use super::copy::PlannedWrite;
use super::outcome::shown_table;
use super::untyped_columns::untyped_entries;
use crate::catalog::names::relation_key;
use crate::catalog::temporary_tables::shown_name;
use crate::planner::destination::Destination;
use crate::planner::load_records::path_of;
use crate::planner::{Planned, Planner, Request};
use crate::runtime::shared::blocking;
use crate::statements::find_table::{find_table, names_files};
use crate::write::Target;
use crate::write::load_record::LoadTurn;
use crate::write::writer::counted;

pub(super) async fn run_load(
    planner: &mut Planner<'_>,
    copy: &CopyInto,
    request: Request<'_>,
) -> Result<Planned> {
    let (options, written, has_conditions) = resolve_load(planner, copy, request).await?;
    let load = (copy, &options, has_conditions);
    if !names_files(planner, &copy.table) {
        return Box::pin(load_table(planner, load, &written, request)).await;
    }
    Box::pin(load_files(planner, load, written, request)).await
}

/// Finds the sources of the query. Returns the options of the load, the other options, and whether
/// the query may select files.
async fn resolve_load(
    planner: &mut Planner<'_>,
    copy: &CopyInto,
    request: Request<'_>,
) -> Result<(LoadOptions, WrittenOptions, bool)> {
    let mut written = copy.options.clone();
    let statement = WrittenLoad::new(copy, request.statement);
    let options = LoadOptions { statement, ..LoadOptions::take(&mut written)? };
    let query = planner.resolve(Query::clone(&copy.query).into(), request).await?;
    if options.on_changed == OnChanged::Replace
        && query.survey().tables.iter().any(|it| relation_key(it) == view_key(&copy.table))
    {
        return Err(reads_target_error());
    }
    Ok((options, written, query.as_query().and_then(only_table).is_none()))
}

/// For EXPLAIN, which may not open the target for a write: the destination under which the query
/// sees only the new files. `None` if there are none.
pub(super) async fn find_new_files(
    planner: &mut Planner<'_>,
    copy: &CopyInto,
    request: Request<'_>,
) -> Result<Option<Destination>> {
    let (options, _, has_conditions) = resolve_load(planner, copy, request).await?;
    let storage = &planner.executor.storage;
    let mut path = None;
    if names_files(planner, &copy.table) {
        path = Some(path_of(&resolve_target(planner, &copy.table)?.locations[0], storage));
    }
    let (source, _) = find_source(&planner.inputs.sources, path.as_deref(), storage)?;
    let name = shown_name(&copy.table);
    let directory = path.clone().or_else(|| planner.catalog.catalog_directory());
    let described = LoadTarget {
        table: &copy.table,
        shown: shown_table(&copy.table),
        parts: planner.read_load_record(&copy.table).await?,
        rejects_prefix: path.map_or(name, |path| path.to_string_lossy().into_owned()),
        directory: directory.as_deref(),
    };
    let loader = Loader::begin(planner, (source, has_conditions), &options, described).await?;
    if !loader.has_candidates() {
        return Ok(None);
    }
    let quiet = planner.quiet();
    // A target that cannot be read yet has no columns.
    let rows = find_table(&quiet, &copy.table).await?.scan(&quiet).await;
    let schema = rows.map_or_else(|_| Arc::new(Schema::empty()), |rows| rows.schema());
    let columns = TargetColumns {
        shown: shown_table(&copy.table),
        kind: TargetKind::Declared,
        stored: schema.fields().iter().map(|field| Field::clone(field)).collect(),
        existing_count: schema.fields().len(),
        partition_keys: Vec::new(),
        allows_new: options.allows_new_columns,
    };
    Ok(Some(Destination::Load(loader.to_query(planner, Arc::new(columns)))))
}

/// The directory or the Delta table that a statement loads into, for EXPLAIN.
#[cfg(feature = "cluster")]
pub(super) fn find_target(planner: &Planner<'_>, copy: &CopyInto) -> Result<Target> {
    let mut written = copy.options.clone();
    LoadOptions::take(&mut written)?;
    Target::for_load(&resolve_target(planner, &copy.table)?, written, &planner.executor.storage)
}

/// A statement, its options, and whether its query may select files.
type Parsed<'a> = (&'a CopyInto, &'a LoadOptions, bool);

/// Loads into a directory or a Delta table, which need not exist.
async fn load_files(
    planner: &mut Planner<'_>,
    (copy, options, has_conditions): Parsed<'_>,
    written: WrittenOptions,
    request: Request<'_>,
) -> Result<Planned> {
    let (storage, stored) =
        (planner.executor.storage.clone(), resolve_target(planner, &copy.table)?);
    let mut target = Target::for_load(&stored, written, &storage)?;
    let (source, reads_target) =
        find_source(&planner.inputs.sources, Some(target.path()), &storage)?;
    if reads_target && options.on_changed == OnChanged::Replace {
        return Err(reads_target_error());
    }
    let described = LoadTarget {
        table: &copy.table,
        shown: shown_table(&copy.table),
        parts: target.begin_load(reads_target)?,
        rejects_prefix: target.path().to_string_lossy().into_owned(),
        directory: Some(target.path()),
    };
    let loader = Loader::begin(planner, (source, has_conditions), options, described).await?;
    if !loader.has_candidates() {
        return loader.finish_empty(planner).await;
    }
    let kind = match target.is_parquet() {
        _ if target.is_delta() => TargetKind::Delta,
        true => TargetKind::ParquetDirectory,
        false => TargetKind::OtherDirectory,
    };
    if loader.files.has_replaced() {
        let planned = Box::pin(replace_rows(planner, loader, copy, kind, request));
        return Ok(Planned { is_written: !options.is_dry_run, ..planned.await? });
    }
    let existing = target.stored_fields(planner, &stored).await?;
    target.load = Some(if existing.is_empty() { LoadTurn::First } else { LoadTurn::Later });
    // A view may declare the types of a directory that is still empty.
    let declared = stored.options.types.iter().map(|(name, it)| Field::new(name, it.clone(), true));
    let columns = TargetColumns {
        shown: shown_table(&copy.table),
        kind,
        existing_count: existing.len(),
        stored: existing.into_iter().chain(declared).collect(),
        partition_keys: target.partition_keys().to_vec(),
        allows_new: options.allows_new_columns,
    };
    let make_plan = async |planner: &mut Planner<'_>, load: Arc<LoadQuery>| {
        let target = (target.clone(), Destination::Load(Arc::clone(&load) as _));
        PlannedWrite::new(
            planner,
            (&copy.query, request),
            target,
            async |planner, bound, target| load.plan_written(planner, bound, target).await,
        )
        .await
    };
    let (loader, write) = loader.plan(planner, columns, make_plan).await?;
    let Some(mut write) = write else { return loader.finish_empty(planner).await };
    if options.allows_new_columns {
        write.target.add_columns(&write.schema)?;
    }
    let mut load = loader.to_load()?;
    // The readers of other directories infer the type of a column from all its values.
    if kind != TargetKind::OtherDirectory {
        load.added.columns.extend(untyped_entries(planner));
    }
    write.target.set_load(load);
    let staged = write.stage(planner).await.map_err(|error| loader.explain(planner, error))?;
    if let Some(dry_run) = loader.prepare_commit(planner, staged.row_count()).await? {
        return Ok(dry_run);
    }
    let result = blocking(move || staged.commit()).await?;
    Ok(Planned { is_written: true, ..Planned::from_batch(result) })
}

/// Loads into a table in memory or in the catalog.
async fn load_table(
    planner: &mut Planner<'_>,
    (copy, options, has_conditions): Parsed<'_>,
    written: &WrittenOptions,
    request: Request<'_>,
) -> Result<Planned> {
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
    let (source, _) = find_source(&planner.inputs.sources, None, &planner.executor.storage)?;
    let catalog = planner.catalog.catalog_directory();
    let described = LoadTarget {
        table: &copy.table,
        shown: shown_table(&copy.table),
        parts: target.writer.load_record()?,
        rejects_prefix: shown_name(&copy.table),
        directory: catalog.as_deref(),
    };
    let loader = Loader::begin(planner, (source, has_conditions), options, described).await?;
    let kind = TargetKind::Declared;
    if loader.files.has_replaced() {
        return Box::pin(replace_rows(planner, loader, copy, kind, request)).await;
    }
    let (loader, plan) =
        plan_assigned(planner, loader, copy, (&target.definition, kind), request).await?;
    let Some(AssignedRows { plan, .. }) = plan else { return loader.finish_empty(planner).await };
    let staged = append(planner, (table.as_ref(), target), plan, Some(loader.to_load()?), None);
    let (staged, count) = staged.await.map_err(|error| loader.explain(planner, error))?;
    if let Some(dry_run) = loader.prepare_commit(planner, count).await? {
        return Ok(dry_run);
    }
    staged.commit().await?;
    counted(count as i64).map(Planned::from_batch)
}

async fn plan_assigned(
    planner: &mut Planner<'_>,
    loader: Loader,
    copy: &CopyInto,
    (table, kind): (&Definition, TargetKind),
    request: Request<'_>,
) -> Result<(Loader, Option<AssignedRows>)> {
    let query = Query::clone(&copy.query).into();
    let keys = table.partition_columns.iter().map(|idx| table.schema.field(*idx).name().clone());
    let columns = TargetColumns {
        shown: shown_table(&copy.table),
        kind,
        stored: table.columns.iter().map(|it| it.field.clone()).collect(),
        existing_count: table.columns.len(),
        partition_keys: keys.collect(),
        allows_new: loader.files.options.allows_new_columns,
    };
    let make_plan = async |planner: &mut Planner<'_>, load: Arc<LoadQuery>| {
        let destination = Destination::Load(Arc::clone(&load) as _);
        let planned = planner.plan_for(destination, &query, request, async |planner, bound| {
            load.plan_assigned(planner, bound, table).await
        });
        planned.await
    };
    loader.plan(planner, columns, make_plan).await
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
        && source.options.path_keys.is_none()
        && source.options.as_of.is_none()
    {
        return Ok(source.clone());
    }
    Err(Error::sql(format!(
        "cannot load into {name}: it is not a view of one location without format options or `path_keys`"
    ))
    .with_code(ErrorCode::FeatureNotSupported)
    .hint("name a directory or a Delta table in quotes: COPY INTO 'lake' FROM ...")
    .hint(format!("to add all rows to a table: INSERT INTO {name} BY NAME FROM ...")))
}
