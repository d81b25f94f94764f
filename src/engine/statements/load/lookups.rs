//! The other files of a load that names only single files, of which the first is the source.
//!
//! If they are in the wrong order, a lookup is recorded, and later loads would add nothing. So each
//! load leaves traces of its lookups, which tell such a load from one that is merely repeated.

use std::path::Path;

use swath_common::error::Result;
use swath_common::notes::Notes;
use swath_dataset::listing::{LoadableFile, list_loadable};
use swath_dataset::snapshot::fingerprint::Fingerprint;
use swath_formats::FormatOptions;
use swath_sql::locations::sources::{Purpose, Source};
use swath_storage::load_record::{LoadRecord, Trace};

use super::source::is_file;
use crate::planner::Planner;
use crate::runtime::executor::Executor;

/// A lookup with a content that no earlier load has read.
pub(super) struct NewLookup {
    pub(super) name: String,
    pub(super) address: Trace,
    pub(super) content: Trace,
}

/// Lists the lookups that could have been the source, each with its options.
pub(super) fn list_lookups(
    planner: &Planner<'_>,
    source: &Source,
    outputs: (Option<&Path>, &Path),
) -> Vec<(LoadableFile, FormatOptions)> {
    let storage = &planner.executor.storage;
    let mut lookups = Vec::new();
    if !is_file(source, storage) {
        return lookups;
    }
    for other in planner.inputs.sources.iter() {
        if other.purpose == Purpose::Read
            && other.locations != source.locations
            && is_file(other, storage)
            && let Ok(files) =
                list_loadable(&other.locations, &other.options, outputs, storage, &Notes::default())
        {
            lookups.extend(files.into_iter().map(|file| (file, other.options.format.clone())));
        }
    }
    lookups
}

/// Reads the lookups. It blocks.
pub(super) fn find_new_lookups(
    lookups: &[(LoadableFile, FormatOptions)],
    record: &LoadRecord,
    executor: &Executor,
) -> Result<Vec<NewLookup>> {
    let mut new = Vec::new();
    for (listed, format) in lookups {
        let found =
            Fingerprint::read(listed, format, |_| false, &executor.cancellation.commit_point)?;
        let content = Trace(found.content);
        if !record.traces.contains(&content) {
            let name = listed.file.name.clone();
            new.push(NewLookup { name, address: Trace(listed.entry.address), content });
        }
    }
    Ok(new)
}
