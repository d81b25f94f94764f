//! Files as the target of UPDATE, DELETE, MERGE and TRUNCATE: Delta tables and local Parquet
//! directories. Other locations cannot be changed atomically, or without reinterpreting values.

#[cfg(feature = "delta")]
mod delta;
mod directory;
mod directory_checks;
mod writer;

use std::collections::{HashMap, HashSet};
use std::path::PathBuf;
use std::sync::Arc;

use datafusion::sql::sqlparser::ast::ObjectName;

use super::target::{ChangeTarget, Verb};
use crate::common::error::{Error, ErrorCode, Result};
use crate::common::units::quote_literal;
use crate::dataset::file_selection::{FileSelection, ScanHints};
use crate::dataset::listing;
use crate::engine::instance::blocking;
use crate::engine::planner::Planner;
use crate::engine::planner::open::OpenTable;
use crate::engine::statements::copy::rewrite_options;
use crate::engine::statements::dml::not_a_table;
use crate::exec::write_spill::WriteSpill;
use crate::output::commit::IfExists;
use crate::output::{FileOptions, PartitionedWriteOptions};
use crate::sql::ast::build;
use crate::sql::binder::identifiers::view_key;
use crate::sql::binder::tables::{Purpose, Source};
use crate::sql::binder::view_location::only_table;
use crate::storage::object_store::{self, Objects};
use crate::storage::table_format::check_outside_table;

/// Opens a location, or a view that is nothing but one.
#[cfg_attr(not(feature = "delta"), expect(unused_variables))]
pub(super) async fn open_files(
    planner: &Planner<'_>,
    name: &ObjectName,
    verb: Verb,
) -> Result<ChangeTarget> {
    let table = build::table(name.clone(), None, None);
    let sources = planner.resolver().bind(&mut build::statement(build::select_all(table)))?;
    let mut source = match &sources[..] {
        [one] if one.purpose == Purpose::Read && is_whole_table(planner, name) => one.clone(),
        _ => return Err(not_a_table(&name.to_string())),
    };
    (source.options.filename, source.options.file_row_number) = (false, false);
    let [location] = &source.locations[..] else {
        return Err(refusal(&name.to_string(), "it is a list of locations"));
    };
    let shown = match planner.resolver().view(&view_key(name)) {
        Some(_) => name.to_string(),
        None => quote_literal(&object_store::shown(location)),
    };
    let options = &source.options;
    if options.as_of.is_some() {
        return Err(refusal(&shown, "it is a fixed version of a table"));
    }
    if options.first_schema || options.no_partitions || options.ignore_table_log {
        return Err(refusal(&shown, "its options hide columns or a table log"));
    }
    let (places, is_remote) = (planner.executor.runtime.places(), object_store::is_url(location));
    let path = PathBuf::from(match is_remote {
        true => Objects::check_writable(location).map(|()| location.clone())?,
        false => listing::resolve(location, places)?,
    });
    places.roots.check_target(&path)?;
    #[cfg(feature = "delta")]
    if let Some(target) = delta::open(planner, &source, &path.to_string_lossy(), verb).await? {
        return Ok(target);
    }
    check_outside_table(&path, &places.objects, &places.roots).map_err(|error| {
        error.hint("to change a part of a table, name the table and choose its rows with WHERE")
    })?;
    if is_remote || !path.is_dir() {
        if !is_remote && !path.exists() {
            // Reports a misspelled path as a query does.
            listing::list(&source.locations, places)?;
        }
        return Err(unsupported_location(planner, location, &shown));
    }
    directory::open(planner, &source, &path, shown).await
}

/// Whether a name is not a view, or one with all rows and columns of what it reads.
fn is_whole_table(planner: &Planner<'_>, name: &ObjectName) -> bool {
    let Some(view) = planner.resolver().view_definition(&view_key(name)) else { return true };
    let Some((inner, args)) = only_table(&view.query) else { return false };
    let is_location = args.is_some() || super::is_quoted(inner);
    !view.is_materialized
        && (is_location || view_key(inner) != view_key(name) && is_whole_table(planner, inner))
}

/// Opens all files of a source, from a new listing.
async fn open_whole(planner: &Planner<'_>, source: &Source) -> Result<OpenTable> {
    let mut planner = planner.clone();
    planner.executor.files = FileSelection::default();
    planner.executor.files.select_all();
    planner.runner.read_set = None;
    planner.open_source(&HashSet::new(), source, &HashMap::new(), ScanHints::default()).await
}

/// Tells, once the queries of a statement have run, whether one has opened the target again. It
/// may then have seen appended rows that the scan with row IDs lacks, so any commit is a conflict.
type IsReopened = Box<dyn Fn() -> bool + Send>;

fn watch_reads(planner: &Planner<'_>, path: PathBuf) -> IsReopened {
    let (reads, places) =
        (planner.runner.read_set.clone(), planner.executor.runtime.places().clone());
    Box::new(move || reads.as_ref().is_some_and(|reads| reads.includes(&path, &places)))
}

/// Runs work that waits for files or locks, which does not count as planning time.
async fn run_untimed<T: Send + 'static>(
    planner: &Planner<'_>,
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    let _paused = planner.executor.timer.pause();
    blocking(work).await
}

fn write_options(planner: &Planner<'_>) -> (FileOptions, PartitionedWriteOptions) {
    let runtime = &planner.executor.runtime;
    let memory_bytes = runtime.row_group_len_max_bytes();
    let file = FileOptions {
        row_group_len_bytes: Some(memory_bytes),
        thread_count: runtime.thread_count(),
        ..FileOptions::default()
    };
    let options = PartitionedWriteOptions {
        roots: runtime.places().roots.clone(),
        gate: planner.executor.cancellation.gate.clone(),
        if_exists: IfExists::Append,
        spill: Some(Arc::new(WriteSpill(runtime.task_context()))),
        memory_bytes,
        ..PartitionedWriteOptions::default()
    };
    (file, options)
}

/// `table` is a view or a quoted location.
fn refusal(table: &str, reason: &str) -> Error {
    Error::sql(format!("cannot modify {table}: {reason}"))
        .with_code(ErrorCode::FeatureNotSupported)
        .hint(conversion_hint(table))
}

fn unsupported_location(planner: &Planner<'_>, location: &str, table: &str) -> Error {
    let options = rewrite_options(&planner.executor.runtime, location);
    Error::location_as_target(&object_store::shown(location), &options)
        .hint("only Delta tables and local directories of Parquet files can be modified")
        .hint(conversion_hint(table))
}

fn conversion_hint(table: &str) -> String {
    let format = if cfg!(feature = "delta") { "delta" } else { "parquet" };
    format!("to convert it: COPY (FROM {table}) TO 'new_table/' (FORMAT {format})")
}
