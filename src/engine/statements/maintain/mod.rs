//! Table maintenance: VACUUM and OPTIMIZE, and for Delta tables also RESTORE and table properties.

#[cfg(feature = "delta")]
mod delta;

use std::path::Path;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, Int64Array, RecordBatch};
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::error::DataFusionError;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::notes::NoteKind;
use swath_dataset::listing;
use swath_output::commit::Replacement;
use swath_sql::ast::inspect::text_in;
use swath_sql::ast::{Expr as SqlExpr, ObjectName, build};
use swath_sql::locations::view_location::find_location;
use swath_sql::statement::maintain::{Command, MaintainedTable, Maintenance};
use swath_storage::catalog::Kind;
use swath_storage::object_store::{self, Objects};
use swath_storage::table_format::check_outside_table;

use crate::compact::optimize;
use crate::planner::materialized_view::discard_view_stores;
use crate::planner::{Planned, Planner, Request};
use crate::runtime::allocations::spawn_blocking;
use crate::runtime::executor::Executor;
use crate::runtime::shared::done;

pub(super) async fn plan_maintenance(
    planner: &Planner<'_>,
    Maintenance { table, command }: &Maintenance,
    request: Request<'_>,
) -> Result<Planned> {
    // Notes on the files that a killed job left behind must not fail its next run.
    planner.executor.notes.set_fatal(false);
    let planned = run_command(planner, table, command, request).await?;
    if matches!(command, Command::Vacuum { is_forced: true, is_dry_run: false, .. }) {
        clear_caches(planner)?;
    }
    Ok(planned)
}

/// Deletes all that may hold values of deleted rows. A cache does not know which entries those are.
fn clear_caches(planner: &Planner<'_>) -> Result<()> {
    discard_view_stores(planner.catalog, &planner.executor.runtime)?;
    for cache in planner.executor.runtime.engine().disk_caches() {
        cache.clear().map_err(|error| Error::cannot_write(cache.directory(), &error))?;
    }
    Ok(())
}

async fn run_command(
    planner: &Planner<'_>,
    table: &MaintainedTable,
    command: &Command,
    request: Request<'_>,
) -> Result<Planned> {
    let location = match table {
        MaintainedTable::Name(name) => match location_of(planner, name) {
            Some(location) => location,
            None => return skip_relation(planner, command, name),
        },
        MaintainedTable::Location(location) => evaluate(planner, location, request).await?,
    };
    let path = resolve_location(&planner.executor, &location)?;
    // A transaction must learn of its own commits, which take effect outside it.
    let inside = planner;
    let planner = &mut planner.clone();
    if matches!(command, Command::Optimize { .. } | Command::Vacuum { .. }) {
        let may_commit = !matches!(command, Command::Vacuum { is_dry_run: true, .. });
        planner.executor.storage = planner.executor.storage.leave_transaction(&path, may_commit)?;
    }
    if let Command::Optimize { is_forced } = *command {
        let counts = blocking(inside, move |executor| optimize(&path, is_forced, executor)).await?;
        return count_row(command, &counts);
    }
    #[cfg(feature = "delta")]
    if let Some(mut table) = delta::open_table(planner, &path).await? {
        table.kept_version = inside.executor.storage.needed_version(&table).map(Arc::new);
        let deletes_files = matches!(command, Command::Vacuum { is_dry_run: false, .. });
        if deletes_files && !table.is_remote() {
            let Executor { storage, cancellation, .. } = &planner.executor;
            Replacement::recover(Path::new(&path), &storage.sandbox, &cancellation.commit_point)?;
        }
        let planned = delta::run_command(planner, table, command, request).await?;
        if deletes_files {
            blocking(inside, move |executor| executor.storage.follow_maintenance(&path)).await?;
        }
        return Ok(planned);
    }
    let command = command.clone();
    blocking(planner, move |executor| vacuum_directory(executor, &command, &path)).await
}

/// The result of a command without its rows.
pub(super) fn describe_maintenance(command: &Command) -> Planned {
    match command.gives_rows() {
        true => Planned::from_batch(RecordBatch::new_empty(result_schema(command))),
        false => Planned::done(),
    }
}

fn result_schema(command: &Command) -> SchemaRef {
    let (strings, counts): (&[&str], &[&str]) = match command {
        Command::Vacuum { is_dry_run: false, .. } => (&[], &["files_deleted", "bytes_deleted"]),
        Command::Vacuum { is_dry_run: true, .. } => (&["filename"], &["file_size_bytes"]),
        Command::Optimize { .. } => {
            (&[], &["files_removed", "files_added", "bytes_removed", "bytes_added"])
        }
        Command::RestoreVersion(_) | Command::RestoreTimestamp(_) => {
            (&[], &["files_removed", "files_added"])
        }
        Command::ShowProperties => (&["key", "value"], &[]),
        Command::SetProperties(_) | Command::UnsetProperties { .. } => (&[], &[]),
    };
    let strings = strings.iter().map(|name| Field::new(*name, DataType::Utf8, false));
    let counts = counts.iter().map(|name| Field::new(*name, DataType::Int64, false));
    Arc::new(Schema::new(strings.chain(counts).collect::<Vec<_>>()))
}

fn result_rows(command: &Command, columns: Vec<ArrayRef>) -> Result<Planned> {
    let batch = RecordBatch::try_new(result_schema(command), columns);
    Ok(Planned::from_batch(batch.map_err(DataFusionError::from)?))
}

fn count_row(command: &Command, counts: &[u64]) -> Result<Planned> {
    let column = |count: &u64| Arc::new(Int64Array::from(vec![*count as i64])) as ArrayRef;
    result_rows(command, counts.iter().map(column).collect())
}

/// The result of a command on something that is not a Delta table.
fn empty_result(command: &Command, name: &str) -> Result<Planned> {
    match command {
        Command::Vacuum { is_dry_run: false, .. } => count_row(command, &[0; 2]),
        Command::Optimize { .. } => count_row(command, &[0; 4]),
        Command::Vacuum { is_dry_run: true, .. } => Ok(describe_maintenance(command)),
        _ => Err(Error::sql(format!("{name} is not a Delta table"))
            .with_code(ErrorCode::FeatureNotSupported)
            .hint("to convert it: COPY (FROM ...) TO 'new' (FORMAT delta)")),
    }
}

fn skip_relation(planner: &Planner<'_>, command: &Command, name: &ObjectName) -> Result<Planned> {
    let hint = "to name a location, put it in single quotes";
    match planner.catalog.relation_kind(&planner.catalog.resolve_key(name)) {
        Some(Kind::Table) => empty_result(command, &name.to_string()).inspect(|_| {
            let message = format!("nothing was done: table {name} needs no maintenance");
            planner.executor.notes.add(NoteKind::Skipped, message);
        }),
        Some(_) => Err(Error::sql(format!("view {name} is not a plain location")).hint(hint)),
        None => Err(Error::sql(format!("table `{name}` does not exist"))
            .with_code(ErrorCode::UndefinedTable)
            .hint(hint)),
    }
}

fn vacuum_directory(executor: &Executor, command: &Command, location: &str) -> Result<Planned> {
    let (storage, path) = (&executor.storage, Path::new(location));
    let (shown, is_local) = (object_store::shown(location), !object_store::is_url(location));
    check_outside_table(path, &storage.objects, &storage.sandbox)?;
    if is_local {
        path.read_dir().map_err(|error| Error::io("list the directory", &shown, &error))?;
    }
    let planned = empty_result(command, &shown)?;
    if is_local && matches!(command, Command::Vacuum { is_dry_run: false, .. }) {
        Replacement::recover(path, &storage.sandbox, &executor.cancellation.commit_point)?;
    }
    let message = format!("{shown} is not a Delta table, so it has no old versions to delete");
    executor.notes.add(NoteKind::Skipped, message);
    Ok(planned)
}

/// The location that a name is, or that its view stands for.
fn location_of(planner: &Planner<'_>, name: &ObjectName) -> Option<String> {
    find_location(name, &|key| {
        let view = planner.resolver().view_definition(key)?;
        (!view.is_materialized).then_some(view.query)
    })
}

fn resolve_location(executor: &Executor, location: &str) -> Result<String> {
    let storage = &executor.storage;
    let path = match object_store::is_url(location) {
        true => Objects::check_writable(location).map(|()| location.to_string())?,
        false if location.is_empty() => return Err(Error::sql("the location is an empty string")),
        false => listing::resolve(location, storage)?,
    };
    storage.sandbox.check_target(Path::new(&path))?;
    Ok(path)
}

/// The value of an argument, as a string.
async fn evaluate(planner: &Planner<'_>, value: &SqlExpr, request: Request<'_>) -> Result<String> {
    if let Some(text) = text_in(value) {
        return Ok(text.to_string());
    }
    let (result, _) = planner
        .first_value(build::select_value(build::varchar(value.clone())), request.params)
        .await?;
    result.try_as_str().flatten().map(str::to_string).ok_or_else(|| {
        Error::sql(format!("{value} must not be NULL")).with_code(ErrorCode::InvalidParameterValue)
    })
}

/// Runs work on another thread, so that the statement can be canceled meanwhile.
async fn blocking<T: Send + 'static>(
    planner: &Planner<'_>,
    work: impl FnOnce(&Executor) -> Result<T> + Send + 'static,
) -> Result<T> {
    let (_paused, executor) = (planner.executor.timer.pause(), planner.executor.clone());
    done(Some(spawn_blocking(move || work(&executor)))).await?
}
