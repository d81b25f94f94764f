//! Finds the location that a COPY INTO loads, among those that its query reads.
//!
//! The others are its target and lookups, which are read whole by every load. The planner checks
//! that the source is the first location in FROM, because a lookup that was taken for the source
//! would be recorded, and later loads would add nothing.

use std::path::Path;

use swath_common::error::Result;
use swath_dataset::listing::{StorageContext, canonical_address};
use swath_sql::locations::sources::{Purpose, Source};
use swath_storage::object_store::is_url;
use swath_storage::table_format::TableFormat;

use super::query::ambiguous_source;
use crate::planner::load_records::path_of;

/// The location that is loaded, and whether the query also reads the target.
pub(super) fn find_source(
    sources: &[Source],
    target: Option<&Path>,
    storage: &StorageContext,
) -> Result<(Source, bool)> {
    let read = sources.iter().filter(|source| source.purpose == Purpose::Read);
    let (of_target, mut others): (Vec<&Source>, Vec<&Source>) =
        read.partition(|source| is_target(source, target, storage));
    let is_one = |all: &[&Source]| all.iter().all(|it| it.locations == all[0].locations);
    if !is_one(&others) {
        others.retain(|source| !is_logged_table(source, storage));
        match others.iter().all(|source| is_file(source, storage)) {
            true => others.truncate(1),
            false => others.retain(|source| !is_file(source, storage)),
        }
    }
    let source = others.first().filter(|_| is_one(&others)).ok_or_else(ambiguous_source)?;
    Ok((Source::clone(source), !of_target.is_empty()))
}

pub(super) fn is_target(source: &Source, target: Option<&Path>, storage: &StorageContext) -> bool {
    let address = |path: &Path| canonical_address(path).unwrap_or_else(|| path.to_path_buf());
    source.locations.iter().all(|it| Some(address(&path_of(it, storage))) == target.map(address))
}

fn is_logged_table(source: &Source, storage: &StorageContext) -> bool {
    source.locations.iter().all(|location| {
        let (path, formats) = (path_of(location, storage), TableFormat::READABLE);
        TableFormat::find_at(&path.to_string_lossy(), formats, &storage.objects, &storage.sandbox)
            .is_ok_and(|format| format.is_some())
    })
}

/// A missing path counts as a file, so that the error is about that path.
pub(super) fn is_file(source: &Source, storage: &StorageContext) -> bool {
    let [location] = &source.locations[..] else { return false };
    let path = path_of(location, storage);
    let is_directory = match is_url(location) {
        true => location.ends_with('/') || path.extension().is_none(),
        false => storage.sandbox.allows(&path) && path.is_dir(),
    };
    !is_directory && !location.contains(['*', '?', '[', '{'])
}
