//! The load record of a directory: one empty file in `.swath/loaded` for each part.
//!
//! A commit lists these files among those that it adds, so every release rolls them back together
//! with the data files.

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::{Commit, JOURNAL, State};

/// So many fit into a file name after Base64.
pub(super) const PART_LEN_MAX_BYTES: usize = 180;
const LOADED: &str = "loaded";

/// The committed parts of the record. It takes no lock.
///
/// # Errors
/// When the journal cannot be read.
pub(super) fn read_load_record(target: &Path) -> io::Result<HashSet<String>> {
    read_markers(target, LOADED)
}

/// The names of the committed files in a subdirectory of the journal.
pub(super) fn read_markers(target: &Path, directory: &str) -> io::Result<HashSet<String>> {
    loop {
        let Some(state) = State::of(target)? else { return Ok(HashSet::new()) };
        let mut parts = list_markers(target, directory)?;
        if State::of(target)?.as_ref() == Some(&state) {
            for name in state.left_out().filter_map(|path| path.file_name()?.to_str()) {
                parts.remove(name);
            }
            return Ok(parts);
        }
    }
}

pub(super) fn list_parts(target: &Path) -> io::Result<HashSet<String>> {
    list_markers(target, LOADED)
}

pub(super) fn list_markers(target: &Path, directory: &str) -> io::Result<HashSet<String>> {
    let path = target.join(JOURNAL).join(directory);
    if path.is_symlink() {
        return Err(io::Error::other(format!("{} is a symbolic link", path.display())));
    }
    let entries = match fs::read_dir(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(HashSet::new()),
        entries => entries?.collect::<io::Result<Vec<_>>>()?,
    };
    let names = entries.iter().filter_map(|entry| entry.file_name().into_string().ok());
    // File managers leave hidden files.
    Ok(names.filter(|name| !name.starts_with('.')).collect())
}

/// Relative to the target.
pub(super) fn part_path(part: String) -> PathBuf {
    Path::new(JOURNAL).join(LOADED).join(part)
}

impl Commit {
    /// The files that add this load to a record with the parts `latest`. The caller holds the lock,
    /// or creates the directory.
    pub(super) fn load_markers(&self, latest: &HashSet<String>) -> io::Result<Vec<PathBuf>> {
        let Some(load) = &self.load else { return Ok(Vec::new()) };
        let parts = load.new_parts(latest, PART_LEN_MAX_BYTES);
        Ok(parts.map_err(io::Error::other)?.into_iter().map(part_path).collect())
    }

    /// Creates empty files in the journal of `top`, which is the target or the stage.
    pub(super) fn write_markers(&self, top: &Path, markers: &[PathBuf]) -> io::Result<()> {
        let mut directories: Vec<&Path> =
            markers.iter().flat_map(|marker| marker.ancestors().skip(1)).collect();
        directories.sort();
        directories.dedup();
        // The first is `top`, which must not be created again if it is gone.
        let below = directories.iter().skip(1).map(|directory| top.join(directory));
        below.filter(|path| !path.is_dir()).try_for_each(|path| self.disk.create_dir(&path))?;
        markers.iter().try_for_each(|marker| self.disk.create_empty(&top.join(marker)))?;
        directories
            .iter()
            .rev()
            .try_for_each(|directory| self.disk.sync_directory(&top.join(directory)))
    }
}
