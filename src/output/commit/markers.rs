//! Marker files: empty files in the journal whose names store metadata, such as the load record.
//!
//! See [`super::journal`] for why they have no content.

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::{Commit, JOURNAL, JournalState};

/// The names of the committed markers in a subdirectory of the journal. It takes no lock, and
/// retries if the journal changes meanwhile.
pub(super) fn read_markers(target: &Path, directory: &str) -> io::Result<HashSet<String>> {
    loop {
        let Some(state) = JournalState::read(target)? else { return Ok(HashSet::new()) };
        let mut parts = list_markers(target, directory)?;
        if JournalState::read(target)?.as_ref() == Some(&state) {
            for name in state.invisible_files().filter_map(|path| path.file_name()?.to_str()) {
                parts.remove(name);
            }
            return Ok(parts);
        }
    }
}

/// Like [`read_markers`], but includes the markers of commits that are in progress.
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

impl Commit {
    /// Creates empty files in the journal of `root`, which is the target or the stage.
    pub(super) fn write_markers(&self, root: &Path, markers: &[PathBuf]) -> io::Result<()> {
        let mut directories: Vec<&Path> =
            markers.iter().flat_map(|marker| marker.ancestors().skip(1)).collect();
        directories.sort();
        directories.dedup();
        // The first is `root`, which must not be created again if it is gone.
        let below = directories.iter().skip(1).map(|directory| root.join(directory));
        below.filter(|path| !path.is_dir()).try_for_each(|path| self.disk.create_dir(&path))?;
        markers.iter().try_for_each(|marker| self.disk.create_empty(&root.join(marker)))?;
        directories
            .iter()
            .rev()
            .try_for_each(|directory| self.disk.sync_directory(&root.join(directory)))
    }
}
