//! Saves the rows that a load rejects, because it never reads their files again.
//!
//! They are written before the commit, so that none is lost, and named after the key of their
//! source file, so that a repeated load replaces them.

use std::collections::HashMap;
use std::path::Path;

use datafusion::error::DataFusionError;

use super::KeyedFile;
use crate::common::error::{Error, Result};
use crate::common::notes::NoteKind;
use crate::common::platform::paths::portable_path;
use crate::common::units::quote_literal;
use crate::dataset::table_functions::check::{pass, rejects_table};
use crate::engine::planner::Planner;
use crate::formats::csv::dialect::Ragged;
use crate::formats::csv::reject::OnError;
use crate::output::{FileOptions, OutputFile, OutputFormat};
use crate::sql::locations::sources::Source;
use crate::storage::load_record::FileKey;
use crate::storage::object_store::shown;

pub(super) async fn save_rejects(
    planner: &Planner<'_>,
    mut source: Source,
    files: &[KeyedFile],
    directory: &Path,
) -> Result<()> {
    let csv = &source.options.format.csv;
    if csv.on_error != OnError::Reject && csv.ragged != Ragged::Reject {
        return Ok(());
    }
    // The types that the statement has chosen decide which rows are rejected.
    let at = planner.inputs.sources.iter().position(|it| it.options.subset.is_some());
    if let Some((overrides, at)) = planner.overrides.as_ref().zip(at) {
        overrides.apply(at, &mut source.options);
    }
    let (dataset, executor) = (planner.quiet().open_dataset(&source).await?, &planner.executor);
    let (_paused, places) = (executor.timer.pause(), executor.runtime.places());
    let keys: HashMap<_, _> = files.iter().map(|(file, key)| (&file.name, *key)).collect();
    let mut rejects = pass(&dataset, executor.runtime.thread_count());
    rejects.retain(|reject| keys.contains_key(&reject.file));
    for rows in rejects.chunk_by(|one, other| one.file == other.file) {
        executor.cancellation.gate.check()?;
        let name = FileKey::encode(&[keys[&rows[0].file]]);
        let path = portable_path(directory.join(format!("part-{name}.parquet")));
        let fail = |error: std::io::Error| Error::cannot_write(&path, &error);
        let rows = rejects_table(rows).map_err(DataFusionError::from)?;
        let file = OutputFile::create_with_parents(&path, &places.objects, &places.roots)?;
        let mut writer = OutputFormat::Parquet
            .file_writer(Box::new(file.handle()), &rows.schema(), &FileOptions::default())
            .map_err(fail)?;
        writer.write(&rows).and_then(|()| writer.finish()).map_err(fail)?;
        file.check(OutputFormat::Parquet, rows.num_rows() as u64)?;
        file.publish()?;
    }
    if !rejects.is_empty() {
        let location = quote_literal(&shown(&directory.to_string_lossy()));
        executor.notes.add(NoteKind::Skipped, format!("to list rejected rows: FROM {location}"));
    }
    Ok(())
}
