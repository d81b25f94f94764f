//! Saves the rows that a load rejects, because it never reads their files again.
//!
//! They are written just before the commit, so that none is lost. Their files are named after the
//! version of the source file, so that a later load can remove those of one that did not commit.
//!
//! Only those who can read both the table and the source file can read its rejected rows.

use std::collections::{HashMap, HashSet};
use std::fs;
use std::path::Path;

use datafusion::error::DataFusionError;
use swath_common::error::{Error, Result};
use swath_common::notes::{NoteKind, NoteTag};
use swath_common::platform::access::restrict_like;
use swath_common::platform::paths::portable_path;
use swath_common::units::quote_literal;
use swath_dataset::Dataset;
use swath_dataset::listing::LoadableFile;
use swath_dataset::table_functions::check::{pass, rejects_table};
use swath_formats::csv::dialect::Ragged;
use swath_formats::csv::reject::OnError;
use swath_output::commit::DirectoryChanges;
use swath_output::{FileOptions, OutputFile, OutputFormat};
use swath_sql::locations::sources::Source;
use swath_storage::load_record::FileEntry;
use swath_storage::object_store::shown;

use crate::planner::Planner;
use crate::write::append_check::first_data_file;

/// The start of the name of a file of rejects. Its first part is the same for all versions.
fn stem_for(entry: &FileEntry) -> (String, String) {
    (format!("part-{:016x}{:04x}", entry.relative, entry.sheet), format!("{:016x}", entry.content))
}

/// Removes the rejects of versions of these files that are not among the `recorded` ones.
pub(super) fn remove_stale_rejects(
    planner: &Planner<'_>,
    files: &[&LoadableFile],
    recorded: &[FileEntry],
    directory: &Path,
) -> Result<()> {
    let sandbox = &planner.executor.storage.sandbox;
    let Some(Ok(listing)) = sandbox.allows(directory).then(|| fs::read_dir(directory)) else {
        return Ok(());
    };
    let loaded: HashSet<String> = files.iter().map(|it| stem_for(&it.entry).0).collect();
    let committed: HashSet<(String, String)> = recorded.iter().map(stem_for).collect();
    for entry in listing.flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        let stem = name.split('.').next().and_then(|stem| stem.rsplit_once('-'));
        if let Some((file, version)) = stem
            && loaded.contains(file)
            && !committed.contains(&(file.to_string(), version.to_string()))
        {
            let removed = sandbox.pin(&entry.path()).and_then(fs::remove_file);
            // A concurrent load may have removed it.
            if let Some(error) = removed.err().filter(|_| entry.path().exists()) {
                return Err(Error::cannot_write(&entry.path(), &error));
            }
        }
    }
    Ok(())
}

/// `dataset` is the source as the statement has read it. `table` is the directory of the target, or
/// that of its catalog.
pub(super) async fn save_rejects(
    planner: &Planner<'_>,
    (locations, dataset): (&[String], &Dataset),
    files: &[&LoadableFile],
    directory: &Path,
    table: Option<&Path>,
) -> Result<()> {
    let csv = &dataset.options.format.csv;
    if csv.on_error != OnError::Reject && csv.ragged != Ragged::Reject {
        return Ok(());
    }
    let mut source = Source { locations: locations.to_vec(), ..Source::at("") };
    source.options = dataset.options.clone();
    let (mut dataset, executor) =
        (Dataset::clone(&*planner.quiet().open_dataset(&source).await?), &planner.executor);
    let (_paused, storage) = (executor.timer.pause(), &executor.storage);
    let sources: HashMap<_, _> = files.iter().map(|it| (&it.file.name, *it)).collect();
    dataset.files.retain(|file| sources.contains_key(&file.source.name));
    let rejects = pass(&dataset, executor.runtime.thread_count());
    if rejects.is_empty() {
        return Ok(());
    }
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
