//! File subsets: a read of chosen files of a location, such as those that a load has not seen.

use std::collections::HashSet;
use std::sync::Arc;

use parking_lot::Mutex;

use super::DatasetFile;
use crate::formats::source_file::SourceFile;

/// The files that stand for a location, which is then not listed.
#[derive(Debug)]
pub(crate) struct FileSubset {
    /// In path order. There is at least one.
    pub(crate) files: Vec<Arc<SourceFile>>,
    /// The names of those that some planned scan has not excluded by their paths.
    scanned: Mutex<HashSet<String>>,
}

impl FileSubset {
    pub(crate) fn new(files: Vec<Arc<SourceFile>>) -> Arc<Self> {
        Arc::new(FileSubset { files, scanned: Mutex::default() })
    }

    pub(super) fn mark_scanned(&self, files: &[&DatasetFile]) {
        self.scanned.lock().extend(files.iter().map(|file| file.source.name.clone()));
    }

    /// The files that were scanned since the last call.
    pub(crate) fn take_scanned(&self) -> HashSet<String> {
        std::mem::take(&mut *self.scanned.lock())
    }
}
