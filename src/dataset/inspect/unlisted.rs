//! Placeholders for the directories that a statement has not listed.
//!
//! A placeholder is among the files of a dataset as a file that was not inspected. Its name ends
//! with `/`, so it has the partition values of its directory, and these take part in the inference
//! of key types. A scan whose filters do not exclude it asks for its listing.

use std::sync::Arc;

use swath_common::notes::Notes;
use swath_formats::source_file::SourceFile;
use swath_storage::object_store::is_web;

use crate::partitions::hive_partitions::{self, KeyTyping, Partitions};
use crate::snapshot::Snapshot;

/// Whether a file stands for a directory that was not listed.
pub fn is_placeholder(file: &SourceFile) -> bool {
    let path = file.as_object().map_or(&file.name, |object| &object.url);
    path.ends_with('/') && !is_web(path)
}

/// The names and the untyped partitions of the files that were listed.
pub(crate) struct Listed {
    names: Vec<String>,
    partitions: Partitions,
}

/// Adds placeholders to the files of a snapshot. Returns `None` if there are none.
pub(crate) fn add_placeholders(
    snapshot: &mut Snapshot,
    placeholders: Vec<Arc<SourceFile>>,
) -> Option<Listed> {
    if placeholders.is_empty() {
        return None;
    }
    let names = snapshot.files.iter().map(|file| file.name.clone()).collect();
    snapshot.files.extend(placeholders);
    snapshot.files.sort_by(|a, b| a.name.cmp(&b.name));
    snapshot.files.dedup_by(|a, b| a.name == b.name);
    // Placeholders lack the keys further down, which is not worth a note.
    let (keys, notes) = (&snapshot.partitions.path_keys, Notes::default());
    let all = hive_partitions::find(&snapshot.file_names(), keys, &notes);
    Some(Listed { names, partitions: std::mem::replace(&mut snapshot.partitions, all) })
}

impl Listed {
    /// Whether the keys and their types are the same without the placeholders. If they are not,
    /// they depend on whether the unlisted directories hold any data files.
    pub(crate) fn agrees_with(mut self, all: &Partitions, typing: &KeyTyping<'_>) -> bool {
        let names: Vec<&str> = self.names.iter().map(String::as_str).collect();
        self.partitions.assign_types(&names, typing, &Notes::default()).is_ok()
            && self.partitions.fields == all.fields
    }
}
