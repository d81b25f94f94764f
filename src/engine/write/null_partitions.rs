//! Finds the keys for which a directory `key=NULL` is part of the NULL partition.
//!
//! That depends on the other values of the key, so a write that replaces partitions asks the reader
//! of the dataset. It then removes exactly the rows that a query finds in those partitions.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::path::Path;

use swath_output::commit::IfExists;
use swath_output::null_word_key;

use super::append_check::open_stored;
use super::{Directory, DirectoryKind, Target};
use crate::planner::Planner;

/// The keys in lowercase. The dataset is opened only if it has such a directory.
pub(super) async fn find_null_word_keys(
    planner: &Planner<'_>,
    target: &Target,
) -> BTreeSet<String> {
    let mut keys = BTreeSet::new();
    if target.if_exists() == IfExists::ReplacePartitions
        && target.directory.as_ref().is_some_and(has_null_word)
        && let Some(existing) = &target.existing
        && let Some(stored) = open_stored(planner, &existing.directory).await
    {
        for file in &stored.files {
            let is_null = |key: &String| {
                let mut values = stored.partitions.fields.iter().zip(&*file.partition_values);
                values
                    .any(|(field, value)| field.name().eq_ignore_ascii_case(key) && value.is_null())
            };
            keys.extend(
                file.source.name.rsplit('/').skip(1).filter_map(null_word_key).filter(is_null),
            );
        }
    }
    keys
}

fn has_null_word(directory: &Directory) -> bool {
    let has_word = |path: &Path| {
        path.iter().filter_map(OsStr::to_str).any(|name| null_word_key(name).is_some())
    };
    if let DirectoryKind::Store(store) = &directory.kind {
        return store.names().iter().any(|name| has_word(Path::new(name)));
    }
    directory.options.read_version.as_ref().is_some_and(|version| version.paths().any(has_word))
}
