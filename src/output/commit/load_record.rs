//! The load record of a directory: one empty file in `.swath/loaded` for each part.
//!
//! A commit lists these files among those that it adds, so every release rolls them back together
//! with the data files.

use std::collections::HashSet;
use std::io;
use std::path::{Path, PathBuf};

use super::markers::{list_markers, read_markers};
use super::{Commit, JOURNAL};

/// The number of bytes that fit in a file name after Base64 encoding.
pub(super) const PART_LEN_MAX_BYTES: usize = 188;
const LOADED: &str = "loaded";

/// The committed parts of the record. It takes no lock.
///
/// # Errors
/// When the journal cannot be read.
pub(super) fn read_load_record(target: &Path) -> io::Result<HashSet<String>> {
    read_markers(target, LOADED)
}

pub(super) fn list_load_parts(target: &Path) -> io::Result<HashSet<String>> {
    list_markers(target, LOADED)
}

/// The path of the marker of a part, relative to the target.
pub(super) fn load_part_path(part: String) -> PathBuf {
    Path::new(JOURNAL).join(LOADED).join(part)
}

impl Commit {
    /// The markers that add this load to a record with the parts `latest`. The caller holds the
    /// lock, or creates the directory.
    pub(super) fn load_markers(&self, latest: &HashSet<String>) -> io::Result<Vec<PathBuf>> {
        let Some(load) = &self.options.load else { return Ok(Vec::new()) };
        let parts = load.new_parts(latest, PART_LEN_MAX_BYTES);
        Ok(parts.map_err(io::Error::other)?.into_iter().map(load_part_path).collect())
    }
}
