//! COPY INTO: appends the files of a source that the load record of the target does not have.
//!
//! The source is listed once, and the query sees only the new files, in the versions of that
//! listing. Invariant: a file is recorded in the commit that adds its rows, and only then.

mod rejects;
mod target;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use datafusion::arrow::datatypes::Field;
use datafusion::logical_expr::{LogicalPlan, LogicalPlanBuilder};
use datafusion::sql::parser::CopyToStatement;

use super::options::OptionValue;
use super::writer::counted;
use super::{Target, plan_write};
use crate::common::error::{Error, Place, Result};
use crate::common::notes::{NoteKind, Notes};
use crate::common::units::format_counted;
use crate::dataset::listing::{self, StorageContext, canonical_address, list_loadable};
use crate::dataset::subset::FileSubset;
use crate::engine::planner::load_source::LoadSource;
use crate::engine::planner::{Planned, Planner, Request};
use crate::formats::csv::reject::OnError;
use crate::formats::source_file::SourceFile;
use crate::sql::binder::tables::{Purpose, Source};
use crate::sql::statement::copy::{INTO, query_of};
use crate::storage::load_record::{FileKey, Load, LoadRecord};

type KeyedFile = (Arc<SourceFile>, FileKey);

/// The columns that the rows of a load may have.
#[derive(Debug, Clone)]
pub(super) struct LoadedColumns {
    /// Empty if the target is new.
    pub(super) stored: Vec<Field>,
    allows_new: bool,
}

impl LoadedColumns {
    /// Orders the columns of a query as in the target. A directory takes its order from whichever
    /// file sorts first.
    pub(super) fn put_in_order(
        &self,
        query: LogicalPlan,
        headers: &mut Option<Vec<Option<String>>>,
    ) -> Result<LogicalPlan> {
        let names = super::shape::names(&query, headers.as_deref());
        let mut order: Vec<usize> = (0..names.len()).collect();
        order.sort_by_cached_key(|at| {
            let stored =
                self.stored.iter().position(|it| it.name().eq_ignore_ascii_case(&names[*at]));
            stored.unwrap_or(usize::MAX)
        });
        if order.is_sorted() {
            return Ok(query);
        }
        *headers = Some(order.iter().map(|at| Some(names[*at].clone())).collect());
        Ok(LogicalPlanBuilder::from(query).select(order)?.build()?)
    }
}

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
    fn take(copy: &mut CopyToStatement) -> Result<Self> {
        let mut options = LoadOptions::default();
        for (name, given) in std::mem::take(&mut copy.options) {
            let value = OptionValue { name: &name, value: &given };
            match (name.trim_start_matches("format."), value.text().to_lowercase().as_str()) {
                (INTO, _) => {}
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
                _ => copy.options.push((name.clone(), given.clone())),
            }
        }
        Ok(options)
    }
}

pub(super) async fn plan_load(
    planner: &mut Planner<'_>,
    copy: &CopyToStatement,
    request: Request<'_>,
) -> Result<Planned> {
    let nothing = || counted(0).map(Planned::from_batch);
    let executor = planner.executor.clone();
    let (places, notes) = (executor.runtime.places(), &executor.notes);
    let mut copy = copy.clone();
    let stored = target::resolve(planner, &mut copy)?;
    let options = LoadOptions::take(&mut copy)?;
    let mut query = query_of(&copy)?;
    planner.catalog.resolve_table_case(&mut query);
    planner.resolve(&mut query.clone(), request).await?;

    let paused = executor.timer.pause();
    let mut target = Target::for_load(copy, &stored, places)?;
    let (mut source, reads_target) = find_source(&planner.inputs.sources, &target.path, places)?;
    let base = target.begin_load(reads_target)?;
    let rejects = match &options.rejects {
        Some(directory) => path_of(directory, places),
        None => format!("{}_rejects", target.path.to_string_lossy().trim_end_matches('/')).into(),
    };
    let outputs = [target.path.as_path(), rejects.as_path()];
    let mut files = list_loadable(&source.locations, &source.options, &outputs, places, notes)?;
    if !options.is_forced {
        keep_new_files(&mut files, &LoadRecord::decode(&base)?, options.on_changed, notes)?;
    }
    drop(paused);
    if files.is_empty() {
        return nothing();
    }

    let fields = target.stored_fields(planner, &stored).await?;
    // A view may declare the types of a directory that is still empty.
    let declared = stored.options.types.iter().map(|(name, it)| Field::new(name, it.clone(), true));
    planner.expected_columns = fields.iter().cloned().chain(declared).collect();
    planner.has_target = true;
    let input = LoadSource {
        locations: source.locations.clone(),
        files: FileSubset::new(files.iter().map(|(file, _)| Arc::clone(file)).collect()),
        on_error: options.on_error,
    };
    target.load = Some(LoadedColumns { stored: fields, allows_new: options.allows_new_columns });
    input.apply(&mut source);
    planner.load = Some(input.clone());
    executor.files.forbid_provisional_layouts();
    let mut planned = plan_write(planner, query, target, &[], request).await?;
    let scanned = input.files.take_scanned();
    files.retain(|(file, _)| scanned.contains(&file.name));
    let Some(target) = planned.target.as_mut().filter(|_| !files.is_empty()) else {
        return nothing();
    };
    rejects::save_rejects(planner, source, &files, &rejects).await?;
    target.set_load(Load { base, files: files.iter().map(|(_, key)| *key).collect() });
    Ok(planned)
}

/// The path or URL that a location means.
fn path_of(location: &str, places: &StorageContext) -> PathBuf {
    listing::resolve(location, places).unwrap_or_else(|_| location.to_string()).into()
}

/// The one location that is loaded, and whether the query also reads the target.
fn find_source(
    sources: &[Source],
    target: &Path,
    places: &StorageContext,
) -> Result<(Source, bool)> {
    let address = |path: &Path| canonical_address(path).unwrap_or_else(|| path.to_path_buf());
    let is_target = |location: &String| address(&path_of(location, places)) == address(target);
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
