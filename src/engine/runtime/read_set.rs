//! The read set of a write: everything that its query opens, at any depth of nested statements.
//!
//! A write that reads its own target must not commit after another writer has, and keeps the
//! target's BATCH names. The set travels with the `Runner`, of which every nested statement runs
//! in a clone, and is filled by `opener`, where every location is opened.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use swath_common::platform::paths::canonicalize;
use swath_dataset::listing::{self, StorageContext};
use swath_dataset::{Dataset, is_placeholder};
use swath_formats::source_file::SourceFile;
use swath_storage::object_store::is_url;

/// What one attempt of a write has opened. All clones share it.
#[derive(Debug, Clone, Default)]
pub(crate) struct ReadSet(Arc<Mutex<Reads>>);

#[derive(Debug, Default)]
struct Reads {
    /// The locations, and the directories of their files. A location can be read without a file, as
    /// an empty table is, and a pattern or a link can lead to files anywhere.
    locations: BTreeSet<String>,
    inputs: Vec<ReadFiles>,
    datasets: Vec<ReadDataset>,
}

/// The files that some locations have led to.
#[derive(Debug, Clone)]
pub(crate) struct ReadFiles {
    pub(crate) locations: Arc<[String]>,
    pub(crate) files: Arc<[Arc<SourceFile>]>,
}

/// A dataset whose rows are read.
#[derive(Debug, Clone)]
pub(crate) struct ReadDataset {
    pub(crate) locations: Vec<String>,
    pub(crate) dataset: Arc<Dataset>,
}

impl ReadSet {
    pub(crate) fn add_locations(&self, locations: &[String]) {
        let paths = locations.iter().filter(|location| !listing::is_stdin(location));
        self.0.lock().locations.extend(paths.cloned());
    }

    pub(crate) fn add_files(&self, locations: &[String], files: Arc<[Arc<SourceFile>]>) {
        let directories: BTreeSet<&Path> = files.iter().filter_map(|it| directory_of(it)).collect();
        let mut reads = self.0.lock();
        reads.locations.extend(directories.iter().map(|path| path.to_string_lossy().into_owned()));
        reads.inputs.push(ReadFiles { locations: locations.into(), files });
    }

    /// The files of each location that was opened, including placeholders.
    pub(crate) fn inputs(&self) -> Vec<ReadFiles> {
        self.0.lock().inputs.clone()
    }

    pub(crate) fn add_dataset(&self, locations: &[String], dataset: &Arc<Dataset>) {
        let read = ReadDataset { locations: locations.to_vec(), dataset: Arc::clone(dataset) };
        self.0.lock().datasets.push(read);
    }

    /// The datasets of plain files, in the order in which they were opened.
    pub(crate) fn datasets(&self) -> Vec<ReadDataset> {
        self.0.lock().datasets.clone()
    }

    /// Whether anything in a directory was read, however its location was spelled.
    pub(crate) fn includes(&self, directory: &Path, storage: &StorageContext) -> bool {
        let Some(directory) = canonical(&directory.to_string_lossy(), storage) else {
            return false;
        };
        let is_inside = |location: &String| {
            canonical(location, storage).is_some_and(|read| read.starts_with(&directory))
        };
        self.0.lock().locations.iter().any(is_inside)
    }
}

/// The directory that holds a file, or that a placeholder stands for.
fn directory_of(file: &SourceFile) -> Option<&Path> {
    let stored = file.outermost();
    if is_placeholder(stored) {
        return Some(Path::new(&stored.name));
    }
    let object = stored.as_object().map(|_| Path::new(&stored.name));
    stored.path().or(object)?.parent()
}

/// One path for all spellings of a location. What follows a wildcard, or does not exist, stays as
/// it is written.
pub(crate) fn canonical(location: &str, storage: &StorageContext) -> Option<PathBuf> {
    if is_url(location) {
        // Schemes have aliases, such as `s3a`.
        return location.split_once("://").map(|(_, rest)| rest.into());
    }
    let path = Path::new(".").join(listing::resolve(location, storage).ok()?);
    path.ancestors().find_map(|existing| {
        Some(canonicalize(existing).ok()?.join(path.strip_prefix(existing).ok()?))
    })
}
