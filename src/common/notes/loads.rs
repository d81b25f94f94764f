//! What a load learns from its scans, and what it tells its caller.

use std::collections::BTreeMap;

use super::Notes;
use crate::loaded_file::LoadedFile;

/// For each file name, the row count of each of its splits that was read to its end.
pub(super) type SplitRows = BTreeMap<String, BTreeMap<usize, u64>>;

impl Notes {
    /// Records the rows of a split. A query that reads it twice does not double them.
    #[doc(hidden)]
    pub fn set_split_rows(&self, file: &str, split: usize, row_count: u64) {
        let mut all = self.shared.split_rows.lock();
        all.entry(file.to_string()).or_default().insert(split, row_count);
    }

    /// The rows of all splits of a file, if a scan has counted them.
    #[doc(hidden)]
    pub fn file_rows(&self, file: &str) -> Option<u64> {
        Some(self.shared.split_rows.lock().get(file)?.values().sum())
    }

    #[doc(hidden)]
    pub fn set_loaded_files(&self, files: Vec<LoadedFile>) {
        *self.shared.loaded_files.lock() = files;
    }

    /// What a `COPY INTO` has done with each file of its source. Empty for other statements.
    pub fn loaded_files(&self) -> Vec<LoadedFile> {
        self.shared.loaded_files.lock().clone()
    }
}
