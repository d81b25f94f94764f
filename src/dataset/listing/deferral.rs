//! Deferred listing: directories that a statement may not need stay unlisted until a scan asks for
//! them (see `inspect::unlisted`). This file chooses them on a disk, and `remote_walk` in a store.
//!
//! A local walk stops at the directories that fix all partition keys that the statement mentions,
//! so the types of those keys still follow from all their values. It then follows some evenly
//! spaced branches to their files, which are the sample for the schema.

use std::collections::HashSet;
use std::fs;
use std::path::Path;

use swath_common::error::Result;
use swath_common::platform::paths::path_text;
use swath_formats::source_file::{Identity, SourceFile};

use super::Listing;
use super::pattern::{Step, match_directory};
use super::skip::is_skipped_directory;
use super::walk::resume;
use crate::inspect::file_selection::INSPECTED_FILES_MAX;
use crate::inspect::sample::is_in_sample;
use crate::partitions::hive_partitions::keys_in;

/// How many entries of a directory are searched for a subdirectory that shows the layout.
const PROBED_ENTRIES_MAX: usize = 64;

/// Why a statement may need only some directories of a location.
#[derive(Debug, Clone)]
pub(crate) enum Deferral {
    /// It has a filter, and mentions these lower-case names, which may be partition keys.
    Filter(HashSet<String>),
    /// It has a filter, and mentions a key that a path template takes from directories.
    Template,
    /// It reads only the first rows.
    Limit,
}

impl Deferral {
    /// Whether the statement may exclude a directory by a name in this path.
    pub(super) fn may_exclude(&self, directory: &str) -> bool {
        match self {
            Deferral::Filter(mentioned) => keys_in(&format!("{directory}/"))
                .iter()
                .any(|(key, _)| mentioned.contains(&key.to_lowercase())),
            Deferral::Template | Deferral::Limit => true,
        }
    }
}

/// A local directory at which the walk has stopped, with what it needs to go on.
#[derive(Debug)]
pub(super) struct PendingDirectory {
    pub name: String,
    pub steps: Vec<Step>,
    pub ancestors: Vec<Identity>,
}

impl Listing {
    /// Chooses the depth at which the walk of a location stops, from one branch below its start.
    pub(super) fn choose_stop_depth(&mut self, start: &Path, steps: &[Step]) {
        let Some(deferral) = self.remote.deferral.as_ref().filter(|_| self.stop_depth.is_none())
        else {
            return;
        };
        let mut below = String::new();
        while let Some(name) = find_subdirectory(start, &below, steps) {
            below = format!("{below}{name}/");
        }
        let branch = start.join(below);
        let names = Vec::from_iter(branch.iter().map(|name| name.to_string_lossy()));
        self.stop_depth =
            names.iter().rposition(|name| deferral.may_exclude(name)).map(|idx| idx + 1);
    }

    /// Returns whether the walk stops at a directory, which is then pending.
    pub(super) fn stops_at(&mut self, at: &Path, steps: &[Step], ancestors: &[Identity]) -> bool {
        let stops = self.stop_depth.is_some_and(|depth| at.iter().count() >= depth);
        if stops {
            let (steps, ancestors) = (steps.to_vec(), ancestors.to_vec());
            let name = path_text(at.components().as_path());
            self.pending.push(PendingDirectory { name, steps, ancestors });
        }
        stops
    }

    /// Walks a sample of the pending directories and those that scans have asked for, and leaves
    /// placeholders for the others. The files of the location are those from `start` on.
    pub(super) fn resolve_pending(&mut self, start: usize) -> Result<()> {
        let (mut others, mut branch_count) = (Vec::new(), 0);
        while !self.pending.is_empty() {
            let mut level = std::mem::take(&mut self.pending);
            level.sort_by(|a, b| a.name.cmp(&b.name));
            let (count, mut sample) = (level.len(), Vec::new());
            for (idx, directory) in level.into_iter().enumerate() {
                let group = if is_in_sample(idx, count) { &mut sample } else { &mut others };
                group.push(directory);
            }
            branch_count = sample.len();
            resume(&sample, self)?;
        }
        self.stop_depth = None;
        let file_count = self.files.len() - start;
        // A directory counts as one file, unless the sample shows that some are empty.
        if file_count >= branch_count && file_count + others.len() > INSPECTED_FILES_MAX {
            let cache = self.remote.cache.lock();
            let unlisted = others.extract_if(.., |it| cache.requested(&it.name).is_none());
            self.unlisted.extend(
                unlisted.map(|it| SourceFile::from_bytes(it.name + "/", Default::default())),
            );
        }
        resume(&others, self)
    }
}

/// The name of a directory in `start/below` in which the steps can match, preferably a partition.
fn find_subdirectory(start: &Path, below: &str, steps: &[Step]) -> Option<String> {
    let entries = fs::read_dir(Path::new(".").join(start).join(below)).ok()?;
    (entries.take(PROBED_ENTRIES_MAX).flatten())
        .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()))
        .filter_map(|entry| entry.file_name().into_string().ok())
        .filter(|name| !is_skipped_directory(name))
        .filter(|name| !match_directory(&format!("{below}{name}"), steps).is_empty())
        .max_by(|a, b| (a.contains('='), a).cmp(&(b.contains('='), b)))
}
