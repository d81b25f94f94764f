//! Saves the rows that a load rejects, because it never reads their files again.
//!
//! They are written just before the commit, so that none is lost. Their files are named after the
//! version of the source file, so that a later load can remove those of one that did not commit.
//!
//! Only those who can read both the table and the source file can read its rejected rows.

use std::collections::{HashMap, HashSet};
use std::fs;

use datafusion::error::DataFusionError;
use swath_common::error::{Error, Result};
use swath_common::notes::{NoteKind, NoteTag};
use swath_common::platform::access::restrict_like;
use swath_common::platform::paths::portable_path;
use swath_common::units::quote_literal;
use swath_dataset::Dataset;
use swath_dataset::listing::list;
use swath_dataset::table_functions::check::{pass, rejects_table};
use swath_formats::csv::dialect::Ragged;
use swath_formats::csv::reject::{OnError, Reject};
use swath_output::commit::DirectoryChanges;
use swath_output::{FileOptions, OutputFile, OutputFormat};
use swath_sql::locations::sources::Source;
use swath_sql::params::Param;
use swath_storage::load_record::FileEntry;
use swath_storage::object_store::shown;

use super::loader::Loader;
use crate::planner::Planner;
use crate::write::append_check::first_data_file;

/// The start of the name of a file of rejects. Its first part is the same for all versions.
fn stem_for(entry: &FileEntry) -> (String, String) {
    (format!("part-{:016x}{:04x}", entry.relative, entry.sheet), format!("{:016x}", entry.content))
}

/// Removes the rejects of versions of the loaded files that the record does not have.
pub(super) fn remove_stale_rejects(planner: &Planner<'_>, loader: &Loader) -> Result<()> {
    let directory = loader.rejects.as_path();
    let sandbox = &planner.executor.storage.sandbox;
    let Some(Ok(listing)) = sandbox.allows(directory).then(|| fs::read_dir(directory)) else {
        return Ok(());
    };
    let loaded: HashSet<String> = loader.loaded().map(|it| stem_for(&it.entry).0).collect();
    let committed: HashSet<(String, String)> = loader.record.files.iter().map(stem_for).collect();
    for entry in listing.flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        let stem = name.split('.').next().and_then(|stem| stem.rsplit_once('-'));
        if let Some((file, version)) = stem
            && loaded.contains(file)
            && !committed.contains(&(file.to_string(), version.to_string()))
        {
            let removed = sandbox.pin(&entry.path()).and_then(fs::remove_file);
            // A concurrent load may have removed it.
            if let Err(error) = removed
                && entry.path().exists()
            {
                return Err(Error::cannot_write(&entry.path(), &error));
            }
        }
    }
    Ok(())
}

/// Deletes the rejects of the earlier versions of the files that a load has replaced. It runs after
/// the load, and in its transaction if there is one.
pub(super) async fn delete_replaced_rejects(planner: &Planner<'_>, loader: &Loader) -> Result<()> {
    let format_stem = |entry: &FileEntry| {
        let (file, version) = stem_for(entry);
        format!("{file}-{version}")
    };
    let history = &loader.files.history;
    let earlier = loader.loaded().flat_map(|it| history.get(it.entry.lineage));
    let mut stems: HashSet<String> = earlier.map(format_stem).collect();
    loader.loaded().for_each(|it| _ = stems.remove(&format_stem(&it.entry)));
    let directory = loader.rejects.to_string_lossy().into_owned();
    // Most tables have no rejects.
    let Ok(listing) = list(std::slice::from_ref(&directory), &planner.executor.storage) else {
        return Ok(());
    };
    let is_outdated = |name: &&String| {
        let last = name.rsplit('/').next().and_then(|last| last.split('.').next());
        last.is_some_and(|stem| stems.contains(stem))
    };
    let outdated = listing.files.iter().map(|file| &file.name).filter(is_outdated);
    let outdated = Vec::from_iter(outdated.cloned().map(Param::Text));
    if outdated.is_empty() {
        return Ok(());
    }
    let params = Param::positional([Param::Text(directory), Param::List(outdated)]);
    let mut nested = planner.clone();
    nested.inherited.read_set = None;
    for statement in planner.parse("DELETE FROM $1 WHERE list_contains($2, filename)")? {
        nested.collect_nested(statement, &params).await?;
    }
    Ok(())
}

/// Reads the loaded files again, and returns one item for each row that the scan has rejected.
pub(super) async fn find_rejects(planner: &Planner<'_>, loader: &Loader) -> Result<Vec<Reject>> {
    let Some(dataset) = &loader.selection.dataset else { return Ok(Vec::new()) };
    let csv = &dataset.options.format.csv;
    if csv.on_error != OnError::Reject && csv.ragged != Ragged::Reject {
        return Ok(Vec::new());
    }
    let source = Source { options: dataset.options.clone(), ..loader.source.clone() };
    let mut dataset = Dataset::clone(&*planner.quiet().open_dataset(&source).await?);
    dataset.files.retain(|file| loader.takes(&file.source.name));
    let _paused = planner.executor.timer.pause();
    let mut rejects = pass(&dataset, planner.executor.runtime.thread_count());
    // A row with several invalid values must be recovered only once.
    rejects.dedup_by(|later, first| {
        let is_same_row = later.column.is_some()
            && (&later.file, later.byte, &later.row) == (&first.file, first.byte, &first.row);
        if is_same_row {
            first.reason = format!("{}; {}", first.reason, later.reason);
        }
        is_same_row
    });
    Ok(rejects)
}

pub(super) fn save_rejects(
    planner: &Planner<'_>,
    loader: &Loader,
    rejects: &[Reject],
) -> Result<()> {
    if rejects.is_empty() {
        return Ok(());
    }
    let executor = &planner.executor;
    let storage = &executor.storage;
    let directory = loader.rejects.as_path();
    let table = loader.directory.as_deref();
    let sources: HashMap<_, _> = loader.loaded().map(|it| (&it.file.name, it)).collect();
    let data_file = table.and_then(|table| first_data_file(table, &DirectoryChanges::default()));
    let of_table = Vec::from_iter(table.into_iter().chain(data_file.as_deref()));
    for rows in rejects.chunk_by(|one, other| one.file == other.file) {
        executor.cancellation.commit_point.check()?;
        let loaded = sources[&rows[0].file];
        let (file, version) = stem_for(&loaded.entry);
        let path = portable_path(directory.join(format!("{file}-{version}.parquet")));
        let fail = |error: std::io::Error| Error::cannot_write(&path, &error);
        let rows = rejects_table(rows).map_err(DataFusionError::from)?;
        let is_new_directory = !directory.exists();
        let file = OutputFile::create_with_parents(&path, &storage.objects, &storage.sandbox)?;
        if let Some(temporary) = file.temporary_path() {
            if is_new_directory {
                let pinned = storage.sandbox.pin(directory).map_err(fail)?;
                restrict_like(pinned.as_ref(), &of_table).map_err(fail)?;
            }
            let mut origins = of_table.clone();
            origins.extend(loaded.file.outermost().path());
            restrict_like(temporary, &origins).map_err(fail)?;
        }
        let mut writer = OutputFormat::Parquet
            .file_writer(Box::new(file.handle()), &rows.schema(), &FileOptions::default())
            .map_err(fail)?;
        writer.write(&rows).and_then(|()| writer.finish()).map_err(fail)?;
        file.check(OutputFormat::Parquet, rows.num_rows() as u64)?;
        file.publish()?;
    }
    let location = quote_literal(&shown(&directory.to_string_lossy()));
    let message = format!("to list rejected rows: FROM {location}");
    executor.notes.add_tagged(NoteKind::Skipped, NoteTag::Routine, message);
    Ok(())
}
